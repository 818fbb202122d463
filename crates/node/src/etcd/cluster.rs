//! The services Cluster and Auth: the members, and logging in.
//!
//! As with `/v1/status`, everybody may ask for the members. Clients do so before they log in.

use super::messages::{
    AuthStatusResponse, AuthenticateRequest, AuthenticateResponse, Empty, Member, MemberListRequest, MemberListResponse,
};
use super::status::{self, Status};
use super::{Call, short_id};
use crate::secret::Secret;
use crate::state::Subject;
use crate::store::{AccessError, Caller, ReadOptions, Server};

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

/// Whether a client must log in.
pub(super) async fn auth_status(call: &Call, _: Empty) -> Result<AuthStatusResponse, Status> {
    let enabled = call.service.keys.authorized().access().is_on();
    let auth_revision = call.service.store().here(|state| state.index_of(Subject::Acl));
    Ok(AuthStatusResponse { header: call.service.current_header(), enabled, auth_revision })
}

/// The password is the secret of a token, and the name does not matter. The secret is also what the client sends from
/// then on, so a login has no state, and works on every server.
pub(super) async fn authenticate(call: &Call, request: AuthenticateRequest) -> Result<AuthenticateResponse, Status> {
    let (authorized, token) = (call.service.keys.authorized(), request.password);
    if !authorized.access().is_on() {
        return Err(status::NO_AUTHENTICATION);
    }
    if call.service.context.diversion().is_some() {
        return Err(status::LAGGING);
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
