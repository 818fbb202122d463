//! Stores the addresses of known members in a file, so that a node can join them again after a restart. A client agent
//! also stores the id of its cluster, and what it needs to go back to the former one.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{GossipInner, GossipMember, GossipSettings, MemberStatus, swim};
use crate::codec::{self, stored};
use crate::limits;
use crate::opaque::Opaque;
use crate::storage::small;
use crate::world::{WallTime, World};

const CLUSTER_FILE: &str = "last-cluster-id";

fn cluster_file(settings: &GossipSettings) -> Option<PathBuf> {
    settings.known.as_ref().map(|file| file.with_file_name(CLUSTER_FILE))
}

/// The cluster that a client agent has last left.
#[derive(Debug, Serialize, Deserialize)]
pub struct FormerCluster {
    pub id: Uuid,
    /// In milliseconds since 1970.
    pub left: u64,
    /// The gossip addresses of some of its members.
    pub members: Vec<String>,
}

stored!(FormerCluster, "former cluster", version 1);

impl FormerCluster {
    /// Its name in a data directory.
    pub const FILE: &str = "former-cluster";
    /// The file with the id of the fork from which an operator has last taken the agent back.
    pub const REJECTED_FILE: &str = "rejected-cluster-id";

    /// Whether [`FormerCluster::put_back`] has taken the agent back from this fork. A file that cannot be read counts as a yes.
    pub async fn has_rejected(world: &World, dir: &Path, fork: Uuid) -> bool {
        let stored = small::read(world, &dir.join(Self::REJECTED_FILE)).await;
        stored.map_or(true, |text| text.is_some_and(|text| text.trim_ascii() == fork.to_string().as_bytes()))
    }

    /// # Errors
    /// The file cannot be read.
    pub async fn load(world: &World, dir: &Path) -> io::Result<Option<FormerCluster>> {
        let bytes = small::read(world, &dir.join(Self::FILE)).await?;
        bytes.map(|bytes| codec::decode(&bytes).map_err(io::Error::other)).transpose()
    }

    /// Whether `cluster` is the one that the agent has last left. An agent that returns there by itself keeps its
    /// record, so that `operator unfollow` cannot lead it back to the fork.
    pub async fn is(world: &World, dir: &Path, cluster: Uuid) -> bool {
        FormerCluster::load(world, dir).await.is_ok_and(|former| former.is_some_and(|former| former.id == cluster))
    }

    /// Makes a stopped agent start in this cluster again. `members_file` is that of [`GossipSettings::known`].
    ///
    /// # Errors
    /// Those of the disk. It is safe to do this again.
    pub async fn put_back(&self, world: &World, members_file: &Path) -> io::Result<()> {
        // Mark the present cluster as rejected, unless an earlier attempt has already put back the former id.
        let fork = small::read(world, &members_file.with_file_name(CLUSTER_FILE)).await?;
        if let Some(fork) = fork.filter(|text| text.trim_ascii() != self.id.to_string().as_bytes()) {
            small::replace(world, &members_file.with_file_name(Self::REJECTED_FILE), |_| fork).await?;
        }
        let members = String::from_iter(self.members.iter().map(|address| format!("{address}\n")));
        small::replace(world, members_file, |_| members.into_bytes()).await?;
        small::replace(world, &members_file.with_file_name(CLUSTER_FILE), |_| format!("{}\n", self.id).into_bytes())
            .await?;
        world.disk.remove(&members_file.with_file_name(Self::FILE)).await?;
        world.disk.sync_dir(members_file.parent().unwrap_or(members_file)).await
    }
}

/// The cluster of this client agent before the restart.
pub(super) async fn load_cluster(world: &World, settings: &GossipSettings) -> Option<Uuid> {
    let file = cluster_file(settings)?;
    let text = small::read(world, &file).await;
    let text = text.inspect_err(|error| tracing::warn!(%error, file = %file.display(), "cannot read the cluster id"));
    Uuid::try_parse_ascii(text.ok()??.trim_ascii()).ok()
}

/// Stores the cluster of a client agent, unless it is `stored` already.
async fn store_cluster(inner: &GossipInner, stored: &mut Option<Uuid>) {
    let cluster = inner.identity.cluster().filter(|cluster| !inner.server && *stored != Some(*cluster));
    let Some((cluster, file)) = cluster.zip(cluster_file(&inner.settings)) else { return };
    // The agent changes its cluster: record the way back. The file of the members still has those of the old cluster.
    if let Some(id) = *stored
        && !FormerCluster::is(&inner.world, file.parent().unwrap_or(&file), cluster).await
    {
        let WallTime(left) = inner.world.clock.wall();
        let former = codec::encode(&FormerCluster { id, left, members: load(inner).await }).unwrap_or_default();
        if let Err(error) = small::replace(&inner.world, &file.with_file_name(FormerCluster::FILE), |_| former).await {
            tracing::warn!(%error, "cannot store the former cluster, so quorate operator unfollow cannot go back to it");
        }
    }
    match small::replace(&inner.world, &file, |_| format!("{cluster}\n").into_bytes()).await {
        Ok(()) => *stored = Some(cluster),
        Err(error) => tracing::warn!(%error, file = %file.display(), "cannot store the cluster id"),
    }
}

/// The addresses of the members from before the restart.
pub(super) async fn load(inner: &GossipInner) -> Vec<String> {
    let Some(file) = &inner.settings.known else { return Vec::new() };
    match small::read(&inner.world, file).await {
        Ok(text) => String::from_utf8(text.unwrap_or_default()).unwrap_or_default().lines().map(String::from).collect(),
        Err(error) => {
            tracing::warn!(%error, file = %file.display(), "cannot read the addresses of known members");
            Vec::new()
        }
    }
}

/// Stores the addresses whenever members change.
pub(super) async fn persist(inner: Opaque<GossipInner>) {
    let Some(file) = &inner.settings.known else { return };
    let (mut members, mut persisted) = (inner.members.subscribe(), String::new());
    let mut cluster = inner.last_cluster;
    // A server that finds this file opens its WAN port again, also after a crash within the first pause.
    if inner.area.is_wan()
        && small::read(&inner.world, file).await.is_ok_and(|stored| stored.is_none())
        && let Err(error) = small::replace(&inner.world, file, |_| Vec::new()).await
    {
        tracing::warn!(%error, file = %file.display(), "cannot store the addresses of known members");
    }
    while members.changed().await.is_ok() {
        store_cluster(&inner, &mut cluster).await;
        inner.world.sleep(limits::KNOWN_PAUSE).await;
        let (local_id, known) = (inner.id(), members.borrow_and_update().clone());
        // The agent may have followed another cluster during the pause.
        store_cluster(&inner, &mut cluster).await;
        let text = match lines(&known, local_id) {
            text if text == persisted && !text.is_empty() => continue,
            text if !text.is_empty() => text,
            // Without any live member, the old addresses are more useful than none.
            _ => match without_departed(&inner, &known).await {
                Some(rest) => rest,
                None => continue,
            },
        };
        match small::replace(&inner.world, file, |_| text.clone().into_bytes()).await {
            Ok(()) => persisted = text,
            Err(error) => tracing::warn!(%error, file = %file.display(), "cannot store the addresses of known members"),
        }
    }
}

/// The stored addresses of the WAN pool without those of servers that have left, because another cluster could get such
/// an address. `None` if there is nothing to remove.
async fn without_departed(inner: &GossipInner, members: &[GossipMember]) -> Option<String> {
    if !inner.area.is_wan() {
        return None;
    }
    let left = members.iter().filter(|one| one.life == MemberStatus::Left).map(|one| one.address);
    let pruned = Vec::from_iter(swim::pruned(&inner.core().swim).map(|one| one.address));
    let is_used = |address: &_| members.iter().any(|one| one.address == *address && one.life != MemberStatus::Left);
    let departed = Vec::from_iter(left.chain(pruned).filter(|address| !is_used(address)).map(|it| it.to_string()));
    if departed.is_empty() {
        return None;
    }
    let (gone, rest): (Vec<_>, Vec<_>) = load(inner).await.into_iter().partition(|line| departed.contains(line));
    (!gone.is_empty()).then(|| rest.into_iter().map(|line| line + "\n").collect())
}

/// The addresses to store, or nothing if no other member is alive. Servers come first, because they are replaced less
/// often. Failed ones stay: they may come back, or this node may be the one that is cut off.
fn lines(members: &[GossipMember], local_id: Uuid) -> String {
    let mut others: Vec<&GossipMember> =
        members.iter().filter(|one| one.id != local_id && one.life == MemberStatus::Alive).collect();
    if !others.is_empty() {
        let failed = members.iter().filter(|one| one.server_port.is_some() && one.life == MemberStatus::Failed);
        others.extend(failed.take(limits::JOINED_AT_ONCE / 2));
    }
    others.sort_by_key(|member| (member.server_port.is_none(), member.id));
    others.iter().take(limits::JOINED_AT_ONCE).map(|member| member.address.to_string() + "\n").collect()
}

/// Removes the file. A node that has left joins only where its configuration says so.
pub(super) async fn forget(inner: &GossipInner) {
    if let Some(file) = &inner.settings.known {
        let _ = inner.world.disk.remove(file).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(number: u8, server: bool, life: MemberStatus) -> GossipMember {
        GossipMember {
            id: Uuid::from_u128(number.into()),
            name: format!("n{number}"),
            address: ([10, 0, 0, number], 1).into(),
            server_port: server.then_some(2),
            datacenter: "dc1".into(),
            version: "1.0.0".into(),
            life,
        }
    }

    #[test]
    fn a_node_that_is_being_cut_off_keeps_all_servers() {
        let local_id = Uuid::from_u128(9);
        let mut members = vec![
            member(9, false, MemberStatus::Alive),
            member(1, true, MemberStatus::Failed),
            member(2, true, MemberStatus::Left),
        ];
        assert_eq!(lines(&members, local_id), "");
        members.extend([member(3, true, MemberStatus::Alive), member(4, false, MemberStatus::Failed)]);
        assert_eq!(lines(&members, local_id), "10.0.0.1:1\n10.0.0.3:1\n");
    }
}
