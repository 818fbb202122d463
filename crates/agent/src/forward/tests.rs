//! A client agent and its servers over real sockets.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use futures_util::join;
use tokio::sync::{mpsc, oneshot};

use super::*;
use crate::codec::stored;
use crate::gossip::{GossipMember, MemberStatus};
use crate::rpc::call::TypedCall;
use crate::rpc::table::CallType;
use crate::rpc::{RpcPeer, StreamReceiver, StreamSender};
use crate::state::RequestId;
use crate::world::real;

/// A server that counts the requests of client agents.
#[derive(Clone)]
struct Counting {
    world: World,
    streams: AgentStreams,
    done: Arc<AtomicUsize>,
}

#[async_trait]
impl rpc::RpcService for Counting {
    async fn call(&self, _: RpcPeer, _: u8, _: Bytes) -> Result<Bytes> {
        Err(Error::Request("there are no calls".into()))
    }

    async fn stream(&self, _: RpcPeer, _: u8, incoming: StreamReceiver, outgoing: StreamSender) {
        let (world, done) = (self.world.clone(), self.done.clone());
        let handler = move |request: Request<Body>| {
            let writes = usize::from(request.method() == Method::PUT);
            let (world, done) = (world.clone(), done.clone());
            async move {
                world.sleep(Duration::from_millis(1)).await;
                done.fetch_add(writes, SeqCst);
                Response::new(Body::empty())
            }
        };
        self.streams.serve(&self.world, incoming, outgoing, handler).await;
    }
}

fn member(id: Uuid, server: &rpc::RpcServer) -> GossipMember {
    GossipMember {
        id,
        name: id.to_string(),
        address: server.addr,
        server_port: Some(server.addr.port()),
        datacenter: "dc1".into(),
        version: String::new(),
        life: MemberStatus::Alive,
    }
}

/// Before, a server that stopped cut its connections, and nobody knew the outcome of the writes on their way.
#[test]
fn a_write_is_done_once_although_its_server_stops() {
    let test = |world: World| async move {
        let (done, over) = (Arc::new(AtomicUsize::new(0)), AtomicBool::new(false));
        let mut servers = BTreeMap::new();
        for id in (1..=5).map(Uuid::from_u128) {
            let counting = Counting { world: world.clone(), streams: AgentStreams::default(), done: done.clone() };
            let listen = "127.0.0.1:0".parse().unwrap();
            let server =
                rpc::serve(&world, listen, &rpc::RpcIdentity::new(id), Arc::new(counting.clone())).await.unwrap();
            servers.insert(id, (server, counting.streams));
        }
        let members: GossipMembers = Arc::new(servers.iter().map(|(id, (server, _))| member(*id, server)).collect());
        let identity = rpc::RpcIdentity::new(Uuid::from_u128(9));
        let forwarder = Forwarder::start(
            &world,
            &identity,
            "agent",
            ServerListSource::Gossip(watch::channel(members).1),
            None,
            None,
        );
        let write = async || {
            let mut acknowledged = 0;
            while !over.load(SeqCst) {
                let (head, ()) = Request::put("/v1/kv/a").body(()).unwrap().into_parts();
                forwarder.send(head, ForwardedBody::nothing()).await.unwrap();
                acknowledged += 1;
            }
            acknowledged
        };
        let stop = async {
            // The agent prefers the first server that is there.
            for (_, id) in forwarder.inner.servers().into_iter().take(4) {
                let enough = done.load(SeqCst) + 500;
                while done.load(SeqCst) < enough {
                    world.sleep(Duration::from_millis(1)).await;
                }
                let (mut server, streams) = servers.remove(&id).unwrap();
                streams.finish(&mut server).await;
                server.shutdown().await;
            }
            over.store(true, SeqCst);
        };
        let (acknowledged, ()) = join!(join_all((0..100).map(|_| write())), stop);
        assert_eq!(acknowledged.into_iter().sum::<usize>(), done.load(SeqCst));
    };
    real::block_on(|world| async move {
        world.timeout(Duration::from_secs(120), test(world.clone())).await.expect("the test hangs");
    })
    .unwrap();
}

/// A server whose responses the test writes.
#[derive(Clone)]
struct Scripted {
    world: World,
    /// Whether it sends no count of entries, so that writes get no request id.
    omits_entries: bool,
    has_leader: Arc<AtomicBool>,
    probes: watch::Sender<u32>,
    requests: mpsc::Sender<(Parts, oneshot::Sender<u16>)>,
}

#[async_trait]
impl rpc::RpcService for Scripted {
    async fn call(&self, _: RpcPeer, kind: u8, body: Bytes) -> Result<Bytes> {
        let (mut head, ()) = Request::new(()).into_parts();
        if kind != Write::TYPE.number() {
            self.status(head).await;
            return Ok(body);
        }
        if let WriteRequest(Some(id)) = Write::decode_request(&body)? {
            head.extensions.insert(id);
        }
        match self.status(head).await {
            500 => Err(Error::Retry("500".into())),
            504 => Err(Error::Unknown("504".into())),
            status => Write::encode_response(&WriteResponse(status)),
        }
    }

    async fn stream(&self, _: RpcPeer, _: u8, incoming: StreamReceiver, outgoing: StreamSender) {
        let server = self.clone();
        AgentStreams::default()
            .serve(&self.world, incoming, outgoing, move |request| server.clone().respond(request))
            .await;
    }
}

impl Scripted {
    async fn status(&self, head: Parts) -> u16 {
        let (respond, status) = oneshot::channel();
        self.requests.send((head, respond)).await.unwrap();
        status.await.unwrap_or(500)
    }

    async fn respond(self, request: Request<Body>) -> Response<Body> {
        let (head, _) = request.into_parts();
        if !head.headers.contains_key(ITSELF) {
            return Response::builder().status(self.status(head).await).body(Body::empty()).unwrap();
        }
        self.probes.send_modify(|probes| *probes += 1);
        let mut response = Response::new(Body::from(if self.has_leader.load(SeqCst) { "\"a:1\"" } else { "\"\"\n" }));
        response.headers_mut().extend((!self.omits_entries).then(|| (health::ENTRIES, 7.into())));
        response
    }
}

/// The test's end of a [`Scripted`] server.
struct Script {
    has_leader: Arc<AtomicBool>,
    probes: watch::Receiver<u32>,
    requests: mpsc::Receiver<(Parts, oneshot::Sender<u16>)>,
    server: rpc::RpcServer,
}

/// Runs a test with two servers, the agent's first choice first.
fn with_two_servers(omits_entries: bool, test: impl AsyncFnOnce(&Forwarder, Script, Script)) {
    with_servers::<2>(omits_entries, async |forwarder, [first, second]| test(forwarder, first, second).await);
}

fn with_servers<const N: usize>(omits_entries: bool, test: impl AsyncFnOnce(&Forwarder, [Script; N])) {
    real::block_on(async |world| {
        let mut scripts = BTreeMap::new();
        for id in (1..=N as u128).map(Uuid::from_u128) {
            let (has_leader, (send, requests)) = (Arc::new(AtomicBool::new(true)), mpsc::channel(8));
            let (count, probes) = watch::channel(0);
            let service = Scripted {
                world: world.clone(),
                omits_entries,
                has_leader: has_leader.clone(),
                probes: count,
                requests: send,
            };
            let listen = "127.0.0.1:0".parse().unwrap();
            let server = rpc::serve(&world, listen, &rpc::RpcIdentity::new(id), Arc::new(service)).await.unwrap();
            scripts.insert(id, Script { has_leader, probes, requests, server });
        }
        let members: GossipMembers = Arc::new(scripts.iter().map(|(id, script)| member(*id, &script.server)).collect());
        let identity = rpc::RpcIdentity::new(Uuid::from_u128(9));
        let forwarder = Forwarder::start(
            &world,
            &identity,
            "agent",
            ServerListSource::Gossip(watch::channel(members).1),
            None,
            None,
        );
        let known = forwarder.inner.known();
        let ranked = std::array::from_fn(|rank| scripts.remove(&known[rank].1).unwrap());
        let test = async {
            while forwarder.inner.health.status(known[0]) != ServerProbeStatus::Healthy {
                forwarder.inner.health.changed().await;
            }
            test(&forwarder, ranked).await;
        };
        world.timeout(Duration::from_secs(120), Box::pin(test)).await.expect("the test hangs");
    })
    .unwrap();
}

async fn status_of(forwarder: &Forwarder, method: &str, path: &str) -> Result<u16> {
    let (head, ()) = Request::builder().method(method).uri(path).body(()).unwrap().into_parts();
    Ok(forwarder.send(head, ForwardedBody::nothing()).await?.status().as_u16())
}

#[test]
fn queries_renewals_and_calls_leave_a_server_without_a_leader() {
    with_two_servers(true, async |forwarder, mut first, mut second| {
        let servers = async {
            let held = [first.requests.recv().await, first.requests.recv().await, first.requests.recv().await];
            first.has_leader.store(false, SeqCst);
            for _ in &held {
                second.requests.recv().await.unwrap().1.send(200).unwrap();
            }
            held
        };
        let (query, renewal, call, _held) = join!(
            status_of(forwarder, "GET", "/v1/kv/a?index=5"),
            status_of(forwarder, "PUT", "/v1/session/renew/s"),
            forwarder.call(1, "call".into(), Duration::from_secs(600)),
            servers
        );
        assert_eq!((query, renewal, call), (Ok(200), Ok(200), Ok("call".into())));
    });
}

/// A slow machine only stretches the time between probes, so this test has no upper bound.
#[test]
fn an_agent_with_only_background_calls_probes_rarely() {
    with_two_servers(false, async |forwarder, mut first, second| {
        let background = forwarder.in_background();
        let probes = async {
            let (begun, earlier) = (forwarder.now(), *first.probes.borrow());
            first.probes.wait_for(|probes| *probes >= earlier + 3).await.unwrap();
            forwarder.now().since(begun)
        };
        tokio::select! {
            biased;
            _ = background.call(1, "wait".into(), Duration::from_secs(600)) => panic!("nobody has answered"),
            took = probes => assert!(took > limits::IDLE_PROBE_INTERVAL * 3 / 2, "three probes in {took:?}"),
        }
        assert_eq!(*second.probes.borrow(), 0);
    });
}

/// A write whose messages are its request id, and the status that the test responds to.
struct Write;

#[derive(serde::Serialize, serde::Deserialize)]
struct WriteRequest(Option<RequestId>);

#[derive(serde::Serialize, serde::Deserialize)]
struct WriteResponse(u16);

stored!(WriteRequest, "request", version 1);

stored!(WriteResponse, "response", version 1);

impl TypedCall for Write {
    const TYPE: CallType = CallType::SyncCatalog;
    type Request = WriteRequest;
    type Response = WriteResponse;
}

async fn status_of_call(forwarder: &Forwarder) -> Result<u16> {
    Ok(forwarder.invoke_write::<Write>(WriteRequest, |response| response.0 == 200, Duration::from_secs(600)).await?.0)
}

#[test]
fn a_call_that_writes_is_copied_with_one_id_by_the_rule_of_http() {
    let unknown = Err(Error::Unknown("504".into()));
    for (original, copy, expected) in [(200, 403, Ok(200)), (504, 403, unknown), (504, 200, Ok(200))] {
        with_two_servers(false, async |forwarder, mut first, mut second| {
            let servers = async {
                let one = first.requests.recv().await.unwrap();
                first.has_leader.store(false, SeqCst);
                let two = second.requests.recv().await.unwrap();
                let [id, same] = [&one, &two].map(|(head, _)| head.extensions.get::<RequestId>().unwrap());
                assert!(id == same && (id.sequence, id.born) == (1, 7), "{id:?} {same:?}");
                two.1.send(copy).unwrap();
                one.1.send(original).unwrap();
            };
            assert_eq!(join!(status_of_call(forwarder), servers).0, expected);
        });
    }
}

#[test]
fn a_call_that_writes_without_an_id_goes_on_only_if_nothing_was_done() {
    with_two_servers(true, async |forwarder, mut first, mut second| {
        let servers = async {
            first.requests.recv().await.unwrap().1.send(500).unwrap();
            second.requests.recv().await.unwrap().1.send(200).unwrap();
        };
        assert_eq!(join!(status_of_call(forwarder), servers).0, Ok(200));
        let lose = async {
            let _held = first.requests.recv().await.unwrap();
            first.server.shutdown().await;
        };
        assert!(matches!(join!(status_of_call(forwarder), lose).0, Err(Error::Unknown(_))));
        assert!(second.requests.is_empty());
    });
}

#[test]
fn a_write_without_a_request_id_stays_at_its_server_while_new_ones_leave() {
    for (omits_entries, path) in [(true, "/v1/kv/a"), (false, "/v1/lock/a")] {
        with_two_servers(omits_entries, async |forwarder, mut first, mut second| {
            let servers = async {
                let (_, respond) = first.requests.recv().await.unwrap();
                first.has_leader.store(false, SeqCst);
                forwarder.inner.superseded(forwarder.inner.known()[0]).await;
                let serve = async {
                    let (head, respond) = second.requests.recv().await.unwrap();
                    assert_eq!(head.uri.path(), "/v1/kv/next");
                    respond.send(200).unwrap();
                };
                assert_eq!(join!(status_of(forwarder, "PUT", "/v1/kv/next"), serve).0, Ok(200));
                respond.send(200).unwrap();
            };
            assert_eq!(join!(status_of(forwarder, "PUT", path), servers).0, Ok(200));
            assert!(second.requests.is_empty());
        });
    }
}

#[test]
fn copies_of_a_write_have_one_id_and_a_refusal_of_one_hides_nothing_about_the_other() {
    for (original, copy, expected) in [(200, 403, 200), (504, 403, 504), (504, 200, 200), (409, 409, 409)] {
        with_two_servers(false, async |forwarder, mut first, mut second| {
            let servers = async {
                let one = first.requests.recv().await.unwrap();
                first.has_leader.store(false, SeqCst);
                let two = second.requests.recv().await.unwrap();
                let [id, same] = [&one, &two].map(|(head, _)| head.headers["x-quorate-request-id"].to_str().unwrap());
                assert!(id == same && id.ends_with("/1/1/7"), "{id} {same}");
                two.1.send(copy).unwrap();
                one.1.send(original).unwrap();
            };
            assert_eq!(join!(status_of(forwarder, "PUT", "/v1/txn"), servers).0, Ok(expected));
        });
    }
}

#[test]
fn a_new_epoch_ends_the_wait_for_a_cached_answer() {
    with_two_servers(false, async |forwarder, mut first, _second| {
        let (cache, generation) =
            (ResponseCache::with_capacity(limits::CACHED_RESPONSES_KIB), &forwarder.inner.generation);
        generation.observe_epoch(None, 0);
        let (head, ()) = Request::get("/v1/catalog/services?cached&index=9").body(()).unwrap().into_parts();
        let waiting = cache.serve(forwarder, head, CacheAgeLimits::default(), (9, Duration::from_secs(3600)));
        let serve = async {
            // This response has no index, so it is not newer than the client's.
            first.requests.recv().await.unwrap().1.send(201).unwrap();
            generation.observe_epoch(None, 1);
            first.requests.recv().await.unwrap().1.send(202).unwrap();
        };
        let (response, ()) = join!(waiting, serve);
        assert_eq!(response.unwrap().status(), 202);
    });
}

/// How many of three servers end, if each ends as soon as it gets this request.
fn servers_stopped_by(method: &str, path: &str, body_bytes: usize) -> usize {
    async fn crash(mut script: Script, stopped: &AtomicUsize) {
        let _held = script.requests.recv().await;
        stopped.fetch_add(1, SeqCst);
        script.server.shutdown().await;
        std::future::pending::<()>().await;
    }
    let stopped = AtomicUsize::new(0);
    with_servers::<3>(false, async |forwarder, scripts| {
        let (head, ()) = Request::builder().method(method).uri(path).body(()).unwrap().into_parts();
        tokio::select! {
            response = forwarder.send(head, ForwardedBody::Whole(vec![0; body_bytes].into())) => {
                assert!(response.unwrap_err().to_string().contains("no further server"));
            }
            _ = join_all(scripts.map(|script| crash(script, &stopped))) => {}
        }
    });
    stopped.into_inner()
}

#[test]
fn a_large_write_stops_one_server_of_three() {
    assert_eq!(servers_stopped_by("PUT", "/v1/kv/a", limits::COSTLY_BODY + 1), 1);
}

#[test]
fn an_ordinary_request_goes_to_a_second_server_but_not_to_a_third() {
    assert_eq!(servers_stopped_by("GET", "/v1/kv/a", 0), 2);
}
