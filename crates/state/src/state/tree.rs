//! The tree behind all tables: an ordered map from byte strings to values. Cloning it copies a pointer. It also knows
//! the newest change and the bytes under every prefix, and the number of keys in every range.
//!
//! It is a radix tree with two steps for each byte. Only leaves have keys. A branch is where keys differ for the first
//! time, so it has at least two children. The shape depends only on the keys, so two versions of a tree differ only
//! where their rows differ. A change copies the branches on one path, but only those that a clone shares.
//!
//! Keys can create paths with two branches for each of their bytes. So no function here is recursive.
//!
//! This file is compiled once for each table, so it prefers loops to chains of iterators, which generate more code.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::sync::Arc;
use std::{iter, mem, slice};

use quorate_base::visits;

use super::Key;

pub(super) trait HasModifyIndex: Clone + PartialEq {
    /// The revision of the last change. Can be 0 in a table whose newest change nobody asks for.
    fn changed(&self) -> u64;
}

#[derive(Debug, Clone)]
pub(super) struct PersistentTree<V> {
    root: Option<TreeNode<V>>,
}

/// The numbers of 32 bits share a word with the tag. Inside [`TreeBranch`], the number of keys would enlarge every node.
#[derive(Debug, Clone)]
enum TreeNode<V> {
    /// With the bytes that the value counts as.
    Leaf(Key, V, u32),
    /// With the number of its keys.
    Branch(TreeBranch<V>, u32),
}

#[derive(Debug, Clone)]
struct TreeBranch<V> {
    /// The newest change in this branch.
    newest: u64,
    /// The sum of the bytes of its leaves.
    bytes: u64,
    /// In the order of their steps.
    children: Arc<[TreeNode<V>]>,
    /// A bit for each step that has a child.
    steps: u32,
    /// The number of steps that all keys in this branch share.
    position: u32,
}

/// The first step of a byte is its upper three bits, the second one its lower five. Most bytes in texts share their
/// upper bits, so paths are half as long as with two equal steps. No branch has more than 32 children.
const LOWER: u32 = 5;

/// The branches that [`PersistentTree::largest_groups`] may open for each group that it returns.
const BRANCHES_PER_GROUP: usize = 8;

/// The position at which equal keys differ.
const NOWHERE: u32 = u32::MAX;

/// The first position at which two keys differ.
fn parting(a: &[u8], b: &[u8]) -> u32 {
    let same = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    // If the bytes agree in their upper bits, the keys part only at the byte's second step.
    let lower = match (a.get(same), b.get(same)) {
        (None, None) => return NOWHERE,
        (Some(a), Some(b)) => a >> LOWER == b >> LOWER,
        _ => false,
    };
    position_of(same) + u32::from(lower)
}

/// The position of a byte's first step.
fn position_of(byte: usize) -> u32 {
    2 * byte as u32
}

/// The step of a key at a position, which selects a branch's child. An even position gives a byte's upper bits plus 1,
/// because 0 stands for the end of the key. An odd position gives its lower bits.
fn step(key: &[u8], position: u32) -> u32 {
    match key.get(position as usize / 2) {
        None => 0,
        Some(byte) if position.is_multiple_of(2) => 1 + u32::from(byte >> LOWER),
        Some(byte) => u32::from(byte & ((1 << LOWER) - 1)),
    }
}

impl<V: HasModifyIndex> TreeNode<V> {
    /// The position at which the keys in this node differ.
    fn position(&self) -> u32 {
        match self {
            TreeNode::Leaf(..) => NOWHERE,
            TreeNode::Branch(branch, _) => branch.position,
        }
    }

    fn newest(&self) -> u64 {
        match self {
            TreeNode::Leaf(_, value, _) => value.changed(),
            TreeNode::Branch(branch, _) => branch.newest,
        }
    }

    fn len(&self) -> usize {
        match self {
            TreeNode::Leaf(..) => 1,
            TreeNode::Branch(_, len) => *len as usize,
        }
    }

    fn bytes(&self) -> u64 {
        match self {
            TreeNode::Leaf(_, _, bytes) => u64::from(*bytes),
            TreeNode::Branch(branch, _) => branch.bytes,
        }
    }

    fn first(&self) -> &Key {
        self.nearest(b"").0
    }

    /// Whether both nodes are the same part of two versions of a tree.
    fn is(&self, other: &Self) -> bool {
        match (self, other) {
            (TreeNode::Leaf(key, value, _), TreeNode::Leaf(other, other_value, _)) => {
                key == other && value == other_value
            }
            (TreeNode::Branch(branch, _), TreeNode::Branch(other, _)) => Arc::ptr_eq(&branch.children, &other.children),
            _ => false,
        }
    }

    /// The child on the way to a key that changes. Updates the newest change and the sizes of the branch.
    fn towards(&mut self, key: &[u8], changed: u64, is_new: bool, growth: i64) -> &mut TreeNode<V> {
        match self {
            TreeNode::Branch(branch, len) => {
                branch.newest = branch.newest.max(changed);
                branch.bytes = branch.bytes.saturating_add_signed(growth);
                *len += u32::from(is_new);
                let at = branch.rank(step(key, branch.position));
                &mut Arc::make_mut(&mut branch.children)[at]
            }
            leaf => leaf,
        }
    }

    /// An iterator over all keys in this node.
    fn all(&self) -> UnvisitedChildren<'_, V> {
        (0, slice::from_ref(self).iter())
    }

    /// The stack of a `TreeIter` over the keys that are greater than `key`.
    fn above(&self, key: &[u8]) -> Vec<UnvisitedChildren<'_, V>> {
        let near = self.nearest(key).0.as_bytes();
        let position = parting(near, key);
        let (mut rest, mut node) = (Vec::new(), self);
        // Follow `key` down to where it leaves the tree, and push the children to the right of its path.
        while let TreeNode::Branch(branch, _) = node
            && branch.position <= position
        {
            let step = step(key, branch.position);
            rest.push((branch.position, branch.children[branch.rank(step) + usize::from(branch.has(step))..].iter()));
            match branch.child(step) {
                Some(child) => node = child,
                None => return rest,
            }
        }
        // All keys in this node differ from `key` at the same position as `near`, so all are greater or none is.
        if near > key {
            rest.push(node.all());
        }
        rest
    }

    /// The leaf whose key shares the most steps with `key`. If there are several, any of them.
    fn nearest(&self, key: &[u8]) -> (&Key, &V, u32) {
        let mut node = self;
        loop {
            match node {
                TreeNode::Leaf(key, value, bytes) => return (key, value, *bytes),
                TreeNode::Branch(branch, _) => {
                    let step = step(key, branch.position);
                    let at = if branch.has(step) { branch.rank(step) } else { 0 };
                    node = &branch.children[at];
                }
            }
        }
    }
}

impl<V: HasModifyIndex> TreeBranch<V> {
    /// A branch with two children, given with their steps.
    fn of(position: u32, [(a_step, a), (b_step, b)]: [(u32, TreeNode<V>); 2]) -> TreeNode<V> {
        TreeBranch::node(position, 1 << a_step | 1 << b_step, Arc::new(if a_step < b_step { [a, b] } else { [b, a] }))
    }

    fn node(position: u32, steps: u32, children: Arc<[TreeNode<V>]>) -> TreeNode<V> {
        let (mut newest, mut bytes, mut len) = (0, 0, 0);
        for child in &*children {
            newest = child.newest().max(newest);
            bytes += child.bytes();
            len += child.len() as u32;
        }
        TreeNode::Branch(TreeBranch { newest, bytes, children, steps, position }, len)
    }

    fn has(&self, step: u32) -> bool {
        self.steps & 1 << step != 0
    }

    /// The index of a step's child in `children`: the number of lower steps that have one.
    fn rank(&self, step: u32) -> usize {
        (self.steps & ((1 << step) - 1)).count_ones() as usize
    }

    fn child(&self, step: u32) -> Option<&TreeNode<V>> {
        if self.has(step) { self.children.get(self.rank(step)) } else { None }
    }

    /// The same branch with another child for a step, or with none.
    fn with(&self, step: u32, child: Option<TreeNode<V>>) -> TreeNode<V> {
        let (before, after) = self.children.split_at(self.rank(step));
        let after = &after[usize::from(self.has(step))..];
        let steps = if child.is_some() { self.steps | 1 << step } else { self.steps & !(1 << step) };
        let mut children = Vec::with_capacity(steps.count_ones() as usize);
        children.extend_from_slice(before);
        if let Some(child) = child {
            children.push(child);
        }
        children.extend_from_slice(after);
        TreeBranch::node(self.position, steps, children.into())
    }
}

impl<V> Default for PersistentTree<V> {
    fn default() -> Self {
        PersistentTree { root: None }
    }
}

impl<V: HasModifyIndex> PersistentTree<V> {
    /// Writes a value that counts as `size` bytes, and returns the old one.
    pub fn insert(&mut self, key: Key, value: V, size: u32) -> Option<V> {
        let Some(root) = &mut self.root else {
            self.root = Some(TreeNode::Leaf(key, value, size));
            return None;
        };
        let bytes = key.as_bytes();
        // The most similar key tells at which position the new one leaves the tree. `NOWHERE` means that it exists.
        let (near, old, old_size) = root.nearest(bytes);
        let (position, changed) = (parting(near.as_bytes(), bytes), value.changed());
        if position == NOWHERE && old.changed() > changed {
            // The loop below can only raise `newest` in the branches on the path. Removing the key first recomputes it.
            let old = self.remove(bytes);
            self.insert(key, value, size);
            return old;
        }
        let (near_step, own_step) = (step(near.as_bytes(), position), step(bytes, position));
        let is_new = position != NOWHERE;
        let growth = i64::from(size) - if is_new { 0 } else { i64::from(old_size) };
        let mut node = root;
        while node.position() < position {
            node = node.towards(bytes, changed, is_new, growth);
        }
        let leaf = TreeNode::Leaf(key, value, size);
        match node {
            TreeNode::Leaf(_, old, _) if !is_new => {
                let old = old.clone();
                *node = leaf;
                return Some(old);
            }
            // A branch at this position gets one more child. Otherwise a new branch joins the old node and the leaf.
            TreeNode::Branch(branch, _) if branch.position == position => *node = branch.with(own_step, Some(leaf)),
            _ => *node = TreeBranch::of(position, [(near_step, node.clone()), (own_step, leaf)]),
        }
        None
    }

    pub fn remove(&mut self, key: &[u8]) -> Option<V> {
        let mut path = Vec::new();
        let mut node = self.root.as_ref()?;
        while let TreeNode::Branch(branch, _) = node {
            let step = step(key, branch.position);
            path.push((branch, step));
            node = branch.child(step)?;
        }
        let TreeNode::Leaf(leaf_key, old, _) = node else { return None };
        if leaf_key.as_bytes() != key {
            return None;
        }
        let old = old.clone();
        self.root = without(path);
        Some(old)
    }

    /// The values with a prefix. It shares them with this tree, so the cost does not depend on their number.
    pub fn part(&self, prefix: &[u8]) -> PersistentTree<V> {
        PersistentTree { root: self.under(prefix).cloned() }
    }

    /// Removes the values with a prefix, and returns them. The cost does not depend on their number.
    pub fn split_off(&mut self, prefix: &[u8]) -> PersistentTree<V> {
        let Some(removed) = self.under(prefix).cloned() else { return PersistentTree::default() };
        let mut path = Vec::new();
        let mut node = self.root.as_ref();
        while let Some(TreeNode::Branch(branch, _)) = node
            && branch.position < position_of(prefix.len())
        {
            let step = step(prefix, branch.position);
            path.push((branch, step));
            node = branch.child(step);
        }
        self.root = without(path);
        PersistentTree { root: Some(removed) }
    }
}

/// The root of a tree without the node at the end of a path. `path` has each branch from the root down, with the step
/// taken there. The branches are rebuilt from the bottom up.
fn without<V: HasModifyIndex>(mut path: Vec<(&TreeBranch<V>, u32)>) -> Option<TreeNode<V>> {
    let mut rest = None;
    while let Some((branch, step)) = path.pop() {
        // A branch with one child is replaced by this child.
        rest = Some(match branch.with(step, rest) {
            TreeNode::Branch(branch, _) if branch.children.len() == 1 => branch.children[0].clone(),
            node => node,
        });
    }
    rest
}

impl<V: HasModifyIndex> PersistentTree<V> {
    pub fn len(&self) -> usize {
        self.root.as_ref().map_or(0, TreeNode::len)
    }

    pub fn get(&self, key: &[u8]) -> Option<&V> {
        visits::record();
        let (leaf_key, value, _) = self.root.as_ref()?.nearest(key);
        (leaf_key.as_bytes() == key).then_some(value)
    }

    /// The values whose keys are prefixes of this key, or equal to it, from the shortest on. It descends only once.
    pub fn prefixes_of<'a>(&'a self, key: &[u8]) -> impl Iterator<Item = (&'a Key, &'a V)> {
        let mut next = self.root.as_ref();
        iter::from_fn(move || {
            while let Some(node) = next.take() {
                let mut candidate = Some(node);
                if let TreeNode::Branch(branch, _) = node {
                    // A key that ends at a branch is its child for the step 0.
                    let step = step(key, branch.position);
                    next = branch.child(step);
                    candidate = if step == 0 { None } else { branch.child(0) };
                }
                if let Some(TreeNode::Leaf(prefix, value, _)) = candidate {
                    visits::record();
                    if key.starts_with(prefix.as_bytes()) {
                        return Some((prefix, value));
                    }
                }
            }
            None
        })
    }

    /// The newest change of the values with a prefix, or `None` if there are none.
    pub fn newest(&self, prefix: &[u8]) -> Option<u64> {
        self.under(prefix).map(TreeNode::newest)
    }

    /// The values with a prefix, from the first key after `after` on.
    pub fn range(&self, prefix: &[u8], after: Option<&[u8]>) -> TreeIter<'_, V> {
        let rest = match (self.under(prefix), after) {
            (None, _) => Vec::new(),
            (Some(node), None) => vec![node.all()],
            (Some(node), Some(after)) => node.above(after),
        };
        TreeIter { rest }
    }

    /// The values with a prefix that have changed after a revision. It skips the branches without any.
    pub fn newer(&self, prefix: &[u8], revision: u64) -> impl Iterator<Item = (&Key, &V)> + use<'_, V> {
        let mut parts = Vec::from_iter(self.under(prefix));
        iter::from_fn(move || {
            loop {
                if parts.last()?.newest() <= revision {
                    parts.pop();
                } else if let Some(found) = take_apart(&mut parts) {
                    return Some(found);
                }
            }
        })
    }

    /// The values from a key on.
    pub fn starting_at(&self, key: &[u8]) -> impl Iterator<Item = (&Key, &V)> + use<'_, V> {
        let exact =
            self.root.as_ref().map(|root| root.nearest(key)).filter(|(leaf_key, ..)| leaf_key.as_bytes() == key);
        exact.map(|(key, value, _)| (key, value)).into_iter().chain(self.range(b"", Some(key)))
    }

    /// The number of values with a prefix. The cost does not depend on that number.
    pub fn count(&self, prefix: &[u8]) -> usize {
        self.under(prefix).map_or(0, TreeNode::len)
    }

    /// The number and the bytes of the values with a prefix. The cost does not depend on that number.
    pub fn sums(&self, prefix: &[u8]) -> (usize, u64) {
        self.under(prefix).map_or((0, 0), |node| (node.len(), node.bytes()))
    }

    /// The bytes that the value of a key counts as.
    pub fn size_of(&self, key: &[u8]) -> Option<u32> {
        let (leaf_key, _, size) = self.root.as_ref()?.nearest(key);
        (leaf_key.as_bytes() == key).then_some(size)
    }

    /// A key from each of the `count` groups with the most bytes under a prefix. The keys of a group are equal up to the
    /// first of the `separators` after that prefix.
    ///
    /// It opens the largest branches first, and only so many. The largest of those that stay closed each give their
    /// first group.
    pub fn largest_groups(&self, prefix: &[u8], separators: &[u8], count: usize) -> Vec<&Key> {
        let mut nodes = Vec::from_iter(self.under(prefix));
        // The bytes of the nodes that wait for their turn, and their positions in `nodes`.
        let mut waiting = BinaryHeap::from_iter(nodes.first().map(|node| (node.bytes(), 0)));
        let (mut found, mut budget) = (Vec::new(), count.saturating_mul(BRANCHES_PER_GROUP));
        while found.len() < count
            && let Some((_, next)) = waiting.pop()
        {
            visits::record();
            let (node, first) = (nodes[next], nodes[next].first());
            let shared = first.as_bytes().get(prefix.len()..node.position() as usize / 2).unwrap_or_default();
            match node {
                TreeNode::Branch(branch, _) if budget > 0 && !shared.iter().any(|byte| separators.contains(byte)) => {
                    budget -= 1;
                    for child in &*branch.children {
                        waiting.push((child.bytes(), nodes.len()));
                        nodes.push(child);
                    }
                }
                _ => found.push(first),
            }
        }
        found
    }

    /// Panics if a branch has other sums than its children.
    pub fn assert_sums(&self) {
        let mut parts = Vec::from_iter(&self.root);
        while let Some(node) = parts.pop() {
            if let TreeNode::Branch(branch, _) = node {
                let (mut len, mut bytes) = (0, 0);
                for child in &*branch.children {
                    (len, bytes) = (len + child.len(), bytes + child.bytes());
                    parts.push(child);
                }
                debug_assert_eq!((node.len(), node.bytes()), (len, bytes), "a branch has miscounted its leaves");
            }
        }
    }

    /// The number of values from a key on. The cost does not depend on that number.
    pub fn count_from(&self, key: &[u8]) -> usize {
        let mut count = usize::from(self.get(key).is_some());
        // The iterator's stack holds whole subtrees of greater keys, and each knows its size.
        for (_, nodes) in &self.range(b"", Some(key)).rest {
            for node in nodes.as_slice() {
                count += node.len();
            }
        }
        count
    }

    /// The key that has so many keys before it. The cost does not depend on that number.
    pub fn nth_key(&self, mut position: usize) -> Option<&Key> {
        let mut nodes = self.root.as_slice();
        loop {
            let (node, later) = nodes.split_first()?;
            match node {
                _ if position >= node.len() => (position, nodes) = (position - node.len(), later),
                TreeNode::Leaf(key, ..) => return Some(key),
                TreeNode::Branch(branch, _) => nodes = &branch.children,
            }
        }
    }

    /// The node with all keys that have a prefix, and no others.
    fn under(&self, prefix: &[u8]) -> Option<&TreeNode<V>> {
        let mut node = self.root.as_ref()?;
        while let TreeNode::Branch(branch, _) = node
            && branch.position < position_of(prefix.len())
        {
            node = branch.child(step(prefix, branch.position))?;
        }
        // The descent has compared only the positions with a branch. All keys here share the prefix's length, so
        // checking one is enough.
        node.nearest(prefix).0.as_bytes().starts_with(prefix).then_some(node)
    }

    /// Visits the differences from an older tree: values to write, and keys to remove. It skips what both trees share.
    pub fn changes(&self, older: &Self, visit: &mut dyn FnMut(&Key, Option<&V>)) {
        // The parts of each tree that are not compared yet. The next one is last.
        let mut new: Vec<&TreeNode<V>> = self.root.iter().collect();
        let mut old: Vec<&TreeNode<V>> = older.root.iter().collect();
        loop {
            // `Less` advances in the new tree, `Greater` in the old one, and `Equal` in both.
            let order = match (new.last(), old.last()) {
                (None, None) => return,
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(a), Some(b)) if a.is(b) => {
                    new.pop();
                    old.pop();
                    continue;
                }
                // If both parts begin with the same key, take the larger one apart first.
                (Some(a), Some(b)) => a.first().cmp(b.first()).then(a.position().cmp(&b.position())),
            };
            let written = if order.is_le() { take_apart(&mut new) } else { None };
            let removed = if order.is_ge() { take_apart(&mut old) } else { None };
            match (written, removed) {
                (Some((key, value)), _) => visit(key, Some(value)),
                (None, Some((key, _))) => visit(key, None),
                (None, None) => {}
            }
        }
    }
}

/// Takes the next leaf, or replaces the next branch with its children.
fn take_apart<'a, V>(parts: &mut Vec<&'a TreeNode<V>>) -> Option<(&'a Key, &'a V)> {
    match parts.pop()? {
        TreeNode::Leaf(key, value, _) => {
            visits::record();
            Some((key, value))
        }
        TreeNode::Branch(branch, _) => {
            parts.extend(branch.children.iter().rev());
            None
        }
    }
}

pub struct TreeIter<'a, V> {
    /// The remaining children of each branch on the path.
    rest: Vec<UnvisitedChildren<'a, V>>,
}

/// The position of a branch, and its remaining children.
type UnvisitedChildren<'a, V> = (u32, slice::Iter<'a, TreeNode<V>>);

impl<V> TreeIter<'_, V> {
    /// Skips all keys that share their first `length` bytes with the last returned key.
    pub fn skip_alike(&mut self, length: usize) {
        while self.rest.last().is_some_and(|(position, _)| *position >= position_of(length)) {
            self.rest.pop();
        }
    }
}

impl<'a, V> Iterator for TreeIter<'a, V> {
    type Item = (&'a Key, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        visits::record();
        loop {
            let (_, nodes) = self.rest.last_mut()?;
            match nodes.next() {
                None => drop(self.rest.pop()),
                Some(TreeNode::Leaf(key, value, _)) => return Some((key, value)),
                Some(TreeNode::Branch(branch, _)) => self.rest.push((branch.position, branch.children.iter())),
            }
        }
    }
}

/// By default, dropping a branch would drop its children recursively. This loop drops them without recursion.
impl<V> Drop for TreeBranch<V> {
    fn drop(&mut self) {
        let mut doomed = Vec::new();
        orphan(&mut self.children, &mut doomed);
        while let Some(mut children) = doomed.pop() {
            orphan(&mut children, &mut doomed);
        }
    }
}

/// Moves the children of the branches in `nodes` to `doomed` if no other tree shares them, so that dropping `nodes`
/// does not recurse.
fn orphan<V>(nodes: &mut Arc<[TreeNode<V>]>, doomed: &mut Vec<Arc<[TreeNode<V>]>>) {
    for node in Arc::get_mut(nodes).into_iter().flatten() {
        if let TreeNode::Branch(branch, _) = node
            && Arc::strong_count(&branch.children) == 1
        {
            doomed.push(mem::take(&mut branch.children));
        }
    }
}

// The overheads of rows in `footprint.rs` rely on this size.
#[cfg(all(test, target_pointer_width = "64"))]
const _: () = assert!(size_of::<TreeNode<Arc<u64>>>() == 48);
