//! Records a restore as a write of every register, whoever sends it. A slow client can see even that of a final check.

use quorate::state::State;

use super::SharedRunState;
use crate::record::history::{Call, Outcome};
use crate::record::player::RecordedClient;
use crate::record::register::RegisterKind;
use crate::record::restores::{BackedUpRegisters, RestoreAttempt, RestoreHistory};
use crate::trace;
use crate::world::hold;

impl SharedRunState {
    /// What a backup holds of each register.
    pub(super) fn registers_in(&self, backup: &State) -> BackedUpRegisters {
        let read = |name: &String| {
            RegisterKind::of(name).in_backup(name, backup).unwrap_or_else(|sentence| {
                self.contradict("R1", sentence);
                None
            })
        };
        self.registers.iter().map(|name| (name.clone(), read(name))).collect()
    }

    /// A restore is about to be sent, or without a backup a recovery begins. Returns the number of the attempt.
    pub(super) fn begin_restore(&self, player: RecordedClient, backup: Option<State>) -> usize {
        let content = backup.as_ref().map(|backup| self.registers_in(backup)).unwrap_or_default();
        let attempt = RestoreAttempt {
            sent: trace::now(),
            ended: None,
            revision: None,
            backup,
            keeps_access: false,
            content,
            writes: Vec::new(),
        };
        let mut restores = hold(&self.restores);
        let number = restores.begin(attempt);
        let attempt = restores.attempt(number);
        for (name, found) in &attempt.content {
            let call = match found {
                Some(found) => Call::Put { value: RestoreHistory::name(number, found.value), cas: None },
                None => Call::Delete { cas: None },
            };
            attempt.writes.push(hold(&self.history).begin(player, name, call));
        }
        number
    }

    /// The attempt has ended. It has a revision if its backup was restored.
    pub(super) fn end_restore(&self, number: usize, revision: Option<u64>) {
        let outcome = revision.map_or(Outcome::Failed, |_| Outcome::Written { applied: true });
        let mut restores = hold(&self.restores);
        let attempt = restores.end(number, trace::now(), revision);
        attempt.writes.iter().for_each(|write| hold(&self.history).end(*write, outcome));
    }
}
