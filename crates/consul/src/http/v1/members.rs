//! `/v1/agent/members`, `join`, `leave` and `force-leave`: the nodes of the datacenter, as this node sees them.

use std::collections::BTreeMap;
use std::sync::Arc;

use http::{HeaderMap, Method, StatusCode};
use tokio::sync::oneshot;

use crate::api::agent::{Member, Protocol};
use crate::api::{json, operator};
use crate::context::DataBackend;
use crate::error::Error;
use crate::gossip::{self, Gossip, MemberStatus};
use crate::http::parameters::{FILTER, flag};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::document::LazyJson;
use crate::http::server::reply::{self, HttpError};
use crate::http::{Ask, HandlerResult, HttpCall, HttpContext, extract};
use crate::store::Store;
use crate::wan::Wan;

pub static ROUTES: &[HttpRoute] = &[
    HttpRoute {
        method: Method::GET,
        path: "/v1/agent/members",
        docs: "Lists the members of the datacenter with their status.",
        parameters: &[&[flag("wan", "Lists the servers of all datacenters instead."), FILTER]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Node(AccessLevel::Read)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(members(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/join/{*address}",
        docs: "Joins this agent to the cluster of the node at an address.",
        parameters: &[&[flag("wan", "Joins a server of another datacenter.")]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Agent(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(join(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/leave",
        docs: "Removes this node and its services from the datacenter, and stops its agent.",
        parameters: &[],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Agent(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(leave(call))),
    },
    HttpRoute {
        method: Method::PUT,
        path: "/v1/agent/force-leave/{*node}",
        docs: "Changes the status of a failed node to `left`, as if it had left gracefully.",
        parameters: &[&[
            flag("prune", "Also removes the node from the member list."),
            flag("wan", "The node is a server in the gossip between datacenters, named `NODE.DATACENTER`."),
        ]],
        body: RequestBodyKind::Nothing,
        needs: &[Permission::Operator(AccessLevel::Write)],
        by: ServedBy::Node,
        handler: Handler::Node(|call, _| boxed(force_leave(call))),
    },
];

/// `GET /v1/agent/members`
pub async fn members(call: HttpCall) -> HandlerResult {
    let (query, context) = (&call.query, &call.context);
    let wide = query.switch("wan").unwrap_or(true);
    let filter = call.filter::<Member>().await?;
    if wide && !context.identity.server {
        // Client agents do not know other datacenters.
        return Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&(), call.style())));
    }
    let pool = context.node.wan.as_ref().filter(|_| wide).and_then(Wan::pool);
    let mut members = match pool.as_ref().or(context.node.gossip.as_ref()) {
        Some(gossip) => gossip.members(),
        None => Arc::new(without_gossip(context)?.members().await),
    };
    if wide && pool.is_none() {
        // No other datacenter has joined, so the WAN pool would have the servers of this one.
        let mut servers = Vec::from_iter(members.iter().filter(|member| member.server_port.is_some()).cloned());
        servers.iter_mut().for_each(|member| member.name = format!("{}.{}", member.name, member.datacenter));
        members = Arc::new(servers);
    }
    let authorizer = call.demand(&|_| Ok(())).await?;
    let (is_long, context) = (call.is_long(members.len()), context.clone());
    let select = move || {
        let seen =
            current(&members).filter(|member| authorizer.node(if wide { node_name(member) } else { &member.name }));
        let wanted = seen.filter(|member| filter.wants_all() || filter.wants(&to_api(&context, member)));
        let positions = wanted.filter_map(|member| members.element_offset(member));
        let (context, members) = (context.clone(), members.clone());
        Ok(LazyJson::list(positions, move |position| to_api(&context, &members[*position])))
    };
    call.respond(HeaderMap::new(), is_long, None, select).await
}

/// The name of a member of the WAN pool within its datacenter.
pub fn node_name(member: &gossip::GossipMember) -> &str {
    member.name.strip_suffix(&member.datacenter).and_then(|name| name.strip_suffix('.')).unwrap_or(&member.name)
}

/// This node as a member.
pub async fn local_member(context: &HttpContext) -> Result<Member, HttpError> {
    let members = match &context.node.gossip {
        Some(gossip) => (*gossip.members()).clone(),
        None => vec![without_gossip(context)?.member()],
    };
    let local = members.iter().find(|member| member.id == context.identity.id);
    Ok(local.map(|member| to_api(context, member)).expect("a node is a member"))
}

/// What knows the members if this node does not gossip. Only a server can do without.
fn without_gossip(context: &HttpContext) -> Result<&Store, HttpError> {
    match &context.backend {
        DataBackend::Server(store) => Ok(store.unchecked()),
        DataBackend::Client(_) => Err(HttpError::internal("This agent does not gossip (ports.serf_lan is -1)")),
    }
}

/// One member for each name, because the old id of a rebuilt host is still remembered. If several of them are alive, the operator
/// must see them all.
fn current(members: &[gossip::GossipMember]) -> impl Iterator<Item = &gossip::GossipMember> {
    members.chunk_by(|one, other| one.name == other.name).flat_map(|same| {
        let one_lives = same.iter().any(|member| member.life == MemberStatus::Alive);
        let listed = if one_lives { same } else { &same[same.len() - 1..] };
        listed.iter().filter(move |member| !one_lives || member.life == MemberStatus::Alive)
    })
}

/// A member with Consul's names and tags.
fn to_api(context: &HttpContext, member: &gossip::GossipMember) -> Member {
    // Consul's clients recognize a server by this role.
    let role = if member.server_port.is_some() { "consul" } else { "node" };
    let mut tags = BTreeMap::from([
        // Nomad expects a colon, and then a revision.
        ("build", crate::api::agent::compatible_version(&member.version) + ":"),
        ("dc", member.datacenter.clone()),
        ("id", member.id.to_string()),
        ("role", role.into()),
        ("segment", String::new()),
        ("vsn", "2".into()),
        ("vsn_max", "3".into()),
        ("vsn_min", "2".into()),
    ]);
    if let Some(port) = member.server_port {
        // Gossip does not carry `acls`. This agent's own value will do, because a datacenter has access control on all
        // agents or on none.
        let more = [
            ("acls", u8::from(context.access.is_on()).to_string()),
            ("port", port.to_string()),
            ("raft_vsn", operator::PROTOCOL.to_string()),
        ];
        tags.extend(more);
        tags.extend((context.config.bootstrap && member.id == context.identity.id).then(|| ("bootstrap", "1".into())));
    }
    Member {
        name: member.name.clone(),
        addr: member.address.ip(),
        port: member.address.port(),
        tags: tags.into_iter().map(|(name, value)| (name.to_string(), value)).collect(),
        status: match member.life {
            MemberStatus::Unknown => 0,
            MemberStatus::Alive => 1,
            MemberStatus::Left => 3,
            MemberStatus::Failed => 4,
        },
        protocol: Protocol::default(),
    }
}

/// The pool that a request is for.
async fn gossip(call: &HttpCall) -> Result<Gossip, HttpError> {
    if call.query.switch("wan")? {
        let wan = call.context.node.wan.as_ref();
        let wan =
            wan.ok_or_else(|| HttpError::internal("Only servers are in the WAN pool: send this request to one"))?;
        return Ok(wan.open().await?);
    }
    call.context
        .node
        .gossip
        .clone()
        .ok_or_else(|| HttpError::internal("This agent does not gossip (ports.serf_lan is -1)"))
}

fn done() -> HandlerResult {
    Ok(reply::empty(StatusCode::OK, HeaderMap::new()))
}

/// `PUT /v1/agent/join/:address`
pub async fn join(call: HttpCall) -> HandlerResult {
    let address = extract::rest(&call.head.uri, "/v1/agent/join/")?;
    gossip(&call).await?.join(&[address]).await.map_err(|error| HttpError::internal(error.to_string()))?;
    if let Some(store) = call.context.common.backend.store()
        && !call.query.switch("wan")?
    {
        store.raft().allow_rejoin();
    }
    done()
}

/// `PUT /v1/agent/force-leave/:node`
pub async fn force_leave(call: HttpCall) -> HandlerResult {
    let node = extract::rest(&call.head.uri, "/v1/agent/force-leave/")?;
    match gossip(&call).await?.dismiss(&node, call.query.has("prune")).await {
        Ok(()) => done(),
        Err(Error::Request(text)) => Err(HttpError::internal(text)),
        Err(error) => Err(error.into()),
    }
}

/// `PUT /v1/agent/leave`
pub async fn leave(call: HttpCall) -> HandlerResult {
    let (responder, left) = oneshot::channel();
    let sent = call.context.node.requests.send(Ask::Leave(responder)).await.is_ok();
    match left.await {
        Ok(left) if sent => left.map_err(HttpError::from).and_then(|()| done()),
        _ => Err(HttpError::internal("This agent runs inside another program, which decides when it ends")),
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_host_that_was_built_anew_is_listed_once() {
        let listed = |all: &[(&str, MemberStatus)]| {
            let member = |(id, (name, life)): (u128, &(&str, MemberStatus))| gossip::GossipMember {
                id: Uuid::from_u128(id),
                name: (*name).into(),
                address: "10.0.0.1:8301".parse().unwrap(),
                server_port: None,
                datacenter: "dc1".into(),
                version: "1.0.0".into(),
                life: *life,
            };
            let all: Vec<_> = (0..).zip(all).map(member).collect();
            current(&all).map(|member| member.id.as_u128()).collect::<Vec<_>>()
        };
        use MemberStatus::{Alive, Failed, Left};
        assert_eq!(listed(&[("a", Failed), ("b", Failed), ("b", Alive), ("b", Left), ("c", Alive)]), [0, 2, 4]);
        assert_eq!(listed(&[("a", Failed), ("a", Left)]), [1]);
        assert_eq!(listed(&[("a", Alive), ("a", Alive)]), [0, 1], "two hosts have one name by mistake");
    }
}
