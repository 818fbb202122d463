//! A parsed value with its lines, so that a schema can check any format, and its errors can name a line.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::Value;

use super::Invalid;
use crate::limits::{MAX_DOCUMENT, MAX_DOCUMENT_DEPTH};

/// Cloning shares the children, as the aliases of YAML do.
#[derive(Clone)]
pub struct Node {
    pub line: usize,
    pub kind: Rc<Kind>,
    depth: usize,
    /// About the bytes that [`Node::to_json`] takes.
    pub size: usize,
}

pub enum Kind {
    Scalar(Value),
    List(Vec<Node>),
    Map(BTreeMap<Rc<str>, Node>),
}

impl Node {
    pub fn scalar(line: usize, value: impl Into<Value>) -> Node {
        let value = value.into();
        let size = size_of::<Value>() + value.as_str().map_or(0, str::len);
        Node { line, kind: Kind::Scalar(value).into(), depth: 0, size }
    }

    /// A list or a map, if it is within the bounds.
    pub fn new(line: usize, kind: Kind) -> Result<Node, Invalid> {
        let (mut depth, mut size) = (1, size_of::<Value>());
        let mut add = |name: &str, child: &Node| {
            (depth, size) = (depth.max(child.depth + 1), size.saturating_add(name.len() + child.size));
        };
        match &kind {
            Kind::Scalar(_) => {}
            Kind::List(items) => items.iter().for_each(|item| add("", item)),
            Kind::Map(fields) => fields.iter().for_each(|(name, field)| add(name, field)),
        }
        check_bounds(line, depth, size).map(|()| Node { line, kind: kind.into(), depth, size })
    }

    pub fn to_json(&self) -> Value {
        match &*self.kind {
            Kind::Scalar(value) => value.clone(),
            Kind::List(items) => items.iter().map(Node::to_json).collect(),
            Kind::Map(fields) => fields.iter().map(|(name, field)| (name.to_string(), field.to_json())).collect(),
        }
    }

    /// The line of what a path leads to, or of the last thing on its way.
    pub fn line_of(&self, path: &[String]) -> usize {
        let child = path.first().and_then(|name| match &*self.kind {
            Kind::Scalar(_) => None,
            Kind::List(items) => items.get(name.parse::<usize>().ok()?),
            Kind::Map(fields) => fields.get(name.as_str()),
        });
        child.map_or(self.line, |child| child.line_of(&path[1..]))
    }
}

pub fn check_bounds(line: usize, depth: usize, size: usize) -> Result<(), Invalid> {
    if depth > MAX_DOCUMENT_DEPTH {
        return Err(Invalid::new(line, format!("it is nested more than {MAX_DOCUMENT_DEPTH} levels deep")));
    }
    if size > MAX_DOCUMENT {
        return Err(Invalid::new(line, format!("it expands to more than {MAX_DOCUMENT} bytes: split it")));
    }
    Ok(())
}
