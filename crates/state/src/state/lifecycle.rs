//! What happens to the rows of a table in each procedure of an operator. `tables.rs` has the decisions.
//!
//! A rebuild from a backup is a restore into an empty cluster, and a recovery is a restore of the cluster's own backup.
//! So [`Restore`] decides all three.

use super::replica::{Dataset, Record};
use super::{LogTime, State};

/// The decisions for one table. No field has a default, so a new table needs them all.
pub(super) struct Lifecycle<R> {
    pub backup: Backup,
    pub restore: Restore<R>,
    pub rebuild: Rebuild,
    pub import: Import,
    pub replication: Replication,
    pub promotion: Promotion,
    pub quota: AtQuota,
}

impl<R> Lifecycle<R> {
    /// For rows that never leave their cluster. `omit` is for [`Backup::Omitted`].
    pub const fn unsaved(omit: fn(&mut State), restore: Restore<R>) -> Self {
        Lifecycle {
            backup: Backup::Omitted(omit),
            restore,
            rebuild: Rebuild::Nobody,
            import: Import::Skipped,
            replication: Replication::Local,
            promotion: Promotion::Unchanged,
            quota: AtQuota::Accepted,
        }
    }
}

#[derive(Clone, Copy)]
pub(super) enum Backup {
    /// The rows are in a backup, and count towards the quota.
    Saved,
    /// The function removes the rows, with what is derived from them.
    Omitted(fn(&mut State)),
}

/// Makes the row that a restore writes, or leaves it out.
pub(super) type Renew<R> = fn(&R, &Restoring<'_>) -> Option<R>;

pub(super) enum Restore<R> {
    /// The rows of the backup.
    Replace(Renew<R>),
    /// The same for a table that can have millions of rows. If they were staged, the switch does not write them again.
    Adopt {
        renew: Renew<R>,
        /// Gives a row the revision of the restore while it is staged. `None` if rows keep their revisions.
        stamp: Option<fn(&mut R, u64)>,
        /// Takes over the staged table and its indexes, with the result that `renew` would have.
        adopt: fn(&mut State, &Restoring<'_>),
    },
    /// The same for a table that can fill the quota, and whose rows own their data. A copy would be a third state in
    /// memory. So the switch takes over the table, and writes only the rows that `renew` changes.
    Share {
        /// The condition that keeps the rows of the cluster.
        keeps_own: Option<fn(&Restoring<'_>) -> bool>,
        /// Takes over the table and its indexes from a state, without the rows that `renew` leaves out.
        share: fn(&mut State, &State),
        renew: Renew<R>,
        /// Gives a row the revision of the restore while it is staged, so that `renew` need not change it.
        stamp: fn(&mut R, u64),
    },
    /// The rows of the backup, unless the condition keeps those of the cluster.
    ReplaceUnless(fn(&Restoring<'_>) -> bool, Renew<R>),
    /// No rows.
    Clear,
    /// The function carries over the rows of the cluster.
    Keep(fn(&mut State, &Restoring<'_>)),
    /// The function makes the rows from both.
    Merge(fn(&mut State, &Restoring<'_>)),
}

/// Who writes the rows again after a rebuild without a backup.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rebuild {
    Nobody,
    Agents,
    /// From their configuration, or anew.
    Servers,
}

/// Whether a snapshot of Consul fills the table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Import {
    Imported,
    Skipped,
}

pub(super) type Records<'a> = Box<dyn Iterator<Item = Record> + Send + 'a>;

#[derive(Clone, Copy)]
pub(super) enum Replication {
    Local,
    /// The function gives the records that belong to a dataset, if it has rows of this table.
    Copied(for<'a> fn(&'a State, &Dataset) -> Option<Records<'a>>),
}

/// What happens when a copy becomes the original.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Promotion {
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
pub(super) struct Restoring<'a> {
    /// The state that is replaced.
    pub own: &'a State,
    pub backup: &'a State,
    /// That of all restored rows.
    pub revision: u64,
    /// The rows of the backup were staged with that revision.
    pub is_stamped: bool,
    pub now: LogTime,
    pub jump: super::restore::Jump,
    pub origin: Option<super::facts::RestoreOrigin>,
}
