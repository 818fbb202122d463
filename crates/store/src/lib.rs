//! What the protocols call on a server: writes, reads and watches.
//!
//! This crate knows no protocol of clients. They all use [`store::AuthorizedStore`], which checks their permissions
//! and calls [`store::Store`]; start there.
//!
//! This crate is a part of quorate, and any release can change its names.

pub mod backstop;
pub mod limits;
pub mod store;
pub mod validation;

use quorate_api::api;
use quorate_base::{coordinate, error, identity, lru, opaque, secret, sync};
use quorate_budget::{budget, busy, fair_queue};
use quorate_cluster::{leader, raft};
use quorate_network::{gossip, rpc};
use quorate_state::{acl, archive, state};
#[cfg(test)]
use quorate_storage::storage;
use quorate_world::world;
