//! Tests with a few nodes over real sockets. The simulator tests many nodes.

use std::path::PathBuf;
use std::sync::Arc;

use super::*;
use crate::gossip::{Encrypt, Secret};
use crate::world::{MemoryDisk, real};

const NAMES: [&str; 3] = ["one", "two", "three"];

pub(super) fn member_info(number: u8) -> MemberInfo {
    MemberInfo {
        id: Uuid::from_u128(number.into()),
        generation: 1,
        address: ([127, 0, 0, number], 8301).into(),
        server_port: None,
        gone: LeaveStatus::No,
        name: format!("n{number}"),
        datacenter: "dc1".into(),
        version: "1.0.0".into(),
        run_id: number.into(),
    }
}

fn settings(join: Vec<String>, known: Option<PathBuf>) -> GossipSettings {
    GossipSettings {
        listen: "127.0.0.1:0".parse().unwrap(),
        advertise: "127.0.0.1".parse().unwrap(),
        join,
        port: 0,
        interval: Duration::from_millis(100),
        max_attempts: 0,
        reconnect: limits::RECONNECT,
        known,
        rejoin: false,
        from: Vec::new(),
        coordinates: true,
    }
}

async fn start_in(world: &World, number: usize, datacenter: &str, settings: GossipSettings) -> Gossip {
    start_with(world, number, datacenter, settings, None).await
}

async fn start_with(
    world: &World,
    number: usize,
    datacenter: &str,
    settings: GossipSettings,
    key: Option<&str>,
) -> Gossip {
    let id = Uuid::from_u128(number as u128 + 1);
    let local = LocalNodeInfo {
        id,
        name: NAMES[number].into(),
        datacenter: datacenter.into(),
        server: number == 0,
        advertise: settings.advertise,
        server_port: 8300,
        version: "1.0.0",
    };
    let identity = rpc::RpcIdentity::new(id);
    let encrypt = Encrypt { key: key.map(|key| Secret(key.into())), ..Encrypt::default() };
    let keyring = GossipKeyring::open(world, vec![rpc::PeerAuthenticator::default()], &encrypt, None).await.unwrap();
    Gossip::start(world, &local, &identity, keyring, settings).await.unwrap()
}

async fn start(world: &World, number: usize, join: &[&Gossip]) -> Gossip {
    start_in(world, number, "dc1", settings(addresses(join), None)).await
}

fn addresses(nodes: &[&Gossip]) -> Vec<String> {
    nodes.iter().map(|gossip| gossip.address().to_string()).collect()
}

/// Waits until a node knows exactly these members with these states.
async fn knows(gossip: &Gossip, wanted: &[(&str, MemberStatus)]) {
    let mut members = gossip.follow();
    let as_wanted = |members: &GossipMembers| {
        let mut all: Vec<(&str, MemberStatus)> = members.iter().map(|member| (&*member.name, member.life)).collect();
        all.sort_by_key(|(name, _)| NAMES.iter().position(|known| known == name));
        all == wanted
    };
    members.wait_for(as_wanted).await.unwrap();
}

#[test]
fn an_exchange_with_more_members_than_one_step_brings_all() {
    real::block_on(|world: World| async move {
        let one = start(&world, 0, &[]).await;
        let address = one.address();
        let left = |number| MemberInfo {
            id: Uuid::from_u64_pair(1, number),
            gone: LeaveStatus::Left,
            address,
            ..member_info(9)
        };
        let others = (0..=limits::GOSSIP_STEP as u64).map(left).map(swim::SwimMember::down);
        one.inner.act(|swim, output| swim.apply_many(others, false, output)).await.unwrap();
        let two = start(&world, 1, &[]).await;
        two.join(&[address.to_string()]).await.unwrap();
        assert_eq!(two.members().len(), limits::GOSSIP_STEP + 3);
    })
    .unwrap();
}

#[test]
fn whoever_joins_one_knows_all_and_is_known_by_all() {
    real::block_on(|world: World| async move {
        let one = start(&world, 0, &[]).await;
        let two = start(&world, 1, &[&one]).await;
        let three = start(&world, 2, &[&two]).await;
        let all = NAMES.map(|name| (name, MemberStatus::Alive));
        for gossip in [&one, &two, &three] {
            knows(gossip, &all).await;
        }
        let servers: Vec<_> = three.members().iter().filter_map(GossipMember::server).collect();
        assert_eq!(servers, ["127.0.0.1:8300".parse().unwrap()]);

        let text = String::new;
        let (id, payload) = (Uuid::from_u128(9), b"now".to_vec());
        let event =
            GossipUserEvent { id, time: 1, name: "deploy".into(), payload, node: text(), service: text(), tag: text() };
        two.fire(event.clone()).await.unwrap();
        for gossip in [&one, &two, &three] {
            let mut heard = gossip.events().follow();
            heard.wait_for(|recent| recent.events.iter().any(|heard| **heard == event)).await.unwrap();
        }

        two.leave().await;
        two.shutdown().await;
        for gossip in [&one, &three] {
            knows(gossip, &[("one", MemberStatus::Alive), ("two", MemberStatus::Left), ("three", MemberStatus::Alive)])
                .await;
        }
        one.dismiss("two", true).await.unwrap();
        knows(&three, &[("one", MemberStatus::Alive), ("three", MemberStatus::Alive)]).await;
        assert!(one.dismiss("nobody", false).await.is_err());
        // It comes back, although it was marked as left.
        let two = start(&world, 1, &[&three]).await;
        for gossip in [&one, &two, &three] {
            knows(gossip, &all).await;
        }
    })
    .unwrap();
}

/// A failed server that is left over keeps its lost cluster as the one of its datacenter.
#[test]
fn a_name_is_dismissed_with_all_its_dead_hosts_but_not_with_the_live_one() {
    real::block_on(|world: World| async move {
        let one = start(&world, 0, &[]).await;
        let two = start(&world, 1, &[&one]).await;
        knows(&one, &[("one", MemberStatus::Alive), ("two", MemberStatus::Alive)]).await;
        let dead =
            |number| MemberInfo { name: "two".into(), address: ([127, 0, 0, 1], 1).into(), ..member_info(number) };
        // The last one has died a moment ago.
        let dead = [swim::SwimMember::down(dead(7)), swim::SwimMember::down(dead(8)), swim::SwimMember::alive(dead(9))];
        one.inner.act(|swim, output| swim.apply_many(dead.into_iter(), false, output)).await.unwrap();
        one.dismiss("two", false).await.unwrap();
        let lives: BTreeMap<_, _> = one.members().iter().map(|member| (member.id.as_u128(), member.life)).collect();
        let left = [7, 8, 9].map(|id| (id, MemberStatus::Left));
        assert_eq!(
            lives,
            BTreeMap::from_iter([(1, MemberStatus::Alive), (2, MemberStatus::Alive)].into_iter().chain(left))
        );
        two.shutdown().await;
    })
    .unwrap();
}

#[test]
fn a_node_finds_those_again_whom_it_knew() {
    real::block_on(|mut world: World| async move {
        world.disk = Arc::new(MemoryDisk::default());
        let one = start(&world, 0, &[]).await;
        let known = PathBuf::from("gossip");
        let two = start_in(&world, 1, "dc1", settings(vec![one.address().to_string()], Some(known.clone()))).await;
        knows(&two, &[("one", MemberStatus::Alive), ("two", MemberStatus::Alive)]).await;
        while crate::storage::small::read(&world, &known).await.unwrap().is_none() {
            world.sleep(Duration::from_millis(50)).await;
        }
        two.shutdown().await;
        let two = start_in(&world, 1, "dc1", settings(Vec::new(), Some(known))).await;
        let both = [("one", MemberStatus::Alive), ("two", MemberStatus::Alive)];
        knows(&two, &both).await;
        // It learns of its own old info, and still appears only once.
        two.join(&[one.address().to_string()]).await.unwrap();
        assert_eq!(two.members().len(), 2);
        knows(&one, &both).await;
    })
    .unwrap();
}

/// Found by the simulator: after a power cut two agents found each other and no server, and looked no further.
#[test]
fn a_node_looks_for_whom_it_is_told_to_join_although_it_has_found_others() {
    real::block_on(|mut world: World| async move {
        world.disk = Arc::new(MemoryDisk::default());
        let (one, three) = (start(&world, 0, &[]).await, start(&world, 2, &[]).await);
        let known = PathBuf::from("gossip");
        crate::storage::small::replace(&world, &known, |_| three.address().to_string().into()).await.unwrap();
        let at = one.address();
        one.shutdown().await;
        let two = start_in(&world, 1, "dc1", settings(vec![at.to_string()], Some(known))).await;
        knows(&two, &[("two", MemberStatus::Alive), ("three", MemberStatus::Alive)]).await;
        let _one = start_in(&world, 0, "dc1", GossipSettings { listen: at, ..settings(Vec::new(), None) }).await;
        knows(&two, &NAMES.map(|name| (name, MemberStatus::Alive))).await;
    })
    .unwrap();
}

#[test]
fn nodes_of_another_datacenter_stay_apart() {
    real::block_on(|world: World| async move {
        let one = start(&world, 0, &[]).await;
        let two = start_in(&world, 1, "dc2", settings(Vec::new(), None)).await;
        let refused = two.join(&[one.address().to_string()]).await.unwrap_err().to_string();
        assert!(refused.contains("datacenter dc1") || refused.contains("datacenter dc2"), "{refused}");
        assert_eq!((one.members().len(), two.members().len()), (1, 1));
    })
    .unwrap();
}

#[test]
fn only_who_has_the_key_and_comes_from_an_allowed_network_takes_part() {
    real::block_on(|world: World| async move {
        let with = async |number, key, from: &str| {
            let settings = GossipSettings { from: vec![from.parse().unwrap()], ..settings(Vec::new(), None) };
            start_with(&world, number, "dc1", settings, Some(key)).await
        };
        let one = with(0, "a", "127.0.0.0/8").await;
        let at = [one.address().to_string()];
        let stranger = with(1, "b", "127.0.0.0/8").await;
        let refused = stranger.join(&at).await.unwrap_err().to_string();
        assert!(refused.contains("key"), "{refused}");
        let open = start(&world, 1, &[]).await;
        assert!(open.join(&at).await.is_err() && one.join(&[open.address().to_string()]).await.is_err());
        let picky = with(1, "a", "10.0.0.0/8").await;
        let refused = one.join(&[picky.address().to_string()]).await.unwrap_err().to_string();
        assert!(refused.contains("serf_lan_allowed_cidrs"), "{refused}");
        assert_eq!(one.members().len(), 1);
        let two = with(2, "a", "127.0.0.0/8").await;
        two.join(&at).await.unwrap();
        knows(&one, &[("one", MemberStatus::Alive), ("three", MemberStatus::Alive)]).await;
    })
    .unwrap();
}

#[test]
fn datagrams_that_are_no_gossip_change_nothing() {
    real::block_on(|world: World| async move {
        let one = start(&world, 0, &[]).await;
        let stranger = world.net.bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        for len in [0, 1, 2, 30, limits::GOSSIP_DATAGRAM, limits::GOSSIP_DATAGRAM + 1] {
            let mut datagram = vec![0; len];
            for _ in 0..50 {
                stranger.send_to(&datagram, one.address()).await.unwrap();
                world.entropy.fill(&mut datagram);
            }
        }
        let two = start(&world, 1, &[&one]).await;
        knows(&one, &[("one", MemberStatus::Alive), ("two", MemberStatus::Alive)]).await;
        drop(two);
    })
    .unwrap();
}

/// Starts the server with a cluster id.
async fn start_server(world: &World, listen: SocketAddr, (id, cluster): (u128, u128)) -> Gossip {
    let (id, settings) = (Uuid::from_u128(id), GossipSettings { listen, ..settings(Vec::new(), None) });
    let (name, datacenter, advertise) = (NAMES[0].into(), "dc1".into(), settings.advertise);
    let local = LocalNodeInfo { id, name, datacenter, server: true, advertise, server_port: 8300, version: "1.0.0" };
    let identity = rpc::RpcIdentity::new(id).in_cluster(Some(Uuid::from_u128(cluster)));
    let keyring =
        GossipKeyring::open(world, vec![rpc::PeerAuthenticator::default()], &Encrypt::default(), None).await.unwrap();
    Gossip::start(world, &local, &identity, keyring, settings).await.unwrap()
}

#[test]
fn a_client_follows_a_recovered_cluster_once_the_old_one_is_gone_and_never_goes_back() {
    const OLD: u128 = 7 << 64;
    real::block_on(|world: World| async move {
        let any = "127.0.0.1:0".parse().unwrap();
        let (lost, survivor) = (start_server(&world, any, (8, OLD)).await, start_server(&world, any, (9, OLD)).await);
        let (client, at) = (start(&world, 1, &[]).await, survivor.address());
        assert_eq!(client.join(&[lost.address().to_string(), at.to_string()]).await.unwrap(), 2);
        survivor.shutdown().await;
        while world.net.bind(at).await.is_err() {
            world.sleep(Duration::from_millis(10)).await;
        }
        let survivor = start_server(&world, at, (9, OLD + 1)).await;
        assert!(client.join(&[at.to_string()]).await.is_err(), "the old cluster still answers");
        lost.shutdown().await;
        while client.join(&[at.to_string()]).await.is_err() {
            world.sleep(Duration::from_millis(10)).await;
        }
        for gossip in [&survivor, &client] {
            knows(gossip, &[("one", MemberStatus::Alive), ("two", MemberStatus::Alive)]).await;
        }
        let lost = start_server(&world, any, (8, OLD)).await;
        assert!(client.join(&[lost.address().to_string()]).await.is_err());
        assert_eq!(client.inner.rpc_identity.cluster(), Some(Uuid::from_u128(OLD + 1)));
    })
    .unwrap();
}

#[test]
fn members_need_an_exchange_only_if_they_know_different_things() {
    real::block_on(|world: World| async move {
        let (two, three) = (start(&world, 1, &[]).await, start(&world, 2, &[]).await);
        let exchange = async || two.join(&[three.address().to_string()]).await.unwrap();
        let agrees = async || {
            world.sleep(limits::DIGEST_PAUSE).await;
            let other = two.members().iter().find(|member| member.name == "three").cloned().unwrap();
            two.inner.agrees_with(&other).await
        };
        // A busy machine can delay a response beyond the timeout.
        let soon_agrees = async || {
            let attempts = async { while !agrees().await {} };
            world.timeout(Duration::from_secs(60), attempts).await.is_some()
        };
        exchange().await;
        assert!(soon_agrees().await);

        let left = swim::SwimMember::down(MemberInfo {
            gone: LeaveStatus::Left,
            address: three.address(),
            generation: 0,
            ..member_info(9)
        });
        three.inner.act(|swim, output| swim.apply_many([left].into_iter(), false, output)).await.unwrap();
        assert!(!agrees().await, "a member is missing");
        exchange().await;
        assert!(soon_agrees().await);

        let revoked = swim::SwimMember::down(MemberInfo {
            gone: LeaveStatus::Forgotten,
            generation: 0,
            address: three.address(),
            ..member_info(8)
        });
        three.inner.act(|swim, output| swim.apply_many([revoked].into_iter(), false, output)).await.unwrap();
        assert!(soon_agrees().await, "a forgotten member does not count");

        let (name, payload, node, service, tag) = Default::default();
        three.events().hear(GossipUserEvent { id: Uuid::from_u128(7), time: 5, name, payload, node, service, tag });
        assert!(!agrees().await, "an event is missing");
        exchange().await;
        assert!(soon_agrees().await);
    })
    .unwrap();
}

/// A node of a release. The first two are servers.
async fn start_release(world: &World, number: usize, version: &'static str, join: &[&Gossip]) -> Gossip {
    let (id, settings) = (Uuid::from_u128(number as u128 + 1), settings(addresses(join), None));
    let (name, datacenter, advertise) = (NAMES[number].into(), "dc1".into(), settings.advertise);
    let local = LocalNodeInfo { id, name, datacenter, server: number < 2, advertise, server_port: 8300, version };
    let identity = rpc::RpcIdentity::new(id);
    if local.server {
        identity.cluster.set(Uuid::from_u128(77)).unwrap();
    }
    let keyring =
        GossipKeyring::open(world, vec![rpc::PeerAuthenticator::default()], &Encrypt::default(), None).await.unwrap();
    Gossip::start(world, &local, &identity, keyring, settings).await.unwrap()
}

#[test]
fn a_client_agent_starts_beside_an_outdated_server_only_if_an_upgraded_one_runs() {
    real::block_on(|world: World| async move {
        let old = start_release(&world, 0, "0.4.0", &[]).await;
        let client = start_release(&world, 2, "0.6.0", &[&old]).await;
        let refusal = client.gave_up().await.to_string();
        assert!(refusal.contains("server one at") && refusal.contains("whole cluster to 0.5.0 first"), "{refusal}");
        client.shutdown().await;

        let new = start_release(&world, 1, "0.5.0", &[&old]).await;
        let client = start_release(&world, 2, "0.6.0", &[&old, &new]).await;
        while client.is_joining() {
            assert_eq!(*client.inner.gave_up.borrow(), None);
            world.sleep(Duration::from_millis(5)).await;
        }
        let members = client.members();
        let servers = members.iter().filter(|member| member.server().is_some());
        assert_eq!(Vec::from_iter(servers.map(|member| &*member.name)), ["two"]);
        client.shutdown().await;

        // A server that refuses to start has gossiped before, and still counts as alive.
        new.shutdown().await;
        let client = start_release(&world, 2, "0.6.0", &[&old]).await;
        assert!(client.gave_up().await.to_string().contains("server one at"));
    })
    .unwrap();
}
