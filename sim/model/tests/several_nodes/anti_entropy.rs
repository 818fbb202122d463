//! Agents keep the catalog equal to their services and checks, with the tokens that they have (S1, S4, A4).

use quorate_model::{list, ok, status, text};
use quorate_testkit::machine::Link;
use serde_json::{Value, json};

use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, Testbed, ip};
use crate::{Checked, ensure};

const REGISTER: &str = "/v1/agent/service/register";
const AUDIT: &str = r#"audit {
    enabled = true
    sink "file" { path = "audit.json" }
}"#;
const META: &str = r#"node_meta { rack = "1" }"#;
const SYNCED: &str = "GET /v1/catalog/node/a1";

fn service(name: &str) -> Value {
    json!({"Name": name, "Port": 1, "Check": {"CheckID": name, "TTL": "1h", "Status": "passing"}})
}

fn writes(service: &str) -> String {
    format!(r#"service "{service}" {{ policy = "write" }}"#)
}

/// The syncs in the audit log that have this path and status.
async fn audited(t: &Testbed, path: &str, status: u16) -> usize {
    let log = t.read_file("s1", "audit.json").await;
    let lines = log.lines().map(|line| line.parse::<Value>().unwrap());
    lines
        .filter(|line| {
            line["agent"] == "a1"
                && line["client"].is_null()
                && text(&line["path"]).starts_with(path)
                && line["status"] == status
        })
        .count()
}

pub async fn syncs_with_weak_tokens(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN, AUDIT]).await?;
    t.join("a1", &[DEFAULT_DENY, META]).await?;
    let (server, agent) = (t.at("s1"), t.at("a1"));
    let (web, delete_web) = server.create_token(&writes("web")).await?;
    let ((db, _), (second, delete_second)) =
        (server.create_token(&writes("db")).await?, server.create_token(&writes("db")).await?);

    // The token of a service is enough for it, and changes nothing of the node.
    for (name, token) in [("web", &web), ("db", &db)] {
        agent.with(token).within(0.1, &format!("PUT {REGISTER}"), service(name), status(200)).await?;
        server.shows(&format!("/v1/health/checks/{name}"), json!([{"Status": "passing"}])).await?;
    }
    server.shows("/v1/catalog/node/a1", json!({"Node": {"Meta": {"rack": null}}})).await?;
    agent.with(&db).put("/v1/agent/check/warn/db", Value::Null).await?;
    server.shows("/v1/health/checks/db", json!([{"Status": "warning"}])).await?;

    // It also stands in for the token of a check.
    let check = json!({"Name": "more", "ServiceID": "db", "TTL": "1h"});
    agent.with(&second).put("/v1/agent/check/register", check).await?;
    server.delete(&delete_second).await?;
    agent.put("/v1/agent/check/pass/more", Value::Null).await?;
    server.shows("/v1/health/checks/db", json!([{"CheckID": "db"}, {"CheckID": "more", "Status": "passing"}])).await?;

    // A denied sync holds up no other one, and keeps the old status.
    server.delete(&delete_web).await?;
    agent.within(0.1, "PUT /v1/agent/check/fail/web", Value::Null, status(200)).await?;
    agent.within(0.1, "PUT /v1/agent/check/fail/db", Value::Null, status(200)).await?;
    server.shows("/v1/health/checks/db", json!([{"Status": "critical"}, {}])).await?;
    server.stays(16.0, "GET /v1/health/checks/web", ok(json!([{"Status": "passing"}]))).await?;

    // A deregistration falls back on the token of the registration, and needs none for what is gone.
    agent.put("/v1/agent/check/register", json!({"Name": "node", "TTL": "1h"})).await?;
    agent.put("/v1/agent/check/deregister/node", Value::Null).await?;
    agent.with(&db).put("/v1/agent/check/deregister/db", Value::Null).await?;
    server.shows("/v1/health/checks/db", json!([{"CheckID": "more"}])).await?;
    agent.with(&db).put("/v1/agent/service/deregister/db", Value::Null).await?;
    server.shows("/v1/catalog/service/db", json!([])).await?;
    server.put("/v1/catalog/deregister", json!({"Node": "a1", "ServiceID": "web"})).await?;
    agent.put("/v1/agent/service/deregister/web", Value::Null).await?;
    t.sleep(2.0).await;
    let denied = audited(t, "/v1/catalog/deregister", 403).await;
    t.sleep(20.0).await;
    let (again, done) =
        (audited(t, "/v1/catalog/deregister", 403).await, audited(t, "/v1/catalog/deregister", 200).await);
    ensure!(denied > 0 && again == denied && done >= 4, "deregistrations: {denied}, then {again} denied, {done} done")?;

    // A new token counts at once, also if it cannot read the services.
    let (node, _) = server.create_token(r#"node "a1" { policy = "write" }"#).await?;
    agent.with(&db).put(REGISTER, service("db")).await?;
    agent.put("/v1/agent/token/agent", json!({"Token": node})).await?;
    server.soon(0.3, SYNCED, ok(json!({"Node": {"Meta": {"rack": "1"}}}))).await?;
    let before = t.stat("s1", "entries").await?;
    server.put("/v1/catalog/deregister", json!({"Node": "a1", "ServiceID": "db"})).await?;
    server.soon(65.0, "GET /v1/catalog/service/db", ok(json!([{}]))).await?;
    let written = t.stat("s1", "entries").await? - before;
    ensure!(written < 8, "a token that reads no service causes {written} writes in a minute")?;

    let (all, _) =
        server.create_token(r#"node "a1" { policy = "write" } service_prefix "" { policy = "read" }"#).await?;
    agent.put("/v1/agent/token/agent", json!({"Token": all})).await?;
    t.is_at_rest("s1", 5.0).await?;
    server.put("/v1/catalog/deregister", json!({"Node": "a1"})).await?;
    server.soon(3.0, "GET /v1/health/checks/db", ok(json!([{"Node": "a1"}]))).await.map(drop)
}

pub async fn syncs_without_enforcement(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    let (server, agent) = (t.at("s1"), t.at("a1"));
    let enforce = async |on: bool| server.put("/v1/operator/cluster", json!({"EnforceAgentTokens": on})).await;
    let file = r#"services = [{ name = "web", check = { id = "web", ttl = "1h" } }]"#;
    t.join("a1", &[DEFAULT_DENY, META, file]).await?;
    server.shows("/v1/catalog/service/web", json!([])).await?;
    enforce(false).await?;
    server.soon(17.0, SYNCED, ok(json!({"Node": {"Meta": {"rack": "1"}}, "Services": {"web": {"ID": "web"}}}))).await?;
    let unknown = r#"acl { tokens { agent = "20000000-0000-4000-8000-000000000002" } }"#;
    t.join("a2", &[DEFAULT_DENY, unknown, file]).await?;
    server.shows("/v1/catalog/service/web", json!([{}, {}])).await?;
    // Only the syncs are exempt.
    for client in [&server, &agent] {
        let row = json!({"Node": "a1", "Address": "a", "Service": {"Service": "db"}});
        client.with("").expect("PUT /v1/catalog/register", row, status(403)).await?;
    }
    enforce(true).await?;
    agent.put("/v1/agent/check/pass/web", Value::Null).await?;
    server.stays(3.0, "GET /v1/health/checks/web", ok(json!([{"Status": "critical"}, {}]))).await
}

pub async fn repairs_of_the_catalog(t: &Testbed) -> Checked {
    let interval = r#"check_update_interval = "20s""#;
    t.bootstrap(&["s1"], &[interval]).await?;
    t.join("a1", &[interval]).await?;
    let server = t.at("s1");
    let tamper = async |node: &str, field: &str, row: Value| {
        server.put("/v1/catalog/register", json!({"Node": node, "SkipNodeUpdate": true, field: row})).await
    };
    for node in ["a1", "s1"] {
        let (agent, checks, instances) = (t.at(node), "GET /v1/health/checks/web", "GET /v1/catalog/service/web");
        let instance = |port, overrides| json!({"Service": "web", "Port": port, "Tags": ["other"], "EnableTagOverride": overrides});
        for (overrides, tag) in [(false, "own"), (true, "other")] {
            let mut own = service("web");
            (own["Tags"], own["EnableTagOverride"]) = (json!(["own"]), overrides.into());
            agent.put(REGISTER, own).await?;
            for port in [1, 2] {
                tamper(node, "Service", instance(port, overrides)).await?;
                t.sleep(2.5).await;
                server.soon(0.0, instances, ok(json!([{"ServicePort": 1, "ServiceTags": [tag]}]))).await?;
                agent.shows("/v1/agent/service/web", json!({"Tags": [tag]})).await?;
            }
        }
        // An output alone waits for the interval, and a status does not.
        agent.put("/v1/agent/check/warn/web?note=first", Value::Null).await?;
        agent.put("/v1/agent/check/warn/web?note=second", Value::Null).await?;
        agent.put(REGISTER, service("db")).await?;
        server.stays(8.0, checks, ok(json!([{"Output": "first"}]))).await?;
        server.soon(24.0, checks, ok(json!([{"Output": "second"}]))).await?;
        tamper(node, "Check", json!({"CheckID": "web", "Name": "web", "ServiceID": "web", "Status": "passing"}))
            .await?;
        server.soon(2.5, checks, ok(json!([{"Status": "warning"}]))).await?;
        server.put("/v1/catalog/deregister", json!({"Node": node, "CheckID": "web"})).await?;
        server.soon(2.5, checks, ok(json!([{"Status": "warning"}]))).await?;
        agent.put("/v1/agent/service/deregister/web", Value::Null).await?;
    }

    server.put("/v1/catalog/register", json!({"Node": "a1", "Address": ip("a1"), "NodeMeta": {"a": "b"}})).await?;
    server.soon(2.5, SYNCED, ok(json!({"Node": {"Meta": {"a": null}}}))).await?;

    // What others register goes within two minutes, or at once if a backup has brought it back.
    let health = server.get("/v1/health/service/consul").await?;
    for node in ["a1", "s1"] {
        tamper(node, "Service", json!({"Service": "foreign"})).await?;
        tamper(node, "Check", json!({"Name": "foreign", "Status": "critical"})).await?;
    }
    tamper("a1", "Service", json!({"Service": "consul"})).await?;
    let backup = server.backup().await?;
    for (seconds, restores) in [(130.0, true), (4.0, false)] {
        server.soon(seconds, "GET /v1/catalog/service/foreign", ok(json!([]))).await?;
        server.soon(1.0, "GET /v1/health/state/critical", ok(json!([]))).await?;
        server.soon(1.0, "GET /v1/catalog/service/consul", ok(json!([{"Node": "s1"}]))).await?;
        if restores {
            server.shows("/v1/health/service/consul", json!([{"Service": health[0]["Service"]}])).await?;
            server.restore(&backup).await?;
        }
    }
    t.is_at_rest("s1", 70.0).await
}

/// More rows than one round of syncs or one page of a read has.
pub async fn large_nodes(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &["limits { txn_max_req_len = 60000 }"]).await?;
    let notes = "x".repeat(if t.pick(&[true, false]) { 9_000 } else { 7_000 });
    let rows = |row: &dyn Fn(usize) -> Value| Value::from_iter((0..70).map(row));
    let services = rows(
        &|number| json!({"name": format!("Web{number}"), "tags": notes.as_bytes().chunks(200).map(<[u8]>::escape_ascii).map(|it| it.to_string()).collect::<Value>()}),
    );
    let checks = rows(&|number| json!({"name": format!("Check{number}"), "ttl": "1h", "notes": notes}));
    t.join("a1", &[&json!({"services": services, "checks": checks}).to_string()]).await?;
    let (server, agent) = (t.at("s1"), t.at("a1"));
    let count = async || {
        let (services, checks) =
            (server.get("/v1/catalog/node-services/a1").await?, server.get("/v1/health/node/a1").await?);
        let counts = (list(&services["Services"]).len(), list(&checks).len());
        ensure!(counts == (70, 71), "the catalog has {counts:?} services and checks")
    };
    count().await?;
    for number in [0, 69, t.pick(&[3, 35, 40])] {
        for row in [
            json!({"Node": "a1", "ServiceID": format!("Web{number}")}),
            json!({"Node": "a1", "CheckID": format!("Check{number}")}),
        ] {
            server.put("/v1/catalog/deregister", row).await?;
        }
    }
    t.is_at_rest("s1", 4.0).await?;
    count().await?;
    // The server's limit counts for syncs, too.
    agent
        .refuses(&format!("PUT {REGISTER}"), json!({"Name": "huge", "Tags": vec!["x".repeat(200); 350]}), "too large")
        .await?;
    agent.within(0.1, &format!("PUT {REGISTER}"), service("small"), status(200)).await?;
    server.shows("/v1/catalog/service/small", json!([{}])).await?;
    server.shows("/v1/catalog/service/huge", json!([])).await?;
    agent.put(REGISTER, service("huge")).await?;
    // So does the quota, and an agent says so at once.
    server.put("/v1/operator/cluster", json!({"QuotaBytes": 1})).await?;
    agent.within(0.1, &format!("PUT {REGISTER}"), service("late"), status(500)).await?;
    server.put("/v1/operator/cluster", json!({"QuotaBytes": 0})).await?;
    server.soon(16.0, "GET /v1/catalog/service/late", ok(json!([{}]))).await.map(drop)
}

pub async fn syncs_after_a_cut(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    t.join("a1", &[]).await?;
    let (server, agent) = (t.at("s1"), t.at("a1"));
    // An agent responds when the servers have the change, and waits for that for two seconds.
    t.set_links(&["a1"], &["s1"], Link::Slow(std::time::Duration::from_millis(300)));
    agent.put(REGISTER, service("old")).await?;
    server.shows("/v1/catalog/service/old", json!([{}])).await?;
    t.heal();
    t.stop("s1").await;
    let (response, took) = agent.timed(&format!("PUT {REGISTER}"), service("web")).await;
    ensure!(response.status == 200 && (1.9..2.5).contains(&took), "without a server: {response:?} after {took} s")?;
    agent.put("/v1/agent/service/deregister/old", Value::Null).await?;
    t.sleep(9.0).await;
    t.start("s1", &[]).await?;
    server.soon(10.0, "GET /v1/catalog/service/web", ok(json!([{"Address": ip("a1")}]))).await?;
    server.soon(2.0, "GET /v1/catalog/service/old", ok(json!([]))).await?;

    // A row that fills a page does not hide those behind it.
    let mut large = service("large");
    large["Tags"] = json!(["x".repeat(256 << 10)]);
    t.join("s1", &["limits { txn_max_req_len = 2000000 }"]).await?;
    agent.put(REGISTER, large).await?;
    server.put("/v1/catalog/deregister", json!({"Node": "a1", "ServiceID": "web"})).await?;
    server.soon(4.0, "GET /v1/catalog/service/web", ok(json!([{}]))).await?;

    // A check that replaces another one comes first. Otherwise its service would pass for a moment.
    let with_check = |id| json!({"Name": "db", "Check": {"CheckID": id, "TTL": "1h"}});
    agent.put(REGISTER, with_check("first")).await?;
    let first = server.index("/v1/health/checks/db").await;
    agent.put(&format!("{REGISTER}?replace-existing-checks"), with_check("second")).await?;
    server.shows("/v1/health/checks/db", json!([{"CheckID": "second", "CreateIndex": first + 1}])).await?;
    t.is_at_rest("s1", 3.0).await
}
