//! The leader keeps the nodes of the catalog equal to the members (N1 to N3).

use quorate_model::{ExpectedResponse, list, ok, status, text};
use serde_json::{Value, json};

use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, THREE, Testbed, ip};
use crate::{Checked, ensure};

const REGISTER: &str = "/v1/catalog/register";

fn health(node: &str) -> String {
    format!("GET /v1/health/node/{node}")
}

fn is(status: &str) -> ExpectedResponse {
    ok(json!([{"CheckID": "serfHealth", "Status": status}]))
}

pub async fn hosts_in_the_catalog(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[r#"reconnect_timeout = "30s""#]).await?;
    let server = t.at("s1");
    for agent in ["a1", "a2", "a3"] {
        t.join(agent, &[r#"node_meta { rack = "1" }"#, r#"services = [{ name = "web" }]"#]).await?;
    }
    let whole = json!({"Node": {"Meta": {"rack": "1"}}, "Services": {"web": {"ID": "web"}}});
    t.is_at_rest("s1", 3.0).await?;
    t.leave("a2").await?;
    server.soon(2.0, "GET /v1/catalog/node/a2", ok(Value::Null)).await?;
    for comes_back in [true, false] {
        t.kill("a1").await;
        server.soon(15.0, &health("a1"), is("critical")).await?;
        server.shows("/v1/catalog/node/a1", whole.clone()).await?;
        t.is_at_rest("s1", 12.0).await?;
        if comes_back {
            t.start("a1", &[]).await?;
            server.soon(3.0, &health("a1"), is("passing")).await?;
        }
    }
    server.soon(30.0, "GET /v1/catalog/service/web", ok(json!([{"Node": "a3"}]))).await?;

    // A new machine with the name of a failed one takes its place.
    t.destroy("a3").await;
    server.soon(15.0, &health("a3"), is("critical")).await?;
    t.start("a3", &[]).await?;
    server.soon(5.0, &health("a3"), is("passing")).await?;
    server.put(REGISTER, json!({"Node": "a3", "SkipNodeUpdate": true, "Check": {"Name": "serfHealth"}})).await?;
    server.soon(1.0, &health("a3"), is("passing")).await?;
    t.is_at_rest("s1", 3.0).await
}

pub async fn nodes_without_a_member(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN, r#"reconnect_timeout = "80s""#]).await?;
    t.join("a2", &[DEFAULT_DENY]).await?;
    let (server, alive) = (t.at("s1"), json!({"Name": "serfHealth", "Status": "passing"}));
    let (named, versioned) =
        (json!({"Service": "consul"}), json!({"Service": "consul", "Meta": {"raft_version": "3"}}));
    let id = || t.world.entropy.uuid();
    for row in [
        json!({"Node": "unknown", "ID": id(), "Address": "a", "Check": alive, "Service": named}),
        json!({"Node": "former", "ID": id(), "Address": "a", "Check": alive, "Service": versioned}),
        json!({"Node": "external", "Address": "a", "Service": versioned}),
        json!({"Node": "a1", "Address": "elsewhere"}),
        json!({"Node": "a2", "SkipNodeUpdate": true, "Service": versioned}),
    ] {
        server.put(REGISTER, row).await?;
    }
    let session = server.create("/v1/session/create", json!({"Node": "a2"})).await?;
    // Joining needs no token, so it takes over no external node.
    t.join("a1", &[DEFAULT_DENY]).await?;
    server
        .shows("/v1/catalog/service/consul", json!([{"Node": "external"}, {"Node": "s1"}, {"Node": "unknown"}]))
        .await?;
    server.shows("/v1/catalog/node/former", Value::Null).await?;
    server.shows(&format!("/v1/session/info/{session}"), json!([{}])).await?;
    server.stays(53.0, &health("unknown"), is("passing")).await?;
    server.soon(8.0, &health("unknown"), is("critical")).await?;
    server.stays(14.0, &health("unknown"), is("critical")).await?;
    server.soon(10.0, &health("unknown"), ok(json!([]))).await?;
    let nodes = json!([{"Address": "elsewhere"}, {"Node": "a2"}, {"Node": "external"}, {"Node": "s1"}]);
    server.shows("/v1/catalog/nodes", nodes).await?;
    t.start("a1", &[AGENT_TOKEN]).await?;
    server.soon(5.0, &health("a1"), is("passing")).await?;
    server.shows("/v1/catalog/node/a1", json!({"Node": {"Address": ip("a1")}})).await.map(drop)
}

/// Without gossip, only the leader knows which servers are alive.
pub async fn servers_in_the_catalog(t: &Testbed) -> Checked {
    let join = json!({"retry_join": THREE.map(ip)}).to_string();
    let settings = ["ports { serf_lan = -1 }", r#"node_meta { rack = "1" }"#, &join];
    t.bootstrap(&THREE, &settings).await?;
    let [leader, follower, dead] = t.roles().await?;
    let version = t.at(leader).get("/v1/agent/self").await?["Config"]["Version"].take();
    let own = t.at(leader).get("/v1/catalog/service/consul").await?;
    let meta =
        own.as_array().and_then(|rows| rows.iter().find(|row| row["Node"] == leader)).unwrap()["ServiceMeta"].clone();
    ensure!(!text(&meta["version"]).is_empty(), "the leader has {meta}, and the version {version}")?;
    let registered = Value::from(vec![json!({"ServiceMeta": meta, "NodeMeta": {"rack": "1"}}); 3]);
    let members = |of_dead: u64| {
        Value::from_iter(THREE.map(|name| json!({"Name": name, "Status": if name == dead { of_dead } else { 1 }})))
    };
    t.at(follower).shows("/v1/catalog/service/consul", registered.clone()).await?;
    t.at(follower).shows("/v1/agent/members", members(1)).await?;

    // A silence in which a dead connection is replaced ends no sessions, however often it comes (R9).
    for _ in 0..2 {
        t.kill(dead).await;
        t.at(leader).stays(11.0, &health(dead), is("passing")).await?;
        t.join(dead, &[]).await?;
    }
    t.kill(dead).await;
    t.at(leader).soon(16.0, &health(dead), is("critical")).await?;
    t.at(follower).shows("/v1/agent/members", members(4)).await?;
    t.at(leader).expect("POST /v1/operator/raft/transfer-leader", Value::Null, status(200)).await?;
    t.sleep(7.0).await;
    t.at(leader).shows("/v1/catalog/service/consul", registered).await?;
    let shown = t.at(leader).send("GET /v1/operator/autopilot/health", Value::Null).await.body;
    let has_version = list(&shown["Servers"]).iter().filter(|server| server["Version"] == version).count();
    ensure!(has_version == 3, "autopilot lacks a version: {shown}")?;
    t.is_at_rest(leader, 3.0).await?;
    t.at(leader).delete(&format!("/v1/operator/raft/peer?address={}:8300", ip(dead))).await?;
    t.at(leader).soon(2.0, &health(dead), ok(json!([]))).await.map(drop)
}

/// A connection that drops all packets is replaced only after 7 s. That must not end the sessions of a server.
pub async fn server_behind_a_broken_link(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    let [leader, follower, _] = t.roles().await?;
    t.cut(&[leader], &[follower]);
    t.at(leader).stays(11.0, &health(follower), is("passing")).await?;
    t.at(leader).soon(3.0, &health(follower), is("critical")).await?;
    t.heal();
    t.at(leader).soon(8.0, &health(follower), is("passing")).await.map(drop)
}

pub async fn failed_server_and_a_new_leader(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    let [leader, follower, dead] = t.roles().await?;
    t.kill(dead).await;
    t.at(leader).soon(14.0, &health(dead), is("critical")).await?;
    t.at(leader).expect("POST /v1/operator/raft/transfer-leader", Value::Null, status(200)).await?;
    t.at(follower).stays(7.0, &health(dead), is("critical")).await?;
    t.start(dead, &[]).await?;
    t.at(follower).soon(3.0, &health(dead), is("passing")).await.map(drop)
}

/// The new leader has missed the failure, and still lists the host as alive.
pub async fn failed_host_and_a_new_leader(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &["autopilot { cleanup_dead_servers = false }"]).await?;
    t.join("a1", &[]).await?;
    let [leader, follower, _] = t.roles().await?;
    let id = t.read_file(follower, "node-id").await;
    t.pause(follower, 15);
    t.kill("a1").await;
    t.sleep(15.5).await;
    t.at(leader).expect(&health("a1"), Value::Null, is("critical")).await?;
    let transfer = format!("POST /v1/operator/raft/transfer-leader?id={}", id.trim());
    t.at(leader).expect(&transfer, Value::Null, status(200)).await?;
    t.at(follower).stays(5.0, &health("a1"), is("critical")).await?;
    t.start("a1", &[]).await?;
    t.at(follower).soon(3.0, &health("a1"), is("passing")).await.map(drop)
}

/// A new leader cannot probe this host, for which the others relay.
pub async fn recovered_host_behind_a_broken_link(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    t.join("a1", &[]).await?;
    t.kill("a1").await;
    t.at("s1").soon(15.0, &health("a1"), is("critical")).await?;
    t.at("s1").expect("POST /v1/operator/raft/transfer-leader", Value::Null, status(200)).await?;
    t.sleep(1.0).await;
    let [leader, ..] = t.roles().await?;
    t.cut(&[leader], &["a1"]);
    t.start("a1", &[]).await?;
    t.at(leader).soon(18.0, &health("a1"), is("passing")).await.map(drop)
}

pub async fn coordinates(t: &Testbed) -> Checked {
    let (on, server) = ("disable_coordinates = false", t.at("s1"));
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN, on]).await?;
    t.join("a1", &[DEFAULT_DENY, AGENT_TOKEN, on]).await?;
    t.join("a2", &[DEFAULT_DENY, on]).await?;
    server.soon(40.0, "GET /v1/coordinate/nodes", ok(json!([{"Node": "a1"}, {"Node": "s1"}]))).await?;
    server.stays(20.0, "GET /v1/coordinate/node/a2", status(404)).await?;
    t.stop("s1").await;
    t.join("s1", &["disable_coordinates = true"]).await?;
    t.join("a3", &[DEFAULT_DENY, AGENT_TOKEN, on]).await?;
    t.sleep(30.0).await;
    t.stop("a3").await;
    t.join("s1", &[on]).await?;
    server.soon(5.0, "GET /v1/coordinate/node/a3", status(404)).await.map(drop)
}

/// A prune does not wait until the leader has found the failure.
pub async fn pruned_members(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[r#"autopilot { server_stabilization_time = "2s" }"#]).await?;
    t.join("a1", &[]).await?;
    t.join("s2", &["read_replica = true"]).await?;
    for (name, seconds) in [("a1", 5.0), ("s2", 20.0)] {
        t.at("s1").soon(5.0, &health(name), is("passing")).await?;
        t.kill(name).await;
        t.at("s1").put(&format!("/v1/agent/force-leave/{name}?prune"), Value::Null).await?;
        t.at("s1").soon(seconds, &format!("GET /v1/catalog/node/{name}"), ok(Value::Null)).await?;
    }
    t.is_at_rest("s1", 3.0).await
}

pub async fn corrected_key(t: &Testbed) -> Checked {
    let [right, wrong] = ["AAAAAAAAAAAAAAAAAAAAAA==", "AQEBAQEBAQEBAQEBAQEBAQ=="];
    t.bootstrap(&["s1"], &[&format!("encrypt = {right:?}")]).await?;
    for key in [wrong, right] {
        t.join("a1", &[&format!("encrypt = {key:?}")]).await?;
    }
    let rings = t.at("s1").get("/v1/operator/keyring").await?;
    ensure!(rings.to_string().contains(&format!(r#""Keys":{{"{right}":2}}"#)), "the keys are {rings}")
}

/// The last sync of a leaving server can reach the log after the leader has removed its node.
pub async fn late_sync_of_a_server_that_has_left(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    t.sleep(3.0).await;
    let [leader, leaver, _] = t.roles().await?;
    let server = t.at(leader);
    let target = format!("/v1/catalog/node/{leaver}");
    let node = server.get(&target).await?;
    let read = format!("GET {target}");
    t.leave(leaver).await?;
    server.soon(3.0, &read, ok(Value::Null)).await?;
    let sync = json!({"Node": leaver, "ID": node["Node"]["ID"], "Address": "a", "Service": {"Service": "web"}});
    server.put(REGISTER, sync).await?;
    server.soon(3.0, &read, ok(Value::Null)).await?;

    // An external node may take the name.
    server.put(REGISTER, json!({"Node": leaver, "Address": "a"})).await?;
    server.stays(3.0, &read, ok(json!({"Node": {"Address": "a"}}))).await
}
