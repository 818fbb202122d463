//! Compares the tree with a `BTreeMap`, and counts how many values it reads.

use std::cell::Cell;
use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;

use crate::limits::MAX_KEY;
use crate::state::Key;
use crate::state::tree::{HasModifyIndex, PersistentTree};

/// A value that consists of its revision, and counts how often it is read.
#[derive(Debug, Clone, Copy, Eq)]
struct Value(u64);

thread_local! {
    static LOOKS: Cell<usize> = const { Cell::new(0) };
}

impl HasModifyIndex for Value {
    fn changed(&self) -> u64 {
        LOOKS.set(LOOKS.get() + 1);
        self.0
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        LOOKS.set(LOOKS.get() + 1);
        self.0 == other.0
    }
}

/// The number of values that `at` reads.
fn looks<T>(at: impl FnOnce() -> T) -> (usize, T) {
    LOOKS.set(0);
    let given = at();
    (LOOKS.get(), given)
}

/// The bytes that a value counts as. They do not rise with the revision.
fn size(value: u64) -> u32 {
    (value * 37 % 101) as u32
}

type Model = BTreeMap<Vec<u8>, u64>;

fn tree(model: &Model) -> PersistentTree<Value> {
    let mut tree = PersistentTree::default();
    model
        .iter()
        .for_each(|(key, value)| assert_eq!(tree.insert(Key::from(&key[..]), Value(*value), size(*value)), None));
    tree
}

/// Keys that differ at all kinds of positions: at their ends, and in the upper and the lower bits of a byte.
fn key() -> impl Strategy<Value = Vec<u8>> {
    vec(proptest::sample::select(&[0x00, 0x0f, 0x10, 0x61, 0x62, 0xff][..]), 0..5)
}

fn compare(tree: &PersistentTree<Value>, model: &Model, prefix: &[u8], after: &[u8]) {
    let under = || model.iter().filter(|(key, _)| key.starts_with(prefix));
    let given = |after| tree.range(prefix, after).map(|(key, value)| (key.as_bytes(), value.0));
    assert!(given(None).eq(under().map(|(key, value)| (&key[..], *value))));
    assert!(given(Some(after)).eq(under().filter(|(key, _)| &key[..] > after).map(|(key, value)| (&key[..], *value))));
    assert_eq!(tree.newest(prefix), under().map(|(_, value)| *value).max());
    let newer = tree.newer(prefix, 25).map(|(key, _)| key.as_bytes());
    assert!(newer.eq(under().filter(|(_, value)| **value > 25).map(|(key, _)| &key[..])));
    assert_eq!(tree.get(after).map(|value| value.0), model.get(after).copied());
    let prefixes = tree.prefixes_of(after).map(|(key, _)| key.as_bytes());
    assert!(prefixes.eq(model.keys().filter(|key| after.starts_with(key)).map(|key| &key[..])));
    assert_eq!(tree.len(), model.len());
    assert_eq!(tree.sums(prefix), (under().count(), under().map(|(_, value)| u64::from(size(*value))).sum()));
    assert_eq!(tree.size_of(after), model.get(after).copied().map(size));
    tree.assert_sums();
    assert!((0..).map_while(|position| tree.nth_key(position)).map(Key::as_bytes).eq(model.keys()));
}

fn check_split(whole: &PersistentTree<Value>, model: &Model, prefix: &[u8]) {
    let (inside, outside): (Model, Model) = model.clone().into_iter().partition(|(key, _)| key.starts_with(prefix));
    let mut remaining = whole.clone();
    let removed = remaining.split_off(prefix);
    assert_eq!(whole.count(prefix), inside.len());
    assert_eq!(format!("{:?}", [removed, remaining]), format!("{:?}", [tree(&inside), tree(&outside)]));
}

/// The group of a key: its bytes up to the first `a` after the prefix.
fn group<'a>(key: &'a [u8], prefix: &[u8]) -> &'a [u8] {
    key[prefix.len()..].iter().position(|byte| *byte == b'a').map_or(key, |at| &key[..=prefix.len() + at])
}

fn check_groups(tree: &PersistentTree<Value>, model: &Model, prefix: &[u8]) {
    let mut sums: BTreeMap<&[u8], u32> = BTreeMap::new();
    for (key, value) in model.iter().filter(|(key, _)| key.starts_with(prefix)) {
        *sums.entry(group(key, prefix)).or_default() += size(*value);
    }
    let found =
        Vec::from_iter(tree.largest_groups(prefix, b"a", 100).into_iter().map(|it| group(it.as_bytes(), prefix)));
    assert!(found.is_sorted_by(|a, b| sums[a] >= sums[b]), "the largest come first");
    assert_eq!(found.len(), sums.len());
    assert!(sums.keys().all(|group| found.contains(group)));
}

/// A list that shows only the first of all keys that share `length` bytes.
fn check_skipping(tree: &PersistentTree<Value>, model: &Model, length: usize) {
    let mut expected: Vec<&[u8]> = model.keys().map(|key| &key[..]).collect();
    expected.dedup_by_key(|key| key.get(..length).unwrap_or(key));
    let mut rows = tree.range(b"", None);
    let mut found = Vec::new();
    while let Some((key, _)) = rows.next() {
        found.push(key.as_bytes());
        if key.as_bytes().len() >= length {
            rows.skip_alike(length);
        }
    }
    assert_eq!(found, expected);
}

fn check_changes(
    (new, new_model): (&PersistentTree<Value>, &Model),
    (old, old_model): (&PersistentTree<Value>, &Model),
) {
    let mut expected: BTreeMap<&[u8], Option<u64>> = BTreeMap::new();
    let written = new_model.iter().filter(|(key, value)| old_model.get(*key) != Some(value));
    expected.extend(old_model.keys().filter(|key| !new_model.contains_key(*key)).map(|key| (&key[..], None)));
    expected.extend(written.map(|(key, value)| (&key[..], Some(*value))));
    let mut found = Vec::new();
    new.changes(old, &mut |key, value| found.push((key.as_bytes().to_vec(), value.map(|value| value.0))));
    let found = found.iter().map(|(key, value)| (&key[..], *value));
    assert!(found.eq(expected), "in order, and each once");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, rng_seed: proptest::test_runner::RngSeed::Fixed(134), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_tree_is_a_map_and_its_clones_stay_as_they_are(
        // A revision can also go back, because reads of the past undo changes.
        changes in vec((key(), proptest::option::weighted(0.7, 1..50u64)), 1..60),
        looked_at in vec((key(), key()), 1..5),
    ) {
        let (mut now, mut model) = (PersistentTree::default(), Model::new());
        let mut versions = vec![(now.clone(), model.clone())];
        for (number, (key, value)) in changes.into_iter().enumerate() {
            let (old, expected) = match value {
                Some(value) => (now.insert(Key::from(&key[..]), Value(value), size(value)), model.insert(key, value)),
                None => (now.remove(&key), model.remove(&key)),
            };
            assert_eq!(old.map(|old| old.0), expected);
            if number % 4 == 0 {
                versions.push((now.clone(), model.clone()));
            }
        }
        versions.push((now, model));
        for (version, model) in &versions {
            looked_at.iter().for_each(|(prefix, after)| compare(version, model, prefix, after));
            check_split(version, model, &looked_at[0].0);
            check_groups(version, model, &looked_at[0].0);
            check_groups(version, model, b"");
            (1..4).for_each(|length| check_skipping(version, model, length));
            // The shape of a tree depends only on its rows, not on the order of changes.
            assert_eq!(format!("{version:?}"), format!("{:?}", tree(model)));
            versions.iter().for_each(|(other, other_model)| check_changes((version, model), (other, other_model)));
        }
    }
}

#[test]
fn a_look_costs_the_depth_and_not_the_size() {
    let model: Model = (0..10_000).map(|number: u64| (format!("a/{number:05}").into_bytes(), number + 1)).collect();
    let older = tree(&model);
    let mut newer = older.clone();
    newer.insert("a/05000".into(), Value(10_001), 1);

    assert_eq!(looks(|| newer.newest(b"a/")), (0, Some(10_001)));
    assert_eq!(looks(|| newer.newest(b"a/049")), (0, Some(5_000)));
    assert_eq!(looks(|| newer.range(b"a/", Some(b"a/04999")).next().map(|(_, value)| value.0)), (0, Some(10_001)));
    assert_eq!(looks(|| newer.newer(b"a/", 10_000).count()), (10, 1));
    let mut changes = 0;
    let (looks, ()) = looks(|| newer.changes(&older, &mut |_, _| changes += 1));
    assert!(changes == 1 && looks <= 10, "{changes} changes, {looks} looks: one branch has ten leaves");
}

#[test]
fn the_longest_path_takes_no_more_stack_than_the_shortest() {
    let key = vec![b'a'; MAX_KEY];
    let mut tree = PersistentTree::default();
    for length in (1..=MAX_KEY).rev() {
        tree.insert(Key::from(&key[..length]), Value(length as u64), 1);
    }
    let before = tree.clone();
    assert_eq!(tree.remove(&key), Some(Value(MAX_KEY as u64)));
    assert_eq!(tree.newest(b"a"), Some(MAX_KEY as u64 - 1));
    let mut changes = 0;
    tree.changes(&before, &mut |_, _| changes += 1);
    assert_eq!((changes, tree.range(b"", None).count()), (1, MAX_KEY - 1));
    drop(before);
    drop(tree);
}
