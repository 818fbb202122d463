//! Drafts in a folder that several people change.

use bytes::Bytes;
use hyper::Method;

use super::{Http, Path, Request, json, number, path};
use crate::api::folder::{ExtendedWritten, Preview, Push};
use crate::error::Result;
use crate::limits;

impl Http {
    /// Reads what publishing a draft would do now.
    ///
    /// # Errors
    /// As [`Http::folder_rules`]. The status is 404 if there is no such draft.
    pub async fn folder_preview(&self, prefix: &str, draft: &str) -> Result<Preview> {
        let path = path("draft", prefix).with("name", Some(draft));
        let request = Request { patience: limits::FOLDER_TIMEOUT, ..Request::new(Method::GET, path.into()) };
        self.outcome(&self.accepted(request).await?)
    }

    /// Publishes a draft, if that writes exactly the values of its preview. With `force`, a failed canary does not stop
    /// it. Returns the new revision of the folder.
    ///
    /// # Errors
    /// As [`Http::folder_push`].
    pub async fn folder_publish_merged(
        &self,
        prefix: &str,
        draft: &str,
        approved: &Preview,
        force: bool,
    ) -> Result<u64> {
        Ok(self.folder_extended_publish(prefix, draft, approved, force, false).await?.revision)
    }

    /// [`Http::folder_publish_merged`], which also returns the keys that were skipped because of their locks. With
    /// `partial`, it skips a locked file too, instead of failing.
    ///
    /// # Errors
    /// The same.
    pub async fn folder_extended_publish(
        &self,
        prefix: &str,
        draft: &str,
        approved: &Preview,
        force: bool,
        partial: bool,
    ) -> Result<ExtendedWritten> {
        let path = path("draft", prefix).with("name", Some(draft)).with("merge", Some(&approved.merge));
        let path =
            number(flag(flag(path, "force", force), "partial", partial), "revision", Some(approved.draft_revision));
        self.outcome(&self.change_folder(Method::PUT, path, Bytes::new()).await?)
    }

    /// [`Http::folder_push`], which with `cas` replaces only the draft of that revision. 0 stands for no draft.
    ///
    /// # Errors
    /// The same.
    pub async fn folder_push_cas(&self, prefix: &str, push: &Push, cas: Option<u64>) -> Result<u64> {
        Ok(self.folder_extended_push(prefix, push, cas, false).await?.revision)
    }

    /// [`Http::folder_push_cas`], which also returns the keys that were skipped because of their locks. With `partial`,
    /// it skips a locked file too, instead of failing.
    ///
    /// # Errors
    /// The same.
    pub async fn folder_extended_push(
        &self,
        prefix: &str,
        push: &Push,
        cas: Option<u64>,
        partial: bool,
    ) -> Result<ExtendedWritten> {
        let path = flag(number(path("content", prefix), "cas", cas), "partial", partial);
        self.outcome(&self.change_folder(Method::PUT, path, json(push)?).await?)
    }
}

fn flag(path: Path, name: &str, is_set: bool) -> Path {
    if is_set { path.with(name, None) } else { path }
}
