//! Messages in the JSON of etcd's gateway: bytes in base64, numbers of 64 bits as texts, enums by name.
//!
//! A response leaves out every field that has its default. Patroni would take `"TTL": "0"` for a renewed lease.

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use serde_json::Value;

use crate::limits::MAX_ETCD_NESTED_OPERATIONS;

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// A message, or a field of one. `names` are those of an enum, by their numbers.
pub(crate) trait GatewayJson: Default + PartialEq {
    fn write_json(&self, sink: &mut dyn JsonSink, names: &[&str]);
    /// The error says what was expected.
    fn from_json(value: &Value, names: &[&str]) -> Result<Self, String>;
}

/// Takes JSON: a text, or a number that only counts its bytes.
pub(crate) trait JsonSink {
    fn text(&mut self, text: &str);
    fn base64(&mut self, bytes: &[u8]);

    /// A text that needs no escapes.
    fn quoted(&mut self, text: &str) {
        ["\"", text, "\""].into_iter().for_each(|part| self.text(part));
    }
}

impl JsonSink for Vec<u8> {
    fn text(&mut self, text: &str) {
        self.extend_from_slice(text.as_bytes());
    }

    fn base64(&mut self, bytes: &[u8]) {
        let start = self.len();
        self.resize(start + bytes.len().div_ceil(3) * 4, 0);
        let written = BASE64.encode_slice(bytes, &mut self[start..]);
        debug_assert_eq!(written, Ok(self.len() - start));
    }
}

impl JsonSink for usize {
    fn text(&mut self, text: &str) {
        *self += text.len();
    }

    fn base64(&mut self, bytes: &[u8]) {
        *self += bytes.len().div_ceil(3) * 4;
    }
}

/// Adds a field to an object. `separator` comes before it, and is a comma afterwards.
pub(super) fn write<T: GatewayJson>(
    sink: &mut dyn JsonSink,
    separator: &mut &str,
    name: &str,
    field: &T,
    names: &[&str],
) {
    if *field != T::default() {
        sink.text(std::mem::replace(separator, ","));
        sink.quoted(name);
        sink.text(":");
        field.write_json(sink, names);
    }
}

/// Reads a field of an object. Its name can also be in camel case.
pub(super) fn read<T: GatewayJson>(object: &Value, name: &str, names: &[&str]) -> Result<T, String> {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase())
    }
    let fields = object.as_object().ok_or("expected an object")?;
    match fields
        .iter()
        .find(|(key, value)| key.len() <= name.len() && letters(key).eq(letters(name)) && !value.is_null())
    {
        Some((_, value)) => T::from_json(value, names).map_err(|reason| format!("{name}: {reason}")),
        None => Ok(T::default()),
    }
}

/// Protobuf's JSON allows `5`, `5.0` and `5e0`, each also in quotes.
fn whole_number<T: TryFrom<i128>>(value: &Value) -> Option<T> {
    /// From here on, a float may have been rounded to another whole number.
    const INEXACT: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
    let text = match value {
        Value::String(text) => text,
        Value::Number(number) => &number.to_string(),
        _ => return None,
    };
    let float = || text.parse::<f64>().ok().filter(|float| float.fract() == 0.0 && float.abs() < INEXACT);
    text.parse::<i128>().ok().or_else(|| float().map(|float| float as i128))?.try_into().ok()
}

macro_rules! numbers {
    ($($number:ty)*) => {$(
        impl GatewayJson for $number {
            fn write_json(&self, sink: &mut dyn JsonSink, _: &[&str]) {
                sink.quoted(&self.to_string());
            }

            fn from_json(value: &Value, _: &[&str]) -> Result<Self, String> {
                whole_number(value).ok_or_else(|| "expected a whole number of 64 bits".into())
            }
        }
    )*};
}

numbers!(i64 u64);

impl GatewayJson for u32 {
    fn write_json(&self, sink: &mut dyn JsonSink, _: &[&str]) {
        sink.text(&self.to_string());
    }

    fn from_json(value: &Value, _: &[&str]) -> Result<Self, String> {
        whole_number(value).ok_or_else(|| "expected a whole number of 32 bits".into())
    }
}

/// Only enums have this type.
impl GatewayJson for i32 {
    fn write_json(&self, sink: &mut dyn JsonSink, names: &[&str]) {
        match usize::try_from(*self).ok().and_then(|number| names.get(number)) {
            Some(name) => sink.quoted(name),
            None => sink.text(&self.to_string()),
        }
    }

    fn from_json(value: &Value, names: &[&str]) -> Result<Self, String> {
        let named = (0..).zip(names).find(|(_, name)| value == **name).map(|(number, _)| number);
        let number = named.or_else(|| whole_number(value));
        number.ok_or_else(|| format!("expected one of {}", names.join(", ")))
    }
}

impl GatewayJson for bool {
    fn write_json(&self, sink: &mut dyn JsonSink, _: &[&str]) {
        sink.text(if *self { "true" } else { "false" });
    }

    fn from_json(value: &Value, _: &[&str]) -> Result<Self, String> {
        value.as_bool().ok_or_else(|| "expected true or false".into())
    }
}

impl GatewayJson for String {
    fn write_json(&self, sink: &mut dyn JsonSink, _: &[&str]) {
        sink.text(&Value::from(self.as_str()).to_string());
    }

    fn from_json(value: &Value, _: &[&str]) -> Result<Self, String> {
        value.as_str().map(String::from).ok_or_else(|| "expected a string".into())
    }
}

impl GatewayJson for Bytes {
    fn write_json(&self, sink: &mut dyn JsonSink, _: &[&str]) {
        sink.text("\"");
        sink.base64(self);
        sink.text("\"");
    }

    fn from_json(value: &Value, _: &[&str]) -> Result<Self, String> {
        // The alphabet for URLs is allowed, too.
        let text = value.as_str().ok_or("expected a string in base64")?.replace('-', "+").replace('_', "/");
        BASE64
            .decode(quorate_api::text::without_line_breaks(text.as_bytes()))
            .map(Bytes::from)
            .map_err(|_| "expected base64".into())
    }
}

impl<T: GatewayJson> GatewayJson for Option<T> {
    fn write_json(&self, sink: &mut dyn JsonSink, names: &[&str]) {
        match self {
            Some(field) => field.write_json(sink, names),
            None => sink.text("null"),
        }
    }

    fn from_json(value: &Value, names: &[&str]) -> Result<Self, String> {
        T::from_json(value, names).map(Some)
    }
}

impl<T: GatewayJson> GatewayJson for Box<T> {
    fn write_json(&self, sink: &mut dyn JsonSink, names: &[&str]) {
        T::write_json(self, sink, names);
    }

    fn from_json(value: &Value, names: &[&str]) -> Result<Self, String> {
        T::from_json(value, names).map(Box::new)
    }
}

impl<T: GatewayJson> GatewayJson for Vec<T> {
    fn write_json(&self, sink: &mut dyn JsonSink, names: &[&str]) {
        sink.text("[");
        for (number, item) in self.iter().enumerate() {
            sink.text(if number == 0 { "" } else { "," });
            item.write_json(sink, names);
        }
        sink.text("]");
    }

    fn from_json(value: &Value, names: &[&str]) -> Result<Self, String> {
        let items = value.as_array().filter(|items| items.len() <= MAX_ETCD_NESTED_OPERATIONS);
        let items = items.ok_or_else(|| format!("expected a list of at most {MAX_ETCD_NESTED_OPERATIONS}"))?;
        items.iter().map(|item| T::from_json(item, names)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_number_can_be_written_as_a_float_unless_that_has_rounded_it() {
        let read = |text: &str| i64::from_json(&serde_json::from_str(text).unwrap(), &[]).ok();
        for text in ["10", "10.0", "1e1", "100e-1", r#""10""#, r#""1e1""#] {
            assert_eq!(read(text), Some(10), "{text}");
        }
        assert_eq!([read("9223372036854775807"), read("-5.0")], [Some(i64::MAX), Some(-5)]);
        for text in ["1.5", "9007199254740993.0", "9223372036854775808", r#""inf""#, r#""NaN""#, "true"] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
