//! The services whose tag `leader` belongs to a lock.
//!
//! A service stays elected without candidates, for as long as its lock's key exists. Otherwise an instance that is
//! registered with that tag would take the name during the first outage, and keep all later candidates out.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::campaign::LEADER_TAG;
use super::catalog::{Service, node_key};
use super::declared::TableDeclaration;
use super::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, TableLifecycle,
};
use super::refusal::{Refusal, Result};
use super::table::{self, TableRow};
use super::{Key, State};
use crate::codec::stored;

/// The rows that a new one checks for removal.
const SWEPT_ROWS: usize = 4;

/// The key of the row is the service's name in lower case. The row outlives its election until it is swept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ElectedService {
    lock: Key,
}

stored!(ElectedService, "elected service", version 13);

impl TableRow for ElectedService {
    const TABLE: u8 = table::id::ELECTED_SERVICES;
}

pub(super) static ELECTED_SERVICES: TableDeclaration<ElectedService> = TableDeclaration {
    name: "services with an elected leader",
    kind: "ElectedService",
    of: |state| &state.elected,
    load: |state, key, row| drop(Arc::make_mut(&mut state.elected).insert(key, row)),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Replace(|row, _| Some(row.clone())),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

fn has_own_leader_tag(service: &Service) -> bool {
    service.tags.iter().any(|tag| tag.eq_ignore_ascii_case(LEADER_TAG))
}

impl State {
    fn is_elected(&self, service: &str) -> bool {
        let row = self.elected.get(node_key(service).as_bytes());
        row.is_some_and(|row| self.kv.get(row.lock.as_bytes()).is_some()) || self.lock_of_service(service).is_some()
    }

    /// Refuses an instance that calls itself the leader of a service whose leader is elected.
    pub(super) fn check_leader_tag(&self, service: &Service) -> Result<()> {
        if has_own_leader_tag(service) && self.is_elected(&service.name) {
            return Err(Refusal::LeaderTagConflict { service: service.name.clone() });
        }
        Ok(())
    }

    /// Lets a lock elect the leader of a service, unless another lock or an instance's own tag does that now.
    pub(super) fn elect_by(&mut self, service: &str, lock: &Key) -> Result<()> {
        match self.lock_of_service(service) {
            Some(current) if current == lock => return Ok(()),
            Some(_) => return Err(Refusal::ServiceHasOtherLock { service: service.into() }),
            None => {}
        }
        if self.catalog.instances(service).any(|row| has_own_leader_tag(&row.service)) {
            return Err(Refusal::LeaderTagConflict { service: service.into() });
        }

        // Nothing removes a row when its lock's key is deleted, so sweep the next few, and then the first ones.
        let name = node_key(service);
        let rows = self.elected.starting_at(name.as_bytes()).chain(self.elected.prefix(b"", None));
        for swept in Vec::from_iter(rows.take(SWEPT_ROWS).map(|(name, _)| name.clone())) {
            if !self.is_elected(&swept.to_string()) {
                Arc::make_mut(&mut self.elected).remove(swept.as_bytes());
            }
        }
        Arc::make_mut(&mut self.elected).insert(name, ElectedService { lock: lock.clone() });
        Ok(())
    }
}
