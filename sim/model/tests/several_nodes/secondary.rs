//! Permissions in a secondary datacenter, whose tokens and config entries are a copy (D4, D5).

use std::time::Duration;

use futures_util::future::{join, join_all};
use quorate_model::{JWT, PUBLIC_KEY, list, ok, status, text};
use quorate_testkit::machine::Link;
use serde_json::{Value, json};

use crate::client::Client;
use crate::replicas::{OVERWRITE, WAN, rebuild, reports};
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, MANAGEMENT, Testbed, ip};
use crate::{Checked, ensure};

const PRIMARY: &str = r#"primary_datacenter = "dc1""#;
pub const REPLICATION: &str = r#"acl { tokens { replication = "10000000-0000-4000-8000-000000000001" } }"#;
const WITH_TOKENS: &str = "acl { enable_token_replication = true }";
const TTL: &str = r#"acl { token_ttl = "4s" }"#;
const KEYS: &str = r#"key_prefix "" { policy = "write" }"#;
const UNKNOWN: &str = "20000000-0000-4000-8000-000000000002";
/// It is answered 404 with the permission, and 403 without.
const READ: &str = "GET /v1/kv/none";

pub async fn primary(t: &Testbed) -> Checked<Client<'_>> {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, AGENT_TOKEN, PRIMARY, WAN]).await.map(|()| t.at("s1"))
}

pub async fn secondary<'a>(t: &'a Testbed, settings: &[&str]) -> Checked<Client<'a>> {
    t.join("t1", &[&["bootstrap = true", DEFAULT_DENY, PRIMARY, TTL], settings].concat()).await?;
    t.sleep(3.0).await;
    Ok(t.at("t1"))
}

/// Returns the leader first.
async fn secondary_of_three(t: &Testbed) -> Checked<[&'static str; 3]> {
    t.bootstrap(&["t1", "t2", "t3"], &[DEFAULT_DENY, PRIMARY, REPLICATION, TTL]).await?;
    t.roles_among(["t1", "t2", "t3"]).await
}

async fn works(client: &Client<'_>, token: &str, is_allowed: bool) -> Checked {
    let outcome = client.with(token).expect(READ, Value::Null, status(if is_allowed { 404 } else { 403 })).await;
    outcome.map(drop).map_err(|reason| format!("with {token:?}, {reason}"))
}

/// The table of D4.
pub async fn down_policies(t: &Testbed) -> Checked {
    let source = primary(t).await?;
    let ((used, _), (unused, _)) = (source.create_token(KEYS).await?, source.create_token(KEYS).await?);
    let (reader, _) = source.create_token(r#"acl = "read""#).await?;
    let copy = secondary(t, &[&REPLICATION.replace(MANAGEMENT, &reader)]).await?;
    copy.refuses("PUT /v1/acl/token", json!({"Local": true}), "token").await?;
    for (policy, more, permissions) in [
        ("deny", "", [false; 4]),
        ("extend-cache", "", [true, false, false, false]),
        ("allow", "", [true; 4]),
        ("deny", &*format!("{REPLICATION}\n{WITH_TOKENS}"), [true, true, false, false]),
    ] {
        t.join("t1", &[&format!("acl {{ down_policy = {policy:?} }}"), more]).await?;
        t.sleep(3.0).await;
        works(&copy, &used, true).await?;
        works(&copy, "", false).await?;
        t.cut(&["s1"], &["t1"]);
        t.sleep(2.0).await;
        copy.with(&used).within(0.1, READ, Value::Null, status(404)).await?;
        t.sleep(3.0).await;
        for (token, is_allowed) in [&used, &unused, UNKNOWN, ""].into_iter().zip(permissions) {
            works(&copy, token, is_allowed).await.map_err(|reason| format!("with {policy} {more}: {reason}"))?;
        }
        if !permissions[1] {
            // An empty response would look like the truth.
            for (line, code) in [("GET /v1/kv/?recurse", 403), ("GET /v1/catalog/nodes", 403), ("GET /v1/watch", 500)] {
                copy.with(&unused).expect(line, Value::Null, status(code)).await?;
            }
        }
        t.heal();
        copy.with(&unused).soon(15.0, READ, status(404)).await?;
        copy.with("").soon(15.0, READ, status(403)).await?;
    }
    // A local token needs no primary, and a refused replication token opens nothing.
    let local = copy.put("/v1/acl/token", json!({"Local": true, "Policies": [{"Name": "global-management"}]})).await?;
    let refused = [
        r#"acl { down_policy = "allow" enable_token_replication = false }"#,
        &REPLICATION.replace(MANAGEMENT, &reader),
    ];
    t.join("t1", &refused).await?;
    t.sleep(3.0).await;
    t.join("t1", &[&REPLICATION.replace(MANAGEMENT, UNKNOWN)]).await?;
    t.sleep(3.0).await;
    works(&copy, text(&local["SecretID"]), true).await?;
    works(&copy, &used, false).await?;
    works(&copy, "", false).await
}

pub async fn secondary_without_a_copy(t: &Testbed) -> Checked {
    let source = primary(t).await?;
    let copy = secondary(t, &[WITH_TOKENS, "ports { dns = 8600 }"]).await?;
    let (token, delete) = source.create_token(KEYS).await?;
    let local =
        source.put("/v1/acl/token", json!({"Local": true, "Policies": [{"Name": "global-management"}]})).await?;
    for (secret, is_allowed) in [(&*token, true), (UNKNOWN, false), ("", false), (text(&local["SecretID"]), false)] {
        copy.with(secret).within(1.0, READ, Value::Null, status(if is_allowed { 404 } else { 403 })).await?;
    }
    copy.with(&token).put("/v1/kv/a", Value::Null).await?;
    source.delete(&delete).await?;
    works(&copy, &token, true).await?;
    t.sleep(4.5).await;
    works(&copy, &token, false).await?;
    reports(t, "t1", "tokens", "refuses acl.tokens.replication").await?;

    // The token of a prepared query is resolved, too.
    let (finder, _) = source.create_token(r#"service "web" { policy = "read" } node "n" { policy = "read" }"#).await?;
    copy.put("/v1/catalog/register", json!({"Node": "n", "Address": "a", "Service": {"Service": "web"}})).await?;
    let query = json!({"Name": "q", "Token": finder, "Service": {"Service": "web"}});
    copy.expect("POST /v1/query", query, status(200)).await?;
    copy.shows("/v1/query/q/execute", json!({"Nodes": [{}]})).await?;

    // Reading the tokens is enough for their digests, and not for their secrets.
    let (reader, _) = source.create_token(r#"acl = "read""#).await?;
    copy.put("/v1/agent/token/replication", json!({"Token": reader})).await?;
    copy.stays(3.0, "GET /v1/acl/replication", ok(json!({"Running": false}))).await?;
    copy.put("/v1/agent/token/replication", json!({"Token": MANAGEMENT})).await?;
    copy.soon(3.0, "GET /v1/acl/replication", ok(json!({"Running": true, "ReplicatedIndex": {">=": 2}}))).await?;
    t.sleep(1.0).await;
    t.cut(&["s1"], &["t1"]);
    t.sleep(5.0).await;
    works(&copy, MANAGEMENT, true).await?;
    works(&copy, &token, false).await
}

/// Changes arrive one by one, together after a cut, and after a restore.
pub async fn copies_of_rights(t: &Testbed) -> Checked {
    let source = primary(t).await?;
    let copy = secondary(t, &[REPLICATION, WITH_TOKENS, AGENT_TOKEN]).await?;
    let own = copy
        .put("/v1/acl/token", json!({"Local": true, "TemplatedPolicies": [{"TemplateName": "builtin/dns"}]}))
        .await?;
    let is_equal = async || {
        for target in ["/v1/acl/policies", "/v1/acl/roles", "/v1/acl/tokens", "/v1/config/service-defaults"] {
            let mut rows = source.get(target).await?.as_array().unwrap().clone();
            rows.retain(|row| row["Local"] != true);
            rows.extend(
                (target == "/v1/acl/tokens")
                    .then(|| json!({"Local": true, "TemplatedPolicies": own["TemplatedPolicies"]})),
            );
            for row in rows.iter_mut().filter_map(Value::as_object_mut) {
                row.retain(|field, _| !field.ends_with("Index") && field != "Hash");
                row.entry("TemplatedPolicies").or_insert(Value::Null);
            }
            copy.soon(15.0, &format!("GET {target}"), ok(rows).unordered()).await?;
        }
        Ok::<_, String>(())
    };
    let (dns, entry) = (
        json!([{"TemplateName": "builtin/dns"}]),
        |name, protocol| json!({"Kind": "service-defaults", "Name": name, "Protocol": protocol}),
    );
    let mut targets = Vec::new();
    let policy = |name| json!({"Name": name, "Rules": KEYS, "Datacenters": ["dc2"]});
    for (kind, row) in [
        ("policy", policy("a")),
        ("policy", policy("b")),
        ("role", json!({"Name": "a", "TemplatedPolicies": dns})),
        ("role", json!({"Name": "b", "TemplatedPolicies": dns})),
    ] {
        let id = copy.create(&format!("/v1/acl/{kind}"), row).await?;
        targets.push(format!("/v1/acl/{kind}/{id}"));
    }
    let token = source
        .put("/v1/acl/token", json!({"SecretID": UNKNOWN, "Policies": [{"Name": "a"}], "TemplatedPolicies": dns}))
        .await?;
    source.put("/v1/acl/token", json!({"Local": true, "TemplatedPolicies": dns})).await?;
    works(&copy, UNKNOWN, true).await?;
    works(&source, UNKNOWN, false).await?;
    copy.put("/v1/config", entry("web", "http")).await?;
    source.put("/v1/config", entry("db", "tcp")).await?;
    is_equal().await?;
    let backup = source.backup().await?;

    t.cut(&["s1"], &["t1"]);
    t.sleep(9.0).await;
    for pair in targets.chunks(2) {
        for (target, name) in [(&pair[0], "c"), (&pair[1], "a"), (&pair[0], "b")] {
            let role = json!({"Name": name, "TemplatedPolicies": dns});
            source.put(target, if target.contains("role") { role } else { policy(name) }).await?;
        }
    }
    source.delete(&format!("/v1/acl/token/{}", text(&token["AccessorID"]))).await?;
    source.put("/v1/acl/token", json!({"SecretID": UNKNOWN})).await?;
    source.delete("/v1/config/service-defaults/db").await?;
    source.put("/v1/config", entry("web", "grpc")).await?;
    t.heal();
    is_equal().await?;
    works(&copy, UNKNOWN, false).await?;
    source.put(&targets[2], json!({"Name": "b"})).await?;
    source.delete(&targets[1]).await?;
    source.delete(&targets[3]).await?;
    is_equal().await?;
    source.restore_with("undo-revocations", &backup).await?;
    is_equal().await?;

    // A change in the primary ends a wait here, and an expiration needs no link.
    let line = format!("GET /v1/kv/none?index={}", copy.index("/v1/kv/none").await + 9);
    let revoke = async {
        t.sleep(1.0).await;
        source.delete(&targets[0]).await
    };
    let (ended, revoked) = join(copy.with(UNKNOWN).within(2.0, &line, Value::Null, status(403)), revoke).await;
    revoked.and(ended)?;
    let brief = source.put("/v1/acl/token", json!({"ExpirationTTL": "61s", "Policies": [{"Name": "b"}]})).await?;
    t.is_at_rest("t1", 2.0).await?;
    t.cut(&["s1"], &["t1"]);
    copy.with(text(&brief["SecretID"])).stays(52.0, READ, status(404)).await?;
    copy.with(text(&brief["SecretID"])).soon(6.0, READ, status(403)).await.map(drop)
}

pub async fn secondary_with_own_tokens(t: &Testbed) -> Checked {
    let source = primary(t).await?;
    let (foreign, _) = source.create_token(KEYS).await?;
    for (kind, row) in [("policy", json!({"Name": "own"})), ("role", json!({"Name": "own"})), ("token", json!({}))] {
        t.destroy("t1").await;
        source.send("PUT /v1/agent/force-leave/t1.dc2?wan=1", Value::Null).await;
        t.bootstrap(&["t1"], &[DEFAULT_DENY]).await?;
        let copy = t.at("t1");
        copy.put(&format!("/v1/acl/{kind}"), row).await?;
        copy.put("/v1/config", json!({"Kind": "service-defaults", "Name": "own"})).await?;
        t.join("t1", &[PRIMARY, REPLICATION, WITH_TOKENS]).await?;
        reports(t, "t1", "tokens", "replication.overwrite").await?;
        reports(t, "t1", "config", "replication.overwrite").await?;
        works(&copy, &foreign, false).await?;
    }
    t.join("t1", &[OVERWRITE]).await?;
    t.at("t1").with(&foreign).soon(5.0, READ, status(404)).await?;
    t.at("t1").soon(2.0, "GET /v1/config/service-defaults", ok(json!([]))).await?;
    t.start_without("t1", "overwrite").await?;

    // An empty primary erases no copy, and one with its backup is followed.
    let (backup, late) = (source.backup().await?, source.create_token(KEYS).await?.0);
    t.at("t1").with(&late).soon(10.0, READ, status(404)).await?;
    rebuild(t, &[DEFAULT_DENY, AGENT_TOKEN, PRIMARY, WAN]).await?;
    reports(t, "t1", "tokens", "restore a backup in dc1").await?;
    works(&t.at("t1"), &late, true).await?;
    source.restore(&backup).await?;
    t.at("t1").with(&late).soon(5.0, READ, status(403)).await?;
    works(&t.at("t1"), &foreign, true).await
}

/// Without token replication, only the former primary has the secrets, and must keep them.
pub async fn promotion(t: &Testbed) -> Checked {
    let (first, promoted) = (primary(t).await?, r#"primary_datacenter = "dc2""#);
    let (token, target) = first.create_token(KEYS).await?;
    let entry = |name| json!({"Kind": "service-defaults", "Name": name});
    first.put("/v1/config", entry("old")).await?;
    let second = secondary(t, &[REPLICATION]).await?;
    // While both name the other one, neither takes the other's copy.
    t.join("s1", &[promoted, REPLICATION]).await?;
    reports(t, "s1", "policies", "no primary datacenter").await?;
    t.join("t1", &[promoted, r#"config_entries { bootstrap = [{ Kind = "service-defaults", Name = "new" }] }"#])
        .await?;
    let (new, _) = second.create_token(KEYS).await?;
    second.refuses("PUT /v1/acl/bootstrap", Value::Null, "no longer allowed").await?;
    first.with(&new).soon(10.0, READ, status(404)).await?;
    first.soon(5.0, "GET /v1/config/service-defaults", ok(json!([{"Name": "new"}, {"Name": "old"}]))).await?;
    works(&second, &token, true).await?;
    let digests = second.get("/v1/acl/tokens").await?;
    ensure!(list(&digests).iter().all(|row| row["SecretID"] != *token), "a copy of digests has a secret")?;

    t.join("s1", &[PRIMARY]).await?;
    t.join("t1", &[PRIMARY]).await?;
    first.soon(10.0, &format!("GET {target}"), ok(json!({"SecretID": token}))).await?;
    first.delete(&target).await?;
    second.with(&token).soon(10.0, READ, status(403)).await?;
    works(&second, &new, true).await?;
    t.is_at_rest("t1", 2.0).await?;
    t.is_at_rest("s1", 2.0).await
}

/// The tokens are a copy until a leader promotes them, also at a server whose file names no other primary datacenter.
pub async fn rolling_promotion(t: &Testbed) -> Checked {
    let promoted = r#"primary_datacenter = "dc2""#;
    let (token, _) = primary(t).await?.create_token(KEYS).await?;
    let [leader, first, second] = secondary_of_three(t).await?;
    t.set_links(&[leader], &["s1"], Link::Slow(Duration::from_millis(200)));
    t.set_links(&["s1"], &[leader], Link::Slow(Duration::from_millis(200)));
    let knows_tokens = async |server| {
        works(&t.at(server), UNKNOWN, false).await?;
        works(&t.at(server), &token, true).await?;
        works(&t.at(server), &t.at("s1").create_token(KEYS).await?.0, true).await
    };
    t.join(first, &[promoted, r#"acl { down_policy = "allow" }"#]).await?;
    knows_tokens(first).await?;
    t.start_without(second, PRIMARY).await?;
    t.sleep(3.0).await;
    knows_tokens(second).await?;
    t.join(second, &[promoted]).await?;
    knows_tokens(second).await?;

    let client = t.at(second).with(&token);
    let (served, restarted) = join(client.stays(6.0, READ, status(404)), t.join(leader, &[promoted])).await;
    served.and(restarted)?;
    t.kill("s1").await;
    t.sleep(5.0).await;
    works(&t.at(first), UNKNOWN, false).await?;
    works(&t.at(second), &t.at(leader).create_token(KEYS).await?.0, true).await
}

/// A leader with the old file does not undo a promotion, although it had accepted the source before.
pub async fn old_leader_after_a_promotion(t: &Testbed) -> Checked {
    primary(t).await?.create_token(KEYS).await?;
    let [old, new, _] = secondary_of_three(t).await?;
    t.join(new, &[r#"primary_datacenter = "dc2""#]).await?;
    let servers = t.at(old).get("/v1/operator/raft/configuration").await?;
    t.cut(&["s1"], &[old]);
    for (from, to) in [(old, new), (new, old)] {
        let server = list(&servers["Servers"]).iter().find(|server| server["Node"] == to).unwrap();
        let transfer = format!("POST /v1/operator/raft/transfer-leader?id={}", text(&server["ID"]));
        t.at(from).expect(&transfer, Value::Null, status(200)).await?;
        t.sleep(0.5).await;
    }
    t.at(new).create_token(KEYS).await?;
    t.heal();
    reports(t, old, "policies", "was promoted").await
}

/// A request that waits for the primary datacenter goes on as soon as the tokens are this one's own.
pub async fn request_during_a_promotion(t: &Testbed) -> Checked {
    let (token, _) = primary(t).await?.create_token(KEYS).await?;
    let [leader, first, second] = secondary_of_three(t).await?;
    t.cut(&["s1"], &[first, second]);
    for server in [first, second] {
        t.start(server, &[r#"primary_datacenter = "dc2""#]).await?;
        t.sleep(0.5).await;
    }
    let (waiting, old) = (t.at(second).with(&token), t.at(leader));
    let transfer = old.expect("POST /v1/operator/raft/transfer-leader", Value::Null, status(200));
    let (read, transferred) = join(waiting.within(1.5, READ, Value::Null, status(404)), transfer).await;
    transferred.and(read).map(drop)
}

/// A secondary datacenter that is rebuilt from its backup has a copy, also before its primary responds.
pub async fn rebuilt_secondary(t: &Testbed) -> Checked {
    let (source, deny) = (primary(t).await?, r#"acl { down_policy = "deny" }"#);
    let (token, target) = source.create_token(KEYS).await?;
    let copy = secondary(t, &[REPLICATION, deny]).await?;
    let backup = copy.backup().await?;
    t.destroy("t1").await;
    t.cut(&["s1"], &["t1"]);
    source.delete(&target).await?;
    t.bootstrap(&["t1"], &[DEFAULT_DENY]).await?;
    copy.restore(&backup).await?;
    t.join("t1", &[PRIMARY, TTL, REPLICATION, deny]).await?;
    t.sleep(5.0).await;
    works(&copy, &token, false).await
}

/// An auth method belongs to one datacenter, and its tokens must not get into the way of the copy, or outlive it.
pub async fn logins_in_two_datacenters(t: &Testbed) -> Checked {
    let method = |name: &str, locality: &str| {
        let config = json!({"JWTValidationPubKeys": [PUBLIC_KEY]});
        json!({"Name": name, "Type": "jwt", "TokenLocality": locality, "Config": config})
    };
    let login = |name: &str| json!({"AuthMethod": name, "BearerToken": JWT});
    let first = primary(t).await?;
    let second = secondary(t, &[WITH_TOKENS]).await?;
    for (client, locality) in [(&first, "global"), (&second, "local")] {
        client.put("/v1/acl/auth-method", method(locality, locality)).await?;
        client
            .put("/v1/acl/binding-rule", json!({"AuthMethod": locality, "BindType": "service", "BindName": "a"}))
            .await?;
    }
    second.refuses("POST /v1/acl/login", login("local"), "until this datacenter has a copy").await?;
    let global = first.expect("POST /v1/acl/login", login("global"), status(200)).await?;
    // It still ends with its auth method after an update.
    let update = format!("PUT /v1/acl/token/{}", text(&global["AccessorID"]));
    for body in [global.clone(), json!({"Description": "changed"})] {
        first.expect(&update, body, ok(json!({"AuthMethod": "global"}))).await?;
    }
    t.join("t1", &[REPLICATION]).await?;
    t.sleep(3.0).await;
    second.expect("POST /v1/acl/login", login("local"), status(200)).await?;

    let promoted = r#"primary_datacenter = "dc2""#;
    t.join("t1", &[promoted]).await?;
    t.join("s1", &[promoted, REPLICATION, WITH_TOKENS]).await?;
    t.sleep(3.0).await;
    first.refuses("PUT /v1/acl/auth-method", method("global", "local"), "delete it").await?;
    first.delete("/v1/acl/auth-method/global").await?;
    second.with(text(&global["SecretID"])).expect("GET /v1/acl/token/self", Value::Null, status(403)).await.map(drop)
}

/// Servers with the old file refuse no valid token, although the first copy comes after access control is on.
pub async fn turning_access_control_on(t: &Testbed) -> Checked {
    const SERVERS: [&str; 3] = ["t1", "t2", "t3"];
    let (token, _) = primary(t).await?.create_token(&format!("{KEYS} etcd_{KEYS}")).await?;
    t.bootstrap(&SERVERS, &[PRIMARY, "ports { etcd = 2379 }"]).await?;
    for server in SERVERS {
        t.reload(server, &[REPLICATION]).await?;
    }
    // So some requests are under way at that moment.
    t.set_links(&SERVERS, &SERVERS, Link::Slow(Duration::from_millis(30)));
    let end = t.now() + Duration::from_secs(8);
    let requests = async |server| {
        let client = t.at(server).with(&token);
        let wait = format!("{READ}?index={}&wait=60s", client.index("/v1/kv/none").await);
        let repeat = async |(line, body, wanted): (&str, Value, u16)| {
            while t.now() < end {
                client.expect(line, body.clone(), status(wanted)).await?;
            }
            works(&client, UNKNOWN, false).await.and(works(&client, "", false).await)
        };
        let reads = [
            (READ, Value::Null, 404),
            ("PUT /v1/txn", json!([{"KV": {"Verb": "get-tree", "Key": "a"}}]), 200),
            ("POST /v3/kv/range", json!({"key": "YQ=="}), 200),
        ];
        let woken = client.within(10.0, &wait, Value::Null, status(404));
        let (woken, read) = join(woken, join_all(reads.map(repeat))).await;
        read.into_iter().chain([woken.map(drop)]).collect()
    };
    let (responses, started) = join(join_all(["t1", "t2"].map(requests)), t.start("t3", &[DEFAULT_DENY])).await;
    responses.into_iter().chain([started]).collect()
}

/// A client agent shows no empty list in place of a denial by the down policy, and that denial ends with the outage.
pub async fn agent_without_the_primary(t: &Testbed) -> Checked {
    let (reader, _) = primary(t).await?.create_token(r#"acl = "read""#).await?;
    let (token, _) = t.at("s1").create_token(r#"service_prefix "" { policy = "read" }"#).await?;
    let server = secondary(t, &[&REPLICATION.replace(MANAGEMENT, &reader)]).await?.with(&token);
    let location = format!(r#"datacenter = "dc2" retry_join = ["{}"] acl {{ token_ttl = "10m" }}"#, ip("t1"));
    t.join("a1", &[DEFAULT_DENY, PRIMARY, &location]).await?;
    let (agent, list) = (t.at("a1").with(&token), "GET /v1/agent/services");
    t.cut(&["s1"], &["t1"]);
    t.sleep(5.0).await;
    for _ in 0..2 {
        agent.expect(list, Value::Null, status(403)).await?;
    }
    t.heal();
    server.soon(15.0, list, status(200)).await?;
    agent.soon(1.0, list, status(200)).await.map(drop)
}
