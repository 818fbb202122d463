//! The calls about the cluster and its clients: members, status, alarms, and logging in.
//!
//! As with `/v1/status`, everybody may ask for the members and the status. Clients do so before they log in.

use http::StatusCode;
use serde_json::{Value, json};

use super::messages::{
    AlarmMember, AlarmRequest, AlarmResponse, AuthenticateRequest, AuthenticateResponse, Empty, HeaderOnly, Member,
    MemberListRequest, MemberListResponse, StatusResponse,
};
use super::status::{self, Code, Status};
use super::{Call, Service, short_id};
use crate::secret::Secret;
use crate::state::State;
use crate::store::{AccessError, Caller, ReadOptions, Server};

/// From this version on, kube-apiserver trusts reports of progress, and serves lists from its cache.
const VERSION: &str = "3.5.13";
const ALARM_NO_SPACE: i32 = 1;

pub(super) fn version() -> Value {
    json!({"etcdserver": VERSION, "etcdcluster": "3.5.0"})
}

/// A server is healthy if it can read. With `is_local`, it needs no leader for that.
pub(super) async fn health(service: &Service, is_local: bool) -> (StatusCode, Value) {
    let store = service.store();
    match is_local || (store.knows_leader() && store.glance(&ReadOptions::default(), |_| ()).await.is_ok()) {
        true => (StatusCode::OK, json!({"health": "true"})),
        false => (StatusCode::SERVICE_UNAVAILABLE, json!({"health": "false", "reason": "RAFT NO LEADER"})),
    }
}

/// A server without the port has no URL for clients.
pub(super) async fn members(call: &Call, request: MemberListRequest) -> Result<MemberListResponse, Status> {
    let store = call.service.store();
    if request.linearizable {
        store.glance(&ReadOptions::default(), |_| ()).await?;
    }
    let member = |Server { id, member, voter, .. }| Member {
        id: short_id(id),
        name: member.name,
        peer_urls: vec![format!("http://{}", member.address)],
        client_urls: store.here(|state| state.etcd().endpoint(id).map(String::from)).into_iter().collect(),
        is_learner: !voter,
    };
    let members = store.servers(true).await?.into_iter().map(member).collect();
    Ok(MemberListResponse { header: call.service.current_header(), members })
}

pub(super) async fn status(call: &Call, _: Empty) -> Result<StatusResponse, Status> {
    let store = call.service.store();
    let (servers, (raft_term, applied)) = (store.servers(true).await?, store.applied());
    let leader = servers.iter().find(|server| server.leader && store.knows_leader()).map(|server| short_id(server.id));
    let size = store.here(|state| state.etcd().bytes()).cast_signed();
    Ok(StatusResponse {
        header: call.service.current_header(),
        version: VERSION.into(),
        db_size: size,
        db_size_in_use: size,
        leader: leader.unwrap_or(0),
        raft_index: applied,
        raft_term,
        raft_applied_index: applied,
        errors: leader.is_none().then(|| status::NO_LEADER.message.into()).into_iter().collect(),
        is_learner: servers.iter().any(|server| server.id == store.identity().id && !server.voter),
    })
}

/// The only alarm is that of the storage quota, and it ends by itself.
pub(super) async fn alarms(call: &Call, request: AlarmRequest) -> Result<AlarmResponse, Status> {
    if request.action != 0 {
        let why = "an alarm follows the storage quota: delete keys, or use quorate operator cluster set -quota-bytes";
        return Err(Status::new(Code::Unimplemented, why));
    }
    let store = call.service.store();
    let is_full = store.here(|state: &State| state.storage_quota().is_some_and(|quota| state.stored_bytes() >= quota));
    let alarm = is_full.then(|| AlarmMember { member_id: short_id(store.identity().id), alarm: ALARM_NO_SPACE });
    Ok(AlarmResponse { header: call.service.current_header(), alarms: alarm.into_iter().collect() })
}

/// A checkpoint gives its room back by itself.
pub(super) async fn defragment(call: &Call, _: Empty) -> Result<HeaderOnly, Status> {
    Ok(HeaderOnly { header: call.service.current_header() })
}

/// The password is the secret of a token, and the name does not matter. The secret is also what the client sends from
/// then on, so a login has no state, and works on every server.
pub(super) async fn authenticate(call: &Call, request: AuthenticateRequest) -> Result<AuthenticateResponse, Status> {
    let (authorized, token) = (call.service.keys.authorized(), request.password);
    if !authorized.access().is_on() {
        return Err(status::NO_AUTHENTICATION);
    }
    let (agent, datacenter) = call.service.context.names.clone();
    let caller = Caller::client(Secret(token.clone()), call.caller.address(), agent, datacenter);
    authorized.wait_for_token(&caller).await?;
    match authorized.authorize(&caller, &|_| Ok(())).await {
        Ok(_) if !token.is_empty() => Ok(AuthenticateResponse { header: call.service.current_header(), token }),
        Err(AccessError::Failed(error)) => Err(error.into()),
        _ => Err(status::WRONG_PASSWORD),
    }
}
