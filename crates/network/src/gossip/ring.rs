//! The keys of a datacenter as a value that can be merged.
//!
//! Every node has a copy, and every node can change it. Each key has numbers for its last changes. When two copies are
//! merged, the higher number counts. So all copies become equal, in whatever order nodes exchange them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::codec::stored;
use crate::error::{Error, Result};
use crate::limits;

/// Gossip keys that a node remembers, including removed keys, so that no other node can bring those back.
const KEY_MARKS: usize = 256;
/// How far `insist` jumps ahead in the numbers of changes, to overrule those that the servers have lost in a recovery.
const KEY_CHANGES_OVERRULED: u64 = 1024;

/// The known keys, and marks of removed keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MergeableKeyring(BTreeMap<KeyFingerprint, KeyringEntry>);

/// Identifies a key, also after its removal: a part of its hash.
type KeyFingerprint = [u8; 16];

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct KeyringEntry {
    /// The number of the change that added or removed the key.
    changed: u64,
    /// `None` if the key was removed. `None` is less than any key. So if a key was added and removed with the same
    /// number, it stays.
    key: Option<GossipKey>,
    /// The number of the change that chose the key. The key with the highest number is in use.
    chosen: u64,
}

/// The bytes of a key. They must never appear in a log.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct GossipKey(Vec<u8>);

impl fmt::Debug for GossipKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

stored!(MergeableKeyring, "keyring", version 1);

/// The allowed lengths of keys, in bytes.
const LENGTHS: [usize; 3] = [16, 24, 32];

fn mark(key: &[u8]) -> KeyFingerprint {
    let mut mark = [0; 16];
    mark.copy_from_slice(&Sha256::digest([b"quorate: mark of a key", key].concat())[..16]);
    mark
}

impl MergeableKeyring {
    /// The keys, the one in use first. That is the last chosen one, or the oldest if none was chosen.
    pub fn keys(&self) -> Vec<&[u8]> {
        let there = self.0.iter().filter_map(|(mark, entry)| Some((entry, mark, &entry.key.as_ref()?.0)));
        let mut keys: Vec<_> = there.collect();
        keys.sort_by_key(|(entry, mark, _)| (Reverse(entry.chosen), entry.changed, *mark));
        keys.into_iter().map(|(_, _, key)| key.as_slice()).collect()
    }

    /// Adds the key of the configuration. Returns false if the key has been removed since, and stays removed.
    pub fn configure(&mut self, key: &[u8]) -> bool {
        let first = self.keys().is_empty();
        match self.0.get(&mark(key)) {
            Some(entry) if !first => entry.key.is_some(),
            // The first key of a node has the lowest number, because others may have removed it or use another one.
            _ => {
                let changed = if first { 0 } else { self.next() };
                self.0.insert(mark(key), KeyringEntry { changed, key: Some(GossipKey(key.into())), chosen: 0 });
                true
            }
        }
    }

    /// Adds a key.
    ///
    /// # Errors
    /// [`Error::Request`] if the key has a wrong length, or if there are too many keys.
    pub fn install(&mut self, key: &[u8]) -> Result<()> {
        if !LENGTHS.contains(&key.len()) {
            return Err(Error::Request(format!("a key has 16, 24 or 32 bytes, not {}", key.len())));
        }
        let known = self.0.get(&mark(key));
        if known.is_some_and(|entry| entry.key.is_some()) {
            return Ok(());
        }
        if self.keys().len() >= limits::KEYS {
            return Err(Error::Request(format!("there are {} keys already: remove one first", limits::KEYS)));
        }
        let (changed, chosen) = (self.next(), known.map_or(0, |entry| entry.chosen));
        self.0.insert(mark(key), KeyringEntry { changed, key: Some(GossipKey(key.into())), chosen });
        Ok(())
    }

    /// Uses a key from now on.
    ///
    /// # Errors
    /// [`Error::Request`] if the key was not added before.
    pub fn choose(&mut self, key: &[u8]) -> Result<()> {
        let next = self.next();
        match self.0.get_mut(&mark(key)) {
            Some(entry) if entry.key.is_some() => entry.chosen = next,
            _ => return Err(Error::Request("this key is not installed: install it first".into())),
        }
        Ok(())
    }

    /// Removes a key. Succeeds if the key does not exist.
    ///
    /// # Errors
    /// [`Error::Request`] if the key is in use, or is only a part of a key. Success would leave the whole key valid.
    pub fn remove(&mut self, key: &[u8]) -> Result<()> {
        if self.keys().first() == Some(&key) {
            return Err(Error::Request("this key is in use: use another one first".into()));
        }
        // The first 32 characters of a key of 32 bytes are a well-formed key too.
        let is_part = !LENGTHS.contains(&key.len()) || self.keys().iter().any(|whole| whole.starts_with(key));
        if is_part && !self.0.contains_key(&mark(key)) {
            return Err(Error::Request(
                "this is only a part of a key, so nothing was removed: give the whole key".into(),
            ));
        }
        let next = self.next();
        if let Some(entry) = self.0.get_mut(&mark(key)).filter(|entry| entry.key.is_some()) {
            (entry.changed, entry.key) = (next, None);
        }
        Ok(())
    }

    /// Uses an installed key and removes the `others`, also against a copy with changes that this one has never seen.
    pub(super) fn insist(&mut self, key: &[u8], others: &[Vec<u8>]) {
        let number = self.next().saturating_add(KEY_CHANGES_OVERRULED);
        let mut changes = MergeableKeyring::default();
        changes
            .0
            .extend(others.iter().map(|other| (mark(other), KeyringEntry { changed: number, key: None, chosen: 0 })));
        changes.0.insert(mark(key), KeyringEntry { changed: number, key: Some(GossipKey(key.into())), chosen: number });
        self.join(&changes);
    }

    /// Whether the other copy has keys, and the two know no key in common, not even a removed one.
    pub(super) fn is_unrelated(&self, other: &MergeableKeyring) -> bool {
        !other.keys().is_empty() && !other.0.keys().any(|mark| self.0.contains_key(mark))
    }

    /// Whether this keyring is just what `configure` makes of an empty one, but with another key than `key`.
    pub(super) fn has_only_another(&self, key: &[u8]) -> bool {
        let mut first = MergeableKeyring::default();
        self.keys().first().is_some_and(|primary| *primary != key && first.configure(primary) && first == *self)
    }

    /// Marks an unknown key as removed before all changes. So the mark yields to any node that has the key.
    pub(super) fn presume_removed(&mut self, key: &[u8]) {
        self.0.entry(mark(key)).or_insert(KeyringEntry { changed: 0, key: None, chosen: 0 });
    }

    /// Merges another copy into this one.
    pub fn join(&mut self, other: &MergeableKeyring) {
        let mut joined = self.clone();
        for (mark, theirs) in &other.0 {
            let ours = joined.0.entry(*mark).or_insert_with(|| theirs.clone());
            // For each key, the later addition or removal wins, and independently of that the later choice.
            let chosen = ours.chosen.max(theirs.chosen);
            if (theirs.changed, &theirs.key) > (ours.changed, &ours.key) {
                *ours = theirs.clone();
            }
            ours.chosen = chosen;
        }
        // Forget the oldest removals. If there are too many keys even without any, ignore the other copy.
        while joined.0.len() > KEY_MARKS {
            let oldest =
                joined.0.iter().filter(|(_, entry)| entry.key.is_none()).min_by_key(|(_, entry)| entry.changed);
            let Some(oldest) = oldest.map(|(mark, _)| *mark) else { return };
            joined.0.remove(&oldest);
        }
        // If two operators remove each other's key at the same time, no key would be left, and nodes would communicate
        // without encryption.
        if !joined.keys().is_empty() {
            *self = joined;
        }
    }

    /// The number of the next change.
    fn next(&self) -> u64 {
        self.0.values().map(|entry| entry.changed.max(entry.chosen)).max().map_or(1, |last| last.saturating_add(1))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn key(number: u8) -> Vec<u8> {
        vec![number; 16]
    }

    fn ring(number: u8) -> MergeableKeyring {
        let mut ring = MergeableKeyring::default();
        assert!(ring.configure(&key(number)));
        ring
    }

    #[test]
    fn a_key_is_replaced_in_three_steps() {
        let mut ring = ring(1);
        assert!(ring.choose(&key(2)).is_err() && ring.remove(&key(1)).is_err() && ring.install(b"short").is_err());
        ring.install(&key(2)).unwrap();
        assert_eq!(ring.keys(), [&key(1), &key(2)]);
        ring.choose(&key(2)).unwrap();
        ring.remove(&key(1)).unwrap();
        ring.remove(&key(1)).unwrap();
        assert_eq!(ring.keys(), [&key(2)]);
        assert!(ring.remove(&key(2)).is_err());
        assert!(!ring.configure(&key(1)), "the old configuration brings no key back");
        assert!(!format!("{ring:?}").contains("[2, 2"), "no log shows a key");
        ring.install(&key(1)).unwrap();
        assert_eq!(ring.keys(), [&key(2), &key(1)], "an operator can");
    }

    #[test]
    fn a_node_that_was_away_learns_what_the_others_have() {
        let (mut others, away) = (ring(1), ring(1));
        others.install(&key(2)).unwrap();
        others.choose(&key(2)).unwrap();
        let mut back = away.clone();
        back.join(&others);
        assert_eq!(back, others);
        others.remove(&key(1)).unwrap();
        others.join(&away);
        assert_eq!(others.keys(), [&key(2)], "whoever was away does not bring the old key back");
    }

    #[test]
    fn a_presumed_removal_does_not_take_the_new_key_from_the_others() {
        let (mut others, mut late) = (ring(1), ring(1));
        others.install(&key(2)).unwrap();
        others.choose(&key(2)).unwrap();
        late.presume_removed(&key(2));
        assert!(!late.configure(&key(2)));
        others.join(&late);
        late.join(&others);
        assert_eq!([others.keys(), late.keys()], [[&key(2), &key(1)]; 2]);
    }

    #[test]
    fn the_last_key_stays_whatever_others_say() {
        let mut one = ring(1);
        one.install(&key(2)).unwrap();
        let mut two = one.clone();
        one.remove(&key(2)).unwrap();
        two.choose(&key(2)).unwrap();
        two.remove(&key(1)).unwrap();
        one.join(&two);
        two.join(&one);
        assert!(!one.keys().is_empty() && !two.keys().is_empty());
    }

    /// The changes of operators at any of three nodes, and the exchanges between nodes.
    #[derive(Debug, Clone)]
    enum Step {
        Install(usize, u8),
        Choose(usize, u8),
        Remove(usize, u8),
        Send(usize, usize),
    }

    fn step() -> impl Strategy<Value = Step> {
        let (node, key) = (0..3_usize, 1..4_u8);
        prop_oneof![
            (node.clone(), key.clone()).prop_map(|(node, key)| Step::Install(node, key)),
            (node.clone(), key.clone()).prop_map(|(node, key)| Step::Choose(node, key)),
            (node.clone(), key).prop_map(|(node, key)| Step::Remove(node, key)),
            (node.clone(), node).prop_map(|(from, to)| Step::Send(from, to)),
        ]
    }

    proptest! {
        #[test]
        fn all_copies_become_equal(steps in proptest::collection::vec(step(), 0..40)) {
            // A key that nobody removes. Without one, the last rule of `join` keeps copies different.
            let mut first = ring(9);
            first.install(&key(8)).unwrap();
            let mut rings = [first.clone(), first.clone(), first];
            for step in steps {
                match step {
                    Step::Install(node, number) => drop(rings[node].install(&key(number))),
                    Step::Choose(node, number) => drop(rings[node].choose(&key(number))),
                    Step::Remove(node, number) => drop(rings[node].remove(&key(number))),
                    Step::Send(from, to) => {
                        let sent = rings[from].clone();
                        rings[to].join(&sent);
                    }
                }
                prop_assert!(rings.iter().all(|ring| !ring.keys().is_empty()));
            }
            let [one, two, three] = &rings;
            let (mut forth, mut back) = (one.clone(), three.clone());
            forth.join(two);
            forth.join(three);
            back.join(two);
            back.join(one);
            prop_assert_eq!(&forth, &back);
            let again = forth.clone();
            forth.join(&back);
            prop_assert_eq!(forth, again);
        }
    }
}
