//! The released functions that start one part of a node. The product never calls them.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;

use quorate::access::{AccessControl, Named, Tokens};
use quorate::agent::{Agent, Defined};
use quorate::carry::Data;
use quorate::config::Config;
use quorate::http::{self, HttpConfig, Served};
use quorate::state::catalog::Node;
use quorate::world::{World, real};
use quorate::{dns, node};

use crate::support::{HANG, dev_flags, request, wait_until};

/// A question for the address of `consul.service.consul`.
const QUESTION: &[u8] = b"\x00\x07\x01\x00\x00\x01\0\0\0\0\0\0\x06consul\x07service\x06consul\x00\x00\x01\x00\x01";

#[allow(clippy::disallowed_methods, reason = "a client outside of the world")]
fn ask(server: SocketAddr) -> Vec<u8> {
    let (socket, mut answer) = (UdpSocket::bind("127.0.0.1:0").unwrap(), vec![0; 512]);
    socket.set_read_timeout(Some(HANG)).unwrap();
    socket.send_to(QUESTION, server).unwrap();
    let length = socket.recv(&mut answer).unwrap();
    answer.truncate(length);
    answer
}

#[test]
fn http_and_dns_can_be_served_from_a_store() {
    real::block_on(|world: World| async move {
        let config = Config::load(&world, &dev_flags()).await.unwrap();
        let node = node::start(world.clone(), config.clone()).await.unwrap();
        let store = node.store().unwrap().clone();
        let (identity, data) = (store.identity().clone(), Data::Here(store.clone()));
        let access = Arc::new(AccessControl::off_in(&identity.datacenter));
        let tokens = Tokens::open(&world, Named::new(), None).await.unwrap();
        let own = Node { name: "other".into(), address: "127.0.0.1".into(), ..Node::default() };
        let agent = Agent::start(&world, Arc::new(store), (own, false), None, None, Defined::default()).await.unwrap();
        let (listen, answered) = (vec![SocketAddr::from(([127, 0, 0, 1], 0))], Arc::default());
        let rights = (access.clone(), tokens.clone());
        let names = dns::serve(&world, &identity, data.clone(), rights, &listen, config.dns, Arc::clone(&answered));
        let names = names.await.unwrap();
        let (asks, _asked) = tokio::sync::mpsc::channel(1);
        let world = &world;
        let served = Served {
            world: world.clone(),
            identity,
            data,
            gossip: None,
            agent,
            access,
            tokens,
            asks,
            dns: answered,
            audit: None,
        };
        let (server, carried) =
            http::serve(served, HttpConfig { listen, max_value: 3, ..HttpConfig::default() }).await.unwrap();
        let (http, dns) = (server.addrs()[0], names.addrs()[0]);
        let clients = world.blocking(move || {
            let put = |value: &[u8]| request(http, "PUT", "/v1/kv/a", &[], value).unwrap().status;
            assert_eq!([put(b"one"), put(b"three")], [200, 413]);
            wait_until("the server's own service", || ask(dns).ends_with(&[127, 0, 0, 1]));
        });
        clients.await.unwrap();
        let read = || hyper::Request::get("/v1/kv/a").body(Default::default()).unwrap();
        assert_eq!(carried.clone().answer(read()).await.status(), 200);
        server.shutdown().await;
        assert_eq!(carried.answer(read()).await.status(), 500);
        names.shutdown().await;
        node.shutdown().await;
    })
    .unwrap();
}
