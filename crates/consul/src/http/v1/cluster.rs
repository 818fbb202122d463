//! `/v1/operator/cluster`: the cluster version, and the settings of the cluster as a whole.

use axum::body::Body;
use http::{HeaderMap, Method};

use super::kv;
use crate::acl::{AclResource, Authorizer};
use crate::api::autopilot::time;
use crate::api::cluster::{ClusterStatus, ClusterUpdate, ServerVersion, WithAgreement};
use crate::api::decode::Unknown;
use crate::api::json;
use crate::http::parameters::FRESH;
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body::{self, BodyLimit};
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, ServerCall};
use crate::state::{AclMode, ClusterChange, Command, State};
use crate::store::ReadOptions;

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/operator/cluster",
        docs: "Shows the cluster version, the versions that the servers support, and the settings of the cluster.",
        parameters: &[FRESH],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Read)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, _| boxed(status(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/operator/cluster",
        docs: "Changes settings of the cluster.",
        parameters: &[],
        body: RequestBodyKind::Json(
            "Any of `AwaitRestore`, `LockDelay`, `QuotaBytes`, `ACL` and `EnforceAgentTokens`. The last two also need \
             `acl:write`. A missing setting keeps its value.",
        ),
        needs: &[Permission::Operator(AccessLevel::Write)],
        by: ServedBy::Server,
        handler: Handler::Server(|call, body| boxed(configure(call, body))),
    },
];

/// `GET /v1/operator/cluster`
pub async fn status(call: ServerCall) -> HandlerResult {
    let options = call.query.freshness()?;
    let servers = call.store.unchecked().supported_versions().await;
    let conflicts = call.store.unchecked().setting_conflicts();
    let status = |state: &State, _: &Authorizer| {
        let servers = servers.iter().map(|(server, version)| ServerVersion {
            id: server.id,
            node: server.member.name.clone(),
            supported_version: *version,
        });
        let status = ClusterStatus {
            version: state.cluster_version(),
            enforce_agent_tokens: state.enforces_agent_tokens(),
            lock_delay: state.lock_delay().into(),
            stored_bytes: state.stored_bytes(),
            quota_bytes: state.storage_quota().unwrap_or(0),
            servers: servers.collect(),
        };
        let acl = state.acl_mode().max(call.context.access.configured_mode());
        let mut status = WithAgreement::new(status, Some(acl.to_string()), conflicts);
        status.await_restore = call.store.unchecked().awaits_restore();
        status.lock_delay_chosen = state.is_lock_delay_chosen();
        Ok(status)
    };
    let response = call.read_once(&options, status).await?;
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&response.value, call.style())))
}

/// `PUT /v1/operator/cluster`
pub async fn configure(call: ServerCall, body: Body) -> HandlerResult {
    let limit = BodyLimit::new("Request body", call.context.config.max_body, "limits.txn_max_req_len");
    let body = call.read_body(body, &limit).await?;
    let ClusterUpdate { enforce_agent_tokens, lock_delay, quota_bytes: quota, acl, await_restore, .. } =
        body::json(&call, &body, Unknown::Refused)?;
    let lock_delay = lock_delay.map(|delay| time("LockDelay", delay)).transpose().map_err(HttpError::bad_request)?;
    let has_settings = enforce_agent_tokens.is_some() || lock_delay.is_some() || quota.is_some();
    if let Some(awaits) = await_restore {
        if has_settings || acl.is_some() {
            return Err(HttpError::bad_request("Change AwaitRestore in a request of its own"));
        }
        if awaits {
            return Err(HttpError::bad_request("Only a new cluster can wait: start its servers with -await-restore"));
        }
        // The gate has checked the token.
        Box::pin(call.store.unchecked().skip_restore()).await?;
        return Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&true, call.style())));
    }
    if let Some(acl) = acl {
        if has_settings {
            return Err(HttpError::bad_request("Change ACL in a request of its own"));
        }
        return lower_acl(
            &call,
            acl.parse().map_err(|reason| HttpError::bad_request(format!("Invalid ACL: {reason}")))?,
        )
        .await;
    }
    let change = ClusterChange::Configure { enforce_agent_tokens, lock_delay, quota };
    let done = kv::done(call.write(Command::Cluster(change)).await?)?;
    if let Some(delay) = lock_delay {
        // That write has checked the token.
        Box::pin(call.store.unchecked().choose_lock_delay(delay)).await?;
    }
    Ok(done)
}

async fn lower_acl(call: &ServerCall, mode: AclMode) -> HandlerResult {
    let current = |state: &State, authorizer: &Authorizer| {
        authorizer.demand(AclResource::Acl, "", AccessLevel::Write)?;
        Ok(state.acl_mode())
    };
    if call.read_once(&ReadOptions::default(), current).await?.value < Some(mode) {
        return Err(HttpError::bad_request(
            "Only a configuration makes access control stricter: set acl.enabled and acl.default_policy on the servers",
        ));
    }
    let stricter = call.store.unchecked().servers_stricter_than(mode).await;
    if !stricter.is_empty() {
        return Err(HttpError::bad_request(format!(
            "The configuration of {} asks for stricter access control, and would bring it back: change the block acl \
             there, and restart",
            stricter.join(", ")
        )));
    }
    let done = kv::done(call.write(Command::Cluster(ClusterChange::LowerAcl(mode))).await?)?;
    tracing::warn!(%mode, "an operator has weakened the cluster's access control");
    Ok(done)
}
