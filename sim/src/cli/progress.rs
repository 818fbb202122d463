//! Shows how far a run is. A thread beside the run prints it, because the run itself sees only virtual time.

use std::io::{self, IsTerminal};
use std::mem::discriminant;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use crate::scene::Scene;

/// How often a terminal's line is replaced.
const INTERVAL: Duration = Duration::from_millis(200);
/// A log gets a line for each phase, and another after so many intervals.
const LOG_INTERVALS: u32 = 50;
const CLEAR_LINE: &str = "\r\x1b[K";

/// Plays a scene, with its progress on standard error.
pub fn show<T>(scene: Scene, play: impl FnOnce(Scene) -> T) -> T {
    let (seed, progress) = (scene.seed, scene.progress.clone());
    std::thread::scope(|scope| {
        let (_running, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            let is_terminal = io::stderr().is_terminal();
            let (mut logged, mut silent) = (None, 0);
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let Some(step) = progress.get() else { continue };
                silent += 1;
                if is_terminal {
                    eprint!("{CLEAR_LINE}seed {seed}: {step}");
                } else if logged != Some(discriminant(&step)) || silent >= LOG_INTERVALS {
                    eprintln!("seed {seed}: {step}");
                    (logged, silent) = (Some(discriminant(&step)), 0);
                }
            }
            if is_terminal {
                eprint!("{CLEAR_LINE}");
            }
        });
        play(scene)
    })
}
