//! The three-way merge of a value, line by line. It changes no byte of a line, so it needs no code page.
//!
//! It never guesses which line is which. A diff does, where lines repeat, and so can put a change into another entry of a
//! list. Here the texts are cut at their anchors (`outline`), and each part comes from the side that has changed it.

mod outline;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::limits;
use crate::state::folder::Value;
use outline::{Line, Outline, Three};

/// Why two changes of a key cannot be merged.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Conflict {
    /// With the text that has conflict markers.
    #[error("both sides have changed the same lines, or lines that may belong together")]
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
    lines: usize,
    max_value: usize,
}

/// The side that has changed, unless both have in different ways.
fn changed_side<T: PartialEq>(base: T, ours: T, theirs: T) -> Option<T> {
    if base == ours { Some(theirs) } else { (base == theirs || ours == theirs).then_some(ours) }
}

impl Merger {
    pub fn new(max_value: usize) -> Merger {
        Merger { lines: limits::MERGE_REQUEST_LINES, max_value }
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

    fn merge_texts(&mut self, texts: Three<&[u8]>) -> Result<Bytes, Conflict> {
        let newline = newline(texts).ok_or(Conflict::NotText)?;
        let outline = Outline::new(texts, newline, &mut self.lines)?;
        let ends = outline.texts.each_ref().map(Vec::len);
        let mut output = Output { newline, text: Vec::new(), has_conflict: false };
        let mut contradictions = Contradictions::default();
        let mut start = [0; 3];
        for end in outline.anchors().into_iter().chain([ends]) {
            let part = [0, 1, 2].map(|side| &outline.texts[side][start[side]..end[side]]);
            match merge_part(&outline, start[0], part) {
                Some(lines) => {
                    for (side, line) in lines {
                        contradictions.look_at(&outline, side, line);
                        output.write([line]);
                    }
                }
                None => output.write_conflict(part[1], part[2]),
            }
            output.write(outline.texts[0].get(end[0]));
            start = end.map(|position| position + 1);
        }
        if contradictions.found && !output.has_conflict {
            output.text.clear();
            output.write_conflict(&outline.texts[1], &outline.texts[2]);
        }
        match output {
            Output { has_conflict: true, text, .. } => Err(Conflict::Lines(text)),
            Output { text, .. } if text.len() > self.max_value => Err(Conflict::TooLarge),
            Output { text, .. } => Ok(text.into_boxed_slice().into()),
        }
    }
}

/// Merges the lines between two anchors, which begin at `start` in the base. Each line comes with its side.
fn merge_part<'a>(
    outline: &Outline<'_>,
    start: usize,
    part: Three<&'a [Line<'a>]>,
) -> Option<Vec<(usize, &'a Line<'a>)>> {
    let [base, ours, theirs] = part.map(|lines| Vec::from_iter(lines.iter().map(|line| line.text)));
    if let Some(changed) = changed_side(&base, &ours, &theirs) {
        let side = if *changed == ours { 1 } else { 2 };
        return Some(part[side].iter().map(|line| (side, line)).collect());
    }
    // Both sides have changed the part. That merges if they have only replaced lines, out of each other's reach.
    if ours.len() != base.len() || theirs.len() != base.len() {
        return None;
    }
    let changes = |side: &[usize]| BTreeSet::from_iter((0..base.len()).filter(|at| side[*at] != base[*at]));
    let changes = [BTreeSet::new(), changes(&ours), changes(&theirs)];
    let merge_line = |at: usize| {
        let (side, other) = if changes[1].contains(&at) { (1, 2) } else { (2, 1) };
        let line = &part[side][at];
        if ours[at] == theirs[at] {
            return Some((side, line));
        }
        let reach = outline.reach(start + at, line);
        let mut within = changes[other].range(reach.start.saturating_sub(start)..reach.end - start);
        within.next().is_none().then_some((side, line))
    };
    (0..base.len()).map(merge_line).collect()
}

/// Finds changes that contradict each other in different parts of the text.
#[derive(Default)]
struct Contradictions {
    settings: BTreeSet<usize>,
    found: bool,
}

impl Contradictions {
    /// Takes a line of the result.
    fn look_at(&mut self, outline: &Outline<'_>, side: usize, line: &Line<'_>) {
        // One side has removed or changed this line, and the other has moved it.
        self.found |= outline.is_removed_by_one_side(line);
        // Both sides have put this setting in different places.
        self.found |= outline.is_new_setting(side, line) && !self.settings.insert(line.setting);
    }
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

/// The merged text, with markers around its conflicts.
struct Output {
    newline: &'static [u8],
    text: Vec<u8>,
    has_conflict: bool,
}

impl Output {
    fn write<'a>(&mut self, lines: impl IntoIterator<Item = &'a Line<'a>>) {
        lines.into_iter().for_each(|line| self.text.extend_from_slice(line.bytes));
    }

    /// The lines with which both sides begin and end stay outside the markers.
    fn write_conflict(&mut self, ours: &[Line<'_>], theirs: &[Line<'_>]) {
        self.has_conflict = true;
        let before = ours.iter().zip(theirs).take_while(|(a, b)| a.text == b.text).count();
        self.write(&ours[..before]);
        let (ours, theirs) = (&ours[before..], &theirs[before..]);
        let after = ours.iter().rev().zip(theirs.iter().rev()).take_while(|(a, b)| a.text == b.text).count();
        let (ours, rest) = ours.split_at(ours.len() - after);
        self.write_marker(MARKERS[0]);
        self.write(ours);
        self.write_marker(MARKERS[1]);
        self.write(&theirs[..theirs.len() - after]);
        self.write_marker(MARKERS[2]);
        self.write(rest);
    }

    fn write_marker(&mut self, marker: &str) {
        let before = if self.text.is_empty() || self.text.ends_with(self.newline) { "" } else { "\n" };
        for letter in format!("{before}{marker}\n").bytes() {
            self.text.extend(self.newline.iter().map(|byte| if *byte == 0 { 0 } else { letter }));
        }
    }
}
