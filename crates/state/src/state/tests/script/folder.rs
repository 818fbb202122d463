//! The commands of scripts for folders. An edit is `KEY:VALUE`, `KEY:VALUE:FLAGS`, or `KEY` to delete.
//!
//! ```text
//! rule PREFIX [versions=N] [review=true] [format=F]       drop-rule PREFIX       erase KEY REVISION [history=N]
//! push PREFIX EDIT... [base=N] [parts=N] [draft=NAME]       upload PART EDIT...
//! publish PREFIX NAME REVISION       discard PREFIX NAME
//! report PREFIX HOST [REVISION] [instance=N] [previous=N]
//! merge PREFIX NAME REVISION EDIT... [base=N] [parts=N]
//! versions PREFIX      drafts      reports PREFIX      folder PREFIX [at=N] [since=N]       reads
//! ```
//! Every write takes `by=AUTHOR`, `message=TEXT` and `expire=SECONDS`.

use super::*;
use crate::state::folder::{
    AuthorStamp, FlaggedValue, FolderChange, FolderCommit, FolderRule, KeyEdit, KeyVersionContent, NewDraft,
    RolloutReport, ValueFormat, VersionErasure,
};
use quorate_testkit::script::Arguments;

pub const WRITES: [&str; 9] = ["merge", "rule", "drop-rule", "erase", "push", "upload", "publish", "discard", "report"];

pub fn change(name: &str, args: Args<'_, '_>) -> Parsed<Command> {
    let (first, upload) = (next(args)?, id_of("upload"));
    let prefix = Key::from(&*first);
    let change = match name {
        "rule" => {
            let (versions, review) = (args.parse_key("versions")?.unwrap_or(0), args.take_key("review").is_some());
            let format =
                args.take_key("format").and_then(|arg| ValueFormat::ALL.into_iter().find(|it| it.name() == arg));
            FolderChange::SetRule {
                prefix,
                rule: Some(FolderRule { versions, review, format, ..FolderRule::default() }),
            }
        }
        "drop-rule" => FolderChange::SetRule { prefix, rule: None },
        "erase" => {
            let (versions, history) = (vec![(prefix.clone(), next(args)?.parse()?)], args.parse_key("history")?);
            let erasure = VersionErasure { drafts: versions.clone(), versions, history: history.unwrap_or(0) };
            FolderChange::Erase { prefix, recurse: false, erasure }
        }
        "push" => FolderChange::Commit(FolderCommit {
            prefix,
            base: args.parse_key("base")?,
            upload: args.parse_key("parts")?.map(|parts| (upload, parts)),
            draft: args.parse_key("draft")?.map(|name| NewDraft { name, canary: String::new(), cas: None }),
            edits: edits(args),
        }),
        "upload" => FolderChange::Stage { upload, part: first.parse()?, edits: edits(args) },
        "publish" => FolderChange::Publish { prefix, name: next(args)?, revision: next(args)?.parse()? },
        "merge" => FolderChange::Merge {
            name: next(args)?,
            revision: next(args)?.parse()?,
            merged: FolderCommit {
                prefix,
                base: args.parse_key("base")?,
                upload: args.parse_key("parts")?.map(|parts| (upload, parts)),
                edits: edits(args),
                draft: None,
            },
        },
        "discard" => FolderChange::Discard { prefix, name: next(args)? },
        _ => {
            let (host, revision) = (next(args)?, args.next_pos().map(|revision| revision.parse()).transpose()?);
            let report = revision.map(|revision| RolloutReport { revision, ..RolloutReport::default() });
            match args.parse_key("instance")? {
                None => FolderChange::Report { prefix, host, report },
                Some(instance) => FolderChange::InstanceReport {
                    prefix,
                    host,
                    instance,
                    previous: args.parse_key("previous")?,
                    report,
                },
            }
        }
    };
    Ok(change.into())
}

fn edits(args: Args<'_, '_>) -> Vec<KeyEdit> {
    let edit = |text: &str| match text.split_once(':') {
        Some((key, value)) => {
            let flagged = value.rsplit_once(':').and_then(|(value, flags)| Some((value, flags.parse().ok()?)));
            let (value, flags) = flagged.unwrap_or((value, 0));
            KeyEdit { key: key.into(), value: Some(FlaggedValue { bytes: value.to_owned().into(), flags }) }
        }
        None => KeyEdit { key: text.into(), value: None },
    };
    args.rest_pos().into_iter().map(edit).collect()
}

/// The stamp and the expiry of a write, if it has one of them.
pub fn annotation(args: Args<'_, '_>) -> Parsed<Option<(AuthorStamp, Option<Duration>)>> {
    let (author, message) = (args.parse_key::<String>("by")?, args.parse_key("message")?.unwrap_or_default());
    let expire = args.parse_key("expire")?.map(Duration::from_secs);
    let is_annotated = author.is_some() || expire.is_some();
    Ok(is_annotated
        .then(|| (AuthorStamp { author: author.unwrap_or_default(), message, ..AuthorStamp::default() }, expire)))
}

pub fn read(state: &State, name: &str, args: Args<'_, '_>) -> Output {
    let prefix = args.next_pos().unwrap_or("").as_bytes();
    let mut out = String::new();
    match name {
        "versions" => {
            for (key, version) in state.versions().under(prefix) {
                let content = match &version.content {
                    KeyVersionContent::Value(value) => format!("{:?}", String::from_utf8_lossy(&value.bytes)),
                    other => format!("{other:?}"),
                };
                let stamp = state.versions().stamp(version.revision);
                let stamp = stamp.map_or(String::new(), |it| format!(" by {} {:?}", it.author, it.message));
                writeln!(out, "{key} at {}: {content}{stamp}", version.revision)?;
            }
        }
        "drafts" => {
            for draft in state.drafts(prefix) {
                let keys = Vec::from_iter(state.edits_of(draft).map(|edit| &edit.key));
                writeln!(out, "{} {} at {} on {}: {keys:?}", draft.prefix, draft.name, draft.revision, draft.base)?;
            }
        }
        "reports" => {
            state.reports(prefix).try_for_each(|(host, row)| writeln!(out, "{host} {}", row.report.revision))?
        }
        _ => match (args.parse_key("at")?, args.parse_key("since")?) {
            (Some(at), _) => match state.keys_at(prefix, true, at) {
                Ok(then) => then.prefix(prefix).try_for_each(|(key, row)| writeln!(out, "{key} = {:?}", row.value))?,
                Err(reason) => writeln!(out, "{reason:?}")?,
            },
            (None, Some(since)) => writeln!(out, "deleted {:?}", state.deleted_since(prefix, since))?,
            (None, None) => writeln!(out, "revision {}", state.folder_revision(prefix))?,
        },
    }
    Ok(out)
}
