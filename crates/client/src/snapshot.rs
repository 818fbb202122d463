//! Backups of the whole cluster.

use bytes::Bytes;
use hyper::{Method, StatusCode};

use super::http::{Http, Request};
use super::path::Path;
use crate::error::Result;
use crate::limits;

/// A backup as the agent sent it, not checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Saved {
    /// The content of the file.
    pub archive: Bytes,
    /// The newest index in the backup.
    pub index: u64,
}

impl Http {
    /// Makes a backup. With `stale`, the agent uses its own state, however old it is.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the agent.
    pub async fn snapshot_save(&self, stale: bool, datacenter: Option<&str>) -> Result<Saved> {
        let path = if stale { path(datacenter).with("stale", None) } else { path(datacenter) };
        let request = Request { patience: limits::SNAPSHOT_TIME, ..Request::new(Method::GET, path.into()) };
        let reply = self.send(request).await?;
        if reply.status != StatusCode::OK {
            return Err(reply.error(self.address()));
        }
        let index = reply.number("x-consul-index").unwrap_or_default();
        Ok(Saved { archive: reply.body, index })
    }

    /// Replaces the whole content of the cluster with a backup. Returns the index of that moment, or 0 if the agent is
    /// not quorate.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the agent. `Unknown` if the backup may have been restored.
    pub async fn snapshot_restore(&self, archive: Bytes, datacenter: Option<&str>) -> Result<u64> {
        let request = Request::new(Method::PUT, path(datacenter).into());
        let request = Request { body: archive, patience: limits::SNAPSHOT_TIME, ..request };
        let reply = self.send(request).await?;
        match reply.status {
            StatusCode::OK => Ok(reply.number("x-consul-index").unwrap_or_default()),
            _ => Err(reply.error(self.address())),
        }
    }
}

fn path(datacenter: Option<&str>) -> Path {
    let path = Path::new("/v1/snapshot".into());
    if datacenter.is_some() { path.with("dc", datacenter) } else { path }
}
