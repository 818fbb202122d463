//! `/v1/etcd/imports` and `/v1/zookeeper/imports`: what `quorate etcd import` and `quorate zookeeper import` call.
//!
//! Records travel in the encoding of the log. They are binary, and a copy has millions of them.

use axum::body::Body;
use http::{HeaderMap, Method};

use crate::acl::{AclResource, Authorizer, PermissionDenied};
use crate::api::json;
use crate::error::Error;
use crate::http::parameters::{Parameter, text};
use crate::http::routes::{AccessLevel, By, Content, Handler, Permission, Route, boxed};
use crate::http::server::body::Limit;
use crate::http::server::held;
use crate::http::server::reply::{self, Failure};
use crate::http::{Outcome, ServerCall};
use crate::state::etcd::KeyRange;
use crate::state::migration::Protocol::{self, Etcd, ZooKeeper};
use crate::state::migration::{Action, Change};
use crate::state::{Command, Entry, State};
use crate::store::ReadOptions;
use crate::{codec, limits};

const PAGE: &[Parameter] =
    &[text("root", "The prefix, or the path of the subtree."), text("after", "The last name of the previous page.")];
const STEP: Content = Content::Bytes("A step, in the encoding of this release's import command.");

pub static ROUTES: &[Route] = &[
    Route {
        method: Method::GET,
        path: "/v1/etcd/imports",
        docs: "Lists the imports from etcd that are under way, with their positions.",
        parameters: &[],
        body: Content::Nothing,
        needs: &[Permission::EtcdKey(AccessLevel::Read)],
        by: By::Server,
        handler: Handler::Server(|call, _| boxed(status(call, Etcd))),
    },
    Route {
        method: Method::PUT,
        path: "/v1/etcd/imports",
        docs: "Begins, continues or ends an import from etcd.",
        parameters: &[],
        body: STEP,
        needs: &[Permission::EtcdKey(AccessLevel::Write)],
        by: By::Server,
        handler: Handler::Server(|call, body| boxed(change(call, Etcd, body))),
    },
    Route {
        method: Method::PUT,
        path: "/v1/etcd/imports/check",
        docs: "Tries the step that begins an import from etcd, and changes nothing.",
        parameters: &[],
        body: STEP,
        needs: &[Permission::EtcdKey(AccessLevel::Write)],
        by: By::Server,
        handler: Handler::Server(|call, body| boxed(check(call, Etcd, body))),
    },
    Route {
        method: Method::GET,
        path: "/v1/etcd/imports/records",
        docs: "Reads a page of etcd's keys, in the encoding of this release's import command.",
        parameters: &[PAGE],
        body: Content::Nothing,
        needs: &[Permission::EtcdKey(AccessLevel::Read)],
        by: By::Server,
        handler: Handler::Server(|call, _| boxed(records(call, Etcd))),
    },
    Route {
        method: Method::GET,
        path: "/v1/zookeeper/imports",
        docs: "Lists the imports from ZooKeeper that are under way, with their positions.",
        parameters: &[],
        body: Content::Nothing,
        needs: &[Permission::Everything],
        by: By::Server,
        handler: Handler::Server(|call, _| boxed(status(call, ZooKeeper))),
    },
    Route {
        method: Method::PUT,
        path: "/v1/zookeeper/imports",
        docs: "Begins, continues or ends an import from ZooKeeper.",
        parameters: &[],
        body: STEP,
        needs: &[Permission::Everything],
        by: By::Server,
        handler: Handler::Server(|call, body| boxed(change(call, ZooKeeper, body))),
    },
    Route {
        method: Method::PUT,
        path: "/v1/zookeeper/imports/check",
        docs: "Tries the step that begins an import from ZooKeeper, and changes nothing.",
        parameters: &[],
        body: STEP,
        needs: &[Permission::Everything],
        by: By::Server,
        handler: Handler::Server(|call, body| boxed(check(call, ZooKeeper, body))),
    },
    Route {
        method: Method::GET,
        path: "/v1/zookeeper/imports/records",
        docs: "Reads a page of ZooKeeper's nodes, in the encoding of this release's import command.",
        parameters: &[PAGE],
        body: Content::Nothing,
        needs: &[Permission::Everything],
        by: By::Server,
        handler: Handler::Server(|call, _| boxed(records(call, ZooKeeper))),
    },
];

/// The records of nodes ignore their access lists, as a backup does.
fn authorize(authorizer: &Authorizer, protocol: Protocol, access: AccessLevel) -> Result<(), PermissionDenied> {
    match protocol {
        Etcd => authorizer.permissions().demand_range(&KeyRange::prefix(b""), access),
        ZooKeeper => authorizer.permissions().demand(AclResource::Acl, "", AccessLevel::Write),
    }
}

async fn read<T>(call: &ServerCall, protocol: Protocol, find: impl FnOnce(&State) -> T) -> Result<T, Failure> {
    let authorized = |state: &State, authorizer: &Authorizer| {
        authorize(authorizer, protocol, AccessLevel::Read)?;
        Ok(find(state))
    };
    let response = call.read_once(&ReadOptions::default(), authorized).await?;
    response.value.ok_or_else(|| Failure::internal("bug: a state is always there"))
}

async fn status(call: ServerCall, protocol: Protocol) -> Outcome {
    let datacenter = call.context.identity.datacenter.clone();
    let status = read(&call, protocol, |state| state.migration_status(protocol, datacenter)).await?;
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&status, call.style())))
}

async fn records(call: ServerCall, protocol: Protocol) -> Outcome {
    let root = call.query.text("root").unwrap_or_default();
    let page = read(&call, protocol, |state| state.migration_page(protocol, &root, call.query.bytes("after"))).await?;
    let respond = || match codec::encode(&page) {
        Ok(bytes) => reply::raw(&call.head.headers, HeaderMap::new(), bytes.into()),
        Err(error) => Failure::internal(error.to_string()).into_response(),
    };
    held::make(&call.account, respond).await
}

async fn read_change(call: &ServerCall, protocol: Protocol, body: Body) -> Result<Change, Failure> {
    let limit = Limit::new("Request body", limits::CARRIED_BODY, "send fewer records at once");
    let may = |authorizer: &Authorizer| authorize(authorizer, protocol, AccessLevel::Write);
    let body = call.read_body_if(body, &limit, &may).await?;
    call.demand(&may).await?;
    codec::decode::<Change>(&body).ok().filter(|change| change.protocol == protocol).ok_or_else(|| {
        Failure::bad_request("The body is no step of such an import: use the import command of the servers' release")
    })
}

/// Applies the step to a clone of the state, and so finds every refusal that the real step would get.
async fn check(call: ServerCall, protocol: Protocol, body: Body) -> Outcome {
    let change = read_change(&call, protocol, body).await?;
    if !matches!(change.action, Action::Begin { .. }) {
        return Err(Failure::bad_request("Only the step that begins an import can be tried"));
    }
    let command = Command::Migration(change.into());
    let apply = |state: &State| {
        let entry = Entry::new(state.log_time(), command);
        state.clone().apply(0, &entry, &mut Vec::new())
    };
    let response = read(&call, protocol, apply).await?;
    super::kv::done(response.reply.map_err(Error::from)?)
}

async fn change(call: ServerCall, protocol: Protocol, body: Body) -> Outcome {
    let change = read_change(&call, protocol, body).await?;
    call.store.unchecked().throttle_bulk_write().await;
    super::kv::done(call.write(Command::Migration(change.into())).await?)
}
