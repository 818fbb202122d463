//! What folders add to the usage of a prefix: rules, drafts, and versions with their authors and messages.

use super::drafts::edit_key;
use super::{FolderDraft, escaped, row_key, split};
use crate::state::table::KeySelection;
use crate::state::{Key, State};

impl State {
    pub(in crate::state) fn version_and_rule_bytes(&self, keys: KeySelection<'_>) -> u64 {
        // Without rules there can still be versions, while they are being trimmed.
        let versions = match keys {
            _ if self.versions().rows.len() == 0 => 0,
            // Each write under a quota comes here, and this arm allocates nothing.
            KeySelection::Prefix(prefix) if !prefix.contains(&0) => self.versions().rows.bytes_under(prefix),
            KeySelection::Prefix(prefix) => self.versions().rows.bytes_under(&escaped(prefix)),
            KeySelection::Exact(key) => self.versions().rows.bytes_under(row_key(key, b"").as_bytes()),
        };
        versions + self.rules().rows.usage(keys).bytes
    }

    /// The bytes of the drafts of these folders, and of what any draft has for these keys. The cost depends on the
    /// number of drafts above and below them.
    pub(in crate::state) fn draft_bytes(&self, keys: KeySelection<'_>) -> u64 {
        let drafts = &self.folders.drafts;
        if drafts.heads.len() == 0 || keys == KeySelection::Prefix(b"") {
            return self.bytes_of_all_drafts();
        }
        let name = Key::from(keys.name());
        let mut bytes = match keys {
            KeySelection::Prefix(prefix) => drafts.heads.bytes_under(&escaped(prefix)),
            KeySelection::Exact(key) => drafts.heads.bytes_under(row_key(key, b"").as_bytes()),
        };
        for draft in self.overlapping_drafts(name.as_bytes()) {
            let start = edit_key(draft.id, &name);
            let rows = keys.with_name(start.as_bytes());
            bytes += drafts.edits.usage(rows).bytes + drafts.bases.usage(rows).bytes;
        }
        bytes
    }

    pub(in crate::state) fn bytes_of_all_drafts(&self) -> u64 {
        let drafts = &self.folders.drafts;
        drafts.heads.bytes_under(b"") + drafts.edits.bytes_under(b"") + drafts.bases.bytes_under(b"")
    }

    /// The drafts of the folders above, at and below a prefix.
    fn overlapping_drafts<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = &'a FolderDraft> {
        let heads = &self.folders.drafts.heads;
        let lengths = (0..prefix.len()).take_while(move |length| heads.count(&escaped(&prefix[..*length])) > 0);
        let above = lengths.flat_map(move |length| heads.under(row_key(&prefix[..length], b"")));
        above.map(|(_, draft)| &**draft).chain(self.drafts(prefix))
    }

    /// Keys from the children of a prefix that have the most in versions, in rules and in drafts, about `count` for each.
    pub(in crate::state) fn keys_in_largest_folders(&self, under: &[u8], count: usize) -> Vec<Key> {
        let (drafts, escaped_under) = (&self.folders.drafts, escaped(under));
        let mut keys = Vec::from_iter(self.rules().rows.largest_groups(under, b"/", count).into_iter().cloned());
        // A zero byte ends the first part of a row's key.
        keys.extend(
            self.versions().rows.largest_groups(&escaped_under, b"/\0", count).into_iter().map(|it| split(it).0),
        );
        keys.extend(drafts.heads.largest_groups(&escaped_under, b"/\0", count).into_iter().map(|it| split(it).0));
        let share = count.div_ceil(self.overlapping_drafts(under).count().max(1));
        for draft in self.overlapping_drafts(under) {
            let largest = drafts.edits.largest_groups(edit_key(draft.id, &under.into()).as_bytes(), b"/", share);
            keys.extend(
                largest.into_iter().filter_map(|row| drafts.edits.get(row.as_bytes())).map(|it| it.key.clone()),
            );
        }
        keys
    }
}
