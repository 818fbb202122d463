//! A restore with a plan: each part is decoded when it is applied, and the switch only exchanges the large tables.
//!
//! Restored rows get the revision of the switch, so the plan reserves that revision in advance, with *headroom* for the
//! writes in between. If they overtake it, the switch writes all rows again, as it does without a plan.
//!
//! A staged key has lost its own revision, which tells whether a draft is outdated. So the drafts must be staged before
//! the keys, and the parts come last to first.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::staged::saved_table;
use super::{BackupPartRows, RestoreStaging, RevisionJump, unpack, unreadable};
use crate::limits::{MAX_ARCHIVE_DATA, MAX_CHECKPOINT_KEY, MAX_DRAFTS};
use crate::state::lifecycle::{OnRestore, TableLifecycle};
use crate::state::refusal::{Refusal, Result};
use crate::state::table::{self, TableRow};
use crate::state::{CommandExecution, Key, State, declared};

/// What the state must know to reserve the revision of a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestorePlan {
    id: Uuid,
    backup_revision: u64,
    backup_jumped_at: u64,
    headroom: u64,
}

impl RestorePlan {
    /// `backup` needs no rows but its metadata. `headroom` is the number of revisions that are left to other writes.
    pub fn new(id: Uuid, backup: &State, headroom: u64) -> RestorePlan {
        RestorePlan { id, backup_revision: backup.revision, backup_jumped_at: backup.metadata().jumped_at, headroom }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(in crate::state) struct Plan {
    /// The reserved revision.
    pub revision: u64,
    /// The digest that the staged rows have in the backup, less the one that they have now.
    pub digest_difference: u128,
    /// By their positions in their table.
    pub outdated_drafts: BTreeSet<u32>,
    /// The accessor id of the token that survives the restore.
    #[serde(default)]
    pub kept_token: Option<Uuid>,
    /// See [`State::take_access_of`].
    #[serde(default)]
    pub keeps_access: bool,
}

impl TableRow for Plan {
    const TABLE: u8 = table::id::RESTORE_PLAN;
}

pub(in crate::state) static PLAN: declared::TableDeclaration<Plan> = declared::TableDeclaration {
    name: "plan of a restore",
    kind: "Restore",
    of: |state| &state.staging.plan,
    load: |state, key, row| drop(Arc::make_mut(&mut state.staging.plan).insert(key, row)),
    lifecycle: TableLifecycle::unsaved(|state| state.staging = RestoreStaging::default(), OnRestore::Clear),
};

impl RestoreStaging {
    fn set_plan(&mut self, plan: Plan) {
        Arc::make_mut(&mut self.plan).insert(Key::from(""), plan);
    }
}

impl State {
    /// Reserves the revision of a restore. Returns `false` unless this restore is under way, and has no parts yet.
    pub(in crate::state) fn plan_restore(&mut self, plan: RestorePlan, step: &CommandExecution<'_>) -> bool {
        let head = self.staging.head.filter(|head| head.id == plan.id && self.staging.parts.len() == 0);
        let Some(head) = head else { return false };
        let jump = RevisionJump::new(head.foreign, plan.backup_jumped_at, self.origin_of(plan.id));
        let revision = jump.revision(step.revision.saturating_add(plan.headroom), plan.backup_revision);
        self.staging.set_plan(Plan { revision, ..Plan::default() });
        true
    }

    /// Changes the plan of a restore. Returns `false` unless this restore is under way, and has a plan.
    pub(in crate::state) fn amend_plan(&mut self, restore: Uuid, amend: impl FnOnce(&mut Plan)) -> bool {
        let is_under_way = self.staging.head.is_some_and(|head| head.id == restore);
        let Some(plan) = self.staging.plan.get(b"").filter(|_| is_under_way) else { return false };
        let mut plan = Plan::clone(plan);
        amend(&mut plan);
        self.staging.set_plan(plan);
        true
    }

    /// Decodes the rows of a part, and returns a part with those that are left for the switch, such as the header.
    /// Without a plan these are all. After a refusal the restore cannot go on.
    pub(super) fn stage_part(&mut self, number: u32, part: &Bytes) -> Result<Bytes> {
        let Some(mut plan) = self.staging.plan.get(b"").map(|plan| Plan::clone(plan)) else { return Ok(part.clone()) };
        let had_keys = !self.staging.rows().kv.is_empty();
        let mut rest = BackupPartRows(Vec::new());
        for (id, key, row) in BackupPartRows::decode(part).map_err(unreadable)?.0 {
            // Drafts must be staged before the keys, whose own revisions show which drafts are outdated.
            if id == table::id::DRAFTS && had_keys {
                return Err(Refusal::BackupPartOutOfOrder { number, staged: number.into() });
            }
            // A row is left for the switch if it is of no saved table, or if its key has no room for the table's
            // number, which staging puts in front.
            let Some(table) = saved_table(id).filter(|_| key.len() < MAX_CHECKPOINT_KEY) else {
                rest.0.push((id, key, row));
                continue;
            };
            let revision =
                (!table.is_shared() || self.semantics().stamps_staged_shared_rows()).then_some(plan.revision);
            // Giving the row the reserved revision changes its hash. The sum of the differences lets the switch check
            // the backup's digest all the same.
            let difference = table.insert(self.staging.rows_mut(), Key::from(&key[..]), &row, revision);
            plan.digest_difference = plan.digest_difference.wrapping_add(difference.map_err(unreadable)?.0);
        }
        // Decode the part again with its original revisions, to find the drafts that its keys have outdated.
        if self.staging.rows().draft_count() > 0 {
            let mut original = State::loader();
            unpack(part, &mut original).map_err(unreadable)?;
            let outdated = self.staging.rows().drafts_outdated_by(&original.state);
            plan.outdated_drafts.extend(outdated.take_while(|position| (*position as usize) < MAX_DRAFTS));
        }
        self.staging.set_plan(plan);
        self.check_restore_fits(self.staged_footprint())?;
        Ok(table::encode(&rest).into())
    }

    fn staged_footprint(&self) -> u64 {
        let (RestoreStaging { parts, plan, .. }, rows) = (&self.staging, self.staging.rows());
        let rounding = parts.rounding() + plan.rounding() + rows.rounding();
        parts.footprint() + plan.footprint() + rows.footprint() + self.counted_rounding(rounding)
    }

    /// The footprint that a backup may have beside this state, on servers with this much memory.
    pub(crate) fn restore_capacity(&self, memory: Option<u64>) -> u64 {
        let used = self.footprint() - self.staged_footprint();
        let capacity = |memory| self.two_states(memory).saturating_sub(used - self.evictable_for_restore(memory));
        memory.map_or(MAX_ARCHIVE_DATA, capacity)
    }

    pub(super) fn check_restore_fits(&self, footprint: u64) -> Result<()> {
        let capacity = self.restore_capacity(self.server_memory());
        if footprint > capacity { Err(Refusal::BackupExceedsMemory { capacity }) } else { Ok(()) }
    }
}
