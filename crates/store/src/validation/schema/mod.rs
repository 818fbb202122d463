//! JSON Schema, drafts 4 to 2020-12. A schema can refer only to itself and to the standard's own schemas.
//!
//! `compile` turns a schema into keywords, and `evaluate` applies them to a value within a [`ValidationBudget`]. boon
//! cannot do that within a bound: it collects every error, needs the aliases of YAML expanded, and gives each pattern
//! megabytes. It does check formats and the standard's schemas (`standard`), and the tests compare all verdicts with
//! its own.

mod compile;
mod evaluate;
mod keyword;
mod standard;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use super::cost::ValidationBudget;
use super::tree::DocumentNode;
use super::{InvalidValue, formats};
use crate::error::{Error, Result};
use crate::limits::{MAX_CAUSE, MAX_SCHEMA_DEPTH, SCHEMA_CACHE_BYTES};
use crate::lru::LruCache;
use crate::sync::{Mutex, MutexExt};

use keyword::SchemaKeyword;

pub struct JsonSchema {
    /// The first is the root. Keywords name the others by their positions.
    subschemas: Vec<Subschema>,
    /// The dynamic anchors of each resource. `$recursiveAnchor` has the empty name.
    dynamic_anchors: Vec<BTreeMap<String, usize>>,
    /// An upper bound on its bytes.
    pub memory: usize,
}

struct Subschema {
    resource: usize,
    /// In the order of evaluation.
    keywords: Vec<SchemaKeyword>,
}

impl JsonSchema {
    /// Compiles the schema of a stored rule.
    pub fn compile(text: &str) -> Result<JsonSchema> {
        let mut budget = ValidationBudget::full();
        parse(text, &mut budget).and_then(|document| compile::compile(&document, false, &mut budget)).map_err(refusal)
    }

    /// Checks a new schema against the standard, and that it can check at least the smallest value.
    pub fn check_new(text: &str) -> Result<()> {
        let mut budget = ValidationBudget::full();
        budget.refill(text.len());
        let document = parse(text, &mut budget).map_err(refusal)?;
        standard::check_schema(&document, &mut budget.clone()).map_err(refusal)?;
        let schema = compile::compile(&document, true, &mut budget).map_err(refusal)?;
        evaluate::first_violation(&schema, &DocumentNode::scalar(1, Value::Null), &mut ValidationBudget::full())
            .map_err(refusal)?;
        Ok(())
    }

    /// `line_of` finds the line of a path in the document.
    pub fn check(
        &self,
        document: &DocumentNode,
        budget: &mut ValidationBudget,
        line_of: impl Fn(&[Arc<str>], &mut ValidationBudget) -> usize,
    ) -> Result<(), InvalidValue> {
        let Some(violation) = evaluate::first_violation(self, document, budget)? else { return Ok(()) };
        let mut path = Vec::from_iter(violation.reversed_path.iter().rev().cloned());
        let pointer = String::from_iter(path.iter().flat_map(|name| "/".chars().chain(name.chars())).take(MAX_CAUSE));
        let cause = violation.keyword.explain(&violation.value, violation.detail.as_deref().unwrap_or_default());
        path.extend(violation.detail);
        let location = if pointer.is_empty() { "the document" } else { &pointer };
        Err(InvalidValue::new(line_of(&path, budget), format!("{location}: {cause}")))
    }
}

fn parse(text: &str, budget: &mut ValidationBudget) -> Result<DocumentNode, InvalidValue> {
    budget.allocate(formats::json_memory(text) + 4 * text.len())?;
    let document = serde_json::from_str::<DocumentNode>(&quorate_base::text::decode_lossy(text.as_bytes()));
    let document = document.map_err(|error| InvalidValue::new(1, format!("it is not JSON: {error}")))?;
    if document.depth() > MAX_SCHEMA_DEPTH + 1 {
        let cause = format!("it is nested more than {MAX_SCHEMA_DEPTH} levels deep: move parts into its $defs");
        return Err(InvalidValue::new(1, cause));
    }
    Ok(document)
}

fn refusal(invalid: InvalidValue) -> Error {
    Error::Request(format!("Invalid schema: {}", invalid.cause))
}

/// Compiled schemas by their texts, so rules with the same schema share it, and a change needs no invalidation.
pub struct SchemaCache(Mutex<LruCache<String, Arc<JsonSchema>>>);

impl Default for SchemaCache {
    fn default() -> SchemaCache {
        SchemaCache(Mutex::new(LruCache::new(usize::MAX, SCHEMA_CACHE_BYTES)))
    }
}

impl SchemaCache {
    pub(crate) fn clear(&self) {
        let _dropped = std::mem::replace(&mut *self.0.locked(), LruCache::new(usize::MAX, SCHEMA_CACHE_BYTES));
    }

    /// Compiles without the lock, so that a large schema delays no other client.
    pub(super) fn get(&self, text: &str) -> Result<Arc<JsonSchema>> {
        let text = text.to_owned();
        if let Some(cached) = self.0.locked().get(&text) {
            return Ok(cached.clone());
        }
        let schema = Arc::new(JsonSchema::compile(&text)?);
        let _evicted = self.0.locked().insert(text, schema.clone(), schema.memory);
        Ok(schema)
    }
}
