//! Responses that are too large to be whole: their bytes and their headers, at a server and through a client agent.

use serde_json::{Value, json};

use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, Testbed};
use crate::{Checked, ensure};

/// With this memory, no body above 4 MiB is whole.
const SETTINGS: &[&str] = &[DEFAULT_DENY, AGENT_TOKEN, r#"limits { memory = "256MiB" }"#];
const RULES: &str = r#"
    node "host" { policy = "read" }
    service "web" { policy = "read" }
    key_prefix "k/" { policy = "read" }
    key "k/9" { policy = "deny" }"#;
const INSTANCES: usize = 40;
const OUTPUT: usize = 60_000;

pub async fn lists_in_chunks(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], SETTINGS).await?;
    t.join("a1", SETTINGS).await?;
    let (server, output) = (t.at("s1"), "x".repeat(OUTPUT));
    let register = async |node: &str, field: &str, row: Value| {
        server.put("/v1/catalog/register", json!({"Node": node, "Address": "a", field: row})).await
    };
    for name in ["a", "b"] {
        register("host", "Check", json!({"Name": name, "Status": "passing", "Output": output})).await?;
    }
    for number in 0..INSTANCES {
        register("host", "Service", json!({"Service": "web", "ID": format!("web{number}")})).await?;
    }
    // The hidden rows come last.
    register("other", "Service", json!({"Service": "web"})).await?;
    for number in 0..10 {
        server.put(&format!("/v1/kv/k/{number}"), json!(output)).await?;
    }
    server
        .expect("POST /v1/query", json!({"Name": "q", "Service": {"Service": "web"}}), quorate_model::status(200))
        .await?;
    let token = server.create_token(RULES).await?.0;
    for node in ["s1", "a1"] {
        let client = t.at(node).with(&token);
        for (target, list) in [
            ("/v1/health/service/web", ""),
            ("/v1/health/service/web?index=1", ""),
            ("/v1/health/service/web?pretty&near=host", ""),
            ("/v1/query/q/execute", "/Nodes"),
        ] {
            let response = client.send(&format!("GET {target}"), Value::Null).await;
            let entries = response.body.pointer(list).and_then(Value::as_array).map_or(&[][..], |entries| entries);
            let whole = entries.iter().filter(|entry| entry["Checks"][1]["Output"] == output).count();
            let found = (response.status, response.filtered, entries.len(), whole);
            ensure!(found == (200, true, INSTANCES, INSTANCES), "{target} at {node}: {found:?}")?;
        }
        let response = client.send("GET /v1/kv/k/?recurse", Value::Null).await;
        let found = (response.filtered, response.body.as_array().map(Vec::len));
        ensure!(found == (true, Some(9)), "the keys at {node}: {found:?}")?;
    }
    let read = |verb: &str, key: &str| json!({"KV": {"Verb": verb, "Key": key}});
    let (client, tree) = (server.with(&token), read("get-tree", "k/"));
    let response = client.put("/v1/txn", json!([tree, read("get", "k/3"), tree])).await?;
    let keys = response["Results"].as_array().into_iter().flatten().filter_map(|it| it["KV"]["Key"].as_str());
    let keys = String::from_iter(keys).replace("k/", "");
    ensure!(keys == "0123456783012345678", "a transaction reads the keys {keys}")?;
    let response = client.send("PUT /v1/txn", json!([tree, read("get", "k/missing")])).await;
    ensure!(response.status == 409 && response.body["Errors"][0]["OpIndex"] == 1, "a failed read: {response:?}")?;
    let bytes = t.at("a1").metric("quorate_view_bytes").await?;
    ensure!(bytes == 0.0, "the agent keeps {bytes} bytes of a list that is too large for a view")
}
