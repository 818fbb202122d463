//! A map with a bound on its entries and on their weight, which evicts the least recently used ones.
//!
//! It is ordered and reads no clock, so a simulation repeats. Evicted values are returned, so that the caller can free
//! them after its lock.

use std::collections::BTreeMap;
use std::sync::Arc;

pub struct LruCache<K, V> {
    max_entries: usize,
    max_weight: usize,
    entries: BTreeMap<Arc<K>, LruEntry<V>>,
    /// The keys by their last use.
    order: BTreeMap<u64, Arc<K>>,
    weight: usize,
    uses: u64,
}

struct LruEntry<V> {
    value: V,
    weight: usize,
    used: u64,
}

impl<K: Ord, V> LruCache<K, V> {
    pub const fn new(max_entries: usize, max_weight: usize) -> Self {
        LruCache { max_entries, max_weight, entries: BTreeMap::new(), order: BTreeMap::new(), weight: 0, uses: 0 }
    }

    /// A map whose weights do not count.
    pub const fn counting(max_entries: usize) -> Self {
        LruCache::new(max_entries, usize::MAX)
    }

    /// The value of a key, which counts as a use.
    pub fn get(&mut self, key: &K) -> Option<&mut V> {
        let entry = self.entries.get_mut(key)?;
        if entry.used != self.uses {
            self.uses += 1;
            let key = self.order.remove(&entry.used)?;
            self.order.insert(self.uses, key);
            entry.used = self.uses;
        }
        Some(&mut entry.value)
    }

    /// The value of a key, without counting as a use.
    pub fn peek(&self, key: &K) -> Option<&V> {
        self.entries.get(key).map(|entry| &entry.value)
    }

    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.entries.keys().map(|key| &**key)
    }

    /// Returns the replaced and the evicted values. A value above the whole bound evicts only itself.
    pub fn insert(&mut self, key: K, value: V, weight: usize) -> Vec<V> {
        let mut gone = Vec::from_iter(self.remove(&key));
        if weight > self.max_weight {
            gone.push(value);
            return gone;
        }
        let key = Arc::new(key);
        self.uses += 1;
        self.weight += weight;
        self.order.insert(self.uses, key.clone());
        self.entries.insert(key, LruEntry { value, weight, used: self.uses });
        while self.entries.len() > self.max_entries || self.weight > self.max_weight {
            gone.extend(self.evict_if(|_| true));
        }
        gone
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        let LruEntry { value, weight, used } = self.entries.remove(key)?;
        self.order.remove(&used);
        self.weight -= weight;
        Some(value)
    }

    /// Removes the least recently used value, if `is_due` says so.
    pub fn evict_if(&mut self, is_due: impl FnOnce(&V) -> bool) -> Option<V> {
        let key = self.order.first_key_value()?.1.clone();
        is_due(&self.entries.get(&key)?.value).then(|| self.remove(&key))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_values_make_room() {
        let mut lru = LruCache::new(3, 10);
        for key in ['a', 'b', 'c'] {
            assert_eq!(lru.insert(key, key, 2), []);
        }
        assert_eq!(lru.get(&'a'), Some(&mut 'a'));
        assert_eq!(lru.peek(&'b'), Some(&'b'));
        assert_eq!(lru.insert('d', 'd', 2), ['b'], "too many entries");
        assert_eq!(lru.insert('c', 'C', 8), ['c', 'a'], "too much weight");
        assert_eq!(lru.insert('e', 'e', 11), ['e'], "it can never fit");
        assert_eq!(lru.evict_if(|value| *value == 'C'), None);
        assert_eq!(lru.evict_if(|value| *value == 'd'), Some('d'));
        assert_eq!(lru.remove(&'c'), Some('C'));
        assert_eq!((lru.weight, lru.entries.len(), lru.order.len()), (0, 0, 0));
    }
}
