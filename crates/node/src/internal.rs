//! The tables from which the simulator takes its obligations. Any release can change or remove these items.

pub use quorate_state::internal::REFUSALS;

pub use crate::etcd::router::{etcd_call, etcd_calls};
pub use crate::zookeeper::requests::zookeeper_opcodes;
