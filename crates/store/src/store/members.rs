//! The health of the servers as the leader knows it, and the members of a cluster without gossip.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use uuid::Uuid;

use super::{RaftServerInfo, Store};
use crate::error::Result;
use crate::gossip::{GossipMember, MemberStatus};
use crate::leader::{LiveServersResponse, ServerHealthEntry, ServerHealthResponse, requests, versions};
use crate::limits;
use crate::state::catalog::Node;

impl Store {
    /// This node. It is alive, because it responds.
    pub fn member(&self) -> GossipMember {
        let identity = self.identity();
        GossipMember {
            id: identity.id,
            name: identity.name.clone(),
            address: SocketAddr::new(identity.advertise, identity.server_port),
            server_port: Some(identity.server_port),
            datacenter: identity.datacenter.clone(),
            life: MemberStatus::Alive,
            version: identity.version.into(),
        }
    }

    /// The health of the servers as the leader sees it, ordered by name.
    ///
    /// # Errors
    /// As [`crate::leader::send_untyped`].
    pub async fn health(&self) -> Result<Vec<ServerHealthEntry>> {
        let ServerHealthResponse(mut servers) = requests::send(&self.inner.raft, requests::ServerHealth).await?;
        servers.sort_by(|a, b| (&a.server.member.name, a.server.id).cmp(&(&b.server.member.name, b.server.id)));
        Ok(servers)
    }

    /// The version of a server, or `unknown`.
    pub fn version(&self, server: &RaftServerInfo) -> String {
        // The catalog can lack this server, as that of an opened backup does.
        if server.id == self.identity().id {
            return self.identity().version.into();
        }
        versions::version(server, self.inner.raft.view().state.catalog()).unwrap_or("unknown").into()
    }

    /// The node of a server in the catalog.
    pub fn node(&self, server: &RaftServerInfo) -> Option<Node> {
        let view = self.inner.raft.view();
        let row = view.state.catalog().node(&server.member.name)?;
        (row.node.id == Some(server.id)).then(|| row.node.clone())
    }

    /// The members, ordered by name. Without a leader, their status is unknown.
    pub async fn members(&self) -> Vec<GossipMember> {
        let raft = &self.inner.raft;
        let pending = self.inner.world.timeout(limits::MEMBERS_WAIT, requests::send(raft, requests::LiveServers));
        let alive = if raft.knows_leader() { pending.await.and_then(std::result::Result::ok) } else { None };
        let life = |id: &Uuid| match &alive {
            None => MemberStatus::Unknown,
            Some(LiveServersResponse(alive)) if alive.contains(id) => MemberStatus::Alive,
            Some(_) => MemberStatus::Failed,
        };
        // Uses the membership that this server knows, to save another request to the leader.
        let servers = raft.servers(true).await.unwrap_or_default();
        let mut members: BTreeMap<(String, Uuid), GossipMember> = BTreeMap::new();
        for server in servers {
            let address: Option<SocketAddr> = server.member.address.parse().ok();
            let unspecified = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 0);
            let address = address.unwrap_or(unspecified);
            let version = self.version(&server);
            let (id, name) = (server.id, server.member.name);
            let (server_port, datacenter) = (Some(address.port()), self.identity().datacenter.clone());
            let member =
                GossipMember { id, name: name.clone(), address, server_port, datacenter, life: life(&id), version };
            members.insert((name, id), member);
        }
        let local = self.member();
        members.insert((local.name.clone(), local.id), local);
        members.into_values().collect()
    }
}
