//! Servers whose memory is nearly full, as their backstop reads it.

use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorate_model::status;
use quorate_node::world::BoxStream;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::forward::STABLE;
use crate::testbed::{THREE, Testbed, ip};
use crate::zookeeper::Session;
use crate::{Checked, ensure};

/// The memory of a machine that names no limit.
pub const MEMORY: u64 = 4 << 30;

async fn fill(t: &Testbed, server: &'static str, percent: u64) {
    t.set_memory_used(server, MEMORY / 100 * percent);
    t.sleep(1.5).await;
}

async fn bootstrap(t: &Testbed, servers: &[&'static str]) -> Checked {
    servers.iter().for_each(|server| t.set_memory_used(server, 1));
    t.bootstrap(servers, &[STABLE]).await
}

pub async fn leader_without_memory(t: &Testbed) -> Checked {
    bootstrap(t, &THREE).await?;
    let [leader, follower, _] = t.roles().await?;
    let (client, large) = (t.at(follower), json!("v".repeat(100_000)));
    let session = client.create("/v1/session/create", json!({"TTL": "60s"})).await?;
    client.put(&format!("/v1/kv/lock?acquire={session}"), Value::Null).await?;

    // A follower applies what its leader has accepted.
    fill(t, follower, 99).await;
    t.at(leader).put("/v1/kv/large", large.clone()).await?;
    ensure!(client.get("/v1/kv/large?raw").await? == large, "the follower lacks the value")?;
    fill(t, follower, 10).await;

    fill(t, leader, 93).await;
    client.refuses("PUT /v1/kv/more", large.clone(), "limits.memory").await?;
    client.put("/v1/kv/small", Value::Null).await?;
    fill(t, leader, 99).await;
    client.refuses("PUT /v1/kv/small", Value::Null, "limits.memory").await?;
    client.put(&format!("/v1/session/renew/{session}"), Value::Null).await?;
    client.delete("/v1/kv/large").await?;
    client.put(&format!("/v1/kv/lock?release={session}"), Value::Null).await?;
    let problems = t.at(leader).get("/v1/agent/problems").await?.to_string();
    ensure!(problems.contains("memory for a write"), "the register has {problems}")?;

    fill(t, leader, 50).await;
    client.put("/v1/kv/more", large).await.map(drop)
}

pub async fn leader_that_stays_without_memory(t: &Testbed) -> Checked {
    bootstrap(t, &THREE).await?;
    let [leader, also_full, fit] = t.roles().await?;
    for server in [also_full, leader] {
        fill(t, server, 99).await;
    }
    t.sleep(30.0).await;
    ensure!(t.roles().await?[0] == leader, "it hands over, although only one other server is fit")?;
    fill(t, also_full, 10).await;
    t.sleep(5.0).await;
    ensure!(t.roles().await?[0] != leader, "it stays")?;
    t.at(fit).put("/v1/kv/k", "v".into()).await.map(drop)
}

/// Opens a connection that stays, and sends a request.
async fn open(t: &Testbed, node: &str, request: &str) -> Checked<BoxStream> {
    let mut stream = t.world.net.connect(SocketAddr::new(ip(node), 8500)).await.map_err(|e| e.to_string())?;
    send(&mut stream, request).await?;
    Ok(stream)
}

async fn send(stream: &mut BoxStream, request: &str) -> Checked {
    let head = format!("{request} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    stream.write_all(head.as_bytes()).await.map_err(|e| e.to_string())
}

/// What arrives until the connection is silent for a moment, and whether it has ended.
async fn receive(t: &Testbed, stream: &mut BoxStream) -> (String, bool) {
    let mut bytes = Vec::new();
    loop {
        let read = t.world.timeout(Duration::from_millis(500), stream.read_buf(&mut bytes)).await;
        if !matches!(read, Some(Ok(1..))) {
            return (String::from_utf8_lossy(&bytes).into(), read.is_some());
        }
    }
}

pub async fn stalled_list_under_pressure(t: &Testbed) -> Checked {
    bootstrap(t, &["s1"]).await?;
    t.join("a1", &[]).await?;
    for number in 0..24 {
        t.at("s1").put(&format!("/v1/kv/k/{number}"), json!("v".repeat(400_000))).await?;
    }
    for (node, percent, is_complete) in [("s1", 87, true), ("s1", 93, false), ("a1", 87, true), ("a1", 93, false)] {
        let mut list = open(t, node, "GET /v1/kv/k/?recurse").await?;
        t.sleep(3.0).await;
        fill(t, "s1", percent).await;
        fill(t, "s1", 10).await;
        let bytes = receive(t, &mut list).await.0.len();
        ensure!((bytes > 24 * 533_000) == is_complete, "at {percent} %, a client of {node} gets {bytes} bytes")?;
    }
    Ok(())
}

pub async fn nearly_full_server_takes_no_new_work(t: &Testbed) -> Checked {
    THREE.iter().for_each(|server| t.set_memory_used(server, 1));
    t.bootstrap(&THREE, &[STABLE, "ports { etcd = 2379, zookeeper = 2181 }"]).await?;
    t.join("a1", &[]).await?;
    let [leader, follower, third] = t.roles().await?;
    let client = t.at(follower);
    let session = client.create("/v1/session/create", json!({"TTL": "60s"})).await?;
    client.put("/v1/kv/k", "v".into()).await?;
    let query = "GET /v1/kv/k?index=999999&wait=3s";
    let mut watcher = open(t, follower, query).await?;
    let mut rival = open(t, follower, "GET /v1/kv/k").await?;
    let earlier = Session::open(t, follower, None).await?.hello;
    fill(t, follower, 89).await;

    // Each protocol sends new work elsewhere.
    client.expect(query, Value::Null, status(503)).await?;
    client.expect("POST /v3/watch", json!({"create_request": {"key": "aw=="}}), status(503)).await?;
    client.refuses("PUT /v1/agent/service/register", json!({"Name": "web"}), "limits.memory").await?;
    ensure!(Session::open(t, follower, None).await.is_err(), "it opens a session of ZooKeeper")?;
    // A new connection can still renew, delete and diagnose.
    ensure!(Session::open(t, follower, Some(&earlier)).await?.hello.session == earlier.session, "a session is lost")?;
    client.put(&format!("/v1/session/renew/{session}"), Value::Null).await?;
    client.delete("/v1/kv/other").await?;
    client.delete(&format!("/v1/lock/k?session={session}")).await?;
    let (problems, has_ended) = receive(t, &mut open(t, follower, "GET /v1/agent/problems").await?).await;
    ensure!(problems.contains("memory for a registration") && has_ended, "{has_ended} after {problems}")?;
    // A client that was waiting may repeat its query.
    for _ in 0..2 {
        t.sleep(3.5).await;
        let (response, has_ended) = receive(t, &mut watcher).await;
        ensure!(response.starts_with("HTTP/1.1 200") && !has_ended, "the watcher gets {response}")?;
        // Not even a client that takes the free place keeps it from that.
        send(&mut rival, query).await?;
        send(&mut watcher, query).await?;
    }
    // An agent finds the one server that has room.
    for roomy in [leader, follower, third] {
        for server in THREE {
            fill(t, server, if server == roomy { 10 } else { 89 }).await;
        }
        t.at("a1").expect(query, Value::Null, status(200)).await?;
    }
    Ok(())
}

pub async fn rising_use_closes_the_newest_connections(t: &Testbed) -> Checked {
    bootstrap(t, &["s1"]).await?;
    let mut connections = Vec::new();
    // They hold nothing that a budget knows of.
    for _ in 0..16 {
        connections.push(open(t, "s1", "GET /v1/status/leader").await?);
        t.sleep(0.1).await;
    }
    for (percent, kept) in [(93, 16), (93, 16), (94, 14), (94, 14), (95, 11), (97, 0)] {
        fill(t, "s1", percent).await;
        for (number, connection) in connections.iter_mut().enumerate() {
            let has_ended = receive(t, connection).await.1;
            ensure!(has_ended == (number >= kept), "at {percent} %, connection {number} has ended: {has_ended}")?;
        }
    }
    Ok(())
}

pub async fn rising_use_spares_a_renewal_on_a_new_connection(t: &Testbed) -> Checked {
    bootstrap(t, &["s1"]).await?;
    let session = t.at("s1").create("/v1/session/create", json!({"TTL": "60s"})).await?;
    let mut earlier = Vec::new();
    for _ in 0..16 {
        earlier.push(open(t, "s1", "GET /v1/status/leader").await?);
    }
    fill(t, "s1", 93).await;
    let mut late = t.world.net.connect(SocketAddr::new(ip("s1"), 8500)).await.map_err(|e| e.to_string())?;
    fill(t, "s1", 94).await;
    ensure!(receive(t, &mut earlier[15]).await.1, "no connection is closed")?;
    send(&mut late, &format!("PUT /v1/session/renew/{session}")).await?;
    let response = receive(t, &mut late).await.0;
    ensure!(response.starts_with("HTTP/1.1 200"), "the renewal gets {response}")
}

pub async fn a_leader_renews_where_nobody_may_wait(t: &Testbed) -> Checked {
    bootstrap(t, &["s1"]).await?;
    let mut requests = Vec::new();
    for _ in 0..2 {
        let created = t.at("s1").put("/v1/lock/a?ttl=60s", Value::Null).await?;
        requests.push(format!("PUT /v1/lock/a?ttl=60s&candidate={}", quorate_model::text(&created["Candidate"])));
    }
    t.at("s1").expect(&requests[0], Value::Null, status(200)).await?;
    fill(t, "s1", 90).await;
    for (request, words) in requests.iter().zip(["\"Fence\"", "HTTP/1.1 503"]) {
        let response = receive(t, &mut open(t, "s1", request).await?).await.0;
        ensure!(response.contains(words), "{words} is not in {response}")?;
    }
    Ok(())
}

pub async fn restore_fills_the_memory_that_is_planned_for_it(t: &Testbed) -> Checked {
    bootstrap(t, &["s1"]).await?;
    let backup = t.at("s1").backup().await?;
    let head = format!("PUT /v1/snapshot HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n", backup.len());
    for (percent, words) in [(95, "HTTP/1.1 200"), (96, "refused a restore: this node uses")] {
        let mut upload = t.world.net.connect(SocketAddr::new(ip("s1"), 8500)).await.map_err(|e| e.to_string())?;
        upload.write_all(&[head.as_bytes(), &backup[..10]].concat()).await.map_err(|e| e.to_string())?;
        for percent in [10, 92, 95, percent] {
            fill(t, "s1", percent).await;
        }
        upload.write_all(&backup[10..]).await.map_err(|e| e.to_string())?;
        t.sleep(3.0).await;
        let response = receive(t, &mut upload).await.0;
        ensure!(response.contains(words), "at {percent} %, the restore gets {response}")?;
        fill(t, "s1", 10).await;
    }
    Ok(())
}

pub async fn read_beside_frozen_readers(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[STABLE, r#"limits { memory = "1GiB" }"#]).await?;
    t.at("s1").put("/v1/kv/k", json!("v".repeat(500_000))).await?;
    // A connection within a machine buffers little.
    let (mut frozen, mut local) = (Vec::new(), t.world.clone());
    t.change_world("s1", |world| local = world.clone());
    for _ in 0..120 {
        let mut stream = local.net.connect(SocketAddr::new(ip("s1"), 8500)).await.map_err(|e| e.to_string())?;
        send(&mut stream, "GET /v1/kv/k?raw").await?;
        frozen.push(stream);
    }
    t.sleep(1.0).await;
    let mut reader = local.net.connect(SocketAddr::new(ip("s1"), 8500)).await.map_err(|e| e.to_string())?;
    send(&mut reader, "GET /v1/kv/k?raw").await?;
    ensure!(receive(t, &mut reader).await.0.is_empty(), "the budget is not used up")?;
    t.sleep(6.0).await;
    let bytes = receive(t, &mut reader).await.0.len();
    ensure!(bytes > 500_000, "the reader gets {bytes} bytes")?;
    let problems = t.at("s1").get("/v1/agent/problems").await?.to_string();
    ensure!(problems.contains("had read nothing"), "the register has {problems}")
}

pub async fn memory_of_a_neighbour(t: &Testbed) -> Checked {
    const MIB: u64 = 1 << 20;
    bootstrap(t, &["s1"]).await?;
    let (client, service) = (t.at("s1"), json!({"Name": "web"}));
    let leave = async |used: u64, available: u64| {
        t.set_memory_used("s1", used * MIB);
        t.machine("s1").memory_available.store(available * MIB, Relaxed);
        t.sleep(1.5).await;
    };
    // A small node works on while a neighbour takes all the rest.
    let mut holder = open(t, "s1", "GET /v1/kv/lock?index=999999").await?;
    for available in [450, 300, 150, 20, 7] {
        leave(6, available).await;
        client.put("/v1/agent/service/register", service.clone()).await?;
        ensure!(!receive(t, &mut holder).await.1, "a query has ended with {available} MiB available")?;
    }
    // A large one must not take what is no longer there.
    leave(900, 1000).await;
    client.refuses("PUT /v1/agent/service/register", service, "uses 900 of the 1000 MiB").await
}

pub async fn restore_that_a_full_leader_refuses(t: &Testbed) -> Checked {
    bootstrap(t, &THREE).await?;
    let [leader, follower, _] = t.roles().await?;
    let backup = t.at(follower).backup().await?;
    fill(t, leader, 97).await;
    let began = t.now();
    let response = t.at(follower).try_restore(&backup).await;
    let took = t.now().since(began);
    ensure!(
        format!("{response:?}").contains("nothing was restored") && took.as_secs() < 2,
        "{response:?} after {took:?}"
    )?;
    fill(t, leader, 10).await;
    t.at(follower).restore(&backup).await
}
