//! Log time, which the leader assigns to entries.
//!
//! A leader continues from the log time of the last entry before its own, with the speed of its monotonic clock. The
//! caller passes the time.

use crate::state::LogTime;
use crate::world::Instant;

/// The log clock of a leader in one term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LogClock {
    pub(super) term: u64,
    base: LogTime,
    /// `None` if the clock stands still.
    started: Option<Instant>,
}

impl LogClock {
    /// `base` is the log time of the last inherited entry.
    pub(super) fn start(term: u64, base: LogTime, now: Instant) -> Self {
        LogClock { term, base, started: Some(now) }
    }

    /// A clock that stays at its base.
    pub(super) fn stopped(self) -> Self {
        LogClock { started: None, ..self }
    }

    /// The log time at a moment. It never goes back, because the monotonic clock does not.
    pub(super) fn at(&self, now: Instant) -> LogTime {
        self.started.map_or(self.base, |started| self.base + now.since(started))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn log_time_goes_on_where_the_log_ended_and_knows_only_its_own_clock() {
        let start = Instant(5_000_000_000);
        let clock = LogClock::start(3, LogTime(70_000), start);
        assert_eq!(clock.at(start), LogTime(70_000));
        assert_eq!(clock.at(start + Duration::from_millis(1500)), LogTime(71_500));
        assert_eq!(clock.at(start - Duration::from_secs(1)), LogTime(70_000), "a clock that steps back stands still");
    }
}
