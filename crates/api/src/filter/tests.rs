//! Golden scripts, and random filters.

use proptest::prelude::*;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{Filter, Filterable};
use crate::api::agent::Member;
use crate::api::catalog::{CatalogService, Check, Node, Service, ServiceEntry};
use crate::limits;

/// Two nodes. `a` has all fields, `b` has few.
fn nodes() -> Value {
    json!([
        {"Node": "a", "Address": "10.0.0.1", "Meta": {"zone": "east", "disk.kind": "ssd", "none": ""}},
        {"Node": "b", "Address": "10.0.0.2", "TaggedAddresses": {"wan": "1.2.3.4"}}
    ])
}

fn services() -> Value {
    json!([
        {"ID": "web-1", "Service": "web", "Port": 80, "Tags": ["v1", "two words"], "Meta": {"rev": "7"}, "EnableTagOverride": true,
            "TaggedAddresses": {"lan": {"Address": "10.1.0.1", "Port": 81}}},
        {"ID": "web-2", "Service": "web", "Port": 8080, "Kind": "connect-proxy", "Proxy": {"DestinationServiceName": "web"}}
    ])
}

fn checks() -> Value {
    json!([
        {"CheckID": "ok", "Status": "passing", "Output": "200 OK", "ServiceTags": ["v1"]},
        {"CheckID": "bad", "Status": "critical", "Output": "503 \"busy\" C:\\temp\nÖl"}
    ])
}

/// `a` has both checks, `b` has the passing one, `c` has none.
fn entries() -> Value {
    let (node, service, check) = (nodes(), services(), checks());
    json!([
        {"Node": node[0], "Service": service[0], "Checks": check},
        {"Node": node[1], "Service": service[1], "Checks": [check[0]]},
        {"Node": {"Node": "c"}, "Service": service[1], "Checks": []}
    ])
}

fn instances() -> Value {
    json!([{"Node": "a", "ServiceName": "web", "ServiceMeta": {"rev": "7"}}, {"Node": "b", "ServiceName": "db"}])
}

fn members() -> Value {
    let member = |name: &str, address: &str, role: &str| {
        json!({"Name": name, "Addr": address, "Port": 8301, "Tags": {"role": role}, "Status": 1,
            "ProtocolMin": 1, "ProtocolMax": 5, "ProtocolCur": 2, "DelegateMin": 2, "DelegateMax": 5, "DelegateCur": 4})
    };
    json!([member("a", "10.0.0.1", "consul"), member("b", "::1", "node")])
}

struct Asked;

impl goldenscript::Runner for Asked {
    type Command = goldenscript::Command;

    /// `nodes FILTER` and similar commands print the selected rows.
    fn run(
        &mut self,
        command: &goldenscript::Command,
        _: &goldenscript::Context,
    ) -> Result<String, Box<dyn std::error::Error>> {
        let mut args = command.consume_args();
        let text = std::iter::from_fn(|| args.next_pos()).collect::<Vec<_>>().join(" ");
        args.reject_next()?;
        Ok(match command.name.as_str() {
            "nodes" => wanted(&text, nodes(), |row: &Node| row.node.clone()),
            "services" => wanted(&text, services(), |row: &Service| row.id.clone()),
            "checks" => wanted(&text, checks(), |row: &Check| row.check_id.clone()),
            "entries" => wanted(&text, entries(), |row: &ServiceEntry| row.node.node.clone()),
            "instances" => wanted(&text, instances(), |row: &CatalogService| row.node.clone()),
            "members" => wanted(&text, members(), |row: &Member| row.name.clone()),
            other => return Err(format!("no rows called {other}").into()),
        })
    }
}

fn wanted<T: Filterable + DeserializeOwned>(text: &str, rows: Value, name: impl Fn(&T) -> String) -> String {
    let rows: Vec<T> = serde_json::from_value(rows).unwrap();
    match Filter::parse(text) {
        Ok(filter) => {
            let names: Vec<String> = filter.of(rows).iter().map(name).collect();
            if names.is_empty() { "none".into() } else { names.join(" ") }
        }
        Err(error) => error.to_string(),
    }
}

#[test]
fn scripts() {
    for file in std::fs::read_dir("src/filter/testscripts").unwrap() {
        goldenscript::run(&mut Asked, file.unwrap().path()).unwrap();
    }
}

fn said(text: &str) -> String {
    Filter::<Check>::parse(text).err().map(|error| error.to_string()).unwrap_or_default()
}

#[test]
fn rows_without_a_type_lack_what_is_empty() {
    let rows = json!([
        {"Name": "a", "Protocol": "http", "Max": 7, "On": true, "Meta": {"k": "v"}, "Splits": [{"Service": "x"}, {}]},
        {"Name": "b", "Methods": ["GET"]}
    ]);
    for (text, names) in [
        ("Protocol == http and Protocol matches `^h` and Max == 7 and On == True", "a"),
        ("Protocol == `` and Max == 0 and On == false and Meta is empty", "b"),
        ("k in Meta and Meta.k == v and Splits.Service == x", "a"),
        ("GET in Methods and Meta.k != v", "b"),
        ("Splits is not empty or Methods is not empty", "a b"),
        ("Max == seven", "none"),
    ] {
        assert_eq!(wanted(text, rows.clone(), |row: &Value| row["Name"].as_str().unwrap().into()), names, "{text}");
    }
}

#[test]
fn a_filter_has_bounds() {
    let deep = |open: &str, close: &str, times| format!("{}Name == a{}", open.repeat(times), close.repeat(times));
    for (open, close) in [("(", ")"), ("not ", ""), ("not(", ")")] {
        let max = limits::FILTER_DEPTH / if open == "not(" { 2 } else { 1 };
        assert_eq!(said(&deep(open, close, max)), "");
        assert!(said(&deep(open, close, max + 1)).contains("inside each other"));
    }
    let long = |length| format!("Name == \"{}\"", "a".repeat(length - 10));
    assert_eq!(said(&long(limits::FILTER_TEXT)), "");
    assert!(said(&long(limits::FILTER_TEXT + 1)).contains("4097 bytes"));
    let patterns = |count| vec!["Name matches a"; count].join(" or ");
    assert_eq!(said(&patterns(limits::FILTER_PATTERNS)), "");
    assert!(said(&patterns(limits::FILTER_PATTERNS + 1)).contains("fewer patterns"));
    assert!(said("Name matches `(a{999}){99}`").contains("too much memory"));
}

/// Parts of filters. They make sense more often than random letters do.
fn pieces() -> impl Strategy<Value = String> {
    let piece = prop::sample::select(vec![
        "Node", "Checks", "Service", "Meta", "Tags", "Port", ".", "[", "]", "\"", "`", "\\", "\\u12", "(", ")", "not",
        "and", "or", "in", "is", "empty", "contains", "matches", "==", "!=", "-", "0", "80", "true", "ö", " ", "\n",
    ]);
    prop::collection::vec((piece, prop::sample::select(vec!["", " "])), 0..24)
        .prop_map(|pieces| pieces.into_iter().flat_map(|(piece, space)| [piece, space]).collect())
}

proptest! {
    #[test]
    fn no_text_is_too_odd(text in prop_oneof![pieces(), any::<String>()]) {
        if let Ok(filter) = Filter::<ServiceEntry>::parse(&text) {
            let rows: Vec<ServiceEntry> = serde_json::from_value(entries()).unwrap();
            let wanted = filter.of(rows.clone()).len();
            // Parentheses do not change the meaning, and `not` reverses it.
            if !text.is_empty() {
                let not = Filter::<ServiceEntry>::parse(&format!("not ({text})")).unwrap();
                prop_assert_eq!(not.of(rows.clone()).len(), rows.len() - wanted);
            }
        }
    }
}
