//! Folders that are too large for a script.

use super::*;
use crate::limits::{MAX_VERSION_GAPS, VERSIONS_AT_ONCE};
use crate::state::folder::{FolderChange, FolderRule};

fn apply(state: &mut State, command: Command) -> String {
    match state.apply(1, &entry(command), &mut Vec::new()).reply {
        Err(refusal) => refusal.to_string(),
        Ok(_) => "done".into(),
    }
}

fn rule(prefix: &str, versions: Option<u32>) -> Command {
    let rule = versions.map(|versions| FolderRule { versions, ..FolderRule::default() });
    FolderChange::SetRule { prefix: prefix.into(), rule }.into()
}

pub(super) fn upgraded() -> State {
    let mut state = State::default();
    apply(&mut state, Command::Cluster(ClusterChange::Upgrade { version: STATE_FORMAT, new: true }));
    state
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_rule_on_a_huge_folder_is_refused_and_can_be_set_in_parts() {
    let mut state = upgraded();
    for number in 0..=VERSIONS_AT_ONCE {
        apply(&mut state, set(&format!("a/{}/{number}", number % 2), ""));
    }
    let mut change =
        |prefix, versions| (apply(&mut state, rule(prefix, versions)), state.versions().under(b"").count());
    let done = |versions| ("done".to_owned(), versions);
    assert!(matches!(change("a/", Some(5)), (reason, 0) if reason.contains("longer prefixes first")));
    assert_eq!(change("a/", Some(0)), done(0));
    assert_eq!(change("a/1/", Some(5)), done(VERSIONS_AT_ONCE / 2));
    assert_eq!(change("a/", Some(5)), done(VERSIONS_AT_ONCE + 1));
    assert_eq!(change("a/1/", None), done(VERSIONS_AT_ONCE + 1));
    assert_eq!(change("a/", Some(9)), done(VERSIONS_AT_ONCE + 1));
    assert_eq!(change("a/0/", Some(0)), done(VERSIONS_AT_ONCE / 2));
    assert_eq!(change("a/", None), done(0));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_rule_of_a_huge_deleted_folder_can_be_lowered_and_removed() {
    let mut state = upgraded();
    for command in [rule("", Some(0)), rule("a/", Some(5)), rule("a/own/", Some(5)), set("a/own/k", "")] {
        apply(&mut state, command);
    }
    for number in 0..=VERSIONS_AT_ONCE {
        apply(&mut state, set(&format!("a/gone/{number}"), ""));
    }
    apply(&mut state, Command::KvDeleteTree { prefix: "a/gone/".into() });
    for value in ["1", "2", "3"] {
        apply(&mut state, set("a/stays", value));
    }
    let finish = |state: &mut State| {
        while state.next_due().is_some() {
            apply(state, Command::LockPass);
        }
        ["a/gone/", "a/own/", "a/stays"].map(|prefix| state.versions().under(prefix.as_bytes()).count())
    };
    assert_eq!(apply(&mut state, rule("a/", Some(2))), "done");
    assert_eq!(finish(&mut state), [2 * (VERSIONS_AT_ONCE + 1), 1, 2]);
    assert_eq!(apply(&mut state, rule("a/", None)), "done");
    apply(&mut state, Command::LockPass);
    for prefix in ["", "a/", "a/gone/"] {
        assert!(apply(&mut state, rule(prefix, Some(5))).contains("still being removed"), "{prefix}");
    }
    assert_eq!(apply(&mut state, rule("b/", Some(5))), "done");
    assert_eq!(finish(&mut state), [0, 1, 0]);
    assert_eq!(apply(&mut state, rule("a/", Some(5))), "done");
}

#[test]
fn the_deletions_of_a_folder_are_found_without_a_look_at_other_folders() {
    let mut state = upgraded();
    for command in [rule("", Some(5)), set("a/stays", ""), set("a/goes", "")] {
        apply(&mut state, command);
    }
    let since = state.revision();
    apply(&mut state, Command::KvDelete { key: "a/goes".into(), cas: None });
    for number in 0..10 {
        apply(&mut state, set("b", &number.to_string()));
    }
    assert_eq!(state.deleted_within(b"a/", since, 1), Some([Key::from("a/goes")].into()));
    assert_eq!(state.deleted_within(b"", since, 1), None);
}

#[test]
fn only_the_oldest_of_many_removed_rules_concern_other_keys() {
    let mut state = upgraded();
    apply(&mut state, rule("a/", Some(2)));
    let (first, mut removed) = (state.revision(), Vec::new());
    for number in 0..MAX_VERSION_GAPS + 2 {
        let prefix = format!("a/{number}/");
        apply(&mut state, rule(&prefix, Some(0)));
        apply(&mut state, rule(&prefix, None));
        removed.push(state.revision());
        let expected = number.checked_sub(MAX_VERSION_GAPS).map_or(first, |oldest| removed[oldest]);
        assert_eq!(
            [b"a/other/", prefix.as_bytes()].map(|key| state.folder_revision(key)),
            [expected, state.revision()]
        );
    }
}
