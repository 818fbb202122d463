//! Changes of folders: rules, pushes, drafts and reports.

use std::collections::BTreeSet;

use axum::body::Body;
use http::{HeaderMap, StatusCode};

use super::{no_draft, prefix, rollout};
use crate::api::decode::Unknown;
use crate::api::{folder as api, json};
use crate::filter::Filter;
use crate::http::server::body::{self, Limit};
use crate::http::server::reply::{self, Failure};
use crate::http::v1::kv;
use crate::http::{Outcome, ServerCall, extract};
use crate::limits;
use crate::state::folder::{self, Commit, Edit, FolderChange, Format, NewDraft, Report, Rule, Skipped, Value};
use crate::state::{Key, Reply};
use crate::store::{ReadOptions, WriteOptions};

async fn change(call: &ServerCall, change: FolderChange) -> Outcome {
    kv::done(call.write(change.into()).await?)
}

/// `PUT /v1/folder/rule/:prefix`
pub async fn set_rule(call: ServerCall, body: Body) -> Outcome {
    let prefix = prefix(&call)?;
    // JSON escapes the quotes of the schema.
    let body = call.read_body(body, &Limit::new("Rule", 2 * limits::MAX_SCHEMA, "the size of a schema")).await?;
    let api::ExtendedRule {
        prefix: named, versions, format, schema, secret, review, inherit, publisher, files, ..
    } = body::json(&call, &body, Unknown::Refused)?;
    if !named.is_empty() && named != prefix.to_string() {
        return Err(Failure::bad_request(format!("The path names the prefix \"{prefix}\", and the body {named:?}")));
    }
    let known = Format::ALL.into_iter().find(|known| known.name() == format);
    if known.is_none() && !format.is_empty() {
        return Err(Failure::bad_request(format!(
            "Invalid Format {format:?}: expected one of {}",
            api::FORMATS.join(", ")
        )));
    }
    let rule = Rule { versions, format: known, schema, secret, review };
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

/// `DELETE /v1/folder/rule/:prefix`
pub async fn delete_rule(call: ServerCall) -> Outcome {
    change(&call, FolderChange::SetRule { prefix: prefix(&call)?, rule: None }).await
}

/// `PUT /v1/folder/content/:prefix`
pub async fn push(call: ServerCall, body: Body) -> Outcome {
    submit(&call, read_change(&call, body).await?).await
}

/// [`read_push`] for the body of a request.
pub(super) async fn read_change(call: &ServerCall, body: Body) -> Result<(Commit, String, bool), Failure> {
    let (prefix, cas, max_value) = (prefix(call)?, call.query.precondition("cas")?, call.edge.config.max_value);
    let body = call.read_body(body, &Limit::new("Push", limits::MAX_PUSH, "push it in parts")).await?;
    let is_small = body.len() <= limits::SMALL_REQUEST;
    let read = move || read_push(prefix.clone(), cas, &body, max_value);
    if is_small { call.offload().run_if_costly(read).await? } else { call.offload().run(read).await? }
}

pub(super) async fn submit(call: &ServerCall, (commit, message, is_dry): (Commit, String, bool)) -> Outcome {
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
fn read_push(prefix: Key, cas: Option<u64>, body: &[u8], max_value: usize) -> Result<(Commit, String, bool), Failure> {
    let push = serde_json::from_slice(body);
    let api::Push { base, message, set, delete, draft, canary, dry_run } =
        push.map_err(|error| Failure::bad_request(format!("Request decode failed: {}", without_values(&error))))?;
    if draft.is_empty() && !canary.is_empty() {
        return Err(Failure::bad_request("Missing Draft: only a draft can go to canaries, so give it a name"));
    }
    if draft.is_empty() && cas.is_some() {
        return Err(Failure::bad_request("Missing Draft: cas is the revision of a draft. For the folder, use Base"));
    }
    if message.len() > limits::MAX_MESSAGE {
        return Err(Failure::bad_request(format!("A message has at most {} bytes: shorten it", limits::MAX_MESSAGE)));
    }
    Filter::<api::Host>::parse(&canary).map_err(|error| Failure::bad_request(error.to_string()))?;
    let set =
        set.into_iter().map(|it| (it.key, Some(Value { bytes: it.value.into_boxed_slice().into(), flags: it.flags })));
    let (mut edits, mut names) = (Vec::new(), BTreeSet::new());
    for (key, value) in set.chain(delete.into_iter().map(|key| (key, None))) {
        let key = extract::bounded(key.as_bytes())?;
        if let Some(size) = value.as_ref().map(|value| value.bytes.len()).filter(|size| *size > max_value) {
            let text = format!(
                "Value of \"{key}\" too large: {size} bytes, the limit is {max_value} bytes (limits.kv_max_value_size)"
            );
            return Err(Failure::new(StatusCode::PAYLOAD_TOO_LARGE, text));
        }
        if !names.insert(key.clone()) {
            return Err(Failure::bad_request(format!("\"{key}\" is in the push twice: name each key once")));
        }
        edits.push(Edit { key, value });
    }
    let draft = (!draft.is_empty()).then_some(NewDraft { name: draft, canary, cas });
    Ok((Commit { prefix, base, upload: None, edits, draft }, message, dry_run))
}

/// The decoder quotes a text that stands in the wrong place.
fn without_values(error: &serde_json::Error) -> String {
    let text = error.to_string();
    match text.rsplit_once(", expected ") {
        Some((_, expected)) if text.starts_with("invalid ") => format!("expected {expected}"),
        _ => text,
    }
}

pub(super) fn written(call: &ServerCall, reply: Reply, draft: &str) -> Outcome {
    match reply {
        Reply::Folder(folder::Outcome::Written(revision)) => Ok(succeeded(call, revision, &Skipped::default())),
        Reply::Folder(folder::Outcome::WrittenInPart(revision, skipped)) => Ok(succeeded(call, revision, &skipped)),
        Reply::Folder(folder::Outcome::NoDraft) => Err(no_draft(&prefix(call)?, draft)),
        Reply::Folder(folder::Outcome::OwnDraft) => Err(Failure::new(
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

fn succeeded(call: &ServerCall, revision: u64, skipped: &Skipped) -> reply::Response {
    let mut written = api::ExtendedWritten::default();
    written.revision = revision;
    written.skipped = skipped.keys.iter().map(Key::to_string).collect();
    written.more_skipped = (skipped.more > 0).then_some(skipped.more);
    reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&written, call.style()))
}

pub(super) fn required(call: &ServerCall, name: &str) -> Result<String, Failure> {
    let value = call.query.text(name).filter(|value| !value.is_empty());
    value.map(Into::into).ok_or_else(|| Failure::bad_request(format!("Missing parameter: ?{name}=")))
}

/// `PUT /v1/folder/draft/:prefix`
pub async fn publish(call: ServerCall) -> Outcome {
    let (prefix, name) = (prefix(&call)?, required(&call, "name")?);
    let revision = match call.query.precondition("revision")? {
        Some(revision) => revision,
        None => {
            let newest = |state: &crate::state::State| state.draft(&prefix, &name).map_or(0, |draft| draft.revision);
            call.store.unchecked().glance(&ReadOptions::default(), newest).await?.value.unwrap_or(0)
        }
    };
    rollout::check_canaries(&call, &prefix, &name).await?;
    if call.query.has("merge") {
        return Box::pin(super::draft::publish(&call, prefix, &name, revision)).await;
    }
    let reply = call.write(FolderChange::Publish { prefix, name: name.clone(), revision }.into()).await?;
    written(&call, reply, &name)
}

/// `DELETE /v1/folder/draft/:prefix`
pub async fn discard(call: ServerCall) -> Outcome {
    change(&call, FolderChange::Discard { prefix: prefix(&call)?, name: required(&call, "name")? }).await
}

/// `PUT /v1/folder/report/:prefix`
pub async fn report(call: ServerCall, body: Body) -> Outcome {
    let limit = Limit::new("Request body", call.edge.config.max_body, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    let api::Report { host, revision, draft, mut error } = body::json(&call, &body, Unknown::Refused)?;
    // A refusal would hide that the host has failed.
    error.truncate(error.floor_char_boundary(limits::MAX_REPORT_ERROR));
    change(&call, report_of(&call, host, Some(Report { revision, draft, error }))?).await
}

/// Stores or removes a report.
fn report_of(call: &ServerCall, host: String, report: Option<Report>) -> Result<FolderChange, Failure> {
    let prefix = prefix(call)?;
    match (call.query.precondition("instance")?, call.query.precondition("previous")?) {
        (Some(0), _) | (None, Some(_)) => Err(Failure::bad_request("Invalid instance: send a random number above 0")),
        (Some(instance), previous) => Ok(FolderChange::InstanceReport { prefix, host, instance, previous, report }),
        (None, None) => Ok(FolderChange::Report { prefix, host, report }),
    }
}

/// `DELETE /v1/folder/report/:prefix`
pub async fn delete_report(call: ServerCall) -> Outcome {
    let prefix = prefix(&call)?;
    let host = required(&call, "host")?;
    call.query.check_exclusive(&["retire", "instance"])?;
    let retires = call.query.switch("retire")?;
    let removal = if retires { FolderChange::RetireHost { prefix, host } } else { report_of(&call, host, None)? };
    change(&call, removal).await
}
