//! The remembered responses, each with the caller and the request that it belongs to.
//!
//! The key of a row is the incarnation, the sequence, and then the fingerprint and the token of the [`EntryCaller`], as
//! far as it has them. The sequence is big-endian, so that the order of the keys is the order of the numbers.

use std::cmp::Reverse;

use uuid::Uuid;

use super::shares::RequestIdOwner;
use crate::limits::{MAX_RESPONSE_BYTES, SMALL_RESPONSE};
use crate::state::formats::Semantics;
use crate::state::index::{OrdMap, OrdSet};
use crate::state::table::Table;
use crate::state::{CommandReply, CommandResponse, EncodedResponse, EntryCaller, Key, RequestId};

/// The length of an incarnation and a sequence.
const ID: usize = 24;

#[derive(Debug, Clone, PartialEq, Default)]
pub(in crate::state) struct Responses {
    pub rows: Table<EncodedResponse>,
    /// The rows above [`SMALL_RESPONSE`], by size. Derived from the rows, not stored.
    large: OrdSet<(u64, Key)>,
    /// The same rows by their token, with the largest first.
    large_by_owner: OrdSet<(RequestIdOwner, Reverse<u64>, Key)>,
    /// The size of those rows for each token, and the tokens by that size.
    large_bytes: OrdMap<RequestIdOwner, u64>,
    owners_by_bytes: OrdSet<(u64, RequestIdOwner)>,
}

fn id_bytes(id: &RequestId) -> [u8; ID] {
    let mut bytes = [0; ID];
    bytes[..16].copy_from_slice(id.incarnation.as_bytes());
    bytes[16..].copy_from_slice(&id.sequence.to_be_bytes());
    bytes
}

pub(super) fn key(id: &RequestId, caller: EntryCaller) -> Key {
    let Some(fingerprint) = caller.fingerprint else { return Key::from(&id_bytes(id)[..]) };
    let token = caller.token.as_ref().map_or(&[][..], |accessor| accessor.as_bytes());
    Key::from(&[&id_bytes(id)[..], &fingerprint.to_be_bytes(), token].concat()[..])
}

fn caller_of(key: &Key) -> EntryCaller {
    let caller = key.as_bytes().get(ID..).and_then(<[u8]>::split_first_chunk).map(|(fingerprint, token)| EntryCaller {
        token: Uuid::from_slice(token).ok(),
        fingerprint: Some(u64::from_be_bytes(*fingerprint)),
    });
    caller.unwrap_or_default()
}

impl Responses {
    /// The response to the first request with this id, and the caller of that request.
    pub fn get(&self, id: &RequestId) -> Option<(EntryCaller, &EncodedResponse)> {
        let (key, row) = self.rows.prefix(&id_bytes(id), None).next()?;
        Some((caller_of(key), row))
    }

    /// The sequences and tokens of an incarnation's responses. None if the incarnation is a server's own.
    pub(super) fn of_client(&self, incarnation: &[u8]) -> impl Iterator<Item = (u64, RequestIdOwner)> {
        self.rows.prefix(incarnation, None).map_while(|(key, _)| {
            let sequence = key.as_bytes().get(..ID)?.last_chunk()?;
            let EntryCaller { token, fingerprint } = caller_of(key);
            fingerprint.map(|_| (u64::from_be_bytes(*sequence), token))
        })
    }

    /// Adds a row with a new key.
    pub fn insert(&mut self, key: Key, row: EncodedResponse) {
        let before = self.rows.bytes();
        self.rows.insert(key.clone(), row);
        // The table measures its rows, so its growth is the size of this one.
        let size = self.rows.bytes().saturating_sub(before);
        if size > SMALL_RESPONSE {
            let owner = caller_of(&key).token;
            self.large.insert((size, key.clone()));
            self.large_by_owner.insert((owner, Reverse(size), key));
            self.count(owner, |bytes| bytes + size);
        }
    }

    /// Removes the responses of an incarnation below a sequence, or all of them.
    pub fn remove(&mut self, incarnation: &[u8], below: Option<&RequestId>) {
        let below = below.map(id_bytes);
        let keys = self.rows.prefix(incarnation, None).map(|(key, _)| key.clone());
        for key in Vec::from_iter(keys.take_while(|key| below.is_none_or(|below| key.as_bytes() < &below[..]))) {
            let before = self.rows.bytes();
            self.rows.remove(key.as_bytes());
            self.unindex(before - self.rows.bytes(), key);
        }
    }

    /// Forgets large responses until all fit into `MAX_RESPONSE_BYTES`. Small ones are never forgotten. The ids stay,
    /// so no write is applied again.
    pub fn shrink(&mut self, revision: u64, semantics: Semantics) {
        while self.rows.bytes() > MAX_RESPONSE_BYTES
            && let Some(row) =
                if semantics.evicts_requests_by_token() { self.next_to_forget() } else { self.large.get_max().cloned() }
        {
            self.forget(row, revision);
        }
    }

    /// Forgets one large response, if there is any.
    pub fn shed(&mut self) -> bool {
        let Some((size, key)) = self.next_to_forget() else { return false };
        let revision = self.rows.get(key.as_bytes()).map_or(0, |row| EncodedResponse::clone(row).decode().revision);
        self.forget((size, key), revision);
        true
    }

    /// The largest response of the token whose large responses take the most.
    fn next_to_forget(&self) -> Option<(u64, Key)> {
        let (_, owner) = self.owners_by_bytes.get_max()?;
        let (_, Reverse(size), key) =
            self.large_by_owner.range((*owner, Reverse(u64::MAX), Key::default())..).next()?;
        Some((*size, key.clone()))
    }

    /// Replaces a large response with "forgotten", and keeps its id.
    fn forget(&mut self, (size, key): (u64, Key), revision: u64) {
        self.unindex(size, key.clone());
        self.rows.insert(key, CommandResponse { revision, reply: Ok(CommandReply::Forgotten) }.encode());
    }

    fn unindex(&mut self, size: u64, key: Key) {
        if let Some((_, key)) = self.large.remove(&(size, key)) {
            let owner = caller_of(&key).token;
            self.large_by_owner.remove(&(owner, Reverse(size), key));
            self.count(owner, |bytes| bytes - size);
        }
    }

    /// Changes the total size of a token's large responses, in both indexes that have it.
    fn count(&mut self, owner: RequestIdOwner, change: impl FnOnce(u64) -> u64) {
        let before = self.large_bytes.remove(&owner).unwrap_or(0);
        self.owners_by_bytes.remove(&(before, owner));
        let bytes = change(before);
        if bytes > 0 {
            self.large_bytes.insert(owner, bytes);
            self.owners_by_bytes.insert((bytes, owner));
        }
    }
}

impl Responses {
    pub(super) fn assert_consistent(&self) {
        self.large_by_owner
            .assert_entries(self.large.iter().map(|(size, key)| (caller_of(key).token, Reverse(*size), key.clone())));
        self.owners_by_bytes.assert_entries(self.large_bytes.iter().map(|(owner, bytes)| (*bytes, *owner)));
        let bytes: u64 = self.large.iter().map(|(size, _)| size).sum();
        debug_assert_eq!(self.large_bytes.values().sum::<u64>(), bytes, "the large responses are miscounted");
    }
}
