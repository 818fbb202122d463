//! A client for the HTTP API of quorate, Consul and compatible agents.
//!
//! It uses a [`crate::world::World`], so the simulator runs the same code. It never repeats a request that may have
//! been applied (R3). If the answer to a write is lost, the caller gets [`crate::error::Error::Unknown`].
//!
//! Start with [`http::Http`], then read [`kv`]. A [`keeper`] keeps a session alive. [`lock`], [`semaphore`] and
//! [`election`] use it. [`stream`] reads every change of keys.

// Other programs use this crate. In all others, a comment is needed only where a name does not say enough.
#![warn(missing_docs)]

pub mod acl;
pub mod address;
pub mod agent;
mod cluster;
mod contend;
pub mod election;
pub mod http;
pub mod keeper;
pub mod kv;
#[doc(hidden)]
pub mod limits;
pub mod lock;
pub mod log;

mod members;
pub mod operator;
pub mod path;
mod patience;
pub mod queue;
pub mod semaphore;
pub mod services;
pub mod session;
pub mod snapshot;
mod status;
pub mod stream;
pub mod txn;

#[cfg(test)]
mod tests;

pub use quorate_api::api;
pub use quorate_base::error;
pub use quorate_world::{tls, world};
