//! Runs the leases on a server: follows the leadership and the log, handles renewals, and proposes the end of expired
//! sessions. [`leases`](super::leases) has the decisions and their reasons.
//!
//! One task and one timer serve all sessions. A renewal costs a shared read-index round and two lookups in ordered
//! maps. The task runs on Raft's thread, so nothing holds the lock of the leases for more than one bounded step.
//!
//! Consul's sessions, etcd's leases and ZooKeeper's sessions have a [`SessionLessor`] each, and one policy (G1):
//!
//! - A lease ends no earlier than its whole time after the last acknowledged sign of life, and soon after that.
//!   [`LeasedRow::status`] gives that time, and nothing but a request of the client causes a renewal.
//! - A renewal needs a token that exists and has the permission. The server of the client checks that before it asks here.
//! - After a restore or a recovery, no rival gets what a holder may still rely on. From the seal on, nothing is renewed.
//!   The state then ends or condemns the leases that have lost something, and delays their locks by their whole time.

use std::marker::PhantomData;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use quorate_base::probe;
use quorate_base::probe::expensive_check;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use uuid::Uuid;

use super::free;
use super::leases::{ExpiredLease, LeaseDeadlines, LeaseRenewalResult};
use crate::api::NO_LEADER;
use crate::codec::{Grown, Stored, stored};
use crate::error::{Error, Result};
use crate::limits;
use crate::raft::{Raft, StateView, StateViewObserver};
use crate::state::cursor::{etcd_timers_after, session_ids_after, zookeeper_timers_after};
use crate::state::{self, Command, SessionRow, SessionStatus, State, TouchedRow, WatchSubject, etcd, zookeeper};
use crate::sync::MutexExt;
use crate::world::retry::Retry;
use crate::world::{FaultPoint, Instant, World};

/// Session expiries that can be proposed but uncommitted. After an election, very many can be due at once.
const EXPIRIES_IN_FLIGHT: usize = 256;
/// Leases that a leader loads or updates in one step, which takes about a millisecond. Heartbeats and renewals run
/// between the steps.
const LEASES_AT_ONCE: usize = 512;
/// A renewal waits for a heartbeat or write to confirm the leader for at most its session's TTL divided by this.
const RIDE_PARTS: usize = 50;

/// A row that ends unless it is renewed.
pub(super) trait LeasedRow: Sized + Send + Sync + 'static {
    /// The subject whose keys are the ids of these rows.
    const SUBJECT: WatchSubject;

    fn find(state: &State, id: Uuid) -> Option<Self>;
    fn status(state: &State, id: Uuid) -> SessionStatus;
    /// The ids that follow `last`, which need not exist any more.
    fn ids_after(state: &State, last: Option<Uuid>) -> impl Iterator<Item = Uuid>;
    fn expire(id: Uuid, term: u64) -> Command;
}

impl LeasedRow for SessionRow {
    const SUBJECT: WatchSubject = WatchSubject::Session;

    fn find(state: &State, id: Uuid) -> Option<Self> {
        state.sessions().get(id).map(|row| SessionRow::clone(row))
    }

    fn status(state: &State, id: Uuid) -> SessionStatus {
        state.session_status(id)
    }

    fn ids_after(state: &State, last: Option<Uuid>) -> impl Iterator<Item = Uuid> {
        session_ids_after(state, last)
    }

    fn expire(id: Uuid, term: u64) -> Command {
        Command::SessionExpire { id, term }
    }
}

impl LeasedRow for etcd::EtcdLease {
    const SUBJECT: WatchSubject = WatchSubject::EtcdLease;

    fn find(state: &State, timer: Uuid) -> Option<Self> {
        state.etcd().lease_of(timer)
    }

    fn status(state: &State, timer: Uuid) -> SessionStatus {
        state.etcd_lease_status(timer)
    }

    fn ids_after(state: &State, last: Option<Uuid>) -> impl Iterator<Item = Uuid> {
        etcd_timers_after(state, last)
    }

    fn expire(timer: Uuid, term: u64) -> Command {
        Command::Etcd(etcd::EtcdChange::Expire { timer, term }.into())
    }
}

impl LeasedRow for zookeeper::ZooKeeperSessionRow {
    const SUBJECT: WatchSubject = WatchSubject::ZooKeeperSession;

    fn find(state: &State, timer: Uuid) -> Option<Self> {
        state.zookeeper().session(timer).map(|session| Self::clone(session))
    }

    fn status(state: &State, timer: Uuid) -> SessionStatus {
        state.zookeeper().session(timer).map_or(SessionStatus::Gone, |session| SessionStatus::Renewable(session.life()))
    }

    fn ids_after(state: &State, last: Option<Uuid>) -> impl Iterator<Item = Uuid> {
        zookeeper_timers_after(state, last)
    }

    fn expire(timer: Uuid, term: u64) -> Command {
        Command::ZooKeeper(zookeeper::ZooKeeperChange::Expire { timer, term }.into())
    }
}

/// The leases of a server.
pub(super) struct SessionLessor<R = SessionRow> {
    rows: PhantomData<R>,
    world: World,
    leases: Mutex<LeaseDeadlines>,
    /// Notified when a lease may run out before the one that the timer waits for.
    sooner: Notify,
    /// Notified when the log has decided about sessions, for the renewals that wait.
    decided: Notify,
    /// Notified when a restore has replaced the sessions, which must be loaded again.
    replaced: Notify,
}

/// The leader's response to a renewal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RenewResponse<R = SessionRow> {
    /// The session is alive.
    Alive(R),
    /// The session does not exist.
    Gone,
    /// The session cannot be renewed any more.
    Refused,
}

impl Stored for RenewResponse {
    const NAME: &'static str = "answer to a renewal";
    const VERSION: u8 = 2;
    const GROWN: &'static [Grown] = state::GROWN;
}

stored!(RenewResponse<etcd::EtcdLease>, "answer to the renewal of a lease", version 1);

impl<R: LeasedRow> SessionLessor<R> {
    pub(super) fn new(world: &World) -> Self {
        let (rows, leases, sooner, decided, replaced) = Default::default();
        SessionLessor { rows, world: world.clone(), leases, sooner, decided, replaced }
    }

    fn hold(&self) -> MutexGuard<'_, LeaseDeadlines> {
        // No code panics in the middle of a change.
        self.leases.locked()
    }

    pub(super) fn count(&self) -> usize {
        self.hold().count()
    }

    /// How long each of these sessions lives without another renewal.
    ///
    /// # Errors
    /// [`Error::Retry`] if this server does not lead.
    pub(super) fn left(&self, state: &State, sessions: &[Uuid]) -> Result<Vec<Option<Duration>>> {
        let (leases, now) = (self.hold(), self.world.clock.now());
        leases.term().ok_or_else(|| Error::Retry(NO_LEADER.into()))?;
        let unloaded = |session| match leases.is_loading().then(|| R::status(state, session))? {
            SessionStatus::Renewable(ttl) | SessionStatus::Condemned(ttl) => Some(ttl),
            SessionStatus::Gone | SessionStatus::Endless => None,
        };
        Ok(sessions.iter().map(|session| leases.left(*session, now).or_else(|| unloaded(*session))).collect())
    }

    /// Renews a session. Only the leader can do this.
    ///
    /// # Errors
    /// [`Error::Retry`] if this server does not lead, if no majority confirms it, or if the log does not decide about
    /// the end of the session in time.
    pub(super) async fn renew(&self, raft: &Raft, session: Uuid) -> Result<RenewResponse<R>> {
        raft.refuse_if_read_only()?;
        // Have a majority confirm this leader. If a committed entry that is not applied yet may end the session, also
        // wait for a state that contains it.
        let parts = self.world.entropy.portion(RIDE_PARTS) as u32;
        let max_wait = self.hold().max_wait(session, self.world.clock.now(), parts);
        if !raft.confirm_renewals(max_wait).await?.covers(R::SUBJECT, session) {
            raft.confirmed().await?;
        }
        self.world.stall_point(FaultPoint::Renewal).await;
        let deciding = async {
            loop {
                // Listen before the step, so that a decision between the step and the wait is not missed.
                let mut decided = pin!(self.decided.notified());
                decided.as_mut().enable();
                match self.step(raft, session) {
                    (LeaseRenewalResult::Undecided, _) => decided.await,
                    (LeaseRenewalResult::NotLeader, _) => return Err(Error::Retry(NO_LEADER.into())),
                    (LeaseRenewalResult::Refused, _) => return Ok(RenewResponse::Refused),
                    (LeaseRenewalResult::Granted(_) | LeaseRenewalResult::Endless, Some(row)) => {
                        return Ok(RenewResponse::Alive(row));
                    }
                    (LeaseRenewalResult::Gone, _) | (_, None) => return Ok(RenewResponse::Gone),
                }
            }
        };
        let waited = self.world.timeout(limits::READ_WAIT, deciding).await;
        waited.unwrap_or_else(|| Err(Error::Retry("the end of this session has been proposed and is undecided".into())))
    }

    /// Renews many sessions after one round, and says which are granted. None waits for the log to decide about another.
    ///
    /// # Errors
    /// [`Error::Retry`] if this server does not lead, or if no majority confirms it.
    pub(super) async fn renew_all(&self, raft: &Raft, sessions: &[Uuid]) -> Result<Vec<bool>> {
        // Begin a round at once, because the reply to a ZooKeeper client's request can wait for its renewal.
        let confirmation = raft.confirm_renewals(Duration::ZERO).await?;
        self.world.stall_point(FaultPoint::Renewal).await;
        let renew =
            |id| confirmation.covers(R::SUBJECT, id) && matches!(self.step(raft, id).0, LeaseRenewalResult::Granted(_));
        Ok(sessions.iter().copied().map(renew).collect())
    }

    /// Reads the state and extends the lease under one lock, so that nothing happens in between (G1.1).
    /// While a restore is sealed, and so about to replace the sessions, every renewal is undecided.
    fn step(&self, raft: &Raft, session: Uuid) -> (LeaseRenewalResult, Option<R>) {
        let mut leases = self.hold();
        let state = &raft.view().state;
        if state.is_sealed() {
            return (LeaseRenewalResult::Undecided, None);
        }
        let loaded = leases.count();
        let renewal = leases.renew(session, R::status(state, session), self.world.clock.now());
        debug_assert!(
            !matches!(renewal, LeaseRenewalResult::Granted(_))
                || matches!(R::status(state, session), SessionStatus::Renewable(_)),
            "G1: a session is renewed against the state"
        );
        if leases.count() > loaded {
            // The renewal has loaded this lease, which may run out before all others.
            self.sooner.notify_one();
        }
        (renewal, R::find(state, session))
    }

    /// Follows the leadership of this server until it stops.
    pub(super) async fn run(self: Arc<Self>, raft: Raft) {
        loop {
            let term = raft.leads_in();
            self.reset(|_| term);
            tokio::select! {
                () = raft.leads_no_more_in(term) => {}
                // The sessions of a backup get no leases, so they never end, and have their whole TTL left.
                () = self.load(&raft), if !raft.is_read_only() => {}
                () = self.expire(&raft) => {}
            }
        }
    }

    /// Forgets all leases, and begins or stops leading. `next` gets the term so far.
    fn reset(&self, next: impl FnOnce(Option<u64>) -> Option<u64>) {
        let mut leases = self.hold();
        let new = next(leases.term()).map_or_else(LeaseDeadlines::default, LeaseDeadlines::unloaded);
        let old = std::mem::replace(&mut *leases, new);
        drop(leases);
        free(&self.world, old.count(), old);
        self.decided.notify_waiters();
    }

    /// Loads the sessions after an election, and again after each restore. Never returns.
    async fn load(&self, raft: &Raft) {
        loop {
            while self.load_step(|| raft.view()) {
                tokio::task::yield_now().await;
            }
            self.replaced.notified().await;
        }
    }

    /// Returns whether another step must follow.
    fn load_step(&self, newest: impl FnOnce() -> Arc<StateView>) -> bool {
        self.update(|leases| {
            // The state is read under the lock, so later states are learned after this. The clock is read after the
            // state, so no lease begins before its session was created.
            let (view, now) = (newest(), self.world.clock.now());
            let after = |last| R::ids_after(&view.state, last).map(|id| (id, R::status(&view.state, id)));
            leases.load(self.world.entropy.portion(LEASES_AT_ONCE), now, after);
            probe!(leases.count() > 0, "a leader inherits leases");
            expensive_check(|| Self::assert_matches(leases, &view.state));
            leases.is_loading()
        })
    }

    /// After loading, exactly the sessions with a TTL have a lease.
    fn assert_matches(leases: &LeaseDeadlines, state: &State) {
        if leases.term().is_none() || leases.is_loading() {
            return;
        }
        let has_ttl =
            |id: &Uuid| matches!(R::status(state, *id), SessionStatus::Renewable(_) | SessionStatus::Condemned(_));
        let sessions = Vec::from_iter(R::ids_after(state, None).filter(has_ttl));
        for id in &sessions {
            assert!(leases.left(*id, Instant::default()).is_some(), "G4: {:?} {id} would never expire", R::SUBJECT);
        }
        assert_eq!(leases.count(), sessions.len(), "a lease has outlived its {:?}", R::SUBJECT);
    }

    /// Changes the leases, and sets the timer anew if one of them now runs out first.
    fn update<T>(&self, change: impl FnOnce(&mut LeaseDeadlines) -> T) -> T {
        let mut leases = self.hold();
        let before = leases.next();
        let result = change(&mut leases);
        let sooner = leases.next() < before || before.is_none();
        drop(leases);
        if sooner {
            self.sooner.notify_one();
        }
        result
    }

    /// Proposes the end of every session whose lease runs out. Never returns.
    async fn expire(&self, raft: &Raft) {
        let in_flight = self.world.entropy.portion(EXPIRIES_IN_FLIGHT);
        let mut proposed = FuturesUnordered::new();
        // Leases expire only up to this time. No renewal from before it still waits for entries to be applied.
        let mut drained = Instant::default();
        loop {
            let now = self.world.clock.now();
            // A lease has run out since then. First let the renewals finish that unapplied entries have held up.
            if self.hold().next().is_some_and(|next| drained < next && next <= now) {
                raft.drain_renewals().await;
                drained = now;
            }
            let writable = raft.is_writable();
            let capacity = if writable { in_flight - proposed.len() } else { 0 };
            let (expired, next) = {
                let mut leases = self.hold();
                (leases.expire(drained, capacity), leases.next())
            };
            let full = expired.len() == capacity;
            probe!(
                !writable && next.is_some_and(|next| next <= now),
                "an expiry waits because the log takes no writes"
            );
            proposed.extend(expired.into_iter().map(|expiry| self.end(raft, expiry)));
            debug_assert!(proposed.len() <= in_flight, "too many expiries are in flight");
            // While the most expiries are in flight, only a finished one makes room, so no timer is set.
            let due = async {
                match next {
                    _ if !writable => self.world.sleep(limits::FULL_DISK_RETRY).await,
                    Some(next) if !full => self.world.clock.sleep_until(next).await,
                    _ => std::future::pending().await,
                }
            };
            tokio::select! {
                Some(()) = proposed.next() => {}
                () = due => {}
                () = self.sooner.notified() => {}
            }
        }
    }

    /// Proposes the end of a session. If the outcome is unknown, it proposes again as long as this server leads in the
    /// same term. That is safe, because renewals of the session wait until the log has decided (G1.4).
    async fn end(&self, raft: &Raft, expiry: ExpiredLease) {
        let ExpiredLease { session, term } = expiry;
        probe!("a lease has run out, and its end is not proposed yet");
        let mut retry = Retry::urgent(&self.world, "expiry of sessions and leases", limits::EXPIRY_RETRY);
        while let Err(error) = raft.propose_in(term, R::expire(session, term)).await {
            if raft.leads_in() != Some(term) {
                // The next leader has given the session a new lease.
                return tracing::debug!(%session, term, %error, "the end of a session is left to the next leader");
            }
            probe!("the end of a session is proposed again");
            retry.fail(error).await;
        }
        self.hold().decided(expiry, self.world.clock.now());
        self.decided.notify_waiters();
    }
}

impl<R: LeasedRow> StateViewObserver for SessionLessor<R> {
    fn published(&self, view: &Arc<StateView>, touched: Option<&[TouchedRow]>) {
        // A later term loads this state, or a newer one.
        if self.hold().term().is_none() {
            return;
        }
        let Some(touched) = touched else {
            probe!("a restore replaces the leases of a leader");
            self.reset(|term| term);
            return self.replaced.notify_one();
        };
        let changes = touched.iter().filter(|change| change.subject == R::SUBJECT);
        let mut ids = changes.filter_map(|change| Uuid::from_slice(change.key.as_bytes()).ok()).peekable();
        // A heavy entry is published on another thread. It looks up each step without the lock, so that Raft's thread
        // gets the lock in between.
        while ids.peek().is_some() {
            let step = Vec::from_iter(ids.by_ref().take(LEASES_AT_ONCE).map(|id| (id, R::status(&view.state, id))));
            let now = self.world.clock.now();
            self.update(|leases| step.into_iter().for_each(|(id, status)| leases.learn(id, status, now)));
        }
        expensive_check(|| Self::assert_matches(&self.hold(), &view.state));
        self.decided.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::visits;

    use super::*;
    use crate::state::CommandEntry;
    use crate::world::real::block_on;

    #[test]
    fn no_step_of_a_new_leader_or_of_a_restore_grows_with_the_leases() {
        let (mut view, count) = (StateView::default(), 4 * LEASES_AT_ONCE + 1);
        for lease in 1..=count as i64 {
            let command = Command::Etcd(etcd::EtcdChange::Grant { lease, ttl: 60 }.into());
            let entry = CommandEntry::new(view.state.log_time(), command);
            view.state.apply(1, &entry, &mut Vec::new());
        }
        let view = Arc::new(view);
        let last = view.state.etcd().lease(count as i64).unwrap();
        let run = block_on(async |world| {
            let lessor = SessionLessor::<etcd::EtcdLease>::new(&world);
            let (election, restore) = (|| lessor.reset(|_| Some(1)), || lessor.published(&view, None));
            for begin in [&election as &dyn Fn(), &restore] {
                let mut before = visits::total();
                begin();
                assert_eq!(lessor.left(&view.state, &[last.timer()]).unwrap(), [Some(last.life())]);
                let mut steps = 1;
                while lessor.load_step(|| view.clone()) {
                    let visited = visits::total() - std::mem::replace(&mut before, visits::total());
                    assert!(visited <= 3 * LEASES_AT_ONCE as u64, "{visited}");
                    steps += 1;
                }
                assert_eq!((steps, lessor.count()), (5, count));
            }
        });
        run.unwrap();
    }
}
