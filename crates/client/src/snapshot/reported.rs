//! A restore that says what it has done to the ACL tokens and the locks.

use bytes::Bytes;

use super::{Upload, path, restored};
use crate::api::restore::RestoreReport;
use crate::error::Result;
use crate::http::Http;

/// An [`Upload`] that asks for a report.
pub struct ReportedUpload(Upload);

impl ReportedUpload {
    /// As [`Http::snapshot_upload`]. With `keep_token`, the token of the client survives the restore.
    pub async fn begin(http: &Http, size: u64, datacenter: Option<&str>, keep_token: bool) -> Result<ReportedUpload> {
        let path = path(datacenter).with("report", None);
        let path = if keep_token { path.with("keep-token", None) } else { path };
        http.upload_to(path, size).await.map(ReportedUpload)
    }

    /// As [`Upload::send`].
    pub async fn send(&mut self, piece: Bytes) -> Result<()> {
        self.0.send(piece).await
    }

    /// As [`Upload::finish`]. `None` from Consul, which ignores both parameters.
    pub async fn finish(self) -> Result<Option<RestoreReport>> {
        let address = self.0.address.clone();
        let reply = self.0.into_reply().await?;
        restored(&reply, &address)?;
        Ok(serde_json::from_slice(&reply.body).ok())
    }
}
