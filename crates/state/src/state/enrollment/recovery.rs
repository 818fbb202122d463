//! The roll after a recovery from a lost majority, whose last changes the survivor may have missed.
//!
//! Any lost server may have been revoked, so the recovery revokes them all. The other hosts still know which client agents
//! were revoked, and tell the recovered cluster when they enroll ([`HostRevocations`]). Start with [`recover_roll`].

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::roll::{HostRoll, RevokedRollEntry, RollChange};
use super::tables;
use crate::state::refusal::Result;
use crate::state::{CommandExecution, State};

/// The least step of the roll's version in a recovery. The lost servers cannot have made so many changes.
const JUMP: u64 = 1 << 32;

/// What is known of the roll that the lost servers had.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostRoll {
    /// The survivor's roll, with the [`HostRevocations`] that have arrived since.
    pub roll: Arc<HostRoll>,
    /// The newest version that a host has shown.
    pub(super) version: u64,
    /// Whether the lost servers had a newer roll than the survivor, in this recovery or in an earlier one.
    pub was_newer: bool,
}

impl LostRoll {
    /// The roll keeps its version, with which it accepts the endorsements of all later servers.
    fn record(&mut self, id: Uuid) {
        let (version, roll) = (self.roll.version, Arc::make_mut(&mut self.roll));
        roll.servers.remove(&id);
        roll.revoke(RevokedRollEntry { id, by_operator: true });
        roll.version = version;
    }
}

/// The hosts that an operator had revoked in one version of a roll.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostRevocations {
    pub version: u64,
    pub ids: Vec<Uuid>,
}

impl HostRevocations {
    pub fn of(roll: &HostRoll) -> HostRevocations {
        let ids = roll.revoked.iter().filter(|revoked| revoked.by_operator).map(|revoked| revoked.id).collect();
        HostRevocations { version: roll.version, ids }
    }
}

/// Revokes the servers that do not continue. `time` is in milliseconds since 1970, so that a later recovery from the same
/// data has a newer roll. It is safe to do this again.
///
/// # Errors
/// If the state refuses a revocation, which is a bug.
pub fn recover_roll(state: &mut State, kept: &[Uuid], time: u64) -> crate::error::Result<()> {
    let Some(row) = state.enrollment().roll().cloned() else { return Ok(()) };
    let mut touched = Vec::new();
    let mut step = CommandExecution::new(state.revision, 0, state.log_time, &mut touched);
    for id in row.roll.servers.keys().filter(|id| !kept.contains(id)) {
        let revoked =
            state.revoke_by_id(*id, &mut step).and_then(|()| state.change_roll(&RollChange::Dismiss(*id), &mut step));
        revoked.map_err(|refusal| crate::error::Error::Bug(refusal.to_string()))?;
    }
    // Nobody knows how many uses they have left.
    for token in Vec::from_iter(state.join_tokens().filter(|it| it.uses_left.is_some()).map(|it| it.hash.id())) {
        tables(state).tokens.remove(token.as_bytes());
    }
    // The lost servers have the secrets of a rotation that is under way.
    state.note_revocation();
    let is_repeated = row.roll.version == row.roll.recovered_at;
    state.edit_roll(|new, roll| {
        if !is_repeated {
            let was_newer = row.lost.is_some_and(|earlier| earlier.was_newer);
            new.lost = Some(LostRoll { version: row.roll.version, roll: row.roll, was_newer });
        }
        roll.version += time.max(JUMP);
        roll.recovered_at = roll.version;
    });
    Ok(())
}

impl State {
    /// Revokes the servers that a rebuilt cluster knows only from its backup. A new server may have the name of a lost one,
    /// so the keys in the roll tell them apart.
    pub(in crate::state) fn revoke_lost_servers(&mut self, step: &mut CommandExecution<'_>) -> Result<()> {
        let roll = self.enrollment().roll().filter(|_| self.semantics().declaration_revokes_lost_servers());
        let Some(roll) = roll.map(|row| row.roll.clone()) else { return Ok(()) };
        let lost = self.enrolled_hosts().filter(|host| host.server && !roll.servers.contains_key(&host.id));
        for name in Vec::from_iter(lost.map(|host| host.name.clone())) {
            self.remove_host(&name, true, step)?;
        }
        Ok(())
    }

    /// Also if the survivor has never heard of the host, which may still have a join token.
    fn revoke_by_id(&mut self, id: Uuid, step: &mut CommandExecution<'_>) -> Result<()> {
        match self.enrollment().host_key(id).map(|row| row.name.clone()) {
            Some(name) => self.remove_host(&name, true, step).map(drop),
            None => {
                self.edit_roll(|_, roll| roll.revoke(RevokedRollEntry { id, by_operator: true }));
                self.record_revocation(id);
                Ok(())
            }
        }
    }

    /// Notes what must not undo an operator's revocation, and what need not repeat it.
    pub(super) fn record_revocation(&mut self, id: Uuid) {
        let tokens = self.join_tokens().map(|token| token.hash).collect();
        self.edit_roll(|row, _| {
            row.older_tokens = tokens;
            row.lost.iter_mut().for_each(|lost| lost.record(id));
        });
    }

    /// Each revocation counts once, so a host that was off for long undoes no readmission. The operator has chosen the servers.
    pub(super) fn repeat_revocations(
        &mut self,
        revocations: &HostRevocations,
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        let Some(lost) = self.enrollment().lost_roll_before(revocations.version).cloned() else { return Ok(false) };
        for &id in revocations.ids.iter().filter(|id| !lost.revocation(**id).is_some_and(|known| known.by_operator)) {
            if self.enrollment().roll().is_some_and(|row| !row.roll.servers.contains_key(&id)) {
                self.revoke_by_id(id, step)?;
            }
        }
        self.edit_roll(|row, _| {
            row.lost.iter_mut().for_each(|it| (it.version, it.was_newer) = (revocations.version, true))
        });
        Ok(true)
    }
}
