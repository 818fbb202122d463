//! Stores the smallest `limits.memory` among the servers in the state, where the quota and restores depend on it.

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::message::{Empty, call};
use super::{Raft, RaftServerInfo};
use crate::codec::stored;
use crate::error::Result;
use crate::limits;
use crate::state::{ClusterChange, Command};
use crate::world::retry::Retry;

/// `None` if the server's world knows no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MemoryLimitResponse(Option<u64>);

stored!(MemoryLimitResponse, "limit of memory", version 1);

impl Raft {
    pub(super) fn memory_limit(&self) -> MemoryLimitResponse {
        MemoryLimitResponse(self.inner.world.spawn.memory_limit())
    }

    /// Asks all servers for their memory, stores the smallest if it has changed, and returns it. A cluster that cannot
    /// store it goes by this server's.
    pub async fn update_server_memory(&self) -> Result<Option<u64>> {
        let local_limit = self.memory_limit().0;
        let stored = self.view().state.server_memory();
        if local_limit.is_none() {
            return Ok(stored);
        }
        let request = async |RaftServerInfo { id, member, .. }: &RaftServerInfo| {
            let response = self.inner.links.call::<call::MemoryLimit>((*id, member), &Empty, limits::PROFILE_WAIT);
            // A server that does not respond may be the smallest.
            response.await.map_or(stored, |response| response.0)
        };
        let servers = self.local_servers();
        let others = join_all(servers.iter().filter(|server| server.id != self.inner.joining.id).map(request)).await;
        let smallest = others.into_iter().flatten().chain(local_limit).min();
        if let Some(bytes) = smallest.filter(|_| smallest != stored) {
            self.submit(None, Command::Cluster(ClusterChange::ServerMemory(bytes))).await?;
            tracing::info!(bytes, "stored the smallest limits.memory among the servers");
        }
        Ok(smallest)
    }
}

/// Updates the stored limit from time to time while this server leads.
pub(super) async fn run(raft: Raft) {
    let mut retry = Retry::new(&raft.inner.world, "update of the servers' memory", limits::PROFILE_RETRY);
    while raft.memory_limit().0.is_some() && !raft.is_read_only() {
        let is_stored = raft.view().state.server_memory().is_some();
        raft.inner.world.sleep(if is_stored { limits::PROFILE_POLL } else { limits::PROFILE_RETRY }).await;
        if raft.leads_in().is_some() && raft.is_writable() {
            retry.observe(raft.update_server_memory().await.map(drop)).await;
        } else {
            retry.succeed();
        }
    }
}
