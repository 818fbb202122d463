//! Supervises a job with two job objects, one inside the other.
//!
//! The **supervisor** ([`supervisor`]) is a second process of this program. It has the only handle of the inner job
//! object, so Windows kills the job and all that it has started when the supervisor ends, for whatever reason. The
//! owner has the outer one, to kill a supervisor that hangs, and to see when all processes are gone.
//!
//! This file is the owner's side. Owner and supervisor send each other lines over a named pipe.

mod supervisor;

use std::ffi::OsString;
use std::io;
use std::process::{Command, ExitCode, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use process_wrap::tokio::ChildWrapper;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::windows::named_pipe::{NamedPipeServer, ServerOptions};
use tokio::sync::{mpsc, watch};

use super::program::in_job;
use crate::limits;
use crate::world::real::RealEntropy;
use crate::world::real::supervise::protocol::{self, SUPERVISOR};
use crate::world::real::supervise::{Event, Job};
use crate::world::{Entropy, Instant};

/// What a supervisor cannot promise on this platform, as a sentence for the user.
pub const CAVEAT: Option<&str> = None;

/// A supervisor sends no more: the start, two ways of stopping, and the end.
const EVENTS: usize = 4;

/// A running job. Dropping it stops the job.
pub struct Supervised {
    processes: Arc<OuterJobObject>,
    orders: watch::Sender<SupervisorOrders>,
    events: mpsc::Receiver<Event>,
}

#[derive(Clone, Copy)]
struct SupervisorOrders {
    until: Instant,
    stop: bool,
}

/// The outer job object.
struct OuterJobObject(Mutex<Box<dyn ChildWrapper>>);

impl OuterJobObject {
    fn job(&self) -> MutexGuard<'_, Box<dyn ChildWrapper>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn live(&self) -> bool {
        !matches!(self.job().try_wait(), Ok(Some(_)))
    }
}

/// Starts a job that must end before `until`.
///
/// # Errors
/// If the operating system provides no process or no pipe.
pub fn start(job: &Job, until: Instant) -> io::Result<Supervised> {
    let mut random = [0; 16];
    RealEntropy.fill(&mut random);
    let name = format!(r"\\.\pipe\quorate-lock-{:032x}", u128::from_le_bytes(random));
    // Other users cannot write to it. If one connects first, the supervisor cannot, and starts nothing.
    let pipe = ServerOptions::new().first_pipe_instance(true).max_instances(1).create(&name)?;
    let mut command = Command::new(std::env::current_exe()?);
    protocol::describe(command.args([SUPERVISOR, &name]), job);
    command.stdin(if job.pass_stdin { Stdio::inherit() } else { Stdio::null() });
    let processes = Arc::new(OuterJobObject(Mutex::new(in_job(command).spawn()?)));
    let ((orders, given), (heard, events)) =
        (watch::channel(SupervisorOrders { until, stop: false }), mpsc::channel(EVENTS));
    tokio::spawn(relay(pipe, processes.clone(), given, heard));
    Ok(Supervised { processes, orders, events })
}

/// Runs a supervisor if this process was started as one. Must come before everything else in `main`.
pub fn hidden(args: &[OsString]) -> Option<ExitCode> {
    match args {
        [_, name, pipe, rest @ ..] if name == SUPERVISOR => {
            Some(protocol::supervisor_main(rest, |margins, program| supervisor::supervise(pipe, margins, program)))
        }
        [_, name] if name == SUPERVISOR => Some(protocol::not_for_users()),
        _ => None,
    }
}

/// Carries orders and events, until the supervisor is gone or [`Supervised`] is dropped.
async fn relay(
    pipe: NamedPipeServer,
    processes: Arc<OuterJobObject>,
    mut orders: watch::Receiver<SupervisorOrders>,
    events: mpsc::Sender<Event>,
) {
    let gone = async {
        while processes.live() {
            tokio::time::sleep(limits::LOCK_TICK).await;
        }
    };
    tokio::select! {
        Ok(()) = pipe.connect() => {}
        () = gone => return,
    }
    let (from, mut to) = tokio::io::split(pipe);
    let send_lines = async {
        loop {
            let SupervisorOrders { until, stop } = *orders.borrow_and_update();
            let lines = protocol::deadline(until) + if stop { protocol::STOP } else { "" };
            // If the supervisor is gone, the reading side notices, after its last words.
            let _ = to.write_all(lines.as_bytes()).await;
            if orders.changed().await.is_err() {
                return;
            }
        }
    };
    let hear = async {
        let mut lines = BufReader::new(from).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            if let Some(event) = protocol::event(&line) {
                let _ = events.send(event).await;
            }
        }
    };
    tokio::select! {
        () = send_lines => {}
        () = hear => {}
    }
}

impl Supervised {
    pub fn extend(&self, until: Instant) {
        self.orders.send_modify(|orders| orders.until = until);
    }

    /// Stops the job: first with Ctrl-Break, and by force if it continues.
    pub fn stop(&self) {
        self.orders.send_modify(|orders| orders.stop = true);
    }

    /// The next message. It is safe to drop the future.
    pub async fn next(&mut self) -> Event {
        self.events.recv().await.unwrap_or(Event::Gone)
    }

    /// Kills all processes of the job. Use it when the supervisor is gone.
    pub fn kill_group(&self) {
        // They may have ended.
        let _ = self.processes.job().start_kill();
    }

    /// Kills the job and the supervisor. Use it when the supervisor does not do its work.
    pub fn kill_all(&mut self) {
        self.kill_group();
    }

    /// Whether the supervisor or a process of the job is left.
    pub fn group_lives(&self) -> bool {
        self.processes.live()
    }
}
