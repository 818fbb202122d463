//! The three-way merge of a value, line by line. It changes no byte of a line, so it needs no code page.
//!
//! A merge of lines knows nothing of their meaning, and can put a change into the wrong entry of a list. So no result is
//! stored until a person has seen it, and has named its digest (`draft.rs`).

use bytes::Bytes;
use similar::TextMerge;

use crate::limits;
use crate::limits::MERGE_LINES;
use crate::state::folder::FlaggedValue;

/// Most lines that one request merges. The base and both sides of each value count. The merge cannot be interrupted, and
/// lines that all differ take far longer than ordinary ones.
const MERGE_REQUEST_LINES: usize = 3 * MERGE_LINES;

/// Why two changes of a key cannot be merged.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum MergeConflict {
    /// With the text that has conflict markers.
    #[error("both sides have changed the same lines")]
    Lines(Vec<u8>),
    #[error("one side has changed it, and the other has deleted it")]
    Deleted,
    #[error("both sides have written it, and no common base is stored")]
    NoBase,
    #[error("both sides have changed its flags")]
    Flags,
    #[error("both sides have changed it, and it is binary, in UTF-16, or in two encodings")]
    NotText,
    #[error("the changes of both sides are too large for a merge")]
    TooLarge,
}

/// Merges the values of one request, within one budget.
pub(super) struct ThreeWayMerger {
    lines: usize,
    max_value: usize,
}

/// The side that has changed, unless both have in different ways.
fn changed_side<T: PartialEq>(base: T, ours: T, theirs: T) -> Option<T> {
    if base == ours { Some(theirs) } else { (base == theirs || ours == theirs).then_some(ours) }
}

impl ThreeWayMerger {
    pub fn new(max_value: usize) -> ThreeWayMerger {
        ThreeWayMerger { lines: MERGE_REQUEST_LINES, max_value }
    }

    /// Merges two sides that differ from their base and from each other.
    pub fn merge(
        &mut self,
        base: Option<&FlaggedValue>,
        ours: Option<&FlaggedValue>,
        theirs: Option<&FlaggedValue>,
    ) -> Result<FlaggedValue, MergeConflict> {
        let (ours, theirs) = ours.zip(theirs).ok_or(MergeConflict::Deleted)?;
        let base = base.ok_or(MergeConflict::NoBase)?;
        let flags = changed_side(base.flags, ours.flags, theirs.flags).ok_or(MergeConflict::Flags)?;
        let bytes = match changed_side(&base.bytes, &ours.bytes, &theirs.bytes) {
            Some(bytes) => bytes.clone(),
            None => self.merge_texts([&base.bytes, &ours.bytes, &theirs.bytes])?,
        };
        Ok(FlaggedValue { bytes, flags })
    }

    fn merge_texts(&mut self, texts: [&[u8]; 3]) -> Result<Bytes, MergeConflict> {
        if !have_one_encoding(texts) {
            return Err(MergeConflict::NotText);
        }
        texts.into_iter().try_for_each(|text| self.charge(text))?;
        let [base, ours, theirs] = texts;
        let mut merge = TextMerge::from_lines(base, ours, theirs);
        let mut text = Vec::new();
        merge.labels("base", "published", "draft").to_writer(&mut text).expect("a Vec takes all bytes");
        if merge.is_conflicted() {
            Err(MergeConflict::Lines(text))
        } else if text.len() > self.max_value {
            Err(MergeConflict::TooLarge)
        } else {
            Ok(text.into_boxed_slice().into())
        }
    }

    /// Takes the lines of a text from the budget. A carriage return alone ends a line too.
    fn charge(&mut self, text: &[u8]) -> Result<(), MergeConflict> {
        let lines = memchr::memchr2_iter(b'\n', b'\r', text).count() - memchr::memmem::find_iter(text, b"\r\n").count();
        self.lines =
            self.lines.checked_sub(lines).filter(|_| lines <= limits::MERGE_LINES).ok_or(MergeConflict::TooLarge)?;
        Ok(())
    }
}

/// Whether lines of one text can stand beside lines of the others.
fn have_one_encoding(texts: [&[u8]; 3]) -> bool {
    // ASCII fits any encoding, but UTF-8 does not fit a code page. A zero byte means binary data or UTF-16.
    let has = |is_utf8: bool| texts.iter().any(|text| !text.is_ascii() && str::from_utf8(text).is_ok() == is_utf8);
    let is_mixed = has(true) && has(false);
    !is_mixed && texts.iter().all(|text| !text.contains(&0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(texts: [&[u8]; 3]) -> Result<Bytes, MergeConflict> {
        ThreeWayMerger::new(20).merge_texts(texts)
    }

    #[test]
    fn changes_of_different_lines_merge_byte_for_byte() {
        assert_eq!(
            merged([b"a\r\nb\r\nc", b"\xf6\r\nb\r\nc", b"a\r\nb\r\nC"]),
            Ok(Bytes::from_static(b"\xf6\r\nb\r\nC"))
        );
    }

    #[test]
    fn a_conflict_has_both_sides_between_markers() {
        let marked = b"a\n<<<<<<< published\nB\n=======\nbb\n>>>>>>> draft\n";
        assert_eq!(merged([b"a\nb\n", b"a\nB\n", b"a\nbb\n"]), Err(MergeConflict::Lines(marked.into())));
    }

    #[test]
    fn binary_values_and_mixed_encodings_do_not_merge() {
        assert_eq!(merged([b"a\0\nb\nc", b"A\0\nb\nc", b"a\0\nb\nC"]), Err(MergeConflict::NotText));
        assert_eq!(merged([b"a\nb\nc", b"\xf6\nb\nc", "a\nb\nö".as_bytes()]), Err(MergeConflict::NotText));
    }

    #[test]
    fn the_lines_and_the_result_are_bounded() {
        assert_eq!(merged([b"a\nb\nc", b"aaaaaaaaaa\nb\nc", b"a\nb\ncccccccccc"]), Err(MergeConflict::TooLarge));
        for end in ["\n", "\r", "\r\n"] {
            let charged = |lines| ThreeWayMerger::new(0).charge(end.repeat(lines).as_bytes());
            assert_eq!(
                [limits::MERGE_LINES, limits::MERGE_LINES + 1].map(charged),
                [Ok(()), Err(MergeConflict::TooLarge)]
            );
        }
    }
}
