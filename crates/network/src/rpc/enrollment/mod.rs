//! Which peers are enrolled hosts of this cluster, and the connection on which a host enrolls.
//!
//! Start with `trust.rs`, which decides who may connect. `hosts.rs` keeps what that decision needs up to date, and
//! `endorsements.rs` lets a node with an old roll recognize a newer server. `exchange.rs` carries an enrollment.

pub mod endorsements;
pub mod exchange;
pub mod hosts;
pub(super) mod trust;
