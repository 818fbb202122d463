//! A parsed value with its lines, so that a schema can check any format, and its errors can name a line.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Number, Value};

use super::InvalidValue;
use super::scalar::ScalarConversion;
use crate::limits::{MAX_DOCUMENT, MAX_DOCUMENT_DEPTH};

/// The most memory of an item beside its text: in a list that doubles as it grows, and in the final copy of that.
pub const ITEM_BYTES: usize = 3 * size_of::<DocumentNode>() + 24;
/// The same for a field, whose map has half-empty nodes.
pub const FIELD_BYTES: usize = 4 * size_of::<DocumentField>() + 48;

/// Cloning shares the children, as the aliases of YAML do.
#[derive(Clone)]
pub struct DocumentNode {
    pub line: usize,
    pub kind: DocumentNodeKind,
    conversion: Option<ScalarConversion>,
    depth: u16,
    size: u32,
}

pub type DocumentField = (Arc<str>, DocumentNode);

#[derive(Clone)]
pub enum DocumentNodeKind {
    Null,
    Bool(bool),
    Number(Number),
    Text(Arc<str>),
    List(Arc<[DocumentNode]>),
    /// Sorted by name.
    Map(Arc<[DocumentField]>),
}

impl DocumentNode {
    pub fn scalar(line: usize, value: impl Into<Value>) -> DocumentNode {
        let kind = match value.into() {
            Value::String(text) => return DocumentNode::text(line, text.into()),
            Value::Bool(holds) => DocumentNodeKind::Bool(holds),
            Value::Number(number) => DocumentNodeKind::Number(number),
            _ => DocumentNodeKind::Null,
        };
        DocumentNode { line, kind, conversion: None, depth: 0, size: size_of::<Value>() as u32 }
    }

    pub fn text(line: usize, text: Arc<str>) -> DocumentNode {
        let size = u32::try_from(size_of::<Value>() + text.len()).unwrap_or(u32::MAX);
        DocumentNode { line, kind: DocumentNodeKind::Text(text), conversion: None, depth: 0, size }
    }

    /// A text that programs can also read as another type.
    pub fn convertible(line: usize, text: &str, conversion: ScalarConversion) -> DocumentNode {
        DocumentNode { conversion: Some(conversion), ..DocumentNode::text(line, text.into()) }
    }

    /// The number, truth value or null that such a text spells.
    pub fn converted(&self) -> Option<DocumentNode> {
        Some(DocumentNode::scalar(self.line, self.conversion?.apply(self.as_str()?)?))
    }

    /// Whether it is such a text, and has only digits and separators.
    pub fn resembles_number(&self) -> bool {
        let is_numeric =
            |character: char| character.is_numeric() || character.is_whitespace() || "-.,'".contains(character);
        self.conversion.is_some() && self.as_str().is_some_and(|text| text.chars().all(is_numeric))
    }

    pub fn list(line: usize, items: Vec<DocumentNode>) -> Result<DocumentNode, InvalidValue> {
        DocumentNode::bounded(line, DocumentNodeKind::List(items.into()))
    }

    pub fn map(line: usize, fields: BTreeMap<Arc<str>, DocumentNode>) -> Result<DocumentNode, InvalidValue> {
        DocumentNode::bounded(line, DocumentNodeKind::Map(fields.into_iter().collect()))
    }

    fn bounded(line: usize, kind: DocumentNodeKind) -> Result<DocumentNode, InvalidValue> {
        let node = DocumentNode { line, kind, conversion: None, depth: 0, size: 0 };
        let depth = 1 + node.children().map(|(_, child)| child.depth).max().unwrap_or(0);
        let sizes = node.children().map(|(name, child)| name.len() + child.size());
        let size = sizes.fold(size_of::<Value>(), usize::saturating_add);
        check_bounds(line, depth as usize, size).map(|()| DocumentNode { depth, size: size as u32, ..node })
    }

    /// The levels of lists and maps.
    pub fn depth(&self) -> usize {
        self.depth as usize
    }

    /// The bytes of its texts, and of a [`Value`] for each of its parts, with the aliases expanded.
    pub fn size(&self) -> usize {
        self.size as usize
    }

    pub fn as_str(&self) -> Option<&str> {
        if let DocumentNodeKind::Text(text) = &self.kind { Some(text) } else { None }
    }

    pub fn as_f64(&self) -> Option<f64> {
        if let DocumentNodeKind::Number(number) = &self.kind { number.as_f64() } else { None }
    }

    /// Empty for all but a list.
    pub fn items(&self) -> &[DocumentNode] {
        if let DocumentNodeKind::List(items) = &self.kind { items } else { &[] }
    }

    /// Empty for all but a map.
    pub fn fields(&self) -> &[DocumentField] {
        if let DocumentNodeKind::Map(fields) = &self.kind { fields } else { &[] }
    }

    /// The fields, or the items with empty names.
    pub fn children(&self) -> impl Iterator<Item = (&str, &DocumentNode)> {
        self.items().iter().map(|item| ("", item)).chain(self.fields().iter().map(|(name, field)| (&**name, field)))
    }

    pub fn field(&self, name: &str) -> Option<&DocumentNode> {
        let fields = self.fields();
        fields.binary_search_by(|(key, _)| (**key).cmp(name)).ok().map(|position| &fields[position].1)
    }

    /// A field, or the item with this number.
    pub fn child(&self, name: &str) -> Option<&DocumentNode> {
        self.field(name).or_else(|| self.items().get(name.parse::<usize>().ok()?))
    }

    /// Expands the aliases, so look at [`DocumentNode::size`] first.
    pub fn to_json(&self) -> Value {
        match &self.kind {
            DocumentNodeKind::Null => Value::Null,
            DocumentNodeKind::Bool(holds) => Value::Bool(*holds),
            DocumentNodeKind::Number(number) => Value::Number(number.clone()),
            DocumentNodeKind::Text(text) => Value::from(&**text),
            DocumentNodeKind::List(items) => items.iter().map(DocumentNode::to_json).collect(),
            DocumentNodeKind::Map(fields) => {
                fields.iter().map(|(name, field)| (name.to_string(), field.to_json())).collect()
            }
        }
    }

    /// The line of what a path leads to, or of the last thing on its way.
    pub fn line_of(&self, path: &[Arc<str>]) -> usize {
        path.first().and_then(|name| self.child(name)).map_or(self.line, |child| child.line_of(&path[1..]))
    }

    /// The name of its type in JSON Schema.
    pub fn type_name(&self) -> &'static str {
        match self.kind {
            DocumentNodeKind::Null => "null",
            DocumentNodeKind::Bool(_) => "boolean",
            DocumentNodeKind::Number(_) => "number",
            DocumentNodeKind::Text(_) => "string",
            DocumentNodeKind::List(_) => "array",
            DocumentNodeKind::Map(_) => "object",
        }
    }

    /// A total order with the equality of JSON Schema, in which 1 equals 1.0.
    pub fn compare(&self, other: &DocumentNode) -> Ordering {
        // Large integers can differ although they round to the same float.
        let exact = |number: &Number| (number.as_f64(), number.as_i128().or(number.as_f64().map(|it| it as i128)));
        let shape = |node: &DocumentNode| (node.type_name(), node.items().len(), node.fields().len());
        match (&self.kind, &other.kind) {
            (DocumentNodeKind::Bool(a), DocumentNodeKind::Bool(b)) => a.cmp(b),
            (DocumentNodeKind::Number(a), DocumentNodeKind::Number(b)) => {
                exact(a).partial_cmp(&exact(b)).unwrap_or(Ordering::Equal)
            }
            (DocumentNodeKind::Text(a), DocumentNodeKind::Text(b)) => a.cmp(b),
            _ => shape(self).cmp(&shape(other)).then_with(|| {
                let pairs = self.children().zip(other.children());
                let mut orders = pairs.map(|(a, b)| a.0.cmp(b.0).then_with(|| a.1.compare(b.1)));
                orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
            }),
        }
    }
}

/// serde tells no lines, so all nodes are in line 1.
impl<'de> Deserialize<'de> for DocumentNode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<DocumentNode, D::Error> {
        deserializer.deserialize_any(DocumentNodeVisitor)
    }
}

struct DocumentNodeVisitor;

macro_rules! visit_scalars {
    ($($method:ident $scalar:ty),*) => {
        $(fn $method<E>(self, value: $scalar) -> Result<DocumentNode, E> {
            Ok(DocumentNode::scalar(1, value))
        })*
    };
}

impl<'de> Visitor<'de> for DocumentNodeVisitor {
    type Value = DocumentNode;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    visit_scalars!(visit_bool bool, visit_i64 i64, visit_u64 u64, visit_f64 f64, visit_str &str);

    fn visit_unit<E>(self) -> Result<DocumentNode, E> {
        Ok(DocumentNode::scalar(1, Value::Null))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<DocumentNode, A::Error> {
        let items = Vec::deserialize(de::value::SeqAccessDeserializer::new(items))?;
        DocumentNode::list(1, items).map_err(|invalid| de::Error::custom(invalid.cause))
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<DocumentNode, A::Error> {
        let fields = BTreeMap::deserialize(de::value::MapAccessDeserializer::new(fields))?;
        DocumentNode::map(1, fields).map_err(|invalid| de::Error::custom(invalid.cause))
    }
}

pub fn check_bounds(line: usize, depth: usize, size: usize) -> Result<(), InvalidValue> {
    if depth > MAX_DOCUMENT_DEPTH {
        return Err(InvalidValue::new(line, format!("it is nested more than {MAX_DOCUMENT_DEPTH} levels deep")));
    }
    if size > MAX_DOCUMENT {
        return Err(InvalidValue::new(line, format!("it expands to more than {MAX_DOCUMENT} bytes: split it")));
    }
    Ok(())
}
