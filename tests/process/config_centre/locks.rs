//! Locks are no configuration: changes of a folder leave their keys alone, and an election changes no folder.

use serde_json::json;

use super::{Desk, has};

impl Desk {
    /// Takes a lock with a new session, and returns the session.
    fn lock(&self, key: &str) -> String {
        let created = self.agent.put("/v1/session/create", r#"{"LockDelay": "0s"}"#).json();
        let session = created["ID"].as_str().unwrap().to_owned();
        assert_eq!(self.agent.put(&format!("/v1/lock/{key}?session={session}"), "").status, 200);
        session
    }

    /// Elects a leader that writes its name into its key, without flags.
    fn elect(&self, key: &str, name: &str) -> String {
        let session = self.lock(key);
        self.kv(&format!("put {key} {name}"));
        session
    }

    fn end(&self, session: &str) {
        assert_eq!(self.agent.put(&format!("/v1/session/destroy/{session}"), "").status, 200);
    }

    fn holder(&self, key: &str) -> serde_json::Value {
        self.agent.get(&format!("/v1/kv/{key}")).json()[0]["Session"].clone()
    }
}

#[test]
fn no_change_of_a_folder_ends_an_election_and_each_names_its_key() {
    let desk = Desk::new();
    desk.kv("put app/a 1");
    desk.kv("put staging/a 3");
    let before = desk.revision();
    let leader = desk.elect("app/leader", "a");
    desk.elect("staging/chief", "b");
    desk.write("in/a", "2");
    for line in ["push -prune in app".into(), format!("rollback -to={before} app")] {
        has(&desk.kv(&line), "Skipped app/leader, because a lock uses this key.");
    }
    let promoted = desk.kv("promote -prune -draft=d staging app");
    has(&promoted, "Skipped app/leader,");
    has(&promoted, "Skipped staging/chief,");
    desk.kv("draft publish app d");

    // A client that knows nothing of locks.
    let response = desk.agent.put("/v1/folder/content/app/", json!({"Delete": ["app/leader"]}).to_string());
    assert_eq!(response.json()["Skipped"], json!(["app/leader"]));
    assert_eq!(desk.holder("app/leader"), leader);
    assert_eq!(desk.kv("get -recurse app"), "app/a:3\napp/leader:a\n");
}

#[test]
fn a_rollback_brings_back_no_key_of_a_lock() {
    let desk = Desk::new();
    desk.kv("rule set app/");
    desk.kv("put app/a 1");
    desk.end(&desk.elect("app/leader", "a"));
    desk.kv("put app/a 2");
    let then = desk.revision();
    desk.kv("delete app/leader");
    desk.kv("put app/a 3");
    desk.kv(&format!("rollback -to={then} app"));
    assert_eq!(desk.kv("get -recurse app"), "app/a:2\n");
}

#[test]
fn a_locked_file_stays_on_the_hosts_and_an_election_never_gets_there() {
    let desk = Desk::new();
    let sync = "sync -once app out echo_run_>>runs";
    desk.kv("put app/a 1");
    desk.kv(sync);
    for name in ["a", "b"] {
        for session in [desk.elect("app/leader", name), desk.lock("app/a")] {
            desk.kv(sync);
            desk.end(&session);
            desk.kv(sync);
        }
    }
    assert_eq!(
        [desk.read("runs"), desk.read("out/a"), desk.read("out/leader")],
        [Some("run\n".into()), Some("1".into()), None]
    );

    // The name is not lost for files.
    desk.write("in/leader", "b");
    desk.kv("push in app");
    desk.kv(sync);
    assert_eq!(desk.read("out/leader").unwrap(), "b");
}

#[test]
fn a_change_skips_a_locked_file_only_on_request() {
    let desk = Desk::new();
    desk.kv("put app/a 1");
    let session = desk.lock("app/a");
    desk.write("in/a", "2");
    has(&desk.exits(1, "push in app"), "A lock uses the file");
    let pushed = desk.kv("push -partial in app");
    has(&pushed, "Skipped app/a,");
    has(&pushed, "Nothing was written.");

    desk.write("in/b", "2");
    for draft in ["early", "late"] {
        desk.kv(&format!("push -draft={draft} in app"));
    }
    has(&desk.kv("diff -draft=early app"), "Publishing skips this key while a lock uses it: app/a");
    has(&desk.exits(1, "draft publish app early"), "A lock uses the file");
    has(&desk.kv("draft publish -partial app early"), "Skipped app/a,");
    assert_eq!(desk.kv("get -recurse app"), "app/a:1\napp/b:2\n");
    desk.end(&session);
    desk.kv("draft publish app late");
    assert_eq!(desk.kv("get app/a").trim(), "2");
}

#[test]
fn an_election_outdates_no_base_and_no_rollout() {
    for has_versions in [false, true] {
        let desk = Desk::new();
        if has_versions {
            desk.kv("rule set app/");
        }
        desk.kv("put app/a 1");
        desk.kv("sync -once -host=web app out");
        let base = desk.revision();
        desk.elect("app/leader", "a");
        assert_eq!(desk.revision() == base, has_versions);
        has(&desk.kv("status app"), "1 of 1 hosts have");
        desk.write("in/a", "2");
        has(&desk.kv(&format!("push -base={base} in app")), "Success!");
        has(&desk.exits(1, &format!("push -base={base} in app")), "and not");
    }
}
