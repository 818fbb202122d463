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

    /// Whether a check-and-set fails because it takes a slot on which a client may still rely.
    pub(super) fn takes_reserved_slot(&self, key: &str, value: &str) -> bool {
        let Some(prefix) = prefix_of(key) else { return false };
        let added = &holders(value) - &self.listed(key);
        let revoked =
            self.tables.revoked.iter().filter(|(lock, hold)| lock.strip_prefix(prefix) == Some(&hold.session));
        let reserved = BTreeSet::from_iter(revoked.clone().filter(|it| it.1.is_slot).map(|it| it.1.session.clone()));
        let is_full = (&holders(value) | &reserved).len() as u64 > number(&parse(value)["Limit"]);
        !added.is_empty()
            && (self.is_delayed(&slots(prefix))
                || revoked.into_iter().any(|(_, hold)| added.contains(&hold.session))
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
