//! The requests that servers send to the leader about sessions, servers and nodes, and its responses.
//!
//! A request can be repeated safely, also after an election, because it does not change the replicated state.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::LeaderDutiesInner;
use super::requests::{self, Request};
use crate::codec::{self, Stored, stored};
use crate::coordinate::Coordinate;
use crate::error::{Error, Result};
use crate::raft::{LeaderRequestHandler, Raft};

/// A request to the leader. New requests are added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaderRequest {
    /// Which servers have responded to the leader recently? [`LiveServersResponse`].
    Alive,
    /// Renews a session. [`RenewResponse`](super::lessor::RenewResponse).
    Renew(Uuid),
    /// How long do these sessions live without another renewal? [`LeasesResponse`].
    Leases(Vec<Uuid>),
    /// How healthy are the servers? [`ServerHealthResponse`](super::ServerHealthResponse).
    Health,
    /// The coordinate of a node, which the leader writes soon. [`Ack`].
    Coordinate(String, Coordinate),
    /// Renews a lease of etcd's API, by its timer. [`RenewResponse`](super::lessor::RenewResponse).
    RenewEtcd(Uuid),
    /// How long does such a lease live without another renewal? [`LeasesResponse`].
    EtcdLease(Uuid),
    /// Renews sessions of ZooKeeper's protocol, by their timers. [`RenewZooKeeperResponse`].
    RenewZooKeeper(Vec<Uuid>),
}

stored!(LeaderRequest, "question", version 1);

/// The servers that respond to the leader, itself included.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveServersResponse(pub BTreeSet<Uuid>);

stored!(LiveServersResponse, "live servers", version 1);

/// How long each session lives without another renewal, in the order of the request. `None` if it needs no renewal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeasesResponse(pub Vec<Option<Duration>>);

stored!(LeasesResponse, "what is left of leases", version 1);

/// Whether each renewal is granted, in the order of the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewZooKeeperResponse(pub Vec<bool>);

stored!(RenewZooKeeperResponse, "granted renewals", version 1);

/// The leader has received the message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ack;

stored!(Ack, "note of the leader", version 1);

#[async_trait]
impl LeaderRequestHandler for LeaderDutiesInner {
    async fn handle_leader_request(&self, request: Bytes) -> Result<Bytes> {
        let unknown = |error| Error::Request(format!("this server does not know the question: {error}"));
        self.execute_unless_revoked(codec::decode(&request).map_err(unknown)?).await
    }
}

impl LeaderDutiesInner {
    pub(super) async fn execute(&self, request: LeaderRequest) -> Result<Bytes> {
        match request {
            LeaderRequest::Alive => respond::<requests::LiveServers>(&LiveServersResponse(self.raft.alive())),
            LeaderRequest::Renew(session) => {
                respond::<requests::RenewSession>(&self.lessors.sessions.renew(&self.raft, session).await?)
            }
            LeaderRequest::Leases(sessions) => respond::<requests::SessionLeases>(&LeasesResponse(
                self.lessors.sessions.left(&self.raft.view().state, &sessions)?,
            )),
            LeaderRequest::RenewEtcd(timer) => {
                respond::<requests::RenewEtcd>(&self.lessors.etcd.renew(&self.raft, timer).await?)
            }
            LeaderRequest::EtcdLease(timer) => respond::<requests::EtcdLease>(&LeasesResponse(
                self.lessors.etcd.left(&self.raft.view().state, &[timer])?,
            )),
            LeaderRequest::RenewZooKeeper(timers) => respond::<requests::RenewZooKeeper>(&RenewZooKeeperResponse(
                self.lessors.zookeeper.renew_all(&self.raft, &timers).await?,
            )),
            LeaderRequest::Health => respond::<requests::ServerHealth>(&self.reported.get()?),
            LeaderRequest::Coordinate(node, at) => {
                at.check().map_err(Error::Request)?;
                self.coordinates.hear(node, at);
                respond::<requests::UpdateCoordinate>(&Ack)
            }
        }
    }
}

fn respond<R: Request>(response: &R::Response) -> Result<Bytes> {
    encode(response)
}

/// Asks the leader, from any server. `A` must be the type that the request names. Inside this crate, use
/// `requests::send`, which knows that type.
///
/// # Errors
/// Those of [`Raft::request_leader`].
pub async fn send_untyped<A: Stored + DeserializeOwned>(raft: &Raft, request: &LeaderRequest) -> Result<A> {
    decode_response(&raft.request_leader(encode(request)?).await?)
}

pub(super) fn decode_response<A: Stored>(response: &[u8]) -> Result<A> {
    codec::decode(response).map_err(|error| Error::Retry(format!("the leader speaks another version: {error}")))
}

pub(super) fn encode<T: Stored>(message: &T) -> Result<Bytes> {
    codec::encode(message).map(Bytes::from).map_err(|e| Error::TooLarge(e.to_string()))
}
