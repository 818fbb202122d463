//! The leader and the voting servers.

use hyper::{Method, StatusCode};
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::http::{Http, Request};
use super::kv::ReadOptions;
use super::path::Path;
use crate::error::{Error, Result};

impl Http {
    /// The address of the leader's server port. `None` if there is no leader.
    ///
    /// # Errors
    /// As [`Http::send`]. `Retry` for an invalid response.
    pub async fn leader(&self) -> Result<Option<String>> {
        let leader: String = self.get_json("/v1/status/leader").await?;
        Ok(Some(leader).filter(|leader| !leader.is_empty()))
    }

    /// The id of the cluster, which its backups also have.
    ///
    /// # Errors
    /// As [`Http::leader`]. The status is 404 at Consul, and at an agent of 0.5.0.
    pub async fn cluster_id(&self, options: &ReadOptions) -> Result<Uuid> {
        Ok(self.read(Path::new("/v1/status/cluster-id".into()), options).await?.data)
    }

    /// The addresses of the voting servers.
    ///
    /// # Errors
    /// As [`Http::leader`].
    pub async fn peers(&self) -> Result<Vec<String>> {
        self.get_json("/v1/status/peers").await
    }

    pub(super) async fn get_json<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let reply = self.send(Request::new(Method::GET, path.into())).await?;
        if reply.status != StatusCode::OK {
            return Err(reply.error(self.address()));
        }
        serde_json::from_slice(&reply.body)
            .map_err(|e| Error::Retry(format!("{} answered {path} with something else: {e}", self.address())))
    }
}
