//! The servers of the cluster.

use hyper::{Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::http::{Http, Reply, Request};
use crate::api::autopilot::{Configuration, State};
use crate::api::operator::{Key, Keyring, RaftConfiguration, Usage};
use crate::error::{Error, Result};

/// Identifies a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Peer {
    /// By its id.
    Id(String),
    /// By its `ip:port`.
    Address(String),
}

impl Http {
    /// The servers as the leader knows them, or with `stale` as this agent does.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn raft_configuration(&self, stale: bool) -> Result<RaftConfiguration> {
        self.get_json(if stale { "/v1/operator/raft/configuration?stale" } else { "/v1/operator/raft/configuration" })
            .await
    }

    /// Removes a server from the cluster.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the agent.
    pub async fn raft_remove_peer(&self, peer: &Peer) -> Result<()> {
        let (name, value) = match peer {
            Peer::Id(id) => ("id", id),
            Peer::Address(address) => ("address", address),
        };
        self.operate(Method::DELETE, format!("/v1/operator/raft/peer?{name}={}", escaped(value))).await
    }

    /// Makes another server the leader.
    ///
    /// # Errors
    /// As [`Http::raft_remove_peer`].
    pub async fn raft_transfer_leader(&self, to: Option<&str>) -> Result<()> {
        let query = to.map_or_else(String::new, |id| format!("?id={}", escaped(id)));
        self.operate(Method::POST, format!("/v1/operator/raft/transfer-leader{query}")).await
    }

    /// The settings of autopilot.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn autopilot(&self) -> Result<Configuration> {
        self.get_json("/v1/operator/autopilot/configuration").await
    }

    /// Replaces the settings, unless another client has changed them since they were read. Returns whether it did.
    ///
    /// # Errors
    /// As [`Http::raft_remove_peer`].
    pub async fn set_autopilot(&self, wanted: &Configuration) -> Result<bool> {
        let path = format!("/v1/operator/autopilot/configuration?cas={}", wanted.modify_index);
        let body = serde_json::to_vec(wanted).map_err(|error| Error::Bug(error.to_string()))?;
        let reply = self.send(Request { body: body.into(), ..Request::new(Method::PUT, path) }).await?;
        if reply.status == StatusCode::OK {
            Ok(reply.body.starts_with(b"true"))
        } else {
            Err(reply.error(self.address()))
        }
    }

    /// The health of the servers.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn autopilot_state(&self) -> Result<State> {
        self.get_json("/v1/operator/autopilot/state").await
    }

    /// The number of services, instances and nodes in each datacenter.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn usage(&self) -> Result<Usage> {
        self.get_json("/v1/operator/usage").await
    }

    /// The keys that encrypt the traffic between agents. With `near`, only those within the datacenter.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn keyring(&self, near: bool) -> Result<Vec<Keyring>> {
        self.get_json(if near { "/v1/operator/keyring?local-only=true" } else { "/v1/operator/keyring" }).await
    }

    /// Adds a key (POST), uses it (PUT), or removes it (DELETE).
    ///
    /// # Errors
    /// As [`Http::raft_remove_peer`].
    pub async fn change_keyring(&self, method: Method, key: &str) -> Result<()> {
        let body = serde_json::to_vec(&Key { key: key.into() }).map_err(|error| Error::Bug(error.to_string()))?;
        let request = Request { body: body.into(), ..Request::new(method, "/v1/operator/keyring".into()) };
        let reply = self.send(request).await?;
        if reply.status == StatusCode::OK { Ok(()) } else { Err(reply.error(self.address())) }
    }

    async fn operate(&self, method: Method, path: String) -> Result<()> {
        let reply: Reply = self.send(Request::new(method, path)).await?;
        if reply.status == StatusCode::OK { Ok(()) } else { Err(reply.error(self.address())) }
    }
}

fn escaped(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}
