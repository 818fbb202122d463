//! `/v1/folder`: the keys under a prefix as a unit, with rules, versions, drafts and reports.
//!
//! This file has the routes and what they share. `read.rs` and `write.rs` have most handlers.

mod canaries;
mod draft;
mod erase;
mod log;
mod merge;
mod read;
mod removals;
mod rollout;
mod search;
mod write;

use http::{Method, StatusCode};

use crate::api::time;
use crate::http::parameters::{ETAG, FRESH, QueryParameterSpec, UNDER, WAIT, flag, number, text, texts};
use crate::http::routes::{
    AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, ServerHandler, boxed,
};
use crate::http::server::reply::HttpError;
use crate::http::{ServerCall, extract};
use crate::state::Key;
use crate::state::folder::RevisionUnavailable;

pub(crate) use canaries::CanaryFilterCache;

const READ: &[Permission] = &[Permission::Key(AccessLevel::Read)];
const WRITE: &[Permission] = &[Permission::Key(AccessLevel::Write)];
const OPERATE: &[Permission] = &[Permission::Key(AccessLevel::Write), Permission::Operator(AccessLevel::Write)];
const PARTIAL: QueryParameterSpec =
    flag("partial", "Skips a file whose lock is in use, instead of refusing the whole change.");
const DRAFT: QueryParameterSpec = text("name", "The name of the draft.");

const INSTANCE: &[QueryParameterSpec] = &[
    number("instance", "A random number above 0 that identifies the reporting process among hosts with one name."),
    number("previous", "The `instance` of this host's last accepted report."),
];

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute::summary(
        "/v1/folder/rules",
        "Lists the rules of folders (blocking).",
        &[
            FRESH,
            WAIT,
            &[
                flag("extended", "Adds the fields `Inherit`, `Publisher`, `Files` and `ProtectedBy`."),
                text("prefix", "Only the rule with exactly this prefix. The response has its `X-Quorate-ETag`."),
            ],
        ],
        READ,
        |call, _| boxed(read::rules(call)),
    ),
    HttpRoute::summary(
        "/v1/folder/secrecy",
        "Shows which replicated prefixes are secret in their source datacenters (blocking).",
        &[FRESH, WAIT],
        READ,
        |call, _| boxed(read::secrecy(call)),
    ),
    change(
        Method::PUT,
        ("/v1/folder/rule/{*prefix}", OPERATE),
        "Sets the rule of a folder: versions, a format, a schema, secrecy, review.",
        (&[UNDER, ETAG], RequestBodyKind::Json("A rule.")),
        |call, body| boxed(write::set_rule(call, body)),
    ),
    change(
        Method::DELETE,
        ("/v1/folder/rule/{*prefix}", OPERATE),
        "Removes the rule of a folder, and the versions that no other rule keeps.",
        (&[UNDER, ETAG], RequestBodyKind::Nothing),
        |call, _| boxed(write::delete_rule(call)),
    ),
    HttpRoute::summary(
        "/v1/folder/content/{*prefix}",
        "Reads a folder's keys and revision, optionally at a past revision or with a draft applied (blocking).",
        &[
            FRESH,
            WAIT,
            &[
                number("at", "Shows the keys as they were at this revision."),
                number("since", "Only the changes after this revision, if the server still knows them."),
                text("draft", "Shows the keys with this draft applied."),
                text("host", "Applies the draft whose canary filter selects this host."),
                texts("host-meta", "Metadata of the host, as `key:value`."),
                text("contains", "Only keys whose name or value contains this string, ignoring case."),
            ],
        ],
        READ,
        |call, _| boxed(read::content(call)),
    ),
    change(
        Method::PUT,
        ("/v1/folder/content/{*prefix}", WRITE),
        "Writes and deletes keys of a folder in one revision, or stores that change as a draft.",
        (
            &[UNDER, &[number("cas", "The revision of the draft to replace, or 0 for a new draft."), PARTIAL]],
            RequestBodyKind::Json("The change."),
        ),
        |call, body| boxed(write::push(call, body)),
    ),
    HttpRoute::summary(
        "/v1/folder/log/{*prefix}",
        "Lists the revisions of a folder with their authors and messages, newest first (blocking).",
        &[
            FRESH,
            WAIT,
            &[
                number("limit", "The largest number of revisions. The default is 100."),
                number("before", "Only revisions below this one."),
                flag("rules", "Includes changes to folder rules."),
            ],
        ],
        READ,
        |call, _| boxed(log::get(call)),
    ),
    HttpRoute::summary(
        "/v1/folder/drafts/{*prefix}",
        "Lists the drafts of the folders under a prefix (blocking).",
        &[FRESH, WAIT],
        READ,
        |call, _| boxed(read::drafts(call)),
    ),
    change(
        Method::PUT,
        ("/v1/folder/amend/{*prefix}", WRITE),
        "Adds a change to a draft.",
        (
            &[
                UNDER,
                &[
                    number("cas", "The draft's current revision, or 0 for a new draft."),
                    flag("overwrite", "Replaces the draft's earlier changes to the same keys."),
                    text("merge", "The digest of the merged values that the draft's preview has shown."),
                ],
            ],
            RequestBodyKind::Json("The change."),
        ),
        |call, body| boxed(draft::amend(call, body)),
    ),
    HttpRoute::summary(
        "/v1/folder/draft/{*prefix}",
        "Shows a draft merged with its folder, or their conflicts.",
        &[&[DRAFT]],
        READ,
        |call, _| boxed(draft::preview(call)),
    ),
    change(
        Method::PUT,
        ("/v1/folder/draft/{*prefix}", WRITE),
        "Publishes a draft as one revision.",
        (
            &[
                UNDER,
                &[
                    DRAFT,
                    number(
                        "revision",
                        "The revision of the draft that was reviewed. Required where a rule demands a review.",
                    ),
                    PARTIAL,
                    flag("force", "Publishes even if the draft has failed on a canary host."),
                    text(
                        "merge",
                        "Merges with later changes of the folder, if the result has this digest. Can be empty.",
                    ),
                ],
            ],
            RequestBodyKind::Nothing,
        ),
        |call, _| boxed(write::publish(call)),
    ),
    change(
        Method::DELETE,
        ("/v1/folder/draft/{*prefix}", WRITE),
        "Discards a draft, whose ETag is its `Revision`.",
        (&[UNDER, ETAG, &[DRAFT]], RequestBodyKind::Nothing),
        |call, _| boxed(write::discard(call)),
    ),
    change(
        Method::PUT,
        ("/v1/folder/erase/{*key}", OPERATE),
        "Removes a leaked value from the versions, the drafts and the history.",
        (
            &[
                UNDER,
                &[flag("recurse", "Applies to all keys with this prefix."), flag("all", "Erases all old values.")],
            ],
            RequestBodyKind::Bytes("The leaked bytes, or nothing with `all`."),
        ),
        |call, body| boxed(erase::put(call, body)),
    ),
    HttpRoute::summary(
        "/v1/folder/removals/{*prefix}",
        "Lists the keys of a folder that will expire, and the erasures that count for its keys.",
        &[],
        READ,
        |call, _| boxed(removals::get(call)),
    ),
    change(
        Method::PUT,
        ("/v1/folder/report/{*prefix}", READ),
        "Reports which revision of a folder a host has applied, or why it has not.",
        (&[INSTANCE], RequestBodyKind::Json("The report.")),
        |call, body| boxed(write::report(call, body)),
    ),
    change(
        Method::DELETE,
        ("/v1/folder/report/{*prefix}", READ),
        "Removes the report of a host.",
        (
            &[
                &[
                    text("host", "The name of the host."),
                    flag("retire", "Also removes the host from the rollouts that expect it."),
                ],
                INSTANCE,
            ],
            RequestBodyKind::Nothing,
        ),
        |call, _| boxed(write::delete_report(call)),
    ),
    HttpRoute::summary(
        "/v1/folder/status/{*prefix}",
        "Lists the reports of the hosts that follow a folder (blocking).",
        &[FRESH, WAIT],
        READ,
        |call, _| boxed(read::status(call)),
    ),
    HttpRoute::summary(
        "/v1/folder/rollout/{*prefix}",
        "Lists the hosts that must apply a revision or a draft, each with its state (blocking).",
        &[
            FRESH,
            WAIT,
            &[
                number("revision", "A published revision. The default is the newest."),
                text("draft", "The name of a draft."),
            ],
        ],
        READ,
        |call, _| boxed(rollout::get(call)),
    ),
];

const fn change(
    method: Method,
    (path, needs): (&'static str, &'static [Permission]),
    docs: &'static str,
    (parameters, body): (&'static [&'static [QueryParameterSpec]], RequestBodyKind),
    handler: ServerHandler,
) -> HttpRoute {
    HttpRoute { method, path, docs, parameters, body, needs, by: ServedBy::Server, handler: Handler::Server(handler) }
}

/// The rest of the path. Can be empty.
fn prefix(call: &ServerCall) -> Result<Key, HttpError> {
    extract::key_after(&call.head.uri, call.route.path.split('{').next().unwrap_or_default())
}

/// A time in milliseconds since 1970, or nothing for 0.
pub(super) fn date(millis: u64) -> String {
    if millis == 0 { String::new() } else { time::date(millis / 1000) }
}

fn no_draft(prefix: &Key, name: &str) -> HttpError {
    HttpError::new(
        StatusCode::NOT_FOUND,
        format!("\"{prefix}\" has no draft {name:?}: it may be published or discarded"),
    )
}

/// 410. It names a key only if the client may see it.
fn gone(reason: &RevisionUnavailable, revision: u64, may_see: impl Fn(&Key) -> bool) -> HttpError {
    let name = |key: &Key| if may_see(key) { format!("\"{key}\"") } else { "a key".into() };
    let reason = match reason {
        RevisionUnavailable::Unversioned => {
            "no rule kept versions of all these keys then. Set one with quorate kv rule set".into()
        }
        RevisionUnavailable::Dropped(key) => {
            format!("{} has changed more often since than its rule keeps versions", name(key))
        }
        RevisionUnavailable::Erased(key) => format!("the value of {} was erased", name(key)),
    };
    HttpError::new(StatusCode::GONE, format!("Gone: revision {revision} is not stored any more, because {reason}"))
}
