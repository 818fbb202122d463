//! The event and the keys with which `quorate exec` and the agents talk to each other. They are the same as Consul's.
//!
//! The event names a session. All keys are below `PREFIX/SESSION/`. `job` contains the command. Each agent writes
//! `NODE/ack` when it starts the command, `NODE/out/00000` and so on with the output, and `NODE/exit` with the exit
//! code. The session holds all keys, and they are deleted with it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

/// The name of the event.
pub const EVENT: &str = "_rexec";
/// The default prefix of the keys.
pub const PREFIX: &str = "_rexec";

/// The payload of the event.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Call {
    /// See the module.
    pub prefix: String,
    /// See the module.
    pub session: String,
}

/// The command. It is in one of the first three fields.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Job {
    /// A line for a shell.
    pub command: String,
    /// A program and its arguments.
    pub args: Option<Vec<String>>,
    /// A script, in base64.
    pub script: Option<String>,
    /// If the command prints nothing for this many nanoseconds, the agent writes an empty output to show that it still
    /// runs.
    pub wait: i64,
}

/// The meaning of a key that an agent writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Word {
    /// The command starts.
    Begins,
    /// Output, or an empty value if there was none for a while.
    Prints,
    /// The exit code.
    Ended,
}

impl Call {
    /// The key of the job.
    pub fn job(&self) -> String {
        format!("{}job", self.below())
    }

    /// The beginning of all keys.
    pub fn below(&self) -> String {
        format!("{}/{}/", self.prefix.trim_matches('/'), self.session)
    }

    /// A key of a node. `number` counts its outputs.
    pub fn key(&self, node: &str, word: Word, number: u64) -> String {
        let below = self.below();
        match word {
            Word::Begins => format!("{below}{node}/ack"),
            Word::Prints => format!("{below}{node}/out/{number:05x}"),
            Word::Ended => format!("{below}{node}/exit"),
        }
    }

    /// The node and the meaning of a key.
    pub fn word<'a>(&self, key: &'a str) -> Option<(&'a str, Word)> {
        let rest = key.strip_prefix(&self.below())?;
        let begins = rest.strip_suffix("/ack").map(|node| (node, Word::Begins));
        let ended = || rest.strip_suffix("/exit").map(|node| (node, Word::Ended));
        begins.or_else(ended).or_else(|| rest.rsplit_once("/out/").map(|(node, _)| (node, Word::Prints)))
    }
}

impl Job {
    /// A job that runs a script.
    pub fn of_script(script: &[u8]) -> Job {
        Job { script: Some(STANDARD.encode(script)), ..Job::default() }
    }

    /// The script, if the job has one.
    ///
    /// # Errors
    /// If it is not base64.
    pub fn script(&self) -> Result<Option<Vec<u8>>, String> {
        let script = self.script.as_ref().filter(|script| !script.is_empty());
        let script = script.map(crate::text::decode_base64).transpose();
        script.map_err(|error| format!("the script of the job is no base64: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_says_who_says_what() {
        let call = Call { prefix: "_rexec".into(), session: "s".into() };
        for (word, key) in [
            (Word::Begins, "_rexec/s/a/b/ack"),
            (Word::Prints, "_rexec/s/a/b/out/0001f"),
            (Word::Ended, "_rexec/s/a/b/exit"),
        ] {
            assert_eq!(call.key("a/b", word, 31), key);
            assert_eq!(call.word(key), Some(("a/b", word)));
        }
        assert_eq!((call.word("_rexec/s/job"), call.word("_rexec/t/a/ack")), (None, None));
    }
}
