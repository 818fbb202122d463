//! The commands that import from etcd and ZooKeeper.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use super::{Agent, program, stderr, stdout, wait_until};

/// The import of one source into an agent.
pub struct Importer<'a> {
    pub target: &'a Agent,
    pub protocol: &'a str,
    /// With the flags that select the data.
    pub source: String,
}

pub struct Follower(Child);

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
    pub fn follow(&self) -> Follower {
        let mut follower = Follower(self.command("-follow").stdout(Stdio::piped()).spawn().unwrap());
        let line = BufReader::new(follower.0.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        assert!(line.contains(", lag "), "{line}");
        follower
    }
}

impl Follower {
    pub fn exit_code(mut self) -> Option<i32> {
        wait_until("the end of the follower", || self.0.try_wait().unwrap().is_some());
        self.0.wait().unwrap().code()
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
