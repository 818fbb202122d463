//! Wakes tasks when this server's role, vote, leader or membership changes.
//!
//! openraft's server metrics also change with every message of the leader. A task that waited for them directly, as each
//! forwarded request would, would wake for every batch of entries.

use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use tokio::sync::watch;

use super::types::{OpenRaft, TypeConfig};
use crate::world::World;

/// The server metrics without the time of the leader's last message. The channel closes when openraft ends.
pub(super) type ServerMetricsWatch = watch::Receiver<RaftServerMetrics<TypeConfig>>;

/// Starts the task that passes the changes on.
pub(super) fn watch(world: &World, raft: &OpenRaft) -> ServerMetricsWatch {
    let mut metrics = raft.server_metrics();
    let (sender, changes) = watch::channel(without_contact(&metrics.borrow_and_update()));
    world.spawn(async move {
        while metrics.changed().await.is_ok() {
            let current = without_contact(&metrics.borrow_and_update());
            if *sender.borrow() != current {
                sender.send_replace(current);
            }
        }
    });
    changes
}

fn without_contact(metrics: &RaftServerMetrics<TypeConfig>) -> RaftServerMetrics<TypeConfig> {
    RaftServerMetrics { last_leader_contact: None, ..metrics.clone() }
}
