//! Builds trees from the events of a YAML parser, with merge keys.
//!
//! Programs disagree about YAML, so there are two parsers. An alias shares its node and counts with its size, so no small
//! text can expand beyond the bounds.

mod libyaml;
mod saphyr;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use super::InvalidValue;
use super::cost::ValidationBudget;
use super::scalar::{self, ScalarConversion};
use super::tree::{DocumentField, DocumentNode, DocumentNodeKind, FIELD_BYTES, ITEM_BYTES, check_bounds};
use crate::limits::KIB;

/// Largest YAML mapping key that is itself a list or a map, measured as JSON.
const MAX_COMPOUND_NAME: usize = 4 * KIB;

/// What an anchor takes in the library's table and in ours.
const ANCHOR_BYTES: usize = 320;

enum YamlFailure {
    /// Another parser may accept the text.
    Syntax(InvalidValue),
    Content(InvalidValue),
}

impl From<InvalidValue> for YamlFailure {
    fn from(invalid: InvalidValue) -> YamlFailure {
        YamlFailure::Content(invalid)
    }
}

impl From<YamlFailure> for InvalidValue {
    fn from((YamlFailure::Syntax(invalid) | YamlFailure::Content(invalid)): YamlFailure) -> InvalidValue {
        invalid
    }
}

/// A list or a map that has not ended yet.
struct OpenCollection {
    line: usize,
    anchor: usize,
    /// In a map, keys and values take turns.
    children: Vec<DocumentNode>,
}

/// All documents of a text that YAML 1.2 or libyaml accepts. An empty text has one, which is null.
pub fn documents(text: &str, budget: &mut ValidationBudget) -> Result<Vec<DocumentNode>, InvalidValue> {
    let first = match YamlTreeBuilder::new(scalar::yaml_1_2, budget).build(text, saphyr::parse) {
        Err(YamlFailure::Syntax(invalid)) => invalid,
        built => return Ok(built?),
    };
    match YamlTreeBuilder::new(scalar::yaml_1_2, budget).build(text, libyaml::parse) {
        // The parser that got further has found the real mistake.
        Err(YamlFailure::Syntax(second)) if second.line <= first.line => Err(first),
        built => Ok(built?),
    }
}

/// All documents of a text that libyaml accepts, with the scalars of YAML 1.1.
pub fn documents_1_1(text: &str, budget: &mut ValidationBudget) -> Result<Vec<DocumentNode>, InvalidValue> {
    Ok(YamlTreeBuilder::new(scalar::yaml_1_1, budget).build(text, libyaml::parse)?)
}

/// Its methods take the events of a parser. Anchors are numbered from 1, and 0 is none.
struct YamlTreeBuilder<'a> {
    resolve: fn(&str) -> Option<Value>,
    budget: &'a mut ValidationBudget,
    documents: Vec<DocumentNode>,
    open: Vec<OpenCollection>,
    anchors: BTreeMap<usize, DocumentNode>,
    /// What all documents expand to.
    size: usize,
}

impl<'a> YamlTreeBuilder<'a> {
    fn new(resolve: fn(&str) -> Option<Value>, budget: &'a mut ValidationBudget) -> YamlTreeBuilder<'a> {
        YamlTreeBuilder { resolve, budget, documents: Vec::new(), open: Vec::new(), anchors: BTreeMap::new(), size: 0 }
    }

    fn build(
        mut self,
        text: &str,
        parse: fn(&str, &mut Self) -> Result<(), YamlFailure>,
    ) -> Result<Vec<DocumentNode>, YamlFailure> {
        parse(text, &mut self)?;
        // A `---` at the end begins an empty document.
        self.documents.retain(|document| !matches!(document.kind, DocumentNodeKind::Null));
        Ok(if self.documents.is_empty() { vec![DocumentNode::scalar(1, Value::Null)] } else { self.documents })
    }

    fn start(&mut self, line: usize, anchor: usize) -> Result<(), InvalidValue> {
        self.open.push(OpenCollection { line, anchor, children: Vec::new() });
        check_bounds(line, self.open.len(), self.size)
    }

    fn end(&mut self, is_list: bool) -> Result<(), InvalidValue> {
        let Some(OpenCollection { line, anchor, children }) = self.open.pop() else { return Ok(()) };
        let before = self.size;
        let node = if is_list {
            DocumentNode::list(line, children)?
        } else {
            map(line, &children, &mut self.size, self.budget)?
        };
        check_bounds(line, 0, self.size)?;
        self.budget.spend((self.size - before) / 128)?;
        self.add(node, anchor)
    }

    fn scalar(&mut self, line: usize, anchor: usize, text: &str, is_text: bool) -> Result<(), InvalidValue> {
        let node = match (!is_text).then(|| (self.resolve)(text)) {
            None => DocumentNode::text(line, text.into()),
            Some(None) => DocumentNode::convertible(line, text, ScalarConversion::Yaml11),
            Some(Some(value)) => DocumentNode::scalar(line, value),
        };
        self.add(node, anchor)
    }

    fn alias(&mut self, line: usize, anchor: usize) -> Result<(), InvalidValue> {
        let node =
            self.anchors.get(&anchor).ok_or_else(|| InvalidValue::new(line, "an alias is inside of its anchor"))?;
        self.size = self.size.saturating_add(node.size());
        check_bounds(line, 0, self.size)?;
        self.budget.spend(node.size() / 128)?;
        self.add(node.clone(), 0)
    }

    fn add(&mut self, node: DocumentNode, anchor: usize) -> Result<(), InvalidValue> {
        self.budget.allocate(ITEM_BYTES)?;
        if anchor > 0 {
            self.budget.allocate(ANCHOR_BYTES)?;
            self.anchors.insert(anchor, node.clone());
        }
        self.open.last_mut().map_or(&mut self.documents, |parent| &mut parent.children).push(node);
        Ok(())
    }
}

/// A key that is no text is named by its JSON, whose escapes double at each level. These names are added to `size`.
fn map(
    line: usize,
    children: &[DocumentNode],
    size: &mut usize,
    budget: &mut ValidationBudget,
) -> Result<DocumentNode, InvalidValue> {
    let (mut fields, mut merged) = (BTreeMap::<Arc<str>, DocumentNode>::new(), Vec::new());
    budget.allocate(children.len() / 2 * (FIELD_BYTES - ITEM_BYTES))?;
    for [key, value] in children.as_chunks().0 {
        let name = match &key.kind {
            DocumentNodeKind::Text(name) => name.clone(),
            _ => {
                let name = (key.size() <= MAX_COMPOUND_NAME * size_of::<Value>()).then(|| key.to_json().to_string());
                let Some(name) = name.filter(|name| name.len() <= MAX_COMPOUND_NAME) else {
                    let cause = format!("a list or a map as a key has at most {MAX_COMPOUND_NAME} bytes");
                    return Err(InvalidValue::new(key.line, cause));
                };
                *size += name.len();
                budget.allocate(name.len())?;
                name.into()
            }
        };
        if &*name == "<<" {
            merged.push(if let DocumentNodeKind::List(all) = &value.kind {
                &all[..]
            } else {
                std::slice::from_ref(value)
            });
            continue;
        }
        let mut value = value.clone();
        value.line = key.line;
        if let Some(first) = fields.insert(name, value) {
            return Err(InvalidValue::new(key.line, format!("this name is already in line {}", first.line)));
        }
    }
    for other in merged.into_iter().flatten() {
        let DocumentNodeKind::Map(defaults) = &other.kind else {
            return Err(InvalidValue::new(other.line, "<< can only merge maps"));
        };
        budget.allocate(defaults.len() * size_of::<DocumentField>())?;
        budget.check_capacity((fields.len() + defaults.len()) * FIELD_BYTES)?;
        for (name, value) in defaults.iter() {
            fields.entry(name.clone()).or_insert_with(|| value.clone());
        }
    }
    DocumentNode::map(line, fields)
}
