//! Rewrites the text of a violation for a person: no base64, and no `Some(…)`.
//!
//! Violations quote requests, responses and the product's own assertions in hundreds of places. So this works on the
//! finished text, through which all of them pass.

use std::sync::LazyLock;

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine};
use regex::{Captures, Regex};

/// A field of Consul's or etcd's JSON that has bytes, in a document or in the model's line `differs`. An ellipsis can cut it.
static ENCODED: LazyLock<Regex> = LazyLock::new(|| {
    let (name, text) = ("(?:Value|Payload|key|value|range_end|name)", r#""([A-Za-z0-9+/]+)=*"#);
    Regex::new(&format!(r#"("{name}": ?|\.{name} is ){text}("|…)(?:, and not {text}")?"#)).expect("it is valid")
});

/// Decoded values are in backticks, so that nobody takes them for what was sent.
pub fn readable(text: &str) -> String {
    let text = ENCODED.replace_all(text, |captures: &Captures| {
        let is_cut = &captures[3] == "…";
        let Some(value) = decode(&captures[2], is_cut) else { return captures[0].to_owned() };
        let other = captures.get(4).map(|other| decode(other.as_str(), false).unwrap_or_else(|| other.as_str().into()));
        let other = other.map(|other| format!(", and not `{other}`")).unwrap_or_default();
        format!("{}`{value}{}`{other}", &captures[1], if is_cut { "…" } else { "" })
    });
    without_some(&text)
}

/// `None` unless it is the base64 of a text, because a few fields with these names have plain words.
fn decode(encoded: &str, is_cut: bool) -> Option<String> {
    let whole = if is_cut { &encoded[..encoded.len() / 4 * 4] } else { encoded };
    let text = String::from_utf8(BASE64_STANDARD_NO_PAD.decode(whole).ok()?).ok()?;
    Some(text.escape_debug().to_string().replace("\\\"", "\""))
}

fn without_some(mut rest: &str) -> String {
    let mut text = String::new();
    // For each open parenthesis, whether it is shown.
    let mut open = Vec::new();
    while let Some(letter) = rest.chars().next() {
        if let Some(inner) = rest.strip_prefix("Some(").filter(|_| !text.ends_with(char::is_alphanumeric)) {
            open.push(false);
            rest = inner;
            continue;
        }
        open.extend((letter == '(').then_some(true));
        if letter != ')' || open.pop() != Some(false) {
            text.push(letter);
        }
        rest = &rest[letter.len_utf8()..];
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_violation_has_neither_base64_nor_options() {
        for (text, expected) in [
            (r#"200 [{"Key":"YQ==","Value":"cmVk"}]"#, r#"200 [{"Key":"YQ==","Value":`red`}]"#),
            (r#"{"key": "YS8=", "range_end": "AA=="}"#, r#"{"key": `a/`, "range_end": `\0`}"#),
            (r#"body[0].Value is "YQ==", and not "Yg==""#, "body[0].Value is `a`, and not `b`"),
            (r#"{"Value":"eHh4eHh4eH… (900 bytes)"#, r#"{"Value":`xxxxxx…` (900 bytes)"#),
            (r#"{"name":"web","Value":""}"#, r#"{"name":"web","Value":""}"#),
            ("left: Some((1, Some(f(2)))), right: None :)", "left: (1, f(2)), right: None :)"),
        ] {
            assert_eq!((readable(text), readable(expected)), (expected.into(), expected.into()));
        }
    }
}
