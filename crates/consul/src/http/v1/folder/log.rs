//! The log of a folder: the versions of its keys and the changes of its rules, by revision.

use std::sync::Arc;

use super::read::{ExtraWatchScope, accessor, may_read_rule, respond};
use super::{date, prefix};
use crate::acl::Authorizer;
use crate::api::folder as api;
use crate::http::server::document::LazyJson;
use crate::http::server_call::BodyReuse;
use crate::http::v1::kv;
use crate::http::{HandlerResult, ServerCall};
use crate::limits;
use crate::state::folder::{AuthorStamp, KeyVersionContent, RuleChange};
use crate::state::{Key, State};

struct FolderLogPage {
    folder: Key,
    before: u64,
    limit: usize,
    has_rules: bool,
}

/// `GET /v1/folder/log/:prefix`
pub async fn get(call: ServerCall) -> HandlerResult {
    let prefix = prefix(&call)?;
    let page = FolderLogPage {
        folder: prefix.clone(),
        limit: kv::page_limit(&call.query)?.unwrap_or(limits::SUMMARY_ROWS),
        before: call.query.index("before")?.unwrap_or(u64::MAX),
        has_rules: call.query.has("rules"),
    };
    let select = move |state: &State, authorizer: &Authorizer| Ok(page.entries(state, authorizer));
    respond(&call, (&prefix, ExtraWatchScope::RulesAndDrafts), BodyReuse::Watchers, select).await
}

impl FolderLogPage {
    /// Newest first.
    fn entries(&self, state: &State, authorizer: &Authorizer) -> LazyJson {
        let versions = state.versions();
        let keys = versions.newest_under(self.folder.as_bytes(), self.before);
        let mut keys = keys.filter(|(_, key)| authorizer.key(key.as_bytes())).peekable();
        let mut rules = if self.has_rules { self.rule_changes(state, authorizer) } else { Vec::new() };
        let (mut log, mut size, mut memory) = (Vec::new(), 0, 0);
        while log.len() < self.limit
            && size <= limits::MAX_FOLDER_ANSWER
            && let Some(revision) = keys.peek().map(|key| key.0).max(rules.last().map(|rule| rule.1.revision))
        {
            let rule = rules.pop_if(|(_, change)| change.revision == revision);
            let stamp = rule.as_ref().map(|(_, change)| &change.stamp).or(versions.stamp(revision));
            let stamp_size = stamp.map_or(0, |stamp| stamp.author.len() + stamp.message.len());
            size += stamp_size + rule.as_ref().map_or(0, |(prefix, _)| prefix.as_bytes().len());
            let of_revision = std::iter::from_fn(|| keys.next_if(|key| key.0 == revision).map(|(_, key)| key));
            let of_revision = Vec::from_iter(of_revision);
            size += of_revision.iter().map(|key| key.as_bytes().len() + size_of::<api::LogKey>()).sum::<usize>();
            // Each key is also in the list of the entry that is being encoded. The stamp of a rule is a copy.
            memory += of_revision.capacity() * 2 * size_of::<Key>() + rule.as_ref().map_or(0, |_| stamp_size);
            log.push((revision, rule.map(|(prefix, change)| (prefix, change.clone())), of_revision));
        }
        let versions = Arc::new(versions.clone());
        let entry = move |(revision, rule, keys): &(u64, Option<(Key, RuleChange)>, Vec<Key>)| {
            let (versions, revision) = (versions.clone(), *revision);
            let stamp = rule.as_ref().map(|(_, change)| &change.stamp).or(versions.stamp(revision));
            let mut body = api::ExtendedLogEntry::default();
            body.entry = head(revision, stamp.cloned().unwrap_or_default());
            body.rule = rule.as_ref().map(change_to_api);
            let keys = LazyJson::list(keys.iter().rev().cloned(), move |key| {
                let is = |content| versions.get(key.as_bytes(), revision).is_some_and(|it| it.content == content);
                api::LogKey {
                    key: key.to_string(),
                    deleted: is(KeyVersionContent::Deleted),
                    erased: is(KeyVersionContent::Erased),
                }
            });
            Some(LazyJson::envelope(&body, [("Keys", keys)]))
        };
        LazyJson::nested(log, entry).holding(memory)
    }

    /// Oldest first.
    fn rule_changes<'a>(&'a self, state: &'a State, authorizer: &Authorizer) -> Vec<(Key, &'a RuleChange)> {
        let mut changes = Vec::from_iter(state.rule_changes(self.folder.as_bytes()));
        changes.retain(|(prefix, change)| change.revision < self.before && may_read_rule(authorizer, prefix));
        changes.sort_by_key(|(_, change)| change.revision);
        changes
    }
}

fn head(revision: u64, stamp: AuthorStamp) -> api::LogEntry {
    let accessor = accessor(&stamp);
    let AuthorStamp { time, author, message, .. } = stamp;
    api::LogEntry { revision, time: date(time), author, accessor, message, keys: Vec::new() }
}

fn change_to_api((prefix, change): &(Key, RuleChange)) -> api::RuleChange {
    let mut body = api::RuleChange::default();
    body.prefix = prefix.to_string();
    body.before = change.before.clone();
    body.after = change.after.clone();
    body
}
