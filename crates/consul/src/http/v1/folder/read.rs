//! Reads of folders: their keys, rules, drafts and reports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use quorate_api::steps;

use super::search::FolderTextSearch;
use super::{CanaryFilterCache, date, gone, no_draft, prefix};
use crate::acl::{AccessLevel, AclResource, Authorizer, TokenBearer};
use crate::api::folder as api;
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::{AuthorizedState, BodyReuse, no_state, seen};
use crate::http::{HandlerResult, ServerCall, extract};
use crate::limits;
use crate::limits::KIB;
use crate::state::etag::EditableObject;
use crate::state::folder::{AuthorStamp, FolderDraft, FolderRule, FolderRuleTable, RuleExtension};
use crate::state::{Key, KvTable, State, WatchSubject};
use crate::store::{ReadConsistency, ReadOptions, ReadResponse, ReadResult, WatchScope};

/// A response with a folder's changes is built on the request's thread up to this size, and up to this many drafts to
/// search.
const INLINE_CHANGE: usize = 64 * KIB;
const INLINE_DRAFTS: usize = 16;

/// What a read of a folder waits for, beside its keys.
#[derive(Clone, Copy)]
pub(super) enum ExtraWatchScope {
    RulesAndDrafts,
    Reports,
    /// The reports and the drafts of all overlapping folders.
    Rollouts,
}

/// Waits as the request says, and selects the response on another thread.
pub(super) async fn respond(
    call: &ServerCall,
    awaited: (&Key, ExtraWatchScope),
    reuse: BodyReuse,
    select: impl Fn(&State, &Authorizer) -> Result<LazyJson, HttpError> + Send + Sync + 'static,
) -> HandlerResult {
    call.show(wait(call, awaited).await?, true, reuse, select).await
}

/// Waits as the request says, for a change of the folder's keys or of the scope that `also` names.
async fn wait(
    call: &ServerCall,
    (prefix, also): (&Key, ExtraWatchScope),
) -> Result<(ReadResponse<AuthorizedState>, HeaderMap), HttpError> {
    let options = call.query.read_options()?;
    let other = match also {
        ExtraWatchScope::RulesAndDrafts => WatchScope::Prefix(WatchSubject::Folder, prefix.clone()),
        ExtraWatchScope::Reports => WatchScope::Key(WatchSubject::Report, prefix.clone()),
        ExtraWatchScope::Rollouts => WatchScope::Prefix(WatchSubject::Report, prefix.clone()),
    };
    let evaluate = |state: &State, authorizer: &Authorizer| {
        call.context.access.authorize_listing(authorizer, prefix.as_bytes())?;
        // With the revocations, because a change of permissions changes what the client sees.
        let others =
            [other.subject(), WatchSubject::Folder, WatchSubject::Revoked].map(|subject| state.index_of(subject));
        let index = others.into_iter().fold(state.folder_index(prefix.as_bytes()), u64::max);
        Ok(ReadResult { value: Some(seen(state, authorizer)), index })
    };
    let keys = Box::pin(call.read(&options, WatchScope::Prefix(WatchSubject::Kv, prefix.clone()), &evaluate));
    let drafts = async {
        Box::pin(call.read(&options, WatchScope::Prefix(WatchSubject::Folder, prefix.clone()), &evaluate)).await
    };
    Ok(with_headers(tokio::select! {
        biased;
        respond = keys => respond?,
        respond = Box::pin(call.read(&options, other.clone(), &evaluate)), if options.index > 0 => respond?,
        respond = drafts, if options.index > 0 && matches!(also, ExtraWatchScope::Rollouts) => respond?,
    }))
}

fn with_headers(response: ReadResponse<AuthorizedState>) -> (ReadResponse<AuthorizedState>, HeaderMap) {
    let headers = reply::indexed(&response);
    (response, headers)
}

fn rule_to_api((prefix, rule): (&Key, &FolderRule)) -> api::Rule {
    let FolderRule { versions, format, schema, secret, review } = rule.clone();
    let format = format.map_or("", |format| format.name()).into();
    api::Rule { prefix: prefix.to_string(), versions, format, schema, secret, review }
}

/// The innermost rule of a prefix, with the protection that it inherits.
fn effective_rule(rules: &FolderRuleTable, prefix: &[u8]) -> Option<api::Rule> {
    Some(api::Rule {
        versions: rules.versions_of(prefix),
        secret: rules.is_secret(prefix),
        review: rules.review_of(prefix).is_some(),
        ..rule_to_api(rules.of(prefix)?)
    })
}

fn extend_rule(body: &mut api::ExtendedRule, extension: RuleExtension) {
    body.inherit = extension.inherit;
    body.publisher = extension.publisher;
    for stored in extension.files {
        let mut file = api::FileRule::default();
        file.pattern = stored.pattern;
        file.format = stored.format;
        file.encoding = stored.encoding;
        file.schema = stored.schema;
        body.files.push(file);
    }
}

/// Whoever reads a part of a folder must know that it is secret, or needs a review.
pub(super) fn may_read_rule(authorizer: &Authorizer, prefix: &Key) -> bool {
    authorizer.permissions().allows(AclResource::Operator, "", AccessLevel::Read)
        || authorizer.permissions().allows_some(AclResource::Key, prefix.as_bytes(), AccessLevel::Read)
        || authorizer.key(prefix.as_bytes())
}

/// `GET /v1/folder/rules`
pub async fn rules(call: ServerCall) -> HandlerResult {
    // A client that reads a plain `FolderRule` refuses a field that it does not know.
    let is_extended = call.query.has("extended");
    let only = call.query.bytes("prefix").map(extract::bounded).transpose()?;
    let (response, headers) = wait_for_rules(&call).await?;
    let (state, authorizer) = response.value.as_deref().ok_or_else(no_state)?;
    let tagged = only.clone().filter(|prefix| may_read_rule(authorizer, prefix));
    let headers =
        reply::with_etag(headers, tagged.and_then(|prefix| state.etag(&EditableObject::Rule(prefix))).as_deref());
    let rules = move |state: &State, authorizer: &Authorizer| {
        let wanted = state.rules().under(b"").filter(|(prefix, _)| only.as_ref().is_none_or(|only| only == *prefix));
        let readable = wanted.filter(|(prefix, _)| may_read_rule(authorizer, prefix));
        let rules = state.rules().clone();
        Ok(LazyJson::filter_list(readable.map(|(prefix, _)| prefix.clone()), move |prefix| {
            let mut body = api::ExtendedRule::from(rule_to_api(rules.of(prefix.as_bytes())?));
            if let Some(stored) = rules.at(prefix).filter(|_| is_extended) {
                extend_rule(&mut body, stored.extension.clone());
                let outer = rules.protecting(prefix.as_bytes()).skip(1);
                let outer = outer.filter(|outer| outer.rule.protects() && !outer.extension.inherit);
                body.protected_by = outer.map(|outer| outer.prefix.to_string()).collect();
            }
            Some(body)
        }))
    };
    call.show((response, headers), true, BodyReuse::Watchers, rules).await
}

async fn wait_for_rules(call: &ServerCall) -> Result<(ReadResponse<AuthorizedState>, HeaderMap), HttpError> {
    let evaluate = |state: &State, authorizer: &Authorizer| {
        Ok(ReadResult { value: Some(seen(state, authorizer)), index: state.index_of(WatchSubject::Folder) })
    };
    let response =
        call.read(&call.query.read_options()?, WatchScope::Prefix(WatchSubject::Folder, "".into()), evaluate).await?;
    Ok(with_headers(response))
}

/// `GET /v1/folder/secrecy`
pub async fn secrecy(call: ServerCall) -> HandlerResult {
    let account = call.account.clone();
    let secrecy = move |state: &State, authorizer: &Authorizer| {
        let readable = state.rules().copied_secrecy().filter(|(prefix, _)| may_read_rule(authorizer, prefix));
        let readable = readable.map(|(prefix, is_secret)| (prefix.to_string(), is_secret));
        LazyJson::built_map(&account, BTreeMap::from_iter(readable))
    };
    call.show(wait_for_rules(&call).await?, true, BodyReuse::Watchers, secrecy).await
}

/// What a client asks of the keys of a folder.
struct FolderKeysQuery {
    prefix: Key,
    at: Option<u64>,
    since: Option<u64>,
    /// The index of the client's last response, or 0.
    index: u64,
    draft: Option<String>,
    host: Option<api::Host>,
    contains: Option<FolderTextSearch>,
    canaries: Arc<CanaryFilterCache>,
}

/// A key as the response has it: the stored row, or the edit of a draft.
struct FolderFile<'a> {
    key: &'a Key,
    value: &'a Bytes,
    flags: u64,
    modify_index: u64,
}

/// What a read has selected from a folder.
#[derive(Default)]
struct SelectedKeys<'a> {
    files: Vec<FolderFile<'a>>,
    /// The approximate size of `files` in the response, in bytes.
    size: usize,
    /// The name and the flags of each lock key.
    locks: Vec<(Key, u64)>,
}

/// `GET /v1/folder/content/:prefix`
pub async fn content(call: ServerCall) -> HandlerResult {
    let mut selection = FolderKeysQuery::parse(&call)?;

    // A server that lags would call a new revision unknown, so it first catches up with the leader.
    let store = call.store.unchecked();
    if let Some(at) = selection.at
        && store.read_local(|state| state.revision() < at)
    {
        store
            .read_once(&ReadOptions { consistency: ReadConsistency::Default, ..ReadOptions::default() }, |_| ())
            .await?;
    }

    // Wait for a change. The search is built afterwards, so that a waiting query does not hold it.
    let (response, headers) = wait(&call, (&selection.prefix, ExtraWatchScope::RulesAndDrafts)).await?;
    if let Some(text) = non_empty_parameter(&call, "contains") {
        selection.contains = Some(FolderTextSearch::new(&call, text).await?);
    }

    // Build a short response on this thread. A change wakes all hosts at once, and the other threads have a low
    // priority and few permits.
    let (state, authorizer) = response.value.as_deref().ok_or_else(no_state)?;
    let max_rows = call.context.world.entropy.portion(limits::INLINE_ROWS);
    if let Some(content) =
        steps::within(limits::INLINE_STEPS, || selection.content_if_short(state, authorizer, max_rows)).flatten()
    {
        return call.send(headers, content?).await;
    }

    // Build a long one on another thread. Watchers share it, unless it depends on the age of the token (`since`) or
    // on the host.
    let reuse =
        if selection.since.is_some() || selection.host.is_some() { BodyReuse::Never } else { BodyReuse::Watchers };
    call.show((response, headers), true, reuse, move |state, authorizer| selection.content(state, authorizer)).await
}

fn non_empty_parameter(call: &ServerCall, name: &str) -> Option<String> {
    call.query.text(name).filter(|text| !text.is_empty()).map(|text| text.into_owned())
}

impl FolderKeysQuery {
    /// Reads all parameters but `contains`.
    fn parse(call: &ServerCall) -> Result<FolderKeysQuery, HttpError> {
        let query = &call.query;
        query.check_exclusive(&["at", "since"])?;
        query.check_exclusive(&["at", "index"])?;
        query.check_exclusive(&["draft", "host"])?;
        let meta = query
            .texts("host-meta")
            .map(|pair| pair.split_once(':').map(|(key, value)| (key.to_owned(), value.to_owned())))
            .collect::<Option<_>>();
        let meta = meta.ok_or_else(|| HttpError::bad_request("Invalid host-meta: expected key:value"))?;
        Ok(FolderKeysQuery {
            prefix: prefix(call)?,
            at: query.index("at")?,
            since: query.index("since")?,
            index: query.read_options()?.index,
            draft: non_empty_parameter(call, "draft"),
            host: non_empty_parameter(call, "host").map(|host| api::Host { host, meta }),
            contains: None,
            canaries: call.context.canaries.clone(),
        })
    }

    /// The revision in `?since=`, if the changes after it are enough for the client. `None` if new permissions can show
    /// it old keys, or a new rule can make them secret.
    fn since(&self, state: &State, authorizer: &Authorizer) -> Option<u64> {
        // The index at which the client's permissions last changed. `None` if that is unknown.
        let permissions = match authorizer.permissions().bearer() {
            _ if authorizer.is_open() => Some(0),
            TokenBearer::Token(accessor) => state.acl().changed_at(*accessor),
            _ => None,
        };
        let since = self.since?;
        let seen = self.index.max(since);
        let folder = self.prefix.as_bytes();
        let overlaps = |rule: &[u8]| rule.starts_with(folder) || folder.starts_with(rule);
        // The indexes reach further back than the revocations, but do not tell one folder from another.
        let is_current = permissions.unwrap_or(u64::MAX).max(state.index_of(WatchSubject::Folder)) <= seen
            || !state.is_revoked_since(seen, authorizer.accessor(), &overlaps);
        is_current.then_some(since)
    }

    /// Whether the response has only a few small changes, which are found at once.
    fn is_short(&self, state: &State, authorizer: &Authorizer, max: usize) -> bool {
        let (prefix, Some(since)) = (self.prefix.as_bytes(), self.since(state, authorizer)) else { return false };
        let sizes = state.kv().written_since(prefix, since).map(|(key, row)| key.as_bytes().len() + row.value.len());
        let sizes = Vec::from_iter(sizes.take(max + 1));
        sizes.len() <= max
            && sizes.iter().sum::<usize>() <= INLINE_CHANGE
            && state.deleted_within(prefix, since, max).is_some()
            && state.drafts_around(prefix).nth(INLINE_DRAFTS).is_none()
            && matches!(self.draft(state), Ok(None))
    }

    fn content_if_short(
        &self,
        state: &State,
        authorizer: &Authorizer,
        max_rows: usize,
    ) -> Option<Result<LazyJson, HttpError>> {
        if !self.is_short(state, authorizer, max_rows) {
            return None;
        }
        Some(self.content(state, authorizer))
    }

    /// Builds the response: the whole folder, or only its changes since the client's revision.
    fn content(&self, state: &State, authorizer: &Authorizer) -> Result<LazyJson, HttpError> {
        // Other clients get the part that they may read. A host must be able to read all, because it would delete the
        // files that are missing.
        let prefix = self.prefix.as_bytes();
        if self.host.is_some() || !authorizer.permissions().allows_some(AclResource::Key, prefix, AccessLevel::Read) {
            authorizer.demand(AclResource::Key, prefix, AccessLevel::Read)?;
        }
        let table = self.keys_at_requested_revision(state, authorizer)?;
        let draft = self.draft(state)?;

        // The changes are enough only if no draft applies, and all deletions since then are still known.
        let since = self.since(state, authorizer);
        let deleted = match since {
            Some(since) if draft.is_none() => state.deleted_since(prefix, since),
            _ => None,
        };
        let is_complete = deleted.is_none();
        let changed_after = if is_complete { None } else { since };
        let revision = state.folder_revision(prefix);

        // Select the keys, and build the response around them.
        let SelectedKeys { files, locks, .. } = self.select_keys(state, authorizer, &table, draft, changed_after)?;
        let keys = list_files(state, files);
        let content = api::Content {
            revision: self.at.unwrap_or(revision),
            // A list of changes leaves out the rule, whose schema can be larger than any change.
            rule: if is_complete { effective_rule(state.rules(), prefix) } else { None },
            draft: draft.map_or(String::new(), |draft| draft.name.clone()),
            draft_revision: draft.map_or(0, |draft| draft.revision),
            complete: is_complete,
            keys: Vec::new(),
            deleted: Vec::new(),
        };
        let deleted = deleted.into_iter().flatten().filter(|key| may_read_key(authorizer, key));
        Ok(envelope(content, keys, LazyJson::list(deleted, Key::to_string), locks))
    }

    /// The keys as they were at the revision `at`, or as they are now.
    fn keys_at_requested_revision(&self, state: &State, authorizer: &Authorizer) -> Result<KvTable, HttpError> {
        let Some(at) = self.at else { return Ok(state.kv().clone()) };
        let now = state.revision();
        if at > now.max(1) {
            return Err(HttpError::bad_request(format!("revision {at} is ahead of the store, which is at {now}")));
        }
        state
            .keys_at(self.prefix.as_bytes(), true, at)
            .map_err(|reason| gone(&reason, at, |key| authorizer.key(key.as_bytes())))
    }

    /// Selects the keys of the folder with the draft applied. With `changed_after`, only those written since then.
    fn select_keys<'a>(
        &self,
        state: &'a State,
        authorizer: &Authorizer,
        table: &'a KvTable,
        draft: Option<&FolderDraft>,
        changed_after: Option<u64>,
    ) -> Result<SelectedKeys<'a>, HttpError> {
        let edits = match draft {
            Some(draft) => self.drafted_files(state, draft),
            None => BTreeMap::new(),
        };
        let mut selected = SelectedKeys::default();

        // First the stored keys that the draft neither replaces nor deletes.
        for (key, row) in table.written_since(self.prefix.as_bytes(), changed_after.unwrap_or(0)) {
            if edits.contains_key(key) {
                continue;
            }
            // The key of a lock is no file, so a complete response lists it apart. A search still finds it.
            if self.contains.is_none() && state.is_lock_key(row) {
                if changed_after.is_none() && may_read_key(authorizer, key) {
                    selected.locks.push((key.clone(), row.flags));
                }
                continue;
            }
            let file = FolderFile { key, value: &row.value, flags: row.flags, modify_index: row.modify_index };
            self.add_if_wanted(&mut selected, authorizer, file)?;
        }

        // Then the keys that the draft writes.
        for file in edits.into_values().flatten() {
            self.add_if_wanted(&mut selected, authorizer, file)?;
        }
        Ok(selected)
    }

    /// The edits of a draft within this folder. `None` is a deletion.
    fn drafted_files<'a>(&self, state: &'a State, draft: &FolderDraft) -> BTreeMap<&'a Key, Option<FolderFile<'a>>> {
        let mut files = BTreeMap::new();
        for edit in state.edits_of(draft) {
            if !edit.key.as_bytes().starts_with(self.prefix.as_bytes()) || state.skips_in_draft(edit) {
                continue;
            }
            let file = edit.value.as_ref().map(|value| FolderFile {
                key: &edit.key,
                value: &value.bytes,
                flags: value.flags,
                modify_index: draft.revision,
            });
            files.insert(&edit.key, file);
        }
        files
    }

    /// Adds a file if the client may read it and it matches the search. Fails when the response gets too large.
    fn add_if_wanted<'a>(
        &self,
        selected: &mut SelectedKeys<'a>,
        authorizer: &Authorizer,
        file: FolderFile<'a>,
    ) -> Result<(), HttpError> {
        if !authorizer.key(file.key.as_bytes()) {
            return Ok(());
        }
        if let Some(search) = &self.contains
            && !search.is_match(file.key.as_bytes())
            && !search.is_match(file.value)
        {
            return Ok(());
        }
        selected.size += file.key.as_bytes().len() + file.value.len() + size_of::<api::Entry>();
        if selected.size > limits::MAX_FOLDER_ANSWER {
            let max = limits::MAX_FOLDER_ANSWER / limits::MIB;
            let text = format!("The keys under \"{}\" have more than {max} MiB: read a longer prefix", self.prefix);
            return Err(HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
        }
        selected.files.push(file);
        Ok(())
    }

    /// The draft that the client names, or the newest with keys of this folder whose canary selects the host.
    fn draft<'a>(&self, state: &'a State) -> Result<Option<&'a FolderDraft>, HttpError> {
        if let Some(name) = &self.draft {
            return state.draft(&self.prefix, name).map(Some).ok_or_else(|| no_draft(&self.prefix, name));
        }
        let Some(host) = &self.host else { return Ok(None) };
        let selects = |draft: &&FolderDraft| {
            self.canaries.selects(&draft.canary, host) && state.draft_affects(draft, &self.prefix)
        };
        Ok(state.drafts_around(self.prefix.as_bytes()).filter(selects).max_by_key(|draft| draft.revision))
    }
}

/// Unlike [`Authorizer::key`], this does not tell the client that results were filtered.
fn may_read_key(authorizer: &Authorizer, key: &Key) -> bool {
    authorizer.permissions().allows(AclResource::Key, key.as_bytes(), AccessLevel::Read)
}

/// The files as a JSON list, sorted by key.
fn list_files(state: &State, mut files: Vec<FolderFile<'_>>) -> LazyJson {
    files.sort_unstable_by_key(|file| file.key);
    let rules = state.rules().clone();
    let rows = files.into_iter().map(|file| (file.key.clone(), file.value.clone(), file.flags, file.modify_index));
    LazyJson::list(rows, move |(key, value, flags, modify_index)| {
        let secret = rules.is_secret(key.as_bytes());
        api::Entry { key: key.to_string(), value: value.to_vec(), flags: *flags, modify_index: *modify_index, secret }
    })
}

/// The response with its lists. `locks` has names and flags.
fn envelope(content: api::Content, keys: LazyJson, deleted: LazyJson, mut locks: Vec<(Key, u64)>) -> LazyJson {
    if locks.is_empty() {
        return LazyJson::envelope(&content, [("Keys", keys), ("Deleted", deleted)]);
    }
    locks.sort_unstable();
    let locks = LazyJson::list(locks, |(key, flags)| {
        let mut lock = api::LockKey::default();
        lock.key = key.to_string();
        lock.flags = *flags;
        lock
    });
    let mut extended = api::ExtendedContent::default();
    extended.content = content;
    // An empty list would have no field to replace.
    extended.locks.push(api::LockKey::default());
    LazyJson::envelope(&extended, [("Keys", keys), ("Deleted", deleted), ("Locks", locks)])
}

pub(super) fn accessor(stamp: &AuthorStamp) -> String {
    stamp.accessor.map_or(String::new(), |accessor| accessor.to_string())
}

/// `GET /v1/folder/drafts/:prefix`
pub async fn drafts(call: ServerCall) -> HandlerResult {
    let prefix = prefix(&call)?;
    let (folder, account) = (prefix.clone(), call.account.clone());
    let drafts = move |state: &State, authorizer: &Authorizer| {
        let to_api = |draft: &FolderDraft| {
            let keys = state.edits_of(draft).filter(|edit| authorizer.key(edit.key.as_bytes())).count() as u64;
            (keys > 0 || authorizer.key(draft.prefix.as_bytes())).then(|| api::Draft {
                prefix: draft.prefix.to_string(),
                name: draft.name.clone(),
                base: draft.base,
                revision: draft.revision,
                time: date(draft.stamp.time),
                author: draft.stamp.author.clone(),
                accessor: accessor(&draft.stamp),
                message: draft.stamp.message.clone(),
                canary: draft.canary.clone(),
                keys,
            })
        };
        LazyJson::built(&account, state.drafts(folder.as_bytes()).filter_map(to_api))
    };
    respond(&call, (&prefix, ExtraWatchScope::RulesAndDrafts), BodyReuse::Watchers, drafts).await
}

/// `GET /v1/folder/status/:prefix`
pub async fn status(call: ServerCall) -> HandlerResult {
    let prefix = prefix(&call)?;
    let (folder, account) = (prefix.clone(), call.account.clone());
    let status = move |state: &State, authorizer: &Authorizer| {
        let folder = folder.as_bytes();
        authorizer.demand(AclResource::Key, folder, AccessLevel::Read)?;
        let revision = state.folder_revision(folder);
        // The revision of a folder can rise without a change of its keys. Such hosts are not behind.
        // `current` becomes the oldest reported revision since which the keys are unchanged.
        let reported = state.reports(folder).map(|(_, row)| row.report.revision).filter(|applied| *applied < revision);
        let reported = BTreeSet::from_iter(reported).into_iter().rev();
        let current =
            reported.take_while(|applied| state.is_unchanged(folder, *applied)).take(limits::SUMMARY_ROWS).last();
        let hosts = state.reports(folder).map(|(host, row)| {
            let (report, time) = (row.report.clone(), date(row.time));
            let is_current = report.draft.is_empty() && current.is_some_and(|oldest| oldest <= report.revision);
            let revision = if is_current { revision.max(report.revision) } else { report.revision };
            api::HostStatus { host, revision, draft: report.draft, error: report.error, time }
        });
        let hosts = LazyJson::built(&account, hosts)?;
        Ok(LazyJson::envelope(&api::Status { revision, hosts: Vec::new() }, [("Hosts", hosts)]))
    };
    respond(&call, (&prefix, ExtraWatchScope::Reports), BodyReuse::Watchers, status).await
}
