//! Chooses the server with whose data a recovered cluster continues.
//!
//! Every listed server asks all others for the end of their logs. Nothing changes before all have responded with the
//! same list, so all choose the same one. The others keep their data, and keep responding, until they see it run.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::join_all;
use quorate_base::probe;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::super::message;
use super::{PeersFile, SurvivingServerData};
use crate::codec::stored;
use crate::error::{Error, Result};
use crate::limits;
use crate::rpc::{
    self, CallType, ConnectionRefusal, RpcClientPool, RpcError, StreamReceiver, StreamSender, supersedes,
};
use crate::storage::wal::LogPosition;
use crate::world::World;

/// A recovery probes the lost servers twice, with this pause. A server that has just recovered the cluster itself does
/// not listen until its normal start.
const RECOVERY_RECHECK: Duration = Duration::from_secs(2);

/// A server that waits for a recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct Candidate {
    id: Uuid,
    cluster: Uuid,
    /// The term and the index of its last entry.
    last: (u64, u64),
    /// See [`PeersFile::roles`].
    roles: BTreeMap<Uuid, bool>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum RecoveryResponse {
    /// The server takes part in raft, or looks for its first cluster.
    Running {
        cluster: Option<Uuid>,
    },
    Waiting(Candidate),
}

stored!(RecoveryResponse, "recovery response", version 1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecoveryElectionOutcome {
    /// The cluster continues with the data of this server.
    Chosen,
    /// Another server has created this cluster.
    Join(Uuid),
}

impl Candidate {
    fn is_newer_than(&self, other: &Candidate) -> bool {
        match self.cluster == other.cluster {
            true => (self.last, self.id) > (other.last, other.id),
            false => supersedes(self.cluster, other.cluster),
        }
    }

    /// The outcome according to the responses of all other listed servers, by address. Otherwise the reason to wait.
    fn decide(
        &self,
        responses: &[(&str, Result<RecoveryResponse, String>)],
    ) -> Result<RecoveryElectionOutcome, String> {
        let (mut obstacle, mut chosen) = (None, self.roles.get(&self.id) == Some(&true));
        for (address, response) in responses {
            let reason = match response {
                Ok(RecoveryResponse::Running { cluster: Some(cluster) }) if supersedes(*cluster, self.cluster) => {
                    probe!("a survivor finds that another has recovered the cluster");
                    return Ok(RecoveryElectionOutcome::Join(*cluster));
                }
                Ok(RecoveryResponse::Running { cluster: None }) => continue,
                Ok(RecoveryResponse::Running { .. }) => "runs without peers.json: restart it with the same file".into(),
                Ok(RecoveryResponse::Waiting(other)) if other.roles != self.roles => {
                    "has another list: restart all servers with the same peers.json".into()
                }
                Ok(RecoveryResponse::Waiting(other)) if self.is_newer_than(other) => continue,
                Ok(RecoveryResponse::Waiting(other)) if other.is_newer_than(self) => {
                    chosen &= self.roles.get(&other.id) != Some(&true);
                    continue;
                }
                Ok(RecoveryResponse::Waiting(_)) => "has the data of another cluster: take it off the list".into(),
                Err(error) => format!("does not take part ({error}): start it with this list, or take it off the list"),
            };
            obstacle.get_or_insert(format!("the server at {address} {reason}"));
        }
        match obstacle {
            Some(obstacle) => Err(obstacle),
            None if chosen => Ok(RecoveryElectionOutcome::Chosen),
            None => Err("another server is chosen, and has not started yet".into()),
        }
    }
}

#[async_trait]
impl rpc::RpcService for Candidate {
    async fn call(&self, peer: rpc::RpcPeer, kind: u8, _: Bytes) -> Result<Bytes> {
        match CallType::from_number(kind) {
            Some(CallType::Recovery) if peer.server => message::encode(&RecoveryResponse::Waiting(self.clone())),
            _ => Err(Error::Retry("No cluster leader: this server waits for a recovery".into())),
        }
    }

    async fn stream(&self, _: rpc::RpcPeer, _: u8, _: StreamReceiver, _: StreamSender) {}
}

/// This server's part in a recovery.
pub struct RecoveryElection<'a> {
    world: &'a World,
    identity: &'a rpc::RpcIdentity,
    pool: RpcClientPool,
    peers: &'a PeersFile,
    local: Candidate,
}

impl<'a> RecoveryElection<'a> {
    /// `identity` must have no cluster id, because the peers can be in the old cluster or in the new one.
    pub fn new(
        world: &'a World,
        identity: &'a rpc::RpcIdentity,
        peers: &'a PeersFile,
        cluster: Uuid,
        last: LogPosition,
    ) -> Self {
        let local = Candidate { id: identity.node, cluster, last: (last.term, last.index), roles: peers.roles() };
        RecoveryElection { world, identity, pool: RpcClientPool::new(world, identity), peers, local }
    }

    /// Responds to the other servers at this address. Keep the result until the recovery is stored: of two servers that
    /// each think that they are alone, at least one then sees the other.
    ///
    /// # Errors
    /// [`Error::Operator`] if the port is in use.
    pub async fn listen(&self, address: SocketAddr) -> Result<rpc::RpcServer> {
        rpc::serve(self.world, address, self.identity, Arc::new(self.local.clone())).await
    }

    /// Asks the listed servers until the outcome is known.
    ///
    /// # Errors
    /// [`Error::Operator`] after `limits::RECOVERY_TIMEOUT`.
    pub async fn outcome(&self) -> Result<RecoveryElectionOutcome> {
        let deadline = self.world.clock.now() + limits::RECOVERY_TIMEOUT;
        let others: Vec<_> = self.peers.iter().filter(|peer| peer.id != self.local.id).collect();
        let mut logged = String::new();
        loop {
            let responses = join_all(others.iter().map(|peer| self.request(peer.id, &peer.address))).await;
            let responses: Vec<_> = others.iter().map(|peer| &*peer.address).zip(responses).collect();
            let reason = match self.local.decide(&responses) {
                Ok(outcome) => return Ok(outcome),
                Err(reason) => reason,
            };
            if self.world.clock.now() >= deadline {
                return Err(Error::Operator(format!("nothing was recovered, because {reason}")));
            }
            if reason != logged {
                probe!("a recovery waits for another survivor");
                tracing::warn!("the recovery waits, because {reason}");
                logged = reason;
            }
            self.world.sleep(limits::HELLO_INTERVAL).await;
        }
    }

    /// Refuses a recovery while a server responds that the list calls lost. It could be part of a working majority.
    pub async fn check_lost(&self, survivor: &SurvivingServerData) -> Result<()> {
        self.check_lost_servers(survivor).await?;
        self.world.sleep(RECOVERY_RECHECK).await;
        self.check_lost_servers(survivor).await
    }

    async fn check_lost_servers(&self, survivor: &SurvivingServerData) -> Result<()> {
        let lost: Vec<_> = survivor.members().filter(|(id, _)| !self.local.roles.contains_key(id)).collect();
        let responses = join_all(lost.iter().map(|(id, member)| self.request(*id, &member.address))).await;
        for ((_, member), response) in lost.into_iter().zip(responses) {
            let cure = match response {
                Err(_) | Ok(RecoveryResponse::Running { cluster: None }) => continue,
                Ok(RecoveryResponse::Running { cluster: Some(cluster) }) if supersedes(cluster, self.local.cluster) => {
                    "It has recovered the cluster already: empty this data directory, and this server joins it"
                }
                Ok(_) => "Stop it or add it to the list. If the cluster works, remove raft/peers.json",
            };
            return Err(Error::Operator(format!(
                "nothing was recovered: server {} is not in peers.json, but runs at {}. {cure}",
                member.name, member.address
            )));
        }
        Ok(())
    }

    async fn request(&self, id: Uuid, address: &str) -> Result<RecoveryResponse, String> {
        let mut failure = "its name has no address".to_string();
        for address in self.world.addresses(address, 0).await.map_err(|error| error.to_string())? {
            match self
                .pool
                .get(address, Some(id))
                .call(CallType::Recovery.number(), Bytes::new(), limits::HELLO_TIMEOUT)
                .await
            {
                Ok(body) => return message::decode(&body).map_err(|error| error.to_string()),
                // It is starting, or too old to know this call.
                Err(RpcError::Remote(_)) => return Ok(RecoveryResponse::Running { cluster: Some(self.local.cluster) }),
                Err(RpcError::Refused { reason: ConnectionRefusal::WrongCluster { server, .. }, .. }) => {
                    return Ok(RecoveryResponse::Running { cluster: Some(server) });
                }
                Err(error) => failure = error.to_string(),
            }
        }
        Err(failure)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const OLD: Uuid = Uuid::from_u128(100);

    fn candidate(id: u128, last: (u64, u64)) -> Candidate {
        let roles = (0..3).map(|id| (Uuid::from_u128(id), true)).collect();
        Candidate { id: Uuid::from_u128(id), cluster: OLD, last, roles }
    }

    #[test]
    fn nothing_is_decided_while_a_listed_server_is_missing_or_disagrees() {
        let (local, older) = (candidate(0, (5, 5)), candidate(1, (1, 9)));
        let running = |cluster| Ok(RecoveryResponse::Running { cluster });
        let waiting = |other| Ok(RecoveryResponse::Waiting(other));
        let new = Uuid::from_u128(101);
        for (obstacle, reason) in [
            (Err("refused".to_string()), "does not take part"),
            (running(Some(OLD)), "runs without"),
            (waiting(Candidate { roles: BTreeMap::new(), ..older.clone() }), "another list"),
            (waiting(Candidate { cluster: Uuid::max(), ..older.clone() }), "another cluster"),
        ] {
            assert!(local.decide(&[("a", obstacle.clone())]).unwrap_err().contains(reason), "{reason}");
            assert_eq!(
                local.decide(&[("a", obstacle), ("b", running(Some(new)))]),
                Ok(RecoveryElectionOutcome::Join(new))
            );
        }
        assert_eq!(local.decide(&[("a", waiting(older)), ("b", running(None))]), Ok(RecoveryElectionOutcome::Chosen));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(7), ..ProptestConfig::default() })]

        #[test]
        fn only_the_voter_with_the_newest_log_is_chosen(
            servers in prop::collection::vec((0..2u128, (0..3u64, 0..3u64), any::<bool>()), 1..6)
        ) {
            let ids = (0..).map(Uuid::from_u128);
            let roles: BTreeMap<_, _> = ids.clone().zip(servers.iter().map(|server| server.2)).collect();
            let all: Vec<_> = ids.zip(servers).map(|(id, (generation, last, _))| {
                Candidate { id, cluster: Uuid::from_u128(100 + generation), last, roles: roles.clone() }
            }).collect();
            let newest = all.iter().filter(|one| roles[&one.id]).max_by_key(|one| (one.cluster, one.last, one.id));
            for own in &all {
                let others = all.iter().filter(|other| other.id != own.id);
                let responses: Vec<_> = others.map(|other| ("", Ok(RecoveryResponse::Waiting(other.clone())))).collect();
                prop_assert_eq!(own.decide(&responses).is_ok(), Some(own) == newest);
            }
        }
    }
}
