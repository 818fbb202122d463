//! Watches the child while it runs. Passes each new deadline to the supervisor, and stops the child when the lock is
//! lost or a signal arrives.
//!
//! The supervisor stops the child before the lease ends, without help from here. If the supervisor does not do this in
//! time, this code kills it and the child.

use std::pin::pin;
use std::time::Duration;

use super::held::HeldLockOrSlot;
use crate::client::keeper::{Loss, Standing};
use crate::limits;
use crate::world::real::Signals;
use crate::world::real::supervise::{self, Event, Exit, Job, Supervised};
use crate::world::{Instant, World};

/// How often `quorate lock` checks whether a killed program has ended.
const LOCK_GONE_POLL: Duration = Duration::from_millis(20);

/// Why the child was stopped or did not start.
pub enum ChildStopReason {
    /// A signal arrived.
    Asked,
    /// The lock was lost.
    Lost(Loss),
    /// The lease is about to end. The text is the error of the last renewal.
    Late(String),
    /// The supervisor was killed.
    Unsupervised,
    /// The child could not be started, for this reason.
    Unstarted(String),
}

/// A running child.
pub struct ChildMonitor<'a> {
    world: World,
    held: &'a HeldLockOrSlot,
    child: Supervised,
    job: Job,
    /// The end of the lease.
    until: Instant,
    /// The error of the last renewal.
    trouble: Option<String>,
    /// Why the child is being stopped, and when it must have ended.
    stopped: Option<(ChildStopReason, Instant)>,
    /// Whether the supervisor was killed because it did not react.
    gave_up: bool,
    /// Prints messages for -verbose.
    say: &'a mut (dyn FnMut(String) + Send),
}

impl<'a> ChildMonitor<'a> {
    pub fn begin(
        world: World,
        held: &'a HeldLockOrSlot,
        job: Job,
        say: &'a mut (dyn FnMut(String) + Send),
    ) -> Result<ChildMonitor<'a>, ChildStopReason> {
        let until = held.until().ok_or_else(|| ChildStopReason::Late(WAS_PAUSED.into()))?;
        let child = supervise::start(&job, until).map_err(|error| ChildStopReason::Unstarted(error.to_string()))?;
        Ok(ChildMonitor { world, held, child, job, until, trouble: None, stopped: None, gave_up: false, say })
    }

    /// Waits until the child has ended. Returns its exit code, if it is known, and why it was stopped.
    pub async fn attend(mut self, signals: &mut Signals) -> (Option<Exit>, Option<ChildStopReason>) {
        let held = self.held;
        let mut standing = held.keeper().watch();
        let mut lost = pin!(held.lost());
        loop {
            let running = self.stopped.is_none();
            let overdue = self.world.clock.sleep_until(self.last_moment());
            tokio::select! {
                biased;
                event = self.child.next() => if let Some(exit) = self.hear(event).await {
                    return (exit, self.stopped.map(|(reason, _)| reason));
                },
                loss = &mut lost, if running => {
                    (self.say)(format!("The lock is lost: {loss}"));
                    self.stop(ChildStopReason::Lost(loss));
                }
                signal = signals.next(), if running => {
                    (self.say)(format!("Stopping on {signal:?}"));
                    self.stop(ChildStopReason::Asked);
                }
                Ok(()) = standing.changed() => {
                    let now = standing.borrow_and_update().clone();
                    self.note(now);
                }
                () = overdue, if !self.gave_up => self.give_up_on_supervisor(),
            }
        }
    }

    /// Handles a message from the supervisor. Returns `None` while the child runs, and `Some` when it has ended: with
    /// its exit, if that is known.
    async fn hear(&mut self, event: Event) -> Option<Option<Exit>> {
        match event {
            Event::Started(pid) => (self.say)(format!("CHILD runs as process {pid}")),
            Event::Stopping(how) => {
                (self.say)(format!("CHILD is being stopped {how}"));
                self.late();
            }
            Event::Ended(exit) => {
                (self.say)(format!("CHILD has ended: {}", describe_exit(exit)));
                return Some(Some(exit));
            }
            Event::Failed(reason) => {
                self.stopped = Some((ChildStopReason::Unstarted(reason), self.until));
                return Some(None);
            }
            Event::Gone => {
                self.stopped.get_or_insert((ChildStopReason::Unsupervised, self.until));
                self.bury().await;
                return Some(None);
            }
        }
        None
    }

    /// Records that the child is stopped because the lease is running out, unless another reason came first.
    fn late(&mut self) {
        let reason = self.trouble.clone().unwrap_or_else(|| WAS_PAUSED.into());
        self.stopped.get_or_insert((ChildStopReason::Late(reason), self.until));
    }

    fn stop(&mut self, reason: ChildStopReason) {
        self.child.stop();
        // The supervisor sends SIGKILL at most `LOCK_STOP` after SIGTERM. It gets as long again before it is killed.
        self.stopped = Some((reason, self.world.clock.now() + 2 * limits::LOCK_STOP));
    }

    /// Takes the outcome of a renewal: passes the lease's end to the supervisor, and prints an error that is new.
    fn note(&mut self, standing: Standing) {
        let Standing::Held { until, trouble } = standing else { return };
        self.until = until;
        self.child.extend(until);
        if let Some(reason) = trouble.as_ref().filter(|_| trouble != self.trouble) {
            (self.say)(format!("The lease is not renewed: {reason}"));
        }
        self.trouble = trouble;
    }

    /// The moment at which this process kills the supervisor and the child itself. It lies halfway between the
    /// supervisor's SIGKILL and the end of the lease, or earlier if the child was told to stop.
    fn last_moment(&self) -> Instant {
        let end = self.until - self.job.margins.kill / 2;
        self.stopped.as_ref().map_or(end, |(_, deadline)| end.min(*deadline))
    }

    fn give_up_on_supervisor(&mut self) {
        // A sleep can end early because of rounding, so this checks the time again.
        if self.world.clock.now() >= self.last_moment() {
            (self.say)("The supervisor of CHILD does not respond: killing both".into());
            self.late();
            // From now on, only wait for the end of the child.
            self.gave_up = true;
            self.child.kill_all();
        }
    }

    /// The supervisor is gone. Kills its processes, and waits until they have ended or the lease is over.
    async fn bury(&self) {
        let until = self.held.until().unwrap_or_default();
        self.child.kill_group();
        while self.child.group_lives() && self.world.clock.now() < until {
            self.world.sleep(LOCK_GONE_POLL).await;
        }
    }
}

/// Why a lease has run out although no renewal has failed.
const WAS_PAUSED: &str = "this process did not run for a while";

pub fn describe_exit(exit: Exit) -> String {
    match exit {
        Exit::Code(code) => format!("exit code {code}"),
        Exit::Signal(signal) => format!("killed by signal {signal}"),
    }
}
