//! What the standard defines beside its keywords: the drafts, their own schemas, and the formats. boon checks these.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use boon::{Compiler, SchemaIndex, Schemas, SchemeUrlLoader, ValidationError};
use serde_json::json;

use super::compile::holds_subschemas;
use crate::limits::{KIB, MIB};
use crate::validation::InvalidValue;
use crate::validation::cost::ValidationBudget;
use crate::validation::tree::{DocumentNode, DocumentNodeKind};

const DRAFTS: [(u16, &str); 5] = [
    (4, "http://json-schema.org/draft-04/"),
    (6, "http://json-schema.org/draft-06/"),
    (7, "http://json-schema.org/draft-07/"),
    (2019, "https://json-schema.org/draft/2019-09/"),
    (2020, "https://json-schema.org/draft/2020-12/"),
];

const FORMAT_NAMES: &str = "date date-time duration email hostname idn-email idn-hostname ipv4 ipv6 iri iri-reference \
                            json-pointer period regex relative-json-pointer time uri uri-reference uri-template uuid";

/// What one of the standard's schemas takes when it is compiled.
const COMPILED_BYTES: usize = MIB;
/// What boon takes for each byte of a text whose format it checks, and of a pattern.
const FORMAT_BYTES: usize = 64;
const REGEX_BYTES: usize = 4 * KIB;

/// A schema for each format. Draft 7 is the last in which a format is an assertion.
static FORMATS: LazyLock<(Schemas, BTreeMap<&str, SchemaIndex>)> = LazyLock::new(|| {
    let mut compiler = offline_compiler();
    let mut schemas = Schemas::new();
    compiler.set_default_draft(boon::Draft::V7);
    let indexes = BTreeMap::from_iter(FORMAT_NAMES.split(' ').map(|name| {
        let address = format!("quorate:///{name}");
        compiler.add_resource(&address, json!({"format": name})).expect("the address is valid");
        (name, compiler.compile(&address, &mut schemas).expect("the schema is valid"))
    }));
    (schemas, indexes)
});

fn offline_compiler() -> Compiler {
    let mut compiler = Compiler::new();
    // The default loader reads files. This one knows no scheme.
    compiler.use_loader(Box::new(SchemeUrlLoader::new()));
    compiler
}

/// The number and the directory of a schema's draft. The default is the newest.
pub fn draft(schema: &DocumentNode) -> (u16, &'static str) {
    let named = schema.field("$schema").and_then(DocumentNode::as_str).unwrap_or_default();
    let is_named = |directory: &str| directory.split_once("//").is_some_and(|(_, path)| named.contains(path));
    DRAFTS.into_iter().find(|(_, directory)| is_named(directory)).unwrap_or(DRAFTS[DRAFTS.len() - 1])
}

/// `None` for an unknown format, which every value has.
pub fn format(name: &str) -> Option<SchemaIndex> {
    FORMATS.1.get(name).copied()
}

pub fn has_format(
    text: &str,
    name: &str,
    format: SchemaIndex,
    budget: &mut ValidationBudget,
) -> Result<bool, InvalidValue> {
    let memory = charge_text(text, name == "regex", budget)?;
    budget.check_capacity(memory)?;
    Ok(FORMATS.0.validate(&text.into(), format).is_ok())
}

/// Spends the steps for checking the format of a text, and returns the memory. boon parses a pattern again for each escape.
fn charge_text(text: &str, is_regex: bool, budget: &mut ValidationBudget) -> Result<usize, InvalidValue> {
    budget.spend(if is_regex { text.len().saturating_pow(2) / 16 } else { text.len() / 16 })?;
    Ok(text.len().saturating_mul(if is_regex { REGEX_BYTES } else { FORMAT_BYTES }))
}

/// Checks a schema against that of its draft.
pub fn check_schema(schema: &DocumentNode, budget: &mut ValidationBudget) -> Result<(), InvalidValue> {
    if let Some(named) =
        schema.field("$schema").and_then(DocumentNode::as_str).filter(|named| url::Url::parse(named).is_ok())
    {
        let unknown =
            |_| InvalidValue::new(1, format!("its $schema is {named:?}, and a schema fetches nothing: name a draft"));
        StandardMetaSchema::compile(named, budget).map_err(unknown)?;
    }
    StandardMetaSchema::compile(&address(schema), budget)?.check(schema, budget)
}

/// The address of the standard's schema for the draft of this one.
pub fn address(schema: &DocumentNode) -> String {
    format!("{}schema", draft(schema).1)
}

/// One of the standard's schemas, or a part of one.
#[derive(Clone)]
pub struct StandardMetaSchema(Arc<Schemas>, SchemaIndex);

impl StandardMetaSchema {
    /// The subschemas that it applies inside of each other for each level of a value.
    pub const NESTING: usize = 5;

    pub fn compile(address: &str, budget: &mut ValidationBudget) -> Result<StandardMetaSchema, InvalidValue> {
        budget.allocate(COMPILED_BYTES)?;
        let mut schemas = Schemas::new();
        let root = offline_compiler().compile(address, &mut schemas).map_err(|_| {
            let cause =
                format!("it refers to {address:?}, and a schema fetches nothing: copy that part into its $defs");
            InvalidValue::new(1, cause)
        })?;
        Ok(StandardMetaSchema(schemas.into(), root))
    }

    /// Checks a schema. The error can quote it.
    pub fn check(&self, schema: &DocumentNode, budget: &mut ValidationBudget) -> Result<(), InvalidValue> {
        let cause =
            self.first_error(schema, budget, |error| format!("at '{}': {}", error.instance_location, error.kind))?;
        cause.map_or(Ok(()), |cause| Err(InvalidValue::new(1, cause)))
    }

    /// Explains the innermost cause of the first error, if there is one.
    pub fn first_error(
        &self,
        value: &DocumentNode,
        budget: &mut ValidationBudget,
        explain: fn(&ValidationError<'_, '_>) -> String,
    ) -> Result<Option<String>, InvalidValue> {
        let mut largest_text = 0;
        let errors = charge(value, ["", ""], 0, &mut largest_text, budget)?;
        budget.check_capacity(errors + largest_text + 4 * value.size())?;
        let value = value.to_json();
        let error = self.0.validate(&value, self.1).err();
        Ok(std::iter::successors(error.as_ref(), |error| error.causes.first()).last().map(explain))
    }
}

/// Spends the steps for checking a value that has these last two names in its path. Returns the memory of the most errors
/// that it can cause, and raises `largest_text` to the memory for checking one of its texts.
fn charge(
    value: &DocumentNode,
    [parent, name]: [&str; 2],
    depth: usize,
    largest_text: &mut usize,
    budget: &mut ValidationBudget,
) -> Result<usize, InvalidValue> {
    let errors = match value.kind {
        DocumentNodeKind::Map(_) | DocumentNodeKind::Bool(_) => 16,
        // Each vocabulary reports what is no subschema.
        _ if holds_subschemas(name) == Some(false) || holds_subschemas(parent) == Some(true) => 48,
        _ if parent == "items" && name.is_empty() => 48,
        _ if parent == "enum" || matches!(name, "title" | "description") => 6,
        _ => 12,
    };
    budget.spend(errors)?;
    for (text, is_regex) in [(name, parent == "patternProperties"), (value.as_str().unwrap_or(""), name == "pattern")] {
        *largest_text = charge_text(text, is_regex, budget)?.max(*largest_text);
    }
    // Each error has a copy of its path.
    let mut memory = errors * (size_of::<ValidationError<'_, '_>>() + depth * size_of::<boon::InstanceToken<'_>>());
    for (child_name, child) in value.children() {
        memory += charge(child, [name, child_name], depth + 1, largest_text, budget)?;
    }
    Ok(memory)
}
