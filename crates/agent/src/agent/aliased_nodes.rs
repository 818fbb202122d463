//! Copies of the other nodes that alias checks follow. An alias reads its node every second, and gets only the changes.

use std::sync::Arc;

use super::AgentInner;
use super::servers::{NodeView, SyncError};
use crate::limits;
use crate::lru::LruCache;
use crate::secret::Secret;
use crate::sync::{Mutex, MutexExt};
use crate::world::Instant;

/// Catalog rows of other nodes that an agent caches for its alias checks. The least recently used node is evicted.
const ALIASED_ROWS: usize = 20_000;

/// By node. Aliases with different tokens share a copy, because a server sends a delta only for a token that reads all rows.
pub(super) struct AliasedNodes(Mutex<LruCache<String, CachedNode>>);

#[derive(Clone)]
struct CachedNode {
    /// When the whole node is read again. The agent may have joined another cluster, whose indexes mean something else.
    expires: Instant,
    view: Arc<NodeView>,
}

impl Default for AliasedNodes {
    fn default() -> Self {
        AliasedNodes(Mutex::new(LruCache::new(usize::MAX, ALIASED_ROWS)))
    }
}

/// A stale read of a node, as far as the token may read it.
pub(super) async fn read(agent: &AgentInner, node: &str, token: &Secret) -> Result<Arc<NodeView>, SyncError> {
    let AliasedNodes(copies) = &agent.aliased_nodes;
    let key = node.to_ascii_lowercase();
    let now = agent.world.clock.now();
    let copy = copies.locked().get(&key).filter(|copy| now < copy.expires).cloned();
    let view = Arc::new(match &copy {
        Some(copy) => agent.servers.refresh_node(node, &copy.view.seen, true, token).await?,
        None => agent.servers.read_node(node, token).await?,
    });
    let counts = view.seen.catalog.counts();
    // Only a complete view of an existing node is cached. A refreshed copy keeps its time of expiry.
    if !view.filtered && counts.nodes > 0 {
        let entry = CachedNode {
            expires: copy.map_or(now + limits::FULL_SYNC_INTERVAL, |copy| copy.expires),
            view: view.clone(),
        };
        let _evicted = copies.locked().insert(key, entry, counts.nodes + counts.instances + counts.checks);
    }
    Ok(view)
}
