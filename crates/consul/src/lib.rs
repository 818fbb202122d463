//! Consul's protocols: the HTTP API with the web UI, and DNS.
//!
//! Start with [`http`] or [`dns`].
//!
//! This crate is a part of quorate, and any release can change its names.

pub mod dns;
pub mod http;
pub mod limits;

use quorate_agent::{agent, backup, config, context, forward, login, replication, telemetry, tokens, wan};
use quorate_api::{api, filter};
use quorate_base::{codec, coordinate, error, identity, lru, meter, opaque, secret, sync};
use quorate_budget::{budget, busy};
use quorate_client as client;
use quorate_cluster::{leader, raft};
use quorate_network::{gossip, rpc};
use quorate_serve::{lineage, serve};
use quorate_state::{acl, archive, convert, import, prepared_query, state};
use quorate_store::store;
use quorate_world::{tls, world};
