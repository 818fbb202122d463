//! `quorate kv restore`: the keys under a prefix come out of a backup, and all else stays as it is.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::encrypted_backups::{RECIPIENTS, SECRETS};
use super::etcd::ACL;
use crate::support::{Agent, Client, wait_until};

/// The flags that Consul's clients give the keys of a semaphore.
const SEMAPHORE: u64 = 0xe0f6_9a2b_aa41_4de0;

struct Setup {
    _agent: Agent,
    root: Client,
    dir: TempDir,
}

impl Setup {
    fn new() -> Setup {
        let agent = Agent::start(&["-dev", ACL]);
        Setup { root: agent.client("root"), _agent: agent, dir: tempfile::tempdir().unwrap() }
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    /// Saves a backup, and returns its path.
    fn save(&self) -> String {
        fs::write(self.path("backup"), self.root.backup()).unwrap();
        self.path("backup")
    }

    fn delete(&self, key: &str) {
        self.root.must("DELETE", &format!("/v1/kv/{key}"), "");
    }
}

#[track_caller]
fn refuses(client: &Client, words: &str, reason: &str) {
    let before = client.get("/v1/kv/?recurse");
    let error = client.run(words).unwrap_err();
    assert!(error.contains(reason), "{words}: {error}");
    assert_eq!(client.get("/v1/kv/?recurse"), before, "{words}");
}

#[test]
fn a_prefix_comes_back_as_one_revision_and_all_else_stays() {
    let setup = Setup::new();
    let root = &setup.root;
    let session = root.create_session("");
    for key in ["app/lost?flags=7", "app/changed", "app/same", "apple", "app/held-then", "app/held-now"] {
        root.put(&format!("/v1/kv/{key}"), "old");
    }
    root.put(&format!("/v1/kv/app/slots/.lock?flags={SEMAPHORE}"), "old");
    root.put("/v1/kv/app/plain/.lock", "old");
    root.put(&format!("/v1/kv/app/held-then?acquire={session}"), "old");
    let backup = setup.save();

    root.put(&format!("/v1/kv/app/held-then?release={session}"), "new");
    root.put(&format!("/v1/kv/app/leader?acquire={session}"), "new");
    root.put(&format!("/v1/kv/app/held-now?acquire={session}"), "new");
    for key in ["app/changed", "app/later", "apple", "app/plain/.lock"] {
        root.put(&format!("/v1/kv/{key}"), "new");
    }
    setup.delete("app/lost");
    setup.delete("app/slots/.lock");
    let others = || {
        let keys = ["app/same", "apple", "app/held-then", "app/held-now", "app/leader", "app/plain/.lock"];
        (keys.map(|key| root.get(&format!("/v1/kv/{key}"))), root.get("/v1/session/list"))
    };
    let before = others();

    refuses(root, &format!("kv restore {backup} app/"), "app/held-now");
    let diff = root.run(&format!("kv restore -partial -dry-run {backup} app")).unwrap();
    assert!(diff.contains("added app/lost") && diff.contains("  -new\n  +old\n"), "{diff}");
    assert_eq!(root.value("app/lost"), "status 404");
    root.run(&format!("kv restore -partial {backup} app")).unwrap();
    let [lost, changed] = ["lost", "changed"].map(|name| root.get(&format!("/v1/kv/app/{name}"))[0].clone());
    assert_eq!((&lost["Flags"], &lost["ModifyIndex"]), (&json!(7), &changed["ModifyIndex"]));
    assert_eq!(["app/lost", "app/changed", "app/later"].map(|key| root.value(key)), ["old", "old", "new"]);

    root.run(&format!("kv restore -partial -prune {backup} app/")).unwrap();
    assert_eq!(["app/later", "app/slots/.lock"].map(|key| root.value(key)), ["status 404"; 2]);
    assert_eq!(others(), before);
}

#[test]
fn a_slip_changes_nothing() {
    let (setup, other) = (Setup::new(), Setup::new());
    let root = &setup.root;
    root.put("/v1/kv/app/seen", "old");
    other.root.put("/v1/kv/app/seen", "other");
    let (backup, foreign) = (setup.save(), other.save());
    for key in ["app/seen", "app/hidden", "later/key"] {
        root.put(&format!("/v1/kv/{key}"), "new");
    }
    refuses(root, &format!("kv restore -prune {backup} /"), "-all-keys");
    refuses(root, &format!("kv restore -prune {backup} later/"), "no key to restore");
    refuses(root, &format!("kv restore -only=hidden {backup} app/"), "the backup has no key");
    refuses(root, &format!("kv restore {foreign} app/"), "-other-cluster");
    refuses(root, &format!("kv restore -base=2 {backup} app/"), "the folder has revision");
    refuses(root, &format!("kv restore -lock=job -fence=1 {backup} app/"), "Fenced off");

    // A team needs only its keys.
    let rules = r#"key_prefix "app/" { policy = "write" } key "app/hidden" { policy = "deny" }"#;
    root.put("/v1/acl/policy", json!({"Name": "team", "Rules": rules}));
    let team = root.with(&root.create_token_with(json!({"Policies": [{"Name": "team"}]})).secret);
    refuses(&team, &format!("kv restore -prune {backup} app/"), "-partial");
    team.run(&format!("kv restore -prune -partial {backup} app/")).unwrap();
    assert_eq!(["app/seen", "app/hidden"].map(|key| root.value(key)), ["old", "new"]);
    root.run(&format!("kv restore -other-cluster {foreign} app/")).unwrap();
    assert_eq!(root.value("app/seen"), "other");
}

#[test]
fn the_rules_of_the_folder_hold_and_no_secret_is_printed() {
    let setup = Setup::new();
    let root = &setup.root;
    root.put("/v1/folder/rule/app/then/", json!({"Secret": true}));
    for key in ["app/then/key", "app/now/key", "json/key", "reviewed/key"] {
        root.put(&format!("/v1/kv/{key}"), "hunter2");
    }
    let (backup, identity) = (setup.path("backup.age"), setup.path("identity"));
    fs::write(&identity, SECRETS[0]).unwrap();
    root.must_run(&format!("snapshot save -recipient={} {backup}", RECIPIENTS[0]));
    let restore = |rest: &str| format!("kv restore -identity={identity} {}", rest.replace('@', &backup));
    root.must("DELETE", "/v1/folder/rule/app/then/", "");
    for key in ["app/then/key", "app/then/later", "app/now/key", "json/key", "reviewed/key"] {
        root.put(&format!("/v1/kv/{key}"), "31337");
    }
    root.put("/v1/folder/rule/app/now/", json!({"Secret": true}));
    root.put("/v1/folder/rule/json/", json!({"Format": "json"}));
    root.put("/v1/folder/rule/reviewed/", json!({"Review": true, "Versions": 5}));

    let diff = root.run(&restore("-dry-run -prune @ app/")).unwrap();
    assert!(diff.contains("2 changed, 1 deleted") && !diff.contains("hunter2") && !diff.contains("31337"), "{diff}");
    let data = root.run(&restore("-format=json -prune @ app/")).unwrap();
    assert!(!data.contains("\"Value\""), "{data}");
    assert_eq!(root.value("app/then/key"), "hunter2");

    refuses(root, &restore("@ json/"), "json/key");
    refuses(root, &restore("@ reviewed/"), "review");
    root.run(&restore("-draft=back @ reviewed/")).unwrap();
    assert_eq!(root.value("reviewed/key"), "31337");
    assert_eq!(root.get("/v1/folder/drafts/reviewed/")[0]["Name"], "back");
}

#[test]
fn an_erased_value_stays_away_and_an_expiring_one_needs_its_name() {
    let setup = Setup::new();
    let root = &setup.root;
    root.put("/v1/folder/rule/app/", json!({"Versions": 9}));
    for key in ["password", "lost", "expiring?expire=1h", "expired"] {
        root.put(&format!("/v1/kv/app/{key}"), key);
    }
    let backup = setup.save();
    root.put("/v1/kv/app/password", "new");
    root.must_run("kv erase app/password password");
    root.put("/v1/kv/app/expired?expire=1s", "expired");
    // Only a later value of this key is erased.
    root.put("/v1/kv/app/lost", "leak");
    setup.delete("app/lost");
    root.must_run("kv erase app/lost leak");
    setup.delete("app/expiring");
    wait_until("the expiry", || root.value("app/expired") == "status 404");

    refuses(root, &format!("kv restore {backup} app/"), "value of app/password");
    let done = root.must_run(&format!("kv restore -format=json -partial -prune {backup} app/"));
    let done: Value = serde_json::from_str(&done).unwrap();
    assert_eq!(done["Changes"].as_array().unwrap().len(), 1, "{done}");
    assert_eq!(root.get("/v1/kv/app/?keys"), json!(["app/lost", "app/password"]));
    assert_eq!(root.value("app/password"), "new");
    refuses(root, &format!("kv restore -only=password {backup} app/"), "-undo-erasures");
    root.run(&format!("kv restore -only=expired {backup} app/")).unwrap();
    assert_eq!(root.value("app/expired"), "expired");
}

#[test]
fn an_erasure_counts_without_versions_and_in_a_whole_restore() {
    let setup = Setup::new();
    let root = &setup.root;
    root.put("/v1/kv/first", "");
    let early = root.backup();
    for key in ["app/db/password", "plain/lost", "app/same"] {
        root.put(&format!("/v1/kv/{key}"), "hunter2");
    }
    let backup = setup.save();
    root.put("/v1/kv/app/db/password", "new");
    // This erasure drops the history, so the next one finds nothing. Only the backup still has the leak.
    root.put("/v1/kv/other", "leak");
    setup.delete("other");
    root.must_run("kv erase other leak");
    assert!(root.must_run("kv erase -recurse app/d hunter2").contains("Nothing to erase"));
    setup.delete("plain/lost");

    for folder in ["app/", "app/db/"] {
        refuses(root, &format!("kv restore {backup} {folder}"), "value of app/db/password");
    }
    root.must_run(&format!("kv restore {backup} plain/"));
    assert_eq!(root.value("plain/lost"), "hunter2");
    refuses(root, &format!("snapshot restore {backup}"), "-undo-erasures");
    assert!(root.must_run(&format!("snapshot restore -dry-run {backup}")).contains("-undo-erasures"));

    // A backup from after the erasure needs no flag, and neither does one without such a key. No restore forgets it.
    let later = setup.path("later");
    fs::write(&later, root.backup()).unwrap();
    root.must("PUT", "/v1/snapshot", &early);
    refuses(root, &format!("kv restore {backup} app/"), "value of app/db/password");
    root.must_run(&format!("kv restore {later} app/"));
    root.must_run(&format!("snapshot restore {later}"));

    root.must_run(&format!("kv restore -undo-erasures {backup} app/"));
    assert_eq!(root.value("app/db/password"), "hunter2");
    root.must_run(&format!("snapshot restore -undo-erasures {backup}"));
}

#[test]
fn a_key_loses_the_expiry_that_it_has_got_since_the_backup() {
    let setup = Setup::new();
    let root = &setup.root;
    root.put("/v1/folder/rule/reviewed/", json!({"Versions": 5}));
    for key in ["app/key", "app/meant?expire=1h", "reviewed/key"] {
        root.put(&format!("/v1/kv/{key}"), "same");
    }
    let backup = setup.save();
    for key in ["app/key", "reviewed/key"] {
        root.put(&format!("/v1/kv/{key}?expire=1h"), "same");
    }
    let expiring = || root.get("/v1/folder/removals/")["Expiring"].clone();

    let diff = root.must_run(&format!("kv restore -dry-run {backup} app/"));
    assert!(diff.contains("changed app/key\n  expires: yes -> no\n0 added, 1 changed"), "{diff}");
    assert_eq!(expiring(), json!(["app/key", "app/meant", "reviewed/key"]));
    root.must_run(&format!("kv restore {backup} app/"));
    root.must_run(&format!("kv restore -draft=back {backup} reviewed/"));
    root.must("PUT", "/v1/folder/draft/reviewed/?name=back", "");
    assert_eq!(expiring(), json!(["app/meant"]));
}

#[test]
fn a_key_comes_back_above_a_newer_one_unless_a_rule_makes_them_files() {
    let setup = Setup::new();
    let root = &setup.root;
    root.put("/v1/folder/rule/files/", json!({"Versions": 5}));
    for key in ["plain/state", "files/state"] {
        root.put(&format!("/v1/kv/{key}"), "saved");
    }
    let backup = setup.save();
    for key in ["plain/state", "files/state"] {
        setup.delete(key);
        root.put(&format!("/v1/kv/{key}/staging"), "newer");
    }
    refuses(root, &format!("kv restore {backup} files/"), "cannot both be files");
    root.must_run(&format!("kv restore {backup} plain/"));
    assert_eq!(root.get("/v1/kv/plain/?keys"), json!(["plain/state", "plain/state/staging"]));
}
