//! Moves the values of this server's state into new allocations, between the entries of the log. The backstop decides when.
//!
//! The state of the last checkpoint keeps the old allocations. So a relocation pauses until that state has the new ones, and
//! needs little memory. A slow reader, a backup or a snapshot keeps them too, so a relocation ends if the use rises under pressure.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::probe;

use super::Raft;
use super::checkpointer::Checkpointer;
use crate::budget::gauge::{MemoryGauge, MemoryPressure};
use crate::limits;
use crate::limits::KIB;
use crate::state::relocation::HeapRelocation;

/// It moves this many bytes between two entries of the log, and then pauses.
const RELOCATION_STEP: usize = 256 * KIB;
const RELOCATION_PAUSE: Duration = Duration::from_millis(1);
/// The values that exist twice meanwhile take at most the memory divided by this number.
const RELOCATED_DIVISOR: u64 = 128;

impl Raft {
    /// Goes through the state once, and returns whether it has come to the end.
    pub async fn relocate_values(&self, gauge: &MemoryGauge) -> bool {
        let (world, (mut min_used, memory)) = (&self.inner.world, gauge.reading());
        let (mut relocation, bytes) = (HeapRelocation::default(), world.entropy.portion(RELOCATION_STEP) as u64);
        while !relocation.is_done() {
            // Give up if, under pressure, the use has risen above its lowest by twice what a relocation should need.
            let used = gauge.reading().0;
            min_used = min_used.min(used);
            if gauge.pressure() >= MemoryPressure::DropCaches && used - min_used > 2 * (memory / RELOCATED_DIVISOR) {
                return false;
            }
            let step = self.inner.raft.with_state_machine(move |machine| {
                let checkpointer = machine.relocate(&mut relocation, bytes);
                Box::pin(std::future::ready((relocation, checkpointer)))
            });
            let Ok((advanced, checkpointer)) = step.await else { return false };
            relocation = advanced;
            // Free the old allocations at the end, and whenever the values that exist twice reach their limit.
            if relocation.moved > 0 && (relocation.is_done() || relocation.moved >= memory / RELOCATED_DIVISOR) {
                probe!("a server moves values into new allocations");
                if world.timeout(limits::CHECKPOINT_STALL, self.free_old_values(checkpointer)).await.is_none() {
                    return false;
                }
                relocation.moved = 0;
            }
            world.sleep(RELOCATION_PAUSE).await;
        }
        true
    }

    /// Waits until the checkpointer has let go of the old allocations: it adopts the relocated view, or stores a later
    /// one.
    async fn free_old_values(&self, checkpointer: Arc<Checkpointer>) {
        let applied = self.view().applied;
        while checkpointer.stored().applied <= applied && !checkpointer.adopt(self.view()).await {
            self.request_checkpoint();
            self.inner.world.sleep(limits::BACKSTOP_POLL.into_inner().0).await;
        }
    }
}
