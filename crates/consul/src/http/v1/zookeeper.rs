//! `/v1/zookeeper`: ZooKeeper's nodes for the web page and for bulk loads. Its own clients use `ports.zookeeper`.

use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};

use crate::acl::{AclResource, Authorizer};
use crate::api::decode::Unknown;
use crate::api::json;
use crate::api::zookeeper::{self as api, Import, Listing, Node};
use crate::http::parameters::{FRESH, WAIT, number, text};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::server_call::{BodyReuse, seen};
use crate::http::{HandlerResult, ServerCall};
use crate::limits::CARRIED_BODY;
use crate::state::zookeeper::{
    self, Znode, ZnodeAcl, ZnodeAclEntry, ZnodeKind, ZooKeeperChange, ZooKeeperCredentials, ZooKeeperIdentity, path,
};
use crate::state::{Command, CommandReply, State, WatchSubject};
use crate::store::zookeeper::Permissions;
use crate::store::{ReadResult, WatchScope};

/// Largest request body of a ZooKeeper import. Small enough for a client agent to forward.
const ZOOKEEPER_IMPORT_REQUEST: usize = CARRIED_BODY;
/// Children in one response of `GET /v1/zookeeper/nodes`, and znodes in one request of an import.
const ZOOKEEPER_LISTED_NODES: usize = 1_000;

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/zookeeper/nodes",
        docs: "Shows a znode with its data in base64, and the names of its children.",
        parameters: &[
            &[
                text("path", "The znode's path. The default is the root."),
                text("after", "Lists only children after this name."),
                number("limit", "The maximum number of children, up to 1,000."),
            ],
            WAIT,
            FRESH,
        ],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Znode(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(nodes(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/zookeeper/import",
        docs: "Imports znodes with their `Stat`, and raises the key space's zxid above the imported zxids.",
        parameters: &[],
        body: RequestBodyKind::Json("`Zxid`, and `Nodes` as `/v1/zookeeper/nodes` returns them, parents first."),
        needs: &[Permission::Everything],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(import(call, body))),
    },
];

/// `GET /v1/zookeeper/nodes`. The caller has no identity, so it needs a node that everybody may read.
async fn nodes(call: ServerCall) -> HandlerResult {
    let text = |name| call.query.bytes(name).filter(|text| !text.is_empty()).map(String::from_utf8_lossy);
    let path = text("path").unwrap_or(path::ROOT.into()).into_owned();
    let after = text("after").unwrap_or_default().into_owned();
    let max = ZOOKEEPER_LISTED_NODES;
    let limit = call.query.number("limit")?.map_or(max, |limit| limit.min(max as u64) as usize);
    let authorized = |state: &State, authorizer: &Authorizer| {
        readable(state, authorizer, &path)?;
        Ok(ReadResult { value: Some(seen(state, authorizer)), index: state.index_of(WatchSubject::Znode) })
    };
    let response =
        call.read(&call.query.read_options()?, WatchScope::Key(WatchSubject::Znode, "".into()), authorized).await?;
    let (headers, account) = (reply::indexed(&response), call.account.clone());
    let select = move |state: &State, authorizer: &Authorizer| {
        let namespace = state.zookeeper();
        let mut listing = Listing { zxid: namespace.zxid(), ..Listing::default() };
        let Some((node, acl)) = readable(state, authorizer, &path)? else { return Ok(LazyJson::value(&listing)) };
        let all = namespace.children(&path);
        let mut names = all.after(&after).map(|(name, _)| String::from_utf8_lossy(name));
        let children = LazyJson::built(&account, names.by_ref().take(limit))?;
        (listing.node, listing.has_more) = (Some(to_api(&path, node, &acl)), names.next().is_some());
        Ok(LazyJson::envelope(&listing, [("Children", children)]))
    };
    call.show((response, headers), call.is_long(limit), BodyReuse::Watchers, select).await
}

/// A node, and what the client may see of its access list.
fn readable<'a>(
    state: &'a State,
    authorizer: &Authorizer,
    path: &str,
) -> Result<Option<(&'a Znode, ZnodeAcl)>, HttpError> {
    authorizer.permissions().demand(AclResource::Znode, path.as_bytes(), AccessLevel::Read)?;
    let Some(node) = state.zookeeper().get(path) else { return Ok(None) };
    let permissions = Permissions::of(Some(authorizer));
    let is_listed = |wanted| permissions.is_listed(&node.acl, &ZooKeeperCredentials::default(), wanted);
    if !is_listed(zookeeper::ZnodePermission::Read) {
        let reason = "Permission denied: the access list of this node does not let everybody read it. A token with acl = \"write\" can";
        return Err(HttpError::new(StatusCode::FORBIDDEN, reason));
    }
    Ok(Some((node, if is_listed(zookeeper::ZnodePermission::Admin) { node.acl.clone() } else { node.acl.redacted() })))
}

fn to_api(path: &str, node: &Znode, acl: &ZnodeAcl) -> Node {
    let (kind, session) = match node.kind {
        ZnodeKind::Persistent => ("persistent", String::new()),
        ZnodeKind::Ephemeral(session) => ("ephemeral", format!("{session:#x}")),
        ZnodeKind::Container => ("container", String::new()),
        ZnodeKind::Ttl { .. } => ("ttl", String::new()),
    };
    Node { kind: kind.into(), session, ..node.stat().describe(path, node.data.as_deref(), acl) }
}

/// `PUT /v1/zookeeper/import`. The response is the new zxid.
async fn import(call: ServerCall, body: Body) -> HandlerResult {
    let limit = BodyLimit::new("Request body", ZOOKEEPER_IMPORT_REQUEST, "send fewer nodes at once");
    let body = call.read_body(body, &limit).await?;
    let Import { zxid, nodes } = body::json(&call, &body, Unknown::Refused)?;
    if nodes.len() > ZOOKEEPER_LISTED_NODES {
        return Err(HttpError::bad_request(format!("Send at most {} nodes at once", ZOOKEEPER_LISTED_NODES)));
    }
    let import = zookeeper::ZnodeImport { zxid, nodes: nodes.into_iter().map(imported).collect() };
    match call.write(Command::ZooKeeper(ZooKeeperChange::Import(import).into())).await? {
        CommandReply::ZooKeeper(zookeeper::ZooKeeperOutcome::Done { zxid, .. }) => {
            Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&zxid, call.style())))
        }
        other => super::kv::done(other),
    }
}

fn imported(node: Node) -> (String, Znode) {
    let Node {
        path,
        value,
        is_null,
        acl,
        czxid,
        mzxid,
        pzxid,
        ctime,
        mtime,
        version,
        cversion,
        aversion,
        children,
        ..
    } = node;
    let grant = |api::Grant { scheme, id, permissions }| ZnodeAclEntry {
        permissions,
        identity: ZooKeeperIdentity { scheme, id },
    };
    let (data, acl) =
        ((!is_null).then(|| Bytes::from(value).into()), ZnodeAcl::from(Vec::from_iter(acl.into_iter().map(grant))));
    // `cversion` is creations plus deletions, and wraps around. `children` is creations minus deletions. So half of
    // their sum is the number of creations.
    let created = (cversion.cast_unsigned().wrapping_add(children) / 2).into();
    (path, Znode { data, acl, czxid, mzxid, pzxid, ctime, mtime, version, aversion, created, ..Znode::default() })
}
