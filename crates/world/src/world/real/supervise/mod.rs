//! Runs a program that must not live longer than a deadline. Its owner can extend the deadline.
//!
//! A supervisor in another process stops the program, also if the owner hangs or is killed. Each platform has its own
//! supervisor. This module has what they share: the job, its events, the messages, and the rule for when to stop it.
//!
//! Start with [`start`].

pub(super) mod protocol;
pub(super) mod watchdog;

use std::ffi::OsString;
use std::time::Duration;

pub use super::platform::{CAVEAT, Supervised, hidden, start};

/// The exit code if a job cannot be started, as in a shell.
pub const CANNOT_RUN: i32 = 127;

#[derive(Debug, Clone)]
pub struct Job {
    /// The program and its arguments. With a shell, the words of a command line.
    pub words: Vec<OsString>,
    /// Whether to run it with the user's shell.
    pub shell: bool,
    /// Whether the job gets the standard input of this process.
    pub pass_stdin: bool,
    /// Additional variables. `None` removes a variable.
    pub vars: Vec<(&'static str, Option<String>)>,
    pub margins: Margins,
}

/// How long before the deadline a job gets signals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Margins {
    /// For SIGTERM.
    pub term: Duration,
    /// For SIGKILL.
    pub kill: Duration,
}

/// A message from the supervisor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The job runs, with this number of its process and its group.
    Started(i32),
    /// The job is being stopped. The text says how.
    Stopping(String),
    Ended(Exit),
    /// The job could not be started, for this reason.
    Failed(String),
    /// The supervisor is gone without a message.
    Gone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    Code(i32),
    Signal(i32),
}
