//! Keeps `sudo quorate agent` from leaving files that the service's own user cannot read.

use std::io::{self, IsTerminal};

use anyhow::bail;
use quorate_agent::config::Config;
use quorate_cluster::raft::membership::cluster::NODE_ID_FILE;

use crate::cli::context::CliContext;
use crate::error::Error;
use crate::world::real::owner::other_owner;

/// Refuses the data of another user if a person starts the agent. Otherwise it only returns a warning, because a service
/// or a container that runs as root on such a directory has always worked, and must come back after an upgrade.
pub async fn check(cx: &mut CliContext, config: &Config) -> anyhow::Result<Option<String>> {
    let Some(dir) = &config.data_dir else { return Ok(None) };
    // The user who has made the id runs this agent. Before the first start, only the directory shows who will.
    let has_id = cx.world.disk.list(dir).await.is_ok_and(|names| names.iter().any(|name| name == NODE_ID_FILE));
    let owner = other_owner(&if has_id { dir.join(NODE_ID_FILE) } else { dir.clone() });
    // The owner 0 needs no warning, because root can read whatever others write.
    let Some(owner @ 1..) = owner else { return Ok(None) };
    let text = format!(
        "the data in {} belongs to user {owner}, who could not read what this agent writes: run it as that user \
         (sudo -u '#{owner}'), or change the owner of the data",
        dir.display()
    );
    if cx.watched || io::stdin().is_terminal() || (cx.var)("SUDO_UID").is_some() {
        bail!(text);
    }
    Ok(Some(text))
}

/// Adds the cure to the error of a start that has met files which another user has left in the data directory.
pub fn explain(config: &Config, error: Error) -> anyhow::Error {
    let text = error.to_string();
    match config.data_dir.as_ref().map(|dir| dir.display().to_string()) {
        Some(dir) if text.contains("Permission denied") && text.contains(&dir) => {
            anyhow::anyhow!("{text}. Give all files in {dir} to the user of this agent, with chown -R")
        }
        _ => error.into(),
    }
}
