//! Delayed and revoked slots of semaphores (G1.8, G1.9, G1.11).
//!
//! A semaphore is a recipe of clients. Each contender locks `PREFIX/SESSION`, and enters its session into the list in
//! `PREFIX/.lock` by a check-and-set. It first removes the sessions that have ended. A restore ends all sessions before
//! their leases, so the slots seem free while their holders still run. During the delay, a check-and-set that adds a
//! session to the list therefore fails, which every client takes for a lost race. Any such write fails if the list has no
//! room beside the slots of [revoked](super::revoked) sessions.
//!
//! Clients write the list in several forms. All of them have the ids of the sessions as text.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::Deserialize;
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use super::refusal::{Refusal, Result};
use super::txn::KvVerb;
use super::{CommandExecution, Key, LogTime, State, twins};
use crate::limits::LOCK_VALUE_ABOVE_QUOTA;

/// A semaphore's list of holders may exceed [`LOCK_VALUE_ABOVE_QUOTA`] by this many bytes per holder.
const SEMAPHORE_SLOT_BYTES: usize = 64;

/// The last segment of the key with the holders.
const HOLDERS: &[u8] = b".lock";
/// The flags that Consul's clients give the keys of a semaphore.
const FLAGS: u64 = 0xe0f6_9a2b_aa41_4de0;
/// The beginning of the key of a semaphore's delay. A lock-delay of `PREFIX/.lock` does not keep clients from writing it.
const DELAY: &[u8] = b"\0semaphore\0";

/// The prefix of the semaphore, if this is the key of a session that contends for one.
fn prefix_of(key: &Key, session: Uuid) -> Option<&[u8]> {
    let mut text = [0; Hyphenated::LENGTH];
    key.as_bytes().strip_suffix(session.hyphenated().encode_lower(&mut text).as_bytes())
}

/// The key of the delay that a held key causes, if its session contends for a semaphore.
pub(super) fn delay_key(key: &Key, session: Uuid) -> Option<Key> {
    prefix_of(key, session).map(|prefix| Key::from(&[DELAY, prefix].concat()[..]))
}

/// The prefix of the semaphore, if this key can be its list.
pub(super) fn prefix_of_list(key: &Key) -> Option<&[u8]> {
    key.as_bytes().strip_suffix(HOLDERS).filter(|prefix| is_folder(prefix))
}

/// The key of the list, if this is the key of a session that contends for a semaphore.
pub(super) fn list_of(key: &Key, session: Uuid) -> Option<Key> {
    prefix_of(key, session).filter(|prefix| is_folder(prefix)).map(|prefix| Key::from(&[prefix, HOLDERS].concat()[..]))
}

/// The key of the list in the same folder as a key.
pub(super) fn list_beside(key: &Key) -> Key {
    let length = key.as_bytes().iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1);
    Key::from(&[&key.as_bytes()[..length], HOLDERS].concat()[..])
}

/// The key with which a session contends for the semaphore with this list.
pub(super) fn contender_key(list: &Key, session: Uuid) -> Key {
    let prefix = prefix_of_list(list).unwrap_or_default();
    Key::from(&[prefix, session.to_string().as_bytes()].concat()[..])
}

fn is_folder(prefix: &[u8]) -> bool {
    prefix.last().is_none_or(|last| *last == b'/')
}

/// How many holders a list allows. A list that does not say so allows none.
fn limit_of(value: &[u8]) -> usize {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct List {
        limit: usize,
    }
    serde_json::from_slice::<List>(value).map_or(0, |list| list.limit)
}

/// The UUIDs that appear as text anywhere in a value, whatever its format.
pub(super) fn ids_in(value: &[u8]) -> BTreeSet<Uuid> {
    // A cheap test before parsing: a UUID has its first hyphen after 8 digits.
    let texts = value.windows(Hyphenated::LENGTH).filter(|text| text[8] == b'-' && text[9].is_ascii_hexdigit());
    texts.filter_map(|text| Uuid::try_parse_ascii(text).ok()).collect()
}

impl State {
    /// The key of the list, if a key is held by a session that contends for a semaphore.
    pub fn semaphore_of(&self, key: &Key) -> Option<Key> {
        list_of(key, self.kv.get(key.as_bytes())?.holder?.session)
    }

    /// The number of slots of the semaphore with this list, and the keys of their holders. `None` if the key is no list.
    pub fn slots(&self, list: &Key) -> Option<(usize, BTreeSet<Key>)> {
        let limit = Some(limit_of(&self.kv.get(list.as_bytes())?.value)).filter(|limit| *limit > 0)?;
        let alive = self.listed_in(list).into_iter().filter(|id| self.sessions().get(*id).is_some());
        Some((limit, alive.map(|id| contender_key(list, id)).collect()))
    }

    /// Whether a key is the list of a semaphore with slots that are delayed or revoked, as of the last entry.
    pub fn is_delayed_semaphore(&self, key: &Key) -> bool {
        self.delays_slots(key, self.log_time)
            || self.revoked.has_slots(key)
            || (prefix_of_list(key).is_some() && self.is_leased_as_lock(key, |_| false))
    }

    /// Whether `key` is the list of a semaphore whose slots a restore still delays.
    fn delays_slots(&self, key: &Key, now: LogTime) -> bool {
        let Some(prefix) = self.semaphore_prefix(key) else { return false };
        self.delays.holds(&Key::from(&[DELAY, prefix].concat()[..]), now)
    }

    fn semaphore_prefix<'a>(&self, key: &'a Key) -> Option<&'a [u8]> {
        prefix_of_list(key).filter(|_| self.semantics().knows_semaphores())
    }

    /// Whether a check-and-set would give a session a slot during the delay. Holders can still leave.
    ///
    /// Sessions that have ended count, too: a client that waited during the restore does not know that its own has.
    pub(super) fn takes_delayed_slot(&self, key: &Key, value: &[u8], now: LogTime) -> bool {
        self.delays_slots(key, now) && !ids_in(value).is_subset(&self.listed_in(key))
    }

    /// Whether a write would give a session a slot on which the holder of an exact session may still rely.
    fn takes_leased_slot(&self, list: &Key, value: &[u8]) -> bool {
        if !self.semantics().revokes_holds() {
            return false;
        }
        let (before, mut holders) = (self.listed_in(list), ids_in(value));
        // A write that adds no holder takes no slot.
        if holders.is_subset(&before) {
            return false;
        }
        // A revoked session may not come back into the list, and nobody may enter while the name is in use as a plain
        // lock.
        let returns = holders.difference(&before).any(|id| self.revoked_hold(&contender_key(list, *id)).is_some());
        if returns || self.is_leased_as_lock(list, |id| holders.contains(&id)) {
            return true;
        }
        // Revoked sessions keep their slots until their leases end, including those that this write revokes by dropping
        // them. The new holders must fit beside them.
        let dropped = self.dropped_holders(list, &before, value).into_iter().filter(|id| self.is_revocable(*id));
        let reserved = Vec::from_iter(dropped.chain(self.revoked.slots_of(list)));
        !reserved.is_empty() && {
            holders.extend(reserved);
            holders.len() > limit_of(value)
        }
    }

    /// Whether another session relies on a semaphore's name as a lock for one holder.
    fn is_leased_as_lock(&self, list: &Key, is_own: impl Fn(Uuid) -> bool) -> bool {
        twins::of(list).chain([list.clone()]).any(|lock| self.is_claimed(&lock, &is_own))
    }

    /// Whether a key is the list of a semaphore with a slot on which another exact session may rely.
    pub(super) fn has_leased_slots(&self, key: &Key, session: Uuid) -> bool {
        self.revoked.has_slots(key)
            || self.slot_holders(key).into_iter().any(|id| id != session && self.is_revocable(id))
    }

    /// The sessions that a list names.
    pub(super) fn listed_in(&self, list: &Key) -> BTreeSet<Uuid> {
        self.kv.get(list.as_bytes()).map(|row| ids_in(&row.value)).unwrap_or_default()
    }

    /// The sessions that hold a slot, if a key is the list of a semaphore. They are those that an empty list would
    /// drop.
    pub(super) fn slot_holders(&self, key: &Key) -> Vec<Uuid> {
        prefix_of_list(key).map_or(Vec::new(), |_| self.dropped_holders(key, &self.listed_in(key), b""))
    }

    /// The sessions of a list that its new value drops while they still hold their keys.
    pub(super) fn dropped_holders(&self, list: &Key, listed: &BTreeSet<Uuid>, new: &[u8]) -> Vec<Uuid> {
        let contends = |id: &Uuid| self.kv.holder(&contender_key(list, *id)).is_some_and(|it| it.session == *id);
        listed.difference(&ids_in(new)).copied().filter(contends).collect()
    }

    /// [`KvTable::set`](super::KvTable::set) with the rules of semaphores.
    pub(super) fn set_key(
        &mut self,
        key: &Key,
        value: &Bytes,
        flags: u64,
        cas: Option<u64>,
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        // A stale write fails anyway, and need not read the list.
        let is_current = || cas.is_none_or(|cas| cas == self.kv.get(key.as_bytes()).map_or(0, |row| row.modify_index));
        // A write that would take a delayed or leased slot returns `false`, which clients treat as a lost race.
        if (cas.is_some() && self.takes_delayed_slot(key, value, step.time))
            || (prefix_of_list(key).is_some() && is_current() && self.takes_leased_slot(key, value))
        {
            return Ok(false);
        }
        self.kv.set(key, value, flags, cas, step)
    }

    /// Executes a verb that writes and takes no lock.
    pub(super) fn write_key(&mut self, key: &Key, verb: &KvVerb, step: &mut CommandExecution<'_>) -> Result<bool> {
        match verb {
            KvVerb::Set { value, flags } => self.set_key(key, value, *flags, None, step),
            KvVerb::Cas { value, flags, index } => self.set_key(key, value, *flags, Some(*index), step),
            KvVerb::Delete => self.kv.delete(key, None, step),
            KvVerb::DeleteCas(index) => self.kv.delete(key, Some(*index), step),
            KvVerb::DeleteTree => self.kv.delete_tree(key, step),
            _ => Err(Refusal::VerbNotFenceable),
        }
    }

    /// Whether this is a contender's own key, which no earlier session can have held. Consul's clients give up if they
    /// do not get it, and wait if they get no slot.
    pub(super) fn is_contender(&self, key: &Key, flags: u64, session: Uuid) -> bool {
        flags == FLAGS
            && self.semantics().knows_semaphores()
            && prefix_of(key, session).is_some()
            && !self.queues.waited_for(key)
            && self.revoked_hold(key).is_none()
    }

    /// Whether a value can be the list of a semaphore, which the quota does not refuse.
    pub(super) fn is_list_of_holders(&self, key: &Key, value: &[u8]) -> bool {
        let holders = self.semaphore_prefix(key).map_or(0, |_| self.sessions_in(value).len());
        holders > 0 && value.len() <= LOCK_VALUE_ABOVE_QUOTA + holders * SEMAPHORE_SLOT_BYTES
    }

    /// The existing sessions whose ids are in a value.
    fn sessions_in(&self, value: &[u8]) -> BTreeSet<Uuid> {
        ids_in(value).into_iter().filter(|id| self.sessions.get(*id).is_some()).collect()
    }
}
