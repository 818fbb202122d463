//! `quorate status`, `services health` and `snapshot restore -dry-run`. `contexts.rs` has a cluster with certificates and
//! backups.

use serde_json::{Value, json};

use crate::support::{Agent, stderr, stdout, wait_until};

fn with_default_deny() -> Agent {
    let acl = json!({"acl": {"enabled": true, "default_policy": "deny", "tokens": {"initial_management": "root", "agent": "root"}}});
    let agent = Agent::start(&["-dev", &format!("-hcl={acl}")]);
    wait_until("a healthy agent in the catalog", || {
        let output = agent.run(&["status", "-token=root"]);
        output.status.success() && stdout(&output).contains("1 passing")
    });
    agent
}

fn put(agent: &Agent, path: &str, body: Value) -> Vec<u8> {
    let separator = if path.contains('?') { '&' } else { '?' };
    let response = agent.put(&format!("/v1/{path}{separator}token=root"), body.to_string());
    assert_eq!(response.status, 200, "{path}: {}", response.text());
    response.body
}

/// A field of the object that a request creates.
fn create(agent: &Agent, path: &str, body: Value, field: &str) -> String {
    let created: Value = serde_json::from_slice(&put(agent, path, body)).unwrap();
    created[field].as_str().unwrap().to_owned()
}

/// The flag with a new token that has these rules.
fn token_with(agent: &Agent, rules: &str) -> String {
    put(agent, "acl/policy", json!({"Name": "own", "Rules": rules}));
    format!("-token={}", create(agent, "acl/token", json!({"Policies": [{"Name": "own"}]}), "SecretID"))
}

#[test]
fn failing_services_come_first_and_hidden_ones_are_not_well() {
    let agent = with_default_deny();
    assert!(stdout(&agent.run(&["status", "-token=root"])).starts_with("Everything is well in dc1.\n"));
    for (node, status) in [("a", "passing"), ("b", "critical")] {
        let mut check = json!({"Name": "port", "ServiceID": "web", "Status": status, "Output": "no\u{1b}[2J\nroute"});
        check["Definition"] = json!({"HTTP": "http://127.0.0.9/", "Header": {"Authorization": ["hunter2"]}});
        let service = json!({"Service": "web", "Port": 80});
        put(
            &agent,
            "catalog/register",
            json!({"Node": node, "Address": "127.0.0.9", "Service": service, "Check": check}),
        );
    }
    let status = agent.run(&["status", "-token=root"]);
    assert!(stdout(&status).starts_with("Something needs attention in dc1: services.\n"), "{status:?}");
    assert!(stdout(&status).contains("web  instances: 1 critical, 0 warning, 1 passing"), "{status:?}");
    assert_eq!(status.status.code(), Some(2));

    let expected = "Health    Service  ID   Node  Address\n\
        critical  web      web  b     127.0.0.9:80\n  port: no [2J route\n\
        passing   web      web  a     127.0.0.9:80\n\n2 instances, 1 failing\n";
    assert_eq!(stdout(&agent.run(&["services", "health", "-token=root", "web"])), expected);
    let all = agent.run(&["services", "health", "-token=root", "-format=json"]);
    assert!(!stdout(&all).contains("hunter2"), "{all:?}");
    let all: Value = serde_json::from_slice(&all.stdout).unwrap();
    assert_eq!((&all[0]["Node"], &all[0]["Checks"][0]["Output"]), (&json!("b"), &json!("no\u{1b}[2J\nroute")));
    assert_eq!(agent.run(&["services", "health", "-token=root", "nothing"]).status.code(), Some(1));

    let anonymous = agent.run(&["status", "-token="]);
    assert!(stdout(&anonymous).contains("unknown  Services      0 passing; without a token"), "{anonymous:?}");
    assert!(stderr(&agent.run(&["services", "health", "-token="])).contains("results may be hidden"));

    let limited = token_with(&agent, r#"node_prefix "" { policy = "read" } service "consul" { policy = "read" }"#);
    let status = agent.run(&["status", &limited, "-format=json"]);
    let shown: Value = serde_json::from_slice(&status.stdout).unwrap();
    let levels =
        ["Leader", "Hosts", "Services", "Quota", "Problems"].map(|part| shown[part]["Level"].as_str().unwrap());
    assert_eq!((levels, status.status.code()), (["ok", "ok", "unknown", "unknown", "unknown"], Some(1)), "{shown}");
}

#[test]
fn a_dry_run_says_what_a_restore_would_do_and_does_nothing() {
    let (agent, dir) = (with_default_deny(), tempfile::tempdir().unwrap());
    let file = dir.path().join("backup.snap").display().to_string();
    for key in ["kv/changed", "kv/deleted"] {
        put(&agent, key, json!(1));
    }
    assert!(agent.run(&["snapshot", "save", "-token=root", &file]).status.success());
    put(&agent, "kv/changed", json!(2));
    assert_eq!(agent.request("DELETE", "/v1/kv/deleted?token=root", b"").status, 200);
    let session = create(&agent, "session/create", json!({"TTL": "1h", "NodeChecks": []}), "ID");
    for lock in ["a", "b"] {
        put(&agent, &format!("kv/{lock}?acquire={session}"), json!(1));
    }
    let newer = token_with(&agent, r#"acl = "write""#);

    let output = agent.run(&["snapshot", "restore", "-dry-run", "-undo-revocations", &newer, "-format=json", &file]);
    let plan: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    assert_eq!(plan["Data"][0], json!({"Name": "keys", "Now": 3, "Backup": 2, "Deleted": 2, "Changed": 1, "Added": 1}));
    let found = [&plan["Backup"]["Origin"], &plan["Cluster"]["Datacenter"], &plan["CallerDeleted"]];
    assert_eq!(found, [&json!("same"), &json!("dc1"), &json!(true)]);
    let text = stdout(&agent.run(&["snapshot", "restore", "-dry-run", "-token=root", &file]));
    assert!(text.contains("1 session with 2 locks; locks would wait for up to 2h0m0s"), "{text}");
    assert!(!text.contains("your token"), "{text}");
    let key = agent.get("/v1/kv/changed?raw&token=root");
    assert_eq!((key.text().as_str(), key.header("X-Quorate-Epoch")), ("2", None));

    std::fs::write(&file, "no backup").unwrap();
    let refused = agent.run(&["snapshot", "restore", "-dry-run", "-token=root", &file]);
    assert!(!refused.status.success() && stderr(&refused).contains("not a whole backup"), "{refused:?}");
}
