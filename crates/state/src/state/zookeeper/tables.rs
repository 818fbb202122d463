//! The declarations of the tables of ZooKeeper's protocol, for the list in `state/tables.rs`.

use super::{Znode, ZnodeKind, ZnodeTreeHeader, ZooKeeperSessionRow};
use crate::state::State;
use crate::state::declared::TableDeclaration;
use crate::state::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, RestoreContext, TableLifecycle,
};

const fn lifecycle<R>(restore: OnRestore<R>, quota: AtQuota) -> TableLifecycle<R> {
    TableLifecycle {
        backup: OnBackup::Saved,
        restore,
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota,
    }
}

pub(in crate::state) static NODES: TableDeclaration<Znode> = TableDeclaration {
    name: "ZooKeeper's nodes",
    kind: "Znode",
    of: |state| &state.zookeeper.nodes.rows,
    load: |state, key, row| state.zookeeper_mut().nodes.load(key, Some(row)),
    lifecycle: lifecycle(
        OnRestore::Adopt { renew: Znode::restored, stamp: None, adopt: adopt_nodes },
        AtQuota::Refused,
    ),
};

pub(in crate::state) static SESSIONS: TableDeclaration<ZooKeeperSessionRow> = TableDeclaration {
    name: "ZooKeeper's sessions",
    kind: "ZooKeeperSession",
    of: |state| &state.zookeeper.sessions.rows,
    load: |state, _, row| state.zookeeper_mut().sessions.load(row),
    lifecycle: lifecycle(OnRestore::Clear, AtQuota::Accepted),
};

/// It follows the nodes, because its restore deletes the ephemeral ones.
pub(in crate::state) static ZXID: TableDeclaration<ZnodeTreeHeader> = TableDeclaration {
    name: "ZooKeeper's zxid",
    kind: "Zxid",
    of: |state| &state.zookeeper.head,
    load: |state, _, row| state.zookeeper_mut().load_head(row),
    lifecycle: lifecycle(
        OnRestore::Merge(|state, at| {
            if at.current.zookeeper.head.len() + at.backup.zookeeper.head.len() > 0 {
                state.zookeeper_mut().restore_head(at);
            }
        }),
        AtQuota::Accepted,
    ),
};

fn adopt_nodes(state: &mut State, at: &RestoreContext<'_>) {
    let staged = &at.backup.zookeeper.nodes;
    let nodes = &mut state.zookeeper_mut().nodes;
    *nodes = staged.clone();
    for (key, node) in staged.rows.prefix(b"", None).filter(|(_, node)| matches!(node.kind, ZnodeKind::Ttl { .. })) {
        nodes.load(key.clone(), node.restored(at));
    }
}
