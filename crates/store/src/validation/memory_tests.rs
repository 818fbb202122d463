//! Gives each parser of clients' text its worst inputs, and compares what it allocates with what it is charged, and with
//! the bounds of the fuzz targets. The parsers of the crates below are here too, because a program has one allocator.

use quorate_api::{filter, pattern};
use quorate_testkit::memory::{Bound, CountingAllocator, Measurement};
use serde_json::{Value, json};

use super::tests::check_value;
use super::*;
use crate::acl;
use crate::limits::{MAX_POLICY, MIB, VALIDATION_MEMORY};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// A text whose part between `«` and `»` is repeated, with its number in place of `§`.
fn repeated(template: &str, times: usize) -> String {
    let (head, rest) = template.split_once('«').unwrap();
    let (part, tail) = rest.split_once('»').unwrap();
    let parts = String::from_iter((0..times).map(|number| part.replace('§', &number.to_string())));
    format!("{head}{parts}{tail}")
}

/// Just above a power of two, where lists have doubled.
const TIMES: usize = 4_100;

#[test]
#[should_panic(expected = "may take")]
fn an_exceeded_bound_panics() {
    let _bound = Bound::LINEAR.enforce(1);
    drop(std::hint::black_box(vec![0_u8; 3 * MIB]));
}

#[test]
fn a_value_takes_no_more_than_it_is_charged() {
    let schema = JsonSchema::compile(r##"{"items": {"$ref": "#"}, "additionalProperties": {"$ref": "#"}}"##).unwrap();
    let json = ["[«1,»1]", "[«\"\",»1]", "[«[[[[]]]],»1]", r#"[«{"":{"":1}},»1]"#, r#"{«"§":"",»"":1}"#, "[«1,»"];
    let flow = ["[«a,»]", "[«a: b,»]", "[«: ,»]", "[«[[]],»]", "{«§,»}", "[«{a},»]", "[«? ,»]", "[«&§ a,»]"];
    let invalid = ["[«''a »]", "[«\"\"»]", "[«! »]", "[«a #\n»]", "[«a\n... »]", "[«*a »]"];
    let block = ["«-\n»", "«- - - a\n»", "«§:\n»", "«- &§ a\n»", "«--- a\n»", "- &a {a,b,c,d,e,f,g,h}\n«- <<: *a\n»"];
    let tables = ["«§.a.a.a.a=1\n»", "«[§.a.a]\n»", "«[[§]]\na=1\n»", "a=[«{a={a=1}},»]", "«§.a.a\n»", "«§=1\n»"];
    let tokens = ["a=[«1,»]", "a=[«[[[1]]],»]", "«\n»", "«=»", "«.»", "a={«,»}", "«[\n»"];
    let csv = ["a\n«1\n»", "a,b,c,d\n«1,,,\n»", "«§,»\n1", "«,»a\n"];
    for (format, templates) in [
        (ValueSyntax::Json, json.to_vec()),
        (ValueSyntax::Yaml, [&flow[..], &invalid, &block].concat()),
        (ValueSyntax::Yaml11, [&flow[..], &invalid, &block, &["«%TAG !§! a\n»---", "[«!,»]"]].concat()),
        (ValueSyntax::Jsonc, vec!["[«1,/**/»]"]),
        (ValueSyntax::Xml, vec!["«<a>»", "<a« a§=''»/>", "<!DOCTYPE a [«<!ENTITY a§ ''>»]><a/>"]),
        (ValueSyntax::Toml, [&tables[..], &tokens].concat()),
        (ValueSyntax::Properties, vec!["«§\n»", "a=«\\\n»", "a=«bbbb»"]),
        (ValueSyntax::Csv, csv.to_vec()),
    ] {
        for template in templates {
            let run = |times| {
                let text = repeated(template, times);
                let mut budget = ValidationBudget::full();
                let measurement = Measurement::start();
                let _ = check_value(format, Some(&schema), text.as_bytes(), &mut budget);
                assert!(measurement.peak() <= PARSER_BYTES + text.len() * Bound::PER_BYTE, "{template:?}");
                [measurement.peak(), budget.allocated()]
            };
            // The fixed part would hide a wrong factor.
            let small = run(10);
            let large = run(TIMES);
            let is_covered = large[0] <= large[1] && large[0].saturating_sub(small[0]) <= large[1] - small[1];
            assert!(is_covered, "{format:?} {template:?}: {small:?} {large:?}");
        }
    }
}

#[test]
fn long_dotted_keys_are_refused_before_their_tables_are_built() {
    let text = repeated(&format!("«§{}=1\n»", ".a".repeat(78)), 3_200);
    let measurement = Measurement::start();
    let refusal = check_value(ValueSyntax::Toml, None, text.as_bytes(), &mut ValidationBudget::full()).unwrap_err();
    assert!(refusal.cause.contains("MiB of memory") && measurement.peak() < 32 * MIB, "{refusal:?}");
}

#[test]
fn ordinary_values_of_the_largest_size_fit() {
    let schema = JsonSchema::compile("{}").unwrap();
    for (format, template) in [
        (ValueSyntax::Json, r#"[«{"id":§,"tags":["a","b"]},»1]"#),
        (ValueSyntax::Yaml, "«- id: §\n  tags: [web, eu-1]\n»"),
        (ValueSyntax::Toml, "«[hosts.web§]\naddress = \"10.0.0.1\"\nweight = 0.5\n»"),
        (ValueSyntax::Csv, "id,name,port\n«§,web,80\n»"),
    ] {
        // A part of the value is enough, because the charge is linear.
        let text = repeated(template, 2_000);
        let mut budget = ValidationBudget::full();
        check_value(format, Some(&schema), text.as_bytes(), &mut budget).unwrap();
        let charged = (budget.allocated() - PARSER_BYTES) / text.len();
        assert!(charged * MIB / 2 < VALIDATION_MEMORY, "{format:?}: {charged} for each byte");
    }
}

#[test]
fn many_short_lists_of_yaml_are_not_charged_as_a_long_one() {
    for (template, fits) in [("«- {x: 1, y: 2}\n»", true), ("[«[0,1,0,1,1,0,1,0,1],»]", false)] {
        let text = repeated(template, 34_000);
        let mut budget = ValidationBudget::full();
        let measurement = Measurement::start();
        assert_eq!(check_value(ValueSyntax::Yaml, None, text.as_bytes(), &mut budget).is_ok(), fits, "{template:?}");
        assert!(measurement.peak() <= budget.allocated(), "{template:?}");
    }
}

#[test]
fn aliases_are_never_expanded() {
    let level = |n: usize| format!("a{}: &a{} [{{a: *a{n}}}, {{a: *a{n}}}, *a{n}, *a{n}]\n", n + 1, n + 1);
    let text = format!("a0: &a0 {{a: 1}}\n{}", String::from_iter((0..8).map(level)));
    let schema = JsonSchema::compile(r##"{"items": {"$ref": "#"}, "additionalProperties": {"$ref": "#"}}"##).unwrap();
    let _bound = Bound::LINEAR.enforce(text.len());
    check_value(ValueSyntax::Yaml, Some(&schema), text.as_bytes(), &mut ValidationBudget::full()).unwrap();
    check_value(ValueSyntax::Yaml, None, format!("{text}*a8 : 1").as_bytes(), &mut ValidationBudget::full())
        .unwrap_err();
}

#[test]
fn a_schema_takes_no_more_than_it_is_charged() {
    check_schema("{}").unwrap();
    for template in [
        r#"{"properties": {«"§":{"pattern":"^[\\p{L}\\p{N} _.-]{1,255}$"},»"":{}}}"#,
        r#"{"allOf": [«{"$id":"§","$dynamicAnchor":"a","properties":{"":{}}},»{}]}"#,
        r#"{"patternProperties": {«"§":{},»"":{}}}"#,
        r#"{"dependentRequired": {«"§":[],»"":[]}}"#,
        r#"{"enum": [«§,»[]]}"#,
        r#"{"$ref": "https://json-schema.org/draft/2020-12/schema"« »}"#,
    ] {
        let text = repeated(template, 300);
        let measurement = Measurement::start();
        let schema = JsonSchema::compile(&text).unwrap();
        assert!(measurement.retained() <= schema.memory && schema.memory < 8 * MIB, "{template}");
        assert!(measurement.peak() <= schema.memory + MIB, "{template}");
    }
}

#[test]
fn a_filter_takes_no_more_than_it_is_charged() {
    for (template, times) in [
        ("«a==b or »a==b", 500),
        ("«not not not a==b or »a==b", 200),
        ("a«.a»==b", 2_000),
        ("«a matches `§.{1,10000}` or »a==b", 4),
        ("a matches `«(a?){5000}»b`", 2),
        ("a matches `«.»`", 4_000),
        ("a matches `«|»`", 4_000),
        ("a matches `«()»`", 2_000),
        ("a matches `(?i)«k»`", 4_000),
        ("a matches `[«a»]`", 2_050),
        ("a matches `«[ab]»`", 1_000),
        (r"a matches `«\S»`", 1_000),
        (r"a matches `«\PL»`", 150),
        (r"a matches `«\pL»`", 1_300),
        (r"a matches `(?i)«\PL»`", 20),
        ("a matches `(?i)«[^A-ￜ]»`", 20),
        ("a matches `(?i)«[A-z]»`", 500),
    ] {
        let text = repeated(template, times);
        let row = json!({"a": "aaaa"});
        let measurement = Measurement::start();
        let memory = filter::memory(&text);
        let parsed = filter::Filter::<Value>::parse(&text);
        let peak = measurement.peak();
        let retained = measurement.retained();
        assert!(peak <= filter::parse_memory(&text), "{template}: {peak}");
        let search = Measurement::start();
        let _ = parsed.map(|filter| filter.wants(&row));
        assert!(retained + search.peak() <= memory, "{template}: {retained} + {} of {memory}", search.peak());
    }
    let ordinary = r#"Service.Meta.stage == live and Node.Node matches "^web-[0-9]+$""#;
    assert!(filter::memory(ordinary) <= crate::limits::UNCOUNTED_BYTES);
}

#[test]
fn a_pattern_with_groups_is_bounded() {
    for (template, times) in [("«(a?)»", 2_000), ("«(a?)».{0,400}", 14), ("«(a?)».{0,400}", 250), (r"«\PL»", 5_000)]
    {
        let text = repeated(template, times);
        let _bound = Bound::EXPANDING.enforce(0);
        let _ = pattern::compile(&text).map(|pattern| pattern.captures(&"a".repeat(300)).is_some());
    }
}

#[test]
fn a_new_policy_takes_memory_in_proportion_to_its_text() {
    const { assert!(MAX_POLICY * Bound::PER_BYTE <= VALIDATION_MEMORY) };
    for template in [
        "«a a a a a a a a{}»",
        "a=[«[[[[1]]]],»]",
        "«key \"§\"{policy=\"deny\"}»",
        "/*«a=<<E\n»E\n",
        "/*/ #\r«a=<<E\r»E\r*/",
    ] {
        let text = repeated(template, TIMES);
        let _bound = Bound::LINEAR.enforce(text.len());
        let _ = acl::AclRules::check_storable(&acl::AclRules::storable(text));
    }
}

#[test]
fn a_body_of_json_takes_no_more_than_it_is_charged() {
    for template in ["[«1,»1]", "[«[[1]],»1]", r#"[«{"":{"":1}},»1]"#, r#"{«"§":1,»"":1}"#] {
        let body = repeated(template, TIMES).into_bytes();
        let measurement = Measurement::start();
        crate::api::decode::document(&body).unwrap();
        assert!(measurement.peak() <= crate::api::decode::measure(&body).0 + body.len(), "{template}");
    }
}
