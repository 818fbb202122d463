//! Reads JSON whose free text has invalid UTF-8, or half of a surrogate pair.
//!
//! A heartbeat must count although its note is in a code page, or is cut within an emoji. Consul replaces such characters
//! everywhere. In a key or a name, that would write something else than the client has named, so there they stay an error.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::Value;

/// The fields whose values describe something. They name no object, so a repair cannot write to another one.
const FREE_TEXT: [&str; 6] = ["Output", "Notes", "Description", "Meta", "NodeMeta", "Tags"];

/// The first document of a body, with U+FFFD for each broken character. `None` if one is outside of free text, or if the
/// body has another mistake.
pub(super) fn repair(body: &[u8]) -> Option<Value> {
    let text = String::from_utf8_lossy(body);
    let document = serde_json::Deserializer::from_str(&without_lone_surrogates(&text)).into_iter().next()?.ok()?;
    has_intact_names(&document).then_some(document)
}

fn has_intact_names(value: &Value) -> bool {
    let is_intact = |text: &str| !text.contains(char::REPLACEMENT_CHARACTER);
    let is_free_text = |field: &str| FREE_TEXT.iter().any(|name| name.eq_ignore_ascii_case(field));
    match value {
        Value::String(text) => is_intact(text),
        Value::Array(elements) => elements.iter().all(has_intact_names),
        Value::Object(fields) => {
            fields.iter().all(|(field, value)| is_intact(field) && (is_free_text(field) || has_intact_names(value)))
        }
        _ => true,
    }
}

fn without_lone_surrogates(json: &str) -> Cow<'_, str> {
    const REPLACEMENT: &str = r"\ufffd";
    // An escaped backslash and a whole pair match too, so that no match begins inside them.
    static ESCAPE: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"\\\\|\\u(?i-u:d[89ab][0-9a-f]{2})\\u(?i-u:d[c-f][0-9a-f]{2})|\\u(?i-u:d[89a-f][0-9a-f]{2})")
            .expect("it is valid")
    });
    ESCAPE.replace_all(json, |captures: &Captures<'_>| {
        if captures[0].len() == REPLACEMENT.len() { REPLACEMENT } else { &captures[0] }.to_owned()
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::api::decode::document;

    #[test]
    fn broken_characters_are_replaced_in_free_text() {
        assert_eq!(document(b"{\"output\": \"a\xd5\xfd\"}"), Ok(json!({"output": "a\u{fffd}\u{fffd}"})));
        let cut = br#"[{"Check": {"Notes": "\ud83d \uDE00\ud83d\ud83d\ude00 \\ud83d"}}]"#;
        assert_eq!(document(cut), Ok(json!([{"Check": {"Notes": "\u{fffd} \u{fffd}\u{fffd}😀 \\ud83d"}}])));
    }

    #[test]
    fn they_are_refused_in_keys_and_names() {
        for body in [&b"[{\"KV\": {\"Key\": \"a\xff\"}}]"[..], br#"{"Name": "\ud83d"}"#, b"{\"Outpu\xff\": 1}"] {
            assert!(document(body).is_err(), "{}", body.escape_ascii());
        }
    }
}
