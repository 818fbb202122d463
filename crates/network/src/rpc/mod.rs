//! Calls and streams between nodes over one TCP port.
//!
//! A client connects and says who it is, whom it expects and which *lane* it wants. The server agrees, or refuses with
//! a reason ([`ConnectionRefusal`]). A lane for calls carries many calls at once, which are served in any order. A lane
//! for a stream carries bodies in both directions, each in order and with backpressure. The `kind` of a call or stream
//! tells the layer above what the bodies mean: `table.rs` lists the kinds, and `call.rs` binds one to its messages.
//!
//! ```text
//! client                                   server            a frame, little-endian
//!   | hello: versions, cluster, node, lane   |               0   length of the body  u32
//!   |--------------------------------------->|               4   what it is          u8
//!   |        reply: version, or the refusal  |               5   kind                u8
//!   |<---------------------------------------|               6   stream id           u32
//!   | request 1, request 2, cancel 1, ping   |               10  CRC-32C of the body u32
//!   |--------------------------------------->|               14  CRC-32C of 0..14    u32
//!   |                   response 2, ping     |               18  body
//!   |<---------------------------------------|
//! ```
//!
//! The head has its own checksum, because its length is used before the body has arrived. TCP's checksum is too weak
//! for a log that must be the same everywhere. A connection with a wrong checksum ends.
//!
//! **Nothing waits forever.** Connecting, the handshake and each call have a deadline. Both sides send a ping when they
//! have nothing else to send, so a silent peer counts as lost. So does a peer that stops reading. Queues have bounds in
//! frames and bytes, and a sender that is too fast waits.
//!
//! **Without a response, the outcome of a call is unknown** (R3). [`RpcError::nothing_was_done`] says whether the call
//! can be repeated elsewhere. If a call is cancelled or lost, its handler is aborted. So a handler must tolerate being
//! dropped at any await.
//!
//! **Strangers** learn nothing and cannot connect if the nodes share a key: see `authenticator`. In a cluster of
//! `-init`, each peer must be an enrolled host: see `enrollment`.
//!
//! **Cluster ids.** A node that has not joined a cluster does not know its id, and talks to any node. When it learns
//! the id, its client connections do the handshake again, and its server ends connections from other clusters.
//! Whether other clusters are refused is a setting: [`PeerAdmission`].
//!
//! This module never repeats a call, never acts on or logs a body, and never resolves a name.
//!
//! Start with [`RpcClient::call`] and [`serve`]; then `frame`, `handshake`, `connection`.

mod admission;
pub mod authenticator;
pub mod call;
pub mod client;
mod connection;
mod dial;
pub mod enrollment;
mod error;
mod frame;
mod handshake;
pub mod lineage;
pub mod pool;
mod queue;
pub mod server;
mod share;
mod stream;
pub mod table;
mod tasks;
#[cfg(test)]
mod tests;
mod watchdog;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use uuid::Uuid;

use crate::sync::MutexExt;

pub use admission::PeerAdmission;
pub use authenticator::{OperatorTls, PeerAuthenticator, PeerSecurityRules};
pub use call::{CallError, TypedCall};
pub use client::RpcClient;
pub use enrollment::exchange::enroll;
pub use error::{ConnectionRefusal, RpcError};
pub use lineage::supersedes;
pub use lineage::{are_relatives, is_fork_of, successor};
pub use pool::RpcClientPool;
pub use server::{RpcServer, RpcService, serve};
pub use stream::{StreamReceiver, StreamSender};
pub use table::unknown_call;
pub use table::{CallType, RetrySafety, StreamType};
pub use watchdog::ReusableTimeout;

/// What a node tells its peers about itself. Clones share the cluster id and the authenticator.
#[derive(Debug, Clone)]
pub struct RpcIdentity {
    /// The node's id, which is stored with its data.
    pub node: Uuid,
    /// The cluster's id. It is set once, when the node bootstraps or joins a cluster. A client agent can follow another
    /// cluster later, so read [`RpcIdentity::cluster()`].
    pub cluster: Arc<OnceLock<Uuid>>,
    /// Decides who may connect.
    pub authenticator: PeerAuthenticator,
}

impl RpcIdentity {
    /// A node without a cluster and without encryption.
    pub fn new(node: Uuid) -> Self {
        RpcIdentity { node, cluster: Arc::default(), authenticator: PeerAuthenticator::default() }
    }

    /// The cluster's id, if the node has one. The nil id means none, also in messages.
    pub fn cluster(&self) -> Option<Uuid> {
        // A cluster that the node has followed overrides its first one.
        hold(&self.authenticator.1).cluster.or(self.cluster.get().copied()).filter(|id| !id.is_nil())
    }

    /// The same node in a pool that admits these peers.
    pub fn with_admission(mut self, admission: PeerAdmission) -> RpcIdentity {
        self.authenticator.2 = admission;
        self
    }

    /// The peers that this node's pool admits.
    pub fn admission(&self) -> PeerAdmission {
        self.authenticator.2
    }

    /// Changes the cluster of a client agent whose servers were replaced, for all identities with this authenticator.
    pub fn follow(&self, cluster: Uuid) {
        let mut followed = hold(&self.authenticator.1);
        (followed.cluster, followed.changes) = (Some(cluster), followed.changes + 1);
    }

    /// The same node with a fixed cluster id.
    pub(crate) fn in_cluster(&self, cluster: Option<Uuid>) -> RpcIdentity {
        let mut authenticator = self.authenticator.clone();
        // Detach the clone from the followed cluster, which would override the fixed id.
        authenticator.1 = Arc::default();
        RpcIdentity { node: self.node, cluster: Arc::new(cluster.unwrap_or_default().into()), authenticator }
    }
}

/// The node at the other end of a connection, as its handshake describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RpcPeer {
    pub node: Uuid,
    /// The cluster to which it belonged when it connected.
    pub cluster: Option<Uuid>,
    /// The address of the connection, not of its listener.
    pub address: SocketAddr,
    /// Whether its certificate, or its row among the enrolled hosts, allows it to be a server.
    pub server: bool,
}

/// Locks a mutex and ignores poisoning, because no panic can leave its value half changed.
fn hold<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.locked()
}
