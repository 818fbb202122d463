//! Supervises a job with process groups and the kernel's signal for the death of a parent.
//!
//! There are two more processes. Both run this same program:
//!
//! - The **supervisor** ([`supervisor`]) has its own process group. It waits only for messages from the owner, the end
//!   of the child, and the clock. It stops the child before the deadline, and at once when the owner is gone.
//! - The **child** ([`child`]) has another process group. If the supervisor is killed, the kernel kills the child. The
//!   child then becomes the program.
//!
//! This file is the owner's side. Owner and supervisor send each other lines over a socket pair.

mod child;
mod supervisor;

use std::ffi::{OsStr, OsString};
use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};

use crate::world::Instant;
use crate::world::real::supervise::{Event, Exit, Job};

/// This program, even if its file was replaced.
const OWN_PROGRAM: &str = "/proc/self/exe";
/// The first argument of a supervisor.
const SUPERVISOR: &str = "lock-supervisor";
/// The first argument of a child.
const CHILD: &str = "lock-child";
/// The longest message, in bytes.
const MAX_MESSAGE: usize = 4096;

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
    let mut command = Command::new(OWN_PROGRAM);
    let margins = [job.margins.term, job.margins.kill].map(|margin| margin.as_nanos().to_string());
    command.arg0("quorate").arg(SUPERVISOR).args(margins).args(Program::of(job).args());
    for (name, value) in &job.vars {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    let supervisor = command.process_group(0).stdin(OwnedFd::from(theirs)).spawn()?;
    let first = format!("until {}\n", until.0);
    let stdin = rustix::stdio::stdin();
    let passed = [stdin];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut rights = SendAncillaryBuffer::new(&mut space);
    if job.pass_stdin {
        rights.push(SendAncillaryMessage::ScmRights(&passed));
    }
    sendmsg(ours.as_fd(), &[IoSlice::new(first.as_bytes())], &mut rights, SendFlags::NOSIGNAL)?;
    ours.set_nonblocking(true)?;
    let control = tokio::net::UnixStream::from_std(ours)?;
    Ok(Supervised { control, supervisor, heard: Vec::new(), job: None })
}

/// Runs a supervisor or a child if this process was started as one. Must come before everything else in `main`.
pub fn hidden(args: &[OsString]) -> Option<std::process::ExitCode> {
    let rest = args.get(2..).unwrap_or_default();
    match args.get(1).and_then(|name| name.to_str()) {
        Some(SUPERVISOR) => Some(supervisor::main(rest)),
        Some(CHILD) => Some(child::main(rest)),
        _ => None,
    }
}

/// The part of a job that the child needs.
struct Program {
    shell: bool,
    words: Vec<OsString>,
}

const BY_SHELL: &str = "shell";
const DIRECTLY: &str = "exec";

impl Program {
    fn of(job: &Job) -> Program {
        Program { shell: job.shell, words: job.words.clone() }
    }

    fn args(&self) -> impl Iterator<Item = &OsStr> {
        let how = OsStr::new(if self.shell { BY_SHELL } else { DIRECTLY });
        std::iter::once(how).chain(self.words.iter().map(OsString::as_os_str))
    }

    fn parse(args: &[OsString]) -> Option<Program> {
        let (how, words) = args.split_first()?;
        let shell = how == BY_SHELL;
        (!words.is_empty() && (shell || how == DIRECTLY)).then(|| Program { shell, words: words.to_vec() })
    }
}

impl Supervised {
    pub fn extend(&self, until: Instant) {
        self.tell(&format!("until {}\n", until.0));
    }

    /// Stops the job: first with SIGTERM, and with SIGKILL if it continues.
    pub fn stop(&self) {
        self.tell("stop\n");
    }

    fn tell(&self, message: &str) {
        // If the supervisor does not read this, it still obeys the last deadline. If it is gone, the reading side
        // notices.
        let _ = self.control.try_write(message.as_bytes());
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

fn event(line: &str) -> Option<Event> {
    let (what, rest) = line.split_once(' ')?;
    let number = || rest.parse().ok();
    Some(match what {
        "started" => Event::Started(number()?),
        "stopping" => Event::Stopping(rest.into()),
        "exited" => Event::Ended(Exit::Code(number()?)),
        "killed" => Event::Ended(Exit::Signal(number()?)),
        "failed" => Event::Failed(rest.into()),
        _ => return None,
    })
}
