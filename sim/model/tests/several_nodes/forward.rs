//! A request finds a server that can do it, and is done once (R3, R9).

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::{join, join_all, join3};
use quorate_model::{list, ok, status};
use quorate_testkit::machine::Link;
use serde_json::{Value, json};

use crate::replicas::WAN;
use crate::testbed::{THREE, Testbed};
use crate::{Checked, ensure};

/// No server is removed.
pub const STABLE: &str = r#"autopilot { cleanup_dead_servers = false }"#;

async fn cluster(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[STABLE]).await?;
    t.join("a1", &[]).await
}

fn others(server: &str) -> Vec<&'static str> {
    THREE.into_iter().filter(|other| *other != server).collect()
}

/// Each server in turn, because the agent's first choice is not known.
pub async fn requests_leave_a_bad_server(t: &Testbed) -> Checked {
    cluster(t).await?;
    let agent = t.at("a1");
    let session = agent.create("/v1/session/create", json!({"TTL": "600s"})).await?;
    for (round, (server, hears_agent)) in
        THREE.into_iter().flat_map(|server| [(server, false), (server, true)]).enumerate()
    {
        let query = format!("GET /v1/kv/changes?index={}", agent.index("/v1/kv/changes").await);
        let requests = async {
            t.sleep(0.5).await;
            t.cut(&[server], &if hears_agent { others(server) } else { vec!["a1"] });
            let lines = [
                (format!("PUT /v1/kv/changes?flags={round}"), Value::Null, status(200)),
                (format!("PUT /v1/kv/once/{round}?cas=0"), Value::Null, ok(true)),
                (format!("PUT /v1/session/renew/{session}"), Value::Null, status(200)),
                ("GET /v1/kv/none".into(), Value::Null, status(404)),
                (
                    "PUT /v1/txn".into(),
                    json!([{"KV": {"Verb": "get", "Key": "none"}}, {"KV": {"Verb": "set", "Key": "a"}}]),
                    status(409),
                ),
            ];
            // A refusal waits for the open copy, which may have been applied.
            let limit = |status| if status == 409 { 30.0 } else { 4.0 };
            let sent = lines.iter().map(|(line, body, expected)| {
                let expected = if expected.status == 409 { expected.clone().or(status(504)) } else { expected.clone() };
                agent.within(limit(expected.status), line, body.clone(), expected)
            });
            let service = async {
                agent.put("/v1/agent/service/register", json!({"Name": "web", "Port": round + 1})).await?;
                agent.soon(3.0, "GET /v1/catalog/service/web", ok(json!([{"ServicePort": round + 1}]))).await
            };
            let (responses, synced) = join(join_all(sent), service).await;
            responses.into_iter().chain([synced]).collect::<Checked<Vec<_>>>()?;
            // Later requests do not try it first.
            agent
                .within(0.1, "PUT /v1/config", json!({"Kind": "service-defaults", "Name": "web"}), status(200))
                .await?;
            agent.within(0.1, "GET /v1/kv/a?index=bad", Value::Null, status(400)).await
        };
        let (woken, served) =
            join(agent.within(5.0, &query, Value::Null, ok(json!([{"Flags": round}]))), requests).await;
        served.and(woken).map_err(|reason| {
            format!("with {server} cut off from {}: {reason}", if hears_agent { "the servers" } else { "a1" })
        })?;
        t.heal();
        t.sleep(4.0).await;
    }
    agent.shows(&format!("/v1/session/info/{session}"), json!([{"Node": "a1"}])).await?;
    t.cut(&["a1"], &THREE);
    t.sleep(9.0).await;
    agent.within(20.0, "PUT /v1/kv/late", Value::Null, status(500)).await?;
    t.heal();
    agent.soon(20.0, "GET /v1/kv/late", status(404)).await?;
    agent.stays(3.0, "GET /v1/kv/late", status(404)).await
}

/// A write without a request id is never sent twice, and one with an id is applied once.
pub async fn lost_responses(t: &Testbed) -> Checked {
    cluster(t).await?;
    let (agent, mut unknown) = (t.at("a1"), 0);
    for server in THREE {
        // Between two probes, which would find the broken link first.
        t.sleep(0.13).await;
        t.set_links(&[server], &["a1"], Link::Reset);
        let query = agent.send("POST /v1/query", json!({"Name": server, "Service": {"Service": "web"}}));
        let session = agent.create("/v1/session/create", json!({"Name": server, "TTL": "600s"}));
        let service = agent.within(0.5, "PUT /v1/agent/service/register", json!({"Name": server}), status(200));
        let (query, session, service) = join3(query, session, service).await;
        service?;
        session?;
        unknown += u32::from(query.status != 200);
        ensure!([200, 504].contains(&query.status), "a write whose response is lost: {query:?}")?;
        t.heal();
        t.sleep(4.0).await;
    }
    let sessions = list(&agent.get("/v1/session/list").await?).len();
    ensure!(sessions == 3 && unknown > 0, "three writes leave {sessions} sessions, and {unknown} others had no answer")
}

/// A server that stops finishes the requests of agents, so even a write without an id has a certain outcome.
pub async fn rolling_restart(t: &Testbed) -> Checked {
    cluster(t).await?;
    t.set_links(&["a1"], &THREE, Link::Slow(Duration::from_millis(30)));
    t.set_links(&THREE, &["a1"], Link::Slow(Duration::from_millis(30)));
    let (agent, is_over) = (t.at("a1"), Cell::new(false));
    let writes = async {
        let mut count = 0;
        while !is_over.get() {
            agent
                .within(
                    3.0,
                    "POST /v1/query",
                    json!({"Name": format!("q{count}"), "Service": {"Service": "web"}}),
                    status(200),
                )
                .await?;
            count += 1;
        }
        let found = list(&agent.get("/v1/query").await?).len();
        ensure!(found == count, "{count} writes leave {found} rows")
    };
    let restarts = async {
        t.sleep(0.5).await;
        for server in THREE {
            t.join(server, &[]).await?;
        }
        is_over.set(true);
        agent.put("/v1/kv/a", Value::Null).await
    };
    let query = format!("GET /v1/kv/a?index={}", agent.index("/v1/kv/a").await);
    let ((written, restarted), woken) =
        join(join(writes, restarts), agent.expect(&query, Value::Null, status(200))).await;
    written.and(restarted).and(woken).map(drop)
}

/// A query that has waited is not what stops its server, even if it has a pattern. In one of the orders it loses all three.
pub async fn queries_survive_crashes(t: &Testbed) -> Checked {
    cluster(t).await?;
    let agent = t.at("a1");
    for (round, order) in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]].into_iter().enumerate() {
        let index = agent.index("/v1/config/service-defaults").await;
        let query = format!("GET /v1/config/service-defaults?filter=Name+matches+web&index={index}");
        let crashes = async {
            for server in order.map(|position| THREE[position]) {
                t.sleep(5.0).await;
                t.kill(server).await;
                t.join(server, &[]).await?;
            }
            agent.put("/v1/config", json!({"Kind": "service-defaults", "Name": format!("web{round}")})).await
        };
        let (woken, crashed) = join(agent.within(60.0, &query, Value::Null, status(200)), crashes).await;
        woken?;
        crashed?;
    }
    Ok(())
}

pub async fn relayed_requests(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[STABLE]).await?;
    let [leader, follower, other] = t.roles().await?;
    let (client, relayed) = (t.at(other), "quorate_relayed_requests_total");
    client.put("/v1/kv/a", Value::Null).await?;
    t.cut(&[leader], &[other]);
    t.sleep(6.0).await;
    client.within(0.5, "PUT /v1/kv/a?flags=1", Value::Null, ok(true)).await?;
    client.within(0.5, "GET /v1/kv/a", Value::Null, ok(json!([{"Flags": 1}]))).await?;
    let cached = client.send("GET /v1/catalog/services?cached", Value::Null).await;
    ensure!(cached.cache.as_deref() == Some("MISS"), "a relayed answer has no X-Cache")?;
    // If no other server is better off, it responds itself.
    t.cut(&[follower], &[other]);
    t.sleep(3.0).await;
    client.within(0.5, "GET /v1/kv/a?stale", Value::Null, ok(json!([{"Flags": 0}]))).await?;
    t.heal();
    t.sleep(20.0).await;
    let before = client.metric(relayed).await?;
    client.put("/v1/kv/a", Value::Null).await?;
    let counts = [client.metric(relayed).await?, t.at(follower).metric(relayed).await?];
    // The sync of the server's own agent counts too.
    ensure!(counts[0] >= 3.0 && counts == [before, 0.0], "the servers have relayed {counts:?} requests")
}

/// A query that waits at a server follows it to another one, and keeps its deadline (R8).
pub async fn relayed_waits(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[STABLE]).await?;
    let [leader, follower, other] = t.roles().await?;
    for key in ["a", "b", "quiet"] {
        t.at(leader).put(&format!("/v1/kv/{key}"), Value::Null).await?;
    }
    for server in [follower, other] {
        let client = t.at(server);
        let round = async |flags: u64| {
            let index = client.index("/v1/kv/?recurse").await;
            let wait =
                async |query| client.timed(&format!("GET /v1/kv/{query}index={index}&wait=16s"), Value::Null).await;
            let change = async {
                t.sleep(1.0).await;
                t.cut(&[leader], &[server]);
                t.at(leader).put(&format!("/v1/kv/a?flags={flags}"), Value::Null).await
            };
            let (waits, changed) = join(join_all(["a?", "b?", "a?stale&"].map(wait)), change).await;
            t.heal();
            t.sleep(15.0).await;
            let seen = Vec::from_iter(waits.iter().map(|(response, took)| (response.body[0]["Flags"] == flags, *took)));
            let right = [(true, 1.0..7.0), (false, 16.0..17.5), (false, 16.0..17.5)];
            let is_right = seen.iter().zip(right).all(|(seen, right)| seen.0 == right.0 && right.1.contains(&seen.1));
            changed?;
            ensure!(is_right, "a changed key, an unchanged one and a stale read see the change, and take: {seen:?}")
        };
        // This query is still open at the second cut, and keeps the probes going.
        let quiet = format!("GET /v1/kv/quiet?index={}&wait=60s", client.index("/v1/kv/quiet").await);
        join(client.send(&quiet, Value::Null), async { round(1).await.and(round(2).await) }).await.1?;
    }
    Ok(())
}

/// A body that is too large to keep goes to one server only, so its outcome can be unknown.
pub async fn streamed_bodies(t: &Testbed) -> Checked {
    cluster(t).await?;
    let agent = t.at("a1");
    agent.put("/v1/kv/a", Value::Null).await?;
    let (backup, mut statuses) = (agent.backup().await?, Vec::new());
    for server in THREE {
        agent.delete("/v1/kv/a").await?;
        t.sleep(0.13).await;
        t.set_links(&[server], &["a1"], Link::Reset);
        let status = agent.try_restore(&backup).await.status;
        t.heal();
        t.sleep(4.0).await;
        ensure!(agent.get("/v1/kv/a").await.is_ok() || status == 504, "a restore gets {status}, and is not done")?;
        statuses.push(status);
    }
    statuses.sort_unstable();
    ensure!(statuses[0] == 200 && statuses[2] == 504, "restores through an agent get {statuses:?}")
}

/// An idle client agent probes less often. A server must not, whenever between two probes the link is cut (D2).
pub async fn silent_datacenter_after_a_quiet_time(t: &Testbed) -> Checked {
    const READ: &str = "GET /v1/catalog/nodes?dc=dc2";
    const REMOTE: [&str; 3] = ["t1", "t2", "t3"];
    t.bootstrap(&["s1"], &[WAN]).await?;
    t.bootstrap(&REMOTE, &[]).await?;
    for quiet in [20.0, 20.5, 21.0, 21.5] {
        t.at("s1").soon(120.0, READ, status(200)).await?;
        t.sleep(quiet).await;
        t.cut(&["s1"], &REMOTE);
        t.sleep(4.0).await;
        t.at("s1").within(0.0, READ, Value::Null, status(500)).await?;
        t.heal();
    }
    Ok(())
}
