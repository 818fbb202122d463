//! Leases. The state has their TTLs and their keys, and only the leader knows when they were renewed.

use std::time::Duration;

use quorate_base::probe::expensive_check;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{EtcdKeyRow, EtcdKeySpace, EtcdRefusal};
use crate::codec::stored;
use crate::state::table::{TableRow, id};
use crate::state::{CommandExecution, Key, WatchSubject};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdLease {
    pub id: i64,
    /// In seconds.
    pub ttl: u64,
    /// The revision of the whole state at which it was granted.
    pub(super) granted: u64,
}

impl EtcdLease {
    pub(in crate::state) fn granted_at(self, revision: u64) -> EtcdLease {
        EtcdLease { granted: revision, ..self }
    }
}

stored!(EtcdLease, "etcd lease", version 1);

impl TableRow for EtcdLease {
    const TABLE: u8 = id::ETCD_LEASES;
}

impl EtcdLease {
    /// The name under which the leader counts its time. Clients can use an id again, and the end of the earlier lease
    /// must not hit the later one.
    pub fn timer(&self) -> Uuid {
        Uuid::from_u64_pair(self.granted, self.id.cast_unsigned())
    }

    /// How long it lives without a renewal.
    pub fn life(&self) -> Duration {
        Duration::from_secs(self.ttl)
    }

    pub(super) fn touch(&self, step: &mut CommandExecution<'_>) {
        step.touch(WatchSubject::EtcdLease, Key::from(&self.timer().as_bytes()[..]));
    }
}

impl EtcdKeySpace {
    pub fn lease(&self, id: i64) -> Option<EtcdLease> {
        self.leases.get(&id.to_be_bytes()).map(|lease| **lease)
    }

    /// The lease with this [timer](EtcdLease::timer).
    pub fn lease_of(&self, timer: Uuid) -> Option<EtcdLease> {
        self.lease(timer.as_u64_pair().1.cast_signed()).filter(|lease| lease.timer() == timer)
    }

    pub fn leases(&self) -> impl Iterator<Item = EtcdLease> {
        self.leases.prefix(b"", None).map(|(_, lease)| **lease)
    }

    pub fn lease_count(&self) -> usize {
        self.leases.len()
    }

    /// The keys of a lease, in their order.
    pub fn keys_of(&self, id: i64) -> impl Iterator<Item = &Key> {
        self.attached.range((id, Key::from(""))..).take_while(move |(lease, _)| *lease == id).map(|(_, key)| key)
    }

    /// The first key of a lease from a key on.
    pub(crate) fn key_of_from(&self, id: i64, from: &[u8]) -> Option<&Key> {
        self.attached.range((id, Key::from(from))..).next().filter(|(lease, _)| *lease == id).map(|(_, key)| key)
    }

    pub(super) fn grant(&mut self, id: i64, ttl: u64, step: &mut CommandExecution<'_>) -> Result<(), EtcdRefusal> {
        if self.lease(id).is_some() {
            return Err(EtcdRefusal::LeaseExists);
        }
        let lease = EtcdLease { id, ttl, granted: step.revision };
        self.leases.insert(Key::from(&id.to_be_bytes()[..]), lease);
        lease.touch(step);
        Ok(())
    }

    pub(super) fn revoke(&mut self, id: i64, step: &mut CommandExecution<'_>) -> Result<(), EtcdRefusal> {
        self.leases.remove(&id.to_be_bytes()).ok_or(EtcdRefusal::LeaseNotFound)?.touch(step);
        let keys: Vec<Key> = self.keys_of(id).cloned().collect();
        let deleted = keys.into_iter().map(|key| (key.clone(), self.rows.remove(key.as_bytes()), None)).collect();
        self.commit(deleted, step);
        expensive_check(|| {
            debug_assert!(self.keys_of(id).next().is_none(), "E4: a revoked lease has keys");
        });
        Ok(())
    }

    /// Removes all keys that have a lease without a new revision, and returns their number.
    pub(in crate::state) fn remove_leased_keys(&mut self) -> usize {
        let keys = Vec::from_iter(self.attached.iter().map(|(_, key)| key.clone()));
        keys.iter().for_each(|key| self.remove_without_revision(key));
        keys.len()
    }

    pub(super) fn remove_without_revision(&mut self, key: &Key) {
        let row = self.rows.remove(key.as_bytes());
        self.attach(key, row.as_deref(), None);
    }

    /// Moves a key from the lease of its old row to that of its new one.
    pub(super) fn attach(&mut self, key: &Key, before: Option<&EtcdKeyRow>, after: Option<&EtcdKeyRow>) {
        let [before, after] = [before, after].map(|row| row.map(|row| row.lease).filter(|lease| *lease != 0));
        if before != after {
            before.into_iter().for_each(|lease| drop(self.attached.remove(&(lease, key.clone()))));
            after.into_iter().for_each(|lease| drop(self.attached.insert((lease, key.clone()))));
        }
    }
}

impl EtcdKeySpace {
    pub(in crate::state) fn assert_consistent(&self) {
        let leased = self.rows.prefix(b"", None).map(|(key, row)| (row.lease, key.clone()));
        self.attached.assert_entries(leased.filter(|(lease, _)| *lease != 0));
        self.rows.prefix(b"", None).for_each(|(key, _)| self.assert_key(key));
        let floor = self.history.floor();
        debug_assert!(floor == 0 || floor < self.compacted(), "E2: a lost revision does not count as compacted");
        debug_assert!(self.history.after(self.revision()).next().is_none(), "E1: the history is ahead of the revision");
    }
}
