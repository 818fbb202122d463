//! Tests of each format, as editors and spreadsheets save it.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

pub(super) fn check_value(
    syntax: ValueSyntax,
    schema: Option<&JsonSchema>,
    value: &[u8],
    budget: &mut ValidationBudget,
) -> Result<(), InvalidValue> {
    check_bytes(Some(syntax), None, schema, value, budget)
}

fn verdict(format: ValueSyntax, schema: &str, value: impl AsRef<[u8]>) -> String {
    let schema = (!schema.is_empty()).then(|| JsonSchema::compile(schema).unwrap());
    let checked = check_value(format, schema.as_ref(), value.as_ref(), &mut ValidationBudget::full());
    checked.map_or_else(|InvalidValue { line, cause }| format!("{line}: {cause}"), |()| "valid".into())
}

/// The same text as Windows can save it.
fn savings(text: &str) -> [Vec<u8>; 5] {
    let crlf = text.replace('\n', "\r\n");
    let marked = format!("\u{feff}{crlf}");
    let wide = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect();
    [text.into(), crlf.into(), wide(u16::to_le_bytes), wide(u16::to_be_bytes), marked.clone().into()]
}

#[test]
fn a_mistake_has_its_line_however_the_file_is_saved() {
    for (format, text, expected) in [
        (ValueSyntax::Json, "{\n\t\"a\": \"ü\"\n}\n", "valid"),
        (ValueSyntax::Json, "{\n\"a\": 1,\n}", "3: trailing comma in column 1"),
        (ValueSyntax::Yaml, "a: &x {b: 1}\nc:\n  <<: *x\n  d: !Ref e\n---\n- 1\n", "valid"),
        (ValueSyntax::Yaml, "a: 1\nb: 2\na: 3\n", "3: this name is already in line 1"),
        (ValueSyntax::Yaml, "a: 1\nb: c: d\n", "2: mapping values are not allowed in this context"),
        (ValueSyntax::Toml, "a = 1\n[b]\nc = 1979-05-27\n", "valid"),
        (ValueSyntax::Toml, "a = 1\n\na = 2\n", "3: duplicate key"),
        (ValueSyntax::Properties, "# C:\\users\na = \\ud83d\\ude00 \\\n  b\nc: C:\\\\users\n", "valid"),
        (
            ValueSyntax::Properties,
            "a = 1\nb = C:\\users\n",
            "2: \\u needs four hexadecimal digits; write a backslash as \\\\",
        ),
        (ValueSyntax::Csv, "name;price, net\n\"a\nb\";1,5\nc;2\n;\n", "valid"),
        (ValueSyntax::Csv, "sep=;\na;b\n1;2\n", "valid"),
        (ValueSyntax::Csv, "a\tb\n1\t2\t\n", "valid"),
        (ValueSyntax::Csv, "a,b\n1,2\n\n3\n", "4: the row has 1 fields, and the first has 2"),
        (ValueSyntax::Csv, "a,b\n1,\"2\n3,4\n", "2: a quote is not closed"),
    ] {
        for value in savings(text) {
            assert_eq!(verdict(format, "", &value), expected, "{}", value.escape_ascii());
        }
    }
    assert_eq!(verdict(ValueSyntax::Csv, "", b"a;b\nK\xf6ln;1\n"), "valid");
    assert!(verdict(ValueSyntax::Json, "", b"[\n\"K\xf6ln\"]").starts_with("2: the text is not UTF-8"));
    assert!(verdict(ValueSyntax::Csv, "", b"PK\x03\x04\x14\0\xb5").ends_with("a workbook as CSV"));
    assert!(verdict(ValueSyntax::Properties, "", "# a comment\rb = C:\\users\r").starts_with("2: "));
}

#[test]
fn an_unnamed_code_page_passes_unless_the_result_depends_on_it() {
    // "Köln" in windows-1252, "价格" in GBK, and "цена" in windows-1251.
    for word in [&b"K\xf6ln"[..], b"\xbc\xdb\xb8\xf1", b"\xf6\xe5\xed\xe0"] {
        for (format, before, after) in
            [(ValueSyntax::Csv, "a,b\n\"", "\",1\n"), (ValueSyntax::Properties, "a=1\nb=", "\n")]
        {
            let value = [before.as_bytes(), word, after.as_bytes()].concat();
            assert_eq!(verdict(format, "", &value), "valid");
            let expected = "2: the text is not UTF-8: save it as UTF-8, or name its encoding in the rule";
            assert_eq!(verdict(format, "{}", &value), expected);
        }
    }
    // The second byte of this letter of GBK is a `|`.
    let table = b"a|b\n\x96||1\n";
    let refusal = verdict(ValueSyntax::Csv, "", table);
    assert!(refusal.starts_with("2: the row has 3 fields") && refusal.ends_with("encoding in the rule"), "{refusal}");
    check_bytes(Some(ValueSyntax::Csv), encoding::named("gbk"), None, table, &mut ValidationBudget::full()).unwrap();

    assert!(verdict(ValueSyntax::Csv, "", b"\xef\xbb\xbfK\xf6ln").contains("not UTF-8"), "its mark says that it is");
    assert!(verdict(ValueSyntax::Json, "", b"{\0}\0").contains("if it is UTF-16, name that encoding"));
}

#[test]
fn a_diff_shows_the_bytes_of_an_unknown_encoding() {
    for (value, label, text, encoding) in [
        (&b"K\xf6ln\n"[..], "", "K\u{fffd}f6ln\n", None),
        (b"K\xc3\xb6ln \\xe4 \xe4", "", "Köln \\xe4 \u{fffd}e4", None),
        ("\u{fffd}e4".as_bytes(), "", "\u{fffd}\u{fffd}e4", Some("UTF-8")),
        (b"K\xf6ln", "latin1", "Köln", Some("windows-1252")),
        (b"\xff\xfeK\0", "gbk", "K", Some("UTF-16LE")),
        (b"\xef\xbb\xbfK", "", "K", Some("UTF-8 with a byte order mark")),
    ] {
        let shown = display_text(value, label).unwrap();
        assert_eq!((&*shown.text, shown.encoding), (text, encoding));
    }
    assert!(display_text(b"K\0", "").is_none());
}

#[test]
fn a_schema_checks_every_format_and_quotes_no_value() {
    let port = r#"{"properties": {"db": {"properties": {"port": {"maximum": 65535}}}, "key": {"pattern": "^k"}}}"#;
    let rows = r#"{"items": {"properties": {"key": {"pattern": "^k"}}}}"#;
    let prices = r#"{"items": {"anyOf": [{"type": "string"}, {"multipleOf": 0.01}]}}"#;
    let cents = r#"{"items": {"multipleOf": 0.01}}"#;
    for (format, schema, text, expected) in [
        (ValueSyntax::Json, prices, "[19.99, 0.07, 1.1, 4]", "valid"),
        (ValueSyntax::Json, cents, "[19.99,\n19.995]", "2: /1: must be a multiple of 0.01"),
        (
            ValueSyntax::Json,
            port,
            "{\"a\":\t\"\\ud83d\\ude00\",\n\"key\": \"\"}",
            "2: /key: does not match the pattern \"^k\"",
        ),
        (ValueSyntax::Properties, port, "key=secret\\", "1: /key: does not match the pattern \"^k\""),
        (ValueSyntax::Csv, r#"{"items": {"maxProperties": 2}}"#, "a;b;;\n1;2;;\n", "valid"),
        (ValueSyntax::Json, port, "{\n\"db\": {\n\"port\": 70000}}", "3: /db/port: must be at most 65535"),
        (ValueSyntax::Yaml, port, "x: &x\n  port: 70000\ndb:\n  <<: *x\n", "2: /db/port: must be at most 65535"),
        (ValueSyntax::Yaml, port, "db:\n  port: \"70000\"\n", "valid"),
        (ValueSyntax::Toml, port, "[db]\n\nport = 70_000\n", "3: /db/port: must be at most 65535"),
        (ValueSyntax::Properties, port, "a=1\nkey=secret\n", "2: /key: does not match the pattern \"^k\""),
        (ValueSyntax::Csv, rows, "key;b\nk;1\nsecret;2\n", "3: /1/key: does not match the pattern \"^k\""),
    ] {
        assert_eq!(verdict(format, schema, text), expected, "{text}");
    }
}

#[test]
fn a_rule_of_an_earlier_release_checks_no_further_endings() {
    use crate::state::folder::{FolderChange, FolderRule, ValueFormat};
    use crate::state::{ClusterChange, Command, CommandEntry, STATE_FORMAT, State};
    let mut state = State::default();
    for (version, prefix) in [(9, "old/"), (STATE_FORMAT, "new/")] {
        let rule = Some(FolderRule { format: Some(ValueFormat::Auto), ..FolderRule::default() });
        let upgrade = Command::Cluster(ClusterChange::Upgrade { version, new: false });
        for command in [upgrade, FolderChange::SetRule { prefix: prefix.into(), rule }.into()] {
            let entry = CommandEntry::new(state.log_time(), command);
            assert!(state.apply(1, &entry, &mut Vec::new()).reply.is_ok());
        }
    }
    let accepts = |key: &str| check(state.rules(), &[(key.into(), Bytes::from("{} // a"))]).is_ok();
    assert_eq!(["old/a.xml", "old/tsconfig.json"].map(accepts), [true, false]);
    assert_eq!(["new/a.xml", "new/tsconfig.json"].map(accepts), [false, true]);
}

#[test]
fn a_schema_reads_no_file() {
    let file = tempfile::Builder::new().suffix(".json").tempfile().unwrap();
    std::io::Write::write_all(&mut file.as_file(), b"{}").unwrap();
    let schema = json!({"$ref": format!("file://{}", file.path().display())});
    assert!(check_schema(&schema.to_string()).unwrap_err().to_string().contains("fetches nothing"));
    assert!(check_schema(r#"{"$schema": "http://json-schema.org/draft-07/schema#"}"#).is_ok());
    assert!(check_schema(r#"{"type": "text"}"#).is_err());
}

#[test]
fn small_texts_cannot_take_much_memory_or_stack() {
    let level = |n: usize| format!("a{}: &a{} [*a{n}, *a{n}, *a{n}, *a{n}]\n", n + 1, n + 1);
    let laughs = format!("a0: &a0 x\n{}", String::from_iter((0..40).map(level)));
    assert!(verdict(ValueSyntax::Yaml, "", laughs).contains("expands to more than"));
    let keys = |levels| format!("- {}a{}\n", "{".repeat(levels), "}".repeat(levels));
    assert_eq!(verdict(ValueSyntax::Yaml, "", keys(2)), "valid");
    assert!(verdict(ValueSyntax::Yaml, "", keys(20)).contains("as a key has at most"));
    let errors = json!({"x".repeat(250_000): vec![1; 100_000]}).to_string();
    let explained = verdict(ValueSyntax::Json, r#"{"additionalProperties": {"items": {"type": "string"}}}"#, errors);
    assert!(explained.starts_with("1: /xxx"), "{explained:.100}");
    let recursive = r##"{"items": {"$ref": "#"}}"##;
    for (format, text) in [
        (ValueSyntax::Json, "[".repeat(50_000) + &"]".repeat(50_000)),
        (ValueSyntax::Yaml, "- ".repeat(50_000)),
        (ValueSyntax::Toml, format!("a = {}", "[".repeat(50_000))),
        (ValueSyntax::Toml, format!("{}a = 1", "a.".repeat(50_000))),
    ] {
        assert_ne!(verdict(format, recursive, text), "valid", "{format:?}");
    }
}

fn refusal(schema: &Value) -> String {
    check_schema(&schema.to_string()).unwrap_err().to_string()
}

/// Each of its definitions applies the next one. `link` gets the number of that one.
fn chain(length: usize, link: impl Fn(usize) -> Value) -> Value {
    let links = (0..length).map(|number| (number.to_string(), link(number + 1)));
    let last = json!({"$id": format!("d{length}"), "$anchor": format!("a{length}")});
    json!({"$ref": "#/$defs/0", "$defs": Value::from_iter(links.chain([(length.to_string(), last)]))})
}

#[test]
fn a_schema_that_multiplies_is_refused_however_it_refers() {
    let twice = |reference: String| json!([{"$ref": reference}, {"$ref": reference}]);
    for schema in [
        chain(60, |next| json!({"allOf": twice(format!("#/%24defs/{next}"))})),
        chain(60, |next| json!({"$id": format!("d{}", next - 1), "oneOf": twice(format!("d{next}"))})),
        chain(60, |next| json!({"$anchor": format!("a{}", next - 1), "allOf": twice(format!("#a{}", next.min(59)))})),
    ] {
        let refusal = refusal(&schema);
        assert!(refusal.contains("too long") || refusal.contains("in a circle"), "{refusal}");
    }
    assert!(refusal(&json!({"$ref": "#"})).contains("in a circle"));
    assert!(refusal(&json!({"allOf": vec![true; 20_000]})).contains("too many subschemas"));
    assert!(refusal(&json!({"pattern": "\\d".repeat(100_000)})).contains("too long"));
}

#[test]
fn a_value_that_makes_its_schema_multiply_is_refused() {
    let nested = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
    let twice = |reference: Value| json!([{"items": reference}, {"items": reference}]);
    let inner = json!({"$id": "inner", "$dynamicAnchor": "a", "items": {"$dynamicRef": "#a"}});
    for schema in [
        json!({"allOf": twice(json!({"$ref": "#"}))}),
        json!({"$id": "outer", "$dynamicAnchor": "a", "allOf": [inner, {"$ref": "inner"}]}),
    ] {
        assert_eq!(verdict(ValueSyntax::Json, &schema.to_string(), nested(5)), "valid");
        assert!(verdict(ValueSyntax::Json, &schema.to_string(), nested(60)).contains("too long"), "{schema}");
    }
    let regex = r#"{"$schema": "http://json-schema.org/draft-07/schema#", "format": "regex"}"#;
    assert!(verdict(ValueSyntax::Json, regex, json!("\\d".repeat(100_000)).to_string()).contains("too long"));
}

#[test]
fn a_large_value_and_a_deep_tree_of_many_kinds_are_within_the_bounds() {
    let kind = |kind: usize| {
        let condition = json!({"properties": {"kind": {"const": kind.to_string()}}});
        json!({"if": condition, "then": {"properties": {"children": {"items": {"$ref": "#"}}}}})
    };
    let kinds = json!({"allOf": Vec::from_iter((0..30).map(kind))});
    let tree = (0..12).fold(json!({"kind": "0"}), |child, _| json!({"kind": "7", "children": [child]}));
    assert_eq!(verdict(ValueSyntax::Json, &kinds.to_string(), tree.to_string()), "valid");
    let rows = json!({"items": {"additionalProperties": {"anyOf": [{"type": "string"}, {"type": "null"}]}}});
    let table = "a,b,c,d\n".to_owned() + &"1,2,3,4\n".repeat(65_000);
    assert_eq!(verdict(ValueSyntax::Csv, &rows.to_string(), table), "valid");
}

#[test]
fn the_values_of_a_write_share_their_steps() {
    let level = |n: usize| format!("a{}: &a{} [*a{n}, *a{n}, *a{n}, *a{n}]\n", n + 1, n + 1);
    let (text, mut budget) = (format!("a0: &a0 x\n{}", String::from_iter((0..9).map(level))), ValidationBudget::full());
    let passes = |_: &usize| {
        budget.refill(text.len());
        check_value(ValueSyntax::Yaml, None, text.as_bytes(), &mut budget).is_ok()
    };
    assert!((1..100).contains(&(0..100).take_while(passes).count()));
}

#[test]
fn the_deepest_checks_fit_into_the_stack_of_a_server() {
    let checks = || {
        let link = |next| json!({"$ref": format!("#/$defs/{next}")});
        assert_eq!(verdict(ValueSyntax::Json, &chain(390, link).to_string(), "1"), "valid");
        assert!(refusal(&chain(2_000, link)).contains("inside of each other"));
        let nots = |depth| (0..depth).fold(json!({}), |inner, _| json!({"not": inner}));
        assert_eq!(verdict(ValueSyntax::Json, &nots(64).to_string(), "1"), "valid");
        assert!(refusal(&nots(65)).contains("nested more than"));
        let objects = "{\"a\":".repeat(125) + "1" + &"}".repeat(125);
        let recursive = r##"{"anyOf": [{"type": "string"}, {"additionalProperties": {"$ref": "#"}}]}"##;
        assert_eq!(verdict(ValueSyntax::Json, recursive, &objects), "valid");
        let standard = r#"{"$ref": "https://json-schema.org/draft/2020-12/schema"}"#;
        assert_eq!(verdict(ValueSyntax::Json, standard, nots(78).to_string()), "valid");
        assert!(verdict(ValueSyntax::Json, standard, nots(120).to_string()).contains("inside of each other"));
    };
    crate::world::real::block_on(|world| async move { world.blocking(checks).await }).unwrap().unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_verdict_names_a_line_of_the_text(text in r#"(sep=|\\ud83d|\\ude00|<<|&a|\*a|[-\[\]{}:=,;"'\\#!|<>ua1ü \n]){0,24}"#) {
        for format in ValueSyntax::ALL {
            if let Err(invalid) = check_value(format, None, text.as_bytes(), &mut ValidationBudget::full()) {
                prop_assert!(invalid.line <= text.lines().count() + 1, "{format:?} {invalid:?}");
            }
        }
    }
}
