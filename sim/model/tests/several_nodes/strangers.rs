//! Nothing enters the log without a permission, and no transaction tells of keys that its caller may not read (A7).

use futures_util::future::join_all;
use quorate_model::{ok, status, text};
use quorate_node::http::routes;
use quorate_node::zookeeper::wire::{ConnectHandshake, JuteWriter, opcode};
use serde_json::{Value, json};

use crate::testbed::{DEFAULT_DENY, MANAGEMENT, Testbed};
use crate::zookeeper::Session;
use crate::{Checked, ensure};

const PORTS: &str = "ports { etcd = 2379\n zookeeper = 2181 }";
/// The id of nothing.
const MISSING: &str = "20000000-0000-4000-8000-000000000002";

/// The beginning of a path, a query and a body. Each route also gets `{}` without a query. `$` is a name or an id.
const EXAMPLES: &[(&str, &str, &str)] = &[
    ("/v1/kv/", "recurse", ""),
    ("/v1/kv/", "cas=1", ""),
    ("/v1/kv/", "acquire=$", ""),
    ("/v1/kv/", "release=$", ""),
    ("/v1/kv/", "lock=x&fence=1", ""),
    ("/v1/lock/", "session=$", ""),
    ("/v1/lock/", "session=$&service=x", ""),
    ("/v1/lock/", "ttl=15s", "value"),
    ("/v1/lock/", "ttl=15s&candidate=$&service=$", ""),
    ("/v1/lock/", "candidate=$", ""),
    ("/v1/job/", "fence=1", r#"{"Began": 1, "PeriodMs": 60000}"#),
    ("/v1/quota", "space=consul&prefix=x&bytes=1", ""),
    ("/v1/quota", "space=etcd&prefix=", ""),
    ("/v1/txn", "", "[]"),
    ("/v1/folder/content/", "", r#"{"Delete": ["$"]}"#),
    ("/v1/folder/content/", "", r#"{"Draft": "x"}"#),
    ("/v1/folder/draft/", "name=x", ""),
    ("/v1/folder/draft/", "name=x&merge", ""),
    ("/v1/folder/amend/", "cas=0", r#"{"Draft": "x", "Base": 1}"#),
    ("/v1/folder/report/", "host=x", r#"{"Host": "x"}"#),
    ("/v1/catalog/register", "", r#"{"Node": "$", "Address": "a"}"#),
    ("/v1/catalog/register", "", r#"{"Node": "$", "SkipNodeUpdate": true}"#),
    ("/v1/catalog/deregister", "", r#"{"Node": "$"}"#),
    ("/v1/catalog/deregister", "", r#"{"Node": "x", "ServiceID": "$"}"#),
    ("/v1/catalog/deregister", "", r#"{"Node": "x", "CheckID": "$"}"#),
    ("/v1/coordinate/update", "", r#"{"Node": "$", "Coord": {"Vec": [0, 0, 0, 0, 0, 0, 0, 0]}}"#),
    ("/v1/query", "", r#"{"Session": "$", "Service": {"Service": "x"}}"#),
    ("/v1/query", "", r#"{"Name": "x", "Service": {"Service": "x"}}"#),
    ("/v1/agent/service/register", "", r#"{"Name": "x"}"#),
    ("/v1/agent/check/register", "", r#"{"Name": "x", "TTL": "1h"}"#),
    ("/v1/agent/check/update/", "", r#"{"Status": "passing"}"#),
    ("/v1/agent/maintenance", "enable=true", ""),
    ("/v1/agent/service/maintenance/", "enable=true", ""),
    ("/v1/agent/connect/authorize", "", r#"{"Target": "x", "ClientCertURI": "spiffe://a/ns/default/dc/a/svc/a"}"#),
    ("/v1/config", "", r#"{"Kind": "service-defaults", "Name": "x"}"#),
    ("/v1/connect/intentions", "", INTENTION),
    ("/v1/connect/intentions/", "source=x&destination=x", INTENTION),
    ("/v1/connect/intentions/match", "by=source&name=x", ""),
];

const INTENTION: &str = r#"{"SourceName": "x", "DestinationName": "x", "Action": "deny"}"#;

/// Paths of etcd's gateway, and a body for them.
const ETCD: &[(&str, &str)] = &[
    ("kv/range kv/put kv/deleterange lock/unlock", r#"{"key": "eA=="}"#),
    ("kv/txn", r#"{"failure": [{"request_delete_range": {"key": "eQ=="}}]}"#),
    ("kv/txn", r#"{"success": [{"request_txn": {}}]}"#),
    ("kv/compaction", r#"{"revision": 1}"#),
    ("watch", r#"{"create_request": {"key": "eA=="}}"#),
    ("lease/grant", r#"{"TTL": 60}"#),
    ("lease/revoke lease/keepalive lease/timetolive", r#"{"ID": 1}"#),
    ("lease/revoke lease/keepalive lease/timetolive", r#"{"ID": 2}"#),
    ("kv/txn lease/leases cluster/member/list auth/status maintenance/status maintenance/defragment", "{}"),
    ("maintenance/transfer-leadership maintenance/hash maintenance/hashkv maintenance/snapshot", "{}"),
    ("maintenance/alarm", r#"{"action": "DEACTIVATE", "alarm": "NOSPACE"}"#),
    ("auth/enable auth/disable auth/user/list auth/role/list", "{}"),
    ("auth/user/add auth/user/changepw auth/user/get auth/user/delete", r#"{"name": "x", "password": "x"}"#),
    ("auth/user/grant auth/user/revoke auth/role/add auth/role/get", r#"{"name": "x", "user": "x", "role": "x"}"#),
    ("auth/role/grant auth/role/revoke auth/role/delete", r#"{"name": "x", "role": "x", "perm": {"key": "eA=="}}"#),
    ("auth/authenticate", r#"{"name": "x", "password": "anonymous"}"#),
    ("lock/lock election/campaign election/leader election/observe", r#"{"name": "eA=="}"#),
    ("lock/lock election/campaign", r#"{"name": "eA==", "lease": 1}"#),
    ("election/proclaim election/resign", r#"{"leader": {"name": "eA==", "key": "eA==", "rev": 2, "lease": 1}}"#),
];

/// Collects the requests that were written to the log, or that the server did not understand.
struct Audit<'a> {
    testbed: &'a Testbed,
    entries: u64,
    wrong: Vec<String>,
}

impl Audit<'_> {
    async fn new(testbed: &Testbed) -> Checked<Audit<'_>> {
        Ok(Audit { testbed, entries: testbed.stat("s1", "entries").await?, wrong: Vec::new() })
    }

    async fn note(&mut self, request: &str, is_understood: bool) -> Checked {
        let before = std::mem::replace(&mut self.entries, self.testbed.stat("s1", "entries").await?);
        self.wrong.extend((self.entries > before).then(|| format!("{request} is written to the log")));
        self.wrong.extend((!is_understood).then(|| format!("{request} needs a valid example")));
        Ok(())
    }

    fn finish(self) -> Checked {
        ensure!(self.wrong.is_empty(), "{}", self.wrong.join("\n"))
    }
}

fn kv(verb: &str, key: &str) -> Value {
    json!({"KV": {"Verb": verb, "Key": key}})
}

fn end_session(id: &str) -> Value {
    json!({"Session": {"Verb": "delete", "Session": {"ID": id}}})
}

async fn create_query(t: &Testbed) -> Checked<String> {
    let session = t.at("s1").create("/v1/session/create", json!({})).await?;
    let query = json!({"Session": session, "Service": {"Service": "x"}});
    let created = t.at("s1").expect("POST /v1/query", query, status(200)).await?;
    Ok(text(&created["ID"]).into())
}

pub async fn requests_without_a_token(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, PORTS, "disable_coordinates = false"]).await?;
    let manager = t.at("s1");
    let node = json!({"Node": "x", "Address": "a", "Service": {"Service": "x"}, "Check": {"Name": "x"}});
    manager.put("/v1/catalog/register", node).await?;
    manager.put("/v1/agent/service/register", json!({"Name": "x", "Check": {"CheckID": "x", "TTL": "1h"}})).await?;
    manager.put("/v1/kv/x", "1".into()).await?;
    manager.expect("POST /v3/lease/grant", json!({"ID": 1, "TTL": 3600}), status(200)).await?;
    let session = manager.create("/v1/session/create", json!({})).await?;
    let names = ["x", "any", "service-defaults/x", MISSING, &session, &create_query(t).await?];
    t.sleep(10.0).await;

    let mut audit = Audit::new(t).await?;
    send_routes(&mut audit, &names).await?;
    send_verbs(&mut audit, &["x", MISSING, &session]).await?;
    send_etcd_calls(&mut audit).await?;
    t.sleep(30.0).await;
    audit.note("a coordinate or a sync", true).await?;
    send_opcodes(&mut audit).await?;
    audit.finish()
}

async fn send_routes(audit: &mut Audit<'_>, names: &[&str]) -> Checked {
    let stranger = audit.testbed.at("s1").with("");
    for route in routes::all() {
        let path =
            String::from_iter(route.path.split(['{', '}']).zip(0..).map(|(it, n)| if n == 1 { "$" } else { it }));
        let mut is_understood = false;
        for (_, query, body) in EXAMPLES.iter().filter(|it| path.starts_with(it.0)).chain([&("", "", "{}")]) {
            let line = format!("{} {path}?{query}", route.method);
            for name in if line.contains('$') || body.contains('$') { names } else { &names[..1] } {
                let response = stranger.send(&line.replace('$', name), body.replace('$', name).into()).await;
                is_understood |= matches!(response.status, 200..400 | 403 | 404);
            }
        }
        audit.note(&format!("{} {}", route.method, route.path), is_understood).await?;
    }
    Ok(())
}

/// Sends each verb of the manual alone, and behind an operation that looks like a write.
async fn send_verbs(audit: &mut Audit<'_>, names: &[&str]) -> Checked {
    let stranger = audit.testbed.at("s1").with("");
    let manual =
        include_str!("../../../../docs/guides/keys.md").split_once("| verb |").unwrap().1.split_once("\n\n").unwrap().0;
    let cells = manual.lines().skip(2).filter_map(|line| line.split('|').nth(1));
    for verb in cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)) {
        let mut is_understood = true;
        for name in names {
            for operation in [
                kv(verb, name),
                json!({"Session": {"Verb": verb, "Session": {"ID": name}}}),
                json!({"Node": {"Verb": verb, "Node": {"Node": name, "Address": "a"}}}),
                json!({"Service": {"Verb": verb, "Node": "x", "Service": {"ID": name}}}),
                json!({"Check": {"Verb": verb, "Check": {"Node": "x", "CheckID": name}}}),
            ] {
                for body in [json!([operation]), json!([end_session(MISSING), operation])] {
                    is_understood &= matches!(stranger.send("PUT /v1/txn", body).await.status, 200 | 409);
                }
            }
        }
        audit.note(&format!("the verb {verb}"), is_understood).await?;
    }
    Ok(())
}

async fn send_etcd_calls(audit: &mut Audit<'_>) -> Checked {
    let manager = audit.testbed.at("s1");
    for (path, body) in ETCD.iter().flat_map(|(paths, body)| paths.split(' ').map(move |path| (path, *body))) {
        let response = manager.with("").send(&format!("POST /v3/{path}"), body.into()).await;
        let is_understood =
            matches!(response.status, 200 | 401 | 403) || response.body.to_string().contains("user name");
        audit.note(&format!("{path} with {}", response.body), is_understood).await?;
    }
    // The metric has two series for each row of the routing table. The gateway lacks RangeStream and gRPC's health service.
    let metrics = manager.get("/v1/agent/metrics?format=prometheus").await?;
    let series = Vec::from_iter(text(&metrics).lines().filter(|line| line.starts_with("quorate_etcd_calls_total{")));
    for call in series.chunks(2).filter(|call| !call[0].contains("Health/") && !call[0].contains("RangeStream")) {
        audit.note(call[0], call.iter().any(|line| !line.ends_with(" 0"))).await?;
    }
    ensure!(!series.is_empty(), "no metric lists the calls")
}

/// Fields that are valid for an opcode. The server ignores those that follow the last one.
fn fields<'a>(out: &'a mut JuteWriter, code: i32, path: &str) -> &'a mut JuteWriter {
    fn open_list(out: &mut JuteWriter) -> &mut JuteWriter {
        out.int(1).int(31).bytes("world").bytes("anyone")
    }
    match code {
        opcode::MULTI if path != "/x" => {
            fields(out.int(opcode::CHECK).flag(false).int(-1).bytes(path).int(-1), code, "/x")
        }
        opcode::MULTI | opcode::MULTI_READ => out.int(-1).flag(true).int(-1),
        opcode::AUTH => out.int(0).bytes("digest").bytes("quorate:anonymous"),
        opcode::SET_WATCHES | opcode::SET_ALL_WATCHES => (0..5).fold(out.long(0), |out, _| out.texts(&[path])),
        opcode::SET_ACL => open_list(out.bytes(path)).int(-1),
        opcode::CREATE_WITH_TTL => open_list(out.bytes(path).bytes("")).int(5).long(1),
        _ => open_list(out.bytes(path).bytes("")).int(0),
    }
}

async fn send_opcodes(audit: &mut Audit<'_>) -> Checked {
    let mut session = Session::open(audit.testbed, "s1", None).await?;
    audit.entries += 1;
    for code in (-10..128).filter(|code| *code != opcode::SASL) {
        let mut is_understood = true;
        for path in ["/x", "/zookeeper/config"] {
            is_understood &= session.call(code, |out| fields(out, code, path)).await.is_some();
        }
        audit.note(&format!("the opcode {code}"), is_understood).await?;
    }
    let guess = ConnectHandshake { password: vec![1; 16], ..session.hello };
    audit.note("a wrong password", Session::open(audit.testbed, "s1", Some(&guess)).await?.hello.session == 0).await?;
    // A refused login closes the new session. That entry takes the place of its expiry.
    audit.entries += 1;
    audit.note("SASL", session.call(opcode::SASL, |out| out.bytes("wrong")).await.is_some()).await?;
    let resumed = Session::open(audit.testbed, "s1", Some(&session.hello)).await?;
    audit.note("a closed session", resumed.hello.session == 0).await
}

pub async fn handshakes_without_a_token(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, PORTS]).await?;
    let connect = async |token, earlier: Option<ConnectHandshake>| -> Checked<ConnectHandshake> {
        let mut session = Session::open(t, "s1", earlier.as_ref()).await?;
        session.log_in(token).await.map(|()| session.hello)
    };
    let members =
        join_all((0..100).map(|_| connect(MANAGEMENT, None))).await.into_iter().collect::<Checked<Vec<_>>>()?;
    let before = t.stat("s1", "entries").await?;
    let strangers = Vec::from_iter(join_all((0..100).map(|_| connect("anonymous", None))).await.into_iter().flatten());
    connect("anonymous", Some(strangers[0].clone())).await?;
    ensure!(connect("anonymous", Some(strangers[0].clone())).await.is_err(), "a stranger resumes without a bound")?;
    let written = t.stat("s1", "entries").await? - before;
    ensure!((strangers.len(), written) == (64, 65), "{} sessions with {written} entries", strangers.len())?;
    for _ in 0..3 {
        connect(MANAGEMENT, Some(members[0].clone())).await?;
    }
    t.sleep(11.0).await;
    connect("anonymous", None).await.map(drop)
}

pub async fn hidden_keys_in_transactions(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY]).await?;
    let manager = t.at("s1");
    let (writer, _) = manager.create_token(r#"key_prefix "own/" { policy = "write" }"#).await?;
    manager.put("/v1/kv/own/k", "1".into()).await?;
    let probe = async || -> Checked<Vec<Value>> {
        let mut responses = Vec::new();
        for (token, first) in [
            ("", end_session(MISSING)),
            ("", kv("get", "y")),
            (&writer, kv("get", "y")),
            (&writer, kv("delete", "own/y")),
        ] {
            for (verb, key) in [("get", "secret"), ("get-or-empty", "secret"), ("get-tree", "s"), ("get-tree", "")] {
                let body = [vec![first.clone()], vec![kv(verb, key); 100]].concat();
                let expected = status(if first["KV"]["Verb"] == "get" { 200 } else { 409 });
                responses.push(manager.with(token).expect("PUT /v1/txn", body.into(), expected).await?);
            }
        }
        Ok(responses)
    };
    let before = probe().await?;
    ensure!(before[11]["Results"][99]["KV"]["Key"] == "own/k", "the writer misses its own key")?;
    manager.put("/v1/kv/secret", "x".repeat(500_000).into()).await?;
    ensure!(probe().await? == before, "a hidden key changes a response")?;
    manager.refuses("PUT /v1/txn", vec![kv("get", "secret"); 100].into(), "read them in parts").await
}

pub async fn writes_without_an_entry(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY]).await?;
    let manager = t.at("s1");
    let (writer, _) = manager.create_token(r#"key_prefix "own/" { policy = "write" }"#).await?;
    let query = format!("/v1/query/{}", create_query(t).await?);
    let repeating = manager.request_id(&format!("{MISSING}/1"));
    repeating.delete(&query).await?;

    let mut audit = Audit::new(t).await?;
    repeating.delete(&query).await?;
    manager.refuses(&format!("DELETE {query}"), Value::Null, "There is no query").await?;
    manager.with("").expect(&format!("PUT /v1/session/destroy/{MISSING}"), Value::Null, ok(true)).await?;
    audit.note("the deletion of what is missing", true).await?;
    let edits =
        Vec::from_iter((0..4).map(|number| json!({"Key": format!("f/{number}"), "Value": "AAAA".repeat(100_000)})));
    manager.with(&writer).expect("PUT /v1/folder/content/", json!({"Set": edits}), status(403)).await?;
    audit.note("a denied push in parts", true).await?;
    audit.finish()
}
