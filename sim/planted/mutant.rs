//! The switch of the mutants. Only the copy of the sources that `cargo sim mutants` builds has this module.

use std::io::Write;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The mutants of one build.
const MOST: usize = 1_500;

/// Returns the original value, or that of the mutant if this process runs with it. The first time that they differ, it
/// says so on the standard error: only such a run can find the mutant.
pub fn choose(mutant: usize, original: bool, mutated: bool) -> bool {
    static REACHED: [AtomicBool; MOST] = [const { AtomicBool::new(false) }; MOST];
    static ACTIVE: OnceLock<Vec<bool>> = OnceLock::new();
    if original == mutated {
        return original;
    }
    if !REACHED[mutant].swap(true, Relaxed) {
        let _ = std::io::stderr().write_all(format!("reached {mutant}\n").as_bytes());
    }
    let read = || {
        let names = std::env::var("SIM_PLANTED").unwrap_or_default();
        (0..MOST).map(|number| names.split(',').any(|name| name.parse() == Ok(number))).collect()
    };
    if ACTIVE.get_or_init(read)[mutant] { mutated } else { original }
}

/// The same for a mutant that negates a value.
pub fn negate(mutant: usize, original: bool) -> bool {
    choose(mutant, original, !original)
}
