//! What an older server could not apply waits until all servers support it.

use quorate_model::{ok, status};
use quorate_node::state::STATE_FORMAT;
use serde_json::{Value, json};

use crate::Checked;
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, Testbed};

const CLUSTER: &str = "/v1/operator/cluster";

pub async fn features_wait_for_their_version(t: &Testbed) -> Checked {
    t.set_version("s1", 7);
    t.found(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN, "ports { etcd = 2379 }"]).await?;
    let client = t.at("s1");
    let instance =
        |tags: usize| json!({"Node": "n", "Address": "a", "Service": {"Service": "web", "Tags": vec!["t"; tags]}});
    // Each with the first version that has it.
    let features = [
        (7, "PUT /v1/kv/a", Value::Null),
        (7, "PUT /v1/acl/token", json!({"Description": "x".repeat(512)})),
        (7, "PUT /v1/catalog/register", instance(64)),
        (8, "PUT /v1/catalog/register", instance(300)),
        (8, "PUT /v1/config", json!({"Kind": "service-defaults", "Name": "web"})),
        (8, "PUT /v1/operator/cluster", json!({"QuotaBytes": 0})),
        (8, "POST /v3/kv/put", json!({"key": "YQ=="})),
        (8, "POST /v1/connect/ca/rotate", Value::Null),
        (8, "PUT /v1/acl/token", json!({"TemplatedPolicies": [{"TemplateName": "builtin/dns"}]})),
        (9, "PUT /v1/acl/token", json!({"Description": "x".repeat(513)})),
        (9, "PUT /v1/kv/a?expire=1h", Value::Null),
        (9, "PUT /v1/folder/rule/f/", json!({"Versions": 2})),
        (9, "PUT /v1/folder/content/f/", json!({"Delete": ["f/a"]})),
        (10, "PUT /v1/folder/rule/g/", json!({"Inherit": true})),
    ];
    let (domain, mut backups) = (client.get("/v1/connect/ca/roots").await?["TrustDomain"].take(), Vec::new());
    for version in 7..=STATE_FORMAT {
        t.set_version("s1", version);
        t.join("s1", &[]).await?;
        let servers = json!([{"SupportedVersion": version}]);
        let shown = json!({"Version": version, "EnforceAgentTokens": false, "QuotaBytes": 0, "Servers": servers});
        client.soon(15.0, &format!("GET {CLUSTER}"), ok(shown)).await?;
        t.sleep(3.0).await;
        for (first, line, body) in &features {
            let is_limit = body.get("Service").or(body.get("Description")).is_some();
            let cause = if is_limit { "bytes" } else { "upgrade" };
            match *first <= version {
                true => client.expect(line, body.clone(), status(200)).await.map(drop),
                false => client.refuses(line, body.clone(), cause).await,
            }
            .map_err(|why| format!("at version {version}, with {:.90}: {why}", body.to_string()))?;
        }
        backups.push(client.backup().await?);
        client.restore(&backups[0]).await?;
        client.shows(CLUSTER, json!({"Version": version})).await?;
        client.soon(5.0, "GET /v1/connect/ca/roots", ok(json!({"TrustDomain": domain}))).await?;
        t.is_at_rest("s1", 2.0).await?;
    }
    t.set_version("t1", 8);
    t.found(&["t1"], &[]).await?;
    t.at("t1").restore(&backups[1]).await?;
    let refusal = t.at("t1").try_restore(&backups[2]).await;
    crate::ensure!(refusal.body.to_string().contains("needs cluster version 9"), "a newer backup gets {refusal:?}")
}

/// A restore checks the digest of a backup, so it fails if the hash of a row has changed since that release.
pub async fn backups_of_releases(t: &Testbed) -> Checked {
    let releases: [&[u8]; 4] = [
        include_bytes!("../../../../tests/upgrade/d675fcd.snap"),
        include_bytes!("../../../../tests/upgrade/6d5a829.snap"),
        include_bytes!("../../../../tests/upgrade/58f2a5b.snap"),
        include_bytes!("../../../../tests/upgrade/1e0523f.snap"),
    ];
    for backup in releases {
        t.destroy("s1").await;
        t.found(&["s1"], &[]).await?;
        t.at("s1").restore(&backup.into()).await?;
    }
    Ok(())
}
