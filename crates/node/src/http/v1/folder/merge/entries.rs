//! Checks the result of a merge, so that no change lands in another entry or block than it was made in.
//!
//! Any line of a list's entry can be its name, however deep it is. So the check treats the outermost entry as one *unit*,
//! and each line outside the lists as another. The result must consist of units that a side has written, in the blocks
//! that this side has put them in. Where it is in doubt what forms an entry, the larger unit counts.

use std::collections::{BTreeMap, BTreeSet};

use super::changed_side;
use super::outline::{Line, Numbered, Outline, PATH, RESULT, SETTING};

/// The path of the enclosing line, and the texts of the unit's lines.
type Unit = (usize, Vec<usize>);

/// How often the three texts and the result have each unit.
pub(super) struct Census<'a> {
    outline: &'a Outline<'a>,
    units: BTreeMap<Unit, [u32; RESULT + 1]>,
    /// Whether the result has a setting, or the first line of an entry, more than once although no side does.
    has_duplicate: bool,
}

impl<'a> Census<'a> {
    /// `result` must come from the latest [`Outline::read_result`].
    pub fn new(outline: &'a Outline<'a>, result: &[Line<'a>]) -> Census<'a> {
        let flat_lists = flat_lists(outline);
        let by_document = flat_lists.contains(&SETTING) || is_stream(outline) || has_new_identifier(outline);
        let is_entry = |line: &Line<'_>| line.begins_entry || outline.is_repeated(line.setting);
        let numbered_entries = numbered_entries(outline);
        let mut census = Census { outline, units: BTreeMap::new(), has_duplicate: false };
        for (side, lines) in outline.texts.iter().map(Vec::as_slice).chain([result]).enumerate() {
            let mut rest = content(lines).peekable();
            // The lines of a numbered entry need not be adjacent.
            let mut numbered = BTreeMap::<usize, Unit>::new();
            while let Some((start, head)) = rest.next() {
                let is_indivisible = is_entry(head) || flat_lists.contains(&head.setting);
                let is_part = |line: &Line<'_>| {
                    if by_document {
                        line.document == head.document
                    } else {
                        is_indivisible && line.parent >= Some(start)
                    }
                };
                let mut texts = vec![head.text];
                while let Some((_, line)) = rest.next_if(|(_, line)| is_part(line)) {
                    texts.push(line.text);
                }
                let path = head.parent.map_or(PATH, |parent| lines[parent].path);
                match head.numbered.filter(|numbered| numbered_entries.contains(&numbered.entry)) {
                    Some(Numbered { entry, .. }) => numbered.entry(entry).or_insert((path, Vec::new())).1.extend(texts),
                    None => census.units.entry((path, texts)).or_default()[side] += 1,
                }
                for number in [if is_entry(head) { head.path } else { head.setting }, head.variable] {
                    census.has_duplicate |= !outline.is_repeated(number) && outline.count_in_result(number) > 1;
                }
            }
            numbered.into_values().for_each(|unit| census.units.entry(unit).or_default()[side] += 1);
        }
        census
    }

    /// Whether the result says nothing that neither side has said. That must also hold beside a conflict.
    pub fn invents_nothing(&self) -> bool {
        !self.has_duplicate && self.units.values().all(|[base, ours, theirs, _]| base + ours + theirs > 0)
    }

    /// Whether the result has exactly the changes of both sides.
    pub fn is_merged(&self) -> bool {
        let outline = self.outline;
        // One side may have moved and changed an entry that the other has removed or moved. Its unique lines show that.
        let is_revived = |line: &Line<'_>| {
            let [_, ours, theirs] = outline.counts(line.text);
            !outline.is_repeated(line.text) && outline.count_in_result(line.text) > ours.min(theirs)
        };
        !self.has_duplicate
            && !self.may_hide_a_move()
            && !content(&outline.texts[0]).any(|(_, line)| is_revived(line))
            && self.units.values().all(|[base, ours, theirs, result]| changed_side(base, ours, theirs) == Some(result))
    }

    /// Whether a unit is gone on both sides, and only one side has a new one. That side may have moved and changed what
    /// the other has removed, be it only by a comma.
    fn may_hide_a_move(&self) -> bool {
        let (mut removed_by_both, mut added_by_both, mut added_by_one) = (0, 0, false);
        for [base, ours, theirs, _] in self.units.values().copied() {
            removed_by_both += base.saturating_sub(ours.max(theirs));
            added_by_both += ours.min(theirs).saturating_sub(base);
            added_by_one |= ours != theirs && ours.max(theirs) > base;
        }
        added_by_one && removed_by_both > added_by_both
    }
}

/// The lines that say something, with their positions.
fn content<'a, 'b>(lines: &'b [Line<'a>]) -> impl Iterator<Item = (usize, &'b Line<'a>)> {
    lines.iter().enumerate().filter(|(_, line)| line.is_content)
}

/// The entries that a number in their names holds together, such as `rules.0.group` and `rules.0.allow`.
fn numbered_entries(outline: &Outline<'_>) -> BTreeSet<usize> {
    let all = outline.texts.iter().flat_map(|lines| content(lines)).filter_map(|(_, line)| line.numbered);
    all.filter(|name| name.stands_alone || outline.is_repeated(name.field)).map(|name| name.entry).collect()
}

/// Whether a text has several documents, which are its entries.
fn is_stream(outline: &Outline<'_>) -> bool {
    outline.texts.iter().any(|lines| BTreeSet::from_iter(content(lines).map(|(_, line)| line.document)).len() > 1)
}

/// Whether one side has given a new value to a `name` or an `id` that occurs once. Nothing shows how much it names.
fn has_new_identifier(outline: &Outline<'_>) -> bool {
    content(&outline.texts[0]).any(|(_, line)| {
        line.is_identifier
            && outline.counts(line.setting) == [1; 3]
            && matches!(outline.counts(line.path), [1, 0, 1] | [1, 1, 0])
    })
}

/// The settings in whose blocks several names take turns, as in records without indentation. Nothing shows where one
/// entry ends there, unless each of those lines begins a block with a label of its own. [`SETTING`] is the whole text.
fn flat_lists(outline: &Outline<'_>) -> BTreeSet<usize> {
    let mut recurring = BTreeMap::<usize, BTreeSet<usize>>::new();
    let mut unlabelled = BTreeSet::new();
    for (side, lines) in outline.texts.iter().enumerate() {
        let heads = BTreeSet::from_iter(lines.iter().filter_map(|line| line.parent));
        let (mut seen, mut previous) = (BTreeSet::new(), BTreeMap::new());
        for (position, line) in content(lines) {
            let follows_other = previous.insert(line.parent, line.setting).is_some_and(|other| other != line.setting);
            if !seen.insert(line.setting) && follows_other {
                let block = line.parent.map_or(SETTING, |parent| lines[parent].setting);
                recurring.entry(block).or_default().insert(line.setting);
                if !heads.contains(&position) || outline.counts(line.path)[side] > 1 {
                    unlabelled.insert(block);
                }
            }
        }
    }
    unlabelled.retain(|block| recurring[block].len() > 1);
    unlabelled
}
