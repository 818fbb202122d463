//! A map from ranges of keys to values, which finds the ranges that contain a key without visiting the others.
//!
//! It is an interval tree: an AVL tree in the order of the ranges' starts, whose nodes know the highest end below them.
//! Clients choose the ranges, so its balance must not depend on their order.

use std::cmp::Ordering;

use crate::state::Key;
use crate::state::etcd::{KeyRange, RangeEnd};

/// The first key behind a range.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum IntervalEnd {
    Before(Key),
    Open,
}

impl IntervalEnd {
    fn is_above(&self, key: &Key) -> bool {
        match self {
            IntervalEnd::Before(end) => key < end,
            IntervalEnd::Open => true,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyInterval(Key, IntervalEnd);

impl From<&KeyRange> for KeyInterval {
    fn from(KeyRange { from, end }: &KeyRange) -> KeyInterval {
        let end = match end {
            // The first key after a single key is that key with a zero byte appended.
            RangeEnd::Single => IntervalEnd::Before([from.as_bytes(), &[0]].concat().as_slice().into()),
            RangeEnd::Before(end) => IntervalEnd::Before(end.clone()),
            RangeEnd::Open => IntervalEnd::Open,
        };
        KeyInterval(from.clone(), end)
    }
}

pub(super) struct IntervalTree<V>(Option<Box<IntervalTreeNode<V>>>);

struct IntervalTreeNode<V> {
    interval: KeyInterval,
    value: V,
    /// The lower and the higher intervals.
    children: [IntervalTree<V>; 2],
    height: u8,
    /// Of this interval and all below it.
    highest_end: IntervalEnd,
}

impl<V> Default for IntervalTree<V> {
    fn default() -> Self {
        IntervalTree(None)
    }
}

impl<V: Default> IntervalTree<V> {
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Changes the value of an interval, which begins as the default. The interval stays only if `change` returns true.
    pub fn update(&mut self, interval: &KeyInterval, change: impl FnOnce(&mut V) -> bool) {
        let node = self.0.get_or_insert_with(|| {
            let (interval, highest_end) = (interval.clone(), interval.1.clone());
            Box::new(IntervalTreeNode {
                interval,
                value: V::default(),
                children: Default::default(),
                height: 1,
                highest_end,
            })
        });
        match interval.cmp(&node.interval) {
            Ordering::Equal => {
                if !change(&mut node.value) {
                    self.remove_root();
                }
            }
            order => node.children[usize::from(order.is_gt())].update(interval, change),
        }
        self.rebalance();
    }

    /// Visits each interval that contains any of these sorted keys, once. One walk serves all keys, so the cost is not
    /// the number of keys times the number of intervals.
    pub fn containing(&self, keys: &[&Key], visit: &mut impl FnMut(&V)) {
        let Some(node) = &self.0 else { return };
        // No interval of this subtree contains a key at or after its highest end.
        let keys = &keys[..keys.partition_point(|key| node.highest_end.is_above(key))];
        if keys.is_empty() {
            return;
        }
        quorate_base::visits::record();
        let KeyInterval(start, end) = &node.interval;
        node.children[0].containing(keys, visit);
        // This interval and the higher ones contain no key before `start`.
        let later = &keys[keys.partition_point(|key| *key < start)..];
        if later.first().is_some_and(|key| end.is_above(key)) {
            visit(&node.value);
        }
        node.children[1].containing(later, visit);
    }

    pub fn for_each(&self, visit: &mut impl FnMut(&V)) {
        if let Some(node) = &self.0 {
            visit(&node.value);
            node.children.iter().for_each(|child| child.for_each(visit));
        }
    }

    fn height(&self) -> u8 {
        self.0.as_ref().map_or(0, |node| node.height)
    }

    /// Replaces the root with the next higher interval, or with the lower subtree if there is none.
    fn remove_root(&mut self) {
        let Some(root) = self.0.take() else { return };
        let [lower, mut higher] = root.children;
        *self = match higher.pop_first() {
            Some(mut next) => {
                next.children = [lower, higher];
                IntervalTree(Some(next))
            }
            None => lower,
        };
    }

    fn pop_first(&mut self) -> Option<Box<IntervalTreeNode<V>>> {
        if let Some(first) = self.0.as_mut()?.children[0].pop_first() {
            self.rebalance();
            return Some(first);
        }
        let mut first = self.0.take()?;
        *self = std::mem::take(&mut first.children[1]);
        Some(first)
    }

    /// Repairs the root after a child's height has changed by at most one.
    fn rebalance(&mut self) {
        let Some(node) = &mut self.0 else { return };
        let [lower, higher] = node.children.each_ref().map(IntervalTree::height);
        if lower.abs_diff(higher) < 2 {
            return node.summarize();
        }
        // The index of the taller child. `1 - side` is the opposite side.
        let side = usize::from(higher > lower);
        let tall = &mut node.children[side];
        // If the inner grandchild is the taller one, it takes a double rotation.
        if tall.0.as_ref().is_some_and(|tall| tall.children[1 - side].height() > tall.children[side].height()) {
            tall.lift(1 - side);
        }
        self.lift(side);
    }

    /// A rotation that makes a child the root: the lower one for `side` 0, and the higher one for 1.
    fn lift(&mut self, side: usize) {
        let Some(root) = &mut self.0 else { return };
        let Some(mut other) = root.children[side].0.take() else { return };
        root.children[side] = std::mem::take(&mut other.children[1 - side]);
        root.summarize();
        // From here on, `root` is the lifted child and `other` the old root.
        std::mem::swap(root, &mut other);
        root.children[1 - side] = IntervalTree(Some(other));
        root.summarize();
    }
}

impl<V> IntervalTreeNode<V> {
    /// Recomputes the height and the highest end from the children.
    fn summarize(&mut self) {
        let children = || self.children.iter().filter_map(|child| child.0.as_deref());
        let height = children().map(|child| child.height).max().unwrap_or(0) + 1;
        let highest_end = children().map(|child| &child.highest_end).fold(&self.interval.1, Ord::max).clone();
        (self.height, self.highest_end) = (height, highest_end);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    fn is_balanced(tree: &IntervalTree<usize>) -> bool {
        tree.0.as_ref().is_none_or(|node| {
            let [lower, higher] = node.children.each_ref().map(IntervalTree::height);
            lower.abs_diff(higher) < 2 && node.height == lower.max(higher) + 1 && node.children.iter().all(is_balanced)
        })
    }

    proptest! {
        #[test]
        fn it_finds_what_a_linear_scan_finds(
            steps in vec((vec(0..4_u8, 0..3), vec(0..4_u8, 0..3), 0..400_usize, btree_set(vec(0..4_u8, 0..4), 0..4)), 1..120),
        ) {
            let (mut tree, mut model) = (IntervalTree::<usize>::default(), BTreeMap::new());
            for (number, (from, end, removed, keys)) in steps.into_iter().enumerate() {
                let range = KeyRange::new(&from, &end);
                tree.update(&KeyInterval::from(&range), |value| (*value = number, true).1);
                model.insert(KeyInterval::from(&range), (range, number));
                if let Some(removed) = model.keys().nth(removed % 40).cloned() {
                    tree.update(&removed, |_| false);
                    model.remove(&removed);
                }
                let (keys, mut found) = (Vec::from_iter(keys.iter().map(|key| Key::from(&key[..]))), Vec::new());
                tree.containing(&Vec::from_iter(&keys), &mut |value| found.push(*value));
                let expected = model.values().filter(|(range, _)| keys.iter().any(|key| range.contains(key.as_bytes())));
                prop_assert_eq!(found, Vec::from_iter(expected.map(|(_, number)| *number)));
                prop_assert!(is_balanced(&tree));
            }
        }
    }
}
