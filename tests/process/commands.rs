//! The commands for sessions and transactions.

use crate::support::{Agent, diagnostics, quorate, stderr, stdout};

#[test]
fn a_session_is_made_holds_a_lock_and_is_destroyed_by_commands() {
    let agent = Agent::start(&["-dev"]);
    let http = format!("-http-addr={}", agent.http);
    let run = |args: &[&str]| {
        let (verb, rest) = args.split_at(2);
        quorate(&[verb, &[http.as_str()], rest].concat())
    };
    let created = run(&["session", "create", "-ttl=15s", "-name=worker", "-lock-delay=0s"]);
    let id = stdout(&created).trim().to_string();
    assert_eq!(id.len(), 36, "{}", stderr(&created));
    assert!(stdout(&run(&["session", "info", &id])).contains("worker"));
    assert!(stdout(&run(&["session", "list"])).contains(&id));
    let put = run(&["kv", "put", "-acquire", &format!("-session={id}"), "web/leader", "me"]);
    assert_eq!(stdout(&put).trim(), "Success! Lock acquired on: web/leader");
    assert_eq!(stdout(&run(&["session", "renew", &id])).trim(), format!("Success! Renewed session: {id}"));
    assert_eq!(stdout(&run(&["session", "destroy", &id])).trim(), format!("Success! Destroyed session: {id}"));
    let gone = run(&["session", "renew", &id]);
    assert_eq!((gone.status.code(), stderr(&gone).contains("No session exists")), (Some(1), true));
}

#[test]
fn a_transaction_prints_what_it_gave_or_everything_that_failed() {
    let agent = Agent::start(&["-dev"]);
    let http = format!("-http-addr={}", agent.http);
    let txn = |operations: &str| quorate(&["txn", &http, operations]);
    let set = r#"{"KV": {"Verb": "set", "Key": "a", "Value": "aGk="}}"#;
    let done = txn(&format!(r#"[{set}, {{"KV": {{"Verb": "get", "Key": "a"}}}}]"#));
    let results: serde_json::Value = serde_json::from_str(&stdout(&done)).unwrap();
    assert_eq!(results[1]["KV"]["Value"], "aGk=");

    let failed = txn(r#"[{"KV": {"Verb": "delete", "Key": "a"}}, {"KV": {"Verb": "get", "Key": "none"}}]"#);
    assert_eq!(failed.status.code(), Some(1));
    assert_eq!(diagnostics(&failed), "Error! Nothing was done:\n  operation 1: key \"none\" doesn't exist\n");
    assert_eq!(agent.get("/v1/kv/a?raw").text(), "hi", "nothing was done");

    for (operations, says) in [("", "OPERATIONS is empty"), ("{}", "must be a list"), ("@/nowhere", "/nowhere")] {
        let refused = txn(operations);
        assert_eq!(refused.status.code(), Some(1), "{operations:?}");
        assert!(stderr(&refused).contains(says), "{operations:?}: {}", stderr(&refused));
    }
}

#[test]
fn the_catalog_is_shown_in_tables() {
    let agent = Agent::start(&["-dev", "-node=n1"]);
    crate::support::wait_until("the server to be in the catalog", || {
        agent.get("/v1/catalog/node/n1").text().contains("n1")
    });
    let service = |id: &str, tags: &str| {
        let service = format!(r#"{{"ID": "{id}", "Service": "web", "Tags": {tags}}}"#);
        let node = r#""Node": "ext", "Address": "10.0.0.5", "ID": "40e4a748-2192-161a-0510-9bf59fe950b5""#;
        agent.put(
            "/v1/catalog/register",
            format!(r#"{{{node}, "NodeMeta": {{"zone": "east"}}, "Service": {service}}}"#),
        );
    };
    service("web1", r#"["v1", "blue"]"#);
    service("web2", r#"["v2"]"#);
    let show = |args: &[&str]| {
        let output = agent.run(&[&["catalog"], args].concat());
        assert_eq!(output.status.code(), Some(0), "{args:?}: {}", stderr(&output));
        stdout(&output)
    };
    let one = "Node  ID        Address   DC\next   40e4a748  10.0.0.5  dc1\n";
    for (args, expected) in [
        (&["datacenters"][..], "dc1\n"),
        (&["nodes", "-service=web"], one),
        (&["nodes", "-node-meta=zone=east"], one),
        (&["nodes", "-node-meta=zone=west"], ""),
        (&["nodes", "-service=none"], ""),
        (&["services"], "consul\nweb\n"),
        (&["services", "-tags"], "consul\nweb         blue,v1,v2\n"),
        (&["services", "-node=ext", "-tags"], "web      blue,v1,v2\n"),
        (&["services", "-node=none"], ""),
        (&["services", "-node-meta=zone=east"], "web\n"),
    ] {
        assert_eq!(show(args), expected, "{args:?}");
    }
    let all = show(&["nodes"]);
    assert_eq!((all.lines().count(), all.contains("\nn1")), (3, true), "{all}");
    let detailed = show(&["nodes", "-detailed", "-service=web"]);
    assert!(detailed.contains("40e4a748-2192-161a-0510-9bf59fe950b5") && detailed.contains("zone=east"), "{detailed}");
    assert_eq!(agent.run(&["catalog", "nodes", "-datacenter=dc7"]).status.code(), Some(1));
    assert_eq!(agent.run(&["catalog", "nodes", "-node-meta=zone"]).status.code(), Some(1));
}

#[test]
fn members_are_picked_by_a_pattern_of_their_status() {
    let agent = Agent::start(&["-dev", "-node=n1"]);
    let found = |pattern: &str| {
        let output = agent.run(&["members", &format!("-status={pattern}")]);
        (output.status.code(), stdout(&output).contains("n1"))
    };
    for pattern in ["alive", "al.*", "^(left|alive)$", ".*"] {
        assert_eq!(found(pattern), (Some(0), true), "{pattern}");
    }
    assert_eq!(found("left|failed"), (Some(2), false));
    assert_eq!(found("("), (Some(1), false), "it is no pattern");
}
