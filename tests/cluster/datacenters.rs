//! Several datacenters of real processes: what the simulator and the recordings leave out.

use serde_json::json;

use crate::support::cluster::{DENY, PRIMARY_IS_DC1, ROOT, TOKEN_REPLICATION, local, root_as};
use crate::support::{Agent, Cluster, Token, free_port, noise, stderr, stdout, wait_for, wait_until};

/// dc2, of one server in memory, which joins another datacenter.
fn beside(other: &Cluster, flags: &[&str]) -> Cluster {
    Cluster::dev(&[&["-datacenter=dc2", &other.wan_join()], flags].concat())
}

#[test]
fn a_join_at_a_wrong_port_or_under_the_same_name_is_refused_with_its_cure() {
    let clusters = [Cluster::dev(&[]), Cluster::dev(&[])];
    let (one, namesake) = (&clusters[0][0], &clusters[1][0]);
    let (lan, wan) = (local(one.port("serf-lan")).to_string(), clusters[0].wan_address());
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
    let two = Cluster::dev(&["-datacenter=dc2", &format!("-retry-join-wan=127.0.0.1:{port}")]);
    assert!(one.log().contains("set a free one in ports.serf_wan"));
    wait_until("the join", || one.put("/v1/kv/k?dc=dc2", "v").status == 200);
    let locked = one.run(&["lock", "-datacenter=dc2", "job", "echo", "held"]);
    assert_eq!(stdout(&locked).trim(), "held", "{}", stderr(&locked));
    assert_eq!(two[0].get("/v1/kv/k?raw").text(), "v");
}

#[test]
fn a_lone_server_forgets_the_address_of_a_datacenter_that_has_left() {
    let primary = Cluster::primary(1, &[]);
    let secondary = primary.secondary(1, &[&root_as("replication")]);
    let stored = || std::fs::read_to_string(primary.data(0).join("gossip-wan")).unwrap_or_default();
    wait_for("the address", secondary.wan_address() + "\n", stored);
    secondary.client().run("leave").unwrap();
    wait_for("no address", "", stored);
}

#[test]
fn a_secondary_copies_the_intentions_of_its_primary_and_forwards_their_changes() {
    let bootstrap = r#"-hcl=config_entries { bootstrap { kind = "service-intentions" name = "*" sources { name = "*" action = "deny" } } }"#;
    let one = Cluster::dev(&[PRIMARY_IS_DC1, bootstrap]);
    let two = beside(&one, &[PRIMARY_IS_DC1]);
    let (primary, secondary) = (&one[0], &two[0]);
    let check = |agent: &Agent| stdout(&agent.run(&["intention", "check", "web", "db"]));
    wait_until("the copy", || check(secondary) == "Denied\n");
    for (change, decision) in [("create", "Allowed\n"), ("delete", "Denied\n")] {
        assert!(secondary.run(&["intention", change, "web", "db"]).status.success());
        assert_eq!(check(primary), decision);
        wait_until("the copy of the change", || check(secondary) == decision);
    }
}

#[test]
fn a_secondary_gets_its_replication_token_from_an_operator_and_never_stores_a_secret() {
    let one = Cluster::dev(&[DENY, PRIMARY_IS_DC1, &root_as("initial_management")]);
    let two = beside(&one, &[DENY, PRIMARY_IS_DC1]);
    let secondary = &two[0];
    let error = || secondary.get("/v1/acl/replication").json()["LastErrorMessage"].to_string();
    wait_until("the refusal", || error().contains("refuses acl.tokens.replication"));
    two.client().put("/v1/agent/token/replication", json!({"Token": ROOT}));
    let secret = two.client().create_token().secret;
    wait_until("the copy", || secondary.get("/v1/acl/replication").json()["ReplicatedIndex"].as_u64() > Some(0));
    assert_eq!(secondary.put(&format!("/v1/kv/k?token={secret}"), "v").status, 200);
    assert_eq!(secondary.get(&format!("/v1/acl/token/self?token={secret}")).json()["SecretID"], secret);

    let backup = secondary.get(&format!("/v1/snapshot?token={secret}")).body;
    let state = quorate_state::archive::read(&mut &backup[..]).unwrap().state;
    assert!(state.acl().all_tokens().count() == 3 && state.acl().all_tokens().all(|(_, row)| row.token.is_hashed()));
}

#[test]
fn a_forwarded_request_has_the_token_of_its_own_agent_and_never_a_local_one() {
    let tokens = ["initial_management", "default", "replication"].map(root_as);
    let flags = [DENY, PRIMARY_IS_DC1, &tokens[0], &tokens[1], &tokens[2]];
    let mut one = Cluster::dev(&flags);
    let two = beside(&one, &[&flags[..], &[TOKEN_REPLICATION]].concat());
    one.flags.clear();
    let (primary, secondary, client) = (&one[0], &two[0], one.host("c1", &[]));
    wait_until("the link", || client.put(&format!("/v1/kv/k?dc=dc2&token={ROOT}"), "v").status == 200);
    assert_eq!([primary, &client].map(|agent| agent.get("/v1/kv/k?dc=dc2").status), [200, 403]);

    let local = json!({"Local": true, "Policies": [{"Name": "global-management"}]});
    let secret = one.client().put("/v1/acl/token", local)["SecretID"].as_str().unwrap().to_owned();
    let refused = primary.get(&format!("/v1/kv/k?dc=dc2&token={secret}"));
    assert!(refused.text().contains("a request without a token"), "{}", refused.text());
    assert_eq!(secondary.get(&format!("/v1/kv/k?token={secret}")).status, 403);
}

#[test]
fn a_former_primary_follows_its_copy_and_an_older_file_ends_no_replication() {
    const PRIMARY_IS_DC2: &str = r#"-hcl=primary_datacenter = "dc2""#;
    let flags = [DENY, TOKEN_REPLICATION, &root_as("initial_management"), &root_as("replication")];
    let (mut one, mut two) = (Cluster::new(1, &flags), Cluster::new(1, &flags));
    one.flags.push(two.wan_join());
    two.flags.extend([one.wan_join(), "-datacenter=dc2".into()]);
    let restart = |cluster: &mut Cluster, flags: &[&str]| {
        cluster.kill_all();
        cluster.start_with(0, &[&["-bootstrap"], flags].concat());
        cluster.wait_for_leader();
    };
    let works = |cluster: &Cluster, token: &Token| cluster.client().write_status(&token.secret) == 200;
    restart(&mut one, &[PRIMARY_IS_DC1]);
    let tokens = [(); 3].map(|()| one.client().create_token());
    restart(&mut two, &[PRIMARY_IS_DC1]);
    wait_until("the copy", || works(&two, &tokens[2]));

    restart(&mut two, &[]);
    one.client().delete_token(&tokens[0]);
    wait_until("the deletion", || !works(&two, &tokens[0]));

    one.kill_all();
    restart(&mut two, &[PRIMARY_IS_DC2]);
    two.client().put("/v1/acl/role", json!({"Name": "promoted"}));
    two.client().delete_token(&tokens[1]);
    restart(&mut one, &[PRIMARY_IS_DC2]);
    wait_until("the deletion", || !works(&one, &tokens[1]) && works(&one, &tokens[2]));
}

#[test]
fn a_backup_of_several_parts_passes_a_client_agent_and_another_datacenter_both_ways() {
    let (one, dir) = (Cluster::dev(&[]), tempfile::tempdir().unwrap());
    let (other, client) = (beside(&one, &[]), one.host("c1", &[]));
    let two = &other[0];
    wait_until("the link", || client.put("/v1/kv/k?dc=dc2", "v").status == 200);
    (0..6).for_each(|key| assert_eq!(two.put(&format!("/v1/kv/{key}"), noise(key, 500_000)).status, 200));
    let response = client.get("/v1/snapshot?dc=dc2");
    assert_eq!(response.header("Content-Length"), Some(&*response.body.len().to_string()));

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
