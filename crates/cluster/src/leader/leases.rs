//! The leases of sessions, which only the leader keeps (guarantees.md G1). This is a value without a clock, a task or a
//! network. It gets the time and the state of the sessions, and returns the expiries to propose.
//!
//! A session with a TTL lives until its lease has run out on the leader's clock, and then until an entry of the log
//! ends it. The leader extends a lease with each renewal that it serves. A new leader does not know the old renewals,
//! so it gives every session its whole TTL again. It loads the sessions in steps, and each TTL begins with its step.
//! That is safe: a session that is not loaded yet cannot expire, and its renewal loads it.
//!
//! This file implements points 1 to 4 and 7 of G1. For point 1, the caller must first let a majority confirm the
//! leader, in a round that begins after the request has arrived. The state implements points 5, 6 and 8.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_base::probe;
use quorate_base::probe::expensive_check;
use uuid::Uuid;

use crate::limits;
use crate::state::SessionStatus;
use crate::world::Instant;

/// The leases of one server. Empty unless it leads. A renewal takes logarithmic time.
#[derive(Debug, Default)]
pub struct LeaseDeadlines {
    /// The term in which this server leads, after it has applied the first entry of this term.
    term: Option<u64>,
    leases: BTreeMap<Uuid, LeaseDeadline>,
    /// The leases whose end has not been proposed yet, by the time when they run out.
    queue: BTreeSet<(Instant, Uuid)>,
    /// `None` if every session of the state has been loaded.
    loading: Option<LeaseLoadCursor>,
}

#[derive(Debug, Clone, Copy)]
struct LeaseLoadCursor {
    /// The last loaded session, in the order of the state.
    last: Option<Uuid>,
}

#[derive(Debug, Clone, Copy)]
struct LeaseDeadline {
    ttl: Duration,
    /// When the lease runs out.
    until: Instant,
    /// Whether the end of the session has been proposed, and the log has not decided yet.
    ending: bool,
}

/// The result of a renewal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseRenewalResult {
    /// The session lives for at least this time from now.
    Granted(Duration),
    /// The session has no TTL, so it needs no renewal.
    Endless,
    /// The session does not exist.
    Gone,
    /// A check of the session is critical (G1.7).
    Refused,
    /// The end of the session has been proposed. The caller must ask again when the log has decided (G1.4).
    Undecided,
    /// This server does not lead, or is not ready.
    NotLeader,
}

/// An expired session. Its end is proposed once, and only in this term (G1.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExpiredLease {
    pub session: Uuid,
    /// The term in which the leader decided this.
    pub term: u64,
}

impl LeaseDeadlines {
    /// Begins to lead in `term`. The server must have applied its first entry. Every session with a TTL gets its whole
    /// TTL from now on (G1.2).
    pub fn lead(&mut self, term: u64, now: Instant, sessions: impl IntoIterator<Item = (Uuid, Duration)>) {
        *self = LeaseDeadlines { term: Some(term), ..LeaseDeadlines::default() };
        for (session, ttl) in sessions {
            self.begin(session, ttl, now);
        }
    }

    /// A leader in `term` that must still [load](LeaseDeadlines::load) its sessions.
    pub(super) fn unloaded(term: u64) -> LeaseDeadlines {
        LeaseDeadlines { term: Some(term), loading: Some(LeaseLoadCursor { last: None }), ..LeaseDeadlines::default() }
    }

    /// Loads up to `max` further sessions. `after` lists the sessions of the newest state that follow the given id. A
    /// session that is created meanwhile may sort before that id, and must be [learned](LeaseDeadlines::learn).
    pub(super) fn load<I>(&mut self, max: usize, now: Instant, after: impl FnOnce(Option<Uuid>) -> I)
    where
        I: Iterator<Item = (Uuid, SessionStatus)>,
    {
        let Some(LeaseLoadCursor { last }) = self.loading.take() else { return };
        probe!(last.is_some(), "a leader loads its leases in several steps");
        for (count, (session, status)) in (1..=max).zip(after(last)) {
            self.learn(session, status, now);
            // Only a full step leaves a cursor. A shorter one has reached the last session.
            self.loading = (count == max).then_some(LeaseLoadCursor { last: Some(session) });
        }
    }

    pub(super) fn is_loading(&self) -> bool {
        self.loading.is_some()
    }

    /// Stops leading. Entries that were already proposed still count.
    pub fn follow(&mut self) {
        *self = LeaseDeadlines::default();
    }

    /// The term in which this server leads.
    pub fn term(&self) -> Option<u64> {
        self.term
    }

    /// Takes the state of a session after an entry of the log. A new session gets a lease, and the lease of an ended
    /// one is dropped.
    pub fn learn(&mut self, session: Uuid, status: SessionStatus, now: Instant) {
        if self.term.is_none() {
            return;
        }
        match status {
            SessionStatus::Renewable(ttl) | SessionStatus::Condemned(ttl) if !self.leases.contains_key(&session) => {
                self.begin(session, ttl, now);
            }
            SessionStatus::Renewable(_) | SessionStatus::Condemned(_) => {}
            SessionStatus::Gone | SessionStatus::Endless => self.forget(session),
        }
    }

    /// Renews a session. A majority must have confirmed this leader after the request arrived, and `status` must come
    /// from a state after that (G1.1).
    pub fn renew(&mut self, session: Uuid, status: SessionStatus, now: Instant) -> LeaseRenewalResult {
        if self.term.is_none() {
            return LeaseRenewalResult::NotLeader;
        }
        probe!(self.is_ending(session), "a renewal arrives while the end of its session is proposed");
        probe!(matches!(status, SessionStatus::Condemned(_)), "a condemned session is not renewed");
        let ttl = match status {
            SessionStatus::Gone => return LeaseRenewalResult::Gone,
            SessionStatus::Endless => return LeaseRenewalResult::Endless,
            SessionStatus::Renewable(_) | SessionStatus::Condemned(_) if self.is_ending(session) => {
                return LeaseRenewalResult::Undecided;
            }
            SessionStatus::Condemned(_) => return LeaseRenewalResult::Refused,
            SessionStatus::Renewable(ttl) => ttl,
        };
        self.begin(session, ttl, now);
        debug_assert_eq!(self.left(session, now), Some(ttl), "G1: a renewal grants another time than the lease has");
        LeaseRenewalResult::Granted(ttl)
    }

    /// How long the renewal of a session may wait for a heartbeat or write to confirm the leader, instead of causing a
    /// read-index round: its TTL divided by `parts`, or zero.
    ///
    /// Only a routine renewal waits: one in the second fifth of its lease, which is when the usual libraries send it. And
    /// none waits while the lease that ends first is beyond that. So a client that renews many sessions one after the
    /// other is slowed down only until one of them has three fifths left.
    pub(super) fn max_wait(&self, session: Uuid, now: Instant, parts: u32) -> Duration {
        let has_left = |fifths: u32, lease: &LeaseDeadline| lease.until.since(now) > lease.ttl / 5 * fifths;
        let first = self.queue.first().and_then(|(_, first)| self.leases.get(first));
        match (self.leases.get(&session), first) {
            (Some(requested), Some(first))
                if !has_left(4, requested) && has_left(3, requested) && has_left(3, first) =>
            {
                requested.ttl / parts
            }
            _ => Duration::ZERO,
        }
    }

    /// Returns up to `max` sessions whose leases have run out. Each is returned only once, because the log then
    /// decides.
    pub fn expire(&mut self, now: Instant, max: usize) -> Vec<ExpiredLease> {
        let Some(term) = self.term else { return Vec::new() };
        let mut expired = Vec::new();
        while expired.len() < max
            && self.next().is_some_and(|until| until <= now)
            && let Some((_, session)) = self.queue.pop_first()
        {
            if let Some(lease) = self.leases.get_mut(&session) {
                debug_assert!(lease.until <= now && !lease.ending, "L5: session {session} expires early, or twice");
                lease.ending = true;
            }
            expired.push(ExpiredLease { session, term });
        }
        debug_assert!(self.queue.len() <= self.leases.len(), "a lease that is gone still has a timer");
        debug_assert!(
            expired.len() == max || self.next().is_none_or(|next| now < next),
            "G4: a lease that has run out is passed over"
        );
        expensive_check(|| self.assert_timers());
        expired
    }

    /// Exactly the leases whose end is not proposed have a timer.
    fn assert_timers(&self) {
        let running = self.leases.iter().filter(|(_, lease)| !lease.ending);
        let timers = BTreeSet::from_iter(running.map(|(session, lease)| (lease.until, *session)));
        assert_eq!(self.queue, timers, "the timers are not those of the leases");
    }

    /// The log has decided about an expiry. If the state has kept the session, it gets a new lease.
    pub fn decided(&mut self, expiry: ExpiredLease, now: Instant) {
        let ttl = self.leases.get(&expiry.session).filter(|lease| lease.ending).map(|lease| lease.ttl);
        if let Some(ttl) = ttl.filter(|_| self.term == Some(expiry.term)) {
            self.begin(expiry.session, ttl, now);
        }
        debug_assert!(
            self.term != Some(expiry.term) || !self.is_ending(expiry.session),
            "renewals wait for an expiry that is decided"
        );
    }

    /// When the next lease runs out.
    pub fn next(&self) -> Option<Instant> {
        self.queue.first().map(|(until, _)| *until)
    }

    /// How long a session lives without another renewal. `None` if it needs none, or is unknown.
    pub fn left(&self, session: Uuid, now: Instant) -> Option<Duration> {
        self.leases.get(&session).map(|lease| lease.until.since(now))
    }

    pub fn count(&self) -> usize {
        self.leases.len()
    }

    fn is_ending(&self, session: Uuid) -> bool {
        self.leases.get(&session).is_some_and(|lease| lease.ending)
    }

    /// Gives a session its whole TTL from now on.
    fn begin(&mut self, session: Uuid, ttl: Duration, now: Instant) {
        debug_assert!(self.term.is_some(), "a server that does not lead begins a lease");
        let lease = LeaseDeadline { ttl, until: now + ttl, ending: false };
        if let Some(old) = self.leases.insert(session, lease) {
            debug_assert!(old.until <= lease.until, "L6: the lease of session {session} is cut short");
            self.queue.remove(&(old.until, session));
        }
        self.queue.insert((lease.until, session));
    }

    fn forget(&mut self, session: Uuid) {
        if let Some(old) = self.leases.remove(&session) {
            self.queue.remove(&(old.until, session));
        }
    }
}

/// How long a client may rely on a session after it has *sent* a request that was granted (G1). This is the TTL less
/// the largest difference in speed between two clocks, and less a margin.
pub fn promised(ttl: Duration) -> Duration {
    let rate = limits::CLOCK_RATE_PPM;
    (ttl * (1_000_000 - rate) / (1_000_000 + rate)).saturating_sub(limits::LEASE_MARGIN)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TTL: Duration = Duration::from_secs(10);
    const ALIVE: SessionStatus = SessionStatus::Renewable(TTL);

    fn session(number: u128) -> Uuid {
        Uuid::from_u128(number)
    }

    fn at(millis: u64) -> Instant {
        Instant(millis * 1_000_000)
    }

    /// A leader in term 5 that is ready at time 0 and has session 1.
    fn leader() -> LeaseDeadlines {
        let mut leases = LeaseDeadlines::default();
        leases.lead(5, at(0), [(session(1), TTL)]);
        leases
    }

    #[test]
    fn a_server_that_does_not_lead_or_is_not_ready_renews_and_expires_nothing() {
        let mut leases = LeaseDeadlines::default();
        leases.learn(session(1), ALIVE, at(0));
        assert_eq!(leases.renew(session(1), ALIVE, at(1)), LeaseRenewalResult::NotLeader);
        let mut leases = leader();
        leases.follow();
        assert_eq!(leases.renew(session(1), ALIVE, at(1)), LeaseRenewalResult::NotLeader);
        assert_eq!((leases.next(), leases.expire(at(99_999), 9), leases.term()), (None, Vec::new(), None));
    }

    #[test]
    fn a_renewal_is_granted_only_to_a_session_that_the_state_has() {
        let mut leases = leader();
        assert_eq!(
            leases.renew(session(1), SessionStatus::Gone, at(1)),
            LeaseRenewalResult::Gone,
            "whatever the leases say"
        );
        assert_eq!(leases.renew(session(2), SessionStatus::Gone, at(1)), LeaseRenewalResult::Gone);
        assert_eq!(leases.renew(session(2), ALIVE, at(1)), LeaseRenewalResult::Granted(TTL), "whatever the leases say");
        assert_eq!(leases.renew(session(3), SessionStatus::Endless, at(1)), LeaseRenewalResult::Endless);
        assert_eq!(leases.count(), 2, "a session without a TTL has no lease");
    }

    #[test]
    fn a_lease_runs_out_exactly_its_ttl_after_the_last_renewal() {
        let mut leases = leader();
        assert_eq!(leases.renew(session(1), ALIVE, at(7_000)), LeaseRenewalResult::Granted(TTL));
        assert_eq!(leases.next(), Some(at(17_000)));
        assert_eq!(leases.expire(at(16_999), 9), []);
        assert_eq!(leases.expire(at(17_000), 9), [ExpiredLease { session: session(1), term: 5 }]);
    }

    #[test]
    fn a_new_leader_gives_every_session_its_whole_ttl_from_when_it_is_ready() {
        let mut leases = leader();
        leases.lead(7, at(9_000), [(session(1), TTL), (session(2), TTL)]);
        assert_eq!(leases.expire(at(18_999), 9), []);
        let expiry = |number| ExpiredLease { session: session(number), term: 7 };
        assert_eq!(leases.expire(at(19_000), 9), [expiry(1), expiry(2)]);
        leases.lead(9, at(20_000), [(session(2), TTL)]);
        assert_eq!(leases.count(), 1, "what ended under another leader is not remembered");
    }

    #[test]
    fn changes_and_renewals_between_the_steps_of_loading_are_not_lost() {
        let mut state = BTreeMap::from_iter((1..=6).map(|number| (session(number), ALIVE)));
        state.insert(session(2), SessionStatus::Endless);
        let mut leases = LeaseDeadlines::unloaded(5);
        let load = |leases: &mut LeaseDeadlines, state: &BTreeMap<Uuid, SessionStatus>, millis| {
            let after = |last| state.clone().into_iter().filter(move |(id, _)| Some(*id) > last);
            leases.load(2, at(millis), after);
            (leases.count(), leases.is_loading())
        };
        assert_eq!(load(&mut leases, &state, 0), (1, true), "a session without a TTL counts for the step");
        assert_eq!(leases.renew(session(6), ALIVE, at(1)), LeaseRenewalResult::Granted(TTL));
        state.retain(|id, _| ![session(2), session(3)].contains(id));
        state.insert(session(0), ALIVE);
        for (number, status) in [(2, SessionStatus::Gone), (3, SessionStatus::Gone), (0, ALIVE)] {
            leases.learn(session(number), status, at(2));
        }
        assert_eq!([3, 4].map(|millis| load(&mut leases, &state, millis)), [(5, true), (5, false)]);
        let left = [0, 1, 3, 4, 5, 6].map(|number| leases.left(session(number), at(10_000)).map(|it| it.as_millis()));
        assert_eq!(left, [Some(2), Some(0), None, Some(3), Some(3), Some(1)]);
    }

    #[test]
    fn only_a_routine_renewal_waits_for_a_round() {
        let mut leases = leader();
        let max_wait =
            |leases: &LeaseDeadlines, number, millis| leases.max_wait(session(number), at(millis), 50).as_millis();
        assert_eq!([0, 1_999, 2_000, 3_999, 4_000].map(|millis| max_wait(&leases, 1, millis)), [0, 0, 200, 200, 0]);
        assert_eq!(max_wait(&leases, 2, 3_000), 0, "it is not loaded");
        leases.learn(session(2), SessionStatus::Renewable(TTL * 100), at(0));
        leases.renew(session(1), ALIVE, at(300_000));
        let later = [303_999, 304_000].map(|millis| max_wait(&leases, 2, millis));
        assert_eq!(later, [20_000, 0], "its client may renew session 1 next");
    }

    #[test]
    fn an_expiry_names_its_term_and_comes_once() {
        let mut leases = leader();
        assert_eq!(leases.expire(at(10_000), 9), [ExpiredLease { session: session(1), term: 5 }]);
        leases.learn(session(1), ALIVE, at(11_000));
        assert_eq!(leases.expire(at(99_000), 9), [], "nothing but the log's word or a new term brings it back");
        assert_eq!(leases.next(), None);
        leases.lead(6, at(99_000), [(session(1), TTL)]);
        assert_eq!(leases.expire(at(109_000), 9), [ExpiredLease { session: session(1), term: 6 }]);
        leases.decided(ExpiredLease { session: session(1), term: 5 }, at(109_500));
        assert_eq!(
            leases.renew(session(1), ALIVE, at(109_501)),
            LeaseRenewalResult::Undecided,
            "that was another term's"
        );
    }

    #[test]
    fn a_renewal_waits_while_the_end_is_undecided() {
        let mut leases = leader();
        let [expiry] = leases.expire(at(10_000), 9)[..] else { panic!("it has run out") };
        for status in [ALIVE, SessionStatus::Condemned(TTL)] {
            assert_eq!(leases.renew(session(1), status, at(10_001)), LeaseRenewalResult::Undecided);
        }
        assert_eq!(leases.renew(session(1), SessionStatus::Gone, at(10_002)), LeaseRenewalResult::Gone, "applied");
        leases.decided(expiry, at(10_003));
        assert_eq!(leases.renew(session(1), ALIVE, at(10_004)), LeaseRenewalResult::Granted(TTL), "discarded");
        assert_eq!(leases.next(), Some(at(20_004)));
    }

    #[test]
    fn a_condemned_session_is_not_renewed_and_ends_with_its_last_lease() {
        let mut leases = leader();
        leases.renew(session(1), ALIVE, at(2_000));
        assert_eq!(leases.renew(session(1), SessionStatus::Condemned(TTL), at(5_000)), LeaseRenewalResult::Refused);
        leases.learn(session(1), SessionStatus::Condemned(TTL), at(6_000));
        assert_eq!(leases.next(), Some(at(12_000)));
        assert_eq!(leases.expire(at(12_000), 9).len(), 1);
    }

    #[test]
    fn a_session_that_ended_leaves_nothing_behind() {
        let mut leases = leader();
        leases.learn(session(2), ALIVE, at(1_000));
        assert_eq!(leases.expire(at(10_000), 9).len(), 1);
        leases.learn(session(1), SessionStatus::Gone, at(10_001));
        leases.learn(session(2), SessionStatus::Gone, at(10_002));
        assert_eq!((leases.count(), leases.queue.len()), (0, 0));
    }

    #[test]
    fn no_more_expire_at_once_than_are_asked_for_and_the_rest_is_still_due() {
        let mut leases = LeaseDeadlines::default();
        leases.lead(1, at(0), (0..5).map(|number| (session(number), TTL)));
        assert_eq!(leases.expire(at(10_000), 2).len(), 2);
        assert_eq!(leases.next(), Some(at(10_000)));
        assert_eq!(leases.expire(at(10_000), 9).len(), 3);
    }

    #[test]
    fn the_promise_is_short_by_what_two_clocks_may_differ_and_the_margin() {
        assert_eq!(promised(Duration::from_secs(101)), Duration::from_secs(99) - limits::LEASE_MARGIN);
        assert!(promised(Duration::from_secs(86_400)) > Duration::from_secs(84_600), "nothing overflows");
        assert_eq!(promised(Duration::ZERO), Duration::ZERO);
    }

    #[derive(Debug, Clone)]
    enum Step {
        Pass(u64),
        Learn(u128, bool),
        Renew(u128),
        Expire(usize),
        Decide(bool),
        Lead,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            (0..4_000u64).prop_map(Step::Pass),
            (0..4u128, any::<bool>()).prop_map(|(number, there)| Step::Learn(number, there)),
            (0..4u128).prop_map(Step::Renew),
            (1..3usize).prop_map(Step::Expire),
            any::<bool>().prop_map(Step::Decide),
            Just(Step::Lead),
        ]
    }

    proptest! {
        /// Checks L5 and G4 against a simple model: the existing sessions, and when each may end.
        #[test]
        fn nothing_expires_early_or_twice_and_nothing_is_forgotten(steps in proptest::collection::vec(step(), 1..80)) {
            let (mut leases, mut model) = (LeaseDeadlines::default(), BTreeMap::<u128, Instant>::new());
            let (mut term, mut now, mut undecided) = (1, at(0), Vec::<ExpiredLease>::new());
            leases.lead(term, now, []);
            for step in steps {
                match step {
                    Step::Pass(millis) => now = now + Duration::from_millis(millis),
                    Step::Learn(number, true) => {
                        leases.learn(session(number), ALIVE, now);
                        model.entry(number).or_insert(now + TTL);
                    }
                    Step::Learn(number, false) => {
                        leases.learn(session(number), SessionStatus::Gone, now);
                        model.remove(&number);
                        undecided.retain(|expiry| expiry.session != session(number));
                    }
                    Step::Renew(number) => {
                        let there = model.contains_key(&number);
                        let status = if there { ALIVE } else { SessionStatus::Gone };
                        let ending = undecided.iter().any(|expiry| expiry.session == session(number));
                        let expected = match (there, ending) {
                            (false, _) => LeaseRenewalResult::Gone,
                            (true, true) => LeaseRenewalResult::Undecided,
                            (true, false) => LeaseRenewalResult::Granted(TTL),
                        };
                        prop_assert_eq!(leases.renew(session(number), status, now), expected);
                        if expected == LeaseRenewalResult::Granted(TTL) {
                            model.insert(number, now + TTL);
                        }
                    }
                    Step::Expire(max) => {
                        for expiry in leases.expire(now, max) {
                            prop_assert_eq!(expiry.term, term);
                            prop_assert!(model[&expiry.session.as_u128()] <= now, "early");
                            prop_assert!(!undecided.contains(&expiry), "twice");
                            undecided.push(expiry);
                        }
                    }
                    Step::Decide(ended) => {
                        let Some(expiry) = undecided.pop() else { continue };
                        if ended {
                            leases.learn(expiry.session, SessionStatus::Gone, now);
                            model.remove(&expiry.session.as_u128());
                        } else {
                            model.insert(expiry.session.as_u128(), now + TTL);
                        }
                        leases.decided(expiry, now);
                    }
                    Step::Lead => {
                        term += 1;
                        undecided.clear();
                        model.values_mut().for_each(|until| *until = now + TTL);
                        leases.lead(term, now, model.keys().map(|number| (session(*number), TTL)));
                    }
                }
                let waiting = model.iter().filter(|(number, _)| {
                    !undecided.iter().any(|expiry| expiry.session == session(**number))
                });
                prop_assert_eq!(leases.next(), waiting.map(|(_, until)| *until).min());
                prop_assert_eq!(leases.count(), model.len());
            }
        }
    }
}
