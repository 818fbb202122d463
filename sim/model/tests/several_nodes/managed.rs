//! Clusters of `init` and join tokens: who may join, crashes in the middle, and what hosts survive.

use std::time::Duration;

use quorate_model::{ok, status, text};
use quorate_node::config::JoinToken;
use quorate_node::error::Error;
use quorate_node::rpc;
use quorate_node::tls::{self, Certificates, Credential};
use serde_json::{Value, json};

use crate::client::Client;
use crate::testbed::{DEFAULT_DENY, Testbed, ip};
use crate::{Checked, ensure};

pub const INIT: &str = "init = true";
pub const READ: &str = "GET /v1/catalog/services?consistent";
const DETAILS: &str = "/v1/operator/problems?details";
pub const DAY: u64 = 24 * 60 * 60;

pub struct Cluster<'a> {
    pub t: &'a Testbed,
    pub admin: String,
}

impl<'a> Cluster<'a> {
    pub async fn init(t: &'a Testbed, setting: &str) -> Checked<Cluster<'a>> {
        t.start("s1", &[setting]).await?;
        let cluster = Cluster::of(t, "s1").await?;
        cluster.is_strict().await.map(|()| cluster)
    }

    pub async fn of(t: &'a Testbed, first: &'static str) -> Checked<Cluster<'a>> {
        let file = t.read_file(first, "admin.env").await;
        let admin = file.lines().find_map(|line| line.strip_prefix("export CONSUL_HTTP_TOKEN=")).ok_or("no token")?;
        Ok(Cluster { t, admin: admin.trim_matches('\'').into() })
    }

    async fn is_strict(&self) -> Checked {
        let strict = ok(json!({"ACL": "deny", "EnforceAgentTokens": true}));
        self.at("s1").soon(20.0, "GET /v1/operator/cluster", strict).await.map(drop)
    }

    pub fn at(&self, node: &'static str) -> Client<'a> {
        self.t.at(node).with(&self.admin)
    }

    pub async fn token(&self, request: Value) -> Checked<JoinToken> {
        Ok(text(&self.at("s1").put("/v1/operator/join-token", request).await?["Token"]).parse()?)
    }

    pub async fn add(&self, node: &'static str) -> Checked {
        let token = self.token(json!({"Server": node.starts_with('s'), "Uses": 1})).await?;
        self.t.join(node, &[&setting(&token)]).await
    }

    /// Declares the cluster of this server the successor of its original.
    pub async fn declare(&self, server: &'static str) -> Checked {
        self.at(server).soon(30.0, "PUT /v1/operator/successor", status(200)).await.map(drop)
    }

    /// The host forwards a read, and its own token writes a new check of its node.
    pub async fn works(&self, node: &'static str) -> Checked {
        self.at(node).soon(60.0, READ, status(200)).await?;
        let name = self.t.world.entropy.uuid().to_string();
        let agent = self.at(node).with(&self.agent_token(node).await?);
        agent
            .put("/v1/catalog/register", json!({"Node": node, "SkipNodeUpdate": true, "Check": {"Name": name}}))
            .await?;
        agent.expect("PUT /v1/catalog/register", json!({"Node": "other", "Address": "a"}), status(403)).await?;
        agent.expect("PUT /v1/kv/k", Value::Null, status(403)).await?;
        // The agent removes the check that it does not have, which needs its token too.
        for _ in 0..200 {
            if !self.at(node).get(&format!("/v1/health/node/{node}")).await?.to_string().contains(&name) {
                return Ok(());
            }
            self.t.sleep(0.5).await;
        }
        Err(format!("{node} does not sync its node"))
    }

    pub async fn agent_token(&self, node: &'static str) -> Checked<String> {
        self.t.sleep(3.0).await;
        let hosts = self.at(node).get("/v1/operator/hosts").await?;
        let host = hosts.as_array().unwrap().iter().find(|host| host["Node"] == node);
        let accessor = text(&host.ok_or(format!("{node} is not in {hosts}"))?["AccessorID"]);
        Ok(text(&self.at(node).get(&format!("/v1/acl/token/{accessor}")).await?["SecretID"]).into())
    }
}

pub fn setting(token: &JoinToken) -> String {
    format!("join_token = {:?}", token.encode().unwrap())
}

pub async fn fails(t: &Testbed, node: &'static str, settings: &[&str], words: &str) -> Checked {
    let outcome = t.start(node, settings).await;
    t.destroy(node).await;
    ensure!(outcome.as_ref().is_err_and(|reason| reason.contains(words)), "{outcome:?}, not {words:?}")
}

pub async fn join_tokens_that_admit_nobody(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    let server = cluster.at("s1");
    server.with("").expect("PUT /v1/acl/bootstrap", Value::Null, status(403)).await?;
    let revoked = server.put("/v1/operator/join-token", json!({})).await?;
    server.delete(&format!("/v1/operator/join-token/{}", text(&revoked["ID"]))).await?;
    let expired = cluster.token(json!({"TTL": "1s"})).await?;
    let used = cluster.token(json!({"Uses": 1})).await?;
    let valid = cluster.token(json!({})).await?;
    t.join("a1", &[&setting(&used)]).await?;
    t.sleep(10.0).await;

    let entries =
        async || server.get("/v1/agent/self").await.map(|agent_self| agent_self["Stats"]["state"]["entries"].clone());
    let before = entries().await?;
    for token in [text(&revoked["Token"]).parse()?, expired, used] {
        fails(t, "a2", &[&setting(&token)], "has expired, is used up, or was revoked").await?;
    }
    fails(t, "s2", &[&setting(&valid)], "makes this false").await?;
    fails(t, "s2", &[&setting(&JoinToken { server: true, ..valid.clone() })], "neither add a server").await?;
    fails(t, "a2", &[&setting(&valid), "node_name = \"s1\""], "nor take the name").await?;
    fails(t, "a2", &[&setting(&valid), "node_name = \"A1\""], "a living node is named").await?;
    let foreign = setting(&JoinToken { fingerprint: [7; 32], ..valid.clone() });
    fails(t, "a2", &[&foreign, "retry_max = 1"], "sent no secret").await?;
    ensure!(entries().await? == before, "a rejected host has written to the log")?;

    let old = cluster.agent_token("a1").await?;
    fails(t, "a1", &[&foreign], "belongs to another cluster").await?;
    t.sleep(30.0).await;
    cluster.add("a1").await?;
    server.with(&old).expect(READ, Value::Null, status(403)).await?;
    cluster.works("a1").await
}

pub async fn certificate_of_a_client_agent(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    let token = setting(&cluster.token(json!({})).await?);
    t.start("a1", &[&token, "node_name = \"server\"", &format!("advertise_addr = \"{}\"", ip("s2"))]).await?;
    for (holder, is_server) in [("a1", false), ("s1", true)] {
        let pem = t.read_file(holder, "tls/node.pem").await;
        let credential = Credential::of_pem(&pem, &pem).unwrap();
        ensure!(!tls::mutual::is_named(credential.certificate(), &ip("s2").into()), "it has chosen its address")?;
        let authorities = Some(tls::authorities_in(&t.read_file(holder, "tls/ca.pem").await)?.into());
        let certificates = Certificates { authorities, credential: Some(credential) };
        let operator_tls = rpc::OperatorTls {
            certificates,
            verify_incoming: true,
            verify_outgoing: true,
            server_name: None,
            keyed_clients: false,
        };
        let identity = rpc::RpcIdentity::new(t.read_file(holder, "node-id").await.trim().parse().unwrap());
        identity.authenticator.change(&t.world, |rules| rules.operator_tls = Some(operator_tls)).unwrap();
        let client = rpc::RpcClient::new(&t.world, &identity, (ip("s1"), 8300).into(), None);
        let response = client.call(rpc::CallType::Vote.number(), Default::default(), Duration::from_secs(3)).await;
        let reason = Error::from(response.unwrap_err()).to_string();
        ensure!(reason.contains("the certificate of a server") != is_server, "{holder}: {reason}")?;
        let has_ca_key = !t.read_file(holder, "credentials").await.contains(r#""ca_key":null"#);
        ensure!(has_ca_key == is_server, "{holder} has the CA's key: {has_ca_key}")?;
    }
    Ok(())
}

pub async fn init_replaces_no_cluster(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY]).await?;
    t.at("s1").put("/v1/kv/k", "v".into()).await?;
    t.at("s1").refuses("PUT /v1/operator/join-token", json!({}), "created with quorate agent -init").await?;
    let refused = t.start("s1", &["init = true\nbootstrap_expect = 0"]).await;
    ensure!(refused.as_ref().is_err_and(|reason| reason.contains("never replace")), "{refused:?}")?;
    t.kill("s1").await;
    t.start_without("s1", INIT).await?;
    t.at("s1").soon(20.0, "GET /v1/kv/k", status(200)).await?;

    // Its backup moves the data, and weakens nothing.
    t.at("s1").put("/v1/operator/cluster", json!({"EnforceAgentTokens": false})).await?;
    let backup = t.at("s1").backup().await?;
    t.destroy("s1").await;
    let cluster = Cluster::init(t, INIT).await?;
    cluster.at("s1").restore(&backup).await?;
    cluster.at("s1").get("/v1/kv/k").await?;
    cluster.is_strict().await
}

/// Starts a new machine that loses power after so many calls to its disk. Returns whether the start was over by then.
pub async fn start_and_lose_power(t: &Testbed, node: &'static str, settings: &[&str], calls: u64) -> bool {
    t.destroy(node).await;
    let disk = t.mount_disks(&[node]).remove(node).unwrap();
    disk.prepare("/data".as_ref());
    disk.set_faults(|faults| faults.stop_in = Some(calls));
    let outcome = t.world.timeout(Duration::from_secs(5), Box::pin(t.start(node, settings))).await;
    t.kill(node).await;
    disk.lose_power();
    disk.set_faults(|faults| faults.stop_in = None);
    t.mount(node, &disk);
    outcome == Some(Ok(()))
}

pub async fn power_loss_during_init(t: &Testbed) -> Checked {
    // Other seeds try the calls in between.
    for calls in (t.world.entropy.below(6)..).step_by(6) {
        let was_over = start_and_lose_power(t, "s1", &[INIT], calls).await;
        let cluster = Cluster::init(t, INIT).await.map_err(|reason| format!("after {calls} calls: {reason}"))?;
        let tokens = cluster.at("s1").soon(20.0, "GET /v1/acl/tokens", status(200)).await?;
        ensure!(tokens.as_array().unwrap().len() == 3, "after {calls} calls: {tokens}")?;
        t.start("a1", &[&setting(&cluster.token(json!({})).await?)]).await?;
        t.destroy("a1").await;
        if was_over {
            return ensure!(calls > 40, "a start has only {calls} calls");
        }
    }
    Ok(())
}

/// To the servers, a host that crashes before it has stored their response is one that has not received it.
pub async fn power_loss_during_a_join(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    for node in ["a1", "s2"] {
        let mut lost_responses = 0;
        for calls in (t.world.entropy.below(6)..).step_by(6) {
            let token = setting(&cluster.token(json!({"Server": node == "s2", "Uses": 1})).await?);
            start_and_lose_power(t, node, &[&token, &format!("node_name = \"{node}-{calls}\"")], calls).await;
            let has_joined = t.read_file(node, "credentials").await.contains("CERTIFICATE");
            let is_used = cluster.at("s1").get("/v1/operator/join-tokens").await? == json!([]);
            lost_responses += u32::from(is_used && !has_joined);
            t.start(node, &[]).await.map_err(|reason| format!("after {calls} calls: {reason}"))?;
            cluster.at(node).soon(30.0, READ, status(200)).await?;
            t.leave(node).await?;
            if has_joined {
                break;
            }
        }
        ensure!(lost_responses > 0, "{node} has lost no response")?;
    }
    Ok(())
}

/// When the host certificates of `a1`, `s1` and `s2` expire, as the client agent collects them.
async fn host_certificates(cluster: &Cluster<'_>) -> Checked<Vec<String>> {
    let certificates = json!([{"Name": "host certificate", "Renewed": true}, {"Name": "CA", "Renewed": false}]);
    let nodes = ["a1", "s1", "s2"].map(|node| json!({"Node": node, "Certificates": certificates}));
    cluster.at("a1").soon(20.0, &format!("GET {DETAILS}"), ok(json!({"Details": nodes}))).await?;
    let diagnosis = cluster.at("a1").get(DETAILS).await?;
    Ok(Vec::from_iter(
        (0..3_usize).map(|node| diagnosis["Details"][node]["Certificates"][0]["ExpirationTime"].to_string()),
    ))
}

pub async fn certificates_renew_themselves(t: &Testbed) -> Checked {
    const HOSTS: [&str; 3] = ["s1", "s2", "a1"];
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add("s2").await?;
    cluster.add("a1").await?;
    let first = host_certificates(&cluster).await?;
    for days in [50, 100] {
        HOSTS.iter().for_each(|host| t.set_clock_offset(host, days * DAY));
        t.sleep(40.0).await;
    }
    let renewed = host_certificates(&cluster).await?;
    ensure!(first.iter().zip(&renewed).all(|(old, new)| old < new), "{first:?} have become {renewed:?}")?;
    let details = cluster.at("a1").get(DETAILS).await?["Details"].clone();
    let has_backup = |node: &Value| node["Backups"]["Files"][0]["Size"].as_u64() > Some(0);
    ensure!(details[0].get("Backups").is_none() && has_backup(&details[1]) && has_backup(&details[2]), "{details}")?;
    let plain = cluster.at("a1").get("/v1/operator/problems").await?;
    ensure!(plain.get("Details").is_none(), "{plain}")?;
    // The first certificates have expired, and a restart makes all hosts show theirs.
    t.start("s2", &[]).await?;
    cluster.works("s2").await?;
    t.start("s1", &[]).await?;
    t.start("s2", &[]).await?;
    cluster.works("a1").await?;

    for host in HOSTS {
        t.kill(host).await;
        t.set_clock_offset(host, 500 * DAY);
    }
    for host in HOSTS.into_iter().rev() {
        t.start(host, &[]).await?;
    }
    cluster.works("a1").await
}

pub async fn host_that_missed_a_new_key_and_the_first_server(t: &Testbed) -> Checked {
    const KEYRING: &str = "/v1/operator/keyring";
    let cluster = Cluster::init(t, INIT).await?;
    for host in ["a1", "s2", "s3"] {
        cluster.add(host).await?;
    }
    t.sleep(30.0).await;
    t.leave("a1").await?;
    let server = cluster.at("s2");
    let rings = server.get(KEYRING).await?;
    let old = rings[0]["Keys"].as_object().unwrap().keys().next().unwrap();
    let new = "AAECAwQFBgcICQoLDA0ODw==";
    for (method, key) in [("POST", new), ("PUT", new), ("DELETE", old)] {
        server.expect(&format!("{method} {KEYRING}"), json!({"Key": key}), status(200)).await?;
    }
    t.destroy("s1").await;
    t.start_without("a1", "join_token").await?;
    cluster.works("a1").await
}

pub async fn hosts_after_a_restore_and_a_rebuild(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add("a1").await?;
    cluster.add("a3").await?;
    cluster.at("s1").delete("/v1/operator/host/a3").await?;
    let backup = cluster.at("s1").backup().await?;
    cluster.add("a2").await?;
    cluster.at("s1").restore(&backup).await?;
    cluster.works("a1").await?;
    cluster.works("a2").await?;

    t.destroy("s1").await;
    t.write_bytes("s1", "old.snap", backup.to_vec()).await;
    let rebuilt = Cluster::init(t, "init_from = \"/data/old.snap\"").await?;
    rebuilt.at("s1").restore(&backup).await?;
    rebuilt.declare("s1").await?;
    rebuilt.works("a1").await?;
    t.write_file("a3", "join-token", rebuilt.token(json!({})).await?.encode().unwrap()).await;
    t.replace_settings("a3", "join_token", "join_token_file = \"/data/join-token\"");
    t.start("a3", &[]).await?;
    t.sleep(15.0).await;
    let hosts = rebuilt.at("s1").get("/v1/operator/hosts").await?.to_string();
    ensure!(!hosts.contains("\"a3\""), "a shared join token has readmitted a host that the backup has revoked")?;
    // The backup lacks this host, which needs a new join token.
    rebuilt.add("a2").await?;
    rebuilt.works("a2").await?;

    let revoked = rebuilt.agent_token("a1").await?;
    rebuilt.at("s1").delete("/v1/operator/host/a1").await?;
    rebuilt.at("s1").with(&revoked).expect(READ, Value::Null, status(403)).await?;
    let certificate = t.read_file("a1", "tls/node.pem").await;
    t.set_clock_offset("a1", 50 * DAY);
    t.sleep(20.0).await;
    ensure!(t.read_file("a1", "tls/node.pem").await == certificate, "a revoked host has renewed its certificate")
}

pub async fn revoked_credentials_never_return(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    let server = cluster.at("s1");
    cluster.add("a1").await?;
    let revoked = server.with(&cluster.agent_token("a1").await?);
    let backup = server.backup().await?;
    server.delete("/v1/operator/host/a1").await?;
    server.restore(&backup).await?;
    revoked.expect(READ, Value::Null, status(403)).await?;
    t.sleep(120.0).await;
    let problems = server.get("/v1/operator/problems").await?.to_string();
    ensure!(problems.contains("it was revoked: stop it, or restart it with a new join token"), "{problems}")?;

    cluster.add("a1").await?;
    cluster.works("a1").await?;
    revoked.expect(READ, Value::Null, status(403)).await?;
    t.start_without("a1", "join_token").await?;
    cluster.works("a1").await?;

    t.destroy("s1").await;
    Cluster::init(t, INIT).await?.at("s1").restore(&backup).await?;
    revoked.expect(READ, Value::Null, status(403)).await.map(drop)
}

pub async fn init_beside_signs_of_a_cluster(t: &Testbed) -> Checked {
    const BACKUPS: &str = "backup { dir = \"/backups\" }";
    // The testbed gives every later server a `retry_join`.
    fails(t, "s2", &[INIT], "would create a separate cluster").await?;
    let disk = t.mount_disks(&["s1"]).remove("s1").unwrap();
    disk.prepare("/data".as_ref());
    disk.prepare("/backups".as_ref());
    t.write_bytes("s1", "/backups/dc1-s1-c1000000-20200101T000000Z-1.snap", vec![0]).await;
    let refused = t.start("s1", &[INIT, BACKUPS]).await;
    ensure!(refused.as_ref().is_err_and(|reason| reason.contains("the backups of an earlier one")), "{refused:?}")?;
    // No process exits here, so the log of the refused start still prepares its next segment.
    t.sleep(5.0).await;
    t.start("s1", &["await_restore = true"]).await?;
    t.start_without("s1", "await_restore").await
}

pub async fn absent_hosts_expire(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, "init = true\nabsent_host_ttl = \"2m\"").await?;
    for host in ["a1", "a2", "a3"] {
        cluster.add(host).await?;
    }
    let gone = cluster.at("s1").with(&cluster.agent_token("a1").await?);
    t.leave("a1").await?;
    t.leave("a2").await?;
    t.kill("a3").await;
    t.sleep(100.0).await;
    gone.expect(READ, Value::Null, status(200)).await?;
    t.start("a2", &[]).await?;
    t.sleep(100.0).await;
    gone.expect(READ, Value::Null, status(403)).await?;
    let hosts = cluster.at("s1").get("/v1/operator/hosts").await?;
    let names = Vec::from_iter(hosts.as_array().unwrap().iter().map(|host| text(&host["Node"])));
    ensure!(names == ["a2", "a3", "s1"], "{hosts}")
}
