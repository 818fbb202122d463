//! Tests over real loopback sockets, also with peers that break the rules.
//!
//! Tests wait for conditions. The only limit for a hanging test is in [`run`]. Tests about silence use a faster clock.

mod authenticated;

use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Semaphore;
use uuid::Uuid;

use super::error::DisconnectReason;
use super::frame::{FrameType, HEAD, RpcFrame};
use super::handshake::{ConnectionPurpose, HELLO, Hello, REPLY, handshake, hear, respond_to_hello};
use super::{
    ConnectionRefusal, PeerAdmission, RpcClient, RpcClientPool, RpcError, RpcIdentity, RpcPeer, RpcServer, RpcService,
    StreamReceiver, StreamSender, serve,
};
use crate::error::{Error, Result};
use crate::limits;
use crate::world::{BoxListener, BoxStream, Clock, Instant, Interface, Network, Sleep, WallTime, World, real};

const LONG: Duration = Duration::from_secs(3600);
const ANY: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// The kinds of calls: responds at once; responds when the gate opens; never responds; returns an error; panics.
const ECHO: u8 = 1;
const GATE: u8 = 2;
const HOLD: u8 = 3;
const FAIL: u8 = 4;
const PANIC: u8 = 5;
/// The kinds of streams: sends each item back; counts items after the gate has opened; sends one item and cuts the
/// stream.
const BACK: u8 = 1;
const SINK: u8 = 2;
const CUT: u8 = 3;

#[derive(Default)]
struct Double {
    gate: Option<Semaphore>,
    running: AtomicUsize,
    /// The number of streams whose handler has read an error.
    cut: AtomicUsize,
}

/// Counts a handler while it is running.
struct Running<'a>(&'a AtomicUsize);
impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}

impl Double {
    async fn pass(&self) {
        let _ = self.gate.as_ref().unwrap().acquire().await.unwrap();
    }

    fn open(&self) {
        self.gate.as_ref().unwrap().add_permits(1);
    }
}

/// The id of the node that counts as a member.
const MEMBER: u128 = 100;

#[async_trait]
impl RpcService for Double {
    fn is_member(&self, peer: &RpcPeer) -> bool {
        peer.node == Uuid::from_u128(MEMBER)
    }

    async fn call(&self, _peer: RpcPeer, kind: u8, body: Bytes) -> Result<Bytes> {
        self.running.fetch_add(1, SeqCst);
        let _running = Running(&self.running);
        match kind {
            ECHO => {}
            GATE => self.pass().await,
            HOLD => std::future::pending().await,
            FAIL => return Err(Error::Request("no".into())),
            _ => panic!("a handler that panics on purpose"),
        }
        Ok(body)
    }

    /// Like a server without a leader.
    async fn enroll(&self, _request: &[u8]) -> Vec<u8> {
        self.running.fetch_add(1, SeqCst);
        let _running = Running(&self.running);
        std::future::pending().await
    }

    async fn stream(&self, _peer: RpcPeer, kind: u8, mut incoming: StreamReceiver, outgoing: StreamSender) {
        if kind == SINK {
            self.pass().await;
        }
        loop {
            match incoming.receive().await {
                Ok(Some(body)) if kind != SINK => outgoing.send(body).await.unwrap(),
                Ok(Some(_)) => {}
                Ok(None) => break,
                Err(_) => {
                    self.cut.fetch_add(1, SeqCst);
                    return;
                }
            }
            if kind == CUT {
                return;
            }
        }
        outgoing.end().await.unwrap();
    }
}

fn run<F: Future<Output = ()>>(test: impl FnOnce(World) -> F) {
    let guarded = |world: World| async move {
        let real = world.clone();
        real.timeout(Duration::from_secs(120), test(world)).await.expect("the test hangs");
    };
    real::block_on(guarded).unwrap();
}

async fn until(world: &World, condition: impl Fn() -> bool) {
    while !condition() {
        world.sleep(Duration::from_millis(1)).await;
    }
}

fn me(node: u128) -> RpcIdentity {
    RpcIdentity::new(Uuid::from_u128(node))
}

fn of(node: u128, cluster: u128) -> RpcIdentity {
    let identity = me(node);
    identity.cluster.set(Uuid::from_u128(cluster)).unwrap();
    identity
}

async fn start(world: &World, identity: &RpcIdentity) -> (Arc<Double>, RpcServer) {
    let service = Arc::new(Double { gate: Some(Semaphore::new(0)), ..Double::default() });
    let server = serve(world, ANY, identity, service.clone()).await.unwrap();
    (service, server)
}

async fn echo(client: &RpcClient) -> Result<Bytes, RpcError> {
    client.call(ECHO, Bytes::from_static(b"hello"), LONG).await
}

/// Repeats a call until the pause after a failure is over.
async fn echo_again(world: &World, client: &RpcClient) -> Result<Bytes, RpcError> {
    loop {
        match echo(client).await {
            Err(RpcError::NotSent { .. } | RpcError::Unknown { .. }) => world.sleep(Duration::from_millis(5)).await,
            other => return other,
        }
    }
}

/// A client connection after the handshake, without a [`RpcClient`].
async fn raw(world: &World, server: &RpcServer, lane: ConnectionPurpose) -> BoxStream {
    let mut stream = world.net.connect(server.addr).await.unwrap();
    let to = (server.addr, PeerAdmission::default());
    stream = handshake(stream, &Hello::new(&me(9), None, lane), to, |stream, _| Ok(stream)).await.unwrap();
    stream
}

fn bytes(frame: &RpcFrame) -> Vec<u8> {
    [&frame.head()[..], &frame.body].concat()
}

fn request(id: u32, kind: u8, body: &'static [u8]) -> RpcFrame {
    RpcFrame { what: FrameType::Request, kind, id, body: Bytes::from_static(body) }
}

/// Waits until the other side closes the connection. Silence is no reason for a server whose clock stands still.
async fn hangs_up(stream: &mut BoxStream) {
    let mut rest = Vec::new();
    let _ = stream.read_to_end(&mut rest).await;
}

/// A clock that is faster than the real one by a factor. With 0 it stands still.
struct Fast(Arc<dyn Clock>, u64);
impl Clock for Fast {
    fn now(&self) -> Instant {
        Instant(self.0.now().0 * self.1)
    }
    fn wall(&self) -> WallTime {
        self.0.wall()
    }
    fn sleep_until(&self, deadline: Instant) -> Sleep {
        match self.1 {
            0 => Box::pin(std::future::pending()),
            times => self.0.sleep_until(Instant(deadline.0.div_ceil(times))),
        }
    }
}

fn faster(world: &World, times: u64) -> World {
    World { clock: Arc::new(Fast(world.clock.clone(), times)), ..world.clone() }
}

/// A network that counts the attempts to connect.
struct Counting(Arc<dyn Network>, Arc<AtomicUsize>);
#[async_trait]
impl Network for Counting {
    async fn listen(&self, addr: SocketAddr) -> io::Result<BoxListener> {
        self.0.listen(addr).await
    }
    async fn connect(&self, addr: SocketAddr) -> io::Result<BoxStream> {
        self.1.fetch_add(1, SeqCst);
        self.0.connect(addr).await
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

fn counting(world: &World) -> (World, Arc<AtomicUsize>) {
    let count = Arc::new(AtomicUsize::new(0));
    (World { net: Arc::new(Counting(world.net.clone(), count.clone())), ..world.clone() }, count)
}

// --- Calls -----------------------------------------------------------------------------------------------------------

#[test]
fn a_slow_call_holds_up_no_other() {
    run(|world| async move {
        let (service, server) = start(&world, &me(1)).await;
        let client = RpcClient::new(&world, &me(2), server.addr, Some(Uuid::from_u128(1)));
        let slow = client.call(GATE, Bytes::from_static(b"slow"), LONG);
        let others = async {
            until(&world, || service.running.load(SeqCst) == 1).await;
            let response = echo(&client).await;
            service.open();
            response
        };
        let (slow, quick) = futures_util::join!(slow, others);
        assert_eq!((slow.unwrap(), quick.unwrap()), (Bytes::from("slow"), Bytes::from("hello")));
    });
}

#[test]
fn a_thousand_calls_at_once_share_a_connection_and_get_each_its_own_answer() {
    run(|world| async move {
        let (_, server) = start(&world, &me(1)).await;
        let (world, connects) = counting(&world);
        let client = RpcClient::new(&world, &me(2), server.addr, None);
        let body = |n: usize| Bytes::from(format!("{n}").repeat(n * 20));
        let responses = join_all((0..1000).map(|n| client.call(ECHO, body(n), LONG))).await;
        for (n, response) in responses.into_iter().enumerate() {
            assert_eq!(response, Ok(body(n)), "call {n}");
        }
        assert_eq!(connects.load(SeqCst), 1);
    });
}

#[test]
fn a_deadline_or_a_drop_stops_the_handler_and_frees_the_slot() {
    run(|world| async move {
        let (service, server) = start(&world, &me(1)).await;
        let client = RpcClient::with_slots(&world, &me(2), server.addr, None, 1);
        echo(&client).await.unwrap();

        let deadline = Duration::from_millis(50);
        let late = client.call(HOLD, Bytes::new(), deadline).await.unwrap_err();
        assert_eq!(late, RpcError::TimedOut { peer: server.addr, after: deadline, sent: true });
        assert!(!late.nothing_was_done());
        until(&world, || service.running.load(SeqCst) == 0).await;

        tokio::select! {
            biased;
            _ = client.call(HOLD, Bytes::new(), LONG) => unreachable!("it is held"),
            () = until(&world, || service.running.load(SeqCst) == 1) => {}
        }
        until(&world, || service.running.load(SeqCst) == 0).await;
        assert_eq!(echo(&client).await.unwrap(), "hello");
    });
}

#[test]
fn a_call_that_waits_for_a_slot_past_its_deadline_was_not_sent() {
    run(|world| async move {
        let (service, server) = start(&world, &me(1)).await;
        let client = RpcClient::with_slots(&world, &me(2), server.addr, None, 1);
        let second = async {
            until(&world, || service.running.load(SeqCst) == 1).await;
            let late = client.call(ECHO, Bytes::new(), Duration::from_millis(20)).await.unwrap_err();
            assert!(matches!(late, RpcError::TimedOut { sent: false, .. }));
            assert!(late.nothing_was_done());
            service.open();
        };
        futures_util::join!(client.call(GATE, Bytes::new(), LONG), second).0.unwrap();
    });
}

#[test]
fn a_dead_peer_costs_one_attempt_and_nothing_was_done() {
    run(|world| async move {
        let (_, server) = start(&world, &me(1)).await;
        let addr = server.addr;
        server.shutdown().await;
        // With a clock that stands still, the first pause does not end.
        let (world, connects) = counting(&faster(&world, 0));
        let client = RpcClient::new(&world, &me(2), addr, None);
        for _ in 0..100 {
            let error = echo(&client).await.unwrap_err();
            assert!(matches!(error, RpcError::NotSent { .. }), "{error}");
            assert!(error.nothing_was_done());
        }
        assert!(client.stream(BACK).await.is_err());
        assert_eq!(connects.load(SeqCst), 1);
    });
}

#[test]
fn a_call_whose_server_dies_is_unknown_and_the_client_finds_the_next_server() {
    run(|world| async move {
        let (service, server) = start(&world, &me(1)).await;
        let addr = server.addr;
        let client = RpcClientPool::new(&world, &me(2)).get(addr, Some(Uuid::from_u128(1)));
        let kill = async {
            until(&world, || service.running.load(SeqCst) == 1).await;
            server.shutdown().await;
        };
        let error = futures_util::join!(client.call(HOLD, Bytes::new(), LONG), kill).0.unwrap_err();
        assert!(matches!(error, RpcError::Unknown { .. }), "{error}");
        assert!(!error.nothing_was_done());
        until(&world, || service.running.load(SeqCst) == 0).await;

        let again = serve(&world, addr, &me(1), service).await.unwrap();
        assert_eq!(echo_again(&world, &client).await.unwrap(), "hello");
        again.shutdown().await;
    });
}

#[test]
fn an_error_or_a_panic_of_one_call_is_its_own() {
    run(|world| async move {
        let (service, server) = start(&world, &me(1)).await;
        let client = RpcClient::new(&world, &me(2), server.addr, None);
        let others = async {
            until(&world, || service.running.load(SeqCst) == 1).await;
            let failed = client.call(FAIL, Bytes::new(), LONG).await.unwrap_err();
            assert_eq!(failed, RpcError::Remote(Error::Request("no".into())));
            let panicked = client.call(PANIC, Bytes::new(), LONG).await.unwrap_err();
            assert!(matches!(&panicked, RpcError::Remote(Error::Unknown(_))), "{panicked}");
            assert!(!panicked.nothing_was_done());
            service.open();
        };
        futures_util::join!(client.call(GATE, Bytes::new(), LONG), others).0.unwrap();
    });
}

// --- Refusals --------------------------------------------------------------------------------------------------------

#[test]
fn strangers_are_refused_with_the_reason() {
    run(|world| async move {
        let (_, server) = start(&world, &of(1, 7)).await;
        let (seven, eight) = (Uuid::from_u128(7), Uuid::from_u128(8));
        let refused = |reason| Err(RpcError::Refused { peer: server.addr, reason });

        let other_cluster = RpcClient::new(&world, &of(2, 8), server.addr, None);
        let reason = ConnectionRefusal::WrongCluster { server: seven, client: eight };
        assert_eq!(echo(&other_cluster).await, refused(reason.clone()));
        let (wanted, is) = (Uuid::from_u128(5), Uuid::from_u128(1));
        let other_node = RpcClient::new(&world, &of(2, 7), server.addr, Some(wanted));
        assert_eq!(echo(&other_node).await, refused(ConnectionRefusal::WrongNode { wanted, is }));
        assert!(other_node.stream(BACK).await.is_err_and(|error| error.to_string().contains(&is.to_string())));

        let newcomer = me(3);
        let client = RpcClient::new(&world, &newcomer, server.addr, None);
        echo(&client).await.unwrap();
        newcomer.cluster.set(eight).unwrap();
        assert_eq!(echo(&client).await, refused(reason));
    });
}

#[test]
fn a_server_that_learns_its_cluster_ends_connections_from_others() {
    run(|world| async move {
        let bootstrapping = me(1);
        let (_, server) = start(&world, &bootstrapping).await;
        let client = RpcClient::new(&world, &of(2, 8), server.addr, None);
        let (sender, mut receiver) = client.stream(BACK).await.unwrap();
        echo(&client).await.unwrap();
        bootstrapping.cluster.set(Uuid::from_u128(7)).unwrap();
        assert!(matches!(echo(&client).await, Err(RpcError::Unknown { .. })));
        sender.send(Bytes::new()).await.unwrap();
        assert!(receiver.receive().await.is_err());
        let refused = echo_again(&world, &client).await;
        assert!(matches!(refused, Err(RpcError::Refused { reason: ConnectionRefusal::WrongCluster { .. }, .. })));
    });
}

#[test]
fn one_peer_has_a_bounded_number_of_connections() {
    run(|world| async move {
        let (_, server) = start(&world, &me(1)).await;
        let client = RpcClient::new(&world, &me(2), server.addr, None);
        let mut streams = Vec::new();
        for _ in 0..limits::RPC_CONNECTIONS_PER_PEER {
            streams.push(client.stream(BACK).await.unwrap());
        }
        let refused = echo(&client).await.unwrap_err();
        assert!(
            matches!(refused, RpcError::Refused { reason: ConnectionRefusal::TooManyConnections, .. }),
            "{refused}"
        );
        echo(&RpcClient::new(&world, &me(3), server.addr, None)).await.unwrap();
        streams.pop();
        while echo(&client).await.is_err() {
            world.sleep(Duration::from_millis(5)).await;
        }
    });
}

// --- Broken and hostile peers ----------------------------------------------------------------------------------------

#[test]
fn a_length_over_the_limit_ends_the_connection_before_the_body() {
    run(|world| async move {
        let (_, server) = start(&faster(&world, 0), &me(1)).await;
        let body = Bytes::from(vec![0; limits::RPC_BODY + 1]);
        let client = RpcClient::new(&world, &me(2), server.addr, None);
        let error = client.call(ECHO, body.clone(), LONG).await.unwrap_err();
        assert_eq!(error, RpcError::TooLarge(body.len()));
        let largest = client.call(ECHO, body.slice(1..), LONG).await.unwrap();
        assert_eq!(largest.len(), limits::RPC_BODY);

        let mut stream = raw(&world, &server, ConnectionPurpose::Calls).await;
        stream.write_all(&RpcFrame::new(FrameType::Request, 1, body).head()).await.unwrap();
        hangs_up(&mut stream).await;
    });
}

#[test]
fn frames_that_strangers_do_not_finish_hold_up_strangers_alone() {
    run(|world| async move {
        // With a clock that stands still, nothing times out.
        let (service, server) = start(&faster(&world, 0), &me(1)).await;
        let unfinished = RpcFrame::new(FrameType::Request, 1, Bytes::from(vec![0; limits::RPC_BODY]));
        let mut hostile = Vec::new();
        for _ in 0..limits::RPC_STRANGER_BYTES / limits::RPC_BODY {
            let mut stream = raw(&world, &server, ConnectionPurpose::Calls).await;
            stream.write_all(&unfinished.head()).await.unwrap();
            hostile.push(stream);
        }
        let (stranger, member) = (me(2), me(MEMBER));
        let [stranger, member] =
            [stranger, member].map(|node| RpcClient::new(&faster(&world, 0), &node, server.addr, None));
        let waiting = stranger.call(GATE, Bytes::from(vec![0; limits::RPC_BODY]), LONG);
        let others = async {
            for _ in 0..100 {
                member.call(ECHO, Bytes::from(vec![0; limits::MIB]), LONG).await.unwrap();
            }
            assert_eq!(service.running.load(SeqCst), 0, "a stranger's frame had room beside all of these");
            hostile.clear();
            until(&world, || service.running.load(SeqCst) == 1).await;
            service.open();
        };
        futures_util::join!(waiting, others).0.unwrap();
    });
}

#[test]
fn a_server_answers_a_ping_only_if_that_asks_for_an_echo() {
    run(|world| async move {
        // With a clock that stands still, the server sends no ping by itself.
        let (_, server) = start(&faster(&world, 0), &me(1)).await;
        let mut stream = raw(&world, &server, ConnectionPurpose::Calls).await;
        for ping in [
            RpcFrame::empty(FrameType::Ping, 1),
            RpcFrame { kind: super::frame::ECHO, ..RpcFrame::empty(FrameType::Ping, 2) },
        ] {
            stream.write_all(&bytes(&ping)).await.unwrap();
        }
        let mut response = [0; HEAD];
        stream.read_exact(&mut response).await.unwrap();
        assert_eq!(response, RpcFrame::empty(FrameType::Ping, 2).head());
    });
}

#[test]
fn a_frame_that_only_trickles_in_ends_its_connection() {
    run(|world| async move {
        let fast = faster(&world, 100);
        let (_, server) = start(&fast, &me(1)).await;
        let mut stream = raw(&world, &server, ConnectionPurpose::Calls).await;
        stream
            .write_all(&RpcFrame::new(FrameType::Request, 1, Bytes::from(vec![0; limits::MIB])).head())
            .await
            .unwrap();
        // It sends often enough not to count as silent.
        while stream.write_all(&[0]).await.is_ok() {
            fast.sleep(limits::RPC_PING).await;
        }
    });
}

#[test]
fn connections_that_never_greet_keep_nobody_out() {
    run(|world| async move {
        let (_, server) = start(&faster(&world, 0), &me(1)).await;
        let mut silent = Vec::new();
        for _ in 0..2 * limits::RPC_HANDSHAKES {
            silent.push(world.net.connect(server.addr).await.unwrap());
        }
        echo_again(&world, &RpcClient::new(&world, &me(2), server.addr, None)).await.unwrap();
    });
}

#[test]
fn a_changed_bit_or_a_broken_rule_ends_that_connection_alone() {
    run(|world| async move {
        let (_, server) = start(&faster(&world, 0), &me(1)).await;
        let client = RpcClient::new(&world, &me(2), server.addr, None);
        echo(&client).await.unwrap();
        let mut changed = bytes(&request(1, ECHO, b"body"));
        changed[HEAD] ^= 1;
        let twice = [bytes(&request(1, HOLD, b"")), bytes(&request(1, HOLD, b""))].concat();
        let item = bytes(&RpcFrame::empty(FrameType::Item, 0));
        let call = bytes(&request(0, ECHO, b""));
        let streaming = ConnectionPurpose::Stream(BACK);
        for (lane, bad) in [
            (ConnectionPurpose::Calls, changed),
            (ConnectionPurpose::Calls, twice),
            (ConnectionPurpose::Calls, item),
            (streaming, call),
        ] {
            let mut stream = raw(&world, &server, lane).await;
            stream.write_all(&bad).await.unwrap();
            hangs_up(&mut stream).await;
        }
        let mut stream = world.net.connect(server.addr).await.unwrap();
        stream.write_all(&[b'G'; HELLO]).await.unwrap();
        hangs_up(&mut stream).await;
        echo(&client).await.unwrap();
    });
}

#[test]
fn a_version_in_common_is_needed_and_the_reason_reaches_both() {
    run(|world| async move {
        let (_, server) = start(&world, &me(1)).await;
        let stream = world.net.connect(server.addr).await.unwrap();
        let hello = Hello { versions: (8, 9), ..Hello::new(&me(2), None, ConnectionPurpose::Calls) };
        let reason = ConnectionRefusal::Version { server: (1, 1), client: (8, 9) };
        let refused =
            handshake(stream, &hello, (server.addr, PeerAdmission::default()), |stream, _| Ok(stream)).await.map(drop);
        assert_eq!(refused, Err(RpcError::Refused { peer: server.addr, reason }));
    });
}

#[test]
fn an_answer_with_a_changed_bit_is_unknown() {
    run(|world| async move {
        let listener = world.net.listen(ANY).await.unwrap();
        let client = RpcClient::new(&world, &me(2), listener.local_addr().unwrap(), None);
        let peer = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let hello = hear(&mut stream).await.unwrap();
            respond_to_hello(&mut stream, &hello, &me(1), &Ok(())).await.unwrap();
            stream.read_exact(&mut [0; HEAD]).await.unwrap();
            let mut bad = bytes(&RpcFrame::new(FrameType::Response, 1, Bytes::from_static(b"yes")));
            bad[HEAD + 1] ^= 4;
            stream.write_all(&bad).await.unwrap();
            stream
        };
        let (response, _stream) = futures_util::join!(echo(&client), peer);
        let error = response.unwrap_err();
        assert!(matches!(&error, RpcError::Unknown { reason, .. } if reason.contains("checksum")), "{error}");
    });
}

#[test]
fn calls_beyond_the_limit_are_put_off_and_nothing_was_done() {
    run(|world| async move {
        let (service, server) = start(&world, &me(1)).await;
        let mut stream = raw(&world, &server, ConnectionPurpose::Calls).await;
        let max = u32::try_from(limits::RPC_IN_FLIGHT).unwrap();
        let requests: Vec<u8> = (0..=max).flat_map(|id| bytes(&request(id, HOLD, b""))).collect();
        stream.write_all(&requests).await.unwrap();
        let mut head = [0; HEAD];
        stream.read_exact(&mut head).await.unwrap();
        assert_eq!((head[4], &head[6..10]), (FrameType::Error as u8, &max.to_le_bytes()[..]));
        until(&world, || service.running.load(SeqCst) == limits::RPC_IN_FLIGHT).await;
        drop(stream);
        until(&world, || service.running.load(SeqCst) == 0).await;
    });
}

// --- Streams ---------------------------------------------------------------------------------------------------------

#[test]
fn a_stream_keeps_its_order_both_ways_and_ends() {
    run(|world| async move {
        let (_, server) = start(&world, &me(1)).await;
        let (sender, mut receiver) = RpcClient::new(&world, &me(2), server.addr, None).stream(BACK).await.unwrap();
        let body = |n: usize| Bytes::from(format!("{n}").repeat(n % 900));
        let sending = async {
            for n in 0..3000 {
                sender.send(body(n)).await.unwrap();
            }
            sender.end().await.unwrap();
        };
        let receiving = async {
            for n in 0..3000 {
                assert_eq!(receiver.receive().await, Ok(Some(body(n))), "item {n}");
            }
            assert_eq!(receiver.receive().await, Ok(None));
            assert_eq!(receiver.receive().await, Ok(None));
        };
        futures_util::join!(sending, receiving);
    });
}

#[test]
fn a_stream_that_is_not_read_holds_up_its_sender() {
    run(|world| async move {
        let (service, server) = start(&world, &me(1)).await;
        let (sender, mut receiver) = RpcClient::new(&world, &me(2), server.addr, None).stream(SINK).await.unwrap();
        let item = Bytes::from(vec![1; limits::MIB]);
        let mut queued = 0;
        while world.timeout(Duration::from_millis(300), sender.send(item.clone())).await.is_some() {
            queued += 1;
            assert!(queued < 100, "{queued} MiB are queued");
        }
        assert!(queued >= limits::RPC_QUEUE_BYTES / limits::MIB - 1, "only {queued} MiB are queued");
        service.open();
        sender.end().await.unwrap();
        assert_eq!(receiver.receive().await, Ok(None));
    });
}

#[test]
fn a_stream_that_is_cut_does_not_look_complete() {
    run(|world| async move {
        let (service, server) = start(&world, &me(1)).await;
        let client = RpcClient::new(&world, &me(2), server.addr, None);
        let (sender, mut receiver) = client.stream(CUT).await.unwrap();
        sender.send(Bytes::from_static(b"half")).await.unwrap();
        assert_eq!(receiver.receive().await, Ok(Some(Bytes::from("half"))));
        assert!(matches!(receiver.receive().await, Err(RpcError::Unknown { .. })));
        assert!(matches!(sender.send(Bytes::new()).await, Err(RpcError::NotSent { .. })));

        drop(client.stream(BACK).await.unwrap());
        until(&world, || service.cut.load(SeqCst) == 1).await;
    });
}

// --- Silence ---------------------------------------------------------------------------------------------------------

#[test]
fn a_quiet_connection_is_kept_and_a_silent_one_is_not() {
    run(|world| async move {
        let fast = faster(&world, 20);
        let (service, server) = start(&fast, &me(1)).await;
        let client = RpcClient::new(&fast, &me(2), server.addr, None);
        let (sender, mut receiver) = client.stream(BACK).await.unwrap();
        let wait = async {
            fast.sleep(3 * limits::RPC_SILENCE).await;
            service.open();
        };
        futures_util::join!(client.call(GATE, Bytes::new(), LONG), wait).0.unwrap();
        sender.send(Bytes::new()).await.unwrap();
        assert_eq!(receiver.receive().await, Ok(Some(Bytes::new())));

        let mut silent = raw(&world, &server, ConnectionPurpose::Calls).await;
        hangs_up(&mut silent).await;
        let mut never_greets = world.net.connect(server.addr).await.unwrap();
        hangs_up(&mut never_greets).await;
    });
}

#[test]
fn a_call_to_a_server_that_falls_silent_is_unknown() {
    run(|world| async move {
        let listener = world.net.listen(ANY).await.unwrap();
        let client = RpcClient::new(&faster(&world, 50), &me(2), listener.local_addr().unwrap(), None);
        let peer = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let hello = hear(&mut stream).await.unwrap();
            respond_to_hello(&mut stream, &hello, &me(1), &Ok(())).await.unwrap();
            stream
        };
        let (response, _stream) = futures_util::join!(echo(&client), peer);
        let reason = DisconnectReason::Silent.to_string();
        assert_eq!(response, Err(RpcError::Unknown { peer: listener.local_addr().unwrap(), reason }));
    });
}

#[test]
fn a_server_that_never_greets_back_is_given_up() {
    run(|world| async move {
        let listener = world.net.listen(ANY).await.unwrap();
        let client = RpcClient::new(&faster(&world, 50), &me(2), listener.local_addr().unwrap(), None);
        assert!(matches!(echo(&client).await, Err(RpcError::NotSent { .. })));
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.read_exact(&mut [0; HELLO]).await.unwrap();
        assert_eq!(stream.read(&mut [0; REPLY]).await.unwrap(), 0, "the client has closed the connection");
    });
}

#[test]
fn a_reader_that_takes_no_answers_is_cut_off() {
    run(|world| async move {
        let (service, server) = start(&faster(&world, 50), &me(1)).await;
        let mut stream = raw(&world, &server, ConnectionPurpose::Calls).await;
        let body = Bytes::from(vec![0; limits::MIB]);
        for id in 0.. {
            let big = RpcFrame { what: FrameType::Request, kind: ECHO, id, body: body.clone() };
            if stream.write_all(&bytes(&big)).await.is_err() {
                break;
            }
        }
        until(&world, || service.running.load(SeqCst) == 0).await;
    });
}

#[test]
fn a_full_pool_evicts_the_least_recently_used_client() {
    real::block_on(async |world| {
        let pool = RpcClientPool::new(&world, &me(2));
        // A client connects only for its first call.
        let get = |node: usize| pool.get(([127, 0, 0, 1], 0).into(), Some(Uuid::from_u128(node as u128)));
        let clients = Vec::from_iter((0..limits::RPC_POOL).map(|node| Arc::downgrade(&get(node))));
        get(0);
        get(limits::RPC_POOL);
        let evicted = Vec::from_iter((0..clients.len()).filter(|node| clients[*node].strong_count() == 0));
        assert_eq!(evicted, [1]);
    })
    .unwrap();
}
