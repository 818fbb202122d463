//! The JSON bodies of the HTTP API, its durations, and the texts that clients compare ([`phrase`]).
//!
//! Server and clients use the same definitions. Nothing here uses the network or the state.
//!
//! Start with [`kv`]. [`json`] writes bodies, and [`decode`] reads them.

pub mod acl;
pub mod agent;
pub mod autopilot;
mod broken_text;
pub mod ca;
pub mod catalog;
pub mod cluster;
pub mod config_entry;
pub mod coordinate;
pub mod datacenter;
pub mod decode;
pub mod definition;
pub mod diff;
pub mod duration;
pub mod etcd;
pub mod event;
pub mod exec;
#[doc(hidden)]
pub mod fence;
pub mod folder;
pub mod glob;
pub mod host;
pub mod intention;
pub mod job;
#[doc(hidden)]
pub mod join_token;
pub mod json;
pub mod kv;
pub mod lock;
pub mod login;
pub mod metrics;
pub mod operator;
pub mod phrase;
pub mod problem;
#[doc(hidden)]
pub mod proxy_config;
pub mod query;
pub mod quota;
pub mod register;
#[doc(hidden)]
pub mod restore;
pub mod rollout;
pub mod rotation;
pub mod session;
pub mod sidecar;
#[doc(hidden)]
pub mod successor;
pub mod summary;
pub mod time;
pub mod txn;
#[doc(hidden)]
pub mod unapplied;
pub mod weak;
pub mod xds;
pub mod zookeeper;

/// Consul's clients try again if the text of a 500 has these words. It means that there is no leader, or that it cannot be
/// reached.
pub const NO_LEADER: &str = "No cluster leader";
