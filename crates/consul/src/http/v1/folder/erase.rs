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
use crate::limits;
use crate::state::folder::{FolderChange, KeyEdit, VersionErasure};
use crate::state::{Command, CommandReply, Key, State};
use crate::store::ReadOptions;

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
    let command = |erasure| Command::from(FolderChange::Erase { prefix: prefix.clone(), recurse, erasure });
    // Before the search, whose result tells of values.
    let permitted = |state: &State, authorizer: &Authorizer| {
        acl::permit(state, authorizer.permissions(), &command(VersionErasure::default()))?;
        fence::check(&call.caller, state)?;
        Ok(Box::new(state.clone()))
    };
    let state = call.read_once(&ReadOptions::default(), permitted).await?.value.unwrap_or_default();
    let key = prefix.clone();
    let (found, CopiesToErase { keys, bases }, erased) =
        call.offload().run(move || search(&state, &key, recurse, &leaked)).await??;
    let VersionErasure { versions, drafts, history } = found;
    let versions = versions
        .chunks(limits::ERASED_AT_ONCE)
        .map(|part| VersionErasure { versions: part.into(), ..VersionErasure::default() });
    let drafts = drafts
        .chunks(limits::ERASED_AT_ONCE)
        .map(|part| VersionErasure { drafts: part.into(), ..VersionErasure::default() });
    let history = (history > 0).then(|| VersionErasure { history, ..VersionErasure::default() });
    let keys = keys
        .chunks(limits::ERASED_AT_ONCE)
        .map(|part| FolderChange::EraseCopies { keys: part.into(), bases: Vec::new() });
    let bases = bases
        .chunks(limits::ERASED_AT_ONCE)
        .map(|part| FolderChange::EraseCopies { keys: Vec::new(), bases: part.into() });
    // The copies come first, because the repetition of a failed request finds only what is still here.
    let copies = keys.chain(bases).map(Command::from);
    let commands = Vec::from_iter(copies.chain(versions.chain(drafts).chain(history).map(command)));
    for (done, command) in commands.into_iter().enumerate() {
        match call.store.writer(&call.caller).write(command).await? {
            CommandReply::Done(true) => {}
            CommandReply::FencedOff { .. } if done > 0 => {
                let text = format!("{FENCED_OFF}: the lock was lost after a part was erased. Repeat the request");
                return Err(HttpError::new(StatusCode::CONFLICT, text));
            }
            refused => return kv::done(refused),
        }
    }
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&erased, call.style())))
}

/// What [`FolderChange::EraseCopies`] gets.
struct CopiesToErase {
    keys: Vec<Key>,
    bases: Vec<(Key, u64)>,
}

/// The bytes, and their text as Windows saves it in UTF-16.
fn forms(leaked: &[u8]) -> Vec<Vec<u8>> {
    let wide = |text: &str, bytes: fn(u16) -> [u8; 2]| Vec::from_iter(text.encode_utf16().flat_map(bytes));
    let wide = str::from_utf8(leaked).map(|text| [wide(text, u16::to_le_bytes), wide(text, u16::to_be_bytes)]);
    wide.into_iter().flatten().chain([leaked.to_vec()]).collect()
}

/// Where the bytes are, and the response. Without bytes, it finds all old values, also in drafts.
fn search(
    state: &State,
    prefix: &Key,
    recurse: bool,
    leaked: &[u8],
) -> Result<(VersionErasure, CopiesToErase, api::Erased), HttpError> {
    let (prefix, forms) = (prefix.as_bytes(), forms(leaked));
    let finders = Vec::from_iter(forms.iter().map(Finder::new));
    let is_named = |key: &Key| key.as_bytes() == prefix || (recurse && key.as_bytes().starts_with(prefix));
    let has = |value: &[u8]| finders.iter().any(|finder| finder.find(value).is_some());
    let mut current = state.kv().prefix(prefix).take_while(|(key, _)| is_named(key));
    if let Some((key, _)) = current.find(|(_, row)| !leaked.is_empty() && has(&row.value)) {
        let text = format!("The current value of \"{key}\" has these bytes. Nothing was erased: replace it first");
        return Err(HttpError::new(StatusCode::CONFLICT, text));
    }
    let (mut erasure, mut discarded, mut old_values) = (VersionErasure::default(), Vec::new(), BTreeSet::new());
    let mut versions = state.versions().under(prefix).take_while(|(key, _)| is_named(key)).peekable();
    while let Some((key, version)) = versions.next() {
        let is_old = versions.peek().is_some_and(|(next, _)| *next == key);
        if let Some(value) = version.value().filter(|value| is_old && has(&value.bytes)) {
            old_values.insert((key.clone(), &value.bytes));
            erasure.versions.push((key, version.revision));
        }
    }
    let (history, mut erased) = (state.kv().history(), erasure.versions.len());
    let counted = BTreeSet::from_iter(erasure.versions.iter().map(|(key, _)| key));
    for change in history.after(history.floor()).filter(|change| is_named(&change.key)) {
        if let Some(row) = change.before.as_ref().filter(|row| has(&row.value)) {
            erasure.history = change.revision;
            old_values.insert((change.key.clone(), &row.value));
            erased += usize::from(!counted.contains(&change.key));
        }
    }
    let is_leak = |key: &Key, value: &Bytes| match leaked {
        [] => old_values.contains(&(key.clone(), value)),
        _ => has(value),
    };
    let mut bases = Vec::new();
    for draft in state.drafts(b"") {
        for KeyEdit { key, .. } in state.edits_of(draft).filter(|edit| is_named(&edit.key)) {
            if state
                .base_of(draft, key)
                .is_some_and(|base| has(&base.bytes) && state.published(key).as_ref() != Some(base))
            {
                bases.push((key.clone(), draft.id));
            }
        }
        let edits = state.edits_of(draft).filter(|edit| is_named(&edit.key));
        let leaks = edits.filter(|edit| edit.value.as_ref().is_some_and(|value| is_leak(&edit.key, &value.bytes)));
        let leaks = Vec::from_iter(leaks.map(|edit| (edit.key.clone(), draft.id)));
        discarded.extend((!leaks.is_empty()).then(|| draft.name.clone()));
        erased += leaks.len();
        erasure.drafts.extend(leaks);
    }
    // A copy can keep a value for longer than its source, so a key that is named counts also without a find.
    let named = (!recurse).then(|| Key::from(prefix));
    let keys = Vec::from_iter(BTreeSet::from_iter(old_values.into_iter().map(|(key, _)| key).chain(named)));
    Ok((erasure, CopiesToErase { keys, bases }, api::Erased { erased: erased as u64, discarded }))
}
