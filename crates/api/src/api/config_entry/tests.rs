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
