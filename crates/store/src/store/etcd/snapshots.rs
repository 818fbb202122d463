//! A cache of the keys at a few earlier revisions. Kubernetes reads all pages of a list at the revision of the first.
//!
//! A revision never has two contents, also not after a restore. So an entry cannot become wrong. A missing
//! revision is derived from the nearest known one, so its cost does not grow with its age.

use std::time::Duration;

use crate::lru::LruCache;
use crate::state::etcd::{EtcdKeySpace, KeySpaceSnapshot};
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{Instant, World};

/// Snapshots of past revisions that a server caches, so that each page of a long list need not rebuild its revision.
const ETCD_SNAPSHOTS: usize = 16;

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

    /// The keys at a revision. `None` if that would visit more than `max` changes, or the history lacks them.
    pub fn get(&self, keys: &EtcdKeySpace, revision: u64, max: usize) -> Option<KeySpaceSnapshot> {
        let cached = self.lock().get(&revision).map(|cached| cached.snapshot.clone());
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
