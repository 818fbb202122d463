//! The lock and the notification for data that several threads share.
//!
//! `sim/threads` replaces this module with one that tries every order of steps. So this module defines no lock itself.

pub use std::sync::{Mutex, MutexGuard, PoisonError};
pub use tokio::sync::Notify;

pub trait MutexExt<T> {
    /// Locks the mutex even if a thread has panicked while it held it, so that one failed task does not fail all others.
    fn locked(&self) -> MutexGuard<'_, T>;
}

impl<T> MutexExt<T> for Mutex<T> {
    fn locked(&self) -> MutexGuard<'_, T> {
        self.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
