//! An instance passes in the catalog exactly while its agent says so (S1, S4).

use futures_util::future::join;
use quorate_model::{list, ok, status};
use serde_json::{Value, json};

use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, MANAGEMENT, Testbed};
use crate::{Checked, ensure};

const REGISTER: &str = "/v1/agent/service/register";
const PASSING: &str = "/v1/health/service/web?passing";

fn web(id: &str) -> Value {
    json!({"Name": "web", "ID": id, "Check": {"CheckID": id, "TTL": "1h", "Status": "passing"}})
}

async fn start(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    t.join("a1", &[DEFAULT_DENY, AGENT_TOKEN]).await
}

/// No response of a blocking query has an instance, for some seconds.
async fn never_passes(t: &Testbed) -> Checked {
    let (mut index, end) = (0, t.now() + std::time::Duration::from_secs(6));
    while t.now() < end {
        let response = t.at("s1").send(&format!("GET {PASSING}&index={index}&wait=1s"), Value::Null).await;
        ensure!(list(&response.body).is_empty(), "an instance in maintenance passes: {response:?}")?;
        index = response.index.unwrap_or(0);
    }
    Ok(())
}

pub async fn alias_of_a_dead_host(t: &Testbed) -> Checked {
    start(t).await?;
    let (server, line) = (t.at("s1"), format!("GET {PASSING}"));
    t.at("a1").put(REGISTER, json!({"Name": "db"})).await?;
    server.put(REGISTER, json!({"Name": "web", "Check": {"AliasNode": "a1", "AliasService": "db"}})).await?;
    server.soon(3.0, &line, ok(json!([{}]))).await?;
    t.kill("a1").await;
    server.soon(30.0, &line, ok(json!([]))).await.map(drop)
}

pub async fn maintenance_in_a_new_catalog(t: &Testbed) -> Checked {
    start(t).await?;
    let (server, agent) = (t.at("s1"), t.at("a1"));
    // The agent cannot read its services, so a report can be the first to show that the backup lacks one.
    let (weak, _) = server.create_token(r#"node "a1" { policy = "write" }"#).await?;
    agent.put("/v1/agent/token/agent", json!({"Token": weak})).await?;
    let (brief, delete) = server.create_token(r#"node "a1" { policy = "write" }"#).await?;
    let backup = server.backup().await?;
    agent.put(REGISTER, web("w")).await?;
    for (target, token, report) in [("service/maintenance/w", MANAGEMENT, "warn"), ("maintenance", &brief, "pass")] {
        agent.with(token).put(&format!("/v1/agent/{target}?enable=true"), Value::Null).await?;
        t.sleep(3.0).await;
        server.restore(&backup).await?;
        for verb in [report, "pass"] {
            let line = format!("/v1/agent/check/{verb}/w");
            let (reported, hidden) = join(agent.put(&line, Value::Null), never_passes(t)).await;
            reported.and(hidden)?;
        }
        server.shows("/v1/catalog/service/web", json!([{}])).await?;
        agent.put("/v1/agent/check/warn/w", Value::Null).await?;
        agent.put("/v1/agent/service/maintenance/w?enable=false", Value::Null).await?;
    }
    // The agent notices a restore without a report, too.
    server.restore(&backup).await?;
    server.soon(5.0, "GET /v1/health/state/critical", ok(json!([{"CheckID": "_node_maintenance"}]))).await?;

    // The maintenance of the node outlives its token, and comes before the services, also if they must all wait.
    server.delete(&delete).await?;
    for number in 0..70 {
        agent.put(REGISTER, web(&format!("w{number}"))).await?;
    }
    t.leave("a1").await?;
    server.soon(10.0, "GET /v1/catalog/service/web", ok(json!([]))).await?;
    t.cut(&["a1"], &["s1"]);
    t.start("a1", &[]).await?;
    t.sleep(t.pick(&[0.0, 8.0, 20.0])).await;
    t.heal();
    for _ in 0..3 {
        never_passes(t).await?;
    }
    let instances = list(&server.get("/v1/catalog/service/web").await?).len();
    ensure!(instances == 71, "{instances} instances are back")
}

pub async fn registrations_over_an_outage(t: &Testbed) -> Checked {
    start(t).await?;
    let (server, agent, line) = (t.at("s1"), t.at("a1"), format!("GET {PASSING}"));
    let mut own = web("w");
    (own["Tags"], own["EnableTagOverride"]) = (json!(["own"]), true.into());
    agent.put(REGISTER, own.clone()).await?;
    agent.put("/v1/agent/service/maintenance/w?enable=true", Value::Null).await?;

    // A service that is removed and registered again has none of its old checks.
    t.cut(&["a1"], &["s1"]);
    agent.put(REGISTER, json!({"Name": "other"})).await?;
    agent.put("/v1/agent/service/deregister/w", Value::Null).await?;
    agent.put(REGISTER, own).await?;
    t.heal();
    server.soon(20.0, &line, ok(json!([{}]))).await?;

    // A restart keeps the tags that others have set.
    let row = json!({"ID": "w", "Service": "web", "Tags": ["other"], "EnableTagOverride": true});
    server.put("/v1/catalog/register", json!({"Node": "a1", "SkipNodeUpdate": true, "Service": row})).await?;
    t.kill("a1").await;
    t.join("a1", &[]).await?;
    server.soon(5.0, &line, ok(json!([{"Service": {"Tags": ["other"]}}]))).await?;
    server.stays(3.0, &line, ok(json!([{"Service": {"Tags": ["other"]}}]))).await
}

/// An agent that cannot read the target of an alias does not know that it has failed.
pub async fn alias_in_an_outage(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    t.join("a1", &[]).await?;
    let check = json!({"AliasNode": "s1", "DeregisterCriticalServiceAfter": "1m"});
    t.at("a1").put("/v1/agent/service/register", json!({"Name": "web", "Check": check})).await?;
    t.at("a1").soon(10.0, "GET /v1/agent/health/service/id/web", status(200)).await?;
    t.kill("s1").await;
    t.at("a1").soon(60.0, "GET /v1/agent/health/service/id/web", status(503)).await?;
    t.at("a1").stays(180.0, "GET /v1/agent/service/web", status(200)).await
}
