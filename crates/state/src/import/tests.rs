//! Imports snapshots that the tests write in Consul's format.

use flate2::Compression;
use flate2::write::GzEncoder;
use rmpv::Value;
use serde_json::json;

use super::*;
use crate::acl::{AccessControl, AccessLevel, AclResource};
use crate::codec::hex;
use crate::state::restore::RestoreStage;
use crate::state::{CommandEntry, CommandReply, LogTime, State};

const NOW: u64 = 1_800_000_000_000;
const INDEX: u64 = 7_000_000;

fn id(number: u128) -> String {
    Uuid::from_u128(number << 64).to_string()
}

fn value(json: &serde_json::Value) -> Value {
    match json {
        serde_json::Value::Null => Value::Nil,
        serde_json::Value::Bool(flag) => (*flag).into(),
        serde_json::Value::Number(number) => number.as_u64().unwrap().into(),
        // Each character stands for one byte.
        serde_json::Value::String(text) => Value::Binary(text.chars().map(|c| c as u8).collect()),
        serde_json::Value::Array(list) => list.iter().map(value).collect(),
        serde_json::Value::Object(map) => Value::Map(map.iter().map(|(k, v)| (k.as_str().into(), value(v))).collect()),
    }
}

fn time(millis: u64) -> String {
    let bytes = [&[1][..], &(millis / 1000 + 62_135_596_800).to_be_bytes(), &[0, 0, 0, 0, 255, 255]].concat();
    bytes.into_iter().map(char::from).collect()
}

fn content(records: &[(u8, serde_json::Value)]) -> Vec<u8> {
    let mut content = Vec::new();
    rmpv::encode::write_value(&mut content, &value(&json!({"LastIndex": INDEX}))).unwrap();
    for (kind, record) in records {
        content.push(*kind);
        rmpv::encode::write_value(&mut content, &value(record)).unwrap();
    }
    content
}

fn packed(content: &[u8]) -> Vec<u8> {
    let meta =
        json!({"Version": 1, "ID": "2-9-1", "Index": INDEX, "Term": 2, "Peers": "", "Configuration": {"Servers": []},
        "ConfigurationIndex": 1, "Size": content.len()})
        .to_string();
    let sums = format!("{}  state.bin\n{}  meta.json\n", hex(&Sha256::digest(content)), hex(&Sha256::digest(&meta)));
    let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (name, bytes) in [("meta.json", meta.as_bytes()), ("state.bin", content), ("SHA256SUMS", sums.as_bytes())] {
        let mut header = tar::Header::new_ustar();
        header.set_size(bytes.len() as u64);
        tar.append_data(&mut header, name, bytes).unwrap();
    }
    tar.into_inner().unwrap().finish().unwrap()
}

fn apply(state: &mut State, time: u64, command: Command) -> std::result::Result<CommandReply, state::refusal::Refusal> {
    state.apply(1, &CommandEntry::new(LogTime(time), command), &mut Vec::new()).reply
}

/// The state of a new cluster after the restore.
fn restored(records: &[(u8, serde_json::Value)]) -> (State, ImportReport) {
    let (archive, report) = read(&mut &packed(&content(records))[..], NOW).unwrap();
    let (mut state, seal) = (State::default(), RestoreStage::Seal { parts: archive.chunks.len() as u32 });
    let parts = (0..).zip(archive.chunks).map(|(number, rows)| RestoreStage::Part { number, rows });
    for stage in [RestoreStage::Begin { foreign: true }].into_iter().chain(parts).chain([seal, RestoreStage::Switch]) {
        assert_eq!(apply(&mut state, 0, Command::Restore { id: Uuid::nil(), stage }), Ok(CommandReply::Done(true)));
    }
    (state, report.unwrap())
}

#[test]
fn keys_keep_their_bytes_and_flags_and_no_index_goes_back() {
    let key = json!({"Key": "a", "Value": "\u{ff}\0", "Flags": u64::MAX, "LockIndex": 3, "Session": "", "Later": {}});
    let (state, report) =
        restored(&[(2, key), (2, json!({"Key": "empty", "Value": null})), (5, json!({"Key": "gone"}))]);
    let row = state.kv().get(b"a").unwrap();
    assert_eq!((&row.value[..], row.flags, row.lock_index), (&[255, 0][..], u64::MAX, 3));
    assert!(row.modify_index > INDEX && state.kv().len() == 2);
    assert_eq!((report.imported["keys"], report.notes.len()), (2, 0));
}

#[test]
fn a_lock_stays_blocked_for_twice_the_ttl_of_its_session() {
    let session = json!({"ID": id(1), "Node": "n", "TTL": "15s", "LockDelay": 1_000_000_000, "Behavior": "release"});
    let node = json!({"Node": "n", "Address": "10.0.0.1"});
    let (mut state, report) = restored(&[(0, node), (2, json!({"Key": "lock", "Session": id(1)})), (3, session)]);
    assert_eq!(report.lock_delay, Duration::from_secs(60));
    let session = Uuid::from_u128(2);
    apply(
        &mut state,
        0,
        Command::SessionCreate { id: session, session: Session { node: "n".into(), ..Session::default() } },
    )
    .unwrap();
    let acquire = || Command::KvAcquire { key: "lock".into(), value: Default::default(), flags: 0, session };
    assert_eq!(apply(&mut state, 29_999, acquire()), Ok(CommandReply::Done(false)));
    assert!(matches!(apply(&mut state, 30_001, acquire()), Ok(CommandReply::Granted { fence }) if fence > INDEX));
}

#[test]
fn tokens_keep_their_secrets_and_never_gain_rights() {
    let token = |number, secret: &str, more: serde_json::Value| {
        let mut token = json!({"AccessorID": id(number), "SecretID": secret, "CreateTime": time(NOW)});
        token.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        (17, token)
    };
    let shop = json!({"ID": id(20), "Name": "outdated"});
    let (state, report) = restored(&[
        token(1, "writer", json!({"Policies": [shop, {"ID": id(99), "Name": "deleted"}]})),
        token(2, "expired", json!({"Policies": [shop], "ExpirationTime": time(NOW - 1000)})),
        token(3, "legacy", json!({"Type": "client", "Rules": "key \"shop/\" { policy = \"read\" }"})),
        token(4, "limited", json!({"Policies": [shop, {"ID": id(21)}]})),
        token(5, "login", json!({"AuthMethod": "ci", "Roles": [{"ID": id(30)}]})),
        (19, json!({"ID": id(20), "Name": "shop", "Rules": "key_prefix \"shop/\" { policy = \"write\" }"})),
        (19, json!({"ID": id(21), "Name": "", "Rules": "key_prefix \"shop/\" { policy = \"deny\" }"})),
        (23, json!({"ID": id(30), "Name": "dns", "TemplatedPolicies": [{"TemplateName": "builtin/dns"}]})),
        (25, json!({"ID": id(40), "AuthMethod": "ci", "BindType": "role", "BindName": "dns"})),
        (27, json!({"Name": "ci", "Type": "jwt", "MaxTokenTTL": 0, "Config": {"JWKSURL": "http://a"}})),
    ]);
    let control = AccessControl::new(AccessLevel::Deny, false, "dc1");
    let access = |secret, resource| {
        control.permissions(&state, secret).ok().map(|permissions| permissions.access(resource, "shop/a"))
    };
    let found = ["writer", "expired", "legacy", "limited", ""].map(|secret| access(secret, AclResource::Key));
    assert_eq!(found, [Some(AccessLevel::Write), None, Some(AccessLevel::Read), None, Some(AccessLevel::Deny)]);
    assert_eq!(access("login", AclResource::Query), Some(AccessLevel::Read));
    assert_eq!(state.acl().binding_rules_of(Some("ci")).count(), 1);
    assert_eq!(report.notes["tokens not imported: they have expired"].examples, [id(2)]);
    assert!(state.bootstrapped() > 0);
}

fn entry(kind: &str, fields: serde_json::Value) -> (u8, serde_json::Value) {
    let mut bytes = Vec::new();
    for part in [json!(kind), json!({"Entry": fields})] {
        rmpv::encode::write_value(&mut bytes, &value(&part)).unwrap();
    }
    (22, json!(bytes.into_iter().map(char::from).collect::<String>()))
}

/// The examples of the note that begins like this.
fn noted<'a>(report: &'a ImportReport, beginning: &str) -> Vec<&'a str> {
    let notes = report.notes.iter().filter(|(sentence, _)| sentence.starts_with(beginning));
    notes.flat_map(|(_, note)| note.examples.iter().map(String::as_str)).collect()
}

#[test]
fn a_service_keeps_its_default_port_and_the_report_names_each_lost_field() {
    let ports = json!([{"Name": "grpc", "Port": 9090}, {"Name": "http", "Port": 8080, "Default": true}]);
    let service =
        json!({"ID": "shop", "Service": "shop", "Port": 0, "Ports": ports, "Proxy": {"Later": 1, "Empty": ""}});
    let check = json!({"CheckID": "disk", "Status": "critical", "Output": "x".repeat(MAX_CHECK_OUTPUT + 1)});
    let (state, report) = restored(&[
        (0, json!({"Node": "n", "Address": "10.0.0.1", "Locality": {"Zone": "a"}, "ModifyIndex": 7})),
        (0, json!({"Node": "n", "Address": "10.0.0.1", "Service": service})),
        (0, json!({"Node": "n", "Address": "10.0.0.1", "Check": check})),
        (2, json!({"Key": "a", "Later": true})),
    ]);
    assert_eq!(state.catalog().service("n", "shop").unwrap().service.port, 8080);
    assert_eq!(
        Vec::from_iter(report.notes.iter().map(|(sentence, note)| format!("{sentence}: {}", note.examples.concat()))),
        [
            "checks have their output or notes cut to 65536 bytes: n/disk",
            "keys lose the field Later: a",
            "nodes lose the field Locality: n",
            "services keep only the default one of their named ports: n/shop",
            "services lose the field Proxy.Later: n/shop",
        ]
    );
    assert_eq!(report.imported["checks"], 1);
}

#[test]
fn rules_with_trailing_commas_or_escapes_keep_their_grants() {
    for rules in [r#"{"key": {"web": {"policy": "read",},},}"#, r#"key "\x77eb" { policy = "read" }"#] {
        let (state, report) = restored(&[
            (19, json!({"ID": id(1), "Name": "p", "Rules": rules})),
            (17, json!({"AccessorID": id(2), "SecretID": "linked", "Policies": [{"ID": id(1)}]})),
            (17, json!({"AccessorID": id(3), "SecretID": "legacy", "Rules": rules})),
        ]);
        let control = AccessControl::new(AccessLevel::Deny, false, "dc1");
        let access = |secret| {
            control.permissions(&state, secret).ok().map(|permissions| permissions.access(AclResource::Key, "web"))
        };
        assert_eq!(["linked", "legacy"].map(access), [Some(AccessLevel::Read); 2], "{rules}");
        assert!(noted(&report, "policies ").is_empty(), "{rules}");
    }
}

#[test]
fn rules_mean_what_they_meant_in_consul_however_they_are_spelled() {
    let access = |field: &str, rules: &str| {
        let mut token = json!({"AccessorID": id(2), "SecretID": "t"});
        token[field] = if field == "Rules" { rules.into() } else { json!([{"ID": id(1)}]) };
        let (state, _) = restored(&[(19, json!({"ID": id(1), "Name": "p", "Rules": rules})), (17, token)]);
        let permissions = AccessControl::new(AccessLevel::Deny, false, "dc1").permissions(&state, "t").unwrap();
        [(AclResource::Key, "a"), (AclResource::Key, "s/x"), (AclResource::Acl, ""), (AclResource::Intention, "web")]
            .map(|(resource, name)| permissions.access(resource, name).name())
            .join(" ")
    };
    for (rules, expected) in [
        (r#"acl = "write" key_prefix "" { policy = "write" }"#, "deny deny deny deny"),
        (r#"key "" { policy = "write" } Key "s/" { policy = "deny" }"#, "write deny deny deny"),
        (r#"{"key": {"s/": {"policy": "read"}}, "key": {"": {"policy": "write"}}}"#, "write read deny deny"),
        (r#"key "s/" { policy = "read" } key_prefix "" { policy = "write" }"#, "deny read deny deny"),
        (r#"service "w" { policy = "read" intentions = "write" }"#, "deny deny deny write"),
    ] {
        assert_eq!(access("Rules", rules), expected, "{rules}");
    }
    let rules = r#"acl = "read" key_prefix "" { policy = "write" } Key_Prefix "s/" { Policy = "read" }"#;
    assert_eq!(access("Policies", rules), "write read read deny");
    let repeated = r#"acl = "write" acl = "read" key "a" { policy = "write" Policy = "read" }
        service "web" { policy = "read" intentions = "write" intentions = "read" }"#;
    assert_eq!(access("Policies", repeated), "read deny read read");
    assert_eq!(access("Rules", repeated), "read deny deny read");
}

#[test]
fn an_anonymous_token_that_would_lose_its_deny_rules_refuses_the_snapshot() {
    let records = [
        (19, json!({"ID": id(1), "Name": "", "Rules": "key_prefix \"\" { policy = \"deny\" }"})),
        (17, json!({"AccessorID": state::acl::ANONYMOUS, "SecretID": "anonymous", "Policies": [{"ID": id(1)}]})),
    ];
    let refusal = read(&mut &packed(&content(&records))[..], NOW).err().unwrap().to_string();
    assert!(refusal.contains("the anonymous token cannot be imported"), "{refusal}");
}

#[test]
fn no_instance_passes_because_its_failing_check_is_too_long() {
    for field in ["Name", "CheckID"] {
        let mut check = json!({"CheckID": "c", "Name": "c", "ServiceID": "web", "Status": "critical"});
        check[field] = "x".repeat(600).into();
        let (state, report) = restored(&[
            (0, json!({"Node": "n", "Address": "10.0.0.1", "Service": {"ID": "web", "Service": "web"}})),
            (0, json!({"Node": "n", "Address": "10.0.0.1", "Check": check})),
        ]);
        let checks = state.catalog().checks_on("n").map(|row| (&*row.check.service_id, row.check.status));
        assert_eq!(Vec::from_iter(checks), [("web", CheckStatus::Critical)], "{report}");
        assert_eq!(state.catalog().check("n", "c").is_some(), field == "Name", "{report}");
    }
}

#[test]
fn of_two_intentions_with_the_same_names_the_higher_precedence_counts() {
    let intention = |namespace: &str, precedence: u8, action: &str| {
        let record = json!({"SourceNS": namespace, "SourceName": "*", "DestinationName": "db",
            "Precedence": precedence, "Action": action});
        (12, record)
    };
    for (high, low) in [("deny", "allow"), ("allow", "deny")] {
        let mut records = [intention("default", 8, high), intention("*", 7, low)];
        for _ in 0..2 {
            records.reverse();
            let all = Vec::from_iter(restored(&records).0.config().intentions().map(|intention| intention.to_string()));
            assert_eq!(all, [format!("* => db ({high})")]);
        }
    }
}

#[test]
fn a_long_description_costs_no_policy_and_no_token() {
    let policy =
        |number, bytes| (19, json!({"ID": id(number), "Name": format!("p{number}"), "Description": "x".repeat(bytes)}));
    let token = json!({"AccessorID": id(3), "SecretID": "s", "Policies": [{"ID": id(1)}, {"ID": id(2)}]});
    let (state, report) = restored(&[(17, token), policy(1, 600), policy(2, 20_000)]);
    let length = |number: u128| state.acl().policy(Uuid::from_u128(number << 64)).unwrap().policy.description.len();
    assert_eq!((length(1), length(2), report.imported["tokens"]), (600, 16_384, 1));
    assert_eq!((noted(&report, "policies have their description cut"), report.notes.len()), (vec!["p2"], 1));
}

#[test]
fn a_long_description_needs_cluster_version_9() {
    let mut state = State::default();
    for (version, is_refused) in [(8, true), (9, false)] {
        apply(&mut state, 0, Command::Cluster(state::ClusterChange::Upgrade { version, new: true })).unwrap();
        let policy = state::acl::AclPolicy { name: "p".into(), description: "x".repeat(513), ..Default::default() };
        let change = state::acl::AclChange::SetPolicy { id: Uuid::max(), new: true, policy };
        assert_eq!(apply(&mut state, 0, Command::Acl(change.into())).is_err(), is_refused);
    }
}

#[test]
fn entries_lose_what_quorate_lacks_and_none_stays_without_what_it_needs() {
    let split = |name: &str| entry("service-splitter", json!({"Name": name, "Splits": [{"Weight": 100}]}));
    let resolver = |name: &str, to: &str| {
        let failover = json!({"*": {"Service": to, "ServiceSubset": "v1"}});
        entry("service-resolver", json!({"Name": name, "Subsets": {"v1": {}}, "Failover": failover}))
    };
    let permissions = json!([{"Action": "allow", "HTTP": {"PathPrefix": "/"}}]);
    let (mut state, report) = restored(&[
        split("db"),
        entry("service-defaults", json!({"Name": "db", "Protocol": "http", "EnvoyExtensions": [{"Name": "lua"}]})),
        split("plain"),
        resolver("a", "b"),
        resolver("b", "gone"),
        entry("service-intentions", json!({"Name": "plain", "Sources": [{"Name": "web", "Permissions": permissions}]})),
    ]);
    assert_eq!(noted(&report, "config entries lose a setting: EnvoyExtensions"), ["service-defaults/db"]);
    assert_eq!(noted(&report, "config entries are only stored"), ["service-splitter/db"]);
    let left_out = noted(&report, "config entries not imported");
    assert_eq!(left_out, ["service-resolver/b", "service-splitter/plain", "service-resolver/a"]);
    assert_eq!(noted(&report, "intentions deny"), ["web => plain"]);
    assert_eq!(
        Vec::from_iter(state.config().intentions().map(|intention| intention.to_string())),
        ["web => plain (deny)"]
    );

    apply(&mut state, 0, Command::Cluster(state::ClusterChange::Upgrade { version: 8, new: true })).unwrap();
    let entry =
        state::config::StoredConfigEntry { kind: "proxy-defaults".into(), name: "global".into(), fields: "{}".into() };
    let set = state::config::ConfigChange::Set { entry, cas: None };
    assert_eq!(apply(&mut state, 0, Command::Config(set.into())), Ok(CommandReply::Done(true)));
}

#[test]
fn many_intentions_lose_their_descriptions_and_too_many_are_refused_with_the_cure() {
    let intentions = |count, digits| {
        let source =
            |number| json!({"Name": format!("{number:0digits$}"), "Action": "allow", "Description": "x".repeat(500)});
        [entry("service-intentions", json!({"Name": "db", "Sources": Vec::from_iter((0..count).map(source))}))]
    };
    let (state, report) = restored(&intentions(1_000, 4_usize));
    assert_eq!((state.config().intentions().count(), noted(&report, "services have so many")), (1_000, vec!["db"]));
    let error = read(&mut &packed(&content(&intentions(1_100, 500)))[..], NOW).unwrap_err().to_string();
    assert!(
        error.starts_with("this snapshot of Consul cannot be imported") && error.contains("Delete some"),
        "{error}"
    );
}

#[test]
fn intentions_and_config_entries_are_taken_over_and_never_allow_more() {
    let (web, jwt) = (json!({"Name": "web", "Action": "allow", "Later": ""}), json!({"Providers": [{"Name": "okta"}]}));
    let (state, report) = restored(&[
        (
            12,
            json!({"ID": id(1), "SourceName": "api", "DestinationName": "db", "Action": "allow", "CreatedAt": time(NOW)}),
        ),
        (12, json!({"SourceNS": "team", "SourceName": "web", "DestinationName": "mail", "Action": "allow"})),
        (12, json!({"SourceName": "*", "DestinationName": "Queue", "Action": "deny"})),
        entry(
            "service-intentions",
            json!({"Name": "db", "Sources": [web, {"Name": "far", "Peer": "p", "Action": "allow"}]}),
        ),
        entry("service-intentions", json!({"Name": "admin", "Sources": [web], "JWT": jwt})),
        entry("service-defaults", json!({"Name": "web", "Protocol": "http", "Unknown": null, "ModifyIndex": 9})),
        entry("ingress-gateway", json!({"Name": "in"})),
    ]);
    let all = Vec::from_iter(state.config().intentions().map(|intention| intention.to_string()));
    assert_eq!(all, ["* => Queue (deny)", "web => admin (deny)", "api => db (allow)", "web => db (allow)"], "{report}");
    assert_eq!(state.config().get("service-defaults", "web").unwrap().entry().protocol(), Some("http"));
    assert_eq!((report.imported["intentions"], report.imported["config entries"], report.notes.len()), (4, 1, 4));
    assert_eq!(state.config().intentions_to("queue").count(), 1, "a denial holds for every spelling");
}

#[test]
fn what_is_left_out_is_counted() {
    let peer = json!({"Node": "far", "Address": "10.0.0.1", "PeerName": "other"});
    let (state, report) = restored(&[(32, json!("a")), (32, json!("b")), (55, json!([])), (0, peer)]);
    assert_eq!(Vec::from_iter(report.notes.values().map(|note| note.count)), [1, 1, 2], "{report}");
    assert_eq!(state.catalog().counts().nodes, 0);
}

#[test]
fn a_damaged_snapshot_is_refused_as_a_whole() {
    let whole = content(&[(2, json!({"Key": "a", "Value": "one"}))]);
    for cut in (0..whole.len()).filter(|cut| *cut != content(&[]).len()) {
        assert!(read(&mut &packed(&whole[..cut])[..], NOW).is_err(), "{cut} bytes of the content");
    }
    let file = packed(&whole);
    assert!((0..file.len()).all(|cut| read(&mut &file[..cut], NOW).is_err()));
    let enterprise = read(&mut &packed(&content(&[(64, json!({}))]))[..], NOW).unwrap_err();
    assert!(enterprise.to_string().contains("Enterprise"), "{enterprise}");
}

#[test]
fn a_record_is_refused_by_what_it_announces() {
    let many = [&[0xdd][..], &12_000_000_u32.to_be_bytes()].concat();
    let long = [&[0xdb][..], &u32::MAX.to_be_bytes()].concat();
    let nested = [&[0xdc, 0xff, 0xff][..]; 5].concat();
    // Consul encodes a config entry twice.
    let twice = [&[0xa5][..], &many].concat();
    for (kind, record) in [(2, &many), (2, &long), (17, &nested), (22, &twice)] {
        let error = read(&mut &packed(&[&content(&[]), &[kind][..], record].concat())[..], NOW).unwrap_err();
        assert!(error.to_string().contains("a record has more than 16777216 bytes or 262144 values"), "{error}");
    }
}

#[test]
fn records_count_against_the_capacity_while_they_arrive() {
    let capacity = {
        let (mut state, quota) = (State::default(), Some(1));
        apply(&mut state, 0, Command::Cluster(state::ClusterChange::Upgrade { version: 8, new: true })).unwrap();
        let change = state::ClusterChange::Configure { enforce_agent_tokens: None, lock_delay: None, quota };
        apply(&mut state, 0, Command::Cluster(change)).unwrap();
        RestoreCapacity::of(&state)
    };
    // Keys go into the state at once, and tokens wait.
    for kind in [2, 17] {
        let mut foreign = ForeignStateFile { capacity, import: Ok(Box::default()) };
        foreign.feed(&content(&[])).unwrap();
        let refused = (0..100).find_map(|number| {
            let fields = [("Key", Value::from(number.to_string())), ("Value", Value::Binary(vec![0; 4_000_000]))];
            let mut record = vec![kind];
            let fields = fields.map(|(name, value)| (name.into(), value));
            rmpv::encode::write_value(&mut record, &Value::Map(fields.into())).unwrap();
            Some((number, foreign.feed(&record).err()?))
        });
        assert!(
            matches!(&refused, Some((16, Error::TooLarge(reason))) if reason.contains("Raise the quota")),
            "{refused:?}"
        );
    }
}

#[test]
fn the_values_of_config_entries_are_bounded() {
    let mut import = Box::<ConsulSnapshotImporter>::default();
    import.config.values = IMPORT_CONFIG_VALUES - 1_000;
    let mut foreign = ForeignStateFile { capacity: RestoreCapacity::default(), import: Ok(import) };
    let intention = |permissions| (12, json!({"SourceName": "a", "DestinationName": "b", "Permissions": permissions}));
    let (small, large) = (content(&[intention(vec![1; 900])]), content(&[intention(vec![1; 100])]));
    foreign.feed(&small).unwrap();
    let error = foreign.feed(&large[content(&[]).len()..]).unwrap_err();
    assert!(error.to_string().contains("config entries and intentions of the snapshot have more than"), "{error}");
}

#[test]
fn a_snapshot_that_arrives_byte_by_byte_gives_the_same_backup() {
    let policy = json!({"ID": id(1), "Name": "p", "Rules": ""});
    let file = packed(&content(&[(2, json!({"Key": "a", "Value": "one"})), (19, policy), (2, json!({"Key": "b"}))]));
    let mut foreign = ForeignStateFile { capacity: RestoreCapacity::default(), import: Ok(Box::default()) };
    let (whole, report) = read(&mut &file[..], NOW).unwrap();
    let mut tar = tar::Archive::new(flate2::read::GzDecoder::new(&file[..]));
    let mut plain = Vec::new();
    tar.entries().unwrap().nth(1).unwrap().unwrap().read_to_end(&mut plain).unwrap();
    plain.chunks(1).try_for_each(|byte| foreign.feed(byte)).unwrap();
    let (state, own) = foreign.import.unwrap().finish(&mut whole.meta.clone(), NOW).unwrap();
    assert_eq!((state.digest(), own.imported["keys"], own.imported["policies"]), (whole.state.digest(), 2, 1));
    assert_eq!(Some(own), report);
}
