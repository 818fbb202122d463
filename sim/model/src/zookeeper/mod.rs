//! ZooKeeper's protocol: what generated clients send, what they record, and the model of the tree.
//!
//! The generator draws a [`Request`], and the [`ZooKeeperClient`] records each of its connections as a
//! [`SessionConnection`]. `check/zookeeper.rs` checks the visits against `tree.rs` and `watches.rs`.

mod client;
mod display;
mod request;
pub mod tree;
pub mod watches;
pub mod wire;

use std::time::Duration;

use quorate_node::zookeeper::client::ReplyFrame;

pub use self::client::ZooKeeperClient;
pub use self::display::{actual, expected};
pub use self::request::{Op, Read, Request};
use crate::history::Instant;

/// `zookeeper.reap_interval`
pub const REAP_INTERVAL: Duration = Duration::from_millis(500);
/// Of sessions, and of handshakes.
pub const TIMEOUT: Duration = Duration::from_secs(4);

/// What a client logs in with.
#[derive(Debug, Clone, Default)]
pub struct Login {
    /// The secret of a token, if there is access control.
    pub token: Option<String>,
    /// Each password with its digest.
    pub users: Vec<(String, String)>,
}

/// One connection of a session.
pub struct SessionConnection {
    pub session: i64,
    /// The number of the session's connections so far. 0 for a stranger, who must not have got the session.
    pub generation: u64,
    pub login: Login,
    /// Whether the server has said that the session has expired.
    pub is_expired: bool,
    /// Before and after the handshake.
    pub began: Instant,
    pub connected: Instant,
    /// The xid of each is its position in this list.
    pub requests: Vec<(Instant, Request)>,
    /// Replies and events.
    pub frames: Vec<(Instant, ReplyFrame)>,
    /// When the server closed the connection, or left a request without a reply for too long.
    pub broken: Option<Instant>,
}

impl Login {
    /// What a client sends with `addauth`, each with the digest that it stands for. The model does not hash a token.
    pub fn secrets(&self) -> impl Iterator<Item = (String, String)> {
        let token = self.token.iter().map(|secret| format!("quorate:{secret}"));
        token.map(|secret| (secret.clone(), secret)).chain(self.users.clone())
    }
}
