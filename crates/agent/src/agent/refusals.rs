//! The items that the cluster has refused: why, and when to retry them.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::probe;

use super::local::Item;
use crate::backoff::Backoff;
use crate::limits;
use crate::world::{ProblemKind, Problems};

pub(super) struct Refusals {
    items: BTreeMap<Item, Refusal>,
    problems: Problems,
}

struct Refusal {
    reason: String,
    backoff: Backoff,
}

impl Refusals {
    pub fn new(problems: Problems) -> Refusals {
        Refusals { items: BTreeMap::new(), problems }
    }

    /// Notes a refusal, and returns the pause before the retry. The first pauses are short, because a token is often
    /// created just after its agent has started.
    pub fn record(&mut self, item: &Item, reason: String) -> Duration {
        probe!("the cluster refuses an agent's sync");
        let same = self.items.get(item).filter(|last| last.reason == reason);
        let mut backoff = same.map_or(Backoff::new(limits::TELL_AGAIN, limits::REFUSED_AGAIN), |last| last.backoff);
        let pause = backoff.advance();
        self.problems.report(ProblemKind::SyncRefused, subject(item), &reason);
        self.items.insert(item.clone(), Refusal { reason, backoff });
        pause
    }

    /// Forgets a refusal, and says whether there was one.
    pub fn remove(&mut self, item: &Item) -> bool {
        self.items.remove(item).inspect(|_| self.problems.resolve(ProblemKind::SyncRefused, subject(item))).is_some()
    }

    pub fn reason(&self, item: &Item) -> Option<&str> {
        self.items.get(item).map(|refusal| refusal.reason.as_str())
    }

    pub fn items(&self) -> Vec<Item> {
        self.items.keys().cloned().collect()
    }
}

fn subject(item: &Item) -> String {
    match item {
        Item::Node => "node".into(),
        Item::Service(id) => format!("service {id}"),
        Item::Check(id) => format!("check {id}"),
    }
}
