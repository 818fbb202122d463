//! The text of a file that people write: UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes.

use std::borrow::Cow;

use encoding_rs::UTF_8;

/// The text without its byte order mark.
///
/// # Errors
/// The cause and the cure, to follow the name of the file.
pub fn decode(bytes: &[u8]) -> Result<String, &'static str> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    if is_malformed { Err("is not text: save it as UTF-8") } else { Ok(text.into_owned()) }
}

/// The same with U+FFFD in place of malformed bytes, for a parser that refuses that character wherever it matters.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_encoding_gives_the_same_text_and_a_damaged_one_none() {
        let text = "kéy = \"🔑\"\r\n";
        let units = || "\u{feff}".encode_utf16().chain(text.encode_utf16());
        let little: Vec<u8> = units().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = units().flat_map(u16::to_be_bytes).collect();
        for bytes in [text.as_bytes(), format!("\u{feff}{text}").as_bytes(), &little, &big] {
            assert_eq!(decode(bytes).as_deref(), Ok(text));
            assert_eq!(decode_lossy(bytes), text);
        }
        for damaged in [&little[..5], b"\xff\xfe\x00\xd8", b"k\xe9y"] {
            assert!(decode(damaged).is_err(), "{damaged:?}");
            assert!(decode_lossy(damaged).contains(char::REPLACEMENT_CHARACTER), "{damaged:?}");
        }
    }
}
