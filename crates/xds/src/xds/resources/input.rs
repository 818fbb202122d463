//! What resources are made of. Each [`Input`] names one read of the HTTP API, and [`Known`] is its result.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_api::api::ca::{Leaf, Roots};
use quorate_api::api::catalog::Service;
use quorate_api::api::config_entry::ConfigEntry;
use quorate_api::api::intention::Intention;

use crate::xds::instances::InstanceList;

/// The inputs that have been read. One whose read has never succeeded is missing here, and is not taken for empty.
pub type Inputs = BTreeMap<Input, Arc<Known>>;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Input {
    /// `/v1/health/service/:service`, or with `connect` `/v1/health/connect/:service`, in any health. The `datacenter`
    /// is empty for that of the agent, and always with `connect`. Gives [`Known::Instances`].
    Instances { service: String, datacenter: String, connect: bool },
    /// The `Nodes` of `/v1/query/:name/execute?connect=true`, which is no blocking query. Gives [`Known::Instances`].
    PreparedQuery(String),
    /// `/v1/config/:kind/:name`. Gives [`Known::ConfigEntry`].
    ConfigEntry { kind: &'static str, name: String },
    /// `/v1/agent/service/:id`. Gives [`Known::Proxy`].
    Proxy(String),
    /// `/v1/agent/connect/ca/roots`. Gives [`Known::Roots`].
    Roots,
    /// `/v1/agent/connect/ca/leaf/:service`. Gives [`Known::Leaf`].
    Leaf(String),
    /// `/v1/connect/intentions/match?by=destination&name=:service`. Gives [`Known::Intentions`].
    Intentions(String),
}

#[derive(Debug, Clone, PartialEq)]
pub enum Known {
    Instances(InstanceList),
    ConfigEntry(ConfigEntry),
    Proxy(Box<Service>),
    Roots(Roots),
    Leaf(Box<Leaf>),
    Intentions {
        intentions: Vec<Intention>,
        allows_by_default: bool,
    },
    /// There is no such config entry, registration or prepared query.
    NotFound,
    /// The client's token may not read it.
    Denied,
}
