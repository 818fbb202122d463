//! Imports from etcd and from ZooKeeper, which end with a cutover or are cancelled, while clients want a lock on both
//! sides (G1).
//!
//! The source is a list of changes in memory. The command line is no part of the simulator, so `importer.rs` sends the steps
//! that `quorate etcd import` would send. Each import has a root of its own.
//!
//! No two clients may rely on a lock that is being imported: before the cutover, across it, or across a later restore.
//! A cutover keeps the source's data. A cancellation deletes the copy, and leaves the cluster's own znodes as they
//! were. These clients never play beside the workload `etcd`, whose watchers expect an event for every revision.

mod importer;
mod keys;
mod nodes;

use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use quorate::state::migration::MigrationProtocol;

use self::importer::{Ending, Importer};
use super::{EtcdWorkload, SOON};
use crate::node::NodeSetup;
use crate::rng::Rng;
use crate::workload::{CalmCluster, Workload, WorkloadClient, WorkloadInfo};

/// The name of the workload, and of its scenario.
pub const NAME: &str = "imports";
/// One for each protocol.
pub const CLIENTS: u32 = 2;

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct EtcdImportsWorkload {
    /// None, or [`CLIENTS`].
    pub clients: u32,
    cutovers: AtomicU64,
    cancellations: AtomicU64,
}

#[async_trait]
impl Workload for EtcdImportsWorkload {
    /// An import skips revisions, and the watchers of [`EtcdWorkload`] expect an event for each.
    fn draw(seed: u64) -> Self {
        let plays = Rng::named(seed, NAME).chance(700) && EtcdWorkload::draw(seed).clients() == 0;
        EtcdImportsWorkload { clients: if plays { CLIENTS } else { 0 }, ..EtcdImportsWorkload::default() }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "import from etcd and ZooKeeper, take over after failures, and cut over or cancel. Contenders \
                    lock at the source and at the copy, and some renew at the copy too early";
        WorkloadInfo { name: NAME, letter: "im", what, verdict: "no import gave a lock two holders", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "one imports keys, and one nodes".into()
    }

    fn configure(&self, setup: &mut NodeSetup) {
        setup.etcd = true;
        setup.zookeeper = true;
    }

    async fn play(&self, mut client: WorkloadClient) {
        client.await_cluster().await;
        let mut number = 0;
        while client.goes_on() {
            number += 1;
            let (ending, count) = match client.rng.chance(500) {
                true => (Ending::Cutover, &self.cutovers),
                false => (Ending::Cancel, &self.cancellations),
            };
            let ended = match client.player.nth {
                1 => Box::pin(keys::import(&mut client, number, ending)).await,
                _ => Box::pin(nodes::import(&mut client, number, ending)).await,
            };
            if ended.is_some() {
                count.fetch_add(1, Ordering::Relaxed);
            }
            client.switch_server();
            client.pause(100, 1_000).await;
        }
    }

    /// Every import that the storm has interrupted, or a restore has brought back, can be cancelled.
    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let mut client = calm.client();
        for protocol in [MigrationProtocol::Etcd, MigrationProtocol::ZooKeeper] {
            let retry = calm.retry(SOON * 2);
            while retry.again(cancel_all(&mut client, protocol).await).await? {}
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let [cutovers, cancellations] = [&self.cutovers, &self.cancellations].map(|it| it.load(Ordering::Relaxed));
        vec![("imports ended", cutovers + cancellations), ("imports cancelled", cancellations)]
    }
}

async fn cancel_all(client: &mut WorkloadClient, protocol: MigrationProtocol) -> Result<(), String> {
    for migration in importer::under_way(client, protocol).await? {
        Importer::new(protocol, migration.scope.root).cancel(client).await?;
    }
    Ok(())
}

/// Whether to try again after this outcome, at any node. `None` when the storm is over.
async fn again(outcome: Result<(), String>, client: &mut WorkloadClient) -> Option<bool> {
    if outcome.is_err() {
        client.switch_server();
        client.pause(50, 500).await;
    }
    client.shared.storms().then_some(outcome.is_err())
}
