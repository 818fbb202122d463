//! The parts of a node that know no protocol of clients: its configuration, logs and metrics, the way to other nodes and
//! datacenters, and the services of its host.
//!
//! Start with [`context`], which every protocol gets.
//!
//! This crate is a part of quorate, and any release can change its names. Programs use [`config`] through the
//! crate `quorate`.

pub mod agent;
pub mod backup;
pub mod config;
pub mod context;
pub mod forward;
pub mod limits;
pub mod login;
pub mod replication;
pub mod telemetry;
pub mod tokens;
pub mod wan;

use quorate_api::{api, filter, hcl};
use quorate_base::{backoff, codec, coordinate, error, identity, lru, meter, opaque, secret, sync};
use quorate_budget::{budget, busy};
use quorate_client as client;
use quorate_cluster::raft;
use quorate_network::{gossip, rpc};
use quorate_state::{acl, archive, convert, import, prepared_query, state};
use quorate_storage::storage;
use quorate_store::store;
use quorate_world::{tls, world};
