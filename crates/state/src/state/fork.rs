//! What a *fork* knows of itself, and which forks of other datacenters this one has followed.
//!
//! A fork is a cluster that has started from a recovery, from the copy of an only server, or with `-init-from`. Its original
//! may still run, so it calls nobody whom it only remembers, until an administrator declares it the successor. Start with
//! [`ForkRow`].

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::catalog::CatalogCounts;
use super::declared::TableDeclaration;
use super::enrollment::EnrollmentBookkeepingChange;
use super::enrollment::datacenters::{FederatedDatacenter, Report};
use super::enrollment::roll::HostRoll;
use super::lifecycle::{OnRestore, TableLifecycle};
use super::refusal::Result;
use super::rivalry::RivalCluster;
use super::table::{self, Table, TableRow};
use super::{Command, CommandExecution, Key, OLDEST_RUNNING_FORMAT, State, WatchSubject};
use crate::codec::stored;

/// How many of its originals the copy of a copy remembers.
const MAX_COPIED_CLUSTERS: usize = 8;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForkRow {
    /// When an administrator has declared it the successor, in milliseconds since 1970.
    pub declared: Option<u64>,
    /// The other datacenters that have called it, and that it may therefore call.
    pub dialed_by: BTreeSet<String>,
    pub remembered: RememberedAddresses,
    /// The clusters from which it was copied without an operator's decision, the last one last.
    pub copied_from: Vec<Uuid>,
    /// The backup of `-init-from`.
    pub rebuilt_from: Option<BackupPosition>,
}

/// Where and when a backup was made.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPosition {
    pub cluster: Uuid,
    pub revision: u64,
}

/// The gossip addresses that the first server of a fork had stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RememberedAddresses {
    pub lan: Vec<String>,
    pub wan: Vec<String>,
}

/// Another datacenter as it was before this one followed its fork.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowedRow {
    pub former: FederatedDatacenter,
    /// In milliseconds since 1970.
    pub time: u64,
    /// The fork, once an operator has taken this datacenter back from it.
    pub rejected: Option<Arc<HostRoll>>,
}

/// The reply is `false` if a change does not apply. Add new changes at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ForkChange {
    /// Makes a new cluster the fork of this backup.
    BeginRebuild(BackupPosition),
    Declare {
        now: u64,
    },
    DialedBy(String),
    /// Takes the sender of a report for its datacenter, if that still has this version of its roll here.
    Follow {
        report: Report,
        seen: u64,
        now: u64,
    },
    /// Undoes that for the datacenter with this name.
    Unfollow(String),
    /// Withholds all locks, because this cluster has met its successor or its original.
    Yield(RivalCluster),
}

impl From<ForkChange> for Command {
    fn from(change: ForkChange) -> Command {
        EnrollmentBookkeepingChange::Fork(change).into()
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct ForkTables {
    /// At most one row, with the empty key.
    row: Table<ForkRow>,
    /// By the name of the datacenter.
    followed: Table<FollowedRow>,
}

/// Reads these tables.
#[derive(Clone, Copy)]
pub struct ForkView<'a>(&'a State);

impl<'a> ForkView<'a> {
    pub fn of(state: &'a State) -> Self {
        ForkView(state)
    }

    /// `None` unless this cluster is a fork.
    pub fn row(self) -> Option<&'a ForkRow> {
        self.0.fork.row.get(b"").map(|row| &**row)
    }

    /// Whether this cluster is a fork that nobody has declared.
    pub fn is_drill(self) -> bool {
        self.row().is_some_and(|row| row.declared.is_none())
    }

    /// A successor that yields to its original takes no more hosts, so its declaration does not count.
    pub fn is_declared(self) -> bool {
        self.row().is_some_and(|row| row.declared.is_some()) && self.0.rival().is_none()
    }

    /// Whether this cluster may call the hosts in its catalog that have not called it.
    pub fn may_call_hosts(self) -> bool {
        self.row().is_none() || self.is_declared()
    }

    pub fn may_call_datacenter(self, name: &str) -> bool {
        self.may_call_hosts() || self.row().is_some_and(|row| row.dialed_by.contains(name))
    }

    pub fn followed(self) -> impl Iterator<Item = &'a FollowedRow> {
        self.0.fork.followed.prefix(b"", None).map(|(_, row)| &**row).filter(|row| row.rejected.is_none())
    }

    /// The fork of the datacenter with this name that this one must not follow again.
    pub fn rejected(self, name: &str) -> Option<&'a HostRoll> {
        self.0.fork.followed.get(name.as_bytes())?.rejected.as_deref()
    }

    /// Whether a restore of this backup would lose revocations or rotations that the backup of `-init-from` has. After that
    /// backup, the cluster has them itself, and keeps them through any other.
    pub fn would_forget_secrets(self, backup: BackupPosition) -> bool {
        let Some(source) = self.row().and_then(|row| row.rebuilt_from) else { return false };
        self.0.epoch() == 0 && (backup.cluster != source.cluster || backup.revision < source.revision)
    }
}

/// Makes the state of a stopped server that of a fork. Its first leader would raise the cluster version anyway, because it
/// is alone. It is safe to do this again.
pub fn begin_fork(state: &mut State, remembered: RememberedAddresses, copy_of: Option<Uuid>) {
    state.upgrade(OLDEST_RUNNING_FORMAT, false);
    let earlier = ForkView::of(state).row().cloned().unwrap_or_default();
    // The fork of a fork that has met nobody still knows where the hosts of the first cluster were.
    let newest = |now: Vec<String>, before| if now.is_empty() { before } else { now };
    let remembered = RememberedAddresses {
        lan: newest(remembered.lan, earlier.remembered.lan),
        wan: newest(remembered.wan, earlier.remembered.wan),
    };
    // A recovery is an operator's decision against all of them.
    let mut copied_from = if copy_of.is_some() { earlier.copied_from } else { Vec::new() };
    copied_from.drain(..copied_from.len().saturating_sub(MAX_COPIED_CLUSTERS - 1));
    copied_from.extend(copy_of);
    state.set_fork(ForkRow { remembered, copied_from, ..ForkRow::default() });
}

/// Whether a cluster has neither restored a backup, nor ever got data from a client. Its first server has registered itself. It
/// may also have made the built-in policies, and the tokens of the administrator, of that server and of anonymous clients.
pub fn is_unused(state: &State) -> bool {
    let of_clients = [
        WatchSubject::Kv,
        WatchSubject::Session,
        WatchSubject::Query,
        WatchSubject::Config,
        WatchSubject::Etcd,
        WatchSubject::Znode,
    ];
    let CatalogCounts { nodes, instances, .. } = state.catalog.counts();
    of_clients.into_iter().all(|subject| state.index_of(subject) <= 1)
        && nodes.max(instances) <= 1
        && state.acl.tokens.len() <= 3
        && state.acl.policies.len() <= 2
}

/// Whether two rolls are of one cluster. A recovery changes `recovered_at`, and a rebuild has only new servers.
pub fn is_same_cluster(one: &HostRoll, other: &HostRoll) -> bool {
    one.recovered_at == other.recovered_at
        && one.servers.iter().any(|server| other.servers.iter().any(|it| it == server))
}

fn tables(state: &mut State) -> &mut ForkTables {
    Arc::make_mut(&mut state.fork)
}

impl State {
    fn set_fork(&mut self, row: ForkRow) {
        tables(self).row.insert(Key::from(""), row);
    }

    pub(super) fn change_fork(&mut self, change: &ForkChange, step: &mut CommandExecution<'_>) -> Result<bool> {
        match (change, ForkView::of(self).row().cloned()) {
            (ForkChange::BeginRebuild(backup), None) => {
                self.set_fork(ForkRow { rebuilt_from: Some(*backup), ..ForkRow::default() });
            }
            (ForkChange::Declare { now }, Some(row)) => {
                self.set_fork(ForkRow { declared: Some(*now), ..row });
                self.revoke_lost_servers(step)?;
            }
            (ForkChange::DialedBy(name), Some(mut row)) => {
                row.dialed_by.insert(name.clone());
                let known = self.enrollment().datacenters();
                row.dialed_by.retain(|name| known.get(name).is_some());
                self.set_fork(row);
            }
            (ForkChange::Follow { report, seen, now }, _) => return self.follow_datacenter(report, *seen, *now),
            (ForkChange::Unfollow(name), _) => return Ok(self.unfollow_datacenter(name)),
            (ForkChange::Yield(rival), _) => return Ok(self.yield_to(rival, step)),
            (ForkChange::BeginRebuild(_), Some(_)) | (ForkChange::Declare { .. } | ForkChange::DialedBy(_), None) => {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn follow_datacenter(&mut self, report: &Report, seen: u64, now: u64) -> Result<bool> {
        let known = self.enrollment().datacenters();
        let Some(former) = known.get(&report.sender.name).map(|row| row.datacenter.clone()) else { return Ok(false) };
        if !self.hear_report(report, Some(seen), now)? {
            return Ok(false);
        }
        // The rows of revoked datacenters go now, which bounds the table.
        for (name, row) in self.fork.followed.clone().prefix(b"", None) {
            if known.get(&row.former.name).is_none() {
                tables(self).followed.remove(name.as_bytes());
            }
        }
        // The original can be a declared successor too, and so get this datacenter back. Then nothing is left to undo.
        let name = Key::from(&*former.name);
        let is_left_one = |row: &FollowedRow| {
            row.former.name == former.name && is_same_cluster(&row.former.roll, &report.sender.roll)
        };
        if ForkView::of(self).followed().any(is_left_one) {
            tables(self).followed.remove(name.as_bytes());
        } else {
            tables(self).followed.insert(name, FollowedRow { former, time: now, rejected: None });
        }
        Ok(true)
    }

    /// A datacenter that was revoked since stays revoked.
    fn unfollow_datacenter(&mut self, name: &str) -> bool {
        let Some(row) = ForkView::of(self).followed().find(|row| row.former.name == name).cloned() else {
            return false;
        };
        let rejected = self.enrollment().datacenters().get(name).map(|fork| fork.datacenter.roll.clone());
        let is_back = self.put_back_datacenter(row.former.clone());
        if is_back {
            tables(self).followed.insert(Key::from(name), FollowedRow { rejected, ..row });
        }
        is_back
    }
}

stored!(ForkRow, "fork row", version 12);
stored!(FollowedRow, "followed datacenter", version 12);

impl TableRow for ForkRow {
    const TABLE: u8 = table::id::FORK;
}

impl TableRow for FollowedRow {
    const TABLE: u8 = table::id::FOLLOWED;
}

pub(super) static FORK: TableDeclaration<ForkRow> = TableDeclaration {
    name: "declaration of a fork",
    kind: "Fork",
    of: |state| &state.fork.row,
    load: |state, key, row| drop(tables(state).row.insert(key, row)),
    lifecycle: TableLifecycle::unsaved(
        |state| tables(state).row = Table::default(),
        OnRestore::Keep(|state, at| tables(state).row = at.current.fork.row.clone()),
    ),
};

pub(super) static FOLLOWED: TableDeclaration<FollowedRow> = TableDeclaration {
    name: "former clusters of other datacenters",
    kind: "FollowedDatacenter",
    of: |state| &state.fork.followed,
    load: |state, key, row| drop(tables(state).followed.insert(key, row)),
    lifecycle: TableLifecycle::unsaved(
        |state| tables(state).followed = Table::default(),
        OnRestore::Keep(|state, at| tables(state).followed = at.current.fork.followed.clone()),
    ),
};
