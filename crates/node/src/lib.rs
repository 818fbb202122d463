//! A node of quorate: the code that starts all its parts and connects them, and its enrollment in a cluster.
//!
//! Programs that embed a node use the crate `quorate`. Start with [`node`].
//!
//! This crate is a part of quorate, and any release can change its names.

mod enrollment;
pub mod fork;
pub mod limits;
pub mod node;

use quorate_agent::{agent, backup, context, forward, replication, telemetry, tokens, wan};
use quorate_base::{backoff, connection_limiter, meter, secret, sync};
use quorate_budget::budget;
use quorate_cluster::leader;
use quorate_serve::{lineage, serve};

pub use serve::dial::dial;
// The simulator and the fuzz targets use these, too.
pub use {
    quorate_agent::config,
    quorate_api::{api, filter, hcl},
    quorate_base::{codec, error, identity, visits},
    quorate_client as client,
    quorate_cluster::raft,
    quorate_consul::{dns, http},
    quorate_etcd::etcd,
    quorate_network::{gossip, rpc},
    quorate_state::{acl, archive, import, state},
    quorate_storage::storage,
    quorate_store::store,
    quorate_world::{tls, world},
    quorate_xds::xds,
    quorate_zookeeper::zookeeper,
};
