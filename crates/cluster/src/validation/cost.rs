//! Bounds the time, the memory and the stack that a schema takes.
//!
//! The library cannot be stopped, and a few references can make it visit a value any number of times. So a [`Plan`]
//! first counts the visits, and the library runs only if they fit into a [`Budget`]. The count is too high where it
//! cannot tell which alternative matches. It reads no clock, so all servers give the same answer.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};
use url::Url;

use super::Invalid;
use crate::limits::{MAX_SCHEMA_DEPTH, MAX_SCHEMA_NESTING, STEPS_PER_BYTE, VALIDATION_STEPS};

/// The steps that are left to one write. A step is about one visit of a small value.
pub struct Budget(usize);

impl Budget {
    pub fn full() -> Budget {
        Budget(VALIDATION_STEPS)
    }

    /// Adds the share of the next value. So the work of a push grows only with its size.
    pub fn refill(&mut self, bytes: usize) {
        self.0 = VALIDATION_STEPS.min(self.0 + bytes * STEPS_PER_BYTE);
    }

    pub fn spend(&mut self, steps: usize) -> Result<(), Invalid> {
        let cause = "checking it would take too long: write less at once, or simplify the schema or the aliases";
        self.0 = self.0.checked_sub(steps).ok_or_else(|| Invalid::new(1, cause))?;
        Ok(())
    }
}

/// What a subschema is applied to.
enum Reach {
    Value,
    /// The value, if it can match this condition.
    Then(usize),
    /// The value. The outermost resource that has this dynamic anchor replaces the subschema.
    Dynamic(String),
    Fields,
    /// The fields without an entry in `properties`.
    OtherFields,
    Names,
    Items,
    Item(usize),
}

/// One subschema. It names others by their positions in [`Plan::parts`].
#[derive(Default)]
struct Part {
    /// A position in [`Places::resources`].
    resource: usize,
    /// What each visit costs beyond the first step.
    steps: usize,
    reads_text: bool,
    parses_regex: bool,
    compares_items: bool,
    /// From `const` or `enum`.
    allowed: Option<Vec<Value>>,
    required: Vec<String>,
    properties: BTreeMap<String, usize>,
    others: Vec<(Reach, usize)>,
}

/// Stands for `true` and `false`.
const TRIVIAL: usize = 0;
/// Stands for the standard's own schemas, which apply about five subschemas to each level of a value.
const STANDARD: usize = 1;
const STANDARD_PARTS: usize = 5;

/// The subschemas of a schema, and which applies which.
pub struct Plan {
    parts: Vec<Part>,
    root: usize,
    /// By resource and name. `$recursiveAnchor` has the empty name.
    dynamic: BTreeMap<usize, BTreeMap<String, usize>>,
}

impl Plan {
    /// # Errors
    /// The cause and the cure, if compiling the schema would take too much.
    pub fn new(schema: &Value, address: &str) -> Result<Plan, String> {
        let draft = schema["$schema"].as_str().unwrap_or_default();
        let mut places = Places {
            id: if draft.contains("/draft-04/") { "id" } else { "$id" },
            ref_stands_alone: draft.contains("/draft-0"),
            resources: vec![(Url::parse(address).map_err(|error| error.to_string())?, String::new())],
            objects: BTreeMap::new(),
            anchors: BTreeMap::new(),
            dynamic: BTreeMap::new(),
        };
        places.survey(schema, "", (0, 0), &mut Budget::full())?;
        let mut parts = Vec::from_iter((0..FIRST + places.objects.len()).map(|_| Part::default()));
        for (number, part) in parts.iter_mut().enumerate().take(FIRST).skip(STANDARD) {
            part.steps = 8;
            part.others = match number + 1 {
                FIRST => vec![(Reach::Fields, STANDARD), (Reach::Items, STANDARD)],
                next => vec![(Reach::Value, next)],
            };
        }
        for (pointer, object) in &places.objects {
            parts[object.number] = places.part(pointer, object);
        }
        Ok(Plan { parts, root: places.at(""), dynamic: places.dynamic })
    }

    /// Spends what it takes to check a document.
    pub fn charge(&self, document: &Value, budget: &mut Budget) -> Result<(), Invalid> {
        Walk { plan: self, budget, resources: Vec::new() }.visit(self.root, document)
    }

    /// Whether a value certainly fails a condition, such as `{"properties": {"kind": {"const": "a"}}}`.
    fn excludes(&self, condition: usize, value: &Value) -> bool {
        let differs = |part: usize, value: &Value| {
            let allowed = self.parts[part].allowed.as_ref();
            // Numbers can be equal without being the same.
            (value.is_string() || value.is_boolean()) && allowed.is_some_and(|allowed| !allowed.contains(value))
        };
        let Part { required, properties, .. } = &self.parts[condition];
        let Value::Object(fields) = value else { return differs(condition, value) };
        required.iter().any(|name| !fields.contains_key(name))
            || fields.iter().any(|(name, field)| properties.get(name).is_some_and(|part| differs(*part, field)))
    }
}

struct Walk<'a> {
    plan: &'a Plan,
    budget: &'a mut Budget,
    /// Those of the subschemas that are being applied, the outermost first.
    resources: Vec<usize>,
}

impl Walk<'_> {
    fn visit(&mut self, part: usize, value: &Value) -> Result<(), Invalid> {
        let (plan, depth) = (self.plan, self.resources.len());
        let part = &plan.parts[part];
        if depth >= MAX_SCHEMA_NESTING {
            let cause = format!("it takes more than {MAX_SCHEMA_NESTING} subschemas inside of each other");
            return Err(Invalid::new(1, format!("{cause}: nest less, and let no $ref lead in a circle")));
        }
        let own = match value {
            // The library parses such a text again for each escape in it.
            Value::String(text) if part.parses_regex => text.len().saturating_mul(text.len()) / 16,
            Value::String(text) if part.reads_text => text.len() / 16,
            Value::Array(_) if part.compares_items => weight(value),
            Value::Array(items) => items.len() / 4,
            Value::Object(fields) => fields.keys().map(|name| 16 + name.len()).sum::<usize>() / 64,
            _ => 0,
        };
        // Each error has a copy of its path.
        self.budget.spend(own.saturating_add(1 + depth / 8 + part.steps + part.others.len() / 8))?;
        self.resources.push(part.resource);
        let fields = || value.as_object().into_iter().flatten();
        let items = value.as_array().map_or(&[][..], Vec::as_slice);
        for (name, field) in fields() {
            part.properties.get(name).map_or(Ok(()), |own| self.visit(*own, field))?;
        }
        for &(ref reach, other) in &part.others {
            match reach {
                Reach::Then(condition) if plan.excludes(*condition, value) => {}
                Reach::Value | Reach::Then(_) => self.visit(other, value)?,
                Reach::Dynamic(name) => {
                    let outermost = self.resources.iter().find_map(|resource| plan.dynamic.get(resource)?.get(name));
                    self.visit(outermost.copied().unwrap_or(other), value)?;
                }
                Reach::Fields => fields().try_for_each(|(_, field)| self.visit(other, field))?,
                Reach::OtherFields => fields()
                    .filter(|(name, _)| !part.properties.contains_key(*name))
                    .try_for_each(|(_, field)| self.visit(other, field))?,
                Reach::Names => fields().try_for_each(|(name, _)| self.visit(other, &name.as_str().into()))?,
                Reach::Items => items.iter().try_for_each(|item| self.visit(other, item))?,
                Reach::Item(number) => items.get(*number).map_or(Ok(()), |item| self.visit(other, item))?,
            }
        }
        self.resources.pop();
        Ok(())
    }
}

/// The steps to hash or to compare a value.
fn weight(value: &Value) -> usize {
    1 + match value {
        Value::String(text) => text.len() / 64,
        Value::Array(items) => items.iter().map(weight).sum(),
        Value::Object(fields) => fields.iter().map(|(name, field)| name.len() / 64 + weight(field)).sum(),
        _ => 0,
    }
}

/// The position of the first part that is an object of the schema.
const FIRST: usize = STANDARD + STANDARD_PARTS;

/// All that a reference can name. It can name any object, also outside of `$defs`.
struct Places<'a> {
    /// The keyword that begins a resource.
    id: &'static str,
    /// Up to draft 7, the keywords beside a `$ref` do not count.
    ref_stands_alone: bool,
    /// Their addresses and their pointers.
    resources: Vec<(Url, String)>,
    /// By pointer.
    objects: BTreeMap<String, Object<'a>>,
    anchors: BTreeMap<(usize, String), usize>,
    dynamic: BTreeMap<usize, BTreeMap<String, usize>>,
}

struct Object<'a> {
    number: usize,
    resource: usize,
    keywords: &'a Map<String, Value>,
}

fn below(pointer: &str, name: &str) -> String {
    format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1"))
}

impl<'a> Places<'a> {
    /// Also spends what compiling takes. That grows with the square of the subschemas, and of each pattern's length.
    fn survey(
        &mut self,
        value: &'a Value,
        pointer: &str,
        (mut resource, depth): (usize, usize),
        budget: &mut Budget,
    ) -> Result<(), String> {
        if depth > MAX_SCHEMA_DEPTH {
            return Err(format!("it is nested more than {MAX_SCHEMA_DEPTH} levels deep: move parts into its $defs"));
        }
        let names = value["patternProperties"].as_object().into_iter().flat_map(Map::keys).map(String::as_str);
        let patterns = names.chain(value["pattern"].as_str()).map(|text| 500 + text.len().saturating_pow(2) / 64);
        let own = if value.is_object() || value.is_boolean() { 200 } else { 0 };
        let spent = budget.spend(patterns.fold(own + pointer.len() / 16, usize::saturating_add));
        spent
            .map_err(|_| "it has too many subschemas, or too many or too long patterns: split it into several rules")?;
        if let Value::Object(keywords) = value {
            let number = FIRST + self.objects.len();
            let id = value[self.id].as_str().filter(|_| !(self.ref_stands_alone && value["$ref"].is_string()));
            let (address, anchor) = id.map_or(("", ""), |id| id.split_once('#').unwrap_or((id, "")));
            if let Some(url) = self.resources[resource].0.join(address).ok().filter(|_| !address.is_empty()) {
                resource = self.resources.len();
                self.resources.push((url, pointer.into()));
            }
            let dynamic = value["$dynamicAnchor"].as_str();
            for name in [Some(anchor), value["$anchor"].as_str(), dynamic].into_iter().flatten() {
                self.anchors.insert((resource, name.into()), number);
            }
            if let Some(name) = dynamic.or((value["$recursiveAnchor"] == true).then_some("")) {
                self.dynamic.entry(resource).or_default().insert(name.into(), number);
            }
            self.objects.insert(pointer.into(), Object { number, resource, keywords });
            for (name, field) in keywords {
                self.survey(field, &below(pointer, name), (resource, depth + 1), budget)?;
            }
        }
        for (number, item) in value.as_array().into_iter().flatten().enumerate() {
            self.survey(item, &format!("{pointer}/{number}"), (resource, depth + 1), budget)?;
        }
        Ok(())
    }

    fn at(&self, pointer: &str) -> usize {
        self.objects.get(pointer).map_or(TRIVIAL, |object| object.number)
    }

    /// The part that a reference names, and its fragment. The library refuses all others but the standard's schemas.
    fn resolve(&self, resource: usize, reference: &str) -> (usize, String) {
        let (address, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let fragment = percent_decode_str(fragment).decode_utf8_lossy().into_owned();
        let named = || {
            let url = self.resources[resource].0.join(address).ok()?;
            self.resources.iter().position(|(own, _)| *own == url)
        };
        let part = match if address.is_empty() { Some(resource) } else { named() } {
            None => STANDARD,
            Some(found) if fragment.is_empty() || fragment.starts_with('/') => {
                self.at(&format!("{}{fragment}", self.resources[found].1))
            }
            Some(found) => {
                // The schema's own address also names the resource that its `$id` begins.
                let top = self.objects.get(&self.resources[found].1).map_or(found, |object| object.resource);
                self.anchors.get(&(top, fragment.clone())).copied().unwrap_or(STANDARD)
            }
        };
        (part, fragment)
    }

    fn part(&self, pointer: &str, &Object { resource, keywords, .. }: &Object<'_>) -> Part {
        let mut part = Part { resource, ..Part::default() };
        let is_ref = self.ref_stands_alone && keywords.get("$ref").is_some_and(Value::is_string);
        for (keyword, value) in keywords.iter().filter(|(keyword, _)| !is_ref || *keyword == "$ref") {
            let pointer = below(pointer, keyword);
            let (own, length) = (self.at(&pointer), value.as_array().map_or(0, Vec::len));
            let listed = (0..length).map(|number| (number, self.at(&format!("{pointer}/{number}"))));
            let named = value.as_object().into_iter().flat_map(Map::keys);
            let named = named.map(|name| (name, self.at(&below(&pointer, name))));
            let others = &mut part.others;
            match (keyword.as_str(), value) {
                ("$ref" | "$dynamicRef" | "$recursiveRef", Value::String(reference)) => {
                    let (target, name) = self.resolve(resource, reference);
                    let is_dynamic =
                        keyword != "$ref" && self.dynamic.values().any(|all| all.get(&name) == Some(&target));
                    others.push((if is_dynamic { Reach::Dynamic(name) } else { Reach::Value }, target));
                }
                ("allOf" | "anyOf" | "oneOf", _) => others.extend(listed.map(|(_, other)| (Reach::Value, other))),
                ("not" | "if" | "else", _) => others.push((Reach::Value, own)),
                ("then", _) => {
                    let condition = format!("{}if", pointer.strip_suffix("then").unwrap_or_default());
                    others.push((Reach::Then(self.at(&condition)), own));
                }
                ("dependencies" | "dependentSchemas" | "dependentRequired", _) => {
                    let lists = value.as_object().into_iter().flat_map(Map::values).filter(|list| list.is_array());
                    part.steps += lists.map(weight).sum::<usize>() / 4;
                    others.extend(named.map(|(_, other)| (Reach::Value, other)));
                }
                ("properties", _) => part.properties.extend(named.map(|(name, other)| (name.clone(), other))),
                ("patternProperties", _) => others.extend(named.map(|(_, other)| (Reach::Fields, other))),
                ("additionalProperties" | "unevaluatedProperties", _) => others.push((Reach::OtherFields, own)),
                ("propertyNames", _) => others.push((Reach::Names, own)),
                ("items" | "prefixItems", Value::Array(_)) => {
                    others.extend(listed.map(|(number, other)| (Reach::Item(number), other)));
                }
                ("items" | "additionalItems" | "unevaluatedItems" | "contains", _) => others.push((Reach::Items, own)),
                ("required", Value::Array(names)) => {
                    part.steps += weight(value) / 4;
                    part.required = names.iter().filter_map(Value::as_str).map(String::from).collect();
                }
                ("enum", Value::Array(all)) => {
                    part.steps += weight(value) / 16;
                    part.allowed = Some(all.clone());
                }
                ("const", _) => {
                    part.steps += weight(value) / 16;
                    part.allowed = Some(vec![value.clone()]);
                }
                ("format", _) if value == "regex" => part.parses_regex = true,
                ("format" | "pattern" | "minLength" | "maxLength", _) => part.reads_text = true,
                ("uniqueItems", _) => part.compares_items = true,
                _ => {}
            }
        }
        part
    }
}
