//! Runs the leases on a server: follows the leadership and the log, answers renewals, and proposes the end of expired
//! sessions. [`leases`](super::leases) has the decisions and their reasons.
//!
//! One task and one timer serve all sessions. A renewal costs a shared read-index round and two lookups in ordered
//! maps.
//!
//! Consul's sessions, etcd's leases and ZooKeeper's sessions have a [`Lessor`] each, and one policy (G1):
//!
//! - A lease ends no earlier than its whole time after the last acknowledged sign of life, and soon after that.
//!   [`Leased::standing`] gives that time, and nothing but a request of the client causes a renewal.
//! - A renewal needs a token that exists and has the permission. The server of the client checks that before it asks here.
//! - After a restore or a recovery, no rival gets what a holder may still rely on. From the seal on, nothing is renewed.
//!   The state then ends or condemns the leases that have lost something, and delays their locks by their whole time.

use std::marker::PhantomData;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use uuid::Uuid;

use super::leases::{Expiry, Leases, Renewal};
use crate::api::NO_LEADER;
use crate::codec::{Grown, Stored, stored};
use crate::error::{Error, Result};
use crate::limits;
use crate::raft::{Observer, Raft, View};
use crate::state::{self, Command, SessionRow, Standing, State, Subject, Touched, etcd, zookeeper};
use crate::sync::MutexExt;
use crate::world::{FaultPoint, Instant, World};

/// A row that ends unless it is renewed.
pub(super) trait Leased: Sized + Send + Sync + 'static {
    /// The subject whose keys are the ids of these rows.
    const SUBJECT: Subject;

    fn find(state: &State, id: Uuid) -> Option<Self>;
    fn standing(state: &State, id: Uuid) -> Standing;
    /// Those that need renewals, with the time that they live without one.
    fn renewable(state: &State) -> impl Iterator<Item = (Uuid, Duration)>;
    fn expire(id: Uuid, term: u64) -> Command;
}

impl Leased for SessionRow {
    const SUBJECT: Subject = Subject::Session;

    fn find(state: &State, id: Uuid) -> Option<Self> {
        state.sessions().get(id).map(|row| SessionRow::clone(row))
    }

    fn standing(state: &State, id: Uuid) -> Standing {
        state.standing(id)
    }

    fn renewable(state: &State) -> impl Iterator<Item = (Uuid, Duration)> {
        let sessions = state.sessions().iter().map(|(id, row)| (id, row.session.life()));
        sessions.filter(|(_, life)| !life.is_zero())
    }

    fn expire(id: Uuid, term: u64) -> Command {
        Command::SessionExpire { id, term }
    }
}

impl Leased for etcd::Lease {
    const SUBJECT: Subject = Subject::EtcdLease;

    fn find(state: &State, timer: Uuid) -> Option<Self> {
        state.etcd().lease_of(timer)
    }

    fn standing(state: &State, timer: Uuid) -> Standing {
        state.etcd_standing(timer)
    }

    fn renewable(state: &State) -> impl Iterator<Item = (Uuid, Duration)> {
        let leases = state.etcd().leases().map(|lease| (lease.timer(), lease.life()));
        leases.filter(|(timer, _)| state.etcd_standing(*timer) != Standing::Endless)
    }

    fn expire(timer: Uuid, term: u64) -> Command {
        Command::Etcd(etcd::Change::Expire { timer, term }.into())
    }
}

impl Leased for zookeeper::Session {
    const SUBJECT: Subject = Subject::ZooKeeperSession;

    fn find(state: &State, timer: Uuid) -> Option<Self> {
        state.zookeeper().session(timer).map(|session| Self::clone(session))
    }

    fn standing(state: &State, timer: Uuid) -> Standing {
        state.zookeeper().session(timer).map_or(Standing::Gone, |session| Standing::Renewable(session.life()))
    }

    fn renewable(state: &State) -> impl Iterator<Item = (Uuid, Duration)> {
        state.zookeeper().sessions().map(|session| (session.timer(), session.life()))
    }

    fn expire(timer: Uuid, term: u64) -> Command {
        Command::ZooKeeper(zookeeper::Change::Expire { timer, term }.into())
    }
}

/// The leases of a server.
pub(super) struct Lessor<R = SessionRow> {
    rows: PhantomData<R>,
    world: World,
    leases: Mutex<Leases>,
    /// Notified when a lease may run out before the one that the timer waits for.
    sooner: Notify,
    /// Notified when the log has decided about sessions, for the renewals that wait.
    decided: Notify,
}

/// The leader's answer to a renewal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Renewed<R = SessionRow> {
    /// The session is alive.
    Alive(R),
    /// The session does not exist.
    Gone,
    /// The session cannot be renewed any more.
    Refused,
}

impl Stored for Renewed {
    const NAME: &'static str = "answer to a renewal";
    const VERSION: u8 = 2;
    const GROWN: &'static [Grown] = state::GROWN;
}

stored!(Renewed<etcd::Lease>, "answer to the renewal of a lease", version 1);

impl<R: Leased> Lessor<R> {
    pub(super) fn new(world: &World) -> Self {
        let (rows, leases, sooner, decided) = Default::default();
        Lessor { rows, world: world.clone(), leases, sooner, decided }
    }

    fn hold(&self) -> MutexGuard<'_, Leases> {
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
    pub(super) fn left(&self, sessions: &[Uuid]) -> Result<Vec<Option<Duration>>> {
        let (leases, now) = (self.hold(), self.world.clock.now());
        leases.term().ok_or_else(|| Error::Retry(NO_LEADER.into()))?;
        Ok(sessions.iter().map(|session| leases.left(*session, now)).collect())
    }

    /// Renews a session. Only the leader can do this.
    ///
    /// # Errors
    /// [`Error::Retry`] if this server does not lead, if no majority confirms it, or if the log does not decide about
    /// the end of the session in time.
    pub(super) async fn renew(&self, raft: &Raft, session: Uuid) -> Result<Renewed<R>> {
        if !raft.confirm_renewals().await?.covers(R::SUBJECT, session) {
            raft.confirmed().await?;
        }
        self.world.stall_point(FaultPoint::Renewal).await;
        let deciding = async {
            loop {
                let mut decided = pin!(self.decided.notified());
                decided.as_mut().enable();
                match self.step(raft, session) {
                    (Renewal::Undecided, _) => decided.await,
                    (Renewal::Elsewhere, _) => return Err(Error::Retry(NO_LEADER.into())),
                    (Renewal::Refused, _) => return Ok(Renewed::Refused),
                    (Renewal::Granted(_) | Renewal::Endless, Some(row)) => return Ok(Renewed::Alive(row)),
                    (Renewal::Gone, _) | (_, None) => return Ok(Renewed::Gone),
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
        let confirmation = raft.confirm_renewals().await?;
        self.world.stall_point(FaultPoint::Renewal).await;
        let renew = |id| confirmation.covers(R::SUBJECT, id) && matches!(self.step(raft, id).0, Renewal::Granted(_));
        Ok(sessions.iter().copied().map(renew).collect())
    }

    /// Reads the state and extends the lease under one lock, so that nothing happens in between (G1.1).
    fn step(&self, raft: &Raft, session: Uuid) -> (Renewal, Option<R>) {
        let mut leases = self.hold();
        let state = &raft.view().state;
        if state.is_sealed() {
            return (Renewal::Undecided, None);
        }
        let renewal = leases.renew(session, R::standing(state, session), self.world.clock.now());
        (renewal, R::find(state, session))
    }

    /// Follows the leadership of this server until it stops.
    pub(super) async fn run(self: Arc<Self>, raft: Raft) {
        loop {
            let term = raft.leads_in();
            self.turn(&raft, term);
            tokio::select! {
                () = raft.leads_no_more_in(term) => {}
                () = self.expire(&raft) => {}
            }
        }
    }

    /// Begins or stops leading.
    fn turn(&self, raft: &Raft, term: Option<u64>) {
        let mut leases = self.hold();
        match term {
            // The lock is held while the state is read, so later states are learned after this.
            Some(term) => leases.lead(term, self.world.clock.now(), R::renewable(&raft.view().state)),
            None => leases.follow(),
        }
        drop(leases);
        self.decided.notify_waiters();
    }

    /// Proposes the end of every session whose lease runs out. Never returns.
    async fn expire(&self, raft: &Raft) {
        let in_flight = self.world.entropy.portion(limits::EXPIRIES_IN_FLIGHT);
        let mut proposed = FuturesUnordered::new();
        // No renewal from before this moment waits for the state.
        let mut drained = Instant::default();
        loop {
            let now = self.world.clock.now();
            if self.hold().next().is_some_and(|next| drained < next && next <= now) {
                raft.drain_renewals().await;
                drained = now;
            }
            let writable = raft.is_writable();
            let room = if writable { in_flight - proposed.len() } else { 0 };
            let (expired, next) = {
                let mut leases = self.hold();
                (leases.expire(drained, room), leases.next())
            };
            let full = expired.len() == room;
            proposed.extend(expired.into_iter().map(|expiry| self.end(raft, expiry)));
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
    async fn end(&self, raft: &Raft, expiry: Expiry) {
        let Expiry { session, term } = expiry;
        while let Err(error) = raft.propose_in(term, R::expire(session, term)).await {
            if raft.leads_in() != Some(term) {
                // The next leader has given the session a new lease.
                return tracing::debug!(%session, term, %error, "the end of a session is left to the next leader");
            }
            self.world.sleep(limits::EXPIRY_RETRY).await;
        }
        self.hold().decided(expiry, self.world.clock.now());
        self.decided.notify_waiters();
    }
}

impl<R: Leased> Observer for Lessor<R> {
    fn published(&self, view: &Arc<View>, touched: Option<&[Touched]>) {
        let mut leases = self.hold();
        let Some(term) = leases.term() else { return };
        let (now, before) = (self.world.clock.now(), leases.next());
        match touched {
            Some(touched) => {
                let own = touched.iter().filter(|change| change.subject == R::SUBJECT);
                for session in own.filter_map(|change| Uuid::from_slice(change.key.as_bytes()).ok()) {
                    leases.learn(session, R::standing(&view.state, session), now);
                }
            }
            None => leases.lead(term, now, R::renewable(&view.state)),
        }
        let sooner = leases.next() < before || before.is_none();
        drop(leases);
        if sooner {
            self.sooner.notify_one();
        }
        self.decided.notify_waiters();
    }
}
