//! Admits new work by the measured memory, so that a node is safe also from work that no budget is charged for.
//!
//! A node that is *nearly full* keeps the work that it has, and takes no more. A wait may still take the place of one that
//! has ended: a client repeats its blocking query after each response, and gives up a lock that it cannot watch.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use super::gauge::MemoryPressure;
use super::{BudgetAccount, BudgetConnection, BudgetResource, ClientBudgets, NodeMemory, OpenConnection};
use crate::error::Error;
use crate::{busy, limits};

/// The refusal of new work. Nothing was done, and another node may have capacity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemoryNearlyFull(Error);

impl fmt::Display for MemoryNearlyFull {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl From<MemoryNearlyFull> for Error {
    fn from(MemoryNearlyFull(error): MemoryNearlyFull) -> Error {
        error
    }
}

/// The waits of all clients, whether or not they are charged.
pub(super) struct OpenWaits {
    pub count: AtomicUsize,
    /// Their number when the node became nearly full.
    max: AtomicUsize,
}

impl Default for OpenWaits {
    fn default() -> OpenWaits {
        OpenWaits { count: 0.into(), max: usize::MAX.into() }
    }
}

impl ClientBudgets {
    /// Records the backstop's reading of the memory. When the node becomes nearly full, its waits are capped at their
    /// present number. `usize::MAX` stands for no cap.
    pub fn set_memory_used(&self, used: u64, limit: u64) {
        self.gauge.set(used, limit);
        if !is_nearly_full(self) {
            self.waits.max.store(usize::MAX, Relaxed);
        } else if self.waits.max.load(Relaxed) == usize::MAX {
            self.limit_waits();
        }
    }

    /// The level from which a rise of the use closes connections. It is higher during a restore, whose rise is planned.
    pub fn closing_level(&self) -> MemoryPressure {
        if self.restores.load(Relaxed) == 0 { MemoryPressure::RefuseGrowth } else { MemoryPressure::AbortProcedures }
    }

    /// Allows no more waits than there are now, until the node has capacity again.
    pub fn limit_waits(&self) {
        self.waits.max.fetch_min(self.waits.count.load(Relaxed), Relaxed);
    }
}

pub fn is_nearly_full(budgets: &ClientBudgets) -> bool {
    budgets.gauge.pressure() >= MemoryPressure::RefuseWork
}

/// Admits work that stays in memory, such as a registration. `what` names it for the client and the operator.
///
/// # Errors
/// The node is nearly full.
pub fn admit_work(budgets: &ClientBudgets, what: &str) -> Result<(), MemoryNearlyFull> {
    admit_below(MemoryPressure::RefuseWork, budgets, what)
}

fn admit_below(level: MemoryPressure, budgets: &ClientBudgets, what: &str) -> Result<(), MemoryNearlyFull> {
    if budgets.gauge.pressure() < level {
        return Ok(());
    }
    let cause = format!("refused {what}: this node {}", budgets.gauge.describe());
    let message = format!("{cause}. Try another node, repeat the request later, or give this node more memory");
    Err(MemoryNearlyFull(busy::limit_reached(&budgets.world, format_args!("memory for {what}"), cause, message)))
}

/// A restore that this server receives. It fills the memory that is planned for it, so the backstop closes no connection
/// for that rise.
pub struct RunningRestore(Arc<ClientBudgets>);

impl RunningRestore {
    pub fn new(budgets: &Arc<ClientBudgets>) -> RunningRestore {
        budgets.restores.fetch_add(1, Relaxed);
        RunningRestore(budgets.clone())
    }

    /// Admits the next piece of the upload.
    ///
    /// # Errors
    /// The memory is too full even for a restore.
    pub fn admit_piece(&self) -> Result<(), MemoryNearlyFull> {
        admit_below(MemoryPressure::AbortProcedures, &self.0, "a restore")
    }
}

impl Drop for RunningRestore {
    fn drop(&mut self) {
        self.0.restores.fetch_sub(1, Relaxed);
    }
}

/// Marks a connection that has come while the node was nearly full. It gets no wait.
pub fn mark_late(connection: &BudgetConnection) {
    connection.0.is_late.store(true, Relaxed);
}

/// Whether a connection came while the node was nearly full, and the node still is. Otherwise it clears the mark for
/// good.
pub fn is_still_late(connection: &BudgetConnection) -> bool {
    let is_full = is_nearly_full(&connection.0.budgets);
    connection.0.is_late.fetch_and(is_full, Relaxed) && is_full
}

/// The connections that one port accepts while its node is nearly full.
pub fn late_connections(memory: NodeMemory) -> usize {
    usize::try_from(memory.bytes() / limits::LATE_CONNECTION_MEMORY).unwrap_or(usize::MAX)
}

impl BudgetAccount {
    /// Admits a blocking query, a watch or a stream by the measured memory. Call it before the wait is charged.
    ///
    /// # Errors
    /// The node is nearly full.
    pub fn admit_wait(&self) -> Result<(), MemoryNearlyFull> {
        let (budgets, waits) = (&self.connection.budgets, &self.connection.budgets.waits);
        let OpenConnection { is_late, has_waited, allowed, .. } = &*self.connection;
        // A connection whose earlier waits have ended may wait again, even at the cap. Otherwise another client could
        // take its place between two of its queries.
        let repeats = has_waited.load(Relaxed) && allowed[BudgetResource::Waits as usize].load(Relaxed) == 0;
        if !repeats && (is_late.load(Relaxed) || waits.count.load(Relaxed) >= waits.max.load(Relaxed)) {
            admit_work(budgets, "a watch or a blocking query")?;
        }
        has_waited.store(true, Relaxed);
        self.connection.enlist();
        Ok(())
    }
}
