//! Collects the nodes of the catalog that the leader must compare with the members again.

use std::collections::BTreeSet;

use super::registrar::SERVICE;
use crate::state::session::SERF_HEALTH;
use crate::state::{TouchedRow, WatchSubject};
use crate::sync::{Mutex, MutexExt};

/// `None` while nobody follows the changes.
#[derive(Default)]
pub(super) struct ChangedNodes(Mutex<Option<ChangedNodeNames>>);

#[derive(Debug, Default)]
pub(super) struct ChangedNodeNames {
    /// Whether any node can have changed.
    pub all: bool,
    /// In lower case.
    pub names: BTreeSet<String>,
}

impl ChangedNodes {
    pub(super) fn published(&self, touched: Option<&[TouchedRow]>) {
        // Raft's thread takes this lock, so the changes of a heavy entry are searched without it.
        let names = Vec::from_iter(touched.unwrap_or_default().iter().filter_map(node_of));
        if let Some(changed) = &mut *self.0.locked() {
            changed.all |= touched.is_none();
            changed.names.extend(names.into_iter().map(String::from));
        }
    }

    /// The changes since the last call. The first call begins to collect them.
    pub(super) fn take(&self) -> ChangedNodeNames {
        self.0
            .locked()
            .replace(ChangedNodeNames::default())
            .unwrap_or(ChangedNodeNames { all: true, names: BTreeSet::new() })
    }

    pub(super) fn stop(&self) {
        *self.0.locked() = None;
    }
}

/// The node whose own row has changed, or its check `serfHealth`, or its instance of the servers' service.
fn node_of(change: &TouchedRow) -> Option<&str> {
    let key = || str::from_utf8(change.key.as_bytes()).ok();
    // The key of a check is `node\0id`. That of a service instance has one more part in front.
    let (instance, wanted) = match change.subject {
        WatchSubject::Node => return key(),
        WatchSubject::Check => (key()?, SERF_HEALTH),
        WatchSubject::Service => (key()?.split_once('\0')?.1, SERVICE),
        _ => return None,
    };
    instance.split_once('\0').filter(|(_, id)| id.eq_ignore_ascii_case(wanted)).map(|(node, _)| node)
}
