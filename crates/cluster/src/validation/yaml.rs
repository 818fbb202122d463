//! Builds trees from the events of a YAML parser, with the core schema of YAML 1.2 and merge keys.
//!
//! An alias shares its node and counts with its size, so no small text can expand beyond the bounds.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::Value;

use super::Invalid;
use super::cost::{Budget, count};
use super::tree::{FIELD_BYTES, Field, ITEM_BYTES, Kind, Node, check_bounds};
use crate::limits::{MAX_COMPOUND_NAME, MAX_DOCUMENT_DEPTH};

/// What the library takes for a token in its queue, and for the shortest scalar without quotes.
const TOKEN_BYTES: usize = 104;
const SCALAR_BYTES: usize = 128;
/// What an anchor takes in the library's table and in ours.
const ANCHOR_BYTES: usize = 320;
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

fn charge_lookahead(text: &str, budget: &mut Budget) -> Result<(), Invalid> {
    let worst = lookahead_memory(text);
    let is_short = worst > 2 * SHORT_LOOKAHEAD_BYTES
        && budget.check_room(SHORT_LOOKAHEAD_BYTES + count(text, b"&") * ANCHOR_BYTES).is_ok()
        && has_short_lookahead(text);
    budget.allocate(if is_short { SHORT_LOOKAHEAD_BYTES } else { worst })
}

/// A list or a map that has not ended yet.
struct Open {
    line: usize,
    anchor: usize,
    /// In a map, keys and values take turns.
    children: Vec<Node>,
}

/// All documents of a text. An empty text has one, which is null.
pub fn documents(text: &str, budget: &mut Budget) -> Result<Vec<Node>, Invalid> {
    let (mut documents, mut open, mut anchors) = (Vec::new(), Vec::<Open>::new(), BTreeMap::<usize, Node>::new());
    // What all documents expand to.
    let mut size = 0_usize;
    charge_lookahead(text, budget)?;
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| Invalid::new(error.marker().line(), error.info()))?;
        let line = span.start.line();
        let (node, anchor) = match event {
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                open.push(Open { line, anchor, children: Vec::new() });
                check_bounds(line, open.len(), size)?;
                continue;
            }
            Event::SequenceEnd | Event::MappingEnd => {
                let Some(Open { line, anchor, children }) = open.pop() else { continue };
                let before = size;
                let is_list = event == Event::SequenceEnd;
                let node = if is_list { Node::list(line, children)? } else { map(line, &children, &mut size, budget)? };
                check_bounds(line, 0, size)?;
                budget.spend((size - before) / 128)?;
                (node, anchor)
            }
            Event::Scalar(text, style, anchor, tag) => {
                let is_text = style != ScalarStyle::Plain || tag.is_some_and(|tag| tag.suffix == "str");
                (Node::scalar(line, if is_text { text.into() } else { plain(&text) }), anchor)
            }
            Event::Alias(anchor) => {
                let node =
                    anchors.get(&anchor).ok_or_else(|| Invalid::new(line, "an alias is inside of its anchor"))?;
                size = size.saturating_add(node.size());
                check_bounds(line, 0, size)?;
                budget.spend(node.size() / 128)?;
                (node.clone(), 0)
            }
            _ => continue,
        };
        budget.allocate(ITEM_BYTES)?;
        if anchor > 0 {
            budget.allocate(ANCHOR_BYTES)?;
            anchors.insert(anchor, node.clone());
        }
        open.last_mut().map_or(&mut documents, |parent| &mut parent.children).push(node);
    }
    // A `---` at the end begins an empty document.
    documents.retain(|document| !matches!(document.kind, Kind::Null));
    Ok(if documents.is_empty() { vec![Node::scalar(1, Value::Null)] } else { documents })
}

/// A key that is no text is named by its JSON, whose escapes double at each level. These names are added to `size`.
fn map(line: usize, children: &[Node], size: &mut usize, budget: &mut Budget) -> Result<Node, Invalid> {
    let (mut fields, mut merged) = (BTreeMap::<Arc<str>, Node>::new(), Vec::new());
    budget.allocate(children.len() / 2 * (FIELD_BYTES - ITEM_BYTES))?;
    for [key, value] in children.as_chunks().0 {
        let name = match &key.kind {
            Kind::Text(name) => name.clone(),
            _ => {
                let name = (key.size() <= MAX_COMPOUND_NAME * size_of::<Value>()).then(|| key.to_json().to_string());
                let Some(name) = name.filter(|name| name.len() <= MAX_COMPOUND_NAME) else {
                    let cause = format!("a list or a map as a key has at most {MAX_COMPOUND_NAME} bytes");
                    return Err(Invalid::new(key.line, cause));
                };
                *size += name.len();
                budget.allocate(name.len())?;
                name.into()
            }
        };
        if &*name == "<<" {
            merged.push(if let Kind::List(all) = &value.kind { &all[..] } else { std::slice::from_ref(value) });
            continue;
        }
        let mut value = value.clone();
        value.line = key.line;
        if let Some(first) = fields.insert(name, value) {
            return Err(Invalid::new(key.line, format!("this name is already in line {}", first.line)));
        }
    }
    for other in merged.into_iter().flatten() {
        let Kind::Map(defaults) = &other.kind else { return Err(Invalid::new(other.line, "<< can only merge maps")) };
        budget.allocate(defaults.len() * size_of::<Field>())?;
        budget.check_room((fields.len() + defaults.len()) * FIELD_BYTES)?;
        for (name, value) in defaults.iter() {
            fields.entry(name.clone()).or_insert_with(|| value.clone());
        }
    }
    Node::map(line, fields)
}

/// The value of a scalar without quotes.
fn plain(text: &str) -> Value {
    let radix = |prefix, radix| i64::from_str_radix(text.strip_prefix(prefix)?, radix).ok();
    let integer = || text.parse().ok().or_else(|| radix("0x", 16)).or_else(|| radix("0o", 8)).map(Value::from);
    let float = || text.parse().ok().filter(|number: &f64| number.is_finite()).map(Value::from);
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "true" | "True" | "TRUE" => true.into(),
        "false" | "False" | "FALSE" => false.into(),
        _ => integer().or_else(float).unwrap_or_else(|| text.into()),
    }
}
