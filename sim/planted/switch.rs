//! The switch of the planted bugs. Only the copy of the sources that `cargo sim planted` builds has this module.

use std::sync::OnceLock;

/// Whether this process runs with this bug. The environment is read once, so a run cannot change its mind.
pub fn on(bug: &str) -> bool {
    static PLANTED: OnceLock<Vec<String>> = OnceLock::new();
    let read = || std::env::var("SIM_PLANTED").unwrap_or_default().split(',').map(String::from).collect();
    PLANTED.get_or_init(read).iter().any(|planted| planted == bug)
}
