//! Callers of one server with a disk in memory, without any protocol.

use std::path::Path;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::FutureExt;
use uuid::Uuid;

use super::*;
use crate::acl::{self, AccessLevel, AclResource, Permission};
use crate::identity::LocalNodeInfo;
use crate::leader::{self, LeaderDuties, StateUpdates};
use crate::limits;
use crate::raft::{ClusterIdStore, Raft, RaftNodeInfo, RaftOptions};
use crate::secret::Secret;
use crate::state::acl::{AclChange, AclGrants, AclPolicy, AclToken};
use crate::state::catalog::Node;
use crate::state::refusal::Refusal;
use crate::state::txn::{KvVerb, TxnOperation};
use crate::state::{
    AutopilotConfig, CatalogRegistration, ClusterChange, Command, CommandReply, STATE_FORMAT, WatchSubject,
};
use crate::storage::checkpoint::MemoryCheckpoint;
use crate::storage::wal::Wal;
use crate::store::{KeyStreamEvent, ReadResponse, ReadResult, WatchIndex, WatchScope, WriteError};
use crate::world::{MemoryDisk, World, real};

/// The secret of the one token, and the ids of it and of its policy.
const TOKEN: &str = "app";
const ACCESSOR: Uuid = Uuid::from_u128(100);
const POLICY: Uuid = Uuid::from_u128(101);
const RECOVERY: &str = "recovery";

struct Server {
    store: AuthorizedStore,
    /// Whether [`RECOVERY`] is still the recovery token.
    recovers: Arc<AtomicBool>,
    _stop: watch::Sender<bool>,
}

/// Runs a test on a server that denies by default, and whose token may write the keys under `app/`.
fn run(test: impl AsyncFnOnce(&Server)) {
    real::block_on(|mut world| async move {
        world.disk = Arc::new(MemoryDisk::default());
        let (raft, leader, server) = start(&world).await;
        server.set_policy(true, r#"key_prefix "app/" { policy = "write" }"#).await;
        let grants = AclGrants { policies: vec![POLICY], ..AclGrants::default() };
        let token = AclToken { secret: Secret(TOKEN.into()), grants, ..AclToken::default() };
        server.change(AclChange::SetToken { accessor: ACCESSOR, new: true, token, life: None }).await;
        world.timeout(Duration::from_secs(120), Box::pin(test(&server))).await.expect("a request waits for ever");
        leader.shutdown();
        raft.shutdown().await;
    })
    .unwrap();
}

async fn start(world: &World) -> (Raft, LeaderDuties, Server) {
    let identity = LocalNodeInfo {
        id: Uuid::from_u128(1),
        name: "s1".into(),
        datacenter: "dc1".into(),
        server: true,
        advertise: [127, 0, 0, 1].into(),
        server_port: 8300,
        version: "0",
    };
    let options = RaftOptions {
        cluster: ClusterIdStore::open(world, Path::new(""), identity.id).await.unwrap(),
        member: RaftNodeInfo { name: "s1".into(), address: "127.0.0.1:8300".into() },
        bootstrap: true,
        multiplier: 1,
        checkpoints: Default::default(),
        read_replica: false,
        discovery: Default::default(),
        copied: None,
        read_only: None,
    };
    let wal = Wal::open(world, Path::new("wal"), limits::SEGMENT_BYTES).await.unwrap();
    let (waits, updates) = (Arc::new(WatchIndex::remembering(limits::WATCH_RECENT)), StateUpdates::new(world));
    let checkpoint = Arc::new(MemoryCheckpoint::new());
    let raft = Raft::start(world, options, wal, checkpoint, vec![waits.clone(), updates.clone()]).await.unwrap();
    let autopilot = AutopilotConfig {
        cleanup_dead_servers: false,
        last_contact_threshold: Duration::from_secs(1),
        max_trailing_logs: 250,
        min_quorum: 0,
        server_stabilization_time: Duration::from_secs(10),
    };
    let initial_acl = Some(acl::initial_acl(None, 0));
    let settings = leader::LeaderSettings { history: Default::default(), autopilot, initial_acl };
    let leader = LeaderDuties::start(world, identity.clone(), settings, None, raft.clone(), &updates, None);
    let store = Store::new(world, identity, Default::default(), (raft.clone(), leader.clone()), waits);
    let (access, (stop, stopping)) = (AccessControl::new(AccessLevel::Deny, false, "dc1"), watch::channel(false));
    let recovers = Arc::new(AtomicBool::new(true));
    let valid = recovers.clone();
    let is_recovery = Box::new(move |secret: &str| secret == RECOVERY && valid.load(Ordering::Relaxed));
    let store = AuthorizedStore::start(store, Arc::new(access), is_recovery, stopping);
    store.wait_for_acl().await.unwrap();
    (raft, leader, Server { store, recovers, _stop: stop })
}

impl Server {
    async fn apply(&self, command: Command) {
        assert_eq!(self.store.unchecked().submit(None, command).await.unwrap().reply, Ok(CommandReply::Done(true)));
    }

    async fn change(&self, change: AclChange) {
        self.apply(Command::Acl(Box::new(change))).await;
    }

    async fn set_policy(&self, new: bool, rules: &str) {
        let policy = AclPolicy { name: "app".into(), rules: rules.into(), ..AclPolicy::default() };
        self.change(AclChange::SetPolicy { id: POLICY, new, policy }).await;
    }

    /// Reads the revision of the key `app/a`.
    async fn get(&self, caller: &Caller, index: u64) -> Result<ReadResponse<u64>, AccessError> {
        let options = ReadOptions { index, ..ReadOptions::default() };
        let evaluate = |state: &State, authorizer: &Authorizer| {
            authorizer.demand(AclResource::Key, "app/a", AccessLevel::Read)?;
            Ok(ReadResult { value: state.kv().get(b"app/a").map(|row| row.modify_index), index: state.kv().index() })
        };
        self.store.read(caller, &options, WatchScope::Key(WatchSubject::Kv, "app/a".into()), evaluate).await
    }
}

fn client(token: &str) -> Caller {
    Caller::client(Secret(token.into()), None, "c1".into(), "dc1".into())
}

fn set(key: &str) -> Command {
    Command::KvSet { key: key.into(), value: "v".into(), flags: 0, cas: None }
}

fn register(node: &str) -> Command {
    let node = Node { name: node.into(), address: "10.0.0.1".into(), ..Node::default() };
    Command::Register(Box::new(CatalogRegistration { node, ..CatalogRegistration::default() }))
}

fn is_denied<T>(result: Result<T, impl Into<WriteError>>) -> bool {
    matches!(result.map_err(Into::into), Err(WriteError::Failed(AccessError::Denied(_))))
}

#[test]
fn a_caller_reads_and_writes_what_its_token_allows() {
    run(async |server| {
        let store = &server.store;
        assert_eq!(store.writer(&client(TOKEN)).write(set("app/a")).await, Ok(CommandReply::Done(true)));
        assert!(is_denied(store.writer(&client(TOKEN)).write(set("other")).await));
        assert_eq!(store.writer(&client("wrong")).write(set("app/a")).await, Err(UnknownToken.into()));
        let response = server.get(&client(TOKEN), 0).await.unwrap();
        assert_eq!(response.value, Some(response.index));
        assert!(is_denied(server.get(&client(""), 0).await));
        assert!(is_denied(server.get(&client(""), u64::MAX).await), "a refusal does not wait");
        assert!(is_denied(server.get(&client(TOKEN).needing(&[Permission::Operator(AccessLevel::Read)]), 0).await));
    });
}

#[test]
fn a_wait_ends_when_its_right_is_taken_away() {
    run(async |server| {
        server.apply(set("app/a")).await;
        let (caller, store) = (client(TOKEN), server.store.unchecked());
        let mut waiting = pin!(server.get(&caller, server.get(&caller, 0).await.unwrap().index));
        // The other wait is that for changes of permissions.
        while store.metrics().waiting < 2 {
            assert!(waiting.as_mut().now_or_never().is_none());
            store.world().sleep(Duration::from_millis(1)).await;
        }
        server.set_policy(false, "").await;
        assert!(is_denied(waiting.await));
    });
}

#[test]
fn a_stream_leaves_out_what_is_hidden_and_ends_with_its_token() {
    run(async |server| {
        let (caller, options) = (client(TOKEN), ReadOptions::default());
        let mut stream = server.store.stream(&caller, &options, "".into(), None).await.unwrap().unwrap();
        server.apply(set("other")).await;
        server.apply(set("app/a")).await;
        let Some(KeyStreamEvent::Changes { changes, .. }) = stream.ready() else { panic!("no changes") };
        assert_eq!(changes.iter().map(|change| change.key.to_string()).collect::<Vec<_>>(), ["app/a"]);
        assert!(caller.filtered().get() && !stream.is_over());

        server.apply(set("app/b")).await;
        server.change(AclChange::DropToken(ACCESSOR)).await;
        assert_eq!((stream.ready(), stream.is_over()), (None, true));
        assert_eq!(stream.ready(), None, "no bookmark passes the change that was not shown");
    });
}

#[test]
fn only_an_agent_of_this_datacenter_is_exempt_and_only_for_its_own_node() {
    run(async |server| {
        let store = &server.store;
        let agent = |datacenter: &str| Caller::syncing_agent(Secret::default(), "c1".into(), datacenter.into());
        let enforce = |on| {
            Command::Cluster(ClusterChange::Configure { enforce_agent_tokens: Some(on), lock_delay: None, quota: None })
        };
        server.apply(enforce(true)).await;
        assert!(is_denied(store.writer(&agent("dc1")).sync(register("c1")).await));

        server.apply(enforce(false)).await;
        assert!(is_denied(store.writer(&client("")).sync(register("c1")).await));
        assert!(is_denied(store.writer(&agent("dc2")).sync(register("c1")).await));
        assert!(is_denied(store.writer(&agent("dc1")).sync(register("c2")).await));
        assert!(matches!(
            store.writer(&agent("dc1")).sync(set("app/a")).await,
            Err(WriteError::Failed(AccessError::Failed(Error::Request(_))))
        ));
        assert_eq!(store.writer(&agent("dc1")).sync(register("c1")).await, Ok(CommandReply::Done(true)));
    });
}

#[test]
fn a_replaced_recovery_token_counts_no_more_for_a_running_request() {
    run(async |server| {
        let caller = client(RECOVERY);
        assert!(server.store.local_authorizer(&caller).unwrap().node("any"));
        server.recovers.store(false, Ordering::Relaxed);
        assert_eq!(server.store.local_authorizer(&caller).err(), Some(UnknownToken.into()));
    });
}

#[test]
fn every_way_to_write_returns_the_refusal() {
    run(async |server| {
        let caller = client(TOKEN);
        let writer = || server.store.writer(&caller);
        server.apply(Command::Cluster(ClusterChange::Upgrade { version: STATE_FORMAT, new: true })).await;
        let txn = Command::Txn(
            [KvVerb::Get, KvVerb::Delete].map(|verb| TxnOperation::Kv { key: "app/a".into(), verb }).into(),
        );
        assert!(matches!(writer().write(txn).await, Err(WriteError::Refused(Refusal::RolledBack(_)))));
        let no_session = WriteError::Refused(Refusal::SessionNotFound { session: ACCESSOR });
        assert_eq!(writer().lock("app/l".into(), ACCESSOR, None, None).await, Err(no_session));

        let quota = ClusterChange::Configure { enforce_agent_tokens: None, lock_delay: None, quota: Some(1) };
        server.apply(Command::Cluster(quota)).await;
        let full = writer().write(set("app/b")).await;
        assert!(matches!(full, Err(WriteError::Refused(Refusal::QuotaExceeded { quota: 1, .. }))), "{full:?}");
    });
}
