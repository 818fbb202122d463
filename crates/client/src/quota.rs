//! Quotas for prefixes, and what each prefix stores. Consul has neither.
//!
//! In ZooKeeper's key space, a prefix is the root of a subtree. The empty prefix is a whole key space.

use hyper::{Method, StatusCode};
use serde::de::DeserializeOwned;

use super::http::{Http, Request};
use super::path::Path;
use crate::api::quota::{KeySpace, PrefixQuota, StorageUsage};
use crate::error::{Error, Result};

/// Selects the prefixes of a read. The default selects all of them.
#[derive(Debug, Clone, Default)]
pub struct PrefixSelection {
    /// `None` for all key spaces.
    pub space: Option<KeySpace>,
    /// Only what lies under this prefix.
    pub prefix: Vec<u8>,
    /// Lets a server respond without a leader.
    pub stale: bool,
}

impl PrefixSelection {
    fn path(&self, route: &str) -> Path {
        let mut path = Path::new(route.into());
        if let Some(space) = self.space {
            path = path.with("space", Some(space.name()));
        }
        if !self.prefix.is_empty() {
            path = path.with_bytes("prefix", Some(&self.prefix));
        }
        if self.stale { path.with("stale", None) } else { path }
    }
}

impl Http {
    /// Sets the quota of a prefix, or replaces it. It may be below what the prefix stores, which deletes nothing.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the agent. It needs `operator:write`, and cluster version 13.
    pub async fn set_quota(&self, space: KeySpace, prefix: &[u8], bytes: u64) -> Result<()> {
        let path = quota_path(space, prefix).with("bytes", Some(&bytes.to_string()));
        self.quota_request::<bool>(Method::PUT, path).await.map(drop)
    }

    /// Deletes the quota of a prefix, if it has one.
    ///
    /// # Errors
    /// As [`Http::set_quota`].
    pub async fn delete_quota(&self, space: KeySpace, prefix: &[u8]) -> Result<()> {
        self.quota_request::<bool>(Method::DELETE, quota_path(space, prefix)).await.map(drop)
    }

    /// The quotas of the prefixes that the token may read, by key space and prefix.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the agent.
    pub async fn quotas(&self, selection: &PrefixSelection) -> Result<Vec<PrefixQuota>> {
        self.quota_request(Method::GET, selection.path("/v1/quotas")).await
    }

    /// At most `limit` of the largest prefixes that the token may read, one level below the selection.
    ///
    /// # Errors
    /// As [`Http::quotas`].
    pub async fn storage_usage(&self, selection: &PrefixSelection, limit: usize) -> Result<StorageUsage> {
        self.quota_request(Method::GET, selection.path("/v1/usage").with("limit", Some(&limit.to_string()))).await
    }

    async fn quota_request<T: DeserializeOwned>(&self, method: Method, path: Path) -> Result<T> {
        let reply = self.send(Request::new(method, path.into())).await?;
        match reply.status {
            StatusCode::OK => serde_json::from_slice(&reply.body)
                .map_err(|error| Error::Operator(format!("cannot read the response of {}: {error}", self.address()))),
            StatusCode::NOT_FOUND => Err(Error::Operator(format!(
                "{} or its server is Consul or an older release, which has no quotas for prefixes: check the address, \
                 or upgrade it",
                self.address()
            ))),
            _ => Err(reply.error(self.address())),
        }
    }
}

fn quota_path(space: KeySpace, prefix: &[u8]) -> Path {
    Path::new("/v1/quota".into()).with("space", Some(space.name())).with_bytes("prefix", Some(prefix))
}
