//! etcd's API, over gRPC and as JSON.
//!
//! Start with [`etcd`].
//!
//! This crate is a part of quorate, and any release can change its names.

pub mod etcd;
mod limits;

use quorate_agent::{backup, config, context, forward, telemetry};
use quorate_api::api;
use quorate_base::{error, meter, opaque, secret, sync};
use quorate_budget::budget;
use quorate_client as client;
use quorate_serve::serve;
use quorate_state::{acl, state};
use quorate_store::store;
use quorate_world::{tls, world};
