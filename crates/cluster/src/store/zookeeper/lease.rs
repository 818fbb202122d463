//! When a server may send a frame to a client (Z4).
//!
//! A client with the timeout T gives up 2T/3 after the last frame that it has received, whatever that was. So a server
//! sends a frame only if a renewal was granted that it asked for less than T/6 ago. If the frame arrives within T/7, the
//! client gives up before its session can expire, also on a clock that is 1 % slow.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::sync::{Notify, mpsc, oneshot};
use uuid::Uuid;

use super::ZooKeeperStore;
use crate::leader::{Granted, requests};
use crate::limits;
use crate::state::zookeeper::Session;
use crate::store::Store;
use crate::store::watch::Wait;
use crate::world::{Instant, World};

/// The lease of one connection.
pub struct Lease {
    store: Arc<ZooKeeperStore>,
    timer: Uuid,
    timeout: Duration,
    /// When the newest granted renewal was asked for.
    granted: AtomicU64,
    /// When the client has last sent something.
    heard: AtomicU64,
    is_released: AtomicBool,
    wanted: Notify,
    renewed: Notify,
    /// For the end of the session's generation.
    end: Wait,
}

/// Why a connection has lost its lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    /// The session has ended, or has another connection.
    Session,
    /// The client has sent nothing for the whole timeout.
    Silent,
    /// No leader has renewed the session, so the client should try another server.
    NoLeader,
}

impl Lease {
    pub(super) fn new(store: Arc<ZooKeeperStore>, session: &Session, asked: Instant, end: Wait) -> Lease {
        let (timer, timeout, (is_released, wanted, renewed)) = (session.timer(), session.timeout, Default::default());
        Lease {
            store,
            timer,
            timeout,
            granted: asked.0.into(),
            heard: asked.0.into(),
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

    /// Whether a frame may be sent now.
    pub fn is_valid(&self) -> bool {
        self.is_released.load(Relaxed) || self.age(&self.granted) < self.timeout / 6
    }

    /// Waits until [`Lease::is_valid`].
    pub async fn valid(&self) {
        while !self.is_valid() {
            // Events must not keep the session of a dead client alive.
            if self.age(&self.heard) < self.timeout / 2 {
                self.wanted.notify_one();
            }
            self.renewed.notified().await;
        }
    }

    /// The client closes its session, and relies on it no more. It gets some time for the answer.
    pub fn release(&self) {
        self.is_released.store(true, Relaxed);
    }

    /// Renews the lease until the connection must be closed.
    pub async fn keep(&self) -> Ended {
        let ended = tokio::select! {
            biased;
            () = self.session_ended() => Ended::Session,
            ended = self.renew() => ended,
        };
        if self.is_released.load(Relaxed) {
            self.world().sleep(self.timeout / 3).await;
        }
        ended
    }

    fn age(&self, moment: &AtomicU64) -> Duration {
        self.world().clock.now().since(Instant(moment.load(Relaxed)))
    }

    async fn session_ended(&self) {
        while self.store.store().here(|state| state.zookeeper().session(self.timer).is_some()) {
            self.end.changed().await;
        }
    }

    async fn renew(&self) -> Ended {
        let world = self.world();
        while world.timeout(self.timeout, self.wanted.notified()).await.is_some() {
            world.clock.sleep_until(Instant(self.granted.load(Relaxed)) + self.timeout / 12).await;
            let Some(asked) = world.timeout(self.timeout / 3, self.obtain()).await else { return Ended::NoLeader };
            self.granted.store(asked.0, Relaxed);
            self.renewed.notify_one();
        }
        Ended::Silent
    }

    /// Asks until a renewal is granted in time, and returns when that one was asked for.
    async fn obtain(&self) -> Instant {
        let world = self.world();
        loop {
            // This renewal covers all that was heard so far.
            self.wanted.notified().now_or_never();
            let asked = world.clock.now();
            if world.timeout(self.timeout / 6, self.store.renewals.request(self.timer)).await == Some(true) {
                return asked;
            }
            world.sleep(limits::FORWARD_RETRY).await;
        }
    }
}

/// A timer, and who waits for its renewal.
type Renewal = (Uuid, oneshot::Sender<bool>);

/// Sends the renewals of all connections to the leader, many in one question.
pub(super) struct Renewals(mpsc::Sender<Renewal>);

impl Renewals {
    pub fn new(store: Store) -> (Renewals, impl Future<Output = ()>) {
        let (sender, queue) = mpsc::channel(limits::ZOOKEEPER_RENEWALS);
        (Renewals(sender), forward(store, queue))
    }

    async fn request(&self, timer: Uuid) -> bool {
        let (sender, answer) = oneshot::channel();
        self.0.send((timer, sender)).await.is_ok() && answer.await == Ok(true)
    }
}

async fn forward(store: Store, mut queue: mpsc::Receiver<Renewal>) {
    let clock = &store.world().clock;
    let (mut open, mut batch, mut last) = (FuturesUnordered::new(), Vec::new(), clock.now());
    loop {
        // A question that is lost must not hold up the next ones for long.
        let next = (!open.is_empty()).then_some(last + limits::ZOOKEEPER_RENEWAL_PAUSE);
        let collect = async {
            if let Some(next) = next {
                clock.sleep_until(next).await;
            }
            queue.recv_many(&mut batch, limits::ZOOKEEPER_RENEWALS).await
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
        open.push(ask(&store, std::mem::take(&mut batch)));
    }
}

async fn ask(store: &Store, batch: Vec<Renewal>) {
    let request = requests::RenewZooKeeper(batch.iter().map(|(timer, _)| *timer).collect());
    if let Ok(Granted(granted)) = requests::send(&store.inner.raft, request).await {
        // The connection may have stopped waiting.
        batch.into_iter().zip(granted).for_each(|((_, answer), is_granted)| _ = answer.send(is_granted));
    }
}
