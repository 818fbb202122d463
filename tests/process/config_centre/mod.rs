//! The commands for folders of configuration, with a real agent and real directories.

mod drafts;
mod files;
mod import;
mod locks;
mod permissions;
mod protections;
mod rollouts;
mod sync;

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Output};

use crate::support::{Agent, Process, program, stderr, stdout, wait_until};

/// An agent, and a directory in which commands run.
struct Desk {
    agent: Agent,
    dir: tempfile::TempDir,
}

impl Desk {
    fn new() -> Desk {
        Desk { agent: Agent::start(&["-dev"]), dir: tempfile::tempdir().unwrap() }
    }

    fn path(&self, name: &str) -> std::path::PathBuf {
        self.dir.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    fn read(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.path(name)).ok()
    }

    /// `quorate kv` with these words. In a word, `_` stands for a space.
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(program());
        command.arg("kv").args(line.split(' ').map(|word| word.replace('_', " "))).current_dir(self.dir.path());
        command.env("QUORATE_HTTP_ADDR", self.agent.http.to_string()).env("SHELL", "/bin/sh");
        command
    }

    /// Starts a command whose output goes to the file `log`.
    fn spawn(&self, line: &str) -> Process {
        let log = std::fs::File::create(self.path("log")).unwrap();
        Process::spawn(self.command(line).stdout(log.try_clone().unwrap()).stderr(log))
    }

    /// Returns both outputs.
    #[track_caller]
    fn exits(&self, code: i32, line: &str) -> String {
        let output = self.command(line).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {}", both(&output));
        both(&output)
    }

    #[track_caller]
    fn kv(&self, line: &str) -> String {
        self.exits(0, line)
    }

    fn revision(&self) -> u64 {
        self.agent.get("/v1/folder/content/app/").json()["Revision"].as_u64().unwrap()
    }
}

fn both(output: &Output) -> String {
    stdout(output) + &stderr(output)
}

#[track_caller]
fn has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

#[test]
fn the_example_rolls_out_refuses_tries_a_canary_and_rolls_back() {
    let output = Command::new(Path::new("examples/config-rollout")).arg(program()).output().unwrap();
    let text = both(&output);
    assert!(output.status.success(), "{text}");
    has(&text, "web-1 failed: the command exited with 1: the database allows 100 connections, not 500");
    has(&text, "web-1 has tried the pools 10 500 10 50 10\nweb-2 has tried the pools 10 50 10\n");
}

#[test]
fn a_push_writes_what_its_diff_shows_and_a_rollback_undoes_it() {
    let desk = Desk::new();
    desk.kv("rule set -format=auto app/");
    desk.kv("put -flags=7 -message=größer_%20 app/a.json 1");
    desk.kv("put app/old x");
    desk.kv("put apple 1");
    let first = desk.revision();
    desk.write("in/a.json", "2");
    desk.write("in/sub/b", "b\x1b[2J\n");
    desk.write("in/.git/HEAD", "left out");

    let diff = "changed app/a.json\n  @@ -1 +1 @@\n  -1\n  +2\ndeleted app/old\n  @@ -1 +0,0 @@\n  -x\n\
                added app/sub/b\n  @@ -0,0 +1 @@\n  +b\\u{1b}[2J\n1 added, 1 changed, 1 deleted.\n";
    assert_eq!(desk.exits(2, "diff -exit-code -dir=in app"), diff);
    has(&desk.kv("push -dry-run in app"), "Keys without a file stay: 1");
    has(&desk.exits(1, &format!("push -base={} in app", first - 1)), "and not");
    assert_eq!(desk.revision(), first);

    has(&desk.kv(&format!("push -prune -base={first} -message=second in app")), diff);
    assert_eq!(desk.kv(&format!("diff -from={first} app")), diff);
    has(&desk.kv("log -limit=1 app/"), "    second\nwrote app/a.json\ndeleted app/old\nwrote app/sub/b\n");
    has(&desk.kv("log -limit=1 -patch app/"), diff);
    has(&desk.kv("log app/a.json"), "    größer %20\n");
    assert_eq!(desk.agent.get("/v1/kv/app/a.json").json()[0]["Flags"], 7);
    assert_eq!(desk.kv("push in app"), "No differences.\n");
    has(&desk.kv("diff -brief -to-prefix=other app"), "0 added, 0 changed, 2 deleted.");

    desk.kv(&format!("rollback -to={first} -only=old app"));
    assert_eq!(desk.kv("get -recurse -keys app/"), "app/a.json\napp/old\napp/sub/\n");
    desk.kv(&format!("rollback -to={first} app"));
    assert_eq!(desk.kv("get -recurse app"), "app/a.json:1\napp/old:x\napple:1\n");
}

#[test]
fn a_push_that_names_its_datacenter_can_be_larger_than_a_transaction() {
    let desk = Desk::new();
    for name in ["in/a", "in/b", "in/c"] {
        desk.write(name, &"x".repeat(500_000));
    }
    has(&desk.kv("push -brief -datacenter=dc1 in app"), "3 added");
    assert_eq!(desk.agent.get("/v1/kv/app/c?raw").body.len(), 500_000);
}

#[test]
fn a_push_refuses_an_empty_directory_and_a_link_that_leaves_it() {
    let desk = Desk::new();
    fs::create_dir(desk.path("in")).unwrap();
    has(&desk.exits(1, "push -prune in app"), "has no files");
    desk.write("outside", "private");
    symlink("../outside", desk.path("in/link")).unwrap();
    has(&desk.exits(1, "push in app"), "the link in/link leaves in");
    fs::remove_file(desk.path("in/link")).unwrap();
    desk.write("in/.git/config", "private");
    symlink(".git/config", desk.path("in/link")).unwrap();
    has(&desk.exits(1, "push in app"), "leads into .git");
}

#[test]
fn a_file_becomes_a_directory_or_the_reverse_only_with_prune() {
    let desk = Desk::new();
    desk.write("file/conf", "1");
    desk.write("directory/conf/a", "1");
    desk.kv("push file app");
    for dir in ["directory", "file"] {
        has(&desk.exits(1, &format!("push -dry-run {dir} app")), "cannot both be files");
        let before = desk.revision();
        desk.kv(&format!("push -prune {dir} app"));
        let only = if dir == "file" { "conf/a" } else { "conf" };
        has(&desk.exits(1, &format!("rollback -to={before} -only={only} app")), "cannot both be files");
    }
}

#[test]
fn a_key_that_already_collides_can_still_be_changed() {
    let desk = Desk::new();
    desk.kv("put app/conf 1");
    desk.kv("put app/conf/a 1");
    desk.write("in/conf/a", "2");
    desk.kv("push in app");
    assert_eq!(desk.kv("get app/conf/a").trim(), "2");
}

#[test]
fn secrets_are_masked_until_asked_for_and_can_be_erased() {
    let desk = Desk::new();
    desk.kv("rule set app/");
    desk.kv("rule set -secret app/keys/");
    has(&desk.kv("rule list"), "app/keys/  50        -       -       yes     -");
    desk.kv("put app/plain 1");
    let first = desk.revision();
    desk.write("in/keys/db", "password=hunter2;");
    for line in ["diff -dir=in app", "push in app", &format!("diff -from={first} app"), "log -patch app/"] {
        let text = desk.kv(line);
        has(&text, "added app/keys/db\n  (secret;");
        assert!(!text.contains("hunter2"), "{line}: {text}");
    }
    has(&desk.kv("log -patch -show-secrets app/"), "+password=hunter2;");

    desk.write("leaked", "hunter2\n");
    desk.exits(1, "erase app/keys/db @leaked");
    desk.kv("put app/keys/db new");
    desk.write("in/new", "half of a change");
    desk.kv("push -draft=d in app");
    has(&desk.kv("erase app/keys/db @leaked"), "Discarded the draft \"d\"");
    assert_eq!(desk.agent.get("/v1/folder/drafts/app/").text(), "[]");
    let log = desk.kv("log -patch -show-secrets app/");
    assert!(!log.contains("hunter2"), "{log}");
    desk.kv("put app/plain 2");
    has(&desk.exits(1, &format!("rollback -to={} app", first + 1)), "erased");
    has(&desk.kv(&format!("rollback -to={} -only=plain app", first + 1)), "+1");
    has(&desk.exits(1, "rule delete app/keys"), "no rule has the prefix");
    desk.kv("rule delete app/keys/");
}

#[test]
fn a_rule_that_keeps_no_versions_unasked_says_so() {
    let desk = Desk::new();
    assert!(!desk.kv("rule set -versions=0 app/").contains("Warning"));
    assert!(desk.kv("rule set app/db/").contains("no versions are kept"));
}

#[test]
fn a_rule_without_a_number_of_versions_deletes_none() {
    let desk = Desk::new();
    desk.kv("rule set -versions=100 app/");
    for value in 0..60 {
        desk.agent.put("/v1/kv/app/db/pool", value.to_string());
    }
    for (rule, kept) in [("-format=auto app/", 60), ("-secret app/db/", 60), ("-versions=3 app/db/", 3)] {
        desk.kv(&format!("rule set {rule}"));
        assert_eq!(desk.agent.get("/v1/folder/log/app/?limit=100").json().as_array().unwrap().len(), kept, "{rule}");
    }
}

#[test]
fn a_file_from_windows_has_a_diff_and_its_leak_is_erased() {
    let desk = Desk::new();
    desk.kv("rule set -format=auto app/");
    fs::create_dir(desk.path("in")).unwrap();
    let wide = |text: &str| Vec::from_iter(format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes));
    let push = |name: &str, bytes: &[u8]| {
        fs::write(desk.path("in").join(name), bytes).unwrap();
        desk.kv("push in app")
    };
    push("a.yaml", &wide("a: 1\r\nb: hunter2\r\n"));
    has(&push("a.yaml", &wide("a: 1\r\nb: new\r\n")), "   a: 1\n  -b: hunter2\n  +b: new\n");
    fs::write(desk.path("leak"), wide("hunter2\r\n")).unwrap();
    has(&desk.kv("erase app/a.yaml @leak"), "Old values erased: 1");
    has(&push("a.yaml", b"a: 1\r\nb: new\r\n"), "  encoding: UTF-16LE -> UTF-8\n0 added");
    has(&push("a.yaml", b"a: 1\r\nb: new\n"), "  -b: new\\r\n  +b: new\n");
    has(&push("b.csv", b"K\xf6ln;1\n"), "  +K\u{fffd}f6ln;1\n");
    let diff = push("b.csv", b"K\xe4ln;1\n");
    has(&diff, "name the encoding in the rule");
    has(&diff, "  -K\u{fffd}f6ln;1\n  +K\u{fffd}e4ln;1\n");
}

#[test]
fn only_the_draft_that_was_reviewed_is_published() {
    let desk = Desk::new();
    desk.write("in/a", "1");
    desk.kv("push -draft=d in app");
    let reviewed = desk.agent.get("/v1/folder/drafts/app/").json()[0]["Revision"].clone();
    has(&desk.kv("diff -draft=d app"), &format!("has revision {reviewed}.\nadded app/a\n"));
    desk.write("in/a", "2");
    desk.kv("push -draft=d -message=again in app");
    has(&desk.kv("draft list"), "again");
    has(&desk.exits(1, &format!("draft publish -revision={reviewed} app d")), "review it again");
    has(&desk.exits(1, "draft discard app e"), "has no draft");
    desk.exits(1, "get app/a");
    has(&desk.exits(1, "draft publish -wait -timeout=1ms app d"), "0 of 1 hosts have");
    assert_eq!(desk.kv("get app/a"), "2\n");
}

#[test]
fn a_key_expires() {
    let desk = Desk::new();
    has(&desk.exits(1, "put -expire=0s k v"), "-expire must be above 0");
    desk.kv("put -expire=1h stays v");
    desk.kv("put -expire=1s k v");
    wait_until("the key to expire", || desk.agent.get("/v1/kv/k").status == 404);
    assert_eq!(desk.kv("get stays"), "v\n");
}

#[test]
fn drafts_that_only_delete_cannot_fill_a_full_cluster() {
    let desk = Desk::new();
    desk.kv("put app/a 1");
    assert!(desk.agent.run(&["operator", "cluster", "set", "-quota-bytes=1"]).status.success());
    let names = Vec::from_iter((0..100).map(|number| format!("app/{number}{}", "x".repeat(4_000))));
    let store = |draft| {
        let body = serde_json::json!({"Draft": format!("d{draft}"), "Delete": names});
        desk.agent.put("/v1/folder/content/app/", body.to_string())
    };
    assert_eq!(store(0).status, 200, "{:?}", store(0));
    assert!((1..30).any(|draft| store(draft).text().contains("quota")));
}

#[test]
fn neither_a_push_nor_a_rollback_takes_a_lock_away() {
    let desk = Desk::new();
    desk.kv("rule set app/");
    desk.kv("put app/a 1");
    let before = desk.revision();
    desk.kv(&format!("put -flags={} app/leader/.lock held", quorate::client::lock::LOCK_FLAGS));
    desk.write("in/a", "2");
    for line in ["push -prune in app".into(), format!("rollback -to={before} app")] {
        desk.kv(&line);
        assert_eq!(desk.kv("get app/leader/.lock").trim(), "held");
    }
}

#[test]
fn a_file_does_not_replace_the_key_of_a_lock_and_is_no_difference() {
    let desk = Desk::new();
    let flags = quorate::client::lock::SEMAPHORE_FLAGS;
    desk.kv(&format!("put -flags={flags} app/pool/.lock held"));
    desk.write("in/a", "1");
    desk.write("in/pool/.lock", "synced earlier");
    desk.kv("push -prune in app");
    assert_eq!(desk.kv("get app/pool/.lock").trim(), "held");
    assert_eq!(desk.agent.get("/v1/kv/app/pool/.lock").json()[0]["Flags"], flags);
    desk.kv("diff -exit-code -dir=in app");
    desk.write("other/pool", "a file in place of the lock's directory");
    has(&desk.exits(1, "push -prune other app"), r#"the lock "app/pool/.lock" and a new key"#);
}
