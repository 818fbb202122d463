//! The services that have left the catalog together with their node.
//!
//! A client agent leaves when it stops, and registers its services again when it starts. Their tokens may be gone by then.
//! The servers remember what they had accepted, so that a restart changes nothing: the agent's own token may bring back
//! exactly that service, on exactly that node. Start with [`State::may_return`].

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::catalog::{Node, NodeRow, Service, ServiceRow, inner_key};
use super::declared::TableDeclaration;
use super::index::OrdSet;
use super::lifecycle::{OnRestore, TableLifecycle};
use super::table::{self, Table, TableRow};
use super::{AclMode, Key, State};
use crate::codec::stored;
use crate::limits::MAX_DEPARTED_SERVICES;

/// Its key is that of the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DepartedServiceRow {
    /// See [`fingerprint`].
    fingerprint: [u8; 16],
    /// The revision at which it has left.
    revision: u64,
}

stored!(DepartedServiceRow, "departed service", version 13);

impl TableRow for DepartedServiceRow {
    const TABLE: u8 = table::id::DEPARTED_SERVICES;
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct DepartedServices {
    rows: Table<DepartedServiceRow>,
    /// The keys of the rows, the oldest first. Not stored.
    by_revision: OrdSet<(u64, Key)>,
}

pub(super) static DEPARTED_SERVICES: TableDeclaration<DepartedServiceRow> = TableDeclaration {
    name: "services that have left with their nodes",
    kind: "DepartedService",
    of: |state| &state.departed.rows,
    load: |state, key, row| Arc::make_mut(&mut state.departed).insert(key, row),
    lifecycle: TableLifecycle::unsaved(
        |state| state.departed = Arc::default(),
        OnRestore::Keep(|state, at| state.departed = at.current.departed.clone()),
    ),
};

impl DepartedServices {
    fn insert(&mut self, key: Key, row: DepartedServiceRow) {
        self.remove(&key);
        self.by_revision.insert((row.revision, key.clone()));
        self.rows.insert(key, row);
    }

    fn remove(&mut self, key: &Key) {
        if let Some(old) = self.rows.remove(key.as_bytes()) {
            self.by_revision.remove(&(old.revision, key.clone()));
        }
    }
}

/// A cryptographic hash of a service and of its node's id, because the agent chooses what it sends.
fn fingerprint(node: &Node, service: &Service) -> [u8; 16] {
    let row = ServiceRow { service: service.clone(), node_name: String::new(), create_index: 0, modify_index: 0 };
    let hash = Sha256::new().chain_update(node.id.unwrap_or_default()).chain_update(table::encode(&row)).finalize();
    std::array::from_fn(|at| hash[at])
}

impl State {
    /// Whether this service has left with this node, and nobody has registered its id since.
    pub fn may_return(&self, node: &Node, service: &Service) -> bool {
        let departed = self.departed.rows.get(inner_key(&node.name, &service.id).as_bytes());
        departed.is_some_and(|row| row.fingerprint == fingerprint(node, service))
    }

    /// Remembers the services of an agent's node, which is about to be removed.
    pub(super) fn remember_services(&mut self, node: &str, revision: u64) {
        let is_needed = self.semantics().remembers_departed_services() && self.acl_mode() != AclMode::Off;
        let Some(NodeRow { node, .. }) = self.catalog.node(node).map(|row| &**row) else { return };
        if !is_needed || node.id.is_none() {
            return;
        }
        let departed = Arc::make_mut(&mut self.departed);
        for row in self.catalog.services_on(&node.name) {
            let fingerprint = fingerprint(node, &row.service);
            departed.insert(inner_key(&node.name, &row.service.id), DepartedServiceRow { fingerprint, revision });
        }
        while departed.rows.len() > MAX_DEPARTED_SERVICES
            && let Some((_, oldest)) = departed.by_revision.get_min().cloned()
        {
            departed.remove(&oldest);
        }
    }

    /// Drops the record of a departed service, because it is registered again or deregistered by itself.
    pub(super) fn forget_service(&mut self, node: &str, service: &str) {
        if self.departed.rows.len() == 0 {
            return;
        }
        let key = inner_key(node, service);
        if self.departed.rows.get(key.as_bytes()).is_some() {
            Arc::make_mut(&mut self.departed).remove(&key);
        }
    }
}
