//! The states of the data in which clients fail, and that the leader reports before any request has met them.

use std::collections::BTreeMap;
use std::time::Duration;

use uuid::Uuid;

use crate::api::duration::GoDuration;
use crate::state::enrollment::view::EnrollmentView;
use crate::state::migration::{Migration, MigrationProtocol};
use crate::state::obstacles::{BlockedLocks, blocked_locks};
use crate::state::{Key, LogTime, STATE_FORMAT, State, StateDigest};
use crate::world::Instant;

/// An import whose importer has written nothing for this long is reported as a problem. An idle one writes every 5 s.
const IMPORTER_SILENCE: Duration = Duration::from_secs(45);

/// The subjects and causes of `locks_delayed`. They name no key, which would need the permission to read it.
pub(super) fn delayed_locks(state: &State, now: LogTime) -> Vec<(String, String)> {
    const END: &str = ". If their former holders have stopped, run quorate operator cluster set -lock-delay=0s";
    let describe = |(blocked, left): (BlockedLocks, Duration)| {
        let (subject, end) = match blocked {
            BlockedLocks::All => ("all locks", END),
            BlockedLocks::Etcd => ("locks of etcd that were held", END),
            BlockedLocks::Consul => ("locks of Consul that were held", ""),
            BlockedLocks::ZooKeeper => ("new sessions of ZooKeeper", ""),
        };
        // Round up to whole seconds.
        let left = GoDuration::from(Duration::from_secs(left.as_secs() + 1));
        (subject.to_string(), format!("after a restore or a recovery, they are delayed for another {left}{end}"))
    };
    // A cluster that yields to a rival withholds its locks too, but the problem `two_clusters` reports that.
    blocked_locks(state, now).into_iter().filter(|_| state.rival().is_none()).map(describe).collect()
}

/// Caches the subjects and causes of `rule_gap`. A *gap* is a folder whose own rule ends a protection of the folder
/// around it. Only rules from before protections added up have gaps, and once they are gone, only a restore brings any
/// back.
#[derive(Default)]
pub(super) struct RuleGaps {
    epoch: Option<u64>,
    /// The digest of all rules at the last search. `None` if no rule was old, so that changes need no new search.
    digest: Option<StateDigest>,
    gaps: Vec<(String, String)>,
}

impl RuleGaps {
    pub fn of(&mut self, state: &State) -> Vec<(String, String)> {
        let rules = state.rules();
        // Search again after a restore, or if the rules have changed while some may be old.
        if self.epoch != Some(state.epoch()) || self.digest.is_some_and(|digest| digest != rules.digest()) {
            let describe = |(inner, outer): (&Key, &Key)| {
                (
                    inner.to_string(),
                    format!("its own rule ends the secrecy, the review or the publisher of \"{outer}\""),
                )
            };
            let is_old = |(prefix, _): (&Key, _)| rules.at(prefix).is_some_and(|rule| !rule.adds_up);
            let may_have_old = state.cluster_version() < STATE_FORMAT || rules.under(b"").any(is_old);
            let (epoch, digest) = (Some(state.epoch()), may_have_old.then(|| rules.digest()));
            *self = RuleGaps { epoch, digest, gaps: rules.gaps().map(describe).collect() };
        }
        self.gaps.clone()
    }
}

/// The subject and the cause of `secrets_lost`.
pub(super) fn lost_secrets(state: &State) -> Option<(String, String)> {
    let cause = "hosts have heard of changes that no survivor had. Their revocations are repeated, but no rotation is";
    EnrollmentView::of(state).roll()?.lost.as_ref()?.was_newer.then(|| ("the last recovery".into(), cause.into()))
}

/// When the importer of each import has last written. One that follows its source also writes while nothing changes.
#[derive(Default)]
pub(super) struct ImporterActivity(BTreeMap<String, LastImportBatch>);

struct LastImportBatch {
    /// The importer, and the number of its batches.
    id: (Uuid, u64),
    seen: Instant,
}

impl ImporterActivity {
    /// The subjects and causes of `import_stalled`.
    pub fn stalled(&mut self, state: &State, now: Instant) -> Vec<(String, String)> {
        let of = |protocol| state.migration_status(protocol, String::new()).imports;
        self.update([MigrationProtocol::Etcd, MigrationProtocol::ZooKeeper].into_iter().flat_map(of), now)
    }

    /// Notes which imports have a new batch, and returns those without one for `IMPORTER_SILENCE`.
    fn update(&mut self, imports: impl Iterator<Item = Migration>, now: Instant) -> Vec<(String, String)> {
        let (before, mut stalled) = (std::mem::take(&mut self.0), Vec::new());
        for Migration { scope, importer, batches, progress, .. } in imports {
            let (subject, id) = (format!("{:?} {:?}", scope.protocol, scope.root), (importer, batches));
            // An importer that fails again and again takes over each time, but writes no batch.
            let unchanged = before.get(&subject).filter(|last| last.id == id || batches == 0);
            let seen = unchanged.map_or(now, |last| last.seen);
            if now.since(seen) >= IMPORTER_SILENCE {
                let copy = if progress.position.is_some() { "old data" } else { "an incomplete copy" };
                let cause = format!("the importer has stopped or cannot read its source, so clients read {copy}");
                stalled.push((subject.clone(), cause));
            }
            self.0.insert(subject, LastImportBatch { id, seen });
        }
        stalled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::migration::{MigrationProgress, MigrationScope};

    #[test]
    fn an_import_stalls_while_no_importer_writes_a_batch() {
        let (mut importers, mut now) = (ImporterActivity::default(), Instant(0));
        let mut is_stalled_later = |importer, batches| {
            now = now + IMPORTER_SILENCE;
            let (scope, importer) =
                (MigrationScope::new(MigrationProtocol::Etcd, "/app", &[]), Uuid::from_u128(importer));
            let import =
                Migration { scope, source: String::new(), importer, batches, progress: MigrationProgress::default() };
            !importers.update([import].into_iter(), now).is_empty()
        };
        assert!(!is_stalled_later(1, 1));
        assert!(!is_stalled_later(1, 2));
        assert!(is_stalled_later(1, 2));
        assert!(is_stalled_later(2, 0), "to take over is no progress");
        assert!(!is_stalled_later(3, 2));
    }
}
