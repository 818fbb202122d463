//! The machines that servers and clients run on: a `quorate::world::World` each, made of simulated parts.
//!
//! A [`Machine`] outlives the processes on it: its disk, its checkpoint, its clock's rate. Each start of a process gets a
//! new [`World`] from [`Machine::boot`]. What is left to the engine is a handful of primitives: [`Engine`].
//!
//! [`Engine`]: crate::world::primitives::Primitives

pub mod checkpoint;
pub mod clock;
pub mod entropy;
pub mod fault_points;
pub mod primitives;
pub mod spawn;
pub mod syscall;
pub mod traps;
pub mod wires;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use quorate::world::World;
use quorate_base::probe;

use self::checkpoint::{CheckpointStep, CheckpointStorage};
use self::clock::{ClockDrift, SimClock};
use self::disk::SimDisk;
use self::entropy::{Limits, SimEntropy};
use self::fault_points::FaultPoints;
use self::primitives::Primitives;
use self::spawn::{SimSpawn, TaskGate};
use crate::rng::Rng;

pub use quorate_testkit::disk;
pub(crate) use quorate_testkit::hold;

/// One machine.
pub struct Machine {
    /// `n1`, `c3`.
    pub name: String,
    /// Its files.
    pub disk: SimDisk,
    /// Its checkpoint's rows, which the product keeps in a database of its own and we keep here.
    pub checkpoint: Arc<CheckpointStorage>,
    /// What holds back its tasks.
    pub gate: Arc<TaskGate>,
    /// How its clocks are wrong.
    pub drift: Arc<ClockDrift>,
    /// Of a thousand calls to other nodes, so many fail.
    pub failing_calls: Arc<AtomicU64>,
    /// The fault points that are turned on at this machine.
    pub fault_points: Arc<FaultPoints>,
    seed: u64,
    limits: Limits,
    boots: AtomicU32,
}

/// What a machine kept at some moment.
pub struct Image {
    disk: disk::Image,
    checkpoint: Option<checkpoint::Checkpoint>,
}

impl Machine {
    /// A new machine with an empty disk.
    pub fn new(seed: u64, name: &str, limits: Limits) -> Arc<Self> {
        let stream = |part: &str| Rng::named(seed, &format!("{name}/{part}"));
        Arc::new(Machine {
            name: name.into(),
            disk: SimDisk::new(stream("disk")),
            checkpoint: Arc::new(CheckpointStorage::new(stream("checkpoint"), report_moment)),
            gate: Arc::new(TaskGate::new(name, stream("gate"))),
            drift: Arc::default(),
            failing_calls: Arc::default(),
            fault_points: Arc::default(),
            seed,
            limits,
            boots: AtomicU32::new(0),
        })
    }

    /// How many processes have been started on it.
    pub fn boots(&self) -> u32 {
        self.boots.load(Ordering::Relaxed)
    }

    /// Counts the start of a process, and returns how many were started before it.
    pub fn starts(&self) -> u32 {
        self.boots.fetch_add(1, Ordering::Relaxed)
    }

    /// Copies the machine's disk and checkpoint as they are now.
    pub fn image(&self) -> Image {
        Image { disk: self.disk.image(), checkpoint: self.checkpoint.image() }
    }

    /// Replaces the disk and the checkpoint with `image`. With `copied`, the files are copies and not the machine's
    /// own. No process may be running.
    pub fn put_back(&self, image: Image, copied: bool) {
        self.disk.put_back(image.disk, copied);
        self.checkpoint.put_back(image.checkpoint);
    }

    /// The world of a process that starts now. Call it where the engine's primitives work: in a task of this host.
    pub fn boot(&self, engine: Primitives) -> World {
        let boot = self.starts();
        let entropy = Rng::named(self.seed, &format!("{}/entropy/{boot}", self.name));
        World {
            clock: Arc::new(SimClock::new(engine.time.clone(), self.drift.clone())),
            net: engine.net,
            disk: Arc::new(self.disk.mount(engine.time.clone())),
            entropy: Arc::new(SimEntropy::new(entropy, self)),
            spawn: Arc::new(SimSpawn::new(self.gate.clone(), engine.time.clone(), engine.spawn)),
        }
    }
}

/// Lets a fault that waits for this step of a checkpoint strike.
fn report_moment(step: CheckpointStep) {
    match step {
        CheckpointStep::Installing => probe!("a checkpoint store installs a snapshot"),
        CheckpointStep::Synced => probe!("a checkpoint is on disk, and its server does not know that yet"),
    }
}
