//! The persistent maps and sets for indexes: imbl's, with iterators that count their [visits].
//!
//! An index is derived from rows. It is built again when they are loaded, and no digest covers it.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut, RangeBounds};

use imbl::shared_ptr::DefaultSharedPtr;
use imbl::{ordmap, ordset};
use quorate_base::visits;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OrdMap<K: Ord, V>(imbl::OrdMap<K, V>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OrdSet<T: Ord>(imbl::OrdSet<T>);

/// All methods that do not iterate are imbl's.
macro_rules! wrapper {
    ($name:ident<$key:ident $(, $value:ident)?>) => {
        impl<$key: Ord $(, $value)?> Default for $name<$key $(, $value)?> {
            fn default() -> Self {
                $name(imbl::$name::new())
            }
        }

        impl<$key: Ord $(, $value)?> Deref for $name<$key $(, $value)?> {
            type Target = imbl::$name<$key $(, $value)?>;

            fn deref(&self) -> &Self::Target {
                &self.0
            }
        }

        impl<$key: Ord $(, $value)?> DerefMut for $name<$key $(, $value)?> {
            fn deref_mut(&mut self) -> &mut Self::Target {
                &mut self.0
            }
        }
    };
}

wrapper!(OrdMap<K, V>);
wrapper!(OrdSet<T>);

impl<K: Ord, V> OrdMap<K, V> {
    pub fn iter(&self) -> CountingIter<ordmap::Iter<'_, K, V, DefaultSharedPtr>> {
        CountingIter(self.0.iter())
    }

    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    pub fn range<R, Q>(&self, range: R) -> CountingIter<ordmap::RangedIter<'_, K, V, DefaultSharedPtr>>
    where
        R: RangeBounds<Q>,
        K: Borrow<Q>,
        Q: Ord + ?Sized,
    {
        CountingIter(self.0.range(range))
    }
}

impl<K: Ord + Clone> OrdMap<K, usize> {
    /// Lowers a count, and removes it at zero.
    pub fn decrement(&mut self, key: &K) {
        match self.get_mut(key) {
            Some(count) if *count > 1 => *count -= 1,
            _ => _ = self.remove(key),
        }
    }
}

impl<T: Ord> OrdSet<T> {
    pub fn iter(&self) -> CountingIter<ordset::Iter<'_, T, DefaultSharedPtr>> {
        CountingIter(self.0.iter())
    }

    pub fn range(&self, range: impl RangeBounds<T>) -> CountingIter<ordset::RangedIter<'_, T, DefaultSharedPtr>> {
        CountingIter(self.0.range(range))
    }
}

impl<G: Ord + Clone, M: Ord + Default> OrdSet<(G, M)> {
    /// The members of a group, in their order. The default of their type must be its least value.
    pub fn group(&self, group: G) -> impl Iterator<Item = &M> {
        self.range((group.clone(), M::default())..).take_while(move |(key, _)| *key == group).map(|(_, member)| member)
    }
}

pub struct CountingIter<I>(I);

impl<I: Iterator> Iterator for CountingIter<I> {
    type Item = I::Item;

    fn next(&mut self) -> Option<I::Item> {
        visits::record();
        self.0.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl<I: DoubleEndedIterator> DoubleEndedIterator for CountingIter<I> {
    fn next_back(&mut self) -> Option<I::Item> {
        visits::record();
        self.0.next_back()
    }
}

impl<T: Ord> OrdSet<T> {
    /// Panics unless the index has exactly these entries.
    #[track_caller]
    pub(super) fn assert_entries(&self, expected: impl Iterator<Item = T>) {
        debug_assert!(self.0.iter().eq(&BTreeSet::from_iter(expected)), "an index differs from its rows");
    }
}

impl<K: Ord, V: PartialEq> OrdMap<K, V> {
    /// Panics unless the index has exactly these entries, and no key is among them twice.
    #[track_caller]
    pub(super) fn assert_entries(&self, expected: impl Iterator<Item = (K, V)>) {
        let mut count = 0;
        for (key, value) in expected {
            debug_assert!(self.0.get(&key) == Some(&value), "an index lacks a row");
            count += 1;
        }
        debug_assert_eq!(self.0.len(), count, "an index has an entry without a row");
    }

    /// Panics unless the index says how often each of these keys occurs.
    #[track_caller]
    pub(super) fn assert_counts(&self, keys: impl Iterator<Item = K>)
    where
        V: From<u8> + std::ops::AddAssign,
    {
        let mut counts = BTreeMap::new();
        keys.for_each(|key| *counts.entry(key).or_insert(V::from(0)) += V::from(1));
        self.assert_entries(counts.into_iter());
    }
}
