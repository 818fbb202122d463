//! The bytes of all stored types. If one of these tests fails, old data could not be read any more. Give the type a new
//! version and an upgrade. Add commands and replies only at the end of their enums.

use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;

use super::*;
use crate::codec::{self, Stored};
use crate::coordinate::Coordinate;
use crate::state::campaign::{Campaign, CampaignInstance, CampaignTerms};
use crate::state::catalog::CheckRow;
use crate::state::history::HistoryLimits;
use crate::state::requests::IncarnationRow;
use crate::state::restore::RestoreStage;
use crate::state::stored::StateHeader;
use crate::state::subject::SubjectIndexes;
use crate::state::tombstones::Tombstone;

fn check<T: Stored + PartialEq + std::fmt::Debug>(value: T, hex: &str) {
    let bytes = codec::encode(&value).unwrap();
    let found: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(found, hex, "{}", T::NAME);
    assert_eq!(codec::decode::<T>(&bytes).unwrap(), value);
}

/// A type that has gained fields, or contains such structs. The bytes of the first version must still be readable, and
/// new fields may come only at their end.
fn since_the_first<T: Stored + PartialEq + std::fmt::Debug>(value: T, first: &str) {
    let then: Vec<u8> =
        (0..first.len()).step_by(2).map(|at| u8::from_str_radix(&first[at..at + 2], 16).unwrap()).collect();
    assert_eq!(codec::decode::<T>(&then).unwrap(), value, "{}: what the first version wrote", T::NAME);
    let now = codec::encode(&value).unwrap();
    assert_eq!((then[0], now[0]), (1, value.written_version().min(T::OLDEST)));
    let gained = now[5..].strip_prefix(&then[5..]).expect("what there was stays as it was");
    assert!(gained.iter().all(|byte| *byte == 0), "{}: the fields that it gained are empty", T::NAME);
    assert_eq!(codec::decode::<T>(&now).unwrap(), value);
}

fn bytes(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

fn id() -> Uuid {
    Uuid::from_u128(0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10)
}

#[test]
fn a_fenced_command_keeps_its_format() {
    let fence = crate::state::LockFence { lock: "l".into(), token: 300 };
    let command = fence.around(Command::LockPass, Default::default()).unwrap();
    assert_eq!(command.first_version(), 13);
    check(entry(command), "04d35c5487000025016cfb2c01000000000009040439f29a0000100000");
}

#[test]
fn entries_keep_their_format() {
    let request = RequestId { incarnation: id(), born: 300, sequence: 7, acknowledged_below: 5 };
    let set = Command::KvSet { key: "web/a".into(), value: Bytes::from_static(b"v"), flags: 42, cas: Some(0) };
    since_the_first(
        CommandEntry {
            time: LogTime(1000),
            request: Some(request),
            command: set,
            permissions_index: None,
            caller: None,
        },
        "01f500e39efbe80301100102030405060708090a0b0c0d0e0f10fb2c01070500057765622f6101762a0100",
    );
    let delete = Command::KvDelete { key: "web/a".into(), cas: Some(9) };
    since_the_first(CommandEntry::new(LogTime(1), delete), "014005d28d010001057765622f610109");
    let verb = crate::state::txn::KvVerb::DeleteCas(9);
    since_the_first(
        entry(Command::KvFenced { lock: "l".into(), fence: 300, key: "k".into(), verb }),
        "013c647c1200000c016cfb2c01016b0809",
    );
    since_the_first(
        entry(Command::LockQueue { lock: "l".into(), session: id(), wait: Duration::from_millis(300) }),
        "011118df2d00000d016c100102030405060708090a0b0c0d0e0f1000fc00a3e111",
    );
    since_the_first(
        entry(Command::LockCallOff { lock: "l".into(), session: id(), request_revision: 300 }),
        "018dc68f1900000e016c100102030405060708090a0b0c0d0e0f10fb2c01",
    );
    since_the_first(
        entry(Command::LockRelease { lock: "l".into(), session: id(), fence: Some(300) }),
        "01d0ae5d5e00000f016c100102030405060708090a0b0c0d0e0f1001fb2c01",
    );
    since_the_first(entry(Command::LockPass), "0110267c85000010");
    since_the_first(
        entry(Command::KeepHistory(HistoryLimits { revisions: 9, bytes: 300 })),
        "015b45830800001109fb2c01",
    );
    let restore = |stage| entry(Command::Restore { id: id(), stage });
    since_the_first(
        restore(RestoreStage::Begin { foreign: true }),
        "01705ad39a000012100102030405060708090a0b0c0d0e0f100001",
    );
    since_the_first(
        restore(RestoreStage::Part { number: 300, rows: Bytes::from_static(b"r") }),
        "010c2dca00000012100102030405060708090a0b0c0d0e0f1001fb2c010172",
    );
    since_the_first(
        restore(RestoreStage::Seal { parts: 300 }),
        "0145377c3f000012100102030405060708090a0b0c0d0e0f1002fb2c01",
    );
    since_the_first(restore(RestoreStage::Switch), "01ae3a2811000012100102030405060708090a0b0c0d0e0f1003");
    since_the_first(restore(RestoreStage::Abandon), "01455ee2c5000012100102030405060708090a0b0c0d0e0f1004");
    since_the_first(entry(Command::KvDeleteTree { prefix: "web/".into() }), "01b8083c3c000002047765622f");
}

#[test]
fn rows_keep_their_format() {
    let row = KvRow {
        value: Bytes::from_static(b"v"),
        flags: 42,
        lock_index: 1,
        holder: Some(LockHolder { session: id(), fence: 4 }),
        create_index: 2,
        modify_index: 300,
        is_made_by_lock: false,
    };
    check(
        KvRow { is_made_by_lock: true, ..row.clone() },
        "0d5328ddde01762a0101100102030405060708090a0b0c0d0e0f100402fb2c0101",
    );
    check(row, "0188ce35e401762a0101100102030405060708090a0b0c0d0e0f100402fb2c01");
    let skipped = crate::state::folder::SkippedKeys { keys: vec!["k".into()], more: 2 };
    let in_part = CommandReply::Folder(crate::state::folder::FolderCommitOutcome::WrittenInPart(7, skipped));
    check(CommandResponse { revision: 7, reply: Ok(in_part) }.encode(), "0329660d19070c040701016b02");
    check(
        crate::state::queue::LockWaiter { session: id(), until: LogTime(300), request_revision: 7 },
        "01646af434100102030405060708090a0b0c0d0e0f10fb2c0107",
    );
    let before = Some(KvRow { flags: 300, ..KvRow::default() }.into());
    check(crate::state::history::StoredKeyChange { key: "k".into(), before }, "017890fdf3016b0100fb2c0100000000");
    since_the_first(
        CommandResponse { revision: 1, reply: Ok(CommandReply::Queued { position: 300 }) }.encode(),
        "010e56ea270108fb2c01",
    );
    check(Tombstone { revision: 300, time: LogTime(5) }, "01882dda4ffb2c0105");
    check(IncarnationRow { watermark: 5, used: 6, time: LogTime(7) }, "01c2e2b813050607");
    check(crate::state::requests::Hashes::default(), "01a5efc3e200");
    since_the_first(CommandResponse { revision: 1, reply: Ok(CommandReply::Done(true)) }.encode(), "0102f008c2010001");
    since_the_first(CommandResponse { revision: 1, reply: Ok(CommandReply::Forgotten) }.encode(), "01702aec240101");
    since_the_first(
        CommandResponse { revision: 1, reply: Err(Refusal::Legacy("no".into())) }.encode(),
        "017911913b0102026e6f",
    );
    since_the_first(
        CommandResponse { revision: 1, reply: Ok(CommandReply::FencedOff { current: Some(300) }) }.encode(),
        "0197c49b18010701fb2c01",
    );
}

#[test]
fn a_check_is_read_that_was_stored_before_it_had_an_interval() {
    let check = catalog::Check { id: "c".into(), definition: "{}".into(), ..Default::default() };
    let row = CheckRow { check, node_name: "n".into(), create_index: 2, modify_index: 300 };
    let second = "02b898646001630002000000000000027b7d016e02fb2c01";
    assert_eq!(codec::decode::<CheckRow>(&bytes(second)).unwrap(), row);
}

#[test]
fn the_header_keeps_its_format_and_its_former_one_is_read() {
    let (revision, entries, log_time) = (2, 3, LogTime(4));
    let header = StateHeader {
        revision,
        entries,
        log_time,
        kv_floor: 5,
        forgotten_before: 6,
        indexes: SubjectIndexes::default(),
        history: crate::state::history::HistoryHeader { floor: 8, bounds: HistoryLimits { revisions: 9, bytes: 300 } },
        epoch: 10,
        restore: None,
        digest: 7 << 64,
        cluster: None,
    };
    let sixth = "069576b5e4020304050600000000000000000809fb2c010a00fe00000000000000000700000000000000";
    assert_eq!(codec::decode::<StateHeader>(&bytes(sixth)).unwrap(), header);
    let cluster = Some(cluster::ClusterSettings { version: 8, enforce_agent_tokens: true, quota: 5 });
    let eighth = StateHeader { cluster, ..header.clone() };
    let (before, after) = (codec::encode(&header).unwrap(), codec::encode(&eighth).unwrap());
    assert_eq!((after[0], after[5..].strip_prefix(&before[5..])), (8, Some(&[1, 8, 1, 5][..])));
    assert_eq!(codec::decode::<StateHeader>(&after).unwrap(), eighth);
    // Each new subject makes the header longer.
    let with_fewer_subjects = [
        "075e051cdb020304050608000001000200030004000500060007000809fb2c010a00fe00000000000000000700000000000000",
        "07ae8e07170203040506090000010002000300040005000600070008000809fb2c010a00fe00000000000000000700000000000000",
        "07350cc37202030405060d00000100020003000400050006000700080009000a000b000c000809fb2c010a00fe00000000000000000700000000000000",
    ];
    for former in with_fewer_subjects {
        assert_eq!(codec::decode::<StateHeader>(&bytes(former)).unwrap(), header);
    }
    check(
        header,
        "07776e6f1102030405060e00000100020003000400050006000700080009000a000b000c000d000809fb2c010a00fe00000000000000000700000000000000",
    );
}

pub(super) fn root() -> CaRoot {
    CaRoot {
        id: "0a:0b".into(),
        name: "n".into(),
        serial: 7,
        signing_key_id: "0c".into(),
        trust_domain: id(),
        not_before: 8,
        not_after: 9,
        certificate: "pem".into(),
    }
}

#[test]
fn the_root_keeps_its_format() {
    check(
        RootRow { root: root(), create_index: 300 },
        "01828ca64d0530613a3062016e07023063100102030405060708090a0b0c0d0e0f1008090370656dfb2c01",
    );
    since_the_first(
        entry(Command::KeepRoot(root().into())),
        "013cffe72a00000b0530613a3062016e07023063100102030405060708090a0b0c0d0e0f1008090370656d",
    );
}

#[test]
fn prepared_queries_keep_their_format() {
    let query = PreparedQuery { name: "q".into(), template: true, session: Some(id()), definition: "{}".into() };
    check(
        PreparedQueryRow { query: query.clone(), create_index: 2, modify_index: 300 },
        "012dfae94801710101100102030405060708090a0b0c0d0e0f10027b7d02fb2c01",
    );
    since_the_first(
        entry(Command::QuerySet { id: id(), new: true, query: query.into() }),
        "01c7283829000013100102030405060708090a0b0c0d0e0f100101710101100102030405060708090a0b0c0d0e0f10027b7d",
    );
    since_the_first(entry(Command::QueryDelete { id: id() }), "015ba2da06000014100102030405060708090a0b0c0d0e0f10");
    since_the_first(
        CommandResponse { revision: 1, reply: Ok(CommandReply::Query(id())) }.encode(),
        "012c6b22480109100102030405060708090a0b0c0d0e0f10",
    );
}

pub(super) fn autopilot() -> AutopilotConfig {
    AutopilotConfig {
        cleanup_dead_servers: true,
        last_contact_threshold: Duration::from_millis(200),
        max_trailing_logs: 250,
        min_quorum: 3,
        server_stabilization_time: Duration::from_secs(10),
    }
}

#[test]
fn the_settings_of_autopilot_keep_their_format() {
    check(
        AutopilotRow { config: autopilot(), create_index: 2, modify_index: 300 },
        "01e91d18450100fc00c2eb0bfa030a0002fb2c01",
    );
    since_the_first(
        entry(Command::AutopilotSet { config: autopilot(), cas: Some(300) }),
        "0127c938aa0000160100fc00c2eb0bfa030a0001fb2c01",
    );
}

#[test]
fn coordinates_keep_their_format() {
    let mut at = Coordinate { height: 0.25, adjustment: -0.125, ..Coordinate::default() };
    at.point[0] = 0.5;
    let numbers = format!("000000000000e03f{}000000000000d03f000000000000c0bf000000000000f83f", "0".repeat(7 * 16));
    check(at, &format!("01a329615b{numbers}"));
    check(entry(Command::Coordinates(vec![("a".into(), at)])), &format!("04f56d5b5c000017010161{numbers}00"));
}

#[test]
fn quotas_keep_their_format() {
    check(crate::state::quota::SessionOwner { client: "a".into() }, "0112b92a450161");
    let quota = SessionQuota { client: "a".into(), sessions: 2 };
    check(
        entry(Command::SessionCreateWithin { id: id(), session: Box::default(), quota }),
        "04c1e779a5000018100102030405060708090a0b0c0d0e0f100000000000000000000001610200",
    );
}

#[test]
fn digests_keep_their_meaning() {
    let mut state = State::default();
    let request = RequestId { incarnation: id(), born: 0, sequence: 1, acknowledged_below: 1 };
    state.apply(
        1,
        &CommandEntry {
            time: LogTime(9),
            request: Some(request),
            command: set("a", "1"),
            permissions_index: None,
            caller: None,
        },
        &mut Vec::new(),
    );
    state.apply(1, &entry(set("b", "1")), &mut Vec::new());
    state.apply(1, &entry(Command::KvDelete { key: "b".into(), cas: None }), &mut Vec::new());
    assert_eq!(format!("{:032x}", state.digest().0), "f0065990bebb11ac66fa61760539b61c");
}

#[test]
fn tokens_policies_and_roles_keep_their_format() {
    use crate::secret::Secret;
    use crate::state::acl::{
        AclChange, AclGrants, AclToken, NodeIdentity, PolicyRow, RoleRow, ServiceIdentity, TokenRow,
    };
    let grants = AclGrants {
        policies: vec![id()],
        roles: vec![],
        services: vec![ServiceIdentity { name: "w".into(), datacenters: vec!["d".into()] }],
        nodes: vec![NodeIdentity { name: "n".into(), datacenter: "d".into() }],
    };
    let secret = Secret("s".into());
    let token =
        AclToken { secret, description: "t".into(), grants: grants.clone(), local: true, created: 300, ends: Some(9) };
    let policy = acl::AclPolicy { name: "p".into(), description: "t".into(), rules: "r".into(), datacenters: vec![] };
    let role = acl::AclRole { name: "r".into(), description: "t".into(), grants };
    check(
        TokenRow { token: token.clone(), until: Some(LogTime(7)), create_index: 1, modify_index: 2 },
        "01406e93ac0173017401100102030405060708090a0b0c0d0e0f100001017701016401016e016401fb2c01010901070102",
    );
    check(PolicyRow { policy: policy.clone(), create_index: 1, modify_index: 2 }, "0182c2c13e017001740172000102");
    check(
        RoleRow { role, create_index: 1, modify_index: 2 },
        "014026e6f10172017401100102030405060708090a0b0c0d0e0f100001017701016401016e01640102",
    );
    let entry = |change| CommandEntry { permissions_index: Some(8), ..entry(Command::Acl(Box::new(change))) };
    check(
        entry(AclChange::Bootstrap { accessor: id(), token, reset: Some(3) }),
        "041fc0941900001501100102030405060708090a0b0c0d0e0f100173017401100102030405060708090a0b0c0d0e0f100001017701016401016e016401fb2c01010901030108",
    );
    check(
        entry(AclChange::SetPolicy { id: id(), new: true, policy }),
        "047fc5724700001503100102030405060708090a0b0c0d0e0f1001017001740172000108",
    );
    check(entry(AclChange::DropRole(id())), "0421c6ccdc00001507100102030405060708090a0b0c0d0e0f100108");
}

#[test]
fn replicas_keep_their_format() {
    use crate::state::replica::{
        ReplicaChange, ReplicaPosition, ReplicaRecord, ReplicaRecordId, ReplicaSource, ReplicaUpdate,
        ReplicatedDataset, StagedReplicaBatch,
    };
    let command =
        |change| Command::Replica { dataset: ReplicatedDataset::Prefix("g".into()), change: Box::new(change) };
    let updates = vec![
        ReplicaUpdate::Put(ReplicaRecord::Key { key: "g".into(), value: "v".into(), flags: 1 }),
        ReplicaUpdate::Put(ReplicaRecord::Token { accessor: id(), token: Box::default(), life: None }),
        ReplicaUpdate::Put(ReplicaRecord::Policy(id(), Box::default())),
        ReplicaUpdate::Delete(ReplicaRecordId::Role(id())),
    ];
    let start = command(ReplicaChange::Start {
        source: ReplicaSource { datacenter: "d".into(), hashed: true },
        overwrite: false,
    });
    let stage = command(ReplicaChange::Stage { staged: StagedReplicaBatch { batch: id(), parts: 0 }, updates });
    let mut state = State::default();
    for command in [&start, &stage] {
        state.apply(1, &entry(command.clone()), &mut Vec::new());
    }
    let row = state.replicas().iter().next().unwrap().clone();
    let (after, position) = (row.cursor, ReplicaPosition { cluster: id(), index: 9 });
    let apply = command(ReplicaChange::Apply { after, position, staged: None, updates: Vec::new() });
    let hex = |bytes: Vec<u8>| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let entries = [start, stage, apply].map(|command| hex(codec::encode(&entry(command)).unwrap()));
    assert_eq!(
        format!("{} {} {}", entries.join(" "), hex(codec::encode(&row).unwrap()), state.digest()),
        "04b5e0c65a00001a010167000164010000 041bf1368800001a01016702100102030405060708090a0b0c0d0e0f100004000\
         001670176010001100102030405060708090a0b0c0d0e0f10000000000000000000000002100102030405060708090a0b0c0\
         d0e0f10000000000103100102030405060708090a0b0c0d0e0f1000 048c3a356200001a0101670301001001020304050607\
         08090a0b0c0d0e0f1009000000 0151b4d5d1010167016401010001100102030405060708090a0b0c0d0e0f1001 a2f4d80c\
         8d4d616b647260671a34b27d"
    );
}

#[test]
fn identities_keep_their_format() {
    use crate::state::acl::{AclChange, AclExtension, AclToken, IdentityChange, TokenPrincipal};
    let token = AclToken { secret: crate::secret::Secret("s".into()), ..AclToken::default() };
    let identity = TokenPrincipal::new(id(), "n".into());
    let extension = AclExtension::default();
    let change = IdentityChange::CreateToken { accessor: id(), token, life: None, extension, identity };
    let encoded = codec::encode(&entry(Command::Acl(AclChange::Identity(change).into()))).unwrap();
    // Behind the version and the checksum. The identity is also the row.
    assert_eq!(
        codec::hex(&encoded[5..]),
        "0000150e00100102030405060708090a0b0c0d0e0f1001730000000000000000000000100102030405060708090a0b0c0d0e0f10016e00"
    );
}

#[test]
fn login_keeps_its_format() {
    use crate::state::acl::{AclChange, AclExtension, AuthMethod, BindingRule, TemplatedPolicy};
    let method = AuthMethod { name: "m".into(), kind: "jwt".into(), config: "{}".into(), ..AuthMethod::default() };
    let rule = BindingRule { auth_method: "m".into(), bind_variable: Some("v".into()), ..BindingRule::default() };
    let templates = vec![TemplatedPolicy { template: "t".into(), name: "n".into(), datacenters: vec!["d".into()] }];
    let token = crate::state::acl::AclToken { secret: crate::secret::Secret("s".into()), ..Default::default() };
    let extension = AclExtension { auth_method: Some("m".into()), templates };
    let mut state = State::default();
    let entries = [
        AclChange::SetAuthMethod(method),
        AclChange::SetBindingRule { id: id(), new: true, rule },
        AclChange::SetExtendedToken { accessor: id(), new: true, token, life: None, extension },
    ]
    .map(|change| {
        let entry = entry(Command::Acl(change.into()));
        assert_eq!(state.apply(1, &entry, &mut Vec::new()).reply, Ok(CommandReply::Done(true)));
        codec::hex(&codec::encode(&entry).unwrap())
    });
    assert_eq!(
        format!("{} {}", entries.join(" "), state.digest()),
        "04ced207b90000150a016d036a77740000000000027b7d00 042199dd6c0000150c100102030405060708090a0b0c0d0e0f1001016d00\
         00000001017600 04b6ede83800001508100102030405060708090a0b0c0d0e0f1001017300000000000000000001016d0101\
         74016e01016400 c17bda9a63834d13cb25d3a578a3ced9"
    );
}

#[test]
fn the_mesh_keeps_its_format() {
    use crate::secret::Secret;
    use crate::state::config::{ConfigChange, IntentionSelector, StoredConfigEntry};
    use crate::state::{AuthorityChange, CaRootRotation};
    let defaults = StoredConfigEntry { kind: "service-defaults".into(), name: "w".into(), fields: "{}".into() };
    let (old, new) = (Some(IntentionSelector::Source("w".into())), Some(r#"{"Name":"w","Action":"deny"}"#.into()));
    let key = Secret("k".into());
    let root2 = crate::state::CaRoot { id: "2".into(), ..root() };
    let rotation =
        Some(CaRootRotation { root: root2, key: key.clone(), cross_signed: "c".into(), retire_until: Some(9) }.into());
    let set = AuthorityChange::Set { seen: (root().id, 0), configuration: Some((Secret("{}".into()), 7)), rotation };
    let mut state = State::default();
    let entries = [
        Command::Config(ConfigChange::Set { entry: defaults, cas: Some(0) }.into()),
        Command::Config(ConfigChange::Intention { destination: "d".into(), old, new }.into()),
        Command::InstallRoot { root: root().into(), key },
        Command::Authority(set.into()),
    ]
    .map(|command| {
        assert_eq!(state.apply(1, &entry(command.clone()), &mut Vec::new()).reply, Ok(CommandReply::Done(true)));
        codec::hex(&codec::encode(&entry(command)).unwrap())
    });
    assert_eq!(load(rows(&state)).unwrap().config().intentions().count(), 1);
    assert_eq!(
        format!("{} {}", entries.join(" "), state.digest()),
        "040efaaf0c00001d0010736572766963652d64656661756c74730177027b7d010000 04069dd1a300001d020164010001770\
         11c7b224e616d65223a2277222c22416374696f6e223a2264656e79227d00 04fb76bf7900001b0530613a3062016e070230\
         63100102030405060708090a0b0c0d0e0f1008090370656d016b00 049540d73300001c000530613a30620001027b7d07010\
         132016e07023063100102030405060708090a0b0c0d0e0f1008090370656d016b0163010900 17b71ee4021cafebfd0c1299\
         211cdfc6"
    );
}

#[test]
fn revocations_of_roots_are_counted_from_format_13_on() {
    use crate::secret::Secret;
    use crate::state::{AuthorityChange, CaRootRotation, ClusterChange};
    fn rotation(number: u8, retire_until: Option<u64>) -> AuthorityChange {
        let (root, key) = (CaRoot { id: number.to_string(), ..root() }, Secret("k".into()));
        let rotation = Some(CaRootRotation { root, key, cross_signed: String::new(), retire_until }.into());
        AuthorityChange::Set { seen: ((number - 1).to_string(), 0), configuration: None, rotation }
    }
    for (version, expected, layout) in [(12, [0; 6], 1), (13, [0, 0, 1, 1, 1, 2], 13)] {
        let (mut state, first) = (State::default(), CaRoot { id: "0".into(), ..root() });
        let upgrade = Command::Cluster(ClusterChange::Upgrade { version, new: true });
        for command in [upgrade, Command::InstallRoot { root: first.into(), key: Secret("k".into()) }] {
            state.apply(1, &entry(command), &mut Vec::new()).reply.unwrap();
        }
        // The second revocation has lost a race with the first.
        let (ordinary, expiry) = (rotation(1, Some(9)), AuthorityChange::Prune { now: 9 });
        let [revoking, late, next] = [rotation(2, None), rotation(2, None), rotation(3, Some(9))];
        let counts = [ordinary, expiry, revoking, late, next, AuthorityChange::REVOKE_RETIRED].map(|change| {
            state.apply(1, &entry(Command::Authority(change.into())), &mut Vec::new()).reply.unwrap();
            state.authority().row().revocations
        });
        let row = load(rows(&state)).unwrap().authority().row();
        assert_eq!((counts, row.revocations), (expected, expected[5]));
        assert_eq!(codec::version(&codec::encode(&row).unwrap()), layout);
    }
}

#[test]
fn the_delay_of_a_restore_keeps_its_format() {
    use crate::state::metadata::ClusterMetadata;
    use crate::state::{ClusterChange, RestoreDelay};
    let duration = Duration::from_secs(7);
    let restore_delay = Some(RestoreDelay { duration, is_chosen: true });
    let metadata = ClusterMetadata { chosen_delay: Some(duration), restore_delay, ..ClusterMetadata::default() };
    let command = entry(Command::Cluster(ClusterChange::ChooseLockDelay(duration)));
    let encoded = [codec::encode(&command), codec::encode(&metadata)].map(|bytes| codec::hex(&bytes.unwrap()));
    assert_eq!(encoded, ["048632d55d00001908070000", "0d734bd6aa000000000107000107000100"]);
}

#[test]
fn facts_and_lineages_keep_their_format() {
    use crate::state::metadata::{ClusterMetadata, RestoreOrigin};
    use crate::state::replica::{DatasetAncestor, DatasetLineage, ReplicaChange, ReplicatedDataset};
    use crate::state::{AclMode, ClusterChange};
    let owner = DatasetAncestor { datacenter: "d".into(), id: id() };
    let lineage = DatasetLineage(vec![owner.clone()]);
    let replica =
        |change: ReplicaChange| Command::Replica { dataset: ReplicatedDataset::Config, change: change.into() };
    let entries = [
        Command::Cluster(ClusterChange::RaiseAcl(AclMode::Deny)),
        Command::Cluster(ClusterChange::LowerAcl(AclMode::Allow)),
        Command::Cluster(ClusterChange::PrepareRestore { id: id(), time: 7, cluster: None }),
        replica(ReplicaChange::SetLineage { cluster: id(), lineage: lineage.clone() }),
        replica(ReplicaChange::Promote(owner)),
    ]
    .map(|command| codec::hex(&codec::encode(&entry(command)).unwrap()));
    let restore = Some(RestoreOrigin { id: id(), time: 7, cluster: None });
    let metadata = ClusterMetadata {
        acl: AclMode::Deny,
        first_cluster: Some(id()),
        jumped_at: 8,
        restore,
        ..ClusterMetadata::default()
    };
    let rows = [codec::encode(&metadata), codec::encode(&lineage)].map(|row| codec::hex(&row.unwrap()));
    assert_eq!(
        format!("{} {}", entries.join(" "), rows.join(" ")),
        "043cb591b4000019020200 04db8f3725000019030100 04b175004500001904100102030405060708090a0b0c0d0e0f1007\
         0000 0479366e1000001a0204100102030405060708090a0b0c0d0e0f10010164100102030405060708090a0b0c0d0e0f100\
         0 04da87fc3900001a02050164100102030405060708090a0b0c0d0e0f1000 0995f0d6a60201100102030405060708090a0\
         b0c0d0e0f100801100102030405060708090a0b0c0d0e0f100700 099bf6d92a010164100102030405060708090a0b0c0d0e\
         0f10"
    );
}

#[test]
fn folders_keep_their_format() {
    use crate::state::folder::{
        AuthorStamp, FlaggedValue, FolderChange, FolderCommit, FolderRule, KeyEdit, NewDraft, RolloutReport,
        ValueFormat, VersionErasure,
    };
    let (prefix, name) = (|| Key::from("a"), || "d".to_owned());
    let edits = || vec![KeyEdit { key: prefix(), value: Some(FlaggedValue { bytes: "v".into(), flags: 7 }) }];
    let rule =
        FolderRule { versions: 2, format: Some(ValueFormat::Csv), schema: "{}".into(), secret: true, review: false };
    let draft = Some(NewDraft { name: name(), canary: "c".into(), cas: Some(0) });
    let erasure = VersionErasure { versions: vec![(prefix(), 1)], drafts: vec![(prefix(), 2)], history: 1 };
    let report = Some(RolloutReport { revision: 3, draft: name(), error: "e".into() });
    let stamp = AuthorStamp { time: 7, author: "w".into(), accessor: Some(id()), message: "m".into() };
    let commands = [
        FolderChange::SetRule { prefix: prefix(), rule: Some(rule) }.into(),
        set("a", "v").annotated(stamp, Some(std::time::Duration::from_secs(7))).unwrap(),
        FolderChange::Abandon { upload: id() }.into(),
        FolderChange::Stage { upload: id(), part: 0, edits: edits() }.into(),
        FolderChange::Discard { prefix: prefix(), name: name() }.into(),
        FolderChange::Commit(FolderCommit { prefix: prefix(), base: Some(3), upload: None, edits: edits(), draft })
            .into(),
        FolderChange::Publish { prefix: prefix(), name: name(), revision: 1 }.into(),
        FolderChange::Erase { prefix: prefix(), recurse: true, erasure }.into(),
        FolderChange::Report { prefix: prefix(), host: "h".into(), report }.into(),
    ];
    let mut state = State::default();
    state.upgrade(9, true);
    let entries = commands.map(|command| {
        state.apply(1, &entry(command.clone()), &mut Vec::new());
        codec::hex(&codec::encode(&entry(command)).unwrap())
    });
    let stored = rows(&state).into_iter().filter(|row| row.table >= crate::state::table::id::RULES);
    let stored = Vec::from_iter(stored.map(|row| codec::hex(&[row.key, row.row.unwrap()].concat())));
    assert_eq!(stored.len(), 8, "one row of each table");
    assert_eq!(
        format!("{} {} {}", entries.join(" "), stored.join(" "), state.digest()),
        "04421cb1a900001f00016101020105027b7d010000 04af914d4e00002007017701100102030405060708090a0b0c0d0e0f1\
         0016d0107000f042609be990000000161017600000000 043d516d0a00001f02100102030405060708090a0b0c0d0e0f1000 \
         048c156a1d00001f01100102030405060708090a0b0c0d0e0f10000101610101760700 04223666a000001f050161016400 \
         04b1555f3700001f030161010300010161010176070101640163010000 04f17ffae800001f04016101640100 047aeaa48f0000\
         1f0601610101016101010161020100 04c43825c500001f070161016801030164016500 6109b0856915020105027b7d0100\
         0200 610000000000000000000309c7a9b001030001760001 000000000000000309f5742641070177011001020304050607\
         08090a0b0c0d0e0f10016d 61094295acb8fb581b 6100006409f10335bd01610164040403010163000000000100 0000000\
         000000004610922b9901c016101017607 0102030405060708090a0b0c0d0e0f100000000009720bf1930101610101760722\
         00fcc0d40100 6100006809dec9b4d903016401650000fce0930400 50c109a4e8f65de953d6f1f374fa3b0b"
    );
}

#[test]
fn merges_and_extended_rules_keep_their_format() {
    use crate::state::folder::{
        FileRule, FlaggedValue, FolderChange, FolderCommit, FolderRule, KeyEdit, NewDraft, RuleExtension,
    };
    let files = vec![FileRule { pattern: "p".into(), format: "f".into(), encoding: "e".into(), schema: "s".into() }];
    let extension = RuleExtension { inherit: true, publisher: String::new(), files };
    let edits = vec![KeyEdit { key: "a".into(), value: Some(FlaggedValue { bytes: "v".into(), flags: 7 }) }];
    let merged = FolderCommit { prefix: "a".into(), base: None, upload: None, edits, draft: None };
    let draft = Some(NewDraft { name: "d".into(), canary: String::new(), cas: None });
    let changes = [
        FolderChange::SetExtendedRule { prefix: "a".into(), rule: FolderRule::default(), extension },
        FolderChange::Commit(FolderCommit { draft, ..merged.clone() }),
        FolderChange::Merge { name: "d".into(), revision: 1, merged },
        FolderChange::EraseCopies { keys: vec!["a".into()], bases: vec![("a".into(), 1)] },
    ];
    let mut state = State::default();
    state.upgrade(10, true);
    let entries = changes.map(|change| {
        let entry = entry(change.into());
        state.apply(1, &entry, &mut Vec::new());
        codec::hex(&codec::encode(&entry).unwrap())
    });
    let stored = rows(&state).into_iter().filter(|row| [36, 71, 72, 73].contains(&row.table));
    let stored = Vec::from_iter(stored.map(|row| codec::hex(&[row.key, row.row.unwrap()].concat())));
    assert_eq!(
        format!("{} {}", entries.join(" "), stored.join(" ")),
        "04ab95291300001f0801610000000000010001017001660165017300 \
         047b95ff4b00001f030161000001016101017607010164000000 0410526c4400001f0a01640101610000010161010176070000 \
         0405cbb25e00001f0b0101610101610100 610ae1223bec00000000000200010001017001660165017301 \
         61000000000000000000020a28ed064b020000000000030a76657273696f6e733d301266696c65733d39313262663664343836373007696e6865726974 \
         0000000000000003610a8484304b00 65610a4824a33301040161"
    );
}

#[test]
fn zookeepers_key_space_keeps_its_format() {
    use crate::state::zookeeper::{
        CreateMode, SessionHandshake, ZnodeAcl, ZnodeAclEntry, ZnodeImport, ZnodeOp, ZnodeWriteBatch,
        ZnodeWriteRequest, ZooKeeperChange, ZooKeeperCredentials, ZooKeeperErrorCode,
    };
    let handshake = SessionHandshake { session: 5, password: [1; 32], timeout: Duration::from_secs(4), zxid: 0 };
    let (timer, path, acl) =
        (Uuid::from_u64_pair(2, 5), || "/a".to_owned(), ZnodeAcl::from(vec![ZnodeAclEntry::everybody(23)]));
    let ops = vec![
        ZnodeOp::Create {
            path: path(),
            data: None,
            acl: ZnodeAcl::default(),
            mode: CreateMode::Ttl(7),
            is_sequential: false,
        },
        ZnodeOp::SetData { path: path(), data: Some("v".into()), version: 0 },
        ZnodeOp::SetAcl { path: path(), acl, version: -1 },
        ZnodeOp::Check { path: path(), version: 1 },
    ];
    let refused =
        vec![ZnodeOp::Refused(ZooKeeperErrorCode::QuotaExceeded), ZnodeOp::Delete { path: path(), version: -1 }];
    let credentials = ZooKeeperCredentials { address: Some([10, 0, 0, 1].into()), ..ZooKeeperCredentials::default() };
    let changes = [
        ZooKeeperChange::Open(handshake, SessionQuota { client: "c".into(), sessions: 1 }),
        ZooKeeperChange::Resume(handshake),
        ZooKeeperChange::Write(ZnodeWriteBatch {
            timer,
            time: 7,
            credentials,
            requests: vec![ZnodeWriteRequest::Ops(ops), ZnodeWriteRequest::Ops(refused)],
        }),
        ZooKeeperChange::Expire { timer, term: 9 },
        ZooKeeperChange::Reap,
        ZooKeeperChange::Import(ZnodeImport { zxid: 3, nodes: Vec::new() }),
    ];
    let mut state = State::default();
    state.upgrade(9, true);
    let entries = changes.map(|change| {
        let entry = entry(Command::ZooKeeper(change.into()));
        let response = state.apply(1, &entry, &mut Vec::new());
        codec::hex(&[codec::encode(&entry).unwrap(), codec::encode(&response.encode()).unwrap()].concat())
    });
    let stored = rows(&state).into_iter().filter(|row| row.key == b"\0a" || row.table > table::id::ZNODES);
    let stored = Vec::from_iter(stored.map(|row| codec::hex(&[row.key, row.row.unwrap()].concat())));
    assert_eq!(stored.len(), 3, "one row of each table");
    assert_eq!(
        format!("{} {} {}", entries.join(" "), stored.join(" "), state.digest()),
        "04da274e6d000021000a01010101010101010101010101010101010101010101010101010101010101010400000163010003\
         64773246020d000a01040001010101010101010101010101010101010101010101010101010101010101010163 041e11131\
         4000021010a01010101010101010101010101010101010101010101010101010101010101010400000003837698fb030d000\
         a02040001010101010101010101010101010101010101010101010101010101010101010163 049b15689300002102100000\
         00000000000200000000000000050701000a000001000002000400022f61000003070002022f610101760003022f6101012e\
         05776f726c6406616e796f6e650104022f61020002050d01022f6101000332b8981f040d040201000400022f610101070700\
         000000000001010101070702000000010001010101070702000200010001020101000d 047cb3b4ba0000210310000000000\
         00000020000000000000005090003f4dfcc86040d01 044b4350ef0000210400035e5fcdfb040d050100 0424b1c5c200002\
         105030000031c0099e4050d050300 0061017909a35b01017601012e05776f726c6406616e796f6e65030707010101070702\
         020000 000000000000000501ecf8993c0a02040001010101010101010101010101010101010101010101010101010101010\
         101010163 019d99c2f10300 c4f45bfa929ac568d6f6c222af05e9e0"
    );
}

#[test]
fn reports_of_instances_keep_their_bytes() {
    use crate::state::folder::{FolderChange, RolloutReport};
    let report = Some(RolloutReport { revision: 1, draft: "d".into(), error: "e".into() });
    let change =
        FolderChange::InstanceReport { prefix: "a".into(), host: "h".into(), instance: 7, previous: Some(6), report };
    let entry = entry(change.into());
    let mut state = State::default();
    state.upgrade(11, true);
    state.apply(1, &entry, &mut Vec::new());
    let (_, row) = state.reports(b"a").next().unwrap();
    let (_, incident) = (crate::state::folder::tables::INCIDENTS.of)(&state).prefix(b"", None).next().unwrap();
    let found = [codec::encode(&entry), codec::encode(row), codec::encode(&**incident)]
        .map(|bytes| codec::hex(&bytes.unwrap()));
    assert_eq!(
        found,
        [
            "045cdc3c7e00001f0c0161016807010601010164016500",
            "0bb9076f3001016401650000fce093040007",
            "0b579f0cb101680001016401650000fce09304000702"
        ]
    );
}

#[test]
fn rollouts_keep_their_bytes() {
    use crate::state::folder::{FolderChange, RolloutReport};
    let mut state = State::default();
    state.upgrade(10, true);
    for report in [Some(RolloutReport { revision: 1, draft: "d".into(), error: "e".into() }), None] {
        let report = FolderChange::Report { prefix: "a".into(), host: "h".into(), report };
        state.apply(1, &entry(report.into()), &mut Vec::new());
    }
    let rows = (crate::state::folder::tables::INCIDENTS.of)(&state).prefix(b"", None);
    let mut found = Vec::from_iter(rows.map(|(_, row)| codec::hex(&codec::encode(&**row).unwrap())));
    let retire = Command::from(FolderChange::RetireHost { prefix: "a".into(), host: "h".into() });
    found.push(codec::hex(&codec::encode(&entry(retire)).unwrap()));
    assert_eq!(
        found,
        [
            "0ae4021d8d01680101016401650000fce093040003",
            "0aa1d4712b01680001016401650000fce093040002",
            "042ebb0ba100001f090161016800"
        ]
    );
}

#[test]
fn campaigns_and_runs_of_jobs_keep_their_bytes() {
    let instance = CampaignInstance { node: "n".into(), id: "i".into(), service: "s".into() };
    let terms = CampaignTerms { lock: "l".into(), value: Some("v".into()), instance: Some(instance) };
    let bare = CampaignTerms { lock: "l".into(), value: None, instance: None };
    let run = JobRun { began: 1, ended: 2, period: Duration::from_secs(3), node: "n".into(), fence: 300 };
    let commands = [
        Command::Campaign(Campaign { session: id(), terms: terms.clone(), wait: None }.into()),
        Command::Campaign(Campaign { session: id(), terms: bare, wait: Some(Duration::from_secs(9)) }.into()),
        Command::Resign { lock: "l".into(), session: id() },
        Command::RecordRun { lock: "l".into(), run: run.clone().into() },
        Command::ForgetRun { lock: "l".into(), fence: 300 },
    ];
    let pinned = [
        "04084a97c5000027100102030405060708090a0b0c0d0e0f10016c01017601016e016901730000",
        "04449479e9000027100102030405060708090a0b0c0d0e0f10016c000001090000",
        "04b54505a0000028016c100102030405060708090a0b0c0d0e0f1000",
        "049f23285e000029016c01020300016efb2c0100",
        "045e83638200002a016cfb2c0100",
    ];
    for (command, hex) in commands.into_iter().zip(pinned) {
        assert_eq!(command.first_version(), 13, "{command:?}");
        check(entry(command), hex);
    }
    check(run, "0d9a5449b401020300016efb2c01");

    let candidacy = "0d689294b6016c01017601016e016901730100";
    let row: crate::state::campaign::Candidacy = codec::decode(&bytes(candidacy)).unwrap();
    assert_eq!((&row.terms, row.needs_validation), (&terms, false));
    check(row, candidacy);
}

#[test]
fn quotas_of_prefixes_keep_their_bytes() {
    use crate::state::prefix_quota::{KeySpace, PrefixQuota};
    let command = |space, bytes| Command::SetPrefixQuota { space, prefix: "/p".into(), bytes };
    let commands =
        [command(KeySpace::Consul, None), command(KeySpace::Etcd, Some(0)), command(KeySpace::ZooKeeper, Some(300))];
    let pinned =
        ["04e298031500002b00022f700000", "049236219d00002b01022f70010000", "041853871a00002b02022f7001fb2c0100"];
    for (command, hex) in commands.into_iter().zip(pinned) {
        assert_eq!(command.first_version(), 13, "{command:?}");
        check(entry(command), hex);
    }
    check(PrefixQuota { limit: 1, ceiling: 300 }, "0dd74ba1d401fb2c01");
}
