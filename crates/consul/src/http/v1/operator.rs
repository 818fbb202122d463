//! `/v1/operator`: the servers of the cluster, changes of their roles, and the number of services.

use std::collections::BTreeMap;

use http::{HeaderMap, Method, StatusCode};
use uuid::Uuid;

use crate::acl::Authorizer;
use crate::api::json;
use crate::api::operator::{CONNECT, Counts, PROTOCOL, RaftConfiguration, RaftServer, TransferLeader, Usage};
use crate::api::phrase::{LEADS_ALREADY, NO_OTHER_PEER, NO_SUCH_PEER};
use crate::convert::to_api;
use crate::http::parameters::{FRESH, WAIT, flag, text};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply;
use crate::http::server::reply::HttpError;
use crate::http::server_call::{no_state, whole};
use crate::http::{HandlerResult, ServerCall};
use crate::state::{Catalog, State, WatchSubject};
use crate::store::{RaftServerInfo, ReadResult};

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/operator/raft/configuration",
        docs: "Lists the servers in the leader's Raft configuration.",
        parameters: &[&[flag("stale", "Uses the responding server's configuration, which needs no leader.")]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Read)],
        by: ServedBy::Leader,
        handler: Handler::Server(|call, _| boxed(configuration(call))),
    },
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/operator/raft/peer",
        docs: "Removes a server from the cluster, by its `id` or its `address`.",
        parameters: &[&[
            text("id", "The server's id."),
            text("address", "The server's address and port, instead of its id."),
        ]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Write)],
        by: ServedBy::Leader,
        handler: Handler::Server(|call, _| boxed(remove_peer(call))),
    },
    HttpRoute {
        method: Method::POST,
        path: "/v1/operator/raft/transfer-leader",
        docs: "Transfers leadership to the server with this `id`, or else to the server with the most complete log.",
        parameters: &[&[text("id", "The id of the new leader.")]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Write)],
        by: ServedBy::Leader,
        handler: Handler::Server(|call, _| boxed(transfer_leader(call))),
    },
    HttpRoute {
        method: Method::GET,
        path: "/v1/operator/usage",
        docs: "Counts nodes, services and their instances (blocking).",
        parameters: &[FRESH, WAIT],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(usage(call))),
    },
];

/// `GET /v1/operator/raft/configuration`
pub async fn configuration(call: ServerCall) -> HandlerResult {
    let query = &call.query;
    let (style, stale) = (call.style(), query.has("stale"));
    let mut servers = call.store.unchecked().servers(stale).await?;
    servers.sort_by(|a, b| (&a.member.name, a.id).cmp(&(&b.member.name, b.id)));
    let index = servers.iter().map(|server| server.last_index).max().unwrap_or(0);
    let body = RaftConfiguration { servers: servers.into_iter().map(server).collect(), index };
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&body, style)))
}

fn server(server: RaftServerInfo) -> RaftServer {
    RaftServer {
        id: server.id,
        node: server.member.name,
        address: server.member.address,
        leader: server.leader,
        protocol_version: PROTOCOL.into(),
        voter: server.voter,
        last_index: server.last_index,
    }
}

/// `DELETE /v1/operator/raft/peer`
pub async fn remove_peer(call: ServerCall) -> HandlerResult {
    let query = &call.query;
    let filled = |name| query.text(name).filter(|text| !text.is_empty());
    let id = match (filled("id"), filled("address")) {
        (Some(id), None) => server_id(&id)?,
        (None, Some(address)) => {
            let servers = call.store.unchecked().servers(false).await?;
            let mut at = servers.iter().filter(|server| server.member.address == address);
            match (at.next(), at.next()) {
                (Some(server), None) => server.id,
                (None, _) => return Err(HttpError::bad_request(format!("address {address:?} {NO_SUCH_PEER}"))),
                _ => return Err(HttpError::bad_request("Several servers have that address: remove one by its ?id=")),
            }
        }
        (Some(_), Some(_)) => return Err(HttpError::bad_request("Must specify only one of ?id= and ?address=")),
        (None, None) => {
            return Err(HttpError::bad_request(
                "Must specify either ?id= with the server's ID or ?address= with IP:port of peer to remove",
            ));
        }
    };
    call.store.unchecked().remove_server(id).await?;
    Ok(reply::empty(StatusCode::OK, HeaderMap::new()))
}

/// `POST /v1/operator/raft/transfer-leader`
pub async fn transfer_leader(call: ServerCall) -> HandlerResult {
    let query = &call.query;
    let style = call.style();
    let to = match query.text("id").filter(|id| !id.is_empty()) {
        None => None,
        Some(id) => {
            let id = server_id(&id)?;
            let servers = call.store.unchecked().servers(false).await?;
            match servers.iter().find(|server| server.id == id && server.voter) {
                Some(server) if server.leader => {
                    return Err(HttpError::internal(format!("{LEADS_ALREADY}: {} leads already", server.member.name)));
                }
                Some(_) => Some(id),
                // Consul's status. With 404, clients such as py-consul would report no error.
                None => return Err(HttpError::internal(format!("{NO_OTHER_PEER}: no voting server has the id {id}"))),
            }
        }
    };
    call.store.unchecked().hand_over(to).await?;
    let body = TransferLeader { success: true };
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&body, style)))
}

/// `GET /v1/operator/usage`
pub async fn usage(call: ServerCall) -> HandlerResult {
    let subjects = [WatchSubject::Service, WatchSubject::Node];
    let read = |state: &State, _: &Authorizer| {
        let index = subjects.iter().map(|subject| state.index_of(*subject)).fold(0, u64::max);
        Ok(ReadResult { value: Some(state.catalog().clone()), index })
    };
    let response = call.read_any(&call.query.read_options()?, &subjects.map(whole), read).await?;
    let (origin, headers) = (super::query::origin(&response), reply::discovered(&response));
    let catalog = response.value.ok_or_else(no_state)?;
    let counts = call.offload().run_if(call.is_long(catalog.counts().instances), move || counts(&catalog)).await?;
    let usage = BTreeMap::from([(call.context.identity.datacenter.clone(), counts)]);
    Ok(reply::json(&call.head.headers, headers, json::to_vec(&Usage { usage, origin }, call.style())))
}

fn counts(catalog: &Catalog) -> Counts {
    let mut in_mesh = BTreeMap::from(CONNECT.map(|kind| (kind.to_string(), 0)));
    let mut billable = 0;
    for service in catalog.all_services().map(|row| &row.service) {
        let kind = if to_api::is_native(service) { "connect-native" } else { &service.kind };
        match in_mesh.get_mut(kind) {
            Some(count) => *count += 1,
            None => billable += usize::from(service.name != SERVERS),
        }
    }
    let all = catalog.counts();
    Counts {
        nodes: all.nodes,
        services: catalog.services().len(),
        service_instances: all.instances,
        connect_service_instances: in_mesh,
        billable_service_instances: billable,
    }
}

/// All servers are instances of this service.
const SERVERS: &str = "consul";

fn server_id(text: &str) -> Result<Uuid, HttpError> {
    Uuid::try_parse(text).map_err(|_| HttpError::bad_request(format!("Invalid server id {text:?}: expected a UUID")))
}
