//! The cluster version, with servers that answer like an older release.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use bytes::Bytes;

use super::*;
use crate::rpc::{self, CallType, Peer, Receiver, Sender};
use crate::state::refusal::Refusal;
use crate::state::{ClusterChange, Guard, STATE_FORMAT};

struct Versioned {
    service: Service,
    old: Arc<AtomicBool>,
}

#[async_trait]
impl rpc::Service for Versioned {
    async fn call(&self, peer: Peer, kind: u8, body: Bytes) -> Result<Bytes> {
        if kind == CallType::ClusterVersion.number() && self.old.load(Ordering::Relaxed) {
            return Err(rpc::unknown_call(kind));
        }
        self.service.call(peer, kind, body).await
    }

    async fn stream(&self, peer: Peer, kind: u8, incoming: Receiver, outgoing: Sender) {
        self.service.stream(peer, kind, incoming, outgoing).await;
    }
}

/// A server that says that it is old, until the flag is cleared.
async fn start(world: &World, number: u128, discovery: Discovery) -> (Raft, Arc<AtomicBool>, rpc::Server) {
    let world = World { disk: Arc::new(MemoryDisk::default()), ..world.clone() };
    let cluster = Cluster::open(&world, Path::new(""), Uuid::from_u128(number)).await.unwrap();
    let (service, old) = (Service::default(), Arc::new(AtomicBool::new(true)));
    let versioned = Arc::new(Versioned { service: service.clone(), old: old.clone() });
    let port = rpc::serve(&world, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), cluster.identity(), versioned);
    let port = port.await.unwrap();
    let member = Member { name: format!("n{number}"), address: port.addr.to_string() };
    let checkpoints = Checkpoints::default();
    let options = Options {
        cluster,
        member,
        bootstrap: false,
        multiplier: 3,
        read_replica: false,
        checkpoints,
        discovery,
        copied: None,
    };
    let wal = Wal::open(&world, Path::new("wal"), limits::SEGMENT_BYTES).await.unwrap();
    let raft = Raft::start(&world, options, wal, Arc::new(MemoryCheckpoint::new()), Vec::new()).await.unwrap();
    service.open(raft.clone());
    (raft, old, port)
}

#[test]
fn a_new_command_waits_for_the_last_server_and_then_no_old_server_joins() {
    let test = async |world: &World| {
        let (one, one_is_old, port) = start(world, 1, Discovery { expect: 2, ..Discovery::default() }).await;
        let discovery = Discovery { expect: 2, addresses: vec![port.addr.to_string()], ..Discovery::default() };
        let (two, two_is_old, _port) = start(world, 2, discovery).await;
        while one.linearizable().await.is_err() {}
        world.sleep(limits::UPGRADE_POLL * 2).await;
        let command = Command::Cluster(ClusterChange::Configure {
            enforce_agent_tokens: Some(true),
            lock_delay: None,
            quota: None,
        });
        for server in [&one, &two] {
            let refusal = server.submit(None, &command).await.unwrap_err().to_string();
            assert!(refusal.contains("needs cluster version 8, and the cluster has version 7"), "{refusal}");
        }

        [one_is_old, two_is_old].iter().for_each(|old| old.store(false, Ordering::Relaxed));
        while two.view().state.cluster_version() < STATE_FORMAT {
            world.sleep(Duration::from_millis(5)).await;
        }
        assert!(!two.view().state.enforces_agent_tokens(), "it was not created with this version");
        assert_eq!(two.submit(None, &command).await.unwrap().reply, Ok(Reply::Done(true)));

        let follower = if one.leads_in().is_some() { &two } else { &one };
        let unknown = Command::Cluster(ClusterChange::Upgrade { version: STATE_FORMAT + 1, new: false });
        let refusal = follower.submit(None, unknown).await.unwrap_err().to_string();
        assert!(refusal.contains("only the leader raises the cluster version"), "{refusal}");

        let (three, _, _port) = start(world, 3, Discovery::default()).await;
        let join = Join { id: three.inner.joining.id, member: three.inner.joining.member.clone(), moves: false };
        let refusal = one.join(join).await.unwrap_err().to_string();
        assert!(refusal.contains("server n3 supports only 7"), "{refusal}");
    };
    let bounded = |world: World| async move { world.timeout(Duration::from_secs(120), Box::pin(test(&world))).await };
    real::block_on(bounded).unwrap().expect("the test hangs");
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
            let guard = Guard { token: None, fingerprint: Some(fingerprint) };
            GuardedOrigin { request: Some(id), rights: None, guard: Some(guard) }
        };
        raft.submit(origin(1), set("a", "1")).await.unwrap();
        assert_eq!(raft.submit(origin(2), set("b", "2")).await.unwrap().reply, Err(Refusal::RequestIdReused));
    });
}
