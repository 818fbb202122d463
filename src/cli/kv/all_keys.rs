//! How much of the store a command covers: never all keys by a slip, and never half of them unnoticed.

use anyhow::{bail, ensure};
use clap::Args;

use crate::cli::context::CliContext;

/// For a command that can delete or copy every key.
#[derive(Args)]
pub struct AllKeysFlag {
    /// Accept an empty prefix or /, which means all keys of the cluster
    #[arg(long)]
    all_keys: bool,
}

impl AllKeysFlag {
    /// Refuses the root, which is also what `"$UNSET/"` gives.
    pub fn check(&self, prefix: &str) -> anyhow::Result<()> {
        ensure!(
            !prefix.is_empty() || self.all_keys,
            "the prefix is empty, so this would affect every key of the cluster. Nothing was done: name a prefix, or \
             pass -all-keys"
        );
        Ok(())
    }
}

/// Fails if the token's permissions have hidden keys from the command's reads so far, unless `allows_part` is set.
pub fn check_whole(cx: &CliContext, allows_part: bool) -> anyhow::Result<()> {
    match cx.hidden.as_ref().and_then(|hidden| hidden.take()) {
        Some(reason) if !allows_part => bail!("nothing was done, because {reason}"),
        _ => Ok(()),
    }
}
