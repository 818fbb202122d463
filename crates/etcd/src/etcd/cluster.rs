//! The service Cluster: the members.
//!
//! As with `/v1/status`, everybody may request the members. Clients do so before they log in.

use super::messages::{Member, MemberListRequest, MemberListResponse};
use super::status::{GrpcStatus, NO_LEADER};
use super::{EtcdCall, short_id};
use crate::store::{RaftServerInfo, ReadOptions};

/// A server without the port has no URL for clients. Go's client replaces its endpoints by this list, and never recovers
/// from an empty one. So a server lists its own URL even before the state has it.
pub(super) async fn members(call: &EtcdCall, request: MemberListRequest) -> Result<MemberListResponse, GrpcStatus> {
    let store = call.service.store();
    if request.linearizable {
        store.read_once(&ReadOptions::default(), |_| ()).await?;
    }
    let url = |id| match id == store.identity().id {
        true => call.service.url.clone(),
        false => store.read_local(|state| state.etcd().endpoint(id).map(String::from)),
    };
    let member = |RaftServerInfo { id, member, voter, .. }| Member {
        id: short_id(id),
        name: member.name,
        peer_urls: vec![format!("http://{}", member.address)],
        client_urls: url(id).into_iter().collect(),
        is_learner: !voter,
    };
    let members = Vec::from_iter(store.servers(true).await?.into_iter().map(member));
    // A server that has not joined yet does not know them.
    if members.is_empty() {
        return Err(NO_LEADER);
    }
    Ok(MemberListResponse { header: call.service.current_header(), members })
}
