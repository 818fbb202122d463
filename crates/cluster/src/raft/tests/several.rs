//! Several servers in one process, over real sockets: changes of the membership, and attacks from strangers.
//!
//! Each server has a disk in memory. Tests wait for conditions, and [`run`] limits their time.

mod failover;
mod rounds;
mod stuck;
mod two_leaders;

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use openraft::{ChangeMembers, EntryPayload, Membership};

use super::*;
use crate::identity::VERSION;
use crate::raft::contact::LeaderProgress;
use crate::raft::message::{self, AppendRequest, BootstrapHello, SnapshotHead, TransferRequest, log_id};
use crate::raft::types::{SnapshotMeta, StoredMembership, Vote};
use crate::rpc::{self, CallType, StreamType};
use crate::storage::wal::EntryKind;

/// A server with its port.
struct Server {
    raft: Raft,
    id: Uuid,
    member: RaftNodeInfo,
    disk: Arc<stuck::StickingDisk>,
    _rpc: rpc::RpcServer,
}

async fn start(world: &World, number: u128, join: Option<&Server>) -> Server {
    start_on(world, number, join, Arc::default(), SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 0)).await
}

async fn start_on(
    world: &World,
    number: u128,
    join: Option<&Server>,
    disk: Arc<stuck::StickingDisk>,
    at: SocketAddr,
) -> Server {
    let world = World { disk: disk.clone(), ..world.clone() };
    let id = Uuid::from_u128(number);
    let cluster = ClusterIdStore::open(&world, Path::new(""), id).await.unwrap();
    let service = RaftRpcService::default();
    let rpc = rpc::serve(&world, at, cluster.identity(), Arc::new(service.clone())).await.unwrap();
    let member = RaftNodeInfo { name: format!("n{number}"), address: rpc.addr.to_string() };
    let addresses = join.iter().map(|other| other.member.address.clone()).collect();
    let options = RaftOptions {
        cluster,
        member: member.clone(),
        bootstrap: join.is_none(),
        // Tests run at the same time on slow machines, and some need a leader that stays.
        multiplier: 3,
        read_replica: number >= REPLICA,
        checkpoints: Checkpoints::default(),
        discovery: ServerDiscovery { addresses, ..ServerDiscovery::default() },
        copied: None,
        read_only: None,
    };
    let wal = Wal::open(&world, Path::new("wal"), limits::SEGMENT_BYTES).await.unwrap();
    let raft = Raft::start(&world, options, wal, Arc::new(MemoryCheckpoint::new()), Vec::new()).await.unwrap();
    service.open(raft.clone());
    Server { raft, id, member, disk, _rpc: rpc }
}

/// Servers with such numbers are read replicas.
const REPLICA: u128 = 100;

/// Gives a vote to all servers that have the leader's entries, until so many vote.
async fn promote(world: &World, leader: &Raft, voters: usize) {
    while leader.voters().len() != voters {
        if let Some(roster) = leader.roster() {
            let ready = |contact: &&FollowerContact| !contact.server.voter && contact.server.last_index > 0;
            let ready = roster.servers.iter().filter(ready).map(|contact| contact.server.id).collect();
            let _ = leader.change_votes(&roster, &ready, &BTreeSet::new()).await;
        }
        world.sleep(Duration::from_millis(5)).await;
    }
}

/// Runs a test on a cluster with this number of voters. The first one leads.
fn run<F: Future<Output = ()>>(voters: u128, test: impl FnOnce(World, Vec<Server>) -> F) {
    let testing = |world: World| async move {
        let all = async {
            let mut servers = vec![start(&world, 1, None).await];
            for number in 2..=voters {
                servers.push(start(&world, number, servers.first()).await);
            }
            let leader = servers[0].raft.clone();
            promote(&world, &leader, servers.len()).await;
            test(world.clone(), servers).await;
        };
        world.timeout(Duration::from_secs(120), all).await.expect("the test hangs");
    };
    real::block_on(testing).unwrap();
}

async fn until(world: &World, condition: impl Fn() -> bool) {
    while !condition() {
        world.sleep(Duration::from_millis(5)).await;
    }
}

/// The committed members that this server knows, and whether they vote.
fn known(server: &Server) -> Vec<(Uuid, bool)> {
    server.raft.servers_agreed().iter().map(|server| (server.id, server.voter)).collect()
}

/// The simulator found this bug. The leader was removed only halfway, and then another server changed its address. The
/// leader stayed as a learner that still led and accepted no further change.
#[test]
fn a_leader_whose_removal_was_left_halfway_is_gone_after_the_next_change() {
    run(2, |world, servers| async move {
        let [one, two] = &servers[..] else { unreachable!() };
        let (both, rest) = (BTreeSet::from([one.id, two.id]), BTreeSet::from([two.id]));
        let members = BTreeMap::from([(one.id, one.member.clone()), (two.id, two.member.clone())]);
        let half = Membership::new(vec![both, rest], members).unwrap();
        // Prevents that the change is finished.
        let guard = one.raft.inner.membership.lock().await;
        one.raft.inner.raft.append_membership(half, EntryPayload::Blank, []).await.unwrap();
        let member = RaftNodeInfo { name: "renamed".into(), ..two.member.clone() };
        let moving = one.raft.join_as_leader(JoinRequest { id: two.id, member, moves: true });
        let (moved, ()) = futures_util::join!(moving, async { drop(guard) });
        moved.unwrap();
        until(&world, || known(two) == [(two.id, true)]).await;
        until(&world, || two.raft.is_leader()).await;
    });
}

#[test]
fn a_removal_does_not_share_an_entry_with_the_second_step_of_another_change() {
    run(3, |world, servers| async move {
        let [one, two, three] = &servers[..] else { unreachable!() };
        stuck::settle(&world, &servers).await;
        let members = BTreeMap::from_iter(servers.iter().map(|server| (server.id, server.member.clone())));
        let voters = vec![BTreeSet::from([one.id, three.id]), members.keys().copied().collect()];
        let joint = Membership::new(voters, members).unwrap();
        let guard = one.raft.inner.membership.lock().await;
        let first = one.raft.inner.raft.append_membership(joint, EntryPayload::Blank, []).await.unwrap().log_id.index;
        let (removed, ()) = futures_util::join!(one.raft.remove(three.id), async { drop(guard) });
        removed.unwrap();
        assert_eq!(known(one), [(one.id, true), (two.id, true)]);
        let later = one.raft.inner.wal.entries(first + 1, u64::MAX);
        assert_eq!(later.iter().filter(|entry| entry.kind == EntryKind::Membership).count(), 2);
    });
}

#[test]
fn entries_do_not_wake_the_tasks_that_wait_for_another_leader() {
    run(2, |world, servers| async move {
        let follower = &servers[1].raft;
        stuck::settle(&world, &servers).await;
        let mut changes = follower.inner.changes.clone();
        changes.wait_for(|now| now.committed_membership_config.voter_ids().count() == 2).await.unwrap();
        let mut leadership = follower.inner.leadership.clone();
        leadership.mark_unchanged();
        follower.submit(None, set("k", "v")).await.unwrap();
        assert!(!changes.has_changed().unwrap());
        assert!(!leadership.has_changed().unwrap());
    });
}

/// Older versions could leave a cluster in this state.
#[test]
fn a_leader_that_does_not_vote_becomes_a_voter_again() {
    run(3, |world, servers| async move {
        let [one, two, three] = &servers[..] else { unreachable!() };
        let retire = ChangeMembers::RemoveVoters(BTreeSet::from([one.id]));
        let guard = one.raft.inner.membership.lock().await;
        one.raft.inner.raft.change_membership(retire, true).await.unwrap();
        drop(guard);
        let term = one.raft.leads_in();
        promote(&world, &one.raft, 3).await;
        until(&world, || known(one) == [(one.id, true), (two.id, true), (three.id, true)]).await;
        assert_eq!((one.raft.leads_in(), term.is_some()), (term, true), "it led on");
        while let Err(Error::Retry(_) | Error::Unknown(_)) = one.raft.remove(two.id).await {}
        until(&world, || known(one) == [(one.id, true), (three.id, true)]).await;
    });
}

/// A read can find that this server leads, and request the age of its data after the server has stepped down.
#[test]
fn a_server_that_has_stepped_down_names_the_age_of_a_follower() {
    run(2, |world, servers| async move {
        let one = &servers[0].raft;
        one.hand_over(None).await.unwrap();
        let contact = &one.inner.links.contact;
        until(&world, || !one.is_leader() && contact.age() > Some(Duration::from_millis(20))).await;
        // A message that was delayed does not make the data newer.
        contact.hear(0, LeaderProgress::default());
        let (age, named) = (contact.age(), contact.as_leader());
        assert!(named >= age, "it names {named:?}, but its data can be {age:?} old");
    });
}

/// It relays the requests of its clients to them (R9).
#[test]
fn a_server_without_a_log_knows_the_servers_that_it_asks_to_join() {
    run(1, |world, servers| async move {
        let one = &servers[0];
        // Prevents that the leader adds the new server.
        let _guard = one.raft.inner.membership.lock().await;
        let two = start(&world, 2, Some(one)).await;
        two.raft.inner.links.cluster.adopt(one.raft.cluster().unwrap()).await.unwrap();
        until(&world, || !two.raft.other_servers().is_empty()).await;
        assert_eq!(two.raft.other_servers(), [(one.member.address.parse().unwrap(), one.id)]);
        assert!(two.raft.local_servers().is_empty());
    });
}

/// Members have connections, calls and memory that nobody else can use up.
#[test]
fn a_member_is_known_by_its_id_and_where_it_comes_from() {
    run(2, |world, servers| async move {
        let [one, two] = &servers[..] else { unreachable!() };
        until(&world, || one.raft.inner.links.is_member(&two.id)).await;
        let service = RaftRpcService::default();
        service.open(one.raft.clone());
        let is_member = |node, ip: [u8; 4]| {
            rpc::RpcService::is_member(
                &service,
                &rpc::RpcPeer { node, cluster: one.raft.cluster(), address: (ip, 9).into(), server: true },
            )
        };
        assert!(is_member(two.id, [127, 0, 0, 1]));
        assert!(!is_member(two.id, [127, 0, 0, 2]), "anybody can claim an id");
        assert!(!is_member(STRANGER, [127, 0, 0, 1]));
    });
}

const STRANGER: Uuid = Uuid::from_u128(666);

/// A stranger who reaches a server's port, and has read the cluster's id there.
async fn stranger(world: &World, to: &Server) -> rpc::RpcClient {
    let identity = rpc::RpcIdentity::new(STRANGER);
    identity.cluster.set(to.raft.cluster().unwrap()).unwrap();
    rpc::RpcClient::new(world, &identity, to.member.address.parse().unwrap(), None)
}

/// Sends every kind of message that contains a term.
async fn lie(client: &rpc::RpcClient, term: u64) {
    let (candidate, leader) = (Vote::new(term, STRANGER), Vote::new_committed(term, STRANGER));
    let vote_request = VoteRequest {
        leadership_transfer_from: Some(leader),
        ..VoteRequest::new(candidate, Some(log_id((term, 1 << 40))))
    };
    let append = AppendEntriesRequest { vote: leader, prev_log_id: None, leader_commit: None, entries: Vec::new() };
    let transfer = TransferLeaderRequest::new(leader, STRANGER, None);
    let said: [(u8, Bytes); 4] = [
        (CallType::PreVote.number(), message::encode(&message::VoteRequest::of(&vote_request)).unwrap()),
        (CallType::Vote.number(), message::encode(&message::VoteRequest::of(&vote_request)).unwrap()),
        (
            CallType::Append.number(),
            message::encode(&AppendRequest::of(append.clone(), LeaderProgress::default()).unwrap()).unwrap(),
        ),
        (CallType::Transfer.number(), message::encode(&TransferRequest::of(&transfer)).unwrap()),
    ];
    for (kind, body) in said {
        let _ = client.call(kind, body, limits::HELLO_TIMEOUT).await;
    }
    let members =
        Membership::new(vec![BTreeSet::from([STRANGER])], BTreeMap::from([(STRANGER, RaftNodeInfo::default())]));
    let membership = StoredMembership::new(Some(log_id((1, 0))), members.unwrap());
    let head = SnapshotMeta { last_log_id: Some(log_id((term, 1))), last_membership: membership };
    let head = message::encode(&SnapshotHead::of(&leader, &head).unwrap()).unwrap();
    for (kind, body) in [
        (
            StreamType::Append.number(),
            message::encode(&AppendRequest::of(append, LeaderProgress::default()).unwrap()).unwrap(),
        ),
        (StreamType::Snapshot.number(), head),
    ] {
        let (sender, mut receiver) = client.stream(kind).await.unwrap();
        let _ = sender.send(body).await;
        let _ = sender.end().await;
        let _ = receiver.receive().await;
    }
}

/// Checks that the cluster can elect a leader and write.
async fn goes_on(world: &World, servers: &[Server]) {
    let leads = || servers.iter().find(|server| server.raft.is_leader());
    until(world, || leads().is_some()).await;
    leads().unwrap().raft.step_down().await;
    while servers[0].raft.submit(None, set("k", "v")).await.is_err() {
        world.sleep(Duration::from_millis(5)).await;
    }
    for server in servers {
        assert_eq!(get(&server.raft, "k").await.as_deref(), Some("v"));
    }
}

/// One vote with the highest term used to end a cluster for good.
#[test]
fn no_term_that_a_stranger_claims_is_the_last() {
    run(3, |world, servers| async move {
        let possible = 1_000_000 * world.clock.wall().0 / 1000;
        for term in [u64::MAX, u64::MAX - 1, 1 << 62, possible, possible + (1 << 40)] {
            for server in &servers {
                lie(&stranger(&world, server).await, term).await;
            }
            goes_on(&world, &servers).await;
        }
    });
}

/// A leader used to believe everybody who announced a new address for its followers.
#[test]
fn a_stranger_that_speaks_for_members_moves_none() {
    run(3, |world, servers| async move {
        let nowhere = RaftNodeInfo { name: "n".into(), address: "127.0.0.1:1".into() };
        for to in &servers {
            let client = stranger(&world, to).await;
            for Server { id, .. } in &servers {
                let (id, member) = (*id, nowhere.clone());
                let hello =
                    BootstrapHello { id, member: member.clone(), initialized: true, expect: 0, sees: Vec::new() };
                client
                    .call(CallType::Hello.number(), message::encode(&hello).unwrap(), limits::HELLO_TIMEOUT)
                    .await
                    .unwrap();
                let join = message::encode(&JoinRequest { id, member, moves: true }).unwrap();
                client.call(CallType::Join.number(), join, limits::MEMBERSHIP_WAIT).await.unwrap_err();
            }
        }
        goes_on(&world, &servers).await;
        let addresses =
            |server: &Server| server.raft.servers_agreed().into_iter().all(|server| server.member != nowhere);
        assert!(servers.iter().all(addresses));
    });
}

/// Two decisions that rely on the same roster must not both take effect. Each of them alone leaves a majority.
#[test]
fn a_decision_counts_only_for_the_servers_that_it_was_made_about() {
    run(3, |world, servers| async move {
        let [one, two, three] = &servers[..] else { unreachable!() };
        let nobody = BTreeSet::new();
        let before = one.raft.roster().unwrap();
        one.raft.change_votes(&before, &nobody, &BTreeSet::from([three.id])).await.unwrap();
        let late = one.raft.change_votes(&before, &nobody, &BTreeSet::from([two.id])).await;
        assert!(matches!(late, Err(Error::Retry(_))), "{late:?}");
        until(&world, || known(one) == [(one.id, true), (two.id, true)]).await;

        let before = one.raft.roster().unwrap();
        one.raft.hand_over(None).await.unwrap();
        two.raft.hand_over(None).await.unwrap();
        until(&world, || one.raft.is_leader()).await;
        let late = one.raft.change_votes(&before, &nobody, &BTreeSet::from([two.id])).await;
        assert!(matches!(late, Err(Error::Retry(_))), "it is of another term: {late:?}");
    });
}

/// A server that is removed while it is away gets no message about it.
#[test]
fn a_server_that_was_removed_finds_out_and_joins_again() {
    run(3, |world, servers| async move {
        let [one, _, three] = &servers[..] else { unreachable!() };
        while let Err(Error::Retry(_) | Error::Unknown(_)) = one.raft.remove(three.id).await {}
        until(&world, || known(one).iter().all(|(id, _)| *id != three.id)).await;
        until(&world, || known(one).contains(&(three.id, false))).await;
        promote(&world, &one.raft, 3).await;
        assert_eq!(get(&three.raft, "k").await, None, "it takes part again");
    });
}

#[test]
fn servers_say_whether_they_want_a_vote() {
    run(2, |world, servers| async move {
        let one = &servers[0];
        let replica = start(&world, REPLICA, Some(one)).await;
        until(&world, || known(one).len() == 3).await;
        let said = one.raft.roles(&one.raft.servers_agreed().iter().collect::<Vec<_>>()).await;
        assert_eq!(said.into_iter().filter(|(_, replica)| *replica).collect::<Vec<_>>(), [(replica.id, true)]);
    });
}

#[test]
fn servers_say_which_version_they_run() {
    run(2, |_, servers| async move {
        let known = servers[0].raft.servers_agreed();
        let said = servers[0].raft.versions(&known.iter().collect::<Vec<_>>()).await;
        assert_eq!(said, known.iter().map(|server| (server.id, Some(VERSION.into()))).collect::<Vec<_>>());
    });
}
