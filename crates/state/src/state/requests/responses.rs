//! The remembered responses, each with the caller and the request that it belongs to.
//!
//! The key of a row is the incarnation, the sequence, and then the fingerprint and the token of the [`Guard`], as far as it has
//! them. The sequence is big-endian, so that the order of the keys is the order of the numbers.

use uuid::Uuid;

use crate::limits::{MAX_ANSWER_BYTES, SMALL_ANSWER};
use crate::state::index::OrdSet;
use crate::state::refusal::{EncodedResponse, TypedResponse};
use crate::state::table::Table;
use crate::state::{Guard, ISOLATION_VERSION, Key, Reply, RequestId};

/// The length of an incarnation and a sequence.
const ID: usize = 24;

#[derive(Debug, Clone, PartialEq, Default)]
pub(in crate::state) struct Responses {
    pub rows: Table<EncodedResponse>,
    /// The rows above [`SMALL_ANSWER`], by size. Derived from the rows, not stored.
    large: OrdSet<(u64, Key)>,
}

fn id_bytes(id: &RequestId) -> [u8; ID] {
    let mut bytes = [0; ID];
    bytes[..16].copy_from_slice(id.incarnation.as_bytes());
    bytes[16..].copy_from_slice(&id.sequence.to_be_bytes());
    bytes
}

pub(super) fn key(id: &RequestId, guard: Guard) -> Key {
    let Some(fingerprint) = guard.fingerprint else { return Key::from(&id_bytes(id)[..]) };
    let token = guard.token.as_ref().map_or(&[][..], |accessor| accessor.as_bytes());
    Key::from(&[&id_bytes(id)[..], &fingerprint.to_be_bytes(), token].concat()[..])
}

impl Responses {
    /// The response to the first request with this id, and the guard of that request.
    pub fn get(&self, id: &RequestId) -> Option<(Guard, &EncodedResponse)> {
        let (key, row) = self.rows.prefix(&id_bytes(id), None).next()?;
        let guard = key.as_bytes()[ID..].split_first_chunk().map(|(fingerprint, token)| Guard {
            token: Uuid::from_slice(token).ok(),
            fingerprint: Some(u64::from_be_bytes(*fingerprint)),
        });
        Some((guard.unwrap_or_default(), row))
    }

    /// Adds a row with a new key.
    pub fn insert(&mut self, key: Key, row: EncodedResponse) {
        let before = self.rows.bytes();
        self.rows.insert(key.clone(), row);
        let size = self.rows.bytes().saturating_sub(before);
        if size > SMALL_ANSWER {
            self.large.insert((size, key));
        }
    }

    /// Removes the responses of an incarnation below a sequence, or all of them.
    pub fn remove(&mut self, incarnation: &[u8], below: Option<&RequestId>) {
        let below = below.map(id_bytes);
        let keys = self.rows.prefix(incarnation, None).map(|(key, _)| key.clone());
        for key in Vec::from_iter(keys.take_while(|key| below.is_none_or(|below| key.as_bytes() < &below[..]))) {
            let before = self.rows.bytes();
            self.rows.remove(key.as_bytes());
            self.large.remove(&(before - self.rows.bytes(), key));
        }
    }

    /// Keeps the bound in bytes. The largest responses are forgotten first, so they never displace small ones. Their ids
    /// stay, so their writes are not applied again.
    pub fn shrink(&mut self, revision: u64) {
        while self.rows.bytes() > MAX_ANSWER_BYTES
            && let Some((_, key)) = self.large.remove_max()
        {
            self.rows.insert(key, TypedResponse { revision, reply: Ok(Reply::Forgotten) }.encode(ISOLATION_VERSION));
        }
    }
}
