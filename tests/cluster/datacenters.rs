//! Several datacenters of real processes: what the simulator and the recordings leave out.

use serde_json::{Value, json};

use crate::support::datacenter::{Datacenter, root_as, wait_for};
use crate::support::{Agent, free_port, noise, request, stderr, stdout, wait_until};

const ROOT: &str = "10000000-0000-4000-8000-000000000001";

/// The only server of a datacenter. It has no setting for the WAN but those in `hcl`.
fn server(datacenter: &str, hcl: &str) -> Agent {
    let (name, hcl) = (format!("-datacenter={datacenter}"), format!("-hcl={hcl}"));
    Agent::start(&["-dev", &name, &format!("-node=s-{datacenter}"), &format!("-serf-wan-port={}", free_port()), &hcl])
}

fn wan_address(agent: &Agent) -> String {
    let members = agent.get(&format!("/v1/agent/members?wan=1&token={ROOT}")).json();
    format!("127.0.0.1:{}", members[0]["Port"])
}

fn with_acl(more: &str) -> String {
    format!(r#"primary_datacenter = "dc1" acl {{ enabled = true default_policy = "deny" {more} }}"#)
}

fn as_root(agent: &Agent, method: &str, path: &str, body: Value) -> Value {
    let response = request(agent.http, method, path, &[("X-Consul-Token", ROOT)], body.to_string().as_bytes()).unwrap();
    assert_eq!(response.status, 200, "{method} {path}: {}", response.text());
    serde_json::from_slice(&response.body).unwrap_or_default()
}

#[test]
fn a_join_at_a_wrong_port_or_under_the_same_name_is_refused_with_its_cure() {
    let (one, namesake) = (server("dc1", ""), server("dc1", ""));
    let lan = format!("127.0.0.1:{}", one.get("/v1/agent/members").json()[0]["Port"]);
    let wan = wan_address(&one);
    for (command, cure) in [
        (vec!["join", "-wan", &lan], "ports.serf_wan"),
        (vec!["join", &wan], "-wan"),
        (vec!["join", "-wan", &wan], "another name"),
    ] {
        let error = stderr(&namesake.run(&command));
        assert!(error.contains(cure), "{command:?}: {error}");
    }
    assert_eq!(one.get("/v1/agent/members?wan=1").json().as_array().unwrap().len(), 1);
    for watch in ["-type=services", "-type=events"] {
        let error = stderr(&one.run(&["watch", watch, "-datacenter=dc9"]));
        assert!(error.starts_with("Error!") && error.contains("No path to datacenter"), "{error}");
    }
}

#[test]
fn a_server_whose_wan_port_is_taken_starts_and_is_joined_by_its_port_for_servers() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (wan, port) = (format!("-serf-wan-port={}", taken.local_addr().unwrap().port()), free_port());
    let one = Agent::start(&["-dev", &wan, &format!("-server-port={port}")]);
    let two = server("dc2", &format!(r#"retry_join_wan = ["127.0.0.1:{port}"]"#));
    assert!(one.log().contains("set a free one in ports.serf_wan"));
    wait_until("the join", || one.put("/v1/kv/k?dc=dc2", "v").status == 200);
    let locked = one.run(&["lock", "-datacenter=dc2", "job", "echo", "held"]);
    assert_eq!(stdout(&locked).trim(), "held", "{}", stderr(&locked));
    assert_eq!(two.get("/v1/kv/k?raw").text(), "v");
}

#[test]
fn a_lone_server_forgets_the_address_of_a_datacenter_that_has_left() {
    let primary = Datacenter::primary(1, &[]);
    let secondary = primary.secondary(1, &[&root_as("replication")]);
    let stored = || std::fs::read_to_string(primary.data("s1").join("gossip-wan")).unwrap_or_default();
    wait_for("the address", secondary.wan_address() + "\n", stored);
    secondary.client().run("leave").unwrap();
    wait_for("no address", "", stored);
}

#[test]
fn a_secondary_copies_the_intentions_of_its_primary_and_forwards_their_changes() {
    let bootstrap = r#"config_entries { bootstrap { kind = "service-intentions" name = "*" sources { name = "*" action = "deny" } } }"#;
    let primary = server("dc1", &format!(r#"primary_datacenter = "dc1" {bootstrap}"#));
    let secondary =
        server("dc2", &format!(r#"primary_datacenter = "dc1" retry_join_wan = ["{}"]"#, wan_address(&primary)));
    let check = |agent: &Agent| stdout(&agent.run(&["intention", "check", "web", "db"]));
    wait_until("the copy", || check(&secondary) == "Denied\n");
    for (change, decision) in [("create", "Allowed\n"), ("delete", "Denied\n")] {
        assert!(secondary.run(&["intention", change, "web", "db"]).status.success());
        assert_eq!(check(&primary), decision);
        wait_until("the copy of the change", || check(&secondary) == decision);
    }
}

#[test]
fn a_secondary_gets_its_replication_token_from_an_operator_and_never_stores_a_secret() {
    let primary = server("dc1", &with_acl(&format!(r#"tokens {{ initial_management = "{ROOT}" }}"#)));
    let secondary = server("dc2", &format!(r#"retry_join_wan = ["{}"] {}"#, wan_address(&primary), with_acl("")));
    let error = || secondary.get("/v1/acl/replication").json()["LastErrorMessage"].to_string();
    wait_until("the refusal", || error().contains("refuses acl.tokens.replication"));
    as_root(&secondary, "PUT", "/v1/agent/token/replication", json!({"Token": ROOT}));
    let token = as_root(&secondary, "PUT", "/v1/acl/token", json!({"Policies": [{"Name": "global-management"}]}));
    let secret = token["SecretID"].as_str().unwrap();
    wait_until("the copy", || secondary.get("/v1/acl/replication").json()["ReplicatedIndex"].as_u64() > Some(0));
    assert_eq!(secondary.put(&format!("/v1/kv/k?token={secret}"), "v").status, 200);
    assert_eq!(secondary.get(&format!("/v1/acl/token/self?token={secret}")).json()["SecretID"], secret);

    let backup = secondary.get(&format!("/v1/snapshot?token={secret}")).body;
    let state = quorate_state::archive::read(&mut &backup[..]).unwrap().state;
    assert!(state.acl().all_tokens().count() == 3 && state.acl().all_tokens().all(|(_, row)| row.token.is_hashed()));
}

#[test]
fn a_forwarded_request_has_the_token_of_its_own_agent_and_never_a_local_one() {
    let tokens = format!(r#"tokens {{ initial_management = "{ROOT}" default = "{ROOT}" replication = "{ROOT}" }}"#);
    let primary = server("dc1", &with_acl(&tokens));
    let replicates = with_acl(&format!("enable_token_replication = true {tokens}"));
    let secondary = server("dc2", &format!(r#"retry_join_wan = ["{}"] {replicates}"#, wan_address(&primary)));
    let lan = format!("-retry-join=127.0.0.1:{}", primary.get("/v1/agent/members").json()[0]["Port"]);
    let data = tempfile::tempdir().unwrap();
    let client = Agent::spawn(&["-node=c1", "-bind=127.0.0.1", &format!("-data-dir={}", data.path().display()), &lan]);
    client.wait_for_leader();
    wait_until("the link", || client.put(&format!("/v1/kv/k?dc=dc2&token={ROOT}"), "v").status == 200);
    assert_eq!([&primary, &client].map(|agent| agent.get("/v1/kv/k?dc=dc2").status), [200, 403]);

    let local = json!({"Local": true, "Policies": [{"Name": "global-management"}]});
    let secret = as_root(&primary, "PUT", "/v1/acl/token", local)["SecretID"].as_str().unwrap().to_owned();
    let refused = primary.get(&format!("/v1/kv/k?dc=dc2&token={secret}"));
    assert!(refused.text().contains("a request without a token"), "{}", refused.text());
    assert_eq!(secondary.get(&format!("/v1/kv/k?token={secret}")).status, 403);
}

/// A server that keeps its data and its ports over restarts.
struct Site {
    name: &'static str,
    data: tempfile::TempDir,
    ports: [u16; 2],
}

impl Site {
    fn new(name: &'static str) -> Site {
        Site { name, data: tempfile::tempdir().unwrap(), ports: [free_port(), free_port()] }
    }

    fn start(&self, other: &Site, hcl: &str, acl: &str) -> Agent {
        let ([wan, server], theirs) = (self.ports, other.ports[0]);
        let hcl = format!(
            r#"-hcl={hcl} retry_join_wan = ["127.0.0.1:{theirs}"] acl {{ enabled = true default_policy = "deny" {acl} }}"#
        );
        let (wan, server) = (format!("-serf-wan-port={wan}"), format!("-server-port={server}"));
        let (name, data) = (format!("-datacenter={}", self.name), format!("-data-dir={}", self.data.path().display()));
        Agent::start(&[
            "-server",
            "-bootstrap",
            "-bind=127.0.0.1",
            "-retry-interval-wan=1s",
            &name,
            &data,
            &wan,
            &server,
            &hcl,
        ])
    }
}

#[test]
fn a_former_primary_follows_its_copy_and_an_older_file_ends_no_replication() {
    let (one, two) = (Site::new("dc1"), Site::new("dc2"));
    let acl =
        format!(r#"enable_token_replication = true tokens {{ initial_management = "{ROOT}" replication = "{ROOT}" }}"#);
    let works = |agent: &Agent, token: &Value| {
        agent.put(&format!("/v1/kv/k?token={}", token["SecretID"].as_str().unwrap()), "v").status == 200
    };
    let delete = |agent: &Agent, token: &Value| {
        as_root(agent, "DELETE", &format!("/v1/acl/token/{}", token["AccessorID"].as_str().unwrap()), Value::Null)
    };
    let primary = one.start(&two, r#"primary_datacenter = "dc1""#, &acl);
    let tokens = [(); 3]
        .map(|()| as_root(&primary, "PUT", "/v1/acl/token", json!({"Policies": [{"Name": "global-management"}]})));
    let secondary = two.start(&one, r#"primary_datacenter = "dc1""#, &acl);
    wait_until("the copy", || works(&secondary, &tokens[2]));
    drop(secondary);

    let secondary = two.start(&one, "", &acl);
    delete(&primary, &tokens[0]);
    wait_until("the deletion", || !works(&secondary, &tokens[0]));
    drop((primary, secondary));

    let primary = two.start(&one, r#"primary_datacenter = "dc2""#, &acl);
    let role = || primary.put(&format!("/v1/acl/role?token={ROOT}"), r#"{"Name": "new"}"#);
    wait_until("the promotion", || role().status == 200);
    delete(&primary, &tokens[1]);
    let secondary = one.start(&two, r#"primary_datacenter = "dc2""#, &acl);
    wait_until("the deletion", || !works(&secondary, &tokens[1]) && works(&secondary, &tokens[2]));
}

#[test]
fn a_backup_of_several_parts_passes_a_client_agent_and_another_datacenter_both_ways() {
    let (one, dir) = (server("dc1", ""), tempfile::tempdir().unwrap());
    let two = server("dc2", &format!(r#"retry_join_wan = ["{}"]"#, wan_address(&one)));
    let lan = format!("-retry-join=127.0.0.1:{}", one.get("/v1/agent/members").json()[0]["Port"]);
    let data = format!("-data-dir={}", dir.path().join("client").display());
    let client = Agent::spawn(&["-node=c1", "-bind=127.0.0.1", &data, &lan]);
    client.wait_for_leader();
    wait_until("the link", || client.put("/v1/kv/k?dc=dc2", "v").status == 200);
    (0..6).for_each(|key| assert_eq!(two.put(&format!("/v1/kv/{key}"), noise(key, 500_000)).status, 200));
    let answer = client.get("/v1/snapshot?dc=dc2");
    assert_eq!(answer.header("Content-Length"), Some(&*answer.body.len().to_string()));

    let file = dir.path().join("backup.snap");
    let run = |verb| client.run(&["snapshot", verb, "-datacenter=dc2", file.to_str().unwrap()]);
    let saved = run("save");
    assert!(saved.status.success(), "{}", stderr(&saved));
    client.run(&["snapshot", "save", "-datacenter=dc2", "-append-filename=dc", file.to_str().unwrap()]);
    assert!(dir.path().join("backup-dc2.snap").exists());
    assert_eq!(two.request("DELETE", "/v1/kv/?recurse", b"").status, 200);
    let restored = run("restore");
    assert!(restored.status.success(), "{}", stderr(&restored));
    (0..6).for_each(|key| assert!(two.get(&format!("/v1/kv/{key}?raw")).body == noise(key, 500_000)));
}
