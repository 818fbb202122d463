//! A recovered copy of a server gets no host while the original cluster answers. A true recovery gets all client agents.

use quorate_model::status;
use serde_json::{Value, json};

use crate::managed::{Cluster, READ, setting};
use crate::testbed::{Testbed, ip};
use crate::{Checked, ensure};

/// Only the copy has this key.
const MARK: &str = "GET /v1/kv/copy?stale";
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

    async fn is_with_original(&self, host: &'static str) -> Checked {
        self.at(host).soon(30.0, MARK, status(404)).await.map(drop)
    }
}

pub async fn recovered_copy_takes_no_agent_of_a_running_cluster(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "a1"]).await?;
    cluster.recover_copy().await?;
    t.sleep(80.0).await;
    cluster.is_with_original("a1").await?;

    // A short cut is no silence, whether the agent runs or has been off.
    for is_restarted in [false, true] {
        t.cut(&["a1"], &ORIGINAL);
        if is_restarted {
            t.start("a1", &[&format!("retry_join = [\"{}\"]", ip("s3"))]).await?;
        }
        t.sleep(40.0).await;
        t.heal();
        t.cut(&["s3"], &ORIGINAL);
        cluster.is_with_original("a1").await?;
    }

    // Neither is a lost quorum.
    t.kill("s2").await;
    t.start("a1", &[]).await?;
    t.sleep(90.0).await;
    t.start("s2", &[]).await?;
    cluster.is_with_original("a1").await?;

    // The revocation reaches the agent, and then no silence helps the copy.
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

/// `a2` was off before the survivor joined, so only `a1` can tell it the address.
pub async fn agents_follow_a_recovery_once_the_original_is_silent(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "a1", "a2"]).await?;
    t.kill("a2").await;
    cluster.add("s3").await?;
    t.sleep(20.0).await;
    for server in ORIGINAL {
        t.destroy(server).await;
    }
    cluster.recover_copy().await?;
    cluster.at("a1").soon(100.0, MARK, status(200)).await?;
    t.start("a2", &[]).await?;
    cluster.at("a2").soon(100.0, MARK, status(200)).await?;
    t.sleep(5.0).await;
    t.start("a2", &[]).await?;
    cluster.at("a2").soon(15.0, MARK, status(200)).await.map(drop)
}

/// To this agent, the copy looks like a true recovery.
pub async fn agent_behind_a_long_cut_follows_a_copy_alone(t: &Testbed) -> Checked {
    let cluster = Cluster::with_hosts(t, &["s2", "s3", "a1", "a2"]).await?;
    t.cut(&["a1"], &["s1", "s2", "a2"]);
    cluster.recover_copy().await?;
    cluster.at("a1").soon(120.0, MARK, status(200)).await?;
    t.heal();
    t.cut(&["s3"], &ORIGINAL);
    t.sleep(70.0).await;
    cluster.is_with_original("a2").await?;

    // The cure of the manual.
    for host in ["s3", "a1"] {
        cluster.at("s1").delete(&format!("/v1/operator/host/{host}")).await?;
    }
    t.destroy("a1").await;
    cluster.add("a1").await?;
    cluster.is_with_original("a1").await
}
