//! Text as people write it: JSON with comments and trailing commas, base64 in lines, and Go's escapes.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Replaces the comments and trailing commas of JSON by blanks. A text with a stray slash stays, so that its parser
/// refuses it with a position.
pub fn strip_json_comments(json: &str) -> String {
    let mut stripped = json.to_owned();
    json_strip_comments::strip(&mut stripped).map_or_else(|_| json.to_owned(), |()| stripped)
}

/// [`strip_json_comments`] for a document of HCL, which may also be written as an object of JSON. HCL itself stays.
pub fn strip_comments_if_json(document: &str) -> String {
    let stripped = strip_json_comments(document);
    if stripped.trim_start().starts_with('{') { stripped } else { document.to_owned() }
}

/// Decodes base64, which may have line breaks.
///
/// # Errors
/// The first wrong symbol, or the wrong length.
pub fn decode_base64(text: impl AsRef<[u8]>) -> Result<Vec<u8>, String> {
    STANDARD.decode(without_line_breaks(text.as_ref())).map_err(|error| error.to_string())
}

/// base64(1), Ruby and Perl write base64 in lines, and Go's decoder skips their ends.
pub fn without_line_breaks(text: &[u8]) -> Cow<'_, [u8]> {
    if !text.contains(&b'\n') && !text.contains(&b'\r') {
        return text.into();
    }
    text.iter().copied().filter(|byte| !matches!(byte, b'\n' | b'\r')).collect()
}

/// Reads one of the rare escapes of Go, from behind its backslash: `\a`, `\b`, `\f`, `\v`, `\U0001F511`, or the bytes of
/// a character as `\x77` or `\167`. Returns the character, and the length of what was read.
pub(crate) fn rare_escape(text: &str) -> Option<(char, usize)> {
    let number = |digits: Option<&str>, radix| {
        u32::from_str_radix(digits.filter(|digits| !digits.starts_with('+'))?, radix).ok()
    };
    match text.as_bytes().first()? {
        b'a' => return Some(('\x07', 1)),
        b'b' => return Some(('\x08', 1)),
        b'f' => return Some(('\x0c', 1)),
        b'v' => return Some(('\x0b', 1)),
        b'U' => return Some((char::from_u32(number(text.get(1..9), 16)?)?, 9)),
        _ => {}
    }
    let (mut bytes, mut rest) = (Vec::new(), text);
    while bytes.len() < size_of::<char>() {
        let byte = if rest.starts_with('x') { number(rest.get(1..3), 16) } else { number(rest.get(..3), 8) };
        bytes.push(u8::try_from(byte?).ok()?);
        if let Ok(whole) = str::from_utf8(&bytes) {
            return Some((whole.chars().next()?, text.len() - rest.len() + 3));
        }
        rest = rest[3..].strip_prefix('\\')?;
    }
    None
}

/// Rewrites Go's rare escapes and the trailing commas of JSON, so that [`hcl`](crate::hcl) can read the text.
pub fn portable(text: &str) -> String {
    let (mut done, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('\\') {
        done.push_str(before);
        let length = match rare_escape(after) {
            Some((c, length)) if c.is_control() || "\"\\${}".contains(c) => {
                done.push_str(&format!("\\u{:04x}", u32::from(c)));
                length
            }
            Some((c, length)) => {
                done.push(c);
                length
            }
            None => {
                let length = usize::from(after.starts_with('\\'));
                done.extend(["\\", &after[..length]]);
                length
            }
        };
        rest = &after[length..];
    }
    done.push_str(rest);
    // This decides what a stored policy denies, and one that begins with `#` is HCL there.
    if done.trim_start().starts_with('#') { done } else { strip_comments_if_json(&done) }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn base64_may_have_line_breaks_and_nothing_else() {
        assert_eq!(decode_base64("YWJj\r\nZA=\n=\n").unwrap(), b"abcd");
        assert!(decode_base64("YWJj ZA==").is_err());
    }

    #[test]
    fn rare_escapes_are_rewritten_and_all_others_stay() {
        assert_eq!(portable(r#""\x77\145\xc3\xa9\U0001F511\v\x22""#), r#""weé🔑\u000b\u0022""#);
        for kept in [r#""\\x77 \n \" \u00e9""#, r"\xc3", r"\xff\xff\xff\xff\xff", r"\400", r"\x+1", r"\xé", r"\"] {
            assert_eq!(portable(kept), kept);
        }
        assert_eq!(["// a\n{\"b\": 1,}", "# a\n{}"].map(portable), ["    \n{\"b\": 1 }", "# a\n{}"]);
    }

    proptest::proptest! {
        #[test]
        fn rewriting_twice_changes_nothing_more(text in r"(\\\\|\\x[0-9a-f]{2}|\\[0-7]{3}|\\v|é|w){0,12}") {
            let once = portable(&text);
            proptest::prop_assert_eq!(portable(&once), once);
        }
    }

    #[test]
    fn comments_and_trailing_commas_go_and_texts_stay() {
        let text = "// é\n{\"url\": \"http://a/*,]*/#\", // b\n \"list\": [1, /* é */ 2,], # c\n}";
        let value: Value = serde_json::from_str(&strip_json_comments(text)).unwrap();
        assert_eq!(strip_comments_if_json(text), strip_json_comments(text));
        assert_eq!(strip_json_comments("[/1]"), "[/1]");
        assert_eq!(value, json!({"url": "http://a/*,]*/#", "list": [1, 2]}));
        for kept in ["// a\nkey \"a\" { policy = \"deny\", }", "/* no end {}", "a = [1,]"] {
            assert_eq!(strip_comments_if_json(kept), kept);
        }
    }
}
