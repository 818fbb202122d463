//! A cache of the keys at a few earlier revisions. Kubernetes reads all pages of a list at the revision of the first.
//!
//! A revision never has two contents, also not after a restore. So an entry cannot become wrong.

use crate::limits;
use crate::lru::Lru;
use crate::state::etcd::{KeySpace, Snapshot};
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{Instant, World};

pub(super) struct Snapshots {
    world: World,
    /// By revision.
    cached: Mutex<Lru<u64, Cached>>,
}

struct Cached {
    snapshot: Snapshot,
    used: Instant,
}

impl Snapshots {
    pub fn new(world: &World) -> Snapshots {
        Snapshots { world: world.clone(), cached: Mutex::new(Lru::counting(limits::ETCD_SNAPSHOTS)) }
    }

    /// The keys at a revision. `None` if that would undo more than `most` changes, or the history lacks them.
    pub fn get(&self, keys: &KeySpace, revision: u64, most: usize) -> Option<Snapshot> {
        let cached = self.lock().get(&revision).map(|cached| cached.snapshot.clone());
        let is_near = || most >= keys.history().len() || keys.history().after(revision).nth(most).is_none();
        let snapshot = cached.or_else(|| is_near().then(|| keys.snapshot_at(revision))?)?;
        let evicted =
            self.lock().insert(revision, Cached { snapshot: snapshot.clone(), used: self.world.clock.now() }, 0);
        // Freeing its rows can take a while, so it comes after the lock.
        drop(evicted);
        Some(snapshot)
    }

    pub fn evict(&self) {
        let now = self.world.clock.now();
        let mut all = self.lock();
        let is_idle = |cached: &Cached| now.since(cached.used) >= limits::ETCD_SNAPSHOT_IDLE;
        let idle: Vec<Cached> = std::iter::from_fn(|| all.evict_if(is_idle)).collect();
        drop((all, idle));
    }

    fn lock(&self) -> MutexGuard<'_, Lru<u64, Cached>> {
        self.cached.locked()
    }
}
