//! Datacenters that join by token: their first start, revocations between them, and what they survive.

use futures_util::future::join_all;
use quorate_model::{ok, status, text};
use serde_json::{Value, json};

use crate::managed::{Cluster, INIT, READ, fails, setting, start_and_lose_power};
use crate::testbed::Testbed;
use crate::{Checked, ensure};

const SECOND: [&str; 3] = ["t1", "t2", "t3"];
const ROTATION: &str = "/v1/operator/rotation";

impl Cluster<'_> {
    /// The setting for so many servers of a datacenter.
    async fn token_for(&self, datacenter: &str, uses: usize) -> Checked<String> {
        let path = format!("/v1/operator/join-token?for-datacenter={datacenter}");
        let created = self.at("s1").put(&path, json!({"Server": true, "Uses": uses})).await?;
        Ok(setting(&text(&created["Token"]).parse()?))
    }

    /// Starts all its servers at once, with nothing but one token.
    pub async fn add_datacenter(&self, name: &str, servers: &[&'static str]) -> Checked {
        let token = self.token_for(name, servers.len()).await?;
        servers.iter().for_each(|server| self.t.forget_addresses(server));
        let settings = [&*token];
        join_all(servers.iter().map(|server| self.t.start(server, &settings)))
            .await
            .into_iter()
            .collect::<Checked>()?;
        self.t.sleep(30.0).await;
        self.at("s1").shows("/v1/operator/join-tokens", json!([])).await.map(drop)
    }

    async fn reads(&self, node: &'static str, datacenter: &str) -> Checked {
        self.at(node).soon(60.0, &format!("{READ}&dc={datacenter}"), status(200)).await.map(drop)
    }

    async fn reads_nothing(&self, node: &'static str, datacenter: &str) -> Checked {
        let response =
            self.at(node).send(&format!("GET /v1/catalog/services?stale&dc={datacenter}"), Value::Null).await;
        ensure!(response.status != 200, "{node} reads in {datacenter}")
    }

    /// The WAN pool has these servers, and no others.
    async fn has_pool(&self, node: &'static str, servers: &[&str]) -> Checked {
        let members = self.at(node).get("/v1/agent/members?wan=1").await?;
        let mut names = Vec::from_iter(members.as_array().unwrap().iter().map(|it| &text(&it["Name"])[..2]));
        names.sort_unstable();
        ensure!(names == servers, "the WAN pool of {node} has {names:?}")
    }

    /// A new global token arrives in the copy of a secondary datacenter.
    pub async fn replicates(&self, from: &'static str, to: &'static str) -> Checked {
        let created = self.at(from).put("/v1/acl/token", json!({})).await?;
        let line = format!("GET /v1/acl/token/{}", text(&created["AccessorID"]));
        self.at(to).soon(60.0, &line, ok(json!({"SecretID": created["SecretID"]}))).await?;
        self.at(to).shows("/v1/acl/replication", json!({"Running": true, "ReplicationType": "tokens"})).await.map(drop)
    }

    /// The one key that all hosts of all datacenters have.
    async fn shared_key(&self) -> Checked<String> {
        let rings = self.at("s1").soon(60.0, "GET /v1/operator/keyring", status(200)).await?;
        let key = rings[0]["Keys"].as_object().unwrap().keys().next().unwrap().clone();
        let has_it = |ring: &Value| ring["Keys"] == json!({&key: ring["NumNodes"]});
        ensure!(rings.as_array().unwrap().iter().all(has_it) && rings[2].is_object(), "{rings}").map(|()| key)
    }
}

pub async fn servers_of_a_new_datacenter_start_at_once(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    let path = "PUT /v1/operator/join-token?for-datacenter";
    cluster.at("s1").refuses(&format!("{path}=dc2"), json!({}), "needs Server").await?;
    cluster.at("s1").refuses(&format!("{path}=a.b"), json!({"Server": true}), "letters, digits").await?;
    let revoked = cluster.token_for("dc2", 1).await?;
    let listed = cluster.at("s1").get("/v1/operator/join-tokens").await?;
    cluster.at("s1").delete(&format!("/v1/operator/join-token/{}", text(&listed[0]["ID"]))).await?;
    fails(t, "t1", &[&revoked], "was revoked").await?;

    cluster.add_datacenter("dc2", &SECOND).await?;
    let voters = json!({"Servers": [{"Voter": true}, {"Voter": true}, {"Voter": true}]});
    cluster.at("s1").shows("/v1/operator/raft/configuration?dc=dc2", voters).await?;
    cluster.at("t1").shows("/v1/operator/join-tokens", json!([])).await?;
    cluster.at("t1").with("").refuses("PUT /v1/acl/bootstrap", Value::Null, "").await?;
    cluster.at("t1").with("").expect("PUT /v1/kv/k", "v".into(), status(403)).await?;

    // Ordinary tokens of the new datacenter.
    for (host, server) in [("a1", false), ("t4", true)] {
        let created = cluster.at("s1").put("/v1/operator/join-token?dc=dc2", json!({"Server": server})).await?;
        t.forget_addresses(host);
        t.join(host, &["datacenter = \"dc2\"", &setting(&text(&created["Token"]).parse()?)]).await?;
        cluster.works(host).await?;
        cluster.reads(host, "dc1").await?;
    }
    // A server that takes itself for a primary one would end the copy, or keep this write.
    cluster.replicates("t4", "t2").await?;
    for server in ["s1", "t1", "t2", "t3"] {
        t.start(server, &[]).await?;
    }
    cluster.reads("s1", "dc2").await?;
    cluster.replicates("s1", "t3").await?;
    t.sleep(90.0).await;
    let entries =
        async |server| cluster.at(server).get("/v1/agent/self").await.map(|it| it["Stats"]["state"]["entries"].clone());
    let before = [entries("s1").await?, entries("t1").await?];
    t.sleep(40.0).await;
    ensure!([entries("s1").await?, entries("t1").await?] == before, "reports that change nothing write to the log")
}

pub async fn first_server_of_a_datacenter_loses_power(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    // Other seeds try the calls in between.
    for calls in (t.world.entropy.below(12)..).step_by(12) {
        let name = format!("dc-{calls}");
        let (token, datacenter) = (cluster.token_for(&name, 1).await?, format!("datacenter = {name:?}"));
        let was_over = start_and_lose_power(t, "t1", &[&token, &datacenter], calls).await;
        t.start("t1", &[]).await.map_err(|reason| format!("after {calls} calls: {reason}"))?;
        cluster.reads("s1", &name).await?;
        cluster.replicates("s1", "t1").await?;
        cluster.at("s1").delete(&format!("/v1/operator/datacenter/{name}")).await?;
        if was_over {
            return ensure!(calls > 40, "a start has only {calls} calls");
        }
    }
    Ok(())
}

pub async fn first_server_of_a_datacenter_is_lost(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    let token = cluster.token_for("dc2", 2).await?;
    t.start("t1", &[&token]).await?;
    t.destroy("t1").await;
    fails(t, "t2", &[&token, "retry_max = 3"], "revoke dc2 with the flag -whole-datacenter").await?;
    cluster.at("s1").shows("/v1/operator/datacenters", json!({"Links": [{"Datacenter": "dc2"}]})).await?;
    cluster.at("s1").delete("/v1/operator/datacenter/dc2").await?;
    fails(t, "t2", &[&token], "was revoked").await?;
    t.start("t2", &[&cluster.token_for("dc2", 1).await?]).await?;
    cluster.reads("s1", "dc2").await
}

/// The revoked servers keep running, with the key of their CA and the gossip key.
pub async fn revoked_servers_are_out_of_all_datacenters(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add("s2").await?;
    cluster.add("s3").await?;
    cluster.add_datacenter("dc2", &SECOND).await?;
    cluster.add_datacenter("dc3", &["u1"]).await?;
    let backup = cluster.at("s1").backup().await?;
    for (server, datacenter) in [("s3", "dc2"), ("t3", "dc1"), ("t3", "dc3"), ("u1", "dc2")] {
        cluster.reads(server, datacenter).await?;
    }
    cluster.at("s1").delete("/v1/operator/host/s3").await?;
    cluster.at("t1").delete("/v1/operator/host/t3").await?;
    t.sleep(10.0).await;
    for is_restarted in [false, true] {
        for server in ["s1", "t2", "u1"] {
            cluster.has_pool(server, &["s1", "s2", "t1", "t2", "u1"]).await?;
        }
        for (server, datacenter) in [("s3", "dc2"), ("s3", "dc3"), ("t3", "dc1"), ("t3", "dc3")] {
            cluster.reads_nothing(server, datacenter).await?;
            if !is_restarted {
                t.start(server, &[]).await?;
            }
        }
        t.sleep(30.0).await;
    }

    cluster.at("u1").delete("/v1/operator/datacenter/dc2").await?;
    t.sleep(10.0).await;
    cluster.has_pool("u1", &["s1", "s2", "u1"]).await?;
    cluster.at("s1").restore(&backup).await?;
    let later = cluster.at("s1").put("/v1/acl/token", json!({})).await?;
    t.sleep(30.0).await;
    cluster.has_pool("s1", &["s1", "s2", "u1"]).await?;
    cluster.reads_nothing("t1", "dc1").await?;
    cluster.reads_nothing("t1", "dc3").await?;
    let copied = cluster.at("t1").get("/v1/acl/tokens").await?.to_string();
    ensure!(!copied.contains(text(&later["AccessorID"])), "a revoked datacenter still copies the tokens")?;
    cluster.replicates("s1", "u1").await
}

pub async fn all_servers_change_while_datacenters_are_apart(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add_datacenter("dc2", &["t1"]).await?;
    t.cut(&["s1"], &SECOND);
    for server in ["t2", "t3"] {
        let created = cluster.at("t1").put("/v1/operator/join-token", json!({"Server": true})).await?;
        t.forget_addresses(server);
        t.join(server, &[&setting(&text(&created["Token"]).parse()?)]).await?;
    }
    t.sleep(30.0).await;
    cluster.at("t2").delete("/v1/operator/host/t1").await?;
    t.heal();
    t.sleep(10.0).await;
    cluster.reads_nothing("t1", "dc1").await?;
    cluster.reads("s1", "dc2").await?;
    t.sleep(30.0).await;
    cluster.has_pool("s1", &["s1", "t2", "t3"]).await
}

pub async fn rotations_reach_all_datacenters(t: &Testbed) -> Checked {
    let mut cluster = Cluster::init(t, INIT).await?;
    cluster.add_datacenter("dc2", &["t1", "t2"]).await?;
    let (first, done) = (cluster.shared_key().await?, || ok(json!({"Step": "done"})));
    let progress = format!("GET {ROTATION}");
    t.cut(&["s1"], &SECOND);
    cluster.at("s1").put(ROTATION, json!({"Secrets": ["gossip", "ca", "hosts"]})).await?;
    t.sleep(60.0).await;
    cluster.at("s1").shows(ROTATION, json!({"Step": "trust", "WaitingFor": ["datacenter dc2"]})).await?;
    t.heal();
    cluster.at("s1").soon(120.0, &progress, done()).await?;
    let second = cluster.shared_key().await?;

    // This one waits for nobody.
    t.cut(&["s1"], &SECOND);
    cluster.at("s1").put(ROTATION, json!({"Secrets": ["gossip"], "Compromised": true})).await?;
    cluster.at("s1").soon(120.0, &progress, done()).await?;
    t.heal();
    t.sleep(60.0).await;
    let third = cluster.shared_key().await?;

    let new = cluster.at("t1").put(&format!("{ROTATION}/admin"), Value::Null).await?;
    let former = std::mem::replace(&mut cluster.admin, text(&new["SecretID"]).into());
    cluster.at("t1").delete(&format!("{ROTATION}/admin")).await?;
    cluster.at("s1").with(&former).expect(READ, Value::Null, status(403)).await?;
    let gossip = json!({"Secrets": ["gossip"], "Compromised": true});
    cluster.at("t1").refuses(&format!("PUT {ROTATION}"), gossip.clone(), "with dc=dc1").await?;
    cluster.at("t1").put(&format!("{ROTATION}?dc=dc1"), gossip).await?;
    cluster.at("s1").soon(120.0, &progress, done()).await?;
    cluster.at("t1").put(ROTATION, json!({"Secrets": ["ca", "hosts"], "Compromised": true})).await?;
    let remaining = cluster.at("t1").soon(120.0, &progress, done()).await?["Remaining"].to_string();
    ensure!(remaining.contains("of dc1: rotate there too"), "{remaining}")?;
    let keys = std::collections::BTreeSet::from([first, second, third, cluster.shared_key().await?]);
    ensure!(keys.len() == 4, "a key has stayed")?;
    t.start("t2", &[]).await?;
    t.start("t3", &[&cluster.token_for("dc2", 1).await?]).await?;
    cluster.reads("t3", "dc1").await?;
    cluster.replicates("s1", "t2").await
}

pub async fn administrator_in_a_secondary_datacenter(t: &Testbed) -> Checked {
    let mut cluster = Cluster::init(t, INIT).await?;
    cluster.add_datacenter("dc2", &["t1"]).await?;
    let (backup, path) = (cluster.at("t1").backup().await?, format!("{ROTATION}/admin"));
    for is_promoted in [false, true] {
        let new = cluster.at("t1").put(&path, Value::Null).await?;
        let former = std::mem::replace(&mut cluster.admin, text(&new["SecretID"]).into());
        cluster.at("t1").delete(&path).await?;
        t.sleep(10.0).await;
        t.destroy("s1").await;
        cluster.at("t1").restore(&backup).await?;
        cluster.at("t1").with(&former).expect(READ, Value::Null, status(403)).await?;
        if !is_promoted {
            t.start("t1", &["primary_datacenter = \"dc2\""]).await?;
            t.sleep(10.0).await;
        }
    }
    Ok(())
}

pub async fn server_of_a_secondary_datacenter_returns(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add_datacenter("dc2", &["t1", "t2"]).await?;
    cluster.at("s1").put(ROTATION, json!({"Secrets": ["ca"]})).await?;
    cluster.at("s1").soon(120.0, &format!("GET {ROTATION}"), ok(json!({"Step": "done"}))).await?;
    cluster.at("t1").delete("/v1/operator/host/t2").await?;
    t.start("t2", &[&cluster.token_for("dc2", 1).await?]).await?;
    t.sleep(20.0).await;
    let problems = cluster.at("t2").get("/v1/agent/problems").await?.to_string();
    ensure!(problems.contains("on a host of its own datacenter"), "{problems}")?;
    let created = cluster.at("t1").put("/v1/operator/join-token", json!({"Server": true})).await?;
    t.start("t2", &[&setting(&text(&created["Token"]).parse()?)]).await?;
    cluster.reads("t2", "dc1").await
}

pub async fn primary_datacenter_is_rebuilt_and_then_replaced(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add_datacenter("dc2", &["t1"]).await?;
    let backup = cluster.at("s1").backup().await?;
    t.destroy("s1").await;
    t.write_bytes("s1", "old.snap", backup.to_vec()).await;
    let cluster = Cluster::init(t, "init_from = \"/data/old.snap\"").await?;
    cluster.at("s1").restore(&backup).await?;
    cluster.declare("s1").await?;
    cluster.at("s1").soon(120.0, &format!("{READ}&dc=dc2"), status(200)).await?;
    cluster.replicates("s1", "t1").await?;

    t.destroy("s1").await;
    t.start("t1", &["primary_datacenter = \"dc2\""]).await?;
    t.sleep(10.0).await;
    cluster.at("t1").delete("/v1/operator/datacenter/dc1").await?;
    let created = cluster.at("t1").put("/v1/operator/join-token?for-datacenter=dc3", json!({"Server": true})).await?;
    t.start("u1", &[&setting(&text(&created["Token"]).parse()?)]).await?;
    cluster.replicates("t1", "u1").await
}

/// The copy's roll has neither of the other servers, and a higher version.
pub async fn recovered_copy_replaces_no_running_datacenter(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add_datacenter("dc2", &SECOND).await?;
    t.kill("t3").await;
    t.cut(&["t3"], &["t1", "t2"]);
    t.prepare_recovery("t3").await;
    t.start("t3", &[]).await?;
    t.sleep(70.0).await;
    cluster.reads("t1", "dc1").await?;
    cluster.at("t1").put("/v1/kv/original", Value::Null).await?;
    cluster.at("s1").get("/v1/kv/original?dc=dc2").await?;
    let key = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=";
    cluster.at("t3").send("POST /v1/operator/keyring", json!({"Key": key})).await;
    let listed = cluster.at("t3").get("/v1/operator/keyring?local-only=true").await?.to_string();
    let keys = cluster.at("s1").get("/v1/operator/keyring?local-only=true").await?.to_string();
    ensure!(listed.contains(key) && !keys.contains(key), "the copy has {listed}, and dc1 has {keys}")?;

    // A declared recovery counts.
    cluster.declare("t3").await?;
    for server in ["t1", "t2"] {
        t.kill(server).await;
    }
    t.sleep(70.0).await;
    cluster.has_pool("s1", &["s1", "t3"]).await?;
    cluster.reads("s1", "dc2").await
}
