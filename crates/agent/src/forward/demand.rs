//! Whether a client agent has work, and must therefore know at once when its server fails.
//!
//! An idle one [probes](super::health) less often, because the probes of all hosts are most of an idle server's load.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;

use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, World};

/// An agent without an open request is idle this long after its last one. Clients poll and renew more often.
const FORWARDER_IDLE: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(super) struct RequestActivity {
    /// Each open request holds a clone.
    open: Arc<()>,
    last_request: Mutex<Option<Instant>>,
    requested: Notify,
}

impl RequestActivity {
    /// Counts a request until the result is dropped.
    pub fn begin(&self, now: Instant) -> Arc<()> {
        *self.last_request.locked() = Some(now);
        self.requested.notify_waiters();
        self.open.clone()
    }

    /// Sleeps until the deadline and returns true, if the agent stays idle. Returns false as soon as it has work.
    pub async fn idle_until(&self, world: &World, deadline: Instant) -> bool {
        let (requested, now) = (self.requested.notified(), world.clock.now());
        self.is_idle(now) && world.timeout(deadline.since(now), requested).await.is_none()
    }

    fn is_idle(&self, now: Instant) -> bool {
        let is_recent = |last: Instant| now.since(last) < FORWARDER_IDLE;
        // A count of 1 is the field itself, so no request is open.
        Arc::strong_count(&self.open) == 1 && !self.last_request.locked().is_some_and(is_recent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_an_open_request_nor_a_recent_one_is_idle() {
        let (demand, start) = (RequestActivity::default(), Instant::default());
        let later = start + FORWARDER_IDLE;
        assert!(demand.is_idle(start));
        let blocking_query = demand.begin(start);
        assert!(!demand.is_idle(later));
        drop(blocking_query);
        assert_eq!([start, later].map(|now| demand.is_idle(now)), [false, true]);
    }
}
