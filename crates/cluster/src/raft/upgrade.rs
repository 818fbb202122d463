//! Rolling upgrades: nothing enters the log that a server of the cluster cannot apply.
//!
//! The leader raises the cluster version when every server, with or without a vote, has said that it supports a newer
//! one. Until then newer commands are refused. From then on older servers cannot join.
//!
//! Nothing is served below [`OLDEST_RUNNING_FORMAT`]. A leader reaches that version before it is ready, and asks nobody,
//! because servers that lack it take no part (`outdated.rs`).

use std::time::Duration;

use futures_util::future::join_all;
use openraft::impls::ProgressResponder;
use uuid::Uuid;

use super::leadership::new_timeline;
use super::message::JoinRequest;
use super::types::{OpenRaft, Proposal, RaftNodeInfo};
use super::{Raft, no_leader};
use crate::api::phrase::NO_LEADER;
use crate::codec;
use crate::error::{Error, Result};
use crate::state::{ClusterChange, Command, CommandEntry, OLDEST_RUNNING_FORMAT, STATE_FORMAT, State, timeline};
use crate::world::ProblemKind;
use crate::world::retry::Retry;

/// How often the leader asks whether the servers of the previous release have been upgraded.
const UPGRADE_POLL: Duration = Duration::from_secs(1);

const CURE: &str = "upgrade all servers, or remove those that are gone (quorate operator cluster status lists them)";

/// Refuses what needs a newer cluster version than this state has.
pub(super) fn require(state: &State, needed: u8) -> Result<()> {
    let version = state.cluster_version();
    if needed <= version {
        return Ok(());
    }
    Err(Error::Request(format!("this needs cluster version {needed}, and the cluster has version {version}: {CURE}")))
}

/// Refuses a forwarded command that raises the cluster version. The leader has not checked that version, and a server
/// that does not support it would stop.
pub(super) fn check_forwarded(command: &Command) -> Result<()> {
    if matches!(*command.without_annotation(), Command::Cluster(ClusterChange::Upgrade { .. })) {
        return Err(Error::Request("only the leader raises the cluster version, when all servers support it".into()));
    }
    Ok(())
}

/// What an elected leader must write before it is ready. `first_version` is that with which the cluster was
/// bootstrapped.
pub(super) fn due_before_ready(state: &State, first_version: u8) -> Option<ClusterChange> {
    if state.cluster_version() < first_version {
        Some(ClusterChange::Upgrade { version: first_version, new: true })
    } else if !state.is_current() {
        Some(ClusterChange::Upgrade { version: OLDEST_RUNNING_FORMAT, new: false })
    } else {
        None
    }
}

/// Writes a change that comes before those of clients. `None` if this server no longer leads in `term`, or has no majority.
pub(super) async fn write_before_ready(raft: &OpenRaft, term: u64, state: &State, change: ClusterChange) -> Option<()> {
    let entry = CommandEntry::new(state.log_time(), Command::Cluster(change));
    let proposal = Proposal(codec::encode(&entry).expect("a version can be encoded").into());
    let (responder, outcome) = ProgressResponder::complete_only();
    raft.write(proposal).with_leader(term).responder(responder).await.ok()?;
    outcome.await.ok()?.ok().map(drop)
}

impl Raft {
    /// Refuses what needs a newer version than the cluster has.
    pub async fn require_version(&self, needed: u8) -> Result<()> {
        if needed <= OLDEST_RUNNING_FORMAT || require(&self.view().state, needed).is_ok() {
            return Ok(());
        }
        // This server may lag. Boxed, so that the future of every write stays small.
        let outcome = require(&Box::pin(self.linearizable()).await?.state, needed);
        let problems = self.inner.world.problems();
        outcome.inspect_err(|reason| problems.report(ProblemKind::UpgradeUnfinished, "cluster version", reason))
    }

    /// The error for a request that has waited in vain until the state [is current](State::is_current).
    pub fn not_current(&self) -> Error {
        // Only a leader of 0.5.0 serves at a lower version, while an older server holds it back.
        if self.runs_current_version() || !self.knows_leader() || self.lags() {
            return no_leader();
        }
        let reason = format!("this server waits for cluster version {OLDEST_RUNNING_FORMAT}");
        self.inner.world.problems().report(ProblemKind::UpgradeUnfinished, "cluster version", &reason);
        Error::Retry(format!("{NO_LEADER}: {reason}: {CURE}"))
    }

    /// Whether the cluster is known to have the version of the previous release, or was bootstrapped with it.
    pub(super) fn runs_current_version(&self) -> bool {
        self.inner.links.runs_current_version(&self.view().state)
    }

    /// The newest cluster version that a server supports.
    pub async fn supported_version(&self, id: Uuid, member: &RaftNodeInfo) -> Result<u8> {
        self.inner.links.supported_version(id, member).await
    }

    /// The newest cluster version that all these servers support.
    ///
    /// # Errors
    /// One of them does not respond, or is outdated.
    pub(super) async fn common_version(&self, servers: Vec<(Uuid, RaftNodeInfo)>) -> Result<u8> {
        let versions = join_all(servers.iter().map(|(id, member)| self.supported_version(*id, member))).await;
        let mut common = STATE_FORMAT;
        for ((_, member), version) in servers.iter().zip(versions) {
            common = common.min(version?);
            if common < OLDEST_RUNNING_FORMAT {
                return Err(super::outdated::refusal(member));
            }
        }
        Ok(common)
    }

    /// Refuses a new server that cannot apply the log.
    pub(super) async fn check_version_of(&self, JoinRequest { id, member, .. }: &JoinRequest) -> Result<()> {
        if self.inner.links.is_member(id) {
            return Ok(());
        }
        let supported = self.supported_version(*id, member).await?;
        let stored = self.view().state.cluster_version().max(self.inner.links.cluster.first_version());
        let version = stored.max(OLDEST_RUNNING_FORMAT);
        if supported >= version {
            return Ok(());
        }
        Err(Error::Request(format!(
            "the cluster has version {version}, and server {} supports only {supported}: upgrade it",
            member.name
        )))
    }

    /// Raises the cluster version as far as all servers support.
    async fn upgrade(&self, term: u64) -> Result<()> {
        let servers = || self.local_servers().into_iter().map(|server| (server.id, server.member)).collect::<Vec<_>>();
        let polled = servers();
        let version = self.common_version(polled.clone()).await?;
        let _guard = self.inner.membership.lock().await;
        // Without a roster the membership is changing, and a server that is being removed may stay.
        if self.roster().is_some() && servers() == polled && version > self.view().state.cluster_version() {
            self.propose_in(term, Command::Cluster(ClusterChange::Upgrade { version, new: false })).await?;
            tracing::info!(version, "all servers support this cluster version; older servers cannot join");
            if version >= timeline::FIRST_VERSION {
                self.propose_in(
                    term,
                    Command::Cluster(new_timeline(&self.inner.world, timeline::TimelineCause::Election)),
                )
                .await?;
            }
        }
        Ok(())
    }
}

/// Tries to raise the cluster version while this server leads. Ends when it is the newest that this server knows.
pub(super) async fn run(raft: Raft) {
    let mut retry = Retry::new(&raft.inner.world, "rise of the cluster version", UPGRADE_POLL);
    loop {
        raft.inner.world.sleep(UPGRADE_POLL).await;
        if raft.view().state.cluster_version() >= STATE_FORMAT {
            return;
        }
        if let Some(term) = raft.leads_in().filter(|_| raft.is_writable()) {
            retry.observe(raft.upgrade(term).await).await;
        } else {
            retry.succeed();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forwarded_version_is_refused_also_with_an_annotation() {
        let annotated = |command: Command| command.annotated(Default::default(), None).unwrap();
        let upgrade = Command::Cluster(ClusterChange::Upgrade { version: u8::MAX, new: false });
        assert!(check_forwarded(&upgrade).is_err());
        assert!(check_forwarded(&annotated(upgrade)).is_err());
        assert_eq!(check_forwarded(&annotated(Command::LockPass)), Ok(()));
    }
}
