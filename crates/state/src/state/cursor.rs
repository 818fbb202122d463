//! Ways to read a long table in steps, so that no step and no list in memory grows with its rows.
//!
//! A function that ends in `_after` borrows a state, and continues behind a row: its caller can go on in a newer state.
//! The others return a *cursor*, an iterator that owns its snapshot and holds one page of rows. Cloning it is cheap.

use std::iter;
use std::ops::Bound;
use std::sync::Arc;

use uuid::Uuid;

use super::catalog::ServiceRow;
use super::etcd::{EtcdEvent, EtcdKeyRow, EtcdKeySpace, EtcdLease, RangeScan};
use super::history::KeyHistory;
use super::table::{Table, TableRow};
use super::users::EtcdAuthTables;
use super::zookeeper::{self, ZooKeeperTree};
use super::{Catalog, Key, KvTable, State};
use crate::limits::CURSOR_PAGE;

pub trait TableCursor<T>: Iterator<Item = T> + Clone + Send + 'static {}
impl<T, C: Iterator<Item = T> + Clone + Send + 'static> TableCursor<T> for C {}

/// The ids above `last`, in order, of the sessions and of the ended ones with revoked holds.
pub fn session_ids_after(state: &State, last: Option<Uuid>) -> impl Iterator<Item = Uuid> {
    let rows = state.sessions.rows.prefix(b"", last.as_ref().map(|id| &id.as_bytes()[..]));
    let mut living = rows.filter_map(|(key, _)| Uuid::from_slice(key.as_bytes()).ok()).peekable();
    let mut revoked = state.revoked.session_after(last.unwrap_or_default());
    // Merges the two sorted sequences.
    iter::from_fn(move || {
        living.next_if(|id| revoked.is_none_or(|revoked| *id < revoked)).or_else(|| {
            let next = revoked?;
            revoked = state.revoked.session_after(next);
            Some(next)
        })
    })
}

/// The timers of etcd's leases. The last one need not exist any more.
pub fn etcd_timers_after(state: &State, last: Option<Uuid>) -> impl Iterator<Item = Uuid> {
    rows_after_timer(&state.etcd().leases, last).map(|lease| lease.timer())
}

/// The same for ZooKeeper's sessions.
pub fn zookeeper_timers_after(state: &State, last: Option<Uuid>) -> impl Iterator<Item = Uuid> {
    rows_after_timer(state.zookeeper().session_rows(), last).map(|session| session.timer())
}

/// The rows that follow the one with the timer `last`. The last 8 bytes of a timer are the key of its row.
fn rows_after_timer<R: TableRow>(table: &Table<R>, last: Option<Uuid>) -> impl Iterator<Item = &Arc<R>> {
    table.prefix(b"", last.as_ref().map(|timer| &timer.as_bytes()[8..])).map(|(_, row)| row)
}

/// The instances of a service, each with its position. The default key precedes all.
pub fn instances_after<'a>(
    catalog: &'a Catalog,
    name: &str,
    last: Key,
) -> impl Iterator<Item = (&'a Key, &'a Arc<ServiceRow>)> + use<'a> {
    catalog.instances_after(name, last)
}

/// The number of keys with a prefix. It visits none of them.
pub fn key_count(table: &KvTable, prefix: &[u8]) -> usize {
    table.rows.count(prefix)
}

/// [`ZooKeeperTree::events_after`] without its first events.
pub fn znode_events_after(
    namespace: &ZooKeeperTree,
    zxid: u64,
    skipped: usize,
) -> Option<impl Iterator<Item = &zookeeper::ZnodeEvent>> {
    namespace.events_skipping(zxid, skipped)
}

pub fn etcd_leases(keys: &EtcdKeySpace) -> impl TableCursor<EtcdLease> + use<> {
    rows(keys.leases.clone(), Vec::new()).map(|(_, lease)| *lease)
}

pub fn keys_of_lease(keys: &EtcdKeySpace, lease: i64) -> impl TableCursor<Key> + use<> {
    members(keys.attached.clone(), lease)
}

pub fn scanned(mut scan: RangeScan) -> impl TableCursor<(Key, EtcdKeyRow)> {
    pages(move || {
        let mut page = Vec::new();
        scan.advance(&mut |key, row| {
            page.push((key.clone(), row.clone()));
            page.len() < CURSOR_PAGE
        });
        page
    })
}

/// The changes of one revision of etcd's keys. They are complete only above the floor of the history.
pub fn etcd_changes(history: &KeyHistory<EtcdKeyRow>, revision: u64) -> impl TableCursor<Arc<EtcdEvent>> + use<> {
    let history = history.clone();
    let positions = history.position_after(revision.saturating_sub(1))..history.position_after(revision);
    positions.filter_map(move |position| history.get(position).cloned())
}

pub fn user_names(users: &EtcdAuthTables) -> impl TableCursor<Key> + use<> {
    rows(users.users.clone(), Vec::new()).map(|(name, _)| name)
}

pub fn role_names(users: &EtcdAuthTables) -> impl TableCursor<Key> + use<> {
    rows(users.roles.clone(), Vec::new()).map(|(name, _)| name)
}

/// The paths of the ephemeral nodes of a session.
pub fn ephemerals(namespace: &ZooKeeperTree, session: i64) -> impl TableCursor<String> + use<> {
    members(namespace.ephemeral_index().clone(), session).map(|key| zookeeper::path::of(&key))
}

fn rows<R: TableRow + Send + Sync + 'static>(table: Table<R>, prefix: Vec<u8>) -> impl TableCursor<(Key, Arc<R>)> {
    let mut last = None::<Key>;
    pages(move || {
        let rows = table.prefix(&prefix, last.as_ref().map(Key::as_bytes)).take(CURSOR_PAGE);
        let page = Vec::from_iter(rows.map(|(key, row)| (key.clone(), row.clone())));
        last = page.last().map(|(key, _)| key.clone());
        page
    })
}

/// The keys of one owner in an index.
fn members(index: super::index::OrdSet<(i64, Key)>, owner: i64) -> impl TableCursor<Key> {
    let mut start = Bound::Included((owner, Key::default()));
    pages(move || {
        let group = index.range((start.clone(), Bound::Unbounded)).take_while(|(group, _)| *group == owner);
        let page = Vec::from_iter(group.take(CURSOR_PAGE).map(|(_, key)| key.clone()));
        start = Bound::Excluded((owner, page.last().cloned().unwrap_or_default()));
        page
    })
}

/// A cursor over the pages that `next` returns. It ends for good with the first empty page.
fn pages<T: Clone + Send + 'static>(mut next: impl FnMut() -> Vec<T> + Clone + Send + 'static) -> impl TableCursor<T> {
    iter::from_fn(move || Some(next()).filter(|page| !page.is_empty())).fuse().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::etcd::{EtcdChange, EtcdOp, EtcdTxn, KeyRange, PutOp, RangeQuery};
    use crate::state::{Command, CommandEntry};

    #[test]
    fn a_cursor_has_the_rows_of_its_snapshot_across_pages() {
        let mut state = State::default();
        let apply = |state: &mut State, change: EtcdChange| {
            let command = Command::Etcd(change.into());
            state.apply(1, &CommandEntry::new(state.log_time(), command), &mut Vec::new());
        };
        let count = 2 * CURSOR_PAGE as i64;
        for number in 1..=count {
            apply(&mut state, EtcdChange::Grant { lease: number, ttl: 9 });
            let (key, lease) = (number.to_string().as_str().into(), Some(number.min(2)));
            let put = PutOp { key, value: Some("v".into()), lease, returns_old: false };
            apply(&mut state, EtcdChange::Txn(EtcdTxn::of(EtcdOp::Put(put))));
        }
        let keys = state.etcd().clone();
        let (leases, attached) = (etcd_leases(state.etcd()), keys_of_lease(state.etcd(), 2));
        let all = scanned(RangeScan::new(keys.snapshot(), RangeQuery::all(KeyRange::prefix(b""))));
        apply(&mut state, EtcdChange::Revoke(2));
        assert!(leases.eq(keys.leases()) && attached.clone().eq(keys.keys_of(2).cloned()));
        assert_eq!((all.count(), keys_of_lease(&keys, 1).count()), (count as usize, 1));
        assert!(
            etcd_changes(state.etcd().history(), keys.revision() + 1).map(|change| change.key.clone()).eq(attached)
        );
        assert_eq!(etcd_changes(state.etcd().history(), keys.revision()).count(), 1);
        let behind_revoked = etcd_timers_after(&state, keys.lease(2).map(|lease| lease.timer()));
        assert!(behind_revoked.eq(keys.leases().skip(2).map(|lease| lease.timer())));
    }
}
