//! Checks every response of a cluster against a reference model of its API.
//!
//! A [`RequestGenerator`] draws requests, and a [`Client`] or a [`ZooKeeperClient`] sends them. A [`ModelHistory`] has
//! their responses, and the log that the servers have committed. [`ModelHistory::check`] replays the requests on the
//! model in the order of the log, and looks for a state of the model that explains each response.
//!
//! [`Serial`] has the models of the features that one client can have for itself. They need no log. [`script`] plays
//! golden scripts, and [`obligations`] lists what all of these together must reach.
//!
//! The simulator runs this under faults, and `tests/one_node` without them. `tests/several_nodes` has what only
//! happens between nodes. These tests and the scripts run their nodes on a [`host::Host`].
//! Start with `check/mod.rs`, then `model/mod.rs`.

mod check;
mod choose;
mod client;
mod connection;
mod expected;
mod fields;
mod generator;
mod history;
pub mod host;
mod log;
mod model;
pub mod obligations;
mod readable;
mod request;
pub mod script;
mod serial;
mod violation;
mod zookeeper;

pub use check::ModelVerdict;
pub use client::{Client, LONG_IDLE};
pub use connection::Connection;
pub use expected::{ExpectedResponse, ok, status};
pub use fields::Field;
pub use generator::{AGENT_SERVICES, JWT, PUBLIC_KEY, RequestGenerator, RouteFocus};
pub use history::ModelHistory;
pub use readable::readable;
pub use request::{HttpResponse, ModelSetup, Request, list, number, text};
pub use serial::Serial;
pub use violation::Violation;
pub use zookeeper::{REAP_INTERVAL, ZooKeeperClient};

/// A panic ends the run, so a poisoned lock is only seen on the way out.
fn hold<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

/// The root of the sources. Clones can share a build, so cargo's directory at run time comes first.
fn repository() -> std::path::PathBuf {
    let package = std::env::var("CARGO_MANIFEST_DIR").unwrap_or_default();
    let directories = [&package, env!("CARGO_MANIFEST_DIR")].map(std::path::Path::new);
    let mut candidates = directories.into_iter().flat_map(std::path::Path::ancestors);
    candidates.find(|root| root.join("sim/exceptions.txt").exists()).unwrap_or(directories[1]).into()
}
