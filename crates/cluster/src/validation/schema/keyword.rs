//! The compiled keywords of a schema, and the sentences for values that violate them.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use boon::SchemaIndex;
use quorate_api::pattern::Pattern;

use crate::validation::tree::{Kind, Node};

const NUMBER_CURE: &str = ": write numbers as 1500 or 1.5, and between semicolons 1.234 as 1234 or 1.2340";

/// A position in [`super::Schema::subschemas`].
pub type Target = usize;

/// A keyword, together with those that change its meaning.
pub enum Keyword {
    False,
    Type(Vec<Node>),
    /// Also `const`. The values are sorted, and `size` is that of the largest.
    Enum {
        values: Vec<Node>,
        size: usize,
    },
    Format(String, SchemaIndex),
    /// A number must be on this side of the limit.
    Bound {
        limit: Node,
        side: Ordering,
        is_exclusive: bool,
    },
    MultipleOf(Node),
    /// The characters, items or fields of a value of this type.
    Length(&'static str, RangeInclusive<usize>),
    Pattern(String, Pattern),
    UniqueItems,
    /// An object needs these fields: always, or if it has the field `trigger`.
    Required {
        names: Node,
        trigger: Option<Arc<str>>,
    },
    DependentSchema(Arc<str>, Target),
    Properties {
        named: BTreeMap<Arc<str>, Target>,
        patterns: Vec<(Pattern, Target)>,
        additional: Option<Target>,
    },
    PropertyNames(Target),
    Items {
        prefix: Vec<Target>,
        rest: Option<Target>,
    },
    /// From draft 2020-12 on, matching items count as evaluated.
    Contains {
        target: Target,
        count: RangeInclusive<usize>,
        evaluates: bool,
    },
    /// Also a member of `allOf`.
    Ref(Target),
    /// The outermost resource with this dynamic anchor replaces the target.
    DynamicRef(String, Target),
    /// A reference to one of the standard's schemas.
    Standard(super::standard::Standard),
    Not(Target),
    AnyOf(Vec<Target>),
    OneOf(Vec<Target>),
    If {
        condition: Target,
        then: Option<Target>,
        otherwise: Option<Target>,
    },
    /// For a value of this type.
    Unevaluated(&'static str, Target),
}

/// What [`Keyword::Length`] counts.
pub fn length(value: &Node) -> usize {
    value.as_str().map_or(value.items().len() + value.fields().len(), |text| text.chars().count())
}

/// The names of a list that an object lacks.
pub fn missing<'a>(names: &'a Node, object: &Node) -> impl Iterator<Item = &'a Node> {
    names.items().iter().filter(|name| name.as_str().is_some_and(|name| object.field(name).is_none()))
}

impl Keyword {
    /// Why a value violates the keyword. It quotes the schema and names of fields, but never the value.
    pub fn explain(&self, value: &Node, detail: &str) -> String {
        match self {
            Keyword::Type(names) => {
                let names = Vec::from_iter(names.iter().filter_map(Node::as_str));
                let wants_number = names.contains(&"number") || names.contains(&"integer");
                let cure = if wants_number && value.resembles_number() { NUMBER_CURE } else { "" };
                format!("want {}, but got {}{cure}", names.join(" or "), value.type_name())
            }
            Keyword::Enum { values, .. } if values.len() == 1 => format!("value must be {}", listed(values)),
            Keyword::Enum { values, .. } => format!("value must be one of {}", listed(values)),
            Keyword::Format(name, _) => format!("is no valid {name}"),
            Keyword::Bound { limit, side, is_exclusive } => {
                let relations = if side.is_gt() { ["at least", "above"] } else { ["at most", "below"] };
                format!("must be {} {}", relations[usize::from(*is_exclusive)], listed([limit]))
            }
            Keyword::MultipleOf(factor) => format!("must be a multiple of {}", listed([factor])),
            Keyword::Length(_, range) => {
                let unit = match value.kind {
                    Kind::Text(_) => "characters",
                    Kind::List(_) => "items",
                    _ => "properties",
                };
                format!("must have {} {unit}, but has {}", between(range), length(value))
            }
            Keyword::Pattern(text, _) => format!("does not match the pattern {text:?}"),
            Keyword::UniqueItems => format!("item {detail} equals an earlier one"),
            Keyword::Required { names, trigger } => {
                let reason = trigger.as_ref().map_or(String::new(), |trigger| format!(", which '{trigger}' requires"));
                let is_padded = value.fields().iter().any(|(name, _)| name.trim().len() < name.len());
                let cure = if is_padded { ": remove the spaces around the names" } else { "" };
                format!("missing properties {}{reason}{cure}", listed(missing(names, value)))
            }
            Keyword::Properties { .. } => format!("additionalProperties '{detail}' not allowed"),
            Keyword::PropertyNames(_) => format!("the name '{detail}' does not fit propertyNames"),
            Keyword::Contains { count, .. } => format!("must have {} items that fit contains", between(count)),
            Keyword::Standard(_) => format!("is no valid schema at '{detail}'"),
            Keyword::Not(_) => "fits the subschema of not".into(),
            Keyword::OneOf(_) => "fits more than one subschema of oneOf".into(),
            // The others but `False` fail only by their subschemas.
            _ => "is not allowed".into(),
        }
    }
}

fn between(range: &RangeInclusive<usize>) -> String {
    match (*range.start(), *range.end()) {
        (least, usize::MAX) => format!("at least {least}"),
        (0, most) => format!("at most {most}"),
        (least, most) => format!("{least} to {most}"),
    }
}

fn listed<'a>(values: impl IntoIterator<Item = &'a Node>) -> String {
    let quote = |value: &Node| match &value.kind {
        Kind::Text(text) => format!("'{text}'"),
        Kind::List(_) | Kind::Map(_) => format!("the schema's {}", value.type_name()),
        _ => value.to_json().to_string(),
    };
    Vec::from_iter(values.into_iter().take(crate::limits::MAX_CAUSE).map(quote)).join(", ")
}
