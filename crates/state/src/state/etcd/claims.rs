//! etcd's locks in a restore or a recovery (G1.8, G1.9).
//!
//! A lock is a recipe of clients, so the state sees only *claims*: transactions that put a leased key under a condition.
//! Conditions on mod revisions alone make no claim, because Kubernetes writes its events with them.
//!
//! A holder believes in its lock while its lease is renewed. So a restore *condemns* every lease whose keys it may have
//! changed: the lease is not renewed, makes no claim, and runs out. For its TTL, nobody claims a key in the directories of
//! its keys. That covers both kinds of recipes: rivals that want the same key, and rivals that queue beside it.

use std::time::Duration;

use super::{Change, KeySpace, Lease, Op, Put, Refusal, Target, Txn};
use crate::limits::{ETCD_LOCK_LIFE, MAX_RECOVERY_DELAY};
use crate::state::lifecycle::Restoring;
use crate::state::refusal::{self, Result};
use crate::state::{ISOLATION_VERSION, Key, LogTime, Reply, Standing, State, Step};

/// The beginning of the key of a directory's delay. Alone, it is the key of the delay of all claims.
const DELAY: &[u8] = b"\0etcd\0";

/// A key without a slash is a directory of its own.
fn delay_key(key: &Key) -> Key {
    let key = key.as_bytes();
    let directory = key.iter().rposition(|byte| *byte == b'/').map_or(key, |slash| &key[..=slash]);
    Key::from(&[DELAY, directory].concat()[..])
}

impl Txn {
    /// The puts of all branches that are claims if they have a lease.
    fn conditional_puts(&self) -> impl Iterator<Item = &Put> {
        let is_conditional = self.comparisons().any(|compare| !matches!(compare.target, Target::Modified(_)));
        self.operations().take_while(move |_| is_conditional).filter_map(|operation| match operation {
            Op::Put(put) => Some(put),
            _ => None,
        })
    }
}

impl KeySpace {
    /// How long the holder of an unknown lock may rely on it, judged by the known leases.
    pub(in crate::state) fn reliance(&self) -> Duration {
        self.leases().map(|lease| lease.life()).filter(|life| *life <= ETCD_LOCK_LIFE).max().unwrap_or_default()
    }

    fn create_revision(&self, key: &Key) -> Option<u64> {
        self.get(key).map(|row| row.create_revision)
    }

    /// The keys of a lease, each with the revision that orders it among its rivals.
    fn holds(&self, lease: i64) -> impl Iterator<Item = (&Key, Option<u64>)> {
        self.keys_of(lease).map(|key| (key, self.create_revision(key)))
    }

    /// The keys `NAME/LEASE`, with which a lease queues for locks and elections.
    fn queue_keys(&self, lease: i64) -> impl Iterator<Item = &Key> {
        let suffix = format!("/{}{:x}", if lease < 0 { "-" } else { "" }, lease.unsigned_abs());
        self.keys_of(lease).filter(move |key| key.as_bytes().ends_with(suffix.as_bytes()))
    }
}

impl State {
    /// Whether the lease with this [timer](Lease::timer) can be renewed.
    pub fn etcd_standing(&self, timer: uuid::Uuid) -> Standing {
        match self.etcd.lease_of(timer) {
            Some(lease) if self.is_suspended_lease(lease) => Standing::Endless,
            Some(lease) if self.is_condemned_lease(lease) => Standing::Condemned(lease.life()),
            Some(lease) => Standing::Renewable(lease.life()),
            None => Standing::Gone,
        }
    }

    /// A restore grants all other leases anew.
    fn is_condemned_lease(&self, lease: Lease) -> bool {
        lease.granted < self.epoch
    }

    /// Whether a row of the delays belongs to etcd's key space.
    pub(in crate::state) fn is_claim_delay(&self, key: &Key) -> bool {
        self.cluster_version() >= ISOLATION_VERSION && key.as_bytes().starts_with(DELAY)
    }

    /// When the last delay of claims ends.
    pub(in crate::state) fn claims_delayed_until(&self) -> Option<LogTime> {
        self.delays.rows.prefix(DELAY, None).filter_map(|(key, _)| self.delays.until(key)).max()
    }

    /// Refuses a lock of Consul's API whose lock-delay would delay claims.
    pub(in crate::state) fn check_lockable(&self, key: &Key) -> Result<()> {
        if self.is_claim_delay(key) { Err(refusal::Refusal::ReservedLock) } else { Ok(()) }
    }

    pub(in crate::state) fn change_etcd(&mut self, change: &Change, step: &mut Step<'_>) -> Result<Reply> {
        self.check_etcd_writable(change)?;
        let version = self.cluster_version();
        if let Change::Txn(txn) = change
            && version >= ISOLATION_VERSION
        {
            for put in txn.conditional_puts() {
                let holder = self.etcd.get(&put.key).map(|row| row.lease);
                let Some(lease) = put.lease.or(holder).and_then(|id| self.etcd.lease(id)) else { continue };
                if self.is_condemned_lease(lease) {
                    return Ok(Reply::Etcd(Err(Refusal::LeaseNotFound)));
                }
                let is_delayed = |key: Key| self.delays.holds(&key, step.time);
                if holder != Some(lease.id) && (is_delayed(DELAY.into()) || is_delayed(delay_key(&put.key))) {
                    return Err(refusal::Refusal::EtcdClaimDelayed);
                }
            }
        }
        self.etcd.change(change, version, step).map(Reply::Etcd)
    }

    /// Condemns leases and delays claims, once all tables are restored. After a foreign backup, its cluster may have
    /// passed any lock on to any lease.
    pub(in crate::state) fn protect_etcd_holders(&mut self, at: &Restoring<'_>, is_foreign: bool) {
        if self.cluster_version() < ISOLATION_VERSION {
            return;
        }
        let own = &at.own.etcd;
        let backup = &at.backup.etcd;
        let is_intact = |id| {
            let leases = own.lease(id).zip(backup.lease(id)).filter(|_| !is_foreign);
            leases.is_some_and(|(lease, saved)| lease.ttl == saved.ttl && !at.own.is_condemned_lease(lease))
                && own.holds(id).eq(backup.holds(id))
        };
        for lease in backup.leases().filter(|lease| !is_intact(lease.id)) {
            self.etcd.leases.insert(Key::from(&lease.id.to_be_bytes()[..]), lease.granted_at(at.revision - 1));
            // With such a key, a former holder would lead again, and its fenced writes would succeed.
            let has_left = |key: &&Key| is_foreign || own.create_revision(key) != backup.create_revision(key);
            for key in backup.queue_keys(lease.id).filter(has_left) {
                let row = self.etcd.rows.remove(key.as_bytes());
                self.etcd.attach(key, row.as_deref(), None);
            }
        }
        for keys in [own].into_iter().chain(is_foreign.then_some(backup)) {
            for lease in keys.leases().filter(|lease| !is_intact(lease.id)) {
                let until = at.now + lease.life().min(MAX_RECOVERY_DELAY);
                keys.keys_of(lease.id).for_each(|key| self.delays.set(delay_key(key), until));
            }
        }
        if is_foreign && backup.lease_count() > 0 {
            self.delays.set(DELAY.into(), at.now + backup.reliance());
        }
    }
}
