//! One MessagePack value of a snapshot. Texts and bytes have the same type there, and Go leaves an empty field nil.

use rmpv::Value;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use super::framing::MsgpackFraming;
use crate::api::decode::{self, Unknown};
use crate::api::duration::GoDuration;

/// Deepest nesting of values in a Consul snapshot.
const IMPORT_DEPTH: usize = 128;

/// The seconds from the year 1 to 1970.
const UNIX_EPOCH: u64 = 62_135_596_800;

pub struct ConsulRecord(Value);

/// Records that wait for the end of the snapshot. They stay encoded, which takes far less memory.
#[derive(Default)]
pub struct DeferredRecords(Vec<u8>);

impl DeferredRecords {
    pub fn push(&mut self, record: &[u8]) {
        self.0.extend_from_slice(record);
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = Result<ConsulRecord, String>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || (!rest.is_empty()).then(|| ConsulRecord::read(&mut rest)))
    }
}

impl ConsulRecord {
    pub fn read(input: &mut &[u8]) -> Result<ConsulRecord, String> {
        MsgpackFraming::default().length(input)?.ok_or("a record ends early")?;
        let value = rmpv::decode::read_value_with_max_depth(input, IMPORT_DEPTH);
        value.map(ConsulRecord).map_err(|error| format!("a record cannot be read: {error}"))
    }

    /// The value inside a text, if this is one. Consul encodes some values twice.
    pub fn unwrapped(self) -> Result<ConsulRecord, String> {
        match self.0.as_slice() {
            Some(mut bytes) => ConsulRecord::read(&mut bytes),
            None => Ok(self),
        }
    }

    pub fn value(&self) -> &Value {
        &self.0
    }

    /// Cuts a text that is only for people to this many bytes. Returns whether it was longer.
    pub fn cut(&mut self, field: &str, max: usize) -> bool {
        let text = self.text(field);
        let Value::Map(fields) = &mut self.0 else { return false };
        for (_, value) in fields.iter_mut().filter(|(name, _)| text.len() > max && name.as_str() == Some(field)) {
            *value = text[..text.floor_char_boundary(max)].into();
        }
        text.len() > max
    }

    /// The content, if this is a text.
    pub fn content(&self) -> &[u8] {
        self.0.as_slice().unwrap_or_default()
    }

    /// The elements of a list.
    pub fn list(&self, field: &str) -> impl Iterator<Item = ConsulRecord> + use<'_> {
        self.get(field).and_then(Value::as_array).into_iter().flatten().cloned().map(ConsulRecord)
    }

    pub fn get(&self, field: &str) -> Option<&Value> {
        let (_, value) = self.0.as_map()?.iter().find(|(name, _)| name.as_str() == Some(field))?;
        (!value.is_nil()).then_some(value)
    }

    pub fn part(&self, field: &str) -> Option<ConsulRecord> {
        self.get(field).cloned().map(ConsulRecord)
    }

    pub fn bytes(&self, field: &str) -> &[u8] {
        self.get(field).and_then(Value::as_slice).unwrap_or_default()
    }

    pub fn text(&self, field: &str) -> String {
        String::from_utf8_lossy(self.bytes(field)).into_owned()
    }

    pub fn number(&self, field: &str) -> u64 {
        self.get(field).and_then(Value::as_u64).unwrap_or(0)
    }

    /// What a report calls it.
    pub fn label(&self) -> String {
        ["Name", "AccessorID", "ID"]
            .map(|field| self.text(field))
            .into_iter()
            .find(|text| !text.is_empty())
            .unwrap_or_default()
    }

    /// A time of Go in milliseconds since 1970, if it is set: a version, eight bytes of seconds since the year 1, four of
    /// nanoseconds, and the zone.
    pub fn time(&self, field: &str) -> Result<Option<u64>, String> {
        let parts = match self.bytes(field) {
            [] if self.get(field).is_none_or(Value::is_str) => return Ok(None),
            [1 | 2, rest @ ..] => {
                rest.split_first_chunk().and_then(|(seconds, rest)| Some((seconds, rest.first_chunk()?)))
            }
            _ => None,
        };
        let (seconds, nanos) = parts.ok_or_else(|| format!("{field} is no time"))?;
        let (seconds, millis) = (u64::from_be_bytes(*seconds), u64::from(u32::from_be_bytes(*nanos)) / 1_000_000);
        Ok((seconds > 0).then(|| seconds.saturating_sub(UNIX_EPOCH).saturating_mul(1000).saturating_add(millis)))
    }

    pub fn json(&self) -> Json {
        json(&self.0)
    }

    /// As a body of the API, which has the same names.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, String> {
        decode::from_value(self.json(), Unknown::Ignored).map_err(|error| error.to_string())
    }
}

fn json(value: &Value) -> Json {
    let text = |value: &Value| String::from_utf8_lossy(value.as_slice().unwrap_or_default()).into_owned();
    match value {
        Value::Nil | Value::Ext(..) => Json::Null,
        Value::Boolean(flag) => (*flag).into(),
        Value::Integer(number) => number.as_u64().map_or_else(|| number.as_i64().into(), Json::from),
        // As Go writes them: with the fewest digits, and whole ones without a fraction.
        Value::F32(number) => number.to_string().parse().unwrap_or_default(),
        Value::F64(number) => number.to_string().parse().unwrap_or_default(),
        Value::String(_) | Value::Binary(_) => text(value).into(),
        Value::Array(list) => list.iter().map(json).collect(),
        Value::Map(fields) => fields.iter().map(|(name, value)| (text(name), json(value))).collect(),
    }
}

/// The default among the named `Ports` of a service, which Consul has since 1.22. Such a service has no `Port`.
pub fn default_port(service: &Json) -> Option<u16> {
    let ports = service["Ports"].as_array()?;
    ports.iter().find(|port| port["Default"] == true).or(ports.first())?["Port"].as_u64()?.try_into().ok()
}

/// The definition of a check as Consul's API shows it: without empty fields, and with durations as texts.
pub fn check_definition(definition: Json) -> Json {
    const DURATIONS: [&str; 4] = ["Interval", "Timeout", "TTL", "DeregisterCriticalServiceAfter"];
    let Json::Object(fields) = definition else { return Json::Null };
    let to_api = |(name, value): (String, Json)| match value.as_u64() {
        Some(nanos) if DURATIONS.contains(&&*name) => {
            (name, GoDuration::from(std::time::Duration::from_nanos(nanos)).to_string().into())
        }
        _ => (name, value),
    };
    fields.into_iter().filter(|(_, value)| !decode::says_nothing(value)).map(to_api).collect()
}
