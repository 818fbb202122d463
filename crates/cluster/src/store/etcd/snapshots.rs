//! A cache of the keys at a few earlier revisions. Kubernetes reads all pages of a list at the revision of the first.
//!
//! A revision never has two contents, also not after a restore. So an entry cannot become wrong.

use std::collections::VecDeque;

use crate::limits;
use crate::state::etcd::{KeySpace, Snapshot};
use crate::sync::{Mutex, MutexGuard, PoisonError};
use crate::world::{Instant, World};

pub(super) struct Snapshots {
    world: World,
    /// The least recently used comes first.
    cached: Mutex<VecDeque<Cached>>,
}

struct Cached {
    revision: u64,
    snapshot: Snapshot,
    used: Instant,
}

impl Snapshots {
    pub fn new(world: &World) -> Snapshots {
        Snapshots { world: world.clone(), cached: Mutex::default() }
    }

    /// The keys at a revision. `None` if that would undo more than `most` changes, or the history lacks them.
    pub fn get(&self, keys: &KeySpace, revision: u64, most: usize) -> Option<Snapshot> {
        let cached = self.lock().iter().find(|cached| cached.revision == revision).map(|it| it.snapshot.clone());
        let is_near = || most >= keys.history().len() || keys.history().after(revision).nth(most).is_none();
        let snapshot = cached.or_else(|| is_near().then(|| keys.snapshot_at(revision))?)?;
        let mut all = self.lock();
        all.retain(|cached| cached.revision != revision);
        all.push_back(Cached { revision, snapshot: snapshot.clone(), used: self.world.clock.now() });
        let oldest = (all.len() > limits::ETCD_SNAPSHOTS).then(|| all.pop_front());
        // Freeing its rows can take a while.
        drop((all, oldest));
        Some(snapshot)
    }

    pub fn evict(&self) {
        let now = self.world.clock.now();
        let mut all = self.lock();
        let idle = all.partition_point(|cached| now.since(cached.used) >= limits::ETCD_SNAPSHOT_IDLE);
        let idle: Vec<Cached> = all.drain(..idle).collect();
        drop((all, idle));
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Cached>> {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
