//! Supervises a job with process groups.
//!
//! There are two more processes. Both run this same program:
//!
//! - The **supervisor** ([`supervisor`]) has its own process group. It waits only for messages from the owner, the end
//!   of the child, and the clock. It stops the child before the deadline, and at once when the owner is gone.
//! - The **child** ([`child`]) has another process group. If the supervisor is killed, Linux kills the child. The child
//!   then becomes the program.
//!
//! This file is the owner's side. Owner and supervisor send each other lines over a socket pair.

mod child;
mod supervisor;

use std::ffi::OsString;
use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, send, sendmsg};
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};

use super::os;
use crate::world::Instant;
use crate::world::real::supervise::protocol::{self, MAX_MESSAGE, SUPERVISOR, event};
use crate::world::real::supervise::{Event, Job};

/// The first argument of a child.
const CHILD: &str = "lock-child";

/// A running process that a supervisor has started, directly or not.
pub struct Descendant {
    pub pid: Pid,
    pub group: i32,
    pub is_child: bool,
}

/// A running job. Dropping it stops the job.
pub struct Supervised {
    control: tokio::net::UnixStream,
    supervisor: Child,
    /// Received bytes that are not a complete message yet.
    heard: Vec<u8>,
    job: Option<Pid>,
}

/// Starts a job that must end before `until`.
///
/// # Errors
/// If the operating system provides no process or no socket.
pub fn start(job: &Job, until: Instant) -> io::Result<Supervised> {
    let (ours, theirs) = UnixStream::pair()?;
    let mut command = Command::new(os::own_program()?);
    protocol::describe(command.arg0("quorate").arg(SUPERVISOR), job);
    let supervisor = command.process_group(0).stdin(OwnedFd::from(theirs)).spawn()?;
    let first = protocol::deadline(until);
    let stdin = rustix::stdio::stdin();
    let passed = [stdin];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut rights = SendAncillaryBuffer::new(&mut space);
    if job.pass_stdin {
        rights.push(SendAncillaryMessage::ScmRights(&passed));
    }
    sendmsg(ours.as_fd(), &[IoSlice::new(first.as_bytes())], &mut rights, os::SEND_QUIETLY)?;
    ours.set_nonblocking(true)?;
    let control = tokio::net::UnixStream::from_std(ours)?;
    Ok(Supervised { control, supervisor, heard: Vec::new(), job: None })
}

/// Runs a supervisor or a child if this process was started as one. Must come before everything else in `main`.
pub fn hidden(args: &[OsString]) -> Option<std::process::ExitCode> {
    let rest = args.get(2..).unwrap_or_default();
    match args.get(1).and_then(|name| name.to_str()) {
        Some(SUPERVISOR) => Some(protocol::supervisor_main(rest, supervisor::supervise)),
        Some(CHILD) => Some(child::main(rest)),
        _ => None,
    }
}

impl Supervised {
    pub fn extend(&self, until: Instant) {
        self.send_line(&protocol::deadline(until));
    }

    /// Stops the job: first with SIGTERM, and with SIGKILL if it continues.
    pub fn stop(&self) {
        self.send_line(protocol::STOP);
    }

    fn send_line(&self, message: &str) {
        // If the supervisor does not read this, it still obeys the last deadline. If it is gone, the reading side
        // notices. tokio's `try_write` would send nothing until the runtime has polled the new socket.
        let _ = send(&self.control, message.as_bytes(), os::SEND_QUIETLY);
    }

    /// The next message. It is safe to drop the future.
    pub async fn next(&mut self) -> Event {
        loop {
            if let Some(end) = self.heard.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.heard.drain(..=end).collect();
                match event(String::from_utf8_lossy(&line).trim_end()) {
                    Some(Event::Started(pid)) => {
                        self.job = Pid::from_raw(pid);
                        return Event::Started(pid);
                    }
                    Some(event) => return event,
                    None => continue,
                }
            }
            let mut buffer = [0; MAX_MESSAGE];
            let read = match self.control.readable().await {
                Ok(()) => self.control.try_read(&mut buffer),
                Err(error) => Err(error),
            };
            match read {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Ok(read) if read > 0 => self.heard.extend_from_slice(&buffer[..read]),
                Ok(_) | Err(_) => {
                    let _ = self.supervisor.try_wait();
                    return Event::Gone;
                }
            }
        }
    }

    /// Kills what the job has left behind in its group. Use it when the supervisor is gone.
    pub fn kill_group(&self) {
        if let Some(group) = self.job {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }

    /// Kills the job's group and the supervisor. Use it when the supervisor does not do its work.
    pub fn kill_all(&mut self) {
        self.kill_group();
        let _ = self.supervisor.kill();
    }

    /// Whether the job's group has a process. A process that has ended still counts until somebody has waited for it.
    pub fn group_lives(&self) -> bool {
        self.job.is_some_and(|group| test_kill_process_group(group).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_are_sent_before_the_runtime_has_polled_the_socket() {
        let heard = crate::world::real::block_on(async |_| {
            let (ours, theirs) = UnixStream::pair().unwrap();
            ours.set_nonblocking(true).unwrap();
            let control = tokio::net::UnixStream::from_std(ours).unwrap();
            let mut supervisor = Command::new("true").spawn().unwrap();
            supervisor.wait().unwrap();
            let job = Supervised { control, supervisor, heard: Vec::new(), job: None };
            job.extend(Instant(7));
            job.stop();
            drop(job);
            io::read_to_string(theirs).unwrap()
        });
        assert_eq!(heard.unwrap(), "until 7\nstop\n");
    }
}
