//! Drills, copies and rebuilds: a fork gets hosts and datacenters only when it is told to, and forgets no revocation.

use quorate_model::{ok, status, text};
use serde_json::{Value, json};

use crate::managed::{Cluster, fails, setting};
use crate::successor::MARK;
use crate::testbed::{Testbed, ip};
use crate::witnesses::lock;
use crate::{Checked, ensure};

const INIT: &str = "init = true";
const INIT_FROM: &str = "init_from = \"/data/old.snap\"";
const SUCCESSOR: &str = "/v1/operator/successor";
const REMOTE_MARK: &str = "GET /v1/kv/copy?dc=dc1";

/// Starts a spare machine with `-init-from`.
pub async fn rebuild<'a>(t: &'a Testbed, spare: &'static str, backup: &[u8]) -> Checked<Cluster<'a>> {
    t.forget_addresses(spare);
    t.write_bytes(spare, "old.snap", backup.to_vec()).await;
    t.start(spare, &[INIT_FROM]).await?;
    Cluster::of(t, spare).await
}

async fn has_changed_cluster(cluster: &Cluster<'_>, host: &'static str) -> Checked<bool> {
    cluster.t.sleep(15.0).await;
    let problems = cluster.at(host).get("/v1/operator/problems").await?;
    Ok(problems.to_string().contains("cluster_changed"))
}

pub async fn drill_gets_nobody_until_it_is_declared(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add("a1").await?;
    cluster.add_datacenter("dc2", &["t1"]).await?;
    cluster.at("s1").expect(&format!("PUT {SUCCESSOR}"), Value::Null, status(409)).await?;
    let backup = cluster.at("s1").backup().await?;
    let drill = rebuild(t, "s7", &backup).await?;
    drill.at("s7").restore(&backup).await?;
    drill.at("s7").put("/v1/kv/copy", Value::Null).await?;

    t.kill("s1").await;
    t.sleep(90.0).await;
    t.start("s1", &[]).await?;
    cluster.is_with_original("a1").await?;
    cluster.at("t1").soon(40.0, REMOTE_MARK, status(404)).await?;

    // Not even a declaration behind a cut takes them from a cluster that responds.
    drill.at("s7").refuses(&format!("PUT {SUCCESSOR}"), Value::Null, "still serves").await?;
    t.cut(&["s1"], &["s7"]);
    let called = ok(json!({"Declared": true, "Datacenters": ["dc2"]}));
    drill.at("s7").expect(&format!("PUT {SUCCESSOR}"), Value::Null, called).await?;
    t.sleep(20.0).await;
    cluster.is_with_original("a1").await?;
    cluster.at("t1").expect(REMOTE_MARK, Value::Null, status(404)).await?;
    ensure!(!has_changed_cluster(&cluster, "t1").await?, "dc2 reports a change")?;

    t.kill("s1").await;
    cluster.has_followed("a1", "s7").await?;
    cluster.at("t1").soon(60.0, REMOTE_MARK, status(200)).await?;
    for host in ["a1", "t1"] {
        ensure!(has_changed_cluster(&cluster, host).await?, "{host} does not report its change")?;
    }

    // The way back.
    t.start("s1", &[]).await?;
    cluster.at("t1").delete(&format!("{SUCCESSOR}/dc1")).await?;
    t.unfollow("a1").await?;
    cluster.is_with_original("a1").await?;
    cluster.at("t1").soon(60.0, REMOTE_MARK, status(404)).await?;
    cluster.replicates("s1", "t1").await?;
    ensure!(!has_changed_cluster(&cluster, "a1").await?, "a1 still reports its change")?;

    // The drill still calls them.
    t.kill("s1").await;
    t.sleep(90.0).await;
    t.start("s1", &[]).await?;
    cluster.is_with_original("a1").await?;
    cluster.at("t1").soon(60.0, REMOTE_MARK, status(404)).await.map(drop)
}

/// The machine of the first server is retired, and its hosts still dial it.
pub async fn drill_at_the_address_of_a_server_gets_nobody(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add("a1").await?;
    cluster.add_datacenter("dc2", &["t1"]).await?;
    let backup = cluster.at("s1").backup().await?;
    t.destroy("s1").await;
    let drill = rebuild(t, "s1", &backup).await?;
    drill.at("s1").restore(&backup).await?;
    drill.at("s1").put("/v1/kv/copy", Value::Null).await?;
    t.sleep(90.0).await;
    for (host, read) in [("a1", MARK), ("t1", REMOTE_MARK)] {
        ensure!(cluster.at(host).send(read, Value::Null).await.status != 200, "{host} follows a drill")?;
    }
    drill.declare("s1").await?;
    cluster.has_followed("a1", "s1").await?;
    cluster.at("t1").soon(60.0, REMOTE_MARK, status(200)).await.map(drop)
}

pub async fn declaration_revokes_lost_servers_and_not_their_namesakes(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "a1"]).await?;
    let backup = cluster.at("s1").backup().await?;
    for server in ["s1", "s2", "s3"] {
        t.destroy(server).await;
    }
    let rebuilt = rebuild(t, "s1", &backup).await?;
    rebuilt.at("s1").refuses(&format!("PUT {SUCCESSOR}"), Value::Null, "waits for its data").await?;
    rebuilt.at("s1").restore(&backup).await?;
    rebuilt.declare("s1").await?;
    let hosts = rebuilt.at("s1").get("/v1/operator/hosts").await?;
    let names = Vec::from_iter(hosts.as_array().unwrap().iter().map(|host| text(&host["Node"])));
    ensure!(names == ["a1", "s1"], "the hosts are {names:?}")?;
    for server in ["s2", "s3"] {
        rebuilt.add(server).await?;
    }
    rebuilt.declare("s1").await?;
    t.sleep(20.0).await;
    rebuilt.has_servers("s1", &["s1", "s2", "s3"]).await?;
    rebuilt.works("a1").await
}

pub async fn fences_rise_after_unfollow(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add("a1").await?;
    let backup = cluster.at("s1").backup().await?;
    t.kill("s1").await;
    let drill = rebuild(t, "s7", &backup).await?;
    drill.at("s7").restore(&backup).await?;
    drill.at("s7").put("/v1/kv/copy", Value::Null).await?;
    drill.declare("s7").await?;
    cluster.has_followed("a1", "s7").await?;
    let seen = lock(&cluster.at("a1"), "db").await?;
    t.kill("s7").await;
    t.start("s1", &[]).await?;
    t.unfollow("a1").await?;
    cluster.is_with_original("a1").await?;
    let fence = lock(&cluster.at("a1"), "db").await?;
    ensure!(fence > seen, "the fence {fence} follows {seen}")
}

/// The original is a declared successor itself, so it can get its hosts back before the operator comes.
pub async fn unfollow_never_leads_to_the_drill(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add("a1").await?;
    cluster.add_datacenter("dc2", &["t1"]).await?;
    for (lost, spare) in [("s1", "s6"), ("s6", "s7")] {
        let backup = cluster.at(lost).backup().await?;
        t.kill(lost).await;
        let fork = rebuild(t, spare, &backup).await?;
        fork.at(spare).restore(&backup).await?;
        fork.at(spare).put(SUCCESSOR, Value::Null).await?;
        t.sleep(60.0).await;
    }
    cluster.at("s7").put("/v1/kv/copy", Value::Null).await?;
    cluster.at("a1").soon(40.0, MARK, status(200)).await?;
    cluster.at("t1").soon(40.0, REMOTE_MARK, status(200)).await?;

    t.kill("s7").await;
    t.start("s6", &[]).await?;
    cluster.at("t1").soon(90.0, REMOTE_MARK, status(404)).await?;
    t.sleep(30.0).await;
    cluster.at("t1").expect(&format!("DELETE {SUCCESSOR}/dc1"), Value::Null, status(404)).await?;
    t.unfollow("a1").await?;
    cluster.at("a1").soon(60.0, MARK, status(404)).await.map(drop)
}

/// The copy has the configuration of its original, which names the other datacenter.
pub async fn copy_without_join_tokens_gets_nobody_until_it_is_declared(t: &Testbed) -> Checked {
    let wan = format!("retry_join_wan = [\"{}\"]", ip("t1"));
    t.bootstrap(&["s1"], &[&wan]).await?;
    t.bootstrap(&["t1"], &[]).await?;
    t.join("a1", &[]).await?;
    t.sleep(10.0).await;
    t.kill("s1").await;
    t.forget_addresses("s7");
    t.copy_disk("s1", "s7").await;
    t.start("s1", &[]).await?;
    t.start("s7", &[&wan]).await?;
    t.at("s7").soon(10.0, "PUT /v1/kv/copy", status(200)).await?;

    t.kill("s1").await;
    t.sleep(90.0).await;
    t.start("s1", &[]).await?;
    t.at("a1").soon(40.0, MARK, status(404)).await?;
    t.at("t1").soon(40.0, REMOTE_MARK, status(404)).await?;

    t.kill("s1").await;
    t.at("s7").put(SUCCESSOR, Value::Null).await?;
    t.at("a1").soon(60.0, MARK, status(200)).await?;
    t.at("t1").soon(60.0, REMOTE_MARK, status(200)).await?;

    t.sleep(10.0).await;
    t.unfollow("a1").await?;
    t.sleep(60.0).await;
    t.start("s1", &[]).await?;
    t.at("a1").soon(40.0, MARK, status(404)).await.map(drop)
}

/// The first server gets back a copy from before the others joined. It is cut off until it has begun to serve.
async fn put_back_behind_a_cut(t: &Testbed) -> Checked {
    t.sleep(15.0).await;
    t.destroy("s1").await;
    t.move_disk("s7", "s1").await;
    t.cut(&["s1"], &["s2", "s3"]);
    t.start("s1", &["node_name = \"s1\""]).await
}

async fn stops_and_spares_the_others(t: &Testbed) -> Checked {
    t.heal();
    let failure = t.failure("s1").await?;
    ensure!(failure.contains("started from an old copy"), "{failure}")?;
    let restarted = t.start("s1", &[]).await;
    ensure!(restarted.as_ref().is_err_and(|reason| reason.contains("started from an old copy")), "{restarted:?}")?;
    let failure = t.failure("s2").await;
    ensure!(failure.is_err(), "s2 has stopped: {failure:?}")
}

pub async fn old_copy_of_the_first_server_grants_no_lock_and_stops(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    t.kill("s1").await;
    t.copy_disk("s1", "s7").await;
    t.start("s1", &[]).await?;
    let token = cluster.token(json!({"Server": true})).await?;
    for server in ["s2", "s3"] {
        t.join(server, &[&setting(&token)]).await?;
    }
    put_back_behind_a_cut(t).await?;
    let session = cluster.at("s1").soon(20.0, "PUT /v1/session/create", status(200)).await?;
    let granted = cluster.at("s1").put(&format!("/v1/kv/lock?acquire={}", text(&session["ID"])), Value::Null).await?;
    ensure!(granted == false, "the copy has granted a lock at once")?;
    stops_and_spares_the_others(t).await
}

pub async fn old_copy_without_join_tokens_stops(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &["autopilot { min_quorum = 3 }"]).await?;
    t.kill("s1").await;
    t.copy_disk("s1", "s7").await;
    t.start("s1", &[]).await?;
    for server in ["s2", "s3"] {
        t.join(server, &[]).await?;
    }
    put_back_behind_a_cut(t).await?;
    stops_and_spares_the_others(t).await
}

pub async fn rebuild_keeps_its_revocations_and_its_name(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add("a1").await?;
    let of_agent = cluster.agent_token("a1").await?;
    let older = cluster.at("s1").backup().await?;
    cluster.at("s1").delete("/v1/operator/host/a1").await?;
    let admin = text(&cluster.at("s1").put("/v1/operator/rotation/admin", Value::Null).await?["SecretID"]).to_owned();
    t.at("s1").with(&admin).delete("/v1/operator/rotation/admin").await?;
    let newest = t.at("s1").with(&admin).backup().await?;
    t.destroy("s1").await;

    t.forget_addresses("t7");
    t.write_bytes("t7", "old.snap", newest.to_vec()).await;
    fails(t, "t7", &[INIT_FROM], "add -datacenter=dc1").await?;

    let rebuilt = rebuild(t, "s7", &newest).await?;
    let refused = rebuilt.at("s7").try_restore(&older).await;
    ensure!(refused.status == 400, "{} {}", refused.status, refused.body)?;
    let report = rebuilt.at("s7").restore_with("undo-revocations&report", &newest).await?;
    ensure!(report["OtherCluster"] == false, "{report}")?;
    rebuilt.at("s7").restore(&older).await?;
    for (token, expected) in [(&cluster.admin, 403), (&of_agent, 403), (&admin, 200)] {
        t.at("s7").with(token).expect("GET /v1/acl/token/self", Value::Null, status(expected)).await?;
    }

    t.start("s1", &[INIT]).await?;
    let report = Cluster::of(t, "s1").await?.at("s1").restore_with("undo-revocations&report", &newest).await?;
    ensure!(report["OtherCluster"] == true, "{report}")
}

/// The primary datacenter follows the fork, because it is cut off from the original. The third one is not.
pub async fn third_datacenter_decides_for_itself(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, INIT).await?;
    cluster.add_datacenter("dc2", &["t1"]).await?;
    cluster.add_datacenter("dc3", &["u1"]).await?;
    t.kill("t1").await;
    t.forget_addresses("t7");
    t.copy_disk("t1", "t7").await;
    t.start("t1", &[]).await?;
    t.start("t7", &[]).await?;
    cluster.at("t7").soon(20.0, "PUT /v1/kv/copy", status(200)).await?;
    t.cut(&["s1", "t7"], &["t1"]);
    cluster.at("t7").put(SUCCESSOR, Value::Null).await?;
    ensure!(has_changed_cluster(&cluster, "s1").await?, "dc1 does not follow the fork")?;
    t.sleep(30.0).await;
    cluster.at("u1").expect("GET /v1/kv/copy?dc=dc2", Value::Null, status(404)).await.map(drop)
}
