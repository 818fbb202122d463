//! A request depends on its own caller alone: on that caller's permissions, and on its own request ids.

use std::time::Duration;

use futures_util::future::try_join;
use quorate_model::{ok, status, text};
use quorate_testkit::machine::Link;
use serde_json::{Value, json};

use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, THREE, Testbed};
use crate::{Checked, ensure};

const RULES: &str = r#"key_prefix "a/" { policy = "write" } session_prefix "" { policy = "write" }
    etcd_key_prefix "" { policy = "write" }"#;

/// The follower is so far away that several revocations overtake each of its writes.
pub async fn requests_beside_revocations(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[DEFAULT_DENY, "ports { etcd = 2379 }"]).await?;
    let [leader, follower, _] = t.roles().await?;
    let admin = t.at(leader);
    let client = t.at(follower).with(&admin.create_token(RULES).await?.0);
    client.put("/v1/kv/a/quiet/k", Value::Null).await?;
    t.set_links(&[follower], &[leader], Link::Slow(Duration::from_millis(100)));
    let revoke = async {
        for versions in 1..=60 {
            admin.delete(&admin.create_token("").await?.1).await?;
            admin.put("/v1/folder/rule/b/", json!({"Versions": versions})).await?;
            t.sleep(0.05).await;
        }
        Ok(())
    };
    let request = async {
        let session = client.within(0.5, "PUT /v1/session/create", json!({}), status(200)).await?;
        client
            .within(0.2, &format!("PUT /v1/lock/a/lock?session={}", text(&session["ID"])), Value::Null, status(200))
            .await?;
        client.within(0.2, "PUT /v1/kv/a/k", Value::Null, ok(true)).await?;
        client.within(0.2, "POST /v3/kv/put", json!({"key": "aw=="}), status(200)).await?;
        let index = client.index("/v1/folder/content/a/quiet/").await;
        let line = format!("GET /v1/folder/content/a/quiet/?index={index}&since={index}&wait=1s");
        let (response, took) = client.timed(&line, Value::Null).await;
        ensure!(took >= 1.0 && response.body["Complete"] == false, "a quiet folder is {response:?} after {took} s")
    };
    try_join(revoke, request).await?;

    let line = format!("GET /v1/folder/content/a/quiet/?index={}", client.index("/v1/folder/content/a/quiet/").await);
    let outer_rule = async {
        t.sleep(1.0).await;
        admin.put("/v1/folder/rule/a/", json!({"Secret": true})).await
    };
    try_join(outer_rule, client.within(2.0, &line, Value::Null, ok(json!({"Keys": [{"Secret": true}]}))))
        .await
        .map(drop)
}

pub async fn reused_request_ids(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    t.join("c1", &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    let admin = t.at("s1");
    let (secret, deletion) = admin.create_token(RULES).await?;
    let acquire = async || {
        admin.create("/v1/session/create", json!({})).await.map(|session| format!("PUT /v1/kv/a/k?acquire={session}"))
    };
    let first = acquire().await?;
    let writer = t.world.entropy.uuid();
    let id = format!("{writer}/1");
    for node in ["s1", "s2", "s3", "c1"] {
        let client = t.at(node).with(&secret).request_id(&id);
        client.expect(&first, "1".into(), ok(true)).await?;
        client.with("").expect(&format!("{first}&token={secret}&dc=dc1"), "1".into(), ok(true)).await?;
        for (line, body) in [
            (&*first, json!("2")),
            (&acquire().await?, json!("1")),
            ("DELETE /v1/kv/a/k", Value::Null),
            ("PUT /v1/session/create", json!({})),
            ("PUT /v1/txn", json!([{"KV": {"Verb": "set", "Key": "a/k"}}])),
            ("PUT /v1/folder/content/a/", json!({"Set": [{"Key": "a/k"}]})),
        ] {
            client.expect(line, body, status(422)).await?;
        }
    }

    admin.put("/v1/folder/rule/a/", json!({"Schema": r#"{"type": "string"}"#})).await?;
    admin.with(&secret).expect(&first, "1".into(), status(400)).await?;
    admin.with(&secret).request_id(&id).expect(&first, "1".into(), ok(true)).await?;

    // The client replaces its token before the retry.
    admin.delete("/v1/kv/a/k").await?;
    admin.delete(&deletion).await?;
    admin.with(&admin.create_token(RULES).await?.0).request_id(&id).expect(&first, "1".into(), status(504)).await?;
    admin.expect("GET /v1/kv/a/k", Value::Null, status(404)).await?;

    let id = format!("{writer}/2");
    let token = admin.request_id(&id).put("/v1/acl/token", json!({})).await?;
    ensure!(text(&token["AccessorID"])[..8] != id[..8], "the accessor shows the request id")?;
    t.at("s2").request_id(&id).expect("PUT /v1/acl/token", json!({}), ok(token)).await.map(drop)
}

pub async fn repeated_bootstrap(t: &Testbed) -> Checked {
    for body in [Value::Null, json!({"BootstrapSecret": t.world.entropy.uuid()})] {
        t.join("s1", &["bootstrap = true", r#"acl { enabled = true default_policy = "deny" }"#]).await?;
        let client = t.at("s1").with("").request_id(&format!("{}/1", t.world.entropy.uuid()));
        let token = client.put("/v1/acl/bootstrap", body.clone()).await?;
        let admin = t.at("s1").with(text(&token["SecretID"]));
        let entries = admin.get("/v1/agent/self").await?["Stats"]["state"]["entries"].take();
        ensure!(entries.is_string(), "no number of entries")?;
        let same = ok(json!({"AccessorID": token["AccessorID"], "SecretID": token["SecretID"]}));
        client.expect("PUT /v1/acl/bootstrap", body.clone(), if body.is_null() { status(403) } else { same }).await?;
        client.expect("PUT /v1/acl/bootstrap", Value::Null, status(403)).await?;
        admin.shows("/v1/agent/self", json!({"Stats": {"state": {"entries": entries}}})).await?;
        t.destroy("s1").await;
    }
    Ok(())
}
