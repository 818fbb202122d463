//! A Thompson automaton over characters, which tells whether a pattern matches.
//!
//! The `regex` crate builds its automata over bytes. There `\p{L}` has hundreds of states, a repetition copies them all, and
//! each thread that searches leaves a cache behind. Here a class is one instruction, as in Go, and a search leaves nothing.
//! `regex-syntax` still parses the pattern and knows Unicode.

use regex::Error;
use regex_syntax::hir::{Class, Hir, HirKind, Look, Repetition};

use crate::steps;

/// An instruction, and its slots in the lists of a search.
const INSTRUCTION_BYTES: usize = size_of::<PatternInstruction>() + 17;
/// What an empty pattern takes.
const HEADER_BYTES: usize = 256;

/// A compiled pattern whose memory is known. A search takes at most one step for each instruction and character.
pub struct Pattern {
    /// The position after the last one is the match.
    instructions: Vec<PatternInstruction>,
    /// Sorted ranges, with both ends.
    classes: Vec<Box<[(char, char)]>>,
    is_anchored: bool,
    memory: usize,
}

/// Targets are relative, so that a repetition is a plain copy.
#[derive(Clone, Copy)]
enum PatternInstruction {
    Char(char),
    Class(u32),
    Look(Look),
    /// Continues both at the next instruction and at the target.
    Fork(i32),
    Jump(i32),
}

impl Pattern {
    /// Compiles a pattern in the syntax of the `regex` crate, unless [`Pattern::memory`] would exceed `limit`.
    /// Without `octal`, `\1` is refused as a backreference.
    pub(super) fn compile(text: &str, octal: bool, limit: usize) -> Result<Pattern, Error> {
        super::check_syntax_memory(text)?;
        let tree = regex_syntax::ParserBuilder::new().octal(octal).build().parse(text);
        let tree = tree.map_err(|error| Error::Syntax(error.to_string()))?;
        let is_anchored = tree.properties().look_set_prefix().contains(Look::Start);
        let pattern = Pattern { instructions: Vec::new(), classes: Vec::new(), is_anchored, memory: HEADER_BYTES };
        let mut compiler = PatternCompiler { pattern, limit: limit.min(i32::MAX as usize) };
        compiler.emit(&tree)?;
        compiler.pattern.instructions.shrink_to_fit();
        Ok(compiler.pattern)
    }

    /// An upper bound on the bytes of the pattern and of one search.
    pub fn memory(&self) -> usize {
        self.memory
    }

    pub(super) fn instructions(&self) -> usize {
        self.instructions.len()
    }

    /// Whether the pattern matches a part of the text.
    pub fn is_match(&self, text: &str) -> bool {
        let mut paid = 0;
        let matched = self.search_while(text, |total| steps::spend(total - std::mem::replace(&mut paid, total)));
        matched.is_some_and(|(is_match, total)| steps::spend(total - paid) && is_match)
    }

    /// [`Pattern::is_match`], and the steps that it took. `None` if it takes more than `max_steps`.
    pub fn search(&self, text: &str, max_steps: usize) -> Option<(bool, usize)> {
        self.search_while(text, |steps| steps <= max_steps)
    }

    /// `goes_on` gets the steps so far after each character.
    fn search_while(&self, text: &str, mut goes_on: impl FnMut(usize) -> bool) -> Option<(bool, usize)> {
        let mut states = NfaStateSet { list: Vec::new(), bits: vec![0; self.instructions.len() / 64 + 1] };
        let mut advanced = Vec::<u32>::new();
        let mut steps = states.bits.len() / 16;
        let mut before = None;
        for after in text.chars().map(Some).chain([None]) {
            advanced.drain(..).for_each(|state| states.insert(state));
            if before.is_none() || !self.is_anchored {
                states.insert(0);
            }
            let mut visited = 0;
            while let Some(&state) = states.list.get(visited) {
                visited += 1;
                match self.instructions.get(state as usize) {
                    None => return Some((true, steps + visited)),
                    Some(&PatternInstruction::Char(wanted)) if after == Some(wanted) => advanced.push(state + 1),
                    Some(&PatternInstruction::Class(class)) if after.is_some_and(|it| self.contains(class, it)) => {
                        advanced.push(state + 1);
                    }
                    Some(&PatternInstruction::Look(look)) if holds(look, before, after) => states.insert(state + 1),
                    Some(&PatternInstruction::Fork(offset)) => {
                        states.insert(state + 1);
                        states.insert(state.wrapping_add_signed(offset));
                    }
                    Some(&PatternInstruction::Jump(offset)) => states.insert(state.wrapping_add_signed(offset)),
                    Some(_) => {}
                }
            }
            steps += visited;
            if !goes_on(steps) {
                return None;
            }
            if self.is_anchored && advanced.is_empty() {
                break;
            }
            states.clear();
            before = after;
        }
        Some((false, steps))
    }

    fn contains(&self, class: u32, character: char) -> bool {
        let ranges = &self.classes[class as usize];
        ranges.get(ranges.partition_point(|range| range.1 < character)).is_some_and(|range| range.0 <= character)
    }
}

/// The instructions that a search has reached at one position of the text.
struct NfaStateSet {
    list: Vec<u32>,
    bits: Vec<u64>,
}

impl NfaStateSet {
    fn insert(&mut self, state: u32) {
        let word = &mut self.bits[state as usize / 64];
        let bit = 1 << (state % 64);
        if *word & bit == 0 {
            *word |= bit;
            self.list.push(state);
        }
    }

    fn clear(&mut self) {
        self.list.drain(..).for_each(|state| self.bits[state as usize / 64] = 0);
    }
}

/// Whether an assertion holds between two characters. `None` is an end of the text.
fn holds(look: Look, before: Option<char>, after: Option<char>) -> bool {
    let is_unicode = regex_syntax::hir::LookSet::singleton(look).contains_word_unicode();
    let is_word = |side: Option<char>| {
        side.is_some_and(|it| (is_unicode || it.is_ascii()) && regex_syntax::is_word_character(it))
    };
    let splits_crlf = before == Some('\r') && after == Some('\n');
    match look {
        Look::Start => before.is_none(),
        Look::End => after.is_none(),
        Look::StartLF => matches!(before, None | Some('\n')),
        Look::EndLF => matches!(after, None | Some('\n')),
        Look::StartCRLF => matches!(before, None | Some('\n' | '\r')) && !splits_crlf,
        Look::EndCRLF => matches!(after, None | Some('\n' | '\r')) && !splits_crlf,
        Look::WordAscii | Look::WordUnicode => is_word(before) != is_word(after),
        Look::WordAsciiNegate | Look::WordUnicodeNegate => is_word(before) == is_word(after),
        Look::WordStartAscii | Look::WordStartUnicode => !is_word(before) && is_word(after),
        Look::WordEndAscii | Look::WordEndUnicode => is_word(before) && !is_word(after),
        Look::WordStartHalfAscii | Look::WordStartHalfUnicode => !is_word(before),
        Look::WordEndHalfAscii | Look::WordEndHalfUnicode => !is_word(after),
    }
}

struct PatternCompiler {
    pattern: Pattern,
    limit: usize,
}

impl PatternCompiler {
    fn reserve(&mut self, bytes: usize) -> Result<(), Error> {
        self.pattern.memory += bytes;
        if self.pattern.memory > self.limit { Err(Error::CompiledTooBig(self.limit)) } else { Ok(()) }
    }

    fn end(&self) -> usize {
        self.pattern.instructions.len()
    }

    /// Returns the position of the instruction.
    fn push(&mut self, instruction: PatternInstruction) -> Result<usize, Error> {
        self.reserve(INSTRUCTION_BYTES)?;
        self.pattern.instructions.push(instruction);
        Ok(self.end() - 1)
    }

    /// Makes the next instruction the target of a fork or a jump.
    fn patch(&mut self, position: usize) {
        let distance = (self.end() - position) as i32;
        if let PatternInstruction::Fork(offset) | PatternInstruction::Jump(offset) =
            &mut self.pattern.instructions[position]
        {
            *offset = distance;
        }
    }

    /// The parser bounds the depth of the tree, and refuses bytes that are not UTF-8.
    fn emit(&mut self, tree: &Hir) -> Result<(), Error> {
        match tree.kind() {
            HirKind::Empty => Ok(()),
            HirKind::Literal(literal) => String::from_utf8_lossy(&literal.0)
                .chars()
                .try_for_each(|it| self.push(PatternInstruction::Char(it)).map(drop)),
            HirKind::Class(class) => self.emit_class(class),
            HirKind::Look(look) => self.push(PatternInstruction::Look(*look)).map(drop),
            HirKind::Capture(group) => self.emit(&group.sub),
            HirKind::Concat(parts) => parts.iter().try_for_each(|part| self.emit(part)),
            HirKind::Alternation(branches) => self.emit_alternation(branches),
            HirKind::Repetition(repetition) => self.emit_repetition(repetition),
        }
    }

    fn emit_class(&mut self, class: &Class) -> Result<(), Error> {
        let ranges: Box<[(char, char)]> = match class {
            Class::Unicode(class) => class.ranges().iter().map(|it| (it.start(), it.end())).collect(),
            Class::Bytes(class) => class.ranges().iter().map(|it| (it.start().into(), it.end().into())).collect(),
        };
        self.reserve(2 * size_of_val(&ranges) + size_of_val(&*ranges))?;
        self.push(PatternInstruction::Class(self.pattern.classes.len() as u32))?;
        self.pattern.classes.push(ranges);
        Ok(())
    }

    fn emit_alternation(&mut self, branches: &[Hir]) -> Result<(), Error> {
        let Some((last, others)) = branches.split_last() else { return Ok(()) };
        let mut exits = Vec::new();
        for branch in others {
            let fork = self.push(PatternInstruction::Fork(0))?;
            self.emit(branch)?;
            exits.push(self.push(PatternInstruction::Jump(0))?);
            self.patch(fork);
        }
        self.emit(last)?;
        exits.into_iter().for_each(|exit| self.patch(exit));
        Ok(())
    }

    fn emit_repetition(&mut self, repetition: &Repetition) -> Result<(), Error> {
        let mut exits = Vec::new();
        let mut body = 0..0;
        for copy in 0..repetition.max.unwrap_or(repetition.min.max(1)) {
            if copy >= repetition.min {
                exits.push(self.push(PatternInstruction::Fork(0))?);
            }
            if copy == 0 {
                body.start = self.end();
                self.emit(&repetition.sub)?;
                body.end = self.end();
            } else {
                self.reserve(body.len().max(1) * INSTRUCTION_BYTES)?;
                self.pattern.instructions.extend_from_within(body.clone());
            }
        }
        if repetition.max.is_none() {
            self.push(PatternInstruction::Fork(-(body.len() as i32)))?;
        }
        exits.into_iter().for_each(|exit| self.patch(exit));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn patterns() -> impl Strategy<Value = String> {
        let atoms =
            r"a b é . [^a] [a-é] (?i:É) (?-u:[ab]) [a&&b] () ^ $ (?m:^) (?m:$) (?mR:^) (?mR:$) \b \B (?-u:\b) \< \>";
        prop::sample::select(Vec::from_iter(atoms.split(' ').map(String::from))).prop_recursive(4, 16, 3, |inner| {
            let count = prop::sample::select(&["*", "+", "?", "*?", "{0}", "{2}", "{2,}", "{0,2}", "{1,3}"][..]);
            prop_oneof![
                prop::collection::vec(inner.clone(), 2..4).prop_map(|parts| parts.concat()),
                prop::collection::vec(inner.clone(), 2..4).prop_map(|parts| format!("({})", parts.join("|"))),
                (inner, count).prop_map(|(body, count)| format!("(?:{body}){count}")),
            ]
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn it_matches_what_the_regex_crate_matches(
            pattern in patterns(),
            texts in prop::collection::vec("[aabé \r\n]{0,5}", 30),
        ) {
            for pattern in [format!("^{pattern}$"), pattern] {
                let own = Pattern::compile(&pattern, false, usize::MAX).unwrap();
                let reference = regex::Regex::new(&pattern).unwrap();
                for text in &texts {
                    prop_assert_eq!(own.is_match(text), reference.is_match(text), "{} on {:?}", pattern, text);
                }
            }
        }
    }

    #[test]
    fn a_repeated_class_is_stored_once() {
        let name = Pattern::compile(r"^\p{L}{1,255}$", false, 20_000).unwrap();
        assert!(name.is_match(&"語".repeat(255)) && !name.is_match(&"語".repeat(256)) && !name.is_match("a1"));
        assert_eq!(name.search(&"a".repeat(255), 100), None);
    }
}
