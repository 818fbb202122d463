//! Reads JSON bodies as Consul does, into any type that derives `Deserialize`.
//!
//! [`from_value`] differs from `serde_json` in these rules:
//!
//! - Names of fields match in upper and lower case, with and without underscores: `CheckID`, `checkid` and `check_id`
//!   are the same ([`same_name`]). If a field comes twice, the last one counts.
//! - A null counts as a missing field. So the types of bodies need `#[serde(default)]`.
//! - Text after the document is ignored.
//! - In free text, such as the output of a check, a broken character becomes U+FFFD (`broken_text.rs`).
//! - An unknown field is an error, unless the endpoint ignores it ([`Unknown`]).
//! - Namespaces and partitions are features of Consul Enterprise. A value in such a field is an error. If quorate
//!   ignored it, tenants could see each other's data.
//! - An error names the field, and says what was expected.
//!
//! The body of a new endpoint is a struct with `#[derive(Deserialize)]` and
//! `#[serde(rename_all = "PascalCase", default)]`:
//!
//! - A second name for a field needs `#[serde(alias = "…")]`.
//! - A duration is a [`GoDuration`](super::duration::GoDuration): a text such as `10s`, or a number of nanoseconds.
//! - A field that clients send and quorate does not use is a [`serde::de::IgnoredAny`].
//! - `#[serde(flatten)]` does not work, because serde then compares the names itself.
//!
//! [`from_value_weakly`] and [`read`] also convert values of another type ([`weak`]). Consul does not do that for the
//! bodies of requests.

use std::fmt;

use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, Error as _, Expected, IntoDeserializer, MapAccess, SeqAccess,
    Unexpected, Visitor,
};
use serde::forward_to_deserialize_any;
use serde_json::{Map, Value};

use super::{broken_text, weak};
use crate::error::nearest_of;
use crate::limits::KIB;

/// Memory charged for each decoded JSON value: the most that it takes in a list that doubles as it grows.
const JSON_VALUE_BYTES: usize = 256;
/// Memory charged for each decoded JSON object. Even an empty object can become a large struct.
const JSON_OBJECT_BYTES: usize = 2 * KIB;

/// What to do with an unknown field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unknown {
    /// The client may have misspelled the field, so this is an error.
    Refused,
    /// Consul ignores unknown fields in a few endpoints.
    Ignored,
}

type Result<T, E = DecodeError> = std::result::Result<T, E>;

/// Reads a stored document, such as the `Config` of an auth method, by [`from_value_weakly`].
///
/// # Errors
/// If the body is not JSON, is nested too deeply, or does not fit the type.
pub fn read<T: DeserializeOwned>(body: &[u8], unknown: Unknown) -> Result<T> {
    from_value_weakly(document(body)?, unknown)
}

/// The first JSON document of a body.
pub fn document(body: &[u8]) -> Result<Value> {
    match serde_json::Deserializer::from_slice(body).into_iter::<Value>().next() {
        None => Err(DecodeError::custom("the body is empty, expected JSON")),
        Some(Err(error)) => {
            broken_text::repair(body).ok_or_else(|| DecodeError::custom(format!("the body is not JSON: {error}")))
        }
        Some(Ok(value)) => Ok(value),
    }
}

/// The most memory that decoding the first document of a body takes, beside its texts, and the length of that document.
/// It allocates nothing, and leaves mistakes to the decoder.
pub fn measure(body: &[u8]) -> (usize, usize) {
    let (mut size, mut depth, mut in_text, mut is_escaped) = (0_usize, 0_usize, false, false);
    for (at, byte) in body.iter().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' if in_text => is_escaped = true,
            b'"' => in_text = !in_text,
            _ if in_text => {}
            b'{' => (size, depth) = (size.saturating_add(JSON_OBJECT_BYTES), depth + 1),
            b'[' => (size, depth) = (size.saturating_add(2 * JSON_VALUE_BYTES), depth + 1),
            b',' => size = size.saturating_add(JSON_VALUE_BYTES),
            b'}' | b']' if depth <= 1 => return (size, at + 1),
            b'}' | b']' => depth -= 1,
            _ => {}
        }
    }
    (size, body.len())
}

/// Reads a value from any source.
///
/// # Errors
/// If the value does not fit the type.
pub fn from_value<T: DeserializeOwned>(value: Value, unknown: Unknown) -> Result<T> {
    T::deserialize(ValueDeserializer { value, mode: DecodeMode { unknown, is_weak: false } })
}

/// The same, but takes a text for a list, and numbers and booleans in quotes.
///
/// # Errors
/// If the value cannot be converted to the type.
pub fn from_value_weakly<T: DeserializeOwned>(value: Value, unknown: Unknown) -> Result<T> {
    T::deserialize(ValueDeserializer { value, mode: DecodeMode { unknown, is_weak: true } })
}

/// A mistake in a body, and its place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecodeError {
    /// Such as `Service.Tags[2]`. Empty for the whole body.
    path: String,
    wrong: DecodeErrorKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum DecodeErrorKind {
    /// Such as `must be a string, found 7`.
    Value(String),
    /// An unknown field, and the field that the client probably meant.
    Field(String, Option<&'static str>),
    /// A message from the type.
    Said(String),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DecodeError { path, wrong } = self;
        match wrong {
            DecodeErrorKind::Value(text) if path.is_empty() => write!(f, "the body {text}"),
            DecodeErrorKind::Value(text) => write!(f, "{path} {text}"),
            DecodeErrorKind::Said(text) if path.is_empty() => f.write_str(text),
            DecodeErrorKind::Said(text) => write!(f, "{path}: {text}"),
            DecodeErrorKind::Field(name, suggestion) => {
                write!(f, "unknown field {name:?}")?;
                if !path.is_empty() {
                    write!(f, " in {path}")?;
                }
                suggestion.map_or(Ok(()), |suggestion| write!(f, ", did you mean {suggestion:?}?"))
            }
        }
    }
}

impl std::error::Error for DecodeError {}

impl serde::de::Error for DecodeError {
    fn custom<T: fmt::Display>(text: T) -> Self {
        DecodeErrorKind::Said(text.to_string()).into()
    }

    fn invalid_type(actual: Unexpected<'_>, expected: &dyn Expected) -> Self {
        let actual = match actual {
            Unexpected::Seq => "a list".into(),
            Unexpected::Map => "an object".into(),
            other => other.to_string(),
        };
        DecodeErrorKind::Value(format!("must be {expected}, found {actual}")).into()
    }

    fn unknown_variant(actual: &str, variants: &'static [&'static str]) -> Self {
        let variants: Vec<&str> = variants.iter().copied().filter(|variant| !variant.is_empty()).collect();
        DecodeErrorKind::Value(format!("must be one of {}, found {actual:?}", variants.join(", "))).into()
    }

    fn duplicate_field(field: &'static str) -> Self {
        DecodeErrorKind::Said(format!("{field} is there twice, under two names")).into()
    }
}

impl From<DecodeErrorKind> for DecodeError {
    fn from(wrong: DecodeErrorKind) -> Self {
        DecodeError { path: String::new(), wrong }
    }
}

impl DecodeError {
    /// The value has the wrong type.
    fn kind(expected: &str, actual: &Value) -> Self {
        let actual = match actual {
            Value::Array(_) => "a list".into(),
            Value::Object(_) => "an object".into(),
            Value::String(text) if text.len() > MAX_QUOTED => "a long text".into(),
            other => other.to_string(),
        };
        DecodeErrorKind::Value(format!("must be {expected}, found {actual}")).into()
    }

    /// Adds the name of the surrounding field.
    fn within(mut self, outer: &str) -> Self {
        let joint = if self.path.is_empty() || self.path.starts_with('[') { "" } else { "." };
        self.path = [outer, joint, &self.path].concat();
        self
    }
}

/// The longest value that an error repeats, in bytes.
const MAX_QUOTED: usize = 64;

/// Every body can have these fields, but they must be empty.
const TENANCY: [&str; 3] = ["Namespace", "Partition", "PeerName"];

/// Whether two names mean the same field.
pub fn same_name(a: &str, b: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase())
    }
    letters(a).eq(letters(b))
}

/// Whether a value means the same as a missing field.
pub fn says_nothing(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Number(number) => number.as_u64() == Some(0),
        Value::Array(list) => list.is_empty(),
        Value::Object(object) => object.values().all(says_nothing),
        Value::Bool(true) => false,
    }
}

#[derive(Clone, Copy)]
struct DecodeMode {
    unknown: Unknown,
    is_weak: bool,
}

impl DecodeMode {
    fn convert(self, value: Value, convert: fn(Value) -> Value) -> Value {
        if self.is_weak { convert(value) } else { value }
    }
}

struct ValueDeserializer {
    value: Value,
    mode: DecodeMode,
}

// These functions are not generic, so that all types share them.
impl ValueDeserializer {
    fn known_fields(self, known: &'static [&'static str]) -> Result<ObjectAccess<&'static str>> {
        let mut entries: Vec<(&'static str, Value)> = Vec::new();
        for (name, value) in object(self.value)? {
            match known.iter().find(|field| same_name(field, &name)) {
                _ if value.is_null() => {}
                Some(field) => {
                    entries.retain(|(earlier, _)| earlier != field);
                    entries.push((field, value));
                }
                None if TENANCY.iter().any(|field| same_name(field, &name)) => {
                    if !says_nothing(&value) {
                        return Err(DecodeError::custom("belongs to Consul Enterprise").within(&name));
                    }
                }
                None if self.mode.unknown == Unknown::Ignored => {}
                None if same_name("Ports", &name) && known.contains(&"Port") => {
                    if !says_nothing(&value) {
                        let cure =
                            "named ports are not supported: set Port, and register a service for each further port";
                        return Err(DecodeError::custom(cure).within(&name));
                    }
                }
                None => {
                    let suggestion = nearest_of(&name, known.iter().copied());
                    return Err(DecodeErrorKind::Field(name, suggestion).into());
                }
            }
        }
        Ok(ObjectAccess::new(entries, self.mode))
    }

    fn entries(self) -> Result<ObjectAccess<String>> {
        // HCL that was converted to JSON has each block in a list.
        let entries = match self.mode.convert(self.value, weak::map) {
            Value::Array(blocks) if !blocks.is_empty() && blocks.iter().all(Value::is_object) => {
                blocks.into_iter().filter_map(|block| object(block).ok()).flatten().collect()
            }
            value => object(value)?.into_iter().collect(),
        };
        Ok(ObjectAccess::new(entries, self.mode))
    }
}

/// Each type of integers, with its name in errors.
macro_rules! whole_numbers {
    ($($method:ident $type:ty, $visit:ident, $as:ident, $kind:literal;)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            let value = self.mode.convert(self.value, weak::number);
            let number = if value.is_null() { Some(0) } else { value.$as() };
            match number.and_then(|number| <$type>::try_from(number).ok()) {
                Some(number) => visitor.$visit(number),
                None => Err(DecodeError::kind($kind, &value)),
            }
        })*
    };
}

impl<'de> Deserializer<'de> for ValueDeserializer {
    type Error = DecodeError;

    /// For types that accept several kinds of values.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.value {
            Value::Null => visitor.visit_unit(),
            Value::Bool(flag) => visitor.visit_bool(flag),
            Value::Number(number) => match (number.as_u64(), number.as_i64()) {
                (Some(number), _) => visitor.visit_u64(number),
                (None, Some(number)) => visitor.visit_i64(number),
                (None, None) => visitor.visit_f64(number.as_f64().unwrap_or_default()),
            },
            Value::String(text) => visitor.visit_string(text),
            Value::Array(list) => visitor.visit_seq(ListAccess::new(list, self.mode)),
            Value::Object(fields) => visitor.visit_map(ObjectAccess::new(fields.into_iter().collect(), self.mode)),
        }
    }

    whole_numbers! {
        deserialize_u8 u8, visit_u8, as_u64, "a whole number from 0 to 255";
        deserialize_u16 u16, visit_u16, as_u64, "a whole number from 0 to 65535";
        deserialize_u32 u32, visit_u32, as_u64, "a whole number from 0 to 4294967295";
        deserialize_u64 u64, visit_u64, as_u64, "a whole number that is not negative";
        deserialize_i64 i64, visit_i64, as_i64, "a whole number";
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.mode.convert(self.value, weak::boolean) {
            Value::Null => visitor.visit_bool(false),
            Value::Bool(flag) => visitor.visit_bool(flag),
            other => Err(DecodeError::kind("true or false", &other)),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.mode.convert(self.value, weak::text) {
            Value::Null => visitor.visit_string(String::new()),
            Value::String(text) => visitor.visit_string(text),
            other => Err(DecodeError::kind("a string", &other)),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_string(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        match self.value {
            Value::String(text) => visitor.visit_enum(text.into_deserializer()),
            other => Err(DecodeError::kind("a string", &other)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.value.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.mode.convert(self.value, weak::list) {
            Value::Null => visitor.visit_seq(ListAccess::new(Vec::new(), self.mode)),
            Value::Array(list) => visitor.visit_seq(ListAccess::new(list, self.mode)),
            other => Err(DecodeError::kind("a list", &other)),
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_map(self.entries()?)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        known: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_map(self.known_fields(known)?)
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i128 u128 f32 f64 char bytes byte_buf unit unit_struct tuple tuple_struct identifier ignored_any
    }
}

fn object(value: Value) -> Result<Map<String, Value>> {
    match value {
        Value::Null => Ok(Map::new()),
        Value::Object(fields) => Ok(fields),
        other => Err(DecodeError::kind("an object", &other)),
    }
}

/// The fields of an object.
struct ObjectAccess<N> {
    entries: std::vec::IntoIter<(N, Value)>,
    /// The field whose name was read last.
    current: Option<(N, Value)>,
    mode: DecodeMode,
}

impl<N> ObjectAccess<N> {
    fn new(entries: Vec<(N, Value)>, mode: DecodeMode) -> Self {
        ObjectAccess { entries: entries.into_iter(), current: None, mode }
    }
}

impl<'de, N: AsRef<str>> MapAccess<'de> for ObjectAccess<N> {
    type Error = DecodeError;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        self.current = self.entries.next();
        let Some((name, _)) = &self.current else { return Ok(None) };
        seed.deserialize(name.as_ref().into_deserializer()).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        let (name, value) = self.current.take().ok_or_else(|| DecodeError::custom("a value without a name"))?;
        let reader = ValueDeserializer { value, mode: self.mode };
        seed.deserialize(reader).map_err(|error| error.within(name.as_ref()))
    }
}

struct ListAccess {
    list: std::iter::Enumerate<std::vec::IntoIter<Value>>,
    mode: DecodeMode,
}

impl ListAccess {
    fn new(list: Vec<Value>, mode: DecodeMode) -> Self {
        ListAccess { list: list.into_iter().enumerate(), mode }
    }
}

impl<'de> SeqAccess<'de> for ListAccess {
    type Error = DecodeError;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        let Some((position, value)) = self.list.next() else { return Ok(None) };
        let reader = ValueDeserializer { value, mode: self.mode };
        seed.deserialize(reader).map(Some).map_err(|error| error.within(&format!("[{position}]")))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;
    use crate::api::duration::GoDuration;

    /// A body with the same structure as the definition of a check.
    #[derive(Debug, PartialEq, Default, Deserialize)]
    #[serde(rename_all = "PascalCase", default)]
    struct Check {
        name: String,
        #[serde(rename = "TLSSkipVerify")]
        tls_skip_verify: bool,
        #[serde(rename = "ScriptArgs", alias = "Args")]
        args: Vec<String>,
        interval: GoDuration,
        port: u16,
        failures: Option<u64>,
        header: BTreeMap<String, Vec<String>>,
        kind: Kind,
        inner: Vec<Check>,
    }

    #[derive(Debug, PartialEq, Default, Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Kind {
        #[default]
        Ttl,
        Http,
    }

    fn refused(body: &str) -> Result<Check, String> {
        document(body.as_bytes())
            .and_then(|value| from_value(value, Unknown::Refused))
            .map_err(|error| error.to_string())
    }

    fn said(body: &str) -> String {
        refused(body).unwrap_err()
    }

    #[test]
    fn names_match_in_any_case_and_the_last_one_counts() {
        let named = |name: &str| Ok(Check { name: name.into(), ..Check::default() });
        assert_eq!(refused(r#"{"nAME": "n"}"#), named("n"));
        assert_eq!(refused(r#"{"Name": "a", "name": "b"}"#), named("b"));
        assert_eq!(refused(r#"{"Name": "a", "name": null}"#), named("a"), "a null says nothing");
        assert_eq!(refused(r#"{"Tls_Skip_Verify": true}"#).map(|check| check.tls_skip_verify), Ok(true));
        assert_eq!(refused(r#"{"args": ["true"]}"#).map(|check| check.args.len()), Ok(1));
        assert_eq!(said(r#"{"Args": [], "ScriptArgs": []}"#), "ScriptArgs is there twice, under two names");
    }

    #[test]
    fn only_the_weak_reading_converts_values() {
        let exact = r#"{"Name": "7", "TLSSkipVerify": true, "Args": ["a"], "Inner": [{"Port": 80, "Failures": 2}]}"#;
        let weak = r#"{"Name": 7, "TLSSkipVerify": "true", "Args": "a", "Inner": {"Port": "80", "Failures": 2.0}, "Header": []}"#;
        assert_eq!(read::<Check>(weak.as_bytes(), Unknown::Refused).unwrap(), refused(exact).unwrap());
        assert_eq!(said(weak), "Name must be a string, found 7");
        let wrong = read::<Check>(br#"{"Port": "http"}"#, Unknown::Refused).unwrap_err();
        assert_eq!(wrong.to_string(), r#"Port must be a whole number from 0 to 65535, found "http""#);
    }

    #[test]
    fn nulls_are_nothing_wherever_they_are() {
        let nulls = r#"{"Name": null, "Interval": null, "Port": null, "Failures": null, "Header": null, "Inner": null, "Kind": null, "Colour": null}"#;
        assert_eq!(refused(nulls), Ok(Check::default()));
        assert_eq!(refused("null"), Ok(Check::default()));
        assert_eq!(refused(r#"{"Header": {"a": null}}"#).map(|check| check.header["a"].len()), Ok(0));
    }

    #[test]
    fn one_document_is_read_and_what_follows_is_ignored() {
        assert_eq!(refused(r#"{"Port": 1} {"Port": 2} and more"#).map(|check| check.port), Ok(1));
        assert_eq!(said(" "), "the body is empty, expected JSON");
        assert!(said("{").starts_with("the body is not JSON: "));
    }

    #[test]
    fn a_duration_is_a_text_or_nanoseconds() {
        let interval = |text: &str| refused(&format!("{{\"Interval\": {text}}}")).map(|check| check.interval);
        assert_eq!(interval(r#""10s""#), Ok(GoDuration(10_000_000_000)));
        assert_eq!(interval("1500"), Ok(GoDuration(1500)));
        let unit = "Interval: \"10\" has no unit: write 10s for seconds or 10ms for milliseconds";
        assert_eq!(interval(r#""10""#).unwrap_err(), unit);
        assert_eq!(interval("[]").unwrap_err(), "Interval must be a duration such as 10s, found a list");
    }

    #[test]
    fn an_error_names_the_field_and_what_was_expected() {
        for (body, expected) in [
            ("[]", "the body must be an object, found a list"),
            (r#"{"Name": 1}"#, "Name must be a string, found 1"),
            (r#"{"Port": 80.5}"#, "Port must be a whole number from 0 to 65535, found 80.5"),
            (r#"{"Port": 65536}"#, "Port must be a whole number from 0 to 65535, found 65536"),
            (r#"{"Failures": -1}"#, "Failures must be a whole number that is not negative, found -1"),
            (r#"{"Header": {"a": "b"}}"#, r#"Header.a must be a list, found "b""#),
            (r#"{"Header": {"a": ["b", {}]}}"#, "Header.a[1] must be a string, found an object"),
            (r#"{"Inner": [{}, {"Port": "x"}]}"#, r#"Inner[1].Port must be a whole number from 0 to 65535, found "x""#),
            (r#"{"Kind": "tcp"}"#, r#"Kind must be one of ttl, http, found "tcp""#),
            (r#"{"Colour": "red"}"#, r#"unknown field "Colour""#),
            (r#"{"Inner": [{"prot": 1}]}"#, r#"unknown field "prot" in Inner[0], did you mean "Port"?"#),
            (r#"{"Inner": [{"Partition": "p"}]}"#, "Inner[0].Partition: belongs to Consul Enterprise"),
        ] {
            assert_eq!(said(body), expected, "{body}");
        }
        let long = said(&format!("{{\"Port\": \"{}\"}}", "x".repeat(1000)));
        assert_eq!(long, "Port must be a whole number from 0 to 65535, found a long text");
    }

    #[test]
    fn where_unknown_fields_are_passed_over_tenants_are_still_told_apart() {
        let read = |body: &str| read::<Check>(body.as_bytes(), Unknown::Ignored).map_err(|error| error.to_string());
        assert_eq!(read(r#"{"Colour": "red", "Inner": [{"Colour": 1}], "Namespace": ""}"#).unwrap().inner.len(), 1);
        assert_eq!(read(r#"{"Namespace": "n"}"#).unwrap_err(), "Namespace: belongs to Consul Enterprise");
    }

    #[test]
    fn only_the_structure_of_the_first_document_is_measured() {
        let first = r#" {"a\"{[,": [{}, "\\"], "b": 1}"#;
        let size = 2 * JSON_OBJECT_BYTES + 4 * JSON_VALUE_BYTES;
        assert_eq!(measure(format!("{first}[{{}}]").as_bytes()), (size, first.len()));
        assert_eq!(measure(b"[{"), (JSON_OBJECT_BYTES + 2 * JSON_VALUE_BYTES, 2));
    }

    #[test]
    fn named_ports_are_no_typing_error() {
        let refusal = read::<Check>(br#"{"Ports": [{"Port": 80}]}"#, Unknown::Refused).unwrap_err();
        assert!(refusal.to_string().starts_with("Ports: named ports are not supported"), "{refusal}");
        assert!(read::<Check>(br#"{"Ports": []}"#, Unknown::Refused).is_ok());
    }
}
