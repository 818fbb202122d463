//! Shows how far a run is. A thread beside the run prints it, because the run itself sees only virtual time.

use std::io::{self, IsTerminal};
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use crate::scene::Scene;

/// How often a terminal's line is replaced, and how often a log gets a new one.
const TERMINAL_INTERVAL: Duration = Duration::from_millis(200);
const LOG_INTERVAL: Duration = Duration::from_secs(10);
const CLEAR_LINE: &str = "\r\x1b[K";

/// Plays a scene, with its progress on standard error.
pub fn show<T>(scene: Scene, play: impl FnOnce(Scene) -> T) -> T {
    let Scene { seed, span, .. } = scene;
    let elapsed = scene.elapsed_secs.clone();
    let status = move || format!("seed {seed}: {}", phase(elapsed.load(Ordering::Relaxed), span.as_secs()));
    std::thread::scope(|scope| {
        let (_running, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            let is_running_after = |interval| ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout);
            if io::stderr().is_terminal() {
                while is_running_after(TERMINAL_INTERVAL) {
                    eprint!("{CLEAR_LINE}{}", status());
                }
                eprint!("{CLEAR_LINE}");
            } else {
                eprintln!("{}", status());
                while is_running_after(LOG_INTERVAL) {
                    eprintln!("{}", status());
                }
            }
        });
        play(scene)
    })
}

fn phase(elapsed: u64, storm: u64) -> String {
    match elapsed.checked_sub(storm) {
        None => format!("running clients and faults, {elapsed} of {storm} virtual seconds"),
        Some(since) => format!("checking the cluster, {since} virtual seconds after the faults"),
    }
}
