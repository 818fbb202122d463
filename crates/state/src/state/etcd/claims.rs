//! etcd's locks in a restore or a recovery (G1.8, G1.9).
//!
//! A lock is a recipe of clients, so the state sees only *claims*: transactions that put a leased key under a condition.
//!
//! A holder believes in its lock while its lease is renewed. So a restore *condemns* every lease whose keys it may have
//! changed: the lease is not renewed, makes no claim, and runs out. For its TTL, nobody claims a key in the directories of
//! its keys. That covers both kinds of recipes: rivals that want the same key, and rivals that queue beside it.
//!
//! Conditions on mod revisions alone make no claim, because Kubernetes writes its events with them. Such a put
//! still waits wherever it can take a lock away: see [`State::check_claim`].

use std::time::Duration;

use super::{CompareTarget, EtcdChange, EtcdKeySpace, EtcdLease, EtcdOp, EtcdRefusal, EtcdTxn, PutOp};
use crate::limits::{LOCK_VALUE_ABOVE_QUOTA, MAX_RECOVERY_DELAY};
use crate::state::lifecycle::RestoreContext;
use crate::state::refusal::{self, Result};
use crate::state::{CommandExecution, CommandReply, Key, LogTime, SessionStatus, State};

/// After a restore or a recovery, a lease with a longer TTL delays only the locks next to its own keys, not all locks.
/// Kubernetes' events have leases of an hour.
const ETCD_LOCK_LIFE: Duration = Duration::from_secs(600);

/// The beginning of the key of a directory's delay. Alone, it is the key of the delay of all claims.
const DELAY: &[u8] = b"\0etcd\0";

/// A key without a slash is a directory of its own.
fn delay_key(key: &Key) -> Key {
    let key = key.as_bytes();
    let directory = key.iter().rposition(|byte| *byte == b'/').map_or(key, |slash| &key[..=slash]);
    Key::from(&[DELAY, directory].concat()[..])
}

/// The key of the delay of one key that a restore has taken from its lease. No directory has such a name.
fn taken_key(key: &Key) -> Key {
    Key::from(&[DELAY, b"/", key.as_bytes(), b"\0"].concat()[..])
}

/// The end of the keys `NAME/LEASE`, with which a lease queues for locks and elections.
fn queue_suffix(lease: i64) -> String {
    format!("/{}{:x}", if lease < 0 { "-" } else { "" }, lease.unsigned_abs())
}

impl PutOp {
    /// Whether it writes the key of a lock, an election or one of its members, which has a lease and a small value.
    /// `is_claim` is [that of its transaction](EtcdTxn::is_claim).
    pub(in crate::state) fn is_of_lock(&self, etcd: &EtcdKeySpace, is_claim: bool) -> bool {
        let Some(lease) = self.lease.and_then(|id| etcd.lease(id)) else { return false };
        self.value.as_ref().is_none_or(|value| value.len() <= LOCK_VALUE_ABOVE_QUOTA)
            && (is_claim || self.is_of_queue() || lease.life() <= ETCD_LOCK_LIFE)
    }

    /// Whether its key ends with its lease.
    pub(in crate::state) fn is_of_queue(&self) -> bool {
        self.lease.is_some_and(|lease| self.key.as_bytes().ends_with(queue_suffix(lease).as_bytes()))
    }
}

impl EtcdTxn {
    /// Whether its puts of leased keys are claims.
    pub(in crate::state) fn is_claim(&self) -> bool {
        self.comparisons().any(|compare| !matches!(compare.target, CompareTarget::Modified(_)))
    }

    /// The puts of all branches, if there is any comparison.
    fn conditional_puts(&self) -> impl Iterator<Item = &PutOp> {
        let is_conditional = self.comparisons().next().is_some();
        self.operations().take_while(move |_| is_conditional).filter_map(|operation| match operation {
            EtcdOp::Put(put) => Some(put),
            _ => None,
        })
    }
}

impl EtcdKeySpace {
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

    fn queue_keys(&self, lease: i64) -> impl Iterator<Item = &Key> {
        let suffix = queue_suffix(lease);
        self.keys_of(lease).filter(move |key| key.as_bytes().ends_with(suffix.as_bytes()))
    }
}

impl State {
    /// Whether the lease with this [timer](EtcdLease::timer) can be renewed.
    pub fn etcd_lease_status(&self, timer: uuid::Uuid) -> SessionStatus {
        match self.etcd.lease_of(timer) {
            Some(lease) if self.is_suspended_lease(lease) => SessionStatus::Endless,
            Some(lease) if self.is_condemned_lease(lease) => SessionStatus::Condemned(lease.life()),
            Some(lease) => SessionStatus::Renewable(lease.life()),
            None => SessionStatus::Gone,
        }
    }

    /// Whether a restore has condemned a lease. A restore grants the intact leases anew at its own revision, so only
    /// the condemned ones are older.
    pub(super) fn is_condemned_lease(&self, lease: EtcdLease) -> bool {
        lease.granted < self.epoch
    }

    /// Whether a row of the delays belongs to etcd's key space.
    pub(in crate::state) fn is_claim_delay(&self, key: &Key) -> bool {
        self.semantics().protects_etcd_holders() && key.as_bytes().starts_with(DELAY)
    }

    /// When the last delay of claims ends.
    pub(in crate::state) fn claims_delayed_until(&self) -> Option<LogTime> {
        self.delays.rows.prefix(DELAY, None).filter_map(|(key, _)| self.delays.until(key)).max()
    }

    /// Refuses a lock of Consul's API whose lock-delay would delay claims.
    pub(in crate::state) fn check_lockable(&self, key: &Key) -> Result<()> {
        if self.is_claim_delay(key) { Err(refusal::Refusal::ReservedLock) } else { Ok(()) }
    }

    pub(in crate::state) fn change_etcd(
        &mut self,
        change: &EtcdChange,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        self.check_etcd_writable(change)?;
        let semantics = self.semantics();
        if let EtcdChange::Txn(txn) = change
            && semantics.protects_etcd_holders()
        {
            let is_claim = txn.is_claim();
            for put in txn.conditional_puts() {
                if let Some(refusal) = self.check_claim(put, is_claim, step.time)? {
                    return Ok(CommandReply::Etcd(Err(refusal)));
                }
            }
        }
        self.etcd.change(change, semantics, step).map(CommandReply::Etcd)
    }

    /// Checks a conditional put, and returns the error of etcd's API if it gets one. A put that is no claim counts as one
    /// if its key was taken from a lease, or is that of a queue. With a lease as short as those of locks, it also waits
    /// while the lost keys are unknown, and so all claims are delayed.
    fn check_claim(&self, put: &PutOp, is_claim: bool, now: LogTime) -> Result<Option<EtcdRefusal>> {
        let knows_all_recipes = self.semantics().knows_all_lock_recipes();
        let holder = self.etcd.get(&put.key).map(|row| row.lease);
        // The lease that the key will have, or 0 for none. A put that names no lease keeps the key's current one.
        let id = put.lease.or(holder).unwrap_or_default();
        let is_taken = knows_all_recipes && self.delays.holds_own(&taken_key(&put.key), now);
        let Some(lease) = self.etcd.lease(id) else {
            // The put itself refuses an unknown lease.
            return if is_taken && id == 0 { Err(refusal::Refusal::EtcdClaimDelayed) } else { Ok(None) };
        };
        let queues = || knows_all_recipes && put.key.as_bytes().ends_with(queue_suffix(id).as_bytes());
        let is_claim = is_claim || is_taken || queues();
        if is_claim && self.is_condemned_lease(lease) {
            return Ok(Some(EtcdRefusal::LeaseNotFound));
        }
        let may_lock = is_claim || (knows_all_recipes && lease.life() <= ETCD_LOCK_LIFE);
        let is_delayed = |key: Key| self.delays.holds(&key, now);
        let must_wait =
            is_taken || (may_lock && is_delayed(DELAY.into())) || (is_claim && is_delayed(delay_key(&put.key)));
        // A lease may always write a key that it holds already.
        if must_wait && holder != Some(id) { Err(refusal::Refusal::EtcdClaimDelayed) } else { Ok(None) }
    }

    /// Condemns leases and delays claims, once all tables are restored. After a foreign backup, its cluster may have
    /// passed any lock on to any lease.
    pub(in crate::state) fn protect_etcd_holders(&mut self, at: &RestoreContext<'_>, is_foreign: bool) {
        if !self.semantics().protects_etcd_holders() {
            return;
        }
        // Condemn each restored lease whose holder may believe in other keys than it has now.
        let backup = &at.backup.etcd;
        for lease in backup.leases() {
            if !self.is_lease_intact(lease.id, at, is_foreign) {
                self.condemn_restored_lease(lease, at, is_foreign);
            }
        }
        // Keep rivals out while a holder from before the restore may still rely on its lock.
        self.delay_claims_of(at.current, at, is_foreign);
        if is_foreign {
            self.delay_claims_of(at.backup, at, is_foreign);
            // The other cluster's later locks are unknown, so all claims wait.
            if backup.lease_count() > 0 {
                self.delays.set(DELAY.into(), at.now + backup.reliance());
            }
        }
    }

    /// Whether a restore leaves a lease and its keys as they were.
    fn is_lease_intact(&self, id: i64, at: &RestoreContext<'_>, is_foreign: bool) -> bool {
        let (current, backup) = (&at.current.etcd, &at.backup.etcd);
        let (Some(lease), Some(saved)) = (current.lease(id), backup.lease(id)) else { return false };
        if is_foreign {
            return false;
        }
        // A backup from before a cutover gives the lease back to its import, which can delete the keys at any time.
        let is_copied_again = self.semantics().knows_all_lock_recipes()
            && at.backup.is_suspended_lease(lease)
            && !at.current.is_suspended_lease(lease);
        !is_copied_again
            && lease.ttl == saved.ttl
            && !at.current.is_condemned_lease(lease)
            && current.holds(id).eq(backup.holds(id))
    }

    /// Condemns a lease of the backup, and removes it from the queues that it may have left since.
    fn condemn_restored_lease(&mut self, lease: EtcdLease, at: &RestoreContext<'_>, is_foreign: bool) {
        let (current, backup) = (&at.current.etcd, &at.backup.etcd);
        // A lease that was granted before the restore's revision counts as condemned.
        self.etcd.leases.insert(Key::from(&lease.id.to_be_bytes()[..]), lease.granted_at(at.revision - 1));
        for key in backup.queue_keys(lease.id) {
            // With such a key, a former holder would lead again, and its fenced writes would succeed.
            let has_left = is_foreign || current.create_revision(key) != backup.create_revision(key);
            if has_left {
                self.etcd.remove_without_revision(key);
            }
        }
    }

    /// Delays claims near the keys of each lease of `source` that is not intact, for the life of that lease.
    fn delay_claims_of(&mut self, source: &State, at: &RestoreContext<'_>, is_foreign: bool) {
        let knows_all_recipes = self.semantics().knows_all_lock_recipes();
        for lease in source.etcd.leases() {
            if self.is_lease_intact(lease.id, at, is_foreign) {
                continue;
            }
            let until = at.now + lease.life().min(MAX_RECOVERY_DELAY);
            let was_live = knows_all_recipes && !source.is_suspended_lease(lease);
            // If the restored lease lasts as long, the keys that it still has keep every rival out until it ends.
            let lasts = self
                .etcd
                .lease(lease.id)
                .is_some_and(|restored| restored.ttl >= lease.ttl && !self.is_suspended_lease(restored));
            for key in source.etcd.keys_of(lease.id) {
                self.delays.set(delay_key(key), until);
                if !was_live {
                    continue;
                }
                let is_still_held = lasts && self.etcd.get(key).is_some_and(|row| row.lease == lease.id);
                if !is_still_held {
                    self.delays.set(taken_key(key), until);
                }
            }
        }
    }
}
