//! A list of the keys under a prefix: entries or names, cut at a separator, in pages. It is written while it is sent.
//!
//! The table is a snapshot, so the whole list shows one moment, even if it is sent slowly.

use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::api::json::{Style, Writer};
use crate::api::kv::KvEntryRef;
use crate::http::server::document::{ChunkIterator, ChunkedBody};
use crate::state::cursor::key_count;
use crate::state::{Key, KvRow, KvTable};

/// What the list shows of each key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyListFormat {
    /// The whole entry (`recurse`).
    Entries,
    /// The name alone (`keys`), cut after the first separator behind the prefix. An empty separator cuts nothing.
    Names { separator: Vec<u8> },
}

/// The keys of a list.
#[derive(Debug, Clone)]
pub struct KeyListQuery {
    /// All keys begin with this.
    pub prefix: Key,
    /// What the list shows of each key.
    pub shape: KeyListFormat,
    /// The list begins after this name.
    pub start_after: Option<Vec<u8>>,
    /// What the client may see.
    pub authorizer: Authorizer,
}

impl KeyListQuery {
    /// The elements after a name, ascending and distinct. All keys with the same cut name are skipped at once, not
    /// read.
    ///
    /// Cut names are in ascending order too: of two keys with different cut names, the smaller key has the smaller cut
    /// name.
    pub(crate) fn elements<'a>(
        &'a self,
        table: &'a KvTable,
        above: Option<&'a [u8]>,
    ) -> impl Iterator<Item = KeyListItem<'a>> {
        // All keys are after the empty name, because no key is empty.
        let mut rows = table.prefix_after(self.prefix.as_bytes(), above.unwrap_or_default());
        std::iter::from_fn(move || {
            loop {
                let (key, row) = rows.next()?;
                if !self.authorizer.key(key.as_bytes()) {
                    continue;
                }
                let cut = self.cut(key.as_bytes());
                if let Some(length) = cut {
                    rows.skip_alike(length);
                }
                let name = &key.as_bytes()[..cut.unwrap_or(key.as_bytes().len())];
                // If `above` is a cut name, the keys behind it give the same name again.
                if above.is_none_or(|above| name > above) {
                    return Some(KeyListItem { name, row, cut: cut.is_some() });
                }
            }
        })
    }

    /// The length at which a key is cut, if it is cut.
    fn cut(&self, key: &[u8]) -> Option<usize> {
        let KeyListFormat::Names { separator } = &self.shape else { return None };
        if separator.is_empty() {
            return None;
        }
        let beyond = self.prefix.as_bytes().len();
        let position = key[beyond..].windows(separator.len()).position(|window| window == separator);
        position.map(|at| beyond + at + separator.len())
    }

    pub fn is_empty(&self, table: &KvTable) -> bool {
        self.elements(table, self.start_after.as_deref()).next().is_none()
    }

    /// The table at a revision, as far as a page of this list needs it.
    pub fn as_of(&self, now: &KvTable, revision: u64, limit: Option<usize>) -> KvTable {
        let after = self.start_after.as_deref();
        // These elements existed at that revision too. So the page of that revision ends before the one that follows
        // `limit` of them, and later keys need not be restored.
        let mut old = self.elements(now, after).filter(|element| element.row.create_index <= revision);
        let before = limit.and_then(|limit| old.nth(limit)).map(|element| element.name);
        now.as_of_between(revision, self.prefix.as_bytes(), after.unwrap_or_default(), before)
    }

    /// Whether the client lacks the permission for some key that the list could have.
    pub fn may_hide(&self) -> bool {
        !self.authorizer.is_open()
            && !self.authorizer.permissions().allows_all(AclResource::Key, self.prefix.as_bytes(), AccessLevel::Read)
    }

    /// The most keys that a page looks at. Hidden keys do not count towards its limit.
    pub fn visits(&self, table: &KvTable, limit: Option<usize>) -> usize {
        let all = key_count(table, self.prefix.as_bytes());
        limit.filter(|_| !self.may_hide()).map_or(all, |limit| limit.min(all))
    }

    /// The last name of a page, if more names follow.
    pub fn page_end(&self, table: &KvTable, limit: usize) -> Option<Vec<u8>> {
        let mut rest = self.elements(table, self.start_after.as_deref()).skip(limit - 1);
        let end = rest.next()?;
        rest.next().map(|_| end.name.to_vec())
    }
}

/// An element of a list.
pub(crate) struct KeyListItem<'a> {
    /// The name, which may be cut.
    pub name: &'a [u8],
    /// The row of the key, or of the first key with this cut name.
    pub row: &'a KvRow,
    /// Whether the name was cut, so that it stands for all keys that begin with it.
    pub cut: bool,
}

/// The keys of a selection, up to the name `end`.
#[derive(Clone)]
pub struct KeyListPage {
    pub selection: KeyListQuery,
    pub table: KvTable,
    pub end: Option<Vec<u8>>,
}

impl KeyListPage {
    /// Checks the permission for every key of the page, so that the authorizer notes a hidden key before the headers
    /// are sent.
    pub fn authorize(&self) {
        let elements = self.selection.elements(&self.table, self.selection.start_after.as_deref());
        elements.take_while(|element| self.end.as_deref().is_none_or(|end| element.name <= end)).for_each(drop);
    }
}

impl ChunkedBody for KeyListPage {
    fn chunks(&self, style: Style, size: usize) -> ChunkIterator {
        Box::new(KeyListWriter::new(self.selection.clone(), self.table.clone(), self.end.clone(), style, size))
    }

    fn memory(&self) -> usize {
        0
    }
}

/// Writes a list as a JSON array, in chunks.
pub struct KeyListWriter {
    selection: KeyListQuery,
    table: KvTable,
    /// The last name that was written or skipped.
    above: Option<Vec<u8>>,
    /// The last name of the page, if there is one.
    end: Option<Vec<u8>>,
    writer: Writer,
    chunk_bytes: usize,
    finished: bool,
}

impl KeyListWriter {
    /// Begins a list that ends with the name `end`.
    pub fn new(
        selection: KeyListQuery,
        table: KvTable,
        end: Option<Vec<u8>>,
        style: Style,
        chunk_bytes: usize,
    ) -> Self {
        let mut writer = Writer::new(style);
        writer.begin(b'[');
        KeyListWriter {
            above: selection.start_after.clone(),
            selection,
            table,
            end,
            writer,
            chunk_bytes,
            finished: false,
        }
    }

    /// Writes elements until the chunk is full, and then returns the last name. Returns `None` at the end of the list.
    fn write(&mut self) -> Option<Vec<u8>> {
        let end = self.end.as_deref();
        let wanted = |element: &KeyListItem<'_>| end.is_none_or(|end| element.name <= end);
        for element in self.selection.elements(&self.table, self.above.as_deref()).take_while(wanted) {
            self.writer.element();
            match self.selection.shape {
                KeyListFormat::Entries => entry(element.name, element.row).write(&mut self.writer),
                KeyListFormat::Names { .. } => self.writer.string(element.name),
            }
            if self.writer.len() >= self.chunk_bytes {
                return Some(element.name.to_vec());
            }
        }
        None
    }
}

impl Iterator for KeyListWriter {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        if self.finished {
            return None;
        }
        self.above = self.write();
        if self.above.is_none() {
            self.writer.end(b']');
            self.finished = true;
        }
        Some(self.writer.take())
    }
}

/// A key as the API shows it.
pub fn entry<'a>(key: &'a [u8], row: &'a KvRow) -> KvEntryRef<'a> {
    KvEntryRef {
        lock_index: row.lock_index,
        key,
        flags: row.flags,
        value: &row.value,
        session: row.holder.map(|holder| holder.session),
        fence: None,
        create_index: row.create_index,
        modify_index: row.modify_index,
    }
}

/// The same with the fence of a locked key, which Consul's format does not have.
pub fn fenced_entry<'a>(key: &'a [u8], row: &'a KvRow) -> KvEntryRef<'a> {
    KvEntryRef { fence: row.holder.map(|holder| holder.fence), ..entry(key, row) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;
    use crate::limits;
    use crate::state::{Command, CommandEntry, LogTime, State};

    fn table(keys: &[&[u8]], value: &[u8]) -> KvTable {
        let mut state = State::default();
        for key in keys {
            let (key, value) = (Key::from(*key), Bytes::copy_from_slice(value));
            let command = Command::KvSet { key, value, flags: 0, cas: None };
            state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
        }
        state.kv().clone()
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(41), ..Default::default() })]

        #[test]
        fn a_page_of_the_past_needs_only_its_own_changes_undone(
            changes in prop::collection::vec(("[ab/]{1,3}", any::<bool>()), 1..40),
            (at, limit, after, separator) in (0..30_u64, 1..4_usize, "[ab/]{0,2}", "/?"),
        ) {
            let mut state = State::default();
            for (number, (key, deletes)) in (0..).zip(changes) {
                let command = match deletes {
                    true => Command::KvDelete { key: Key::from(&*key), cas: None },
                    false => Command::KvSet { key: Key::from(&*key), value: Bytes::new(), flags: number, cas: None },
                };
                state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
            }
            let selection = names("", &separator, Some(after.as_bytes()));
            let page = |table: KvTable| {
                let elements = selection.elements(&table, Some(after.as_bytes())).take(limit);
                let shown = Vec::from_iter(elements.map(|one| (one.name.to_vec(), (!one.cut).then_some(one.row.flags))));
                (shown, selection.page_end(&table, limit))
            };
            prop_assert_eq!(page(selection.as_of(state.kv(), at, Some(limit))), page(state.kv().as_of(at, b"")));
        }
    }

    fn names(prefix: &str, separator: &str, start_after: Option<&[u8]>) -> KeyListQuery {
        let shape = KeyListFormat::Names { separator: separator.into() };
        KeyListQuery {
            prefix: prefix.into(),
            shape,
            start_after: start_after.map(<[u8]>::to_vec),
            authorizer: Authorizer::open(),
        }
    }

    fn listed(selection: KeyListQuery, table: &KvTable, end: Option<Vec<u8>>) -> Vec<String> {
        let chunks: Vec<u8> = KeyListWriter::new(selection, table.clone(), end, Style::Compact, 8).flatten().collect();
        serde_json::from_slice(&chunks).unwrap()
    }

    #[test]
    fn names_are_cut_after_the_first_separator_beyond_the_prefix() {
        let table = table(&[b"a", b"a/b", b"a/c/d", b"a/c/e", b"a/f/", b"b"], b"v");
        assert_eq!(listed(names("", "", None), &table, None), ["a", "a/b", "a/c/d", "a/c/e", "a/f/", "b"]);
        assert_eq!(listed(names("", "/", None), &table, None), ["a", "a/", "b"]);
        assert_eq!(listed(names("a/", "/", None), &table, None), ["a/b", "a/c/", "a/f/"]);
        assert_eq!(listed(names("a/c", "/", None), &table, None), ["a/c/"]);
        assert_eq!(listed(names("a/", "c/", None), &table, None), ["a/b", "a/c/", "a/f/"]);
    }

    #[test]
    fn a_rolled_up_name_is_skipped_whole_when_starting_after_it() {
        let table = table(&[b"a/1", b"a/2", b"b", b"c/1"], b"v");
        assert_eq!(listed(names("", "/", Some(b"a/")), &table, None), ["b", "c/"]);
        assert_eq!(names("", "/", None).page_end(&table, 1), Some(b"a/".to_vec()));
        assert_eq!(names("", "/", None).page_end(&table, 3), None);
        assert!(names("", "/", Some(b"c/")).is_empty(&table));
    }

    #[test]
    fn a_long_listing_comes_in_bounded_chunks_that_make_one_document() {
        let keys: Vec<Vec<u8>> = (0..40u8).map(|n| vec![b'a', n]).collect();
        let keys: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
        let value = vec![7; limits::LIST_CHUNK / 16];
        let table = table(&keys, &value);
        for style in [Style::Compact, Style::Indented, Style::Pretty] {
            let selection = KeyListQuery {
                prefix: "a".into(),
                shape: KeyListFormat::Entries,
                start_after: None,
                authorizer: Authorizer::open(),
            };
            let chunks: Vec<Vec<u8>> =
                KeyListWriter::new(selection, table.clone(), None, style, limits::LIST_CHUNK).collect();
            assert!(chunks.len() > 2);
            assert!(chunks.iter().all(|chunk| chunk.len() < 2 * limits::LIST_CHUNK));
            let entries: Vec<crate::api::kv::KvEntry> = serde_json::from_slice(&chunks.concat()).unwrap();
            assert_eq!(entries.iter().map(|entry| entry.key.as_bytes()).collect::<Vec<_>>(), keys);
            assert!(entries.iter().all(|entry| entry.value == value));
        }
    }

    #[test]
    fn nothing_is_an_empty_array() {
        let chunks = |style| {
            KeyListWriter::new(names("", "", None), KvTable::default(), None, style, limits::LIST_CHUNK)
                .flatten()
                .collect::<Vec<_>>()
        };
        assert_eq!(chunks(Style::Compact), b"[]");
        assert_eq!(chunks(Style::Indented), b"[]");
    }

    proptest! {
        /// All pages together are the same as the whole list, and as the set of all cut names.
        #[test]
        fn pages_cover_a_listing_without_gap_or_repeat(
            keys in proptest::collection::btree_set("[ab/]{1,5}", 0..30),
            prefix in "[ab/]{0,2}",
            separator in "[ab/]{0,2}",
            limit in 1..5_usize,
        ) {
            let table = table(&keys.iter().map(String::as_bytes).collect::<Vec<_>>(), b"v");
            let cut = |key: &String| {
                let at = key[prefix.len()..].find(&separator).filter(|_| !separator.is_empty());
                at.map_or(key.clone(), |at| key[..prefix.len() + at + separator.len()].to_string())
            };
            let expected: BTreeSet<String> = keys.iter().filter(|key| key.starts_with(&prefix)).map(cut).collect();
            let mut all = Vec::new();
            let mut after: Option<Vec<u8>> = None;
            loop {
                let selection = names(&prefix, &separator, after.as_deref());
                after = selection.page_end(&table, limit);
                let page = listed(selection, &table, after.clone());
                prop_assert!(page.len() <= limit);
                all.extend(page);
                if after.is_none() {
                    break;
                }
            }
            prop_assert_eq!(all, expected.into_iter().collect::<Vec<_>>());
        }
    }
}
