//! Decides when an agent polls a server for the blocking queries that share the poll, and which of them may get its
//! response. It does no I/O.
//!
//! A poll *covers* the queries that had arrived when it was sent, and only they may get its response (R7, A1). While no query
//! is ready, the poll waits at the server. If it brings a change for queries that it does not cover, one *confirmation*
//! serves them all: a poll that does not wait. A [`PollSource`] knows what is polled: a whole response, or the rows of
//! a list.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::limits;
use crate::world::Instant;

/// What the queries wait for, and what the responses so far have said about it.
pub trait PollSource {
    type Query;
    /// What a poll sends besides its wait.
    type Request;

    /// Whether a new query may join those that wait. `_others` is their number.
    fn admit(&mut self, _query: &mut Self::Query, _others: usize) -> bool {
        true
    }

    /// When a query has arrived, and how long it may wait from then on.
    fn wait(&self, query: &Self::Query) -> (Instant, Duration);

    /// When a query needs a confirmation. `None` if it waits for a change.
    fn confirmation_time(&self, query: &Self::Query) -> Option<Instant>;

    /// The request of a poll that covers these queries. Without a wait, it is a confirmation.
    fn request(&mut self, queries: &WaitingQueries<Self::Query>, wait: Option<Duration>, now: Instant)
    -> Self::Request;

    fn remaining_wait(&self, query: &Self::Query, now: Instant) -> Duration {
        let (arrived, wait) = self.wait(query);
        (arrived + wait).since(now)
    }
}

/// Queries by their ids, which are in the order of arrival.
pub type WaitingQueries<Q> = BTreeMap<u64, Q>;

pub struct PollScheduler<S: PollSource> {
    pub source: S,
    waiting: WaitingQueries<S::Query>,
    last_id: u64,
    /// When a query needs a new poll, because no open one covers it.
    alarm: Option<Instant>,
}

#[derive(Default)]
pub struct PlannedPoll<R> {
    pub request: R,
    /// `None` for a confirmation.
    pub wait: Option<Duration>,
    /// The id of the last query that it covers.
    covers: u64,
}

impl<S: PollSource> PollScheduler<S> {
    pub fn new(source: S) -> Self {
        PollScheduler { source, waiting: WaitingQueries::new(), last_id: 0, alarm: None }
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn alarm(&self) -> Option<Instant> {
        self.alarm
    }

    /// Returns the id of the query, or `None` if the source does not admit it.
    pub(super) fn add(&mut self, mut query: S::Query) -> Option<u64> {
        self.source.admit(&mut query, self.waiting.len()).then_some(())?;
        // No open poll covers the new query. So it needs a new one at its confirmation time, or else at its deadline.
        let alarm = self.source.confirmation_time(&query).unwrap_or_else(|| self.deadline(&query));
        self.alarm = Some(self.alarm.map_or(alarm, |earlier| earlier.min(alarm)));
        self.last_id += 1;
        self.waiting.insert(self.last_id, query);
        Some(self.last_id)
    }

    pub(super) fn cancel(&mut self, id: u64) {
        self.waiting.remove(&id);
    }

    /// The poll to send now. `None` if there is no query, or none is needed before the alarm.
    pub(super) fn next_poll(&mut self, now: Instant) -> Option<PlannedPoll<S::Request>> {
        let deadline = self.waiting.values().map(|query| self.deadline(query)).min()?;
        let confirmation = self.waiting.values().filter_map(|query| self.source.confirmation_time(query)).min();
        // If a confirmation is planned for later, send nothing until then, or until the first deadline.
        self.alarm = confirmation.map(|time| time.min(deadline)).filter(|time| *time > now);
        if self.alarm.is_some() {
            return None;
        }
        // The server extends a wait by up to 1/n as jitter. Asking for n/(n+1) of the time left keeps the deadline.
        let wait = deadline.since(now) * limits::WAIT_JITTER_FRACTION / (limits::WAIT_JITTER_FRACTION + 1);
        // The poll does not wait if a confirmation is due, or if no time is left.
        let wait = Some(wait).filter(|wait| confirmation.is_none() && !wait.is_zero());
        Some(PlannedPoll { request: self.source.request(&self.waiting, wait, now), wait, covers: self.last_id })
    }

    /// Shows each query to `decide`, with whether the poll covers it. The queries that it returns go on waiting.
    pub fn settle<R>(
        &mut self,
        poll: &PlannedPoll<R>,
        mut decide: impl FnMut(&mut S, S::Query, bool) -> Option<S::Query>,
    ) {
        for (id, query) in std::mem::take(&mut self.waiting) {
            if let Some(query) = decide(&mut self.source, query, id <= poll.covers) {
                self.waiting.insert(id, query);
            }
        }
    }

    /// Changes every waiting query.
    pub fn update(&mut self, mut change: impl FnMut(&S, &mut S::Query)) {
        self.waiting.values_mut().for_each(|query| change(&self.source, query));
    }

    /// The latest end of a query: its wait plus the largest jitter (R8). All queries whose wait is over by then end
    /// with it, so they share a poll.
    fn deadline(&self, query: &S::Query) -> Instant {
        let (arrived, wait) = self.source.wait(query);
        arrived + wait + wait / limits::WAIT_JITTER_FRACTION
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A query is the second of its arrival, and that of the confirmation that it needs. Each waits 16 s.
    struct Seconds;

    impl PollSource for Seconds {
        type Query = (u64, Option<u64>);
        type Request = ();

        fn wait(&self, query: &Self::Query) -> (Instant, Duration) {
            (at(query.0), Duration::from_secs(16))
        }

        fn confirmation_time(&self, query: &Self::Query) -> Option<Instant> {
            query.1.map(at)
        }

        fn request(&mut self, _: &WaitingQueries<Self::Query>, _: Option<Duration>, _: Instant) {}
    }

    fn at(second: u64) -> Instant {
        Instant::default() + Duration::from_secs(second)
    }

    #[test]
    fn a_poll_covers_only_the_queries_that_came_before_it() {
        let mut queries = PollScheduler::new(Seconds);
        queries.add((0, None));
        let poll = queries.next_poll(at(0)).unwrap();
        assert_eq!((poll.wait, queries.alarm()), (Some(Duration::from_secs(16)), None));
        queries.add((1, None));
        assert_eq!(queries.alarm(), Some(at(18)));
        let mut covered = Vec::new();
        queries.settle(&poll, |_, query, is_covered| {
            covered.push(is_covered);
            (!is_covered).then_some(query)
        });
        assert_eq!(covered, [true, false]);
        assert_eq!(queries.next_poll(at(18)).unwrap().wait, None, "its wait is over");
    }

    #[test]
    fn a_confirmation_comes_at_its_time_or_at_the_first_deadline() {
        for (confirmation, expected) in [(3, 3), (60, 17)] {
            let mut queries = PollScheduler::new(Seconds);
            queries.add((0, None));
            queries.add((1, Some(confirmation)));
            assert!(queries.next_poll(at(1)).is_none());
            assert_eq!(queries.alarm(), Some(at(expected)));
            assert_eq!(queries.next_poll(at(expected)).unwrap().wait, None);
        }
    }
}
