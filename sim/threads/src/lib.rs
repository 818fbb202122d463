//! What threads hand to each other, under many schedules: the same files as in the product, over shuttle's locks.
//!
//! The simulator runs everything on one thread, where a lock never waits, so it cannot show what goes wrong between a
//! lock's release and the next one's taking. Here `crate::sync` is shuttle's: every lock and every wake-up is a place where
//! another thread may go on, and shuttle draws which one does.
//!
//! Start with `tests/schedules.rs`. Run it with `cargo test --manifest-path sim/threads/Cargo.toml`.

#![allow(
    dead_code,
    missing_docs,
    unused_imports,
    reason = "the product's files are used in part, and documented there"
)]

pub mod query;
pub mod sync;

use quorate_base::{codec, error, meter};
use quorate_state::state;
use quorate_world::world;

mod raft {
    pub use quorate_cluster::raft::{StateView, StateViewObserver};

    /// Only Raft reads it.
    pub struct CommitDemand;

    impl CommitDemand {
        pub fn note(&self) {}
    }
}

#[path = "../../../crates/budget/src/busy.rs"]
mod busy;
#[path = "../../../crates/store/src/store/intervals.rs"]
mod intervals;
#[path = "../../../crates/store/src/limits.rs"]
mod limits;
#[path = "../../../crates/store/src/store/recent_changes.rs"]
mod recent_changes;
#[path = "../../../crates/store/src/store/watch.rs"]
mod watch;

pub mod wal;
