//! The commands that import from etcd and ZooKeeper.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use super::{Agent, Process, program, stderr, stdout};

/// The import of one source into an agent.
pub struct Importer<'a> {
    pub target: &'a Agent,
    pub protocol: &'a str,
    /// With the flags that select the data.
    pub source: String,
}

impl Importer<'_> {
    pub fn command(&self, flags: &str) -> Command {
        let mut command = Command::new(program());
        command.args([self.protocol, "import"]).args(flags.split_whitespace()).args(self.source.split(' '));
        command.env("CONSUL_HTTP_ADDR", self.target.http.to_string()).env("ETCDCTL_PASSWORD", "root");
        command
    }

    /// Returns all its output.
    #[track_caller]
    pub fn succeeds(&self, flags: &str) -> String {
        let output = self.command(flags).output().unwrap();
        let text = stdout(&output) + &stderr(&output);
        assert!(output.status.success(), "{text}");
        text
    }

    #[track_caller]
    pub fn fails(&self, flags: &str, words: &str) {
        let output = self.command(flags).output().unwrap();
        let text = stdout(&output) + &stderr(&output);
        assert!(!output.status.success() && text.contains(words), "{text}");
    }

    /// Returns when the copy is complete.
    pub fn follow(&self) -> Process {
        let mut follower = Process::spawn(self.command("-follow").stdout(Stdio::piped()));
        let line = BufReader::new(follower.0.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        assert!(line.contains(", lag "), "{line}");
        follower
    }
}
