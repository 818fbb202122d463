//! Finds the locks that a restore or a recovery blocks. Their clients only see a lock that they do not get.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{LogTime, State};
use crate::limits::MAX_LOCK_DELAY;

/// The longest lock-delays that the leader looks at, to report those of a restore as a problem.
const EXAMINED_DELAYS: usize = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BlockedLocks {
    /// The locks of all protocols.
    All,
    /// Some locks or semaphores of Consul's API.
    Consul,
    /// Some of etcd's locks.
    Etcd,
    /// All new sessions of ZooKeeper's protocol.
    ZooKeeper,
}

/// What is blocked at this moment, and for how much longer. It leaves out what ends with [`BlockedLocks::All`] or
/// earlier, and the delays of single locks that are no longer than a session can cause.
pub fn blocked_locks(state: &State, now: LogTime) -> Vec<(BlockedLocks, Duration)> {
    let all = state.delays.all().unwrap_or(now).max(now);
    let mut ends = BTreeMap::new();
    if all > now {
        ends.insert(BlockedLocks::All, all);
    }
    for (until, key) in state.delays.beyond(all).take(EXAMINED_DELAYS) {
        if state.is_claim_delay(key) {
            ends.entry(BlockedLocks::Etcd).or_insert(*until);
        } else if *until > now + MAX_LOCK_DELAY {
            ends.entry(BlockedLocks::Consul).or_insert(*until);
        }
    }
    if state.zookeeper_closed_until() > all {
        ends.insert(BlockedLocks::ZooKeeper, state.zookeeper_closed_until());
    }
    ends.into_iter().map(|(blocked, until)| (blocked, Duration::from_millis(until.0 - now.0))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_delay_that_no_session_can_cause_blocks_locks() {
        let (mut state, now, hour) = (State::default(), LogTime(1_000), Duration::from_secs(3_600));
        state.delays.set("ordinary".into(), now + MAX_LOCK_DELAY);
        assert_eq!(blocked_locks(&state, now), []);
        state.delays.set("restored".into(), now + hour);
        assert_eq!(blocked_locks(&state, now), [(BlockedLocks::Consul, hour)]);
        state.delays.set_all(now + hour / 2);
        assert_eq!(blocked_locks(&state, now), [(BlockedLocks::All, hour / 2), (BlockedLocks::Consul, hour)]);
        state.delays.set_all(now + hour * 2);
        assert_eq!(blocked_locks(&state, now), [(BlockedLocks::All, hour * 2)]);
        assert_eq!(blocked_locks(&state, now + hour * 2), []);
    }
}
