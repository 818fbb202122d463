//! What only the command line needs, and the tables from which the simulator takes its obligations. Any release can
//! change or remove these items.

pub use quorate_state::internal::REFUSALS;

pub use crate::etcd::router::{etcd_call, etcd_calls};
pub use crate::fork::former::unfollow;
pub use crate::node::address::advertised_address;
pub use crate::zookeeper::requests::zookeeper_opcodes;

/// The register of a node, for the problems of the program around it.
pub fn problems_of(node: &crate::node::Node) -> crate::world::Problems {
    node.context.world.problems()
}
