//! Decides whether a job of `quorate lock -every` is due (G8). It reads no clock and sends no request.
//!
//! The rule compares the starts of two commands, and never the ends of their jobs or their dates. So it depends neither
//! on the time of day, nor on how long a job runs or a command waits. Start with [`decide`].

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::world::WallTime;

/// What a command knows after it has read the record.
pub struct JobFacts {
    pub period: Duration,
    /// When this command started, on this host's clock.
    pub began: WallTime,
    /// When the command of the last successful run started, on its host's clock.
    pub last_began: Option<WallTime>,
    /// This host's clock before and after the read. The server has looked at its own clock in between.
    pub host_now: RangeInclusive<WallTime>,
    pub server_now: WallTime,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobDecision {
    Run,
    /// The last successful run counts for this command too.
    Skip,
    CannotTell(ClockFault),
}

/// A clock is wrong by at least half the period, so one period could be taken for another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockFault {
    HostAhead(Duration),
    HostBehind(Duration),
    /// The last run lies this far in the future. A skip could be repeated for years without anybody noticing.
    RunInFuture(Duration),
}

pub fn decide(facts: &JobFacts) -> JobDecision {
    let half = facts.period / 2;

    // Check this host's clock first. If it is wrong, so are the decision and the record, which misleads all other hosts.
    let ahead = after(*facts.host_now.start(), facts.server_now);
    if ahead >= half {
        return JobDecision::CannotTell(ClockFault::HostAhead(ahead));
    }
    let behind = after(facts.server_now, *facts.host_now.end());
    if behind >= half {
        return JobDecision::CannotTell(ClockFault::HostBehind(behind));
    }

    // A run may have begun long after this command, while it waited. But it cannot have begun long after the present.
    let Some(last_began) = facts.last_began else { return JobDecision::Run };
    let in_future = after(last_began, *facts.host_now.end());
    if in_future >= half {
        return JobDecision::CannotTell(ClockFault::RunInFuture(in_future));
    }

    // Half a period leaves the same room for a host that starts late as for one that starts early.
    if after(facts.began, last_began) < half { JobDecision::Skip } else { JobDecision::Run }
}

/// How long `moment` is after `other`, or zero if it is not.
fn after(moment: WallTime, other: WallTime) -> Duration {
    Duration::from_millis(moment.0.saturating_sub(other.0))
}

#[cfg(test)]
mod tests {
    use super::ClockFault::{HostAhead, HostBehind, RunInFuture};
    use super::JobDecision::{CannotTell, Run, Skip};
    use super::*;
    use crate::api::time::unix_millis;

    /// A time such as `10T23:59:59`, which begins with a day of January 2030.
    fn at(time: &str) -> WallTime {
        WallTime(unix_millis(&format!("2030-01-{time}Z")).unwrap())
    }

    /// A command of a daily job that gets the lock at once, on a host with the server's time.
    fn daily(last_began: &str, began: &str) -> JobFacts {
        let (last_began, began) = (Some(at(last_began)), at(began));
        JobFacts { period: Duration::from_hours(24), began, last_began, host_now: began..=began, server_now: began }
    }

    fn granted_at(now: &str, facts: JobFacts) -> JobFacts {
        JobFacts { host_now: at(now)..=at(now), server_now: at(now), ..facts }
    }

    #[test]
    fn a_job_without_a_record_runs() {
        assert_eq!(decide(&JobFacts { last_began: None, ..daily("10T03:00:00", "10T03:00:00") }), Run);
    }

    #[test]
    fn midnight_begins_no_period() {
        assert_eq!(decide(&daily("10T23:59:59", "11T00:00:01")), Skip);
        assert_eq!(decide(&granted_at("11T00:30:00", daily("10T23:50:00", "10T23:50:00"))), Skip);
        assert_eq!(decide(&daily("11T00:00:01", "11T23:59:59")), Run, "the same date can have two runs");
    }

    #[test]
    fn a_job_that_begins_a_second_earlier_than_yesterday_runs() {
        assert_eq!(decide(&daily("10T03:00:01", "11T03:00:00")), Run);
    }

    #[test]
    fn a_job_is_due_after_exactly_half_its_period() {
        assert_eq!(decide(&daily("10T03:00:00", "10T14:59:59.999")), Skip);
        assert_eq!(decide(&daily("10T03:00:00", "10T15:00:00")), Run);
    }

    #[test]
    fn clocks_that_are_minutes_apart_change_nothing() {
        for server_now in ["11T02:51:00", "11T03:09:00"].map(at) {
            for (last_began, expected) in
                [("11T02:53:00", Skip), ("11T03:07:00", Skip), ("10T02:53:00", Run), ("10T03:07:00", Run)]
            {
                let facts = JobFacts { server_now, ..daily(last_began, "11T03:00:00") };
                assert_eq!(decide(&facts), expected, "{last_began} {server_now:?}");
            }
        }
    }

    #[test]
    fn a_wait_of_many_hours_changes_nothing() {
        // The job has run for 20 hours on another host.
        assert_eq!(decide(&granted_at("10T23:00:00", daily("10T03:00:00", "10T03:00:00"))), Skip);
        // It has failed there.
        assert_eq!(decide(&granted_at("10T23:00:00", daily("09T03:00:00", "10T03:00:00"))), Run);
        // The command of the next day has overtaken this one.
        assert_eq!(decide(&granted_at("11T04:00:00", daily("11T03:00:00", "10T03:00:00"))), Skip);
        // Yesterday's job has ended only now, and today's is still due.
        assert_eq!(decide(&granted_at("11T09:00:00", daily("10T03:00:00", "11T03:00:00"))), Run);
    }

    #[test]
    fn a_clock_half_a_period_from_the_servers_cannot_tell() {
        let half = Duration::from_hours(12);
        for (last_began, otherwise) in [(None, Run), (Some(at("10T12:00:00")), Run), (Some(at("11T12:00:00")), Skip)] {
            for (server_now, expected) in [
                ("11T00:00:00", CannotTell(HostAhead(half))),
                ("11T00:00:00.001", otherwise),
                ("11T23:59:59.999", otherwise),
                ("12T00:00:00", CannotTell(HostBehind(half))),
            ] {
                let facts = JobFacts { last_began, server_now: at(server_now), ..daily("11T12:00:00", "11T12:00:00") };
                assert_eq!(decide(&facts), expected, "{last_began:?} {server_now}");
            }
        }
    }

    #[test]
    fn a_slow_read_is_no_wrong_clock() {
        for server_now in ["11T03:00:00", "11T03:00:20"].map(at) {
            let (period, host_now) = (Duration::from_secs(10), at("11T03:00:00")..=at("11T03:00:20"));
            assert_eq!(decide(&JobFacts { period, host_now, server_now, ..daily("11T02:59:50", "11T03:00:00") }), Run);
        }
    }

    #[test]
    fn a_record_half_a_period_in_the_future_cannot_tell() {
        assert_eq!(decide(&daily("10T14:59:59.999", "10T03:00:00")), Skip);
        assert_eq!(decide(&daily("10T15:00:00", "10T03:00:00")), CannotTell(RunInFuture(Duration::from_hours(12))));
        let never = JobFacts { last_began: Some(WallTime(u64::MAX)), ..daily("10T03:00:00", "10T03:00:00") };
        assert!(matches!(decide(&never), CannotTell(RunInFuture(_))));
    }
}
