//! Fills every table, goes through each procedure, and compares every table with its declaration.
//!
//! Each row has the mark of the cluster that wrote it, so a table shows whose rows it has.

use std::collections::BTreeSet;
use std::time::Duration;

use super::*;
use crate::coordinate::Coordinate;
use crate::secret::Secret;
use crate::state::acl::{
    AclChange, AclExtension, AclPolicy, AclRole, AclToken, AuthMethod, BindingRule, IdentityChange, TokenPrincipal,
};
use crate::state::campaign::{Campaign, CampaignInstance, CampaignTerms};
use crate::state::catalog::{Check, Node, Service};
use crate::state::config::{ConfigChange, StoredConfigEntry};
use crate::state::declared::{DeclaredTable, LifecycleDecisions, RestoreKind};
use crate::state::folder::{
    AuthorStamp, FlaggedValue, FolderChange, FolderCommit, FolderRule, KeyEdit, NewDraft, RolloutReport,
};
use crate::state::fork::ForkChange;
use crate::state::lifecycle::{AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication};
use crate::state::replica::{
    DatasetAncestor, DatasetLineage, ReplicaChange, ReplicaPosition, ReplicaSource, ReplicaUpdate, ReplicatedDataset,
    StagedReplicaBatch,
};
use crate::state::restore::{BackupParts, RestorePlan, RestoreStage};
use crate::state::rivalry::RivalCluster;
use crate::state::table::id;
use crate::state::tables::TABLES;
use crate::state::timeline::TimelineCause;
use crate::state::users;

/// Eight bytes, so that they also fit into a number.
const OWN: &str = "mark-own";
const SAVED: &str = "mark-bak";

fn uuid(mark: &str, number: u8) -> Uuid {
    Uuid::from_slice(&[mark.as_bytes(), &[number; 8]].concat()).unwrap()
}

pub(super) fn run(state: &mut State, command: Command) -> Result<CommandReply, Refusal> {
    let command = with_current_fence(state, command);
    state.apply(1, &entry(command), &mut Vec::new()).reply
}

/// Gives the record of a run the fence of its lock, which [`commands`] cannot know.
pub(super) fn with_current_fence(state: &State, mut command: Command) -> Command {
    if let Command::RecordRun { lock, run } = &mut command {
        run.fence = state.kv.holder(lock).map_or(0, |holder| holder.fence);
    }
    command
}

pub(super) fn must(state: &mut State, command: Command) {
    let reply = run(state, command.clone());
    assert!(!matches!(reply, Err(_) | Ok(CommandReply::Done(false))), "{command:?}: {reply:?}");
}

pub(super) fn empty() -> State {
    let mut state = State::default();
    state.upgrade(STATE_FORMAT, true);
    state
}

fn replica(dataset: &ReplicatedDataset, change: ReplicaChange) -> Command {
    Command::Replica { dataset: dataset.clone(), change: change.into() }
}

/// Gives a state a complete copy with a lineage, and a part of the next batch.
fn copy(state: &mut State, dataset: &ReplicatedDataset, mark: &str, updates: Vec<ReplicaUpdate>) {
    let (source, cluster) = (ReplicaSource { datacenter: mark.into(), hashed: false }, uuid(mark, 0));
    must(state, replica(dataset, ReplicaChange::Start { source, overwrite: false }));
    let (after, position) = (state.replicas().get(dataset).unwrap().cursor, ReplicaPosition { cluster, index: 1 });
    must(state, replica(dataset, ReplicaChange::Apply { after, position, staged: None, updates }));
    let lineage = DatasetLineage(vec![DatasetAncestor { datacenter: mark.into(), id: cluster }]);
    must(state, replica(dataset, ReplicaChange::SetLineage { cluster, lineage }));
    let staged = StagedReplicaBatch { batch: cluster, parts: 0 };
    must(state, replica(dataset, ReplicaChange::Stage { staged, updates: Vec::new() }));
}

/// Commands, each with the table that it adds to.
pub(super) fn commands(mark: &str) -> Vec<(u8, Command)> {
    let (name, bytes) = (mark.to_owned(), <[u8; 8]>::try_from(mark.as_bytes()).unwrap());
    let node = Node { name: name.clone(), address: "10.0.0.1".into(), ..Node::default() };
    let on_node = |service, checks| {
        Command::Register(CatalogRegistration { node: node.clone(), skip_node: false, service, checks }.into())
    };
    let departing = CatalogRegistration {
        node: Node { name: format!("{mark}-left"), id: Some(uuid(mark, 9)), ..node.clone() },
        skip_node: false,
        service: Some(Service { id: name.clone(), name: name.clone(), ..Service::default() }),
        checks: Vec::new(),
    };
    let session = Session { node: name.clone(), lock_delay: Duration::from_secs(9), ..Session::default() };
    let create = |number| Command::SessionCreate { id: uuid(mark, number), session: session.clone() };
    let lock = |key: &str, number, wait| Command::LockQueue {
        lock: format!("{mark}/{key}").as_str().into(),
        session: uuid(mark, number),
        wait,
    };
    let exact = Session { exact: true, ttl: Duration::from_secs(9), lock_delay: Duration::ZERO, ..session.clone() };
    let elected = Key::from(format!("{mark}/elected").as_str());
    let terms = CampaignTerms { lock: elected.clone(), value: Some("v".into()), instance: None };
    let led = format!("{mark}-led");
    let instance = Some(CampaignInstance { node: led.clone(), id: "led".into(), service: led.clone() });
    let healthy = CatalogRegistration {
        node: Node { name: led.clone(), address: "10.0.0.1".into(), ..Node::default() },
        service: Some(Service { id: "led".into(), name: led.clone(), ..Service::default() }),
        ..CatalogRegistration::default()
    };
    let named = CampaignTerms { lock: led.as_str().into(), value: None, instance };
    let job_run = JobRun { began: 1, ended: 2, period: Duration::from_secs(9), node: name.clone(), fence: 0 };
    let root = CaRoot {
        id: name.clone(),
        name: name.clone(),
        serial: 1,
        signing_key_id: name.clone(),
        trust_domain: uuid(mark, 0),
        not_before: 0,
        not_after: 1,
        certificate: name.clone(),
    };
    let authority = AuthorityChange::Set {
        seen: (name.clone(), 0),
        configuration: Some((Secret(name.clone()), 1)),
        rotation: None,
    };
    let autopilot = AutopilotConfig {
        cleanup_dead_servers: true,
        last_contact_threshold: Duration::ZERO,
        max_trailing_logs: u64::from_le_bytes(bytes),
        min_quorum: 0,
        server_stabilization_time: Duration::ZERO,
    };
    let (acl, etcd) =
        (|change: AclChange| Command::Acl(change.into()), |change: etcd::EtcdChange| Command::Etcd(change.into()));
    let token = |number| AclChange::SetToken {
        accessor: uuid(mark, number),
        new: true,
        token: AclToken { secret: Secret(format!("{mark}{number}")), ..AclToken::default() },
        life: None,
    };
    let (id, new) = (uuid(mark, 0), true);
    let query = PreparedQuery { name: name.clone(), template: false, session: None, definition: "{}".into() };
    let defaults = StoredConfigEntry { kind: "service-defaults".into(), name: name.clone(), fields: "{}".into() };
    let put = etcd::EtcdOp::Put(etcd::PutOp {
        key: mark.into(),
        value: Some("v".into()),
        lease: Some(0),
        returns_old: false,
    });
    let (prefix, ruled) = (Key::from(format!("{mark}/ruled/").as_str()), format!("{mark}/ruled/key"));
    let stamped = |command: Command, expire| {
        command.annotated(AuthorStamp { author: mark.into(), ..AuthorStamp::default() }, expire).unwrap()
    };
    let edits = vec![KeyEdit { key: ruled.as_str().into(), value: Some(FlaggedValue { bytes: "v".into(), flags: 0 }) }];
    let draft = |name: &str| {
        let draft = Some(NewDraft { name: name.into(), canary: String::new(), cas: None });
        FolderChange::Commit(FolderCommit {
            prefix: prefix.clone(),
            base: None,
            upload: None,
            edits: edits.clone(),
            draft,
        })
        .into()
    };
    let rule = Some(FolderRule { versions: 9, ..FolderRule::default() });
    let handshake =
        zookeeper::SessionHandshake { session: 1, password: [0; 32], timeout: Duration::from_secs(9), zxid: 0 };
    let open = zookeeper::ZooKeeperChange::Open(handshake, SessionQuota { client: name.clone(), sessions: 1 });
    let znodes = zookeeper::ZnodeImport { zxid: 1, nodes: vec![(format!("/{mark}"), Default::default())] };
    let users = |change: users::EtcdAuthChange| Command::Users(change.into());
    let add_user = |user: &str, number| {
        users(users::EtcdAuthChange::AddUser { user: user.into(), id: uuid(mark, number), password: None })
    };
    let mut backup = empty();
    must(&mut backup, set(mark, "staged"));
    let [rebuild, dialed, followed, label] = enrollment::datacenters::tests::fork_commands(mark);
    let [cluster_ca, join_token, host] = enrollment::tests::commands(mark);
    let [host_key, roll] = enrollment::tests::roll_commands(mark);
    vec![
        (id::ZOOKEEPER_SESSIONS, Command::ZooKeeper(open.into())),
        (id::ZNODES, Command::ZooKeeper(zookeeper::ZooKeeperChange::Import(znodes).into())),
        (id::RULE_CHANGES, FolderChange::SetRule { prefix: prefix.clone(), rule: Some(FolderRule::default()) }.into()),
        (id::MIGRATIONS, migration::tests::begin(migration::MigrationProtocol::Etcd, &format!("imported/{mark}"))),
        (id::ORIGINALS, migration::tests::begin(migration::MigrationProtocol::ZooKeeper, &format!("/{mark}"))),
        (id::RULES, FolderChange::SetRule { prefix: prefix.clone(), rule }.into()),
        (id::VERSIONS, set(&ruled, "1")),
        (id::STAMPS, stamped(set(&ruled, "2"), None)),
        (id::EXPIRIES, stamped(set(&ruled, "2"), Some(Duration::from_secs(9)))),
        (id::DRAFTS, draft("a")),
        (id::DRAFT_KEYS, draft("b")),
        (id::DRAFT_BASES, draft("c")),
        (id::PROTECTIONS, FolderChange::EraseCopies { keys: vec![mark.into()], bases: Vec::new() }.into()),
        (id::UPLOADS, FolderChange::Stage { upload: id, part: 0, edits }.into()),
        (
            id::INCIDENTS,
            FolderChange::Report {
                prefix: prefix.clone(),
                host: "failed".into(),
                report: Some(RolloutReport { error: name.clone(), ..RolloutReport::default() }),
            }
            .into(),
        ),
        (
            id::REPORTS,
            FolderChange::Report { prefix, host: name.clone(), report: Some(RolloutReport::default()) }.into(),
        ),
        (id::CLUSTER_METADATA, Command::Cluster(ClusterChange::RaiseAcl(AclMode::Allow))),
        (id::KV, set(mark, "v")),
        (id::KV, set(&format!("{mark}/deleted"), "v")),
        (id::TOMBSTONES, Command::KvDelete { key: format!("{mark}/deleted").as_str().into(), cas: None }),
        (id::SERVICES, Command::Register(departing.into())),
        (id::DEPARTED_SERVICES, Command::Deregister { node: format!("{mark}-left"), service: None, check: None }),
        (id::NODES, on_node(None, Vec::new())),
        (
            id::SERVICES,
            on_node(Some(Service { id: name.clone(), name: name.clone(), ..Service::default() }), Vec::new()),
        ),
        (id::CHECKS, on_node(None, vec![Check { id: name.clone(), ..Check::default() }])),
        (id::COORDINATES, Command::Coordinates(vec![(name.clone(), Coordinate::default())])),
        (id::SESSIONS, create(1)),
        (id::SESSIONS, create(2)),
        (
            id::OWNERS,
            Command::SessionCreateWithin {
                id: uuid(mark, 3),
                session: session.clone().into(),
                quota: SessionQuota { client: name.clone(), sessions: 1 },
            },
        ),
        (id::WAITERS, lock("held", 1, Duration::ZERO)),
        (id::WAITERS, lock("held", 3, Duration::from_secs(9))),
        (id::DELAYS, lock("delayed", 2, Duration::ZERO)),
        (id::DELAYS, Command::SessionDestroy { id: uuid(mark, 2) }),
        (id::SESSIONS, Command::SessionCreate { id: uuid(mark, 5), session: exact.clone() }),
        (id::CANDIDACIES, Command::Campaign(Campaign { session: uuid(mark, 5), terms, wait: None }.into())),
        (id::JOB_RUNS, Command::RecordRun { lock: elected, run: job_run.into() }),
        (id::SERVICES, Command::Register(healthy.into())),
        (id::SESSIONS, Command::SessionCreate { id: uuid(mark, 6), session: exact.clone() }),
        (id::ELECTED_SERVICES, Command::Campaign(Campaign { session: uuid(mark, 6), terms: named, wait: None }.into())),
        (id::SESSIONS, Command::SessionCreate { id: uuid(mark, 4), session: exact }),
        (id::KV, lock("revoked", 4, Duration::ZERO)),
        (id::REVOKED_HOLDS, Command::SessionDestroy { id: uuid(mark, 4) }),
        (id::ROOTS, Command::InstallRoot { root: root.into(), key: Secret(name.clone()) }),
        (id::AUTHORITY, Command::Authority(authority.into())),
        (id::AUTOPILOT, Command::AutopilotSet { config: autopilot, cas: None }),
        (
            id::PREFIX_QUOTAS,
            Command::SetPrefixQuota { space: Default::default(), prefix: mark.into(), bytes: Some(1 << 30) },
        ),
        (id::QUERIES, Command::QuerySet { id, new, query: query.into() }),
        (id::TOKENS, acl(token(1))),
        cluster_ca,
        join_token,
        host,
        host_key,
        roll,
        enrollment::rotation::tests::command(mark),
        enrollment::datacenters::tests::command(mark),
        rebuild,
        dialed,
        followed,
        label,
        (
            id::POLICIES,
            acl(AclChange::SetPolicy { id, new, policy: AclPolicy { name: name.clone(), ..AclPolicy::default() } }),
        ),
        (id::ROLES, acl(AclChange::SetRole { id, new, role: AclRole { name: name.clone(), ..AclRole::default() } })),
        (id::AUTH_METHODS, acl(AclChange::SetAuthMethod(AuthMethod { name: name.clone(), ..AuthMethod::default() }))),
        (
            id::BINDING_RULES,
            acl(AclChange::SetBindingRule {
                id,
                new,
                rule: BindingRule { auth_method: name.clone(), ..BindingRule::default() },
            }),
        ),
        (
            id::ACL_EXTENSIONS,
            acl(token(2).extended(AclExtension { auth_method: Some(name.clone()), templates: Vec::new() })),
        ),
        (
            id::IDENTITIES,
            acl(AclChange::Identity(IdentityChange::CreateToken {
                accessor: uuid(mark, 74),
                token: AclToken { secret: Secret(uuid(mark, 75).to_string()), ..AclToken::default() },
                life: None,
                extension: AclExtension::default(),
                identity: TokenPrincipal::new(uuid(mark, 0), name.clone()),
            })),
        ),
        (id::CONFIG_ENTRIES, Command::Config(ConfigChange::Set { entry: defaults, cas: None }.into())),
        (id::USERS, add_user(mark, 4)),
        (id::USERS, add_user(users::ROOT, 5)),
        (id::USERS, users(users::EtcdAuthChange::GrantRole { user: users::ROOT.into(), role: users::ROOT.into() })),
        (id::USER_ROLES, users(users::EtcdAuthChange::AddRole { role: name.clone() })),
        (id::AUTHENTICATION, users(users::EtcdAuthChange::Enable)),
        (id::ETCD_KEYS, etcd(etcd::EtcdChange::Txn(etcd::EtcdTxn::of(put)))),
        (id::ETCD_LEASES, etcd(etcd::EtcdChange::Grant { lease: i64::from_be_bytes(bytes), ttl: 9 })),
        (id::ETCD_ENDPOINTS, etcd(etcd::EtcdChange::Advertise { server: id, url: Some(name) })),
        (id::PARTS, Command::Restore { id, stage: RestoreStage::Begin { foreign: false } }),
        (id::RESTORE_PLAN, Command::Cluster(ClusterChange::PlanRestore(RestorePlan::new(id, &backup, 0)))),
        (
            id::STAGED,
            Command::Restore {
                id,
                stage: RestoreStage::Part { number: 0, rows: BackupParts::new(backup).next().unwrap() },
            },
        ),
        (
            id::TIMELINES,
            Command::Cluster(ClusterChange::BeginTimeline {
                id: u64::from_le_bytes(bytes),
                time: 1,
                cause: TimelineCause::Election,
            }),
        ),
        (
            id::RIVALRY,
            ForkChange::Yield(RivalCluster { cluster: id, taken_hosts: Vec::new(), epoch: 0, accepted: 0 }).into(),
        ),
        (id::SIZING, Command::Cluster(ClusterChange::ServerMemory(u64::from_le_bytes(bytes)))),
    ]
}

pub(super) fn filled(mark: &str) -> State {
    let mut state = empty();
    commands(mark).into_iter().for_each(|(_, command)| must(&mut state, command));
    let lease = i64::from_le_bytes(mark.as_bytes().try_into().unwrap());
    super::prefix_quota::token_share::run_as(
        &mut state,
        Some(uuid(mark, 1)),
        super::prefix_quota::token_share::grant(lease),
    )
    .unwrap();
    state.begin_trim(&mark.into());
    state.requests.evicted.rows.insert(mark.into(), std::sync::Arc::default());
    copy(&mut state, &ReplicatedDataset::Prefix(format!("{mark}/copy/").as_str().into()), mark, Vec::new());
    let request = Some(RequestId { incarnation: uuid(mark, 0), born: 0, sequence: 1, acknowledged_below: 0 });
    state.apply(1, &CommandEntry { request, ..entry(set(mark, "again")) }, &mut Vec::new());
    for (table, LifecycleDecisions { name, .. }) in tables() {
        assert!(!rows_of(&state, table).is_empty(), "this test leaves the table of {name} empty");
    }
    state
}

fn tables() -> impl Iterator<Item = (&'static dyn DeclaredTable, LifecycleDecisions)> {
    TABLES.iter().map(|table| (*table, table.decisions()))
}

fn rows_of(state: &State, table: &dyn DeclaredTable) -> Vec<StoredRow> {
    table.rows_after(state, None).collect()
}

/// Whose rows a table has.
fn marks(state: &State, table: &dyn DeclaredTable) -> Vec<&'static str> {
    let bytes = Vec::from_iter(rows_of(state, table).into_iter().flat_map(|row| [row.key, row.row.unwrap()].concat()));
    [OWN, SAVED].into_iter().filter(|mark| bytes.windows(8).any(|window| window == mark.as_bytes())).collect()
}

pub(super) fn restored(mut state: State, backup: &State) -> State {
    let (id, mut parts) = (Uuid::max(), Vec::new());
    backup.backup().pack(&mut |part| parts.push(part));
    let seal = RestoreStage::Seal { parts: parts.len() as u32 };
    let parts = (0..).zip(parts).map(|(number, rows)| RestoreStage::Part { number, rows });
    for stage in [RestoreStage::Begin { foreign: true }].into_iter().chain(parts).chain([seal, RestoreStage::Switch]) {
        must(&mut state, Command::Restore { id, stage });
    }
    load(rows(&state)).unwrap()
}

#[test]
fn a_backup_has_the_tables_that_are_saved() {
    let state = filled(OWN);
    let backup = load(rows(&state.backup())).unwrap();
    for (table, LifecycleDecisions { name, backup: declared, import, .. }) in tables() {
        let is_saved = matches!(declared, OnBackup::Saved);
        assert_eq!(rows_of(&backup, table).len(), if is_saved { rows_of(&state, table).len() } else { 0 }, "{name}");
        assert!(is_saved || import == OnConsulImport::Skipped, "an import of {name} is a backup");
    }
}

#[test]
fn restores_rebuilds_and_recoveries_do_what_each_table_declares() {
    let (current, backup) = (filled(OWN), filled(SAVED));
    let mut recovered = current.clone();
    recovered.recover().unwrap();
    let results =
        [restored(current.clone(), &backup), restored(current, &empty()), restored(empty(), &backup), recovered];
    for (table, LifecycleDecisions { name, restore, .. }) in tables() {
        // After a restore, that of an empty backup, a rebuild, and a recovery.
        let expected: [&[&str]; 4] = match restore {
            RestoreKind::Replace => [&[SAVED], &[], &[SAVED], &[OWN]],
            // Only a backup of an older format keeps them.
            RestoreKind::ReplaceUnless if table.id() == id::PREFIX_QUOTAS => [&[SAVED], &[], &[SAVED], &[OWN]],
            RestoreKind::ReplaceUnless => [&[SAVED], &[OWN], &[SAVED], &[OWN]],
            RestoreKind::Keep => [&[OWN], &[OWN], &[], &[OWN]],
            RestoreKind::Clear => {
                assert!(results.iter().all(|state| rows_of(state, table).is_empty()), "{name}");
                continue;
            }
            // Only a cluster of `-init-from` takes anything from the backup.
            RestoreKind::Merge if table.id() == id::RIVALRY => [&[SAVED], &[OWN], &[], &[OWN]],
            RestoreKind::Merge => {
                assert!(results.iter().all(|state| !rows_of(state, table).is_empty()), "{name}");
                continue;
            }
        };
        assert_eq!(results.each_ref().map(|state| marks(state, table)), expected, "{name}");
    }
    assert!(results.iter().all(|state| state.acl_mode() == AclMode::Allow));
}

#[test]
fn replication_and_promotion_do_what_each_table_declares() {
    let (source, mut copied) = (filled(SAVED), empty());
    let datasets = [ReplicatedDataset::Acl, ReplicatedDataset::Config, ReplicatedDataset::Prefix("mark".into())];
    for dataset in &datasets {
        copy(&mut copied, dataset, "a source", source.records(dataset).map(ReplicaUpdate::Put).collect());
    }
    let mut promoted = copied.clone();
    for dataset in &datasets {
        must(
            &mut promoted,
            replica(dataset, ReplicaChange::Promote(DatasetAncestor { datacenter: OWN.into(), id: Uuid::max() })),
        );
    }
    for (table, LifecycleDecisions { name, replication, promotion, .. }) in tables() {
        let is_copied = matches!(replication, OnReplication::Copied(_));
        assert_eq!(marks(&copied.backup(), table) == [SAVED], is_copied, "{name}");

        let (before, after) = (rows_of(&copied, table), rows_of(&promoted, table));
        let is_writable = |state: &State| {
            let mut state = state.clone();
            let replies = Vec::from_iter(commands(OWN).into_iter().map(|(id, command)| (id, run(&mut state, command))));
            !replies.iter().any(|(id, reply)| *id == table.id() && reply.is_err())
        };
        let found = match () {
            () if before != after && after.is_empty() => OnPromotion::Removed,
            () if before != after && marks(&promoted, table) == [OWN] => OnPromotion::Extended,
            () if before == after && is_copied && !is_writable(&copied) && is_writable(&promoted) => {
                OnPromotion::Writable
            }
            () if before == after => OnPromotion::Unchanged,
            () => panic!("{name}"),
        };
        assert!(found == promotion, "{name}");
    }
}

#[test]
fn the_quota_refuses_what_each_table_declares() {
    let mut state = empty();
    must(&mut state, set("filler", &"x".repeat(10_000)));
    let with_quota = |state: &State, quota| {
        let mut state = state.clone();
        must(
            &mut state,
            Command::Cluster(ClusterChange::Configure {
                enforce_agent_tokens: None,
                lock_delay: None,
                quota: Some(quota),
            }),
        );
        state
    };
    // So that the catalog alone fills the smallest quota.
    must(&mut state, register("first"));
    let mut refused = [BTreeSet::new(), BTreeSet::new()];
    for (table, command) in commands(OWN) {
        for (quota, refused) in [10_000, 1].into_iter().zip(&mut refused) {
            if matches!(run(&mut with_quota(&state, quota), command.clone()), Err(Refusal::QuotaExceeded { .. })) {
                refused.insert(table);
            }
        }
        must(&mut state, command);
    }
    for (table, LifecycleDecisions { name, quota, .. }) in tables() {
        let expected = match quota {
            AtQuota::Refused => [true, true],
            // A node alone is always accepted, so that it can have sessions.
            AtQuota::Reserved => [false, table.id() != id::NODES],
            AtQuota::Accepted => [false, false],
        };
        assert_eq!(refused.each_ref().map(|refused| refused.contains(&table.id())), expected, "{name}");
    }
}

/// The tables that have another bound in bytes than a ceiling. Each of their rows has a largest size.
const OTHER_BOUNDS: &[(u8, &str)] = &[
    (id::TOMBSTONES, "TRANSIENT_TABLE_BYTES"),
    (id::WAITERS, "TRANSIENT_TABLE_BYTES, and MAX_WAITERS short rows"),
    (id::REPORTS, "TRANSIENT_TABLE_BYTES, and MAX_REPORTS short rows"),
    (id::INCIDENTS, "TRANSIENT_TABLE_BYTES, and MAX_INCIDENTS short rows"),
    (id::INCARNATIONS, "MAX_INCARNATIONS rows"),
    (id::RESPONSES, "MAX_RESPONSE_BYTES"),
    (id::EVICTED_IDS, "EVICTED_ID_BYTES"),
    (id::REVOCATIONS, "MAX_REVOCATIONS short rows"),
    (id::HISTORY, "history.bytes"),
    (id::ETCD_HISTORY, "the free quota, or etcd.history_bytes"),
    (id::PARTS, "MAX_RESTORE"),
    (id::STAGED, "the memory of the smallest server, or MAX_ARCHIVE_DATA"),
    (id::RESTORE_PLAN, "one row"),
    (id::SIZING, "one row"),
    (id::FORK, "one row"),
    (id::TIMELINES, "MAX_TIMELINES rows"),
    (id::DEPARTED_SERVICES, "MAX_DEPARTED_SERVICES rows"),
    (id::FOLLOWED, "a row for each other datacenter"),
    (id::JOIN_TOKENS, "MAX_JOIN_TOKENS rows"),
    (id::JOIN_TOKEN_LABELS, "MAX_JOIN_TOKENS rows"),
    (id::PROTECTIONS, "MAX_ERASURES rows, and what the source of each replica has"),
    (id::UPLOADS, "MAX_UPLOADS"),
    (id::REPLICAS, "MAX_REPLICAS rows"),
    (id::LINEAGES, "MAX_LINEAGES rows"),
    (id::REPLICA_PARTS, "one batch for each replica, which the bounds of its source limit"),
    (id::ETCD_ENDPOINTS, "a row for each server"),
    (id::OWNERS, "a row for each session"),
    (id::CHARGES, "a row for each session, revoked hold or lease"),
    (id::EXPIRIES, "a row for each key"),
    (id::STAMPS, "a row for each version"),
    (id::TRIMS, "a row for each prefix with more than VERSIONS_AT_ONCE versions"),
];

#[test]
fn every_table_has_a_bound_in_bytes() {
    let mut state = empty();
    let mut stopped = BTreeSet::new();
    for (_, command) in commands(OWN) {
        let command = with_current_fence(&state, command);
        for (table, _) in tables().filter(|(table, _)| crate::state::bounds::ceiling(*table, 1).is_some()) {
            let mut full = state.clone();
            let mut touched = Vec::new();
            let mut step = CommandExecution::new(state.revision + 2, 1, LogTime(0), &mut touched);
            if let Err(refusal) = full.dispatch_without_growth(&[table], &command, &mut step) {
                assert!(matches!(refusal, Refusal::QuotaExceeded { .. }) && full == state, "{command:?}");
                stopped.insert(table.id());
            }
        }
        must(&mut state, command);
    }
    for (table, LifecycleDecisions { name, .. }) in tables() {
        let is_listed = OTHER_BOUNDS.iter().any(|(id, _)| *id == table.id());
        assert!(
            is_listed != stopped.contains(&table.id()),
            "the {name} need either a ceiling or a line in OTHER_BOUNDS"
        );
    }
}
