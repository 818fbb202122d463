//! Text as people save it: with a byte order mark, as UTF-16, or as JSON with comments and trailing commas.

use std::borrow::Cow;

use serde::de::IgnoredAny;

/// Decodes UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes. The mark is dropped.
///
/// # Errors
/// The cause and the cure, to follow the name of the file.
pub fn decode(bytes: &[u8]) -> Result<String, &'static str> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, odd) = bytes.as_chunks();
        char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<_, _>>().ok().filter(|_| odd.is_empty())
    };
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => str::from_utf8(rest).ok().map(String::from),
    };
    text.ok_or("is not text: save it as UTF-8")
}

/// Replaces the comments and trailing commas of JSON by blanks, so that errors keep their positions. Other text stays.
pub fn strict_json(text: &str) -> Cow<'_, str> {
    if !text.trim_start().starts_with(['{', '[', '/']) || serde_json::from_str::<IgnoredAny>(text).is_ok() {
        return text.into();
    }
    let mut strict = text.to_owned();
    match json_strip_comments::strip(&mut strict) {
        Ok(()) if strict.trim_start().starts_with(['{', '[']) => strict.into(),
        _ => text.into(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn each_encoding_gives_the_same_text_and_a_damaged_one_none() {
        let text = "kéy = \"🔑\"\r\n";
        let units = || "\u{feff}".encode_utf16().chain(text.encode_utf16());
        let little: Vec<u8> = units().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = units().flat_map(u16::to_be_bytes).collect();
        for bytes in [text.as_bytes(), format!("\u{feff}{text}").as_bytes(), &little, &big] {
            assert_eq!(decode(bytes).as_deref(), Ok(text));
        }
        for damaged in [&little[..5], b"\xff\xfe\x00\xd8", b"k\xe9y"] {
            assert!(decode(damaged).is_err(), "{damaged:?}");
        }
    }

    #[test]
    fn comments_and_trailing_commas_go_and_texts_stay() {
        let text = "// é\n{\"url\": \"http://a/*,]*/#\", // b\n \"list\": [1, /* é */ 2,], # c\n}";
        let value: Value = serde_json::from_str(&strict_json(text)).unwrap();
        assert_eq!(value, json!({"url": "http://a/*,]*/#", "list": [1, 2]}));
        for kept in ["// a\nkey \"a\" { policy = \"deny\", }", "/* no end {}", "a = [1,]"] {
            assert_eq!(strict_json(kept), kept);
        }
    }
}
