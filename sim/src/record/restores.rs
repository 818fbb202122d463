//! The restores of backups in a run: when they were sent, and what they made of the registers.
//!
//! No value is written to a register twice, so that a value names its write. A restored value gets a name of its own
//! ([`RestoreHistory::rename`]), which the revision tells: all that a restore brings in has the revision of the
//! restore.
//!
//! What a restore ends, sessions and locks, ends at some moment between its request and its response. Whoever complains
//! of such an end asks [`RestoreHistory::since`] first. Everything else comes from the backup, so only a value that the
//! backup has is excused: [`RestoreHistory::explains`].

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::state::State;

use super::history::{ObservedRow, OperationId};

/// Names of restored values stand above all others.
const STEP: u64 = 1_000_000_000_000;

/// What a backup holds of each register.
pub type BackedUpRegisters = BTreeMap<String, Option<ObservedRow>>;

/// One request to restore a backup.
#[derive(Debug)]
pub struct RestoreAttempt {
    /// When it was sent.
    pub sent: Duration,
    /// When it was known what came of it; `None` while it may come true at any time.
    pub ended: Option<Duration>,
    /// Its revision, if it came true.
    pub revision: Option<u64>,
    /// The backup. A recovery has none: it keeps all rows, and only ends what a restore ends.
    pub backup: Option<State>,
    /// Whether it must undo no revocation.
    pub keeps_access: bool,
    /// What it makes of the registers.
    pub content: BackedUpRegisters,
    /// The writes that stand for it in the history.
    pub writes: Vec<OperationId>,
}

/// All restores of a run.
#[derive(Debug, Default)]
pub struct RestoreHistory {
    attempts: Vec<RestoreAttempt>,
    /// Backups that were taken.
    pub backups: usize,
}

impl RestoreHistory {
    /// One is sent; its number.
    pub fn begin(&mut self, attempt: RestoreAttempt) -> usize {
        self.attempts.push(attempt);
        self.attempts.len() - 1
    }

    /// It is known what came of one.
    pub fn end(&mut self, number: usize, now: Duration, revision: Option<u64>) -> &RestoreAttempt {
        let attempt = &mut self.attempts[number];
        (attempt.ended, attempt.revision) = (Some(now), revision);
        attempt
    }

    /// The attempt with this number.
    pub fn attempt(&mut self, number: usize) -> &mut RestoreAttempt {
        &mut self.attempts[number]
    }

    /// How many came true.
    pub fn count(&self) -> usize {
        self.attempts.iter().filter(|attempt| attempt.revision.is_some()).count()
    }

    /// Whether a restore may have come true since a moment.
    pub fn since(&self, moment: Duration) -> bool {
        self.after(moment).next().is_some()
    }

    /// Whether a backup that `has` what a client was shown may have been restored since a moment.
    pub fn explains(&self, moment: Duration, has: impl Fn(&State) -> bool) -> bool {
        self.after(moment).filter_map(|attempt| attempt.backup.as_ref()).any(has)
    }

    /// Whether a restore may have given a revoked token its permissions back.
    pub fn may_revive(&self, secret: &str) -> bool {
        let undoing = self.after(Duration::ZERO).filter(|attempt| !attempt.keeps_access);
        undoing.filter_map(|attempt| attempt.backup.as_ref()).any(|backup| backup.acl().by_secret(secret).is_some())
    }

    fn after(&self, moment: Duration) -> impl Iterator<Item = &RestoreAttempt> {
        self.attempts.iter().filter(move |attempt| {
            let has_happened = attempt.revision.is_some() || attempt.backup.is_none();
            attempt.ended.is_none_or(|ended| ended > moment && has_happened)
        })
    }

    /// How many restores have ended; `None` while one may come true at any time.
    pub fn generation(&self) -> Option<usize> {
        self.attempts.iter().all(|attempt| attempt.ended.is_some()).then_some(self.attempts.len())
    }

    /// Whether rows of this revision came out of a backup, for all that is known.
    pub fn may_be(&self, revision: u64) -> bool {
        self.attempts.iter().any(|attempt| match attempt.revision {
            Some(known) => known == revision,
            None => attempt.ended.is_none(),
        })
    }

    /// The name of what the attempt with this number writes.
    pub fn name(number: usize, value: u64) -> u64 {
        value + STEP * (number as u64 + 1)
    }

    /// The name of a value that was found in a register.
    pub fn rename(&self, register: &str, found: &ObservedRow) -> u64 {
        let restored = self.attempts.iter().position(|attempt| attempt.revision == Some(found.modify_index));
        let unknown = || {
            self.attempts.iter().position(|attempt| {
                let row = attempt.content.get(register).and_then(Option::as_ref);
                let comes = row.is_some_and(|row| row.value == found.value && row.modify_index < found.modify_index);
                attempt.ended.is_none() && comes
            })
        };
        restored.or_else(unknown).map_or(found.value, |number| RestoreHistory::name(number, found.value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(value: u64, modify_index: u64) -> ObservedRow {
        ObservedRow { value, modify_index, create_index: modify_index }
    }

    fn attempt(ended: Option<u64>, revision: Option<u64>) -> RestoreAttempt {
        let content = BTreeMap::from([("k0".to_owned(), Some(found(7, 5)))]);
        let (sent, ended) = (Duration::from_secs(1), ended.map(Duration::from_secs));
        RestoreAttempt {
            sent,
            ended,
            revision,
            backup: Some(State::default()),
            keeps_access: false,
            content,
            writes: Vec::new(),
        }
    }

    #[test]
    fn a_value_is_named_by_the_restore_that_brought_it_back() {
        let mut restores = RestoreHistory::default();
        restores.begin(attempt(Some(2), None));
        restores.begin(attempt(Some(4), Some(9)));
        assert_eq!(restores.rename("k0", &found(7, 5)), 7, "as it was first written");
        assert_eq!(restores.rename("k0", &found(7, 9)), RestoreHistory::name(1, 7));
        assert_eq!(restores.rename("k0", &found(7, 11)), 7, "by nobody: a contradiction, for the checkers");
        restores.begin(attempt(None, None));
        assert_eq!(restores.rename("k0", &found(7, 11)), RestoreHistory::name(2, 7));
        assert_eq!(restores.rename("k0", &found(8, 11)), 8);
        assert_eq!(restores.rename("k1", &found(7, 11)), 7);
    }

    #[test]
    fn what_may_have_been_replaced_is_excused_and_nothing_else() {
        let mut restores = RestoreHistory::default();
        assert!(!restores.since(Duration::ZERO) && restores.generation() == Some(0));
        restores.begin(attempt(Some(2), Some(9)));
        assert!(restores.since(Duration::from_millis(1_500)) && !restores.since(Duration::from_secs(2)));
        assert_eq!((restores.generation(), restores.may_be(9), restores.may_be(10)), (Some(1), true, false));
        restores.begin(attempt(None, None));
        assert!(restores.since(Duration::from_secs(100)) && restores.may_be(10));
        assert_eq!((restores.generation(), restores.count()), (None, 1));
    }

    #[test]
    fn a_restore_explains_only_what_its_backup_has() {
        let mut restores = RestoreHistory::default();
        restores.begin(attempt(Some(2), None));
        assert!(!restores.since(Duration::ZERO) && !restores.explains(Duration::ZERO, |_| true), "it has failed");
        restores.begin(RestoreAttempt { backup: None, ..attempt(Some(3), None) });
        assert!(restores.since(Duration::ZERO) && !restores.explains(Duration::ZERO, |_| true), "a recovery");
        restores.begin(attempt(Some(4), Some(9)));
        let explains = |seconds, has| restores.explains(Duration::from_secs(seconds), |_| has);
        assert_eq!([explains(3, true), explains(3, false), explains(4, true)], [true, false, false]);
    }
}
