//! `/v1/kv`: reads, writes and deletes keys.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use hyper::body::Body as _;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use uuid::Uuid;

use super::listing::{self, KeyListFormat, KeyListPage, KeyListQuery};
use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::api::json::{self, Writer};
use crate::api::phrase;
use crate::http::extract::{self, QueryParams};
use crate::http::parameters::{FRESH, UNDER, WAIT, duration, flag, number, text};
use crate::http::routes::{Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::BodyLimit;
use crate::http::server::charging;
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, ServerCall};
use crate::limits;
use crate::state::{Command, CommandReply, Key, KvRow, KvTable, State, WatchSubject};
use crate::store::{ReadResponse, ReadResult, WatchScope};

/// A list that visits more keys than this is built on a background thread.
const INLINE_KEYS: usize = 1_000;
/// While locks are delayed, an attempt to acquire a semaphore fails only after this pause, because Consul's clients
/// retry at once.
const SEMAPHORE_PAUSE: Duration = Duration::from_millis(500);

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/kv/{*key}",
        docs: "Reads a key, or lists the keys with a prefix (blocking).",
        parameters: &[
            FRESH,
            WAIT,
            &[
                flag("raw", "Returns only the value, without JSON or base64."),
                flag("recurse", "Applies to all keys with this prefix."),
                flag("keys", "Lists only the names of the keys with this prefix."),
                text("separator", "With `keys`: groups names up to this string. `/` lists one folder level."),
                text("seperator", "An old spelling of `separator`."),
                number("limit", "The page size. Pass the header `X-Quorate-Next` as the next `start_after`."),
                text("start_after", "Only keys after this one."),
                number("at", "Shows the keys as they were at this index."),
            ],
        ],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Key(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(get(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/kv/{*key}",
        docs: "Writes a key, optionally with check-and-set (`cas`) or a lock operation (`acquire`, `release`).",
        parameters: &[
            UNDER,
            &[
                number("flags", "A number to store with the value."),
                number("cas", "Writes only if this is the key's `ModifyIndex`. With 0, the key must not exist."),
                text("acquire", "Takes the lock of the key for this session."),
                text("release", "Releases the lock that this session holds."),
                duration("expire", "Deletes the key after this time, unless it is written again."),
            ],
        ],
        body: RequestBodyKind::Bytes("The value."),
        needs: &[Permission::Key(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(put(call, body))),
    },
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/kv/{*key}",
        docs: "Deletes a key, optionally with check-and-set (`cas`), or all keys with a prefix (`recurse`).",
        parameters: &[
            UNDER,
            &[
                flag("recurse", "Applies to all keys with this prefix."),
                number("cas", "Deletes only if this is the key's `ModifyIndex`."),
            ],
        ],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Key(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(delete(call))),
    },
];

/// The characters to escape in `X-Quorate-Next`, so that a client can append the value to `?start_after=` unchanged.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

/// `GET /v1/kv/:key`
pub async fn get(call: ServerCall) -> HandlerResult {
    let query = &call.query;
    let key = extract::key(&call.head.uri)?;
    if query.has("keys") {
        let separator = query.bytes("separator").or_else(|| query.bytes("seperator")).unwrap_or_default();
        return Box::pin(list_keys(
            &call,
            KeyLookupName::new(key),
            KeyListFormat::Names { separator: separator.to_vec() },
        ))
        .await;
    }
    if query.has("recurse") {
        return Box::pin(list_keys(&call, KeyLookupName::new(key), KeyListFormat::Entries)).await;
    }
    check_named(&key)?;
    read_key(&call, KeyLookupName::new(key)).await
}

/// The name in a read. Consul redirects `a//b` and `/a/b` to `a/b`, and templates that join paths rely on it. So a read
/// that finds nothing under its name tries that one.
struct KeyLookupName {
    exact: Key,
    cleaned: Option<Key>,
}

impl KeyLookupName {
    fn new(exact: Key) -> KeyLookupName {
        let bytes = exact.as_bytes();
        let is_extra = |at: usize| bytes[at] == b'/' && (at == 0 || bytes[at - 1] == b'/');
        let cleaned = || (0..bytes.len()).filter(|at| !is_extra(*at)).map(|at| bytes[at]).collect::<Vec<u8>>();
        let cleaned = (0..bytes.len()).any(is_extra).then(|| Key::from(&cleaned()[..]));
        KeyLookupName { exact, cleaned }
    }

    /// The common prefix of the exact and the cleaned name.
    fn prefix(&self) -> Key {
        let Some(cleaned) = &self.cleaned else { return self.exact.clone() };
        let same = self.exact.as_bytes().iter().zip(cleaned.as_bytes()).take_while(|(a, b)| a == b).count();
        Key::from(&cleaned.as_bytes()[..same])
    }

    /// Reads the exact name, and then the cleaned one if that finds nothing or is refused. Fails only if the client may
    /// read neither name.
    fn find<T>(&self, read: impl Fn(&Key) -> Result<Option<T>, HttpError>) -> Result<Option<T>, HttpError> {
        match (read(&self.exact), &self.cleaned) {
            (Ok(None), Some(cleaned)) => Ok(read(cleaned).unwrap_or_default()),
            (Err(refused), Some(cleaned)) => read(cleaned).map_err(|_| refused),
            (found, _) => found,
        }
    }
}

/// Reads one key.
async fn read_key(call: &ServerCall, name: KeyLookupName) -> HandlerResult {
    let options = call.query.read_options()?;
    // With two names to try, the read covers all keys with their common prefix.
    let prefix = name.prefix();
    let has_one_name = name.cleaned.is_none();

    // Read the row as it was at `?at=`, or else from the current state, which may block.
    let undo_changes = {
        let first = prefix.clone();
        move |now: &KvTable, at, _: &Authorizer| {
            // The key followed by a zero byte is the next possible key, so the range has only this one.
            let end = if has_one_name { Some([first.as_bytes(), b"\0"].concat()) } else { None };
            now.as_of_between(at, first.as_bytes(), b"", end.as_deref())
        }
    };
    let response = if let Some((past, authorizer)) = read_past(call, &prefix, !has_one_name, undo_changes).await? {
        let entry = find_row(&name, past.value.as_ref().unwrap_or(&KvTable::default()), &authorizer)?;
        past.map(|_| entry)
    } else {
        let scope = if has_one_name { WatchScope::Key } else { WatchScope::Prefix };
        let reading = call.read(&options, scope(WatchSubject::Kv, prefix.clone()), |state, authorizer| {
            let table = state.kv();
            let value = find_row(&name, table, authorizer)?;
            // Unless the exact name alone decides the result, a change under either name must raise the index.
            let is_exact = match &value {
                Some((key, _)) => *key == name.exact,
                None => has_one_name,
            };
            let index =
                if is_exact { table.key_index(name.exact.as_bytes()) } else { table.prefix_index(prefix.as_bytes()) };
            Ok(ReadResult { value, index })
        });
        reading.await?
    };

    // Respond. A large value is charged to the client's budget.
    let mut headers = reply::indexed(&response);
    let Some((key, row)) = response.value else { return Ok(reply::empty(StatusCode::NOT_FOUND, headers)) };
    if let Some(holder) = row.holder {
        headers.insert(reply::FENCE, holder.fence.into());
    }
    if row.value.len() > limits::UNCOUNTED_BYTES {
        return Box::pin(charging::make(&call.account, || key_response(call, headers.clone(), &key, &row))).await;
    }
    Ok(key_response(call, headers, &key, &row))
}

/// The row under one of the two names, with the name that it has.
fn find_row(
    name: &KeyLookupName,
    table: &KvTable,
    authorizer: &Authorizer,
) -> Result<Option<(Key, Arc<KvRow>)>, HttpError> {
    name.find(|key| {
        authorizer.demand(AclResource::Key, key.as_bytes(), AccessLevel::Read)?;
        Ok(table.get(key.as_bytes()).map(|row| (key.clone(), row.clone())))
    })
}

fn key_response(call: &ServerCall, headers: HeaderMap, key: &Key, row: &KvRow) -> reply::Response {
    if call.query.has("raw") {
        return reply::raw(&call.head.headers, headers, row.value.clone());
    }
    let mut writer = Writer::new(call.style());
    writer.begin(b'[');
    writer.element();
    listing::entry(key.as_bytes(), row).write(&mut writer);
    writer.end(b']');
    reply::json(&call.head.headers, headers, writer.take())
}

/// Lists the keys with a prefix. A blocking query waits for the index of the prefix. The body is written only once, at
/// the end, from the snapshot in the response.
async fn list_keys(call: &ServerCall, name: KeyLookupName, shape: KeyListFormat) -> HandlerResult {
    let (query, prefix) = (&call.query, name.prefix());
    let options = query.read_options()?;
    let limit = page_limit(query)?;
    let start_after = query.bytes("start_after");

    // Select the keys as they were at `?at=`, or else from the current state, which may block.
    let undo_changes = {
        let (prefix, shape, start_after) = (prefix.clone(), shape.clone(), start_after.map(<[u8]>::to_vec));
        // With two names to try, the page can be anywhere under their common prefix.
        let limit = if name.cleaned.is_none() { limit } else { None };
        move |now: &KvTable, at, authorizer: &Authorizer| {
            KeyListQuery { prefix, shape, start_after, authorizer: authorizer.clone() }.as_of(now, at, limit)
        }
    };
    let read = if let Some((past, authorizer)) = read_past(call, &prefix, true, undo_changes).await? {
        let selected = match &past.value {
            Some(table) => select_keys(call, &name, &shape, start_after, table, &authorizer)?,
            None => None,
        };
        past.map(|_| selected)
    } else {
        let reading = call.read(&options, WatchScope::Prefix(WatchSubject::Kv, prefix.clone()), |state, authorizer| {
            let table = state.kv();
            let value = select_keys(call, &name, &shape, start_after, table, authorizer)?;
            let is_exact = value.as_ref().is_some_and(|(_, selection)| selection.prefix == name.exact);
            let indexed_prefix = if is_exact { &name.exact } else { &prefix };
            Ok(ReadResult { value, index: table.prefix_index(indexed_prefix.as_bytes()) })
        });
        reading.await?
    };
    let mut headers = reply::indexed(&read);
    let Some((table, selection)) = read.value else {
        // Consul responds to `?keys` on an empty store with an empty list, and to all other empty listings with 404.
        if matches!(shape, KeyListFormat::Names { .. }) && name.exact.as_bytes().is_empty() {
            return Ok(reply::json(&call.head.headers, headers, json::to_vec(&[(); 0], call.style())));
        }
        return Ok(reply::empty(StatusCode::NOT_FOUND, headers));
    };
    let sharing = call.sharing_at((read.epoch, read.index), &selection.authorizer);

    // Find where the page ends, in the background if that visits many keys.
    let is_long = selection.visits(&table, limit) > call.context.world.entropy.portion(INLINE_KEYS);
    let cut_page =
        move || KeyListPage { end: limit.and_then(|limit| selection.page_end(&table, limit)), selection, table };
    let page = Box::pin(async { call.offload().run_if(is_long && limit.is_some(), cut_page).await }).await?;
    if let Some(end) = &page.end {
        let next = HeaderValue::try_from(percent_encode(end, ESCAPED).to_string());
        headers.insert(reply::NEXT, next.expect("percent-encoding is ASCII"));
    }

    let page_copy = page.clone();
    let response = call.respond(headers, is_long, sharing, move || Ok(page_copy.clone())).await?;
    // A header says whether a key is hidden. A streamed body would find that out too late, so check its keys now.
    let is_streamed = response.body().size_hint().exact().is_none();
    if is_streamed && !call.caller.filtered().get() && page.selection.may_hide() {
        Box::pin(call.offload().run(move || page.authorize())).await?;
    }
    Ok(response)
}

/// The table, and the query that lists its keys under one of the two names. `None` if neither name has any.
fn select_keys(
    call: &ServerCall,
    name: &KeyLookupName,
    shape: &KeyListFormat,
    start_after: Option<&[u8]>,
    table: &KvTable,
    authorizer: &Authorizer,
) -> Result<Option<(KvTable, KeyListQuery)>, HttpError> {
    name.find(|prefix| {
        call.context.access.authorize_listing(authorizer, prefix.as_bytes())?;
        let selection = KeyListQuery {
            prefix: prefix.clone(),
            shape: shape.clone(),
            start_after: start_after.map(<[u8]>::to_vec),
            authorizer: authorizer.clone(),
        };
        if selection.is_empty(table) { Ok(None) } else { Ok(Some((table.clone(), selection))) }
    })
}

/// The keys as they were at `?at=`, and what the client may see of them now. `None` without `?at=`. `undo` gets the
/// current keys and the revision, and takes back the changes that matter. For a revision older than the history, it
/// reads the stored versions of the key, or with `recurse` those of all keys under the prefix.
async fn read_past(
    call: &ServerCall,
    prefix: &Key,
    recurse: bool,
    undo: impl FnOnce(&KvTable, u64, &Authorizer) -> KvTable + Send + 'static,
) -> Result<Option<(ReadResponse<KvTable>, Authorizer)>, HttpError> {
    let query = &call.query;
    query.check_exclusive(&["at", "index"])?;
    let Some(at) = query.index("at")? else { return Ok(None) };
    let undone = async {
        let now = call.store.remembering(&call.caller, &query.read_options()?, at).await?;
        let (now, authorizer) = match now {
            Ok(now) => now,
            Err(forgotten) => {
                return Box::pin(versioned(call, (prefix.clone(), recurse), at))
                    .await?
                    .ok_or(HttpError::gone(forgotten));
            }
        };
        call.offload().run(move || (now.map(|table| Some(undo(&table, at, &authorizer))), authorizer)).await
    };
    // Boxed, because the future of a waiting query would have room for it.
    Box::pin(undone).await.map(Some)
}

/// Reads the keys at a revision that is older than the history. `None` unless they have not changed since, or a
/// folder's rule has kept their versions.
async fn versioned(
    call: &ServerCall,
    (prefix, recurse): (Key, bool),
    at: u64,
) -> Result<Option<(ReadResponse<KvTable>, Authorizer)>, HttpError> {
    let seen = |state: &State, authorizer: &Authorizer| Ok((state.clone(), authorizer.clone()));
    let mut response = call.read_once(&call.query.freshness()?, seen).await?;
    let Some((state, authorizer)) = response.value.take() else { return Ok(None) };
    let then = Box::pin(call.offload().run(move || state.keys_at(prefix.as_bytes(), recurse, at).ok())).await?;
    Ok(then.map(|then| (ReadResponse { value: Some(then), index: at, ..response.map(|_| None) }, authorizer)))
}

/// `PUT /v1/kv/:key`
pub async fn put(call: ServerCall, body: Body) -> HandlerResult {
    let query = &call.query;
    let key = extract::key(&call.head.uri)?;
    check_named(&key)?;
    query.check_exclusive(&["cas", "acquire", "release"])?;
    query.check_exclusive(&["lock", "acquire", "release"])?;
    let flags = query.number("flags")?.unwrap_or_default();
    let cas = query.number("cas")?;
    let lock = LockOperation::of(query)?;

    let max_value = call.context.config.max_value;
    let limit = BodyLimit::new("Value", max_value, "limits.kv_max_value_size");
    // Releasing a lock for a session that cannot exist needs no permission.
    let may = |authorizer: &Authorizer| match lock {
        Some(LockOperation::ReleaseNothing) => Ok(()),
        _ => authorizer.permissions().demand(AclResource::Key, key.as_bytes(), AccessLevel::Write),
    };
    let value = call.read_body_if(body, &limit, &may).await?;
    // Consul's clients take a slot of a semaphore with `cas`. See `SEMAPHORE_PAUSE`.
    let is_delayed = cas.is_some() && call.store.unchecked().read_local(|state| state.is_delayed_semaphore(&key));
    let command = match lock {
        None => Command::KvSet { key, value, flags, cas },
        Some(LockOperation::Acquire(session)) => Command::KvAcquire { key, value, flags, session },
        Some(LockOperation::Release(session, fence)) => Command::KvRelease { key, value, flags, session, fence },
        // No session has such an id, so none holds the key.
        Some(LockOperation::ReleaseNothing) => return Ok(reply::done(false)),
    };
    // Consul responds with 500 for a session that does not exist.
    let invalid =
        if matches!(lock, Some(LockOperation::Acquire(_))) { HttpError::internal } else { HttpError::bad_request };
    match call.write_or(command, invalid).await? {
        CommandReply::Done(false) if is_delayed => {
            call.context.world.sleep(SEMAPHORE_PAUSE).await;
            Ok(reply::done(false))
        }
        reply => done(reply),
    }
}

/// The lock operation of a write.
#[derive(Clone, Copy)]
enum LockOperation {
    Acquire(Uuid),
    /// With a fence, only if the lock is held with this fence (G5).
    Release(Uuid, Option<u64>),
    ReleaseNothing,
}

impl LockOperation {
    fn of(query: &QueryParams) -> Result<Option<LockOperation>, HttpError> {
        let fence = query.number("fence")?;
        let acquires = query.has("acquire");
        let Some(session) = query.text(if acquires { "acquire" } else { "release" }) else { return Ok(None) };
        match (Uuid::try_parse(&session), acquires) {
            // For example from a script with an empty variable.
            _ if session.is_empty() => Err(HttpError::internal(phrase::MISSING_SESSION)),
            (Ok(id), true) => Ok(Some(LockOperation::Acquire(id))),
            (Err(_), true) => Err(HttpError::internal(format!("{} {session:?}", phrase::INVALID_SESSION))),
            (Ok(id), false) => Ok(Some(LockOperation::Release(id, fence))),
            (Err(_), false) => Ok(Some(LockOperation::ReleaseNothing)),
        }
    }
}

/// `DELETE /v1/kv/:key`
pub async fn delete(call: ServerCall) -> HandlerResult {
    let query = &call.query;
    let key = extract::key(&call.head.uri)?;
    query.check_exclusive(&["recurse", "cas"])?;
    let cas = query.number("cas")?;
    let whole = query.has("recurse");
    if !whole {
        check_named(&key)?;
    }
    let command = if whole { Command::KvDeleteTree { prefix: key } } else { Command::KvDelete { key, cas } };
    done(call.write(command).await?)
}

/// Turns the result of a write into a response.
pub fn done(reply: CommandReply) -> HandlerResult {
    match reply {
        CommandReply::Done(done) => Ok(reply::done(done)),
        CommandReply::Granted { fence } => Ok(reply::fenced(reply::done(true), fence)),
        CommandReply::FencedOff { current } => Ok(HttpError::fenced_off(current).into_response()),
        CommandReply::Queued { .. }
        | CommandReply::Session(_)
        | CommandReply::Query(_)
        | CommandReply::Committed(_)
        | CommandReply::Etcd(_)
        | CommandReply::Folder(_)
        | CommandReply::ZooKeeper(_)
        | CommandReply::PermissionsChanged => Err(HttpError::internal("bug: the answer to another kind of write")),
        CommandReply::Forgotten => Err(HttpError::new(
            StatusCode::GATEWAY_TIMEOUT,
            "Unknown outcome: the request id is too old to be remembered. An earlier attempt may have been applied; this \
             one was not",
        )),
    }
}

fn check_named(key: &Key) -> Result<(), HttpError> {
    if key.as_bytes().is_empty() { Err(HttpError::bad_request("Missing key name")) } else { Ok(()) }
}

/// The size of a page, from `?limit=`.
pub fn page_limit(query: &QueryParams) -> Result<Option<usize>, HttpError> {
    let Some(text) = query.text("limit") else { return Ok(None) };
    let limit = text.parse().ok().filter(|limit| (1..=limits::MAX_PAGE).contains(limit));
    let max = limits::MAX_PAGE;
    limit.map(Some).ok_or_else(|| HttpError::bad_request(format!("Invalid limit {text:?}: expected 1 to {max}")))
}
