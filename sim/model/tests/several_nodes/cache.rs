//! The cache of a client agent, and the blocking queries that it combines (R7, R8).

use std::time::Duration;

use futures_util::future::{join, join_all};
use quorate_model::{HttpResponse, list, ok, status, text};
use quorate_testkit::machine::Link;
use serde_json::{Value, json};

use crate::client::Client;
use crate::replicas::WAN;
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, THREE, Testbed};
use crate::{Checked, ensure};

const WEB: &str = "/v1/catalog/service/web?cached";
const QUERY: &str = "/v1/query/web/execute?cached";

async fn register(t: &Testbed, port: u64) -> Checked {
    let row = json!({"Node": "n", "Address": "a", "Service": {"Service": "web", "Port": port}});
    t.at("s1").put("/v1/catalog/register", row).await?;
    t.sleep(0.1).await;
    Ok(())
}

/// The response has this port, and comes from the cache with an age in this range, or else from a server.
async fn responds(client: &Client<'_>, target: &str, port: u64, ages: Option<[u64; 2]>) -> Checked<HttpResponse> {
    let response = client.send(&format!("GET {target}"), Value::Null).await;
    let has_port = response.body[0]["ServicePort"] == port || response.body["Nodes"][0]["Service"]["Port"] == port;
    let has_age =
        ages.map_or(response.age.is_none(), |[min, max]| response.age.is_some_and(|age| (min..=max).contains(&age)));
    let is_marked = response.cache.as_deref() == Some(if ages.is_some() { "HIT" } else { "MISS" });
    ensure!(has_port && has_age && is_marked, "{target} lacks the port {port} or the age {ages:?}: {response:?}")
        .map(|()| response)
}

pub async fn cached_answers(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    t.join("a1", &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    let (server, agent, new) = (t.at("s1"), t.at("a1"), Some([0, 0]));
    register(t, 1).await?;
    let backup = server.backup().await?;
    responds(&agent, WEB, 1, None).await?;
    register(t, 2).await?;
    t.sleep(5.0).await;
    for (control, age) in
        [("", new), ("max-age=1", new), ("max-age=0", None), ("no-cache", None), ("Must-Revalidate", None)]
    {
        responds(&agent.cache_control(control), WEB, 2, age).await?;
    }
    agent.cache_control("max-age=soon").refuses(&format!("GET {WEB}"), Value::Null, "Cache-Control").await?;
    agent.with("").shows(WEB, json!([])).await?;
    agent.shows(&format!("{WEB}&tag=none"), json!([])).await?;

    // A query waits in the cache, for a change or for its time.
    let index = responds(&agent, WEB, 2, new).await?.index.unwrap();
    let (query, began) = (format!("{WEB}&index={index}&wait=4s"), t.now());
    responds(&agent, &query, 2, new).await?;
    let change = async |port| {
        t.sleep(1.0).await;
        register(t, port).await
    };
    let (response, changed) = join(responds(&agent, &query, 3, new), change(3)).await;
    let (index, took) = (changed.and(response)?.index.unwrap(), t.now().since(began).as_secs_f64());
    ensure!((5.0..5.5).contains(&took), "two queries take {took} s")?;
    let query = format!("{WEB}&index={}&wait=50s", index << 8);
    let (response, restored) = join(agent.timed(&format!("GET {query}"), Value::Null), server.restore(&backup)).await;
    restored
        .and(ensure!(response.0.body[0]["ServicePort"] == 1 && response.1 < 2.0, "after a restore: {response:?}"))?;
    responds(&agent, WEB, 1, new).await?;
    t.sleep(1.0).await;

    // Other permissions wake a query. A refusal is not kept, and ends a cached response.
    let (token, delete) =
        server.create_token(r#"node_prefix "" { policy = "read" } service "web" { policy = "read" }"#).await?;
    let index = responds(&agent.with(&token), WEB, 1, None).await?.index.unwrap();
    let (query, reader) = (format!("GET {WEB}&index={index}&wait=9s"), agent.with(&token));
    let revoke = async {
        t.sleep(1.0).await;
        server.put(&delete, json!({"Policies": []})).await
    };
    let (woken, revoked) = join(reader.within(1.5, &query, Value::Null, ok(json!([]))), revoke).await;
    revoked.and(woken)?;
    server.delete(&delete).await?;
    agent.with(&token).soon(1.0, &format!("GET {WEB}"), status(403)).await?;
    agent.expect(&format!("GET {QUERY}"), Value::Null, status(404)).await?;

    // A response without an index is read again every ten seconds, and ages meanwhile.
    server.expect("POST /v1/query", json!({"Name": "web", "Service": {"Service": "web"}}), status(200)).await?;
    responds(&agent, QUERY, 1, None).await?;
    change(4).await?;
    t.sleep(3.0).await;
    responds(&agent, QUERY, 1, Some([4, 4])).await?;
    responds(&agent.cache_control("max-age=3, stale-if-error=60"), QUERY, 4, None).await?;
    t.sleep(7.0).await;
    responds(&agent, QUERY, 4, Some([0, 1])).await.map(drop)
}

pub async fn cache_without_servers(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    t.join("a1", &[]).await?;
    let (agent, line) = (t.at("a1"), format!("GET {WEB}"));
    register(t, 1).await?;
    responds(&agent, WEB, 1, None).await?;
    for (port, is_cut) in [(1, true), (2, false)] {
        if is_cut {
            t.cut(&["a1"], &["s1"])
        } else {
            t.stop("s1").await
        }
        t.sleep(4.0).await;
        responds(&agent, WEB, port, Some([3, 5])).await?;
        responds(&agent.cache_control("max-age=9"), WEB, port, Some([3, 5])).await?;
        responds(&agent.cache_control("max-age=1, stale-if-error=60"), WEB, port, Some([5, 25])).await?;
        for control in ["max-age=2", "max-age=2, stale-if-error=3"] {
            agent.cache_control(control).expect(&line, Value::Null, status(500)).await?;
        }
        agent.expect("GET /v1/catalog/services?cached", Value::Null, status(500)).await?;
        if is_cut {
            t.heal()
        } else {
            t.start("s1", &[]).await?
        }
        t.sleep(20.0).await;
        responds(&agent, WEB, port, Some([0, 0])).await?;
        register(t, port + 1).await?;
        responds(&agent, WEB, port + 1, Some([0, 0])).await?;
    }
    Ok(())
}

pub async fn bounds_of_the_cache(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &["performance { raft_multiplier = 10 }"]).await?;
    t.join("a1", &[]).await?;
    let (server, agent, other) = (t.at("s1"), t.at("a1"), format!("{WEB}&other"));
    register(t, 1).await?;
    // A response that nobody requests is kept for ten minutes.
    responds(&agent, WEB, 1, None).await?;
    responds(&agent, &other, 1, None).await?;
    t.sleep(590.0).await;
    responds(&agent, WEB, 1, Some([0, 0])).await?;
    t.sleep(90.0).await;
    responds(&agent, WEB, 1, Some([0, 0])).await?;
    responds(&agent, &other, 1, None).await?;
    for number in 0..999 {
        agent.get(&format!("{WEB}&number={number}")).await?;
        t.sleep(0.001).await;
    }
    responds(&agent, &other, 1, Some([0, 0])).await?;
    responds(&agent, WEB, 1, None).await?;

    for number in 0..19 {
        let instance = json!({"ID": number.to_string(), "Service": "large", "Tags": vec!["x".repeat(500); 450]});
        server.put("/v1/catalog/register", json!({"Node": "n", "Address": "a", "Service": instance})).await?;
    }
    for _ in 0..2 {
        let (HttpResponse { age, body, .. }, took) =
            agent.timed("GET /v1/catalog/service/large?cached", Value::Null).await;
        ensure!(age.is_none() && list(&body).len() == 19 && took < 1.0, "a large answer has the age {age:?}")?;
    }
    Ok(())
}

pub async fn shared_queries(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN, "limits { kv_max_value_size = 2000000 }"]).await?;
    t.join("a1", &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    let (server, agent) = (t.at("s1"), t.at("a1"));
    let (reader, _) = server.create_token(r#"key "a" { policy = "read" }"#).await?;
    server.put("/v1/kv/a", "old".into()).await?;
    let query = async |client: &Client<'_>, index: u64, delay: f64| {
        t.sleep(delay).await;
        client.timed(&format!("GET /v1/kv/a?raw&index={index}&wait=4s"), Value::Null).await
    };
    // The second value is too large to be copied.
    for value in ["new".into(), "x".repeat(1_100_000)] {
        let (index, idle) = (server.index("/v1/kv/a").await, t.stat("s1", "blocked_queries").await?);
        let clients = [agent.clone(), agent.clone(), agent.clone(), agent.with(&reader)];
        let change = async {
            t.sleep(1.0).await;
            let waits = t.stat("s1", "blocked_queries").await? - idle;
            server.put("/v1/kv/a", value.clone().into()).await?;
            ensure!(waits == 2, "the queries of two tokens are {waits} at the server")
        };
        let queries = clients.iter().zip([0.0, 0.1, 0.2, 0.3]).map(|(client, delay)| query(client, index, delay));
        let (responses, changed) = join(join_all(queries), change).await;
        changed?;
        let is_right = responses.iter().all(|(response, took)| text(&response.body) == value && *took < 1.1);
        ensure!(
            is_right,
            "equal queries end after {:?}",
            Vec::from_iter(responses.iter().map(|it| (it.0.status, it.1)))
        )?;
    }
    // The time in the agent counts for the wait, and a client that has gone holds up nobody.
    let (index, idle) = (server.index("/v1/kv/a").await, t.stat("s1", "blocked_queries").await?);
    let took = join_all([0.0, 0.0, 2.0].map(|delay| query(&agent, index, delay))).await;
    ensure!(
        took.iter().all(|(response, took)| response.status == 200 && (2.0..4.6).contains(took)),
        "waits of 4 s take {:?}",
        Vec::from_iter(took.iter().map(|it| it.1))
    )?;
    t.world.timeout(Duration::from_secs(1), query(&agent, index, 0.0)).await;
    t.sleep(1.0).await;
    let waits = t.stat("s1", "blocked_queries").await?;
    ensure!(waits == idle, "a query without a client still waits")
}

/// Other permissions raise no index, and the response is too large to be copied for the queries that share it.
pub async fn shared_queries_end_with_their_rights(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN, "limits { kv_max_value_size = 2000000 }"]).await?;
    t.join("a1", &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    let server = t.at("s1");
    let (reader, token) = server.create_token(r#"key_prefix "a/" { policy = "read" }"#).await?;
    let narrow = json!({"Name": "narrow", "Rules": r#"key "a/large" { policy = "read" }"#});
    let narrow = server.create("/v1/acl/policy", narrow).await?;
    server.put("/v1/kv/a/large", "x".repeat(1_100_000).into()).await?;
    server.put("/v1/kv/a/secret", "x".into()).await?;
    let (index, client) = (server.index("/v1/kv/a/?recurse").await, t.at("a1").with(&reader));
    let query = async |delay: f64| {
        t.sleep(delay).await;
        client.timed(&format!("GET /v1/kv/a/?recurse&index={index}&wait=8s"), Value::Null).await
    };
    let change = async {
        t.sleep(1.0).await;
        server.put(&token, json!({"Policies": [{"ID": narrow}]})).await
    };
    let (responses, changed) = join(join_all([0.0, 0.1, 0.2].map(query)), change).await;
    changed?;
    let ends = Vec::from_iter(responses.iter().map(|(response, took)| (list(&response.body).len(), *took)));
    ensure!(ends.iter().all(|(keys, took)| *keys == 1 && *took < 2.0), "keys and seconds of the queries: {ends:?}")
}

/// The first probe after a pause is served before the cache has caught up, because its query needs a majority.
pub async fn cache_after_a_pause(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    t.join("a1", &[]).await?;
    t.set_links(&THREE, &THREE, Link::Slow(Duration::from_millis(100)));
    let agent = t.at("a1");
    register(t, 1).await?;
    responds(&agent, WEB, 1, None).await?;
    t.pause("a1", 15);
    register(t, 2).await?;
    register(t, 3).await?;
    for _ in 0..100 {
        let HttpResponse { body, age, .. } = agent.send(&format!("GET {WEB}"), Value::Null).await;
        ensure!(body[0]["ServicePort"] == 3 || age > Some(10), "after a pause, {body} has the age {age:?}")?;
        t.sleep(0.02).await;
    }
    responds(&agent, WEB, 3, Some([0, 0])).await?;
    // A response that has not changed is new again, too.
    t.pause("a1", 6);
    t.sleep(8.0).await;
    responds(&agent, WEB, 3, Some([0, 0])).await.map(drop)
}

pub async fn cache_of_another_datacenter(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[WAN]).await?;
    t.bootstrap(&["t1"], &[]).await?;
    t.join("a1", &[]).await?;
    let (server, agent, remote) = (t.at("s1"), t.at("a1"), format!("{WEB}&dc=dc2"));
    let row = |port: u16| json!({"Node": "n", "Address": "a", "Service": {"Service": "web", "Port": port}});
    t.at("t1").put("/v1/catalog/register", row(1)).await?;
    for client in [&server, &agent] {
        responds(client, &remote, 1, None).await?;
    }
    t.destroy("t1").await;
    t.sleep(40.0).await;
    for client in [&server, &agent] {
        responds(client, &remote, 1, Some([15, 40])).await?;
    }

    server.put("/v1/agent/force-leave/t1.dc2?wan=1&prune", Value::Null).await?;
    t.bootstrap(&["t1"], &[]).await?;
    t.at("t1").put("/v1/catalog/register", row(2)).await?;
    for client in [&server, &agent] {
        client.soon(30.0, &format!("GET {remote}"), ok(json!([{"ServicePort": 2}]))).await?;
    }
    Ok(())
}

pub async fn wait_for_an_evicted_answer(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    t.join("a1", &[]).await?;
    register(t, 1).await?;
    let agent = t.at("a1");
    let line = format!("GET {WEB}&wait=5m&index={}", agent.index(WEB).await);
    let evict = async {
        t.sleep(1.0).await;
        for number in 0..1000 {
            agent.get(&format!("/v1/catalog/service/other?cached&number={number}")).await?;
        }
        t.sleep(1.0).await;
        register(t, 2).await
    };
    let (waited, evicted) = join(agent.expect(&line, Value::Null, ok(json!([{"ServicePort": 2}]))), evict).await;
    evicted.and(waited.map(drop))
}
