//! Which text the bytes of a value are. Validation and diffs decode here, and the web page's `encoding.js` does the same.

use std::borrow::Cow;

use encoding_rs::{Encoding, GBK, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use super::{Invalid, Syntax};

/// The bytes in which a declaration of XML is looked for.
const XML_DECLARATION: usize = 200;

/// By a label of the WHATWG Encoding Standard, which browsers know too.
pub fn named(label: &str) -> Option<&'static Encoding> {
    Encoding::for_label_no_replacement(label.as_bytes())
}

/// The text of a value for people, and the name of its encoding. `None` if it is no text. `label` is the encoding in its
/// rule, or empty. The value can be older than the rule.
pub fn decode_text<'a>(value: &'a [u8], label: &str) -> Option<(Cow<'a, str>, &'static str)> {
    let mut candidates = named(label).into_iter().chain([detect(value, true)]);
    candidates.find_map(|encoding| Some((decode_as(value, encoding).ok()?, encoding.name())))
}

/// Programs read CSV and properties in the code page of their machine, so only for those one is guessed.
pub(super) fn decode<'a>(
    value: &'a [u8],
    syntax: Option<Syntax>,
    demanded: Option<&'static Encoding>,
) -> Result<Cow<'a, str>, Invalid> {
    // Most Chinese text in UTF-8 is also valid GBK, and all of it is valid in a code page of single bytes.
    let is_utf8 = || str::from_utf8(value).is_ok_and(|text| text.chars().any(|character| character.len_utf8() > 2));
    if let Some(demanded) = demanded.filter(|demanded| demanded.output_encoding() != UTF_8 && is_utf8()) {
        return Err(Invalid::new(1, format!("the text is UTF-8: save it as {}", demanded.name())));
    }
    decode_as(
        value,
        demanded.unwrap_or_else(|| detect(value, matches!(syntax, Some(Syntax::Csv | Syntax::Properties)))),
    )
}

fn decode_as<'a>(value: &'a [u8], encoding: &'static Encoding) -> Result<Cow<'a, str>, Invalid> {
    let (text, is_malformed) = encoding.decode_with_bom_removal(value);
    if let Some(offset) = text.find('\0') {
        return Err(Invalid::at(
            &text,
            offset,
            "it has a zero byte, so it is not text: save it as UTF-8, and a workbook as CSV",
        ));
    }
    if is_malformed {
        let cause = format!("the text is not {0}: save it as {0}, or name its encoding in the rule", encoding.name());
        return Err(Invalid::at(&text, text.find(char::REPLACEMENT_CHARACTER).unwrap_or(0), cause));
    }
    Ok(text)
}

fn detect(value: &[u8], guesses: bool) -> &'static Encoding {
    let stated = Encoding::for_bom(value).map(|(encoding, _)| encoding).or_else(|| declared(value));
    stated.unwrap_or_else(|| match value {
        [1..=255, 0, ..] => UTF_16LE,
        [0, 1..=255, ..] => UTF_16BE,
        _ if !guesses || str::from_utf8(value).is_ok() => UTF_8,
        _ if is_chinese(value) => GBK,
        _ => WINDOWS_1252,
    })
}

/// As in `<?xml version="1.0" encoding="GBK"?>`. A declaration that reads as ASCII is not in UTF-16, whatever it says.
fn declared(value: &[u8]) -> Option<&'static Encoding> {
    let head = String::from_utf8_lossy(value[..value.len().min(XML_DECLARATION)].strip_prefix(b"<?xml")?);
    let (_, rest) = head.split('>').next()?.split_once("encoding")?;
    named(rest.split(['"', '\'']).nth(1)?).map(Encoding::output_encoding)
}

/// Western words such as "Größe" are often valid GBK. But they have ASCII letters, and no four other letters in a row.
fn is_chinese(value: &[u8]) -> bool {
    let are_high = |bytes: &[u8]| !bytes.iter().any(u8::is_ascii);
    let mut words = value.split(|byte| byte.is_ascii() && !byte.is_ascii_alphabetic());
    words.any(|word| (word.len() == 2 && are_high(word)) || word.windows(4).any(are_high))
        && GBK.decode_without_bom_handling_and_without_replacement(value).is_some()
}
