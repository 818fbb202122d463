//! What makes servers a cluster: consensus, and the duties of the leader.
//!
//! This crate knows no protocol of clients, and checks no permissions. Start with [`raft`].
//!
//! This crate is a part of quorate, and any release can change its names.

pub mod leader;
pub mod limits;
pub mod raft;

use quorate_api::api;
use quorate_base::{codec, coordinate, error, identity, meter, opaque, secret, sync};
use quorate_budget::{budget, busy};
use quorate_network::{gossip, rpc};
use quorate_state::state;
use quorate_storage::storage;
use quorate_world::{tls, world};
