//! The encoded rows of a list, the deltas that change them, and the body that they make.
//!
//! A server and its agents apply the same edits, and compare a digest. So an agent's body has the server's bytes, also if
//! the agent's release would encode a row otherwise.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;

use bytes::Bytes;
use flate2::Compression;
use flate2::bufread::{DeflateDecoder, DeflateEncoder};
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

use super::messages;
use crate::http::server::offload::BackgroundRunner;
use crate::http::server::reply::{EncodedBody, HttpError};
use crate::http::server::shared_body::SharedBody;
use crate::limits;
use crate::state::Key;

/// A longer delta is compressed.
const PLAIN_DELTA_BYTES: usize = 512;

#[derive(Default)]
pub struct EncodedRows {
    /// The elements of the JSON array, without the commas between the rows.
    rows: BTreeMap<Key, Bytes>,
    digest: u64,
    bytes: usize,
    /// Without gzip and with it.
    bodies: [Option<Arc<SharedBody>>; 2],
}

/// Replaces the bytes between a prefix and a suffix of a row. A row that does not exist is empty.
#[derive(Clone, Serialize, Deserialize)]
pub struct RowEdit {
    key: Key,
    prefix: usize,
    middle: Bytes,
    suffix: usize,
}

/// Encoded edits.
#[derive(Clone, Serialize, Deserialize)]
pub struct ListDelta {
    is_deflated: bool,
    bytes: Bytes,
}

#[derive(Debug, thiserror::Error)]
#[error("a delta does not fit the rows of its list")]
pub struct InvalidDelta;

/// The row for the elements of a JSON array, which is compact or indented.
pub fn elements(array: &[u8]) -> Bytes {
    let [b'[', elements @ .., b']'] = array else { return Bytes::new() };
    Bytes::copy_from_slice(elements.trim_ascii_end())
}

/// The reverse of [`elements`].
fn array(rows: &[Bytes]) -> Bytes {
    let mut array = Vec::with_capacity(rows.iter().map(|row| row.len() + 1).sum::<usize>() + 2);
    array.push(b'[');
    for (position, row) in rows.iter().enumerate() {
        array.extend((position > 0).then_some(b','));
        array.extend_from_slice(row);
    }
    array.extend_from_slice(if array.starts_with(b"[\n") { b"\n]" } else { b"]" });
    array.into()
}

/// A row's hash and its memory. The digest of a list is the sum of its rows' hashes, so one row can be replaced in it.
fn measure(key: &Key, row: &[u8]) -> (u64, usize) {
    let hash = XxHash3_128::oneshot_with_seed(XxHash3_128::oneshot(key.as_bytes()) as u64, row);
    if row.is_empty() { (0, 0) } else { (hash as u64, key.as_bytes().len() + row.len() + limits::LIST_ROW_OVERHEAD) }
}

impl EncodedRows {
    pub fn digest(&self) -> u64 {
        self.digest
    }

    pub fn count(&self) -> usize {
        self.rows.len()
    }

    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.rows.keys()
    }

    /// The memory of the rows alone.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn memory(&self) -> usize {
        self.bytes + self.bodies.iter().flatten().map(|body| body.size()).sum::<usize>()
    }

    /// The edit that changes the row of a key to `new`: only the bytes between their common prefix and suffix. `None`
    /// if the row is unchanged.
    pub fn edit(&self, key: Key, new: &Bytes) -> Option<RowEdit> {
        let old = Some(self.rows.get(&key).cloned().unwrap_or_default()).filter(|old| old != new)?;
        let are_equal = |(one, other): &(&u8, &u8)| one == other;
        let prefix = old.iter().zip(new.iter()).take_while(are_equal).count();
        let suffix = old[prefix..].iter().rev().zip(new[prefix..].iter().rev()).take_while(are_equal).count();
        Some(RowEdit { key, prefix, middle: new.slice(prefix..new.len() - suffix), suffix })
    }

    /// The edits that turn an empty list into these rows.
    pub fn snapshot(&self) -> Vec<RowEdit> {
        self.rows
            .iter()
            .map(|(key, row)| RowEdit { key: key.clone(), prefix: 0, middle: row.clone(), suffix: 0 })
            .collect()
    }

    /// # Errors
    /// The edits were made for other rows.
    pub fn apply(&mut self, edits: Vec<RowEdit>) -> Result<(), InvalidDelta> {
        for RowEdit { key, prefix, middle, suffix } in edits {
            let old = self.rows.get(&key).cloned().unwrap_or_default();
            let end = old.len().checked_sub(suffix).filter(|end| prefix <= *end).ok_or(InvalidDelta)?;
            let new = if old.is_empty() { middle } else { [&old[..prefix], &middle[..], &old[end..]].concat().into() };
            let (old_hash, old_bytes) = measure(&key, &old);
            let (new_hash, new_bytes) = measure(&key, &new);
            self.digest = self.digest.wrapping_sub(old_hash).wrapping_add(new_hash);
            self.bytes = self.bytes - old_bytes + new_bytes;
            self.bodies = Default::default();
            if new.is_empty() {
                self.rows.remove(&key);
            } else {
                self.rows.insert(key, new);
            }
        }
        Ok(())
    }

    /// The body of a response. It is made once between two changes.
    ///
    /// # Errors
    /// As [`BackgroundRunner::run`].
    pub async fn body(&mut self, offload: &BackgroundRunner, gzip: bool) -> Result<Arc<SharedBody>, HttpError> {
        let cached = &mut self.bodies[usize::from(gzip)];
        if let Some(body) = cached {
            return Ok(body.clone());
        }
        let rows = Vec::from_iter(self.rows.values().cloned());
        let encode = move || EncodedBody::accepting(gzip, array(&rows));
        let encoded = offload.run_if(self.bytes > limits::INLINE_LIST_BYTES, encode).await?;
        Ok(cached.insert(SharedBody::new(encoded)).clone())
    }
}

impl ListDelta {
    /// # Errors
    /// As [`BackgroundRunner::run`].
    pub async fn encode(offload: &BackgroundRunner, edits: Vec<RowEdit>) -> Result<ListDelta, HttpError> {
        let bytes: usize = edits.iter().map(|edit| edit.key.as_bytes().len() + edit.middle.len()).sum();
        offload.run_if(bytes > limits::INLINE_LIST_BYTES, move || ListDelta::compress(messages::encode(&edits))).await
    }

    fn compress(plain: Vec<u8>) -> ListDelta {
        // The fast level has fixed codes, with which a single row hardly shrinks.
        let level = if plain.len() > limits::INLINE_LIST_BYTES { Compression::fast() } else { Compression::default() };
        let mut deflated = Vec::new();
        let is_deflated = plain.len() > PLAIN_DELTA_BYTES
            && DeflateEncoder::new(&plain[..], level).read_to_end(&mut deflated).is_ok();
        ListDelta { is_deflated, bytes: if is_deflated { deflated } else { plain }.into_boxed_slice().into() }
    }

    /// `None` if the edits have more than `max` bytes.
    ///
    /// # Errors
    /// The bytes are no edits.
    pub fn decode(&self, max_bytes: usize) -> Result<Option<Vec<RowEdit>>, InvalidDelta> {
        let mut inflated = Vec::new();
        if self.is_deflated {
            let mut decoder = DeflateDecoder::new(&self.bytes[..]).take(max_bytes as u64 + 1);
            decoder.read_to_end(&mut inflated).map_err(|_| InvalidDelta)?;
        }
        let plain = if self.is_deflated { &inflated[..] } else { &self.bytes[..] };
        (plain.len() <= max_bytes).then(|| postcard::from_bytes(plain).map_err(|_| InvalidDelta)).transpose()
    }

    pub fn size(&self) -> usize {
        self.bytes.len()
    }
}

impl EncodedRows {
    pub(super) fn assert_content(&self, fresh: &[u8]) {
        let (mut digest, mut bytes) = (0_u64, 0);
        for (key, row) in &self.rows {
            let (hash, size) = measure(key, row);
            digest = digest.wrapping_add(hash);
            bytes += size;
        }
        debug_assert_eq!((self.digest, self.bytes), (digest, bytes), "the rows of a list are miscounted");
        let joined = array(&Vec::from_iter(self.rows.values().cloned()));
        debug_assert_eq!(String::from_utf8_lossy(&joined), String::from_utf8_lossy(fresh), "a cached list is outdated");
        self.bodies.iter().flatten().for_each(|body| body.assert_content(fresh));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::api::json::{self, Style};

    fn sent(edits: &[RowEdit]) -> Vec<RowEdit> {
        let (plain, delta) = (messages::encode(&edits).len(), ListDelta::compress(messages::encode(&edits)));
        assert!(delta.decode(plain - 1).unwrap().is_none());
        delta.decode(plain).unwrap().unwrap()
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn deltas_and_snapshots_give_the_bytes_of_the_whole_list(
            changes in prop::collection::vec(("[abc]", prop::collection::vec("[xy]{0,4}|x{600}", 0..3)), 0..12),
            style in prop::sample::select(vec![Style::Compact, Style::Indented]),
        ) {
            let mut model = BTreeMap::new();
            let mut rows = EncodedRows::default();
            for (key, values) in changes {
                let edit = rows.edit(Key::from(&*key), &elements(&json::to_vec(&values, style)));
                rows.apply(sent(edit.as_slice())).unwrap();
                model.insert(key, values);
                let whole = json::to_vec(&Vec::from_iter(model.values().flatten()), style);
                prop_assert_eq!(array(&Vec::from_iter(rows.rows.values().cloned())), whole);
            }
            let mut copy = EncodedRows::default();
            copy.apply(sent(&rows.snapshot())).unwrap();
            prop_assert_eq!((copy.rows, copy.digest, copy.bytes), (rows.rows, rows.digest, rows.bytes));
        }
    }

    #[test]
    fn an_edit_beyond_its_row_is_refused() {
        for (prefix, suffix) in [(4, 0), (0, 4), (2, 2), (usize::MAX, usize::MAX)] {
            let edit = |prefix, suffix| RowEdit { key: "a".into(), prefix, middle: "123".into(), suffix };
            assert!(EncodedRows::default().apply(vec![edit(0, 0), edit(prefix, suffix)]).is_err());
        }
    }
}
