//! The lines of the three texts of a merge, and what is known about each: its block, and whether it occurs only once.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use super::Conflict;
use super::shape::{Depth, Shape};
use crate::limits;

/// A value for the base, for our side and for their side.
pub(super) type Three<T> = [T; 3];

/// The result counts as a fourth text.
pub(super) const RESULT: usize = 3;

/// Lines with the same number agree in that respect, also across the texts.
pub(super) struct Line<'a> {
    /// With the line break.
    pub bytes: &'a [u8],
    /// The number of its bytes.
    pub text: usize,
    /// The number of its bytes together with those of the lines that enclose it.
    pub path: usize,
    /// The number of its name together with those of the lines that enclose it.
    pub setting: usize,
    /// The number of what it defines, together with the path of its block.
    pub variable: usize,
    /// The number of its value together with the last word of its name. `None` unless the line is a whole setting.
    value: Option<usize>,
    pub numbered: Option<Numbered>,
    /// The position of the line that encloses it.
    pub parent: Option<usize>,
    /// How many `---` precede it.
    pub document: usize,
    /// `false` for blank lines, comments and mere brackets, which are in no block.
    pub is_content: bool,
    pub begins_entry: bool,
    pub is_identifier: bool,
}

/// The numbers of the parts of a [`Numbering`](super::setting::Numbering), each within its block.
#[derive(Clone, Copy)]
pub(super) struct Numbered {
    pub entry: usize,
    pub field: usize,
    pub stands_alone: bool,
}

/// The respect in which the lines with one number agree.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Aspect {
    Bytes,
    Name,
    Variable,
    Value,
    Entry,
    Field,
}

/// With the number of the enclosing line.
type Key<'a> = (Aspect, usize, Cow<'a, [u8]>);

/// A line that can enclose the next ones.
struct Open {
    position: usize,
    depth: Depth,
    subsection_prefix: Option<Vec<u8>>,
    /// Whether the lines in it are parts of one value.
    has_text: bool,
}

impl Open {
    fn encloses(&self, shape: &Shape) -> bool {
        self.depth < shape.depth() || self.subsection_prefix.as_ref().is_some_and(|prefix| shape.is_subsection(prefix))
    }
}

#[derive(Clone, Copy, Default)]
struct Occurrences {
    count: u32,
    last: u32,
}

/// The numbers that stand for the enclosing line where there is none, one for each kind of number.
const TEXT: usize = 0;
pub(super) const PATH: usize = 1;
pub(super) const SETTING: usize = 2;

pub(super) struct Outline<'a> {
    pub texts: Three<Vec<Line<'a>>>,
    numbers: BTreeMap<Key<'a>, usize>,
    /// Each side with the values that it has taken away from a setting of the base.
    removed_values: BTreeSet<(usize, usize)>,
    /// By number.
    occurrences: Vec<[Occurrences; RESULT + 1]>,
}

impl<'a> Outline<'a> {
    /// Takes one from `budget` for each line.
    pub fn new(texts: Three<&'a [u8]>, newline: &[u8], budget: &mut usize) -> Result<Outline<'a>, Conflict> {
        let occurrences = vec![[Occurrences::default(); RESULT + 1]; SETTING + 1];
        let (numbers, removed_values) = Default::default();
        let mut outline = Outline { texts: Default::default(), numbers, removed_values, occurrences };
        for (side, mut text) in texts.into_iter().enumerate() {
            let mut lines = Vec::new();
            while !text.is_empty() {
                let fits = lines.len() < limits::MERGE_LINES;
                *budget = budget.checked_sub(1).filter(|_| fits).ok_or(Conflict::TooLarge)?;
                let end = text.chunks(newline.len()).position(|unit| unit == newline);
                let (line, rest) = text.split_at(end.map_or(text.len(), |end| (end + 1) * newline.len()));
                lines.push(line);
                text = rest;
            }
            outline.texts[side] = outline.read(side, &lines);
        }
        for line in &outline.texts[0] {
            let counts = outline.counts(line.path);
            let sides = [1, 2].into_iter().filter(|side| counts[*side] < counts[0]);
            outline.removed_values.extend(sides.filter_map(|side| Some((side, line.value?))));
        }
        Ok(outline)
    }

    /// Counts the lines of a result, in place of those of an earlier one.
    pub fn read_result(&mut self, result: &[&'a [u8]]) -> Vec<Line<'a>> {
        self.occurrences.iter_mut().for_each(|seen| seen[RESULT] = Occurrences::default());
        self.read(RESULT, result)
    }

    fn read(&mut self, side: usize, input: &[&'a [u8]]) -> Vec<Line<'a>> {
        let mut lines = Vec::<Line<'a>>::with_capacity(input.len());
        let (mut open, mut document) = (Vec::<Open>::new(), 0);
        // The depth of the previous line, if a brace can open its block.
        let mut label = None;
        // Whether a string or a backslash of an earlier line goes on.
        let (mut is_quoted, mut is_continued) = (false, false);
        for (position, bytes) in input.iter().copied().enumerate() {
            let shape = Shape::of(bytes);
            let depth = shape.depth();
            if shape.begins_document() {
                document += 1;
                open.clear();
            }
            let is_content = !(shape.is_comment() || shape.is_end() || (shape.is_brace() && label == Some(depth)));
            if !shape.is_comment() {
                label = (is_content && shape.may_be_label()).then_some(depth);
            }
            let parsed = shape.setting();

            // Find the line's block, and whether the line is only a part of a longer value.
            let (mut parent, mut is_whole) = (None, false);
            if is_content {
                open.truncate(open.iter().rposition(|outer| outer.encloses(&shape)).map_or(0, |last| last + 1));
                parent = open.last().map(|outer| outer.position);
                let has_text = parsed.begins_text() || open.last().is_some_and(|outer| outer.has_text);
                open.push(Open { position, depth, subsection_prefix: shape.subsection_prefix(), has_text });
                let is_inside = is_quoted || is_continued || has_text;
                is_whole = parsed.is_complete() && !(is_inside || shape.has_odd_quotes() || shape.continues());
            }
            is_quoted ^= !shape.is_comment() && shape.has_odd_quotes();
            is_continued = shape.continues();

            let (block, outer) = parent.map_or((PATH, SETTING), |at| (lines[at].path, lines[at].setting));
            let [text, path] =
                [TEXT, block].map(|within| self.number((Aspect::Bytes, within, bytes.into()), side, position));
            let mut number =
                |aspect, within, part: &[u8]| self.number((aspect, within, part.to_vec().into()), side, position);
            lines.push(Line {
                bytes,
                text,
                path,
                setting: number(Aspect::Name, outer, parsed.name),
                variable: number(Aspect::Variable, block, parsed.variable()),
                value: is_whole
                    .then(|| number(Aspect::Value, TEXT, &[parsed.last_word(), b"=", parsed.value].concat())),
                numbered: parsed.numbering().map(|numbering| Numbered {
                    entry: number(Aspect::Entry, block, numbering.entry),
                    field: number(Aspect::Field, block, &numbering.field),
                    stands_alone: numbering.stands_alone,
                }),
                parent,
                document,
                is_content,
                begins_entry: shape.begins_entry(parent.is_some()),
                is_identifier: shape.is_identifier(),
            });
        }
        lines
    }

    /// Counts an occurrence, and returns its number.
    fn number(&mut self, key: Key<'a>, side: usize, position: usize) -> usize {
        let unused = self.occurrences.len();
        let number = *self.numbers.entry(key).or_insert(unused);
        if number == unused {
            self.occurrences.push(Default::default());
        }
        let seen = &mut self.occurrences[number][side];
        *seen = Occurrences { count: seen.count + 1, last: position as u32 };
        number
    }

    /// How many lines of each text have a number.
    pub fn counts(&self, number: usize) -> Three<u32> {
        [0, 1, 2].map(|side| self.occurrences[number][side].count)
    }

    pub fn count_in_result(&self, number: usize) -> u32 {
        self.occurrences[number][RESULT].count
    }

    /// Whether the base or a side has a number more than once.
    pub fn is_repeated(&self, number: usize) -> bool {
        self.counts(number).iter().any(|count| *count > 1)
    }

    /// The positions of the lines that are the same line in all texts: each occurs once, in its text or in
    /// its block, and none has moved past another.
    pub fn anchors(&self) -> Vec<Three<usize>> {
        let positions = |line: &Line<'_>| {
            let number = [line.text, line.path].into_iter().find(|number| self.counts(*number) == [1; 3])?;
            Some([0, 1, 2].map(|side| self.occurrences[number][side].last as usize))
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
        unique.into_iter().zip(has_moved).filter(|(_, has_moved)| !has_moved).map(|(anchor, _)| anchor).collect()
    }

    /// Whether a side's line only gives a new value to a setting of the base, whose name does not repeat within its block.
    /// A value that the side has moved here from a similar setting is not new: the side may have reordered entries.
    pub fn is_new_value(&self, old: &Line<'_>, new: &Line<'_>, side: usize) -> bool {
        let Some((before, after)) = old.value.zip(new.value) else { return false };
        let has_moved = after != before && self.removed_values.contains(&(side, after));
        let blocks = old.parent.map_or(1, |parent| self.counts(self.texts[0][parent].setting)[0]);
        old.setting == new.setting && self.counts(old.setting)[0] <= blocks && !has_moved
    }
}
