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
use crate::state::folder::{AuthorStamp, KeyVersionContent, KeyVersionTable, RuleChange};
use crate::state::{Key, State};

struct FolderLogPage {
    folder: Key,
    before: u64,
    limit: usize,
    has_rules: bool,
}

/// What one revision has changed in the folder.
struct LoggedRevision {
    revision: u64,
    /// The prefix of the rule that it has changed, and that change.
    rule: Option<(Key, RuleChange)>,
    /// In the reverse of the response's order.
    keys: Vec<Key>,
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
    /// Merges the changes of keys and of rules into one entry for each revision, newest first.
    fn entries(&self, state: &State, authorizer: &Authorizer) -> LazyJson {
        let versions = state.versions();
        let key_changes = versions.newest_under(self.folder.as_bytes(), self.before);
        let mut key_changes = key_changes.filter(|(_, key)| authorizer.key(key.as_bytes())).peekable();
        let mut rule_changes = if self.has_rules { self.rule_changes(state, authorizer) } else { Vec::new() };

        let mut log = Vec::new();
        let (mut response_size, mut held_memory) = (0, 0);
        while log.len() < self.limit && response_size <= limits::MAX_FOLDER_ANSWER {
            // Take all changes of the newest revision that is left.
            let newest_of_keys = key_changes.peek().map(|(revision, _)| *revision);
            let newest_of_rules = rule_changes.last().map(|(_, change)| change.revision);
            let Some(revision) = newest_of_keys.max(newest_of_rules) else { break };
            let rule = rule_changes.pop_if(|(_, change)| change.revision == revision);
            let stamp = rule.as_ref().map(|(_, change)| &change.stamp).or(versions.stamp(revision));
            let mut keys = Vec::new();
            while let Some((_, key)) = key_changes.next_if(|(changed_at, _)| *changed_at == revision) {
                keys.push(key);
            }

            // Count its size. Each key is held twice: here, and in the list of the entry that is being encoded.
            let stamp_size = stamp.map_or(0, |stamp| stamp.author.len() + stamp.message.len());
            response_size += stamp_size;
            response_size += keys.iter().map(|key| key.as_bytes().len() + size_of::<api::LogKey>()).sum::<usize>();
            held_memory += keys.capacity() * 2 * size_of::<Key>();
            if let Some((prefix, _)) = &rule {
                response_size += prefix.as_bytes().len();
                // The change of a rule is copied with its stamp.
                held_memory += stamp_size;
            }
            log.push(LoggedRevision { revision, rule: rule.map(|(prefix, change)| (prefix, change.clone())), keys });
        }

        let versions = Arc::new(versions.clone());
        LazyJson::nested(log, move |logged: &LoggedRevision| Some(render_entry(versions.clone(), logged)))
            .holding(held_memory)
    }

    /// Oldest first.
    fn rule_changes<'a>(&'a self, state: &'a State, authorizer: &Authorizer) -> Vec<(Key, &'a RuleChange)> {
        let mut changes = Vec::from_iter(state.rule_changes(self.folder.as_bytes()));
        changes.retain(|(prefix, change)| change.revision < self.before && may_read_rule(authorizer, prefix));
        changes.sort_by_key(|(_, change)| change.revision);
        changes
    }
}

fn render_entry(versions: Arc<KeyVersionTable>, logged: &LoggedRevision) -> LazyJson {
    let revision = logged.revision;
    let stamp = logged.rule.as_ref().map(|(_, change)| &change.stamp).or(versions.stamp(revision));
    let mut body = api::ExtendedLogEntry::default();
    body.entry = entry_without_keys(revision, stamp.cloned().unwrap_or_default());
    body.rule = logged.rule.as_ref().map(change_to_api);
    let keys = LazyJson::list(logged.keys.iter().rev().cloned(), move |key| key_to_api(&versions, key, revision));
    LazyJson::envelope(&body, [("Keys", keys)])
}

fn key_to_api(versions: &KeyVersionTable, key: &Key, revision: u64) -> api::LogKey {
    let content = versions.get(key.as_bytes(), revision).map(|version| &version.content);
    api::LogKey {
        key: key.to_string(),
        deleted: matches!(content, Some(KeyVersionContent::Deleted)),
        erased: matches!(content, Some(KeyVersionContent::Erased)),
    }
}

fn entry_without_keys(revision: u64, stamp: AuthorStamp) -> api::LogEntry {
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
