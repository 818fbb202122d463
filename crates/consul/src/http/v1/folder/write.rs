//! Changes of folders: rules, pushes, drafts and reports.

use std::collections::BTreeSet;

use axum::body::Body;
use http::{HeaderMap, StatusCode};

use super::read::may_read_rule;
use super::{no_draft, prefix, rollout};
use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::api::decode::Unknown;
use crate::api::{folder as api, json};
use crate::filter::Filter;
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::reply::{self, HttpError};
use crate::http::v1::kv;
use crate::http::{HandlerResult, ServerCall, extract};
use crate::limits;
use crate::state::folder::{
    self, FlaggedValue, FolderChange, FolderCommit, FolderRule, KeyEdit, NewDraft, RolloutReport, SkippedKeys,
    ValueFormat,
};
use crate::state::{CommandReply, Key, State};
use crate::store::{ReadOptions, WriteOptions};

async fn change(call: &ServerCall, change: FolderChange) -> HandlerResult {
    kv::done(call.write(change.into()).await?)
}

/// `PUT /v1/folder/rule/:prefix`
pub async fn set_rule(call: ServerCall, body: Body) -> HandlerResult {
    let prefix = prefix(&call)?;
    // JSON escapes the quotes of the schema.
    let body = call.read_body(body, &BodyLimit::new("Rule", 2 * limits::MAX_SCHEMA, "the size of a schema")).await?;
    let api::ExtendedRule {
        prefix: named, versions, format, schema, secret, review, inherit, publisher, files, ..
    } = body::json(&call, &body, Unknown::Refused)?;
    if !named.is_empty() && named != prefix.to_string() {
        return Err(HttpError::bad_request(format!("The path names the prefix \"{prefix}\", and the body {named:?}")));
    }
    let known = ValueFormat::ALL.into_iter().find(|known| known.name() == format);
    if known.is_none() && !format.is_empty() {
        return Err(HttpError::bad_request(format!(
            "Invalid Format {format:?}: expected one of {}",
            api::FORMATS.join(", ")
        )));
    }
    check_named(&call, &prefix, &body, review).await?;
    let rule = FolderRule { versions, format: known, schema, secret, review };
    let file = |api::FileRule { pattern, format, encoding, schema, .. }| folder::FileRule {
        pattern,
        format,
        encoding,
        schema,
    };
    let extension = folder::RuleExtension { inherit, publisher, files: files.into_iter().map(file).collect() };
    let set = match extension == folder::RuleExtension::default() {
        true => FolderChange::SetRule { prefix, rule: Some(rule) },
        false => FolderChange::SetExtendedRule { prefix, rule, extension },
    };
    change(&call, set).await
}

/// Refuses a rule that would end a protection by leaving out its field.
async fn check_named(call: &ServerCall, prefix: &Key, body: &[u8], has_review: bool) -> Result<(), HttpError> {
    let protections = |state: &State, authorizer: &Authorizer| {
        let old = state.rules().at(prefix).filter(|_| may_read_rule(authorizer, prefix));
        Ok(old.map(|old| [old.rule.secret, old.rule.review, has_review && !old.extension.publisher.is_empty()]))
    };
    let are_set = call.read_once(&ReadOptions::default(), protections).await?.value.flatten().unwrap_or_default();
    let mut fields = ["Secret", "Review", "Publisher"].into_iter().zip(are_set);
    match fields.find(|(name, is_set)| *is_set && !body::has_field(body, name)) {
        None => Ok(()),
        Some((name, _)) => Err(HttpError::bad_request(format!(
            "Missing {name}: the rule of \"{prefix}\" has it now. Nothing was written: send it to keep it, or to end it"
        ))),
    }
}

/// `DELETE /v1/folder/rule/:prefix`
pub async fn delete_rule(call: ServerCall) -> HandlerResult {
    change(&call, FolderChange::SetRule { prefix: prefix(&call)?, rule: None }).await
}

/// `PUT /v1/folder/content/:prefix`
pub async fn push(call: ServerCall, body: Body) -> HandlerResult {
    let (mut commit, message, is_dry) = read_change(&call, body).await?;
    if commit.draft.is_none() && !call.query.has("partial") {
        // Each edit takes several lookups, so another thread searches a long push for locked files.
        let state = call.store.unchecked().read_local(State::clone);
        let is_long = commit.edits.len() > limits::INLINE_ROWS;
        let search = move || {
            let locked = Vec::from_iter(commit.edits.iter().filter(|edit| state.meets_locked_file(edit)).cloned());
            (commit, locked)
        };
        let locked;
        (commit, locked) = call.offload().run_if(is_long, search).await?;
        call.store.unchecked().read_local(|state| check_whole(&call, state, locked.iter()))?;
    }
    submit(&call, (commit, message, is_dry)).await
}

/// Refuses a change that would apply only in part, because a lock uses one of its files, unless the request has
/// `partial`. If a lock comes after this check, the write still skips that file.
fn check_whole<'a>(
    call: &ServerCall,
    state: &State,
    mut edits: impl Iterator<Item = &'a KeyEdit>,
) -> Result<(), HttpError> {
    // A client that may not write the key gets the refusal of the write instead, and learns nothing about the lock.
    let may_write = |edit: &KeyEdit| {
        let authorizer = call.store.local_authorizer(&call.caller);
        authorizer.is_ok_and(|it| it.permissions().allows(AclResource::Key, edit.key.as_bytes(), AccessLevel::Write))
    };
    match edits.find(|edit| !call.query.has("partial") && state.meets_locked_file(edit) && may_write(edit)) {
        None => Ok(()),
        Some(KeyEdit { key, .. }) => Err(HttpError::new(
            StatusCode::CONFLICT,
            format!(
                "A lock uses the file \"{key}\". Nothing was written: wait until it is free, or skip it with -partial"
            ),
        )),
    }
}

/// [`read_push`] for the body of a request.
pub(super) async fn read_change(call: &ServerCall, body: Body) -> Result<(FolderCommit, String, bool), HttpError> {
    let (prefix, cas, max_value) = (prefix(call)?, call.query.precondition("cas")?, call.context.config.max_value);
    let body = call.read_body(body, &BodyLimit::new("Push", limits::MAX_PUSH, "push it in parts")).await?;
    let is_small = body.len() <= limits::SMALL_REQUEST;
    let read = move || read_push(prefix.clone(), cas, &body, max_value);
    if is_small { call.offload().run_if_costly(read).await? } else { call.offload().run(read).await? }
}

pub(super) async fn submit(
    call: &ServerCall,
    (commit, message, is_dry): (FolderCommit, String, bool),
) -> HandlerResult {
    let mut options = call.write_options()?;
    if !message.is_empty() {
        options = WriteOptions { message, ..options };
    }
    let reply = match is_dry {
        true => Box::pin(call.store.writer(&call.caller).dry_run(commit)).await?,
        false => call.writer()?.with_options(&options).commit(commit).await?,
    };
    written(call, reply, "")
}

/// The change, its message, and whether it is only checked.
fn read_push(
    prefix: Key,
    cas: Option<u64>,
    body: &[u8],
    max_value: usize,
) -> Result<(FolderCommit, String, bool), HttpError> {
    let push = serde_json::from_slice(body);
    let api::Push { base, message, set, delete, draft, canary, dry_run } =
        push.map_err(|error| HttpError::bad_request(format!("Request decode failed: {}", without_values(&error))))?;
    if draft.is_empty() && !canary.is_empty() {
        return Err(HttpError::bad_request("Missing Draft: only a draft can go to canaries, so give it a name"));
    }
    if draft.is_empty() && cas.is_some() {
        return Err(HttpError::bad_request("Missing Draft: cas is the revision of a draft. For the folder, use Base"));
    }
    if message.len() > limits::MAX_MESSAGE {
        return Err(HttpError::bad_request(format!("A message has at most {} bytes: shorten it", limits::MAX_MESSAGE)));
    }
    Filter::<api::Host>::parse(&canary).map_err(|error| HttpError::bad_request(error.to_string()))?;
    let set = set
        .into_iter()
        .map(|it| (it.key, Some(FlaggedValue { bytes: it.value.into_boxed_slice().into(), flags: it.flags })));
    let (mut edits, mut names) = (Vec::new(), BTreeSet::new());
    for (key, value) in set.chain(delete.into_iter().map(|key| (key, None))) {
        let key = extract::bounded(key.as_bytes())?;
        if let Some(size) = value.as_ref().map(|value| value.bytes.len()).filter(|size| *size > max_value) {
            let text = format!(
                "Value of \"{key}\" too large: {size} bytes, the limit is {max_value} bytes (limits.kv_max_value_size)"
            );
            return Err(HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
        }
        if !names.insert(key.clone()) {
            return Err(HttpError::bad_request(format!("\"{key}\" is in the push twice: name each key once")));
        }
        edits.push(KeyEdit { key, value });
    }
    let draft = (!draft.is_empty()).then_some(NewDraft { name: draft, canary, cas });
    Ok((FolderCommit { prefix, base, upload: None, edits, draft }, message, dry_run))
}

/// The text of a decoding error, without the value that the decoder quotes from the body.
fn without_values(error: &serde_json::Error) -> String {
    let text = error.to_string();
    match text.rsplit_once(", expected ") {
        Some((_, expected)) if text.starts_with("invalid ") => format!("expected {expected}"),
        _ => text,
    }
}

pub(super) fn written(call: &ServerCall, reply: CommandReply, draft: &str) -> HandlerResult {
    match reply {
        CommandReply::Folder(folder::FolderCommitOutcome::Written(revision)) => {
            Ok(succeeded(call, revision, &SkippedKeys::default()))
        }
        CommandReply::Folder(folder::FolderCommitOutcome::WrittenInPart(revision, skipped)) => {
            Ok(succeeded(call, revision, &skipped))
        }
        CommandReply::Folder(folder::FolderCommitOutcome::NoDraft) => Err(no_draft(&prefix(call)?, draft)),
        CommandReply::Folder(folder::FolderCommitOutcome::OwnDraft) => Err(HttpError::new(
            StatusCode::FORBIDDEN,
            format!(
                "{}: you have written draft {draft:?}, so another token must publish it, or without access control \
                 another host",
                folder::REVIEW_REQUIRED
            ),
        )),
        reply => kv::done(reply),
    }
}

fn succeeded(call: &ServerCall, revision: u64, skipped: &SkippedKeys) -> reply::Response {
    let mut written = api::ExtendedWritten::default();
    written.revision = revision;
    written.skipped = skipped.keys.iter().map(Key::to_string).collect();
    written.more_skipped = (skipped.more > 0).then_some(skipped.more);
    reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&written, call.style()))
}

pub(super) fn required(call: &ServerCall, name: &str) -> Result<String, HttpError> {
    let value = call.query.text(name).filter(|value| !value.is_empty());
    value.map(Into::into).ok_or_else(|| HttpError::bad_request(format!("Missing parameter: ?{name}=")))
}

/// `PUT /v1/folder/draft/:prefix`
pub async fn publish(call: ServerCall) -> HandlerResult {
    let (prefix, name) = (prefix(&call)?, required(&call, "name")?);
    let named = call.query.precondition("revision")?;
    // Find the draft's current revision, for a request that names none. It is 0 if there is no such draft, which the
    // write then reports.
    let newest = |state: &State, authorizer: &Authorizer| {
        let Some(draft) = state.draft(&prefix, &name) else { return Ok(Ok(0)) };
        let needs_review = |edit: &KeyEdit| {
            let key = edit.key.as_bytes();
            state.rules().review_of(key).is_some()
                && authorizer.permissions().allows(AclResource::Key, key, AccessLevel::Write)
        };
        if named.is_none() && state.edits_of(draft).any(needs_review) {
            let reason =
                "Missing parameter: ?revision= names the draft that you have reviewed, which its author can replace";
            return Ok(Err(HttpError::bad_request(reason)));
        }
        Ok(check_whole(&call, state, state.edits_of(draft)).map(|()| draft.revision))
    };
    let newest = call.read_once(&ReadOptions::default(), newest).await?.value.unwrap_or(Ok(0))?;
    let revision = named.unwrap_or(newest);
    rollout::check_canaries(&call, &prefix, &name).await?;
    if call.query.has("merge") {
        return Box::pin(super::draft::publish(&call, prefix, &name, revision)).await;
    }
    let reply = call.write(FolderChange::Publish { prefix, name: name.clone(), revision }.into()).await?;
    written(&call, reply, &name)
}

/// `DELETE /v1/folder/draft/:prefix`
pub async fn discard(call: ServerCall) -> HandlerResult {
    change(&call, FolderChange::Discard { prefix: prefix(&call)?, name: required(&call, "name")? }).await
}

/// `PUT /v1/folder/report/:prefix`
pub async fn report(call: ServerCall, body: Body) -> HandlerResult {
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    let api::Report { host, revision, draft, mut error } = body::json(&call, &body, Unknown::Refused)?;
    // A refusal would hide that the host has failed.
    error.truncate(error.floor_char_boundary(limits::MAX_REPORT_ERROR));
    change(&call, report_of(&call, host, Some(RolloutReport { revision, draft, error }))?).await
}

/// Stores or removes a report.
fn report_of(call: &ServerCall, host: String, report: Option<RolloutReport>) -> Result<FolderChange, HttpError> {
    let prefix = prefix(call)?;
    match (call.query.precondition("instance")?, call.query.precondition("previous")?) {
        (Some(0), _) | (None, Some(_)) => Err(HttpError::bad_request("Invalid instance: send a random number above 0")),
        (Some(instance), previous) => Ok(FolderChange::InstanceReport { prefix, host, instance, previous, report }),
        (None, None) => Ok(FolderChange::Report { prefix, host, report }),
    }
}

/// `DELETE /v1/folder/report/:prefix`
pub async fn delete_report(call: ServerCall) -> HandlerResult {
    let prefix = prefix(&call)?;
    let host = required(&call, "host")?;
    call.query.check_exclusive(&["retire", "instance"])?;
    let retires = call.query.switch("retire")?;
    let removal = if retires { FolderChange::RetireHost { prefix, host } } else { report_of(&call, host, None)? };
    change(&call, removal).await
}
