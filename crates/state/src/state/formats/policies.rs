//! How the text of a stored policy is read. This reading is a stored format: never change it.
//!
//! The first formats stored any text, and skipped the parts of it that they did not understand. Applying those parts could
//! give a token permissions that it never had, and refusing the text would lose its deny rules. So all stored texts are
//! read in that first way, and `acl/stored.rs` adds only what is safe.

use quorate_api::text::portable;
use serde_json::{Map, Value};

use crate::hcl::{self, HclNode};

/// The resources that the reading knows, and whether they have names.
const RESOURCES: [(&str, bool); 10] = [
    ("acl", false),
    ("agent", true),
    ("event", true),
    ("key", true),
    ("keyring", false),
    ("node", true),
    ("operator", false),
    ("query", true),
    ("service", true),
    ("session", true),
];

/// The parts of a stored text, each as the document of a policy.
pub(crate) struct StoredText {
    /// The rules that the reading finds, or `None` if it skips the whole policy.
    pub found: Option<HclNode>,
    /// All that the text says.
    pub written: HclNode,
    /// What looks like rules in comments that lack their end.
    pub swallowed: HclNode,
}

impl StoredText {
    /// `None` if the text is no document.
    pub fn read(text: &str) -> Option<StoredText> {
        let Ok((written, swallowed)) = hcl::lenient(text) else {
            // Only an import can have stored it.
            let (written, _) = hcl::lenient(&portable(text)).ok()?;
            return Some(StoredText { found: None, written, swallowed: HclNode::Object(Vec::new()) });
        };
        Some(StoredText { found: rules(&merged(&written, hcl::is_json(text))), written, swallowed })
    }
}

/// One entry for each rule, or `None` if a rule is malformed. It skips unknown words and fields.
fn rules(document: &Value) -> Option<HclNode> {
    let mut rules = Vec::new();
    for (word, value) in document.as_object()? {
        let prefix = word.strip_suffix("_prefix");
        let stem = prefix.unwrap_or(word);
        let Some((_, has_names)) = RESOURCES.into_iter().find(|(name, _)| *name == stem) else { continue };
        if has_names {
            for (name, bodies) in objects(value)?.into_iter().flatten() {
                for body in objects(bodies)? {
                    let body = HclNode::Object(vec![("policy".into(), level(stem, body.get("policy")?)?)]);
                    rules.push((word.clone(), HclNode::Object(vec![(name.clone(), body)])));
                }
            }
        } else if prefix.is_none() {
            rules.push((word.clone(), level(stem, value)?));
        }
    }
    Some(HclNode::Object(rules))
}

/// A level counts only in lower case.
fn level(resource: &str, value: &Value) -> Option<HclNode> {
    let is_known = matches!((value.as_str()?, resource), ("deny" | "read" | "write", _) | ("list", "key"));
    is_known.then(|| HclNode::Scalar(value.clone()))
}

/// The last value of a key counts, except that HCL appends to a list, and makes a list of two blocks.
fn merged(node: &HclNode, json: bool) -> Value {
    let combine = |earlier, later| match (earlier, later) {
        (_, later) if json => later,
        (Value::Array(mut list), Value::Array(more)) => {
            list.extend(more);
            Value::Array(list)
        }
        (Value::Array(mut list), block @ Value::Object(_)) => {
            list.push(block);
            Value::Array(list)
        }
        (first @ Value::Object(_), second @ Value::Object(_)) => Value::Array(vec![first, second]),
        (_, later) => later,
    };
    match node {
        HclNode::Scalar(value) => value.clone(),
        HclNode::List(list) => list.iter().map(|node| merged(node, json)).collect(),
        HclNode::Object(entries) => {
            let value =
                |nodes: Vec<&HclNode>| nodes.into_iter().map(|node| merged(node, json)).fold(Value::Null, combine);
            hcl::group(entries, str::to_owned).into_iter().map(|(key, nodes)| (key, value(nodes))).collect()
        }
    }
}

fn objects(value: &Value) -> Option<Vec<&Map<String, Value>>> {
    match value {
        Value::Array(list) => list.iter().map(Value::as_object).collect(),
        value => Some(vec![value.as_object()?]),
    }
}
