//! Queues of locks and leases, while clients and servers come and go (G1, G4, G6).

use std::time::Duration;

use futures_util::future::{join, join_all};
use quorate_model::{ok, status};
use quorate_testkit::machine::Link;
use serde_json::{Value, json};

use crate::client::Client;
use crate::replicas::WAN;
use crate::testbed::{THREE, Testbed};
use crate::{Checked, ensure};

const LOCKED: u16 = 423;

async fn session(client: &Client<'_>, ttl: &str, delay: &str) -> Checked<String> {
    client.create("/v1/session/create", json!({"TTL": ttl, "LockDelay": delay})).await
}

fn lock(session: &str, seconds: u64) -> String {
    format!("PUT /v1/lock/a?session={session}&wait={seconds}s")
}

pub async fn queue_of_a_lock(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    let [leader, follower, slow] = t.roles().await?;
    t.set_links(&[leader], &[slow], Link::Slow(Duration::from_millis(100)));
    let (client, mut ids) = (t.at(leader), Vec::new());
    for delay in ["2s", "0s", "0s", "0s", "0s", "0s"] {
        ids.push(session(&client, "600s", delay).await?);
    }
    let [holder, gone, repeats, stopped, ended, last] = &ids[..] else { unreachable!() };
    let destroy = async |id: &str| client.put(&format!("/v1/session/destroy/{id}"), Value::Null).await;
    let after = async |seconds, node, line: String| {
        t.sleep(seconds).await;
        t.at(node).timed(&line, Value::Null).await
    };
    client.expect(&lock(holder, 0), Value::Null, status(200)).await?;
    let (response, took) = after(0.0, slow, lock(last, 2)).await;
    ensure!(response.status == LOCKED && (2.0..2.4).contains(&took), "a wait of 2 s: {response:?} after {took} s")?;

    // A client that hangs up loses its position, unless it has asked again. One whose server stops keeps it.
    let hang_up = async |delay, id| t.world.timeout(Duration::from_secs(1), after(delay, leader, lock(id, 60))).await;
    let waits = join_all(
        [(0.2, slow, repeats), (0.3, follower, stopped), (0.4, leader, ended), (0.5, slow, last)]
            .map(|(delay, node, id)| after(delay, node, lock(id, 60))),
    );
    let operator = async {
        join(hang_up(0.0, gone), hang_up(0.1, repeats)).await;
        t.stop(follower).await;
        t.sleep(1.0).await;
        destroy(ended).await?;
        let freed = t.now();
        for (id, next) in [(holder, repeats), (repeats, stopped), (stopped, last)] {
            destroy(id).await?;
            client.soon(2.5, "GET /v1/kv/a", ok(json!([{"Session": next}]))).await?;
            ensure!(t.now().since(freed) >= Duration::from_millis(1_800), "a lock is granted in its delay")?;
            t.sleep(0.5).await;
        }
        Ok::<_, String>(())
    };
    let (responses, done) = join(waits, operator).await;
    let statuses = Vec::from_iter(responses.iter().map(|(response, _)| response.status));
    done.and(ensure!(statuses == [200, 500, 500, 200], "the waits end with {responses:?}"))?;
    t.is_at_rest(leader, 2.0).await
}

/// More sessions and waits end at one moment than one step of the leader takes.
pub async fn many_leases(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &["limits { http_max_conns_per_client = 1000 }"]).await?;
    let client = t.at("s1");
    client.expect(&lock(&session(&client, "600s", "0s").await?, 0), Value::Null, status(200)).await?;
    let sessions = join_all((0..270).map(|_| session(&client, "3s", "0s"))).await;
    let lines = Vec::from_iter(sessions.into_iter().flatten().map(|id| lock(&id, 1)));
    let waits = join_all(lines.iter().map(|line| client.within(1.1, line, Value::Null, status(LOCKED)))).await;
    ensure!(waits.into_iter().collect::<Checked<Vec<_>>>()?.len() == 270, "a session was refused")?;
    t.sleep(4.9).await;
    client.shows("/v1/session/list", vec![json!({}); 271].into()).await?;
    t.sleep(0.15).await;
    client.shows("/v1/session/list", json!([{}])).await?;
    t.is_at_rest("s1", 1.0).await
}

/// A new leader gives each session its whole life again, and the time without a majority counts against no node.
pub async fn leases_and_leaders(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    t.join("a1", &[]).await?;
    let ([leader, second, third], client) = (t.roles().await?, t.at("a1"));
    let endless = client.create("/v1/session/create", Value::Null).await?;
    let (id, exists) = (session(&client, "4s", "0s").await?, || ok(json!([{}])));
    let info = format!("GET /v1/session/info/{id}");
    for _ in 0..2 {
        client.stays(6.0, &info, exists()).await?;
        client.expect("POST /v1/operator/raft/transfer-leader", Value::Null, status(200)).await?;
    }
    client.stays(7.0, &info, exists()).await?;
    client.soon(1.5, &info, ok(json!([]))).await?;

    let survivor = t.roles().await?[0];
    let others = Vec::from_iter([leader, second, third].into_iter().filter(|server| *server != survivor));
    t.cut(&[survivor], &["a1", others[0], others[1]]);
    t.cut(&others[..1], &others[1..]);
    t.sleep(20.0).await;
    t.heal();
    client.soon(20.0, &format!("GET /v1/session/info/{endless}"), exists()).await?;
    client.stays(8.0, "GET /v1/health/state/critical", ok(json!([]))).await
}

/// A session from another datacenter only borrows the name of the server that has responded.
pub async fn remote_sessions(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[WAN]).await?;
    t.bootstrap(&["t1"], &[]).await?;
    let (here, there) = (t.at("s1"), t.at("t1"));
    there
        .put(
            "/v1/catalog/register",
            json!({"Node": "t1", "SkipNodeUpdate": true, "Check": {"Name": "c", "Status": "passing"}}),
        )
        .await?;
    let remote =
        async |checks| here.create("/v1/session/create?dc=dc2", json!({"TTL": "60s", "NodeChecks": checks})).await;
    let sessions = [
        (remote(json!([])).await?, 200),
        (remote(json!(["c"])).await?, 404),
        (session(&there, "60s", "0s").await?, 404),
    ];
    there.put("/v1/catalog/deregister", json!({"Node": "t1"})).await?;
    for (id, expected) in sessions {
        there.expect(&format!("PUT /v1/session/renew/{id}"), Value::Null, status(expected)).await?;
    }
    Ok(())
}
