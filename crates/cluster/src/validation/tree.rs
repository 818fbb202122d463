//! A parsed value with its lines, so that a schema can check any format, and its errors can name a line.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Number, Value};

use super::Invalid;
use super::scalar::Conversion;
use crate::limits::{MAX_DOCUMENT, MAX_DOCUMENT_DEPTH};

/// The most memory of an item beside its text: in a list that doubles as it grows, and in the final copy of that.
pub const ITEM_BYTES: usize = 3 * size_of::<Node>() + 24;
/// The same for a field, whose map has half-empty nodes.
pub const FIELD_BYTES: usize = 4 * size_of::<Field>() + 48;

/// Cloning shares the children, as the aliases of YAML do.
#[derive(Clone)]
pub struct Node {
    pub line: usize,
    pub kind: Kind,
    conversion: Option<Conversion>,
    depth: u16,
    size: u32,
}

pub type Field = (Arc<str>, Node);

#[derive(Clone)]
pub enum Kind {
    Null,
    Bool(bool),
    Number(Number),
    Text(Arc<str>),
    List(Arc<[Node]>),
    /// Sorted by name.
    Map(Arc<[Field]>),
}

impl Node {
    pub fn scalar(line: usize, value: impl Into<Value>) -> Node {
        let kind = match value.into() {
            Value::String(text) => return Node::text(line, text.into()),
            Value::Bool(holds) => Kind::Bool(holds),
            Value::Number(number) => Kind::Number(number),
            _ => Kind::Null,
        };
        Node { line, kind, conversion: None, depth: 0, size: size_of::<Value>() as u32 }
    }

    pub fn text(line: usize, text: Arc<str>) -> Node {
        let size = u32::try_from(size_of::<Value>() + text.len()).unwrap_or(u32::MAX);
        Node { line, kind: Kind::Text(text), conversion: None, depth: 0, size }
    }

    /// A text that programs can also read as another type.
    pub fn convertible(line: usize, text: &str, conversion: Conversion) -> Node {
        Node { conversion: Some(conversion), ..Node::text(line, text.into()) }
    }

    /// The number, truth value or null that such a text spells.
    pub fn converted(&self) -> Option<Node> {
        Some(Node::scalar(self.line, self.conversion?.apply(self.as_str()?)?))
    }

    /// Whether it is such a text, and has only digits and separators.
    pub fn resembles_number(&self) -> bool {
        let is_numeric =
            |character: char| character.is_numeric() || character.is_whitespace() || "-.,'".contains(character);
        self.conversion.is_some() && self.as_str().is_some_and(|text| text.chars().all(is_numeric))
    }

    pub fn list(line: usize, items: Vec<Node>) -> Result<Node, Invalid> {
        Node::bounded(line, Kind::List(items.into()))
    }

    pub fn map(line: usize, fields: BTreeMap<Arc<str>, Node>) -> Result<Node, Invalid> {
        Node::bounded(line, Kind::Map(fields.into_iter().collect()))
    }

    fn bounded(line: usize, kind: Kind) -> Result<Node, Invalid> {
        let node = Node { line, kind, conversion: None, depth: 0, size: 0 };
        let depth = 1 + node.children().map(|(_, child)| child.depth).max().unwrap_or(0);
        let sizes = node.children().map(|(name, child)| name.len() + child.size());
        let size = sizes.fold(size_of::<Value>(), usize::saturating_add);
        check_bounds(line, depth as usize, size).map(|()| Node { depth, size: size as u32, ..node })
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
        if let Kind::Text(text) = &self.kind { Some(text) } else { None }
    }

    pub fn as_f64(&self) -> Option<f64> {
        if let Kind::Number(number) = &self.kind { number.as_f64() } else { None }
    }

    /// Empty for all but a list.
    pub fn items(&self) -> &[Node] {
        if let Kind::List(items) = &self.kind { items } else { &[] }
    }

    /// Empty for all but a map.
    pub fn fields(&self) -> &[Field] {
        if let Kind::Map(fields) = &self.kind { fields } else { &[] }
    }

    /// The fields, or the items with empty names.
    pub fn children(&self) -> impl Iterator<Item = (&str, &Node)> {
        self.items().iter().map(|item| ("", item)).chain(self.fields().iter().map(|(name, field)| (&**name, field)))
    }

    pub fn field(&self, name: &str) -> Option<&Node> {
        let fields = self.fields();
        fields.binary_search_by(|(own, _)| (**own).cmp(name)).ok().map(|position| &fields[position].1)
    }

    /// A field, or the item with this number.
    pub fn child(&self, name: &str) -> Option<&Node> {
        self.field(name).or_else(|| self.items().get(name.parse::<usize>().ok()?))
    }

    /// Expands the aliases, so look at [`Node::size`] first.
    pub fn to_json(&self) -> Value {
        match &self.kind {
            Kind::Null => Value::Null,
            Kind::Bool(holds) => Value::Bool(*holds),
            Kind::Number(number) => Value::Number(number.clone()),
            Kind::Text(text) => Value::from(&**text),
            Kind::List(items) => items.iter().map(Node::to_json).collect(),
            Kind::Map(fields) => fields.iter().map(|(name, field)| (name.to_string(), field.to_json())).collect(),
        }
    }

    /// The line of what a path leads to, or of the last thing on its way.
    pub fn line_of(&self, path: &[Arc<str>]) -> usize {
        path.first().and_then(|name| self.child(name)).map_or(self.line, |child| child.line_of(&path[1..]))
    }

    /// The name of its type in JSON Schema.
    pub fn type_name(&self) -> &'static str {
        match self.kind {
            Kind::Null => "null",
            Kind::Bool(_) => "boolean",
            Kind::Number(_) => "number",
            Kind::Text(_) => "string",
            Kind::List(_) => "array",
            Kind::Map(_) => "object",
        }
    }

    /// A total order with the equality of JSON Schema, in which 1 equals 1.0.
    pub fn compare(&self, other: &Node) -> Ordering {
        // Large integers can differ although they round to the same float.
        let exact = |number: &Number| (number.as_f64(), number.as_i128().or(number.as_f64().map(|it| it as i128)));
        let shape = |node: &Node| (node.type_name(), node.items().len(), node.fields().len());
        match (&self.kind, &other.kind) {
            (Kind::Bool(a), Kind::Bool(b)) => a.cmp(b),
            (Kind::Number(a), Kind::Number(b)) => exact(a).partial_cmp(&exact(b)).unwrap_or(Ordering::Equal),
            (Kind::Text(a), Kind::Text(b)) => a.cmp(b),
            _ => shape(self).cmp(&shape(other)).then_with(|| {
                let pairs = self.children().zip(other.children());
                let mut orders = pairs.map(|(a, b)| a.0.cmp(b.0).then_with(|| a.1.compare(b.1)));
                orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
            }),
        }
    }
}

/// serde tells no lines, so all nodes are in line 1.
impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Node, D::Error> {
        deserializer.deserialize_any(NodeVisitor)
    }
}

struct NodeVisitor;

macro_rules! visit_scalars {
    ($($method:ident $scalar:ty),*) => {
        $(fn $method<E>(self, value: $scalar) -> Result<Node, E> {
            Ok(Node::scalar(1, value))
        })*
    };
}

impl<'de> Visitor<'de> for NodeVisitor {
    type Value = Node;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("any value")
    }

    visit_scalars!(visit_bool bool, visit_i64 i64, visit_u64 u64, visit_f64 f64, visit_str &str);

    fn visit_unit<E>(self) -> Result<Node, E> {
        Ok(Node::scalar(1, Value::Null))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Node, A::Error> {
        let items = Vec::deserialize(de::value::SeqAccessDeserializer::new(items))?;
        Node::list(1, items).map_err(|invalid| de::Error::custom(invalid.cause))
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Node, A::Error> {
        let fields = BTreeMap::deserialize(de::value::MapAccessDeserializer::new(fields))?;
        Node::map(1, fields).map_err(|invalid| de::Error::custom(invalid.cause))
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
