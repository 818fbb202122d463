//! The three-way merge of a value, line by line. It changes no byte of a line, so it needs no code page.
//!
//! The library merges the numbers of the lines. So it can take UTF-16, and no line can pass for a conflict marker.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::limits;
use crate::state::folder::Value;

/// Why two changes of a key cannot be merged.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Conflict {
    /// With the text that has conflict markers.
    #[error("both sides have changed the same lines")]
    Lines(Vec<u8>),
    #[error("one side has changed it, and the other has deleted it")]
    Deleted,
    #[error("both sides have written it, and no common base is stored")]
    NoBase,
    #[error("both sides have changed its flags")]
    Flags,
    #[error("both sides have changed it, and it is not text in one encoding")]
    NotText,
    #[error("the changes of both sides are too large for a merge")]
    TooLarge,
}

const MARKERS: [&str; 3] = ["<<<<<<< published", "=======", ">>>>>>> draft"];

/// Merges the values of one request, within one budget.
pub(super) struct Merger {
    steps: usize,
    max_value: usize,
}

/// The side that has changed, unless both have in different ways.
fn changed_side<T: PartialEq>(base: T, ours: T, theirs: T) -> Option<T> {
    if base == ours { Some(theirs) } else { (base == theirs || ours == theirs).then_some(ours) }
}

impl Merger {
    pub fn new(max_value: usize) -> Merger {
        Merger { steps: limits::MERGE_STEPS, max_value }
    }

    /// Merges two sides that differ from their base and from each other.
    pub fn merge(
        &mut self,
        base: Option<&Value>,
        ours: Option<&Value>,
        theirs: Option<&Value>,
    ) -> Result<Value, Conflict> {
        let (ours, theirs) = ours.zip(theirs).ok_or(Conflict::Deleted)?;
        let base = base.ok_or(Conflict::NoBase)?;
        let flags = changed_side(base.flags, ours.flags, theirs.flags).ok_or(Conflict::Flags)?;
        let bytes = match changed_side(&base.bytes, &ours.bytes, &theirs.bytes) {
            Some(bytes) => bytes.clone(),
            None => self.merge_texts([&base.bytes, &ours.bytes, &theirs.bytes])?,
        };
        Ok(Value { bytes, flags })
    }

    fn merge_texts(&mut self, texts: [&[u8]; 3]) -> Result<Bytes, Conflict> {
        let mut lines = Lines { newline: newline(texts).ok_or(Conflict::NotText)?, ..Lines::default() };
        let base = lines.number(texts[0])?;
        let ours = lines.number(texts[1])?;
        let theirs = lines.number(texts[2])?;
        self.charge(&base, &ours)?;
        self.charge(&base, &theirs)?;
        let listed = |numbers: &[usize]| String::from_iter(numbers.iter().map(|number| format!("{number}\n")));
        let (Ok(merged) | Err(merged)) = diffy::merge(&listed(&base), &listed(&ours), &listed(&theirs));

        // Between the markers: merged lines, and then ours, the base and theirs of a conflict.
        let merged = Vec::from_iter(merged.lines().map(|line| line.parse::<usize>().ok()));
        let runs =
            Vec::from_iter(merged.split(Option::is_none).map(|run| Vec::from_iter(run.iter().flatten().copied())));
        let mut text = Vec::new();
        let mut is_clean = true;
        for hunk in runs.chunks(4) {
            lines.write(&hunk[0], &mut text);
            let [_, ours, base, theirs] = hunk else { continue };
            if let Some(resolved) = merge_neighbours(base, ours, theirs) {
                lines.write(&resolved, &mut text);
                continue;
            }
            is_clean = false;
            for (marker, side) in MARKERS.into_iter().zip([&ours[..], theirs, &[]]) {
                lines.write_marker(marker, &mut text);
                lines.write(side, &mut text);
            }
        }
        match is_clean {
            true if text.len() > self.max_value => Err(Conflict::TooLarge),
            true => Ok(text.into_boxed_slice().into()),
            false => Err(Conflict::Lines(text)),
        }
    }

    /// Counts the steps that Myers' algorithm takes for two texts. The library uses it too, but cannot be stopped.
    fn charge(&mut self, old: &[usize], new: &[usize]) -> Result<(), Conflict> {
        // How far the paths with one number of edits reach in `old`, by how many of the edits are removals.
        let mut reached = Vec::<usize>::new();
        loop {
            let edits = reached.len();
            reached.push(0);
            for removed in (0..=edits).rev() {
                let x = reached[removed].max(removed.checked_sub(1).map_or(0, |fewer| reached[fewer] + 1));
                let y = x + edits - 2 * removed;
                let equal = old.iter().skip(x).zip(new.iter().skip(y)).take_while(|(a, b)| a == b).count();
                self.steps = self.steps.checked_sub(equal + 1).ok_or(Conflict::TooLarge)?;
                reached[removed] = x + equal;
                if x + equal >= old.len() && y + equal >= new.len() {
                    return Ok(());
                }
            }
        }
    }
}

/// For diff3, changes of adjacent lines conflict. In configuration they are mostly different settings, so they merge if
/// no side has added or removed a line there.
fn merge_neighbours(base: &[usize], ours: &[usize], theirs: &[usize]) -> Option<Vec<usize>> {
    if ours.len() != base.len() || theirs.len() != base.len() {
        return None;
    }
    base.iter().zip(ours).zip(theirs).map(|((base, ours), theirs)| changed_side(*base, *ours, *theirs)).collect()
}

/// The encoded line feed, if all values are text in one encoding.
fn newline(texts: [&[u8]; 3]) -> Option<&'static [u8]> {
    let all_begin = |mark: &[u8]| texts.iter().all(|text| text.starts_with(mark));
    if all_begin(b"\xff\xfe") {
        return Some(b"\n\0");
    }
    if all_begin(b"\xfe\xff") {
        return Some(b"\0\n");
    }
    let has = |is_utf8: bool| texts.iter().any(|text| !text.is_ascii() && str::from_utf8(text).is_ok() == is_utf8);
    let is_mixed = has(true) && has(false);
    if is_mixed || texts.iter().any(|text| text.contains(&0)) { None } else { Some(b"\n") }
}

/// The distinct lines of some texts, each with its line break.
#[derive(Default)]
struct Lines<'a> {
    newline: &'static [u8],
    by_number: Vec<&'a [u8]>,
    numbers: BTreeMap<&'a [u8], usize>,
}

impl<'a> Lines<'a> {
    fn number(&mut self, mut text: &'a [u8]) -> Result<Vec<usize>, Conflict> {
        let mut numbers = Vec::new();
        while !text.is_empty() {
            if numbers.len() == limits::MERGE_LINES {
                return Err(Conflict::TooLarge);
            }
            let end = text.chunks(self.newline.len()).position(|unit| unit == self.newline);
            let line = &text[..end.map_or(text.len(), |end| (end + 1) * self.newline.len())];
            text = &text[line.len()..];
            numbers.push(*self.numbers.entry(line).or_insert_with(|| {
                self.by_number.push(line);
                self.by_number.len() - 1
            }));
        }
        Ok(numbers)
    }

    fn write(&self, numbers: &[usize], text: &mut Vec<u8>) {
        numbers.iter().for_each(|number| text.extend_from_slice(self.by_number[*number]));
    }

    fn write_marker(&self, marker: &str, text: &mut Vec<u8>) {
        let before = if text.is_empty() || text.ends_with(self.newline) { "" } else { "\n" };
        for letter in format!("{before}{marker}\n").bytes() {
            text.extend(self.newline.iter().map(|byte| if *byte == 0 { 0 } else { letter }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(texts: [&str; 3]) -> Result<Bytes, Conflict> {
        Merger::new(40).merge_texts(texts.map(str::as_bytes))
    }

    #[test]
    fn changes_of_different_lines_merge() {
        for [base, ours, theirs, expected] in [
            ["a\nb\nc", "A\nb\nc", "a\nb\nC", "A\nb\nC"],
            ["a\r\nb\r\n", "A\r\nb\r\n", "a\r\nB\r\n", "A\r\nB\r\n"],
            ["a\nb\nc\n", "b\nc\n", "a\nb\nc\nd\n", "b\nc\nd\n"],
            ["a\n=======\nc\n", "A\n=======\nc\n", "A\n=======\nC\n", "A\n=======\nC\n"],
        ] {
            assert_eq!(merged([base, ours, theirs]), Ok(expected.into()));
            assert_eq!(merged([base, theirs, ours]), Ok(expected.into()));
        }
    }

    #[test]
    fn a_conflict_marks_only_its_own_lines() {
        let marked = "A\nb\n<<<<<<< published\n1\n=======\n2\n>>>>>>> draft\n";
        assert_eq!(merged(["a\nb\nc", "A\nb\n1", "a\nb\n2"]), Err(Conflict::Lines(marked.into())));
        assert!(matches!(merged(["", "a\n", "b\n"]), Err(Conflict::Lines(_))));
        assert!(matches!(merged(["a\nb\n", "a\n", "a\nB\n"]), Err(Conflict::Lines(_))));
    }

    #[test]
    fn the_encoding_stays_and_is_never_mixed() {
        let merged = |texts: [&[u8]; 3]| Merger::new(40).merge_texts(texts);
        // The unit of 上 has the byte of a line feed.
        let wide = |text: &str| Vec::from_iter(format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes));
        assert_eq!(merged([&wide("上\nb"), &wide("下\nb"), &wide("上\nB")]), Ok(wide("下\nB").into()));
        assert_eq!(merged([b"\xbc\xdb\n1", b"\xb8\xf1\n1", b"\xbc\xdb\n2"]).unwrap(), &b"\xb8\xf1\n2"[..]);
        assert_eq!(merged([b"a\nb", b"\xb8\xf1\nb", "a\n格".as_bytes()]), Err(Conflict::NotText));
        assert_eq!(merged([b"\0\na\nb", b"\0\nA\nb", b"\0\na\nB"]), Err(Conflict::NotText));
    }

    #[test]
    fn the_cost_follows_the_changes_and_has_a_bound() {
        let table = |from: usize| String::from_iter((from..from + 1_000).map(|row| format!("{row}\n")));
        let merged = |ours: String, max_value| {
            let texts = [table(0), ours, table(0).replace("500", "five hundred")];
            Merger { steps: 3_000, max_value }.merge_texts(texts.each_ref().map(|text| text.as_bytes()))
        };
        assert_eq!(merged(table(1), 9_000), Ok(table(1).replace("500", "five hundred").into()));
        assert_eq!(merged(table(100), 9_000), Err(Conflict::TooLarge));
        assert_eq!(merged(table(1), 100), Err(Conflict::TooLarge));
    }
}
