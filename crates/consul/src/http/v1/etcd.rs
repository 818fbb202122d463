//! `/v1/etcd`: etcd's key space for the web page and for bulk loads. Its own clients use `ports.etcd`.

use axum::body::Body;
use http::{HeaderMap, Method};

use crate::acl::Authorizer;
use crate::api::decode::Unknown;
use crate::api::etcd::{Entry, Import, Keys, lease_id, lease_text};
use crate::api::json;
use crate::http::parameters::{FRESH, WAIT, number, text};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::{BodyReuse, seen};
use crate::http::{HandlerResult, ServerCall};
use crate::limits;
use crate::state::etcd::{self, EtcdChange, EtcdKeyRow, KeyRange, RangeQuery};
use crate::state::{Command, CommandReply, Key, State, WatchSubject};
use crate::store::{ReadResult, WatchScope};

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/etcd/keys",
        docs: "Lists keys of etcd's key space, or shows one key with its value, in base64.",
        parameters: &[
            &[
                text("prefix", "Lists only keys with this prefix."),
                text("after", "Lists only keys after this one."),
                number("limit", "The maximum number of keys, up to 1,000."),
                text("key", "Shows only this key, with its value."),
            ],
            WAIT,
            FRESH,
        ],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::EtcdKey(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(keys(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/etcd/import",
        docs: "Imports etcd keys, raises the key space's revision above the imported revisions, and compacts its \
               history.",
        parameters: &[],
        body: RequestBodyKind::Json(
            "`Revision`, `Leases` with `ID` and `TTL`, and `Keys` with values, as `/v1/etcd/keys` returns them.",
        ),
        needs: &[Permission::EtcdKey(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(import(call, body))),
    },
];

/// `GET /v1/etcd/keys`
async fn keys(call: ServerCall) -> HandlerResult {
    call.query.check_exclusive(&["key", "prefix"])?;
    let (one, prefix) = (call.query.bytes("key"), call.query.bytes("prefix").unwrap_or_default());
    let mut range = one.map_or_else(|| KeyRange::prefix(prefix), |key| KeyRange::new(key, b""));
    if let Some(after) = call.query.bytes("after").filter(|_| one.is_none()) {
        // A key followed by a zero byte is the next possible key.
        range.from = range.from.max(Key::from(&[after, &[0]].concat()[..]));
    }
    let max = limits::ETCD_LISTED_KEYS as u64;
    let query = RangeQuery {
        limit: Some(call.query.number("limit")?.map_or(max, |limit| limit.min(max))),
        ..RangeQuery::all(range)
    };
    let authorized = |state: &State, authorizer: &Authorizer| {
        authorizer.permissions().demand_range(&query.range, AccessLevel::Read)?;
        Ok(ReadResult { value: Some(seen(state, authorizer)), index: state.index_of(WatchSubject::Etcd) })
    };
    let scope = WatchScope::Prefix(WatchSubject::Etcd, query.range.common_prefix().into());
    let response = call.read(&call.query.read_options()?, scope, authorized).await?;
    let (headers, is_one) = (reply::indexed(&response), one.is_some());
    let select = move |state: &State, _: &Authorizer| {
        let space = state.etcd();
        let page = space.snapshot().read(&query);
        let keys =
            Keys { revision: space.revision(), compacted: space.compacted(), count: page.count, keys: Vec::new() };
        Ok(LazyJson::envelope(&keys, [("Keys", LazyJson::list(page.rows, move |(key, row)| entry(key, row, is_one)))]))
    };
    call.show((response, headers), !is_one, BodyReuse::Watchers, select).await
}

fn entry(key: &Key, row: &EtcdKeyRow, with_value: bool) -> Entry {
    let EtcdKeyRow { create_revision, mod_revision, version, lease, .. } = *row;
    let (key, size, lease) = (key.as_bytes().into(), row.value.len(), lease_text(lease));
    let value = if with_value { row.value.to_vec() } else { Vec::new() };
    Entry { key, value, size, create_revision, mod_revision, version, lease }
}

/// `PUT /v1/etcd/import`. The response is the new revision.
async fn import(call: ServerCall, body: Body) -> HandlerResult {
    let limit = BodyLimit::new("Request body", limits::ETCD_JSON_REQUEST, "send fewer keys at once");
    let body = call.read_body(body, &limit).await?;
    let Import { revision, leases, keys } = body::json(&call, &body, Unknown::Refused)?;
    if leases.len().max(keys.len()) > limits::ETCD_LISTED_KEYS {
        return Err(HttpError::bad_request(format!(
            "Send at most {} keys and leases at once",
            limits::ETCD_LISTED_KEYS
        )));
    }
    let id = |text: &str| lease_id(text).ok_or_else(|| HttpError::bad_request("The id of a lease is hexadecimal"));
    let leases = leases.iter().map(|lease| Ok((id(&lease.id)?, lease.ttl))).collect::<Result<_, HttpError>>()?;
    let row = |Entry { key, value, create_revision, mod_revision, version, lease, .. }| {
        Ok((
            Key::from(&key[..]),
            EtcdKeyRow { value: value.into(), create_revision, mod_revision, version, lease: id(&lease)? },
        ))
    };
    let rows = keys.into_iter().map(row).collect::<Result<_, HttpError>>()?;
    match call.write(Command::Etcd(EtcdChange::Import(etcd::EtcdImport { revision, leases, rows }).into())).await? {
        CommandReply::Etcd(Ok(done)) => {
            Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&done.revision, call.style())))
        }
        other => super::kv::done(other),
    }
}
