//! The fence of the commands that write keys, folders or transactions (G3).
//!
//! It comes from their flags, or else from the variables that `quorate lock` sets for its child. Each client of such a command
//! sends it with every write, so a command needs only its row in [`FENCED`].

use anyhow::{Context as _, bail};
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};

use super::argv::CommandLine;
use super::context::CliContext;
use crate::client::kv::{Under, typed};

/// The variable with the fence of a job. If it is empty beside a key, the fence was lost on the way.
pub(super) const FENCE: &str = "QUORATE_LOCK_FENCE";

/// `bench`, `exec` and `lock` are missing, because they write only keys of their own.
const FENCED: &[&str] = &[
    "kv delete",
    "kv draft discard",
    "kv draft publish",
    "kv erase",
    "kv import",
    "kv promote",
    "kv push",
    "kv put",
    "kv restore",
    "kv rollback",
    "kv rule delete",
    "kv rule set",
    "txn",
];

/// What a command line says about its fence.
#[derive(Default)]
pub(super) struct FenceFlags {
    pub fence: Option<u64>,
    lock: Option<String>,
    /// Whether the writes of the command take a fence.
    applies: bool,
}

/// Adds the flags to a command of the top level, or to those below it.
pub(super) fn add_flags(command: Command) -> Command {
    add_flags_below("", command)
}

fn add_flags_below(parent: &str, command: Command) -> Command {
    let path = format!("{parent}{}", command.get_name());
    if command.has_subcommands() {
        let parent = format!("{path} ");
        return command.mut_subcommands(|inner| add_flags_below(&parent, inner));
    }
    if !FENCED.contains(&&*path) {
        return command;
    }
    let flag = |name: &'static str| Arg::new(name).long(name).help_heading(None::<&str>);
    command.args([
        flag("fence")
            .value_name("NUMBER")
            .value_parser(value_parser!(u64))
            .help("The fencing token that was granted with -lock [env: QUORATE_LOCK_FENCE, with QUORATE_LOCK_KEY]"),
        flag("lock").value_name("KEY").requires("fence").help(
            "Write only while this lock is held with the fencing token in -fence [env: QUORATE_LOCK_KEY, with \
             QUORATE_LOCK_FENCE]",
        ),
        flag("no-fence")
            .action(ArgAction::SetTrue)
            .conflicts_with_all(["fence", "lock"])
            .help("Write even if the lock in QUORATE_LOCK_KEY has been lost"),
    ])
}

impl CliContext {
    /// Applies the flags of a whole command line, after [`CliContext::choose_target`].
    pub(super) fn choose_fence(&mut self, line: &CommandLine, mut matches: &ArgMatches) {
        if !FENCED.contains(&&*line.path) {
            return;
        }
        while let Some((_, inner)) = matches.subcommand() {
            matches = inner;
        }
        // With -acquire and -release, the lock is the key itself.
        let applies = !["no-fence", "acquire", "release"].iter().any(|flag| line.has_flag(flag));
        let (fence, lock) = (matches.get_one("fence").copied(), matches.get_one("lock").cloned());
        self.target.fence = FenceFlags { fence, lock, applies };
    }

    /// The lock that must be held for the writes of this command.
    ///
    /// # Errors
    /// If the fence has no lock, or is no number.
    pub(super) fn fence(&self) -> anyhow::Result<Option<Under>> {
        match &self.target.fence {
            FenceFlags { applies: false, .. } => Ok(None),
            FenceFlags { fence: Some(fence), lock, .. } => {
                let lock = lock.as_deref().context("-fence needs the -lock that it belongs to")?;
                Ok(Some(Under { lock: typed(lock).to_owned(), fence: *fence }))
            }
            FenceFlags { fence: None, .. } => self.inherited_fence(),
        }
    }

    /// A lock of Consul has a key, but no fence.
    fn inherited_fence(&self) -> anyhow::Result<Option<Under>> {
        let Some(fence) = (self.var)(FENCE) else { return Ok(None) };
        let Some(lock) = (self.var)("QUORATE_LOCK_KEY") else {
            if fence.is_empty() {
                return Ok(None);
            }
            bail!("QUORATE_LOCK_FENCE needs the QUORATE_LOCK_KEY that it belongs to: set both, or add -no-fence");
        };
        let fence =
            fence.parse().with_context(|| format!("QUORATE_LOCK_FENCE is \"{fence}\", which is not a fence"))?;
        Ok(Some(Under { lock, fence }))
    }
}
