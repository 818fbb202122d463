//! Runs programs for their result. They can be killed with everything that they have started.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::pin::Pin;
use std::process::Stdio;
use std::task::{Context, Poll};

use async_trait::async_trait;
use rustix::io::ioctl_fionbio;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::unix::pipe::Receiver;
use tokio::process::{Child, Command};

use super::os;
use crate::world::{Given, Program};

/// A program in its own process group.
pub struct Running {
    child: Child,
    /// One pipe for both outputs, so that the order stays.
    output: Receiver,
    _claim: os::Claim,
}

impl Running {
    /// The program inherits no open files, because the standard library marks all of them.
    pub fn start(words: &[String], given: &Given) -> io::Result<Running> {
        let [name, args @ ..] = words else { return Err(io::ErrorKind::InvalidInput.into()) };
        let starting = os::Starting::begin();
        let (output, prints) = io::pipe()?;
        let stdin = if given.input.is_empty() { Stdio::null() } else { file_of(&given.input)?.into() };
        let mut command = Command::new(name);
        given.withheld.iter().fold(&mut command, Command::env_remove);
        command.args(args).envs(given.variables.iter().map(|(name, value)| (name, value)));
        command.stdin(stdin).stdout(prints.try_clone()?).stderr(prints).process_group(0);
        let child = command.spawn()?;
        let _claim = starting.claim(child.id());
        // The command keeps our end of the pipe open, so it must be dropped.
        drop(command);
        Ok(Running { child, output: Receiver::from_owned_fd(OwnedFd::from(output))?, _claim })
    }
}

/// Replaces this process with a program, which keeps its id and its outputs. Returns only if that fails.
pub fn replace_process(words: &[String], given: &Given) -> io::Error {
    let [name, args @ ..] = words else { return io::ErrorKind::InvalidInput.into() };
    let mut command = std::process::Command::new(name);
    given.withheld.iter().fold(&mut command, std::process::Command::env_remove);
    command.args(args).envs(given.variables.iter().map(|(name, value)| (name, value)));
    match file_of(&given.input) {
        Ok(input) => command.stdin(input).exec(),
        Err(error) => error,
    }
}

/// A file without a name, with the input. With a pipe, a task would have to wait until the program reads it.
fn file_of(bytes: &[u8]) -> io::Result<File> {
    let mut file = os::nameless_file()?;
    file.write_all(bytes)?;
    file.rewind()?;
    Ok(file)
}

#[async_trait]
impl Program for Running {
    async fn end(&mut self) -> io::Result<Option<i32>> {
        Ok(self.child.wait().await?.code())
    }

    fn kill(&mut self) {
        // The number of the process and of its group stays reserved until somebody waits for its end.
        let id = self.child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        if let Some(leader) = id {
            kill_tree(leader);
        }
    }

    /// Passes the pipe to `cat`, which ends with the last writer.
    fn discard_output(&mut self) -> io::Result<()> {
        let mut command = Command::new("cat");
        command.stdin(self.output.as_fd().try_clone_to_owned()?).stdout(Stdio::null()).stderr(Stdio::null());
        command.current_dir("/").process_group(0);
        // Both descriptors share this flag.
        ioctl_fionbio(&self.output, false)?;
        let starting = os::Starting::begin();
        let started = command.spawn();
        drop(starting);
        if started.is_err() {
            ioctl_fionbio(&self.output, true)?;
        }
        // The runtime waits for the end of a dropped process.
        started.map(drop)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // The runtime waits for the end of a dropped process.
        self.kill();
    }
}

impl AsyncRead for Running {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.output).poll_read(cx, buffer)
    }
}

/// Kills a process, its group and all its descendants. `timeout` and shells with job control create groups of their
/// own.
///
/// It stops each process before it lists its children, so that the process can start no more. A signal to a process
/// that is gone does no harm.
fn kill_tree(leader: Pid) {
    let _ = kill_process_group(leader, Signal::STOP);
    let mut tree = vec![leader];
    let mut next = 0;
    while let Some(&process) = tree.get(next) {
        let _ = kill_process(process, Signal::STOP);
        tree.extend(os::children(process));
        next += 1;
    }
    let _ = kill_process_group(leader, Signal::KILL);
    for process in tree {
        let _ = kill_process(process, Signal::KILL);
    }
}
