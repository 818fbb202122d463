//! The parameter `filter` (docs/reference/filters.md), in the forms that `generator/filters.rs` draws.

use serde_json::Value;

use crate::request::{Request, list, text};

pub fn passes(request: &Request, row: &Value) -> bool {
    request.get("filter").is_none_or(|filter| holds(filter, row))
}

/// Only the whole expression can be in parentheses, and no value has a space.
fn holds(expression: &str, row: &Value) -> bool {
    if let Some(inner) = expression.strip_prefix("not (") {
        return !holds(inner.trim_end_matches(')'), row);
    }
    let term = |term: &str| term.strip_prefix("not ").map_or_else(|| compare(term, row), |inner| !compare(inner, row));
    expression.split(" or ").any(|all| all.split(" and ").all(term))
}

fn compare(comparison: &str, row: &Value) -> bool {
    let mut words = Vec::from_iter(comparison.split(' ').map(|word| word.trim_matches(['"', '`'])));
    let is_negated = words.contains(&"not") || words.contains(&"!=");
    words.retain(|word| *word != "not");
    let (path, operator, wanted) = match words[..] {
        [wanted, "in", path] => (path, "contains", wanted),
        [path, operator, wanted] => (path, operator, wanted),
        _ => unreachable!("the generator does not draw {comparison}"),
    };
    let is_true = |field: &Value| match (operator, field) {
        ("is", _) => list(field).is_empty(),
        ("matches", _) => regex::Regex::new(wanted).is_ok_and(|pattern| pattern.is_match(text(field))),
        ("contains", Value::Array(elements)) => elements.iter().any(|element| element == wanted),
        ("contains", Value::Object(map)) => map.contains_key(wanted),
        ("contains", _) => text(field).contains(wanted),
        (_, Value::Number(_) | Value::Bool(_)) => {
            serde_json::from_str(wanted).is_ok_and(|parsed: Value| parsed == *field)
        }
        _ => text(field) == wanted,
    };
    // In a list of objects, one element is enough, also for a negated operator.
    let fields = path.split('.').fold(vec![row], |found, name| {
        let owners =
            found.into_iter().flat_map(|parsed| parsed.as_array().map_or(std::slice::from_ref(parsed), Vec::as_slice));
        owners.map(|owner| &owner[name]).collect()
    });
    fields.into_iter().any(|field| is_true(field) != is_negated)
}
