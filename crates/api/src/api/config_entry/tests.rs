//! Entries in the forms that users write.

use serde_json::json;

use super::*;

fn read(text: &str) -> Result<ConfigEntry, Invalid> {
    ConfigEntry::read(crate::hcl::parse(text).unwrap())
}

#[test]
fn every_way_to_write_a_block_gives_the_same_entry() {
    let forms = [
        r#"{"Kind": "service-resolver", "Name": "web", "ConnectTimeout": 15000000000, "Subsets": {"v1": {"OnlyPassing": true}, "v2": {}}}"#,
        r#"kind = "service-resolver" name = "web" connect_timeout = "15s" subsets = { v1 = { only_passing = true } v2 = {} }"#,
        "Kind = \"service-resolver\" Name = \"web\" ConnectTimeout = \"15s\" Namespace = \"default\"\n\
         subsets \"v1\" { onlypassing = true }\nsubsets \"v2\" {}",
    ];
    let shown = json!({"Kind": "service-resolver", "Name": "web", "Subsets": {"v1": {"OnlyPassing": true}, "v2": {}},
        "ConnectTimeout": "15s", "CreateIndex": 1, "ModifyIndex": 2});
    for form in forms {
        let entry = read(form).unwrap();
        assert_eq!(entry.shown((1, 2)), shown, "{form}");
        assert_eq!(ConfigEntry::read(shown.clone()), Ok(entry), "what is shown can be written back");
    }
}

#[test]
fn a_rule_that_nothing_enforces_is_refused() {
    let intentions = |rest: &str| read(&format!("kind = \"service-intentions\" name = \"db\" {rest}"));
    assert!(intentions(r#"sources { name = "web" action = "allow" }"#).is_ok());
    for rest in [
        r#"sources { name = "web" action = "allow" peer = "other" }"#,
        r#"sources { name = "web" action = "allow" } jwt { providers { name = "okta" } }"#,
    ] {
        assert!(matches!(intentions(rest), Err(Invalid::Unsupported(_))), "{rest}");
    }
    for rest in [
        r#"sources { name = "web" action = "allow" namespace = "team" }"#,
        r#"sources { name = "web" action = "deny" Action = "allow" }"#,
        r#"sources { name = "web" acton = "deny" }"#,
    ] {
        assert!(matches!(intentions(rest), Err(Invalid::Malformed(_))), "{rest}");
    }
    for rest in ["", r#"sources { name = "web" }"#, r#"sources { name = "w*" action = "deny" }"#] {
        assert!(matches!(intentions(rest), Err(Invalid::Rejected(_))), "{rest}");
    }
    assert!(matches!(read(r#"kind = "ingress-gateway" name = "in""#), Err(Invalid::Unsupported(_))));
}

#[test]
fn a_splitter_needs_http_and_its_subsets() {
    let splitter = r#"kind = "service-splitter" name = "web"
        splits = [{ weight = 33.3 service_subset = "v1" }, { weight = 66.7 service = "next" service_subset = "v2" }]"#;
    let subset = |service: &str, subset: &str| Requirement::Subset { service: service.into(), subset: subset.into() };
    let wanted = [Requirement::Http { service: "web".into() }, subset("web", "v1"), subset("next", "v2")];
    assert_eq!(read(splitter).unwrap().requirements(), wanted);
}

#[test]
fn what_consul_refuses_can_be_read_but_is_not_valid() {
    let hash = |policy: &str| format!(r#"load_balancer {{ policy = "maglev" hash_policies = [{{ {policy} }}] }}"#);
    let matching = |http: &str| format!("routes = [{{ match {{ http {{ {http} }} }} }}]");
    let validate =
        |kind: &str, rest: &str| read(&format!("kind = \"service-{kind}\" name = \"web\" {rest}")).unwrap().validate();
    for (kind, rest) in [
        ("resolver", r#"subsets "v-1" { filter = "Service.Meta.v == 1" } failover "v-1" { datacenters = ["dc2"] }"#),
        ("resolver", r#"redirect { service = "next" service_subset = "v2" }"#),
        (
            "resolver",
            hash(r#"field = "cookie" field_value = "id" source_ip = false cookie_config { session = true }"#).as_str(),
        ),
        (
            "router",
            matching(r#"path_prefix = "/a" methods = ["get"] header = [{ name = "x" present = true }]"#).as_str(),
        ),
    ] {
        assert_eq!(validate(kind, rest), Ok(()), "{rest}");
    }
    for (kind, rest, reason) in [
        ("resolver", r#"subsets "v1" { filter = "(((" }"#, "Subsets[\"v1\"]"),
        ("resolver", r#"subsets "V1" {}"#, "lower-case"),
        ("resolver", r#"redirect { service = "a" } failover "*" { service = "b" }"#, "both"),
        ("resolver", r#"failover "v1" { service = "b" }"#, "one of Subsets"),
        ("resolver", r#"failover "*" { targets = [{ service_subset = "v1" }] }"#, "Targets[0]"),
        ("resolver", r#"load_balancer { policy = "bogus" }"#, "round_robin"),
        ("resolver", r#"load_balancer { ring_hash_config { minimum_ring_size = 8 } }"#, "ring_hash"),
        ("resolver", hash(r#"field = "header""#).as_str(), "FieldValue"),
        ("splitter", r#"splits = [{ weight = 50 }, { weight = 50 service = "web" }]"#, "twice"),
        ("splitter", r#"splits = [{ weight = 100 request_headers { set { a = "%foo%" } } }]"#, "variable %foo%"),
        ("router", r#"routes = [{ destination { response_headers { add { a = "%SECRET(b)%" } } } }]"#, "%SECRET(b)%"),
        ("router", matching(r#"path_exact = "a""#).as_str(), "'/'"),
        ("router", matching(r#"methods = ["get", "GET"]"#).as_str(), "twice"),
        ("router", matching(r#"header = [{ name = "x" }]"#).as_str(), "exactly one"),
    ] {
        assert!(matches!(validate(kind, rest), Err(Invalid::Rejected(text)) if text.contains(reason)), "{rest}");
    }
}

#[test]
fn numbers_and_booleans_may_be_in_quotes() {
    let defaults = |rest: &str| read(&format!("kind = \"service-defaults\" name = \"db\" {rest}"));
    let exact = defaults("max_inbound_connections = 100 expose { checks = true }").unwrap();
    assert_eq!(defaults(r#"max_inbound_connections = "100" expose { checks = "true" }"#), Ok(exact));
    for wrong in [r#"max_inbound_connections = "-1""#, r#"expose { checks = "yes" }"#] {
        assert!(matches!(defaults(wrong), Err(Invalid::Malformed(_))), "{wrong}");
    }
}
