//! A revoked host stays out, with whatever it has on its disk. All other hosts return, however much they have missed.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_model::{list, ok, status, text};
use quorate_node::config::JoinToken;
use quorate_node::rpc;
use quorate_node::tls::issue::{KeyPair, Wanted};
use quorate_node::tls::{self, Certificates, Credential, cluster_ca};
use serde_json::{Value, json};

use crate::managed::{Cluster, INIT, READ, setting};
use crate::testbed::{DEFAULT_DENY, Testbed, ip};
use crate::{Checked, ensure};

const SERVERS: &str = "/v1/operator/raft/configuration";
const KEYRING: &str = "/v1/operator/keyring";

fn names(list: &Value, field: &str) -> Vec<String> {
    let mut names = Vec::from_iter(list.as_array().unwrap().iter().map(|item| text(&item[field]).to_owned()));
    names.sort();
    names
}

impl<'a> Cluster<'a> {
    pub async fn with_hosts(t: &'a Testbed, hosts: &[&'static str]) -> Checked<Cluster<'a>> {
        let cluster = Cluster::init(t, INIT).await?;
        for host in hosts {
            cluster.add(host).await?;
        }
        t.sleep(20.0).await;
        Ok(cluster)
    }

    async fn add_through(&self, server: &'static str, node: &'static str) -> Checked {
        let request = json!({"Server": node.starts_with('s'), "Uses": 1});
        let token = self.at(server).put("/v1/operator/join-token", request).await?;
        self.t.join(node, &[&setting(&text(&token["Token"]).parse()?)]).await
    }

    pub async fn has_servers(&self, at: &'static str, expected: &[&str]) -> Checked {
        let servers = names(&self.at(at).get(SERVERS).await?["Servers"], "Node");
        ensure!(servers == expected, "{at} has the servers {servers:?}")
    }

    /// No response of these hosts names the revoked one.
    async fn have_forgotten(&self, hosts: &[&'static str], revoked: &str) -> Checked {
        for host in hosts {
            for (path, field) in [("/v1/agent/members", "Name"), ("/v1/catalog/nodes", "Node")] {
                let listed = names(&self.at(host).get(path).await?, field);
                ensure!(!listed.iter().any(|name| name == revoked), "{host} has {listed:?} in {path}")?;
            }
        }
        Ok(())
    }

    async fn lacks_later_key(&self, host: &'static str) -> Checked {
        let response = self.at(host).send("GET /v1/kv/later?stale", Value::Null).await;
        ensure!(response.status != 200, "{host} has a key that was written after its revocation")
    }
}

pub async fn revoked_server_stays_out(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "a1"]).await?;
    let reusable = cluster.token(json!({"Server": true})).await?;
    t.join("s3", &[&setting(&reusable)]).await?;
    t.sleep(20.0).await;
    cluster.at("a1").within(10.0, "DELETE /v1/operator/host/s3", Value::Null, status(200)).await?;
    cluster.at("a1").put("/v1/kv/later", "secret".into()).await?;
    for attempt in ["running", "restarted", "with another id"] {
        if attempt == "with another id" {
            t.kill("s3").await;
            t.remove_file("s3", "node-id").await;
        }
        if attempt != "running" {
            let _ = t.start_without("s3", if attempt == "restarted" { "nothing" } else { "join_token" }).await;
        }
        t.sleep(if attempt == "running" { 5.0 } else { 40.0 }).await;
        let is_out = async {
            cluster.has_servers("s1", &["s1", "s2"]).await?;
            cluster.have_forgotten(&["s1", "s2", "a1"], "s3").await?;
            cluster.lacks_later_key("s3").await
        };
        is_out.await.map_err(|reason| format!("{attempt}: {reason}"))?;
    }
    Ok(())
}

pub async fn revoked_leader_leaves_and_returns_with_a_new_token(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3"]).await?;
    let leader = cluster.at("s1").get("/v1/status/leader").await?;
    ensure!(leader == format!("{}:8300", ip("s1")), "{leader} leads")?;
    cluster.at("s1").refuses("DELETE /v1/operator/host/s1", Value::Null, "cannot revoke itself").await?;
    cluster.at("s2").within(10.0, "DELETE /v1/operator/host/s1", Value::Null, status(200)).await?;
    cluster.at("s2").put("/v1/kv/later", "secret".into()).await?;
    t.sleep(20.0).await;
    cluster.has_servers("s2", &["s2", "s3"]).await?;
    cluster.lacks_later_key("s1").await?;

    t.start_without("s1", INIT).await?;
    cluster.add_through("s2", "s1").await?;
    cluster.at("s1").soon(90.0, "GET /v1/kv/later?stale", status(200)).await?;
    cluster.has_servers("s2", &["s1", "s2", "s3"]).await
}

/// The thief signs a certificate for a server, and gives a real server's id or a new one.
pub async fn key_of_the_ca_opens_no_port(t: &Testbed) -> Checked {
    Cluster::with_hosts(t, &["s2"]).await?;
    let stolen: Value = serde_json::from_str(&t.read_file("s1", "credentials").await).unwrap();
    let (ca, KeyPair { public, private }) = (text(&stolen["ca"]), KeyPair::new(&t.world).unwrap());
    let wanted =
        Wanted { names: vec!["server.dc1.consul".into()], life: Duration::from_secs(999), ..Wanted::default() };
    let certificate = cluster_ca::sign(&t.world, (ca, text(&stolen["ca_key"])), &wanted, public).unwrap();
    let certificates = Certificates {
        authorities: Some(tls::authorities_in(ca)?.into()),
        credential: Credential::of_chain(&certificate, &private),
    };
    let operator_tls = rpc::OperatorTls {
        certificates,
        verify_incoming: true,
        verify_outgoing: true,
        server_name: None,
        keyed_clients: false,
    };
    for id in [t.read_file("s2", "node-id").await.trim().parse().unwrap(), t.world.entropy.uuid()] {
        let identity = rpc::RpcIdentity::new(id);
        identity.authenticator.change(&t.world, |rules| rules.operator_tls = Some(operator_tls.clone())).unwrap();
        let client = rpc::RpcClient::new(&t.world, &identity, (ip("s1"), 8300).into(), None);
        let response = client.call(rpc::CallType::Locate.number(), Default::default(), Duration::from_secs(3)).await;
        ensure!(matches!(response, Err(rpc::RpcError::NotSent { .. })), "{response:?}")?;
    }
    Ok(())
}

pub async fn revoked_client_loses_its_services_and_gets_no_key(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["a1", "a2"]).await?;
    cluster.at("a1").put("/v1/agent/service/register", json!({"Name": "web"})).await?;
    cluster.at("a2").soon(10.0, "GET /v1/catalog/service/web", ok(json!([{"Node": "a1"}]))).await?;
    let keys = async |host| t.read_bytes(host, "keyring").await;
    let before = (keys("a1").await, keys("a2").await);
    cluster.at("s1").within(10.0, "DELETE /v1/operator/host/a1", Value::Null, status(200)).await?;
    cluster.at("a2").shows("/v1/catalog/service/web", json!([])).await?;
    cluster
        .at("a2")
        .expect(&format!("POST {KEYRING}"), json!({"Key": "AAECAwQFBgcICQoLDA0ODw=="}), status(200))
        .await?;
    t.start("a1", &[]).await?;
    t.sleep(90.0).await;
    cluster.have_forgotten(&["s1", "a2"], "a1").await?;
    ensure!(keys("a1").await == before.0 && keys("a2").await != before.1, "the new key has the wrong receivers")?;
    let response = cluster.at("a1").send(READ, Value::Null).await;
    ensure!(response.status != 200, "it still forwards requests")
}

pub async fn revocation_that_would_cost_the_quorum(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["a1"]).await?;
    cluster.at("a1").refuses("DELETE /v1/operator/host/s1", Value::Null, "last voting server").await?;
    cluster.add("s2").await?;
    cluster.add("s3").await?;
    t.sleep(20.0).await;
    t.kill("s3").await;
    cluster.at("a1").refuses("DELETE /v1/operator/host/s2", Value::Null, "do not answer (s3)").await?;
    // The cure of that message. Then the cluster shrinks from two voters to one, which needs the revoked one's vote.
    for host in ["s3", "s2"] {
        cluster.at("a1").delete(&format!("/v1/operator/host/{host}")).await?;
    }
    cluster.has_servers("s1", &["s1"]).await
}

pub async fn revocations_of_all_servers_at_once(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3"]).await?;
    let revoke = async |(at, host)| cluster.at(at).send(&format!("DELETE /v1/operator/host/{host}"), Value::Null).await;
    let responses = join_all([("s1", "s2"), ("s2", "s3"), ("s3", "s1")].map(revoke)).await;
    let conflicts = responses.iter().filter(|response| response.status == 409).count();
    ensure!(conflicts == 2, "{:?}", Vec::from_iter(responses.iter().map(|response| response.status)))
}

pub async fn hosts_that_missed_new_servers(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "a1"]).await?;
    t.stop("a1").await;
    t.kill("s3").await;
    cluster.add("s4").await?;
    t.sleep(30.0).await;
    cluster.at("s2").delete("/v1/operator/host/s1").await?;
    t.destroy("s1").await;
    cluster.add_through("s4", "s5").await?;
    t.sleep(30.0).await;
    cluster.at("s4").delete("/v1/operator/host/s2").await?;
    t.destroy("s2").await;
    cluster.at("s4").put("/v1/kv/later", "v".into()).await?;
    // Neither has ever heard of a server that still runs.
    let moved = format!("retry_join = [\"{}\"]", ip("s5"));
    for host in ["s3", "a1"] {
        t.start(host, &[&moved]).await?;
        cluster.at(host).soon(90.0, "GET /v1/kv/later?stale", status(200)).await?;
    }
    Ok(())
}

pub async fn server_that_is_behind_completes_a_lost_quorum(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3"]).await?;
    // With four voters and one that is off, a revocation leaves three.
    cluster.at("s1").put("/v1/operator/autopilot/configuration", json!({"CleanupDeadServers": false})).await?;
    t.kill("s3").await;
    cluster.add("s4").await?;
    t.sleep(30.0).await;
    cluster.at("s2").delete("/v1/operator/host/s1").await?;
    cluster.has_servers("s2", &["s2", "s3", "s4"]).await?;
    for host in ["s1", "s2"] {
        t.destroy(host).await;
    }
    t.start("s3", &[]).await?;
    cluster.at("s3").soon(60.0, READ, status(200)).await.map(drop)
}

/// Its machine has the name and the address of a server of the agent's roll, and all that the cluster knew back then.
pub async fn revoked_server_takes_over_no_agent(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "a1"]).await?;
    let backup = cluster.at("s1").backup().await?;
    cluster.at("s1").delete("/v1/operator/host/s3").await?;
    t.sleep(5.0).await;
    t.cut(&["a1", "s3"], &["s1", "s2"]);
    let only_s3 = format!("retry_join = [\"{}\"]", ip("s3"));
    for is_rebuilt in [false, true] {
        if is_rebuilt {
            t.destroy("s3").await;
            t.write_bytes("s3", "old.snap", backup.to_vec()).await;
            t.start("s3", &["init_from = \"/data/old.snap\"\nawait_restore = true"]).await?;
            let file = t.read_file("s3", "admin.env").await;
            t.at("s3").with(file.split('\'').nth(3).ok_or("no token")?).restore(&backup).await?;
        } else {
            t.kill("s3").await;
            t.prepare_recovery("s3").await;
            t.start("s3", &[]).await?;
        }
        cluster.declare("s3").await?;
        t.start("a1", &[&only_s3]).await?;
        t.sleep(100.0).await;
        let response = cluster.at("a1").send(READ, Value::Null).await;
        ensure!(response.status != 200, "the agent follows the thief (rebuilt: {is_rebuilt})")?;
    }
    t.heal();
    cluster.at("a1").soon(90.0, READ, status(200)).await.map(drop)
}

pub async fn host_gets_a_deleted_token_again(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["a1"]).await?;
    for host in cluster.at("s1").get("/v1/operator/hosts").await?.as_array().unwrap() {
        cluster.at("s1").delete(&format!("/v1/acl/token/{}", text(&host["AccessorID"]))).await?;
    }
    t.start("a1", &[]).await?;
    t.sleep(10.0).await;
    cluster.works("s1").await?;
    cluster.works("a1").await
}

pub async fn restore_names_earlier_passwords(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[DEFAULT_DENY, "ports { etcd = 2379 }"]).await?;
    let server = t.at("s1");
    let call = async |call: &str, name: &str| {
        let user = json!({"name": name, "password": call});
        server.expect(&format!("POST /v3/auth/user/{call}"), user, status(200)).await
    };
    for name in ["changed", "deleted", "kept"] {
        call("add", name).await?;
    }
    let backup = server.backup().await?;
    call("changepw", "changed").await?;
    call("delete", "deleted").await?;
    let report = server.restore_with("undo-revocations&report", &backup).await?;
    ensure!(report["RevivedUsers"] == json!(["changed", "deleted"]), "{report}")
}

pub async fn restore_revives_no_token_of_admin_env(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    let stolen = cluster.at("s1");
    let created = stolen.put("/v1/acl/token", json!({"Policies": [{"Name": "global-management"}]})).await?;
    let (backup, admin) = (stolen.backup().await?, stolen.with(text(&created["SecretID"])));
    admin.delete(&format!("/v1/acl/token/{}", text(&stolen.get("/v1/acl/token/self").await?["AccessorID"]))).await?;
    admin.restore(&backup).await?;
    stolen.expect(READ, Value::Null, status(403)).await.map(drop)
}

/// The survivor was off during both revocations, and only `a2` has heard of them.
pub async fn recovery_from_a_survivor_that_missed_revocations(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "s4", "a1", "a2"]).await?;
    cluster.at("s1").put("/v1/operator/autopilot/configuration", json!({"CleanupDeadServers": false})).await?;
    let revoked = [cluster.agent_token("a1").await?, cluster.agent_token("s4").await?];
    let used_up = cluster.token(json!({"Uses": 1})).await?;
    t.sleep(1.0).await;
    t.kill("s3").await;
    t.join("a3", &[&setting(&used_up)]).await?;
    for host in ["a1", "s4"] {
        cluster.at("s1").delete(&format!("/v1/operator/host/{host}")).await?;
    }
    t.sleep(10.0).await;
    for host in ["s1", "s2", "s4", "a3"] {
        t.kill(host).await;
    }
    t.prepare_recovery("s3").await;
    t.start("s3", &[]).await?;
    cluster.declare("s3").await?;
    cluster.at("a2").soon(120.0, READ, status(200)).await?;
    t.start("s4", &[]).await?;
    t.sleep(30.0).await;
    let survivor = cluster.at("s3");
    let hosts = async || survivor.get("/v1/operator/hosts").await.map(|hosts| names(&hosts, "Node"));
    ensure!(hosts().await? == ["a2", "s3"], "the hosts are {:?}", hosts().await?)?;
    survivor.shows("/v1/operator/join-tokens", json!([])).await?;
    for token in &revoked {
        survivor.with(token).expect(READ, Value::Null, status(403)).await?;
    }
    let is_reported =
        async || survivor.get("/v1/agent/problems").await.map(|it| it.to_string().contains("secrets_lost"));
    ensure!(is_reported().await?, "doctor does not report the loss")?;

    t.failure("s4").await?;
    t.kill("s4").await;
    cluster.add_through("s3", "a1").await?;
    cluster.at("a1").soon(120.0, READ, status(200)).await?;
    survivor.put("/v1/operator/rotation", json!({"Secrets": ["gossip", "ca", "hosts"]})).await?;
    survivor.soon(120.0, "GET /v1/operator/rotation", ok(json!({"Step": "done"}))).await?;
    t.sleep(10.0).await;
    ensure!(hosts().await? == ["a1", "a2", "s3"] && !is_reported().await?, "the cure has not worked")
}

pub async fn refreshed_join_tokens_readmit_nobody(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    let restart_with = async |token: JoinToken| {
        t.remove_file("a1", "join-token").await;
        t.write_file("a1", "join-token", token.encode().unwrap()).await;
        t.start("a1", &[]).await?;
        t.sleep(15.0).await;
        Checked::Ok(cluster.at("a1").send("GET /v1/agent/problems", Value::Null).await.body.to_string())
    };
    let is_enrolled = async || cluster.at("s1").get("/v1/operator/hosts").await.map(|it| names(&it, "Node").len() == 2);
    t.write_file("a1", "join-token", cluster.token(json!({})).await?.encode().unwrap()).await;
    t.join("a1", &["join_token_file = \"/data/join-token\""]).await?;
    let older = cluster.token(json!({"Uses": 1})).await?;
    cluster.at("s1").delete("/v1/operator/host/a1").await?;
    for token in [older, cluster.token(json!({})).await?] {
        let problems = restart_with(token).await?;
        ensure!(!is_enrolled().await?, "the host is back: {problems}")?;
    }
    restart_with(cluster.token(json!({"Uses": 1})).await?).await?;
    ensure!(is_enrolled().await?, "the cure has not worked")
}

pub async fn lost_servers_learn_of_a_recovery_that_has_revoked_them(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3"]).await?;
    for server in ["s1", "s2", "s3"] {
        t.kill(server).await;
    }
    t.prepare_recovery("s1").await;
    t.start("s1", &[]).await?;
    cluster.at("s1").soon(30.0, READ, status(200)).await?;
    t.prepare_recovery("s2").await;
    let second = t.start("s2", &[]).await;
    ensure!(second.as_ref().is_err_and(|reason| reason.contains("has recovered the cluster already")), "{second:?}")?;

    t.kill("s2").await;
    t.remove_file("s2", "raft/peers.json").await;
    for server in ["s2", "s3"] {
        t.start(server, &[]).await?;
    }
    for server in ["s2", "s3"] {
        let cause = t.failure(server).await?;
        ensure!(cause.contains("recovered without this server"), "{server}: {cause}")?;
    }
    Ok(())
}

pub async fn revocation_of_a_server_ends_its_join_token(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "a1"]).await?;
    let count = async || cluster.at("s1").get("/v1/operator/join-tokens").await.map(|it| list(&it).len());
    for request in [json!({"Server": true}), json!({"Server": true, "Uses": 1}), json!({})] {
        cluster.token(request).await?;
    }
    let before = count().await?;
    cluster.at("s1").delete("/v1/operator/host/a1").await?;
    ensure!(count().await? == before, "a client agent had no token for servers")?;
    cluster.at("s1").delete("/v1/operator/host/s3").await?;
    let left = cluster.at("s1").get("/v1/operator/join-tokens").await?;
    let for_servers = Vec::from_iter(list(&left).iter().filter(|it| it["Server"] == true).map(|it| &it["UsesLeft"]));
    ensure!(for_servers == [1] && list(&left).len() > 1, "after the revocation of a server, the join tokens are {left}")
}
