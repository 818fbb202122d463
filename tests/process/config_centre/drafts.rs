//! Several people in one folder: merged drafts, inherited rules, publishers and promotions.

use serde_json::json;

use super::{Desk, both, has};
use crate::support::Agent;

/// The word that follows a text.
fn after<'a>(output: &'a str, text: &str) -> &'a str {
    output.split_once(text).unwrap().1.split(['.', '\n']).next().unwrap()
}

#[test]
fn an_approval_covers_one_merged_result_and_a_conflict_is_shown() {
    let desk = Desk::new();
    let push = |flags: &str, text: &str| {
        desk.write("in/db", text);
        desk.kv(&format!("push {flags} in app"))
    };
    let approval = || {
        let diff = desk.kv("diff -draft=pool app");
        has(&diff, "Merged with a later change: app/db");
        format!("draft publish -revision={} -merge={} app pool", after(&diff, "has revision "), after(&diff, "-merge="))
    };
    push("-brief", "pool=5\n#\nhost=a\n");
    let stored = push("-draft=pool", "pool=6\n#\nhost=a\n");
    push("-draft=rival", "pool=7\n#\nhost=a\n");
    push("-brief", "pool=5\n#\nhost=b\n");
    has(
        &desk.exits(1, &format!("draft publish -revision={} app pool", after(&stored, "as revision "))),
        "another result",
    );
    let outdated = approval();
    push("-brief", "pool=5\n#\nhost=c\n");
    has(&desk.exits(1, &outdated), "another result");
    desk.kv(&approval());
    has(&desk.kv("get app/db"), "pool=6\n#\nhost=c\n");

    let refused = desk.exits(1, "draft publish app rival");
    has(&refused, "  +<<<<<<< published\n   pool=6\n  +=======\n  +pool=7\n");
    has(&refused, "Conflict in app/db: both sides have changed the same lines");
    has(&push("-draft=rival", "pool=7\n#\nhost=c\n"), "\"app/db\" has changed since your last draft");
    desk.kv("draft publish app rival");
}

#[test]
fn a_merged_value_is_validated_and_an_erasure_reaches_the_base() {
    let desk = Desk::new();
    desk.kv("rule set -schema={\"maxProperties\":2} app/");
    desk.kv("put app/db.toml password='leak'\n");
    desk.write("in/db.toml", "a=1\npassword='leak'\n");
    desk.kv("push -draft=first in app");
    desk.write("in/db.toml", "password='other'\n");
    desk.kv("push -draft=second in app");
    desk.kv("put app/db.toml password='leak'\nz=1\n");
    let refusal = desk.exits(1, "draft publish app first");
    has(&desk.exits(1, &format!("draft publish {} app first", after(&refusal, "add: "))), "Invalid value");
    desk.kv("put app/db.toml password='new'\n");
    has(&desk.kv("diff -draft=second app"), "the same lines");
    desk.kv("erase app/db.toml leak");
    has(&desk.kv("diff -draft=second app"), "no common base is stored");
}

#[test]
fn an_inner_rule_escapes_with_a_warning_and_only_adds_to_an_inherited_one() {
    let desk = Desk::new();
    desk.kv("rule set -versions=0 app/db/");
    has(&desk.kv("rule set -format=json app/"), "\"app/db/\" has a rule of its own, and so escapes -format");
    desk.kv("put app/db/password 1234");
    assert_eq!(desk.kv("rule set -secret -review -format=json -inherit app/"), "Success! Set the rule of: app/\n");
    has(&desk.exits(1, "put app/db/password 5678"), "Review required");
    desk.write("in/db/new", "5678");
    has(&desk.kv("push -draft=d in app"), "added app/db/new\n  (secret;");
    desk.write("in/db/new", "{");
    has(&desk.exits(1, "push -draft=d in app"), "Invalid value");
    let inherited = "versions=50 format=json secret review inherit\n";
    has(&desk.kv("log app/db/"), &format!("format=json -> {inherited}wrote app/db/password\n"));
    has(&desk.exits(1, "rule delete app/"), "keep 50 versions, and would keep 0");
    desk.kv("rule delete -drop-versions app/");
    let log = desk.kv("log app/db/");
    has(&log, &format!("deleted the rule of \"app/\": {inherited}"));
    assert!(!log.contains("wrote"), "{log}");
}

#[test]
fn a_colleague_replaces_a_draft_only_on_purpose_and_only_the_role_publishes() {
    const ROOT: &str = "10000000-0000-4000-8000-000000000001";
    let acl = format!(
        "-hcl=acl {{ enabled = true, default_policy = \"allow\", tokens {{ initial_management = {ROOT:?} }} }}"
    );
    let desk = Desk { agent: Agent::start(&["-dev", &acl]), dir: tempfile::tempdir().unwrap() };
    let create = |kind: &str, body: serde_json::Value| {
        desk.agent.put(&format!("/v1/acl/{kind}?token={ROOT}"), body.to_string()).json()["SecretID"].take()
    };
    let by = |token: &serde_json::Value, line: &str| {
        both(&desk.command(line).env("CONSUL_HTTP_TOKEN", token.as_str().unwrap()).output().unwrap())
    };
    has(&desk.exits(1, "rule set -review -publisher=release app/"), "there is no role");
    create("role", json!({"Name": "release"}));
    create("role", json!({"Name": "team"}));
    desk.kv("rule set -review -publisher=team app/db/");
    desk.kv("rule set -review -publisher=release app/");
    let [first, second] = ["first", "second"].map(|name| create("token", json!({"Description": name})));
    desk.write("in/db/pool", "5");
    has(&by(&first, "push -draft=fix in app"), "Success");
    has(&by(&second, "push -draft=fix in app"), "somebody else has stored a draft \"fix\" (author: \"first\")");
    let stored = by(&second, "push -draft=fix -replace in app");
    let publish = format!("draft publish -revision={} app fix", after(&stored, "as revision "));
    let (release, team) = (json!({"Name": "release"}), json!({"Name": "team"}));
    has(&by(&create("token", json!({"Roles": [team]})), &publish), "only a token with the role \"release\"");
    has(&by(&create("token", json!({"Roles": [release]})), &publish), "only a token with the role \"team\"");
    has(&by(&create("token", json!({"Roles": [release, team]})), &publish), "Success");
}

#[test]
fn a_promotion_is_a_draft_without_what_belongs_to_one_environment() {
    let desk = Desk::new();
    for pair in [
        "test/routes new",
        "test/db.yaml test",
        "test/tls/a.pem x",
        "app/routes old",
        "app/db.yaml live",
        "app/b.pem y",
        "app/unused z",
    ] {
        desk.kv(&format!("put {pair}"));
    }
    desk.kv("rule set -secret test/tls/");
    has(&desk.exits(1, "promote test app"), "\"tls/a.pem\" is secret");
    has(&desk.exits(1, "promote -prune tset app"), "there is no key under");
    has(&desk.exits(1, "promote test test/tls"), "overlap");
    has(&desk.kv("promote -only=routes -exclude=db.yml test app"), "\"db.yml\" matches no file");
    has(&desk.kv("draft list"), "promote-");
    let promote = "promote -brief -prune -draft=d -exclude=db.yaml -exclude=*.pem test app";
    has(&desk.kv(promote), "changed app/routes\ndeleted app/unused\n0 added, 1 changed, 1 deleted.");
    assert_eq!(desk.kv("get app/routes"), "old\n");
    desk.kv("draft publish app d");
    assert_eq!(desk.kv("get -recurse app/"), "app/b.pem:y\napp/db.yaml:live\napp/routes:new\n");
    has(&desk.kv(promote), "No differences");
}

#[test]
fn a_pattern_behind_a_wider_one_gets_a_warning() {
    let desk = Desk::new();
    for (wide, narrow) in [("*.csv", "prices/*.csv"), ("a", "/a"), ("db/", "db/*.yml")] {
        let set =
            |first, second| desk.kv(&format!("rule set -file={first},format=none -file={second},format=csv app/"));
        has(&set(wide, narrow), "hides the pattern");
        assert!(!set(narrow, wide).contains("Warning"), "{wide}");
    }
}

#[test]
fn a_second_push_of_a_draft_names_each_later_change_that_it_overwrites() {
    let desk = Desk::new();
    desk.write("in/theirs", "old");
    desk.kv("push in app");
    desk.write("in/mine", "1");
    desk.kv("push -draft=d in app");
    desk.kv("put app/theirs hotfix");
    has(&desk.kv("push -draft=d in app"), "\"app/theirs\" has changed since your last draft");
    desk.kv("put app/theirs old");
    assert!(!desk.kv("push -draft=d in app").contains("Warning"));
}
