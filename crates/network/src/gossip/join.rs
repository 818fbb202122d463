//! Joining: at the start, and whenever this node has no server.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{self, join_all};
use quorate_base::probe;

use super::exchange::{read, unknown_exchange, write};
use super::member_info::LeaveStatus;
use super::{GossipInner, GossipMember, MemberStatus, discover, known};
use crate::backoff::Backoff;
use crate::error::{Error, Result};
use crate::opaque::Opaque;
use crate::rpc::{self, ConnectionRefusal, RpcClient, RpcError};
use crate::world::problems::Cures;
use crate::world::{Instant, ProblemKind};
use crate::{identity, limits};

/// First pause after a failed attempt to join. It doubles up to `retry_interval`.
const JOIN_RETRY: Duration = Duration::from_millis(500);
/// While a node knows no live server, it tries to reach former members at least this often.
const SEARCH_PERIOD: Duration = Duration::from_secs(3);

/// The call that requests the gossip port of a node. Both of its ports respond to it. It comes before the first
/// exchange with a configured address, because the numbers of gossip's other calls are those of raft on the port for
/// servers.
pub const LOCATE: u8 = rpc::CallType::Locate.number();

/// The response to [`LOCATE`].
pub fn locate_response(port: Option<u16>) -> Result<Bytes> {
    let off = || Error::Retry("this server is starting, or does not gossip (ports.serf_lan)".into());
    port.map(|port| write(&port)).ok_or_else(off)
}

/// The call that requests the address of a server in the WAN pool.
pub(super) const LOCATE_WAN: u8 = rpc::CallType::LocateWan.number();

/// The response to [`rpc::CallType::LocateWan`]. `None` stands for the address that was called.
pub fn locate_wan_response(address: Option<SocketAddr>) -> Result<Bytes> {
    Ok(write(&address))
}

/// The task that joins other nodes: at the configured addresses, and at those of former members.
pub(super) async fn run(inner: Opaque<GossipInner>) {
    let known: Vec<SocketAddr> = known::load(&inner).await.iter().filter_map(|line| line.parse().ok()).collect();
    let configured = async {
        match first_join(&inner, &known).await {
            Ok(()) => retry_join(&inner).await,
            Err(error) => drop(inner.gave_up.send_replace(Some(error))),
        }
    };
    future::join(configured, search(&inner, &known)).await;
}

/// Tries to join other nodes until one of the configured addresses responds. The nodes that this node knew before its
/// restart are not enough, because after a power failure all of them may still be looking for the others.
async fn first_join(inner: &GossipInner, mut remembered: &[SocketAddr]) -> Result<()> {
    let settings = &inner.settings;
    let mut rounds = 0;
    let mut has_joined_remembered = false;
    // Hosts often start together, so the first attempts come sooner than `retry_interval`. Only one attempt in each
    // interval counts as a round for `retry_max`.
    let mut backoff = Backoff::new(JOIN_RETRY, settings.interval);
    let mut next_round = inner.world.clock.now();
    loop {
        // Try the configured addresses, and then the nodes from before the restart. A server always tries both: if all
        // servers have new addresses, their client agents can only learn it from them.
        let (joined, mut errors) = inner.join_configured().await;
        if joined == 0 || inner.server {
            let (rejoined, more_errors) = inner.join_at(remembered, false).await;
            errors.extend(more_errors);
            if rejoined > 0 {
                tracing::info!(nodes = rejoined, "joined nodes that this node knew before its restart");
                probe!("a restarted node joins the members that it remembers");
                has_joined_remembered = true;
                remembered = &[];
            }
        }
        // The first attempt shows whether this node may start in the cluster.
        if inner.joining.load(Ordering::Relaxed) {
            inner.check_start().await?;
        }
        inner.joining.store(false, Ordering::Relaxed);

        // The join is done when a configured address has responded, or when no address is left to try.
        if joined > 0 {
            tracing::info!(nodes = joined, "joined other nodes");
        }
        if joined > 0 || (settings.join.is_empty() && remembered.is_empty()) {
            inner.resolve_join();
            return Ok(());
        }
        if errors.is_empty() {
            // All addresses belong to this node, until a name resolves to another one.
            inner.world.sleep(backoff.advance()).await;
            continue;
        }

        // Give up after `retry_max` rounds, unless this node has found nodes that it knew before its restart.
        let now = inner.world.clock.now();
        if now >= next_round {
            rounds += 1;
            next_round = now + settings.interval;
        }
        let failed = errors.join("; ");
        let is_out_of_rounds = settings.max_attempts > 0 && rounds > settings.max_attempts;
        if is_out_of_rounds && !settings.join.is_empty() && !has_joined_remembered {
            let area = inner.area.name();
            let suffix = if inner.area.is_wan() { "_wan" } else { "" };
            return Err(Error::Operator(format!(
                "no node to join has answered in {rounds} rounds (retry_max{suffix}, retry_interval{suffix}): {failed}. Look whether they run, and \
                 whether their gossip port (serf_{area}) is reached from here by TCP and UDP"
            )));
        }
        if inner.needs_to_join() {
            inner.report_join(&failed);
        }
        inner.world.sleep(backoff.advance().min(next_round.since(now))).await;
    }
}

/// Tries the configured addresses whenever this node has no server. `retry_max` only limits the first join.
async fn retry_join(inner: &GossipInner) {
    let settings = &inner.settings;
    loop {
        inner.world.sleep(SEARCH_PERIOD).await;
        while inner.lacks_server() {
            let (_, failed) = inner.join_configured().await;
            if !inner.lacks_server() {
                break;
            }
            if !inner.server && !failed.is_empty() {
                inner.report_join(&format!("this agent has no server: {}", failed.join("; ")));
            }
            inner.world.sleep(settings.interval).await;
        }
    }
}

/// Tries a few remembered members at a time, whenever this node has no server.
async fn search(inner: &GossipInner, known: &[SocketAddr]) {
    let entropy = &inner.world.entropy;
    let pick = |among: &[SocketAddr]| among.get(entropy.below(among.len() as u64) as usize).copied();
    loop {
        let jitter = Duration::from_nanos(entropy.below(SEARCH_PERIOD.as_nanos() as u64 / 2));
        inner.world.sleep(SEARCH_PERIOD - jitter).await;
        if !inner.lacks_server() {
            inner.resolve_join();
            continue;
        }
        let members = inner.members.borrow().clone();
        let live: Vec<_> = members.iter().filter(|one| one.server().is_some()).map(|one| one.address).collect();
        let failed = members.iter().filter(|one| one.life == MemberStatus::Failed).map(|one| one.address);
        let unlisted = known.iter().copied().filter(|address| members.iter().all(|one| one.address != *address));
        let (servers, others): (_, Vec<_>) = (inner.core().servers.addresses(), failed.chain(unlisted).collect());
        if inner.area.is_wan() {
            inner.reconnect(pick(&others).as_slice()).await;
            continue;
        }
        // Try one random address of each kind: a live server, a remembered server, and a failed or forgotten member.
        let mut chosen: Vec<_> = [pick(&live), pick(&servers), pick(&others)].into_iter().flatten().collect();
        // No server is alive, apart from this node if it is one. So also try the most recently seen servers.
        if live.len() <= usize::from(inner.server) {
            probe!(!inner.server, "a client agent knows no live server");
            probe!(inner.server && !servers.is_empty(), "a server searches for all other servers");
            chosen.extend(servers.iter().take(limits::SEARCHED_SERVERS));
        }
        inner.reconnect(&chosen).await;
    }
}

/// Whether no other datacenter is known, or no server of one is alive. Servers that have left count, too: an operator
/// makes lost servers leave before the datacenter is rebuilt.
fn lacks_datacenter(members: &[GossipMember], local_datacenter: &str) -> bool {
    let others = || members.iter().filter(|one| one.datacenter != local_datacenter);
    let alive: BTreeSet<&str> =
        others().filter(|one| one.life == MemberStatus::Alive).map(|one| &*one.datacenter).collect();
    alive.is_empty() || others().any(|one| !alive.contains(&*one.datacenter))
}

impl GossipInner {
    /// Refuses to start in a cluster that still runs on outdated servers. A server with data leaves that to Raft.
    async fn check_start(&self) -> Result<()> {
        if self.area.is_wan() || (self.server && self.identity.cluster().is_some()) {
            return Ok(());
        }
        // If most servers are upgraded, even failed ones, an outdated one was only forgotten. A single one shows nothing,
        // because it may have refused to start.
        let members = self.members.borrow().clone();
        let servers =
            Vec::from_iter(members.iter().filter(|one| one.server_port.is_some() && one.id != self.identity.node));
        let outdated = servers.iter().filter(|server| server.is_outdated()).count();
        if outdated == 0 || outdated * 2 < servers.len() {
            return Ok(());
        }
        // The list can be old, so ask each server itself for its version.
        let calls = servers.iter().take(limits::MAX_SERVERS).map(|one| self.peek(one.address, self.identity.cluster()));
        let infos = Vec::from_iter(join_all(calls).await.into_iter().flatten().map(|known| known.own));
        let live = Vec::from_iter(infos.iter().filter(|info| info.server_port.is_some()));
        match live.first() {
            Some(server) if live.iter().all(|info| identity::is_outdated(&info.version)) => {
                Err(identity::refuse_start(&server.name, &server.address.to_string()))
            }
            _ => Ok(()),
        }
    }

    /// Whether the operator should hear that the first join fails.
    fn needs_to_join(&self) -> bool {
        // With join tokens, the leader reports the datacenters that it cannot reach, and knows which are revoked.
        let misses_datacenters = self.area.is_wan() && !self.world.problems().has_join_tokens();
        // The only server of a cluster does not need the client agents that it remembers.
        !self.settings.join.is_empty() || !self.server || misses_datacenters
    }

    /// A failed attempt is a problem only while no other way has led to the servers.
    fn report_join(&self, failed: &str) {
        tracing::debug!(%failed, pool = self.area.name(), "an attempt to join has failed");
        if self.lacks_server() {
            self.world.problems().report(ProblemKind::JoinFailed, self.area.name(), failed);
        }
    }

    fn resolve_join(&self) {
        self.world.problems().resolve(ProblemKind::JoinFailed, self.area.name());
    }

    /// Whether this node misses the other servers. The only server of a cluster misses nobody while it has a client.
    /// A server in the WAN pool misses those of other datacenters.
    fn lacks_server(&self) -> bool {
        let members = self.members.borrow().clone();
        let core = self.core();
        if self.area.is_wan() {
            let local = core.swim.identity();
            return local.gone == LeaveStatus::No && lacks_datacenter(&members, &local.datacenter);
        }
        // This server remembers no other server, and has a live member.
        let only = self.server && core.servers.addresses().is_empty() && core.swim.num_members() > 0;
        core.servers.verified.is_empty() && !only && core.swim.identity().gone == LeaveStatus::No
    }

    /// Like `join`, with the configured addresses. It runs those that are commands (`exec=`). `join` does not, because
    /// clients of the API reach it.
    async fn join_configured(&self) -> (usize, Vec<String>) {
        let (mut addresses, mut failed) = (Vec::new(), Vec::new());
        for text in &self.settings.join {
            match text.strip_prefix("exec=") {
                Some(command) => match Box::pin(discover::run(&self.world, command)).await {
                    Ok(printed) => addresses.extend(printed),
                    Err(error) => failed.push(error),
                },
                None => addresses.push(text.clone()),
            }
        }
        let (joined, refused) = self.join(&addresses).await;
        (joined, [failed, refused].concat())
    }

    /// Joins the nodes at addresses that the operator has named, except this node itself. Returns the number of those
    /// that responded, and the errors of the others.
    pub(super) async fn join(&self, addresses: &[String]) -> (usize, Vec<String>) {
        let (mut resolved, mut failed) = (Vec::new(), Vec::new());
        for text in addresses {
            match self.world.addresses(text, self.settings.port).await {
                Ok(addresses) => resolved.extend(addresses),
                Err(error) => failed.push(format!("{text}: {error}")),
            }
        }
        let (joined, refused) = self.join_at(&resolved, true).await;
        (joined, [failed, refused].concat())
    }

    /// Exchanges everything with the members at these gossip addresses.
    pub(super) async fn reconnect(&self, addresses: &[SocketAddr]) {
        for error in self.join_at(addresses, false).await.1 {
            tracing::debug!(%error, "cannot exchange the members with a node");
        }
    }

    /// Exchanges everything with the nodes at these addresses. Returns the number of those that responded, and the
    /// errors of the others. A `configured` address is from an operator, and may be a port for servers.
    async fn join_at(&self, addresses: &[SocketAddr], configured: bool) -> (usize, Vec<String>) {
        let others: BTreeSet<_> = addresses.iter().copied().filter(|address| !self.is_own(*address)).collect();
        let attempts = others.into_iter().take(limits::JOINED_AT_ONCE).map(|address| async move {
            match if configured { self.locate(address).await } else { Ok(address) } {
                Ok(address) => (address, self.exchange(address).await),
                Err(error) => (address, Err(error)),
            }
        });
        let (mut joined, mut failed) = (0, Vec::new());
        // Refusals are handled after all attempts, because one of those may find a server of this node's cluster.
        for (address, mut exchanged) in join_all(attempts).await {
            if let Err(RpcError::Refused { reason: ConnectionRefusal::WrongCluster { server, .. }, .. }) = exchanged
                && self.follow_cluster(address, server, configured).await
            {
                exchanged = self.exchange(address).await;
            }
            match exchanged {
                Ok(()) => joined += 1,
                Err(error) => failed.push(format!("{address}: {error}")),
            }
        }
        (joined, failed)
    }

    /// The gossip address of the node that has this address for gossip, or as its port for servers.
    async fn locate(&self, address: SocketAddr) -> Result<SocketAddr, RpcError> {
        let began = self.world.clock.now();
        let client = self.locating_client(&self.identity, address);
        let response = self.call_locate_with(&client).await;
        let is_absent = client.is_peer_absent();
        drop(client);
        let located = match self.area.is_wan() {
            true => self.locate_wan(address, response).await,
            false => self.locate_lan(address, response, began).await,
        };
        match located {
            // Looks for Consul only where something has accepted the connection, and failed the handshake.
            Err(RpcError::NotSent { peer, .. }) if !is_absent && discover::is_consul(&self.world, address).await => {
                Err(RpcError::NotSent { peer, reason: discover::IS_CONSUL.into() })
            }
            located => located,
        }
    }

    /// Finds the gossip address in the LAN pool, given the `response` to a first `LOCATE` that was sent at `began`.
    async fn locate_lan(
        &self,
        address: SocketAddr,
        mut response: Result<Bytes, RpcError>,
        began: Instant,
    ) -> Result<SocketAddr, RpcError> {
        // The port for servers can require certificates that gossip does not use. So try again with that port's
        // identity, unless the first attempt has used up the time to connect.
        if matches!(response, Err(RpcError::NotSent { .. } | RpcError::Refused { .. }))
            && self.world.clock.now().since(began) < limits::RPC_CONNECT
            && let second @ (Ok(_) | Err(RpcError::Remote(_))) = self.call_locate(&self.rpc_identity, address).await
        {
            response = second;
        }
        match response {
            Ok(port) => Ok(SocketAddr::new(address.ip(), read(&port).map_err(RpcError::Remote)?)),
            // The gossip port of an outdated node. A host must reach it to learn that it cannot start there.
            Err(RpcError::Remote(error)) if error == unknown_exchange(LOCATE) => Ok(address),
            Err(RpcError::Remote(error)) => {
                Err(RpcError::Remote(Error::Retry(format!("cannot find its gossip port (ports.serf_lan): {error}"))))
            }
            Err(error) => Err(error),
        }
    }

    /// Finds the address in the WAN pool, given the `response` to a first `LOCATE_WAN`. A server that has not needed
    /// its usual WAN port so far opens it when it is asked on the port for servers.
    async fn locate_wan(
        &self,
        address: SocketAddr,
        mut response: Result<Bytes, RpcError>,
    ) -> Result<SocketAddr, RpcError> {
        if matches!(response, Err(RpcError::NotSent { .. })) && address.port() == self.area.default_port() {
            let second = self.call_locate(&self.identity, (address.ip(), limits::SERVER_PORT).into()).await;
            response = match (response, second) {
                (Err(RpcError::NotSent { peer, reason }), Err(second)) => {
                    Err(RpcError::NotSent { peer, reason: format!("{reason}; and at the port for servers: {second}") })
                }
                (_, second) => second,
            };
        }
        Ok(read::<Option<SocketAddr>>(&response?).map_err(RpcError::Remote)?.unwrap_or(address))
    }

    async fn call_locate(&self, identity: &rpc::RpcIdentity, address: SocketAddr) -> Result<Bytes, RpcError> {
        self.call_locate_with(&self.locating_client(identity, address)).await
    }

    /// A client that names no cluster and expects no node id, so that no node refuses it for either.
    fn locating_client(&self, identity: &rpc::RpcIdentity, address: SocketAddr) -> RpcClient {
        RpcClient::new(&self.world, &identity.in_cluster(None), address, None)
    }

    async fn call_locate_with(&self, client: &RpcClient) -> Result<Bytes, RpcError> {
        let kind = if self.area.is_wan() { LOCATE_WAN } else { LOCATE };
        client.call(kind, Bytes::new(), limits::EXCHANGE_WAIT).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_live_datacenter_does_not_end_the_search_for_a_lost_one() {
        let member = |(datacenter, life): &(&str, MemberStatus)| GossipMember {
            id: uuid::Uuid::nil(),
            name: String::new(),
            address: ([10, 0, 0, 1], 1).into(),
            server_port: None,
            datacenter: (*datacenter).into(),
            version: String::new(),
            life: *life,
        };
        let lacks =
            |members: &[(&str, MemberStatus)]| lacks_datacenter(&Vec::from_iter(members.iter().map(member)), "own");
        assert!(lacks(&[("own", MemberStatus::Alive)]));
        assert!(lacks(&[("b", MemberStatus::Alive), ("c", MemberStatus::Failed)]));
        assert!(lacks(&[("b", MemberStatus::Alive), ("c", MemberStatus::Left)]));
        assert!(!lacks(&[
            ("b", MemberStatus::Alive),
            ("b", MemberStatus::Failed),
            ("b", MemberStatus::Left),
            ("own", MemberStatus::Failed)
        ]));
    }
}
