//! The parts of a node that know no protocol of clients: its configuration, logs and metrics, the way to other nodes and
//! datacenters, and the services of its host.
//!
//! Only quorate's own crates use this one. Start with `context`, which every protocol gets.

#[doc(hidden)]
pub mod agent;
#[doc(hidden)]
pub mod backup;
mod compat;
pub mod config;
#[doc(hidden)]
pub mod context;
#[doc(hidden)]
pub mod forward;
#[doc(hidden)]
pub mod internal;
#[doc(hidden)]
pub mod limits;
#[doc(hidden)]
pub mod login;
#[doc(hidden)]
pub mod replication;
#[doc(hidden)]
pub mod telemetry;
#[doc(hidden)]
pub mod tokens;
#[doc(hidden)]
pub mod wan;

use quorate_api::{api, filter, hcl};
use quorate_base::{backoff, codec, coordinate, error, identity, lru, meter, opaque, secret, sync};
use quorate_client as client;
use quorate_cluster::internal::busy;
use quorate_cluster::{budget, gossip, raft, rpc, storage, store};
use quorate_state::{acl, archive, convert, import, prepared_query, state};
use quorate_world::{tls, world};
