//! What the protocols share: listeners, connections, HTTP and logins.
//!
//! This crate serves no request itself. Start with [`serve`].
//!
//! This crate is a part of quorate, and any release can change its names.

pub mod limits;
pub mod lineage;
pub mod serve;

#[cfg(test)]
use quorate_agent::forward;
use quorate_agent::{backup, config, context, telemetry};
use quorate_api::api;
use quorate_base::{connection_limiter, error, lru, secret, sync};
use quorate_budget::{budget, busy};
use quorate_client as client;
use quorate_network::gossip;
#[cfg(test)]
use quorate_state::archive;
use quorate_state::{acl, state};
use quorate_store::store;
use quorate_world::{tls, world};
