//! Checks values against the rules of their folders: their encoding, their format, and a JSON Schema (C3).
//!
//! It changes no value, reads no file and fetches nothing. Libraries parse the formats. An error names the key, the
//! line and the cause, but never quotes a value. Start with [`check`].

mod cost;
mod diff;
mod encoding;
mod formats;
#[cfg(test)]
mod memory_tests;
mod requirement;
mod scalar;
mod schema;
#[cfg(test)]
mod tests;
mod tree;
mod xml;
mod yaml;

use std::sync::Arc;

use bytes::Bytes;
use encoding_rs::Encoding;

use crate::error::{Error, Result};
use crate::limits::{INLINE_VALIDATION, MAX_CAUSE};
use crate::state::Key;
use crate::state::folder::{FileRule, FolderRuleTable, INVALID_VALUE};

use cost::ValidationBudget;
use encoding::DecodedText;
use requirement::{ValueRequirement, ValueSyntax};
use schema::JsonSchema;

pub use diff::diff_lines;
pub use encoding::{DisplayText, display_text};
pub(crate) use schema::SchemaCache;

/// The copies of a value's text that decoding and parsing make, and the buffers and stacks of a parser.
const TEXT_COPIES: usize = 16;
const PARSER_BYTES: usize = 512 * crate::limits::KIB;

/// What is wrong with a value.
#[derive(Debug)]
struct InvalidValue {
    /// From 1.
    line: usize,
    cause: String,
}

impl InvalidValue {
    fn new(line: usize, cause: impl ToString) -> InvalidValue {
        InvalidValue { line: line.max(1), cause: cause.to_string() }
    }

    fn at(text: &str, offset: usize, cause: impl ToString) -> InvalidValue {
        InvalidValue::new(line_at(text, offset), cause)
    }
}

fn line_at(text: &str, offset: usize) -> usize {
    cost::count(&text[..offset], b"\n") + 1
}

/// Whether a rule demands anything of a value.
pub(crate) fn is_checked(rules: &FolderRuleTable, key: &Key, value: &[u8]) -> bool {
    ValueRequirement::all(rules, key.as_bytes(), value).next().is_some()
}

/// Whether checking these values is cheaper than moving the work to another thread.
pub(crate) fn is_quick(rules: &FolderRuleTable, values: &[(Key, Bytes)]) -> bool {
    // A second rule, a schema or a YAML alias (`*`) can make the work far larger than the value.
    let can_multiply = |(key, value): &(Key, Bytes)| {
        ValueRequirement::all(rules, key.as_bytes(), value).enumerate().any(|(earlier, requirement)| {
            let is_yaml = matches!(requirement.syntax, Some(ValueSyntax::Yaml | ValueSyntax::Yaml11));
            earlier > 0 || requirement.schema.is_some() || (is_yaml && value.contains(&b'*'))
        })
    };
    values.iter().map(|(_, value)| value.len()).sum::<usize>() <= INLINE_VALIDATION && !values.iter().any(can_multiply)
}

/// Checks values. This takes a bounded time and memory, and more only in proportion to their size.
///
/// # Errors
/// [`Error::Request`] for the first value that breaks its rule.
pub fn check(rules: &FolderRuleTable, values: &[(Key, Bytes)]) -> Result<()> {
    check_cached(&SchemaCache::default(), rules, values)
}

/// [`check`] with the schemas that earlier writes have compiled.
pub(crate) fn check_cached(schemas: &SchemaCache, rules: &FolderRuleTable, values: &[(Key, Bytes)]) -> Result<()> {
    let mut budget = ValidationBudget::full();
    // The values of a push mostly have one schema, and a lookup compares its whole text.
    let mut last = None::<(&str, Arc<JsonSchema>)>;
    for (key, value) in values {
        for requirement in ValueRequirement::all(rules, key.as_bytes(), value) {
            if let Some(text) = requirement.schema
                && !last.as_ref().is_some_and(|(cached, _)| std::ptr::eq(*cached, text))
            {
                last = Some((text, schemas.get(text)?));
            }
            let schema = requirement.schema.and(last.as_ref()).map(|(_, schema)| &**schema);
            budget.refill(key.as_bytes().len() + value.len());
            let checked = check_bytes(requirement.syntax, requirement.encoding, schema, value, &mut budget);
            checked.map_err(|InvalidValue { line, cause }| {
                let cause =
                    String::from_iter(cause.chars().take(MAX_CAUSE).map(|it| if it.is_control() { ' ' } else { it }));
                Error::Request(format!(
                    "{INVALID_VALUE}: \"{key}\", line {line}: {cause}. {requirement}. Nothing was written"
                ))
            })?;
        }
    }
    Ok(())
}

/// Checks the schema and the file patterns of a new rule.
pub(crate) fn check_rule(schema: &str, files: &[FileRule]) -> Result<()> {
    files.iter().try_for_each(requirement::check_file_rule)?;
    let schemas = files.iter().map(|file| file.schema.as_str()).chain([schema]);
    schemas.filter(|schema| !schema.is_empty()).try_for_each(check_schema)
}

/// Checks that a text is a JSON Schema that stands alone, and can check a value within the bounds.
///
/// # Errors
/// [`Error::Request`] with the cause.
pub fn check_schema(text: &str) -> Result<()> {
    JsonSchema::check_new(text)
}

fn check_bytes(
    syntax: Option<ValueSyntax>,
    demanded: Option<&'static Encoding>,
    schema: Option<&JsonSchema>,
    value: &[u8],
    budget: &mut ValidationBudget,
) -> Result<(), InvalidValue> {
    // Programs read CSV and properties in the code page of their machine. Their syntax is ASCII, but a schema reads letters.
    let allows_lossy = matches!(syntax, Some(ValueSyntax::Csv | ValueSyntax::Properties)) && schema.is_none();
    let DecodedText { text, is_lossy } = encoding::decode(value, demanded, allows_lossy)?;
    let Some(syntax) = syntax else { return Ok(()) };
    check_text(syntax, schema, &text, budget).map_err(|mut invalid| {
        // In GBK, Big5 and Shift_JIS, the second byte of a letter can look like `|` or `\`.
        if is_lossy {
            invalid.cause += ". The text is not UTF-8, so if that line is right, name its encoding in the rule";
        }
        invalid
    })
}

fn check_text(
    syntax: ValueSyntax,
    schema: Option<&JsonSchema>,
    text: &str,
    budget: &mut ValidationBudget,
) -> Result<(), InvalidValue> {
    // The cache can evict the schema while it is in use.
    budget.allocate(PARSER_BYTES + text.len() * TEXT_COPIES + schema.map_or(0, |schema| schema.memory))?;
    let documents = match syntax {
        ValueSyntax::Json => return formats::json(text, schema, budget),
        ValueSyntax::Jsonc => return formats::jsonc(text, schema, budget),
        ValueSyntax::Xml => return xml::check(text, budget),
        ValueSyntax::Yaml => yaml::documents(text, budget)?,
        ValueSyntax::Yaml11 => yaml::documents_1_1(text, budget)?,
        ValueSyntax::Toml => vec![formats::toml(text, budget)?],
        ValueSyntax::Properties => vec![formats::properties(text, budget)?],
        ValueSyntax::Csv => vec![formats::csv(text, schema.is_some(), budget)?],
    };
    let Some(schema) = schema else { return Ok(()) };
    documents.iter().try_for_each(|document| schema.check(document, budget, |path, _| document.line_of(path)))
}
