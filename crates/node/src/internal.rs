//! What only the command line and the simulator need, such as the tables from which that takes its obligations. Any release can change or remove these items.

pub use quorate_state::internal::REFUSALS;

pub use crate::etcd::router::{etcd_call, etcd_calls};
pub use crate::fork::former::unfollow;
pub use crate::zookeeper::requests::zookeeper_opcodes;
