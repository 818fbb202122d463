//! Decides when a job gets SIGTERM and SIGKILL. It does not use a clock: the caller passes the time.

use std::time::Duration;

use super::Margins;
use crate::limits;
use crate::world::Instant;

#[derive(Debug, Clone)]
pub struct Watchdog {
    margins: Margins,
    until: Instant,
    /// When the owner requested the end, or was gone.
    stop_requested: Option<Instant>,
    /// When SIGTERM was sent.
    termed: Option<Instant>,
    killed: bool,
}

/// The next step of the supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Wait until this moment, or only for a message.
    Wait(Option<Instant>),
    Term,
    Kill,
}

impl Watchdog {
    pub fn new(margins: Margins, until: Instant) -> Watchdog {
        Watchdog { margins, until, stop_requested: None, termed: None, killed: false }
    }

    /// If the job has not got SIGTERM yet, it continues.
    pub fn extend(&mut self, until: Instant) {
        self.until = until;
    }

    pub fn request_stop(&mut self, now: Instant) {
        self.stop_requested.get_or_insert(now);
    }

    #[cfg_attr(windows, allow(dead_code, reason = "there, what a job leaves behind always ends with it"))]
    pub fn stops(&self) -> bool {
        self.termed.is_some()
    }

    /// Returns each signal once.
    pub fn step(&mut self, now: Instant) -> Step {
        if self.killed {
            return Step::Wait(None);
        }
        let last = self.until - self.margins.kill;
        let kill = self.termed.map_or(last, |termed| last.min(termed + limits::LOCK_STOP));
        if now >= kill {
            self.killed = true;
            self.termed.get_or_insert(now);
            return Step::Kill;
        }
        let term = self.stop_requested.unwrap_or(Instant(u64::MAX)).min(self.until - self.margins.term);
        match self.termed {
            None if now >= term => {
                self.termed = Some(now);
                Step::Term
            }
            None => Step::Wait(Some(term.min(kill))),
            Some(_) => Step::Wait(Some(kill)),
        }
    }
}

impl Margins {
    /// The margins for a lease. The job has time to end properly, and the client has time to miss two renewals.
    pub fn of(lease: Duration) -> Margins {
        Margins { term: limits::LOCK_STOP.min(lease / 3), kill: limits::LOCK_KILL_MARGIN.min(lease / 10) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant(millis * 1_000_000)
    }

    fn lease(millis: u64) -> Watchdog {
        Watchdog::new(Margins::of(Duration::from_millis(millis)), at(millis))
    }

    #[test]
    fn a_job_is_asked_and_killed_before_its_deadline() {
        let mut dog = lease(15_000);
        assert_eq!(dog.step(at(9_999)), Step::Wait(Some(at(10_000))));
        assert_eq!(dog.step(at(10_000)), Step::Term);
        assert_eq!(dog.step(at(10_000)), Step::Wait(Some(at(14_500))));
        assert_eq!(dog.step(at(14_500)), Step::Kill);
        assert_eq!(dog.step(at(20_000)), Step::Wait(None), "once");
    }

    #[test]
    fn short_leases_have_short_margins() {
        let mut dog = lease(1_500);
        assert_eq!(dog.step(at(0)), Step::Wait(Some(at(1_000))));
        assert_eq!(dog.step(at(1_000)), Step::Term);
        assert_eq!(dog.step(at(1_000)), Step::Wait(Some(at(1_350))));
    }

    #[test]
    fn a_renewal_moves_the_deadline_until_the_job_was_asked_to_stop() {
        let mut dog = lease(15_000);
        dog.extend(at(20_000));
        assert_eq!(dog.step(at(10_000)), Step::Wait(Some(at(15_000))));
        assert_eq!(dog.step(at(15_000)), Step::Term);
        dog.extend(at(60_000));
        assert_eq!(dog.step(at(16_000)), Step::Wait(Some(at(20_000))), "it is still stopping");
        assert_eq!(dog.step(at(20_000)), Step::Kill);
    }

    #[test]
    fn who_is_asked_to_stop_has_some_seconds_or_what_the_lease_leaves() {
        let mut dog = lease(60_000);
        dog.request_stop(at(1_000));
        assert_eq!(dog.step(at(1_000)), Step::Term);
        assert_eq!(dog.step(at(1_000)), Step::Wait(Some(at(6_000))));
        let mut dog = lease(3_000);
        dog.request_stop(at(1_000));
        assert_eq!(dog.step(at(1_000)), Step::Term);
        assert_eq!(dog.step(at(1_000)), Step::Wait(Some(at(2_700))), "the lease comes first");
    }

    #[test]
    fn who_wakes_up_too_late_kills_at_once() {
        let mut dog = lease(2_000);
        assert_eq!(dog.step(at(9_000)), Step::Kill);
        assert!(dog.stops());
    }
}
