//! One ceiling for the sum of all tables, so that two states fit into a server (`memory_plan.rs`).
//!
//! The ceiling is the quota plus a *reserve*, or the state's part of the memory if that is more. Three quarters of the
//! reserve are for what a full cluster still accepts, and no kind of row can take all of that. The histories and other
//! *evictable* rows have what the data leaves of the quota, and at least the last quarter.
//!
//! A new table counts without any declaration. Start at [`State::dispatch_below_ceiling`] and [`State::evict_to_ceiling`].

use std::sync::LazyLock;

use super::bounds::has_grown;
use super::catalog::Check;
use super::declared::DeclaredTable;
use super::growth::stages_or_reports;
use super::lifecycle::AtQuota;
use super::memory_plan::{MemoryPlan, default_quota};
use super::refusal::{Refusal, Result};
use super::table::id;
use super::tables::TABLES;
use super::txn::TxnOperation;
use super::{Command, CommandExecution, CommandReply, State};
use crate::limits::{
    EVICTED_ETCD_CHANGES, MAX_ENTRY, MEMORY_PARTS, MIN_RESERVE, MIN_SERVER_MEMORY, RESERVE_PARTS, state_memory,
};

/// More than a write of keys or a session adds to the state, with its versions and the overheads of its rows.
const PLAIN_GROWTH: u64 = 3 * MAX_ENTRY as u64;
/// Changes, tombstones and stored responses that one log entry evicts to bring the state below its ceiling.
const EVICTED_AT_ONCE: usize = EVICTED_ETCD_CHANGES;

#[derive(Clone, Copy, PartialEq, Eq)]
enum FootprintClass {
    /// Rows that stay until a command or their time ends them.
    Retained(AtQuota),
    /// Rows whose early loss costs a client at most an error that tells it so.
    Evictable,
    /// Rows that wait to replace others. They are in the second state's part of the memory.
    Staged,
}

static CLASSES: LazyLock<Vec<(&dyn DeclaredTable, FootprintClass)>> = LazyLock::new(|| {
    let class = |table: &dyn DeclaredTable| match table.id() {
        id::HISTORY | id::ETCD_HISTORY | id::TOMBSTONES | id::RESPONSES | id::INCARNATIONS | id::EVICTED_IDS => {
            FootprintClass::Evictable
        }
        id::PARTS | id::STAGED | id::RESTORE_PLAN | id::REPLICA_PARTS => FootprintClass::Staged,
        _ => FootprintClass::Retained(table.decisions().quota),
    };
    TABLES.iter().map(|table| (*table, class(*table))).collect()
});

/// The footprints of the classes, and what they may reach.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct MemoryOccupancy {
    pub ceiling: u64,
    reserve: u64,
    pub retained: u64,
    /// The part of `retained` that the quota restricts.
    data: u64,
    pub evictable: u64,
    staged: u64,
}

impl MemoryOccupancy {
    /// The ceiling without the reserve. Below it, any table may grow.
    fn base(&self) -> u64 {
        self.ceiling - self.reserve
    }

    /// The quarter of the reserve that the evictable rows always keep.
    pub fn evictable_floor(&self) -> u64 {
        self.reserve / 4
    }

    /// Whether the state, after a table has grown to `table` bytes, is within the share of the reserve for that table's
    /// rule.
    ///
    /// The catalog stops at half of the shared reserve, and keys at three quarters, so that no registration stops a lock.
    /// Any other table stops when it has as much as is still free, so that no flood of one kind stops the others.
    fn admits(&self, rule: AtQuota, table: u64) -> bool {
        // The part of the reserve that retained rows may use.
        let shared = self.reserve - self.evictable_floor();
        let last_for_data = self.base() + shared / 4 * 3;
        match rule {
            AtQuota::Reserved => self.retained <= self.base() + shared / 2,
            AtQuota::Refused => self.retained <= last_for_data,
            AtQuota::Accepted => {
                // A restore or a replica can bring more data. That must not stop sessions and logins.
                let used = (self.retained - self.data.saturating_sub(last_for_data)).saturating_sub(self.base());
                // `used` is how much of the reserve is taken. The table's part of that must not exceed what is still
                // free.
                used + table.min(used) <= shared
            }
        }
    }
}

impl State {
    /// `None` if there is no ceiling.
    pub(super) fn occupancy(&self) -> Option<MemoryOccupancy> {
        self.occupancy_with(self.server_memory())
    }

    /// The ceiling and the footprints, for servers with this much memory. `None` if there is no ceiling.
    fn occupancy_with(&self, memory: Option<u64>) -> Option<MemoryOccupancy> {
        if !self.semantics().has_shared_ceiling() {
            return None;
        }
        let quota = self.storage_quota().or(memory.map(default_quota))?;
        let reserve = (quota / MEMORY_PARTS * RESERVE_PARTS).max(MIN_RESERVE);
        let ceiling = quota.saturating_add(reserve).max(memory.map_or(0, |memory| MemoryPlan::of(memory).state));
        let mut sums = MemoryOccupancy { ceiling, reserve, ..MemoryOccupancy::default() };
        for (table, class) in CLASSES.iter() {
            let footprint = table.footprint(self);
            match class {
                FootprintClass::Retained(AtQuota::Accepted) => sums.retained += footprint,
                FootprintClass::Retained(_) => {
                    (sums.retained, sums.data) = (sums.retained + footprint, sums.data + footprint)
                }
                FootprintClass::Evictable => sums.evictable += footprint,
                FootprintClass::Staged => sums.staged += footprint,
            }
        }
        Some(sums)
    }

    /// [`State::dispatch_within_ceilings`], unless the command takes a table beyond its share of the reserve. Without a
    /// quota, no write is refused for its growth.
    pub(super) fn dispatch_below_ceiling(
        &mut self,
        command: &Command,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        if !self.semantics().has_shared_ceiling() {
            return self.dispatch_within_ceilings(command, step);
        }
        self.check_copies(command)?;
        let is_far_below = |it: MemoryOccupancy| it.retained + PLAIN_GROWTH <= it.base();
        // A command that cannot be refused for its growth needs no clone of the state to undo it.
        if self.storage_quota().is_none()
            || !self.meets_ceiling(command)
            || (is_plain(command) && self.occupancy().is_none_or(is_far_below))
        {
            return self.dispatch_within_ceilings(command, step);
        }
        // The growth is known only afterwards, so execute the command, and undo it if a table has grown too far.
        let (before, touched) = (self.clone(), step.touched.len());
        let reply = self.dispatch_within_ceilings(command, step)?;
        let Some(occupancy) = self.occupancy().filter(|it| it.retained > it.base()) else { return Ok(reply) };
        let is_beyond = |(table, class): &(&dyn DeclaredTable, FootprintClass)| match class {
            _ if table.id() == id::CHECKS && before.only_updates_results(command, self) => false,
            FootprintClass::Retained(rule) => {
                has_grown(*table, &before, self, step) && !occupancy.admits(*rule, table.footprint(self))
            }
            FootprintClass::Evictable | FootprintClass::Staged => false,
        };
        if !CLASSES.iter().any(is_beyond) {
            return Ok(reply);
        }
        *self = before;
        step.undo(touched);
        // The status of a check must still be stored, so try again without its longer output.
        if let Some(shorter) = self.without_longer_outputs(command) {
            return self.dispatch_below_ceiling(&shorter, step);
        }
        Err(Refusal::QuotaExceeded { bytes: occupancy.retained, quota: self.storage_quota().unwrap_or_default() })
    }

    /// Whether the ceiling applies to a command, which can then be refused for its growth.
    pub(super) fn meets_ceiling(&self, command: &Command) -> bool {
        match command {
            Command::Folder(change) if stages_or_reports(change) => true,
            // An operator raises the quota of a full cluster with such a command.
            Command::Cluster(_) => false,
            _ => !self.ignores_ceilings(command),
        }
    }

    /// Whether the command has changed no more of any check than its status, and has made no output longer. Such a row
    /// can still grow by a few bytes, but not again and again.
    fn only_updates_results(&self, command: &Command, after: &State) -> bool {
        let is_result = |node: &str, check: &Check| {
            let rows = self.catalog.check(node, &check.id).zip(after.catalog.check(node, &check.id));
            rows.is_some_and(|(old, new)| {
                let undone = Check { status: old.check.status, output: old.check.output.clone(), ..new.check.clone() };
                undone == old.check && new.check.output.len() <= old.check.output.len()
            })
        };
        match command {
            Command::Register(all) => all.checks.iter().all(|check| is_result(&all.node.name, check)),
            Command::Txn(operations) => operations.iter().all(|operation| match operation {
                TxnOperation::Check { node, check, .. } => is_result(node, check),
                _ => true,
            }),
            _ => false,
        }
    }

    /// The same command with the output of each known check cut to its present length, if any is longer. A failure must be
    /// stored however full the cluster is, because sessions end by it and DNS follows it.
    fn without_longer_outputs(&self, command: &Command) -> Option<Command> {
        let cut = |node: &str, check: &mut Check| {
            let max_len = self.catalog.check(node, &check.id).map_or(usize::MAX, |row| row.check.output.len());
            check.output.truncate(check.output.floor_char_boundary(max_len));
        };
        let mut shorter = Some(command).filter(|it| matches!(it, Command::Register(_) | Command::Txn(_)))?.clone();
        match &mut shorter {
            Command::Register(all) => all.checks.iter_mut().for_each(|check| cut(&all.node.name, check)),
            Command::Txn(operations) => operations.iter_mut().for_each(|operation| {
                if let TxnOperation::Check { node, check, .. } = operation {
                    cut(node, check);
                }
            }),
            _ => {}
        }
        (shorter != *command).then_some(shorter)
    }

    /// Whether the tables that the quota restricts may grow by `growth` bytes. A batch that cannot be undone as a whole
    /// asks this in advance.
    pub(super) fn has_capacity_for_data(&self, growth: u64) -> bool {
        let grown = |it: MemoryOccupancy| MemoryOccupancy { retained: it.retained + growth, ..it };
        self.storage_quota().is_none() || self.occupancy().is_none_or(|it| grown(it).admits(AtQuota::Refused, 0))
    }

    /// The bytes that the evictable rows may take now, and the bytes that they take. `None` if there is no ceiling.
    fn evictable_bytes(&self) -> Option<(u64, u64)> {
        let it = self.occupancy()?;
        // If the servers' memory is known, evictable rows stay out of the reserve, because an allocator can lose that
        // much with large values. Staged rows are a second state: both must fit, and each leaves a reserve free.
        let planned = |memory| it.base().min(self.two_states(memory).saturating_sub(it.staged + 2 * it.reserve));
        let ceiling = self.server_memory().map_or(it.ceiling, |memory| match it.staged {
            0 => it.base(),
            _ => planned(memory),
        });
        Some((ceiling.saturating_sub(it.retained).max(it.evictable_floor()), it.evictable))
    }

    /// Evicts from the largest kind of evictable rows, until the state is below its ceiling. It follows every command.
    pub(super) fn evict_to_ceiling(&mut self) {
        let Some((allowed, _)) = self.evictable_bytes().filter(|(allowed, used)| used > allowed) else { return };
        // `has_responses` turns false once the request ids have nothing more to give up.
        let (mut evicted, mut has_responses) = (0, true);
        while evicted < EVICTED_AT_ONCE {
            let [requests, keys, etcd, tombstones] = [
                (self.requests.footprint(), self.requests.rounding()),
                (self.kv.history.bytes(), self.kv.history.rounding()),
                (self.etcd.history.bytes(), self.etcd.history.rounding()),
                (self.kv.tombstones.rows.footprint(), self.kv.tombstones.rows.rounding()),
            ]
            .map(|(bytes, rounding)| bytes + self.counted_rounding(rounding));
            let largest = keys.max(etcd).max(tombstones).max(if has_responses { requests } else { 0 });
            if keys + etcd + tombstones + requests <= allowed || largest == 0 {
                return;
            }
            evicted += if largest == keys {
                self.kv.history.drop_oldest()
            } else if largest == etcd {
                self.etcd.drop_oldest_revision()
            } else if largest == tombstones {
                self.kv.tombstones.reap_oldest();
                1
            } else {
                has_responses = self.requests.shed();
                1
            };
        }
    }

    /// Whether `evict_to_ceiling` may have to drop a large revision from a history after the next command, however
    /// small that command is.
    pub(super) fn may_evict_large_revision(&self) -> bool {
        (self.kv.history.may_drop_large_revision(u64::MAX) || self.etcd.history.may_drop_large_revision(u64::MAX))
            && self.evictable_bytes().is_some_and(|(allowed, used)| used + MAX_ENTRY as u64 > allowed)
    }

    /// What this state and a staged one may take together, on servers with this much memory.
    pub(super) fn two_states(&self, memory: u64) -> u64 {
        if !self.semantics().has_shared_ceiling() {
            return state_memory(memory);
        }
        // The memory for the log, clients and the process. On a server below `MIN_SERVER_MEMORY`, it is as large as on
        // one with that minimum.
        let rest = |memory| memory - MemoryPlan::of(memory).state - MemoryPlan::of(memory).second_state;
        memory.saturating_sub(rest(memory.max(MIN_SERVER_MEMORY))).max(state_memory(memory))
    }

    /// The footprint that a restore can free by eviction.
    pub(super) fn evictable_for_restore(&self, memory: u64) -> u64 {
        self.occupancy_with(Some(memory)).map_or(0, |it| it.evictable.saturating_sub(it.evictable_floor()))
    }
}

/// Whether a command adds less than `PLAIN_GROWTH`. Far below the ceiling, it needs no copy of the state to undo it.
fn is_plain(command: &Command) -> bool {
    matches!(
        command,
        Command::KvSet { .. }
            | Command::KvAcquire { .. }
            | Command::KvRelease { .. }
            | Command::KvFenced { .. }
            | Command::LockQueue { .. }
            | Command::Campaign(_)
            | Command::SessionCreate { .. }
            | Command::SessionCreateWithin { .. }
            | Command::Etcd(_)
    )
}
