//! Writes JSON in Consul's format, compact or indented by four spaces.
//!
//! [`to_vec`] writes small bodies with serde. A list can have millions of rows. [`Writer`] writes it piece by piece, so
//! that the server can send each piece at once.

mod values;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;

const INDENT: &[u8] = b"    ";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Style {
    #[default]
    Compact,
    /// One element per line. `-dev` mode uses it.
    Indented,
    /// As `Indented`, with a newline at the end. `?pretty` uses it.
    Pretty,
}

/// Writes a small value.
pub fn to_vec(value: &impl Serialize, style: Style) -> Vec<u8> {
    let compact = serde_json::to_vec(value).expect("a struct with string keys serializes");
    if style == Style::Compact { compact } else { indent(&compact, style) }
}

fn indent(compact: &[u8], style: Style) -> Vec<u8> {
    let mut writer = Writer::new(style);
    writer.encoded(compact);
    writer.out
}

/// The length of the string at the start of valid JSON, with its quotes.
fn string_length(json: &[u8]) -> usize {
    let mut at = 1;
    while json[at] != b'"' {
        at += if json[at] == b'\\' { 2 } else { 1 };
    }
    at + 1
}

/// Writes one JSON document, piece by piece. The caller must close what it opens.
pub struct Writer {
    out: Vec<u8>,
    style: Style,
    depth: usize,
    /// Whether the current object or array is still empty.
    empty: bool,
}

impl Writer {
    pub fn new(style: Style) -> Self {
        Writer { out: Vec::new(), style, depth: 0, empty: true }
    }

    /// The number of bytes since the last [`Writer::take`].
    pub fn len(&self) -> usize {
        self.out.len()
    }

    pub fn is_empty(&self) -> bool {
        self.out.is_empty()
    }

    /// Returns the bytes since the last call. The document continues.
    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.out)
    }

    /// Opens an object (`{`) or an array (`[`).
    pub fn begin(&mut self, bracket: u8) {
        self.out.push(bracket);
        self.depth += 1;
        self.empty = true;
    }

    /// Closes it with `}` or `]`.
    pub fn end(&mut self, bracket: u8) {
        self.depth -= 1;
        if !self.empty {
            self.new_line();
        }
        self.out.push(bracket);
        self.empty = false;
        if self.depth == 0 && self.style == Style::Pretty {
            self.out.push(b'\n');
        }
    }

    /// Must come before each element of an array.
    pub fn element(&mut self) {
        if !self.empty {
            self.out.push(b',');
        }
        self.new_line();
        self.empty = false;
    }

    /// Must come before each value in an object. The name must be ASCII without quotes.
    pub fn field(&mut self, name: &str) {
        self.element();
        self.out.push(b'"');
        self.out.extend_from_slice(name.as_bytes());
        self.out.extend_from_slice(if self.style == Style::Compact { b"\":" } else { b"\": " });
    }

    pub fn number(&mut self, number: u64) {
        // 20 digits are enough for every u64. This is twice as fast as `fmt`, and each row of a list has four numbers.
        let mut digits = [0; 20];
        let mut at = digits.len();
        let mut left = number;
        loop {
            at -= 1;
            digits[at] = b'0' + (left % 10) as u8;
            left /= 10;
            if left == 0 {
                break;
            }
        }
        self.out.extend_from_slice(&digits[at..]);
    }

    pub fn null(&mut self) {
        self.out.extend_from_slice(b"null");
    }

    /// Writes bytes between two documents.
    pub fn between(&mut self, bytes: &[u8]) {
        debug_assert_eq!(self.depth, 0, "a document is open");
        self.out.extend_from_slice(bytes);
        self.empty = true;
    }

    /// Writes a string. Bytes that are not UTF-8 become U+FFFD, as in Consul.
    pub fn string(&mut self, bytes: &[u8]) {
        self.out.push(b'"');
        for chunk in bytes.utf8_chunks() {
            self.escape(chunk.valid());
            if !chunk.invalid().is_empty() {
                self.out.extend_from_slice("\u{fffd}".as_bytes());
            }
        }
        self.out.push(b'"');
    }

    /// Writes base64. An empty value is `null`, as in Consul.
    pub fn base64(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            self.null();
            return;
        }
        self.out.push(b'"');
        let start = self.out.len();
        self.out.resize(start + bytes.len().div_ceil(3) * 4, 0);
        STANDARD.encode_slice(bytes, &mut self.out[start..]).expect("four bytes for every three begun");
        self.out.push(b'"');
    }

    fn new_line(&mut self) {
        if self.style != Style::Compact {
            self.out.push(b'\n');
            for _ in 0..self.depth {
                self.out.extend_from_slice(INDENT);
            }
        }
    }

    fn escape(&mut self, text: &str) {
        let mut plain = 0;
        for (at, byte) in text.bytes().enumerate() {
            if byte >= 0x20 && byte != b'"' && byte != b'\\' {
                continue;
            }
            self.out.extend_from_slice(&text.as_bytes()[plain..at]);
            plain = at + 1;
            match byte {
                b'"' | b'\\' => self.out.extend_from_slice(&[b'\\', byte]),
                b'\n' => self.out.extend_from_slice(b"\\n"),
                b'\r' => self.out.extend_from_slice(b"\\r"),
                b'\t' => self.out.extend_from_slice(b"\\t"),
                _ => {
                    const HEX: &[u8; 16] = b"0123456789abcdef";
                    self.out.extend_from_slice(b"\\u00");
                    self.out.extend_from_slice(&[HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 15)]]);
                }
            }
        }
        self.out.extend_from_slice(&text.as_bytes()[plain..]);
    }
}

/// Go writes empty maps as null.
pub mod or_null {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    type Pairs = BTreeMap<String, String>;

    pub fn serialize<S: Serializer>(pairs: &Pairs, serializer: S) -> Result<S::Ok, S::Error> {
        (!pairs.is_empty()).then_some(pairs).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Pairs, D::Error> {
        Option::deserialize(deserializer).map(Option::unwrap_or_default)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    fn written(write: impl FnOnce(&mut Writer)) -> Vec<u8> {
        let mut writer = Writer::new(Style::Compact);
        write(&mut writer);
        writer.take()
    }

    fn any_document() -> impl Strategy<Value = Value> {
        let text = r#"[\[\]{}:,"\\\n aä]{0,4}"#;
        let leaf = prop_oneof![Just(Value::Null), any::<f64>().prop_map(Value::from), text.prop_map(Value::from)];
        leaf.prop_recursive(3, 12, 3, move |inner| {
            prop_oneof![
                proptest::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
                proptest::collection::vec((text, inner), 0..3).prop_map(Value::from_iter),
            ]
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn any_document_is_indented_as_serde_does_it(document in any_document()) {
            let mut expected = Vec::new();
            let formatter = serde_json::ser::PrettyFormatter::with_indent(INDENT);
            document.serialize(&mut serde_json::Serializer::with_formatter(&mut expected, formatter)).unwrap();
            prop_assert_eq!(&to_vec(&document, Style::Indented), &expected);
            expected.push(b'\n');
            prop_assert_eq!(to_vec(&document, Style::Pretty), expected);
        }

        #[test]
        fn any_bytes_read_back_as_their_lossy_text(bytes: Vec<u8>) {
            let read: String = serde_json::from_slice(&written(|w| w.string(&bytes))).unwrap();
            prop_assert_eq!(read, String::from_utf8_lossy(&bytes));
        }

        #[test]
        fn any_text_reads_back_as_itself(text: String) {
            let read: String = serde_json::from_slice(&written(|w| w.string(text.as_bytes()))).unwrap();
            prop_assert_eq!(read, text);
        }

        #[test]
        fn any_number_is_written_as_display_writes_it(number: u64) {
            prop_assert_eq!(written(|w| w.number(number)), number.to_string().into_bytes());
        }

        #[test]
        fn any_value_reads_back_from_base64(bytes in proptest::collection::vec(any::<u8>(), 1..100)) {
            let read: String = serde_json::from_slice(&written(|w| w.base64(&bytes))).unwrap();
            prop_assert_eq!(STANDARD.decode(read).unwrap(), bytes);
        }
    }

    #[test]
    fn control_characters_are_escaped() {
        let all: Vec<u8> = (0..=0x7f).collect();
        let read: String = serde_json::from_slice(&written(|w| w.string(&all))).unwrap();
        assert_eq!(read.into_bytes(), all);
    }

    #[test]
    fn extreme_numbers_are_exact() {
        assert_eq!(written(|w| w.number(0)), b"0");
        assert_eq!(written(|w| w.number(u64::MAX)), b"18446744073709551615");
    }

    #[test]
    fn nothing_is_null_in_base64() {
        assert_eq!(written(|w| w.base64(b"")), b"null");
    }

    fn document(style: Style) -> Vec<u8> {
        let mut writer = Writer::new(style);
        writer.begin(b'[');
        for number in [1, 2] {
            writer.element();
            writer.begin(b'{');
            writer.field("A");
            writer.number(number);
            writer.field("B");
            writer.begin(b'[');
            writer.end(b']');
            writer.end(b'}');
        }
        writer.end(b']');
        writer.take()
    }

    #[test]
    fn every_style_agrees_with_serde_json_byte_for_byte() {
        let value = serde_json::json!([{"A": 1, "B": []}, {"A": 2, "B": []}]);
        for style in [Style::Compact, Style::Indented, Style::Pretty] {
            assert_eq!(document(style).escape_ascii().to_string(), to_vec(&value, style).escape_ascii().to_string());
        }
        let pretty = [document(Style::Indented), b"\n".to_vec()].concat();
        assert_eq!(document(Style::Pretty), pretty, "one newline, at the very end");
    }

    #[test]
    fn a_document_taken_in_pieces_is_the_same_document() {
        let mut writer = Writer::new(Style::Compact);
        writer.begin(b'[');
        writer.element();
        writer.number(1);
        let mut pieces = writer.take();
        assert!(writer.is_empty());
        writer.element();
        writer.number(2);
        assert_eq!(writer.len(), 2);
        writer.end(b']');
        pieces.extend(writer.take());
        assert_eq!(pieces, b"[1,2]");
    }
}
