//! Checks values against the rules of their folders: their format, and a JSON Schema (C3).
//!
//! It changes no value, reads no file and fetches nothing. Libraries parse the formats. An error names the key, the
//! line and the cause, but never quotes a value. Start with [`check`].

mod cost;
mod formats;
#[cfg(test)]
mod memory_tests;
mod schema;
#[cfg(test)]
mod tests;
mod tree;
mod yaml;

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::error::{Error, Result};
use crate::limits::{INLINE_VALIDATION, MAX_CAUSE};
use crate::state::Key;
use crate::state::folder::{Format, INVALID_VALUE, Rules};
use cost::Budget;
use schema::Schema;
pub(crate) use schema::SchemaCache;

/// The copies of a value's text that decoding and parsing make, and the buffers and stacks of a parser.
const TEXT_COPIES: usize = 16;
const PARSER_BYTES: usize = 512 * crate::limits::KIB;

/// What is wrong with a value.
#[derive(Debug)]
struct Invalid {
    /// From 1.
    line: usize,
    cause: String,
}

impl Invalid {
    fn new(line: usize, cause: impl ToString) -> Invalid {
        Invalid { line: line.max(1), cause: cause.to_string() }
    }
}

/// Whether [`check`] takes less than the way to another thread.
pub(crate) fn is_quick(rules: &Rules, values: &[(Key, Bytes)]) -> bool {
    let can_multiply = |(key, value): &(Key, Bytes)| {
        rules.of(key.as_bytes()).is_some_and(|(_, rule)| {
            let is_yaml = rule.format_of(key.as_bytes(), value) == Some(Format::Yaml);
            !rule.schema.is_empty() || (is_yaml && value.contains(&b'*'))
        })
    };
    values.iter().map(|(_, value)| value.len()).sum::<usize>() <= INLINE_VALIDATION && !values.iter().any(can_multiply)
}

/// Checks values. This takes a bounded time and memory, and more only in proportion to their size.
///
/// # Errors
/// [`Error::Request`] for the first value that breaks its rule.
pub fn check(rules: &Rules, values: &[(Key, Bytes)]) -> Result<()> {
    check_cached(&SchemaCache::default(), rules, values)
}

/// [`check`] with the schemas that earlier writes have compiled.
pub(crate) fn check_cached(schemas: &SchemaCache, rules: &Rules, values: &[(Key, Bytes)]) -> Result<()> {
    let mut budget = Budget::full();
    // The values of a push mostly have one rule, and a lookup compares the whole text of its schema.
    let mut last = None::<(&Key, Arc<Schema>)>;
    for (key, value) in values {
        let Some((prefix, rule)) = rules.of(key.as_bytes()) else { continue };
        let Some(format) = rule.format_of(key.as_bytes(), value) else { continue };
        last = last.filter(|(own, _)| *own == prefix);
        if last.is_none() && !rule.schema.is_empty() {
            last = Some((prefix, schemas.get(&rule.schema)?));
        }
        let schema = last.as_ref().map(|(_, schema)| &**schema);
        budget.refill(key.as_bytes().len() + value.len());
        check_value(format, schema, value, &mut budget).map_err(|Invalid { line, cause }| {
            let cause = String::from_iter(cause.chars().take(MAX_CAUSE).map(|it| if it.is_control() { ' ' } else { it }));
            Error::Request(format!(
                "{INVALID_VALUE}: \"{key}\", line {line}: {cause}. The rule of \"{prefix}\" demands {}{}. Nothing was written",
                format.name(),
                if schema.is_some() { " that fits its schema" } else { "" },
            ))
        })?;
    }
    Ok(())
}

/// Checks that a text is a JSON Schema that stands alone, and can check a value within the bounds.
///
/// # Errors
/// [`Error::Request`] with the cause.
pub fn check_schema(text: &str) -> Result<()> {
    Schema::check_new(text)
}

fn check_value(format: Format, schema: Option<&Schema>, value: &[u8], budget: &mut Budget) -> Result<(), Invalid> {
    let text = decode(value, format)?;
    // The cache can evict the schema while it is in use.
    budget.allocate(PARSER_BYTES + text.len() * TEXT_COPIES + schema.map_or(0, |schema| schema.memory))?;
    // Any other bytes can be text in a code page.
    if let Some((before, _)) = text.split_once('\0') {
        let cause = "it has a zero byte, so it is not text: save it as UTF-8, and a workbook as CSV";
        return Err(Invalid::new(before.matches('\n').count() + 1, cause));
    }
    let documents = match format {
        Format::Auto | Format::Json => return formats::json(&text, schema, budget),
        Format::Yaml => yaml::documents(&text, budget)?,
        Format::Toml => vec![formats::toml(&text, budget)?],
        Format::Properties => vec![formats::properties(&text, budget)?],
        Format::Csv => vec![formats::csv(&text, schema.is_some(), budget)?],
    };
    let Some(schema) = schema else { return Ok(()) };
    documents.iter().try_for_each(|document| schema.check(document, budget, |path, _| document.line_of(path)))
}

/// The text of a value in UTF-8 or UTF-16. CSV and properties can also be in a code page of Windows.
fn decode(value: &[u8], format: Format) -> Result<Cow<'_, str>, Invalid> {
    let (encoding, mark) = Encoding::for_bom(value).unwrap_or(match value {
        [1..=255, 0, ..] => (UTF_16LE, 0),
        [0, 1..=255, ..] => (UTF_16BE, 0),
        _ => (UTF_8, 0),
    });
    match encoding.decode_without_bom_handling(&value[mark..]) {
        (text, false) => Ok(text),
        _ if encoding == UTF_8 && mark == 0 && matches!(format, Format::Csv | Format::Properties) => {
            Ok(WINDOWS_1252.decode_without_bom_handling(value).0)
        }
        (text, true) => {
            let valid = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
            Err(Invalid::new(valid.matches('\n').count() + 1, "the text is neither UTF-8 nor UTF-16: save it as UTF-8"))
        }
    }
}
