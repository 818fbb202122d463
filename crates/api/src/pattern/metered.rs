//! What patterns cost in [`steps`], where the work is done by a library that cannot be stopped.

use regex::{Captures, Regex};

use super::{Pattern, ignores_case};
use crate::{limits, steps};

/// The work for filling a class from the tables of Unicode, and for ignoring case in a class of up to a million characters.
const UNICODE_CLASS_STEPS: usize = 2_000;
const FOLDED_CLASS_STEPS: usize = 500_000;

/// Requests the steps of parsing a translated pattern.
pub(super) fn spend_on_parsing(text: &str) -> Result<(), regex::Error> {
    let named = text.matches(r"\p").count() + text.matches(r"\P").count();
    // `[^a]` alone is cheap, because it is negated last.
    let is_wide = named > 0 || !text.is_ascii() || [r"\x", r"\u", r"\U", "[[:^"].iter().any(|it| text.contains(it));
    let folded = if is_wide && ignores_case(text) { named + text.matches('[').count() } else { 0 };
    let needed = text.len() + named * UNICODE_CLASS_STEPS + folded.saturating_mul(FOLDED_CLASS_STEPS);
    if steps::spend(needed) { Ok(()) } else { Err(regex::Error::CompiledTooBig(0)) }
}

/// Compiles a pattern with the meaning of [`compile`](super::compile), whose searches are metered.
///
/// # Errors
/// As that function.
pub fn metered_pattern(text: &str) -> Result<Pattern, regex::Error> {
    Pattern::go(text)
}

/// The groups of a match. It first requests the most steps that the search can take. `compiled` is made of `text`.
pub fn metered_captures<'a>(text: &str, compiled: &Regex, searched: &'a str) -> Option<Captures<'a>> {
    let instructions = Pattern::go(text).map_or(limits::FILTER_PATTERN, |pattern| pattern.instructions());
    steps::spend(instructions.saturating_mul(searched.len())).then(|| compiled.captures(searched))?
}
