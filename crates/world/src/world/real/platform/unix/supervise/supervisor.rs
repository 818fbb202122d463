//! The process that stops the job in time. It has one thread, which waits for messages from the owner, the end of the
//! child, and a moment on the clock that also counts while the machine is suspended.
//!
//! It never waits for anything else, and never ends before its child.

use std::io::{self, IoSliceMut, Write};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Stdio};

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, kill_process_group, waitid};

use super::{CHILD, Descendant, os};
use crate::limits;
use crate::world::Clock;
use crate::world::real::RealClock;
use crate::world::real::supervise::Margins;
use crate::world::real::supervise::protocol::{self, MAX_MESSAGE, Program, Words};
use crate::world::real::supervise::watchdog::{Step, Watchdog};

/// Runs until the job has ended.
pub fn supervise(margins: Margins, program: &Program) -> io::Result<()> {
    let _handlers = outlive_signals()?;
    // Standard input is the socket. This copy of it is not passed on to the child.
    let mut owner = UnixStream::from(rustix::stdio::stdin().try_clone_to_owned()?);
    let (first, stdin) = receive(&owner)?;
    let mut words = Words::default();
    let Some(watchdog) = protocol::first_orders(words.hear(&first), margins, RealClock.now()) else { return Ok(()) };
    os::adopt_orphans();
    let child = match start(program, stdin) {
        Ok(child) => child,
        Err(error) => return writeln!(owner, "failed {error}"),
    };
    let _ = writeln!(owner, "started {}", child.id());
    let pid = i32::try_from(child.id()).ok().and_then(Pid::from_raw).ok_or(io::ErrorKind::InvalidData)?;
    let waiter = os::Waiter::new(pid)?;
    JobSupervisor { owner, words, listens: true, child, pid, waiter, watchdog, stop_requested: vec![pid.as_raw_pid()] }
        .run()
}

/// systemd sends SIGTERM to all processes at once. If the supervisor died from it, the kernel would kill the job
/// without a warning. So the supervisor ignores it and waits for its owner. It uses handlers, because the child would
/// inherit ignored signals.
fn outlive_signals() -> io::Result<tokio::runtime::Runtime> {
    use tokio::signal::unix::{SignalKind, signal};
    // This runtime runs no tasks. It only installs the handlers.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    {
        let _entered = runtime.enter();
        for kind in [SignalKind::terminate(), SignalKind::interrupt(), SignalKind::hangup(), SignalKind::quit()] {
            drop(signal(kind)?);
        }
        // The end of an orphan interrupts the wait.
        drop(signal(SignalKind::child())?);
    }
    Ok(runtime)
}

/// The owner's first message. The owner can pass its standard input with it.
fn receive(owner: &UnixStream) -> io::Result<(Vec<u8>, Option<OwnedFd>)> {
    let mut bytes = vec![0; MAX_MESSAGE];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut rights = RecvAncillaryBuffer::new(&mut space);
    let read = loop {
        match recvmsg(owner, &mut [IoSliceMut::new(&mut bytes)], &mut rights, RecvFlags::empty()) {
            Err(rustix::io::Errno::INTR) => {}
            read => break read?.bytes,
        }
    };
    bytes.truncate(read);
    let passed = rights.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut passed) => passed.next(),
        _ => None,
    });
    // This process has one thread, so no child can have inherited it yet.
    passed.iter().try_for_each(|stdin| fcntl_setfd(stdin, FdFlags::CLOEXEC))?;
    Ok((bytes, passed))
}

/// Starts the job in its own group. Linux ties the job's life to this thread.
fn start(program: &Program, stdin: Option<OwnedFd>) -> io::Result<Child> {
    let stdin = stdin.map_or_else(Stdio::null, Stdio::from);
    let pid = std::process::id().to_string();
    Command::new(os::own_program()?)
        .arg0("quorate")
        .args([CHILD, &pid])
        .args(program.args())
        .stdin(stdin)
        .process_group(0)
        .spawn()
}

struct JobSupervisor {
    owner: UnixStream,
    words: Words,
    listens: bool,
    child: Child,
    pid: Pid,
    waiter: os::Waiter,
    watchdog: Watchdog,
    /// The groups that need no further SIGTERM.
    stop_requested: Vec<i32>,
}

impl JobSupervisor {
    fn run(mut self) -> io::Result<()> {
        loop {
            let next = match self.watchdog.step(RealClock.now()) {
                Step::Term => {
                    self.terminate();
                    self.sweep();
                    let _ = writeln!(self.owner, "stopping with SIGTERM");
                    continue;
                }
                Step::Kill => {
                    self.kill();
                    let _ = writeln!(self.owner, "stopping with SIGKILL");
                    continue;
                }
                Step::Wait(next) => next,
            };
            let (ended, spoken) = self.waiter.wait(next, self.listens.then_some(&self.owner))?;
            if ended {
                return self.finish();
            }
            self.sweep();
            if spoken {
                self.listen();
            }
        }
    }

    /// Asks the job's group to end.
    fn terminate(&self) {
        // The job may have ended already. A process that has touched the terminal is stopped.
        [Signal::TERM, Signal::CONT].into_iter().for_each(|signal| _ = kill_process_group(self.pid, signal));
    }

    /// Waits for orphans, and returns the processes of the job that still run. While the job is being stopped, an orphan
    /// in another group, such as `timeout`, is asked to end once. Before it is an orphan, that is up to its parent.
    fn sweep(&mut self) -> Vec<Pid> {
        os::reap_orphans_of(self.pid);
        let running = if self.watchdog.stops() { os::descendants() } else { Vec::new() };
        let orphans = Vec::from_iter(
            running.iter().filter(|process| process.is_child && !self.stop_requested.contains(&process.group)),
        );
        for Descendant { pid, group, .. } in orphans {
            [Signal::TERM, Signal::CONT].into_iter().for_each(|signal| _ = kill_process(*pid, signal));
            self.stop_requested.push(*group);
        }
        running.into_iter().map(|process| process.pid).collect()
    }

    /// Returns whether a process was still running.
    fn kill(&self) -> bool {
        // The group's number stays reserved until somebody waits for the job.
        let _ = kill_process_group(self.pid, Signal::KILL);
        let running = os::descendants();
        running.iter().for_each(|process| _ = kill_process(process.pid, Signal::KILL));
        !running.is_empty()
    }

    /// Ends what the job has left behind. A shell dies of SIGTERM at once, and its commands still get their time.
    fn stop_others(&mut self) {
        while !self.sweep().is_empty() && matches!(self.watchdog.step(RealClock.now()), Step::Wait(Some(_))) {
            match self.listens && self.owner.set_read_timeout(Some(limits::LOCK_TICK)).is_ok() {
                true => self.listen(),
                false => std::thread::sleep(limits::LOCK_TICK),
            }
        }
        // A process of another user cannot be killed.
        let until = RealClock.now() + limits::LOCK_KILL_MARGIN;
        while self.kill() && RealClock.now() < until {
            std::thread::sleep(limits::LOCK_TICK);
        }
    }

    fn listen(&mut self) {
        let mut bytes = [0; MAX_MESSAGE];
        let read = match io::Read::read(&mut self.owner, &mut bytes) {
            Err(error) if matches!(error.kind(), io::ErrorKind::Interrupted | io::ErrorKind::WouldBlock) => return,
            read => read.unwrap_or(0),
        };
        let now = RealClock.now();
        if read == 0 {
            // The owner is gone, so nobody extends the deadline any more.
            self.listens = false;
            self.watchdog.request_stop(now);
        }
        self.words.hear(&bytes[..read]).for_each(|line| protocol::obey(&line, &mut self.watchdog, now));
    }

    /// Whether the job has died of a request to stop. systemd sends one to all processes, ahead of the owner's message.
    fn was_terminated(&self) -> bool {
        let status = waitid(WaitId::Pid(self.pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).ok().flatten();
        let signal = status.and_then(|status| status.terminating_signal());
        [Signal::TERM, Signal::INT, Signal::HUP].iter().any(|stop| Some(stop.as_raw()) == signal)
    }

    fn finish(mut self) -> io::Result<()> {
        if !self.watchdog.stops() && self.was_terminated() {
            // Its group has probably got that signal too, so only the time for SIGKILL begins.
            self.watchdog.request_stop(RealClock.now());
            self.watchdog.step(RealClock.now());
        }
        if self.watchdog.stops() {
            self.stop_others();
        }
        let status = self.child.wait()?;
        let said = match status.signal() {
            Some(signal) => writeln!(self.owner, "killed {signal}"),
            None => writeln!(self.owner, "exited {}", status.code().unwrap_or(-1)),
        };
        if self.listens { said } else { Ok(()) }
    }
}
