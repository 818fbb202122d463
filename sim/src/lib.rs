//! The simulator: whole clusters of the real server in virtual time, with clients and faults, and a verdict.
//!
//! Everything in this library is the same for every engine. An engine gives time, tasks and sockets: [`run::engine`]. What
//! this crate never does: change the product. It reaches a server through `quorate::world` and HTTP alone.
//!
//! A module uses only those above it in this table. `layers.rs` tests that.
//!
//! | module | what it is |
//! |---|---|
//! | [`rng`] | the random streams of a seed |
//! | [`reached`] | the probes and fault points that a run reaches |
//! | [`nemesis`] | the plan of faults |
//! | [`trace`] | every event of a run, and their hash |
//! | [`world`] | simulated machines, and the network between them |
//! | [`node`] | the real server or client agent on such a machine |
//! | [`record`] | what clients and the observer write down |
//! | [`check`] | the checkers, which check these records |
//! | [`workload`] | the clients |
//! | [`scene`] | what a seed draws: features, scenarios, clients |
//! | [`run`] | one run, from the scene to the verdict |
//! | [`cli`] | the commands, and their reports |
//!
//! Start with [`run::run`], then [`run::cluster`].

#[cfg(not(any(tokio_unstable, doc)))]
compile_error!("RUSTFLAGS has replaced the flags of .cargo/config.toml, which the simulator needs: add them to it");

pub mod check;
pub mod cli;
#[cfg(test)]
mod layers;
pub mod nemesis;
pub mod node;
pub mod reached;
pub mod record;
pub mod run;
pub mod scene;
pub mod trace;
pub mod workload;
pub mod world;

pub use quorate_testkit::rng;
