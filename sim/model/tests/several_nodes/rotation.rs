//! Rotations of a managed cluster's secrets: under load, with crashes and absent hosts, and with restores.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::{ok, status, text};
use quorate_node::tls::ca::{RootKey, Signer};
use quorate_node::tls::issue::{self, Wanted};
use quorate_node::tls::{self, Trust, cluster_ca};
use serde_json::{Value, json};

use crate::managed::{Cluster, DAY, INIT, READ, fails, setting};
use crate::testbed::{Testbed, ip};
use crate::{Checked, ensure};

const ROTATION: &str = "/v1/operator/rotation";
const ALL: [&str; 4] = ["gossip", "ca", "hosts", "mesh"];
const HOSTS: [&str; 4] = ["s1", "s2", "s3", "a1"];

async fn cluster<'a>(t: &'a Testbed, hosts: &[&'static str]) -> Checked<Cluster<'a>> {
    let cluster = Cluster::init(t, INIT).await?;
    for host in &hosts[1..] {
        cluster.add(host).await?;
    }
    t.sleep(30.0).await;
    Ok(cluster)
}

impl Cluster<'_> {
    async fn reaches(&self, node: &'static str, step: &str) -> Checked<Value> {
        let mut last = Value::Null;
        for _ in 0..240 {
            last = self.at(node).send(&format!("GET {ROTATION}"), Value::Null).await.body;
            if last["Step"] == step {
                return Ok(last);
            }
            self.t.sleep(0.5).await;
        }
        Err(format!("the rotation does not reach {step}: {last}"))
    }

    async fn rotate(&self, request: Value) -> Checked<Value> {
        self.at("s1").put(ROTATION, request).await?;
        self.reaches("s1", "done").await
    }

    /// Returns the former token.
    async fn rotate_admin(&mut self) -> Checked<String> {
        let new = self.at("s1").put(&format!("{ROTATION}/admin"), Value::Null).await?;
        let former = std::mem::replace(&mut self.admin, text(&new["SecretID"]).into());
        self.at("s1").delete(&format!("{ROTATION}/admin")).await.map(|_| former)
    }

    /// The one key that all these hosts have.
    async fn gossip_key(&self, hosts: usize) -> Checked<String> {
        let rings = self.at("s1").get("/v1/operator/keyring?local-only").await?;
        match Vec::from_iter(rings[0]["Keys"].as_object().unwrap())[..] {
            [(key, holders)] if holders == hosts => Ok(key.clone()),
            _ => Err(format!("the keys of {hosts} hosts are {rings}")),
        }
    }

    async fn mesh_roots(&self) -> Checked<BTreeSet<String>> {
        let roots = self.at("s1").get("/v1/connect/ca/roots").await?;
        Ok(roots["Roots"].as_array().unwrap().iter().map(|root| text(&root["ID"]).into()).collect())
    }

    async fn opens_nothing(&self, token: &str) -> Checked {
        self.at("s1").with(token).expect(READ, Value::Null, status(403)).await.map(drop)
    }
}

/// Whether a client with these CAs accepts the host's HTTPS.
async fn is_accepted(t: &Testbed, host: &'static str, trusted: &str) -> bool {
    let client =
        tls::Client { trust: Trust::These(tls::authorities_in(trusted).unwrap().into()), ..Default::default() };
    let stream = t.world.net.connect((ip(host), 8501).into()).await.unwrap();
    tls::connect(&t.world, stream, &ip(host).to_string(), &client, Some("http/1.1")).await.is_ok()
}

/// Writes through every host while a session holds a lock, and connects with the CAs that a client has at the start.
async fn under_load<T>(t: &Testbed, cluster: &Cluster<'_>, work: impl Future<Output = Checked<T>>) -> Checked<T> {
    let rules = r#"key_prefix "" { policy = "write" } session_prefix "" { policy = "write" }"#;
    let (token, trusted) = (cluster.at("s1").create_token(rules).await?.0, t.read_file("s1", "tls/ca.pem").await);
    let (holder, is_over) = (t.at("a1").with(&token), Cell::new(false));
    let session = holder.create("/v1/session/create", json!({"TTL": "10s"})).await?;
    let lock = format!("PUT /v1/kv/{session}?acquire={session}");
    let load = async {
        while !is_over.get() {
            holder.put(&format!("/v1/session/renew/{session}"), Value::Null).await?;
            holder.expect(&lock, Value::Null, ok(true)).await?;
            for host in HOSTS {
                t.at(host).with(&token).put("/v1/kv/k", "v".into()).await?;
                let files = [&trusted, &t.read_file("a1", "tls/ca.pem").await];
                for file in files {
                    ensure!(is_accepted(t, host, file).await, "a client refuses {host}")?;
                }
            }
            t.sleep(1.0).await;
        }
        Checked::Ok(())
    };
    let work = async {
        let outcome = work.await;
        // Connections with a removed gossip key end after a while.
        t.sleep(25.0).await;
        is_over.set(true);
        outcome
    };
    let (load, outcome) = tokio::join!(load, work);
    load.and(outcome)
}

pub async fn each_secret_alone(t: &Testbed) -> Checked {
    let mut cluster = cluster(t, &HOSTS).await?;
    let secrets = async |cluster: &Cluster<'_>| -> Checked<[String; 4]> {
        let (ca, roots) = (t.read_file("a1", "tls/ca.pem").await, cluster.mesh_roots().await?);
        Ok([cluster.gossip_key(4).await?, ca, cluster.agent_token("a1").await?, format!("{roots:?}")])
    };
    let each = async {
        for secret in ALL {
            let before = secrets(&cluster).await?;
            let done = cluster.rotate(json!({"Secrets": [secret]})).await?;
            ensure!(done["Hosts"] == 4 && done["HostsDone"] == 4, "{done}")?;
            let after = secrets(&cluster).await?;
            let changed = Vec::from_iter((0..4).filter(|at| before[*at] != after[*at]).map(|at| ALL[at]));
            ensure!(changed == [secret] && done["CA"] == *after[1], "{secret} has changed {changed:?}")?;
            if secret == "hosts" {
                cluster.opens_nothing(&before[2]).await?;
            }
        }
        Ok(())
    };
    under_load(t, &cluster, each).await?;

    // The token of an interrupted attempt goes too.
    let lost = cluster.at("s1").put(&format!("{ROTATION}/admin"), Value::Null).await?;
    let other = cluster.at("s1").create_token(r#"acl = "write""#).await?.0;
    let by_other = t.at("s1").with(&other).put(&format!("{ROTATION}/admin"), Value::Null).await?;
    ensure!(lost["ReplacesCaller"] == true && by_other["ReplacesCaller"] == false, "{by_other}")?;
    t.at("s1").with(&other).refuses(&format!("DELETE {ROTATION}/admin"), Value::Null, "has returned").await?;
    let former = cluster.rotate_admin().await?;
    cluster.opens_nothing(&former).await?;
    cluster.opens_nothing(text(&lost["SecretID"])).await?;
    // Each host has the command line of its first start.
    for host in HOSTS {
        t.start(host, &[]).await?;
        cluster.at(host).soon(60.0, READ, status(200)).await?;
    }
    cluster.works("a1").await
}

pub async fn old_ca_until_the_overlap_ends(t: &Testbed) -> Checked {
    let cluster = cluster(t, &["s1", "a1"]).await?;
    let (token, first) = (setting(&cluster.token(json!({})).await?), t.read_file("s1", "tls/ca.pem").await);
    for _ in 0..2 {
        cluster.rotate(json!({"Secrets": ["ca"], "Overlap": "5m"})).await?;
    }
    t.join("a2", &[&token]).await?;
    cluster.add("s2").await?;
    ensure!(is_accepted(t, "a2", &first).await, "the overlap is over")?;
    t.sleep(330.0).await;
    let last = t.read_file("a1", "tls/ca.pem").await;
    ensure!(last.matches("BEGIN").count() == 1, "{last}")?;
    for host in ["s1", "s2", "a1", "a2"] {
        ensure!(is_accepted(t, host, &last).await && !is_accepted(t, host, &first).await, "{host} has the old CA")?;
    }
    fails(t, "a3", &[&token, "retry_max = 1"], "has a new CA").await?;
    t.start("a2", &[]).await?;
    cluster.works("a2").await?;

    // A host that has followed the rotations recognizes a new join token as one of its cluster.
    cluster.at("s1").delete("/v1/operator/host/a1").await?;
    cluster.add("a1").await?;
    cluster.works("a1").await
}

pub async fn leader_crashes_in_each_step(t: &Testbed) -> Checked {
    let cluster = cluster(t, &HOSTS).await?;
    let (key, token) = (cluster.gossip_key(4).await?, cluster.agent_token("a1").await?);
    let begun = cluster.at("a1").put(ROTATION, json!({"Secrets": ALL})).await?;
    cluster
        .at("a1")
        .expect(&format!("PUT {ROTATION}"), json!({"Secrets": ["ca"]}), ok(json!({"ID": begun["ID"]})))
        .await?;
    for step in ["trust", "use", "retire"] {
        cluster.reaches("a1", step).await?;
        let address = cluster.at("a1").get("/v1/status/leader").await?;
        let leader = HOSTS.into_iter().find(|host| address == format!("{}:8300", ip(host))).ok_or("no leader")?;
        t.sleep(t.pick(&[0.0, 0.5, 1.0, 3.0])).await;
        t.kill(leader).await;
        t.sleep(3.0).await;
        t.start(leader, &[]).await?;
    }
    let done = cluster.reaches("a1", "done").await?;
    t.sleep(30.0).await;
    ensure!(done["ID"] == begun["ID"] && cluster.gossip_key(4).await? != key, "{done}")?;
    ensure!(cluster.mesh_roots().await?.len() == 2, "the mesh's root was not replaced once")?;
    cluster.opens_nothing(&token).await?;
    for host in HOSTS {
        let newest = text(&done["CA"]).split_inclusive("-----END CERTIFICATE-----\n").next().unwrap();
        ensure!(is_accepted(t, host, newest).await, "{host} has no certificate of the new CA")?;
        cluster.works(host).await?;
    }
    Ok(())
}

pub async fn hosts_that_are_off_throughout(t: &Testbed) -> Checked {
    let cluster = cluster(t, &HOSTS).await?;
    let tokens = [cluster.agent_token("a1").await?, cluster.agent_token("s3").await?];
    t.kill("a1").await;
    t.kill("s3").await;
    cluster.at("s1").soon(30.0, READ, status(200)).await?;
    cluster.rotate(json!({"Secrets": ALL})).await?;
    let done = cluster.rotate(json!({"Secrets": ALL, "Compromised": true})).await?;
    ensure!(done["Hosts"] == 4 && done["HostsDone"] == 2 && done["LockedOut"] == json!([]), "{done}")?;
    for (host, token) in ["a1", "s3"].into_iter().zip(tokens) {
        cluster.opens_nothing(&token).await?;
        t.start(host, &[]).await?;
        t.sleep(30.0).await;
        cluster.works(host).await?;
        ensure!(is_accepted(t, host, text(&done["CA"])).await, "{host} has no certificate of the new CA")?;
    }
    cluster.gossip_key(4).await.map(drop)
}

/// It knows neither a server nor the CA, so it requests a new join token.
pub async fn new_join_token_after_a_missed_rotation(t: &Testbed) -> Checked {
    let cluster = cluster(t, &["s1", "a1"]).await?;
    t.kill("a1").await;
    cluster.rotate(json!({"Secrets": ["ca"]})).await?;
    let token = cluster.token(json!({})).await?;

    t.forget_addresses("s7");
    t.start("s7", &[INIT]).await?;
    let of_stranger = Cluster::of(t, "s7").await?.at("s7").put("/v1/operator/join-token", json!({})).await?;
    let refused = t.start("a1", &[&setting(&text(&of_stranger["Token"]).parse()?)]).await;
    ensure!(refused.as_ref().is_err_and(|reason| reason.contains("belongs to another cluster")), "{refused:?}")?;
    t.start("a1", &[&setting(&token)]).await?;
    cluster.works("a1").await
}

pub async fn stolen_backup(t: &Testbed) -> Checked {
    let mut cluster = cluster(t, &HOSTS).await?;
    let (join_token, stolen_ca) = (setting(&cluster.token(json!({})).await?), t.read_file("s1", "tls/ca.pem").await);
    let (agent_token, stolen_roots) = (cluster.agent_token("a1").await?, cluster.mesh_roots().await?);
    let stolen = cluster.at("s1").backup().await?;
    let admin_token = cluster.rotate_admin().await?;
    let rotations = async {
        cluster.at("s1").put(ROTATION, json!({"Secrets": ["gossip", "hosts"]})).await?;
        cluster.at("s1").refuses(&format!("PUT {ROTATION}"), json!({"Secrets": ALL}), "under way").await?;
        cluster.reaches("s1", "use").await?;
        let middle = (cluster.at("s1").backup().await?, cluster.agent_token("a1").await?);
        Ok((middle, cluster.rotate(json!({"Secrets": ALL, "Compromised": true})).await?))
    };
    let ((middle, middle_token), done) = under_load(t, &cluster, rotations).await?;
    let (roots, later) = (cluster.mesh_roots().await?, cluster.at("s1").backup().await?);
    ensure!(roots.is_disjoint(&stolen_roots) && !text(&done["CA"]).contains(&stolen_ca), "{done}")?;

    let is_clean = async |cluster: &Cluster<'_>| {
        for token in [&admin_token, &agent_token, &middle_token] {
            cluster.opens_nothing(token).await?;
        }
        cluster.works("a1").await?;
        ensure!(cluster.mesh_roots().await? == roots, "the mesh has other roots")?;
        ensure!(done["CA"] == t.read_file("a1", "tls/ca.pem").await, "a1 trusts other CAs")?;
        fails(t, "a2", &[&join_token, "retry_max = 1"], "cannot join").await
    };
    is_clean(&cluster).await?;
    for backup in [&stolen, &middle] {
        cluster.at("s1").restore(backup).await?;
        is_clean(&cluster).await?;
    }

    for server in ["s1", "s2", "s3"] {
        t.destroy(server).await;
    }
    t.write_bytes("s1", "later.snap", later.to_vec()).await;
    let rebuilt = Cluster::init(t, "init_from = \"/data/later.snap\"").await?;
    rebuilt.at("s1").restore(&later).await?;
    rebuilt.declare("s1").await?;
    is_clean(&rebuilt).await
}

pub async fn revocation_during_a_rotation(t: &Testbed) -> Checked {
    let cluster = cluster(t, &["s1", "s2"]).await?;
    let request = json!({"Secrets": ["ca"], "Compromised": true});
    let first = cluster.at("s1").put(ROTATION, request.clone()).await?;
    cluster.reaches("s1", "use").await?;
    cluster.at("s1").delete("/v1/operator/host/s2").await?;
    let leaked = cluster.at("s1").shows(ROTATION, json!({"ID": first["ID"], "Leaked": true})).await?;
    ensure!(leaked["Step"] != "done", "the rotation has ended too soon for this test")?;
    let done = cluster.rotate(request).await?;
    let is_new = done["ID"] != first["ID"] && !text(&leaked["CA"]).contains(text(&done["CA"]));
    ensure!(is_new && done["Leaked"] == false, "{done}")
}

pub async fn gossip_key_after_a_rebuild(t: &Testbed) -> Checked {
    let cluster = cluster(t, &["s1", "a1"]).await?;
    cluster.rotate(json!({"Secrets": ["gossip"]})).await?;
    let (backup, lost) = (cluster.at("s1").backup().await?, cluster.gossip_key(2).await?);
    t.destroy("s1").await;
    t.write_bytes("s1", "old.snap", backup.to_vec()).await;
    let rebuilt = Cluster::init(t, "init_from = \"/data/old.snap\"").await?;
    rebuilt.at("s1").restore(&backup).await?;
    rebuilt.declare("s1").await?;
    rebuilt.at("a1").soon(90.0, READ, status(200)).await?;
    t.sleep(10.0).await;
    ensure!(rebuilt.gossip_key(2).await? != lost, "the key of the lost cluster is in use")
}

/// The survivor has missed two rotations, which the client agent has followed.
pub async fn gossip_key_after_a_recovery(t: &Testbed) -> Checked {
    let cluster = cluster(t, &HOSTS).await?;
    let gossip = json!({"Secrets": ["gossip"]});
    t.kill("s1").await;
    for _ in 0..2 {
        cluster.at("s2").soon(30.0, READ, status(200)).await?;
        cluster.at("s2").put(ROTATION, gossip.clone()).await?;
        cluster.reaches("s2", "done").await?;
    }
    for server in ["s2", "s3"] {
        t.destroy(server).await;
    }
    t.prepare_recovery("s1").await;
    t.start("s1", &[]).await?;
    cluster.declare("s1").await?;
    cluster.at("a1").soon(120.0, READ, status(200)).await?;
    t.sleep(60.0).await;
    cluster.rotate(gossip).await?;
    cluster.gossip_key(2).await.map(drop)
}

pub async fn token_of_a_host_keeps_its_grants(t: &Testbed) -> Checked {
    let cluster = cluster(t, &["s1"]).await?;
    let server = cluster.at("s1");
    let own = async || server.with(&cluster.agent_token("s1").await?).get("/v1/acl/token/self").await;
    let (mut token, policy) = (own().await?, server.put("/v1/acl/policy", json!({"Name": "deleted"})).await?);
    token["ServiceIdentities"] = json!([{"ServiceName": "web"}]);
    token["Policies"] = json!([{"ID": policy["ID"]}]);
    server.put(&format!("/v1/acl/token/{}", text(&token["AccessorID"])), token.clone()).await?;
    server.delete(&format!("/v1/acl/policy/{}", text(&policy["ID"]))).await?;
    cluster.rotate(json!({"Secrets": ["hosts"]})).await?;
    let new = own().await?;
    let is_kept = ["ServiceIdentities", "NodeIdentities", "TemplatedPolicies"].iter().all(|it| new[it] == token[it]);
    ensure!(is_kept && new["SecretID"] != token["SecretID"], "{new}")
}

pub async fn intermediate_ca_of_a_company(t: &Testbed) -> Checked {
    let cluster = cluster(t, &["s1", "a1"]).await?;
    let (server, line) = (cluster.at("s1"), format!("PUT {ROTATION}"));
    let below = |names: &[&str], days: u64| {
        let (names, life) = (names.iter().map(|&name| name.into()).collect(), Duration::from_secs(days * DAY));
        let root =
            issue::authority(&t.world, Wanted { name: "Company".into(), names, life, ..Wanted::default() }).unwrap();
        let (own, key) = (cluster_ca::create(&t.world).unwrap(), |pem: &str| RootKey::from_pem(pem).unwrap());
        let signer = Signer::new(&root.certificate, key(&root.key)).unwrap();
        let chain = signer.cross_sign(&t.world, &own.certificate, &key(&own.key)).unwrap() + &root.certificate;
        (json!({"Secrets": ["ca"], "Certificate": chain, "Key": own.key}), root.certificate)
    };
    server.refuses(&line, below(&["consul"], 20).0, "must permit localhost").await?;
    server.shows(ROTATION, json!({"Secrets": []})).await?;

    // The servers' host names are outside of the constraints.
    let (mut request, root) = below(&["consul", "localhost"], 20);
    cluster.rotate(request.clone()).await?;
    cluster.add("a2").await?;
    for host in ["s1", "a1", "a2"] {
        ensure!(is_accepted(t, host, &root).await, "the company's root does not accept {host}")?;
    }
    let problems = server.get("/v1/operator/problems").await?.to_string();
    ensure!(problems.contains("a CA certificate expires in"), "{problems}")?;
    request["Compromised"] = true.into();
    server.refuses(&line, request, "give a CA with a new key").await?;
    server.refuses(&line, json!({"Secrets": ALL}), "-self-signed").await?;

    let done = cluster.rotate(json!({"Secrets": ["ca"], "SelfSigned": true, "Compromised": true})).await?;
    ensure!(done["Remaining"].to_string().contains("revoke it") && !text(&done["CA"]).contains(&root), "{done}")
}

pub async fn cluster_without_init(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    t.at("s1").shows(ROTATION, json!({"Step": "done", "CA": ""})).await?;
    t.at("s1").refuses(&format!("PUT {ROTATION}"), json!({"Secrets": ALL}), "not created with -init").await?;
    t.at("s1").refuses(&format!("PUT {ROTATION}/admin"), Value::Null, "not created with -init").await
}

pub async fn rebuild_continues_the_overlap_of_cas(t: &Testbed) -> Checked {
    let cluster = cluster(t, &["s1"]).await?;
    let first = t.read_file("s1", "tls/ca.pem").await;
    cluster.rotate(json!({"Secrets": ["ca"], "Overlap": "2m"})).await?;
    let backup = cluster.at("s1").backup().await?;
    t.destroy("s1").await;
    t.write_bytes("s1", "old.snap", backup.to_vec()).await;
    Cluster::init(t, "init_from = \"/data/old.snap\"").await?.at("s1").restore(&backup).await?;
    t.sleep(15.0).await;
    ensure!(is_accepted(t, "s1", &first).await, "a client with the former CA refuses the rebuilt cluster")?;
    t.sleep(120.0).await;
    ensure!(!is_accepted(t, "s1", &first).await, "the overlap does not end")
}
