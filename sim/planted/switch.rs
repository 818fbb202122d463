//! The switch of planted bugs and mutants. Only the copies of the sources that `cargo sim` builds have this module.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Write;

thread_local! {
    /// By the address of a name, which is quicker to compare than its text.
    static IS_ON: RefCell<BTreeMap<(usize, usize), bool>> = const { RefCell::new(BTreeMap::new()) };
}

/// Whether this process runs with this bug.
pub fn on(bug: &'static str) -> bool {
    let key = (bug.as_ptr().addr(), bug.len());
    IS_ON.try_with(|known| *known.borrow_mut().entry(key).or_insert_with(|| read(bug))).unwrap_or_else(|_| read(bug))
}

/// Also tells a hunt that this run has reached the bug, because no other run can find it.
fn read(bug: &str) -> bool {
    if std::env::var_os("SIM_REACHED").is_some() {
        let _ = std::io::stderr().write_all(format!("reached {bug}\n").as_bytes());
    }
    std::env::var("SIM_PLANTED").unwrap_or_default().split(',').any(|planted| planted == bug)
}

/// The original value, or that of a mutant that is on. A run reaches the mutant only where the two differ.
pub fn choose(mutant: &'static str, original: bool, mutated: bool) -> bool {
    original != (original != mutated && on(mutant))
}

/// The same for a mutant that negates a value.
pub fn negate(mutant: &'static str, original: bool) -> bool {
    original != on(mutant)
}
