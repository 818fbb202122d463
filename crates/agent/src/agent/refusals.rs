//! The items that the cluster has refused: why, when to retry them, and when to say so in the log.

use std::collections::BTreeMap;
use std::time::Duration;

use super::local::Item;
use crate::backoff::Backoff;
use crate::limits;
use crate::world::Instant;

#[derive(Default)]
pub(super) struct Refusals(BTreeMap<Item, Refusal>);

struct Refusal {
    reason: String,
    backoff: Backoff,
    logged: Instant,
}

impl Refusals {
    /// Notes a refusal, and returns the pause before the retry. The first pauses are short, because a token is often
    /// created just after its agent has started.
    pub fn record(&mut self, item: &Item, reason: String, now: Instant) -> Duration {
        let same = self.0.get(item).filter(|last| last.reason == reason);
        let mut backoff = same.map_or(Backoff::new(limits::TELL_AGAIN, limits::REFUSED_AGAIN), |last| last.backoff);
        let pause = backoff.advance();
        let logged = same.map(|last| last.logged).filter(|logged| now.since(*logged) < limits::SYNC_WARNING_INTERVAL);
        if logged.is_none() {
            let (service, check) = match item {
                Item::Node => (None, None),
                Item::Service(id) => (Some(id), None),
                Item::Check(id) => (None, Some(id)),
            };
            tracing::warn!(service, check, why = %reason, "the cluster refuses a registration of this agent: the agent tries again");
        }
        self.0.insert(item.clone(), Refusal { reason, backoff, logged: logged.unwrap_or(now) });
        pause
    }

    /// Forgets a refusal, and says whether there was one.
    pub fn remove(&mut self, item: &Item) -> bool {
        self.0.remove(item).is_some()
    }

    pub fn reason(&self, item: &Item) -> Option<&str> {
        self.0.get(item).map(|refusal| refusal.reason.as_str())
    }

    pub fn items(&self) -> Vec<Item> {
        self.0.keys().cloned().collect()
    }
}
