//! The lock and the notification for data that several threads share.
//!
//! `sim/threads` replaces this module with one that tries every order of steps. So this module only re-exports types.

pub use std::sync::{Mutex, MutexGuard, PoisonError};
pub use tokio::sync::Notify;
