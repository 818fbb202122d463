//! The rollouts of a folder: the hosts that must apply a revision or a draft.

use bytes::Bytes;
use hyper::Method;

use super::{number, path};
use crate::api::rollout::Rollout;
use crate::error::Result;
use crate::http::Http;
use crate::kv::{Answer, ReadOptions};

impl Http {
    /// Reads the rollout of a published revision, by default of the newest one.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_rollout(
        &self,
        prefix: &str,
        revision: Option<u64>,
        options: &ReadOptions,
    ) -> Result<Answer<Rollout>> {
        self.read(number(path("rollout", prefix), "revision", revision), options).await
    }

    /// Reads the rollout of a draft to its canaries.
    ///
    /// # Errors
    /// As [`Http::folder_rules`]. The status is 404 if there is no such draft.
    pub async fn folder_draft_rollout(
        &self,
        prefix: &str,
        draft: &str,
        options: &ReadOptions,
    ) -> Result<Answer<Rollout>> {
        self.read(path("rollout", prefix).with("draft", Some(draft)), options).await
    }

    /// Removes a host that follows exactly this prefix from all rollouts, until it reports again.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_retire_host(&self, prefix: &str, host: &str) -> Result<()> {
        let path = path("report", prefix).with("host", Some(host)).with("retire", None);
        self.change_folder(Method::DELETE, path, Bytes::new()).await.map(drop)
    }
}
