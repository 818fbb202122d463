//! Plays a seed's golden script. Its nodes need no engine.

use std::panic::catch_unwind;

use quorate_model::script::Script;

use crate::record::evidence::Alarm;
use crate::world::{syscall, traps};

/// The same for all runs, so that every sweep reaches the same with its scripts.
const SEED: u64 = 1;

/// The hook of the run reports a panic.
pub fn play(script: &Script) -> Option<Alarm> {
    traps::clear();
    syscall::enter(SEED);
    let error = catch_unwind(|| script.check(SEED)).ok()?.err()?;
    Some(Alarm { source: None, checker: "script", text: error.to_string(), at: None })
}
