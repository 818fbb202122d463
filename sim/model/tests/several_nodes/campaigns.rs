//! Campaigns across nodes: what they write to the log, and what their candidates outlive (G7).

use futures_util::FutureExt as _;
use futures_util::future::join;
use quorate_model::{ok, status, text};
use quorate_node::state::STATE_FORMAT;
use serde_json::{Value, json};

use crate::testbed::{THREE, Testbed};
use crate::{Checked, ensure};

/// Creates a candidate for the lock `a`, and returns its request.
async fn candidate(t: &Testbed, node: &'static str, terms: &str) -> Checked<String> {
    let created = t.at(node).put(&format!("/v1/lock/a?{terms}&candidate="), Value::Null).await?;
    ensure!(created["Fence"].is_null(), "a new candidate leads: {created}")?;
    Ok(format!("/v1/lock/a?{terms}&candidate={}", text(&created["Candidate"])))
}

/// Sends a candidate's request, and returns its fence. The candidate must be alive.
async fn fence(t: &Testbed, node: &'static str, request: &str) -> Checked<Option<u64>> {
    let response = t.at(node).put(request, Value::Null).await?;
    ensure!(request.ends_with(text(&response["Candidate"])), "the candidate has ended, says {node}")?;
    Ok(response["Fence"].as_u64())
}

async fn resign(t: &Testbed, node: &'static str, request: &str) -> Checked {
    let (_, candidate) = request.rsplit_once('&').unwrap();
    t.at(node).delete(&format!("/v1/lock/a?{candidate}")).await.map(drop)
}

/// Returns the output of `work`, which must write so many entries.
async fn writes<T>(t: &Testbed, entries: u64, what: &str, work: impl Future<Output = Checked<T>>) -> Checked<T> {
    let before = t.stat("s1", "entries").await?;
    let output = work.await?;
    t.sleep(0.5).await;
    let written = t.stat("s1", "entries").await? - before;
    ensure!(written == entries, "{what} writes {written} entries, and not {entries}").map(|()| output)
}

pub async fn routine_requests_write_no_entry(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    t.join("a1", &[]).await?;
    t.is_at_rest("s1", 5.0).await?;
    let holder = writes(t, 1, "a new candidate", candidate(t, "a1", "ttl=15s")).await?;
    let waiter = writes(t, 1, "a new candidate", candidate(t, "s2", "ttl=15s")).await?;
    let first = writes(t, 1, "a grant", fence(t, "a1", &holder)).await?;
    writes(t, 1, "joining the queue", fence(t, "s2", &waiter)).await?;

    // Both change their agent with each request, for four times their TTL.
    let routine = async {
        for node in ["s1", "s2", "s3", "a1"].repeat(3) {
            let began = t.now();
            let (held, waited) = join(fence(t, node, &holder), fence(t, node, &waiter)).await;
            ensure!(first.is_some() && (held?, waited?) == (first, None), "the lock has passed on, says {node}")?;
            let took = t.now().since(began).as_secs_f64();
            ensure!((5.0..5.5).contains(&took), "a waiter's request takes {took} s at {node}")?;
        }
        Ok(())
    };
    writes(t, 0, "a minute of routine requests", routine).await?;

    writes(t, 1, "a resignation", resign(t, "s3", &holder)).await?;
    let second = writes(t, 0, "the successor's first request", fence(t, "a1", &waiter)).await?;
    ensure!(second > first, "the fence {second:?} follows {first:?}")?;
    writes(t, 1, "an expiry", t.sleep(20.0).map(Ok)).await
}

pub async fn candidates_outlive_their_agent_and_the_raft_leader(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    t.join("a1", &[]).await?;
    let [leader, follower, other] = t.roles().await?;
    let (holder, waiter) = (candidate(t, "a1", "ttl=60s").await?, candidate(t, "a1", "ttl=60s").await?);
    let first = fence(t, "a1", &holder).await?;
    fence(t, "a1", &waiter).await?;
    let lock = t.at(follower).get("/v1/lock/a").await?;

    t.leave("a1").await?;
    t.at(follower).soon(10.0, "GET /v1/catalog/node/a1", ok(Value::Null)).await?;
    ensure!(fence(t, follower, &holder).await? == first, "the holder has lost its lock with its agent")?;
    t.kill(leader).await;
    t.at(other).soon(20.0, "PUT /v1/kv/b", ok(true)).await?;
    let (held, waited) = join(fence(t, other, &holder), fence(t, other, &waiter)).await;
    ensure!(first.is_some() && (held?, waited?) == (first, None), "the lock has passed on with the Raft leader")?;
    ensure!(t.at(follower).get("/v1/lock/a").await? == lock, "the queue has changed")
}

pub async fn an_agent_repeats_a_campaign_at_another_server(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    t.join("a1", &[]).await?;
    let holder = candidate(t, "a1", "ttl=60s").await?;
    let first = fence(t, "a1", &holder).await?;
    // One of them is the agent's server.
    for server in THREE {
        t.pause(server, 12);
        let sent = t.now();
        ensure!(fence(t, "a1", &holder).await? == first, "the lock has passed on")?;
        let took = t.now().since(sent).as_secs_f64();
        ensure!(took < 5.0, "the renewal takes {took} s while {server} is paused")?;
        t.sleep(20.0).await;
    }
    Ok(())
}

pub async fn an_instance_that_leaves_keeps_its_successor_waiting(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    for agent in ["a1", "a2"] {
        t.join(agent, &[]).await?;
        t.at(agent).put("/v1/agent/service/register", json!({"Name": "db"})).await?;
    }
    let terms = "ttl=30s&service=db";
    let (holder, waiter) = (candidate(t, "a1", terms).await?, candidate(t, "a2", terms).await?);
    let sent = t.now();
    let response = t.at("a1").put(&holder, Value::Null).await?;
    let lease = response["LeaseMs"].as_f64().ok_or("the first candidate does not lead")? / 1000.0;
    let name = "/v1/catalog/service/db?tag=leader";
    t.at("a2").shows(name, json!([{"Node": "a1"}])).await?;

    t.leave("a1").await?;
    t.at("a2").soon(5.0, &format!("GET {name}"), ok(json!([]))).await?;
    let mut elected = None;
    for _ in 0..5 {
        elected = fence(t, "a2", &waiter).await?;
        if elected.is_some() {
            break;
        }
    }
    let waited = t.now().since(sent).as_secs_f64();
    ensure!(elected > response["Fence"].as_u64(), "the successor has the fence {elected:?}")?;
    ensure!((lease..32.0).contains(&waited), "the successor leads after {waited} s of a lease of {lease} s")?;
    t.at("a2").shows(name, json!([{"Node": "a2"}])).await.map(drop)
}

pub async fn campaigns_and_jobs_wait_for_cluster_version_13(t: &Testbed) -> Checked {
    t.set_version("s1", 12);
    t.bootstrap(&["s1"], &[]).await?;
    let server = t.at("s1");
    server.put("/v1/agent/service/register", json!({"Name": "db"})).await?;
    let session = server.create("/v1/session/create?exact", json!({"TTL": "600s"})).await?;
    let held = server.put(&format!("/v1/lock/job?session={session}"), Value::Null).await?["Fence"].take();
    let requests = [
        ("PUT /v1/lock/a?ttl=15s&candidate=".to_owned(), Value::Null),
        ("DELETE /v1/lock/a?candidate=ended".into(), Value::Null),
        (format!("PUT /v1/lock/a?session={session}&service=db"), Value::Null),
        ("GET /v1/job/job".into(), Value::Null),
        (format!("PUT /v1/job/job?fence={held}"), json!({"Began": 1, "PeriodMs": 60_000})),
        (format!("DELETE /v1/job/job?fence={held}"), Value::Null),
    ];
    for (line, body) in &requests {
        writes(t, 0, line, server.refuses(line, body.clone(), "version")).await?;
    }

    t.stop("s1").await;
    t.set_version("s1", STATE_FORMAT);
    t.start("s1", &[]).await?;
    server.soon(30.0, "GET /v1/job/job", status(200)).await?;
    for (line, body) in requests {
        server.expect(&line, body, status(200)).await?;
    }
    Ok(())
}
