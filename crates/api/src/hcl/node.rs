//! The syntax tree of HCL and JSON. Unlike a [`Value`], it has every entry of an object, also if a key is repeated.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// A key and its value.
pub type HclEntry = (String, HclNode);

#[derive(Debug, Clone, PartialEq)]
pub enum HclNode {
    /// A text, a number, a Boolean or null.
    Scalar(Value),
    List(Vec<HclNode>),
    Object(Vec<HclEntry>),
}

impl HclNode {
    /// The elements of a list. Any other node is its own only element.
    pub fn elements(&self) -> &[HclNode] {
        match self {
            HclNode::List(list) => list,
            other => std::slice::from_ref(other),
        }
    }

    pub fn entries(&self) -> Option<&[HclEntry]> {
        match self {
            HclNode::Object(entries) => Some(entries),
            _ => None,
        }
    }

    pub fn scalar(&self) -> Option<&Value> {
        match self {
            HclNode::Scalar(value) => Some(value),
            _ => None,
        }
    }

    /// The value, with repeated keys combined by [`HclNode::combine`].
    pub fn to_value(&self) -> Value {
        match self {
            HclNode::Scalar(value) => value.clone(),
            HclNode::List(list) => list.iter().map(HclNode::to_value).collect(),
            HclNode::Object(entries) => {
                group(entries, str::to_owned).into_iter().map(|(key, nodes)| (key, HclNode::combine(&nodes))).collect()
            }
        }
    }

    /// Combines the values of one key. Of scalars the last one counts. Anything else becomes one list.
    pub fn combine(nodes: &[&HclNode]) -> Value {
        match nodes {
            [only] => only.to_value(),
            [.., last] if nodes.iter().all(|node| node.scalar().is_some()) => last.to_value(),
            _ => nodes.iter().flat_map(|node| node.elements()).map(HclNode::to_value).collect(),
        }
    }
}

/// The values of each key, in their order. Keys with the same normal form are one key, under its first spelling.
pub fn group<'a>(
    entries: impl IntoIterator<Item = &'a HclEntry>,
    normalize: impl Fn(&str) -> String,
) -> Vec<(&'a str, Vec<&'a HclNode>)> {
    let (mut groups, mut positions) = (Vec::new(), BTreeMap::new());
    for (key, node) in entries {
        let position = *positions.entry(normalize(key)).or_insert_with(|| {
            groups.push((key.as_str(), Vec::new()));
            groups.len() - 1
        });
        groups[position].1.push(node);
    }
    groups
}

impl<'de> Deserialize<'de> for HclNode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<HclNode, D::Error> {
        deserializer.deserialize_any(HclNodeVisitor)
    }
}

struct HclNodeVisitor;

macro_rules! scalars {
    ($($method:ident $type:ty,)*) => {
        $(fn $method<E>(self, value: $type) -> Result<HclNode, E> {
            Ok(HclNode::Scalar(value.into()))
        })*
    };
}

impl<'de> Visitor<'de> for HclNodeVisitor {
    type Value = HclNode;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    scalars! { visit_bool bool, visit_i64 i64, visit_u64 u64, visit_f64 f64, visit_str &str, }

    fn visit_unit<E>(self) -> Result<HclNode, E> {
        Ok(HclNode::Scalar(Value::Null))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<HclNode, A::Error> {
        std::iter::from_fn(|| list.next_element().transpose()).collect::<Result<_, _>>().map(HclNode::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<HclNode, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect::<Result<_, _>>().map(HclNode::Object)
    }
}
