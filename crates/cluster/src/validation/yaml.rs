//! Builds trees from the events of a YAML parser, with the core schema of YAML 1.2 and merge keys.
//!
//! An alias shares its node and counts with its size, so no small text can expand beyond the bounds.

use std::collections::BTreeMap;
use std::rc::Rc;

use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::Value;

use super::Invalid;
use super::cost::Budget;
use super::tree::{Kind, Node, check_bounds};
use crate::limits::MAX_COMPOUND_NAME;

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
                let kind = if event == Event::SequenceEnd { Kind::List(children) } else { map(&children, &mut size)? };
                check_bounds(line, 0, size)?;
                budget.spend((size - before) / 128)?;
                (Node::new(line, kind)?, anchor)
            }
            Event::Scalar(text, style, anchor, tag) => {
                let is_text = style != ScalarStyle::Plain || tag.is_some_and(|tag| tag.suffix == "str");
                (Node::scalar(line, if is_text { text.into() } else { plain(&text) }), anchor)
            }
            Event::Alias(anchor) => {
                let node =
                    anchors.get(&anchor).ok_or_else(|| Invalid::new(line, "an alias is inside of its anchor"))?;
                size = size.saturating_add(node.size);
                check_bounds(line, 0, size)?;
                budget.spend(node.size / 128)?;
                (node.clone(), 0)
            }
            _ => continue,
        };
        if anchor > 0 {
            anchors.insert(anchor, node.clone());
        }
        open.last_mut().map_or(&mut documents, |parent| &mut parent.children).push(node);
    }
    // A `---` at the end begins an empty document.
    documents.retain(|document| !matches!(*document.kind, Kind::Scalar(Value::Null)));
    Ok(if documents.is_empty() { vec![Node::scalar(1, Value::Null)] } else { documents })
}

/// A key that is no text is named by its JSON, whose escapes double at each level. These names are added to `size`.
fn map(children: &[Node], size: &mut usize) -> Result<Kind, Invalid> {
    let (mut fields, mut merged) = (BTreeMap::<Rc<str>, Node>::new(), Vec::new());
    for [key, value] in children.as_chunks().0 {
        let name = match key.to_json() {
            Value::String(name) => name,
            other => {
                let name = other.to_string();
                if name.len() > MAX_COMPOUND_NAME {
                    let cause = format!("a list or a map as a key has at most {MAX_COMPOUND_NAME} bytes");
                    return Err(Invalid::new(key.line, cause));
                }
                *size += name.len();
                name
            }
        };
        if name == "<<" {
            merged.extend(if let Kind::List(all) = &*value.kind { &all[..] } else { std::slice::from_ref(value) });
            continue;
        }
        let mut value = value.clone();
        value.line = key.line;
        if let Some(first) = fields.insert(name.into(), value) {
            return Err(Invalid::new(key.line, format!("this name is already in line {}", first.line)));
        }
    }
    for other in merged {
        let Kind::Map(defaults) = &*other.kind else { return Err(Invalid::new(other.line, "<< can only merge maps")) };
        for (name, value) in defaults {
            fields.entry(name.clone()).or_insert_with(|| value.clone());
        }
    }
    Ok(Kind::Map(fields))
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
