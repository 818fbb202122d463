//! The response that the model expects, and its comparison with a real one.
//!
//! A body is a pattern. Fields that it does not name may be anything, unless the object is [`exact`] or [`closed`].
//! A field with an empty value may be missing.

use std::fmt;

use serde_json::{Value, json};

use crate::request::{HttpResponse, MARK, number, write_body, write_header};

/// The field that marks an exact object.
const NO_OTHERS: &str = "<exact>";
/// The field that marks a closed object.
const OTHERS_BLANK: &str = "<closed>";
/// The only field of the pattern for a number with a lower bound.
const AT_LEAST: &str = ">=";

#[derive(Debug, Clone, Default, PartialEq)]
pub struct ExpectedResponse {
    pub status: u16,
    /// `None` for any.
    pub body: Option<Value>,
    pub fence: Option<u64>,
    pub next: Option<Box<str>>,
    /// Whether rows were left out for lack of a permission.
    pub filtered: bool,
    /// Whether the body is a list that also has the rows of other clients.
    pub shared: bool,
    /// Whether the arrays of the body can have any order.
    pub unordered: bool,
    /// Another response that a server may give.
    pub alternative: Option<Box<ExpectedResponse>>,
}

/// A value, or the refusal that ends a request.
pub type Refusable<T> = Result<T, ExpectedResponse>;

pub fn ok(body: impl Into<Value>) -> ExpectedResponse {
    ExpectedResponse { status: 200, body: Some(body.into()), ..ExpectedResponse::default() }
}

pub fn status(status: u16) -> ExpectedResponse {
    ExpectedResponse { status, ..ExpectedResponse::default() }
}

/// Refuses with this status unless the condition holds.
pub fn require(condition: bool, otherwise: u16) -> Refusable<()> {
    if condition { Ok(()) } else { Err(status(otherwise)) }
}

/// The pattern for an object with these fields and no others. Null stands for an empty object.
pub fn exact(object: &Value) -> Value {
    let mut object = if object.is_null() { json!({}) } else { object.clone() };
    object[NO_OTHERS] = Value::Null;
    object
}

/// The pattern for this value, in which any further field is blank. Equal rows give equal patterns.
pub fn closed(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let filled = fields.iter().filter(|(_, field)| !is_blank(field));
            filled.map(|(name, field)| (&**name, closed(field))).chain([(OTHERS_BLANK, Value::Null)]).collect()
        }
        other => other.clone(),
    }
}

/// Whether a value is empty, or has only blank fields.
pub fn is_blank(value: &Value) -> bool {
    value.as_object().map_or_else(|| is_empty(value), |fields| fields.values().all(is_blank))
}

pub fn at_least(min: u64) -> Value {
    json!({AT_LEAST: min})
}

impl ExpectedResponse {
    pub fn or(self, other: ExpectedResponse) -> ExpectedResponse {
        ExpectedResponse { alternative: Some(other.into()), ..self }
    }

    pub fn shared(self) -> ExpectedResponse {
        ExpectedResponse { shared: true, ..self }
    }

    pub fn unordered(self) -> ExpectedResponse {
        ExpectedResponse { unordered: true, ..self }
    }

    pub fn fenced(self, fence: Option<u64>) -> ExpectedResponse {
        ExpectedResponse { fence, ..self }
    }

    pub fn explains(&self, response: &HttpResponse) -> bool {
        let body = |pattern: &Value| match self.shared {
            true => self.matches(pattern, &own_rows(&response.body)),
            false => self.matches(pattern, &response.body),
        };
        self.status == response.status
            && self.fence.is_none_or(|fence| response.fence == Some(fence))
            && self.next.as_deref() == response.next.as_deref()
            && (response.filtered || !self.filtered)
            && self.body.as_ref().is_none_or(body)
            || self.alternative.as_ref().is_some_and(|other| other.explains(response))
    }

    /// Where a body first differs from the pattern, if that is below its top.
    pub(crate) fn first_difference(&self, response: &HttpResponse) -> Option<String> {
        let body = if self.shared { own_rows(&response.body) } else { response.body.clone() };
        let mut pattern = self.body.as_ref().filter(|_| self.status == response.status)?;
        let mut actual = &body;
        let mut path = String::new();
        while let Some((step, inner, other)) = self.differing_part(pattern, actual) {
            path += &step;
            pattern = inner;
            actual = other;
        }
        (!path.is_empty()).then(|| format!("body{path} is {actual}, and not {}", readable(pattern)))
    }

    fn differing_part<'a>(&self, pattern: &'a Value, actual: &'a Value) -> Option<(String, &'a Value, &'a Value)> {
        let parts = match (pattern, actual) {
            (Value::Object(fields), Value::Object(_)) => {
                Vec::from_iter(fields.iter().map(|(name, field)| (format!(".{name}"), field, &actual[name])))
            }
            (Value::Array(items), Value::Array(others)) if items.len() == others.len() && !self.unordered => items
                .iter()
                .enumerate()
                .map(|(position, item)| (format!("[{position}]"), item, &others[position]))
                .collect(),
            _ => Vec::new(),
        };
        parts.into_iter().find(|(_, pattern, actual)| !self.matches(pattern, actual))
    }

    fn matches(&self, pattern: &Value, actual: &Value) -> bool {
        match (pattern, actual) {
            (Value::Object(fields), Value::Object(others)) => {
                let is_same = || others.len() + 1 == fields.len() && others.keys().all(|key| fields.contains_key(key));
                let is_closed = || others.iter().all(|(name, other)| is_blank(other) || fields.contains_key(name));
                (!fields.contains_key(NO_OTHERS) || is_same())
                    && (!fields.contains_key(OTHERS_BLANK) || is_closed())
                    && fields.iter().all(|(name, field)| self.matches(field, &actual[name]))
            }
            (Value::Object(_), Value::Number(_) | Value::String(_)) => {
                pattern[AT_LEAST].as_u64().is_some_and(|min| min <= number(actual))
            }
            (Value::Object(fields), Value::Null) => fields.values().all(|field| self.matches(field, actual)),
            (Value::Array(items), Value::Array(others)) if self.unordered => {
                let mut others = Vec::from_iter(others);
                let mut take = |item| Some(others.remove(others.iter().position(|other| self.matches(item, other))?));
                items.iter().all(|item| take(item).is_some()) && others.is_empty()
            }
            (Value::Array(items), Value::Array(others)) => {
                items.len() == others.len() && items.iter().zip(others).all(|(item, other)| self.matches(item, other))
            }
            (Value::Number(number), Value::String(digits)) => number.to_string() == *digits,
            _ => pattern == actual || is_empty(pattern) && is_empty(actual),
        }
    }
}

impl fmt::Display for ExpectedResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.status)?;
        write_header(f, "X-Quorate-Fence", self.fence)?;
        write_header(f, "X-Quorate-Next", self.next.as_ref())?;
        write_header(f, "X-Consul-Results-Filtered-By-ACLs", self.filtered.then_some(true))?;
        write_body(f, &self.body.as_ref().map(readable).unwrap_or_default())?;
        self.alternative.as_ref().map_or(Ok(()), |other| write!(f, ", or {other}"))
    }
}

/// A pattern without its marks, and without the fields that must be missing.
fn readable(pattern: &Value) -> Value {
    match pattern {
        Value::Object(fields) if fields.contains_key(AT_LEAST) => format!("at least {}", pattern[AT_LEAST]).into(),
        Value::Object(fields) => {
            fields.iter().filter(|(_, field)| !field.is_null()).map(|(name, field)| (name, readable(field))).collect()
        }
        Value::Array(items) => items.iter().map(readable).collect(),
        other => other.clone(),
    }
}

fn is_empty(value: &Value) -> bool {
    value.is_null() || *value == "" || *value == 0 || *value == false || value.as_array().is_some_and(Vec::is_empty)
}

fn own_rows(body: &Value) -> Value {
    match body {
        Value::Array(rows) => rows.iter().filter(|row| row.to_string().contains(MARK)).cloned().collect(),
        Value::Object(rows) => {
            Value::Object(rows.clone().into_iter().filter(|(name, _)| name.contains(MARK)).collect())
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_refuses_other_values_other_lengths_and_additions_to_an_exact_object() {
        let pattern = ok(json!([{"Key": "a", "Flags": 0, "Meta": exact(&json!({"x": "1"}))}]));
        let explains = |body| pattern.explains(&HttpResponse { status: 200, body, ..HttpResponse::default() });
        assert!(explains(json!([{"Key": "a", "Meta": {"x": "1"}, "More": 1}])));
        assert!(!explains(json!([{"Key": "a", "Flags": 1, "Meta": {"x": "1"}}])));
        assert!(!explains(json!([{"Key": "a", "Meta": {"x": "1", "y": "2"}}])));
        assert!(!explains(json!([{"Key": "a", "Meta": null}])));
        assert!(!explains(json!([])));
    }

    #[test]
    fn a_closed_pattern_accepts_only_blank_additions_at_any_depth() {
        let pattern = ok(closed(&json!({"Port": 0, "Proxy": {"Mode": "a"}})));
        let explains = |body| pattern.explains(&HttpResponse { status: 200, body, ..HttpResponse::default() });
        assert!(explains(json!({"Proxy": {"Mode": "a", "Expose": {}}, "Tags": []})));
        assert!(!explains(json!({"Proxy": {"Mode": "a", "Expose": {"Checks": true}}})));
        assert!(!explains(json!({"Proxy": {"Mode": "a"}, "Port": 1})));
    }
}
