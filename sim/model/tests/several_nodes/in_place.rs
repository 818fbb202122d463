//! A running cluster moves to join tokens in place: under load, with crashes and restores, and with mistakes.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::{join, join_all};
use quorate_model::{ok, status, text};
use quorate_node::tls::cluster_ca;
use quorate_node::tls::issue::{KeyPair, Wanted};
use serde_json::{Value, json};

use crate::managed::{Cluster, DAY, INIT, READ, fails, setting};
use crate::replicas::WAN;
use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, MANAGEMENT, THREE, Testbed, ip};
use crate::{Checked, ensure};

const ENROLLMENT: &str = "/v1/operator/enrollment";
const CHANGE: &str = "PUT /v1/operator/enrollment";
const HOSTS: [&str; 4] = ["s1", "s2", "s3", "a1"];
const KEY: &str = r#"encrypt = "pUqJrVyVRj5jsiYEkM/tFQ==""#;
const ALLOW: &str = r#"acl {
    enabled = true
    tokens { initial_management = "10000000-0000-4000-8000-000000000001" }
}"#;
const CERTIFICATES: &str = r#"domain = "example"
tls {
    defaults { ca_file = "/data/ca.pem", cert_file = "/data/own.pem", key_file = "/data/own.pem" }
    internal_rpc { verify_incoming = true, verify_outgoing = true, verify_server_hostname = true }
}"#;

/// The setting with a new join token for this kind of host.
async fn token_for(t: &Testbed, host: &str) -> Checked<String> {
    let created = t.at("s1").put("/v1/operator/join-token", json!({"Server": host.starts_with('s')})).await?;
    Ok(setting(&text(&created["Token"]).parse()?))
}

async fn lacks(t: &Testbed, missing: &[&str]) -> Checked {
    let expected = ok(json!({"Enforced": false, "Missing": missing, "MissingCount": missing.len()}));
    t.at("s1").soon(20.0, &format!("GET {ENROLLMENT}"), expected).await.map(drop)
}

async fn enforce(t: &Testbed) -> Checked {
    t.at("s1").expect(CHANGE, json!({"Enforce": true}), ok(json!({"Enforced": true}))).await.map(drop)
}

/// Waits until the problems of the cluster contain these words.
async fn reports(t: &Testbed, node: &'static str, words: &str) -> Checked {
    let mut problems = String::new();
    for _ in 0..30 {
        problems = t.at(node).get("/v1/operator/problems").await?.to_string();
        if problems.contains(words) {
            return Ok(());
        }
        t.sleep(1.0).await;
    }
    Err(format!("{node} reports {problems}, and not {words:?}"))
}

async fn has_no_problems(t: &Testbed) -> Checked {
    let diagnosis = t.at("s1").get("/v1/operator/problems").await?;
    // The ports of every testbed are unsafe.
    let is_healthy = diagnosis["Problems"].as_array().unwrap().iter().all(|it| it["Kind"] == "unsafe_setting");
    ensure!(is_healthy, "{diagnosis}")
}

/// The host gets no response, and no place in the catalog or in Raft.
async fn is_out(t: &Testbed, host: &'static str) -> Checked {
    t.sleep(10.0).await;
    let response = t.at(host).send(READ, Value::Null).await;
    ensure!(response.status >= 400, "{host} answers with {}", response.status)?;
    for list in ["/v1/catalog/nodes", "/v1/operator/raft/configuration"] {
        let found = t.at("s1").get(list).await?.to_string();
        ensure!(!found.contains(&format!("{host:?}")), "{list} has {host}: {found}")?;
    }
    Ok(())
}

/// Moves [`HOSTS`] while a client with this token writes through each host that runs, and holds a lock at the agent.
async fn move_under_load(t: &Testbed, token: &str) -> Checked {
    let at = |host| t.at(host).with(token);
    at("a1").put("/v1/agent/service/register", json!({"Name": "web"})).await?;
    let session = at("a1").create("/v1/session/create", json!({"TTL": "10s"})).await?;
    let (lock, renewal) = (format!("PUT /v1/kv/lock?acquire={session}"), format!("/v1/session/renew/{session}"));
    at("a1").expect(&lock, Value::Null, ok(true)).await?;
    let ids = async || join_all(HOSTS.map(|host| t.read_file(host, "node-id"))).await;
    let ids_before = ids().await;

    let (restarting, is_over) = (Cell::new(""), Cell::new(false));
    let load = async |host: &'static str| -> Checked {
        while !is_over.get() {
            if restarting.get() != host {
                at(host).put(&renewal, Value::Null).await?;
                at(host).expect(&lock, Value::Null, ok(true)).await?;
                at(host).shows("/v1/health/service/web?passing", json!([{"Node": {"Node": "a1"}}])).await?;
            }
            t.sleep(0.2).await;
        }
        Ok(())
    };
    let steps = async {
        t.at("s1").put(ENROLLMENT, Value::Null).await?;
        let mut missing = vec!["a1", "s1", "s2", "s3"];
        for host in HOSTS {
            lacks(t, &missing).await?;
            t.at("s1").refuses(CHANGE, json!({"Enforce": true}), &missing.join(", ")).await?;
            reports(t, "s1", &format!("have not enrolled: {}", missing.join(", "))).await?;
            let setting = token_for(t, host).await?;
            restarting.set(host);
            t.sleep(1.0).await;
            t.join(host, &[&setting]).await?;
            restarting.set("");
            missing.retain(|other| *other != host);
            // Some restarts follow within the 20 s for which connections from before an enrollment stay open.
            t.sleep(t.pick(&[2.0, 25.0])).await;
        }
        lacks(t, &[]).await?;
        enforce(t).await?;
        t.sleep(30.0).await;
        Checked::Ok(())
    };
    let steps = async {
        let outcome = steps.await;
        is_over.set(true);
        outcome
    };
    t.sleep(3.0).await;
    let (loads, steps) = join(join_all(HOSTS.map(load)), steps).await;
    steps.and(loads.into_iter().collect::<Checked>())?;
    at("s1").shows("/v1/kv/lock", json!([{"Session": session, "LockIndex": 1}])).await?;
    ensure!(ids().await == ids_before, "a host has a new id")?;
    for (host, port) in [("s1", 8501), ("s1", 2379), ("s1", 2181), ("a1", 8501)] {
        ensure!(t.world.net.connect((ip(host), port).into()).await.is_err(), "{host} has opened port {port}")?;
    }
    has_no_problems(t).await
}

/// After the move, nodes with these old settings stay out, and revocations work. `a2` has left before the move.
async fn admits_only_hosts(t: &Testbed, old: &[&str]) -> Checked {
    for stranger in ["a2", "s4"] {
        t.start(stranger, old).await?;
        is_out(t, stranger).await?;
        t.kill(stranger).await;
    }
    // A host that has missed the move can still follow.
    t.start("a2", &[&token_for(t, "a2").await?]).await?;
    t.at("a2").soon(60.0, READ, status(200)).await?;
    for revoked in ["a1", "s3"] {
        t.at("s1").delete(&format!("/v1/operator/host/{revoked}")).await?;
        is_out(t, revoked).await?;
    }
    t.at("a2").put("/v1/kv/k", "v".into()).await.map(drop)
}

pub async fn move_from_a_gossip_key(t: &Testbed) -> Checked {
    let old = [KEY, ALLOW];
    t.bootstrap(&THREE, &old).await?;
    t.join("a1", &old).await?;
    t.join("a2", &old).await?;
    t.leave("a2").await?;
    move_under_load(t, "").await?;
    admits_only_hosts(t, &old).await?;

    // New hosts need none of the old settings. A server must not bring the default policy of `init` along.
    let token = token_for(t, "s5").await?;
    fails(t, "s5", &[&token], "deny by default").await?;
    t.join("s5", &[&token, r#"acl { default_policy = "allow" }"#]).await?;
    t.join("a3", &[&token_for(t, "a3").await?]).await?;
    for host in ["s5", "a3", "a2"] {
        t.at(host).with("").soon(30.0, "PUT /v1/kv/k", ok(true)).await?;
    }
    Ok(())
}

pub async fn move_from_own_certificates(t: &Testbed) -> Checked {
    let ca = cluster_ca::create(&t.world).unwrap();
    for host in ["s1", "s2", "s3", "s4", "a1", "a2"] {
        let name = format!("{}.dc1.example", if host.starts_with('s') { "server" } else { "client" });
        let wanted = Wanted { names: vec![name], life: Duration::from_secs(365 * DAY), ..Wanted::default() };
        let KeyPair { public, private } = KeyPair::new(&t.world).unwrap();
        let certificate = cluster_ca::sign(&t.world, (&ca.certificate, &ca.key), &wanted, public).unwrap();
        t.write_file(host, "ca.pem", ca.certificate.clone()).await;
        t.write_file(host, "own.pem", certificate + &private).await;
    }
    let old = [KEY, DEFAULT_DENY, AGENT_TOKEN, CERTIFICATES];
    t.bootstrap(&THREE, &old).await?;
    t.join("a1", &old).await?;
    t.join("a2", &old).await?;
    t.leave("a2").await?;
    move_under_load(t, MANAGEMENT).await?;
    // Neither the old certificates nor the agent token are needed any more.
    for (host, unneeded) in [("s2", "own.pem"), ("a1", "own.pem"), ("a1", "agent =")] {
        t.start_without(host, unneeded).await?;
        t.at(host).soon(30.0, READ, status(200)).await?;
    }
    Cluster { t, admin: MANAGEMENT.into() }.works("a1").await?;
    admits_only_hosts(t, &old).await
}

pub async fn moves_that_are_refused(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[WAN]).await?;
    let server = t.at("s1");
    let restart = async |settings: &[&str]| {
        t.start("s1", settings).await?;
        t.sleep(15.0).await;
        Checked::Ok(())
    };
    server.refuses(CHANGE, Value::Null, "ACL").await?;
    restart(&[ALLOW]).await?;
    server.refuses(CHANGE, json!({"Enforce": true}), "no join tokens yet").await?;
    server.refuses(CHANGE, Value::Null, "need a gossip key").await?;
    restart(&[KEY]).await?;
    t.join("a1", &[KEY, ALLOW]).await?;
    server.put(ENROLLMENT, Value::Null).await?;
    let (for_servers, for_clients) = (token_for(t, "s1").await?, token_for(t, "a1").await?);
    // A repetition keeps the CA, whose fingerprint the tokens have.
    server.put(ENROLLMENT, Value::Null).await?;

    for (settings, words) in [
        (format!("{for_servers}\nserver = false"), "one for client agents"),
        (format!("{for_clients}\nacl {{ enabled = false }}"), "its ACLs are off"),
        (format!("{for_clients}\nencrypt_verify_incoming = false"), "does not require a gossip key"),
        (format!("{for_clients}\nprimary_datacenter = \"dc2\""), "several datacenters"),
    ] {
        let refused = t.start("a1", &[&settings]).await;
        ensure!(refused.as_ref().is_err_and(|reason| reason.contains(words)), "{refused:?}, not {words:?}")?;
        t.start_without("a1", "join_token").await?;
    }

    // With the token of another cluster, a host stays in its own.
    t.start("s9", &[INIT, "await_restore = true"]).await?;
    let file = t.read_file("s9", "admin.env").await;
    let admin = file.lines().find_map(|line| line.strip_prefix("export CONSUL_HTTP_TOKEN=")).ok_or("no token")?;
    let other = t.at("s9").with(admin.trim_matches('\''));
    other.put("/v1/operator/cluster", json!({"AwaitRestore": false})).await?;
    let foreign = other.put("/v1/operator/join-token", json!({})).await?;
    t.join("a1", &[&setting(&text(&foreign["Token"]).parse()?)]).await?;
    reports(t, "s1", "the data of another cluster").await?;
    t.at("a1").get("/v1/catalog/services?consistent").await?;
    t.destroy("s9").await;
    t.start_without("a1", "join_token").await?;

    // The only server needs no other. A client agent that comes too early follows by itself.
    t.join("a1", &[&for_clients]).await?;
    t.at("a1").get("/v1/catalog/services?consistent").await?;
    restart(&[&for_servers]).await?;
    lacks(t, &[]).await?;
    fails(t, "a2", &[&for_clients], "still moving").await?;
    server.refuses("DELETE /v1/operator/host/a1", Value::Null, "before the move is finished").await?;

    t.join("t1", &["bootstrap = true", KEY, ALLOW]).await?;
    t.sleep(10.0).await;
    server.refuses(CHANGE, json!({"Enforce": true}), "other datacenters").await?;
    t.at("t1").refuses(CHANGE, Value::Null, "other datacenters").await
}

pub async fn move_with_crashes_and_restores(t: &Testbed) -> Checked {
    // This backup brings the rows of foreign hosts, which have the same names.
    let foreign = Cluster::init(t, INIT).await?;
    foreign.add("a1").await?;
    foreign.add("a3").await?;
    t.leave("a1").await?;
    t.leave("a3").await?;
    t.sleep(10.0).await;
    let backup = foreign.at("s1").backup().await?;
    for host in ["s1", "a1", "a3"] {
        t.destroy(host).await;
    }
    let disks = t.mount_disks(&["s1", "a1"]);
    disks.values().for_each(|disk| disk.prepare("/data".as_ref()));
    let old = [KEY, DEFAULT_DENY, AGENT_TOKEN];
    t.bootstrap(&["s1"], &old).await?;
    t.at("s1").restore(&backup).await?;
    let server = foreign.at("s1");
    server.put("/v1/acl/token", json!({"SecretID": MANAGEMENT, "Policies": [{"Name": "global-management"}]})).await?;
    t.join("a1", &old).await?;
    t.sleep(10.0).await;
    let before = server.backup().await?;

    server.put(ENROLLMENT, Value::Null).await?;
    for (host, missing) in [("s1", &["a1"][..]), ("a1", &[])] {
        let (disk, mut settings) = (&disks[host], vec![token_for(t, host).await?]);
        // Other seeds try the calls in between.
        for calls in (t.world.entropy.below(8)..).step_by(8) {
            t.stop(host).await;
            disk.set_faults(|faults| faults.stop_in = Some(calls));
            let token = settings.pop().unwrap_or_default();
            t.world.timeout(Duration::from_secs(8), Box::pin(join(t.start(host, &[&token]), t.sleep(7.0)))).await;
            t.kill(host).await;
            disk.lose_power();
            disk.set_faults(|faults| faults.stop_in = None);
            t.mount(host, disk);
            if t.read_file(host, "credentials").await.contains("CERTIFICATE") {
                break;
            }
        }
        t.join(host, &[]).await?;
        lacks(t, missing).await?;
        server.restore(&before).await?;
        lacks(t, missing).await?;
    }
    enforce(t).await?;
    enforce(t).await?;
    server.restore(&before).await?;
    server.shows(ENROLLMENT, json!({"Enforced": true})).await?;
    server.shows("/v1/operator/hosts", json!([{"Node": "a1"}, {"Node": "s1"}])).await?;
    foreign.works("a1").await?;
    t.start("a2", &old).await?;
    is_out(t, "a2").await?;

    server.put("/v1/operator/rotation", json!({"Secrets": ["gossip", "ca", "hosts"]})).await?;
    server.soon(120.0, "GET /v1/operator/rotation", ok(json!({"Step": "done", "HostsDone": 2}))).await?;
    for host in ["s1", "a1"] {
        t.join(host, &[]).await?;
    }
    foreign.works("a1").await?;

    t.write_bytes("s2", "moved.snap", server.backup().await?.to_vec()).await;
    let rebuilt = t.start("s2", &["init_from = \"/data/moved.snap\""]).await;
    ensure!(rebuilt.as_ref().is_err_and(|reason| reason.contains("set acl.default_policy")), "{rebuilt:?}")
}
