//! The requests to the leader, each with the type of its response.
//!
//! Sender and leader both take that type from [`Request`], so they cannot disagree. A request travels as a [`Question`].

use uuid::Uuid;

use super::{Alive, Granted, Left, Noted, Question, Renewed, Report, ask};
use crate::codec::Stored;
use crate::coordinate::Coordinate;
use crate::error::Result;
use crate::raft::Raft;
use crate::state::etcd;

pub(crate) trait Request: Into<Question> {
    type Response: Stored;
}

/// Sends a request to the leader, from any server.
///
/// # Errors
/// Those of [`Raft::ask`].
pub(crate) async fn send<R: Request>(raft: &Raft, request: R) -> Result<R::Response> {
    ask(raft, &request.into()).await
}

/// Declares each request with its fields, its variant of [`Question`], and its response.
macro_rules! requests {
    ($($name:ident $(($($field:ident: $type:ty),+))? as $variant:ident => $response:ty;)+) => {
        $(pub(crate) struct $name $(($(pub $type),+))?;

        impl From<$name> for Question {
            fn from($name $(($($field),+))?: $name) -> Question {
                Question::$variant $(($($field),+))?
            }
        }

        impl Request for $name {
            type Response = $response;
        })+
    };
}

requests! {
    LiveServers as Alive => Alive;
    RenewSession(session: Uuid) as Renew => Renewed;
    SessionLeases(sessions: Vec<Uuid>) as Leases => Left;
    ServerHealth as Health => Report;
    UpdateCoordinate(node: String, coordinate: Coordinate) as Place => Noted;
    RenewEtcd(timer: Uuid) as RenewEtcd => Renewed<etcd::Lease>;
    EtcdLease(timer: Uuid) as EtcdLease => Left;
    RenewZooKeeper(timers: Vec<Uuid>) as RenewZooKeeper => Granted;
}
