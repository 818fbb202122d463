//! Which text the bytes of a value are. Validation and diffs decode here, and the web page's `encoding.js` does the same.
//!
//! A value has the encoding that its rule, its byte order mark or its XML declaration states, and otherwise UTF-8.
//! Nothing is guessed.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

use super::InvalidValue;

/// The bytes in which a declaration of XML is looked for.
const XML_DECLARATION: usize = 200;

/// By a label of the WHATWG Encoding Standard, which browsers know too.
pub fn named(label: &str) -> Option<&'static Encoding> {
    Encoding::for_label_no_replacement(label.as_bytes())
}

/// A value as a diff shows it.
pub struct DisplayText {
    /// A byte that is not UTF-8 is U+FFFD and two hexadecimal digits. U+FFFD itself is doubled, so different values differ.
    pub text: String,
    /// `None` if it is unknown.
    pub encoding: Option<&'static str>,
}

/// `None` if the value is no text. `label` is the encoding in its rule, or empty. The value can be older than the rule.
pub fn display_text(value: &[u8], label: &str) -> Option<DisplayText> {
    let doubled = |text: &str| text.replace('\u{fffd}', "\u{fffd}\u{fffd}");
    for encoding in named(label).into_iter().chain([stated(value).unwrap_or(UTF_8)]) {
        if let Ok(DecodedText { text, is_lossy: false }) = decode_as(value, encoding) {
            let is_marked = Encoding::for_bom(value).is_some_and(|(marked, _)| marked == UTF_8);
            let name = if is_marked { "UTF-8 with a byte order mark" } else { encoding.name() };
            return Some(DisplayText { text: doubled(&text), encoding: Some(name) });
        }
    }
    if value.contains(&0) {
        return None;
    }
    let mut text = String::with_capacity(value.len());
    for chunk in value.utf8_chunks() {
        text.push_str(&doubled(chunk.valid()));
        text.extend(chunk.invalid().iter().map(|byte| format!("\u{fffd}{byte:02x}")));
    }
    Some(DisplayText { text, encoding: None })
}

/// A value as a parser gets it.
pub(super) struct DecodedText<'a> {
    pub text: Cow<'a, str>,
    /// Whether U+FFFD stands for bytes that the encoding does not have.
    pub is_lossy: bool,
}

/// With `allows_lossy`, a value for which nothing states an encoding need not be UTF-8.
pub(super) fn decode<'a>(
    value: &'a [u8],
    demanded: Option<&'static Encoding>,
    allows_lossy: bool,
) -> Result<DecodedText<'a>, InvalidValue> {
    // Most Chinese text in UTF-8 is also valid GBK, and all of it is valid in a code page of single bytes.
    let is_utf8 = || str::from_utf8(value).is_ok_and(|text| text.chars().any(|character| character.len_utf8() > 2));
    if let Some(demanded) = demanded.filter(|demanded| demanded.output_encoding() != UTF_8 && is_utf8()) {
        return Err(InvalidValue::new(1, format!("the text is UTF-8: save it as {}", demanded.name())));
    }
    let known = demanded.or_else(|| stated(value));
    let encoding = known.unwrap_or(UTF_8);
    let decoded = decode_as(value, encoding)?;
    if decoded.is_lossy && (known.is_some() || !allows_lossy) {
        let cause = format!("the text is not {0}: save it as {0}, or name its encoding in the rule", encoding.name());
        return Err(InvalidValue::at(
            &decoded.text,
            decoded.text.find(char::REPLACEMENT_CHARACTER).unwrap_or(0),
            cause,
        ));
    }
    Ok(decoded)
}

fn decode_as<'a>(value: &'a [u8], encoding: &'static Encoding) -> Result<DecodedText<'a>, InvalidValue> {
    let (text, is_lossy) = encoding.decode_with_bom_removal(value);
    if let Some(offset) = text.find('\0') {
        let cause = "it has a zero byte: if it is UTF-16, name that encoding in the rule. Otherwise save it as \
                     UTF-8, and a workbook as CSV";
        return Err(InvalidValue::at(&text, offset, cause));
    }
    Ok(DecodedText { text, is_lossy })
}

/// The encoding that the value itself names.
fn stated(value: &[u8]) -> Option<&'static Encoding> {
    Encoding::for_bom(value).map(|(encoding, _)| encoding).or_else(|| declared(value))
}

/// As in `<?xml version="1.0" encoding="GBK"?>`. A declaration that reads as ASCII is not in UTF-16, whatever it says.
fn declared(value: &[u8]) -> Option<&'static Encoding> {
    let head = String::from_utf8_lossy(value[..value.len().min(XML_DECLARATION)].strip_prefix(b"<?xml")?);
    let (_, rest) = head.split('>').next()?.split_once("encoding")?;
    named(rest.split(['"', '\'']).nth(1)?).map(Encoding::output_encoding)
}
