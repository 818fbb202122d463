//! An original and its declared successor meet, and only one of them goes on granting locks.

use quorate_model::{ok, status, text};
use serde_json::{Value, json};

use crate::fork::rebuild;
use crate::managed::Cluster;
use crate::testbed::Testbed;
use crate::{Checked, ensure};

const SUCCESSOR: &str = "/v1/operator/successor";
const SETTINGS: &str = "PUT /v1/operator/cluster";

/// Asks a host for a lock, with a new session that never ends by itself.
async fn grants(cluster: &Cluster<'_>, host: &'static str, key: &str) -> Checked<bool> {
    let session = cluster.at(host).put("/v1/session/create", json!({"Checks": [], "LockDelay": "0s"})).await?;
    Ok(cluster.at(host).put(&format!("/v1/kv/{key}?acquire={}", text(&session["ID"])), Value::Null).await? == true)
}

/// After longer than any delay of a restore, only `winner` grants locks, and both say why.
async fn only_one_grants(cluster: &Cluster<'_>, winner: &'static str, loser: &'static str) -> Checked {
    cluster.t.sleep(200.0).await;
    cluster.at(loser).refuses(SETTINGS, json!({"LockDelay": "0s"}), "withholds its locks").await?;
    for host in [winner, loser] {
        let is_granted = grants(cluster, host, &format!("won-by-{winner}")).await?;
        ensure!(is_granted == (host == winner), "whether {host} grants a lock: {is_granted}")?;
        let problems = cluster.at(host).get("/v1/operator/problems").await?.to_string();
        ensure!(problems.contains("two_clusters"), "{host} reports {problems}")?;
    }
    Ok(())
}

/// s1 holds a lock and is lost. s7 is rebuilt and declared, and a1 follows it.
async fn with_successor(t: &Testbed) -> Checked<Cluster<'_>> {
    let cluster = Cluster::init(t, "init = true").await?;
    cluster.add("a1").await?;
    let backup = cluster.at("s1").backup().await?;
    ensure!(grants(&cluster, "s1", "held").await?, "a free lock is not granted")?;
    t.kill("s1").await;
    let successor = rebuild(t, "s7", &backup).await?;
    successor.at("s7").restore(&backup).await?;
    successor.at("s7").put("/v1/kv/copy", Value::Null).await?;
    successor.declare("s7").await?;
    cluster.has_followed("a1", "s7").await?;
    Ok(cluster)
}

async fn return_beside_successor(t: &Testbed) -> Checked<Cluster<'_>> {
    let cluster = with_successor(t).await?;
    t.start("s1", &[]).await?;
    only_one_grants(&cluster, "s7", "s1").await?;
    let held = cluster.at("s1").get("/v1/kv/held").await?;
    ensure!(held[0]["Key"] == "held" && held[0]["Session"].is_null(), "the original has {held}")?;
    Ok(cluster)
}

pub async fn old_servers_yield_until_an_operator_chooses_them(t: &Testbed) -> Checked {
    let cluster = return_beside_successor(t).await?;
    cluster.at("s1").put(SUCCESSOR, Value::Null).await?;
    only_one_grants(&cluster, "s1", "s7").await?;
    cluster.at("s7").refuses(&format!("PUT {SUCCESSOR}"), Value::Null, "still serves").await
}

pub async fn old_servers_yield_until_their_hosts_return(t: &Testbed) -> Checked {
    let cluster = return_beside_successor(t).await?;
    // Silence proves nothing, and a restart forgets nothing.
    t.kill("s7").await;
    t.kill("s1").await;
    t.start("s1", &[]).await?;
    t.sleep(200.0).await;
    ensure!(!grants(&cluster, "s1", "early").await?, "the original has resumed by itself")?;
    t.unfollow("a1").await?;
    t.sleep(150.0).await;
    ensure!(grants(&cluster, "a1", "late").await?, "the original still yields")?;
    let problems = cluster.at("s1").get("/v1/operator/problems").await?.to_string();
    ensure!(!problems.contains("two_clusters"), "s1 reports {problems}")
}

/// The first original does not recognize the second successor, so that one yields.
pub async fn successor_of_a_successor_meets_the_first_cluster(t: &Testbed) -> Checked {
    let cluster = Cluster::init(t, "init = true").await?;
    for (lost, spare) in [("s1", "s6"), ("s6", "s7")] {
        t.sleep(10.0).await;
        let backup = cluster.at(lost).backup().await?;
        t.kill(lost).await;
        let successor = rebuild(t, spare, &backup).await?;
        successor.at(spare).restore(&backup).await?;
        successor.declare(spare).await?;
    }
    t.start("s1", &[]).await?;
    t.sleep(200.0).await;
    let granted = [grants(&cluster, "s1", "job").await?, grants(&cluster, "s7", "job").await?];
    ensure!(granted == [true, false], "whether s1 and s7 grant a lock: {granted:?}")
}

pub async fn recovered_original_counts_once_it_is_declared(t: &Testbed) -> Checked {
    let cluster = return_beside_successor(t).await?;
    t.kill("s1").await;
    t.copy_disk("s1", "s6").await;
    t.destroy("s1").await;
    t.move_disk("s6", "s1").await;
    t.start("s1", &["node_name = \"s1\""]).await?;
    cluster.at("s1").soon(30.0, &format!("PUT {SUCCESSOR}"), status(200)).await?;
    only_one_grants(&cluster, "s1", "s7").await
}

pub async fn production_does_not_yield_to_an_abandoned_successor(t: &Testbed) -> Checked {
    let cluster = with_successor(t).await?;
    t.kill("s7").await;
    t.start("s1", &[]).await?;
    t.unfollow("a1").await?;
    cluster.is_with_original("a1").await?;
    t.start("s7", &[]).await?;
    only_one_grants(&cluster, "s1", "s7").await
}

/// Neither an election nor a later outage counts against it.
pub async fn production_that_has_served_does_not_yield_to_a_drill(t: &Testbed) -> Checked {
    let servers = ["s1", "s2", "s3"];
    let cluster = Cluster::with_hosts(t, &servers[1..]).await?;
    let backup = cluster.at("s1").backup().await?;
    let drill = rebuild(t, "s7", &backup).await?;
    drill.at("s7").restore(&backup).await?;
    t.cut(&servers, &["s7"]);
    t.sleep(10.0).await;
    drill.at("s7").expect(&format!("PUT {SUCCESSOR}"), Value::Null, ok(json!({"Declared": true}))).await?;
    t.kill("s1").await;
    t.sleep(10.0).await;
    cluster.at("s2").soon(30.0, "PUT /v1/kv/later", status(200)).await?;
    for server in ["s2", "s3"] {
        t.kill(server).await;
    }
    t.heal();
    t.sleep(60.0).await;
    for server in servers {
        t.start(server, &[]).await?;
    }
    only_one_grants(&cluster, "s2", "s7").await
}
