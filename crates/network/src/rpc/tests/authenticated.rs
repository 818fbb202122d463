//! Tests of nodes with a key, and of peers without it.

use std::sync::Mutex;

use super::*;
use crate::rpc::authenticator::{InPlace, PeerSecurityRules};
use crate::tls::Credential;

fn rules(keys: &[&str]) -> PeerSecurityRules {
    PeerSecurityRules {
        keys: keys.iter().map(|key| Credential::of_secret(key.as_bytes())).collect(),
        ..PeerSecurityRules::default()
    }
}

/// A node with these keys, the one in use first.
fn with(world: &World, node: u128, keys: &[&str]) -> RpcIdentity {
    let identity = me(node);
    set(world, &identity, rules(keys));
    identity
}

fn set(world: &World, identity: &RpcIdentity, rules: PeerSecurityRules) {
    identity.authenticator.change(world, |current| *current = rules).unwrap();
}

async fn call(world: &World, from: &RpcIdentity, server: &RpcServer) -> Result<Bytes, RpcError> {
    echo(&RpcClient::new(world, from, server.addr, None)).await
}

#[test]
fn only_nodes_with_the_same_key_hear_each_other() {
    run(|world| async move {
        let (service, server) = start(&world, &with(&world, 1, &["a"])).await;
        assert_eq!(call(&world, &with(&world, 2, &["a"]), &server).await.unwrap(), "hello");
        for (stranger, reason) in [(me(2), "set encrypt"), (with(&world, 2, &["b"]), "another gossip key")] {
            let refused = call(&world, &stranger, &server).await.unwrap_err();
            assert!(refused.nothing_was_done() && refused.to_string().contains(reason), "{refused}");
            assert!(RpcClient::new(&world, &stranger, server.addr, None).stream(BACK).await.is_err());
        }
        let (_, open) = start(&world, &me(3)).await;
        let refused = call(&world, &with(&world, 2, &["a"]), &open).await.unwrap_err();
        assert!(refused.to_string().contains("it does not encrypt"), "{refused}");
        assert_eq!(service.running.load(SeqCst), 0);
    });
}

#[test]
fn who_speaks_openly_learns_what_it_lacks_and_not_who_is_there() {
    run(|world| async move {
        let node = with(&world, 0x0123_4567_89ab_cdef, &["a"]);
        node.cluster.set(Uuid::from_u128(0xfedc_ba98_7654_3210)).unwrap();
        let (_, server) = start(&world, &node).await;
        let mut stream = world.net.connect(server.addr).await.unwrap();
        stream.write_all(&Hello::new(&me(2), None, ConnectionPurpose::Calls).encode()).await.unwrap();
        let mut said = Vec::new();
        let _ = stream.read_to_end(&mut said).await;
        assert_eq!(said.len(), REPLY);
        for id in [node.node, node.cluster().unwrap()] {
            assert!(!said.windows(8).any(|part| part == &id.as_bytes()[8..]), "{said:?}");
        }
    });
}

#[test]
fn a_server_that_is_late_with_an_enrollment_does_not_blame_the_host() {
    run(|world| async move {
        let world = world.with_problems();
        let (node, host) = (with(&world, 1, &["a"]), with(&world, 2, &["a"]));
        let in_place = InPlace { ca: None, server_name: "server.dc1.consul".into(), expects_servers: true };
        node.authenticator.set_in_place(&world, in_place).unwrap();
        let (service, server) = start(&world, &node).await;
        let (response, ()) = tokio::join!(
            crate::rpc::enroll(&world, &host.authenticator, server.addr, b"request"),
            until(&world, || service.running.load(SeqCst) == 1)
        );
        assert!(response.is_err());
        until(&world, || service.running.load(SeqCst) == 0).await;
        assert_eq!(world.problems().list(), []);
    });
}

#[test]
fn a_running_cluster_gets_its_first_key_node_by_node() {
    run(|world| async move {
        let step = |accepts_plain, connects_plain| PeerSecurityRules { accepts_plain, connects_plain, ..rules(&["a"]) };
        let steps = [PeerSecurityRules::default(), step(true, true), step(true, false), step(false, false)];
        for (one, other) in steps.iter().zip(&steps[1..]) {
            for (from, to) in [(one, other), (other, one)] {
                let (caller, called) = (me(2), me(1));
                set(&world, &caller, from.clone());
                set(&world, &called, to.clone());
                let (_, server) = start(&world, &called).await;
                assert_eq!(call(&world, &caller, &server).await.unwrap(), "hello", "{from:?} {to:?}");
            }
        }
    });
}

#[test]
fn a_node_that_missed_a_change_is_understood_as_long_as_one_key_is_common() {
    run(|world| async move {
        let (away, others) = (with(&world, 1, &["old"]), with(&world, 2, &["new", "old"]));
        let (_, at_away) = start(&world, &away).await;
        let (_, at_others) = start(&world, &others).await;
        assert_eq!(call(&world, &away, &at_others).await.unwrap(), "hello");
        assert_eq!(call(&world, &others, &at_away).await.unwrap(), "hello");
        set(&world, &others, rules(&["new"]));
        assert!(call(&world, &away, &at_others).await.is_err() && call(&world, &others, &at_away).await.is_err());
    });
}

#[test]
fn a_new_key_is_used_at_once_and_an_old_connection_ends_only_when_nothing_is_asked_on_it() {
    run(|world| async move {
        let world = faster(&world, 20);
        let (one, two) = (with(&world, 1, &["old"]), with(&world, 2, &["old"]));
        let (service, server) = start(&world, &one).await;
        let (world, connects) = counting(&world);
        let client = RpcClient::new(&world, &two, server.addr, None);
        let slow = client.call(GATE, Bytes::from_static(b"slow"), LONG);
        let change = async {
            until(&world, || service.running.load(SeqCst) == 1).await;
            for keys in [&["old", "new"][..], &["new", "old"], &["new"]] {
                set(&world, &one, rules(keys));
                set(&world, &two, rules(keys));
                assert_eq!(echo(&client).await.unwrap(), "hello");
            }
            assert_eq!(connects.load(SeqCst), 2, "it shows another key once");
            service.open();
        };
        assert_eq!(futures_util::join!(slow, change).0.unwrap(), "slow");

        // A peer without another key is cut off, even if it is sending.
        let (mut sender, mut receiver) = client.stream(BACK).await.unwrap();
        sender.send(Bytes::from_static(b"first")).await.unwrap();
        receiver.receive().await.unwrap();
        set(&world, &one, rules(&["newer"]));
        let cut = loop {
            if let Err(error) = sender.send(Bytes::from_static(b"more")).await {
                break error;
            }
            if let Err(error) = receiver.receive().await {
                break error;
            }
        };
        assert!(cut.to_string().contains("connection"), "{cut}");
        until(&world, || service.cut.load(SeqCst) == 1).await;
        let _ = &mut sender;
    });
}

/// A network that records what this side sends.
struct Tapped(Arc<dyn Network>, Arc<Mutex<Vec<u8>>>);

#[async_trait]
impl Network for Tapped {
    async fn listen(&self, addr: SocketAddr) -> io::Result<BoxListener> {
        self.0.listen(addr).await
    }
    async fn connect(&self, addr: SocketAddr) -> io::Result<BoxStream> {
        let (theirs, ours) = tokio::io::duplex(64 * 1024);
        let (mut from, mut to) = tokio::io::split(theirs);
        let (mut back, mut forth) = tokio::io::split(self.0.connect(addr).await?);
        let written = self.1.clone();
        World::current(|world| {
            drop(world.spawn(async move {
                let mut buffer = vec![0; 4096];
                while let Ok(len @ 1..) = from.read(&mut buffer).await {
                    written.lock().unwrap().extend_from_slice(&buffer[..len]);
                    if forth.write_all(&buffer[..len]).await.is_err() {
                        return;
                    }
                }
            }));
            drop(world.spawn(async move { drop(tokio::io::copy(&mut back, &mut to).await) }));
        });
        Ok(Box::new(ours))
    }
    async fn resolve(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        self.0.resolve(host).await
    }
    fn interfaces(&self) -> io::Result<Vec<Interface>> {
        self.0.interfaces()
    }
    fn host_name(&self) -> String {
        self.0.host_name()
    }
}

/// Counts the calls.
struct Counter(AtomicUsize);

#[async_trait]
impl RpcService for Counter {
    async fn call(&self, _: RpcPeer, _: u8, body: Bytes) -> Result<Bytes> {
        self.0.fetch_add(1, SeqCst);
        Ok(body)
    }
    async fn stream(&self, _: RpcPeer, _: u8, _: StreamReceiver, _: StreamSender) {}
}

#[test]
fn what_was_recorded_says_nothing_a_second_time() {
    run(|world| async move {
        let written = Arc::new(Mutex::new(Vec::new()));
        let tapped = World { net: Arc::new(Tapped(world.net.clone(), written.clone())), ..world.clone() };
        for (keys, counted) in [(None, 2), (Some("a"), 1)] {
            written.lock().unwrap().clear();
            let [one, two] = [1, 2].map(|node| keys.map_or_else(|| me(node), |key| with(&world, node, &[key])));
            let service = Arc::new(Counter(AtomicUsize::new(0)));
            let server = serve(&world, ANY, &one, service.clone()).await.unwrap();
            let said = Bytes::from_static(b"a secret that is easily found");
            let client = RpcClient::new(&tapped, &two, server.addr, None);
            assert_eq!(client.call(ECHO, said.clone(), LONG).await.unwrap(), said);

            let recorded = written.lock().unwrap().clone();
            assert_eq!(recorded.windows(said.len()).any(|part| part == said), keys.is_none());
            let mut stream = world.net.connect(server.addr).await.unwrap();
            let _ = stream.write_all(&recorded).await;
            match keys {
                // Without a key, recorded calls can be repeated.
                None => until(&world, || service.0.load(SeqCst) == counted).await,
                Some(_) => hangs_up(&mut stream).await,
            }
            assert_eq!(service.0.load(SeqCst), counted);
        }
    });
}

#[test]
fn a_peer_that_closes_a_new_connection_is_not_said_to_lack_the_key() {
    run(|world| async move {
        let authenticator = with(&world, 1, &["a"]).authenticator;
        let closed = || Box::new(tokio::io::duplex(64).0);
        let connecting = authenticator.connect(&world, closed()).await.err().unwrap().to_string();
        assert!(connecting.contains("while it stops") && !connecting.contains("does not encrypt"), "{connecting}");
        assert_eq!(
            authenticator.accept(&world, closed()).await.err(),
            Some(crate::rpc::error::DisconnectReason::Closed)
        );
    });
}

#[test]
fn unencrypted_connections_end_when_the_rules_demand_encryption() {
    run(|world| async move {
        let (world, (one, two)) = (faster(&world, 20), (me(1), me(2)));
        let (service, server) = start(&world, &one).await;
        let (counted, connects) = counting(&world);
        let client = RpcClient::new(&counted, &two, server.addr, None);
        assert_eq!(echo(&client).await.unwrap(), "hello");
        let stranger = me(3);
        let (sender, mut receiver) = RpcClient::new(&world, &stranger, server.addr, None).stream(BACK).await.unwrap();
        sender.send(Bytes::from_static(b"first")).await.unwrap();
        receiver.receive().await.unwrap();

        set(&world, &one, rules(&["a"]));
        set(&world, &two, rules(&["a"]));
        assert_eq!(echo(&client).await.unwrap(), "hello");
        assert_eq!(connects.load(SeqCst), 2, "it replaces its connection at once");
        until(&world, || service.cut.load(SeqCst) == 1).await;
        drop((sender, receiver));
    });
}
