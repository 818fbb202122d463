//! Converts a value to the type that its field wants, where Consul does: in config entries, and in the `Config` of auth
//! methods, proxies and the certificate authority. Templates write `"100"` there for a number.
//!
//! Each function returns a value that it cannot convert as it is, so that the error shows what the user wrote. None
//! loses anything: `1.5` is no whole number, and an empty text is a list with one element.

use serde_json::{Number, Value};

/// The words for true and false in Go.
pub fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

pub(super) fn boolean(value: Value) -> Value {
    let converted = match &value {
        Value::String(text) if text.is_empty() => Some(false),
        Value::String(text) => parse_bool(text),
        Value::Number(number) => parse_bool(&number.to_string()),
        _ => None,
    };
    converted.map_or(value, Value::Bool)
}

pub(super) fn number(value: Value) -> Value {
    let mut value = match value {
        Value::String(text) if text.is_empty() => 0.into(),
        Value::String(text) => text.parse::<Number>().map_or(Value::String(text), Value::Number),
        other => other,
    };
    if value.is_number() {
        make_integers(&mut value);
    }
    value
}

pub(super) fn text(value: Value) -> Value {
    if value.is_number() || value.is_boolean() { value.to_string().into() } else { value }
}

pub(super) fn list(value: Value) -> Value {
    match value {
        Value::Null | Value::Array(_) => value,
        Value::Object(fields) if fields.is_empty() => Value::Array(Vec::new()),
        one => Value::Array(vec![one]),
    }
}

/// Some languages write an empty map as `[]`.
pub(super) fn map(value: Value) -> Value {
    if value.as_array().is_some_and(Vec::is_empty) { Value::Null } else { value }
}

/// Turns each number such as `8500.0` into an integer, at any depth.
pub fn make_integers(value: &mut Value) {
    /// Above it, a float may be the rounded form of another number.
    const EXACT: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
    match value {
        Value::Array(list) => list.iter_mut().for_each(make_integers),
        Value::Object(fields) => fields.values_mut().for_each(make_integers),
        _ => {
            let float = value.as_f64().filter(|float| value.is_f64() && float.fract() == 0.0 && float.abs() < EXACT);
            if let Some(float) = float {
                *value = (float as i64).into();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_value_is_converted_without_a_loss_or_stays() {
        let all = |convert: fn(Value) -> Value, values: Value| {
            Value::from_iter(values.as_array().unwrap().iter().cloned().map(convert))
        };
        assert_eq!(all(boolean, json!(["True", "0", "", 1, "yes", 2])), json!([true, false, false, true, "yes", 2]));
        assert_eq!(
            all(number, json!(["100", "-1", "33.3", "", 8500.0, "1e2", 1.5, 1e30, "NaN", "1s", true])),
            json!([100, -1, 33.3, 0, 8500, 100, 1.5, 1e30, "NaN", "1s", true])
        );
        assert_eq!(all(text, json!([7, false, "a", []])), json!(["7", "false", "a", []]));
        assert_eq!(all(list, json!(["a,b", "", {}, [1], null])), json!([["a,b"], [""], [], [1], null]));
        assert_eq!(all(map, json!([[], [1]])), json!([null, [1]]));
    }
}
