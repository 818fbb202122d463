//! What a stored policy grants, and which texts may be stored.
//!
//! The state has the text of a policy, and earlier releases skipped parts of some texts. Applying those parts could
//! give a token rights that it never had, and refusing the text would lose its deny rules. So a stored text has the
//! rules of that legacy reading, plus all its deny rules. Only a deny rule is safe to add: even a `read` can override
//! the `deny` of a shorter prefix in another policy.
//!
//! A new text is stored only if this gives exactly what it says. So it does not matter which release has written a row,
//! or whether it comes from a backup.
//!
//! Start with [`Rules::of_stored`].

use quorate_api::text::portable;
use serde_json::{Map, Value};

use super::policy::{Policy, level};
use super::{Access, Resource, Rules};
use crate::hcl::{self, Node};

const CURE: &str = "write keywords and levels in lower case, each key once in a JSON object, and each HCL rule as a \
                    block of its own with one level";

impl Rules {
    /// The rules that a stored policy has.
    pub fn of_stored(text: &str) -> Rules {
        let Ok((document, swallowed)) = hcl::lenient(text) else {
            // Only an import can have stored it.
            let rewritten = hcl::lenient(&portable(text));
            return rewritten.map(|(document, _)| Policy::read(&document).rules.denials()).unwrap_or_default();
        };
        // Earlier releases had nothing to apply the rules about the mesh and etcd to.
        let with_mesh = |mut rules: Rules| {
            rules.join(&Policy::read(&document).rules.split_mesh().1);
            rules
        };
        let mut rules = legacy(text, &document).map(with_mesh).unwrap_or_default();
        for part in [document, swallowed] {
            rules.join(&Policy::read(&part).rules.denials());
        }
        rules
    }

    /// The text to store for a new policy. It differs only if the policy has trailing commas in JSON or rare escapes,
    /// which Consul reads and earlier releases do not.
    pub fn storable(text: String) -> String {
        if hcl::has_unclosed_comment(&text).is_ok() { text } else { portable(&text) }
    }

    /// Checks that a policy will have all its rules, and no others, when it is stored.
    ///
    /// # Errors
    /// The part that would not be applied, and the cure.
    pub fn check_storable(text: &str) -> Result<(), String> {
        let written = Rules::parse(text)?;
        if hcl::has_unclosed_comment(text) == Ok(true) {
            return Err("servers of earlier releases would end a comment elsewhere: begin none with /*/".into());
        }
        if legacy_of(text).is_none() {
            return Err(format!("servers of earlier releases would skip the whole policy: {CURE}"));
        }
        let stored = Rules::of_stored(text);
        match written.first_not_in(&stored).or_else(|| stored.first_not_in(&written)) {
            Some(rule) => Err(format!("{rule}: this rule is not applied as it is written: {CURE}")),
            None => Ok(()),
        }
    }

    /// Why the operator should rewrite a stored policy, if there is a reason.
    pub(crate) fn warning(text: &str) -> Option<String> {
        Rules::check_storable(text).err().or_else(|| {
            let rule = Rules::of_stored(text).split_mesh().0.first_not_in(&legacy_of(text)?)?;
            Some(format!("{rule}: this deny rule applies, but servers of earlier releases skip it: {CURE}"))
        })
    }
}

pub(super) fn legacy_of(text: &str) -> Option<Rules> {
    legacy(text, &hcl::lenient(text).ok()?.0)
}

/// The rules that earlier releases find in a text, or `None` if they refuse it. This is a stored format: never change
/// it.
fn legacy(text: &str, document: &Node) -> Option<Rules> {
    let mut rules = Rules::default();
    for (word, value) in legacy_value(document, hcl::is_json(text)).as_object()? {
        let prefix = word.strip_suffix("_prefix");
        let stem = prefix.unwrap_or(word);
        let Some(resource) = Resource::ALL.into_iter().find(|resource| resource.name() == stem) else { continue };
        let access = |value: &Value| level(Some(resource), value).ok().filter(|access| value == Access::name(*access));
        if resource.has_names() {
            let rule = if prefix.is_some() { Rules::beginning } else { Rules::one };
            for (name, bodies) in objects(value)?.into_iter().flatten() {
                for body in objects(bodies)? {
                    rules.join(&rule(resource, name, access(body.get("policy")?)?));
                }
            }
        } else if prefix.is_none() {
            rules.join(&Rules::one(resource, "", access(value)?));
        }
    }
    Some(rules)
}

/// The last value of a key counts, except that HCL appends to a list, and makes a list of two blocks.
fn legacy_value(node: &Node, json: bool) -> Value {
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
        Node::Scalar(value) => value.clone(),
        Node::List(list) => list.iter().map(|node| legacy_value(node, json)).collect(),
        Node::Object(entries) => {
            let value =
                |nodes: Vec<&Node>| nodes.into_iter().map(|node| legacy_value(node, json)).fold(Value::Null, combine);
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
