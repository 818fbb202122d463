//! What happens to the rows of a table in each procedure of an operator. `tables.rs` has the decisions.
//!
//! A rebuild from a backup is a restore into an empty cluster, and a recovery is a restore of the cluster's own backup.
//! So [`OnRestore`] decides all three.

use super::replica::{ReplicaRecord, ReplicatedDataset};
use super::{LogTime, State};

/// The decisions for one table. No field has a default, so a new table needs them all.
///
/// Each field is a column of docs/reference/data-lifecycle.md, and its comment explains that column to users.
pub(super) struct TableLifecycle<R> {
    /// Whether a [backup](docs/operate/backups.md) contains the data.
    pub backup: OnBackup,
    /// What happens to the cluster's current data when you restore a backup. This also applies when you rebuild a
    /// cluster from a backup, and to a [recovery](docs/operate/recovery.md), which restores the cluster's own data.
    /// "Replaced or kept" means that the backup's data replaces the current data, with
    /// [some exceptions](#when-a-restore-keeps-the-current-data). "Merged" means that the cluster combines its data
    /// with the backup's. It keeps the longer lock-delay, the higher revision, the stricter access control, the
    /// erasures of both, and its own quota.
    pub restore: OnRestore<R>,
    /// Who writes the data again if you rebuild the cluster without a backup. "Servers" does not mean that everything
    /// returns. The servers create a new root certificate and whatever their configuration specifies. In a secondary
    /// datacenter, they also copy the replicated data again.
    #[expect(dead_code, reason = "only the generator of the manual reads it")]
    pub rebuild: RebuiltBy,
    /// Whether an [import of a Consul snapshot](docs/guides/migrating.md) includes the data. Sessions are marked "yes",
    /// but do not survive the import. quorate uses them only to keep their locks blocked until the old holders' leases
    /// have run out.
    pub import: OnConsulImport,
    /// Whether another datacenter can keep a copy.
    pub replication: OnReplication,
    /// What happens when you promote
    /// [a datacenter's read-only replica](docs/operate/datacenters.md#when-replication-would-overwrite-data), so that
    /// it takes the place of the original. "Extended" means that the datacenter is added to the data's
    /// [list of owners](docs/reference/federation.md#when-a-source-may-replace-data).
    pub promotion: OnPromotion,
    /// What happens to new data [when the cluster is full](docs/reference/servers.md#at-the-storage-quota). "Reserve"
    /// means that even a full cluster accepts the data, unless the catalog (nodes, services and checks) fills the whole
    /// quota by itself, or has used its part of the reserve. Each kind of data in a backup also has a ceiling, even if
    /// its cell is empty.
    pub quota: AtQuota,
}

impl<R> TableLifecycle<R> {
    /// For rows that never leave their cluster. `omit` is for [`OnBackup::Omitted`].
    pub const fn unsaved(omit: fn(&mut State), restore: OnRestore<R>) -> Self {
        TableLifecycle {
            backup: OnBackup::Omitted(omit),
            restore,
            rebuild: RebuiltBy::Nobody,
            import: OnConsulImport::Skipped,
            replication: OnReplication::Local,
            promotion: OnPromotion::Unchanged,
            quota: AtQuota::Accepted,
        }
    }
}

#[derive(Clone, Copy)]
pub(super) enum OnBackup {
    /// The rows are in a backup, and count towards the quota.
    Saved,
    /// The function removes the rows, with what is derived from them.
    Omitted(fn(&mut State)),
}

/// Makes the row that a restore writes, or leaves it out.
pub(super) type RestoreRowFn<R> = fn(&R, &RestoreContext<'_>) -> Option<R>;

pub(super) enum OnRestore<R> {
    /// The rows of the backup.
    Replace(RestoreRowFn<R>),
    /// The same for a table that can have millions of rows. If they were staged, the switch does not write them again.
    Adopt {
        renew: RestoreRowFn<R>,
        /// Gives a row the revision of the restore while it is staged. `None` if rows keep their revisions.
        stamp: Option<fn(&mut R, u64)>,
        /// Takes over the staged table and its indexes, with the result that `renew` would have.
        adopt: fn(&mut State, &RestoreContext<'_>),
    },
    /// The same for a table that can fill the quota, and whose rows own their data. A copy would be a third state in
    /// memory. So the switch takes over the table, and writes only the rows that `renew` changes.
    Share {
        /// The condition that keeps the rows of the cluster.
        keeps_own: Option<fn(&RestoreContext<'_>) -> bool>,
        /// Takes over the table and its indexes from a state, without the rows that `renew` leaves out.
        share: fn(&mut State, &State),
        renew: RestoreRowFn<R>,
        /// Gives a row the revision of the restore while it is staged, so that `renew` need not change it.
        stamp: fn(&mut R, u64),
    },
    /// The rows of the backup, unless the condition keeps those of the cluster.
    ReplaceUnless(fn(&RestoreContext<'_>) -> bool, RestoreRowFn<R>),
    /// No rows.
    Clear,
    /// The function carries over the rows of the cluster.
    Keep(fn(&mut State, &RestoreContext<'_>)),
    /// The function makes the rows from both.
    Merge(fn(&mut State, &RestoreContext<'_>)),
}

/// Who writes the rows again after a rebuild without a backup.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RebuiltBy {
    Nobody,
    Agents,
    /// From their configuration, or anew.
    Servers,
}

/// Whether a snapshot of Consul fills the table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnConsulImport {
    Imported,
    Skipped,
}

pub(super) type ReplicaRecordIter<'a> = Box<dyn Iterator<Item = ReplicaRecord> + Send + 'a>;

#[derive(Clone, Copy)]
pub(super) enum OnReplication {
    Local,
    /// The function gives the records that belong to a dataset, if it has rows of this table.
    Copied(for<'a> fn(&'a State, &ReplicatedDataset) -> Option<ReplicaRecordIter<'a>>),
}

/// What happens when a copy becomes the original.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnPromotion {
    Unchanged,
    /// The rows become writable, and the former source can copy them.
    Writable,
    /// The rows of the dataset are removed.
    Removed,
    /// The row of the dataset gains this datacenter.
    Extended,
}

/// Whether a client can add rows once the data has reached the quota.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AtQuota {
    Refused,
    /// Until these tables alone fill the quota. Otherwise keys could keep a restarted agent out of the catalog.
    Reserved,
    Accepted,
}

/// The inputs of a restore.
pub(super) struct RestoreContext<'a> {
    /// The state that is replaced.
    pub current: &'a State,
    pub backup: &'a State,
    /// That of all restored rows.
    pub revision: u64,
    /// The rows of the backup were staged with that revision.
    pub is_stamped: bool,
    pub now: LogTime,
    pub jump: super::restore::RevisionJump,
    pub origin: Option<super::metadata::RestoreOrigin>,
    /// The delay of all locks that this restore begins.
    pub delay: Option<super::RestoreDelay>,
    /// Whether another cluster has made the backup.
    pub is_foreign: bool,
}
