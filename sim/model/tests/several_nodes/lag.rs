//! A server decides by its own state only where a newer one cannot decide otherwise (A1, A2, R5, R7).

use std::time::Duration;

use futures_util::future::join;
use quorate_model::{JWT, PUBLIC_KEY, number, ok, status, text};
use quorate_testkit::machine::Link;
use serde_json::{Value, json};

use crate::managed::Cluster;
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, THREE, Testbed, ip};
use crate::{Checked, ensure};

const KEYS: &str = r#"key_prefix "" { policy = "write" }"#;

/// Each request follows a change that the server does not have yet.
pub async fn server_that_lags(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    let [leader, _, slow] = t.roles().await?;
    t.set_links(&[leader], &[slow], Link::Slow(Duration::from_millis(250)));
    let (ahead, behind) = (t.at(leader), t.at(slow));

    // A new permission counts at once.
    let transaction = json!([{"KV": {"Verb": "set", "Key": "a"}}]);
    for (line, body) in [
        ("PUT /v1/kv/a", Value::Null),
        ("GET /v1/kv/a", Value::Null),
        ("GET /v1/kv/a?max_stale=10ms", Value::Null),
        ("GET /v1/kv/a?index=1", Value::Null),
        ("PUT /v1/txn", transaction.clone()),
        ("GET /v1/agent/services", Value::Null),
    ] {
        let (token, _) = ahead.create_token(KEYS).await?;
        behind.with(&token).expect(line, body, status(200)).await?;
    }
    let policy = ahead.create("/v1/acl/policy", json!({"Name": "changing"})).await?;
    let token = ahead.put("/v1/acl/token", json!({"Policies": [{"ID": policy}]})).await?;
    let (user, session) =
        (behind.with(text(&token["SecretID"])), ahead.create("/v1/session/create", Value::Null).await?);
    let grant = async |rules: &str| {
        ahead.put(&format!("/v1/acl/policy/{policy}"), json!({"Name": "changing", "Rules": rules})).await
    };
    let all = format!(r#"{KEYS} session_prefix "" {{ policy = "write" }} operator = "write""#);
    for (line, body, denied) in [
        ("PUT /v1/kv/a".into(), Value::Null, 403),
        ("PUT /v1/txn".into(), transaction, 409),
        (format!("PUT /v1/lock/l?session={session}"), Value::Null, 403),
        ("PUT /v1/session/create".into(), Value::Null, 403),
        ("GET /v1/operator/cluster".into(), Value::Null, 403),
        ("GET /v1/kv/a?index=1".into(), Value::Null, 403),
    ] {
        for (rules, expected) in [(&*all, 200), ("", denied)] {
            t.sleep(0.5).await;
            grant(rules).await?;
            user.expect(&line, body.clone(), status(expected)).await?;
        }
    }

    // A session that it does not know yet is not free for all.
    for is_transaction in [false, true] {
        let id = ahead.create("/v1/session/create", Value::Null).await?;
        match is_transaction {
            true => {
                user.expect("PUT /v1/txn", json!([{"Session": {"Verb": "delete", "Session": {"ID": id}}}]), status(409))
                    .await?
            }
            false => user.expect(&format!("PUT /v1/session/destroy/{id}"), Value::Null, status(403)).await?,
        };
        ahead.shows(&format!("/v1/session/info/{id}"), json!([{}])).await?;
    }

    // A new rule counts at once, and so does its end.
    ahead.put("/v1/folder/rule/f/", json!({"Format": "json", "Versions": 3})).await?;
    behind.expect("PUT /v1/kv/f/a", "{".into(), status(400)).await?;
    ahead.delete("/v1/folder/rule/f/").await?;
    behind.put("/v1/kv/f/a", "{".into()).await?;
    let draft =
        ahead.put("/v1/folder/content/f/", json!({"Draft": "d", "Set": [{"Key": "f/b", "Value": "eA=="}]})).await?;
    let publish = format!("PUT /v1/folder/draft/f/?name=d&revision={}", number(&draft["Revision"]));
    user.expect(&publish, Value::Null, status(403)).await?;
    behind.expect(&publish, Value::Null, status(200)).await?;

    // It accepts an index that another server has given out.
    for (number, target) in ["/v1/kv/a?stale&at=", "/v1/watch?stale&prefix=a&since="].into_iter().enumerate() {
        ahead.put(&format!("/v1/kv/a?flags={}", number + 1), Value::Null).await?;
        let index = ahead.index("/v1/kv/a").await;
        behind.get(&format!("{target}{index}")).await?;
        behind.refuses(&format!("GET {target}{}", index + 9), Value::Null, "ahead").await?;
    }
    for (flags, mode, shown) in [(3, "stale", 2), (4, "max_stale=10ms", 4), (5, "max_stale=5s", 4)] {
        ahead.put(&format!("/v1/kv/a?flags={flags}"), Value::Null).await?;
        behind.shows(&format!("/v1/kv/a?{mode}"), json!([{"Flags": shown}])).await?;
    }
    Ok(())
}

/// A permission comes through a token, a role and a policy. A change or a deletion of each ends it at once.
pub async fn revocations_at_a_server_that_lags(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    let [leader, _, slow] = t.roles().await?;
    t.set_links(&[leader], &[slow], Link::Slow(Duration::from_millis(250)));
    let ahead = t.at(leader);
    for (method, kind) in ["token", "role", "policy"].into_iter().flat_map(|kind| [("PUT", kind), ("DELETE", kind)]) {
        let name = format!("{method}-{kind}");
        let policy = ahead.create("/v1/acl/policy", json!({"Name": name, "Rules": KEYS})).await?;
        let role = ahead.create("/v1/acl/role", json!({"Name": name, "Policies": [{"ID": policy}]})).await?;
        let token = ahead.put("/v1/acl/token", json!({"Roles": [{"ID": role}]})).await?;
        let (user, write) = (t.at(slow).with(text(&token["SecretID"])), format!("PUT /v1/kv/{name}"));
        let (id, emptied) = match kind {
            "token" => (text(&token["AccessorID"]), json!({})),
            "role" => (&*role, json!({"Name": name})),
            _ => (&*policy, json!({"Name": name})),
        };
        user.expect(&write, Value::Null, ok(true)).await?;
        ahead.expect(&format!("{method} /v1/acl/{kind}/{id}"), emptied, status(200)).await?;
        user.expect(&write, Value::Null, status(403)).await?;
    }
    Ok(())
}

/// A renewal has no log entry, yet it is refused and extends nothing once its token is deleted (G1.10).
pub async fn renewals_at_a_server_that_lags(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[DEFAULT_DENY, AGENT_TOKEN, "ports { etcd = 2379 }"]).await?;
    let [leader, _, slow] = t.roles().await?;
    t.set_links(&[leader], &[slow], Link::Slow(Duration::from_millis(250)));
    let ahead = t.at(leader);
    let session = ahead.create("/v1/session/create", json!({"TTL": "600s"})).await?;
    let lease = json!({"ID": 7});
    ahead.expect("POST /v3/lease/grant", json!({"ID": 7, "TTL": 600}), status(200)).await?;
    let rules = r#"session_prefix "" { policy = "write" } etcd_key_prefix "" { policy = "write" }"#;
    for (line, body, renewed, refused) in [
        (format!("PUT /v1/session/renew/{session}"), Value::Null, json!([{"ID": session}]), status(403)),
        ("POST /v3/lease/keepalive".into(), lease.clone(), json!({"result": {"TTL": 600}}), status(401)),
    ] {
        let (secret, target) = ahead.create_token(rules).await?;
        let user = t.at(slow).with(&secret);
        user.expect(&line, body.clone(), ok(renewed)).await?;
        t.sleep(20.0).await;
        ahead.delete(&target).await?;
        user.expect(&line, body, refused).await?;
    }
    let left = number(&ahead.expect("POST /v3/lease/timetolive", lease, status(200)).await?["TTL"]);
    ensure!(left <= 580, "20 s after its last permitted renewal, a lease of 600 s has {left} left")
}

/// The token is deleted between the authorization of a write and its lookup, each of which takes 250 ms. The response must
/// not tell which rows exist after that.
pub async fn lookup_after_a_revocation(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    let [leader, _, slow] = t.roles().await?;
    t.set_links(&[leader], &[slow], Link::Slow(Duration::from_millis(250)));
    let ahead = t.at(leader);
    for (line, body) in [
        ("PUT /v1/acl/role", json!({"Name": "r", "Policies": [{"Name": "missing"}]})),
        ("PUT /v1/acl/token", json!({"Roles": [{"Name": "missing"}]})),
        ("PUT /v1/acl/auth-method/missing", json!({"Type": "jwt"})),
        ("PUT /v1/acl/binding-rule", json!({"AuthMethod": "missing", "BindType": "service", "BindName": "web"})),
    ] {
        let (secret, target) = ahead.create_token(r#"acl = "write""#).await?;
        let user = t.at(slow).with(&secret);
        t.sleep(1.0).await;
        let revocation = async {
            t.sleep(0.15).await;
            ahead.delete(&target).await
        };
        let (refused, revoked) = join(Box::pin(user.expect(line, body, status(403))), Box::pin(revocation)).await;
        revoked.and(refused)?;
    }
    Ok(())
}

/// The method changes between the two reads of a login, each of which takes 250 ms (R10).
pub async fn login_while_its_method_changes(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[DEFAULT_DENY, AGENT_TOKEN]).await?;
    let [leader, _, slow] = t.roles().await?;
    t.set_links(&[leader], &[slow], Link::Slow(Duration::from_millis(250)));
    let ahead = t.at(leader);
    let behind = t.at(slow);
    let mut method = json!({"Name": "m", "Type": "jwt", "Config": {"JWTValidationPubKeys": [PUBLIC_KEY]}});
    ahead.put("/v1/acl/auth-method", method.clone()).await?;
    ahead.put("/v1/acl/binding-rule", json!({"AuthMethod": "m", "BindType": "service", "BindName": "web"})).await?;
    let credential = json!({"AuthMethod": "m", "BearerToken": JWT});
    behind.expect("POST /v1/acl/login", credential.clone(), ok(json!({"Local": true}))).await?;
    t.sleep(1.0).await;

    method["TokenLocality"] = "global".into();
    let change = async {
        t.sleep(0.15).await;
        ahead.put("/v1/acl/auth-method/m", method).await
    };
    let login = behind.expect("POST /v1/acl/login", credential, ok(json!({"Local": false})));
    let (token, changed) = join(Box::pin(login), Box::pin(change)).await;
    changed.and(token).map(drop)
}

pub async fn server_without_a_leader(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[DEFAULT_DENY, AGENT_TOKEN, r#"acl { tokens { agent_recovery = "recovery" } }"#]).await?;
    let (server, unknown) = (t.at("s1"), "20000000-0000-4000-8000-000000000002");
    let (token, _) = server.create_token(KEYS).await?;
    server.put("/v1/kv/a", Value::Null).await?;
    server.create("/v1/session/create", json!({"TTL": "600s"})).await?;
    t.kill("s2").await;
    t.kill("s3").await;
    t.sleep(5.0).await;
    for (token, line, expected) in [
        (&*token, "GET /v1/kv/a?stale", 200),
        (&token, "GET /v1/kv/a?stale&index=1", 200),
        (&token, "GET /v1/agent/services", 200),
        (&token, "GET /v1/agent/self", 403),
        (unknown, "GET /v1/kv/a?stale", 403),
        (unknown, "GET /v1/agent/services", 403),
        ("recovery", "GET /v1/agent/self", 200),
        ("recovery", "GET /v1/kv/a?stale", 403),
    ] {
        server.with(token).within(0.1, line, Value::Null, status(expected)).await?;
    }
    server.within(0.1, "GET /v1/summary/sessions?stale", Value::Null, status(200)).await?;
    for (token, line) in [(&*token, "GET /v1/kv/a?max_stale=1s"), (unknown, "PUT /v1/kv/a"), (unknown, "GET /v1/kv/a")]
    {
        server.with(token).expect(line, Value::Null, status(500)).await?;
    }
    let response = server.send("GET /v1/kv/a?stale", Value::Null).await;
    ensure!(response.last_contact > Some(Duration::from_secs(20)), "without a leader: {response:?}")?;

    // After its start it may lack entries of its own log, so it calls no token unknown.
    t.kill("s1").await;
    t.start("s1", &[]).await?;
    server.with(unknown).expect("GET /v1/agent/services", Value::Null, status(500)).await?;
    server
        .with("recovery")
        .within(0.1, "GET /v1/agent/self", Value::Null, ok(json!({"Config": {"NodeName": "s1"}})))
        .await
        .map(drop)
}

pub async fn leases_at_a_server_that_lags(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[DEFAULT_DENY, AGENT_TOKEN, "ports { etcd = 2379 }"]).await?;
    let [leader, _, slow] = t.roles().await?;
    t.set_links(&[leader], &[slow], Link::Slow(Duration::from_millis(250)));
    let (ahead, behind) = (t.at(leader), t.at(slow));
    let renewed = |ttl: u64| ok(json!({"result": {"TTL": ttl}}));
    // It knows no lease of this id, then an earlier one, and then not the token.
    for ttl in [60, 70] {
        ahead.send("POST /v3/lease/revoke", json!({"ID": 7})).await;
        ahead.expect("POST /v3/lease/grant", json!({"ID": 7, "TTL": ttl}), status(200)).await?;
        behind.expect("POST /v3/lease/keepalive", json!({"ID": 7}), renewed(ttl)).await?;
    }
    let (token, _) = ahead.create_token(r#"etcd_key_prefix "" { policy = "write" }"#).await?;
    behind.with(&token).expect("POST /v3/lease/keepalive", json!({"ID": 7}), renewed(70)).await?;
    t.sleep(20.0).await;
    let left = number(&behind.expect("POST /v3/lease/timetolive", json!({"ID": 7}), status(200)).await?["TTL"]);
    ensure!((48..=50).contains(&left), "after 20 s, a lease of 70 s has {left} left")?;
    ahead.expect("POST /v3/kv/put", json!({"key": "YQ=="}), status(200)).await?;
    behind.expect("POST /v3/kv/range", json!({"key": "YQ==", "serializable": true}), ok(json!({"count": 0}))).await?;
    behind.expect("POST /v3/kv/range", json!({"key": "YQ=="}), ok(json!({"count": 1}))).await?;

    // A key that it does not know yet protects its lease.
    let (token, _) = ahead.create_token(r#"etcd_key "b" { policy = "write" }"#).await?;
    let attach = json!({"key": "Yg==", "lease": 7});
    behind.with(&token).expect("POST /v3/kv/put", attach.clone(), status(200)).await?;
    ahead.expect("POST /v3/kv/put", json!({"key": "YQ==", "lease": 7}), status(200)).await?;
    behind.with(&token).expect("POST /v3/kv/put", attach, status(403)).await.map(drop)
}

/// Without access control, so that only `auth enable` protects the keys.
pub async fn users_at_a_server_that_lags(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &["ports { etcd = 2379 }"]).await?;
    let [leader, _, slow] = t.roles().await?;
    t.set_links(&[leader], &[slow], Link::Slow(Duration::from_millis(250)));
    // Each call takes the fields that it knows.
    let fields = |name: &str| {
        let perm = json!({"permType": "READWRITE", "key": "aw=="});
        json!({"name": name, "user": name, "role": name, "password": "pw", "key": "aw==", "perm": perm})
    };
    let call = async |node, token: &str, path: &str, name: &str, expected| {
        t.at(node).with(token).expect(&format!("POST /v3/{path}"), fields(name), status(expected)).await
    };
    for path in ["auth/user/add", "auth/user/grant"] {
        call(leader, "", path, "root", 200).await?;
    }
    for request in ["kv/put", "kv/range"] {
        call(leader, "", "auth/enable", "", 200).await?;
        call(slow, "", request, "", 400).await?;
        let root = call(slow, "", "auth/authenticate", "root", 200).await?;
        let root = text(&root["token"]);
        for path in ["auth/role/add", "auth/user/add"] {
            call(leader, root, path, request, 200).await?;
        }
        let user = call(slow, "", "auth/authenticate", request, 200).await?;
        for (change, expected) in [
            ("auth/user/grant", 403),
            ("auth/role/grant", 200),
            ("auth/role/revoke", 403),
            ("auth/role/grant", 200),
            ("auth/user/changepw", 401),
            ("auth/disable", 200),
        ] {
            call(leader, root, change, request, 200).await?;
            call(slow, text(&user["token"]), request, "", expected).await?;
        }
    }
    Ok(())
}

/// The request arrives before the server has any entry, and so before it knows the cluster version.
pub async fn request_at_a_new_server(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    t.at("s1").put("/v1/kv/f/a", "1".into()).await?;
    t.at("s1").put("/v1/folder/report/f/", json!({"Host": "h", "Revision": 1, "Error": "why"})).await?;
    t.cut(&["s1"], &["s2"]);
    t.start("s2", &[]).await?;
    let (new, path) = (t.at("s2"), "/v1/folder/report/f/?host=h&retire");
    let joins = async {
        t.sleep(0.2).await;
        t.heal();
        new.put(&format!("/v1/agent/join/{}", ip("s1")), Value::Null).await
    };
    let (retired, joined) = join(new.delete(path), joins).await;
    retired.and(joined)?;
    t.at("s1").shows("/v1/folder/rollout/f/", json!({"Hosts": []})).await.map(drop)
}

/// The token that sends the restore is newer than the backup, and the server has not heard of it yet.
pub async fn token_of_a_restore_at_a_server_that_lags(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &THREE[1..]).await?;
    let address = cluster.at("s1").get("/v1/status/leader").await?;
    let leader = THREE.into_iter().find(|server| address == format!("{}:8300", ip(server))).ok_or("nobody leads")?;
    let slow = if leader == "s3" { "s2" } else { "s3" };
    let backup = cluster.at(leader).backup().await?;
    t.set_links(&[leader], &[slow], Link::Slow(Duration::from_millis(250)));
    let token = cluster.at(leader).put("/v1/acl/token", json!({"Policies": [{"Name": "global-management"}]})).await?;
    let token = text(&token["SecretID"]);
    t.at(slow).with(token).restore(&backup).await?;
    t.at(leader).with(token).get("/v1/acl/token/self").await.map(drop)
}
