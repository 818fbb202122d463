//! A restore that says what it has done to the ACL tokens and the locks.

use bytes::Bytes;

use super::{Upload, path, restored};
use crate::api::restore::RestoreReport;
use crate::error::Result;
use crate::http::Http;

/// An [`Upload`] that requests a report.
pub struct ReportedUpload(Upload);

impl ReportedUpload {
    /// As [`Http::snapshot_upload`], with these flags of the route, such as `keep-token`.
    pub async fn begin(http: &Http, size: u64, datacenter: Option<&str>, flags: &[&str]) -> Result<ReportedUpload> {
        let path = flags.iter().fold(path(datacenter).with("report", None), |path, flag| path.with(flag, None));
        http.upload_to(path, size).await.map(ReportedUpload)
    }

    /// As [`Upload::send`].
    pub async fn send(&mut self, piece: Bytes) -> Result<()> {
        self.0.send(piece).await
    }

    /// As [`Upload::finish`]. `None` from Consul, which ignores these parameters.
    pub async fn finish(self) -> Result<Option<RestoreReport>> {
        let address = self.0.address.clone();
        let reply = self.0.into_reply().await?;
        restored(&reply, &address)?;
        Ok(serde_json::from_slice(&reply.body).ok())
    }
}
