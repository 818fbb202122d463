//! Resolves the references of a schema, and compiles the subschemas that its root can reach.
//!
//! It skips a keyword with a value of the wrong type. The standard's schema refuses those before a rule is stored.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use quorate_api::pattern::{self, Pattern};
use url::Url;

use super::keyword::{SchemaKeyword, SubschemaIndex};
use super::standard::{self, StandardMetaSchema};
use super::{JsonSchema, Subschema};
use crate::limits::{KIB, MAX_SCHEMA_PATTERN, MAX_SUBSCHEMAS, MIB, PATTERN_SYNTAX_BYTES, SCHEMA_CACHE_BYTES};
use crate::validation::InvalidValue;
use crate::validation::cost::ValidationBudget;
use crate::validation::tree::{DocumentNode, DocumentNodeKind};

/// The base of relative references.
const ADDRESS: &str = "quorate:///schema.json";
/// The entries of a subschema in the compiler's tables, and those of a resource.
const SUBSCHEMA_BYTES: usize = KIB;

type Result<T> = std::result::Result<T, InvalidValue>;

/// `Some(true)` if a keyword has a list or a map of subschemas, and `Some(false)` if it has one. `items` can also have a list.
pub fn holds_subschemas(keyword: &str) -> Option<bool> {
    match keyword {
        "allOf" | "anyOf" | "oneOf" | "prefixItems" | "$defs" | "definitions" => Some(true),
        "properties" | "patternProperties" | "dependencies" | "dependentSchemas" => Some(true),
        "not" | "if" | "then" | "else" | "items" | "additionalItems" | "unevaluatedItems" | "contains" => Some(false),
        "additionalProperties" | "unevaluatedProperties" | "propertyNames" | "contentSchema" => Some(false),
        _ => None,
    }
}

/// All that `budget` has counted, also before this call, becomes [`JsonSchema::memory`].
/// Only a new schema can be refused by the standard or for slow patterns: a stored one would block its folder.
pub fn compile(document: &DocumentNode, is_new: bool, budget: &mut ValidationBudget) -> Result<JsonSchema> {
    let mut compiler = SchemaCompiler {
        is_new,
        draft_address: standard::address(document),
        draft: standard::draft(document).0,
        budget,
        resources: Vec::new(),
        addresses: BTreeMap::new(),
        surveyed: BTreeMap::new(),
        targets: BTreeMap::new(),
        queue: Vec::new(),
        standards: BTreeMap::new(),
    };
    compiler.add_resource(Url::parse(ADDRESS).expect("the address is valid"), document)?;
    compiler.survey(document, 0)?;
    compiler.target(document);
    let mut subschemas = Vec::new();
    let mut dynamic_anchors = Vec::new();
    while let Some(&schema) = compiler.queue.get(subschemas.len()) {
        let resource = compiler.survey(schema, 0)?;
        dynamic_anchors.resize_with(compiler.resources.len(), BTreeMap::new);
        for (name, anchored) in std::mem::take(&mut compiler.resources[resource].dynamic_anchors) {
            dynamic_anchors[resource].insert(name.to_owned(), compiler.target(anchored));
        }
        let mut keywords = compiler.keywords(schema, resource)?;
        keywords.shrink_to_fit();
        compiler.allocate(size_of_val(&*keywords))?;
        subschemas.push(Subschema { resource, keywords });
    }
    Ok(JsonSchema { subschemas, dynamic_anchors, memory: compiler.budget.allocated() })
}

struct SchemaCompiler<'a> {
    is_new: bool,
    draft_address: String,
    draft: u16,
    budget: &'a mut ValidationBudget,
    resources: Vec<SchemaResource<'a>>,
    addresses: BTreeMap<Url, usize>,
    /// The resource of each subschema. A subschema is identified by where it is in the parsed document.
    surveyed: BTreeMap<*const DocumentNode, usize>,
    targets: BTreeMap<*const DocumentNode, SubschemaIndex>,
    /// The subschemas that are reachable, by their [`SubschemaIndex`].
    queue: Vec<&'a DocumentNode>,
    standards: BTreeMap<String, StandardMetaSchema>,
}

/// A subschema with an address of its own.
struct SchemaResource<'a> {
    url: Url,
    root: &'a DocumentNode,
    anchors: BTreeMap<Cow<'a, str>, &'a DocumentNode>,
    /// Those that are not in the queue yet.
    dynamic_anchors: Vec<(&'a str, &'a DocumentNode)>,
}

fn is_true(value: Option<&DocumentNode>) -> bool {
    value.is_some_and(|value| matches!(value.kind, DocumentNodeKind::Bool(true)))
}

impl<'a> SchemaCompiler<'a> {
    /// The value of a keyword, if the draft has that keyword.
    fn get(&self, schema: &'a DocumentNode, keyword: &str) -> Option<&'a DocumentNode> {
        let since = match keyword {
            "const" | "contains" | "propertyNames" => 6,
            "if" | "then" | "else" => 7,
            "$anchor" | "$recursiveAnchor" | "$recursiveRef" | "minContains" | "maxContains" => 2019,
            "dependentRequired" | "dependentSchemas" | "unevaluatedItems" | "unevaluatedProperties" => 2019,
            "$dynamicAnchor" | "$dynamicRef" | "prefixItems" => 2020,
            _ => 4,
        };
        // Up to draft 7, the keywords beside a `$ref` do not count.
        let is_hidden =
            self.draft <= 7 && keyword != "$ref" && schema.field("$ref").and_then(DocumentNode::as_str).is_some();
        schema.field(keyword).filter(|_| self.draft >= since && !is_hidden)
    }

    fn text(&self, schema: &'a DocumentNode, keyword: &str) -> Option<&'a str> {
        self.get(schema, keyword)?.as_str()
    }

    fn count(&self, schema: &'a DocumentNode, keyword: &str) -> Option<usize> {
        self.get(schema, keyword)?.as_f64().map(|count| count as usize)
    }

    /// Counts memory of the result, which must fit into the cache.
    fn allocate(&mut self, bytes: usize) -> Result<()> {
        if self.budget.allocated() + bytes > SCHEMA_CACHE_BYTES {
            let cause =
                format!("it compiles to more than {} MiB: split it into several rules", SCHEMA_CACHE_BYTES / MIB);
            return Err(InvalidValue::new(1, cause));
        }
        self.budget.allocate(bytes)
    }

    fn add_resource(&mut self, url: Url, root: &'a DocumentNode) -> Result<usize> {
        self.allocate(SUBSCHEMA_BYTES + 3 * url.as_str().len())?;
        let earlier = self.addresses.insert(url.clone(), self.resources.len());
        if earlier.is_some_and(|earlier| !std::ptr::eq(self.resources[earlier].root, root)) {
            return Err(InvalidValue::new(1, format!("two subschemas have the id {url}: rename one")));
        }
        self.resources.push(SchemaResource { url, root, anchors: BTreeMap::new(), dynamic_anchors: Vec::new() });
        Ok(self.resources.len() - 1)
    }

    fn join(&mut self, resource: usize, address: &str) -> Result<Url> {
        let base = &self.resources[resource].url;
        self.budget.spend(base.as_str().len() / 64)?;
        base.join(address).map_err(|error| InvalidValue::new(1, format!("{address:?} is no valid address: {error}")))
    }

    /// Finds the ids and the anchors in a subschema that is inside of `resource`. Returns its own resource.
    fn survey(&mut self, schema: &'a DocumentNode, mut resource: usize) -> Result<usize> {
        if let Some(known) = self.surveyed.get(&std::ptr::from_ref(schema)) {
            return Ok(*known);
        }
        if self.surveyed.len() == MAX_SUBSCHEMAS {
            return Err(InvalidValue::new(1, "it has too many subschemas: split it into several rules"));
        }
        self.allocate(SUBSCHEMA_BYTES)?;
        let id = self.text(schema, if self.draft == 4 { "id" } else { "$id" }).unwrap_or_default();
        let (address, fragment) = id.split_once('#').unwrap_or((id, ""));
        if !address.is_empty() {
            let url = self.join(resource, address)?;
            resource = self.add_resource(url, schema)?;
        }
        self.surveyed.insert(schema, resource);
        let dynamic = self.text(schema, "$dynamicAnchor");
        // Generators write a pointer into each id, and people copy it with the subschema. A pointer is no anchor.
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        let fragment = Some(fragment).filter(|it| !it.is_empty() && !it.starts_with('/'));
        let anchors = [fragment, self.text(schema, "$anchor").map(Cow::Borrowed), dynamic.map(Cow::Borrowed)];
        let is_recursive = is_true(self.get(schema, "$recursiveAnchor"));
        let current = &mut self.resources[resource];
        for name in anchors.into_iter().flatten() {
            if current.anchors.insert(name.clone(), schema).is_some_and(|earlier| !std::ptr::eq(earlier, schema)) {
                return Err(InvalidValue::new(1, format!("two subschemas have the anchor {name:?}: rename one")));
            }
        }
        let recursive = (is_recursive && std::ptr::eq(current.root, schema)).then_some("");
        current.dynamic_anchors.extend(dynamic.or(recursive).map(|name| (name, schema)));
        for (keyword, value) in schema.fields() {
            match holds_subschemas(keyword) {
                // Earlier drafts do not know it, so only a reference makes its members subschemas.
                _ if self.draft <= 7 && &**keyword == "$defs" => {}
                Some(false) if value.items().is_empty() => _ = self.survey(value, resource)?,
                Some(_) => value.children().try_for_each(|(_, child)| self.survey(child, resource).map(drop))?,
                None => {}
            }
        }
        Ok(resource)
    }

    /// Puts a subschema into the queue, once.
    fn target(&mut self, schema: &'a DocumentNode) -> SubschemaIndex {
        *self.targets.entry(schema).or_insert_with(|| {
            self.queue.push(schema);
            self.queue.len() - 1
        })
    }

    fn subschema(&mut self, schema: &'a DocumentNode, keyword: &str) -> Option<SubschemaIndex> {
        self.get(schema, keyword).map(|value| self.target(value))
    }

    fn subschemas(&mut self, schema: &'a DocumentNode, keyword: &str) -> Vec<SubschemaIndex> {
        self.get(schema, keyword).into_iter().flat_map(DocumentNode::items).map(|item| self.target(item)).collect()
    }

    fn reference(&mut self, keyword: &str, reference: &str, mut resource: usize) -> Result<SchemaKeyword> {
        let (address, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        if !address.is_empty() {
            let url = self.join(resource, address)?;
            let Some(&named) = self.addresses.get(&url) else {
                return self.standard(format!("{url}#{fragment}")).map(SchemaKeyword::Standard);
            };
            // The base address also names the resource that the root's id begins.
            resource = self.survey(self.resources[named].root, named)?;
        }
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        let dangling =
            || InvalidValue::new(1, format!("{keyword} names {reference:?}, and there is no such subschema"));
        let mut resolved = self.resources[resource].root;
        if let Some(pointer) = fragment.strip_prefix('/') {
            for name in pointer.split('/') {
                resolved = resolved.child(&name.replace("~1", "/").replace("~0", "~")).ok_or_else(dangling)?;
                resource = self.surveyed.get(&std::ptr::from_ref(resolved)).copied().unwrap_or(resource);
            }
        } else if !fragment.is_empty() {
            resolved = self.resources[resource].anchors.get(&*fragment).ok_or_else(dangling)?;
        }
        // A pointer can lead to where the standard's schema has not looked.
        if !self.surveyed.contains_key(&std::ptr::from_ref(resolved)) {
            if self.is_new {
                let address = self.draft_address.clone();
                self.standard(address)?.check(resolved, self.budget)?;
            }
            self.survey(resolved, resource)?;
        }
        let anchor = match keyword {
            "$dynamicRef" => self.text(resolved, "$dynamicAnchor").filter(|name| *name == fragment),
            "$recursiveRef" => is_true(self.get(resolved, "$recursiveAnchor")).then_some(""),
            _ => None,
        };
        let target = self.target(resolved);
        Ok(anchor.map_or(SchemaKeyword::Ref(target), |name| SchemaKeyword::DynamicRef(name.into(), target)))
    }

    fn standard(&mut self, address: String) -> Result<StandardMetaSchema> {
        if let Some(known) = self.standards.get(&address) {
            return Ok(known.clone());
        }
        let standard = StandardMetaSchema::compile(address.trim_end_matches('#'), self.budget)?;
        Ok(self.standards.entry(address).or_insert(standard).clone())
    }

    fn pattern(&mut self, text: &str) -> Result<Pattern> {
        self.budget.check_capacity(PATTERN_SYNTAX_BYTES + MAX_SCHEMA_PATTERN)?;
        self.budget.spend(if self.is_new { Pattern::ecma_steps(text) } else { 0 })?;
        let pattern = Pattern::ecma(text, MAX_SCHEMA_PATTERN).map_err(|error| {
            InvalidValue::new(1, format!("the pattern '{text:.100}' cannot be used: {}", pattern::cause(&error)))
        })?;
        self.allocate(pattern.memory()).map(|()| pattern)
    }

    /// The cheap keywords come first, and those that depend on all others last.
    fn keywords(&mut self, schema: &'a DocumentNode, resource: usize) -> Result<Vec<SchemaKeyword>> {
        let mut keywords =
            Vec::from_iter(matches!(schema.kind, DocumentNodeKind::Bool(false)).then_some(SchemaKeyword::False));
        self.assertions(schema, &mut keywords)?;
        for keyword in ["$ref", "$recursiveRef", "$dynamicRef"] {
            if let Some(reference) = self.text(schema, keyword) {
                keywords.push(self.reference(keyword, reference, resource)?);
            }
        }
        self.for_objects(schema, &mut keywords)?;
        self.for_arrays(schema, &mut keywords);
        keywords.extend(self.subschema(schema, "not").map(SchemaKeyword::Not));
        keywords.extend(self.subschemas(schema, "allOf").into_iter().map(SchemaKeyword::Ref));
        keywords.extend(self.get(schema, "anyOf").map(|_| SchemaKeyword::AnyOf(self.subschemas(schema, "anyOf"))));
        keywords.extend(self.get(schema, "oneOf").map(|_| SchemaKeyword::OneOf(self.subschemas(schema, "oneOf"))));
        if let Some(condition) = self.subschema(schema, "if") {
            let then = self.subschema(schema, "then");
            keywords.push(SchemaKeyword::If { condition, then, otherwise: self.subschema(schema, "else") });
        }
        for (keyword, kind) in [("unevaluatedProperties", "object"), ("unevaluatedItems", "array")] {
            keywords.extend(self.subschema(schema, keyword).map(|target| SchemaKeyword::Unevaluated(kind, target)));
        }
        Ok(keywords)
    }

    fn assertions(&mut self, schema: &'a DocumentNode, keywords: &mut Vec<SchemaKeyword>) -> Result<()> {
        if let Some(names) = self.get(schema, "type") {
            keywords.push(SchemaKeyword::Type(if names.as_str().is_some() {
                vec![names.clone()]
            } else {
                names.items().into()
            }));
        }
        let allowed =
            [self.get(schema, "const").map(std::slice::from_ref), self.get(schema, "enum").map(DocumentNode::items)];
        for mut values in allowed.into_iter().flatten().map(<[DocumentNode]>::to_vec) {
            values.sort_unstable_by(DocumentNode::compare);
            keywords
                .push(SchemaKeyword::Enum { size: values.iter().map(DocumentNode::size).max().unwrap_or(0), values });
        }
        if let Some(name) = self.text(schema, "format").filter(|_| self.draft <= 7) {
            keywords.extend(standard::format(name).map(|format| SchemaKeyword::Format(name.into(), format)));
        }
        let number = |keyword| self.get(schema, keyword).filter(|value| value.as_f64().is_some()).cloned();
        for (inclusive, exclusive, side) in
            [("minimum", "exclusiveMinimum", Ordering::Greater), ("maximum", "exclusiveMaximum", Ordering::Less)]
        {
            // In draft 4 the second keyword is a flag of the first.
            let is_exclusive = is_true(self.get(schema, exclusive));
            keywords.extend(number(inclusive).map(|limit| SchemaKeyword::Bound { limit, side, is_exclusive }));
            keywords.extend(number(exclusive).map(|limit| SchemaKeyword::Bound { limit, side, is_exclusive: true }));
        }
        keywords.extend(number("multipleOf").map(SchemaKeyword::MultipleOf));
        for (kind, min, max) in [
            ("string", "minLength", "maxLength"),
            ("array", "minItems", "maxItems"),
            ("object", "minProperties", "maxProperties"),
        ] {
            let range = self.count(schema, min).unwrap_or(0)..=self.count(schema, max).unwrap_or(usize::MAX);
            keywords.extend((range != (0..=usize::MAX)).then_some(SchemaKeyword::Length(kind, range)));
        }
        if let Some(text) = self.text(schema, "pattern") {
            keywords.push(SchemaKeyword::Pattern(text.into(), self.pattern(text)?));
        }
        Ok(())
    }

    fn for_objects(&mut self, schema: &'a DocumentNode, keywords: &mut Vec<SchemaKeyword>) -> Result<()> {
        keywords.extend(
            self.get(schema, "required").map(|it| SchemaKeyword::Required { names: it.clone(), trigger: None }),
        );
        for keyword in ["dependencies", "dependentRequired", "dependentSchemas"] {
            for (trigger, value) in self.get(schema, keyword).into_iter().flat_map(DocumentNode::fields) {
                keywords.push(match value.kind {
                    DocumentNodeKind::List(_) => {
                        SchemaKeyword::Required { names: value.clone(), trigger: Some(trigger.clone()) }
                    }
                    _ => SchemaKeyword::DependentSchema(trigger.clone(), self.target(value)),
                });
            }
        }
        let named = self.get(schema, "properties").into_iter().flat_map(DocumentNode::fields);
        let named = BTreeMap::from_iter(named.map(|(name, value)| (name.clone(), self.target(value))));
        let mut patterns = Vec::new();
        for (text, value) in self.get(schema, "patternProperties").into_iter().flat_map(DocumentNode::fields) {
            patterns.push((self.pattern(text)?, self.target(value)));
        }
        let additional = self.subschema(schema, "additionalProperties");
        if !named.is_empty() || !patterns.is_empty() || additional.is_some() {
            keywords.push(SchemaKeyword::Properties { named, patterns, additional });
        }
        keywords.extend(self.subschema(schema, "propertyNames").map(SchemaKeyword::PropertyNames));
        Ok(())
    }

    fn for_arrays(&mut self, schema: &'a DocumentNode, keywords: &mut Vec<SchemaKeyword>) {
        keywords.extend(is_true(self.get(schema, "uniqueItems")).then_some(SchemaKeyword::UniqueItems));
        let is_tuple = self.get(schema, "items").is_some_and(|items| matches!(items.kind, DocumentNodeKind::List(_)));
        let prefix = self.subschemas(schema, if is_tuple { "items" } else { "prefixItems" });
        let rest = self.subschema(schema, if is_tuple { "additionalItems" } else { "items" });
        if !prefix.is_empty() || rest.is_some() {
            keywords.push(SchemaKeyword::Items { prefix, rest });
        }
        if let Some(target) = self.subschema(schema, "contains") {
            let max = self.count(schema, "maxContains").unwrap_or(usize::MAX);
            let count = self.count(schema, "minContains").unwrap_or(1)..=max;
            keywords.push(SchemaKeyword::Contains { target, count, evaluates: self.draft >= 2020 });
        }
    }
}
