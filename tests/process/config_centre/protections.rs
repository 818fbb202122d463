//! No command ends a protection, or publishes something, that its user has not named.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use serde_json::{Value, json};

use super::{Desk, has};
use crate::support::{Agent, Cluster, Process, program, stdout, wait_until};

fn protections(desk: &Desk, prefix: &str) -> [Value; 2] {
    let rule = &desk.agent.get(&format!("/v1/folder/content/{prefix}")).json()["Rule"];
    ["Secret", "Review"].map(|field| rule[field].clone())
}

#[test]
fn a_rule_keeps_the_protections_that_it_does_not_name() {
    let desk = Desk::new();
    desk.kv("rule set -secret -review app/");
    desk.kv("rule set -format=json app/");
    desk.kv("rule set -versions=3 app/db/");
    has(&desk.exits(1, "rule set -review=false app/db/"), "hold in all its subfolders");
    assert_eq!(desk.agent.put("/v1/folder/rule/app/", r#"{"Secret": true}"#).status, 400);
    assert_eq!([protections(&desk, "app/"), protections(&desk, "app/db/")], [[true; 2]; 2]);
    has(&desk.exits(1, "put app/db/pool 1"), "Review required");

    desk.kv("rule set -unset=review app/");
    assert_eq!(protections(&desk, "app/db/"), [true, false]);
    has(&desk.exits(1, "put app/db/pool {"), "demands json");
}

#[test]
fn a_restore_keeps_the_protections_that_its_backup_lacks() {
    let desk = Desk::new();
    desk.kv("rule set -format=json app/");
    let backup = desk.agent.get("/v1/snapshot").body;
    desk.kv("rule set -secret -unset=format app/db/");
    assert_eq!(desk.agent.put("/v1/snapshot", &backup).status, 200);
    assert_eq!(protections(&desk, "app/db/"), [true, false]);
    has(&desk.exits(1, "put app/db/pool {"), "demands json");
    assert_eq!(desk.agent.put("/v1/snapshot?undo-revocations", &backup).status, 200);
    assert_eq!(protections(&desk, "app/db/"), [false, false]);
}

#[test]
fn a_private_file_is_pushed_only_as_a_secret_or_on_request() {
    let desk = Desk::new();
    desk.write("in/key", "private");
    fs::set_permissions(desk.path("in/key"), Permissions::from_mode(0o600)).unwrap();
    has(&desk.exits(1, "push in app"), "-include-private");
    assert_eq!(desk.agent.get("/v1/kv/app/key").status, 404);
    desk.kv("push -include-private in shared");
    desk.kv("rule set -secret app/");
    desk.kv("push in app");
}

#[test]
fn a_reviewer_publishes_only_the_draft_that_they_name() {
    let cluster = Cluster::primary(1, &[]);
    let reviewer = cluster.client();
    let author =
        reviewer.with(&reviewer.create_token_with(json!({"Policies": [{"Name": "global-management"}]})).secret);
    reviewer.must_run("kv rule set -review app/");
    let store = |value| {
        author.put("/v1/folder/content/app/", json!({"Draft": "d", "Set": [{"Key": "app/a", "Value": value}]}))["Revision"]
            .clone()
    };
    let (reviewed, swapped) = (store("MQ=="), store("Mg=="));
    has(&reviewer.run("kv draft publish app/ d").unwrap_err(), &format!("add: -revision={swapped}"));
    reviewer.run(&format!("kv draft publish -revision={reviewed} app/ d")).unwrap_err();
    assert_eq!(reviewer.send("PUT", "/v1/folder/draft/app/?name=d", "").status, 400);
    assert_eq!(reviewer.send("GET", "/v1/kv/app/a", "").status, 404);
    reviewer.run(&format!("kv draft publish -revision={swapped} app/ d")).unwrap();
}

#[test]
fn a_merge_needs_an_approval_also_without_a_review() {
    let desk = Desk::new();
    desk.agent.put("/v1/kv/app/a", "1\n2\n3\n");
    desk.write("in/a", "one\n2\n3\n");
    desk.kv("push -draft=d in app");
    desk.agent.put("/v1/kv/app/a", "1\n2\nthree\n");
    let refusal = desk.exits(1, "draft publish app/ d");
    assert_eq!(desk.agent.get("/v1/kv/app/a?raw").text(), "1\n2\nthree\n");
    desk.kv(&format!("draft publish {} app/ d", refusal.rsplit_once("add: ").unwrap().1.trim()));
    assert_eq!(desk.agent.get("/v1/kv/app/a?raw").text(), "one\n2\nthree\n");
}

#[test]
fn a_terminal_shows_a_merge_and_asks() {
    let desk = Desk::new();
    desk.agent.put("/v1/kv/app/a", "1\n2\n3\n");
    desk.write("in/a", "one\n2\n3\n");
    desk.kv("push -draft=d in app");
    desk.agent.put("/v1/kv/app/a", "1\n2\nthree\n");
    for (response, expected) in [("\n", "1\n2\nthree\n"), ("y\n", "one\n2\nthree\n")] {
        desk.write("answer", response);
        let mut script = Command::new("script");
        script.args(["-qc", &format!("'{}' kv draft publish app/ d", program().display()), "/dev/null"]);
        script.env("QUORATE_HTTP_ADDR", desk.agent.http.to_string()).env("NO_COLOR", "1");
        let shown = stdout(&script.stdin(fs::File::open(desk.path("answer")).unwrap()).output().unwrap());
        has(&shown, "+one");
        has(&shown, "Publish this? [y/N]");
        assert_eq!(desk.agent.get("/v1/kv/app/a?raw").text(), expected);
    }
}

#[test]
fn a_rollback_brings_back_an_expired_key_only_by_name() {
    let desk = Desk::new();
    desk.kv("rule set app/");
    desk.agent.put("/v1/kv/app/pool", "5");
    desk.agent.put("/v1/kv/app/debug?expire=1s", "on");
    let revision = desk.revision();
    desk.agent.put("/v1/kv/app/pool?expire=1s", "6");
    wait_until("the expiry", || desk.agent.get("/v1/kv/app/?keys").status == 404);
    has(&desk.kv(&format!("rollback -to={revision} app")), "Skipped app/debug, because it has expired");
    assert_eq!(desk.agent.get("/v1/kv/app/?keys").json(), json!(["app/pool"]));
    desk.kv(&format!("rollback -to={revision} -only=debug app"));
    assert_eq!(desk.agent.get("/v1/kv/app/debug?raw").text(), "on");
}

#[test]
fn a_bound_without_a_type_holds_for_a_number_in_text() {
    let desk = Desk::new();
    desk.kv(r#"rule set -format=auto -schema={"properties":{"pool":{"maximum":100,"multipleOf":5}}} app/"#);
    for (code, value) in [(0, "50"), (0, "auto"), (1, "500"), (1, "7")] {
        desk.exits(code, &format!("put app/db.properties pool={value}"));
    }
}

#[test]
fn the_programs_of_sync_and_watch_reach_the_cluster_of_their_parent() {
    let (desk, other) = (Desk::new(), Agent::start(&["-dev"]));
    other.put("/v1/kv/app/a", "1");
    let address = format!("-http-addr={}", other.http);
    let parents = [vec!["kv", "sync", &address, "app", "out"], vec!["watch", &address, "-type=key", "-key=app/a"]];
    for (number, words) in parents.iter().enumerate() {
        let child = format!("'{}' kv put child/{number}", program().display());
        let mut parent = Command::new(program());
        parent.args(words).arg(child).current_dir(desk.dir.path()).env("SHELL", "/bin/sh");
        let _parent = Process::spawn(parent.env("QUORATE_HTTP_ADDR", desk.agent.http.to_string()));
        wait_until("the child's write", || other.get(&format!("/v1/kv/child/{number}")).status == 200);
    }
}
