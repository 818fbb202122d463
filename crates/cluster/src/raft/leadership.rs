//! Whether this node leads, and is ready to act as the leader.
//!
//! A new leader is *ready* when it has applied its own first entry. Only then does it know everything that it has
//! inherited, and can assign log time. Writes and duties wait for this moment, which comes one round of the log after the
//! election. The leader of a new cluster, or of old data, first stores the cluster version. Each leader then begins
//! a timeline of its own.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use openraft::{ReadPolicy, ServerState};
use quorate_base::probe;
use tokio::sync::watch;

use super::changes::ServerMetricsWatch;
use super::links::PeerConnections;
use super::log_clock::LogClock;
use super::metrics::RaftActivityCounters;
use super::types::OpenRaft;
use super::upgrade;
use super::view::ViewPublisher;
use crate::limits;
use crate::state::ClusterChange;
use crate::state::timeline::{self, TimelineCause};
use crate::world::{Instant, World};

/// Pause before a new leader checks again whether it is ready.
const LEADER_RETRY: Duration = Duration::from_millis(10);

/// The log clock while this node is a ready leader.
pub(super) type LeadershipWatch = watch::Receiver<Option<LogClock>>;

/// Starts the task that follows elections.
pub(super) fn follow(
    world: &World,
    raft: OpenRaft,
    links: Arc<PeerConnections>,
    changes: ServerMetricsWatch,
    published: Arc<ViewPublisher>,
    activity: Arc<RaftActivityCounters>,
    is_read_only: bool,
) -> LeadershipWatch {
    let (send, leadership) = watch::channel(None);
    let follow =
        LeadershipTracker { world: world.clone(), raft, links, published, activity, is_read_only, ready: send };
    world.spawn(follow.run(changes));
    leadership
}

/// The first change of a leader.
pub(super) fn new_timeline(world: &World, cause: TimelineCause) -> ClusterChange {
    ClusterChange::BeginTimeline { id: world.entropy.u64(), time: world.clock.wall().0, cause }
}

struct LeadershipTracker {
    world: World,
    raft: OpenRaft,
    links: Arc<PeerConnections>,
    published: Arc<ViewPublisher>,
    activity: Arc<RaftActivityCounters>,
    is_read_only: bool,
    ready: watch::Sender<Option<LogClock>>,
}

impl LeadershipTracker {
    async fn run(self, mut metrics: ServerMetricsWatch) {
        let mut last = None;
        // When this server has last lost the lead.
        let mut deposed = None;
        loop {
            let (leads, term) = {
                let now = metrics.borrow_and_update();
                // Count each pair of role and term once.
                if last.replace((now.state, now.vote.leader_id.term)) != last {
                    self.count(now.state, now.vote.leader_id.term);
                }
                (now.state == ServerState::Leader, now.vote.leader_id.term)
            };
            if !leads {
                probe!(self.ready.borrow().is_some(), "a ready leader loses the lead");
                deposed = self.step_down().or(deposed);
            } else if self.ready.borrow().is_none_or(|clock| clock.term != term) {
                deposed = self.step_down().or(deposed);
                self.ready.send_replace(self.started(term, self.cause(deposed)).await);
            }
            debug_assert!(
                self.ready.borrow().is_none_or(|clock| leads && clock.term == term),
                "a server is ready to lead in another term"
            );
            let retry = leads && self.ready.borrow().is_none();
            probe!(retry, "an elected leader fails to become ready");
            let changed = async {
                if retry {
                    self.world.sleep(LEADER_RETRY).await;
                    Ok(())
                } else {
                    metrics.changed().await
                }
            };
            if changed.await.is_err() {
                self.ready.send_replace(None);
                return;
            }
        }
    }

    /// Ends this server's readiness to lead. Returns the current time if it was ready.
    fn step_down(&self) -> Option<Instant> {
        self.ready.send_if_modified(|earlier| earlier.take().is_some()).then(|| self.world.clock.now())
    }

    /// The cause of a new timeline: an election if this server has lately heard a leader or been one, else an outage.
    fn cause(&self, deposed: Option<Instant>) -> TimelineCause {
        let silences = [self.links.contact.heard(), deposed.map(|then| self.world.clock.now().since(then))];
        let is_recent = silences.into_iter().flatten().any(|silence| silence < limits::OUTAGE);
        if is_recent { TimelineCause::Election } else { TimelineCause::Outage }
    }

    fn count(&self, state: ServerState, term: u64) {
        if state == ServerState::Candidate {
            self.activity.candidacies.fetch_add(1, Relaxed);
        } else if state == ServerState::Leader {
            self.activity.elections_won.fetch_add(1, Relaxed);
            tracing::info!(term, "this server is the leader");
            probe!(term > 1, "a server has won an election, and is not ready yet");
        }
    }

    /// Makes an elected leader ready, and returns its log clock. `None` if it has lost the lead or its majority.
    async fn started(&self, term: u64, cause: TimelineCause) -> Option<LogClock> {
        loop {
            // Only a leader that has committed its first entry gets a read index. Wait until that index is applied.
            let (read, _) = self.raft.get_read_log_id(ReadPolicy::ReadIndex).await.ok()?;
            let view = self.published.applied(read.index()).await;
            // Store each cluster version that is due, one in each pass. Then begin a timeline, if the version has them.
            let Some(change) = upgrade::due_before_ready(&view.state, self.links.cluster.first_version()) else {
                if view.state.cluster_version() >= timeline::FIRST_VERSION {
                    upgrade::write_before_ready(&self.raft, term, &view.state, new_timeline(&self.world, cause))
                        .await?;
                }
                let clock = LogClock::start(term, view.state.log_time(), self.world.clock.now());
                return Some(if self.is_read_only { clock.stopped() } else { clock });
            };
            upgrade::write_before_ready(&self.raft, term, &view.state, change).await?;
            tracing::info!(?change, "stored the cluster version");
        }
    }
}
