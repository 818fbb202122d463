//! Joining and leaving, and events.

use bytes::Bytes;
use http::{Method, StatusCode};
use uuid::Uuid;

use super::http::{Http, Request};
use super::path::Path;
use crate::api::event::UserEvent;
use crate::error::{Error, Result};

impl Http {
    /// Makes the agent join another agent.
    ///
    /// # Errors
    /// As [`Http::leader`]. Also if no agent responds at this address.
    pub async fn join(&self, address: &str, wan: bool) -> Result<()> {
        let path = Path::named("/v1/agent/join/", address);
        self.change(if wan { path.with("wan", Some("1")) } else { path }).await
    }

    /// Makes the agent leave the cluster and stop.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn leave(&self) -> Result<()> {
        self.change(Path::new("/v1/agent/leave".into())).await
    }

    /// [`Http::force_leave`] for a server of the WAN pool, named as `NODE.DATACENTER`.
    ///
    /// # Errors
    /// The same.
    pub async fn force_leave_wan(&self, server: &str, prune: bool) -> Result<()> {
        let path = Path::named("/v1/agent/force-leave/", server).with("wan", Some("1"));
        self.change(if prune { path.with("prune", Some("1")) } else { path }).await
    }

    /// Marks a failed node as left.
    ///
    /// # Errors
    /// As [`Http::leader`]. Also if nobody knows the node.
    pub async fn force_leave(&self, node: &str, prune: bool) -> Result<()> {
        let path = Path::named("/v1/agent/force-leave/", node);
        self.change(if prune { path.with("prune", None) } else { path }).await
    }

    /// Sends an event to the agents that match the filters. Returns its id.
    ///
    /// # Errors
    /// As [`Http::leader`]. Also if the event is too large.
    pub async fn fire(&self, name: &str, filters: [(&str, &str); 3], payload: Bytes) -> Result<Uuid> {
        let path = filters.into_iter().filter(|(_, text)| !text.is_empty());
        let path = path.fold(Path::named("/v1/event/fire/", name), |path, (name, text)| path.with(name, Some(text)));
        let reply = self.send(Request { body: payload, ..Request::new(Method::PUT, path.into()) }).await?;
        if reply.status != StatusCode::OK {
            return Err(reply.error(self.address()));
        }
        let event: UserEvent = serde_json::from_slice(&reply.body)
            .map_err(|error| Error::Unknown(format!("{}: cannot read what it has sent: {error}", self.address())))?;
        Ok(event.id)
    }

    async fn change(&self, path: Path) -> Result<()> {
        let reply = self.send(Request::new(Method::PUT, path.into())).await?;
        if reply.status == StatusCode::OK { Ok(()) } else { Err(reply.error(self.address())) }
    }
}
