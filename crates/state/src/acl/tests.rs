//! Tests of valid and invalid rules.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

use proptest::prelude::*;
use uuid::Uuid;

use super::*;
use crate::state::formats::policies::StoredText;

fn permissions(text: &str) -> Permissions {
    Permissions::new(Bearer::Anonymous, Rules::parse(text).unwrap(), Access::Deny)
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
        (Resource::Key, "app/a", Access::Read),
        (Resource::Key, "app/secret/pw", Access::Deny),
        (Resource::Key, "app/secret/motd", Access::Write),
        (Resource::Key, "app/secret/motd2", Access::Deny),
        (Resource::Key, "app", Access::Deny),
        (Resource::Service, "web", Access::Write),
        (Resource::Service, "web2", Access::Deny),
        (Resource::Operator, "", Access::Read),
        (Resource::Acl, "", Access::Deny),
    ] {
        assert_eq!(permissions.access(resource, name), access, "{resource:?} {name}");
    }
}

#[test]
fn rules_may_be_json_and_a_name_may_come_twice() {
    let json =
        permissions(r#"{"key_prefix": {"a/": {"policy": "list"}, "b/": {"policy": "read"}}, "operator": "write"}"#);
    assert_eq!(json.access(Resource::Key, "a/x"), Access::List);
    assert_eq!(json.access(Resource::Key, "b/x"), Access::Read);
    assert_eq!(json.access(Resource::Operator, ""), Access::Write);
    let twice = permissions(
        r#"node "a" { policy = "read" } node "a" { policy = "write" } node "b" { policy = "deny" } node "b" { policy = "write" }"#,
    );
    assert_eq!((twice.access(Resource::Node, "a"), twice.access(Resource::Node, "b")), (Access::Write, Access::Deny));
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
        assert_eq!(Rules::parse(text).unwrap_err(), reason);
    }
    assert!(Rules::parse(r#"key_prefix "" { policy = "#).is_err());
}

#[test]
fn the_right_to_intentions_follows_the_rule_of_the_service() {
    let of = |text: &str| ["web", "webshop", "db", "*"].map(|name| permissions(text).access(Resource::Intention, name));
    let (deny, read, write) = (Access::Deny, Access::Read, Access::Write);
    assert_eq!(of(r#"service "web" { policy = "write" }"#), [read, deny, deny, read]);
    assert_eq!(of(r#"service "web" { policy = "write" intentions = "deny" }"#), [deny; 4]);
    let all = r#"service_prefix "" { policy = "read" intentions = "write" }"#;
    assert_eq!(of(all), [write; 4]);
    assert_eq!(of(&format!(r#"{all} service_prefix "web" {{ policy = "write" }}"#)), [read, read, write, read]);
    assert_eq!(of(&format!(r#"{all} service "db" {{ policy = "deny" }}"#)), [write, write, deny, read]);
    assert_eq!(permissions(r#"operator = "write""#).access(Resource::Mesh, ""), write);
    assert_eq!(permissions(r#"operator = "write" mesh = "read""#).access(Resource::Mesh, ""), read);
}

#[test]
fn rules_for_a_service_mesh_are_accepted() {
    let text = r#"mesh = "write" peering = "read" identity_prefix "" { policy = "read" intentions = "" }
                  service "web" { policy = "write" intentions = "deny" }"#;
    assert_eq!(Rules::check_storable(text), Ok(()));
    assert_eq!(Rules::of_stored(text).split_mesh().0, Rules::one(Resource::Service, "web", Access::Write));
    assert_eq!(Rules::of_stored(text).about(Resource::Intention, b"web"), Some(Access::Deny));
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
        assert_eq!(Ok(Rules::of_stored(&text)), Rules::parse(&format!("{READ} {DENY}")), "{text}");
        let refusal = Rules::check_storable(&text).unwrap_err();
        assert!(refusal.contains(reason), "{text}: {refusal}");
    }
}

#[test]
fn trailing_commas_and_escapes_are_rewritten_and_cost_a_stored_policy_no_denial() {
    for text in [
        r#"{"key": {"web": {"policy": "deny",}, "db": {"policy": "read"},},}"#,
        r#"key "\x77eb" { policy = "deny" } key "d\142" { policy = "read" }"#,
    ] {
        let levels = |text: &str| ["web", "db"].map(|key| Rules::of_stored(text).about(Resource::Key, key.as_bytes()));
        assert_eq!(levels(text), [Some(Access::Deny), None], "{text}");
        let rewritten = Rules::storable(text.into());
        assert_eq!(Rules::check_storable(&rewritten), Ok(()));
        assert_eq!(levels(&rewritten), [Some(Access::Deny), Some(Access::Read)], "{rewritten}");
    }
}

#[test]
fn open_by_default_is_not_open_for_those_who_make_tokens() {
    let open = Permissions::new(Bearer::Anonymous, Rules::default(), Access::Write);
    assert!(open.allows(Resource::Key, "a", Access::Write) && open.allows(Resource::Operator, "", Access::Write));
    assert!(!open.allows(Resource::Acl, "", Access::Read));
    assert!(Permissions::everything().allows(Resource::Acl, "", Access::Write));
}

#[test]
fn a_denial_says_who_lacks_what() {
    let denied = |bearer| {
        let permissions = Permissions::new(bearer, Rules::default(), Access::Deny);
        permissions.demand(Resource::Key, "a", Access::Write).unwrap_err().to_string()
    };
    assert_eq!(
        denied(Bearer::Anonymous),
        r#"Permission denied: a request without a token lacks the right key:write on "a""#
    );
    let token = "Permission denied: the token with accessor 00000000-0000-0000-0000-000000000007 lacks the right key:write on \"a\"";
    assert_eq!(denied(Bearer::Token(Uuid::from_u128(7))), token);
}

fn any_access() -> impl Strategy<Value = Access> {
    prop_oneof![Just(Access::Deny), Just(Access::Read), Just(Access::List), Just(Access::Write)]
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
        let (mut written, mut parts) = (Rules::default(), Vec::new());
        for (word, name, access, form) in &rules {
            let rule = if word.ends_with("_prefix") { Rules::beginning } else { Rules::one };
            written.join(&rule(Resource::Key, name, *access));
            let is = if json { ':' } else { '=' };
            let body = format!(r#"{{"policy" {is} "{}"}}"#, access.name());
            parts.push(match form {
                0 if !json => format!("{word} {name:?} {body}"),
                1 => format!("{word:?} {is} [{{{name:?} {is} [{body}]}}]"),
                _ => format!("{word:?} {is} {{{name:?} {is} {body}}}"),
            });
        }
        let text = if json { format!("{{{}}}", parts.join(",")) } else { parts.join("\n") };
        let stored = Rules::of_stored(&text);
        prop_assert_eq!(&Rules::parse(&text).unwrap(), &written);
        prop_assert_eq!(Rules::check_storable(&text).is_ok(), stored == written);
        prop_assert_eq!(stored.clone().denials(), written.denials());
        let found = policy::Policy::read(&StoredText::read(&text).unwrap().found.unwrap()).rules;
        // Whatever other policy the token has, it gains no permission.
        for default in [Access::Deny, Access::Write] {
            let access = |mut rules: Rules| {
                rules.join(&Rules::beginning(Resource::Key, &other.0, other.1));
                Permissions::new(Bearer::Anonymous, rules, default).access(Resource::Key, &name)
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
        let mut all = Rules::default();
        for (rule, beginning, access) in &rules {
            let one = if *beginning { Rules::beginning } else { Rules::one };
            all.join(&one(Resource::Key, rule, *access));
        }
        let of = |wanted: &str, begins: bool| {
            let same = rules.iter().filter(|(rule, beginning, _)| rule == wanted && *beginning == begins);
            same.map(|(_, _, access)| *access).reduce(|mut one, other| { one.merge(other); one })
        };
        let longest = |name: &str| (0..=name.len()).rev().find_map(|end| of(&name[..end], true));
        prop_assert_eq!(all.about(Resource::Key, name.as_bytes()), of(&name, false).or_else(|| longest(&name)));
        // `allows_all` must agree with the lowest access of all matching rules.
        let permissions = Permissions::new(Bearer::Anonymous, all, Access::Read);
        let mut least = longest(&name).unwrap_or(Access::Read);
        for (rule, _, _) in rules.iter().filter(|(rule, _, _)| rule.starts_with(&name)) {
            least = [of(rule, false), of(rule, true)].into_iter().flatten().fold(least, Access::min);
        }
        for wanted in [Access::Read, Access::List, Access::Write] {
            prop_assert_eq!(permissions.allows_all(Resource::Key, &name, wanted), least >= wanted);
        }
    }
}

#[test]
fn a_token_whose_accessor_is_all_zeros_is_not_taken_for_the_down_policy() {
    let rules = Rules::beginning(Resource::Key, "app/", Access::Write);
    assert!(!Permissions::new(Bearer::Token(Uuid::nil()), rules, Access::Deny).is_unconfirmed());
    assert!(Permissions::new(Bearer::PRIMARY_DOWN, Rules::default(), Access::Deny).is_unconfirmed());
}
