//! One source of configuration, such as a file or a flag.
//!
//! A [`Layer`] is a tree of JSON values with the name of its source. [`Layer::check`] compares it with the table of
//! keys and their types. The meaning of a value is checked after all layers are combined.

use quorate_api::text::{strip_comments_if_json, strip_json_comments};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::keys::{self, Kind};
use super::{FlagValue, repeated, secrets};
use crate::api::decode::{self, Unknown};
use crate::api::definition::{CheckDefinition, WatchDefinition};
use crate::api::sidecar::Registration;
use crate::api::weak;
use crate::error::{Error, Result};
use crate::hcl::{self, HclNode};

/// The format of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// JSON. A key may be repeated, as in HCL.
    Json,
    /// HashiCorp's configuration language.
    Hcl,
}

impl Format {
    /// The format for the name of a file, if its ending is known.
    pub fn of_name(name: &str) -> Option<Format> {
        match name.rsplit_once('.')?.1 {
            "json" => Some(Format::Json),
            "hcl" => Some(Format::Hcl),
            _ => None,
        }
    }
}

/// One source of configuration.
#[derive(Debug)]
pub struct Layer {
    /// The path of the file, or the flag.
    pub source: String,
    pub tree: Map<String, Value>,
}

impl Layer {
    /// Creates a layer from an object.
    pub fn new(source: impl Into<String>, tree: Value) -> Layer {
        let Value::Object(tree) = tree else { unreachable!("only objects are made into layers") };
        Layer { source: source.into(), tree }
    }

    /// Creates the layer of a flag.
    pub fn of_flag(flag: &FlagValue) -> Layer {
        // The key `a.b` becomes `{"a": {"b": value}}`, built from the inside out.
        let nest = |value, key: &str| Value::Object(Map::from_iter([(key.to_owned(), value)]));
        Layer::new(flag.flag, flag.key.rsplit('.').fold(flag.value.clone(), nest))
    }

    /// Parses a text.
    ///
    /// # Errors
    /// The text is not valid, or is not an object.
    pub fn parse(source: &str, text: &str, format: Format) -> Result<Layer> {
        Layer::read(source, text, format, &mut Vec::new())
    }

    /// [`Layer::parse`], with a warning for each value that a later one in the same text replaces.
    pub(super) fn read(source: &str, text: &str, format: Format, warnings: &mut Vec<String>) -> Result<Layer> {
        let wrong = |reason: String| Error::Operator(format!("{source}: {reason}"));
        let stripped = match format {
            Format::Json => strip_json_comments(text),
            Format::Hcl => strip_comments_if_json(text),
        };
        let document = match format {
            // An empty file is valid in both formats.
            _ if text.trim().is_empty() => HclNode::Object(Vec::new()),
            Format::Json => serde_json::from_str(&stripped).map_err(|e| wrong(format!("not JSON: {e}")))?,
            Format::Hcl => hcl::document(&stripped).map_err(|e| wrong(format!("not HCL: {e}")))?,
        };
        let entries =
            document.entries().ok_or_else(|| wrong("a configuration is an object: { \"key\": value }".into()))?;
        let (mut tree, replaced) = repeated::combine(entries, hcl::is_json(&stripped)).map_err(wrong)?;
        weak::make_integers(&mut tree);
        let warning =
            |path| format!("{source}: \"{path}\" has several values, and the last one counts: remove the others");
        warnings.extend(replaced.into_iter().map(warning));
        Ok(Layer::new(source, tree))
    }

    /// Checks the keys and types.
    ///
    /// # Errors
    /// The first value with a wrong type, or else all unknown keys.
    pub fn check(&self) -> Result<()> {
        let mut unknown = Vec::new();
        self.check_section("", &self.tree, &mut unknown)?;
        if unknown.is_empty() {
            return Ok(());
        }
        Err(Error::Operator(format!("{}: {}", self.source, unknown.join("; "))))
    }

    fn check_section(&self, prefix: &str, section: &Map<String, Value>, unknown: &mut Vec<String>) -> Result<()> {
        for (name, value) in section {
            let path = format!("{prefix}{name}");
            let Some(key) = keys::find(&path) else {
                unknown.push(match keys::nearest(prefix, name) {
                    Some(known) => format!("unknown key \"{path}\" (did you mean \"{known}\"?)"),
                    None => format!("unknown key \"{path}\""),
                });
                continue;
            };
            if !key.kind.fits(value) {
                let is_secret = secrets::purpose(keys::current(key)).is_some();
                let actual = if is_secret { String::new() } else { format!(", not {}", excerpt(value)) };
                return Err(Error::Operator(format!("{}: {path}: must be {}{actual}", self.source, key.kind.wanted())));
            }
            let defined = |part: &Map<String, Value>| match key.kind {
                Kind::Services => Registration::read_from_file(Value::Object(part.clone()), &mut Vec::new()).map(drop),
                Kind::Checks => definition::<CheckDefinition>(part),
                Kind::Watches => definition::<WatchDefinition>(part),
                _ => Ok(()),
            };
            for part in parts(value) {
                defined(part).map_err(|reason| Error::Operator(format!("{}: {path}: {reason}", self.source)))?;
                if key.kind == Kind::Section {
                    self.check_section(&format!("{path}."), part, unknown)?;
                }
            }
        }
        Ok(())
    }
}

/// Checks the definition of a check or a watch. This is done here because the source is known.
fn definition<T: DeserializeOwned>(part: &Map<String, Value>) -> Result<(), String> {
    decode::from_value::<T>(Value::Object(part.clone()), Unknown::Refused).map(drop).map_err(|error| error.to_string())
}

/// The maps of a section: the section itself, or the maps in a list, which is how HCL represents a repeated block.
pub fn parts(section: &Value) -> impl Iterator<Item = &Map<String, Value>> {
    let list = section.as_array().map(Vec::as_slice).unwrap_or_default();
    section.as_object().into_iter().chain(list.iter().filter_map(Value::as_object))
}

/// The JSON of a value, shortened if it is long.
fn excerpt(value: &Value) -> String {
    const LONGEST: usize = 60;
    let text = value.to_string();
    match text.char_indices().nth(LONGEST) {
        Some((cut, _)) => format!("{}…", &text[..cut]),
        None => text,
    }
}
