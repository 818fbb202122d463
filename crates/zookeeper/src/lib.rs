//! ZooKeeper's protocol.
//!
//! Start with [`zookeeper`].
//!
//! This crate is a part of quorate, and any release can change its names.

mod limits;
pub mod zookeeper;

use quorate_agent::{config, context, telemetry};
use quorate_api::api;
use quorate_base::{codec, error, opaque, secret, sync};
use quorate_budget::budget;
use quorate_serve::serve;
use quorate_state::state;
use quorate_store::store;
use quorate_world::{tls, world};
