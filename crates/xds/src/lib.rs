//! The aggregated discovery service (xDS), from which gRPC clients and Envoy get their services.
//!
//! Start with [`xds`].
//!
//! This crate is a part of quorate, and any release can change its names.

mod limits;
pub mod xds;

use quorate_agent::{config, context, telemetry};
use quorate_api::api;
use quorate_base::{backoff, error, opaque, secret, sync};
use quorate_budget::budget;
use quorate_client as client;
use quorate_serve::serve;
use quorate_state::acl;
use quorate_store::store;
use quorate_world::{tls, world};
