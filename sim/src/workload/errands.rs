//! The faults that only the cluster can do to itself, on their way from the nemesis to the operator and back.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::nemesis::Fault;
use crate::world::hold;

/// What the run and the operator tell each other.
#[derive(Debug, Default)]
pub struct OperatorTasks {
    requested: Mutex<VecDeque<Fault>>,
    done: Mutex<Vec<Fault>>,
    /// What became of the disk that was damaged last: whether its data were lost.
    damage: Mutex<Option<bool>>,
    busy: AtomicBool,
}

impl OperatorTasks {
    /// Queues the fault for the operator if it is an errand, which is done through the cluster's API. Returns whether
    /// it is one.
    pub fn request(&self, fault: &Fault) -> bool {
        let ours = fault.kind.is_errand();
        if ours {
            hold(&self.requested).push_back(fault.clone());
        }
        ours
    }

    /// Takes the errands that the operator has reported since the last call. The run may now act on their machines.
    pub fn take_done(&self) -> Vec<Fault> {
        std::mem::take(&mut *hold(&self.done))
    }

    /// A damaged disk's server has started again, or has refused to and was given an empty disk.
    pub fn damage_is_over(&self, lost: bool) {
        *hold(&self.damage) = Some(lost);
    }

    /// Whether an errand is under way.
    pub fn busy(&self) -> bool {
        self.busy.load(Ordering::Relaxed)
    }

    pub(super) fn set_busy(&self, busy: bool) {
        self.busy.store(busy, Ordering::Relaxed);
    }

    pub(super) fn take_damage(&self) -> Option<bool> {
        hold(&self.damage).take()
    }

    pub(super) fn next(&self) -> Option<Fault> {
        hold(&self.requested).pop_front()
    }

    pub(super) fn done(&self, fault: Fault) {
        hold(&self.done).push(fault);
    }
}
