//! Every route and every command honours a fence or refuses it (G3).

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex};

use quorate_node::http::routes;
use serde_json::{Value, json};

use super::targets::{command_lines, example, start, typed};
use crate::support::{Agent, Response, program, quorate, request, stderr, stdout, web_server};

const SET: &str = r#"[{"KV": {"Verb": "set", "Key": "a/t", "Value": "eA=="}}]"#;

/// A request that succeeds for each route that takes a fence, in an order in which all do.
const WRITES: &[(&str, &str, &str, &str)] = &[
    ("PUT", "/v1/folder/rule/", "a/?", r#"{"Versions": 9}"#),
    ("PUT", "/v1/kv/", "a/k?", "leaked"),
    ("DELETE", "/v1/kv/", "a/k?", ""),
    ("PUT", "/v1/txn", "?", SET),
    ("PUT", "/v1/folder/erase/", "a/k?", "leaked"),
    ("PUT", "/v1/folder/content/", "a/?", r#"{"Set": [{"Key": "a/p"}]}"#),
    ("PUT", "/v1/folder/content/", "a/?", r#"{"Set": [{"Key": "a/d"}], "Draft": "d"}"#),
    ("PUT", "/v1/folder/draft/", "a/?name=d", ""),
    ("PUT", "/v1/folder/content/", "a/?", r#"{"Set": [{"Key": "a/m"}], "Draft": "m"}"#),
    ("PUT", "/v1/folder/draft/", "a/?name=m&merge=", ""),
    ("PUT", "/v1/folder/amend/", "b/?cas=0", r#"{"Set": [{"Key": "b/k"}], "Draft": "e", "Base": 1}"#),
    ("DELETE", "/v1/folder/draft/", "b/?name=e", ""),
    ("DELETE", "/v1/folder/rule/", "a/?", ""),
];

/// Takes the lock `job`, and returns its fence.
fn hold(agent: &Agent) -> u64 {
    let session = agent.put("/v1/session/create", "{}").json()["ID"].as_str().unwrap().to_owned();
    agent.put(&format!("/v1/lock/job?session={session}"), "").json()["Fence"].as_u64().unwrap()
}

fn assert_fenced_off(response: &Response, fence: u64, case: &str) {
    let expected = format!("Fenced off: the lock is held under fence {fence}. Nothing was written");
    assert_eq!((response.status, response.text().trim()), (409, &*expected), "{case}");
    assert_eq!(response.header("X-Quorate-Fence"), None, "{case}");
}

/// All that a write of keys or folders can change.
fn data(agent: &Agent) -> [String; 4] {
    ["kv/?recurse", "folder/rules", "folder/drafts/", "versions/a/k"]
        .map(|path| agent.get(&format!("/v1/{path}")).text())
}

#[test]
fn every_route_that_takes_a_fence_writes_only_under_it() {
    let fenced = routes::all().filter(|route| route.declares("lock"));
    assert_eq!(
        BTreeSet::from_iter(fenced.map(|route| (route.method.as_str(), route.path.split('{').next().unwrap()))),
        BTreeSet::from_iter(WRITES.iter().map(|(method, route, ..)| (*method, *route))),
    );
    let agent = start();
    let fence = hold(&agent);
    for (method, route, rest, body) in WRITES {
        let send = |fence| agent.request(method, &format!("{route}{rest}&lock=job&fence={fence}"), body.as_bytes());
        let (before, case) = (data(&agent), format!("{method} {route}{rest}"));
        assert_fenced_off(&send(fence - 1), fence, &case);
        assert_eq!(data(&agent), before, "{case}");
        let response = send(fence);
        assert_eq!(response.status, 200, "{case}: {}", response.text());
        assert_ne!(data(&agent), before, "{case}");
    }
}

#[test]
fn every_route_refuses_a_fence_that_it_cannot_honour() {
    let agent = start();
    for route in routes::all() {
        let mut queries =
            vec!["lock=job", "fence=", "lock=job&fence=", "lock=&fence=1", "lock=a&fence=1&lock=b&fence=2"];
        if !route.declares("lock") {
            queries.push("lock=job&fence=1");
        }
        // There, the path names the lock of the fence.
        if !matches!(
            (route.method.as_str(), route.path),
            ("DELETE", "/v1/lock/{*key}") | ("PUT" | "DELETE", "/v1/job/{*key}")
        ) {
            queries.push("fence=1");
        }
        for query in queries {
            let response = agent.request(route.method.as_str(), &format!("{}?{query}", example(route)), b"");
            let (status, text) = (response.status, response.text());
            let causes = ["Invalid query parameter: \"lock", "Invalid query parameter: \"fence", "Invalid fence"];
            let is_refused = causes.iter().any(|cause| text.starts_with(cause))
                || (text.starts_with("Missing") && text.contains("lock="));
            assert!(status >= 400 && is_refused, "{} {}?{query}: {status} {text}", route.method, route.path);
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_push_in_parts_is_fenced_as_a_whole_and_leaves_no_parts() {
    let agent = start();
    let fence = hold(&agent);
    let set =
        Vec::from_iter((0..12).map(|number| json!({"Key": format!("a/{number}"), "Value": "AAAA".repeat(170_000)})));
    let push = json!({"Set": set}).to_string();
    // Together, the parts are more than a client may stage.
    for _ in 0..16 {
        assert_fenced_off(&agent.put("/v1/folder/content/a/?lock=job&fence=1", &push), fence, "outdated");
    }
    assert_eq!(agent.get("/v1/kv/a/?keys").status, 404);
    assert_eq!(agent.put(&format!("/v1/folder/content/a/?lock=job&fence={fence}"), &push).status, 200);
}

#[test]
fn only_who_writes_or_may_read_the_lock_learns_of_it() {
    let agent = Agent::start(&["-dev", r#"-hcl=acl { enabled = true default_policy = "deny" }"#]);
    agent.wait_for_leader();
    let admin = agent.client(agent.put("/v1/acl/bootstrap", "").json()["SecretID"].as_str().unwrap());
    admin.put("/v1/acl/policy", json!({"Name": "a", "Rules": r#"key_prefix "a/" { policy = "write" }"#}));
    let token = admin.put("/v1/acl/token", json!({"Policies": [{"Name": "a"}]}));
    let writer = agent.client(token["SecretID"].as_str().unwrap());
    let fence = &admin.put(&format!("/v1/lock/job?session={}", admin.create_session("")), "")["Fence"];
    let path = format!("/v1/txn?lock=job&fence={fence}");
    assert_eq!(writer.send("PUT", &path, SET).status, 200);
    let without_effect = json!([{"Session": {"Verb": "delete", "Session": {"ID": "none"}}}]).to_string();
    for body in ["[]", &without_effect] {
        assert_eq!(writer.send("PUT", &path, body).status, 403, "{body}");
        assert_eq!(admin.send("PUT", &path, body).status, 200, "{body}");
    }
}

fn respond(status: u16, body: &str) -> Vec<u8> {
    let headers = format!("Connection: close\r\nX-Consul-Index: 1\r\nContent-Length: {}", body.len());
    format!("HTTP/1.1 {status} Status\r\n{headers}\r\n\r\n{body}").into_bytes()
}

/// Runs a command as the child of `quorate lock` does.
fn run_in_job(agent: SocketAddr, arguments: &[&str]) -> Output {
    let dir = tempfile::tempdir().unwrap();
    let mut child = Command::new(program());
    child.args(arguments).current_dir(&dir).env_clear().env("CONSUL_HTTP_ADDR", agent.to_string());
    child.envs([("QUORATE_LOCK_KEY", "job"), ("QUORATE_LOCK_FENCE", "7")]).stdin(Stdio::null()).output().unwrap()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn every_command_that_writes_keys_sends_the_fence_of_its_job_and_no_other_does() {
    const WITH_OWN_KEYS: [&str; 3] = ["bench", "exec", "lock"];
    let (agent, dir) = (start(), tempfile::tempdir().unwrap());
    agent.put("/v1/folder/rule/", r#"{"Versions": 9}"#);
    agent.put("/v1/folder/rule/a/", r#"{"Versions": 9}"#);
    let first = agent.put("/v1/folder/content/a/", r#"{"Set": [{"Key": "a/k", "Value": "MQ=="}]}"#).json();
    agent.put("/v1/kv/a/k", "2");
    agent.put("/v1/folder/content/a/", r#"{"Set": [{"Key": "a/d"}], "Draft": "d"}"#);
    // It relays the reads of keys and folders, and notes and refuses all else.
    let writes = Arc::<Mutex<Vec<String>>>::default();
    let (noted, real) = (writes.clone(), agent.http);
    let relay = web_server(move |head| {
        let mut words = head.split(' ');
        match (words.next().unwrap_or_default(), words.next().unwrap_or_default()) {
            ("OPTIONS", _) => respond(200, ""),
            ("GET", path) if path.starts_with("/v1/kv/") || path.starts_with("/v1/folder/") => {
                let response = request(real, "GET", path, &[], b"").unwrap();
                respond(response.status, &response.text())
            }
            (method, path) => {
                noted.lock().unwrap().extend((method != "GET").then(|| path.to_owned()));
                respond(403, "Permission denied")
            }
        }
    });
    for (command, mut arguments) in command_lines(&agent, &dir) {
        match &*command {
            // The proxy would try again for ever, and the other sends nothing.
            "connect proxy" | "context add" => continue,
            "txn" => arguments = vec![SET.into()],
            "kv rollback" => arguments = vec![format!("-to={}", first["Revision"]), "a/".into()],
            _ => {}
        }
        let error = stderr(&run_in_job(relay, &typed(&command, &[], &arguments)));
        let paths = std::mem::take(&mut *writes.lock().unwrap());
        let has_flag = stdout(&quorate(&typed(&command, &["-help"], &[]))).contains("--no-fence");
        assert!(!(has_flag && paths.is_empty()), "{command} has written nothing: {error}");
        for path in paths {
            let is_data = ["/v1/kv/", "/v1/txn", "/v1/folder/"].iter().any(|route| path.starts_with(route));
            let needs_fence = is_data && !path.starts_with("/v1/folder/report/") && !WITH_OWN_KEYS.contains(&&*command);
            assert_eq!(path.contains("lock=job&fence=7"), needs_fence, "{command}: {path}");
        }
        if has_flag {
            run_in_job(relay, &typed(&command, &["-no-fence"], &arguments));
            let paths = std::mem::take(&mut *writes.lock().unwrap());
            assert!(!paths.is_empty() && !paths.concat().contains("fence="), "{command}: {paths:?}");
        }
    }
}

#[test]
fn a_job_that_has_lost_its_lock_still_reads() {
    let agent = start();
    assert!(stderr(&run_in_job(agent.http, &["txn", SET])).contains("409: Fenced off: the lock is not held"));
    let read = run_in_job(agent.http, &["txn", r#"[{"KV": {"Verb": "get-or-empty", "Key": "a/t"}}]"#]);
    assert_eq!(serde_json::from_slice::<Value>(&read.stdout).unwrap()[0]["KV"]["ModifyIndex"], 0);
}

#[test]
fn a_job_writes_nothing_to_a_consul() {
    let consul = web_server(|head| if head.starts_with("OPTIONS ") { respond(404, "") } else { respond(200, "true") });
    for command in [&["kv", "put", "a"][..], &["kv", "delete", "a"], &["txn", SET]] {
        let error = stderr(&run_in_job(consul, command));
        assert!(error.contains("would ignore the fence of the lock \"job\""), "{command:?}: {error}");
    }
    assert!(run_in_job(consul, &["kv", "put", "-no-fence", "a"]).status.success());
}

#[test]
fn at_a_server_of_the_previous_release_a_transaction_checks_its_fence_and_a_folder_is_refused() {
    let old = |status, response: Value| {
        web_server(move |head| match head {
            _ if head.starts_with("OPTIONS ") => respond(200, ""),
            _ if head.contains("x-consul-partition: ") => respond(400, "Invalid header: \"X-Consul-Partition\" - no"),
            _ => respond(status, &response.to_string()),
        })
    };
    let failed = |at: u64| old(409, json!({"Errors": [{"OpIndex": at, "What": "no"}]}));
    assert!(stderr(&run_in_job(failed(0), &["txn", SET])).contains("409: Fenced off: no. Nothing was written"));
    assert!(stderr(&run_in_job(failed(1), &["txn", SET])).contains("operation 0: no"));
    let error = stderr(&run_in_job(old(200, json!(true)), &["kv", "erase", "a", "text"]));
    assert!(error.contains("this needs cluster version 13"), "{error}");
}
