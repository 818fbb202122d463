//! What the servers know of Consul's recipe for semaphores (G1, G1.8).
//!
//! A contender locks `PREFIX/SESSION`, and `PREFIX/.lock` lists the holders. The generator writes that list only as JSON.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;

use super::Model;
use crate::request::{number, text};

/// The flags of a semaphore's keys.
pub const SEMAPHORE_FLAGS: u64 = 0xe0f6_9a2b_aa41_4de0;

/// The prefix of a list, with its last slash.
fn prefix_of(list: &str) -> Option<&str> {
    list.strip_suffix(".lock").filter(|prefix| prefix.ends_with('/'))
}

/// The name under which the slots of a semaphore are delayed. No key begins like it.
fn slots(prefix: &str) -> String {
    format!("\0{prefix}")
}

/// Null unless the value, which is in base64, is JSON.
fn parse(value: &str) -> Value {
    serde_json::from_slice(&BASE64_STANDARD.decode(value).unwrap_or_default()).unwrap_or_default()
}

fn holders(value: &str) -> BTreeSet<String> {
    parse(value)["Holders"].as_object().into_iter().flatten().map(|(id, _)| id.clone()).collect()
}

impl Model {
    fn listed(&self, list: &str) -> BTreeSet<String> {
        self.tables.keys.get(list).map(|row| holders(text(&row["Value"]))).unwrap_or_default()
    }

    /// Whether this is the key of a contender whom the list names.
    pub(super) fn is_slot(&self, lock: &str, session: &str) -> bool {
        lock.strip_suffix(session).is_some_and(|prefix| self.listed(&format!("{prefix}.lock")).contains(session))
    }

    /// The contenders that leave a semaphore if this key gets a new value, or with `None` is deleted.
    pub(super) fn dropped_holders(&self, key: &str, value: Option<&str>) -> BTreeSet<String> {
        let Some(prefix) = prefix_of(key) else { return BTreeSet::new() };
        let mut dropped = &self.listed(key) - &value.map(holders).unwrap_or_default();
        dropped.retain(|id| self.holder(&format!("{prefix}{id}")) == Some(id));
        dropped
    }

    /// The sessions whose revoked holds count towards the limit of a list.
    pub(super) fn revoked_slots(&self, list: &str) -> BTreeSet<String> {
        let Some(prefix) = prefix_of(list) else { return BTreeSet::new() };
        let slots = self.tables.revoked.iter().filter(|(_, hold)| hold.is_slot);
        let contenders = slots.filter(|(lock, hold)| lock.strip_prefix(prefix) == Some(&hold.session));
        contenders.map(|(_, hold)| hold.session.clone()).collect()
    }

    /// Whether a key is a list with a slot that is held or revoked.
    pub(super) fn has_slots(&self, key: &str) -> bool {
        !self.dropped_holders(key, None).is_empty() || !self.revoked_slots(key).is_empty()
    }

    /// Whether a write fails because it takes a slot on which a client may still rely.
    pub(super) fn takes_reserved_slot(&self, key: &str, value: &str, has_cas: bool) -> bool {
        let Some(prefix) = prefix_of(key) else { return false };
        let (new, added) = (holders(value), &holders(value) - &self.listed(key));
        let mut reserved = self.revoked_slots(key);
        reserved.extend(self.dropped_holders(key, Some(value)).into_iter().filter(|id| self.leased(id).is_some()));
        let is_full = (&new | &reserved).len() as u64 > number(&parse(value)["Limit"]);
        !added.is_empty()
            && (has_cas && self.is_delayed(&slots(prefix))
                || added.iter().any(|id| self.tables.revoked.contains_key(&format!("{prefix}{id}")))
                || self.is_claimed(key, |id| new.contains(id))
                || self.has_claimed_twin(key, |id| new.contains(id))
                || is_full && !reserved.is_empty())
    }

    /// Delays a lock whose session a restore has ended. The key of a contender delays its whole semaphore.
    pub(super) fn delay_hold(&mut self, lock: &str, session: &str, duration: u64) {
        self.delay(lock, duration);
        if let Some(prefix) = lock.strip_suffix(session) {
            self.delay(&slots(prefix), duration);
        }
    }
}
