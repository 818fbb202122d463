//! The three-way merge of a value, line by line. It changes no byte of a line, so it needs no code page.
//!
//! It never guesses which line is which. A diff does, where lines repeat, and so can put a change into another entry of a
//! list. Here the texts are cut at their anchors (`outline`), and each part comes from the side that has changed it.
//! Then `entries` checks that each change has stayed in its entry and its block.

mod entries;
mod outline;
mod setting;
mod shape;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use encoding_rs::{Encoding, UTF_16BE, UTF_16LE};

use crate::limits;
use crate::state::folder::Value;

use entries::Census;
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
        let mut outline = Outline::new(texts, newline, &mut self.lines)?;
        let ends = outline.texts.each_ref().map(Vec::len);
        let mut output = Output { newline, text: Vec::new(), has_conflict: false };
        // The lines of the result, for somebody who resolves all conflicts with our side, and with their side.
        let mut results: [Vec<&[u8]>; 2] = Default::default();
        let mut start = [0; 3];
        for end in outline.anchors().into_iter().chain([ends]) {
            let part = [0, 1, 2].map(|side| &outline.texts[side][start[side]..end[side]]);
            let merged = merge_part(&outline, part);
            match &merged {
                Some(lines) => output.text.extend(lines.concat()),
                None => output.write_conflict(part[1], part[2]),
            }
            let anchor = outline.texts[0].get(end[0]);
            output.write(anchor);
            for (result, side) in results.iter_mut().zip([part[1], part[2]]) {
                result.extend(merged.clone().unwrap_or_else(|| bytes_of(side)));
                result.extend(anchor.map(|line| line.bytes));
            }
            start = end.map(|position| position + 1);
        }
        // What stands outside the markers looks settled, so it must be right too.
        let has_conflict = output.has_conflict;
        let is_sound = results.iter().take(1 + usize::from(has_conflict)).all(|result| {
            let lines = outline.read_result(result);
            let census = Census::new(&outline, &lines);
            if has_conflict { census.invents_nothing() } else { census.is_merged() }
        });
        if !is_sound {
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

/// Merges the lines between two anchors.
fn merge_part<'a>(outline: &Outline<'_>, part: Three<&[Line<'a>]>) -> Option<Vec<&'a [u8]>> {
    let [base, ours, theirs] = part;
    if let Some(changed) = changed_side(bytes_of(base), bytes_of(ours), bytes_of(theirs)) {
        return Some(changed);
    }
    // Both sides have changed the part. That merges if they have only given new values to separate settings.
    if ours.len() != base.len() || theirs.len() != base.len() {
        return None;
    }
    let merge_line = |at: usize| {
        let (old, ours, theirs) = (&base[at], &ours[at], &theirs[at]);
        let is_ours = changed_side(old.text, ours.text, theirs.text)? == ours.text;
        let (side, new) = if is_ours { (1, ours) } else { (2, theirs) };
        (ours.text == theirs.text || outline.is_new_value(old, new, side)).then_some(new.bytes)
    };
    (0..base.len()).map(merge_line).collect()
}

fn bytes_of<'a>(lines: &[Line<'a>]) -> Vec<&'a [u8]> {
    lines.iter().map(|line| line.bytes).collect()
}

/// The encoded line feed, if all values are text in one encoding.
fn newline(texts: [&[u8]; 3]) -> Option<&'static [u8]> {
    let marked = texts.map(|text| Encoding::for_bom(text).map(|(encoding, _)| encoding));
    if marked == [Some(UTF_16LE); 3] {
        return Some(b"\n\0");
    }
    if marked == [Some(UTF_16BE); 3] {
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
