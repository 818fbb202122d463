//! What programs find in a synced directory, and what a push takes from a checkout.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::Command;

use super::{Desk, both, has};
use crate::support::wait_until;

impl Desk {
    #[track_caller]
    fn shell(&self, line: &str) -> String {
        let output = Command::new("sh").args(["-ec", line]).current_dir(self.dir.path()).output().unwrap();
        assert!(output.status.success(), "{line}: {}", both(&output));
        both(&output)
    }
}

#[test]
fn a_walker_finds_neither_former_nor_untested_files() {
    let desk = Desk::new();
    desk.write("check", "! grep -r broken out && ! grep broken $QUORATE_SYNC_DIR/a");
    let sync = "sync -once -only-current -check=sh_check app out touch_ran";
    desk.kv("put app/a former");
    desk.kv("sync -once app out");
    // As the last release has left it.
    desk.shell("for name in out/..gen-*.manifest; do mv $name ${name%.manifest}.json; done");
    desk.kv("put app/a current");
    desk.kv(sync);
    assert_eq!(desk.shell("rm ran; find out -name '*.json'; find out -type f -name a | xargs cat"), "current");
    assert_eq!(desk.shell("cat .out.kv-sync/..gen-*/a"), "former");

    desk.kv("put app/a broken");
    has(&desk.exits(1, sync), "the check exited with 1: broken");
    assert_eq!(desk.shell("grep -r broken out .out.kv-sync || cat out/a"), "current");
    assert_eq!(desk.read("ran"), None);
    desk.kv("sync -once app out");
    assert_eq!(desk.shell("ls -A .out.kv-sync"), "");
}

#[test]
fn rejected_files_are_reverted_and_not_tried_again_after_a_restart() {
    for flags in ["-revert", "-revert -only-current"] {
        let desk = Desk::new();
        let sync = format!("sync -once {flags} app out cat_out/sub/a_>>runs;_grep_-q_good_out/sub/a");
        desk.kv("put app/sub/a first,");
        has(&desk.exits(1, &sync), "(reverted)");
        assert_eq!(desk.shell("ls out"), "");
        desk.kv("put app/sub/a good,");
        desk.kv(&sync);
        desk.write("out/sub/foreign", "mine");
        desk.kv("put app/added 1");
        for value in ["bad,", "bad,", "worse,"] {
            desk.kv(&format!("put app/sub/a {value}"));
            has(&desk.exits(1, &sync), "the command exited with 1 (reverted)");
            assert_eq!(desk.shell("ls out; cat out/sub/*"), "sub\ngood,mine");
        }
        assert_eq!(desk.read("runs").unwrap(), "first,good,bad,good,worse,good,");
    }
}

#[test]
fn files_whose_command_has_not_ended_are_reverted_at_a_boot_without_a_cluster() {
    let mut desk = Desk::new();
    desk.kv("put app/a good");
    desk.kv("sync -once app out");
    desk.kv("put app/a untested");
    let sync = "sync -once -revert app out touch_began;_while_test_-e_began;_do_sleep_0.1;_done";
    let running = desk.spawn(sync);
    wait_until("the command", || desk.read("began").is_some());
    drop(running);
    desk.agent.kill();
    assert_eq!(desk.read("out/a").unwrap(), "untested");
    desk.exits(2, sync);
    assert_eq!(desk.read("out/a").unwrap(), "good");
}

#[test]
fn a_folder_that_does_not_exist_is_no_success() {
    let desk = Desk::new();
    has(&desk.exits(1, "status typo"), "there is no key under \"typo/\"");
    has(&desk.exits(1, "sync -once typo out touch_ran"), "there is no file under \"typo/\"");
    assert_eq!(desk.read("ran"), None);
    desk.kv("sync -once -allow-empty typo out");
}

#[test]
fn a_file_is_executable_as_long_as_its_source_is() {
    let desk = Desk::new();
    desk.write("in/run", "#!/bin/sh\n");
    let synced = |mode| {
        fs::set_permissions(desk.path("in/run"), Permissions::from_mode(mode)).unwrap();
        desk.kv("push in app");
        desk.kv("sync -once app out");
        fs::metadata(desk.path("out/run")).unwrap().permissions().mode() & 0o777
    };
    assert_eq!([0o755, 0o644, 0o755].map(|mode| synced(mode) & 0o100), [0o100, 0, 0o100]);
    desk.kv("rule set -secret app/");
    assert_eq!(synced(0o755), 0o700);
    desk.kv("put -flags=7 app/run x");
    has(&desk.kv("push in app"), "\"run\" is not executable on hosts");
}

#[test]
fn a_push_prints_no_ignored_or_private_file() {
    let desk = Desk::new();
    desk.write("repo/.gitignore", "*.env\nbuild/\n");
    desk.write("repo/in/nested/.gitignore", "own\n");
    for name in ["a", "tracked.env", "nested/b"] {
        desk.write(&format!("repo/in/{name}"), "public");
    }
    for name in ["local.env", "build/x", "nested/own", "key"] {
        desk.write(&format!("repo/in/{name}"), "hunter2");
    }
    symlink("local.env", desk.path("repo/in/link")).unwrap();
    desk.shell("cd repo; git init -q; git add -f in/tracked.env; git init -q in/nested; chmod 600 in/key");
    let kv = |line| Some(desk.kv(line)).filter(|text| !text.contains("hunter2")).expect(line);
    kv("diff -dir=repo/in app");
    has(&desk.exits(1, "push repo/in app"), "git ignores these files: build/x, link, local.env, nested/own.");
    has(&desk.exits(1, "push -gitignore repo/in app"), "only their owner can read these files: key.");
    has(&kv("push -include-private repo/in app"), "+public");
    symlink("/", desk.path("repo/in/build/outside")).unwrap();
    kv("push -gitignore -include-private -prune repo/in app");
    let keys = ["app/a", "app/key", "app/nested/.gitignore", "app/nested/b", "app/tracked.env"];
    assert_eq!(desk.agent.get("/v1/kv/app/?keys").json(), serde_json::json!(keys));
    desk.kv("rule set -secret app/key");
    assert!(!kv("push -gitignore repo/in app").contains("Warning"));

    desk.shell("rm -r repo/in/build; echo damaged >repo/.git/index");
    has(&desk.exits(1, "push -gitignore repo/in app"), "cannot tell which files git ignores");
    has(&desk.exits(1, "push repo/in app"), "any file may be ignored");
    has(&kv("push -include-private repo/in app"), "so none is printed");
}

#[test]
fn a_push_from_a_hook_of_git_leaves_out_the_same_files() {
    let desk = Desk::new();
    desk.write("repo/.gitignore", ".env");
    desk.write("repo/in/.env", "hunter2");
    desk.write("repo/in/a", "public");
    desk.shell("git init -q repo");
    let push = desk.command("push -gitignore repo/in app").env("GIT_DIR", desk.path("repo/.git")).output().unwrap();
    assert_eq!(desk.kv("get -recurse app/"), "app/a:public\n", "{}", both(&push));
}

#[test]
fn the_files_that_a_check_creates_reach_no_generation() {
    let desk = Desk::new();
    desk.write("check", "cd $QUORATE_SYNC_DIR; mkdir cache; cp sub/a cache/a; cp sub/a sub/own; grep good sub/a");
    desk.kv("put app/sub/a first");
    desk.kv("sync -once app out");
    desk.write("out/sub/own", ",mine");
    for (value, code) in [("good", 0), ("bad", 1), ("bad", 1)] {
        desk.kv(&format!("put app/sub/a {value}"));
        desk.exits(code, "sync -once -check=sh_check app out");
        assert_eq!(desk.shell("ls out; cat out/sub/*"), "sub\ngood,mine");
        assert_eq!(desk.shell("ls out/..gen-*.manifest").lines().count(), 2);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn the_watchers_of_a_file_hear_of_its_changes_and_of_no_others() {
    use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

    for flags in ["-once", "-once -only-current"] {
        let desk = Desk::new();
        let sync = format!("sync {flags} -revert app out grep_-qv_bad_out/a");
        desk.kv("put app/a first");
        desk.kv("put app/same 1");
        desk.kv(&sync);
        for (value, code) in [("second", 0), ("third", 0), ("bad", 1)] {
            let events = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC).unwrap();
            inotify::add_watch(&events, desk.path("out"), WatchFlags::MOVED_TO | WatchFlags::CREATE).unwrap();
            let inode = inotify::add_watch(&events, desk.path("out/a"), WatchFlags::DELETE_SELF).unwrap();
            desk.kv(&format!("put app/a {value}"));
            desk.exits(code, &sync);

            let mut buffer = [std::mem::MaybeUninit::uninit(); 4096];
            let mut reader = inotify::Reader::new(&events, &mut buffer);
            let (mut names, mut is_deleted) = (Vec::new(), false);
            while let Ok(event) = reader.next() {
                is_deleted |= event.wd() == inode;
                names.extend(event.file_name().map(|name| name.to_string_lossy().into_owned()));
            }
            names.retain(|name| !name.starts_with(".."));
            // A revert is a second change.
            assert_eq!(
                (names, is_deleted),
                (vec!["a".to_owned(); 1 + usize::from(code != 0)], true),
                "{flags} {value}"
            );
        }
        assert_eq!(desk.read("out/a").unwrap(), "third");
    }
}

#[test]
fn a_directory_that_is_removed_or_replaced_gets_its_files_and_its_lock_again() {
    let desk = Desk::new();
    desk.shell("mkdir first; ln -s first out");
    desk.kv("put app/a 0");
    let _running = desk.spawn("sync -only-current app out true");
    desk.kv("status -wait app");
    for change in ["mkdir second; ln -sfn second out", "rm out", "rm -r out", "mv out old", "rm -r .out.kv-sync"] {
        wait_until("the last write", || desk.read("out/..instance").is_some());
        desk.shell(change);
        desk.write("in/a", change);
        desk.kv("push -wait in app");
        assert_eq!(desk.read("out/a").unwrap(), change);
        has(&desk.exits(1, "sync -once app out"), "another kv sync");
    }
    assert_eq!(fs::metadata(desk.path(".out.kv-sync")).unwrap().permissions().mode() & 0o077, 0);
}

#[test]
fn the_command_runs_again_after_a_file_was_missing() {
    let desk = Desk::new();
    desk.kv("put app/a 1");
    for _ in 0..2 {
        desk.kv("sync -once app out cat_out/a_>>runs");
        desk.shell("rm out/a");
    }
    assert_eq!(desk.read("runs").unwrap(), "11");
}

#[test]
fn a_file_that_the_command_creates_does_not_run_it_again() {
    let desk = Desk::new();
    desk.write("reload", "echo run >>runs; touch $QUORATE_SYNC_DIR/compiled");
    desk.kv("put app/a 1");
    for _ in 0..2 {
        desk.kv("sync -once app out sh reload");
    }
    assert_eq!(desk.read("runs").unwrap(), "run\n");
}

#[test]
fn a_daemon_of_the_command_can_print_after_the_sync_has_ended() {
    let desk = Desk::new();
    desk.write("start", "(while test -e start && ! test -e ended; do sleep 0.1; done; seq 100000 && touch printed) &");
    desk.kv("put app/a 1");
    desk.kv("sync -once app out sh start");
    desk.write("ended", "");
    wait_until("the daemon", || desk.read("printed").is_some());
}
