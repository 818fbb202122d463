//! Validation and diffs read a file as its programs do, and as the patterns of its rule say.

use serde_json::{Value, json};

use crate::support::{Agent, stdout};

/// "名称,价格" and "长剑," in GBK, and "名稱,價格" and "長劍," in Big5. The price is missing.
const GBK: &[u8] = b"\xc3\xfb\xb3\xc6,\xbc\xdb\xb8\xf1\n\xb3\xa4\xbd\xa3,";
const BIG5: &[u8] = b"\xa6W\xba\xd9,\xbb\xf9\xae\xe6\n\xaa\xf8\xbcC,";

const VALID: &str = "true";

fn ruled(rule: Value) -> Agent {
    let agent = Agent::start(&["-dev"]);
    assert_eq!(agent.put("/v1/folder/rule/app/", rule.to_string()).text().trim(), VALID);
    agent
}

fn expect<V: AsRef<[u8]>>(agent: &Agent, cases: &[(&str, V, &str)]) {
    for (name, value, expected) in cases {
        let response = agent.put(&format!("/v1/kv/app/{name}"), value);
        let is_right = response.text().contains(expected) && (response.status == 200) == (*expected == VALID);
        assert!(is_right, "{name} {}: {}", value.as_ref().escape_ascii(), response.text());
    }
}

#[test]
fn yaml_is_read_in_both_dialects_or_only_as_libyaml_does() {
    let schema = json!({"properties": {"ssl": {"type": "boolean"}, "text": {"type": "string"}, "hi": {"const": "a!, b> ,"}, "mode": {"const": 420}}});
    let files = json!([{"Pattern": "*.yml", "Format": "yaml-1.1"}]);
    let cases = [
        ("a.yaml", "a:\n  b: [\n    1\n  ]\n  c: {\n  }\n", VALID),
        ("a.yaml", "a:\n  b: \"one\ntwo\"\n", VALID),
        ("a.yaml", "a: [\n]\nb: 1\nc: d: e\n", "line 4: mapping values"),
        ("a.yaml", "a: [\n]\nssl: 1\n", "line 3: /ssl: want boolean"),
        ("a.yaml", "ssl: on\ntext: NO\na: &a.b 1\n", VALID),
        ("a.yaml", "ssl: 'on'\n", "want boolean"),
        ("a.yml", "ssl: on\nmode: 0644\n", VALID),
        ("a.yml", "text: NO\n", "want string, but got boolean"),
        ("a.yml", "text: 22:22\n", "want string, but got number"),
        ("a.yml", "a: 'b'\n\t# c\n", "line 2: found character"),
        ("a.yml", "a: 1\nb: \u{7}\n", "line 2: control characters"),
        ("a.yml", "a: &a 1\n---\nb: *a\n", "line 3: the alias has no anchor"),
        // The library alone panics at these.
        ("a.yml", "a: [!b, !<c,d>, !!str,]\nhi: a!, b> ,\n", VALID),
        ("a.yml", "a: |\n  b", VALID),
        ("a.yml", "a: \"\\", "unexpected end"),
    ];
    expect(&ruled(json!({"Format": "auto", "Schema": schema.to_string(), "Files": files})), &cases);
}

#[test]
fn auto_knows_xml_and_the_files_that_may_have_comments() {
    let cases = [
        ("web/tsconfig.app.json", "// a\n{\"b\": \"#?//\", /* # */ \"c\": [1,],}", VALID),
        (".vscode/settings.json", "{} // a", VALID),
        ("a.jsonc", "/* a\nb */\n{\"c\" 1}", "line 3: expected `:`"),
        ("a.jsonc", "{\n# a\n}", "line 2"),
        ("package.json", "{\n// a\n}", "line 2"),
        ("a.xml", "<!DOCTYPE l:c SYSTEM 'l.dtd'><l:c a='&amp;'>&nbsp;<![CDATA[<&]]><b a=''/></l:c>", VALID),
        ("a.xml", "<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;&#160;</a>", VALID),
        ("a.xml", "<a>\n<b>\n</a>", "line 3: the end tag does not match the start tag in line 2"),
        ("a.xml", "<a>\n<b", "line 2: the element has no end tag"),
        ("a.xml", "<a\nurl='?b=1&c=2'/>", "line 2: & begins no valid reference"),
        ("a.xml", "<a>&nbsp;</a>", "not declared"),
        ("a.xml", "<a b='' b=''/>", "attribute twice"),
        ("a.xml", "<a/>\n<a/>", "line 2: expected a single root"),
        ("a.xml", "\n<?xml version='1.0'?><a/>", "line 2"),
        ("a.xml", "<?xml;version='1.0'?><a/>", "needs a space"),
        ("a.xml", "", "no element"),
    ];
    expect(&ruled(json!({"Format": "auto"})), &cases);
}

#[test]
fn a_field_has_the_type_that_its_schema_wants() {
    let fields = json!({
        "pool": {"allOf": [{"type": "integer"}, {"maximum": 100}]},
        "ssl": {"type": ["boolean", "null"]},
        "level": {"enum": [1, 2]},
        "zip": {"pattern": "^[0-9]{5}$"},
        "pin": {"not": {"const": "0000"}},
    });
    let schema = json!({"properties": fields, "items": {"properties": fields}});
    let cases = [
        ("a.properties", "pool = 5 \nssl=true\nlevel=2\nzip=01067\n", VALID),
        ("a.properties", "\npool=500\n", "line 2: /pool: must be at most 100"),
        ("a.properties", "pool=1.5\n", "want integer, but got number"),
        ("a.properties", "pool=NaN\n", "want integer, but got string"),
        ("a.properties", "zip=1067\n", "does not match"),
        ("a.properties", "pin=0000\n", "subschema of not"),
        ("a.csv", "pool;ssl\n5;TRUE\n\"6\";\n", VALID),
        ("a.csv", "pool;ssl\n5;\n1,000;\n", "line 3: /1/pool: want integer"),
        ("a.csv", "pool;ssl\n1.000;\n", "write numbers as 1500"),
        ("a.csv", "pool,ssl\n1.000,\n", VALID),
        ("a.json", r#"{"pool": "5"}"#, "want integer"),
    ];
    expect(&ruled(json!({"Schema": schema.to_string()})), &cases);
}

#[test]
fn the_format_of_a_pattern_decides_whether_a_lock_may_create_its_key() {
    let formats = ["none", "auto", "yaml", "json", "jsonc", "xml"];
    let files = formats.map(|format| json!({"Pattern": format!("{format}/"), "Format": format}));
    let agent = ruled(json!({"Format": "json", "Files": files}));
    let session = agent.put("/v1/session/create", "").json();
    let lock = |folder| format!("/v1/lock/app/{folder}/leader?session={}", session["ID"].as_str().unwrap());
    assert_eq!(formats.map(|format| agent.put(&lock(format), "").status), [200, 200, 200, 400, 400, 400]);
    assert_eq!(agent.put(&lock("other"), "").status, 400);
}

#[test]
fn patterns_choose_format_encoding_and_schema_also_below_an_inner_rule() {
    let price =
        |name: &str| json!({"items": {"required": [name], "properties": {name: {"type": "integer"}}}}).to_string();
    let files = json!([
        {"Pattern": "templates/", "Format": "none"},
        {"Pattern": "tw/*.csv", "Encoding": "big5", "Schema": price("價格")},
        {"Pattern": "de.csv", "Encoding": "windows-1252", "Schema": price("Größe")},
        {"Pattern": "unnamed.csv", "Schema": price("价格")},
        {"Pattern": "*.csv", "Encoding": "gbk", "Schema": price("价格")},
        {"Pattern": "*.txt", "Encoding": "utf-8"},
    ]);
    let agent = ruled(json!({"Format": "auto", "Versions": 5, "Inherit": true, "Files": files}));
    assert_eq!(agent.put("/v1/folder/rule/app/tw/", r#"{"Versions": 9}"#).status, 200);
    let cases = [
        ("templates/a.json", b"{{ a }}".to_vec(), VALID),
        ("a.json", b"{{ a }}".to_vec(), "demands json"),
        ("a.csv", [GBK, b"100"].concat(), VALID),
        ("a.csv", [GBK, b"x"].concat(), "line 2: /0/价格: want integer"),
        ("unnamed.csv", [GBK, b"100"].concat(), "name its encoding in the rule"),
        ("unnamed.csv", "名称, 价格\na, 1".into(), "remove the spaces around the names"),
        ("de.csv", b"Gr\xf6\xdfe\n1".to_vec(), VALID),
        ("tw/a.csv", [BIG5, b"100"].concat(), VALID),
        ("tw/a.csv", [BIG5, b"x"].concat(), "demands csv in Big5 that fits"),
        ("tw/a.csv", "價格\n1".into(), "the text is UTF-8: save it as Big5"),
        ("a.txt", GBK.to_vec(), "demands text in UTF-8"),
        ("a.xml", [b"<?xml version='1.0' encoding='GB2312'?><a>", GBK, b"</a>"].concat(), VALID),
        ("a.xml", [b"<a>", GBK, b"</a>"].concat(), "not UTF-8"),
    ];
    expect(&agent, &cases);

    let from = format!("-from={}", agent.get("/v1/kv/app/a.xml").index());
    expect(&agent, &[("a.csv", [GBK, b"120"].concat(), VALID), ("tw/a.csv", [BIG5, b"120"].concat(), VALID)]);
    let diff = stdout(&agent.run(&["kv", "diff", &from, "app/"]));
    assert!(diff.contains("-长剑,100\n  +长剑,120") && diff.contains("-長劍,100\n  +長劍,120"), "{diff}");

    for (file, cause) in [
        (json!({"Pattern": "*.{yml,yaml}", "Format": "yaml"}), "are supported"),
        (json!({"Pattern": "./a", "Format": "yaml"}), "are supported"),
        (json!({"Pattern": "*", "Format": "ini"}), "there is no format"),
        (json!({"Pattern": "*", "Encoding": "ebcdic"}), "there is no encoding"),
        (json!({"Pattern": "*", "Schema": "{"}), "Invalid schema"),
        (json!({"Pattern": "*.xml", "Schema": "{}"}), "cannot check"),
    ] {
        let response = agent.put("/v1/folder/rule/app/", json!({"Files": [file]}).to_string());
        assert!(response.status == 400 && response.text().contains(cause), "{}", response.text());
    }
}

#[test]
fn the_schema_of_a_pattern_checks_a_file_without_a_known_ending() {
    let files = json!([{"Pattern": "limits*", "Schema": r#"{"type": "object"}"#}]);
    let cases = [
        ("limits", "1", "want object"),
        ("limits", "{}", VALID),
        ("limits.yaml", "a: 1", VALID),
        ("other", "{", VALID),
    ];
    expect(&ruled(json!({"Format": "auto", "Files": files})), &cases);
}
