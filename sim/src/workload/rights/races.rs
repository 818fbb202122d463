//! Requests that race with the end of their permission, in calm. Each window is a few milliseconds, which faults seldom
//! hit.

use std::net::SocketAddr;

use futures_util::future::{join, join_all};
use hyper::Method;
use quorate::api::operator::RaftConfiguration;
use serde_json::{Value, json};

use super::{Grant, TIMEOUT};
use crate::workload::http::Reply;
use crate::workload::{CalmCluster, MachineAction, WorkloadClient};

/// A permission ends while clients use it for transactions at this node. The node may apply a transaction and the
/// revocation in one step. It must not refuse a transaction that it has applied.
pub(super) async fn transactions(
    calm: &CalmCluster,
    admin: &mut WorkloadClient,
    node: SocketAddr,
) -> Result<(), String> {
    let grant = &Grant::create(admin).await?;
    let writes = (0..3).map(|writer| async move {
        let (mut client, mut refused) = (calm.client_of(node), Vec::new());
        client.http.token = grant.secret.clone();
        for key in (0..3).map(|number| format!("{}{writer}-{number}", grant.prefix)) {
            let body = json!([{"KV": {"Verb": "set", "Key": key}}, {"KV": {"Verb": "get", "Key": key}}]);
            let reply = client.send(Method::PUT, "/v1/txn", body.to_string(), TIMEOUT).await;
            refused.extend(matches!(reply, Reply::Response { status: 403 | 409, .. }).then_some(key));
        }
        refused
    });
    let (refused, revoked) = join(join_all(writes), grant.revoke(admin)).await;
    revoked?;
    let keys: Vec<String> = admin.get(&format!("/v1/kv/{}?keys", grant.prefix)).await?;
    match refused.iter().flatten().find(|key| keys.contains(key)) {
        Some(key) => Err(format!("A1: {node} has refused the write of {key}, and it was done")),
        None => Ok(()),
    }
}

/// A follower stands still while a permission ends. A write that comes later reaches it together with that entry, and
/// must be refused (A1).
pub(super) async fn lagging_server(calm: &CalmCluster, admin: &mut WorkloadClient) -> Result<(), String> {
    let RaftConfiguration { servers, .. } = admin.get("/v1/operator/raft/configuration").await?;
    let find = |leads| {
        let server = servers.iter().find(|server| server.leader == leads)?;
        calm.shared.node(&json!(server.node))
    };
    let (Some(leader), Some(follower)) = (find(true), find(false)) else { return Ok(()) };
    if servers.iter().filter(|server| server.voter).count() < 3 {
        return Ok(());
    }
    let (mut admin, mut client) = (calm.client_of(leader), calm.client_of(follower));
    let grant = Grant::create(&mut admin).await?;
    let path = format!("/v1/kv/{}first", grant.prefix);
    client.http.token = grant.secret.clone();
    client.put(&path, Value::Null).await?;
    calm.shared.machines.switch(follower.ip(), MachineAction::Pause);
    let revoked = grant.revoke(&mut admin).await;
    let resumes = async {
        admin.pause(50, 50).await;
        calm.shared.machines.switch(follower.ip(), MachineAction::Resume);
    };
    let (reply, ()) = join(client.send(Method::PUT, &path, "", TIMEOUT), resumes).await;
    revoked?;
    match reply {
        Reply::Response { status: 403, .. } => Ok(()),
        reply => Err(format!("A1: {follower} lags, and answers a write without a right with {reply}")),
    }
}
