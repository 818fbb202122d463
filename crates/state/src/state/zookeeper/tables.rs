//! The declarations of the tables of ZooKeeper's protocol, for the list in `state/tables.rs`.

use super::{Znode, ZnodeKind, ZnodeTreeHeader, ZooKeeperSessionRow};
use crate::state::State;
use crate::state::declared::Rows;
use crate::state::lifecycle::{
    AtQuota, Backup, Import, Lifecycle, Promotion, Rebuild, Replication, Restore, Restoring,
};

const fn lifecycle<R>(restore: Restore<R>, quota: AtQuota) -> Lifecycle<R> {
    Lifecycle {
        backup: Backup::Saved,
        restore,
        rebuild: Rebuild::Nobody,
        import: Import::Skipped,
        replication: Replication::Local,
        promotion: Promotion::Unchanged,
        quota,
    }
}

pub(in crate::state) static NODES: Rows<Znode> = Rows {
    name: "ZooKeeper's nodes",
    kind: "Znode",
    of: |state| &state.zookeeper.nodes.rows,
    load: |state, key, row| state.zookeeper_mut().nodes.load(key, Some(row)),
    lifecycle: lifecycle(Restore::Adopt { renew: Znode::restored, stamp: None, adopt: adopt_nodes }, AtQuota::Refused),
};

pub(in crate::state) static SESSIONS: Rows<ZooKeeperSessionRow> = Rows {
    name: "ZooKeeper's sessions",
    kind: "ZooKeeperSession",
    of: |state| &state.zookeeper.sessions.rows,
    load: |state, _, row| state.zookeeper_mut().sessions.load(row),
    lifecycle: lifecycle(Restore::Clear, AtQuota::Accepted),
};

/// It follows the nodes, because its restore deletes the ephemeral ones.
pub(in crate::state) static ZXID: Rows<ZnodeTreeHeader> = Rows {
    name: "ZooKeeper's zxid",
    kind: "Zxid",
    of: |state| &state.zookeeper.head,
    load: |state, _, row| state.zookeeper_mut().load_head(row),
    lifecycle: lifecycle(
        Restore::Merge(|state, at| {
            if at.own.zookeeper.head.len() + at.backup.zookeeper.head.len() > 0 {
                state.zookeeper_mut().restore_head(at);
            }
        }),
        AtQuota::Accepted,
    ),
};

fn adopt_nodes(state: &mut State, at: &Restoring<'_>) {
    let staged = &at.backup.zookeeper.nodes;
    let nodes = &mut state.zookeeper_mut().nodes;
    *nodes = staged.clone();
    for (key, node) in staged.rows.prefix(b"", None).filter(|(_, node)| matches!(node.kind, ZnodeKind::Ttl { .. })) {
        nodes.load(key.clone(), node.restored(at));
    }
}
