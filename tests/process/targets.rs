//! Every route and every command honours or refuses what selects a target.

use std::process::Command;

use quorate::http::routes::{self, By, Content, Route};
use serde_json::json;

use crate::support::{Agent, program, quorate, stderr, stdout, wait_until};

const ID: &str = "10000000-0000-4000-8000-000000000001";
const KEY: &str = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=";

/// An agent with access control, at which everybody has all rights.
fn start() -> Agent {
    let acl = format!("-hcl=acl {{ enabled = true tokens {{ initial_management = {ID:?} default = {ID:?} }} }}");
    let agent = Agent::start(&["-dev", "-node=n1", &acl]);
    wait_until("the first token", || agent.get("/v1/acl/token/self").status == 200);
    agent
}

fn example(route: &Route) -> String {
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
        let assert_refused = |query: &str, body: &str, why: &str| {
            let path = format!("{}?{query}", example(route));
            let response = agent.request(route.method.as_str(), &path, body.as_bytes());
            let (status, text) = (response.status, response.text());
            assert!(status >= 400 && text.contains(why), "{} {path} {body}: {status} {text}", route.method);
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
        if route.by != By::Node || !(route.method.is_safe() || registers) {
            assert_refused("dc=dc2", "", "No path to datacenter");
            assert_refused("datacenter=dc2", "", "No path to datacenter");
        }
        if matches!(route.body, Content::Json(_)) {
            // A push is too large to be searched for a target, and has no such field.
            let is_push = ["/v1/folder/content/", "/v1/folder/amend/"].iter().any(|path| route.path.starts_with(path));
            let why = if is_push { "unknown field" } else { "No path to datacenter" };
            assert_refused("dc=dc1", r#"{"datacenter": "dc2"}"#, why);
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
    let Some((_, list)) = help.split_once("\nCommands:\n") else {
        return help.contains("\nHTTP options:").then(|| words.join(" ")).into_iter().collect();
    };
    let names = list.lines().map_while(|line| line.strip_prefix("  ")?.split(' ').next());
    names.filter(|name| !matches!(*name, "" | "help")).flat_map(|name| commands(&[words, &[name]].concat())).collect()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn every_command_refuses_another_datacenter() {
    let (agent, dir) = (start(), tempfile::tempdir().unwrap());
    let backup = dir.path().join("backup").display().to_string();
    assert!(agent.run(&["snapshot", "save", "-datacenter=dc1", &backup]).status.success());
    let [bearer, sink, entry, authority, folder] =
        ["bearer", "sink", "entry", "authority", "folder"].map(|name| dir.path().join(name).display().to_string());
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(&bearer, "jwt").unwrap();
    std::fs::write(&entry, "kind = \"mesh\"").unwrap();
    std::fs::write(&authority, "provider = \"consul\"").unwrap();
    let all = commands(&[]);
    assert!(all.contains(&"operator raft remove-peer".into()), "{all:?}");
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
            ["connect", "proxy"] => &["-service=a", "-upstream=b:1"],
            ["intention", "match"] => &["a"],
            ["intention", "create" | "check" | "get" | "delete"] => &["a", "b"],
            ["exec"] => &["true"],
            ["force-leave" | "rtt"] | ["context", "add"] | ["kv", "get" | "put" | "delete"] => &["a"],
            ["join"] => &["127.0.0.1:1"],
            ["join-token", "revoke"] => &["-host=a"],
            ["keyring"] => &["-list"],
            ["kv", "import"] => &[r#"[{"key": "a", "value": ""}]"#],
            ["kv", "diff" | "rollback"] => &["-to=1", "a/"],
            ["kv", "promote"] => &["a/", "b/"],
            ["kv", "push"] => &[&folder, "a/"],
            ["kv", "sync"] => &["-once", "a/", &folder],
            ["kv", "draft", "publish" | "discard"] => &["a/", "d"],
            ["kv", "erase"] => &["a", "text"],
            ["kv", "status"] | ["kv", "rule", "set" | "delete"] => &["a/"],
            ["lock"] => &["a", "true"],
            [.., "set-config"] => &["-max-trailing-logs=7"],
            ["operator", "cluster", "set"] => &["-enforce-agent-tokens"],
            ["session", "destroy" | "info" | "renew"] => &[ID],
            ["snapshot", _] => &[&backup],
            ["txn"] => &[r#"[{"KV": {"Verb": "get", "Key": "a"}}]"#],
            ["watch"] => &["-type=event"],
            _ => &[],
        };
        let output = agent.run(&[&words[..], &["-datacenter=dc2"], arguments].concat());
        let error = stderr(&output);
        let refused = error.contains("No path to datacenter") || error.starts_with("Error! -datacenter");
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
    // The agent itself answers these, so a datacenter that it could reach is refused too.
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
