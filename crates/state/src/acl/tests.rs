//! Tests of valid and invalid rules.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

use proptest::prelude::*;
use uuid::Uuid;

use super::*;
use crate::state::formats::policies::StoredText;

fn permissions(text: &str) -> Permissions {
    Permissions::new(TokenBearer::Anonymous, AclRules::parse(text).unwrap(), AccessLevel::Deny)
}

#[test]
fn the_rule_for_the_very_name_counts_before_beginnings_and_the_longest_of_them_before_shorter_ones() {
    let permissions = permissions(
        r#"key_prefix "app/" { policy = "read" }
           key_prefix "app/secret/" { policy = "deny" }
           key "app/secret/motd" { policy = "write" }
           service "web" { policy = "write" }
           operator = "read""#,
    );
    for (resource, name, access) in [
        (AclResource::Key, "app/a", AccessLevel::Read),
        (AclResource::Key, "app/secret/pw", AccessLevel::Deny),
        (AclResource::Key, "app/secret/motd", AccessLevel::Write),
        (AclResource::Key, "app/secret/motd2", AccessLevel::Deny),
        (AclResource::Key, "app", AccessLevel::Deny),
        (AclResource::Service, "web", AccessLevel::Write),
        (AclResource::Service, "web2", AccessLevel::Deny),
        (AclResource::Operator, "", AccessLevel::Read),
        (AclResource::Acl, "", AccessLevel::Deny),
    ] {
        assert_eq!(permissions.access(resource, name), access, "{resource:?} {name}");
    }
}

#[test]
fn rules_may_be_json_and_a_name_may_come_twice() {
    let json =
        permissions(r#"{"key_prefix": {"a/": {"policy": "list"}, "b/": {"policy": "read"}}, "operator": "write"}"#);
    assert_eq!(json.access(AclResource::Key, "a/x"), AccessLevel::List);
    assert_eq!(json.access(AclResource::Key, "b/x"), AccessLevel::Read);
    assert_eq!(json.access(AclResource::Operator, ""), AccessLevel::Write);
    let twice = permissions(
        r#"node "a" { policy = "read" } node "a" { policy = "write" } node "b" { policy = "deny" } node "b" { policy = "write" }"#,
    );
    assert_eq!(
        (twice.access(AclResource::Node, "a"), twice.access(AclResource::Node, "b")),
        (AccessLevel::Write, AccessLevel::Deny)
    );
}

#[test]
fn a_wrong_rule_is_named_with_its_cause() {
    for (text, reason) in [
        (r#"key_prefix "" { policy = "own" }"#, r#"key_prefix "": "own" is none of deny, read, list, write"#),
        (r#"key "a" { policy = "raed" }"#, r#"key "a": "raed" is none of deny, read, list, write (meant "read"?)"#),
        (r#"service "x" { policy = "list" }"#, r#"service "x": "list" is none of deny, read, write"#),
        (r#"node "x" { }"#, r#"node "x": it has no policy = "…""#),
        (r#"node = "read""#, r#"node: "read" is no block"#),
        (r#"operator = 1"#, "operator: 1 is no level: write it in quotes"),
    ] {
        assert_eq!(AclRules::parse(text).unwrap_err(), reason);
    }
    assert!(AclRules::parse(r#"key_prefix "" { policy = "#).is_err());
}

#[test]
fn the_right_to_intentions_follows_the_rule_of_the_service() {
    let of =
        |text: &str| ["web", "webshop", "db", "*"].map(|name| permissions(text).access(AclResource::Intention, name));
    let (deny, read, write) = (AccessLevel::Deny, AccessLevel::Read, AccessLevel::Write);
    assert_eq!(of(r#"service "web" { policy = "write" }"#), [read, deny, deny, read]);
    assert_eq!(of(r#"service "web" { policy = "write" intentions = "deny" }"#), [deny; 4]);
    let all = r#"service_prefix "" { policy = "read" intentions = "write" }"#;
    assert_eq!(of(all), [write; 4]);
    assert_eq!(of(&format!(r#"{all} service_prefix "web" {{ policy = "write" }}"#)), [read, read, write, read]);
    assert_eq!(of(&format!(r#"{all} service "db" {{ policy = "deny" }}"#)), [write, write, deny, read]);
    assert_eq!(permissions(r#"operator = "write""#).access(AclResource::Mesh, ""), write);
    assert_eq!(permissions(r#"operator = "write" mesh = "read""#).access(AclResource::Mesh, ""), read);
}

#[test]
fn only_a_rule_gives_metrics_and_other_nodes_never_get_it() {
    let agents = r#"agent_prefix "" { policy = "read" }"#;
    let text = format!(r#"{agents} metric_prefix "shop/" {{ policy = "read" }}"#);
    assert_eq!(AclRules::check_storable(&text), Ok(()));
    let scraper = permissions(&text);
    assert!(scraper.allows(AclResource::Metric, "shop/lock", AccessLevel::Read));
    assert!(!scraper.allows(AclResource::Key, "shop/lock", AccessLevel::Read));
    assert!(!scraper.with_default(AccessLevel::Write).allows(AclResource::Metric, "other", AccessLevel::Read));
    assert_eq!(crate::codec::size(&scraper), crate::codec::size(&permissions(agents)));
}

#[test]
fn rules_for_a_service_mesh_are_accepted() {
    let text = r#"mesh = "write" peering = "read" identity_prefix "" { policy = "read" intentions = "" }
                  service "web" { policy = "write" intentions = "deny" }"#;
    assert_eq!(AclRules::check_storable(text), Ok(()));
    assert_eq!(
        AclRules::of_stored(text).split_mesh().0,
        AclRules::one(AclResource::Service, "web", AccessLevel::Write)
    );
    assert_eq!(AclRules::of_stored(text).about(AclResource::Intention, b"web"), Some(AccessLevel::Deny));
}

#[test]
fn a_stored_policy_gains_its_skipped_denials_and_no_grant() {
    const DENY: &str = r#"key "d" { policy = "deny" }"#;
    const READ: &str = r#"key "r" { policy = "read" }"#;
    const SKIPPED: &str = r#"key "w" { policy = "write" }"#;
    let json = r#"{"key": {"d": {"policy": "deny"}, "w": {"policy": "write"}}, "key": {"r": {"policy": "read"}}}"#;
    for (text, reason) in [
        (json.into(), r#"key "w": this rule is not applied"#),
        (format!(r#"{READ} KEY "d" {{ Policy = "Deny" }} ACL = "write""#), "acl: this rule is not applied"),
        (format!(r#"{DENY} key = [{{ r {{ policy = "write" policy = "read" }} }}]"#), r#"key "r": this rule"#),
        (format!("{READ} /* keep them out\n{DENY} {SKIPPED}\n# key \"r\" {{ policy = \"deny\" }}"), "*/, is missing"),
        (format!("{READ} # keep them out\r{DENY}\r{SKIPPED}"), "carriage return"),
        (format!("{DENY} /*/ {READ} /* */"), r#"key "r": this rule"#),
        (format!(r#"keyprefix "" {{ policy = "write" }} {READ} {DENY}"#), r#"(meant "key_prefix"?)"#),
        (format!(r#"namespace "a" {{ {SKIPPED} }} {READ} {DENY}"#), "Consul Enterprise"),
        (format!(r#"key "r" {{ policy = "read" {SKIPPED} }} {DENY}"#), r#""key" has no meaning inside"#),
        (format!("mesh = 1e999 {READ} {DENY}"), "too large"),
    ] {
        assert_eq!(Ok(AclRules::of_stored(&text)), AclRules::parse(&format!("{READ} {DENY}")), "{text}");
        let refusal = AclRules::check_storable(&text).unwrap_err();
        assert!(refusal.contains(reason), "{text}: {refusal}");
    }
}

#[test]
fn trailing_commas_and_escapes_are_rewritten_and_cost_a_stored_policy_no_denial() {
    for text in [
        r#"{"key": {"web": {"policy": "deny",}, "db": {"policy": "read"},},}"#,
        r#"key "\x77eb" { policy = "deny" } key "d\142" { policy = "read" }"#,
    ] {
        let levels =
            |text: &str| ["web", "db"].map(|key| AclRules::of_stored(text).about(AclResource::Key, key.as_bytes()));
        assert_eq!(levels(text), [Some(AccessLevel::Deny), None], "{text}");
        let rewritten = AclRules::storable(text.into());
        assert_eq!(AclRules::check_storable(&rewritten), Ok(()));
        assert_eq!(levels(&rewritten), [Some(AccessLevel::Deny), Some(AccessLevel::Read)], "{rewritten}");
    }
}

#[test]
fn open_by_default_is_not_open_for_those_who_make_tokens() {
    let open = Permissions::new(TokenBearer::Anonymous, AclRules::default(), AccessLevel::Write);
    assert!(
        open.allows(AclResource::Key, "a", AccessLevel::Write)
            && open.allows(AclResource::Operator, "", AccessLevel::Write)
    );
    assert!(!open.allows(AclResource::Acl, "", AccessLevel::Read));
    assert!(Permissions::everything().allows(AclResource::Acl, "", AccessLevel::Write));
}

#[test]
fn a_denial_says_who_lacks_what() {
    let denied = |bearer| {
        let permissions = Permissions::new(bearer, AclRules::default(), AccessLevel::Deny);
        permissions.demand(AclResource::Key, "a", AccessLevel::Write).unwrap_err().to_string()
    };
    assert_eq!(
        denied(TokenBearer::Anonymous),
        r#"Permission denied: a request without a token lacks the right key:write on "a""#
    );
    let token = "Permission denied: the token with accessor 00000000-0000-0000-0000-000000000007 lacks the right key:write on \"a\"";
    assert_eq!(denied(TokenBearer::Token(Uuid::from_u128(7))), token);
}

fn any_access() -> impl Strategy<Value = AccessLevel> {
    prop_oneof![Just(AccessLevel::Deny), Just(AccessLevel::Read), Just(AccessLevel::List), Just(AccessLevel::Write)]
}

proptest! {
    /// Writes rules in every form, and compares with the rules themselves.
    #[test]
    fn every_rule_is_applied_or_the_policy_is_refused(
        rules in proptest::collection::vec(("(key|key|Key)(_prefix)?", "[ab]{0,2}", any_access(), 0..3), 0..6),
        json: bool,
        other in ("[ab]{0,2}", any_access()),
        name in "[ab]{0,3}",
    ) {
        let (mut written, mut parts) = (AclRules::default(), Vec::new());
        for (word, name, access, form) in &rules {
            let rule = if word.ends_with("_prefix") { AclRules::beginning } else { AclRules::one };
            written.join(&rule(AclResource::Key, name, *access));
            let is = if json { ':' } else { '=' };
            let body = format!(r#"{{"policy" {is} "{}"}}"#, access.name());
            parts.push(match form {
                0 if !json => format!("{word} {name:?} {body}"),
                1 => format!("{word:?} {is} [{{{name:?} {is} [{body}]}}]"),
                _ => format!("{word:?} {is} {{{name:?} {is} {body}}}"),
            });
        }
        let text = if json { format!("{{{}}}", parts.join(",")) } else { parts.join("\n") };
        let stored = AclRules::of_stored(&text);
        prop_assert_eq!(&AclRules::parse(&text).unwrap(), &written);
        prop_assert_eq!(AclRules::check_storable(&text).is_ok(), stored == written);
        prop_assert_eq!(stored.clone().denials(), written.denials());
        let found = policy::ParsedPolicy::read(&StoredText::read(&text).unwrap().found.unwrap()).rules;
        // Whatever other policy the token has, it gains no permission.
        for default in [AccessLevel::Deny, AccessLevel::Write] {
            let access = |mut rules: AclRules| {
                rules.join(&AclRules::beginning(AclResource::Key, &other.0, other.1));
                Permissions::new(TokenBearer::Anonymous, rules, default).access(AclResource::Key, &name)
            };
            prop_assert!(access(stored.clone()) <= access(found.clone()));
        }
    }

    /// Compares with a simple algorithm that looks at every rule.
    #[test]
    fn the_longest_beginning_is_found(
        rules in proptest::collection::vec(("[ab]{0,4}", any::<bool>(), any_access()), 0..12),
        name in "[ab]{0,5}",
    ) {
        let mut all = AclRules::default();
        for (rule, beginning, access) in &rules {
            let one = if *beginning { AclRules::beginning } else { AclRules::one };
            all.join(&one(AclResource::Key, rule, *access));
        }
        let of = |wanted: &str, begins: bool| {
            let same = rules.iter().filter(|(rule, beginning, _)| rule == wanted && *beginning == begins);
            same.map(|(_, _, access)| *access).reduce(|mut one, other| { one.merge(other); one })
        };
        let longest = |name: &str| (0..=name.len()).rev().find_map(|end| of(&name[..end], true));
        prop_assert_eq!(all.about(AclResource::Key, name.as_bytes()), of(&name, false).or_else(|| longest(&name)));
        // `allows_all` must agree with the lowest access of all matching rules.
        let permissions = Permissions::new(TokenBearer::Anonymous, all, AccessLevel::Read);
        let mut min = longest(&name).unwrap_or(AccessLevel::Read);
        for (rule, _, _) in rules.iter().filter(|(rule, _, _)| rule.starts_with(&name)) {
            min = [of(rule, false), of(rule, true)].into_iter().flatten().fold(min, AccessLevel::min);
        }
        for wanted in [AccessLevel::Read, AccessLevel::List, AccessLevel::Write] {
            prop_assert_eq!(permissions.allows_all(AclResource::Key, &name, wanted), min >= wanted);
        }
    }
}

#[test]
fn a_token_whose_accessor_is_all_zeros_is_not_taken_for_the_down_policy() {
    let rules = AclRules::beginning(AclResource::Key, "app/", AccessLevel::Write);
    assert!(!Permissions::new(TokenBearer::Token(Uuid::nil()), rules, AccessLevel::Deny).is_unconfirmed());
    assert!(Permissions::new(TokenBearer::PRIMARY_DOWN, AclRules::default(), AccessLevel::Deny).is_unconfirmed());
}
