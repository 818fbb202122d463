//! Makes the data of a stopped server the first state of a fork: in a recovery, or because it is the copy of an only server.

use std::net::SocketAddr;
use std::path::Path;

use uuid::Uuid;

use super::SurvivingServerData;
use crate::error::Result;
use crate::raft::types::RaftNodeInfo;
use crate::rpc::lineage::{copy_of, successor};
use crate::state::enrollment::recovery::recover_roll;
use crate::state::fork::{RememberedAddresses, begin_fork};
use crate::world::World;

pub enum ForkCause {
    /// An operator has listed these servers in `peers.json`.
    Recovery(Vec<Uuid>),
    Copy,
}

pub struct ForkPlan {
    pub cause: ForkCause,
    pub original: Uuid,
    pub local: (Uuid, RaftNodeInfo),
    pub remembered: RememberedAddresses,
}

/// [`SurvivingServerData::recover`], which also revokes the servers that do not continue, and records the fork in the
/// state.
///
/// # Errors
/// The same.
pub async fn fork(survivor: &mut SurvivingServerData, world: &World, dir: &Path, plan: ForkPlan) -> Result<()> {
    let copied = matches!(plan.cause, ForkCause::Copy).then_some(plan.original);
    let (cluster, kept) = match plan.cause {
        ForkCause::Recovery(listed) => (successor(plan.original, &*world.entropy), listed),
        ForkCause::Copy => (copy_of(plan.original, &*world.entropy), vec![plan.local.0]),
    };
    let addresses = survivor.members().filter_map(|(_, member)| member.address.parse::<SocketAddr>().ok());
    let servers = Vec::from_iter(addresses.map(|address| (address.ip().to_string(), address.port())));
    survivor.view.state.note_original(servers.into_iter());
    recover_roll(&mut survivor.view.state, &kept, world.clock.wall().0)?;
    begin_fork(&mut survivor.view.state, plan.remembered, copied);
    survivor.continue_as(world, dir, cluster, plan.local).await
}
