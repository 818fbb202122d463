//! Servers with more work than they have room or time for.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_testkit::machine::Link;
use serde_json::Value;

use crate::forward::STABLE;
use crate::testbed::{THREE, Testbed, ip};
use crate::{Checked, ensure};

pub async fn rejected_connections(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &["limits { http_max_conns_per_client = 5 }"]).await?;
    let connections = join_all((0..8).map(|_| t.world.net.connect(SocketAddr::new(ip("s1"), 8500)))).await;
    t.sleep(1.0).await;
    drop(connections);
    t.sleep(1.0).await;
    let rejected = t.at("s1").metric(r#"quorate_rejected_connections_total{limit="client",port="http"}"#).await?;
    ensure!(rejected == 3.0, "{rejected} connections count as rejected")
}

async fn has_resigned(t: &Testbed, leader: &'static str, expected: f64) -> Checked {
    let times = t.at(leader).metric("quorate_raft_resignations_total").await?;
    ensure!(times == expected, "the leader has handed over {times} times")
}

/// It hands over only when the other disks are clearly better.
pub async fn leader_among_busy_disks(t: &Testbed) -> Checked {
    let disks = t.mount_disks(&THREE);
    t.bootstrap(&THREE, &[STABLE]).await?;
    let roles @ [leader, ..] = t.roles().await?;
    for (syncs, writes, resignations) in
        [([2_500, 0, 0], 1, 0.0), ([0, 0, 0], 10, 0.0), ([2_500, 900, 900], 10, 0.0), ([2_500, 0, 0], 30, 1.0)]
    {
        for (server, millis) in roles.into_iter().zip(syncs) {
            disks[server].set_faults(|faults| faults.slow_sync = Duration::from_millis(millis));
        }
        for _ in 0..writes {
            t.at(leader).put("/v1/kv/a", Value::Null).await?;
            t.sleep(0.5).await;
        }
        has_resigned(t, leader, resignations)
            .await
            .map_err(|reason| format!("with syncs of {syncs:?} ms, {reason}"))?;
    }
    Ok(())
}

/// A burst of writes takes longer than a commit may, on links that are the same for all servers.
pub async fn leader_with_a_long_queue(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[STABLE, "raft_logstore { wal { segment_size_mb = 16 } }"]).await?;
    let [leader, ..] = t.roles().await?;
    t.set_links(&THREE, &THREE, Link::Narrow(1_000_000));
    let client = t.at(leader);
    let writes = join_all((0..14).map(|_| client.grow_log(500_000))).await;
    has_resigned(t, leader, 0.0).await?;
    writes.into_iter().collect()
}
