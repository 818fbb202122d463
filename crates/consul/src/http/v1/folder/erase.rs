//! Erases a leaked value. This server searches for it, and the log gets only the revisions that have it.

use std::collections::BTreeSet;

use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use memchr::memmem::Finder;

use super::prefix;
use crate::acl::{self, Authorizer};
use crate::api::fence::FENCED_OFF;
use crate::api::{folder as api, json};
use crate::http::middleware::fence;
use crate::http::server::body::BodyLimit;
use crate::http::server::reply::{self, HttpError};
use crate::http::v1::kv;
use crate::http::{HandlerResult, ServerCall};
use crate::state::folder::{FolderChange, FolderDraft, KeyEdit, VersionErasure};
use crate::state::{Command, CommandReply, Key, State};
use crate::store::ReadOptions;

/// Values that one log entry erases. That many of the longest keys fit into it.
const ERASED_AT_ONCE: usize = 512;

/// `PUT /v1/folder/erase/:key`
pub async fn put(call: ServerCall, body: Body) -> HandlerResult {
    let (prefix, recurse) = (prefix(&call)?, call.query.has("recurse"));
    if prefix.as_bytes().is_empty() && !recurse {
        return Err(HttpError::bad_request("Missing key name"));
    }
    let leaked = call
        .read_body(body, &BodyLimit::new("Value", call.context.config.max_value, "limits.kv_max_value_size"))
        .await?;
    if leaked.is_empty() != call.query.has("all") {
        return Err(HttpError::bad_request(
            "Nothing was erased: send either the leaked bytes, or ?all for all old values",
        ));
    }

    // Check the permissions and the fence before the search, because its result reveals something about values.
    let authorized_state = |state: &State, authorizer: &Authorizer| {
        acl::permit(state, authorizer.permissions(), &erase_command(&prefix, recurse, VersionErasure::default()))?;
        fence::check(&call.caller, state)?;
        Ok(Box::new(state.clone()))
    };
    let state = call.read_once(&ReadOptions::default(), authorized_state).await?.value.unwrap_or_default();

    // Search on another thread.
    let searched_prefix = prefix.clone();
    let plan = call.offload().run(move || search(&state, &searched_prefix, recurse, &leaked)).await??;

    // Erase what was found, one log entry after the other.
    for (parts_done, command) in split_into_commands(&plan, &prefix, recurse).into_iter().enumerate() {
        match call.store.writer(&call.caller).write(command).await? {
            CommandReply::Done(true) => {}
            CommandReply::FencedOff { .. } if parts_done > 0 => {
                let text = format!("{FENCED_OFF}: the lock was lost after a part was erased. Repeat the request");
                return Err(HttpError::new(StatusCode::CONFLICT, text));
            }
            refused => return kv::done(refused),
        }
    }
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&plan.response, call.style())))
}

/// What a request erases, and its response.
struct ErasurePlan {
    erasure: VersionErasure,
    /// The `keys` of [`FolderChange::EraseCopies`].
    copied_keys: Vec<Key>,
    /// The `bases` of [`FolderChange::EraseCopies`]: a key and the id of a draft.
    bases: Vec<(Key, u64)>,
    response: api::Erased,
}

fn erase_command(prefix: &Key, recurse: bool, erasure: VersionErasure) -> Command {
    Command::from(FolderChange::Erase { prefix: prefix.clone(), recurse, erasure })
}

/// Splits a plan into commands that each fit into a log entry.
fn split_into_commands(plan: &ErasurePlan, prefix: &Key, recurse: bool) -> Vec<Command> {
    let mut commands = Vec::new();

    // The copies come first, because the repetition of a failed request finds only what is still here.
    for part in plan.copied_keys.chunks(ERASED_AT_ONCE) {
        commands.push(Command::from(FolderChange::EraseCopies { keys: part.into(), bases: Vec::new() }));
    }
    for part in plan.bases.chunks(ERASED_AT_ONCE) {
        commands.push(Command::from(FolderChange::EraseCopies { keys: Vec::new(), bases: part.into() }));
    }

    // Then the versions, the drafts and the history.
    for part in plan.erasure.versions.chunks(ERASED_AT_ONCE) {
        let erasure = VersionErasure { versions: part.into(), ..VersionErasure::default() };
        commands.push(erase_command(prefix, recurse, erasure));
    }
    for part in plan.erasure.drafts.chunks(ERASED_AT_ONCE) {
        let erasure = VersionErasure { drafts: part.into(), ..VersionErasure::default() };
        commands.push(erase_command(prefix, recurse, erasure));
    }
    if plan.erasure.history > 0 {
        let erasure = VersionErasure { history: plan.erasure.history, ..VersionErasure::default() };
        commands.push(erase_command(prefix, recurse, erasure));
    }
    commands
}

/// The bytes, and their text as Windows saves it in UTF-16.
fn forms(leaked: &[u8]) -> Vec<Vec<u8>> {
    let wide = |text: &str, bytes: fn(u16) -> [u8; 2]| Vec::from_iter(text.encode_utf16().flat_map(bytes));
    let wide = str::from_utf8(leaked).map(|text| [wide(text, u16::to_le_bytes), wide(text, u16::to_be_bytes)]);
    wide.into_iter().flatten().chain([leaked.to_vec()]).collect()
}

/// Finds every old value that has the leaked bytes. Without bytes, it finds all old values, also in drafts.
fn search(state: &State, prefix: &Key, recurse: bool, leaked: &[u8]) -> Result<ErasurePlan, HttpError> {
    let forms = forms(leaked);
    let finders = Vec::from_iter(forms.iter().map(Finder::new));
    let search = LeakSearch { state, prefix: prefix.as_bytes(), recurse, erases_all: leaked.is_empty(), finders };
    search.check_current_values()?;

    // The order matters: each step uses what the earlier ones have found.
    let mut found = FoundLeaks::default();
    search.find_in_versions(&mut found);
    search.find_in_history(&mut found);
    for draft in state.drafts(b"") {
        search.find_in_bases(draft, &mut found);
        search.find_in_edits(draft, &mut found);
    }

    // A copy or a backup can keep a value for longer than this cluster, so what the request names counts even if nothing
    // was found.
    let mut copied_keys = BTreeSet::from_iter(found.old_values.into_iter().map(|(key, _)| key));
    copied_keys.insert(prefix.clone());
    Ok(ErasurePlan {
        erasure: found.erasure,
        copied_keys: Vec::from_iter(copied_keys),
        bases: found.bases,
        response: api::Erased { erased: found.count as u64, discarded: found.discarded_drafts },
    })
}

/// What a search looks for, and where.
struct LeakSearch<'a> {
    state: &'a State,
    prefix: &'a [u8],
    recurse: bool,
    /// `?all`: the request has no bytes, so every value matches.
    erases_all: bool,
    /// One for each encoding of the leaked bytes.
    finders: Vec<Finder<'a>>,
}

/// What a search has found so far.
#[derive(Default)]
struct FoundLeaks<'a> {
    erasure: VersionErasure,
    /// The matching values of the versions and of the history, with their keys.
    old_values: BTreeSet<(Key, &'a Bytes)>,
    /// As in [`ErasurePlan`].
    bases: Vec<(Key, u64)>,
    /// The number of erased values that the response reports.
    count: usize,
    discarded_drafts: Vec<String>,
}

impl<'a> LeakSearch<'a> {
    /// Whether the request names this key.
    fn covers(&self, key: &Key) -> bool {
        key.as_bytes() == self.prefix || (self.recurse && key.as_bytes().starts_with(self.prefix))
    }

    fn is_match(&self, value: &[u8]) -> bool {
        self.finders.iter().any(|finder| finder.find(value).is_some())
    }

    /// Only old values can be erased, so this fails if a current one has the bytes.
    fn check_current_values(&self) -> Result<(), HttpError> {
        for (key, row) in self.state.kv().prefix(self.prefix).take_while(|(key, _)| self.covers(key)) {
            if !self.erases_all && self.is_match(&row.value) {
                let text =
                    format!("The current value of \"{key}\" has these bytes. Nothing was erased: replace it first");
                return Err(HttpError::new(StatusCode::CONFLICT, text));
            }
        }
        Ok(())
    }

    /// Searches the stored versions of each key, except for the newest.
    fn find_in_versions(&self, found: &mut FoundLeaks<'a>) {
        let mut versions = self.state.versions().under(self.prefix).take_while(|(key, _)| self.covers(key)).peekable();
        while let Some((key, version)) = versions.next() {
            let has_newer_version = versions.peek().is_some_and(|(next, _)| *next == key);
            if has_newer_version
                && let Some(value) = version.value()
                && self.is_match(&value.bytes)
            {
                found.old_values.insert((key.clone(), &value.bytes));
                found.erasure.versions.push((key, version.revision));
                found.count += 1;
            }
        }
    }

    /// Searches the values that recent changes have replaced. The history is erased up to the last match.
    fn find_in_history(&self, found: &mut FoundLeaks<'a>) {
        let history = self.state.kv().history();
        let counted_keys = BTreeSet::from_iter(found.erasure.versions.iter().map(|(key, _)| key));
        for change in history.after(history.floor()) {
            if self.covers(&change.key)
                && let Some(row) = change.before.as_ref()
                && self.is_match(&row.value)
            {
                found.erasure.history = change.revision;
                found.old_values.insert((change.key.clone(), &row.value));
                if !counted_keys.contains(&change.key) {
                    found.count += 1;
                }
            }
        }
    }

    /// Searches the values that a draft began from, unless they are still published.
    fn find_in_bases(&self, draft: &FolderDraft, found: &mut FoundLeaks<'a>) {
        for KeyEdit { key, .. } in self.state.edits_of(draft) {
            if self.covers(key)
                && let Some(base) = self.state.base_of(draft, key)
                && self.is_match(&base.bytes)
                && self.state.published(key).as_ref() != Some(base)
            {
                found.bases.push((key.clone(), draft.id));
            }
        }
    }

    /// Searches the values that a draft would write. With `?all`, only those that repeat an old value match.
    fn find_in_edits(&self, draft: &FolderDraft, found: &mut FoundLeaks<'a>) {
        let mut leaks = Vec::new();
        for KeyEdit { key, value } in self.state.edits_of(draft).filter(|edit| self.covers(&edit.key)) {
            let Some(value) = value else { continue };
            let is_leak = if self.erases_all {
                found.old_values.contains(&(key.clone(), &value.bytes))
            } else {
                self.is_match(&value.bytes)
            };
            if is_leak {
                leaks.push((key.clone(), draft.id));
            }
        }
        if !leaks.is_empty() {
            found.discarded_drafts.push(draft.name.clone());
        }
        found.count += leaks.len();
        found.erasure.drafts.extend(leaks);
    }
}
