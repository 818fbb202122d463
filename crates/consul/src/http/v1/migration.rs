//! `/v1/etcd/imports` and `/v1/zookeeper/imports`: what `quorate etcd import` and `quorate zookeeper import` call.
//!
//! Records travel in the encoding of the log. They are binary, and a copy has millions of them.

use axum::body::Body;
use http::{HeaderMap, Method};

use crate::acl::{AclResource, Authorizer, PermissionDenied};
use crate::api::json;
use crate::error::Error;
use crate::http::parameters::{QueryParameterSpec, text};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::BodyLimit;
use crate::http::server::charging;
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, ServerCall};
use crate::state::etcd::KeyRange;
use crate::state::migration::MigrationProtocol::{self, Etcd, ZooKeeper};
use crate::state::migration::{MigrationAction, MigrationChange};
use crate::state::{Command, CommandEntry, State};
use crate::store::ReadOptions;
use crate::{codec, limits};

const PAGE: &[QueryParameterSpec] =
    &[text("root", "The prefix, or the path of the subtree."), text("after", "The last name of the previous page.")];
const STEP: RequestBodyKind = RequestBodyKind::Bytes("A step, in the encoding of this release's import command.");

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/etcd/imports",
        docs: "Lists the imports from etcd that are under way, with their positions.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::EtcdKey(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(status(call, Etcd))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/etcd/imports",
        docs: "Begins, continues or ends an import from etcd.",
        parameters: &[],
        body: STEP,
        needs: &[Permission::EtcdKey(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(change(call, Etcd, body))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/etcd/imports/check",
        docs: "Tries the step that begins an import from etcd, and changes nothing.",
        parameters: &[],
        body: STEP,
        needs: &[Permission::EtcdKey(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(check(call, Etcd, body))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/etcd/imports/records",
        docs: "Reads a page of etcd's keys, in the encoding of this release's import command.",
        parameters: &[PAGE],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::EtcdKey(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(records(call, Etcd))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/zookeeper/imports",
        docs: "Lists the imports from ZooKeeper that are under way, with their positions.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Everything],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(status(call, ZooKeeper))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/zookeeper/imports",
        docs: "Begins, continues or ends an import from ZooKeeper.",
        parameters: &[],
        body: STEP,
        needs: &[Permission::Everything],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(change(call, ZooKeeper, body))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/zookeeper/imports/check",
        docs: "Tries the step that begins an import from ZooKeeper, and changes nothing.",
        parameters: &[],
        body: STEP,
        needs: &[Permission::Everything],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(check(call, ZooKeeper, body))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/zookeeper/imports/records",
        docs: "Reads a page of ZooKeeper's nodes, in the encoding of this release's import command.",
        parameters: &[PAGE],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Everything],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(records(call, ZooKeeper))),
    },
];

/// The records of nodes ignore their access lists, as a backup does.
fn authorize(
    authorizer: &Authorizer,
    protocol: MigrationProtocol,
    access: AccessLevel,
) -> Result<(), PermissionDenied> {
    match protocol {
        Etcd => authorizer.permissions().demand_range(&KeyRange::prefix(b""), access),
        ZooKeeper => authorizer.permissions().demand(AclResource::Acl, "", AccessLevel::Write),
    }
}

async fn read<T>(
    call: &ServerCall,
    protocol: MigrationProtocol,
    find: impl FnOnce(&State) -> T,
) -> Result<T, HttpError> {
    let authorized = |state: &State, authorizer: &Authorizer| {
        authorize(authorizer, protocol, AccessLevel::Read)?;
        Ok(find(state))
    };
    let response = call.read_once(&ReadOptions::default(), authorized).await?;
    response.value.ok_or_else(|| HttpError::internal("bug: a state is always there"))
}

async fn status(call: ServerCall, protocol: MigrationProtocol) -> HandlerResult {
    let datacenter = call.context.identity.datacenter.clone();
    let status = read(&call, protocol, |state| state.migration_status(protocol, datacenter)).await?;
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&status, call.style())))
}

async fn records(call: ServerCall, protocol: MigrationProtocol) -> HandlerResult {
    let root = call.query.text("root").unwrap_or_default();
    let page = read(&call, protocol, |state| state.migration_page(protocol, &root, call.query.bytes("after"))).await?;
    let respond = || match codec::encode(&page) {
        Ok(bytes) => reply::raw(&call.head.headers, HeaderMap::new(), bytes.into()),
        Err(error) => HttpError::internal(error.to_string()).into_response(),
    };
    charging::make(&call.account, respond).await
}

async fn read_change(call: &ServerCall, protocol: MigrationProtocol, body: Body) -> Result<MigrationChange, HttpError> {
    let limit = BodyLimit::new("Request body", limits::CARRIED_BODY, "send fewer records at once");
    let may = |authorizer: &Authorizer| authorize(authorizer, protocol, AccessLevel::Write);
    let body = call.read_body_if(body, &limit, &may).await?;
    call.demand(&may).await?;
    codec::decode::<MigrationChange>(&body).ok().filter(|change| change.protocol == protocol).ok_or_else(|| {
        HttpError::bad_request("The body is no step of such an import: use the import command of the servers' release")
    })
}

/// Applies the step to a clone of the state, and so finds every refusal that the real step would get.
async fn check(call: ServerCall, protocol: MigrationProtocol, body: Body) -> HandlerResult {
    let change = read_change(&call, protocol, body).await?;
    if !matches!(change.action, MigrationAction::Begin { .. }) {
        return Err(HttpError::bad_request("Only the step that begins an import can be tried"));
    }
    let command = Command::Migration(change.into());
    let apply = |state: &State| {
        let entry = CommandEntry::new(state.log_time(), command);
        state.clone().apply(0, &entry, &mut Vec::new())
    };
    let response = read(&call, protocol, apply).await?;
    super::kv::done(response.reply.map_err(Error::from)?)
}

async fn change(call: ServerCall, protocol: MigrationProtocol, body: Body) -> HandlerResult {
    let change = read_change(&call, protocol, body).await?;
    call.store.unchecked().throttle_bulk_write().await;
    super::kv::done(call.write(Command::Migration(change.into())).await?)
}
