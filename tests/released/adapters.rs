//! The released functions that write, or that start one part of a node. The product never calls them.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate::access::{AccessControl, Named, Tokens};
use quorate::agent::{Agent, Defined};
use quorate::carry::Data;
use quorate::config::Config;
use quorate::http::{self, HttpConfig, Served};
use quorate::state::catalog::Node;
use quorate::world::{World, real};
use quorate::{dns, node};
use quorate_api::api::config_entry::ConfigEntry;
use quorate_api::api::intention::{InvalidSources, Source};
use quorate_api::api::session::NewSession;
use quorate_base::error::Error;
use quorate_base::secret::Secret;
use quorate_cluster::budget::{Account, Permit};
use quorate_cluster::store::etcd::{Candidate, EtcdError, EtcdStore, Transacted, Turn};
use quorate_cluster::store::{Alive, AuthorizedStore, Caller, Consistency, Store, WriteError, WriteOptions};
use quorate_state::state::etcd::{Change, Executed, OpResult, Txn};
use quorate_state::state::folder::{Commit, FolderChange};
use quorate_state::state::refusal::TypedResponse;
use quorate_state::state::{
    Command, Entry, Guard, GuardedOrigin, IdempotencyKey, Key, Quota, Reply, RequestId, State, Touched, users,
};
use uuid::Uuid;

use crate::support::{HANG, dev_flags, request, wait_until};

/// Compiles only while the async methods of a type take these arguments, and give these results in a `Send` future.
macro_rules! signatures {
    ($type:ty: $(fn $name:ident($($argument:ident: $kind:ty),*) -> $result:ty;)*) => {
        $(const _: () = {
            #[allow(dead_code, reason = "it only has to compile")]
            async fn call(this: &$type, $($argument: $kind),*) -> $result {
                let future: Pin<Box<dyn Future<Output = $result> + Send + '_>> = Box::pin(this.$name($($argument),*));
                future.await
            }
        };)*
    };
}

type Request = Option<IdempotencyKey>;
type Written<T = Reply> = Result<T, WriteError>;
type EtcdWritten<T> = Result<T, WriteError<EtcdError>>;
type Staged<'a> = &'a (dyn Fn(Commit) -> FolderChange + Sync);
type Size<'a> = &'a (dyn Fn(&[OpResult]) -> usize + Sync);

const _: fn(&mut ConfigEntry, Vec<Source>) -> Result<(), InvalidSources> = ConfigEntry::set_sources_typed;
const _: fn(&mut State, u64, &Entry, &mut Vec<Touched>) -> TypedResponse = State::apply_typed;
const _: fn(&mut State, u64, &Entry, Option<Guard>, &mut Vec<Touched>) -> TypedResponse = State::apply_guarded;

signatures! { Store:
    fn write_typed(origin: GuardedOrigin, command: Command) -> Result<TypedResponse, Error>;
    fn write_typed(origin: Option<RequestId>, command: &Command) -> Result<TypedResponse, Error>;
}

signatures! { AuthorizedStore:
    fn write_typed(caller: &Caller, request: Request, command: Command) -> Written;
    fn write_with_typed(caller: &Caller, request: Request, command: Command, options: &WriteOptions) -> Written;
    fn write_catalog_typed(caller: &Caller, request: Request, command: Command) -> Written;
    fn sync_typed(caller: &Caller, request: Request, command: Command) -> Written;
    fn commit_typed(caller: &Caller, request: Request, commit: Commit, options: &WriteOptions) -> Written;
    fn write_staged(caller: &Caller, request: Request, commit: Commit, change: Staged<'_>, options: &WriteOptions)
        -> Written;
    fn dry_run_typed(caller: &Caller, commit: Commit) -> Written;
    fn create_session_typed(caller: &Caller, request: Request, new: NewSession, quota: Option<Quota>)
        -> Written<Option<Alive>>;
    fn lock_typed(caller: &Caller, request: Request, lock: Key, session: Uuid, wait: Option<Duration>)
        -> Written<Option<u64>>;
}

signatures! { EtcdStore:
    fn transact_charged_typed(client: (&Caller, &Account), txn: Txn, consistency: Consistency, size: Size<'_>)
        -> EtcdWritten<(Transacted, Permit)>;
    fn write_typed(caller: &Caller, change: Change) -> EtcdWritten<Executed>;
    fn change_users(caller: &Caller, change: users::Change) -> EtcdWritten<()>;
    fn grant_typed(caller: &Caller, id: i64, ttl: u64) -> EtcdWritten<(i64, u64, u64)>;
    fn enqueue_typed(caller: &Caller, name: &[u8], lease: i64, value: Option<Bytes>) -> EtcdWritten<Candidate>;
    fn wait_for_turn_typed(caller: &Caller, candidate: &Candidate) -> EtcdWritten<Turn>;
    fn update_typed(caller: &Caller, key: &Key, created: u64, value: Option<Bytes>) -> EtcdWritten<Option<u64>>;
    fn resign_typed(caller: &Caller, key: &Key, created: i64) -> EtcdWritten<u64>;
}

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

#[test]
fn a_typed_write_keeps_its_request_id_and_its_refusal() {
    real::block_on(|world: World| async move {
        let config = Config::load(&world, &dev_flags()).await.unwrap();
        let node = node::start(world.clone(), config).await.unwrap();
        let store = node.store().unwrap().clone();
        let create = |key: &str| Command::KvSet { key: key.into(), value: Bytes::new(), flags: 0, cas: Some(0) };
        assert_eq!(store.write_typed(None, create("a")).await.unwrap().reply, Ok(Reply::Done(true)));

        let access = Arc::new(AccessControl::off_in(&store.identity().datacenter));
        let (_stop, stopping) = tokio::sync::watch::channel(false);
        let store = AuthorizedStore::start(store, access, Box::new(|_| false), stopping);
        let caller = Caller::client(Secret(String::new()), None, "agent".into(), "dc1".into());
        let request = Some(RequestId { incarnation: Uuid::max(), born: 0, sequence: 1, acknowledged_below: 1 }.into());
        let options = WriteOptions::default();
        assert_eq!(store.write_typed(&caller, request, create("b")).await, Ok(Reply::Done(true)));
        assert_eq!(store.write_with_typed(&caller, request, create("b"), &options).await, Ok(Reply::Done(true)));
        assert_eq!(store.write_typed(&caller, None, create("b")).await, Ok(Reply::Done(false)));
        assert!(matches!(store.write_typed(&caller, None, create("")).await, Err(WriteError::Refused(_))));
        node.shutdown().await;
    })
    .unwrap();
}
