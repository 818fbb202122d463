//! A draft merged with its folder as that is now: to review it, to publish it, and to add changes to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use http::{HeaderMap, StatusCode};
use sha2::{Digest as _, Sha256};

use super::merge::{MergeConflict, ThreeWayMerger};
use super::write::{read_change, required, submit, written};
use super::{no_draft, prefix};
use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::api::folder as api;
use crate::http::server::document::LazyJson;
use crate::http::server::reply::HttpError;
use crate::http::server_call::AuthorizedState;
use crate::http::{HandlerResult, ServerCall};
use crate::state::folder::{AuthorStamp, FlaggedValue, FolderChange, FolderCommit, FolderDraft, KeyEdit, NewDraft};
use crate::state::{Key, State};
use crate::store::ReadOptions;
use crate::{codec, limits};

/// The results for the keys of a draft that have diverged.
type MergeResults = BTreeMap<Key, Result<FlaggedValue, MergeConflict>>;

async fn snapshot(call: &ServerCall, options: &ReadOptions) -> Result<AuthorizedState, HttpError> {
    let clone = |state: &State, authorizer: &Authorizer| Ok(Arc::new((state.clone(), authorizer.clone())));
    call.read_once(options, clone).await?.value.ok_or_else(|| HttpError::internal("bug: a state is always there"))
}

/// The edits of a draft that the client may read. The others need no merge: whoever cannot read a key of a draft may
/// neither publish nor replace that draft.
fn readable<'a>(state: &'a State, authorizer: &Authorizer, draft: &FolderDraft) -> impl Iterator<Item = &'a KeyEdit> {
    state.edits_of(draft).filter(|edit| authorizer.key(edit.key.as_bytes()))
}

/// Merges on another thread, in the client's turn. An edit that the state `skips` needs no merge.
async fn merge(
    call: &ServerCall,
    seen: AuthorizedState,
    draft: FolderDraft,
    skips: fn(&State, &KeyEdit) -> bool,
) -> Result<MergeResults, HttpError> {
    let mut merger = ThreeWayMerger::new(call.context.config.max_value);
    let merge_all = move || {
        let (state, authorizer) = &*seen;
        let diverged = readable(state, authorizer, &draft).filter(|edit| state.has_diverged(&draft, edit));
        let diverged = diverged.filter(|edit| !skips(state, edit));
        let mut size = 0;
        MergeResults::from_iter(diverged.map(|KeyEdit { key, value }| {
            let published = state.published(key);
            size += published.as_ref().map_or(0, |published| published.bytes.len());
            let merged = match size > limits::MAX_PUSH {
                true => Err(MergeConflict::TooLarge),
                false => merger.merge(state.base_of(&draft, key), published.as_ref(), value.as_ref()),
            };
            (key.clone(), merged)
        }))
    };
    Ok(call.store.run_parser(&call.caller, usize::MAX, merge_all).await?)
}

/// A hash of the merged values, by which a client approves them. Empty if nothing was merged. Together with the
/// revision of the draft, it determines every value that publishing writes.
fn digest(merges: &MergeResults) -> String {
    let mut hash = None::<Sha256>;
    for (key, value) in merges.iter().filter_map(|(key, merged)| Some((key, merged.as_ref().ok()?))) {
        let hash = hash.get_or_insert_default();
        for part in [key.as_bytes(), &value.bytes, &value.flags.to_be_bytes()] {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part);
        }
    }
    hash.map_or(String::new(), |hash| codec::hex(&hash.finalize()[..16]))
}

fn refuse(reason: &str, cure: &str) -> HttpError {
    HttpError::new(StatusCode::CONFLICT, format!("{reason}. Nothing was written: {cure}"))
}

/// The merged values, if none is a conflict.
fn resolved(merges: MergeResults, name: &str) -> Result<Vec<KeyEdit>, HttpError> {
    let edit = |(key, merged): (Key, Result<FlaggedValue, MergeConflict>)| match merged {
        Ok(value) => Ok(KeyEdit { key, value: Some(value) }),
        Err(reason) => Err(refuse(
            &format!("Draft {name:?} conflicts with a later change of \"{key}\": {reason}"),
            "resolve the conflict, and store the draft again",
        )),
    };
    merges.into_iter().map(edit).collect()
}

/// `GET /v1/folder/draft/:prefix`
pub async fn preview(call: ServerCall) -> HandlerResult {
    let prefix = prefix(&call)?;
    let name = required(&call, "name")?;
    let seen = snapshot(&call, &ReadOptions::default()).await?;
    let (state, authorizer) = &*seen;

    // The client must be able to read at least a part of the folder.
    call.context.access.authorize_listing(authorizer, prefix.as_bytes())?;
    if !authorizer.permissions().allows_some(AclResource::Key, prefix.as_bytes(), AccessLevel::Read) {
        authorizer.demand(AclResource::Key, prefix.as_bytes(), AccessLevel::Read)?;
    }

    // A draft is hidden from a client that may read neither its prefix nor any of its keys.
    let draft = state.draft(&prefix, &name).ok_or_else(|| no_draft(&prefix, &name))?;
    if !authorizer.key(prefix.as_bytes()) && readable(state, authorizer, draft).next().is_none() {
        return Err(no_draft(&prefix, &name));
    }

    // Merge it with the folder as that is now, and show the result.
    let draft = draft.clone();
    let author_position = state.author_position(&draft, &call.store.stamp(&call.caller, state, ""));
    let merges = Arc::new(merge(&call, seen.clone(), draft.clone(), State::skips).await?);
    let render = move || render_preview(&seen, &prefix, &name, &draft, &merges, author_position);
    call.respond(HeaderMap::new(), true, None, render).await
}

/// `author_position` is the client's position among the authors of the draft, if it is one of them.
fn render_preview(
    seen: &AuthorizedState,
    prefix: &Key,
    name: &str,
    draft: &FolderDraft,
    merges: &Arc<MergeResults>,
    author_position: Option<usize>,
) -> Result<LazyJson, HttpError> {
    let (state, authorizer) = &**seen;
    let mut preview = api::Preview::default();
    preview.revision = state.folder_revision(prefix.as_bytes());
    preview.draft_revision = draft.revision;
    preview.merge = digest(merges);
    preview.author = draft.stamp.author.clone();
    preview.own = author_position == Some(0);
    preview.contributed = author_position.is_some();

    // The response also has each value that the draft replaces, so their size is limited.
    let edits = Vec::from_iter(readable(state, authorizer, draft).cloned());
    let mut replaced_size = 0;
    for edit in &edits {
        replaced_size += state.kv().get(edit.key.as_bytes()).map_or(0, |row| row.value.len());
        if replaced_size > limits::MAX_FOLDER_ANSWER {
            let text =
                format!("Draft {name:?} replaces more than {} MiB: split it", limits::MAX_FOLDER_ANSWER / limits::MIB);
            return Err(HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
        }
    }

    // The keys are encoded later, so their list holds the merged values until then.
    let merged_size = merges.values().flatten().map(|value| value.bytes.len()).sum();
    let (seen, draft, merges) = (seen.clone(), draft.clone(), merges.clone());
    let keys = LazyJson::list(edits, move |edit| preview_key(&seen.0, &draft, edit, merges.get(&edit.key)));
    Ok(LazyJson::envelope(&preview, [("Keys", keys.holding(merged_size))]))
}

fn preview_key(
    state: &State,
    draft: &FolderDraft,
    edit @ KeyEdit { key, value }: &KeyEdit,
    merged: Option<&Result<FlaggedValue, MergeConflict>>,
) -> api::PreviewKey {
    let secret = state.rules().is_secret(key.as_bytes());
    let entry = |value: &[u8], flags, modify_index| api::Entry {
        key: key.to_string(),
        value: value.into(),
        flags,
        modify_index,
        secret,
    };
    let result = merged.and_then(|merged| merged.as_ref().ok());
    let mut body = api::PreviewKey::default();
    body.key = key.to_string();
    body.before = state.kv().get(key.as_bytes()).map(|row| entry(&row.value, row.flags, row.modify_index));
    body.after = result.or(value.as_ref()).map(|value| entry(&value.bytes, value.flags, draft.revision));
    body.merged = result.is_some();
    body.skipped = state.skips(edit) && state.would_change(edit);
    if let Some(Err(conflict)) = merged {
        body.conflict = conflict.to_string();
        if let MergeConflict::Lines(marked) = conflict {
            body.marked = marked.clone();
        }
    }
    body
}

/// `PUT /v1/folder/draft/:prefix?merge=`
pub(super) async fn publish(call: &ServerCall, prefix: Key, name: &str, revision: u64) -> HandlerResult {
    let seen = snapshot(call, &ReadOptions::default()).await?;
    let (state, authorizer) = &*seen;
    let unmerged = FolderChange::Publish { prefix: prefix.clone(), name: name.into(), revision }.into();
    // Without that draft, the state refuses, or returns its first response to a repeated request.
    let Some(draft) = state.draft(&prefix, name).filter(|draft| draft.revision == revision) else {
        return written(call, call.write(unmerged).await?, name);
    };
    crate::acl::permit(state, authorizer.permissions(), &unmerged)?;
    let merges = merge(call, seen.clone(), draft.clone(), State::skips).await?;
    let is_approved = digest(&merges) == call.query.text("merge").unwrap_or_default();
    let edits = resolved(merges, name)?;
    if !is_approved {
        let reason = format!("Draft {name:?} now merges into another result than the one that was reviewed");
        return Err(refuse(&reason, "review it again"));
    }
    let merged = FolderCommit { prefix, base: Some(state.revision()), upload: None, edits, draft: None };
    let change = |merged| FolderChange::Merge { name: name.into(), revision, merged };
    let options = call.write_options()?;
    written(call, call.writer()?.with_options(&options).write_staged(merged, &change).await?, name)
}

/// `PUT /v1/folder/amend/:prefix`
pub async fn amend(call: ServerCall, body: Body) -> HandlerResult {
    let (mut commit, mut message, is_dry) = read_change(&call, body).await?;
    let (Some(NewDraft { name, canary, cas: Some(cas) }), Some(base)) = (&commit.draft, commit.base) else {
        return Err(HttpError::bad_request(
            "Missing Draft, Base or ?cas=: name the draft, and the revisions that you have read",
        ));
    };
    let seen = snapshot(&call, &ReadOptions::default()).await?;
    // Refuse revisions that this snapshot does not have yet. The state could reach them before the write, and then
    // accept what was merged with an older draft or folder.
    if base.max(*cas) > seen.0.revision().max(1) {
        return Err(refuse("Base or cas is ahead of the store", "read the folder again"));
    }
    // Combine the change with the draft, if that has the revision `cas`. Otherwise the state decides: it refuses a
    // wrong `cas`.
    if let Some(draft) = seen.0.draft(&commit.prefix, name).filter(|draft| draft.revision == *cas).cloned() {
        let new_message = if message.is_empty() { call.write_options()?.message } else { message };
        let stamp = call.store.stamp(&call.caller, &seen.0, &new_message);
        let earlier = (&draft.stamp, seen.0.edits_of(&draft).count());
        message = combined_message(earlier, (&stamp, commit.edits.len()), *canary != draft.canary);
        if message.len() > limits::MAX_MESSAGE {
            let reason = format!("The messages of draft {name:?} would have more than {} bytes", limits::MAX_MESSAGE);
            return Err(refuse(&reason, "publish the draft, or begin another"));
        }
        let merges = merge(&call, seen.clone(), draft.clone(), State::skips_in_draft).await?;
        let is_approved = digest(&merges) == call.query.text("merge").unwrap_or_default();
        let (added, overwrites) = (commit.edits, call.query.has("overwrite"));
        let combine = move || amended(&seen, &draft, (merges, is_approved), added, overwrites);
        commit.edits = call.store.run_parser(&call.caller, usize::MAX, combine).await??;
    }
    submit(&call, (commit, message, is_dry)).await
}

/// The message of an amended draft. It keeps the earlier ones, and names their author when somebody else takes over, because
/// the log shows only the last author. Each stamp comes with the number of its keys.
fn combined_message(
    (old, old_keys): (&AuthorStamp, usize),
    (new, new_keys): (&AuthorStamp, usize),
    sets_canaries: bool,
) -> String {
    let is_same_author = (&old.author, old.accessor) == (&new.author, new.accessor);
    // A client that has nothing to add can send back what it has read.
    let added = if new.message == old.message { "" } else { &new.message };
    if is_same_author {
        return Vec::from_iter([&*old.message, added].into_iter().filter(|part| !part.is_empty())).join("; ");
    }
    let changed = |keys: usize| format!("changed {keys} {}", if keys == 1 { "key" } else { "keys" });
    let earlier = if old.message.is_empty() { changed(old_keys) } else { old.message.clone() };
    let author = old.accessor.filter(|_| old.author.is_empty()).map_or_else(|| old.author.clone(), |id| id.to_string());
    let added = match added {
        "" if new_keys == 0 && sets_canaries => "chose the canaries".into(),
        "" => changed(new_keys),
        added => added.into(),
    };
    format!("{earlier} (by {author}); {added}")
}

/// The edits of a draft together with more changes of the published keys. The draft then begins at today's values, so
/// its merges become its own text, and nobody would be asked about them again.
fn amended(
    seen: &AuthorizedState,
    draft: &FolderDraft,
    (mut merges, is_approved): (MergeResults, bool),
    added: Vec<KeyEdit>,
    overwrites: bool,
) -> Result<Vec<KeyEdit>, HttpError> {
    let (state, authorizer) = &**seen;
    let name = &draft.name;
    if overwrites {
        added.iter().for_each(|edit| drop(merges.remove(&edit.key)));
    }
    let merged = resolved(merges, name)?;
    if let Some(KeyEdit { key, .. }) = merged.first().filter(|_| !is_approved) {
        let reason = format!("Draft {name:?} must be merged with a later change of \"{key}\"");
        return Err(refuse(&reason, "review that result, and name its digest in ?merge="));
    }
    // The merged values come last, so they replace the draft's own.
    let rebased = readable(state, authorizer, draft).cloned().chain(merged);
    let mut values = BTreeMap::from_iter(rebased.map(|edit| (edit.key, edit.value)));
    for KeyEdit { key, value } in added {
        authorizer.demand(AclResource::Key, key.as_bytes(), AccessLevel::Write)?;
        let base = state.published(&key);
        // The draft's value matters only if it differs from both the published value and the added one.
        let drafted = values.remove(&key).filter(|drafted| *drafted != base && *drafted != value);
        let value = match drafted.filter(|_| !overwrites) {
            None => value,
            // The added edit changes nothing, so the draft's value stays.
            Some(drafted) if value == base => drafted,
            Some(_) => {
                let reason = format!("This change of \"{key}\" conflicts with the one in draft {name:?}");
                return Err(refuse(&reason, "edit the key in the draft, or overwrite it there"));
            }
        };
        values.insert(key, value);
    }
    let edits = Vec::from_iter(
        values.into_iter().map(|(key, value)| KeyEdit { key, value }).filter(|edit| state.would_change(edit)),
    );
    if edits.iter().map(KeyEdit::size).sum::<usize>() > limits::MAX_PUSH {
        let text = format!("Draft {name:?} would have more than {} MiB: begin another", limits::MAX_PUSH / limits::MIB);
        return Err(HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
    }
    Ok(edits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_draft_keeps_each_message_with_its_author() {
        let stamp = |author: &str, message: &str| AuthorStamp {
            author: author.into(),
            message: message.into(),
            ..AuthorStamp::default()
        };
        for (old, (author, message, keys), expected) in [
            ("host", ("ops", "port", 1), "host; port"),
            ("host", ("ops", "host", 1), "host"),
            ("", ("ops", "", 1), ""),
            ("host", ("dev", "port", 1), "host (by ops); port"),
            ("", ("dev", "", 1), "changed 2 keys (by ops); changed 1 key"),
            ("host", ("dev", "host", 0), "host (by ops); chose the canaries"),
        ] {
            assert_eq!(combined_message((&stamp("ops", old), 2), (&stamp(author, message), keys), true), expected);
        }
    }
}
