//! The cluster version, and the settings of the cluster as a whole.

use hyper::{Method, StatusCode};

use super::http::{Http, Reply, Request};
use crate::api::cluster::{ClusterSettings, ClusterStatus, ClusterUpdate, WithAgreement};
use crate::error::{Error, Result};

const PATH: &str = "/v1/operator/cluster";

impl Http {
    /// The cluster version, and what each server supports. With `stale`, a server without a leader responds, too.
    pub async fn cluster_status(&self, stale: bool) -> Result<ClusterStatus> {
        Ok(self.cluster_agreement(stale).await?.base)
    }

    /// The same with the cluster's access control, and the settings in which its servers differ.
    pub async fn cluster_agreement(&self, stale: bool) -> Result<WithAgreement<ClusterStatus>> {
        let path = if stale { format!("{PATH}?stale") } else { PATH.into() };
        let reply = self.cluster_request(Request::new(Method::GET, path)).await?;
        let unreadable = |error| Error::Operator(format!("cannot read the answer of {}: {error}", self.address()));
        serde_json::from_slice(&reply.body).map_err(unreadable)
    }

    /// Changes the settings of the cluster as a whole.
    pub async fn configure_cluster(&self, settings: &ClusterSettings) -> Result<()> {
        self.put_cluster(settings).await
    }

    /// The same for all settings.
    pub async fn update_cluster(&self, update: &ClusterUpdate) -> Result<()> {
        self.put_cluster(update).await
    }

    async fn put_cluster(&self, settings: &impl serde::Serialize) -> Result<()> {
        let body = serde_json::to_vec(settings).map_err(|error| Error::Bug(error.to_string()))?;
        self.cluster_request(Request { body: body.into(), ..Request::new(Method::PUT, PATH.into()) }).await.map(drop)
    }

    async fn cluster_request(&self, request: Request) -> Result<Reply> {
        let reply = self.send(request).await?;
        match reply.status {
            StatusCode::OK => Ok(reply),
            StatusCode::NOT_FOUND => Err(Error::Operator(format!(
                "{} is no agent of quorate, or too old for this command: check the address, or upgrade it",
                self.address()
            ))),
            _ => Err(reply.error(self.address())),
        }
    }
}
