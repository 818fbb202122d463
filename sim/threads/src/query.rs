//! A blocking query against the writer whose change it waits for.

use std::sync::Arc;

use shuttle::future::block_on;
use shuttle::thread;

use crate::raft::StateViewObserver;
use crate::state::{TouchedRow, WatchSubject};
use crate::sync::Mutex;
use crate::watch::{WatchIndex, WatchScope};

fn touched(revision: u64) -> TouchedRow {
    TouchedRow { revision, subject: WatchSubject::Kv, key: "k".into() }
}

/// A query registers, looks, and waits; a writer changes the state, then publishes. Whatever the order, the query ends
/// with the last change.
pub fn against_writer(register_first: bool) {
    let index = Arc::new(WatchIndex::default());
    let state = Arc::new(Mutex::new(0));
    let writer = {
        let (index, state) = (index.clone(), state.clone());
        thread::spawn(move || {
            for revision in 1..=3 {
                *state.lock().unwrap() = revision;
                index.published(&Arc::default(), Some(&[touched(revision)]));
            }
        })
    };
    let other = {
        let index = index.clone();
        thread::spawn(move || drop(index.wait(WatchScope::Prefix(WatchSubject::Kv, "".into())).unwrap()))
    };
    let wait = || index.wait(WatchScope::Key(WatchSubject::Kv, "k".into())).unwrap();
    let first = register_first.then(wait);
    let mut seen = *state.lock().unwrap();
    let wait = first.unwrap_or_else(wait);
    while seen < 3 {
        block_on(wait.changed());
        seen = *state.lock().unwrap();
    }
    drop(wait);
    writer.join().unwrap();
    other.join().unwrap();
    assert_eq!(index.waiting(), 0, "whoever hangs up frees its wait");
}

/// A worker asks whether a body is still right while the first thread publishes a change of its rows. The worker can
/// see the new state before the index has heard of it.
pub fn body_against_writer() {
    let (index, state) = (Arc::new(WatchIndex::default()), Arc::new(Mutex::new(0)));
    let writer = {
        let (index, state) = (index.clone(), state.clone());
        thread::spawn(move || {
            *state.lock().unwrap() = 1;
            index.published(&Arc::default(), Some(&[touched(1)]));
        })
    };
    let seen = *state.lock().unwrap();
    let unchanged = index.unchanged_between(&WatchScope::Key(WatchSubject::Kv, "k".into()), 0, seen);
    assert_eq!(unchanged, seen == 0, "an old body is served for a new state");
    writer.join().unwrap();
}
