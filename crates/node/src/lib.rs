//! A node of quorate: its protocols, and the code that starts and connects all its parts.
//!
//! Programs that embed a node use the crate `quorate`. Start with [`node`].

#[doc(hidden)]
pub mod compat;
#[doc(hidden)]
pub mod dns;
mod enrollment;
#[doc(hidden)]
pub mod etcd;
mod fork;
#[doc(hidden)]
pub mod http;
#[doc(hidden)]
pub mod internal;
#[doc(hidden)]
pub mod limits;
mod lineage;
pub mod node;
mod serve;
#[doc(hidden)]
pub mod zookeeper;

#[doc(hidden)]
pub use serve::dial::dial;

use quorate_agent::{agent, backup, context, forward, login, replication, telemetry, tokens, wan};
use quorate_base::{backoff, coordinate, lru, meter, opaque, seats, secret, sync};
use quorate_cluster::internal::busy;
use quorate_cluster::{budget, leader};
use quorate_state::{convert, prepared_query};

// The simulator and the fuzz targets use these, too.
#[doc(hidden)]
pub use {
    quorate_agent::config,
    quorate_api::{api, filter, hcl},
    quorate_base::{codec, error, identity, visits},
    quorate_client as client,
    quorate_cluster::{gossip, raft, rpc, storage, store},
    quorate_state::{acl, archive, import, state},
    quorate_world::{tls, world},
};
