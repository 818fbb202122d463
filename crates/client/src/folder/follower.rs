//! Keeps a copy of a folder in memory. After the first response, only changed keys travel.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hyper::header::HeaderValue;

use super::Selection;
use crate::api::folder::{Content, Entry, Host, Report};
use crate::error::{Error, Result};
use crate::hidden::HiddenResults;
use crate::http::Http;
use crate::kv::{Consistency, ReadOptions};
use crate::limits;

/// A folder as one host must apply it: the published keys, or a draft that has this host as a canary. The keys of
/// locks are no part of it.
pub struct Follower {
    http: Http,
    prefix: String,
    host: Host,
    consistency: Consistency,
    keys: BTreeMap<String, Entry>,
    revision: u64,
    /// The name and the revision.
    draft: Option<(String, u64)>,
    /// 0 if the next request must not wait.
    index: u64,
    /// Whether `keys` are the published ones at `revision`, so that changes since then are enough.
    incremental: bool,
    failures: u32,
    /// The token with which `keys` were read.
    token: Option<HeaderValue>,
    /// `None` if a part of the folder is enough.
    hidden: Option<Arc<HiddenResults>>,
}

impl Follower {
    /// It has no keys until [`Follower::next`] has succeeded.
    pub fn new(http: &Http, prefix: &str, host: Host, consistency: Consistency) -> Follower {
        let hidden = Arc::<HiddenResults>::default();
        Follower {
            http: http.another().noting_hidden(hidden.clone()),
            hidden: Some(hidden),
            prefix: prefix.into(),
            host,
            consistency,
            keys: BTreeMap::new(),
            revision: 0,
            draft: None,
            index: 0,
            incremental: false,
            failures: 0,
            token: http.token(),
        }
    }

    /// With `true`, it follows the keys that the token may read. Otherwise a hidden key is an error.
    #[must_use]
    pub fn partial(self, is_enough: bool) -> Follower {
        Follower { hidden: self.hidden.filter(|_| !is_enough), ..self }
    }

    /// Waits for a change, but at most about `wait`. Returns whether there was one. The first call does not wait.
    ///
    /// # Errors
    /// As [`Http::folder_content`], and if the token may not read every key. The copy stays as it was. Pause before the next call.
    pub async fn next(&mut self, wait: Duration) -> Result<bool> {
        let outcome = self.read(wait).await;
        self.failures = if outcome.is_ok() { 0 } else { self.failures.saturating_add(1) };
        if outcome.is_err() {
            self.index = 0;
            self.incremental &= self.failures < limits::FOLLOW_FAILURES;
        }
        outcome
    }

    /// By their whole names.
    pub fn keys(&self) -> &BTreeMap<String, Entry> {
        &self.keys
    }

    /// The newest change of the published keys.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The report that this host has applied the keys. If it has failed, set the error.
    pub fn report(&self) -> Report {
        let (draft, revision) = self.draft.clone().unwrap_or((String::new(), self.revision));
        Report { host: self.host.host.clone(), revision, draft, ..Report::default() }
    }

    async fn read(&mut self, wait: Duration) -> Result<bool> {
        let since = self.incremental.then_some(self.revision);
        let mut selection = Selection { since, host: Some(self.host.clone()), ..Selection::default() };
        // A wait of 0 is the server's default.
        let wait = Some(wait.max(Duration::from_millis(1)));
        let options = ReadOptions { consistency: self.consistency, index: self.index, wait, datacenter: None };
        let mut response = self.http.folder_content(&self.prefix, &selection, &options).await?;
        // An older revision is from a server that lags, or from a new cluster. Only the leader can tell. And another
        // token can see other keys.
        let token = self.http.token();
        if response.data.revision < self.revision || token != self.token {
            selection.since = None;
            let options = ReadOptions { consistency: Consistency::Consistent, ..ReadOptions::default() };
            response = self.http.folder_content(&self.prefix, &selection, &options).await?;
        }
        if let Some(reason) = self.hidden.as_ref().and_then(|hidden| hidden.take()) {
            // Only a complete response shows that no hidden key is left.
            self.incremental = false;
            return Err(Error::Request(reason.into()));
        }
        (self.index, self.token) = (response.index.max(1), token);
        Ok(self.apply(response.data))
    }

    fn apply(&mut self, content: Content) -> bool {
        let draft = (!content.draft.is_empty()).then_some((content.draft, content.draft_revision));
        let mut changed = content.revision != self.revision || draft != self.draft;
        let keys = content.keys.into_iter().map(|entry| (entry.key.clone(), entry));
        if content.complete {
            let keys = keys.collect();
            changed |= keys != self.keys;
            self.keys = keys;
        } else {
            for key in &content.deleted {
                changed |= self.keys.remove(key).is_some();
            }
            for (key, entry) in keys {
                // A file comes again if its lock has changed.
                changed |= self.keys.get(&key).is_none_or(|old| !is_same_file(old, &entry));
                self.keys.insert(key, entry);
            }
        }
        self.incremental = draft.is_none();
        (self.revision, self.draft) = (content.revision, draft);
        changed
    }
}

fn is_same_file(old: &Entry, new: &Entry) -> bool {
    (old.flags, old.secret, &old.value) == (new.flags, new.secret, &new.value)
}
