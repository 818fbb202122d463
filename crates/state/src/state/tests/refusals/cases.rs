//! An entry for each refusal of format 9 and for some later ones, with a state that refuses it.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;

use crate::codec::{self, Stored};
use crate::limits::*;
use crate::secret::Secret;
use crate::state::acl::{self, AclGrants, AclPolicy, AclRole, AclToken, AuthMethod, BindingRule, TemplatedPolicy};
use crate::state::campaign::{Campaign, CampaignInstance, CampaignTerms};
use crate::state::catalog::{Check, CheckStatus, Node, Service};
use crate::state::config::{ConfigChange, StoredConfigEntry};
use crate::state::folder::{
    AuthorStamp, FlaggedValue, FolderChange, FolderCommit, FolderRule, KeyEdit, NewDraft, RolloutReport, ValueFormat,
};
use crate::state::replica::{
    DatasetAncestor, DatasetLineage, ReplicaChange, ReplicaPosition, ReplicaRecordId, ReplicaSource, ReplicaUpdate,
    ReplicatedDataset,
};
use crate::state::restore::{BackupParts, RestoreStage};
use crate::state::tests::{entry, register, set};
use crate::state::txn::{CatalogVerb, KvVerb, TxnOperation};
use crate::state::{
    AclMode, AuthorityChange, CaRoot, CaRootRotation, CatalogRegistration, ClusterChange, Command, CommandEntry,
    CommandReply, Key, KvRow, LockWaiter, LogTime, PreparedQuery, RequestId, Session, SessionQuota, State, etcd,
    zookeeper,
};

pub struct Case {
    pub state: State,
    /// Has a request id.
    pub entry: CommandEntry,
}

pub static CASES: LazyLock<Vec<Case>> = LazyLock::new(|| {
    let areas = [
        cluster,
        before_format_8,
        keys_and_locks,
        sessions,
        transactions,
        catalog,
        tokens,
        policies_and_roles,
        login,
        authority,
        queries,
        config_entries,
        restores,
        replicas,
        rules,
        versions,
        pushes,
        reports,
        annotations,
        etcd_keys,
        znodes,
        bounds,
        merges,
        campaigns,
        prefix_quotas,
    ];
    let mut script = Script::default();
    for area in areas {
        script.state = State::default();
        script.state.upgrade(9, false);
        script.given(register("n"));
        script.given(session(A, |_| {}));
        area(&mut script);
    }
    script.cases
});

const A: Uuid = Uuid::from_u128(0xa);
const B: Uuid = Uuid::from_u128(0xb);
const REQUEST: RequestId = RequestId { incarnation: A, born: 0, sequence: 1, acknowledged_below: 1 };
const DAYS: Duration = Duration::from_secs(3 * 86_400);

#[derive(Default)]
struct Script {
    state: State,
    cases: Vec<Case>,
}

impl Script {
    #[track_caller]
    fn given(&mut self, command: impl Into<Command>) {
        let reply = self.state.apply(1, &entry(command.into()), &mut Vec::new()).reply;
        assert!(!matches!(reply, Err(_) | Ok(CommandReply::Done(false))), "{reply:?}");
    }

    fn refuses(&mut self, command: impl Into<Command>) {
        self.refuses_request(REQUEST, command.into());
    }

    fn refuses_request(&mut self, id: RequestId, command: Command) {
        self.cases
            .push(Case { state: self.state.clone(), entry: CommandEntry { request: Some(id), ..entry(command) } });
    }
}

/// A string that is one byte longer than a limit.
fn above(limit: usize) -> String {
    "x".repeat(limit + 1)
}

fn changed<T>(mut value: T, change: fn(&mut T)) -> T {
    change(&mut value);
    value
}

fn session(id: Uuid, change: fn(&mut Session)) -> Command {
    Command::SessionCreate { id, session: changed(Session { node: "n".into(), ..Session::default() }, change) }
}

fn queue(lock: &str, session: Uuid, wait: Duration) -> Command {
    Command::LockQueue { lock: lock.into(), session, wait }
}

fn configure(lock_delay: Option<Duration>, quota: Option<u64>) -> Command {
    Command::Cluster(ClusterChange::Configure { enforce_agent_tokens: None, lock_delay, quota })
}

fn node(change: fn(&mut CatalogRegistration)) -> CatalogRegistration {
    let node = Node { name: "n".into(), address: "10.0.0.1".into(), ..Node::default() };
    changed(CatalogRegistration { node, ..CatalogRegistration::default() }, change)
}

fn service(change: fn(&mut Service)) -> Command {
    let service = Some(changed(Service { id: "s".into(), name: "web".into(), ..Service::default() }, change));
    Command::Register(CatalogRegistration { service, ..node(|_| {}) }.into())
}

fn check(change: fn(&mut Check)) -> Command {
    let checks = vec![changed(Check { id: "c".into(), ..Check::default() }, change)];
    Command::Register(CatalogRegistration { checks, ..node(|_| {}) }.into())
}

fn rule(prefix: &str, change: fn(&mut FolderRule)) -> FolderChange {
    FolderChange::SetRule { prefix: prefix.into(), rule: Some(changed(FolderRule::default(), change)) }
}

fn cluster(script: &mut Script) {
    script.refuses_request(RequestId { sequence: 0, ..REQUEST }, set("k", ""));
    script.refuses_request(RequestId { born: 99, ..REQUEST }, set("k", ""));
    script.refuses_request(RequestId { sequence: u64::MAX, ..REQUEST }, set("k", ""));
    script.refuses(configure(Some(DAYS), None));
    script.given(configure(None, Some(1)));
    script.refuses(set("k", ""));
    script.state.revision = MAX_REVISION - 1;
    script.refuses(set("k", ""));
}

fn before_format_8(script: &mut Script) {
    script.state.cluster = None;
    script.refuses(configure(None, None));
    script.refuses(Command::Cluster(ClusterChange::RaiseAcl(AclMode::Deny)));
    script.refuses(service(|it| it.tags = vec![above(MAX_NAME)]));
    script.refuses(rule("p/", |_| {}));
}

fn keys_and_locks(script: &mut Script) {
    script.refuses(set("", ""));
    script.refuses(set(&above(MAX_KEY), ""));
    script.refuses(set("k", &above(MAX_VALUE_CEILING)));
    script.refuses(queue("l", A, DAYS));
    script.refuses(queue("l", B, Duration::ZERO));
    script.given(queue("l", A, Duration::ZERO));
    script.refuses(Command::KvFenced {
        lock: "l".into(),
        fence: script.state.revision,
        key: "k".into(),
        verb: KvVerb::Get,
    });
    script.given(session(B, |_| {}));
    let waiter = Arc::new(LockWaiter { session: A, until: LogTime(1), request_revision: 1 });
    for number in 0..MAX_WAITERS as u64 {
        script.state.queues.rows.insert(Key::from(&number.to_be_bytes()[..]), waiter.clone());
    }
    script.refuses(queue("l", B, MAX_LOCK_WAIT));
}

fn sessions(script: &mut Script) {
    script.refuses(session(A, |_| {}));
    script.refuses(session(B, |it| it.ttl = DAYS));
    script.refuses(session(B, |it| it.lock_delay = Duration::from_millis(60_500)));
    script.refuses(session(B, |it| it.node_checks = vec![String::new(); MAX_SESSION_CHECKS + 1]));
    script.refuses(session(B, |it| it.name = above(MAX_NAME)));
    script.refuses(session(B, |it| it.node = "a \"quoted\" name\n".into()));
    script.refuses(session(B, |it| it.node_checks = vec!["c".into()]));
    script.given(check(|_| {}));
    script.refuses(session(B, |it| it.node_checks = vec!["c".into()]));
    let quota = SessionQuota { client: above(MAX_NAME), sessions: 1 };
    script.refuses(Command::SessionCreateWithin { id: B, session: Box::default(), quota });
}

fn transactions(script: &mut Script) {
    let on = |key: &str, verbs: &[KvVerb]| {
        Command::Txn(verbs.iter().map(|verb| TxnOperation::Kv { key: key.into(), verb: verb.clone() }).collect())
    };
    let lock = |session| KvVerb::Lock { value: Bytes::new(), flags: 0, session };
    let unlock = KvVerb::Unlock { value: Bytes::new(), flags: 0, session: A, fence: None };
    script.refuses(on("k", &vec![KvVerb::Get; MAX_TXN_OPERATIONS + 1]));
    script.refuses(on("k", &[lock(A), unlock.clone(), lock(A)]));
    script.refuses(on("k", &[lock(B), unlock]));
    script.refuses(Command::Txn(vec![TxnOperation::Kv { key: Key::from(&b"\"\xff"[..]), verb: KvVerb::Get }]));
    let checks = [KvVerb::CheckFence(77), KvVerb::CheckSession(Some(A)), KvVerb::CheckIndex(77)];
    script.refuses(on("k", &checks));
    script.given(set("k", &above(MAX_TXN_RESULTS / 100)));
    script.refuses(on("k", &checks));
    script.refuses(on("k", &vec![KvVerb::Get; 100]));
    let cas = KvVerb::Cas { value: Bytes::new(), flags: 0, index: 77 };
    script.refuses(on("k", &[cas, KvVerb::DeleteCas(77), KvVerb::CheckNotExists]));
    script.given(session(B, |it| it.lock_delay = MAX_LOCK_DELAY));
    script.given(on("k", &[lock(B)]));
    script.refuses(on("k", &[lock(A), KvVerb::CheckFence(77), KvVerb::CheckSession(None)]));
    script.given(Command::SessionDestroy { id: B });
    script.refuses(on("k", &[lock(A)]));
    for verb in [CatalogVerb::Cas(77), CatalogVerb::DeleteAt(77), CatalogVerb::Get, CatalogVerb::Set] {
        script.refuses(Command::Txn(vec![
            TxnOperation::Node { node: Node { name: "m".into(), ..Node::default() }, verb },
            TxnOperation::Service { node: "m".into(), service: Service { id: "s".into(), ..Service::default() }, verb },
            TxnOperation::Check { node: "m".into(), check: Check { id: "c".into(), ..Check::default() }, verb },
        ]));
    }
}

fn catalog(script: &mut Script) {
    let node = |change| Command::Register(node(change).into());
    script.refuses(node(|it| it.node.name.clear()));
    script.refuses(node(|it| it.node.name = "\0".into()));
    script.refuses(node(|it| it.node.meta = [(above(MAX_META_KEY), String::new())].into()));
    script.refuses(node(|it| it.node.tagged_addresses = [(above(MAX_META_KEY), String::new())].into()));
    script.refuses(service(|it| it.id.clear()));
    script.refuses(service(|it| it.tags = vec![above(MAX_TAG_BYTES)]));
    script.refuses(service(|it| it.tagged_addresses.extend((0..=MAX_PAIRS).map(|n| (above(n), Default::default())))));
    script.refuses(service(|it| it.mesh = above(MAX_MESH)));
    script.refuses(service(|it| it.meta = [(above(MAX_META_KEY), String::new())].into()));
    script.refuses(check(|it| it.id.clear()));
    script.refuses(check(|it| it.name = above(MAX_NAME)));
    script.refuses(check(|it| it.service_id = "s".into()));
    script.given(node(|it| {
        it.node.id = Some(A);
        it.checks.push(Check { id: "serfHealth".into(), status: CheckStatus::Passing, ..Check::default() });
    }));
    script.refuses(node(|it| it.node.id = Some(B)));
}

fn access(change: acl::AclChange) -> Command {
    Command::Acl(change.into())
}

fn tokens(script: &mut Script) {
    let token = |accessor, new, change| {
        let token = changed(AclToken { secret: Secret("s".into()), ..AclToken::default() }, change);
        access(acl::AclChange::SetToken { accessor, new, token, life: None })
    };
    script.given(token(A, true, |_| {}));
    script.refuses(token(A, true, |_| {}));
    script.refuses(token(B, false, |_| {}));
    script.refuses(token(B, true, |_| {}));
    script.refuses(token(B, true, |it| it.secret.0.clear()));
    script.refuses(token(A, false, |it| it.secret.0.push('2')));
    script.refuses(token(A, false, |it| it.local = true));
    script.refuses(token(A, false, |it| it.description = above(MAX_DESCRIPTION)));
    script.refuses(token(A, false, |it| it.grants.policies = vec![B; MAX_ACL_LINKS + 1]));
    script.refuses(token(A, false, |it| it.grants.policies.push(B)));
    script.refuses(token(A, false, |it| it.grants.roles.push(B)));
    script.refuses(token(A, false, |it| it.grants.services.push(Default::default())));
    script.refuses(token(A, false, |it| it.grants.nodes.push(Default::default())));
    script.refuses(access(acl::AclChange::DropToken(acl::ANONYMOUS)));
}

fn policies_and_roles(script: &mut Script) {
    let policy = |id, new, change| {
        access(acl::AclChange::SetPolicy {
            id,
            new,
            policy: changed(AclPolicy { name: "p".into(), ..AclPolicy::default() }, change),
        })
    };
    script.given(policy(acl::MANAGEMENT, true, |_| {}));
    script.refuses(access(acl::AclChange::DropPolicy(acl::MANAGEMENT)));
    script.refuses(policy(acl::MANAGEMENT, false, |it| it.rules.push('x')));
    script.refuses(policy(B, false, |_| {}));
    script.refuses(policy(B, true, |_| {}));
    script.refuses(policy(B, true, |it| it.name.clear()));
    script.refuses(policy(B, true, |it| it.name = above(MAX_NAME)));
    script.refuses(policy(B, true, |it| it.rules = above(MAX_POLICY)));
    script.refuses(policy(B, true, |it| it.datacenters = vec![String::new(); MAX_ACL_LINKS + 1]));
    let role = |id, name: &str, roles: &[Uuid], templates| {
        let role = AclRole {
            name: name.into(),
            grants: AclGrants { roles: roles.into(), ..AclGrants::default() },
            ..AclRole::default()
        };
        access(acl::AclChange::SetExtendedRole {
            id,
            new: true,
            role,
            templates: vec![TemplatedPolicy::default(); templates],
        })
    };
    script.given(role(A, "r", &[], 0));
    script.refuses(role(A, "r", &[], 0));
    script.refuses(role(B, "r", &[], 0));
    script.refuses(role(B, "", &[], 0));
    script.refuses(role(B, "s", &[A], 0));
    script.refuses(role(B, "s", &[], 1));
    script.refuses(role(B, "s", &[], MAX_ACL_LINKS + 1));
}

fn login(script: &mut Script) {
    let method = |change| {
        access(acl::AclChange::SetAuthMethod(changed(AuthMethod { name: "m".into(), ..AuthMethod::default() }, change)))
    };
    let rule = |new, change| {
        let rule = changed(BindingRule { auth_method: "m".into(), ..BindingRule::default() }, change);
        access(acl::AclChange::SetBindingRule { id: A, new, rule })
    };
    script.refuses(rule(true, |_| {}));
    script.given(method(|_| {}));
    script.given(method(|it| it.name.push('2')));
    script.given(rule(true, |_| {}));
    script.refuses(method(|it| it.name.clear()));
    script.refuses(method(|it| it.kind = above(MAX_NAME)));
    script.refuses(method(|it| it.config = above(MAX_POLICY)));
    script.refuses(method(|it| it.kind.push('x')));
    script.refuses(rule(true, |_| {}));
    script.refuses(rule(false, |it| it.auth_method.push('2')));
    script.refuses(rule(false, |it| it.bind_name = above(MAX_NAME)));
    script.refuses(rule(false, |it| it.selector = above(MAX_POLICY)));
}

fn authority(script: &mut Script) {
    let root = |number: usize| CaRoot {
        id: number.to_string(),
        name: String::new(),
        serial: 1,
        signing_key_id: String::new(),
        trust_domain: A,
        not_before: 0,
        not_after: 1,
        certificate: above(number),
    };
    let install = |number| Command::InstallRoot { root: root(number).into(), key: Secret::default() };
    let rotate = |state: &State, from: usize| {
        let rotation = CaRootRotation {
            root: root(from + 1),
            key: Secret::default(),
            cross_signed: String::new(),
            retire_until: Some(1),
        };
        let seen = (from.to_string(), state.authority.rows.get(b"").map_or(0, |row| row.indexes.1));
        Command::Authority(AuthorityChange::Set { seen, configuration: None, rotation: Some(rotation.into()) }.into())
    };
    script.refuses(Command::KeepRoot(root(MAX_ROOT).into()));
    script.refuses(install(MAX_ROOT));
    script.given(install(0));
    (0..MAX_RETIRED_ROOTS).for_each(|from| script.given(rotate(&script.state, from)));
    script.refuses(rotate(&script.state, MAX_RETIRED_ROOTS));
}

fn queries(script: &mut Script) {
    let query = |id, new, change| Command::QuerySet {
        id,
        new,
        query: changed(PreparedQuery { name: "q".into(), ..PreparedQuery::default() }, change).into(),
    };
    script.given(query(A, true, |_| {}));
    script.refuses(query(A, true, |_| {}));
    script.refuses(query(B, false, |_| {}));
    script.refuses(query(B, true, |_| {}));
    script.refuses(query(B, true, |it| it.name = A.to_string()));
    script.refuses(query(B, true, |it| it.name = above(MAX_NAME)));
    script.refuses(query(B, true, |it| it.definition = above(MAX_PREPARED_QUERY)));
}

fn config_entry(kind: &str, fields: &str) -> Command {
    let entry = StoredConfigEntry { kind: kind.into(), name: "web".into(), fields: fields.into() };
    Command::Config(ConfigChange::Set { entry, cas: None }.into())
}

fn config_entries(script: &mut Script) {
    script.refuses(config_entry(&above(MAX_NAME), "{}"));
    script.refuses(config_entry("service-defaults", "[]"));
    script.refuses(config_entry("service-router", "{}"));
    script.refuses(config_entry("service-resolver", r#"{"Redirect": {"Service": "db", "ServiceSubset": "v2"}}"#));
    let intention = |destination: &str, fields: &str| {
        let new = Some(format!("{{{fields}}}"));
        Command::Config(ConfigChange::Intention { destination: destination.into(), old: None, new }.into())
    };
    script.given(intention("web", r#""Name": "a", "Action": "allow", "LegacyID": "1""#));
    script.refuses(intention("", ""));
    script.refuses(intention("*", r#""Name": "b", "Permissions": [{}]"#));
    for fields in [
        "?",
        r#""Name": "b", "Action": "allow", "LegacyID": "1""#,
        r#""Name": "b*""#,
        r#""Name": "b b""#,
        r#""Name": "a""#,
        r#""Name": "b""#,
        r#""Name": "b", "Permissions": [{}]"#,
        r#""Name": "b", "Action": "allow", "Permissions": [{}]"#,
        r#""Name": "b", "Action": "allow", "Type": "x""#,
        &format!(r#""Name": "b", "Action": "allow", "Description": "{}""#, above(64 * KIB)),
    ] {
        script.refuses(intention("web", fields));
    }
}

fn restores(script: &mut Script) {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Rows(Vec<(u8, Vec<u8>, Vec<u8>)>);
    impl Stored for Rows {
        const NAME: &'static str = "rows";
        const VERSION: u8 = 1;
    }
    let restore = |stage| Command::Restore { id: A, stage };
    script.given(restore(RestoreStage::Begin { foreign: false }));
    script.refuses(restore(RestoreStage::Part { number: 3, rows: Bytes::new() }));
    script.refuses(restore(RestoreStage::Seal { parts: 3 }));
    script.refuses(restore(RestoreStage::Switch));
    script.state.staging.bytes = MAX_RESTORE;
    script.refuses(restore(RestoreStage::Part { number: 0, rows: "x".into() }));

    let part = |rows| Bytes::from(codec::encode(&Rows(rows)).unwrap());
    let backup = |change| BackupParts::new(changed(State::default(), change)).next().unwrap();
    let header = script.state.rows_after(None).next().unwrap().row.unwrap();
    for rows in [
        backup(|it| it.revision = MAX_REVISION),
        backup(|it| it.upgrade(200, false)),
        "x".into(),
        "damaged".into(),
        part(vec![]),
        part(vec![(0, vec![], header.clone())]),
        part(vec![(1, vec![], header)]),
        part(vec![(1, vec![], part(vec![]).into())]),
        part(vec![(1, above(MAX_CHECKPOINT_KEY).into(), vec![])]),
        part(vec![(12, vec![], vec![])]),
        part(vec![(200, vec![], vec![])]),
    ] {
        for stage in [
            RestoreStage::Begin { foreign: false },
            RestoreStage::Part { number: 0, rows },
            RestoreStage::Seal { parts: 1 },
        ] {
            script.given(restore(stage));
        }
        script.refuses(restore(RestoreStage::Switch));
    }
}

fn replicas(script: &mut Script) {
    let change = |dataset, change: ReplicaChange| Command::Replica { dataset, change: change.into() };
    let source = ReplicaSource { datacenter: "dc2".into(), hashed: false };
    let start = |dataset| change(dataset, ReplicaChange::Start { source: source.clone(), overwrite: false });
    let keys = |prefix: &str| ReplicatedDataset::Prefix(prefix.into());
    [keys("p/"), ReplicatedDataset::Acl, ReplicatedDataset::Config]
        .into_iter()
        .for_each(|dataset| script.given(start(dataset)));
    script.refuses(set("p/k", ""));
    script.refuses(access(acl::AclChange::DropRole(A)));
    script.refuses(config_entry("mesh", "{}"));
    script.refuses(start(keys("p/q/")));
    script.given(set("own/k", ""));
    script.refuses(start(keys("own/")));
    script.given(queue("own/l", A, Duration::ZERO));
    script.refuses(start(keys("own/")));
    let after = script.state.replicas.get(&ReplicatedDataset::Config).unwrap().cursor;
    let position = ReplicaPosition { cluster: A, index: 1 };
    let apply =
        |updates| change(ReplicatedDataset::Config, ReplicaChange::Apply { after, position, staged: None, updates });
    script.refuses(apply(vec![ReplicaUpdate::Delete(ReplicaRecordId::Role(A))]));
    script.given(apply(vec![]));
    let lineage = DatasetLineage(vec![DatasetAncestor { datacenter: above(MAX_NAME), id: A }]);
    script.refuses(change(ReplicatedDataset::Config, ReplicaChange::SetLineage { cluster: A, lineage }));
    (3..MAX_REPLICAS).for_each(|number| script.given(start(keys(&format!("{number}/")))));
    script.refuses(start(keys("q/")));
}

fn rules(script: &mut Script) {
    script.refuses(rule("p/", |it| it.versions = MAX_VERSIONS + 1));
    script.given(rule("p/", |it| it.review = true));
    script.refuses(set("p/k", ""));
    script.given(rule("p/", |it| it.format = Some(ValueFormat::Json)));
    script.refuses(queue("p/l", A, Duration::ZERO));
    (1..MAX_RULES).for_each(|number| script.given(rule(&format!("{number:05}"), |_| {})));
    script.refuses(rule("q/", |_| {}));
}

fn versions(script: &mut Script) {
    let row = Arc::new(KvRow { create_index: 1, modify_index: 1, ..KvRow::default() });
    for number in 0..VERSIONS_AT_ONCE {
        script.state.kv.rows.insert(Key::from(&*format!("p/{number:05}")), row.clone());
    }
    let at_limit = script.state.clone();
    script.given(set("p/k", ""));
    script.refuses(rule("p/", |it| it.versions = 1));
    script.state = at_limit;
    script.given(rule("p/", |it| it.versions = 1));
    script.given(set("p/k", ""));
    script.refuses(rule("p/", |_| {}));
}

fn bounds(script: &mut Script) {
    script.state.upgrade(10, false);
    script.state.begin_trim(&"p/".into());
    script.refuses(rule("p/", |it| it.versions = 1));
    script.given(session(B, |_| {}));
    script.given(queue(&above(MAX_NAME), A, Duration::ZERO));
    let filler = Key::from(&*above(TRANSIENT_TABLE_BYTES as usize));
    script.state.queues.rows.insert(filler, LockWaiter { session: A, until: LogTime(1), request_revision: 1 });
    script.refuses(queue(&above(MAX_NAME), B, MAX_LOCK_WAIT));
}

fn merges(script: &mut Script) {
    use crate::state::folder::{FileRule, RuleExtension};
    let rule = |review, files| FolderChange::SetExtendedRule {
        prefix: "p/".into(),
        rule: FolderRule { review, ..FolderRule::default() },
        extension: RuleExtension { inherit: false, publisher: "r".into(), files },
    };
    script.state.upgrade(10, false);
    script.refuses(rule(true, vec![FileRule::default()]));
    script.refuses(rule(false, Vec::new()));
    script.refuses(rule(true, Vec::new()));
    let merged = FolderCommit { prefix: "p/".into(), base: None, upload: None, edits: Vec::new(), draft: None };
    let draft = Some(NewDraft { name: "d".into(), canary: String::new(), cas: None });
    let store = FolderChange::Commit(FolderCommit {
        draft,
        edits: vec![KeyEdit { key: "p/k".into(), value: None }],
        ..merged.clone()
    });
    script.given(
        Command::from(store).annotated(AuthorStamp { author: "a".into(), ..AuthorStamp::default() }, None).unwrap(),
    );
    let merge = FolderChange::Merge { name: "d".into(), revision: script.state.revision, merged };
    script.given(set("p/k", ""));
    script.refuses(merge.clone());
    script.given(Command::KvDelete { key: "p/k".into(), cas: None });
    let role = crate::state::acl::AclRole { name: "r".into(), ..Default::default() };
    script.given(Command::Acl(crate::state::acl::AclChange::SetRole { id: B, new: true, role }.into()));
    script.given(rule(true, Vec::new()));
    script.refuses(merge);
}

fn pushes(script: &mut Script) {
    fn edit(key: &str, size: usize) -> KeyEdit {
        KeyEdit { key: key.into(), value: Some(FlaggedValue { bytes: vec![0; size].into(), flags: 0 }) }
    }
    let empty = FolderCommit { prefix: "p/".into(), base: None, upload: None, edits: Vec::new(), draft: None };
    let commit = |change| FolderChange::Commit(changed(empty.clone(), change));
    let draft = |name: &str, canary: &str, cas| {
        let draft = Some(NewDraft { name: name.into(), canary: canary.into(), cas });
        FolderChange::Commit(FolderCommit { draft, ..empty.clone() })
    };
    let stage = |edits| FolderChange::Stage { upload: A, part: 0, edits };
    let publish = |revision| FolderChange::Publish { prefix: "p/".into(), name: "d".into(), revision };
    script.refuses(stage(vec![edit("p/k", MIB); UPLOADS_PER_CLIENT as usize / MIB + 1]));
    script.refuses(commit(|it| it.edits.push(edit("q/k", 0))));
    script.refuses(commit(|it| it.edits.push(edit("p/k", MAX_VALUE_CEILING + 1))));
    script.refuses(commit(|it| it.edits.push(edit("p/\u{fffd}", 0))));
    script.refuses(draft("", "", None));
    script.refuses(draft("d", &above(FILTER_TEXT), None));
    script.refuses(draft("d", "", Some(77)));
    script.given(draft("d", "", None));
    script.refuses(publish(77));
    script.given(set("p/k", ""));
    script.refuses(publish(script.state.revision - 1));
    (1..DRAFTS_PER_CLIENT).for_each(|number| script.given(draft(&number.to_string(), "", None)));
    script.refuses(draft("e", "", None));
    // A conflict drops the staged parts, and another refusal keeps them. The digest shows that, also at the quota.
    script.given(stage(vec![edit("p/k", 1)]));
    for quota in [0, 1] {
        script.given(configure(None, Some(quota)));
        let edits = vec![edit("q/k", 1)];
        for (parts, base) in [(2, None), (1, Some(1)), (1, None)] {
            script.refuses(FolderChange::Commit(FolderCommit {
                upload: Some((A, parts)),
                base,
                edits: edits.clone(),
                ..empty.clone()
            }));
        }
    }
}

fn reports(script: &mut Script) {
    let report = |host: &str, change| FolderChange::Report {
        prefix: "p/".into(),
        host: host.into(),
        report: Some(changed(RolloutReport::default(), change)),
    };
    script.refuses(report("", |_| {}));
    script.refuses(report("h", |it| it.revision = 77));
    script.refuses(report("h", |it| it.error = above(MAX_REPORT_ERROR)));
    (0..REPORTS_PER_CLIENT).for_each(|number| script.given(report(&format!("{number:05}"), |_| {})));
    script.refuses(report("h", |_| {}));
}

fn annotations(script: &mut Script) {
    let annotated = |command: Command, expire| command.annotated(AuthorStamp::default(), expire).unwrap();
    script.refuses(annotated(annotated(set("k", ""), None), None));
    script.refuses(annotated(Command::LockPass, Some(DAYS)));
    script.refuses(annotated(set("k", ""), Some(Duration::ZERO)));
    script.refuses(
        set("k", "").annotated(AuthorStamp { message: above(MAX_MESSAGE), ..AuthorStamp::default() }, None).unwrap(),
    );
    let damaged = serde_json::json!({"stamp": AuthorStamp::default(), "entry": "damaged"});
    script.refuses(Command::Annotated(serde_json::from_value(damaged).unwrap()));
}

fn etcd_keys(script: &mut Script) {
    use etcd::{EtcdChange, EtcdImport, EtcdKeyRow, EtcdOp, EtcdTxn, PutOp, TxnBlock};
    let puts = |key: &str, size, count| {
        let put = EtcdOp::Put(PutOp {
            key: key.into(),
            value: Some(vec![0; size].into()),
            lease: Some(0),
            returns_old: false,
        });
        EtcdChange::Txn(EtcdTxn(vec![TxnBlock { success: vec![put; count], ..TxnBlock::default() }]))
    };
    let import = |key: &str, change| {
        let row =
            changed(EtcdKeyRow { create_revision: 1, mod_revision: 1, version: 1, ..EtcdKeyRow::default() }, change);
        EtcdChange::Import(EtcdImport { revision: 1, leases: Vec::new(), rows: vec![(key.into(), row)] })
    };
    for change in [
        EtcdChange::Txn(EtcdTxn::default()),
        puts("", 0, 1),
        puts(&above(MAX_ETCD_KEY), 0, 1),
        puts("k", MAX_ETCD_REQUEST + 1, 1),
        puts("k", 0, MAX_ETCD_NESTED_OPERATIONS + 1),
        EtcdChange::Grant { lease: 0, ttl: 1 },
        EtcdChange::Advertise { server: A, url: Some(above(MAX_ETCD_URL)) },
        EtcdChange::Import(EtcdImport { revision: MAX_REVISION, ..EtcdImport::default() }),
        import("", |_| {}),
        import("ä", |it| it.value = above(MAX_ETCD_REQUEST).into()),
        import("ä", |it| it.version = 0),
        import("ä", |it| it.lease = 7),
    ] {
        script.refuses(Command::Etcd(change.into()));
    }
}

fn znodes(script: &mut Script) {
    use zookeeper::{
        CreateMode, SessionHandshake, Znode, ZnodeImport, ZnodeOp, ZnodeWriteBatch, ZnodeWriteRequest, ZooKeeperChange,
    };
    let command = |change: ZooKeeperChange| Command::ZooKeeper(change.into());
    let open = |session| {
        let handshake = SessionHandshake { session, password: [0; 32], timeout: MAX_ZOOKEEPER_TIMEOUT, zxid: 0 };
        command(ZooKeeperChange::Open(handshake, SessionQuota { client: String::new(), sessions: 9 }))
    };
    let opened = script.state.apply(1, &entry(open(1)), &mut Vec::new()).reply;
    let Ok(CommandReply::ZooKeeper(zookeeper::ZooKeeperOutcome::Connected(session))) = opened else {
        panic!("{opened:?}")
    };
    let create = |path: &str| {
        let op = ZnodeOp::Create {
            path: path.into(),
            data: None,
            acl: Default::default(),
            mode: CreateMode::Ephemeral,
            is_sequential: false,
        };
        let requests = vec![ZnodeWriteRequest::Ops(vec![op])];
        command(ZooKeeperChange::Write(ZnodeWriteBatch {
            timer: session.timer(),
            time: 0,
            credentials: Default::default(),
            requests,
        }))
    };
    let import = |path: &str, change| {
        command(ZooKeeperChange::Import(ZnodeImport {
            zxid: 1,
            nodes: vec![(path.into(), changed(Znode::default(), change))],
        }))
    };
    script.refuses(open(0));
    script.refuses(open(1));
    script.refuses(create(&above(MAX_ENTRY)));
    script.refuses(command(ZooKeeperChange::Import(ZnodeImport { zxid: MAX_IMPORTED_ZXID, nodes: Vec::new() })));
    script.given(create("/e"));
    for path in [&above(200), "/a/b", "/e", "/e/a"] {
        script.refuses(import(path, |_| {}));
    }
    script.refuses(import("/a", |it| it.czxid = 2));
    script.refuses(import("/a", |it| it.data = Some(Bytes::from(above(MAX_VALUE_CEILING)).into())));
}

fn campaigns(script: &mut Script) {
    let campaign = |session, lock: &str, value: Option<String>, service: Option<&str>| {
        let instance = service.map(|name| CampaignInstance { node: "n".into(), id: name.into(), service: name.into() });
        let terms = CampaignTerms { lock: lock.into(), value: value.map(Bytes::from), instance };
        Command::Campaign(Campaign { session, terms, wait: None }.into())
    };
    let instance = |name: &str, tag: &str| {
        let service = Service { id: name.into(), name: name.into(), tags: vec![tag.into()], ..Service::default() };
        let node = Node { name: "n".into(), ..Node::default() };
        let registration = CatalogRegistration { node, skip_node: true, service: Some(service), checks: Vec::new() };
        Command::Register(registration.into())
    };
    script.state.upgrade(13, false);
    let other = Uuid::from_u128(0xc);
    for id in [B, other] {
        script.given(session(id, |it| (it.exact, it.ttl) = (true, Duration::from_secs(15))));
    }
    script.given(instance("db", "primary"));
    script.given(instance("web", "leader"));
    script.given(campaign(B, "l", None, Some("db")));
    script.refuses(campaign(B, "l", None, None));
    script.refuses(campaign(A, "l", None, None));
    script.refuses(campaign(other, "l", Some(above(MAX_CAMPAIGN_VALUE)), None));
    script.refuses(campaign(other, "l", None, Some("gone")));
    script.refuses(campaign(other, "m", None, Some("db")));
    script.refuses(campaign(other, "m", None, Some("web")));
}

fn prefix_quotas(script: &mut Script) {
    use crate::state::prefix_quota::KeySpace;
    let quota = |space, prefix: &str| Command::SetPrefixQuota { space, prefix: prefix.into(), bytes: Some(0) };
    script.state.upgrade(13, false);
    script.given(quota(KeySpace::Consul, "full/"));
    script.refuses(set("full/k", "v"));
    script.refuses(quota(KeySpace::ZooKeeper, "team"));
    for number in 1..MAX_PREFIX_QUOTAS {
        script.state.set_prefix_quota(KeySpace::Etcd, &number.to_string().as_str().into(), Some(0)).unwrap();
    }
    script.refuses(quota(KeySpace::Etcd, "one more"));
}
