//! `/v1/operator/keyring`: the keys that encrypt the traffic between agents.

use std::collections::BTreeMap;

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, Method, StatusCode};

use crate::api::decode::Unknown;
use crate::api::json;
use crate::api::operator::{Key, Keyring};
use crate::error::Error;
use crate::gossip::{Gossip, KeyringOperation};
use crate::http::parameters::{QueryParameterSpec, flag, text};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, HttpCall, ServerCall};
use crate::wan::keyring::ListKeysResponse;

/// Parameters of requests about keys of the keyring.
const KEYRING: &[QueryParameterSpec] = &[
    flag("local-only", "Leaves out other datacenters and the gossip between them."),
    text("relay-factor", "From 0 to 5. Has no effect: every agent is contacted directly."),
];

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/operator/keyring",
        docs: "Lists the gossip encryption keys, and how many agents have each key.",
        parameters: &[KEYRING],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Keyring(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(list(call))),
    },
    HttpRoute {
        method: Method::POST,
        path: "/v1/operator/keyring",
        docs: "Installs an additional gossip encryption key on all agents.",
        parameters: &[KEYRING],
        body: RequestBodyKind::Json("The key."),
        needs: &[Permission::Keyring(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(change(call, KeyringOperation::Install, body))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/operator/keyring",
        docs: "Makes an installed key the primary key, which encrypts outgoing gossip.",
        parameters: &[KEYRING],
        body: RequestBodyKind::Json("The key."),
        needs: &[Permission::Keyring(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(change(call, KeyringOperation::Use, body))),
    },
    HttpRoute {
        method: Method::DELETE,
        path: "/v1/operator/keyring",
        docs: "Removes a gossip encryption key other than the primary key.",
        parameters: &[KEYRING],
        body: RequestBodyKind::Json("The key."),
        needs: &[Permission::Keyring(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(change(call, KeyringOperation::Remove, body))),
    },
];

/// `GET /v1/operator/keyring`
pub async fn list(call: ServerCall) -> HandlerResult {
    check(&call)?;
    let held = gossip(&call)?.keys().await;
    let servers = ListKeysResponse::of(held.iter().filter(|(member, _)| member.server_port.is_some()).cloned())?;
    let local = ListKeysResponse::of(held)?;
    if local.0.iter().all(Vec::is_empty) {
        return Err(HttpError::internal(
            "There are no keys: the traffic between these agents is not encrypted (encrypt)",
        ));
    }
    let datacenter = &call.context.identity.datacenter;
    let mut rings = vec![counted(datacenter, false, &local)];
    if !call.query.switch("local-only")? {
        let (servers, others) = of_others(&call).await?.unwrap_or((servers, Vec::new()));
        rings.insert(0, counted(datacenter, true, &servers));
        rings.extend(others.iter().map(|(datacenter, keys)| counted(datacenter, false, keys)));
    }
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&rings, call.style())))
}

/// See [`Wan::keys`](crate::wan::Wan::keys).
async fn of_others(call: &HttpCall) -> Result<Option<(ListKeysResponse, Vec<(String, ListKeysResponse)>)>, Error> {
    match &call.context.node.wan {
        Some(wan) => wan.keys().await,
        None => Ok(None),
    }
}

/// Counts how many members of a pool have each key.
fn counted(datacenter: &str, wan: bool, members: &ListKeysResponse) -> Keyring {
    let (mut keys, mut primary_keys, mut num_nodes) = (BTreeMap::new(), BTreeMap::new(), 0);
    for held in &members.0 {
        num_nodes += 1;
        for (position, key) in held.iter().enumerate() {
            let key = STANDARD.encode(key);
            // A member's first key is its primary key.
            if position == 0 {
                *primary_keys.entry(key.clone()).or_default() += 1;
            }
            *keys.entry(key).or_default() += 1;
        }
    }
    Keyring { wan, datacenter: datacenter.into(), segment: String::new(), keys, primary_keys, num_nodes }
}

/// `POST`, `PUT` and `DELETE /v1/operator/keyring`
pub async fn change(call: ServerCall, step: KeyringOperation, body: Body) -> HandlerResult {
    check(&call)?;
    if call.query.switch("local-only")? {
        return Err(HttpError::bad_request("local-only is only for reading: a change affects all agents"));
    }
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    let Key { key } = body::json(&call, &body, Unknown::Ignored)?;
    let key =
        quorate_api::text::decode_base64(key).map_err(|_| HttpError::internal("The key is not written in base64"))?;
    // Consul responds with 500 to any error with a key.
    if key.is_empty() {
        return Err(HttpError::internal("The key is empty: send it in the field Key"));
    }
    if step != KeyringOperation::Install {
        // A datacenter that has not got the new key would be shut out for good.
        let unsure =
            |error| HttpError::internal(format!("Nothing was changed, because a datacenter may lack the key: {error}"));
        of_others(&call).await.map_err(unsure)?;
    }
    gossip(&call)?.change_keys(step, &key).await.map_err(|error| HttpError::internal(error.to_string()))?;
    let partly = |error| {
        HttpError::internal(format!("Done here, but not in all datacenters; repeat this before you go on: {error}"))
    };
    of_others(&call).await.map_err(partly)?;
    Ok(reply::empty(StatusCode::OK, HeaderMap::new()))
}

fn gossip(call: &HttpCall) -> Result<&Gossip, HttpError> {
    let gossip = call.context.node.gossip.as_ref();
    gossip.ok_or_else(|| HttpError::internal("This agent does not gossip (ports.serf_lan is -1)"))
}

/// Checks `relay-factor`. Consul can ask through other members. Here every member is asked directly, so the parameter
/// has no effect.
fn check(call: &HttpCall) -> Result<(), HttpError> {
    match call.query.text("relay-factor").as_deref().map(str::parse::<u8>) {
        None | Some(Ok(0..=5)) => Ok(()),
        Some(_) => Err(HttpError::bad_request("Invalid relay-factor: a number from 0 to 5 is expected")),
    }
}
