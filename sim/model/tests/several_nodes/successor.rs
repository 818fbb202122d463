//! A recovered server gets no host while the original cluster responds. A true recovery gets all client agents.

use quorate_model::status;
use serde_json::{Value, json};

use crate::managed::{Cluster, READ, setting};
use crate::testbed::{Testbed, ip};
use crate::{Checked, ensure};

/// Only the copy has this key.
pub const MARK: &str = "GET /v1/kv/copy?stale";
const ORIGINAL: [&str; 2] = ["s1", "s2"];

impl Cluster<'_> {
    /// `s3` becomes a cluster of its own, which the other servers do not reach. Nobody revokes it.
    async fn recover_copy(&self) -> Checked {
        self.t.kill("s3").await;
        self.t.cut(&["s3"], &ORIGINAL);
        self.t.prepare_recovery("s3").await;
        self.t.start("s3", &[]).await?;
        self.at("s3").soon(30.0, "PUT /v1/kv/copy", status(200)).await.map(drop)
    }

    /// The same with the operator's declaration.
    async fn recover(&self) -> Checked {
        self.recover_copy().await?;
        self.declare("s3").await
    }

    /// The agent has stored the cluster id of this server, and forwards to it.
    pub async fn has_followed(&self, agent: &'static str, server: &'static str) -> Checked {
        let id = self.t.read_file(server, "cluster-id").await;
        for _ in 0..120 {
            if self.t.read_file(agent, "last-cluster-id").await.trim() == id.trim() {
                return self.at(agent).soon(15.0, MARK, status(200)).await.map(drop);
            }
            self.t.sleep(1.0).await;
        }
        Err(format!("{agent} does not follow {server}"))
    }

    pub async fn is_with_original(&self, host: &'static str) -> Checked {
        self.at(host).soon(30.0, MARK, status(404)).await.map(drop)
    }
}

pub async fn recovered_copy_takes_no_agent_of_a_running_cluster(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "a1"]).await?;
    cluster.recover().await?;
    t.sleep(80.0).await;
    cluster.is_with_original("a1").await?;

    // Servers without a quorum still respond.
    t.kill("s2").await;
    t.start("a1", &[]).await?;
    t.sleep(90.0).await;
    t.start("s2", &[]).await?;
    cluster.is_with_original("a1").await?;

    // The revocation reaches the agent, and then the copy gets it no more.
    cluster.at("s1").soon(30.0, "DELETE /v1/operator/host/s3", status(200)).await?;
    t.sleep(10.0).await;
    t.cut(&["a1"], &ORIGINAL);
    t.sleep(120.0).await;
    ensure!(cluster.at("a1").send(MARK, Value::Null).await.status != 200, "the agent follows a revoked copy")
}

/// The copy has never heard of `s4`, but it accepts the join token of that server.
pub async fn recovered_copy_enrolls_no_server_of_the_original(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3"]).await?;
    let token = cluster.token(json!({"Server": true})).await?;
    t.sleep(1.0).await;
    cluster.recover_copy().await?;
    t.cut(&["s3"], &["s4"]);
    t.join("s4", &[&setting(&token)]).await?;
    t.sleep(40.0).await;
    cluster.has_servers("s4", &["s1", "s2", "s4"]).await?;
    t.heal();
    t.cut(&["s3", "s4"], &ORIGINAL);
    t.start("s4", &[&format!("retry_join = [\"{}\"]", ip("s3"))]).await?;
    t.sleep(100.0).await;
    let hosts = cluster.at("s3").get("/v1/operator/hosts").await?.to_string();
    ensure!(!hosts.contains("\"s4\""), "the copy has enrolled a server of the original")?;
    t.heal();
    cluster.at("s4").soon(60.0, READ, status(200)).await?;
    cluster.is_with_original("s4").await
}

/// `a2` was off before the survivor joined, so only `a1` dials that address.
pub async fn agents_follow_a_recovery_only_after_its_declaration(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "a1", "a2"]).await?;
    t.kill("a2").await;
    cluster.add("s3").await?;
    t.sleep(20.0).await;
    for server in ORIGINAL {
        t.destroy(server).await;
    }
    cluster.recover_copy().await?;
    t.start("a2", &[]).await?;
    t.sleep(70.0).await;
    for agent in ["a1", "a2"] {
        ensure!(cluster.at(agent).send(MARK, Value::Null).await.status != 200, "{agent} follows a drill")?;
    }
    cluster.declare("s3").await?;
    cluster.at("a1").soon(30.0, MARK, status(200)).await?;
    cluster.at("a2").soon(30.0, MARK, status(200)).await?;
    t.sleep(5.0).await;
    t.start("a2", &[]).await?;
    cluster.at("a2").soon(15.0, MARK, status(200)).await.map(drop)
}

/// The agent would give up after ten seconds.
pub async fn retry_max_lets_an_agent_wait_for_a_recovery(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "a1"]).await?;
    for host in ["a1", "s1", "s2"] {
        t.kill(host).await;
    }
    cluster.recover().await?;
    t.start("a1", &["retry_max = 2", "retry_interval = \"5s\""]).await?;
    t.sleep(30.0).await;
    let failure = t.failure("a1").await;
    ensure!(failure.is_err(), "a1 has given up: {failure:?}")?;
    cluster.has_followed("a1", "s3").await
}

pub async fn agent_without_its_last_cluster_id_stays_too(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "a1"]).await?;
    t.kill("a1").await;
    t.remove_file("a1", "last-cluster-id").await;
    cluster.recover().await?;
    t.start("a1", &[&format!("retry_join = [\"{}\"]", ip("s3"))]).await?;
    t.sleep(20.0).await;
    cluster.is_with_original("a1").await
}

/// To this agent, the declared copy looks like a true recovery.
pub async fn agent_behind_a_long_cut_follows_a_copy_alone(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "a1", "a2"]).await?;
    t.cut(&["a1"], &["s1", "s2", "a2"]);
    cluster.recover().await?;
    cluster.at("a1").soon(120.0, MARK, status(200)).await?;
    t.heal();
    t.cut(&["s3"], &ORIGINAL);
    t.sleep(70.0).await;
    cluster.is_with_original("a2").await?;

    // The cure of the manual.
    t.kill("s3").await;
    t.unfollow("a1").await?;
    cluster.is_with_original("a1").await
}

/// After a power failure, the agents meet each other before any cluster. The first one to follow must not show the other
/// a live server, which that one would take for the original.
pub async fn restarted_agents_follow_a_recovery_together(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "a1", "a2"]).await?;
    t.sleep(10.0).await;
    for host in ["a1", "a2", "s1", "s2"] {
        t.kill(host).await;
    }
    cluster.recover().await?;
    t.start("a1", &[]).await?;
    t.start("a2", &[]).await?;
    cluster.has_followed("a1", "s3").await?;
    cluster.has_followed("a2", "s3").await
}

/// Two recoveries from the same data get their ids in a random order. The second one here also has a new address.
pub async fn agent_follows_a_second_recovery_with_a_lower_id(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "a1", "a2"]).await?;
    let original = t.read_file("s3", "cluster-id").await;
    for server in ORIGINAL {
        t.destroy(server).await;
    }
    cluster.recover().await?;
    for agent in ["a1", "a2"] {
        cluster.has_followed(agent, "s3").await?;
    }
    // Without servers, an agent accepts only a token that it has resolved before.
    cluster.at("a1").get("/v1/agent/self").await?;
    t.move_disk("s3", "s4").await;
    let (lineage, generation) = original.trim().split_at(28);
    let lower = u32::from_str_radix(generation, 16).unwrap().wrapping_sub(1 << 24);
    t.remove_file("s4", "cluster-id").await;
    t.write_file("s4", "cluster-id", format!("{lineage}{lower:08x}\n")).await;
    t.prepare_recovery("s4").await;
    t.start("s4", &[]).await?;
    t.cut(&["a1"], &["a2"]);
    cluster.declare("s4").await?;
    t.start("a2", &[&format!("retry_join = [\"{}\"]", ip("s4"))]).await?;
    cluster.has_followed("a2", "s4").await?;
    t.heal();
    cluster.at("a1").send(&format!("PUT /v1/agent/join/{}", ip("s4")), Value::Null).await;
    cluster.has_followed("a1", "s4").await
}

/// The copy first runs as it is, and tells a follower its address. The leader never agrees to that move.
pub async fn copy_at_an_announced_address_stops_no_server(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3"]).await?;
    cluster.at("s1").put("/v1/operator/autopilot/configuration", json!({"CleanupDeadServers": false})).await?;
    t.move_disk("s3", "s4").await;
    t.cut(&["s4"], &["s1"]);
    t.start("s4", &[]).await?;
    t.sleep(15.0).await;
    t.kill("s4").await;
    t.cut(&["s4"], &ORIGINAL);
    t.prepare_recovery("s4").await;
    t.start("s4", &[]).await?;
    t.heal();
    let failure = t.failure("s2").await;
    ensure!(failure.is_err(), "s2 has stopped: {failure:?}")?;
    cluster.at("s2").put("/v1/kv/original", Value::Null).await.map(drop)
}
