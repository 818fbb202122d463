//! A node of quorate: its protocols, and the code that starts and connects all its parts.
//!
//! Programs that embed a node use the crate `quorate`. Start with [`node`].
//!
//! This crate is a part of quorate, and any release can change its names.

pub mod dns;
mod enrollment;
pub mod etcd;
pub mod fork;
pub mod http;
pub mod limits;
mod lineage;
pub mod node;
mod serve;
pub mod zookeeper;

use quorate_agent::{agent, backup, context, forward, login, replication, telemetry, tokens, wan};
use quorate_base::{backoff, connection_limiter, coordinate, lru, meter, opaque, secret, sync};
use quorate_cluster::{budget, busy, leader};
use quorate_state::{convert, prepared_query};

pub use serve::dial::dial;
// The simulator and the fuzz targets use these, too.
pub use {
    quorate_agent::config,
    quorate_api::{api, filter, hcl},
    quorate_base::{codec, error, identity, visits},
    quorate_client as client,
    quorate_cluster::{gossip, raft, rpc, storage, store},
    quorate_state::{acl, archive, import, state},
    quorate_world::{tls, world},
};
