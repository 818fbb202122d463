//! Combines the values of keys that one source repeats, in any spelling.
//!
//! They combine as if they were in several files: sections and maps are merged, and lists are appended. A later scalar
//! replaces an earlier one, as in Consul, with a warning. What cannot be combined is an error.

use serde_json::Value;

use super::keys::{self, Fate, Kind};
use crate::hcl::{self, HclEntry, HclNode};

/// Fields of definitions whose keys the user chooses, in their normal form.
const MAPS: [&str; 5] = ["config", "header", "meta", "sink", "taggedaddresses"];

/// What the keys of an object are.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ObjectKind {
    /// Keys of the table.
    Section,
    /// Fields of a definition, such as a service.
    Fields,
    /// Names that the user chooses.
    Map,
}

impl ObjectKind {
    fn normalize(self, key: &str) -> String {
        match self {
            ObjectKind::Section => key.to_ascii_lowercase(),
            ObjectKind::Fields => key.to_ascii_lowercase().replace('_', ""),
            ObjectKind::Map => key.into(),
        }
    }
}

/// The tree of a source, and the paths of the scalars that it sets to different values.
pub(super) fn combine(entries: &[HclEntry], json: bool) -> Result<(Value, Vec<String>), String> {
    let mut combiner = RepeatedKeyMerger { json, replaced: Vec::new() };
    let tree = combiner.object("", &[entries], ObjectKind::Section)?;
    Ok((tree, combiner.replaced))
}

struct RepeatedKeyMerger {
    json: bool,
    replaced: Vec<String>,
}

impl RepeatedKeyMerger {
    /// Merges blocks into one object.
    fn object(&mut self, path: &str, blocks: &[&[HclEntry]], scope: ObjectKind) -> Result<Value, String> {
        let groups = hcl::group(blocks.iter().copied().flatten(), |key| scope.normalize(key));
        let combined = groups.into_iter().map(|(name, mut nodes)| {
            let path = if path.is_empty() { name.into() } else { format!("{path}.{name}") };
            nodes.retain(|node| node.scalar() != Some(&Value::Null));
            // In JSON, a value that is repeated unchanged counts once.
            if self.json {
                nodes.dedup();
            }
            let value = match scope {
                _ if nodes.is_empty() => Value::Null,
                ObjectKind::Section => self.setting(&path, &nodes)?,
                ObjectKind::Fields if MAPS.contains(&&*scope.normalize(name)) => {
                    self.field(&path, &nodes, ObjectKind::Map)?
                }
                ObjectKind::Fields | ObjectKind::Map => self.field(&path, &nodes, scope)?,
            };
            Ok((name, value))
        });
        combined.collect()
    }

    /// Combines the values of a key of the table. Unknown keys and wrong types are left for `Layer::check`.
    fn setting(&mut self, path: &str, nodes: &[&HclNode]) -> Result<Value, String> {
        let Some(key) = keys::find(path) else { return Ok(HclNode::combine(nodes)) };
        let elements = || nodes.iter().flat_map(|node| node.elements());
        let blocks: Option<Vec<_>> = elements().map(HclNode::entries).collect();
        match (key.kind, blocks) {
            (Kind::Any, _) if key.fate != Fate::Used => Ok(HclNode::combine(nodes)),
            (Kind::Any, _) if key.path == super::zookeeper::USERS => {
                elements().map(|node| self.field(path, &[node], ObjectKind::Fields)).collect()
            }
            (Kind::Section, Some(blocks)) => self.object(path, &blocks, ObjectKind::Section),
            (Kind::Any, Some(blocks)) => self.object(path, &blocks, ObjectKind::Fields),
            (Kind::Labels | Kind::Durations, Some(blocks)) => self.object(path, &blocks, ObjectKind::Map),
            (Kind::Texts, _) if nodes.len() > 1 => Ok(elements().map(HclNode::to_value).collect()),
            _ => self.field(path, nodes, ObjectKind::Fields),
        }
    }

    /// Combines values by their shapes. `scope` is that of the objects among them.
    fn field(&mut self, path: &str, nodes: &[&HclNode], scope: ObjectKind) -> Result<Value, String> {
        let elements = || nodes.iter().flat_map(|node| node.elements());
        let scalars = nodes.iter().filter(|node| node.scalar().is_some()).count();
        if scalars == nodes.len() {
            if nodes.windows(2).any(|pair| pair[0] != pair[1]) {
                self.replaced.push(path.into());
            }
            return Ok(HclNode::combine(nodes));
        }
        // Only HCL defines that such lists are appended. Two `args` would become a command that nobody has written.
        let ambiguous = self.json && elements().any(|node| node.scalar().is_some());
        match nodes {
            [HclNode::Object(entries)] => self.object(path, &[entries], scope),
            [_, _, ..] if scalars > 0 || ambiguous => {
                Err(format!("{path}: is there several times, with values that cannot be combined: write it once"))
            }
            _ => elements().map(|node| self.field(path, &[node], scope)).collect(),
        }
    }
}
