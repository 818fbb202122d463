//! Which backups can have a value that was erased.

use super::folder::upgraded;
use super::*;
use crate::limits::MAX_ERASURES;
use crate::state::folder::{FolderChange, FolderRule};

fn apply(state: &mut State, command: Command) {
    state.apply(1, &entry(command), &mut Vec::new()).reply.unwrap();
}

fn erase(state: &mut State, keys: impl IntoIterator<Item = impl AsRef<str>>) {
    let keys = keys.into_iter().map(|key| Key::from(key.as_ref())).collect();
    apply(state, FolderChange::EraseCopies { keys, bases: Vec::new() }.into());
}

fn erased_key(cluster: &State, backup: &State) -> Option<String> {
    let mut parts = Vec::new();
    backup.backup().pack(&mut |part| parts.push(part));
    cluster.find_erased_key(&parts).unwrap().map(|key| key.to_string())
}

#[test]
fn an_erasure_counts_for_the_keys_under_it_in_the_backups_before_it() {
    let mut state = upgraded();
    let rule = Some(FolderRule { versions: 5, ..FolderRule::default() });
    apply(&mut state, FolderChange::SetRule { prefix: "a/".into(), rule }.into());
    apply(&mut state, set("a/only-a-version", "leak"));
    apply(&mut state, Command::KvDelete { key: "a/only-a-version".into(), cas: None });
    let before = state.clone();
    erase(&mut state, ["a/other", "b"]);
    assert_eq!(erased_key(&state, &before), None);

    erase(&mut state, ["a/", "a/a"]);
    assert_eq!(erased_key(&state, &before).as_deref(), Some("a/only-a-version"));
    assert!(state.erasure_records(b"a/deep/").since(&before).covers(b"a/deep/key"));
    let after = state.clone();
    assert_eq!(erased_key(&state, &after), None);
    erase(&mut state, ["a/"]);
    assert!(erased_key(&state, &after).is_some());
}

#[test]
fn a_dropped_erasure_counts_for_all_keys_in_the_backups_that_can_lack_it() {
    let mut state = upgraded();
    apply(&mut state, set("key", "leak"));
    let before = state.clone();
    erase(&mut state, ["key"]);
    erase(&mut state, (0..MAX_ERASURES).map(|number| format!("other/{number}")));
    assert_eq!(state.erasure_records(b"key").erasures, []);
    assert!(state.erasure_records(b"key").since(&before).covers(b"key"));
    assert!(state.erasure_records(b"key").since(&state).is_empty());
}
