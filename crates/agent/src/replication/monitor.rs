//! How old this server's copy can be.
//!
//! Every server asks the source for its newest change, and waits until it has that itself. Then the copy has everything
//! that was acknowledged there before the request. No clock of another machine counts, and nothing is written for it.

use std::convert::Infallible;
use std::fmt;
use std::pin::Pin;
use std::time::Duration;

use tokio::sync::{Notify, watch};

use super::DatasetReplica;
use super::lineage::SourceOffer;
use crate::acl::PrimaryDatacenter;
use crate::error::{Error, Result};
use crate::limits;
use crate::state::State;
use crate::world::{Instant, ProblemKind, WallTime, World};

/// How often a server checks whether the source's newest change has arrived. Also the shortest pause between two
/// queries to the source.
const REPLICA_POLL: Duration = Duration::from_millis(20);
/// A server reports a replication error if the source's newest change has not arrived after this time.
const REPLICA_BEHIND: Duration = Duration::from_secs(10);

pub(super) struct StalenessMonitor {
    world: World,
    /// How long a confirmation counts for tokens.
    ttl: Duration,
    /// Requests a confirmation now.
    wanted: Notify,
    /// Ends the waits for a confirmation.
    cancelled: Notify,
    health: watch::Sender<ReplicaHealth>,
}

#[derive(Debug, Clone, Default)]
pub struct ReplicaHealth {
    /// When the last request began that has an outcome.
    requested_at: Option<Instant>,
    /// When the last request began that confirmed the copy.
    confirmed: Option<Instant>,
    /// Whether any request that the source has accepted has an outcome.
    has_compared: bool,
    /// What the source has responded to the last request.
    pub(super) response: LastSourceResponse,
    pub last_success: Option<WallTime>,
    pub last_error: Option<(WallTime, String)>,
    /// Whether no confirmation has come since that error.
    pub failing: bool,
    /// Why this server, as the leader, does not take the copy.
    obstacle: Option<String>,
    /// Its last failure to copy since the last confirmation. A confirmation only sees that the copy is behind.
    copy_error: Option<String>,
}

#[derive(Debug, Clone, Default)]
pub(super) enum LastSourceResponse {
    #[default]
    None,
    /// The source or this datacenter does not allow the copy.
    Refused,
    /// The copy may replace the data that this datacenter had at that moment.
    Accepted(SourceOffer),
}

impl StalenessMonitor {
    pub fn new(world: &World, ttl: Duration) -> StalenessMonitor {
        let ttl = ttl.max(limits::REPLICA_TTL_MIN);
        let (wanted, cancelled) = (Notify::new(), Notify::new());
        StalenessMonitor { world: world.clone(), ttl, wanted, cancelled, health: watch::Sender::default() }
    }

    pub fn health(&self) -> ReplicaHealth {
        self.health.borrow().clone()
    }

    /// The copy has all changes that are older than this. `None` before the first confirmation.
    pub fn lag(&self) -> Option<Duration> {
        self.health.borrow().confirmed.map(|at| self.world.clock.now().since(at))
    }

    /// Names the reason to report while the copy is behind its source.
    pub fn set_obstacle(&self, obstacle: Option<String>) {
        self.health.send_modify(|health| health.obstacle = obstacle);
    }

    /// Lets the requests go on that wait for a confirmation.
    pub fn cancel_waits(&self) {
        self.cancelled.notify_waiters();
    }

    /// Notes that this server, as the leader, has failed to copy.
    pub fn fail(&self, replica: &DatasetReplica, error: &Error) {
        self.health.send_modify(|health| health.copy_error = Some(error.to_string()));
        self.record(replica, error);
    }

    fn record(&self, replica: &DatasetReplica, error: &Error) {
        let text = error.to_string();
        self.health.send_modify(|health| {
            let cause = match health.copy_error.as_ref().filter(|earlier| **earlier != text) {
                Some(earlier) => format!("{earlier}; then: {text}"),
                None => text.clone(),
            };
            self.world.problems().report(ProblemKind::ReplicationFailed, replica.subject(), cause);
            (health.last_error, health.failing) = (Some((self.world.clock.wall(), text)), true);
        });
    }
}

impl fmt::Debug for StalenessMonitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.health.borrow().fmt(f)
    }
}

impl PrimaryDatacenter for StalenessMonitor {
    fn is_down(&self) -> bool {
        self.lag().is_none_or(|lag| lag > self.ttl)
    }

    fn is_pending(&self) -> bool {
        let health = self.health.borrow();
        health.requested_at.is_none()
            || (matches!(health.response, LastSourceResponse::Accepted(_)) && !health.has_compared)
    }

    fn refuses(&self) -> bool {
        matches!(self.health.borrow().response, LastSourceResponse::Refused)
    }

    /// Requests a confirmation, and waits for the outcome of one that began after this call.
    fn catch_up(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async {
            let (now, mut health) = (self.world.clock.now(), self.health.subscribe());
            self.wanted.notify_one();
            let outcome = async {
                tokio::select! {
                    biased;
                    _ = health.wait_for(|health| health.requested_at >= Some(now)) => {}
                    () = self.cancelled.notified() => {}
                }
            };
            self.world.timeout(limits::REPLICA_CATCH_UP, outcome).await;
        })
    }
}

impl DatasetReplica {
    /// Its name in the register of problems.
    fn subject(&self) -> String {
        format!("{} of {}", self.dataset, self.source.datacenter)
    }

    /// Confirms every `REPLICA_CHECK`, or sooner on request, that the copy is up to date. Runs until it is dropped.
    pub(super) async fn confirm_forever(&self) -> Infallible {
        let StalenessMonitor { world, wanted, health, .. } = &*self.monitor;
        loop {
            let requested_at = world.clock.now();
            match self.confirm().await {
                Ok(()) => health.send_modify(|health| {
                    if std::mem::take(&mut health.failing) {
                        health.copy_error = None;
                        world.problems().resolve(ProblemKind::ReplicationFailed, self.subject());
                    }
                    (health.confirmed, health.last_success) = (Some(requested_at), Some(world.clock.wall()));
                }),
                Err(error) => self.monitor.record(self, &error),
            }
            health.send_modify(|health| {
                health.requested_at = Some(requested_at);
                health.has_compared |= matches!(health.response, LastSourceResponse::Accepted(_));
            });
            // Each request with an unknown token asks for a confirmation. This pause makes them share one, so that they
            // cannot flood the link.
            world.sleep(REPLICA_POLL).await;
            world.timeout((requested_at + limits::REPLICA_CHECK).since(world.clock.now()), wanted.notified()).await;
        }
    }

    /// Asks the source for its newest change, and waits until this server's copy has it.
    async fn confirm(&self) -> Result<()> {
        let store = &self.node.store;
        // The outer error means that the source was not reached. The inner one is a refusal, there or here.
        let offer = self.source_position().await.map(|offer| self.accept(offer?));
        let response = match &offer {
            Ok(Ok(offer)) => LastSourceResponse::Accepted(offer.clone()),
            Ok(Err(_)) => LastSourceResponse::Refused,
            Err(_) => LastSourceResponse::None,
        };
        self.monitor.health.send_modify(|health| health.response = response);
        let offer = offer??;
        let has_it = |state: &State| {
            let row = state.replicas().get(&self.dataset);
            row.and_then(|row| row.cursor.position).is_some_and(|stored| stored.includes(offer.position))
        };
        let (world, deadline) = (store.world(), store.world().clock.now() + REPLICA_BEHIND);
        while !store.read_local(has_it) {
            if world.clock.now() >= deadline {
                let obstacle = self.monitor.health().obstacle.filter(|_| store.metrics().raft.leads);
                let behind =
                    || Error::Retry("the copy is behind its source: the log of the leader has the reason".into());
                return Err(obstacle.map_or_else(behind, Error::Operator));
            }
            world.sleep(REPLICA_POLL).await;
        }
        if store.metrics().raft.leads { self.store_lineage(&offer).await } else { Ok(()) }
    }
}
