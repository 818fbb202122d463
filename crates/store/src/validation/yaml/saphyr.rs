//! The events of YAML 1.2, and the memory that their parser takes.

use std::cell::Cell;

use saphyr_parser::{Event, Parser, ScalarStyle};

use super::{ANCHOR_BYTES, YamlFailure, YamlTreeBuilder};
use crate::limits::MAX_DOCUMENT_DEPTH;
use crate::validation::InvalidValue;
use crate::validation::cost::{ValidationBudget, count};

/// What the library takes for a token in its queue, and for the shortest scalar without quotes.
const TOKEN_BYTES: usize = 104;
const SCALAR_BYTES: usize = 128;
/// The punctuation between two events that counts as a short lookahead, and [`lookahead_memory`] for twice as many colons.
const SHORT_LOOKAHEAD: usize = 8_192;
const SHORT_LOOKAHEAD_BYTES: usize = 2 * SHORT_LOOKAHEAD * (10 * TOKEN_BYTES + SCALAR_BYTES);

/// An upper bound on the library's queue of tokens. It reads all of `[…]` or `{…}` to see whether that is a key.
fn lookahead_memory(text: &str) -> usize {
    let flow = text.find(['[', '{']).map_or("", |start| &text[start..]);
    // An indicator is a token, and a scalar can follow it. A colon can also begin and end a map, and mark its key.
    let markers = flow.matches("\n...").count() + flow.matches("\r...").count();
    let indicators = count(flow, b"[]{},:-&*!%?#") + markers;
    let tokens = 2 * indicators + 3 * count(flow, b":") + count(flow, b"\"'");
    (tokens + 8).next_power_of_two() * TOKEN_BYTES + indicators * SCALAR_BYTES
}

/// Tells many short `[…]` from a long one, by a trial run whose input ends as soon as the library reads far ahead.
fn has_short_lookahead(text: &str) -> bool {
    let read = Cell::new(0_usize);
    let input = text.chars().take_while(|character| {
        read.set(read.get() + usize::from(character.is_ascii_punctuation()));
        read.get() <= SHORT_LOOKAHEAD
    });
    let mut depth = 0_usize;
    for event in Parser::new_from_iter(input) {
        if read.replace(0) > SHORT_LOOKAHEAD || depth > MAX_DOCUMENT_DEPTH {
            return false;
        }
        match event {
            Ok((Event::SequenceStart(..) | Event::MappingStart(..), _)) => depth += 1,
            Ok((Event::SequenceEnd | Event::MappingEnd, _)) => depth = depth.saturating_sub(1),
            Ok(_) => {}
            // The real run has another reader, which might get further.
            Err(_) => return false,
        }
    }
    true
}

fn charge_lookahead(text: &str, budget: &mut ValidationBudget) -> Result<(), InvalidValue> {
    let worst = lookahead_memory(text);
    let is_short = worst > 2 * SHORT_LOOKAHEAD_BYTES
        && budget.check_capacity(SHORT_LOOKAHEAD_BYTES + count(text, b"&") * ANCHOR_BYTES).is_ok()
        && has_short_lookahead(text);
    budget.allocate(if is_short { SHORT_LOOKAHEAD_BYTES } else { worst })
}

pub(super) fn parse(text: &str, builder: &mut YamlTreeBuilder<'_>) -> Result<(), YamlFailure> {
    charge_lookahead(text, builder.budget)?;
    for event in Parser::new_from_str(text) {
        let (event, span) =
            event.map_err(|error| YamlFailure::Syntax(InvalidValue::new(error.marker().line(), error.info())))?;
        let line = span.start.line();
        match event {
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => builder.start(line, anchor)?,
            Event::SequenceEnd | Event::MappingEnd => builder.end(event == Event::SequenceEnd)?,
            Event::Scalar(text, style, anchor, tag) => {
                let is_text = style != ScalarStyle::Plain || tag.is_some_and(|tag| tag.suffix == "str");
                builder.scalar(line, anchor, &text, is_text)?;
            }
            Event::Alias(anchor) => builder.alias(line, anchor)?,
            _ => {}
        }
    }
    Ok(())
}
