//! The questions that servers ask the leader about sessions, servers and nodes, and its answers.
//!
//! A question can be repeated safely, also after an election, because it does not change the replicated state.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Inner;
use super::requests::{self, Request};
use crate::codec::{self, Stored, stored};
use crate::coordinate::Coordinate;
use crate::error::{Error, Result};
use crate::raft::{Duties, Raft};

/// A question to the leader. New questions are added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Question {
    /// Which servers have answered the leader recently? [`Alive`].
    Alive,
    /// Renews a session. [`Renewed`](super::lessor::Renewed).
    Renew(Uuid),
    /// How long do these sessions live without another renewal? [`Left`].
    Leases(Vec<Uuid>),
    /// How healthy are the servers? [`Report`](super::Report).
    Health,
    /// The coordinate of a node, which the leader writes soon. [`Noted`].
    Place(String, Coordinate),
    /// Renews a lease of etcd's API, by its timer. [`Renewed`](super::lessor::Renewed).
    RenewEtcd(Uuid),
    /// How long does such a lease live without another renewal? [`Left`].
    EtcdLease(Uuid),
    /// Renews sessions of ZooKeeper's protocol, by their timers. [`Granted`].
    RenewZooKeeper(Vec<Uuid>),
}

stored!(Question, "question", version 1);

/// The servers that answer the leader, itself included.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alive(pub BTreeSet<Uuid>);

stored!(Alive, "live servers", version 1);

/// How long each session lives without another renewal, in the order of the question. `None` if it needs no renewal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Left(pub Vec<Option<Duration>>);

stored!(Left, "what is left of leases", version 1);

/// Whether each renewal is granted, in the order of the question.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Granted(pub Vec<bool>);

stored!(Granted, "granted renewals", version 1);

/// The leader has received the message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Noted;

stored!(Noted, "note of the leader", version 1);

#[async_trait]
impl Duties for Inner {
    async fn answer(&self, question: Bytes) -> Result<Bytes> {
        let unknown = |error| Error::Request(format!("this server does not know the question: {error}"));
        self.execute_unless_revoked(codec::decode(&question).map_err(unknown)?).await
    }
}

impl Inner {
    pub(super) async fn execute(&self, question: Question) -> Result<Bytes> {
        match question {
            Question::Alive => respond::<requests::LiveServers>(&Alive(self.raft.alive())),
            Question::Renew(session) => {
                respond::<requests::RenewSession>(&self.lessors.sessions.renew(&self.raft, session).await?)
            }
            Question::Leases(sessions) => respond::<requests::SessionLeases>(&Left(
                self.lessors.sessions.left(&self.raft.view().state, &sessions)?,
            )),
            Question::RenewEtcd(timer) => {
                respond::<requests::RenewEtcd>(&self.lessors.etcd.renew(&self.raft, timer).await?)
            }
            Question::EtcdLease(timer) => {
                respond::<requests::EtcdLease>(&Left(self.lessors.etcd.left(&self.raft.view().state, &[timer])?))
            }
            Question::RenewZooKeeper(timers) => respond::<requests::RenewZooKeeper>(&Granted(
                self.lessors.zookeeper.renew_all(&self.raft, &timers).await?,
            )),
            Question::Health => respond::<requests::ServerHealth>(&self.reported.get()?),
            Question::Place(node, at) => {
                at.check().map_err(Error::Request)?;
                self.places.hear(node, at);
                respond::<requests::UpdateCoordinate>(&Noted)
            }
        }
    }
}

fn respond<R: Request>(response: &R::Response) -> Result<Bytes> {
    encode(response)
}

/// Asks the leader, from any server. `A` must be the type that the question names. Inside this crate, use
/// `requests::send`, which knows that type.
///
/// # Errors
/// Those of [`Raft::ask`].
pub async fn ask<A: Stored + DeserializeOwned>(raft: &Raft, question: &Question) -> Result<A> {
    decode_response(&raft.ask(encode(question)?).await?)
}

pub(super) fn decode_response<A: Stored>(response: &[u8]) -> Result<A> {
    codec::decode(response).map_err(|error| Error::Retry(format!("the leader speaks another version: {error}")))
}

pub(super) fn encode<T: Stored>(message: &T) -> Result<Bytes> {
    codec::encode(message).map(Bytes::from).map_err(|e| Error::TooLarge(e.to_string()))
}
