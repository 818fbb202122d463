//! Rolling upgrades: nothing enters the log that a server of the cluster cannot apply.
//!
//! The leader raises the cluster version when every server, with or without a vote, has said that it supports a newer
//! one. Until then newer commands are refused. From then on older servers cannot join.

use futures_util::future::join_all;
use uuid::Uuid;

use super::message::{ClusterVersionResponse, Join, Nothing, call};
use super::types::Member;
use super::{Raft, no_leader};
use crate::error::{Error, Result};
use crate::limits;
use crate::rpc::CallType;
use crate::state::{BASE_VERSION, ClusterChange, Command, FACTS_VERSION, ISOLATION_VERSION, STATE_FORMAT, State};
use crate::world::ProblemKind;
use crate::world::retry::Retry;

/// Refuses what needs a newer cluster version than this state has.
pub(super) fn require(state: &State, needed: u8) -> Result<()> {
    let version = state.cluster_version();
    if needed <= version {
        return Ok(());
    }
    Err(Error::Request(format!(
        "this needs cluster version {needed}, and the cluster has version {version}: upgrade all servers, or remove \
         those that are gone (quorate operator cluster status lists them)"
    )))
}

/// The most bytes of a command's entry. Only the commands that can carry a large node of ZooKeeper exceed the usual size.
pub(super) fn max_entry(state: &State, command: &Command) -> usize {
    match command {
        Command::ZooKeeper(_) | Command::Restore { .. } if state.cluster_version() >= ISOLATION_VERSION => {
            crate::codec::MAX_SEALED
        }
        _ => limits::MAX_PORTABLE_ENCODING,
    }
}

/// Refuses a version from another server. The leader has not checked it, and a server that does not support it would stop.
pub(super) fn check_forwarded(command: &Command) -> Result<()> {
    if matches!(*command.without_annotation(), Command::Cluster(ClusterChange::Upgrade { .. })) {
        return Err(Error::Request("only the leader raises the cluster version, when all servers support it".into()));
    }
    Ok(())
}

impl Raft {
    /// Refuses what needs a newer version than the cluster has.
    pub(crate) async fn require_version(&self, needed: u8) -> Result<()> {
        if needed <= BASE_VERSION || require(&self.view().state, needed).is_ok() {
            return Ok(());
        }
        let deadline = self.inner.world.clock.now() + limits::LEADER_WAIT;
        loop {
            // This server may lag. Boxed, so that the future of every write stays small.
            let outcome = require(&Box::pin(self.linearizable()).await?.state, needed);
            // The first leader of a new cluster is about to store its version.
            let soon = needed <= self.inner.links.cluster.first_version() && self.inner.world.clock.now() < deadline;
            if outcome.is_ok() || !soon {
                let problems = self.inner.world.problems();
                return outcome
                    .inspect_err(|why| problems.report(ProblemKind::UpgradeUnfinished, "cluster version", why));
            }
            self.inner.world.sleep(limits::FORWARD_RETRY).await;
        }
    }

    /// Refuses a submitted write until the leader of a new cluster has stored the cluster's version. Otherwise the rules
    /// of the oldest version would apply. [`Raft::propose_anywhere`] repeats the write, as during an election.
    pub(super) fn require_first_version(&self) -> Result<()> {
        require(&self.view().state, self.inner.links.cluster.first_version()).map_err(|_| no_leader())
    }

    /// The cluster's version, also while the leader of a new cluster has yet to store it.
    pub(super) fn agreed_version(&self, state: &State) -> u8 {
        state.cluster_version().max(self.inner.links.cluster.first_version())
    }

    /// Tells the state the time of a restore, and the cluster of its backup, if its version stores them.
    pub(crate) async fn prepare_restore(&self, id: Uuid, cluster: Option<Uuid>) -> Result<()> {
        if self.agreed_version(&self.linearizable().await?.state) >= FACTS_VERSION {
            let change = ClusterChange::PrepareRestore { id, time: self.time().0, cluster };
            self.submit(None, Command::Cluster(change)).await?;
        }
        Ok(())
    }

    /// The newest cluster version that a server supports.
    pub(crate) async fn supported_version(&self, id: Uuid, member: &Member) -> Result<u8> {
        if id == self.inner.joining.id {
            return Ok(self.inner.links.cluster.supported_version());
        }
        match self.inner.links.ask::<call::ClusterVersion>((id, member), &Nothing, limits::GREETING_WAIT).await {
            Ok(ClusterVersionResponse(version)) => Ok(version),
            Err(failed) if CallType::ClusterVersion.is_refused_as_unknown(&failed.error) => Ok(BASE_VERSION),
            Err(failed) => Err(Error::Retry(format!("server {} does not answer: {}", member.name, failed.error))),
        }
    }

    /// The newest cluster version that all these servers support.
    pub(super) async fn common_version(&self, servers: Vec<(Uuid, Member)>) -> Result<u8> {
        let versions = join_all(servers.iter().map(|(id, member)| self.supported_version(*id, member))).await;
        versions.into_iter().try_fold(STATE_FORMAT, |common, version| Ok(common.min(version?)))
    }

    /// Refuses a new server that cannot apply the log.
    pub(super) async fn check_version_of(&self, Join { id, member, .. }: &Join) -> Result<()> {
        if self.inner.links.is_member(id) {
            return Ok(());
        }
        let supported = self.supported_version(*id, member).await?;
        let version = self.agreed_version(&self.view().state);
        if supported >= version {
            return Ok(());
        }
        Err(Error::Request(format!(
            "the cluster has version {version}, and server {} supports only {supported}: upgrade it",
            member.name
        )))
    }

    /// Stores the version of a new cluster. Its founder has asked all servers.
    pub(crate) async fn initialize_version(&self, term: u64) -> Result<()> {
        self.raise_version(term, self.inner.links.cluster.first_version(), true).await
    }

    /// Raises the cluster version as far as all servers support.
    async fn upgrade(&self, term: u64) -> Result<()> {
        self.initialize_version(term).await?;
        let servers = || self.servers_here().into_iter().map(|server| (server.id, server.member)).collect::<Vec<_>>();
        let asked = servers();
        let version = self.common_version(asked.clone()).await?;
        let _turn = self.inner.membership.lock().await;
        // Without a roster the membership is changing, and a server that is being removed may stay.
        if self.roster().is_none() || servers() != asked {
            return Ok(());
        }
        self.raise_version(term, version, false).await
    }

    async fn raise_version(&self, term: u64, version: u8, new: bool) -> Result<()> {
        if version > self.view().state.cluster_version() {
            self.propose_in(term, Command::Cluster(ClusterChange::Upgrade { version, new })).await?;
            tracing::info!(version, "all servers support this cluster version; older servers cannot join");
        }
        Ok(())
    }
}

/// Tries to raise the cluster version while this server leads. Ends when it is the newest that this server knows.
pub(super) async fn run(raft: Raft) {
    let mut retry = Retry::new(&raft.inner.world, "rise of the cluster version", limits::UPGRADE_POLL);
    loop {
        raft.inner.world.sleep(limits::UPGRADE_POLL).await;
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
