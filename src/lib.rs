//! quorate: a strongly consistent store for configuration, service discovery, locks and leader election.
//!
//! To embed a server or an agent in a program, start with [`node`]. A program that only talks to a cluster needs just
//! the crate `quorate-client`, which is here as [`client`]. ARCHITECTURE.md describes the other modules.

#[doc(hidden)]
pub mod agent;
mod backup;
pub mod cli;
mod compat;
pub mod config;
#[doc(hidden)]
pub mod dns;
mod etcd;
mod forward;
#[doc(hidden)]
pub mod http;
#[doc(hidden)]
pub mod limits;
mod login;
pub mod node;
mod proxy;
mod replication;
#[doc(hidden)]
pub mod telemetry;
mod wan;

pub use quorate_api::api;
pub use quorate_base::error;
pub use quorate_client as client;
pub use quorate_world::world;

use quorate_cluster::budget;
use quorate_state::{acl, convert, prepared_query};

#[doc(hidden)]
pub use {
    compat::*,
    quorate_api::{filter, hcl},
    quorate_base::{codec, coordinate, identity, meter, seats, secret, sync},
    quorate_cluster::{gossip, leader, raft, rpc, storage, store},
    quorate_state::{archive, import, state},
    quorate_world::tls,
};
