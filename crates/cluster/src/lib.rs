//! What makes servers a cluster: the log, calls between nodes, gossip, consensus, and the duties of the leader.
//!
//! This crate knows no protocol of clients. They all use [`store::AuthorizedStore`], which checks
//! their permissions and calls [`store::Store`]; start there.
//!
//! This crate is a part of quorate, and any release can change its names.

pub mod backstop;
pub mod budget;
pub mod busy;
pub mod fair_queue;
pub mod gossip;
pub mod leader;
pub mod limits;
pub mod raft;
pub mod rpc;
pub mod storage;
pub mod store;
pub mod validation;

use quorate_api::api;
use quorate_base::{backoff, codec, connection_limiter, coordinate, error, identity, lru, meter, opaque, secret, sync};
use quorate_state::{acl, archive, state};
use quorate_world::{tls, world};
