//! Compares the verdicts on generated schemas and values with those of boon.

use proptest::prelude::*;
use proptest::sample::select;
use quorate_testkit::memory::Measurement;
use serde::Deserialize;
use serde_json::json;

use super::*;
use crate::limits::VALIDATION_MEMORY;

fn fits(schema: &JsonSchema, value: &Value) -> bool {
    schema.check(&DocumentNode::deserialize(value).unwrap(), &mut ValidationBudget::full(), |_, _| 1).is_ok()
}

fn assert_same_verdicts(schema: &Value, values: &[Value]) {
    let mut compiler = boon::Compiler::new();
    let mut reference = boon::Schemas::new();
    compiler.use_loader(Box::new(boon::SchemeUrlLoader::new()));
    compiler.add_resource("quorate:///schema.json", schema.clone()).unwrap();
    let Ok(root) = compiler.compile("quorate:///schema.json", &mut reference) else {
        return assert!(JsonSchema::check_new(&schema.to_string()).is_err(), "{schema}");
    };
    let ours = JsonSchema::compile(&schema.to_string()).unwrap();
    for value in values {
        assert_eq!(fits(&ours, value), reference.validate(value, root).is_ok(), "{schema} on {value}");
    }
}

fn one_of(list: &str) -> impl Strategy<Value = Value> + use<> {
    select(serde_json::from_str::<Vec<Value>>(list).unwrap())
}

fn values() -> impl Strategy<Value = Value> {
    one_of(r#"[null, true, 0, 1, 1.0, 1.5, 2, "", "a", "é1", "a b", "1.2.3.4"]"#).prop_recursive(2, 8, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::vec((select(&["a", "b", "ab"][..]), inner), 0..4).prop_map(Value::from_iter),
        ]
    })
}

fn schemas() -> impl Strategy<Value = Value> {
    let assertions = one_of(
        r#"[{}, {"type": "integer"}, {"type": ["string", "array"]}, {"type": "object"}, {"const": 1},
        {"enum": [2, "a", [], {"a": 1}]}, {"minimum": 1}, {"maximum": 1}, {"exclusiveMaximum": 2}, {"multipleOf": 2},
        {"minLength": 2}, {"maxLength": 2}, {"pattern": "^\\w+$"}, {"pattern": "\\s|\\D\\d"}, {"format": "ipv4"},
        {"minItems": 2}, {"maxProperties": 1}, {"uniqueItems": true}, {"required": ["a"]}, {"minContains": 2},
        {"maxContains": 1}, {"dependencies": {"a": ["b"]}}, {"dependentRequired": {"b": ["a"]}},
        {"additionalProperties": false}, {"unevaluatedProperties": false}, {"unevaluatedItems": false}]"#,
    );
    assertions.prop_recursive(3, 24, 3, |inner| {
        let keywords = |names: &'static str| select(Vec::from_iter(names.split(' ')));
        let single =
            keywords("items contains propertyNames additionalProperties unevaluatedProperties unevaluatedItems");
        let named = keywords("properties patternProperties dependentSchemas dependencies");
        let list = prop::collection::vec(inner.clone(), 1..3);
        let part = prop_oneof![
            inner.clone(),
            (single, inner.clone()).prop_map(|(keyword, schema)| json!({keyword: schema})),
            (named, inner.clone()).prop_map(|(keyword, schema)| json!({keyword: {"a": schema}})),
            (keywords("allOf anyOf oneOf prefixItems"), list).prop_map(|(keyword, list)| json!({keyword: list})),
            (keywords("then else not"), inner.clone(), inner).prop_map(|(keyword, a, b)| json!({"if": a, keyword: b})),
        ];
        let fields = |part: Value| part.as_object().unwrap().clone();
        prop::collection::vec(part, 1..4).prop_map(move |parts| parts.into_iter().flat_map(fields).collect())
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn keywords_mean_what_they_mean_in_boon(
        mut schema in schemas(),
        draft in select(&["draft-04", "draft-06", "draft-07", "draft/2019-09", "draft/2020-12"][..]),
        values in prop::collection::vec(values(), 20),
    ) {
        schema["$schema"] = format!("https://json-schema.org/{draft}/schema").into();
        assert_same_verdicts(&schema, &values);
    }
}

#[test]
fn references_and_older_forms_mean_what_they_mean_in_boon() {
    let schemas = r##"[
        {"$ref": "#/$defs/a~1b%25", "$defs": {"a/b%": {"type": "array"}, "unused": {"$ref": "#/nowhere"}}},
        {"$ref": "#/other/0", "other": [{"type": "array"}]},
        {"$ref": "#/other", "other": {"type": "list"}},
        {"$ref": "#/nowhere"}, {"$ref": "#nowhere"}, {"$ref": "nowhere"}, {"$schema": "urn:nowhere"},
        {"pattern": "(a)\\1"}, {"allOf": [{"$id": "a"}, {"$id": "a"}]}, {"allOf": [{"$anchor": "a"}, {"$anchor": "a"}]},
        {"$id": "x:/a/b", "$ref": "c#d", "$defs": {"c": {"$id": "/a/c", "not": {"$anchor": "d", "maximum": 1}}}},
        {"$dynamicAnchor": "a", "maximum": 1, "$ref": "list",
            "$defs": {"list": {"$id": "list", "$dynamicAnchor": "a", "items": {"$dynamicRef": "#a"}}}},
        {"$schema": "https://json-schema.org/draft/2019-09/schema", "$recursiveAnchor": true, "maximum": 1, "$ref": "list",
            "$defs": {"list": {"$id": "list", "$recursiveAnchor": true, "items": {"$recursiveRef": "#"}}}},
        {"$schema": "http://json-schema.org/draft-07/schema#", "$ref": "#a", "type": "null",
            "definitions": {"a": {"$id": "#a", "items": [{"maximum": 1}], "additionalItems": false}}},
        {"$schema": "http://json-schema.org/draft-07/schema#", "allOf": [{"$id": "#/a"}, {"$id": "#/a", "maximum": 1}]},
        {"$schema": "http://json-schema.org/draft-07/schema#", "not": {"$ref": "#a%20b"},
            "definitions": {"a": {"$id": "#a%20b", "maximum": 1}}},
        {"$schema": "http://json-schema.org/draft-04/schema#", "maximum": 2, "exclusiveMaximum": true},
        {"$ref": "http://json-schema.org/draft-07/schema#/definitions/nonNegativeInteger"}
    ]"##;
    for schema in serde_json::from_str::<Vec<Value>>(schemas).unwrap() {
        assert_same_verdicts(&schema, &[json!(1), json!(2), json!([1]), json!([2]), json!([1, 1])]);
    }
    for draft in ["http://json-schema.org/schema#", "https://json-schema.org/draft-07/schema"] {
        JsonSchema::check_new(&json!({"$schema": draft}).to_string()).unwrap();
    }
}

#[test]
fn a_pattern_for_names_in_any_script_works() {
    let text = json!({"pattern": r"^\p{L}{1,255}$"}).to_string();
    JsonSchema::check_new(&text).unwrap();
    let schema = JsonSchema::compile(&text).unwrap();
    assert!(fits(&schema, &json!("Zoë語")) && !fits(&schema, &json!("R2")) && !fits(&schema, &json!("é".repeat(256))));
}

#[test]
fn a_long_keyword_costs_steps_at_each_visit() {
    let name = "a".repeat(100_000);
    let value = DocumentNode::deserialize(json!({})).unwrap();
    for schema in [
        json!({"$ref": "#/additionalItems", "additionalItems": {"type": vec!["object"; 1_000]}}),
        json!({"dependentRequired": {name.as_str(): []}}),
        json!({"dependentSchemas": {name.as_str(): true}}),
    ] {
        let mut budget = ValidationBudget::full();
        JsonSchema::compile(&schema.to_string()).unwrap().check(&value, &mut budget, |_, _| 1).unwrap();
        assert!(budget.steps() + 100 < ValidationBudget::full().steps());
    }
}

#[test]
fn ignoring_case_in_wide_classes_costs_steps() {
    let compiles = |pattern: &str| {
        let mut budget = ValidationBudget::full();
        budget.spend(budget.steps() - 1_000).unwrap();
        compile::compile(&DocumentNode::deserialize(json!({"pattern": pattern})).unwrap(), true, &mut budget).is_ok()
    };
    assert!(compiles(r"(?i)^[a-z]\d+$") && compiles(r"^[\p{L}\S]+$"));
    assert!(!compiles(r"(?i)\p{Any}") && !compiles(r"(?i)[\s\S]"));
}

#[test]
fn a_stored_schema_is_not_checked_against_the_standard_again() {
    // That check is charged more memory than there is, and an earlier release has accepted such a schema.
    let names = Vec::from_iter((0..90_000).map(|number| format!("{number:06}")));
    let text = json!({"$ref": "#/other", "other": {"enum": names}}).to_string();
    assert!(fits(&JsonSchema::compile(&text).unwrap(), &json!("000001")));
}

#[test]
fn a_schema_is_compiled_once() {
    let cache = SchemaCache::default();
    let first = cache.get("true").unwrap();
    assert!(!fits(&cache.get("false").unwrap(), &Value::Null));
    assert!(Arc::ptr_eq(&first, &cache.get("true").unwrap()));
}

#[test]
fn the_errors_of_the_standard_take_no_more_than_they_are_charged() {
    let standard = standard::StandardMetaSchema::compile(
        "https://json-schema.org/draft/2020-12/schema",
        &mut ValidationBudget::full(),
    )
    .unwrap();
    let wrong = json!({"type": 1, "minLength": -1.5, "maxLength": -1.5, "minItems": -1.5, "$id": 1, "required": 1});
    for (keyword, item) in [
        ("allOf", json!(1)),
        ("allOf", json!({"not": {"not": {"not": {"type": 1}}}})),
        ("allOf", json!({"dependencies": {"a": 1, "b": 1}})),
        ("allOf", wrong),
        ("type", json!(1)),
        ("required", json!(1)),
    ] {
        let schema = DocumentNode::deserialize(json!({keyword: vec![&item; 260]})).unwrap();
        let mut budget = ValidationBudget::full();
        let measurement = Measurement::start();
        standard.check(&schema, &mut budget).unwrap_err();
        let peak = measurement.peak();
        budget.allocate(VALIDATION_MEMORY - peak).unwrap();
        assert!(standard.check(&schema, &mut budget).unwrap_err().cause.contains("of memory"), "{item}: {peak}");
    }
}
