//! The compiled keywords of a schema, and the sentences for values that violate them.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use boon::SchemaIndex;
use quorate_api::pattern::Pattern;

use crate::validation::tree::{DocumentNode, DocumentNodeKind};

const NUMBER_CURE: &str = ": write numbers as 1500 or 1.5, and between semicolons 1.234 as 1234 or 1.2340";

/// A position in [`super::JsonSchema::subschemas`].
pub type SubschemaIndex = usize;

/// A keyword, together with those that change its meaning.
pub enum SchemaKeyword {
    False,
    Type(Vec<DocumentNode>),
    /// Also `const`. The values are sorted, and `size` is that of the largest.
    Enum {
        values: Vec<DocumentNode>,
        size: usize,
    },
    Format(String, SchemaIndex),
    /// A number must be on this side of the limit.
    Bound {
        limit: DocumentNode,
        side: Ordering,
        is_exclusive: bool,
    },
    MultipleOf(DocumentNode),
    /// The characters, items or fields of a value of this type.
    Length(&'static str, RangeInclusive<usize>),
    Pattern(String, Pattern),
    UniqueItems,
    /// An object needs these fields: always, or if it has the field `trigger`.
    Required {
        names: DocumentNode,
        trigger: Option<Arc<str>>,
    },
    DependentSchema(Arc<str>, SubschemaIndex),
    Properties {
        named: BTreeMap<Arc<str>, SubschemaIndex>,
        patterns: Vec<(Pattern, SubschemaIndex)>,
        additional: Option<SubschemaIndex>,
    },
    PropertyNames(SubschemaIndex),
    Items {
        prefix: Vec<SubschemaIndex>,
        rest: Option<SubschemaIndex>,
    },
    /// From draft 2020-12 on, matching items count as evaluated.
    Contains {
        target: SubschemaIndex,
        count: RangeInclusive<usize>,
        evaluates: bool,
    },
    /// Also a member of `allOf`.
    Ref(SubschemaIndex),
    /// The outermost resource with this dynamic anchor replaces the target.
    DynamicRef(String, SubschemaIndex),
    /// A reference to one of the standard's schemas.
    Standard(super::standard::StandardMetaSchema),
    Not(SubschemaIndex),
    AnyOf(Vec<SubschemaIndex>),
    OneOf(Vec<SubschemaIndex>),
    If {
        condition: SubschemaIndex,
        then: Option<SubschemaIndex>,
        otherwise: Option<SubschemaIndex>,
    },
    /// For a value of this type.
    Unevaluated(&'static str, SubschemaIndex),
}

/// What [`SchemaKeyword::Length`] counts.
pub fn length(value: &DocumentNode) -> usize {
    value.as_str().map_or(value.items().len() + value.fields().len(), |text| text.chars().count())
}

/// The names of a list that an object lacks.
pub fn missing<'a>(names: &'a DocumentNode, object: &DocumentNode) -> impl Iterator<Item = &'a DocumentNode> {
    names.items().iter().filter(|name| name.as_str().is_some_and(|name| object.field(name).is_none()))
}

impl SchemaKeyword {
    /// Why a value violates the keyword. It quotes the schema and names of fields, but never the value.
    pub fn explain(&self, value: &DocumentNode, detail: &str) -> String {
        match self {
            SchemaKeyword::Type(names) => {
                let names = Vec::from_iter(names.iter().filter_map(DocumentNode::as_str));
                let wants_number = names.contains(&"number") || names.contains(&"integer");
                let cure = if wants_number && value.resembles_number() { NUMBER_CURE } else { "" };
                format!("want {}, but got {}{cure}", names.join(" or "), value.type_name())
            }
            SchemaKeyword::Enum { values, .. } if values.len() == 1 => format!("value must be {}", listed(values)),
            SchemaKeyword::Enum { values, .. } => format!("value must be one of {}", listed(values)),
            SchemaKeyword::Format(name, _) => format!("is no valid {name}"),
            SchemaKeyword::Bound { limit, side, is_exclusive } => {
                let relations = if side.is_gt() { ["at least", "above"] } else { ["at most", "below"] };
                format!("must be {} {}", relations[usize::from(*is_exclusive)], listed([limit]))
            }
            SchemaKeyword::MultipleOf(factor) => format!("must be a multiple of {}", listed([factor])),
            SchemaKeyword::Length(_, range) => {
                let unit = match value.kind {
                    DocumentNodeKind::Text(_) => "characters",
                    DocumentNodeKind::List(_) => "items",
                    _ => "properties",
                };
                format!("must have {} {unit}, but has {}", between(range), length(value))
            }
            SchemaKeyword::Pattern(text, _) => format!("does not match the pattern {text:?}"),
            SchemaKeyword::UniqueItems => format!("item {detail} equals an earlier one"),
            SchemaKeyword::Required { names, trigger } => {
                let reason = trigger.as_ref().map_or(String::new(), |trigger| format!(", which '{trigger}' requires"));
                let is_padded = value.fields().iter().any(|(name, _)| name.trim().len() < name.len());
                let cure = if is_padded { ": remove the spaces around the names" } else { "" };
                format!("missing properties {}{reason}{cure}", listed(missing(names, value)))
            }
            SchemaKeyword::Properties { .. } => format!("additionalProperties '{detail}' not allowed"),
            SchemaKeyword::PropertyNames(_) => format!("the name '{detail}' does not fit propertyNames"),
            SchemaKeyword::Contains { count, .. } => format!("must have {} items that fit contains", between(count)),
            SchemaKeyword::Standard(_) => format!("is no valid schema at '{detail}'"),
            SchemaKeyword::Not(_) => "fits the subschema of not".into(),
            SchemaKeyword::OneOf(_) => "fits more than one subschema of oneOf".into(),
            // The others but `False` fail only by their subschemas.
            _ => "is not allowed".into(),
        }
    }
}

fn between(range: &RangeInclusive<usize>) -> String {
    match (*range.start(), *range.end()) {
        (min, usize::MAX) => format!("at least {min}"),
        (0, max) => format!("at most {max}"),
        (min, max) => format!("{min} to {max}"),
    }
}

fn listed<'a>(values: impl IntoIterator<Item = &'a DocumentNode>) -> String {
    let quote = |value: &DocumentNode| match &value.kind {
        DocumentNodeKind::Text(text) => format!("'{text}'"),
        DocumentNodeKind::List(_) | DocumentNodeKind::Map(_) => format!("the schema's {}", value.type_name()),
        _ => value.to_json().to_string(),
    };
    Vec::from_iter(values.into_iter().take(crate::limits::MAX_CAUSE).map(quote)).join(", ")
}
