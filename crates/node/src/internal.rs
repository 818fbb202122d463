//! What only the command line needs, and the tables from which the simulator takes its obligations. Any release can
//! change or remove these items.

use futures_util::future::BoxFuture;
pub use quorate_state::internal::REFUSALS;

use crate::config::Config;
use crate::error::Result;
use crate::node::Node;
use crate::world::{Problems, World};

pub use crate::etcd::router::{etcd_call, etcd_calls};
pub use crate::fork::former::unfollow;
pub use crate::node::address::advertised_address;
pub use crate::node::preflight::is_mistake;
pub use crate::zookeeper::requests::zookeeper_opcodes;

/// Like [`start`](crate::node::start), but also returns the node's register at once, so that the caller can follow the
/// start.
pub fn start_with_problems(world: &World, config: Config) -> (BoxFuture<'static, Result<Node>>, Problems) {
    let world = world.with_problems();
    let problems = world.problems();
    (crate::node::start_in(world, config), problems)
}

/// The register of a node, for the problems of the program around it.
pub fn problems_of(node: &Node) -> Problems {
    node.context.world.problems()
}
