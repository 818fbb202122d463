//! Tests `quorate lock` with real processes. There is never more than one child, and no child runs after the end of its
//! lease, whichever process is killed or stopped.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests drive real processes from outside")]

mod client;
mod command;
mod faults;
pub mod holder;
mod permissions;
mod recipes;
mod semaphore;
mod weaker;
