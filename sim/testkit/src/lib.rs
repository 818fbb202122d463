//! The test doubles that unit tests, fuzz targets and the simulator share. The product never uses them.
//!
//! Start with [`disk::SimDisk`] for a disk that loses power, or with [`machine::Site`] for whole machines in memory.
//!
//! The recorded seeds of the simulator depend on the order in which this crate draws random numbers. So a new kind of
//! fault must draw no number while it is turned off.

pub mod clock;
pub mod disk;
pub mod machine;
pub mod memory;
pub mod rng;
pub mod script;
pub mod time;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex. A panic ends the test, so a poisoned lock is only seen on the way out.
pub fn hold<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
