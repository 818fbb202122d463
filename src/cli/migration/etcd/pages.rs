//! Chooses the requests that read a prefix of etcd, so that each costs the source little.
//!
//! etcd bounds a response only by its number of keys, and tells no sizes beforehand, so a page has few keys. But etcd
//! also counts the whole range for each page. So the range narrows to a longer prefix while it is large, and widens
//! again at its end.

use bytes::Bytes;
use prost::Message;
use quorate_node::etcd::messages::{RangeRequest, RangeResponse};
use quorate_state::state::etcd::{KeyRange, RangeEnd};

use crate::limits;

/// Most keys in a page that an import reads from etcd. It bounds the first page that has unexpectedly large values.
const ETCD_IMPORT_PAGE: i64 = 100;
/// An importer narrows a range with more keys, because etcd counts the whole range for each page.
const ETCD_IMPORT_RANGE: i64 = 4_000;

pub struct RangePaginator {
    request: RangeRequest,
    /// The request ends where this prefix does. It begins with the root.
    prefix: Vec<u8>,
    /// The end of the root.
    end: Bytes,
}

impl RangePaginator {
    pub fn new(root: &str, revision: i64) -> RangePaginator {
        let (key, end) = range(root.as_bytes());
        let request = RangeRequest { key, range_end: end.clone(), limit: 1, revision, ..RangeRequest::default() };
        RangePaginator { request, prefix: root.into(), end }
    }

    pub fn request(&self) -> &RangeRequest {
        &self.request
    }

    /// Whether the range of the request has all remaining keys.
    pub fn reaches_end(&self) -> bool {
        self.request.range_end == self.end
    }

    /// Takes the response to the request, and returns whether another request follows.
    pub fn advance(&mut self, page: &RangeResponse) -> bool {
        // Ask for as many keys as fit if all are as large as this page's largest, but at most twice as many as before.
        if let Some(largest) = page.kvs.iter().map(Message::encoded_len).max() {
            let fitting = (limits::IMPORT_IN_FLIGHT / largest.max(1)) as i64;
            self.request.limit = fitting.min(2 * self.request.limit).clamp(1, ETCD_IMPORT_PAGE);
        }
        match page.kvs.last().filter(|_| page.more) {
            Some(last) => {
                // Go on right after the last key. If the range is large, narrow the prefix by one more byte of that
                // key.
                self.request.key = [&last.key[..], &[0]].concat().into();
                self.prefix.extend(last.key.get(self.prefix.len()).filter(|_| page.count > ETCD_IMPORT_RANGE));
            }
            None if self.reaches_end() => return false,
            None => {
                // The narrowed range is read. Go on at its end, with a shorter prefix.
                self.request.key = self.request.range_end.clone();
                // A prefix whose last byte is 0xff ends where the next shorter one does.
                while range(&self.prefix).1 == self.request.key {
                    self.prefix.pop();
                }
            }
        }
        self.request.range_end = range(&self.prefix).1;
        true
    }
}

/// The first key and the end of a prefix, as the protocol writes them.
pub fn range(prefix: &[u8]) -> (Bytes, Bytes) {
    let unbounded = Bytes::from_static(&[0]);
    match KeyRange::prefix(prefix).end {
        RangeEnd::Before(end) => (Bytes::copy_from_slice(prefix), Bytes::copy_from_slice(end.as_bytes())),
        RangeEnd::Single | RangeEnd::Open => (unbounded.clone(), unbounded),
    }
}

#[cfg(test)]
mod tests {
    use quorate_node::etcd::messages::KeyValue;

    use super::*;

    /// What a copy has cost the source.
    #[derive(Default)]
    struct Cost {
        counted_keys: usize,
        /// The bytes of each page.
        pages: Vec<usize>,
    }

    /// Reads a root from a model of etcd, and checks that each of its keys comes once.
    fn copy(root: &str, mut rows: Vec<KeyValue>) -> Cost {
        rows.sort_by(|one, other| one.key.cmp(&other.key));
        let (mut pages, mut cost, mut keys) = (RangePaginator::new(root, 1), Cost::default(), Vec::new());
        loop {
            let RangeRequest { key, range_end, limit, .. } = pages.request();
            let index = |bound: &Bytes| rows.partition_point(|row| row.key < *bound);
            let all = &rows[index(key)..if range_end[..] == [0] { rows.len() } else { index(range_end) }];
            let kvs = all[..all.len().min(*limit as usize)].to_vec();
            let page = RangeResponse { more: kvs.len() < all.len(), count: all.len() as i64, kvs, header: None };
            cost.counted_keys += all.len();
            cost.pages.push(page.encoded_len());
            keys.extend(page.kvs.iter().map(|row| row.key.clone()));
            if !pages.advance(&page) {
                assert!(keys.iter().eq(rows.iter().map(|row| &row.key).filter(|key| key.starts_with(root.as_bytes()))));
                return cost;
            }
        }
    }

    fn row(key: impl Into<Bytes>) -> KeyValue {
        KeyValue { key: key.into(), ..KeyValue::default() }
    }

    #[test]
    fn large_values_after_small_ones_make_one_large_page_of_few_keys() {
        let value = Bytes::from(vec![0; limits::MIB]);
        let events = (0..20_000).map(|n| row(format!("/registry/events/{n}")));
        let secrets = (0..1_000).map(|n| KeyValue { value: value.clone(), ..row(format!("/registry/secrets/{n}")) });
        let mut pages = copy("/registry/", events.chain(secrets).collect()).pages;
        pages.sort_unstable();
        assert!(pages.pop().unwrap() < 101 * limits::MIB);
        assert!(pages.pop().unwrap() <= limits::IMPORT_IN_FLIGHT);
    }

    #[test]
    fn small_pages_do_not_make_the_source_count_all_keys_again_and_again() {
        const KEYS: u32 = 200_000;
        let shapes: [fn(u32) -> KeyValue; 3] = [
            |n| row(format!("/registry/pods/default/web-{n}")),
            |n| row(format!("/registry/pods/team-{}/a-long-name-of-a-deployment-{n}", n % 1_000)),
            |n| row(n.wrapping_mul(0x9e37_79b1).to_be_bytes().to_vec()),
        ];
        for shape in shapes {
            let Cost { counted_keys, pages } = copy("", (0..KEYS).map(shape).collect());
            // Ranges that all reach to the end would count 1,000 times the keys.
            assert!(counted_keys < 200 * KEYS as usize, "{counted_keys}");
            assert!(pages.len() < KEYS as usize / 50, "{}", pages.len());
        }
    }

    #[test]
    fn no_key_is_lost_at_the_ends_of_a_prefix() {
        let starts: [&[u8]; 7] = [b"\0", b"a", b"a\0", b"a\xff", b"a\xff\xff", b"b", b"\xff\xff"];
        let below = |start: &'static [u8]| (0..5_000).map(move |n| row([start, format!("/{n}").as_bytes()].concat()));
        let rows = Vec::from_iter(starts.into_iter().flat_map(below).chain(starts.map(row)));
        for root in ["", "a", "b/", "c"] {
            copy(root, rows.clone());
        }
    }
}
