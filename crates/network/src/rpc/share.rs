//! Limits what peers can use of a node: connections, calls, and memory for frames.
//!
//! The other servers of the cluster have their own share. All others together use the rest: clients, new servers, and
//! strangers. The layer above decides who is a member ([`RpcService::is_member`]). This can change during a connection,
//! because a new server does not know its leader at first.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use quorate_base::probe;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use uuid::Uuid;

use super::error::ConnectionRefusal;
use super::frame::RpcFrame;
use super::queue::SharedCapacity;
use super::{RpcPeer, RpcService, hold};
use crate::budget::admission::{is_nearly_full, late_connections};
use crate::budget::{ClientBudgets, NodeMemory};
use crate::connection_limiter::affordable;
use crate::limits;
use crate::limits::MIB;

/// Calls from the cluster's other servers that a node handles at once. Further callers are told to retry.
const RPC_CALLS: usize = 65_536;
/// Total size of the calls in flight from the cluster's other servers. Further callers are told to retry.
const RPC_CALL_BYTES: usize = 256 * MIB;
/// Concurrent calls from peers that are not servers of the cluster. Further callers are told to retry.
const RPC_STRANGER_CALLS: usize = 32_768;

/// The limits for all peers of a node.
pub(super) struct PeerLimits {
    service: Arc<dyn RpcService>,
    counts: Mutex<BTreeMap<ConnectionGroup, usize>>,
    members: RunningCalls,
    strangers: RunningCalls,
    /// Bytes of received frames from strangers that no handler has taken yet.
    incoming: Arc<Semaphore>,
    /// Bytes of responses that strangers have not read yet.
    outgoing: Arc<Semaphore>,
    /// The most connections of all strangers together.
    connections: usize,
    /// Empty until the node serves clients.
    budgets: OnceLock<Arc<ClientBudgets>>,
    /// How many more connections of strangers the node takes once its memory is nearly full.
    late_connections: usize,
    /// The fewest connections that strangers had since the memory became nearly full. `usize::MAX` while it is not.
    before_pressure: AtomicUsize,
}

/// The number of running calls, and their bytes.
struct RunningCalls {
    calls: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
}

impl RunningCalls {
    fn new(calls: usize, bytes: usize) -> Self {
        RunningCalls { calls: Arc::new(Semaphore::new(calls)), bytes: Arc::new(Semaphore::new(bytes)) }
    }
}

impl PeerLimits {
    /// The limits for a node that can have this many open files.
    pub(super) fn new(service: Arc<dyn RpcService>, open_files: usize, memory: NodeMemory) -> Arc<Self> {
        Arc::new(PeerLimits {
            service,
            counts: Mutex::default(),
            members: RunningCalls::new(RPC_CALLS, RPC_CALL_BYTES),
            strangers: RunningCalls::new(RPC_STRANGER_CALLS, limits::RPC_STRANGER_BYTES),
            incoming: Arc::new(Semaphore::new(limits::RPC_STRANGER_BYTES)),
            outgoing: Arc::new(Semaphore::new(limits::RPC_STRANGER_BYTES)),
            connections: affordable(open_files, memory.connections(), limits::RPC_FILES),
            budgets: OnceLock::new(),
            late_connections: late_connections(memory),
            before_pressure: usize::MAX.into(),
        })
    }

    /// The most connections that have not finished the handshake.
    pub(super) fn handshakes(&self) -> usize {
        limits::RPC_HANDSHAKES.min(self.connections)
    }

    pub(super) fn attach(&self, budgets: &Arc<ClientBudgets>) {
        let _ = self.budgets.set(budgets.clone());
    }

    /// A node that is nearly full takes only a few more strangers. The others try another server.
    fn has_memory_for_stranger(&self, strangers: usize) -> bool {
        if !self.budgets.get().is_some_and(|budgets| is_nearly_full(budgets)) {
            self.before_pressure.store(usize::MAX, Ordering::Relaxed);
            return true;
        }
        // Count the connections above the lowest number since the pressure began. The first call under pressure gets
        // `usize::MAX` from `fetch_min`, and so counts 0.
        strangers.saturating_sub(self.before_pressure.fetch_min(strangers, Ordering::Relaxed)) < self.late_connections
    }

    fn limit(&self, group: ConnectionGroup) -> usize {
        match group {
            ConnectionGroup::Member(_) | ConnectionGroup::Stranger(_) => limits::RPC_CONNECTIONS_PER_PEER,
            // One address gets at most half of the connections for strangers.
            ConnectionGroup::StrangersAt(_) => limits::RPC_CONNECTIONS_PER_ADDRESS.min(self.connections / 2),
            ConnectionGroup::Strangers => self.connections,
        }
    }
}

/// The groups in which connections are counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ConnectionGroup {
    Member(Uuid),
    Stranger(Uuid),
    /// By address, because a stranger can choose its id, but not its address.
    StrangersAt(IpAddr),
    Strangers,
}

impl ConnectionGroup {
    fn of(peer: &RpcPeer, member: bool) -> Vec<ConnectionGroup> {
        match member {
            true => vec![ConnectionGroup::Member(peer.node)],
            false => vec![
                ConnectionGroup::Stranger(peer.node),
                ConnectionGroup::StrangersAt(peer.address.ip()),
                ConnectionGroup::Strangers,
            ],
        }
    }
}

/// The share of one connection, until it ends.
pub(super) struct PeerPermit {
    pub(super) peer: RpcPeer,
    shares: Arc<PeerLimits>,
    groups: Vec<ConnectionGroup>,
    member: AtomicBool,
}

impl PeerPermit {
    /// Counts a new connection in each of its groups, unless one of them or the node's memory is full.
    pub(super) fn take(shares: &Arc<PeerLimits>, peer: RpcPeer) -> Result<Arc<PeerPermit>, ConnectionRefusal> {
        let member = shares.service.is_member(&peer);
        let groups = ConnectionGroup::of(&peer, member);
        let mut counts = hold(&shares.counts);
        if groups.iter().any(|group| counts.get(group).is_some_and(|taken| *taken >= shares.limit(*group)))
            || (!member
                && !shares.has_memory_for_stranger(counts.get(&ConnectionGroup::Strangers).copied().unwrap_or(0)))
        {
            return Err(ConnectionRefusal::TooManyConnections);
        }
        groups.iter().for_each(|group| *counts.entry(*group).or_default() += 1);
        debug_assert!(
            groups.iter().all(|group| counts[group] <= shares.limit(*group).max(1)),
            "a peer has too many connections"
        );
        drop(counts);
        Ok(Arc::new(PeerPermit { peer, shares: shares.clone(), groups, member: AtomicBool::new(member) }))
    }

    /// Whether the peer is a member, or was one earlier on this connection.
    fn is_member(&self) -> bool {
        let known = self.member.load(Ordering::Relaxed);
        let member = known || self.shares.service.is_member(&self.peer);
        if member && !known {
            probe!("a peer becomes a member during its connection");
            self.member.store(true, Ordering::Relaxed);
        }
        member
    }

    /// The capacity for frames from the peer, and for frames to it.
    pub(super) fn capacities(self: &Arc<Self>) -> [SharedCapacity; 2] {
        let capacity = |all: &Arc<Semaphore>| {
            let (permit, all) = (self.clone(), all.clone());
            SharedCapacity::shared(move || (!permit.is_member()).then(|| all.clone()))
        };
        [capacity(&self.shares.incoming), capacity(&self.shares.outgoing)]
    }

    /// Takes a call's share of the limits, or returns `None` if nothing is left.
    pub(super) fn admit(&self, request: &RpcFrame) -> Option<[OwnedSemaphorePermit; 2]> {
        let work = if self.is_member() { &self.shares.members } else { &self.shares.strangers };
        let call = work.calls.clone().try_acquire_owned().ok()?;
        let bytes = work.bytes.clone().try_acquire_many_owned(request.body.len() as u32).ok()?;
        Some([call, bytes])
    }
}

impl Drop for PeerPermit {
    fn drop(&mut self) {
        let mut counts = hold(&self.shares.counts);
        for group in &self.groups {
            debug_assert!(counts.get(group).is_some_and(|taken| *taken > 0), "an open connection is not counted");
            match counts.get_mut(group) {
                Some(taken) if *taken > 1 => *taken -= 1,
                _ => drop(counts.remove(group)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use async_trait::async_trait;
    use bytes::Bytes;

    use super::*;
    use crate::rpc::{StreamReceiver, StreamSender};

    /// Treats all peers at one address as members.
    struct Known(IpAddr);

    #[async_trait]
    impl RpcService for Known {
        fn is_member(&self, peer: &RpcPeer) -> bool {
            peer.address.ip() == self.0
        }
        async fn call(&self, _peer: RpcPeer, _kind: u8, body: Bytes) -> crate::error::Result<Bytes> {
            Ok(body)
        }
        async fn stream(&self, _peer: RpcPeer, _kind: u8, _incoming: StreamReceiver, _outgoing: StreamSender) {}
    }

    #[test]
    fn strangers_that_take_all_connections_leave_the_members_theirs() {
        let from = |ip: u32| SocketAddr::from((ip.to_be_bytes(), 1000));
        let shares = PeerLimits::new(Arc::new(Known(from(1).ip())), usize::MAX, NodeMemory::new(0));
        let take = |node: u128, ip: u32| {
            PeerPermit::take(
                &shares,
                RpcPeer { node: Uuid::from_u128(node), cluster: None, address: from(ip), server: true },
            )
        };
        let one_address: Vec<_> = (0..).map_while(|node| take(node, 2).ok()).collect();
        assert_eq!(one_address.len(), limits::RPC_CONNECTIONS_PER_ADDRESS);
        drop(one_address);
        let mut all: Vec<_> =
            (0..limits::RPC_CONNECTIONS as u32).map(|ip| take(7 + u128::from(ip), ip + 3).ok()).collect();
        assert!(all.iter().all(Option::is_some));
        assert_eq!(take(1, 2).err(), Some(ConnectionRefusal::TooManyConnections), "by its id alone nobody is a member");
        let members: Vec<_> = (0..).map_while(|_: u32| take(1, 1).ok()).collect();
        assert_eq!(members.len(), limits::RPC_CONNECTIONS_PER_PEER);
        all.pop();
        assert!(take(1, 2).is_ok());
    }
}
