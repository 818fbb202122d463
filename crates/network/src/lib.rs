//! How nodes reach each other: calls over authenticated connections, and failure detection by gossip.
//!
//! This crate knows nothing of consensus. Start with [`rpc`].
//!
//! This crate is a part of quorate, and any release can change its names.

pub mod gossip;
pub mod limits;
pub mod rpc;

use quorate_api::api;
use quorate_base::{backoff, codec, connection_limiter, coordinate, error, identity, lru, opaque, sync};
use quorate_budget::{budget, busy};
use quorate_state::state;
use quorate_storage::storage;
use quorate_world::{tls, world};
