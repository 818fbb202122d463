//! A server that shows a backup in all protocols, for `quorate snapshot open`.
//!
//! It is an ordinary single server in memory. Its world keeps it from the host and the network, its state accepts one
//! token, and its log refuses writes.

use futures_util::future::BoxFuture;

use super::{Node, launch, memory_checkpoint};
use crate::acl::initial_acl;
use crate::config::{Config, Flags};
use crate::error::Result;
use crate::secret::Secret;
use crate::state::State;
use crate::world::World;
use crate::world::isolated::isolate;

/// The whole configuration, beside the defaults of `-dev`. The port 0 is any free one, and -1 is none.
const SETTINGS: &str = r#"
node_name = "backup"
enable_debug = false
disable_coordinates = true
ports { http = 0, etcd = 0, zookeeper = 0, dns = -1, server = -1, serf_lan = -1, serf_wan = -1 }
acl { enabled = true, default_policy = "deny" }
"#;

/// Starts a read-only server with the state of a backup. `token` is the only one that it accepts, and may read everything.
///
/// # Errors
/// Those of [`start`](super::start).
pub fn start_read_only(world: &World, backup: Box<State>, token: Secret) -> BoxFuture<'static, Result<Node>> {
    let world = isolate(world).with_problems();
    Box::pin(async move {
        let flags = Flags { dev: true, hcl: vec![SETTINGS.into()], ..Flags::default() };
        let mut config = Config::load(&world, &flags).await?;
        // Clients may name the datacenter, which a backup has only in its nodes.
        if let Some(datacenter) = datacenter_of(&backup) {
            config.datacenter = datacenter;
        }
        let access = initial_acl(Some((world.entropy.uuid(), token)), world.clock.wall().0);
        let state = Box::new(backup.into_read_only(access));
        Box::pin(launch(world, config, memory_checkpoint(), Vec::new(), Some(state))).await
    })
}

fn datacenter_of(backup: &State) -> Option<String> {
    backup.catalog().nodes().map(|row| &row.node.datacenter).find(|name| !name.is_empty()).cloned()
}
