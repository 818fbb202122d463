//! A cluster that waits for its data. It refuses clients, which would take an empty response for the truth, and whose
//! writes the restore would erase.
//!
//! The wait needs no row: the cluster's id says that it was bootstrapped for a restore, and the epoch says whether one
//! has happened. An only server without data also begins to wait when it learns that it has displaced a server of
//! another cluster. A server that has no cluster yet cannot know whether another initial server expects a restore, so
//! it lets no request pass. Nor does a server whose state is empty, or has an old version that the leader has yet to
//! raise.

use std::time::Duration;

use super::Store;
use crate::error::{Error, Result};
use crate::state::fork::is_unused;
use crate::state::restore::RestoreStage;
use crate::state::{ClusterChange, Command, State};
use crate::world::ProblemKind;
use crate::{busy, limits};

/// How often a server checks whether the cluster still waits for a restore.
const RESTORE_WAIT_POLL: Duration = Duration::from_secs(1);

impl Store {
    /// Whether the state of this server is older than the restore that its cluster waits for.
    pub fn awaits_restore(&self) -> bool {
        self.expects_restore() && self.read_local(State::epoch) == 0
    }

    fn expects_restore(&self) -> bool {
        self.inner.raft.is_for_restore() || self.inner.raft.is_displacing()
    }

    /// The reason for the wait and its cure, if this server waits only because it has taken the address of another
    /// cluster's server. A restore may then be the wrong cure.
    fn displacement(&self) -> Option<&'static str> {
        const REASON: &str = "the servers of another cluster expect one of their own at this address. To add this machine to that \
                           cluster, move its data directory away, and join without -init or -bootstrap";
        (self.inner.raft.is_displacing() && !self.inner.raft.is_for_restore()).then_some(REASON)
    }

    /// Whether [`Store::require_data`] passes at once.
    pub fn has_data(&self) -> bool {
        self.has_started() && !self.awaits_restore()
    }

    fn has_started(&self) -> bool {
        self.cluster_id().is_some() && self.read_local(State::is_current)
    }

    /// Checks that the cluster has its data. A protocol calls this before it serves a client.
    ///
    /// # Errors
    /// [`Error::Busy`] if the cluster waits for a restore. [`Error::Retry`] if only this server may lack the data, or has no
    /// cluster.
    pub async fn require_data(&self) -> Result<()> {
        // Boxed, so that the future of every request stays small.
        if !self.has_started() && !self.awaits_restore() {
            Box::pin(self.wait_for_cluster()).await?;
        }
        if self.awaits_restore() { Box::pin(self.confirm_wait()).await } else { Ok(()) }
    }

    /// Waits until this server has a cluster and a current state, for as long as a request waits for a leader.
    async fn wait_for_cluster(&self) -> Result<()> {
        let world = self.world();
        let bootstrapped = async {
            while !self.has_started() {
                world.sleep(limits::FORWARD_RETRY).await;
            }
        };
        let waited = world.timeout(world.entropy.timeout(limits::LEADER_WAIT), bootstrapped).await;
        waited.ok_or_else(|| self.inner.raft.not_current())
    }

    /// Catches up with the leader, and fails if the cluster still waits for its restore. This server's own state cannot
    /// decide that, because another server may just have acknowledged the restore.
    async fn confirm_wait(&self) -> Result<()> {
        let newest = async { self.inner.raft.linearizable().await.is_ok() };
        let is_current =
            self.inner.raft.knows_leader() && self.world().timeout(limits::LEADER_WAIT, newest).await == Some(true);
        if !self.awaits_restore() {
            return Ok(());
        }
        let problem = ProblemKind::AwaitingRestore;
        Err(match is_current {
            true if let Some(reason) = self.displacement() => busy::reported_as(
                problem,
                format!("The cluster is empty, and {reason}. For a separate cluster, {}", problem.cure()),
            ),
            true => busy::reported_as(problem, format!("The cluster waits for its data: {}", problem.cure())),
            false => Error::Retry("This server waits for its data, and has no leader yet".into()),
        })
    }

    /// The error for a token that this state lacks, but that the awaited backup may have. Clients give up a token that
    /// is called unknown.
    pub(super) fn token_awaits_restore(&self, state: &State) -> Option<Error> {
        const REASON: &str = "The cluster waits for its data, and does not know this token yet. For the restore, use the \
                           token initial_management, or one from quorate acl bootstrap";
        // The epoch is 0 until the first restore.
        (self.expects_restore() && state.epoch() == 0).then(|| busy::reported_as(ProblemKind::AwaitingRestore, REASON))
    }

    /// Ends the wait without a backup. It does nothing if the cluster does not wait.
    ///
    /// # Errors
    /// As [`Store::submit`].
    pub async fn skip_restore(&self) -> Result<()> {
        self.inner.raft.linearizable().await?;
        if self.awaits_restore() {
            self.start_again().await?;
            tracing::warn!("an operator has ended the wait for a restore: the cluster begins empty");
        }
        Ok(())
    }

    /// Restores the cluster's own content like the backup of another cluster. So all sessions end, the indexes jump beyond
    /// those that clients have from elsewhere, and all locks are delayed.
    ///
    /// # Errors
    /// As [`Store::submit`].
    pub async fn start_again(&self) -> Result<()> {
        let id = self.world().entropy.uuid();
        self.inner.raft.prepare_restore(id, None).await?;
        let response = self.submit(None, Command::Restore { id, stage: RestoreStage::Again }).await?;
        response.reply?;
        self.log_lock_delay(response.revision).await;
        Ok(())
    }

    /// Makes the awaited restore keep the delay of all locks that an operator has just set. It does nothing in a cluster
    /// that was not bootstrapped for a restore, where that delay may be meant for something else.
    ///
    /// # Errors
    /// As [`Store::submit`].
    pub async fn choose_lock_delay(&self, delay: Duration) -> Result<()> {
        if self.awaits_restore() {
            // This server may not know the cluster version yet.
            self.inner.raft.linearizable().await?;
        }
        let command = Command::Cluster(ClusterChange::ChooseLockDelay(delay));
        // Before that version, a restore sets no delay of all locks.
        if self.awaits_restore() && self.read_local(State::cluster_version) >= command.first_version() {
            self.submit(None, command).await?.reply?;
        }
        Ok(())
    }

    /// Reports the wait for a restore as a problem while it lasts, and returns when the cluster has data.
    pub async fn report_restore_wait(self) {
        let problems = self.world().problems();
        let datacenter = &self.identity().datacenter;
        while self.cluster_id().is_none() || self.awaits_restore() || self.read_local(is_unused) {
            if self.awaits_restore()
                && let Err(Error::Busy(_)) = self.require_data().await
            {
                let cause = "a founding server had -init-from, await_restore, Consul's data directory, or older backups in backup.dir";
                problems.report(ProblemKind::AwaitingRestore, datacenter, self.displacement().unwrap_or(cause));
            }
            self.world().sleep(RESTORE_WAIT_POLL).await;
        }
        problems.resolve(ProblemKind::AwaitingRestore, datacenter);
    }
}
