//! The quota across an upgrade, and as the memory of the servers changes.

use super::lifecycle::{empty, must, restored};
use super::*;
use crate::limits::DEFAULT_QUOTA;

const GIB: u64 = 1 << 30;

fn set_quota(state: &mut State, quota: u64) {
    let change = ClusterChange::Configure { enforce_agent_tokens: None, lock_delay: None, quota: Some(quota) };
    must(state, Command::Cluster(change));
}

fn quota_with_memory(state: &mut State, memory: u64) -> Option<u64> {
    must(state, Command::Cluster(ClusterChange::ServerMemory(memory)));
    load(rows(state)).unwrap().storage_quota()
}

#[test]
fn the_quota_follows_the_memory_until_an_operator_sets_it() {
    let mut state = empty();
    assert_eq!(
        [24, 3, 300].map(|size| quota_with_memory(&mut state, size * GIB)),
        [8, 1, 16].map(|size| Some(size * GIB))
    );
    for quota in [DEFAULT_QUOTA, 0] {
        set_quota(&mut state, quota);
        assert_eq!(quota_with_memory(&mut state, 24 * GIB).unwrap_or_default(), quota);
    }
}

#[test]
fn a_small_server_does_not_put_the_data_above_the_default_quota() {
    let mut state = empty();
    must(&mut state, set("a", &"v".repeat(10_000)));
    let quota = quota_with_memory(&mut state, 3_000);
    assert!((Some(15_000)..Some(16_000)).contains(&quota), "{quota:?}");
    must(&mut state, set("b", &"v".repeat(4_000)));
    assert_eq!(quota_with_memory(&mut state, 3_001), quota, "it does not grow with the data");
}

#[test]
fn an_upgrade_leaves_a_working_cluster_below_its_quota() {
    let mut old = State::default();
    old.upgrade(9, true);
    (0..100).for_each(|number| must(&mut old, register(&format!("node-{number}"))));
    let upgraded = |quota| {
        let mut state = old.clone();
        set_quota(&mut state, quota);
        state.upgrade(10, false);
        state
    };
    for quota in [old.stored_bytes() + 1, 3 * old.stored_bytes()] {
        let mut state = upgraded(quota);
        assert!(state.stored_bytes() > quota);
        must(&mut state, set("a", "v"));
        assert!(quota_with_memory(&mut state, 24 * GIB) < Some(2 * state.stored_bytes()));
    }
    assert_eq!([0, GIB].map(|quota| upgraded(quota).storage_quota()), [None, Some(GIB)]);
    assert_eq!(quota_with_memory(&mut upgraded(DEFAULT_QUOTA), 24 * GIB), Some(8 * GIB));
}

#[test]
fn a_backup_that_fitted_a_quota_before_version_13_still_fits_it() {
    let [mut old, mut new] = [12, 13].map(|version| {
        let mut state = State::default();
        state.upgrade(version, true);
        state
    });
    (0..10).for_each(|number| must(&mut old, set(&number.to_string(), &"v".repeat(66_000))));
    let quota = old.stored_bytes() + 20_000;
    set_quota(&mut new, quota);
    let mut state = restored(new, &old.backup());
    assert!(state.stored_bytes() > quota);
    must(&mut state, set("a", "v"));
}
