//! The lines of the three texts of a merge, and what is known about each: its block, and whether it occurs only once.
//!
//! Blocks follow from indentation and from `[section]` lines, so no format needs a parser.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::Conflict;
use crate::limits;

/// A value for the base, for our side and for their side.
pub(super) type Three<T> = [T; 3];

/// Lines with the same number agree in that respect, also across the texts.
pub(super) struct Line<'a> {
    /// With the line break.
    pub bytes: &'a [u8],
    /// The number of its bytes.
    pub text: usize,
    /// The number of its bytes together with those of the lines that enclose it.
    path: usize,
    /// The number of its name together with those of the lines that enclose it.
    pub setting: usize,
    /// `None` for blank lines and comments, which are in no block.
    depth: Option<usize>,
    /// The position of the line that encloses it.
    parent: Option<usize>,
    /// The position after the last line that it encloses. `None` if it encloses none.
    end: Option<usize>,
}

#[derive(Clone, Copy, Default)]
struct Occurrences {
    count: u32,
    last: u32,
}

/// The numbers that stand for the enclosing line where there is none, one for each kind of number.
const TEXT: usize = 0;
const PATH: usize = 1;
const SETTING: usize = 2;

pub(super) struct Outline<'a> {
    pub texts: Three<Vec<Line<'a>>>,
    /// By number.
    occurrences: Vec<Three<Occurrences>>,
    /// By position in the base. See [`Outline::find_entries`].
    entries: Vec<Option<Range<usize>>>,
}

impl<'a> Outline<'a> {
    /// Takes one from `budget` for each line.
    pub fn new(texts: Three<&'a [u8]>, newline: &[u8], budget: &mut usize) -> Result<Outline<'a>, Conflict> {
        let occurrences = vec![Three::default(); SETTING + 1];
        let mut outline = Outline { texts: Default::default(), occurrences, entries: Vec::new() };
        let mut numbers = BTreeMap::new();
        for (side, mut text) in texts.into_iter().enumerate() {
            let lines = &mut outline.texts[side];
            let mut open = Vec::<usize>::new();
            while !text.is_empty() {
                let position = lines.len();
                *budget = budget.checked_sub(1).filter(|_| position < limits::MERGE_LINES).ok_or(Conflict::TooLarge)?;
                let end = text.chunks(newline.len()).position(|unit| unit == newline);
                let bytes = &text[..end.map_or(text.len(), |end| (end + 1) * newline.len())];
                text = &text[bytes.len()..];

                let depth = depth(bytes);
                let mut parent = None;
                if depth.is_some() {
                    open.truncate(open.partition_point(|outer| lines[*outer].depth < depth));
                    parent = open.last().copied();
                    open.push(position);
                }
                let mut number = |within: usize, bytes: &'a [u8]| {
                    let number = *numbers.entry((within, bytes)).or_insert_with(|| {
                        outline.occurrences.push(Three::default());
                        outline.occurrences.len() - 1
                    });
                    let seen = &mut outline.occurrences[number][side];
                    *seen = Occurrences { count: seen.count + 1, last: position as u32 };
                    number
                };
                let (path, setting) = parent.map_or((PATH, SETTING), |at| (lines[at].path, lines[at].setting));
                let (path, setting) = (number(path, bytes), number(setting, name(bytes)));
                lines.push(Line { bytes, text: number(TEXT, bytes), path, setting, depth, parent, end: None });
            }
            for position in (0..lines.len()).rev() {
                if let Some(parent) = lines[position].parent {
                    let end = lines[position].end.unwrap_or(position + 1);
                    lines[parent].end.get_or_insert(end);
                }
            }
        }
        outline.entries = outline.find_entries();
        Ok(outline)
    }

    /// The positions of a line of the base and of those that it encloses, if it encloses any.
    fn block(&self, head: usize) -> Option<Range<usize>> {
        Some(head..self.texts[0][head].end?)
    }

    /// For each line of the base, the outermost entry of a list that has it. An entry's name can be in any of its blocks.
    ///
    /// Where blocks with several names repeat side by side, as in a stream of YAML documents, nothing shows which of them
    /// form an entry. So they all count as one.
    fn find_entries(&self) -> Vec<Option<Range<usize>>> {
        let base = &self.texts[0];
        let is_head = |line: &Line<'_>| line.end.is_some() && self.counts(line.setting)[0] > 1;
        let mut names = BTreeMap::<Option<usize>, BTreeSet<usize>>::new();
        for line in base.iter().filter(|line| is_head(line)) {
            names.entry(line.parent).or_default().insert(line.setting);
        }
        let mut entries = Vec::<Option<Range<usize>>>::with_capacity(base.len());
        for (position, line) in base.iter().enumerate() {
            let mut entry = line.parent.and_then(|parent| entries[parent].clone());
            if entry.is_none() && is_head(line) {
                let head = if names[&line.parent].len() > 1 { line.parent } else { Some(position) };
                entry = Some(head.and_then(|head| self.block(head)).unwrap_or(0..base.len()));
            }
            entries.push(entry);
        }
        entries
    }

    /// How many lines of each text have a number.
    fn counts(&self, number: usize) -> Three<u32> {
        self.occurrences[number].map(|seen| seen.count)
    }

    /// The positions of the lines that are beyond doubt the same line in all texts: each occurs once, in its text or in
    /// its block, none has moved past another, and none is in an entry that may have been replaced.
    pub fn anchors(&self) -> Vec<Three<usize>> {
        let positions = |line: &Line<'_>| {
            let number = [line.text, line.path].into_iter().find(|number| self.counts(*number) == [1; 3])?;
            Some(self.occurrences[number].map(|seen| seen.last as usize))
        };
        let unique = Vec::from_iter(self.texts[0].iter().filter_map(positions));
        let mut has_moved = vec![false; unique.len()];
        for side in [1, 2] {
            let (mut highest, mut lowest) = (0, usize::MAX);
            for (forwards, backwards) in (0..unique.len()).zip((0..unique.len()).rev()) {
                highest = highest.max(unique[forwards][side]);
                has_moved[forwards] |= unique[forwards][side] < highest;
                lowest = lowest.min(unique[backwards][side]);
                has_moved[backwards] |= unique[backwards][side] > lowest;
            }
        }
        let in_doubt = self.in_replaced_entries();
        let unmoved = unique.into_iter().zip(has_moved).filter(|(_, has_moved)| !has_moved).map(|(anchor, _)| anchor);
        unmoved.filter(|anchor| !in_doubt[anchor[0]]).collect()
    }

    /// For each line of the base, whether one side has removed what may be the name of its entry. An equal line can then
    /// belong to a new entry in the same place. Only a field that differs in all entries shows that it is still the old one.
    fn in_replaced_entries(&self) -> Vec<bool> {
        let base = &self.texts[0];
        let repeating = base.iter().filter(|line| self.counts(line.text)[0] > 1);
        let repeating = BTreeSet::from_iter(repeating.map(|line| line.setting));
        let may_be_name = |line: &Line<'_>| !repeating.contains(&line.setting);
        let is_in_list = |line: &Line<'_>| self.counts(line.setting)[0] > 1;
        let mut is_replaced = vec![false; base.len()];
        for (position, line) in base.iter().enumerate() {
            if may_be_name(line) && self.is_removed_by_one_side(line) {
                let entry = line.end.map(|_| position).or(line.parent.filter(|parent| is_in_list(&base[*parent])));
                entry.into_iter().for_each(|head| is_replaced[head] = true);
            }
        }
        for (position, line) in base.iter().enumerate() {
            is_replaced[position] |= line.parent.is_some_and(|parent| is_replaced[parent]);
        }
        let is_known = |line: &Line<'_>| may_be_name(line) && is_in_list(line);
        base.iter().zip(is_replaced).map(|(line, is_replaced)| is_replaced && !is_known(line)).collect()
    }

    /// Whether the base and one side have a line once, and the other side has removed or changed it.
    pub fn is_removed_by_one_side(&self, line: &Line<'_>) -> bool {
        line.depth.is_some() && matches!(self.counts(line.text), [1, 0, 1] | [1, 1, 0])
    }

    /// Whether a line has a name that no text repeats. A repeated name belongs to the entries of a list.
    fn is_setting(&self, line: &Line<'_>) -> bool {
        line.depth.is_some() && self.counts(line.setting).iter().all(|count| *count <= 1)
    }

    /// Whether a line of a side is new, and sets something outside the entries of lists.
    pub fn is_new_setting(&self, side: usize, line: &Line<'_>) -> bool {
        let is_outside_lists = line.parent.is_none_or(|parent| self.is_setting(&self.texts[side][parent]));
        self.counts(line.path)[0] == 0 && self.is_setting(line) && is_outside_lists
    }

    /// The positions in the base of the lines that can mean something else if `new` replaces the line at `position`.
    ///
    /// A new value of a setting concerns no other line. Any other line can be the name of its entry or block, so that
    /// this is another one afterwards.
    pub fn reach(&self, position: usize, new: &Line<'_>) -> Range<usize> {
        let base = &self.texts[0];
        let old = &base[position];
        if old.depth != new.depth {
            return 0..base.len();
        }
        if old.end.is_none() && old.setting == new.setting && self.is_setting(old) {
            return position..position + 1;
        }
        let entry = self.entries[position].clone();
        entry.or_else(|| self.block(position)).or_else(|| self.block(old.parent?)).unwrap_or(0..base.len())
    }
}

/// Whether a byte is white space, the other half of such a unit in UTF-16, or a part of a byte order mark there.
fn is_blank(byte: u8) -> bool {
    byte.is_ascii_whitespace() || matches!(byte, 0 | 0xfe | 0xff)
}

fn depth(line: &[u8]) -> Option<usize> {
    let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line);
    let start = line.iter().position(|byte| !is_blank(*byte))?;
    let indentation = line[..start].iter().filter(|byte| byte.is_ascii_whitespace()).count();
    match line[start] {
        b'#' | b';' | b'/' => None,
        b'[' if indentation == 0 => Some(0),
        _ => Some(indentation + 1),
    }
}

/// A line up to the end of its first word, such as `  "db.port` or `- name`.
fn name(line: &[u8]) -> &[u8] {
    let is_letter = |byte: u8| !is_blank(byte) && (byte.is_ascii_alphanumeric() || !byte.is_ascii());
    let start = line.iter().position(|byte| is_letter(*byte)).unwrap_or(line.len());
    let word = line[start..].iter().take_while(|byte| is_letter(**byte) || b"\0_-./".contains(byte));
    &line[..start + word.count()]
}
