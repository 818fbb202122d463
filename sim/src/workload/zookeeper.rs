//! Two clients of ZooKeeper's protocol compete for a lock, and hold it for as long as a real client would believe in it.
//!
//! They must never rely on it at once, and a server without a quorum must respond to no ping (Z3, Z4). The workload
//! `generated` has the other requests of this protocol.

mod locker;
mod session;

use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo};
use crate::node::{NodeSetup, ZOOKEEPER};
use crate::rng::Rng;

/// The time in which all sessions have ended in calm.
const SOON: Duration = Duration::from_secs(20);

/// The number of its clients.
pub const RIVALS: u32 = 2;

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct ZooKeeperWorkload {
    /// None, or [`RIVALS`].
    pub clients: u32,
    /// The replies after which a client has relied on the lock.
    relied: AtomicU64,
    /// Who has last believed to hold the lock, and until when.
    belief: Mutex<Option<(u32, Duration)>>,
}

#[async_trait]
impl Workload for ZooKeeperWorkload {
    fn draw(seed: u64) -> Self {
        ZooKeeperWorkload {
            clients: if Rng::named(seed, "zookeeper").chance(400) { RIVALS } else { 0 },
            ..ZooKeeperWorkload::default()
        }
    }

    fn about(&self) -> WorkloadInfo {
        let (what, verdict) = ("lock with ZooKeeper's protocol", "ZooKeeper's lock had one holder");
        WorkloadInfo { name: "zookeeper", letter: "zk", what, verdict, checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which want an ephemeral node as their lock".into()
    }

    fn configure(&self, setup: &mut NodeSetup) {
        setup.zookeeper = true;
    }

    async fn play(&self, client: WorkloadClient) {
        locker::play(self, client).await;
    }

    /// All sessions end.
    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let client = calm.client();
        for server in servers(&client) {
            let retry = calm.retry(SOON);
            while retry.again(has_no_sessions(&client, server).await).await? {}
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("responses to ZooKeeper's holders", self.relied.load(Ordering::Relaxed))]
    }
}

pub(super) fn servers(client: &WorkloadClient) -> Vec<SocketAddr> {
    let servers = client.nodes.iter().filter(|node| !client.shared.is_agent(**node));
    servers.map(|server| SocketAddr::new(server.ip(), ZOOKEEPER)).collect()
}

async fn has_no_sessions(client: &WorkloadClient, server: SocketAddr) -> Result<(), String> {
    let mut response = String::new();
    let asking = async {
        let mut stream = client.world.net.connect(server).await?;
        stream.write_all(b"mntr").await?;
        stream.flush().await?;
        stream.read_to_string(&mut response).await
    };
    client.world.timeout(session::TIMEOUT, asking).await;
    let is_zero = |name| response.contains(&format!("zk_{name}\t0\n"));
    match ["global_sessions", "ephemerals_count", "watch_count"].into_iter().all(is_zero) {
        true => Ok(()),
        false => {
            Err(format!("Z3: sessions, their nodes or their watches outlive their timeout at {server}: {response:?}"))
        }
    }
}
