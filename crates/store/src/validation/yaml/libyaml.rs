//! The events of YAML as libyaml reads it. SnakeYAML, PyYAML and go-yaml have parsers of the same design.
//!
//! The port panics where libyaml does not: if the text ends within a block scalar or an escape, and at a comma right after
//! a tag. So it gets a text that ends with a line break, and has a space before each such comma.

use std::collections::BTreeMap;

use libyaml_safer::{Error, EventData, Parser, ScalarStyle};

use super::{YamlFailure, YamlTreeBuilder};
use crate::validation::InvalidValue;
use crate::validation::cost::count;

/// The parser looks at most 1,024 bytes ahead, and each can take this much in its queue of tokens.
const LOOKAHEAD: usize = 1024;
const LOOKAHEAD_BYTES: usize = 768;

pub(super) fn parse(text: &str, builder: &mut YamlTreeBuilder<'_>) -> Result<(), YamlFailure> {
    builder.budget.allocate(text.len().min(LOOKAHEAD) * LOOKAHEAD_BYTES)?;
    // The parser searches all directives for each tag, and copies the prefix of one.
    let directives = text.split(is_line_break).filter(|line| line.starts_with("%TAG")).map(str::len).sum::<usize>();
    builder.budget.spend(directives.saturating_mul(count(text, b"!")) / 512)?;
    builder.budget.allocate(directives * 32)?;
    let mut padded = map_before_commas(text, |before| [before, " "]);
    padded.extend((!text.ends_with('\n')).then_some('\n'));
    let mut parser = Parser::new();
    parser.set_input(padded.as_bytes());
    let mut anchors = YamlAnchors::default();
    loop {
        let event = parser.parse().map_err(|error| YamlFailure::Syntax(malformed(text, &error)))?;
        let line = event.start_mark.line as usize + 1;
        match event.data {
            EventData::SequenceStart { anchor, .. } | EventData::MappingStart { anchor, .. } => {
                builder.start(line, anchors.define(anchor))?;
            }
            EventData::SequenceEnd => builder.end(true)?,
            EventData::MappingEnd => builder.end(false)?,
            EventData::Scalar { anchor, tag, value, style, .. } => {
                let is_text = style != ScalarStyle::Plain || tag.is_some_and(|tag| tag.ends_with(":str"));
                let value = map_before_commas(&value, |before| [before.strip_suffix(' ').unwrap_or(before), ""]);
                builder.scalar(line, anchors.define(anchor), &value, is_text)?;
            }
            EventData::Alias { anchor } => {
                let unknown =
                    || YamlFailure::Syntax(InvalidValue::new(line, "the alias has no anchor in this document"));
                builder.alias(line, *anchors.numbers.get(&anchor).ok_or_else(unknown)?)?;
            }
            EventData::DocumentEnd { .. } => anchors.numbers.clear(),
            EventData::StreamStart { .. } | EventData::DocumentStart { .. } => {}
            EventData::StreamEnd => return Ok(()),
        }
    }
}

#[derive(Default)]
struct YamlAnchors {
    numbers: BTreeMap<String, usize>,
    last: usize,
}

impl YamlAnchors {
    fn define(&mut self, name: Option<String>) -> usize {
        let Some(name) = name else { return 0 };
        self.last += 1;
        self.numbers.insert(name, self.last);
        self.last
    }
}

fn is_line_break(character: char) -> bool {
    matches!(character, '\n' | '\r' | '\u{85}' | '\u{2028}' | '\u{2029}')
}

/// Replaces what stands before a comma, if a tag can be at its end.
fn map_before_commas(text: &str, replace: fn(&str) -> [&str; 2]) -> String {
    let can_end_with_tag = |before: &&str| {
        let before = before.trim_end_matches(' ');
        let is_in_tag = |character: char| character.is_ascii_graphic() && !"!<\"[]{}".contains(character);
        before.ends_with('>') || before.trim_end_matches(is_in_tag).ends_with('!')
    };
    let mut mapped = String::with_capacity(text.len() + 1);
    for piece in text.split_inclusive(',') {
        match piece.strip_suffix(',').filter(can_end_with_tag) {
            Some(before) => mapped.extend(replace(before).into_iter().chain([","])),
            None => mapped.push_str(piece),
        }
    }
    mapped
}

fn malformed(text: &str, error: &Error) -> InvalidValue {
    let Some(mark) = error.problem_mark() else {
        let control =
            text.find(|character: char| character.is_control() && character != '\t' && !is_line_break(character));
        return InvalidValue::at(text, control.unwrap_or(0), error.problem());
    };
    let context = error.context().zip(error.context_mark()).filter(|(_, start)| start.line != mark.line);
    let context = context.map(|(context, start)| format!(" {context} from line {}", start.line + 1));
    InvalidValue::new(mark.line as usize + 1, format!("{}{}", error.problem(), context.unwrap_or_default()))
}
