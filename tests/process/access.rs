//! Access control of a real agent: every route with every kind of permission.
//!
//! `rights.txt` in this directory has the resulting table. The test fails if a route is missing there.
//! `UPDATE_GOLDENFILES=1` writes the table again. Read it before you commit it.

use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead, BufReader, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};

use crate::support::{Agent, HANG, Response, request, wait_until};

const ROOT: &str = "10000000-0000-4000-8000-000000000001";
/// The names and values of all data contain this word. A client without permissions must never see it.
const MARK: &str = "quokka";
const RESOURCES: [&str; 10] =
    ["acl", "agent", "event", "key", "keyring", "node", "operator", "query", "service", "session"];

fn start(dir: &std::path::Path) -> Agent {
    let config = json!({"acl": {"enabled": true, "default_policy": "deny", "tokens": {"initial_management": ROOT}}});
    fs::write(dir.join("acl.json"), config.to_string()).unwrap();
    let agent =
        Agent::start(&["-dev", &format!("-node={MARK}"), &format!("-config-file={}", dir.join("acl.json").display())]);
    wait_until("the first token", || ask(&agent, ROOT, "GET", "/v1/acl/token/self", "").status == 200);
    agent
}

fn ask(agent: &Agent, token: &str, method: &str, path: &str, body: &str) -> Response {
    request(agent.http, method, path, &[("X-Consul-Token", token)], body.as_bytes()).unwrap()
}

/// Creates data of every kind.
fn fill(agent: &Agent) -> Value {
    let put = |path: &str, body: Value| {
        let response = ask(agent, ROOT, "PUT", path, &body.to_string());
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        serde_json::from_str::<Value>(&response.text()).unwrap_or_default()
    };
    put(&format!("/v1/kv/{MARK}"), json!(MARK));
    put("/v1/agent/service/register", json!({"Name": MARK, "Port": 80, "Check": {"CheckID": MARK, "TTL": "1h"}}));
    put(&format!("/v1/event/fire/{MARK}"), json!(MARK));
    put("/v1/acl/policy", json!({"Name": MARK, "Rules": ""}));
    put("/v1/acl/role", json!({"Name": MARK}));
    put("/v1/config", json!({"Kind": "service-defaults", "Name": MARK}));
    let source = json!({"Name": "web", "Action": "deny", "LegacyID": MARK});
    put("/v1/config", json!({"Kind": "service-intentions", "Name": MARK, "Sources": [source]}));
    let query = json!({"Name": MARK, "Service": {"Service": "plain"}}).to_string();
    let query: Value = serde_json::from_str(&ask(agent, ROOT, "POST", "/v1/query", &query).text()).unwrap();
    let session = put("/v1/session/create", json!({"Name": MARK, "TTL": "1h"}));
    json!({"session": session["ID"], "query": query["ID"]})
}

/// Creates a token that may write everything of one kind of resource, and nothing else.
fn token(agent: &Agent, resource: &str) -> String {
    let whole = ["acl", "keyring", "operator"].contains(&resource);
    let rules = if whole {
        format!("{resource} = \"write\"")
    } else {
        format!("{resource}_prefix \"\" {{ policy = \"write\" }}")
    };
    let made = ask(agent, ROOT, "PUT", "/v1/acl/policy", &json!({"Name": resource, "Rules": rules}).to_string());
    assert_eq!(made.status, 200, "{}", made.text());
    let made = ask(agent, ROOT, "PUT", "/v1/acl/token", &json!({"Policies": [{"Name": resource}]}).to_string());
    serde_json::from_str::<Value>(&made.text()).unwrap()["SecretID"].as_str().unwrap().into()
}

/// The path and the body of an example request.
fn example(method: &str, path: &str, ids: &Value, column: usize) -> (String, String) {
    let id = |name: &str| ids[name].as_str().unwrap_or_default().to_string();
    let name = match path {
        "/v1/session/node/{node}" => MARK.into(),
        _ if path.contains("/session/") => id("session"),
        "/v1/query/{id}" => id("query"),
        "/v1/config/{entry}" => format!("service-defaults/{MARK}"),
        "/v1/health/state/{state}" => "any".into(),
        "/v1/acl/policy/{id}" | "/v1/acl/role/{id}" => format!("name/{MARK}"),
        "/v1/acl/token/{accessor}" => "00000000-0000-0000-0000-000000000002".into(),
        "/v1/agent/token/{kind}" => "replication".into(),
        "/v1/agent/join/{address}" => "127.0.0.1:1".into(),
        _ => MARK.into(),
    };
    let path = match path.split_once('{') {
        Some((before, after)) => format!("{before}{name}{}", after.split_once('}').map_or("", |(_, rest)| rest)),
        None => path.to_string(),
    };
    let (body, query) = match &*path {
        // Repeating a registration without a change needs no permission, so each token changes something.
        "/v1/catalog/register" => return (path, format!(r#"{{"Node": "other", "Address": "10.0.0.{column}"}}"#)),
        "/v1/catalog/deregister" => (r#"{"Node": "other"}"#, ""),
        "/v1/agent/service/register" => (r#"{"Name": "other"}"#, ""),
        "/v1/agent/check/register" => (r#"{"Name": "other", "TTL": "1h"}"#, ""),
        "/v1/txn" => (r#"[{"KV": {"Verb": "set", "Key": "other", "Value": "MQ=="}}]"#, ""),
        "/v1/query" => (r#"{"Name": "other", "Service": {"Service": "other"}}"#, ""),
        "/v1/coordinate/update" => (r#"{"Node": "nowhere", "Coord": {"Vec": [0, 0, 0, 0, 0, 0, 0, 0]}}"#, ""),
        "/v1/session/create" => ("{}", ""),
        "/v1/quota" if method == "PUT" => ("", "?space=consul&prefix=other&bytes=1000000"),
        "/v1/quota" => ("", "?space=consul&prefix=other"),
        path if path.starts_with("/v1/folder/amend/") => (r#"{"Draft": "other", "Base": 1}"#, "?cas=0"),
        path if path.starts_with("/v1/folder/draft/") => ("", "?name=other"),
        path if path.starts_with("/v1/folder/report/") => {
            (r#"{"Host": "other"}"#, if method == "DELETE" { "?host=other" } else { "" })
        }
        "/v1/config" => (r#"{"Kind": "service-defaults", "Name": "other"}"#, ""),
        "/v1/agent/connect/authorize" => {
            (r#"{"Target": "db", "ClientCertURI": "spiffe://a/ns/default/dc/a/svc/a"}"#, "")
        }
        path if path.starts_with("/v1/connect/intentions") => (
            r#"{"SourceName": "web", "DestinationName": "quokka", "Action": "allow"}"#,
            match path.rsplit('/').next() {
                Some("exact" | "check") => "?source=web&destination=quokka",
                Some("match") => "?by=destination&name=quokka",
                _ => "",
            },
        ),
        path if path.starts_with("/v1/folder/erase/") => ("leak", ""),
        // This stream has no end. An invalid level is refused at once, but only after the permissions were checked.
        "/v1/agent/monitor" => ("", "?loglevel=x"),
        "/v1/agent/maintenance" => ("", "?enable=false"),
        path if path.starts_with("/v1/agent/service/maintenance") => ("", "?enable=false"),
        path if path.starts_with("/v1/job/") && method != "GET" => (r#"{"Began": 1, "PeriodMs": 1}"#, "?fence=1"),
        path if path.starts_with("/v1/lock/") => {
            return (format!("{path}?wait=0s&session={}", id("session")), String::new());
        }
        path if path.starts_with("/v1/query/") => (r#"{"Name": "other", "Service": {"Service": "other"}}"#, ""),
        _ => ("{}", ""),
    };
    (path.clone() + query, body.into())
}

/// `yes`, `-` for a missing permission, or `~` if something was left out. Every other error comes after the check of
/// the permissions.
fn cell(response: &Response) -> String {
    let left_out = response.header("X-Consul-Results-Filtered-By-ACLs").is_some();
    match response.status {
        200 if left_out => "~".into(),
        200 => "yes".into(),
        403 => "-".into(),
        // A transaction reports the missing permission for each of its operations.
        409 if response.text().contains("Permission denied") => "-".into(),
        _ => "yes".into(),
    }
}

/// The row of the event stream. It has no end, and no header says that it leaves something out. So each token may also
/// read one more key, and the test reads the stream up to the change of this key.
fn stream_line(agent: &Agent) -> String {
    let policy = json!({"Name": "last", "Rules": r#"key "last" { policy = "read" }"#});
    ask(agent, ROOT, "PUT", "/v1/acl/policy", &policy.to_string());
    let since = ask(agent, ROOT, "GET", "/v1/kv/?keys", "").index();
    for key in [MARK, "last"] {
        ask(agent, ROOT, "PUT", &format!("/v1/kv/{key}"), "streamed");
    }
    let mut line = format!("{:<46}", "GET /v1/watch");
    for column in ["nobody"].iter().chain(&RESOURCES) {
        let names = ["last", column].into_iter().filter(|name| *name != "nobody");
        let policies: Value = names.map(|name| json!({"Name": name})).collect();
        let token = ask(agent, ROOT, "PUT", "/v1/acl/token", &json!({"Policies": policies}).to_string()).json();
        let head =
            format!("GET /v1/watch?since={since}&token={} HTTP/1.0\r\n\r\n", token["SecretID"].as_str().unwrap());
        let mut stream = TcpStream::connect_timeout(&agent.http, HANG).unwrap();
        stream.set_read_timeout(Some(HANG)).unwrap();
        stream.write_all(head.as_bytes()).unwrap();
        let mut records = BufReader::new(stream).lines().map(Result::unwrap);
        let first = records.find(|record| record.contains(MARK) || record.contains(r#""last""#)).unwrap();
        write!(line, " {:<width$}", if first.contains(MARK) { "yes" } else { "~" }, width = column.len()).unwrap();
    }
    line.trim_end().into()
}

/// Sends a request that can stop the agent, with the permissions for one kind of resource.
fn ask_new_agent(resource: &str, method: &str, path: &str) -> Response {
    let dir = tempfile::tempdir().unwrap();
    let agent = start(dir.path());
    ask(&agent, &token(&agent, resource), method, path, "")
}

#[test]
fn every_route_asks_for_its_rights() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start(dir.path());
    let ids = fill(&agent);
    let tokens: Vec<String> = RESOURCES.iter().map(|resource| token(&agent, resource)).collect();
    let document: Value = serde_json::from_str(&agent.get("/v1/openapi.json").text()).unwrap();

    let mut table =
        format!("{:<46} nobody {}\n", "may write everything of this kind, and nothing else:", RESOURCES.join(" "));
    // Requests that delete something come last.
    let mut rows = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            rows.push((method.to_uppercase(), path.clone()));
        }
    }
    rows.sort_by_key(|(method, path)| {
        (method == "DELETE" || path.contains("destroy") || path.contains("deregister"), path.clone())
    });
    let mut lines = Vec::new();
    for (method, path) in rows {
        if path == "/v1/watch" {
            lines.push((path, stream_line(&agent)));
            continue;
        }
        let (asked, body) = example(&method, &path, &ids, 0);
        let nobody = request(agent.http, &method, &asked, &[], body.as_bytes()).unwrap();
        let needs = &document["paths"][&path][method.to_lowercase()]["x-needs"];
        if !needs.as_array().unwrap().is_empty() {
            // An error can repeat the name from the request.
            assert!(!nobody.text().contains(MARK) || nobody.status >= 400, "{method} {path} shows: {}", nobody.text());
        }
        let mut line = format!("{:<46} {:<6}", format!("{method} {path}"), cell(&nobody));
        for (column, (resource, token)) in RESOURCES.iter().zip(&tokens).enumerate() {
            let (asked, body) = example(&method, &path, &ids, column + 1);
            let cell = cell(&match &*path {
                "/v1/agent/leave" => ask_new_agent(resource, &method, &asked),
                _ => ask(&agent, token, &method, &asked, &body),
            });
            write!(line, " {cell:<width$}", width = resource.len()).unwrap();
        }
        lines.push((path, line.trim_end().to_string()));
    }
    lines.sort();
    lines.iter().for_each(|(_, line)| table += &format!("{line}\n"));

    let golden = "tests/process/rights.txt";
    if std::env::var("UPDATE_GOLDENFILES").is_ok() {
        fs::write(golden, &table).unwrap();
    }
    let known = fs::read_to_string(golden).unwrap_or_default();
    let differs = table.lines().zip(known.lines()).find(|(now, then)| now != then);
    assert!(table == known, "other rights than in {golden}: {differs:?}\n{table}");
}

#[test]
fn a_right_that_is_taken_away_ends_what_waits_for_it() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start(dir.path());
    ask(&agent, ROOT, "PUT", "/v1/kv/a", "1");
    let reader = token(&agent, "key");
    let index = ask(&agent, &reader, "GET", "/v1/kv/a", "").header("X-Consul-Index").unwrap().to_string();
    let (http, secret) = (agent.http, reader.clone());
    #[expect(clippy::disallowed_methods, reason = "it waits beside the test")]
    let waiting = std::thread::spawn(move || {
        let path = format!("/v1/kv/a?index={index}&wait=5m");
        request(http, "GET", &path, &[("X-Consul-Token", &secret)], b"").unwrap()
    });
    wait_until("the query to wait", || {
        let metrics = ask(&agent, ROOT, "GET", "/v1/agent/metrics?format=prometheus", "").text();
        metrics.lines().any(|line| line.starts_with("quorate_blocking_queries") && !line.ends_with(" 1"))
    });
    let taken = json!({"Name": "key", "Rules": ""}).to_string();
    let id: Value = serde_json::from_str(&ask(&agent, ROOT, "GET", "/v1/acl/policy/name/key", "").text()).unwrap();
    let path = format!("/v1/acl/policy/{}", id["ID"].as_str().unwrap());
    assert_eq!(ask(&agent, ROOT, "PUT", &path, &taken).status, 200);
    assert_eq!(waiting.join().unwrap().status, 403);
    assert_eq!(ask(&agent, &reader, "PUT", "/v1/kv/a", "2").status, 403);
}

#[test]
fn a_token_that_is_deleted_during_its_wait_gets_no_event() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start(dir.path());
    let reader = token(&agent, "event");
    let mut waiting = TcpStream::connect(agent.http).unwrap();
    write!(waiting, "GET /v1/event/list?index=1 HTTP/1.1\r\nHost: localhost\r\nX-Consul-Token: {reader}\r\n\r\n")
        .unwrap();
    assert_eq!(ask(&agent, &reader, "GET", "/v1/event/list?index=1&wait=200ms", "").status, 200);
    let token_self = ask(&agent, &reader, "GET", "/v1/acl/token/self", "").json();
    let path = format!("/v1/acl/token/{}", token_self["AccessorID"].as_str().unwrap());
    assert_eq!(ask(&agent, ROOT, "DELETE", &path, "").status, 200);
    assert_eq!(ask(&agent, ROOT, "PUT", "/v1/event/fire/deploy", "payload").status, 200);
    waiting.set_read_timeout(Some(HANG)).unwrap();
    let status = BufReader::new(waiting).lines().next().unwrap().unwrap();
    assert!(status.contains("403"), "{status}");
}

#[test]
fn the_log_ends_for_a_deleted_token() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start(dir.path());
    let reader = token(&agent, "agent");
    let mut stream = TcpStream::connect(agent.http).unwrap();
    stream.set_read_timeout(Some(HANG / 2)).unwrap();
    let head = format!("Host: localhost\r\nConnection: close\r\nX-Consul-Token: {reader}");
    write!(stream, "GET /v1/agent/monitor HTTP/1.1\r\n{head}\r\n\r\n").unwrap();
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    assert!(lines.next().unwrap().contains("200"));
    let token_self = ask(&agent, &reader, "GET", "/v1/acl/token/self", "").json();
    ask(&agent, ROOT, "DELETE", &format!("/v1/acl/token/{}", token_self["AccessorID"].as_str().unwrap()), "");
    assert!(lines.any(|line| line == "0"), "the last chunk");
}

#[test]
fn the_audit_log_says_who_asked_for_what_and_no_secret() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("audit.json");
    let sink = format!(r#"audit {{ enabled = true sink "log" {{ path = "{}" }} }}"#, log.display());
    let acl = format!(r#"acl {{ enabled = true default_policy = "deny" tokens {{ initial_management = "{ROOT}" }} }}"#);
    fs::write(dir.path().join("a.hcl"), sink + &acl).unwrap();
    let agent = Agent::start(&["-dev", &format!("-config-dir={}", dir.path().display())]);
    wait_until("the first token", || ask(&agent, ROOT, "GET", "/v1/acl/token/self", "").status == 200);
    assert_eq!(agent.put("/v1/kv/a", "1").status, 403);
    assert_eq!(agent.put(&format!("/v1/kv/a?flags=1&token={ROOT}"), "1").status, 200);
    let noted = || fs::read_to_string(&log).unwrap();
    wait_until("the requests to be noted", || noted().contains(r#""path":"/v1/kv/a?flags=1","status":200"#));
    let text = noted();
    assert!(text.contains(r#""accessor":"anonymous","client":"127.0.0.1""#), "{text}");
    assert!(text.contains(r#""path":"/v1/kv/a","status":403"#) && !text.contains(ROOT), "{text}");
}
