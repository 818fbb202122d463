//! Keeps out the servers that are older than the previous release.
//!
//! Such a server gets no entry and no request for a vote. So it never has the entry that raises the cluster version,
//! and after that entry it cannot win an election. Before that entry, its own messages are refused too.
//!
//! A server with old data does not start beside it, unless upgraded servers have taken over. Any other server only
//! refuses it, so one forgotten machine stops nobody.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use uuid::Uuid;

use super::Raft;
use super::links::PeerConnections;
use super::message::{ClusterVersionResponse, Empty, call};
use super::types::{Membership, RaftNodeInfo};
use crate::error::{Error, Result};
use crate::identity::{self, OLDEST_RUNNING_RELEASE};
use crate::limits;
use crate::rpc::CallType;
use crate::state::{OLDEST_RUNNING_FORMAT, State};
use crate::sync::{Mutex, MutexExt};

/// Whether each member was outdated when it last said so. A member that was not is never asked again.
#[derive(Default)]
pub(super) struct OutdatedMembers(Mutex<BTreeMap<Uuid, bool>>);

impl OutdatedMembers {
    /// Forgets the servers that are no members.
    pub(super) fn retain(&self, members: &BTreeMap<Uuid, RaftNodeInfo>) {
        self.0.locked().retain(|id, _| members.contains_key(id));
    }

    fn of(&self, id: Uuid) -> Option<bool> {
        self.0.locked().get(&id).copied()
    }
}

pub(super) fn refusal(server: &RaftNodeInfo) -> Error {
    Error::Operator(format!("server {} is older than quorate {OLDEST_RUNNING_RELEASE}: upgrade it", server.name))
}

impl PeerConnections {
    /// See [`Raft::runs_current_version`].
    pub(super) fn runs_current_version(&self, state: &State) -> bool {
        state.is_current() || self.cluster.first_version() >= OLDEST_RUNNING_FORMAT
    }

    /// The newest cluster version that a server supports. 0 if it is too old to say.
    pub(super) async fn supported_version(&self, id: Uuid, member: &RaftNodeInfo) -> Result<u8> {
        if id == self.cluster.identity().node {
            return Ok(self.cluster.supported_version());
        }
        match self.call::<call::ClusterVersion>((id, member), &Empty, limits::HELLO_TIMEOUT).await {
            Ok(ClusterVersionResponse(version)) => Ok(version),
            Err(failed) if CallType::ClusterVersion.is_refused_as_unknown(&failed.error) => Ok(0),
            Err(failed) => Err(Error::Retry(format!("server {} does not answer: {}", member.name, failed.error))),
        }
    }

    /// Checks that a server is not outdated, before a message of Raft.
    ///
    /// # Errors
    /// It is outdated, or has yet to say and does not respond.
    pub(super) async fn require_supported(&self, id: Uuid, member: &RaftNodeInfo) -> Result<()> {
        if self.outdated.of(id) == Some(false) {
            return Ok(());
        }
        // Boxed, so that the future of every message stays small.
        let is_outdated = Box::pin(self.supported_version(id, member)).await? < OLDEST_RUNNING_FORMAT;
        self.outdated.0.locked().insert(id, is_outdated);
        if is_outdated { Err(refusal(member)) } else { Ok(()) }
    }

    /// Refuses to start while the cluster may still run on outdated servers. A server that does not respond is no
    /// obstacle.
    ///
    /// # Errors
    /// [`Error::Operator`], with the way through the previous release.
    pub(super) async fn check_start(&self, state: &State, membership: &Membership) -> Result<()> {
        if self.runs_current_version(state) {
            return Ok(());
        }
        // Look for a live server that is outdated.
        let local_id = self.cluster.identity().node;
        let others = Vec::from_iter(membership.nodes().filter(|(id, _)| **id != local_id));
        join_all(others.iter().map(|(id, member)| self.require_supported(**id, member))).await;
        let Some((_, outdated)) = others.iter().find(|(id, _)| self.outdated.of(**id) == Some(true)) else {
            return Ok(());
        };

        // The outdated server is only a leftover if the upgraded ones have raised the version, or have the majority to
        // do so.
        let supported = Vec::from_iter(others.iter().filter(|(id, _)| self.outdated.of(**id) == Some(false)));
        let versions = join_all(supported.iter().map(|(id, member)| self.state_version(**id, member))).await;
        let mut upgraded = BTreeSet::from([local_id]);
        for ((id, _), version) in supported.into_iter().zip(versions) {
            match version {
                Some(version) if version >= OLDEST_RUNNING_FORMAT => return Ok(()),
                Some(_) => _ = upgraded.insert(**id),
                None => {}
            }
        }
        let is_majority = |voters: &BTreeSet<Uuid>| voters.intersection(&upgraded).count() > voters.len() / 2;
        if membership.get_joint_config().iter().all(is_majority) && upgraded.len() > 1 {
            return Ok(());
        }
        Err(identity::refuse_start(&outdated.name, &outdated.address))
    }

    /// The cluster version in the state of a server. `None` unless it responds, and is newer than 0.5.0.
    async fn state_version(&self, id: Uuid, member: &RaftNodeInfo) -> Option<u8> {
        let response = self.call::<call::StateVersion>((id, member), &Empty, limits::HELLO_TIMEOUT).await;
        response.ok().map(|ClusterVersionResponse(version)| version)
    }
}

impl Raft {
    /// Checks the sender of a message of Raft. A server without entries knows no member that it could ask.
    pub(super) async fn check_sender(&self, id: Uuid) -> Result<()> {
        if self.runs_current_version() {
            return Ok(());
        }
        match self.local_servers().into_iter().find(|server| server.id == id) {
            Some(server) => self.inner.links.require_supported(id, &server.member).await,
            None => Ok(()),
        }
    }

    /// The names of the members that this server refuses as outdated.
    pub fn outdated_servers(&self) -> Vec<String> {
        let is_outdated = |id| self.inner.links.outdated.of(id) == Some(true);
        self.local_servers()
            .into_iter()
            .filter(|server| is_outdated(server.id))
            .map(|server| server.member.name)
            .collect()
    }
}
