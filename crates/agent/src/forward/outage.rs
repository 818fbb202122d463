//! Ends a forwarded read that must not miss a change, when no server can serve it any more (R8).
//!
//! Consul's clients hold a lock for as long as such a read waits. A server that is cut off ends it in time, but the
//! search for another server would take seconds for each one that is silent. So the probes bound the whole search.
//!
//! While a server responds, the read waits for its refusal. Only that server knows how long its elections take, whether
//! it may respond with stale data, and whether the read needs a leader of this datacenter at all.

use std::time::Duration;

use http::request::Parts;
use quorate_base::probe;
use tokio::sync::Notify;

use super::health::ServerProber;
use super::{ForwarderInner, has_parameter};
use crate::api::NO_LEADER;
use crate::error::Error;
use crate::limits;
use crate::sync::{Mutex, MutexExt};
use crate::world::Instant;

/// Whether a request is a blocking query or a `consistent` read, and accepts no old data.
pub(super) fn ends(head: &Parts) -> bool {
    let has = |name: &str| has_parameter(&head.uri, name);
    head.method.is_safe()
        && (has("index") || has("consistent"))
        && !["stale", "max_stale", "cached"].into_iter().any(has)
}

/// Watches the probes for one read.
#[derive(Default)]
pub(super) struct OutageWatch {
    /// When a server has last refused the read with the header `ELSEWHERE`.
    refused: Mutex<Option<Instant>>,
    refusal: Notify,
}

impl OutageWatch {
    pub fn note_refusal(&self, now: Instant) {
        *self.refused.locked() = Some(now);
        self.refusal.notify_one();
    }

    /// Waits until the read must fail.
    pub async fn failure(&self, ForwarderInner { world, health, .. }: &ForwarderInner) -> Error {
        // How long this read has watched the outage. It is a sum of pauses and not a difference of clock readings, so
        // that a process that was suspended gets the time for new probes.
        let mut watched = Duration::ZERO;
        loop {
            health.none_healthy().await;
            // Once the grace period is over, a server's refusal cuts the pause short.
            if watched < limits::LAG_GRACE {
                world.sleep(limits::SERVER_PROBE_INTERVAL).await;
            } else {
                world.timeout(limits::SERVER_PROBE_INTERVAL, self.refusal.notified()).await;
            }
            let now = world.clock.now();
            // A recent healthy probe starts the count anew.
            watched = health.leaderless_since(now).map_or(Duration::ZERO, |_| watched + limits::SERVER_PROBE_INTERVAL);
            if watched >= limits::LAG_GRACE
                && let Some(cause) = self.cause(health, now)
            {
                probe!("an outage of the servers ends a forwarded read");
                return Error::Retry(format!(
                    "{NO_LEADER}: {cause}. Check that most servers run, and reach each other and this agent"
                ));
            }
        }
    }

    /// Why the read must fail now. `None` if it goes on waiting.
    fn cause(&self, health: &ServerProber, now: Instant) -> Option<&'static str> {
        let since = health.leaderless_since(now)?;
        // Either no server responds at all, or one has refused this read since the outage began.
        if health.is_silent(now) && now.since(since) >= limits::AGENT_CUT_OFF {
            Some("no server responds to this agent")
        } else if *self.refused.locked() > Some(since) && now.since(since) >= limits::LEADER_WAIT {
            Some("this agent reaches no server that is up to date")
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    #[test]
    fn an_outage_ends_only_the_reads_that_must_not_miss_a_change() {
        for (method, query, expected) in [
            ("GET", "index=7&wait=1m", true),
            ("GET", "consistent=", true),
            ("GET", "%69ndex=7", true),
            ("GET", "index=7&filter=stale", true),
            ("GET", "recurse", false),
            ("GET", "index=7&stale", false),
            ("GET", "index=7&max_stale=1h", false),
            ("GET", "index=7&cached", false),
            ("PUT", "consistent", false),
        ] {
            let request = Request::builder().method(method).uri(format!("/v1/kv/a?{query}")).body(()).unwrap();
            assert_eq!(ends(&request.into_parts().0), expected, "{method} {query}");
        }
    }
}
