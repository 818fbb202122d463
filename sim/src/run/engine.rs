//! What an engine is: it runs a scene's hosts, and gives their machines time, sockets and tasks.

use std::time::Duration;

use super::stage::RunStage;
use crate::scene::{Scene, SceneOptions};

/// What runs hosts, in virtual time or on this machine. Each run has a thread of its own.
pub trait Engine: 'static {
    /// What `--engine` calls it.
    const NAME: &'static str;

    /// How many runs there may be at a time.
    const JOBS: usize = usize::MAX;

    /// Removes the faults that this engine cannot make, and sets what the user has left open.
    fn adapt(_options: &mut SceneOptions) {}

    /// From here on, this thread is a run of this seed: nothing of the machine that it runs on may reach it.
    fn enter(seed: u64);

    /// Runs a scene to its end.
    ///
    /// # Errors
    /// Why the engine could not go on. What a panic said is for the caller to find.
    fn run(scene: Scene) -> Result<RunStage, String>;

    /// Time since the run began, as exactly as the code that asks can know it.
    fn now() -> Duration;
}
