//! Servers whose memory is nearly full, as their backstop reads it.

use std::net::SocketAddr;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::forward::STABLE;
use crate::testbed::{THREE, Testbed, ip};
use crate::{Checked, ensure};

/// The memory of a machine that names no limit.
pub const MEMORY: u64 = 4 << 30;

async fn fill(t: &Testbed, server: &'static str, percent: u64) {
    t.set_memory_used(server, MEMORY / 100 * percent);
    t.sleep(1.5).await;
}

async fn found(t: &Testbed, servers: &[&'static str]) -> Checked {
    servers.iter().for_each(|server| t.set_memory_used(server, 1));
    t.found(servers, &[STABLE]).await
}

pub async fn leader_without_memory(t: &Testbed) -> Checked {
    found(t, &THREE).await?;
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
    found(t, &THREE).await?;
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

pub async fn stalled_list_under_pressure(t: &Testbed) -> Checked {
    found(t, &["s1"]).await?;
    let client = t.at("s1");
    let write_all = async |letter: &str| -> Checked {
        for number in 0..24 {
            client.put(&format!("/v1/kv/k/{number}"), json!(letter.repeat(400_000))).await?;
        }
        Ok(())
    };
    write_all("a").await?;
    for (percent, is_complete) in [(84, true), (93, false)] {
        let mut list = t.world.net.connect(SocketAddr::new(ip("s1"), 8500)).await.map_err(|e| e.to_string())?;
        let request = b"GET /v1/kv/k/?recurse HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
        list.write_all(request).await.map_err(|e| e.to_string())?;
        t.sleep(1.0).await;
        write_all(&percent.to_string()[..1]).await?;
        fill(t, "s1", percent).await;
        fill(t, "s1", 10).await;
        let mut response = Vec::new();
        let _ = list.read_to_end(&mut response).await;
        ensure!(
            response.ends_with(b"\r\n0\r\n\r\n") == is_complete,
            "at {percent} %, it has {} bytes",
            response.len()
        )?;
    }
    Ok(())
}
