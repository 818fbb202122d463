//! Looks up the inputs of one build, and records which it has used.
//!
//! An unknown config entry reads as a missing one, so that a build names as many inputs as it can. Such a build is
//! pending, and its result is dropped.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_api::api::ca::{Leaf, Roots};
use quorate_api::api::decode::{self, Unknown};
use quorate_api::api::duration::GoDuration;
use serde_json::{Map, Value};

use super::{Built, Input, Inputs, Known, Outcome};

/// The warnings of one build.
const WARNINGS: usize = 16;

/// The error says why something fails closed.
pub(super) type Checked<T> = Result<T, String>;

pub(super) struct InputReader<'a> {
    inputs: &'a Inputs,
    used: BTreeSet<Input>,
    warnings: BTreeSet<String>,
    is_pending: bool,
}

/// The fields of a config entry. One that does not exist has none.
#[derive(Clone, Copy)]
pub(super) struct EntryFields<'a>(Option<&'a Map<String, Value>>);

impl<'a> EntryFields<'a> {
    pub fn get(self, field: &str) -> &'a Value {
        self.0.and_then(|fields| fields.get(field)).unwrap_or_default()
    }

    pub fn to_value(self) -> Value {
        self.0.cloned().map_or(Value::Null, Value::Object)
    }
}

impl<'a> InputReader<'a> {
    pub fn new(inputs: &'a Inputs) -> Self {
        InputReader { inputs, used: BTreeSet::new(), warnings: BTreeSet::new(), is_pending: false }
    }

    /// An input without which the build can go on.
    pub fn optional(&mut self, input: Input) -> Option<&'a Known> {
        let known = self.inputs.get(&input).map(|known| &**known);
        self.used.insert(input);
        known
    }

    /// An input without which the build is pending.
    pub fn required(&mut self, input: Input) -> Option<&'a Known> {
        let known = self.optional(input);
        self.is_pending |= known.is_none();
        known
    }

    pub fn set_pending(&mut self) {
        self.is_pending = true;
    }

    pub fn entry(&mut self, kind: &'static str, name: &str) -> Checked<EntryFields<'a>> {
        match self.required(Input::ConfigEntry { kind, name: name.into() }) {
            Some(Known::ConfigEntry(entry)) => Ok(EntryFields(Some(&entry.fields))),
            Some(Known::Denied) => Err(format!("the token may not read {kind}/{name}: give it service:read")),
            _ => Ok(EntryFields(None)),
        }
    }

    pub fn roots(&mut self) -> Checked<&'a Roots> {
        match self.required(Input::Roots) {
            Some(Known::Roots(roots)) if !roots.roots.is_empty() => Ok(roots),
            Some(Known::Denied) => Err("the token may not read the roots of the CA".into()),
            // A CA that has not started yet.
            _ => {
                self.set_pending();
                Err("the CA has no root".into())
            }
        }
    }

    pub fn leaf(&mut self, service: &str) -> Checked<&'a Leaf> {
        match self.required(Input::Leaf(service.into())) {
            Some(Known::Leaf(leaf)) => Ok(leaf),
            _ => Err(format!("the token gets no certificate for {service}: give it service:write")),
        }
    }

    pub fn warn(&mut self, warning: String) {
        if self.warnings.len() < WARNINGS {
            self.warnings.insert(warning);
        }
    }

    pub fn finish<T>(mut self, built: Option<T>) -> Built<T> {
        if self.is_pending {
            self.warnings.clear();
        }
        let outcome = if self.is_pending { Outcome::Pending } else { built.map_or(Outcome::Absent, Outcome::Ready) };
        Built { outcome, used: self.used, warnings: self.warnings }
    }
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// `None` for a missing value, for 0, and for one that is no duration.
pub(super) fn duration(value: &Value) -> Option<Duration> {
    let time: GoDuration = decode::from_value(value.clone(), Unknown::Refused).ok()?;
    time.to_std().filter(|time| !time.is_zero())
}
