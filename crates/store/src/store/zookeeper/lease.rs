//! When a server renews a session, and when it may send a frame to the client (Z3, Z4, G1.10).
//!
//! Only bytes from the client, or its reading from a full socket, cause a renewal, after which a session with the
//! timeout T [lives](ZooKeeperSessionRow::life) for 7T/6. A server sends a frame only if a renewal was granted that it
//! requested
//!
//! - less than T/6 before it last heard the client. So the whole T follows each request that gets a reply.
//! - less than T/3 ago, which is the time between two pings. A client gives up 2T/3 after its last frame, whatever that
//!   was. If the frame arrives within T/7, that is before its session can expire, also on a clock that is 1 % slow.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use quorate_base::probe;
use tokio::sync::{Notify, mpsc, oneshot};
use uuid::Uuid;

use super::ZooKeeperStore;
use crate::error::Result;
use crate::leader::{RenewZooKeeperResponse, requests};
use crate::limits;
use crate::state::zookeeper::{ZooKeeperChange, ZooKeeperSessionRow};
use crate::state::{Command, State};
use crate::store::watch::WatchRegistration;
use crate::store::{Caller, Store};
use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, World};

/// Session renewals in one request to the leader, and how long a pending request delays the next request.
const ZOOKEEPER_RENEWALS: usize = 4096;
const ZOOKEEPER_RENEWAL_PAUSE: Duration = Duration::from_millis(50);

/// The lease of one connection.
pub struct ConnectionLease {
    store: Arc<ZooKeeperStore>,
    session: i64,
    timer: Uuid,
    timeout: Duration,
    /// Whose token must permit the renewals.
    caller: Mutex<Caller>,
    /// When the newest granted renewal was requested.
    granted: AtomicU64,
    /// When the client has last sent something.
    heard: AtomicU64,
    is_released: AtomicBool,
    wanted: Notify,
    renewed: Notify,
    /// Wakes when the session ends, or moves to another connection.
    end: WatchRegistration,
}

/// Why a connection has lost its lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseLossReason {
    /// The session has ended, has another connection, or may not be renewed any more.
    Session,
    /// The client has sent nothing for the whole timeout.
    Silent,
    /// No leader has renewed the session, so the client should try another server.
    NoLeader,
}

impl ConnectionLease {
    pub(super) fn new(
        store: Arc<ZooKeeperStore>,
        session: &ZooKeeperSessionRow,
        caller: Caller,
        requested_at: Instant,
        end: WatchRegistration,
    ) -> ConnectionLease {
        let (timer, timeout, (is_released, wanted, renewed)) = (session.timer(), session.timeout, Default::default());
        ConnectionLease {
            store,
            session: session.id,
            timer,
            timeout,
            caller: Mutex::new(caller),
            granted: requested_at.0.into(),
            heard: requested_at.0.into(),
            is_released,
            wanted,
            renewed,
            end,
        }
    }

    fn world(&self) -> &World {
        self.store.store().world()
    }

    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// The client has sent something. That causes a renewal, because a busy client sends no pings.
    pub fn hear(&self, now: Instant) {
        self.heard.store(now.0, Relaxed);
        self.wanted.notify_one();
    }

    /// The connection has another token.
    pub fn set_caller(&self, caller: Caller) {
        *self.caller.locked() = caller;
    }

    /// Whether a frame may be sent now.
    pub fn is_valid(&self) -> bool {
        self.is_released.load(Relaxed) || self.is_renewed()
    }

    /// Whether the newest granted renewal is recent enough to send a frame. With the timeout T, it must have been
    /// requested less than T/3 ago, and less than T/6 before the client was last heard.
    fn is_renewed(&self) -> bool {
        let age = self.age(&self.granted);
        let grace = self.timeout / 6;
        age < grace || (age < 2 * grace && age < self.age(&self.heard) + grace)
    }

    /// Waits until [`ConnectionLease::is_valid`].
    pub async fn valid(&self) {
        while !self.is_valid() {
            probe!("a frame for a ZooKeeper client waits for a renewal");
            self.renewed.notified().await;
        }
    }

    /// Lets frames pass without a renewal, because the client closes its session and only waits for the response.
    pub fn release(&self) {
        self.is_released.store(true, Relaxed);
    }

    /// Renews the lease until the connection must be closed.
    pub async fn keep_alive(&self) -> LeaseLossReason {
        let ended = tokio::select! {
            biased;
            () = self.session_ended() => LeaseLossReason::Session,
            ended = self.renew() => ended,
        };
        probe!(ended == LeaseLossReason::NoLeader, "a ZooKeeper connection ends because no leader renews it");
        // Leave time to send the response to the client's `Close`.
        if self.is_released.load(Relaxed) {
            self.world().sleep(self.timeout / 3).await;
        }
        ended
    }

    fn age(&self, moment: &AtomicU64) -> Duration {
        self.world().clock.now().since(Instant(moment.load(Relaxed)))
    }

    async fn session_ended(&self) {
        while self.store.store().read_local(|state| state.zookeeper().session(self.timer).is_some()) {
            self.end.changed().await;
        }
    }

    /// Renews the session whenever the client has been heard, and returns why that has ended.
    async fn renew(&self) -> LeaseLossReason {
        let world = self.world();
        // The first renewal is for the handshake, which precedes the token.
        let mut needs_token = false;
        while world.timeout(self.timeout, self.wanted.notified()).await.is_some() {
            // Renew at most once in a twelfth of the timeout, however much the client sends.
            world.clock.sleep_until(Instant(self.granted.load(Relaxed)) + self.timeout / 12).await;
            // Yields when the granted renewal was requested, or `None` if the token does not permit one.
            let renewal =
                async { if !needs_token || self.authorize().await { Some(self.obtain().await) } else { None } };
            match world.timeout(self.timeout / 3, renewal).await {
                Some(Some(requested_at)) => self.granted.store(requested_at.0, Relaxed),
                Some(None) => return LeaseLossReason::Session,
                None => return LeaseLossReason::NoLeader,
            }
            needs_token = true;
            self.renewed.notify_one();
        }
        LeaseLossReason::Silent
    }

    /// [`ConnectionLease::authorize_or_condemn`], repeated until it can decide.
    async fn authorize(&self) -> bool {
        loop {
            let decision = match Box::pin(self.is_permitted()).await {
                Ok(false) => {
                    // A new token can be among the requests that have just arrived.
                    self.world().sleep(self.timeout / 12).await;
                    Box::pin(self.authorize_or_condemn()).await
                }
                decision => decision,
            };
            match decision {
                Ok(is_permitted) => return is_permitted,
                Err(error) => tracing::debug!(%error, "cannot authorize the renewal of a session; trying again"),
            }
            self.world().sleep(limits::FORWARD_RETRY).await;
        }
    }

    /// Whether the token permits a renewal. If not, the connection must be closed. A session with ephemeral nodes is
    /// also condemned, which means that nobody can resume it. Otherwise its client would connect again and again, and
    /// each handshake would renew it.
    ///
    /// # Errors
    /// There is no leader, or the primary datacenter does not confirm the token.
    pub async fn authorize_or_condemn(&self) -> Result<bool> {
        if self.is_permitted().await? {
            return Ok(true);
        }
        let has_nodes =
            self.store.store().read_local(|state| state.zookeeper().ephemerals(self.session).next().is_some());
        if has_nodes {
            self.store.propose(None, &Command::ZooKeeper(ZooKeeperChange::Condemn(self.timer).into())).await?;
        }
        let client = self.caller.locked().address();
        tracing::warn!(
            ?client,
            "a ZooKeeper session is not renewed: its token is gone, or may not write its ephemeral nodes"
        );
        Ok(false)
    }

    /// Whether the token permits a renewal. This server's state can allow one, but only the newest state can deny it.
    async fn is_permitted(&self) -> Result<bool> {
        let store = self.store.store();
        let authorized = &self.store.authorized;
        if !authorized.access().may_be_on() {
            return Ok(true);
        }
        let caller = self.caller.locked().clone();
        // While the primary datacenter is away, the down policy decides below.
        let resolved = self.world().timeout(self.timeout / 12, authorized.wait_for_token(&caller)).await;
        let permits = |state: &State| {
            self.store.permissions(&caller, state)?.permits_renewal(state.zookeeper().ephemerals(self.session))
        };
        if store.read_local(permits) == Ok(true) {
            return Ok(true);
        }
        if resolved != Some(Ok(())) {
            authorized.wait_for_token(&caller).await?;
        }
        permits(&store.inner.raft.linearizable().await?.state)
    }

    /// Asks until a renewal is granted in time, and returns when that one was requested.
    async fn obtain(&self) -> Instant {
        let world = self.world();
        loop {
            // Clear the pending request for a renewal, because this one covers all that was heard so far.
            self.wanted.notified().now_or_never();
            let requested_at = world.clock.now();
            if world.timeout(self.timeout / 6, self.store.renewals.request(self.timer)).await == Some(true) {
                return requested_at;
            }
            probe!("the renewal of a ZooKeeper session is repeated");
            world.sleep(limits::FORWARD_RETRY).await;
        }
    }
}

/// A timer, and who waits for its renewal.
type PendingRenewal = (Uuid, oneshot::Sender<bool>);

/// Sends the renewals of all connections to the leader, many in one request.
pub(super) struct LeaseRenewalBatcher(mpsc::Sender<PendingRenewal>);

impl LeaseRenewalBatcher {
    pub fn new(store: Store) -> (LeaseRenewalBatcher, impl Future<Output = ()>) {
        let (sender, queue) = mpsc::channel(ZOOKEEPER_RENEWALS);
        (LeaseRenewalBatcher(sender), forward(store, queue))
    }

    async fn request(&self, timer: Uuid) -> bool {
        let (sender, response) = oneshot::channel();
        self.0.send((timer, sender)).await.is_ok() && response.await == Ok(true)
    }
}

/// Sends the queued renewals to the leader in batches, until the queue closes.
async fn forward(store: Store, mut queue: mpsc::Receiver<PendingRenewal>) {
    let clock = &store.world().clock;
    let (mut open, mut batch, mut last) = (FuturesUnordered::new(), Vec::new(), clock.now());
    loop {
        // While a request is open, the next batch waits for its response, but only for `ZOOKEEPER_RENEWAL_PAUSE`,
        // because the request may be lost.
        let next = (!open.is_empty()).then_some(last + ZOOKEEPER_RENEWAL_PAUSE);
        let collect = async {
            if let Some(next) = next {
                clock.sleep_until(next).await;
            }
            queue.recv_many(&mut batch, ZOOKEEPER_RENEWALS).await
        };
        let received = tokio::select! {
            biased;
            Some(()) = open.next() => continue,
            received = collect => received,
        };
        if received == 0 {
            return;
        }
        last = clock.now();
        open.push(renew_batch(&store, std::mem::take(&mut batch)));
    }
}

async fn renew_batch(store: &Store, batch: Vec<PendingRenewal>) {
    let request = requests::RenewZooKeeper(batch.iter().map(|(timer, _)| *timer).collect());
    if let Ok(RenewZooKeeperResponse(granted)) = requests::send(&store.inner.raft, request).await {
        // The connection may have stopped waiting.
        batch.into_iter().zip(granted).for_each(|((_, responder), is_granted)| _ = responder.send(is_granted));
    }
}
