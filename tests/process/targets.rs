//! Every route and every command honours or refuses what selects a target.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

use quorate_node::http::routes;
use quorate_node::http::routes::{HttpRoute, RequestBodyKind, ServedBy};
use serde_json::json;
use tempfile::TempDir;

use super::contexts::run_at;
use crate::support::{Agent, program, quorate, raw_request, serve_web, stderr, stdout, subcommands, wait_until};

const ID: &str = "10000000-0000-4000-8000-000000000001";
const KEY: &str = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=";

/// An agent with access control, at which everybody has all permissions.
pub(super) fn start() -> Agent {
    let acl = format!("-hcl=acl {{ enabled = true tokens {{ initial_management = {ID:?} default = {ID:?} }} }}");
    let agent = Agent::start(&["-dev", "-node=n1", &acl]);
    wait_until("the first token", || agent.get("/v1/acl/token/self").status == 200);
    agent
}

pub(super) fn example(route: &HttpRoute) -> String {
    let name = if route.path.contains("address") { "127.0.0.1:1" } else { ID };
    route.path.split('/').map(|part| if part.starts_with('{') { name } else { part }).collect::<Vec<_>>().join("/")
}

#[test]
fn every_route_refuses_a_target_that_it_cannot_honour() {
    const HONOURED: [(&str, &str); 11] = [
        ("/v1/acl/binding-rules", "authmethod"),
        ("/v1/acl/tokens", "authmethod"),
        ("/v1/acl/tokens", "servicename"),
        ("/v1/agent/force-leave/{*node}", "wan"),
        ("/v1/agent/join/{*address}", "wan"),
        ("/v1/agent/members", "wan"),
        ("/v1/coordinate/node/{*node}", "segment"),
        ("/v1/coordinate/nodes", "segment"),
        ("/v1/catalog/connect/{*name}", "connect"),
        ("/v1/health/connect/{*service}", "connect"),
        ("/v1/query/{name}/execute", "connect"),
    ];
    let agent = start();
    for route in routes::all() {
        let assert_refused = |query: &str, body: &str, reason: &str| {
            let path = format!("{}?{query}", example(route));
            let response = agent.request(route.method.as_str(), &path, body.as_bytes());
            let (status, text) = (response.status, response.text());
            assert!(status >= 400 && text.contains(reason), "{} {path} {body}: {status} {text}", route.method);
        };
        for name in
            "ns partition peer sameness-group segment wan connect servicename authmethod authmethod-ns".split(' ')
        {
            if !HONOURED.contains(&(route.path, name)) {
                assert_refused(&format!("{name}=1"), "", &format!("Invalid query parameter: {name:?}"));
            }
        }
        let registers = ["/v1/agent/service/", "/v1/agent/check/", "/v1/agent/connect/"]
            .iter()
            .any(|path| route.path.starts_with(path));
        if route.by != ServedBy::Node || !(route.method.is_safe() || registers) {
            assert_refused("dc=dc2", "", "No path to datacenter");
            assert_refused("datacenter=dc2", "", "No path to datacenter");
        }
        if matches!(route.body, RequestBodyKind::Json(_)) {
            // A push is too large to be searched for a target, and has no such field.
            let is_push = ["/v1/folder/content/", "/v1/folder/amend/"].iter().any(|path| route.path.starts_with(path));
            let reason = if is_push { "unknown field" } else { "No path to datacenter" };
            assert_refused("dc=dc1", r#"{"datacenter": "dc2"}"#, reason);
        }
    }
}

#[test]
fn only_a_request_for_this_datacenter_changes_it() {
    let agent = start();
    let defaults = "dc=dc1&ns=&partition=&peer=&sameness-group=&segment=&wan=False&connect=false";
    for (datacenter, stays) in [("dc2", true), ("dc1", false), ("DC1", false), ("", false)] {
        assert_eq!(agent.put("/v1/catalog/register", r#"{"Node": "db", "Address": "127.0.0.1"}"#).status, 200);
        let txn = json!([{"Node": {"Verb": "delete", "Node": {"Datacenter": "dc2", "Node": "db"}}}]);
        assert_eq!(agent.put("/v1/txn", txn.to_string()).status, 409);
        let body = json!({"Datacenter": datacenter, "Node": "db"});
        agent.put(&format!("/v1/catalog/deregister?{defaults}"), body.to_string());
        assert_eq!(agent.get("/v1/catalog/node/db").json().is_object(), stays, "{datacenter}");
    }
    assert_eq!(agent.get(&format!("/v1/agent/members?{defaults}")).json()[0]["Name"], "n1");
    // A program whose library is set to another datacenter still registers with its own agent.
    assert_eq!(agent.put("/v1/agent/service/register?dc=dc2", r#"{"Name": "web"}"#).status, 200);
    assert_eq!(agent.get("/v1/agent/service/web?dc=dc2").json()["Datacenter"], "dc1");
}

/// The commands below this one that talk to an agent, according to their help.
fn commands(words: &[&str]) -> Vec<String> {
    let help = stdout(&quorate(&[words, &["--help"]].concat()));
    let names = subcommands(&help);
    if names.is_empty() {
        return help.contains("\nHTTP options:").then(|| words.join(" ")).into_iter().collect();
    }
    names.iter().filter(|name| *name != "help").flat_map(|name| commands(&[words, &[name]].concat())).collect()
}

/// Each command that talks to an agent, with arguments that get it that far. Their files are in `dir`.
pub(super) fn command_lines(agent: &Agent, dir: &TempDir) -> Vec<(String, Vec<String>)> {
    let backup = dir.path().join("backup").display().to_string();
    agent.put("/v1/kv/saved/key", "old");
    assert!(agent.run(&["snapshot", "save", "-datacenter=dc1", &backup]).status.success());
    agent.put("/v1/kv/saved/key", "new");
    let [bearer, sink, entry, authority, folder] =
        ["bearer", "sink", "entry", "authority", "folder"].map(|name| dir.path().join(name).display().to_string());
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(&bearer, "jwt").unwrap();
    std::fs::write(&entry, "kind = \"mesh\"").unwrap();
    std::fs::write(&authority, "provider = \"consul\"").unwrap();
    std::fs::write(format!("{folder}/file"), "text").unwrap();
    let all = commands(&[]);
    assert!(all.contains(&"operator raft remove-peer".into()), "{all:?}");
    let mut lines = Vec::new();
    for command in all {
        let words: Vec<&str> = command.split(' ').collect();
        let arguments: &[&str] = match words[..] {
            ["acl", "token", "create"] => &["-policy-id", ID],
            ["acl", "role", "create"] => &["-name=a", "-policy-id", ID],
            ["acl", "policy", "create"] => &["-name=a", "-rules=acl = \"read\""],
            ["acl", "auth-method", "create"] => &["-name=a", "-type=jwt", "-config={}"],
            ["acl", "binding-rule", "create"] => &["-method=a", "-bind-name=a"],
            ["acl", "auth-method" | "templated-policy", "read" | "update" | "delete" | "preview"] => &["-name=a"],
            ["login"] => &["-method=a", "-bearer-token-file", &bearer, "-token-sink-file", &sink],
            ["acl", _, "read" | "update" | "delete" | "clone"] | [.., "remove-peer" | "deregister"] => &["-id", ID],
            ["acl", "set-agent-token"] => &["dns", ID],
            ["event"] | ["services", "register"] => &["-name=a"],
            ["config", "write"] => &[&entry],
            ["etcd", "import"] => &["http://127.0.0.1:1"],
            ["zookeeper", "import"] => &["127.0.0.1:1"],
            ["config", "list"] => &["-kind=mesh"],
            ["config", _] => &["-kind=mesh", "-name=mesh"],
            ["connect", "ca", "set-config"] => &["-config-file", &authority],
            ["connect", "envoy"] => &["-sidecar-for=a", "-bootstrap"],
            ["connect", "proxy"] => &["-service=a", "-upstream=b:1"],
            ["intention", "match"] => &["a"],
            ["intention", "create" | "check" | "get" | "delete"] => &["a", "b"],
            ["bench"] => &["-clients=1", "-count=1"],
            ["exec"] => &["true"],
            ["force-leave" | "rtt"] | ["context", "add"] | ["kv", "get" | "put" | "delete"] => &["a"],
            ["join"] => &["127.0.0.1:1"],
            ["operator", "unfollow"] => &["dc2"],
            ["join-token", "revoke"] => &["-host=a"],
            ["keyring"] => &["-list"],
            ["kv", "import"] => &[r#"[{"key": "a", "value": ""}]"#],
            ["kv", "diff" | "rollback"] => &["-to=1", "a/"],
            ["kv", "restore"] => &["-other-cluster", &backup, "saved/"],
            ["kv", "promote"] => &["a/", "b/"],
            ["kv", "push"] => &[&folder, "a/"],
            ["kv", "sync"] => &["-once", "a/", &folder],
            ["kv", "draft", "publish" | "discard"] => &["a/", "d"],
            ["kv", "erase"] => &["a", "text"],
            ["kv", "status"] | ["kv", "rule", "set" | "delete"] => &["a/"],
            ["lock"] => &["a", "true"],
            [.., "set-config"] => &["-max-trailing-logs=7"],
            ["operator", "cluster", "set"] => &["-enforce-agent-tokens"],
            ["quota", "set"] => &["a/", "1MiB"],
            ["quota", "delete"] => &["a/"],
            ["session", "destroy" | "info" | "renew"] => &[ID],
            ["session", "release"] => &[ID, "a"],
            ["snapshot", _] => &[&backup],
            ["txn"] => &[r#"[{"KV": {"Verb": "get", "Key": "a"}}]"#],
            ["watch"] => &["-type=event"],
            _ => &[],
        };
        let arguments = Vec::from_iter(arguments.iter().map(ToString::to_string));
        lines.push((command, arguments));
    }
    lines
}

/// Flags come between a command and its arguments.
pub(super) fn typed<'a>(command: &'a str, flags: &[&'a str], arguments: &'a [String]) -> Vec<&'a str> {
    command.split(' ').chain(flags.iter().copied()).chain(arguments.iter().map(String::as_str)).collect()
}

/// A server that refuses each request, and notes its own name and the request's token.
fn witness(name: &'static str, listener: TcpListener, seen: &Arc<Mutex<BTreeSet<String>>>) -> String {
    let seen = seen.clone();
    let address = serve_web(listener, move |head| {
        let head = head.to_lowercase();
        let token = head.lines().find_map(|line| line.strip_prefix("x-consul-token: ")).unwrap_or("none");
        if head.contains(" /v1/") {
            seen.lock().unwrap().insert(format!("{name} with the token {token}"));
        }
        b"HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: 17\r\n\r\nPermission denied".to_vec()
    });
    address.to_string()
}

#[test]
#[ignore = "slow, and needs the port 8500: .ci/run runs it"]
fn every_command_reaches_only_what_was_named() {
    const ABOUT_A_HOST: &str = "acl set-agent-token, connect envoy, connect proxy, debug, info, join, leave, maint, \
        monitor, reload, services deregister, services list, services register, xds bootstrap, xds clients";
    const DESTRUCTIVE: &str = "delete deregister destroy discard erase exec force-leave leave logout remove-peer restore \
        revoke rollback rotate";
    let seen = Arc::<Mutex<BTreeSet<String>>>::default();
    // Without this port, a command such as `leave` would reach the agent of whoever runs the test.
    let local = witness("local", TcpListener::bind("127.0.0.1:8500").expect("the port 8500 is in use"), &seen);
    let [current, named, other] =
        ["current", "named", "other"].map(|name| witness(name, TcpListener::bind("127.0.0.1:0").unwrap(), &seen));
    let (agent, home) = (start(), tempfile::tempdir().unwrap());
    for (name, address) in [("current", &current), ("named", &named)] {
        assert!(
            run_at(home.path(), &[], &["context", "add", "-http-addr", address, "-token", name, name]).status.success()
        );
    }
    assert!(run_at(home.path(), &[], &["context", "use", "current"]).status.success());
    let of_other = [("CONSUL_HTTP_ADDR", other.as_str()), ("CONSUL_HTTP_TOKEN", "other")];
    let with_tls = [of_other[0], of_other[1], ("CONSUL_HTTP_SSL", "true"), ("CONSUL_CACERT", "/missing")];

    // The program of `lock` inherits the lock's context, but not for a command about its host.
    assert!(
        run_at(home.path(), &[], &["context", "add", &format!("-http-addr={}", agent.http), "real"]).status.success()
    );
    let path = program().display().to_string();
    run_at(home.path(), &of_other, &["lock", "-context=real", "-shell=false", "job", &path, "leave"]);
    assert_eq!(Vec::from_iter(std::mem::take(&mut *seen.lock().unwrap())), ["local with the token none"]);
    // A context in a variable names the host for the child too.
    run_at(home.path(), &[("QUORATE_CONTEXT", "real")], &["lock", "-shell=false", "job", &path, "maint"]);
    assert_eq!(Vec::from_iter(std::mem::take(&mut *seen.lock().unwrap())), [""; 0]);

    for (command, arguments) in command_lines(&agent, &home).into_iter().filter(|(command, _)| command != "context add")
    {
        let is_about_host = ABOUT_A_HOST.split(", ").any(|listed| listed == command);
        let is_destructive = command.split(' ').any(|word| DESTRUCTIVE.split(' ').any(|listed| listed == word));
        let unnamed = if is_about_host { ("local", &local) } else { ("current", &current) };
        for (variables, flags, (name, address)) in [
            (&[][..], &[][..], unnamed),
            (&of_other, &[], ("other", &other)),
            (&[("QUORATE_CONTEXT", "named")], &[], ("named", &named)),
            (&with_tls, &["-context=named"], ("named", &named)),
        ] {
            let mut child = Command::new(program());
            child.args(typed(&command, flags, &arguments)).current_dir(&home).env_clear().env("HOME", home.path());
            child.envs(variables.iter().copied()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
            let mut child = child.spawn().unwrap();
            // The proxy would try again for ever.
            wait_until(&command, || child.try_wait().unwrap().is_some() || !seen.lock().unwrap().is_empty());
            if command == "connect proxy" {
                child.kill().unwrap();
            }
            let error = stderr(&child.wait_with_output().unwrap());
            // A witness responds in order, so after this request it has seen all of the command's.
            for address in [&local, &current, &named, &other] {
                raw_request(address.parse().unwrap(), b"GET / HTTP/1.1\r\n\r\n").unwrap();
            }
            // A login sends no saved token.
            let token = if name == "local" || (command == "login" && name != "other") { "none" } else { name };
            let (reached, case) =
                (std::mem::take(&mut *seen.lock().unwrap()), format!("{command} {flags:?} {variables:?}: {error}"));
            assert_eq!(Vec::from_iter(reached), [format!("{name} with the token {token}")], "{case}");
            match error.lines().find(|line| line.starts_with("Target: ")) {
                Some(target) => assert!(target.contains(address.as_str()), "{case}"),
                None => assert!(!is_destructive, "{case}"),
            }
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn every_command_refuses_another_datacenter() {
    let (agent, dir) = (start(), tempfile::tempdir().unwrap());
    for (command, arguments) in command_lines(&agent, &dir) {
        let output = agent.run(&typed(&command, &["-datacenter=dc2"], &arguments));
        let error = stderr(&output);
        let refused = error.contains("No path to datacenter") || error.contains("Error! -datacenter");
        assert!(refused && !output.status.success(), "{command}: {error}");
    }
    for command in ["members -datacenter=dc1", "info -datacenter=", "operator raft list-peers -stale -datacenter=dc1"] {
        let output = agent.run(&command.split(' ').collect::<Vec<_>>());
        assert!(output.status.success(), "{command}: {}", stderr(&output));
    }
}

#[test]
fn commands_refuse_other_targets_that_they_cannot_honour() {
    let agent = start();
    let commands: [&[&str]; 2] = [&["keyring", "-local-only", "-install", KEY], &["members", "-segment", "a"]];
    for command in commands {
        let error = stderr(&agent.run(command));
        assert!(error.starts_with(&format!("Error! {}", command[1])), "{command:?}: {error}");
    }
    // The agent itself serves these, so a datacenter that it could reach is refused too.
    for command in [
        "watch -type=event -datacenter=dc2",
        "acl templated-policy preview -name=builtin/dns -datacenter=dc2",
        "acl set-agent-token -datacenter=dc2 dns secret",
        "rtt -datacenter=dc2 a",
    ] {
        let error = stderr(&agent.run(&Vec::from_iter(command.split(' '))));
        assert!(error.contains("this agent is in dc1"), "{command}: {error}");
    }
    for name in ["CONSUL_NAMESPACE", "CONSUL_PARTITION"] {
        for (tenant, works) in [("team", false), ("default", true)] {
            let arguments = ["kv", "put", &format!("-http-addr={}", agent.http), "a"];
            let output = Command::new(program()).args(arguments).env(name, tenant).output().unwrap();
            assert_eq!(output.status.success(), works, "{name}={tenant}: {}", stderr(&output));
        }
    }
}
