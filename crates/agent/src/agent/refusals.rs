//! The items that the cluster has refused: why, and when to retry them.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::probe;

use super::local::RegistrationId;
use crate::backoff::Backoff;
use crate::limits;
use crate::world::{ProblemKind, Problems};

pub(super) struct SyncRefusals {
    items: BTreeMap<RegistrationId, SyncRefusal>,
    problems: Problems,
}

struct SyncRefusal {
    reason: String,
    backoff: Backoff,
}

impl SyncRefusals {
    pub fn new(problems: Problems) -> SyncRefusals {
        SyncRefusals { items: BTreeMap::new(), problems }
    }

    /// Notes a refusal, and returns the pause before the retry. The first pauses are short, because a token is often
    /// created just after its agent has started.
    pub fn record(&mut self, item: &RegistrationId, reason: String) -> Duration {
        probe!("the cluster refuses an agent's sync");
        let same = self.items.get(item).filter(|last| last.reason == reason);
        let mut backoff = same.map_or(Backoff::new(limits::SYNC_RETRY, limits::REFUSED_AGAIN), |last| last.backoff);
        let pause = backoff.advance();
        self.problems.report(ProblemKind::SyncRefused, subject(item), &reason);
        self.items.insert(item.clone(), SyncRefusal { reason, backoff });
        pause
    }

    /// Forgets a refusal, and says whether there was one.
    pub fn remove(&mut self, item: &RegistrationId) -> bool {
        self.items.remove(item).inspect(|_| self.problems.resolve(ProblemKind::SyncRefused, subject(item))).is_some()
    }

    pub fn reason(&self, item: &RegistrationId) -> Option<&str> {
        self.items.get(item).map(|refusal| refusal.reason.as_str())
    }

    pub fn items(&self) -> Vec<RegistrationId> {
        self.items.keys().cloned().collect()
    }
}

fn subject(item: &RegistrationId) -> String {
    match item {
        RegistrationId::Node => "node".into(),
        RegistrationId::Service(id) => format!("service {id}"),
        RegistrationId::Check(id) => format!("check {id}"),
    }
}
