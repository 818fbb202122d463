//! Blocking queries fail at a node that is cut off, before a lock can pass on, and survive elections (R8).

use futures_util::future::{join, join_all};
use quorate_model::status;
use serde_json::{Value, json};

use crate::forward::STABLE;
use crate::replicas::WAN;
use crate::testbed::{THREE, Testbed};
use crate::{Checked, ensure};

/// The seconds from a cut until a query has failed.
const BOUND: f64 = 11.0;
/// The seconds that a node which is cut off takes to refuse a new query.
const GRACE: f64 = 2.0;
/// At a client agent, the equal ones share a poll, and the lists have views.
const QUERIES: [&str; 7] = [
    "/v1/kv/a?consistent",
    "/v1/kv/a?recurse",
    "/v1/kv/a?recurse",
    "/v1/session/list?",
    "/v1/lock/a?",
    "/v1/health/service/web?",
    "/v1/catalog/service/web?consistent",
];
/// The seconds for which the queries wait before a fault.
const CALM: f64 = 3.0;

async fn fill(t: &Testbed, server: &'static str) -> Checked {
    let instance = json!({"Node": "db", "Address": "10.9.8.7", "Service": {"Service": "web"}});
    t.at(server).put("/v1/catalog/register", instance).await?;
    t.at(server).put("/v1/kv/a", Value::Null).await.map(drop)
}

/// Repeats a blocking query as Consul's clients do. Returns the seconds from the fault until it has failed, or `None` if
/// it has not failed within 25 s.
async fn failure(t: &Testbed, node: &'static str, query: &str) -> Checked<Option<f64>> {
    let (client, began, mut index) = (t.at(node), t.now(), 0);
    let elapsed = || t.now().since(began).as_secs_f64() - CALM;
    while elapsed() < 25.0 {
        let response = client.send(&format!("GET {query}&index={index}&wait=28s"), Value::Null).await;
        match response.status {
            200 | 404 => index = response.index.unwrap_or_default(),
            500 => return Ok(Some(elapsed())),
            _ => return Err(format!("{node} answers {query} with {response:?}")),
        }
    }
    Ok(None)
}

/// The queries fail within `bound` after the fault, or never without one.
async fn expect_failures(
    t: &Testbed,
    queries: &[(&'static str, &str, Option<f64>)],
    fault: impl Future<Output = ()>,
) -> Checked {
    let failures = join_all(queries.iter().map(|(node, query, _)| failure(t, node, query)));
    let fault = async {
        t.sleep(CALM).await;
        fault.await;
    };
    for ((node, query, bound), failed) in queries.iter().zip(join(failures, fault).await.0) {
        let failed = failed?;
        let is_right = failed.is_some() == bound.is_some() && failed <= *bound && failed.is_none_or(|at| at > 5.0);
        ensure!(is_right, "at {node}, {query} fails after {failed:?} s, and its bound is {bound:?}")?;
    }
    Ok(())
}

/// Cuts a zone off from the rest. The client is at its first node.
async fn cut_off(t: &Testbed, zone: &[&'static str], all: &[&'static str]) -> Checked {
    let (node, rest) = (zone[0], Vec::from_iter(all.iter().copied().filter(|node| !zone.contains(node))));
    let is_agent = node == "a1";
    // A query that has come after the shared poll was sent needs a poll of its own.
    let bound = if is_agent { BOUND + GRACE } else { BOUND };
    let mut queries = Vec::from_iter(QUERIES.map(|query| (node, query, Some(bound))));
    queries[0].2 = Some(BOUND);
    queries.extend(is_agent.then_some((node, "/v1/health/service/web?cached", None)));
    queries.extend((zone != ["a1"]).then_some((node, "/v1/kv/a?stale", None)));
    expect_failures(t, &queries, async { t.cut(zone, &rest) }).await?;
    // `consul lock` and Vault repeat the read a few times before they give up.
    t.at(node).within(GRACE + 0.1, "GET /v1/kv/a?consistent", Value::Null, status(500)).await?;
    t.heal();
    t.sleep(40.0).await;
    t.at(node).get("/v1/kv/a?consistent").await.map(drop)
}

pub async fn queries_at_a_cut_off_server(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[STABLE]).await?;
    fill(t, "s1").await?;
    cut_off(t, &[t.roles().await?[1]], &THREE).await?;
    cut_off(t, &[t.roles().await?[0]], &THREE).await
}

/// With five servers, a search among the silent ones would take too long.
pub async fn queries_in_a_cut_off_zone(t: &Testbed) -> Checked {
    const ALL: [&str; 5] = ["s1", "s2", "s3", "s4", "s5"];
    t.bootstrap(&ALL, &[STABLE]).await?;
    t.join("a1", &[]).await?;
    fill(t, "s1").await?;
    for zone in [&["a1", "s1", "s2"][..], &["a1", "s3", "s4"], &["a1", "s5"], &["a1"]] {
        cut_off(t, zone, &ALL).await.map_err(|reason| format!("in the zone {zone:?}, {reason}"))?;
    }
    Ok(())
}

pub async fn queries_survive_elections(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[STABLE]).await?;
    t.join("a1", &[]).await?;
    fill(t, "s1").await?;
    let at = |nodes: &[&'static str]| Vec::from_iter(nodes.iter().flat_map(|node| QUERIES.map(|it| (*node, it, None))));

    let [leader, second, third] = t.roles().await?;
    expect_failures(t, &at(&[second, third, "a1"]), t.kill(leader)).await?;
    t.join(leader, &[]).await?;
    t.sleep(10.0).await;

    let [leader, second, third] = t.roles().await?;
    expect_failures(t, &at(&[second, third, "a1"]), async { t.cut(&[leader], &["s1", "s2", "s3", "a1"]) }).await?;
    t.heal();
    t.sleep(30.0).await;

    // All servers lag before one is elected.
    let outage = async {
        t.cut(&THREE, &THREE);
        t.sleep(5.0).await;
        t.heal();
    };
    expect_failures(t, &at(&["s1", "s2", "s3", "a1"]), outage).await
}

pub async fn queries_of_another_datacenter(t: &Testbed) -> Checked {
    const QUERY: &str = "/v1/kv/a?consistent&dc=dc2";
    const REMOTE: [&str; 3] = ["t1", "t2", "t3"];
    t.bootstrap(&THREE, &[STABLE, WAN]).await?;
    t.bootstrap(&REMOTE, &[STABLE]).await?;
    t.join("a1", &[]).await?;
    fill(t, "t1").await?;
    let expect = async |bound: Option<f64>, cuts: &[(&[&str], &[&str])]| {
        for node in ["s1", "s2", "s3", "a1"] {
            t.at(node).soon(120.0, &format!("GET {QUERY}"), status(200)).await?;
        }
        let fault = async { cuts.iter().for_each(|(some, others)| t.cut(some, others)) };
        expect_failures(t, &[("s1", QUERY, bound), ("a1", "/v1/kv/a?dc=dc2", bound)], fault).await?;
        t.heal();
        t.sleep(40.0).await;
        Checked::Ok(())
    };
    // The query needs no leader of its own datacenter.
    expect(None, &[(&THREE, &THREE)]).await?;
    // The one remote server that is still reachable has lost its majority.
    expect(Some(BOUND), &[(&["t2", "t3"], &["t1", "s1", "s2", "s3"])]).await?;
    expect(Some(BOUND), &[(&THREE, &REMOTE)]).await
}
