//! The requests to the leader, each with the type of its response.
//!
//! Sender and leader both take that type from [`Request`], so they cannot disagree. A request travels as a
//! [`LeaderRequest`].

use uuid::Uuid;

use super::{
    Ack, LeaderRequest, LeasesResponse, LiveServersResponse, RenewResponse, RenewZooKeeperResponse,
    ServerHealthResponse, send_untyped,
};
use crate::codec::Stored;
use crate::coordinate::Coordinate;
use crate::error::Result;
use crate::raft::Raft;
use crate::state::etcd;

pub trait Request: Into<LeaderRequest> {
    type Response: Stored;
}

/// Sends a request to the leader, from any server.
///
/// # Errors
/// Those of [`Raft::request_leader`].
pub async fn send<R: Request>(raft: &Raft, request: R) -> Result<R::Response> {
    send_untyped(raft, &request.into()).await
}

/// Declares each request with its fields, its variant of [`LeaderRequest`], and its response.
macro_rules! requests {
    ($($name:ident $(($($field:ident: $type:ty),+))? as $variant:ident => $response:ty;)+) => {
        $(pub struct $name $(($(pub $type),+))?;

        impl From<$name> for LeaderRequest {
            fn from($name $(($($field),+))?: $name) -> LeaderRequest {
                LeaderRequest::$variant $(($($field),+))?
            }
        }

        impl Request for $name {
            type Response = $response;
        })+
    };
}

requests! {
    LiveServers as Alive => LiveServersResponse;
    RenewSession(session: Uuid) as Renew => RenewResponse;
    SessionLeases(sessions: Vec<Uuid>) as Leases => LeasesResponse;
    ServerHealth as Health => ServerHealthResponse;
    UpdateCoordinate(node: String, coordinate: Coordinate) as Coordinate => Ack;
    RenewEtcd(timer: Uuid) as RenewEtcd => RenewResponse<etcd::EtcdLease>;
    EtcdLease(timer: Uuid) as EtcdLease => LeasesResponse;
    RenewZooKeeper(timers: Vec<Uuid>) as RenewZooKeeper => RenewZooKeeperResponse;
}
