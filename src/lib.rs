//! quorate: a strongly consistent store for configuration, service discovery, locks and leader election.
//!
//! To embed a server or an agent in a program, start with [`node`]. A program that only talks to a cluster needs just
//! the crate `quorate-client`, which is here as [`client`]. ARCHITECTURE.md describes the other crates.

#[doc(hidden)]
pub mod cli;
mod limits;
mod proxy;

pub use quorate_api::api;
pub use quorate_base::error;
pub use quorate_client as client;
pub use quorate_world::world;

/// The configuration of a node. Start with [`Config::load`](config::Config::load).
pub mod config {
    pub use quorate_agent::config::{
        Acl, Addresses, AuditLog, Autopilot, Certificates, CheckRules, Checkpoints, Config, Dns, Encrypt, FlagValue,
        Flags, HttpRules, Join, Limits, LogLevel, Performance, Ports, Rates, RecursorStrategy, Secret, Soa, Tls, Ui,
        keys, log_level, raw, services_in,
    };

    #[doc(hidden)]
    pub mod sockaddr {
        pub use quorate_agent::config::sockaddr::expand;
    }
}

/// A running server or client agent. Start with [`start`](node::start).
pub mod node {
    pub use quorate_node::node::{Ask, Event, Node, OpenCheckpoint, check, start, start_with};
}
