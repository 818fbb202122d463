//! The cluster version, with servers that respond like an outdated release.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use bytes::Bytes;

use super::*;
use crate::rpc::{self, CallType, RpcPeer, StreamReceiver, StreamSender};
use crate::state::refusal::Refusal;
use crate::state::{ClusterChange, EntryCaller, STATE_FORMAT};

struct Versioned {
    service: RaftRpcService,
    old: Arc<AtomicBool>,
}

#[async_trait]
impl rpc::RpcService for Versioned {
    async fn call(&self, peer: RpcPeer, kind: u8, body: Bytes) -> Result<Bytes> {
        if kind == CallType::ClusterVersion.number() && self.old.load(Ordering::Relaxed) {
            return Err(rpc::unknown_call(kind));
        }
        self.service.call(peer, kind, body).await
    }

    async fn stream(&self, peer: RpcPeer, kind: u8, incoming: StreamReceiver, outgoing: StreamSender) {
        self.service.stream(peer, kind, incoming, outgoing).await;
    }
}

struct Node {
    raft: Raft,
    /// Whether it says that it is outdated.
    is_old: Arc<AtomicBool>,
    port: rpc::RpcServer,
}

fn new_machine(world: &World) -> World {
    World { disk: Arc::new(MemoryDisk::default()), ..world.clone() }
}

async fn start(world: &World, number: u128, is_old: bool, discovery: ServerDiscovery) -> Result<Node> {
    let cluster = ClusterIdStore::open(world, Path::new(""), Uuid::from_u128(number)).await.unwrap();
    let (service, is_old) = (RaftRpcService::default(), Arc::new(AtomicBool::new(is_old)));
    let versioned = Arc::new(Versioned { service: service.clone(), old: is_old.clone() });
    let port = rpc::serve(world, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), cluster.identity(), versioned);
    let port = port.await.unwrap();
    let member = RaftNodeInfo { name: format!("n{number}"), address: port.addr.to_string() };
    let checkpoints = Checkpoints::default();
    let options = RaftOptions {
        cluster,
        member,
        bootstrap: false,
        multiplier: 1,
        read_replica: false,
        checkpoints,
        discovery,
        copied: None,
        read_only: None,
    };
    let wal = Wal::open(world, Path::new("wal"), limits::SEGMENT_BYTES).await.unwrap();
    let raft = Raft::start(world, options, wal, Arc::new(MemoryCheckpoint::new()), Vec::new()).await?;
    service.open(raft.clone());
    Ok(Node { raft, is_old, port })
}

/// Gives servers what old data has: a membership, and neither in the state nor in the cluster's id a version.
async fn give_old_data(nodes: &[&Node]) {
    let joinings = nodes.iter().map(|node| &node.raft.inner.joining);
    let members = BTreeMap::from_iter(joinings.map(|joining| (joining.id, joining.member.clone())));
    for node in nodes {
        node.raft.inner.links.cluster.adopt(Uuid::from_u128(77)).await.unwrap();
    }
    for node in nodes {
        // The leader's first entry may have been faster.
        let _ = node.raft.inner.raft.initialize(members.clone()).await;
    }
}

async fn until(world: &World, condition: impl Fn() -> bool) {
    while !condition() {
        world.sleep(Duration::from_millis(5)).await;
    }
}

fn run_bounded(test: impl AsyncFnOnce(&World)) {
    let bounded = |world: World| async move { world.timeout(Duration::from_secs(120), Box::pin(test(&world))).await };
    real::block_on(bounded).unwrap().expect("the test hangs");
}

#[test]
fn a_majority_raises_the_version_of_old_data_and_sends_an_outdated_server_nothing() {
    run_bounded(async |world| {
        let mut nodes = Vec::new();
        for number in 1..=3 {
            nodes.push(start(&new_machine(world), number, number == 3, ServerDiscovery::default()).await.unwrap());
        }
        let [one, two, old] = [0, 1, 2].map(|at| &nodes[at]);
        give_old_data(&[one, two, old]).await;
        until(world, || one.raft.is_leader() || two.raft.is_leader()).await;
        let (leader, follower) = if one.raft.is_leader() { (&one.raft, &two.raft) } else { (&two.raft, &one.raft) };
        let state = leader.view().state.clone();
        assert!(state.is_current(), "a leader is ready only at the current version");
        assert!(!state.enforces_agent_tokens(), "the cluster was not created with this version");
        assert_eq!(follower.submit(None, set("a", "1")).await.unwrap().reply, Ok(CommandReply::Done(true)));
        until(world, || leader.outdated_servers() == ["n3"]).await;
        assert!(!old.raft.view().state.is_current());

        let unknown = Command::Cluster(ClusterChange::Upgrade { version: STATE_FORMAT + 1, new: false });
        let refusal = follower.submit(None, unknown).await.unwrap_err().to_string();
        assert!(refusal.contains("only the leader raises the cluster version"), "{refusal}");
        let new = start(&new_machine(world), 4, true, ServerDiscovery::default()).await.unwrap();
        let joining = &new.raft.inner.joining;
        let refusal = leader.join(JoinRequest { id: joining.id, member: joining.member.clone(), moves: false }).await;
        assert!(refusal.as_ref().unwrap_err().to_string().contains("server n4 supports only"), "{refusal:?}");

        old.is_old.store(false, Ordering::Relaxed);
        until(world, || old.raft.view().state.kv().len() == 1 && leader.outdated_servers().is_empty()).await;
    });
}

#[test]
fn a_server_with_old_data_neither_elects_an_outdated_one_nor_starts_beside_it() {
    run_bounded(async |world| {
        let machine = new_machine(world);
        let new = start(&machine, 1, false, ServerDiscovery::default()).await.unwrap();
        let old = start(&new_machine(world), 2, true, ServerDiscovery::default()).await.unwrap();
        give_old_data(&[&new, &old]).await;
        let refusal = new.raft.check_sender(Uuid::from_u128(2)).await.unwrap_err().to_string();
        assert!(refusal.contains("server n2 is older than quorate 0.5.0"), "{refusal}");
        world.sleep(limits::ELECTION * 4).await;
        assert_eq!([new.raft.leader(), old.raft.leader()], [None, None]);

        new.raft.shutdown().await;
        new.port.shutdown().await;
        let refusal = start(&machine, 1, false, ServerDiscovery::default()).await.err().unwrap().to_string();
        assert!(refusal.contains("server n2 at") && refusal.contains("whole cluster to 0.5.0 first"), "{refusal}");

        old.raft.shutdown().await;
        old.port.shutdown().await;
        assert!(start(&machine, 1, false, ServerDiscovery::default()).await.is_ok(), "a dead server is no obstacle");
    });
}

#[test]
fn a_server_with_old_data_starts_beside_an_outdated_one_if_that_makes_an_upgraded_majority() {
    run_bounded(async |world| {
        // At first, only the first server is upgraded.
        let machine = new_machine(world);
        let first = start(&new_machine(world), 1, false, ServerDiscovery::default()).await.unwrap();
        let second = start(&machine, 2, true, ServerDiscovery::default()).await.unwrap();
        let third = start(&new_machine(world), 3, true, ServerDiscovery::default()).await.unwrap();
        give_old_data(&[&first, &second, &third]).await;
        second.raft.shutdown().await;
        second.port.shutdown().await;
        let started = start(&machine, 2, false, ServerDiscovery::default()).await;
        assert_eq!(started.unwrap().raft.outdated_servers(), ["n3"]);
    });
}

#[test]
fn no_cluster_is_founded_with_an_outdated_server() {
    run_bounded(async |world| {
        let new = start(&new_machine(world), 1, false, ServerDiscovery::default()).await.unwrap();
        let old = start(&new_machine(world), 2, true, ServerDiscovery::default()).await.unwrap();
        let initial_members =
            [&new, &old].map(|node| (node.raft.inner.joining.id, node.raft.inner.joining.member.clone()));
        let refusal = new.raft.common_version(initial_members.into()).await.unwrap_err().to_string();
        assert!(refusal.contains("server n2 is older"), "{refusal}");
    });
}

/// A plain write names no version, but the limits and rules by which it is applied depend on the cluster's.
#[test]
fn the_first_write_of_a_new_cluster_is_applied_under_its_version() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        raft.submit(None, set("a", "1")).await.unwrap();
        assert_eq!(raft.view().state.cluster_version(), STATE_FORMAT);
    });
}

#[test]
fn the_first_write_of_a_new_cluster_keeps_its_guard() {
    run(|machine| async move {
        let raft = machine.start().await.unwrap();
        let id = RequestId { incarnation: Uuid::from_u128(7), born: 0, sequence: 1, acknowledged_below: 1 };
        let origin = |fingerprint| {
            let caller = EntryCaller { token: None, fingerprint: Some(fingerprint) };
            WriteOrigin { request: Some(id), permissions_index: None, caller: Some(caller) }
        };
        raft.submit(origin(1), set("a", "1")).await.unwrap();
        assert_eq!(raft.submit(origin(2), set("b", "2")).await.unwrap().reply, Err(Refusal::RequestIdReused));
    });
}
