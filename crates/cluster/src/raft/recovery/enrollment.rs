//! The step of a recovery that only a cluster with join tokens has.

use quorate_state::internal::enrollment::recover_roll;

use super::{Peers, Survivor};
use crate::error::Result;
use crate::world::World;

/// Takes the servers that do not continue out of a survivor's roll. It comes before [`Survivor::recover`].
///
/// # Errors
/// None, but for a bug.
pub fn revoke_lost_servers(survivor: &mut Survivor, peers: &Peers, world: &World) -> Result<()> {
    let kept = Vec::from_iter(peers.iter().map(|peer| peer.id));
    recover_roll(&mut survivor.view.state, &kept, world.clock.wall().0)
}
