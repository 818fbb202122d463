//! The views of a client agent: their bytes, their cost, and R7, R8, A1 and A2 for their watchers.

use std::time::Duration;

use futures_util::future::{join, join_all, join3};
use quorate_model::{HttpResponse, list, status, text};
use quorate_testkit::machine::Link;
use serde_json::{Value, json};

use crate::client::Client;
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, THREE, Testbed};
use crate::{Checked, ensure};

const WEB: &str = "/v1/health/service/web?";
const ACL: &[&str] = &[DEFAULT_DENY, AGENT_TOKEN];
const READ_ALL: &str = "service_prefix \"\" { policy = \"read\" }\nnode_prefix \"\" { policy = \"read\" }";
const READ_N0: &str = "service_prefix \"\" { policy = \"read\" }\nnode \"n0\" { policy = \"read\" }";
/// So many instances make a list long.
const MANY: usize = 104;

fn instance(node: usize, port: u64) -> Value {
    let service = json!({"Service": "web", "Port": port, "Tags": ["blue"]});
    let check = json!({"Name": "up", "ServiceID": "web", "Status": "passing"});
    json!({"Node": format!("n{node}"), "Address": "a", "Service": service, "Check": check})
}

async fn start(t: &Testbed, servers: &[&'static str], instances: usize) -> Checked {
    t.bootstrap(servers, ACL).await?;
    t.join("a1", ACL).await?;
    for node in 0..instances {
        t.at("s1").put("/v1/catalog/register", instance(node, 1)).await?;
    }
    Ok(())
}

async fn set_port(server: &Client<'_>, port: u64) -> Checked {
    server.put("/v1/catalog/register", instance(0, port)).await.map(drop)
}

fn port(response: &HttpResponse) -> u64 {
    response.body[0]["Service"]["Port"].as_u64().unwrap_or(0)
}

async fn watch(client: &Client<'_>, index: u64, seconds: u64) -> (HttpResponse, f64) {
    client.timed(&format!("GET {WEB}index={index}&wait={seconds}s"), Value::Null).await
}

async fn after<T>(t: &Testbed, seconds: f64, action: impl Future<Output = T>) -> T {
    t.sleep(seconds).await;
    Box::pin(action).await
}

async fn has_metric(client: &Client<'_>, name: &str, expected: f64) -> Checked {
    let found = client.metric(name).await?;
    ensure!(found == expected, "{name} is {found}, and not {expected}")
}

pub async fn views_have_the_bytes_of_servers(t: &Testbed) -> Checked {
    start(t, &["s1"], 3).await?;
    let server = t.at("s1");
    let tokens = [server.create_token(READ_ALL).await?.0, server.create_token(READ_N0).await?.0, String::new()];
    let backup = server.backup().await?;
    let targets = [
        "/v1/health/service/WEB?passing&stale",
        "/v1/health/service/web?tag=blue&filter=Service.Port==1",
        "/v1/health/connect/web?consistent",
        "/v1/health/checks/web?dc=dc1",
        "/v1/catalog/service/web?node-meta=rack:1",
        "/v1/catalog/connect/web?max_stale=1s",
        "/v1/catalog/nodes?leader",
    ];
    let compare = async |targets: &[&str]| {
        for (target, token) in targets.iter().flat_map(|target| tokens.iter().map(move |token| (target, token))) {
            // With `near`, a server encodes the list as a whole.
            let (whole, expected) = server.with(token).get_bytes(&format!("{target}&near=")).await;
            for node in ["a1", "s1"] {
                let (response, bytes) = t.at(node).with(token).get_bytes(&format!("{target}&index=1&wait=1ms")).await;
                let has_head =
                    (response.status, response.index, response.filtered) == (200, whole.index, whole.filtered);
                ensure!(
                    has_head && bytes == expected && !bytes.is_empty(),
                    "{target} at {node}: {response:?}, not {whole:?}"
                )?;
            }
        }
        Ok::<(), String>(())
    };
    let on = |node: &str, field: &str, row: Value| json!({"Node": node, "SkipNodeUpdate": true, field: row});
    let proxy =
        |to| json!({"Service": "p", "Port": 1, "Kind": "connect-proxy", "Proxy": {"DestinationServiceName": to}});
    for (verb, change) in [
        ("register", instance(0, 2)),
        ("register", json!({"Node": "N1", "Address": "b", "NodeMeta": {"rack": "1"}})),
        ("register", on("n0", "Check", json!({"Name": "disk", "Status": "critical"}))),
        ("register", on("n0", "Check", json!({"Name": "disk", "ServiceID": "web", "Status": "passing"}))),
        ("register", on("n0", "Service", proxy("web"))),
        ("register", on("n0", "Service", proxy("db"))),
        ("register", on("n2", "Service", json!({"ID": "web", "Service": "db"}))),
        ("deregister", json!({"Node": "n1"})),
        ("deregister", json!({"Node": "n0", "ServiceID": "web"})),
    ] {
        server.put(&format!("/v1/catalog/{verb}"), change).await?;
        compare(&targets).await?;
    }
    server.restore(&backup).await?;
    compare(&targets).await?;
    has_metric(&t.at("a1"), "quorate_views", targets.len() as f64).await?;
    for node in 0..MANY {
        server.put("/v1/catalog/register", instance(node, 1)).await?;
    }
    for port in [2, 1] {
        set_port(&server, port).await?;
        compare(&targets[1..2]).await?;
    }
    has_metric(&t.at("a1"), "quorate_view_failures_total", 0.0).await
}

pub async fn watchers_share_a_delta(t: &Testbed) -> Checked {
    start(t, &["s1"], MANY).await?;
    let server = t.at("s1");
    let agent = t.at("a1");
    let mut watchers = Vec::new();
    for number in 0..20 {
        let token = json!({"ServiceIdentities": [{"ServiceName": format!("app-{number}")}]});
        watchers.push(agent.with(text(&server.put("/v1/acl/token", token).await?["SecretID"])));
    }
    let idle = t.stat("s1", "blocked_queries").await?;
    for new in [2, 3] {
        let index = server.index(WEB).await;
        let requests = agent.metric("quorate_forwarded_requests_total").await?;
        let bytes = agent.metric("quorate_view_received_bytes_total").await?;
        let queries = watchers.iter().zip(0..).map(|(it, nth)| after(t, 0.01 * f64::from(nth), watch(it, index, 60)));
        let change = after(t, 1.0, async {
            for _ in 0..5 {
                server.delete(&server.create_token(READ_ALL).await?.1).await?;
            }
            let waits = t.stat("s1", "blocked_queries").await? - idle;
            set_port(&server, new).await.and(ensure!(waits == 1, "{waits} queries wait at the server"))
        });
        let (responses, changed) = join(join_all(queries), change).await;
        changed?;
        ensure!(responses.iter().all(|(it, took)| port(it) == new && *took < 2.0), "a watcher lacks the port {new}")?;
        // The token of this read is new, too.
        ensure!(list(&agent.get(WEB).await?).len() == MANY, "a read lacks instances")?;
        let requests = agent.metric("quorate_forwarded_requests_total").await? - requests;
        let bytes = agent.metric("quorate_view_received_bytes_total").await? - bytes;
        // The tokens join before the first change.
        ensure!(
            new == 2 || (requests <= 5.0 && bytes < 500.0),
            "a change takes {requests} requests and {bytes} bytes"
        )?;
    }
    has_metric(&agent, "quorate_view_snapshots_total", 1.0).await?;

    // A watcher that disconnects leaves nothing behind.
    t.world.timeout(Duration::from_secs(1), watch(&agent, server.index(WEB).await, 60)).await;
    ensure!(after(t, 1.0, t.stat("s1", "blocked_queries")).await? == idle, "a poll outlives its watchers")?;
    after(t, 61.0, has_metric(&agent, "quorate_views", 0.0)).await?;
    has_metric(&agent, "quorate_view_bytes", 0.0).await
}

pub async fn watchers_of_unchanged_rows(t: &Testbed) -> Checked {
    start(t, &["s1"], 1).await?;
    let server = t.at("s1");
    let agent = t.at("a1");
    let query = |index| format!("GET {WEB}filter=Service.Port==3&index={index}&wait=60s");
    let first = query(server.index(WEB).await);
    let changes = async {
        after(t, 1.0, set_port(&server, 2)).await?;
        after(t, 1.0, set_port(&server, 3)).await
    };
    let ((response, took), changed) = join(agent.timed(&first, Value::Null), changes).await;
    changed.and(ensure!(port(&response) == 3 && took < 3.0, "{response:?} in {took} s"))?;

    // The list is empty at two polls, and the client has seen a row between them.
    set_port(&server, 2).await?;
    agent.expect(&query(1), Value::Null, status(200)).await?;
    set_port(&server, 3).await?;
    let between = query(server.index(WEB).await);
    set_port(&server, 2).await?;
    let (response, took) = agent.timed(&between, Value::Null).await;
    ensure!(response.body == json!([]) && took < 1.0, "R8: {response:?} in {took} s")?;

    let backup = server.backup().await?;
    let last = query(server.index(WEB).await);
    let ((_, took), restored) = join(agent.timed(&last, Value::Null), after(t, 1.0, server.restore(&backup))).await;
    restored.and(ensure!((1.0..5.0).contains(&took), "a restore ends the wait after {took} s"))
}

/// A query arrives while an older delta is on its way to the agent.
pub async fn delayed_deltas(t: &Testbed) -> Checked {
    start(t, &["s1"], 1).await?;
    let server = t.at("s1");
    let agent = t.at("a1");
    let (secret, token) = server.create_token(READ_ALL).await?;
    let revoked = agent.with(&secret);
    let index = server.index(WEB).await;
    watch(&revoked, 1, 1).await;
    let late = after(t, 1.0, async {
        t.set_links(&["s1"], &["a1"], Link::Slow(Duration::from_millis(200)));
        set_port(&server, 2).await?;
        after(t, 0.05, set_port(&server, 3)).await?;
        server.delete(&token).await?;
        let ((fresh, _), (refused, _)) = join(watch(&agent, index, 60), watch(&revoked, index, 60)).await;
        ensure!(port(&fresh) == 3, "R7: {fresh:?}").and(ensure!(refused.status == 403, "A1: {refused:?}"))
    });
    let ((first, _), late) = join(watch(&agent, index, 60), late).await;
    late.and(ensure!(port(&first) == 2, "the first delta was not delayed: {first:?}"))
}

pub async fn permissions_in_a_view(t: &Testbed) -> Checked {
    start(t, &["s1"], 2).await?;
    let server = t.at("s1");
    let agent = t.at("a1");
    let policy = |rules| json!({"Name": "p", "Rules": rules});
    let id = server.create("/v1/acl/policy", policy(READ_ALL)).await?;
    let role = server.create("/v1/acl/role", json!({"Name": "r", "Policies": [{"ID": id}]})).await?;
    let token = server.put("/v1/acl/token", json!({"Roles": [{"ID": role}]})).await?;
    let member = agent.with(text(&token["SecretID"]));
    let index = server.index(WEB).await;
    let rewrite = format!("PUT /v1/acl/policy/{id}");
    let delete = format!("DELETE /v1/acl/token/{}", text(&token["AccessorID"]));
    // With the status, the rows and the whole seconds of the member's query.
    for (line, body, expected) in [
        (&rewrite, json!({"Name": "renamed", "Rules": READ_ALL}), (200, 2, 4)),
        (&rewrite, policy(READ_N0), (200, 1, 1)),
        (&rewrite, policy(READ_ALL), (200, 2, 1)),
        (&delete, Value::Null, (403, 0, 1)),
    ] {
        let change = after(t, 1.1, server.expect(line, body, status(200)));
        let ((response, took), other, changed) = join3(watch(&member, index, 4), watch(&agent, index, 4), change).await;
        changed?;
        let found = (response.status, list(&response.body).len(), took as u64);
        ensure!(
            found == expected && response.filtered == (found.1 == 1),
            "A2: after {line}, {response:?} in {took} s"
        )?;
        ensure!(list(&other.0.body).len() == 2 && (4.0..4.3).contains(&other.1), "another token gets {other:?}")?;
    }

    let token = server.put("/v1/acl/token", json!({"Roles": [{"ID": role}], "ExpirationTTL": "1h"})).await?;
    let expiring = agent.with(text(&token["SecretID"]));
    expiring.get(&format!("{WEB}index=1")).await?;
    t.set_clock_offset("s1", 7_200);
    server.with(text(&token["SecretID"])).soon(20.0, &format!("GET {WEB}"), status(403)).await?;
    expiring.expect(&format!("GET {WEB}index=1"), Value::Null, status(403)).await?;
    has_metric(&agent, "quorate_view_failures_total", 0.0).await
}

pub async fn views_change_their_server(t: &Testbed) -> Checked {
    start(t, &THREE, 2).await?;
    let agent = t.at("a1");
    let mut new = 1;
    // One of the three has the subscription.
    for (lost, crashes) in [false, true].into_iter().flat_map(|crashes| THREE.map(|lost| (lost, crashes))) {
        let others = Vec::from_iter(THREE.into_iter().filter(|server| *server != lost));
        let server = t.at(others[0]);
        let index = server.index(WEB).await;
        new += 1;
        let fault = after(t, 1.0, async {
            if crashes {
                t.kill(lost).await
            } else {
                t.cut(&[lost], &others)
            }
            after(t, 8.0, set_port(&server, new)).await
        });
        let ((response, took), changed) = join(watch(&agent, index, 100), fault).await;
        changed.and(ensure!(port(&response) == new && took < 12.0, "without {lost}: {response:?} in {took} s"))?;
        t.heal();
        if crashes {
            t.start(lost, &[]).await?;
        }
        t.sleep(8.0).await;
    }
    has_metric(&agent, "quorate_view_snapshots_total", 1.0).await?;
    // The view has the rows, but cannot know that they are the newest.
    has_metric(&agent, "quorate_views", 1.0).await?;
    t.cut(&["a1"], &THREE);
    agent.expect(&format!("GET {WEB}index=1"), Value::Null, status(500)).await.map(drop)
}

pub async fn queries_without_a_view(t: &Testbed) -> Checked {
    start(t, &["s1"], 1).await?;
    let server = t.at("s1");
    let agent = t.at("a1");
    let wakes = async |new, views| {
        let index = server.index(WEB).await;
        let ((response, took), changed) = join(watch(&agent, index, 60), after(t, 1.0, set_port(&server, new))).await;
        changed.and(ensure!(port(&response) == new && took < 1.5, "{response:?} in {took} s"))?;
        has_metric(&agent, "quorate_views", views).await
    };
    t.join("s1", &["max_query_time = \"3s\""]).await?;
    after(t, 30.0, wakes(3, 1.0)).await?;
    let (_, took) = watch(&agent, server.index(WEB).await, 60).await;
    ensure!((3.0..3.3).contains(&took), "a view waits {took} s")?;
    for (parameter, cause) in [("filter=Colour==red", "Colour"), ("passing=maybe", "passing"), ("ns=a", "Namespaces")] {
        agent.refuses(&format!("GET {WEB}index=1&{parameter}"), Value::Null, cause).await?;
    }
    t.join("s1", &["audit {\nenabled = true\nsink \"file\" { path = \"audit.json\" }\n}"]).await?;
    after(t, 10.0, wakes(4, 0.0)).await
}
