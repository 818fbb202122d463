//! Settings and clocks that the simulator does not draw.

use futures_util::future::join;
use quorate_model::{list, ok, status, text};
use serde_json::{Value, json};

use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, THREE, Testbed};
use crate::{Checked, ensure};

const CLUSTER: &str = "/v1/operator/cluster";

pub async fn key_lists(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, "acl { enable_key_list_policy = true }"]).await?;
    let server = t.at("s1");
    server.put("/v1/kv/a/b", Value::Null).await?;
    for (level, listing) in [("read", 403), ("list", 200), ("write", 200)] {
        let (token, _) = server.create_token(&format!(r#"key_prefix "a/" {{ policy = "{level}" }}"#)).await?;
        server.with(&token).get("/v1/kv/a/b").await?;
        for target in ["/v1/kv/a/?keys", "/v1/kv/a/?recurse", "/v1/watch?prefix=a/"] {
            server.with(&token).expect(&format!("GET {target}"), Value::Null, status(listing)).await?;
        }
    }
    Ok(())
}

/// One strict file closes the cluster, and only an operator opens it.
pub async fn turning_access_control_off(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[]).await?;
    let (server, allow, write) = (t.at("s1"), r#"acl { default_policy = "allow" }"#, "PUT /v1/kv/a");
    let lower = format!("PUT {CLUSTER}");
    server.shows(CLUSTER, json!({"ACL": "off", "SettingConflicts": []})).await?;
    server.refuses(&lower, json!({"ACL": "deny"}), "Only a configuration").await?;
    server.refuses(&lower, json!({"ACL": "open"}), "Invalid ACL").await?;
    for name in THREE {
        t.join(name, &[DEFAULT_DENY, AGENT_TOKEN, allow]).await?;
    }
    server.soon(5.0, &format!("GET {CLUSTER}"), ok(json!({"ACL": "allow", "SettingConflicts": []}))).await?;
    server.with("").expect(write, Value::Null, status(200)).await?;
    let query = format!("GET /v1/kv/a?index={}", server.index("/v1/kv/a").await);
    let close = t.join("s2", &[r#"acl { default_policy = "deny" }"#]);
    let (ended, closed) = join(server.with("").within(8.0, &query, Value::Null, status(403)), close).await;
    closed.and(ended)?;
    server.with("").expect(write, Value::Null, status(403)).await?;
    let conflict =
        json!([{"Setting": "acl.default_policy", "Values": {"(cluster)": "deny", "s1": "allow", "s2": "deny"}}]);
    server.soon(10.0, &format!("GET {CLUSTER}"), ok(json!({"ACL": "deny", "SettingConflicts": conflict}))).await?;
    server.refuses(&lower, json!({"ACL": "allow"}), "s2 asks").await?;
    for name in THREE {
        t.start_without(name, "acl").await?;
        t.sleep(3.0).await;
    }
    for (mode, anonymous) in [("deny", 403), ("allow", 200), ("off", 200)] {
        let since = server.index("/v1/folder/content/").await;
        server.put(CLUSTER, json!({"ACL": mode})).await?;
        // A client that follows a folder may see other keys now.
        server.shows(&format!("/v1/folder/content/?since={since}"), json!({"Complete": mode != "deny"})).await?;
        server.shows(CLUSTER, json!({"ACL": mode})).await?;
        server.with("").expect(write, Value::Null, status(anonymous)).await?;
    }
    t.set_clock_offset("s3", 600);
    let conflict = json!([{"Setting": "clock", "Values": {"s1": "right", "s3": "10m ahead"}}]);
    server.soon(15.0, &format!("GET {CLUSTER}"), ok(json!({"SettingConflicts": conflict}))).await.map(drop)
}

pub async fn query_times(t: &Testbed) -> Checked {
    let settings =
        r#"default_query_time = "4s" max_query_time = "8s" session_ttl_min = "5s" limits { sessions_per_client = 2 }"#;
    t.bootstrap(&["s1"], &[settings]).await?;
    let server = t.at("s1");
    for (wait, seconds) in [("", 4.0), ("&wait=0s", 4.0), ("&wait=1s", 1.0), ("&wait=60s", 8.0)] {
        let (_, took) = server.timed(&format!("GET /v1/kv/a?index=99{wait}"), Value::Null).await;
        ensure!((seconds..=seconds * 17.0 / 16.0).contains(&took), "a query with {wait:?} takes {took} s")?;
    }
    let create =
        async |ttl: &str, expected| server.expect("PUT /v1/session/create", json!({"TTL": ttl}), expected).await;
    server.refuses("PUT /v1/session/create", json!({"TTL": "4999ms"}), "Invalid Session TTL").await?;
    create("5s", status(200)).await?;
    let second = create("24h", status(200)).await?;
    create("5s", status(429)).await?;
    // The count survives a restart, and a session that ends makes room.
    t.join("s1", &[]).await?;
    create("5s", status(429)).await?;
    server.put(&format!("/v1/session/destroy/{}", text(&second["ID"])), Value::Null).await?;
    create("60s", status(200)).await?;
    t.sleep(12.0).await;
    create("60s", status(200)).await?;
    create("60s", status(429)).await.map(drop)
}

/// The root lives for ten years, and is replaced in the last one. Its predecessor stays while its certificates can.
pub async fn ageing_root(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    let (server, roots, day) = (t.at("s1"), "GET /v1/connect/ca/roots", 24 * 3600);
    let count = |count| ok(json!({"Roots": vec![json!({}); count]}));
    let first = server.soon(5.0, roots, count(1)).await?;
    for (days, expected) in [(3280, 1), (3290, 2), (3292, 2), (3294, 1)] {
        t.set_clock_offset("s1", days * day);
        t.sleep(3.0).await;
        server.soon(12.0, roots, count(expected)).await?;
    }
    let second = server.get("/v1/connect/ca/roots").await?;
    ensure!(
        first["ActiveRootID"] != second["ActiveRootID"] && first["TrustDomain"] == second["TrustDomain"],
        "{second}"
    )?;
    // A root of a clock that was ahead is not valid yet.
    t.set_clock_offset("s1", 0);
    t.join("s1", &[]).await?;
    let third = server.soon(12.0, roots, count(2)).await?;
    ensure!(
        list(&third["Roots"]).iter().any(|root| root["Active"] == true && root["ID"] != second["ActiveRootID"]),
        "{third}"
    )?;
    t.is_at_rest("s1", 3.0).await
}

pub async fn first_token(t: &Testbed) -> Checked {
    t.join("s1", &["bootstrap = true", r#"acl { enabled = true default_policy = "deny" }"#]).await?;
    let (anybody, bootstrap) = (t.at("s1").with(""), "PUT /v1/acl/bootstrap");
    for _ in 0..2 {
        let token = anybody.expect(bootstrap, Value::Null, status(200)).await?;
        anybody.with(text(&token["SecretID"])).put("/v1/kv/a", Value::Null).await?;
        let refusal = anybody.expect(bootstrap, Value::Null, status(403)).await?;
        let index = text(&refusal).split([' ', ')']).find(|word| word.parse::<u64>().is_ok());
        t.write_file("s1", "acl-bootstrap-reset", index.unwrap_or_default().into()).await;
    }
    let admin = anybody.with(text(&anybody.put("/v1/acl/bootstrap", Value::Null).await?["SecretID"]));
    let (target, mut policy) = (
        "/v1/acl/policy/00000000-0000-0000-0000-000000000001",
        admin.get("/v1/acl/policy/name/global-management").await?,
    );
    policy["Name"] = "renamed".into();
    admin.put(target, policy.clone()).await?;
    policy["Rules"] = "".into();
    admin.refuses(&format!("PUT {target}"), policy, "built in").await?;
    admin.refuses(&format!("DELETE {target}"), Value::Null, "cannot be deleted").await?;
    admin
        .refuses("DELETE /v1/acl/token/00000000-0000-0000-0000-000000000002", Value::Null, "cannot be deleted")
        .await?;
    admin.refuses("PUT /v1/acl/role", json!({"Name": ""}), "ame").await
}

/// A refusal says which permission is missing, and no write needs more than it changes.
pub async fn least_rights(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY]).await?;
    let (admin, id) = (t.at("s1"), t.world.entropy.uuid());
    let rules = r#"service "web" { policy = "write" } query_prefix "" { policy = "read" } key_prefix "f/" { policy = "write" }"#;
    let [first, second] =
        [admin.create_token(rules).await?, admin.create_token(rules).await?].map(|it| admin.with(&it.0));
    let mut row = json!({"Node": "n", "ID": id, "Address": "a"});
    for (line, body, words) in [
        ("PUT /v1/kv/a", Value::Null, r#"lacks the right key:write on \"a\""#),
        ("PUT /v1/catalog/register", row.clone(), "lacks the right node:write"),
        ("GET /v1/operator/cluster", Value::Null, "lacks the right operator:read"),
    ] {
        first.refuses(line, body, words).await?;
    }
    admin.put("/v1/catalog/register", row.clone()).await?;
    row["Service"] = json!({"Service": "web"});
    first.put("/v1/catalog/register", row).await?;
    let service = json!({"Service": {"Verb": "set", "Node": "n", "Service": {"ID": "w2", "Service": "web"}}});
    let check = |id| json!({"Check": {"Verb": "set", "Check": {"Node": "n", "CheckID": "c", "ServiceID": id}}});
    first.refuses("PUT /v1/txn", json!([service, check("")]), "node:write").await?;
    first.put("/v1/txn", json!([service, check("w2")])).await?;
    let template = json!({"Template": {"Type": "name_prefix_match"}, "Service": {"Service": "web"}});
    admin.expect("POST /v1/query", template, status(200)).await?;
    first.shows("/v1/query", json!([{}])).await?;

    // Whoever has written any version of a draft cannot publish it.
    admin.put("/v1/folder/rule/f/", json!({"Review": true, "Versions": 2})).await?;
    let mut revision = Value::Null;
    for (author, key) in [(&first, "f/a"), (&second, "f/b")] {
        revision =
            author.put("/v1/folder/content/f/", json!({"Draft": "d", "Set": [{"Key": key}]})).await?["Revision"].take();
    }
    let publish = format!("/v1/folder/draft/f/?name=d&revision={revision}");
    for author in [&first, &second] {
        author.refuses(&format!("PUT {publish}"), Value::Null, "Review required").await?;
    }
    admin.put(&publish, Value::Null).await.map(drop)
}

/// A summary wakes for each kind of data that it shows (R8).
pub async fn waits_of_summaries(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    let server = t.at("s1");
    let session = async || server.create("/v1/session/create", json!({})).await;
    let (holder, waiter) = (session().await?, session().await?);
    let (register, node) = ("/v1/catalog/register", |name| json!({"Node": name, "Address": "127.0.0.1"}));
    let service = |name| json!({"Node": "a", "SkipNodeUpdate": true, "Service": {"Service": name}});
    for (target, change, body) in [
        ("/v1/summary/nodes", register, node("a")),
        ("/v1/summary/nodes", register, service("web")),
        ("/v1/operator/usage", register, node("b")),
        ("/v1/summary/sessions", &format!("/v1/kv/lock?acquire={holder}"), Value::Null),
        ("/v1/summary", register, node("c")),
        ("/v1/summary", register, service("db")),
        ("/v1/summary", "/v1/kv/a", Value::Null),
        ("/v1/versions/a", "/v1/folder/rule/", json!({"Versions": 1})),
        ("/v1/summary", "/v1/session/create", json!({})),
        ("/v1/summary", &format!("/v1/lock/lock?session={waiter}&wait=5s"), Value::Null),
    ] {
        let before = server.send(&format!("GET {target}"), Value::Null).await;
        let wait = format!("GET {target}?index={}&wait=10s", before.index.unwrap());
        let write = async {
            t.sleep(1.0).await;
            server.send(&format!("PUT {change}"), body).await
        };
        let ((after, took), _) = join(server.timed(&wait, Value::Null), write).await;
        let is_woken = (1.0..1.5).contains(&took) && after.index > before.index && after.body != before.body;
        ensure!(is_woken, "with {change} after 1 s, {target} answers after {took} s: {after:?}")?;
    }
    Ok(())
}
