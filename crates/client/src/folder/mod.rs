//! Folders of configuration: rules, versions, changes of many keys as one revision, drafts, and the reports of hosts.
//! Only quorate has these routes.
//!
//! A program that applies a folder needs a [`Follower`] and [`Http::folder_report`].

mod drafts;
mod follower;
#[doc(hidden)]
pub mod reporter;
mod rollout;
mod rules;

use bytes::Bytes;
use hyper::{Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::http::{Http, Reply, Request};
use super::kv::{Answer, ReadOptions, key_after};
use super::path::Path;
use crate::api::folder::{
    Content, Draft, Erased, ExtendedContent, Host, LogEntry, Push, Removals, Report, Rule, Status, Written,
};
use crate::error::{Error, Result};
use crate::limits;

pub use follower::Follower;

/// Which state of a folder to read. The default is all of the newest one.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    /// As it was at this revision.
    pub at: Option<u64>,
    /// Only what has changed after this revision, if the server knows it.
    pub since: Option<u64>,
    /// With this draft laid over it.
    pub draft: Option<String>,
    /// With the draft that has this host as a canary.
    pub host: Option<Host>,
}

impl Selection {
    fn path(&self, prefix: &str) -> Path {
        let mut path = number(number(path("content", prefix), "at", self.at), "since", self.since);
        if let Some(draft) = &self.draft {
            path = path.with("draft", Some(draft));
        }
        if let Some(host) = &self.host {
            path = path.with("host", Some(&host.host));
            for (name, value) in &host.meta {
                path = path.with("host-meta", Some(&format!("{name}:{value}")));
            }
        }
        path
    }
}

impl Http {
    /// Lists the rules of all folders.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the server.
    pub async fn folder_rules(&self, options: &ReadOptions) -> Result<Answer<Vec<Rule>>> {
        self.read(Path::new("/v1/folder/rules".into()), options).await
    }

    /// Creates or replaces the rule of a prefix.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_set_rule(&self, rule: &Rule) -> Result<()> {
        self.change_folder(Method::PUT, path("rule", &rule.prefix), json(rule)?).await.map(drop)
    }

    /// Deletes the rule of a prefix.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_delete_rule(&self, prefix: &str) -> Result<()> {
        self.change_folder(Method::DELETE, path("rule", prefix), Bytes::new()).await.map(drop)
    }

    /// Reads the keys of a folder, all at one revision. The keys of locks are not among them.
    ///
    /// # Errors
    /// As [`Http::folder_rules`]. The status is 410 if the revision is no longer known.
    pub async fn folder_content(
        &self,
        prefix: &str,
        selection: &Selection,
        options: &ReadOptions,
    ) -> Result<Answer<Content>> {
        self.read(selection.path(prefix), options).await
    }

    /// [`Http::folder_content`] with the names of the keys of locks.
    ///
    /// # Errors
    /// The same.
    pub async fn folder_extended_content(
        &self,
        prefix: &str,
        selection: &Selection,
        options: &ReadOptions,
    ) -> Result<Answer<ExtendedContent>> {
        self.read(selection.path(prefix), options).await
    }

    /// Writes and deletes keys as one revision, or stores that as a draft. Returns the revision. The servers skip the keys
    /// of locks, and [`Http::folder_extended_push`] returns their names.
    ///
    /// # Errors
    /// As [`Http::folder_rules`]. The status is 409 if the folder has changed since the base or a lock uses one of the
    /// files, and 400 if a value breaks its rule.
    pub async fn folder_push(&self, prefix: &str, push: &Push) -> Result<u64> {
        self.folder_push_cas(prefix, push, None).await
    }

    /// Lists who has changed a folder, newest first. `before` is the last revision of the previous page.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_log(
        &self,
        prefix: &str,
        limit: u64,
        before: Option<u64>,
        options: &ReadOptions,
    ) -> Result<Answer<Vec<LogEntry>>> {
        self.read(number(number(path("log", prefix), "limit", Some(limit)), "before", before), options).await
    }

    /// Lists the drafts of the folders with a prefix.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_drafts(&self, prefix: &str, options: &ReadOptions) -> Result<Answer<Vec<Draft>>> {
        self.read(path("drafts", prefix), options).await
    }

    /// Publishes a draft, if it still has the revision that was reviewed. Returns the new revision of the folder.
    ///
    /// # Errors
    /// As [`Http::folder_push`].
    pub async fn folder_publish(&self, prefix: &str, draft: &str, reviewed: u64) -> Result<u64> {
        let path = number(path("draft", prefix).with("name", Some(draft)), "revision", Some(reviewed));
        let reply = self.change_folder(Method::PUT, path, Bytes::new()).await?;
        Ok(self.outcome::<Written>(&reply)?.revision)
    }

    /// Deletes a draft. Its canaries return to the published keys.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_discard(&self, prefix: &str, draft: &str) -> Result<()> {
        let path = path("draft", prefix).with("name", Some(draft));
        self.change_folder(Method::DELETE, path, Bytes::new()).await.map(drop)
    }

    /// Erases the old values of a key that contain `leaked`, or all of them if it is empty. With `recurse`, the key is
    /// a prefix. Drafts with such a value are discarded.
    ///
    /// # Errors
    /// As [`Http::folder_rules`]. Also if a current value contains these bytes.
    pub async fn folder_erase(&self, key: &str, recurse: bool, leaked: Bytes) -> Result<Erased> {
        let path = if recurse { path("erase", key).with("recurse", None) } else { path("erase", key) };
        let path = if leaked.is_empty() { path.with("all", None) } else { path };
        let reply = self.change_folder(Method::PUT, path, leaked).await?;
        self.outcome(&reply)
    }

    /// Lists the keys of a folder that will expire, and the erasures that count for its keys.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_removals(&self, prefix: &str, options: &ReadOptions) -> Result<Answer<Removals>> {
        self.read(path("removals", prefix), options).await
    }

    /// Says which revision a host has. Repeat it every minute, or the cluster forgets the host.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_report(&self, prefix: &str, report: &Report) -> Result<()> {
        let request = Request { body: json(report)?, ..Request::new(Method::PUT, path("report", prefix).into()) };
        self.accepted(request).await.map(drop)
    }

    /// Deletes the report of a host.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_forget(&self, prefix: &str, host: &str) -> Result<()> {
        let path = path("report", prefix).with("host", Some(host));
        self.accepted(Request::new(Method::DELETE, path.into())).await.map(drop)
    }

    /// Reads the reports of all hosts of a folder.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_status(&self, prefix: &str, options: &ReadOptions) -> Result<Answer<Status>> {
        self.read(path("status", prefix), options).await
    }

    async fn change_folder(&self, method: Method, path: Path, body: Bytes) -> Result<Reply> {
        self.accepted(Request { body, patience: limits::FOLDER_TIMEOUT, ..Request::new(method, path.into()) }).await
    }

    async fn accepted(&self, request: Request) -> Result<Reply> {
        let reply = self.send(request).await?;
        if reply.status == StatusCode::OK { Ok(reply) } else { Err(reply.error(self.address())) }
    }

    fn outcome<T: DeserializeOwned>(&self, reply: &Reply) -> Result<T> {
        serde_json::from_slice(&reply.body)
            .map_err(|e| Error::Unknown(format!("{} sent an unexpected answer to a write: {e}", self.address())))
    }
}

fn path(route: &str, prefix: &str) -> Path {
    Path::new(key_after(&format!("/v1/folder/{route}/"), prefix))
}

fn number(path: Path, name: &str, value: Option<u64>) -> Path {
    match value {
        Some(value) => path.with(name, Some(&value.to_string())),
        None => path,
    }
}

fn json(body: &impl Serialize) -> Result<Bytes> {
    serde_json::to_vec(body).map(Bytes::from).map_err(|e| Error::Bug(format!("a request is not JSON: {e}")))
}
