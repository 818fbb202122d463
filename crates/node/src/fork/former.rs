//! The cluster that a client agent or a datacenter has left for a fork: the notice about it, and an agent's way back.

use std::path::Path;
use std::time::Duration;

use uuid::Uuid;

use super::LAN_MEMBERS;
use crate::api::time::date;
use crate::config::Managed;
use crate::enrollment::FORMER_CREDENTIALS;
use crate::error::{Error, Result};
use crate::forward::witness::WitnessedHistory;
use crate::gossip::known::FormerCluster;
use crate::state::State;
use crate::state::fork::ForkView;
use crate::storage::small;
use crate::world::World;
use crate::{limits, raft, storage};

fn is_recent(world: &World, time: u64) -> bool {
    Duration::from_millis(world.clock.wall().0.saturating_sub(time)) < limits::CLUSTER_CHANGE_NOTICE
}

/// The subject and the cause of `cluster_changed` on a client agent.
pub(crate) async fn change_of_agent(world: &World, dir: &Path) -> Option<(String, String)> {
    let former = FormerCluster::load(world, dir).await.ok()??;
    let cause = format!("at {}, this agent has left the cluster {}", date(former.left / 1000), former.id);
    is_recent(world, former.left).then(|| ("this agent".into(), cause))
}

/// The same on a server, for the other datacenters.
pub(crate) fn changes_of_datacenters(world: &World, state: &State) -> Vec<(String, String)> {
    let recent = ForkView::of(state).followed().filter(|row| is_recent(world, row.time));
    Vec::from_iter(recent.map(|row| {
        let (time, addresses) = (date(row.time / 1000), row.former.wan.join(", "));
        (
            format!("datacenter {}", row.former.name),
            format!("at {time}, this datacenter has left the cluster at {addresses}"),
        )
    }))
}

/// Makes a stopped client agent start in the cluster that it has last left, and returns the id of that.
///
/// Only access to the data directory can authorize this. The fork may be gone, and the original's servers may be stolen.
///
/// # Errors
/// [`Error::Operator`] if the agent runs, has left no cluster, or the disk fails. It is safe to do this again.
pub async fn unfollow(world: &World, dir: &Path) -> Result<Uuid> {
    let failed = |error| Error::io(format!("cannot use {}", dir.display()), &error);
    let witnessed = WitnessedHistory::load(world, dir).await?;
    if witnessed.is_refused {
        return Err(Error::Operator(
            "this agent has seen writes that its servers lack. If they were rolled back, start the agent again, and run \
             quorate operator declare-successor on a server, because its clients may still hold locks. Only if the agent has \
             used a clone of a server, add -from-clone"
                .into(),
        ));
    }
    let former = FormerCluster::load(world, dir).await.map_err(failed)?;
    let has_credentials = small::read(world, &dir.join(FORMER_CREDENTIALS)).await.map_err(failed)?.is_some();
    let id = match &former {
        Some(former) => Some(former.id),
        // The agent has stopped after it took the fork's credentials, and before gossip stored the change.
        None if has_credentials => raft::read_id(world, dir, "last-cluster-id").await?,
        None => None,
    };
    let Some(id) = id else {
        return Err(Error::Operator(format!(
            "{} is not of a client agent that has left a cluster: check -data-dir",
            dir.display()
        )));
    };
    let _lock = storage::lock(world, dir).await?;
    witnessed.taken_back_to(id).store(world, dir).await.map_err(failed)?;
    if has_credentials {
        world.disk.rename(&dir.join(FORMER_CREDENTIALS), &dir.join(Managed::CREDENTIALS)).await.map_err(failed)?;
        world.disk.sync_dir(dir).await.map_err(failed)?;
    }
    if let Some(former) = former {
        former.put_back(world, &dir.join(LAN_MEMBERS)).await.map_err(failed)?;
    }
    Ok(id)
}

/// Makes a stopped client agent forget what it has seen at the clone of a server, and returns the id of its cluster.
///
/// # Errors
/// [`Error::Operator`] if the agent runs, was not refused by its cluster, or the disk fails.
pub async fn forget_clone(world: &World, dir: &Path) -> Result<Uuid> {
    let witnessed = WitnessedHistory::load(world, dir).await?;
    if !witnessed.is_refused {
        return Err(Error::Operator(format!(
            "{} is not of a client agent that refuses its servers: check -data-dir, or leave out -from-clone",
            dir.display()
        )));
    }
    let _lock = storage::lock(world, dir).await?;
    let stored = witnessed.taken_back_to(witnessed.cluster()).store(world, dir).await;
    stored.map_err(|error| Error::io(format!("cannot use {}", dir.display()), &error))?;
    Ok(witnessed.cluster())
}
