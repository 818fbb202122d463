//! How scripts and `tests/expense` write large values and binary messages. A mistake in the notation panics.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_node::zookeeper::wire::JuteWriter;
use serde_json::Value;

const VALID: &str = "the notation is valid";

pub type Variables = BTreeMap<String, String>;

/// What the macros of a step stand for.
#[derive(Clone, Copy)]
pub struct MacroScope<'a> {
    pub variables: &'a Variables,
    /// `<n>`
    pub repetition: usize,
    /// `#`
    pub item: usize,
}

impl MacroScope<'_> {
    pub fn expand(self, mut text: &str) -> String {
        let mut out = String::new();
        while let Some(start) = text.find(['<', '#']) {
            out += &text[..start];
            let mut depth = 0;
            let is_last = |byte| {
                depth += i32::from(byte == b'<') - i32::from(byte == b'>');
                depth == 0
            };
            let end = start + text[start..].bytes().position(is_last).expect("a macro has an end");
            out += &if start == end { self.item.to_string() } else { self.call(&text[start + 1..end]) };
            text = &text[end + 1..];
        }
        out + text
    }

    fn call(self, text: &str) -> String {
        let repeat = |rest: &str, separator| {
            let (count, text) = rest.split_once(':').expect(VALID);
            Vec::from_iter((0..count.parse().expect(VALID)).map(|item| MacroScope { item, ..self }.expand(text)))
                .join(separator)
        };
        match text.split_once(':').unwrap_or((text, "")) {
            ("n", _) => self.repetition.to_string(),
            ("x", length) => "x".repeat(length.parse().expect(VALID)),
            ("base64", text) => BASE64_STANDARD.encode(self.expand(text)),
            ("url", text) => utf8_percent_encode(&self.expand(text), NON_ALPHANUMERIC).to_string(),
            ("list", rest) => repeat(rest, ","),
            ("repeat", rest) => repeat(rest, ""),
            (name, _) => self.variables.get(name).unwrap_or_else(|| panic!("<{name}> has no value")).clone(),
        }
    }
}

/// The fields in their order. A list has its length first, unless its name ends with `*`. `64` ends the name of a long.
pub fn jute(out: &mut JuteWriter, name: &str, value: &Value) {
    match value {
        Value::Null => {}
        Value::Bool(flag) => _ = out.flag(*flag),
        Value::Number(number) if name.ends_with("64") => _ = out.long(number.as_i64().expect(VALID)),
        Value::Number(number) => _ = out.int(number.as_i64().expect(VALID) as i32),
        Value::String(text) => _ = out.bytes(text),
        Value::Array(items) => {
            if !name.ends_with('*') {
                out.count(items.len());
            }
            items.iter().for_each(|item| jute(out, "", item));
        }
        Value::Object(fields) => fields.iter().for_each(|(name, value)| jute(out, name, value)),
    }
}

/// The name of each field begins with its number.
pub fn protobuf(message: &Value) -> Vec<u8> {
    fn varint(out: &mut Vec<u8>, mut number: u64) {
        while number >= 0x80 {
            out.push(number as u8 | 0x80);
            number >>= 7;
        }
        out.push(number as u8);
    }
    let mut out = Vec::new();
    for (name, value) in message.as_object().expect(VALID) {
        let tag = name.split(' ').next().expect(VALID).parse::<u64>().expect(VALID) << 3;
        for value in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            if let Some(number) = value.as_u64() {
                varint(&mut out, tag);
                varint(&mut out, number);
            } else {
                let bytes = value.as_str().map_or_else(|| protobuf(value), Vec::from);
                varint(&mut out, tag | 2);
                varint(&mut out, bytes.len() as u64);
                out.extend_from_slice(&bytes);
            }
        }
    }
    out
}
