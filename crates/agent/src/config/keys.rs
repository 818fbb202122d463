//! The types and effects of configuration keys, and how to look a key up. `keys/table.rs` lists all keys.
//!
//! A key that is not in the table is an error. To give a key an effect, change its fate to [`Fate::Used`] and read it
//! in `rules.rs`. If the key has a secret, `secrets.rs` must say what an empty one means.

mod table;

use serde_json::Value;

use self::table::TABLE;
use crate::error::nearest_of;

/// A configuration key.
#[derive(Debug)]
pub struct Key {
    /// The path with dots: `ports.http`.
    pub path: &'static str,
    pub kind: Kind,
    pub fate: Fate,
}

/// The type of a key's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Bool,
    Number,
    Text,
    /// Text in the form of a Go duration.
    Duration,
    /// A list of texts. A single text counts as a list.
    Texts,
    /// A map from names to texts.
    Labels,
    /// A map from names to texts in the form of a Go duration.
    Durations,
    /// Definitions of services. A single one counts as a list.
    Services,
    /// Definitions of checks. A single one counts as a list.
    Checks,
    /// Definitions of watches. A single one counts as a list.
    Watches,
    /// An object whose keys are in this table.
    Section,
    /// Any value, which is not checked.
    Any,
}

/// The effect of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Used,
    /// It has no effect, because quorate always behaves as it asks.
    Moot,
    /// It has no effect. The sentence gives the reason, or what replaces it.
    Idle(&'static str),
    /// Another name of the key with this path.
    Also(&'static str),
    /// An old name of the key with this path, which causes a warning.
    Old(&'static str),
}

impl Kind {
    /// Whether a value has this type. Null fits everywhere, because it means that there is no value.
    pub fn fits(self, value: &Value) -> bool {
        let texts = |list: &Vec<Value>| list.iter().all(Value::is_string);
        value.is_null()
            || match self {
                Kind::Bool => value.is_boolean(),
                Kind::Number => value.as_i64().is_some(),
                Kind::Text | Kind::Duration => value.is_string(),
                Kind::Texts => value.is_string() || value.as_array().is_some_and(texts),
                Kind::Labels | Kind::Durations => {
                    value.as_object().is_some_and(|map| map.values().all(Value::is_string))
                }
                Kind::Section | Kind::Services | Kind::Checks | Kind::Watches => {
                    let maps = |list: &Vec<Value>| list.iter().all(Value::is_object);
                    value.is_object() || value.as_array().is_some_and(maps)
                }
                Kind::Any => true,
            }
    }

    /// The name of this type in error messages.
    pub fn wanted(self) -> &'static str {
        match self {
            Kind::Bool => "true or false",
            Kind::Number => "a whole number",
            Kind::Text => "a string",
            Kind::Duration => "a duration such as \"10s\"",
            Kind::Texts => "a list of strings",
            Kind::Labels => "a map from names to strings",
            Kind::Durations => "a map from names to durations such as \"10s\"",
            Kind::Section => "an object",
            Kind::Services => "a service, or a list of services",
            Kind::Checks => "a check, or a list of checks",
            Kind::Watches => "a watch, or a list of watches",
            Kind::Any => "a value",
        }
    }
}

/// Whether a value turns a feature off, such as `"peering": {"enabled": false}`. Then no warning is needed.
pub fn asks_for_nothing(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(map) => map.is_empty() || map.get("enabled") == Some(&Value::Bool(false)),
        _ => false,
    }
}

/// The key with this path. As in Consul, case does not matter: `Service` is the same as `service`.
pub fn find(path: &str) -> Option<&'static Key> {
    TABLE.iter().find(|key| key.path.eq_ignore_ascii_case(path))
}

/// The key itself, or the one of which it is another name.
pub(super) fn current(key: &'static Key) -> &'static Key {
    match key.fate {
        Fate::Old(path) | Fate::Also(path) => find(path).unwrap_or(key),
        _ => key,
    }
}

pub fn all() -> &'static [Key] {
    TABLE
}

/// The known key of a section that is most similar to an unknown name.
pub fn nearest(prefix: &str, name: &str) -> Option<String> {
    let siblings = TABLE.iter().filter_map(|key| key.path.strip_prefix(prefix));
    let closest = nearest_of(name, siblings.filter(|rest| !rest.contains('.')))?;
    Some(format!("{prefix}{closest}"))
}
