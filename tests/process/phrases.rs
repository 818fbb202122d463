//! Provokes each error of `api::phrase`. The words are written out here, because programs depend on them.

use crate::support::{Agent, request, stderr, wait_until};

const ROOT: &str = "abcdef00-0000-4000-8000-000000000001";
const NOBODY: &str = "abcdef00-0000-4000-8000-000000000002";

/// Each row has a request, its body, and the status and text of the response. `…` stands for any further text.
fn expect(agent: &Agent, token: &str, rows: &[(&str, &str, &str)]) {
    for (line, body, expected) in rows {
        let (method, path) = line.split_once(' ').unwrap();
        let path = format!("/v1/{}", path.replace("NOBODY", NOBODY));
        let response = request(agent.http, method, &path, &[("X-Consul-Token", token)], body.as_bytes()).unwrap();
        let text = format!("{} {}", response.status, response.text());
        let pattern = format!("(?s)^{}$", regex::escape(expected).replace('…', ".*"));
        assert!(regex::Regex::new(&pattern).unwrap().is_match(&text), "{line}: {text}");
    }
}

#[test]
fn refusals_have_the_words_that_programs_look_for() {
    let acl = format!(
        r#"-hcl=acl {{ enabled = true default_policy = "deny" tokens {{ initial_management = "{ROOT}" agent = "{ROOT}" }} }}"#
    );
    let agent = Agent::start(&["-dev", &acl, "-hcl=limits { kv_max_value_size = 3 }"]);
    let own = || agent.get(&format!("/v1/agent/self?token={ROOT}"));
    wait_until("the first token", || own().status == 200);
    let transfer =
        format!("POST operator/raft/transfer-leader?id={}", own().json()["Config"]["NodeID"].as_str().unwrap());
    let (web, port) = (r#"{"Name": "web"}"#, r#"{"Name": "port", "TCP": "127.0.0.1:9", "Interval": "1h"}"#);
    expect(&agent, NOBODY, &[("GET kv/a", "", "403 ACL not found")]);
    expect(&agent, "", &[("PUT kv/a", "", "403 Permission denied…")]);
    let rows = [
        ("PUT acl/bootstrap", "", "403 Permission denied: ACL bootstrap no longer allowed (reset index: …"),
        ("DELETE acl/token/NOBODY", "", "404 Cannot find token to delete"),
        ("DELETE acl/policy/NOBODY", "", "404 Cannot find policy to delete"),
        ("DELETE acl/role/NOBODY", "", "404 Cannot find role to delete"),
        ("PUT acl/policy", web, "200 …"),
        ("PUT acl/policy", web, r#"500 Invalid Policy: A Policy with Name "web" already exists"#),
        ("PUT acl/role", web, "200 …"),
        ("PUT acl/role", web, r#"500 Invalid Role: A Role with Name "web" already exists"#),
        ("PUT agent/check/pass/gone", "", r#"404 Unknown check ID "gone"…"#),
        ("PUT agent/service/deregister/gone", "", r#"404 Unknown service ID "gone"…"#),
        ("PUT agent/check/register", port, "200 "),
        ("PUT agent/check/pass/port", "", r#"500 CheckID "port" does not have associated TTL"#),
        ("PUT kv/a?acquire=NOBODY", "", "500 invalid session …"),
        ("PUT session/create", r#"{"TTL": "1ms"}"#, "500 Invalid Session TTL …"),
        ("PUT txn", r#"[{"KV": {"Verb": "lock", "Key": "a"}}]"#, r#"409 …"missing session"…"#),
        ("PUT kv/a", "four", "413 …too large…"),
        ("PUT txn", r#"[{"KV": {"Verb": "set", "Key": "a", "Value": "Zm91cg=="}}]"#, "413 …too large…"),
        ("GET partitions", "", "404 Invalid URL path…"),
        ("GET kv/a?dc=nowhere", "", "500 No path to datacenter…"),
        ("GET query/NOBODY", "", "404 Query not found"),
        ("GET connect/intentions/exact?source=a&destination=b", "", "404 Intention not found"),
        ("GET config/service-defaults/a", "", r#"404 Config entry not found for "service-defaults" / "a""#),
        ("DELETE operator/raft/peer?address=nope", "", r#"400 address "nope" was not found in the Raft configuration"#),
        ("DELETE operator/raft/peer?id=NOBODY", "", r#"400 id "…" was not found in the Raft configuration"#),
        ("POST operator/raft/transfer-leader", "", "400 cannot find peer…"),
        ("POST operator/raft/transfer-leader?id=NOBODY", "", "500 cannot find peer…"),
        (&transfer, "", "500 cannot transfer leadership to itself…"),
    ];
    expect(&agent, ROOT, &rows);
}

#[test]
fn a_feature_that_is_off_has_its_words_and_the_command_line_adds_the_cure() {
    let agent = Agent::start(&["-dev", "-hcl=connect { enabled = false }"]);
    let rows = [
        ("GET acl/tokens", "", "401 ACL support disabled"),
        ("GET connect/ca/roots", "", "500 Connect must be enabled in order to use this endpoint…"),
    ];
    expect(&agent, "", &rows);
    let refused = stderr(&agent.run(&["acl", "bootstrap"]));
    assert!(refused.contains("ACL support disabled. To turn access control on, set acl.enabled = true"), "{refused}");
}

#[test]
fn a_write_without_a_majority_says_so() {
    let data = tempfile::tempdir().unwrap();
    let ports = "-hcl=ports { server = 0 serf_lan = 0 serf_wan = -1 dns = -1 }";
    let dir = format!("-data-dir={}", data.path().display());
    let agent = Agent::spawn(&["-server", "-bootstrap-expect=3", "-bind=127.0.0.1", ports, &dir]);
    assert_eq!(agent.get("/v1/status/leader").status, 200);
    expect(&agent, "", &[("PUT kv/a", "", "500 No cluster leader: …no leader with a majority, so nothing was done…")]);
}
