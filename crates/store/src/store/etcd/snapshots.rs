//! A cache of the keys at a few earlier revisions. Kubernetes reads all pages of a list at the revision of the first.
//!
//! A revision never has two contents, also not after a restore. So an entry cannot become wrong. A missing
//! revision is derived from the nearest known one, so its cost does not grow with its age. A read of a range with few
//! changes needs no entry, because it undoes only those.

use std::time::Duration;

use super::cost;
use crate::lru::LruCache;
use crate::state::etcd::{EtcdKeySpace, KeySpaceSnapshot, RangeQuery};
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{Instant, World};

/// Snapshots of past revisions that a server caches, so that each page of a long list need not rebuild its revision.
const ETCD_SNAPSHOTS: usize = 16;
/// The most changes of its range that a read undoes for itself alone. With more, it builds a snapshot that others can
/// share.
const ETCD_UNDONE_FOR_RANGE: usize = 4_096;
/// The same for a page of a list, because each later page would undo them again.
const ETCD_UNDONE_FOR_PAGE: usize = 32;
/// Undoing a change costs at least as much as visiting this many.
const VISITS_PER_UNDONE: usize = 4;

pub(super) struct RevisionSnapshotCache {
    world: World,
    /// By revision.
    cached: Mutex<LruCache<u64, CachedSnapshot>>,
}

struct CachedSnapshot {
    snapshot: KeySpaceSnapshot,
    used: Instant,
}

impl RevisionSnapshotCache {
    pub fn new(world: &World) -> RevisionSnapshotCache {
        RevisionSnapshotCache { world: world.clone(), cached: Mutex::new(LruCache::counting(ETCD_SNAPSHOTS)) }
    }

    /// The keys at a revision. For a query, those outside its range can be newer. `None` if that would undo more than
    /// `max` changes, or the history lacks them.
    pub fn get(
        &self,
        keys: &EtcdKeySpace,
        revision: u64,
        query: Option<&RangeQuery>,
        max: usize,
    ) -> Option<KeySpaceSnapshot> {
        let cached = self.lock().get(&revision).map(|cached| cached.snapshot.clone());
        // Such a snapshot is right only in its range, so it must not enter the cache.
        if cached.is_none()
            && let Some(partial) = query.and_then(|query| undo_range(keys, query, revision, max))
        {
            return Some(partial);
        }
        let snapshot = cached.or_else(|| self.derive(keys, revision, max))?;
        let evicted = self.lock().insert(
            revision,
            CachedSnapshot { snapshot: snapshot.clone(), used: self.world.clock.now() },
            0,
        );
        // Freeing its rows can take a while, so it comes after the lock.
        drop(evicted);
        Some(snapshot)
    }

    /// Builds the keys at a revision from the nearest known ones, cached or newest. `None` as for `get`.
    fn derive(&self, keys: &EtcdKeySpace, revision: u64, max: usize) -> Option<KeySpaceSnapshot> {
        let history = keys.history();
        let (base, snapshot) = {
            let all = self.lock();
            let cached = all.keys().copied().filter(|base| (history.floor()..keys.revision()).contains(base));
            let base = cached.chain([keys.revision()]).min_by_key(|base| base.abs_diff(revision))?;
            (base, all.peek(&base).map_or_else(|| keys.snapshot(), |cached| cached.snapshot.clone()))
        };
        let mut between = history.after(base.min(revision)).take_while(|change| change.revision <= base.max(revision));
        // Whether at most `max` changes lie between the two revisions.
        let is_near = max >= history.len() || between.nth(max).is_none();
        is_near.then(|| keys.snapshot_from((base, snapshot), revision))?
    }

    /// Frees those that nobody has read for this time.
    pub fn evict(&self, unused: Duration) {
        let now = self.world.clock.now();
        let mut all = self.lock();
        let is_idle = |cached: &CachedSnapshot| now.since(cached.used) >= unused;
        let idle: Vec<CachedSnapshot> = std::iter::from_fn(|| all.evict_if(is_idle)).collect();
        drop((all, idle));
    }

    fn lock(&self) -> MutexGuard<'_, LruCache<u64, CachedSnapshot>> {
        self.cached.locked()
    }
}

/// A snapshot for one query alone, if its range has had few changes since the revision.
fn undo_range(keys: &EtcdKeySpace, query: &RangeQuery, revision: u64, max: usize) -> Option<KeySpaceSnapshot> {
    let is_page = query.limit.is_some_and(|limit| limit < cost::count(keys, &query.range) as u64);
    let max_changes = if is_page { ETCD_UNDONE_FOR_PAGE } else { ETCD_UNDONE_FOR_RANGE };
    keys.range_at(&query.range, revision, max_changes.min(max), max.saturating_mul(VISITS_PER_UNDONE))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::etcd::{EtcdChange, EtcdOp, EtcdTxn, KeyRange, PutOp};
    use crate::state::{Command, CommandEntry, State};

    #[test]
    fn a_range_undoes_only_its_own_changes_and_a_page_leaves_many_to_the_cache() {
        let mut state = State::default();
        for number in 0..200 {
            let key = format!("{:02}", number % 100).as_str().into();
            let put = PutOp { key, value: Some("v".into()), lease: Some(0), returns_old: false };
            let command = Command::Etcd(EtcdChange::Txn(EtcdTxn::of(EtcdOp::Put(put))).into());
            state.apply(1, &CommandEntry::new(state.log_time(), command), &mut Vec::new());
        }
        let (keys, old) = (state.etcd(), 101);
        let few = RangeQuery::all(KeyRange::prefix(b"5"));
        assert_eq!(undo_range(keys, &few, old, 30).unwrap().read(&few), keys.snapshot_at(old).unwrap().read(&few));
        let all = RangeQuery::all(KeyRange::prefix(b""));
        assert_eq!([99, 100].map(|max| undo_range(keys, &all, old, max).is_some()), [false, true]);
        assert!(undo_range(keys, &RangeQuery { limit: Some(10), ..all }, old, usize::MAX).is_none());
    }
}
