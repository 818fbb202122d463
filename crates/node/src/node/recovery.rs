//! Recovery from a lost majority in a data directory: shows what it has, and writes and applies `raft/peers.json`.
//!
//! The copy of an only server is recovered in the same way, without being asked. Both become forks. `raft/recovery` has the
//! rules.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_base::probe;
use uuid::Uuid;

use super::data::{self, DataDirectory};
use super::protection::NodeSecurity;
use super::{OpenCheckpoint, server};
use crate::config::Config;
use crate::error::{Error, Result};
use crate::fork::{LAN_MEMBERS, WAN_MEMBERS};
use crate::raft::membership::cluster::NODE_ID_FILE;
use crate::raft::recovery::fork::{ForkCause, ForkPlan, fork};
use crate::raft::recovery::{
    PeersFile, PeersFileEntry, RecoveryElection, RecoveryElectionOutcome, SurvivingServerData, enter_cluster,
};
use crate::raft::{self, ClusterIdStore, Raft, RaftNodeInfo, StoredProgressRecords};
use crate::state::fork::RememberedAddresses;
use crate::storage::checkpoint::FjallCheckpoint;
use crate::storage::{self, Wal, original, small};
use crate::world::{Lock, World};
use crate::{limits, rpc};

const PEERS: &str = "raft/peers.json";
/// The name of the file after the recovery.
const APPLIED: &str = "raft/peers.applied";
/// The id of the recovered cluster, while this server sets its data aside. After a crash, nothing else would have it.
const JOINING: &str = "raft/recovered-cluster-id";
/// The id of the original cluster, until a copy has become a fork and has listened for it. After a crash, nothing else
/// would have it.
const COPIED: &str = "raft/copied-cluster-id";

/// The data directory of a stopped server.
pub struct OfflineDataDirectory {
    pub id: Uuid,
    pub survivor: SurvivingServerData,
    pub records: StoredProgressRecords,
    pub is_copy: bool,
    dir: PathBuf,
    _lock: Box<dyn Lock>,
}

impl OfflineDataDirectory {
    /// # Errors
    /// [`Error::Operator`] if the server runs, or if the directory has no data that a cluster can continue with.
    pub async fn open(world: &World, dir: &Path) -> Result<OfflineDataDirectory> {
        let log = data::wal(dir);
        let empty = || Error::Operator(format!("{} has no data of a server: check -data-dir", dir.display()));
        let id = raft::read_id(world, dir, NODE_ID_FILE).await?.ok_or_else(empty)?;
        if !Wal::exists(world, &log).await? {
            return Err(empty());
        }
        let lock = storage::lock(world, dir).await?;
        let wal = Wal::open(world, &log, limits::SEGMENT_BYTES).await?;
        wal.close().await;
        wal.last().ok_or_else(empty)?;
        let store = Arc::new(FjallCheckpoint::open(world, &data::checkpoint(dir)).await?);
        let survivor = SurvivingServerData::load(world, &wal, store).await?;
        let (records, is_copy) = (raft::records(world, dir).await?, original::is_copy(world, &log).await?);
        Ok(OfflineDataDirectory { id, survivor, records, is_copy, dir: dir.into(), _lock: lock })
    }

    /// Writes the ids and addresses of the servers that continue. Returns the path of the file.
    pub async fn write_peers(&self, world: &World, servers: Vec<(Uuid, String)>) -> Result<PathBuf> {
        let peers = servers.into_iter().map(|(id, address)| PeersFileEntry { id, address, non_voter: false }).collect();
        let peers =
            PeersFile::new(peers, self.id).map_err(|reason| Error::Request(format!("the list is wrong: {reason}")))?;
        let path = self.dir.join(PEERS);
        let written = small::replace(world, &path, |_| peers.to_json().into_bytes()).await;
        written.map_err(|error| Error::io(format!("cannot write {}", path.display()), &error))?;
        Ok(path)
    }
}

/// Recovers the cluster if the directory has a `peers.json`. Returns how to open the checkpoint afterwards.
///
/// # Errors
/// [`Error::Operator`] with the cure.
pub(super) async fn apply(
    world: &World,
    config: &Config,
    dir: &Path,
    member: RaftNodeInfo,
    data: &mut DataDirectory,
    mut open_checkpoint: OpenCheckpoint,
) -> Result<OpenCheckpoint> {
    let path = dir.join(PEERS);
    let Some(peers) = read_peers(world, &path, data.id).await? else {
        remove_note(world, dir, JOINING).await?;
        return Ok(open_checkpoint);
    };

    // A server without data can only continue a recovery in which it has set its data aside.
    let (Some(cluster), Some(last)) = (ClusterIdStore::open(world, dir, data.id).await?.id(), data.wal.last()) else {
        if let Some(recovered) = raft::read_id(world, dir, JOINING).await? {
            probe!("a survivor resumes joining a recovered cluster after a crash");
            enter_cluster(world, dir, recovered).await?;
            finish(world, dir, data).await?;
            return Ok(open_checkpoint);
        }
        return Err(Error::Operator(format!(
            "this server has no data to recover: remove {}, and it joins as a new server",
            path.display()
        )));
    };

    // The survivors elect the one whose data the cluster continues with.
    tracing::warn!(term = last.term, index = last.index, "found peers.json; recovering the cluster");
    let identity = rpc::RpcIdentity::new(data.id);
    let _protection = NodeSecurity::begin((world, world), config, dir, &identity.authenticator).await?;
    let election = RecoveryElection::new(world, &identity, &peers, cluster, last);
    let listener = match config.ports.server {
        Some(port) => Some(election.listen(SocketAddr::new(server::listen(config), port)).await?),
        None => None,
    };
    match election.outcome().await? {
        RecoveryElectionOutcome::Chosen => {
            let store = open_checkpoint(world.clone(), data::checkpoint(dir)).await?;
            let mut survivor = SurvivingServerData::load(world, &data.wal, store.clone()).await?;
            election.check_lost(&survivor).await?;
            probe!("a survivor is chosen, and has stored nothing yet");
            fork_as_recovered_cluster(world, dir, &mut survivor, &peers, cluster, data.id, member).await?;
            // The checkpoint is open already, so Raft gets the same store.
            open_checkpoint = Box::new(|_, _| Box::pin(async { Ok(store) }));
        }
        RecoveryElectionOutcome::Join(recovered) => {
            join_recovered_cluster(world, config, dir, data, cluster, recovered).await?;
        }
    }

    finish(world, dir, data).await?;
    if let Some(listener) = listener {
        listener.shutdown().await;
    }
    Ok(open_checkpoint)
}

/// Makes the data of the chosen survivor a new cluster, in which it is the only server.
async fn fork_as_recovered_cluster(
    world: &World,
    dir: &Path,
    survivor: &mut SurvivingServerData,
    peers: &PeersFile,
    cluster: Uuid,
    local_id: Uuid,
    member: RaftNodeInfo,
) -> Result<()> {
    let cause = ForkCause::Recovery(peers.iter().map(|peer| peer.id).collect());
    fork(survivor, world, dir, plan(world, dir, cause, cluster, (local_id, member)).await?).await?;
    debug_assert!(survivor.members().map(|(id, _)| id).eq([local_id]), "the other survivors join as new servers");
    probe!("a minority recovers the cluster");
    tracing::warn!(
        index = survivor.state().revision(),
        lock_delay = ?survivor.state().lock_delay(),
        "recovered the cluster with this server's data. All sessions have ended, and all locks are delayed"
    );
    Ok(())
}

/// Sets the data of the lost `cluster` aside, and enters the `recovered` one with an empty log.
async fn join_recovered_cluster(
    world: &World,
    config: &Config,
    dir: &Path,
    data: &mut DataDirectory,
    cluster: Uuid,
    recovered: Uuid,
) -> Result<()> {
    debug_assert!(rpc::supersedes(recovered, cluster), "data is set aside only for a successor");
    // Note the new id first, so that a start after a crash can continue.
    let noted = small::replace(world, &dir.join(JOINING), |_| format!("{recovered}\n").into_bytes()).await;
    noted.map_err(|error| Error::io(format!("cannot write {}", dir.join(JOINING).display()), &error))?;
    probe!("a survivor is about to set its data aside");
    data.wal.close().await;
    let old = set_aside(world, dir, cluster).await?;
    probe!("a survivor has set its data aside, and has the old cluster id");
    enter_cluster(world, dir, recovered).await?;
    data.wal = Wal::open(world, &data::wal(dir), config.log_segment_bytes).await?;
    debug_assert!(data.wal.last().is_none(), "no entry of the lost cluster enters the recovered one");
    probe!("a survivor joins a recovered cluster");
    tracing::warn!(old_data = %old.display(), "another server has recovered the cluster; joining it");
    Ok(())
}

/// Whether this start may make the server part of a fork.
pub(super) async fn is_pending(world: &World, dir: &Path, data: &DataDirectory) -> bool {
    data.copied.is_some() || matches!(small::read(world, &dir.join(PEERS)).await, Ok(Some(_)))
}

/// Makes the copy of a cluster's only server a fork. Returns how to open the checkpoint afterwards, and whether the server
/// has yet to [`listen`].
///
/// # Errors
/// [`Error::Operator`] with the cure.
pub(super) async fn fork_copy(
    world: &World,
    dir: &Path,
    member: RaftNodeInfo,
    data: &mut DataDirectory,
    open_checkpoint: OpenCheckpoint,
) -> Result<(OpenCheckpoint, bool)> {
    if data.copied.is_none() {
        return Ok((open_checkpoint, raft::read_id(world, dir, COPIED).await?.is_some()));
    }
    let StoredProgressRecords { refused, .. } = raft::records(world, dir).await?;
    if let Some(reason) = refused {
        return Err(Error::Operator(reason));
    }
    let store = open_checkpoint(world.clone(), data::checkpoint(dir)).await?;
    let mut survivor = SurvivingServerData::load(world, &data.wal, store.clone()).await?;
    let reopen: OpenCheckpoint = Box::new(|_, _| Box::pin(async { Ok(store) }));
    // Raft refuses the copy of one of several servers.
    if !survivor.members().map(|(id, _)| id).eq([data.id]) {
        return Ok((reopen, false));
    }
    // Note the original's id before the fork replaces it. After a crash, the note of the earlier attempt counts.
    let known = raft::read_id(world, dir, COPIED).await?.or(ClusterIdStore::open(world, dir, data.id).await?.id());
    let original = known.unwrap_or_else(|| world.entropy.uuid());
    let noted = small::replace(world, &dir.join(COPIED), |_| format!("{original}\n").into_bytes()).await;
    noted.map_err(|error| Error::io(format!("cannot write {}", dir.join(COPIED).display()), &error))?;
    fork(&mut survivor, world, dir, plan(world, dir, ForkCause::Copy, original, (data.id, member)).await?).await?;
    probe!("the copy of an only server becomes a fork");
    begin_as_fork(world, dir, data).await?;
    tracing::warn!(
        index = survivor.state().revision(),
        lock_delay = ?survivor.state().lock_delay(),
        "this data directory is a copy, and lacks everything that was written after the copy was made. It continues as a fork \
         with a new cluster id. All sessions have ended, and all locks are delayed. It serves clients in {:?}, unless a server \
         of the original cluster calls",
        limits::COPY_LISTENS
    );
    Ok((reopen, true))
}

/// Waits `COPY_LISTENS` for a call from the original of this copy, which makes Raft stop. The server serves no client
/// before, so its old data misleads nobody.
///
/// # Errors
/// The reason why it has stopped.
pub(super) async fn listen(world: &World, dir: &Path, raft: &Raft) -> Result<()> {
    match world.timeout(limits::COPY_LISTENS, raft.failed()).await {
        Some(error) => Err(error),
        None => remove_note(world, dir, COPIED).await,
    }
}

/// The plan for a fork of the `original`, with the addresses of the members that gossip has stored.
async fn plan(
    world: &World,
    dir: &Path,
    cause: ForkCause,
    original: Uuid,
    local: (Uuid, RaftNodeInfo),
) -> Result<ForkPlan> {
    let (lan, wan) = (stored_members(world, dir, LAN_MEMBERS).await?, stored_members(world, dir, WAN_MEMBERS).await?);
    Ok(ForkPlan { cause, original, local, remembered: RememberedAddresses { lan, wan } })
}

async fn stored_members(world: &World, dir: &Path, name: &str) -> Result<Vec<String>> {
    let path = dir.join(name);
    let text = small::read(world, &path)
        .await
        .map_err(|error| Error::io(format!("cannot read {}", path.display()), &error))?;
    Ok(String::from_utf8_lossy(&text.unwrap_or_default()).lines().map(String::from).collect())
}

/// Makes gossip forget the members of the original, and marks the data as no copy any more.
async fn begin_as_fork(world: &World, dir: &Path, data: &mut DataDirectory) -> Result<()> {
    for name in [LAN_MEMBERS, WAN_MEMBERS] {
        // The files stay, because that of the WAN pool makes the server open its port, at which other datacenters may call.
        if !stored_members(world, dir, name).await?.is_empty() {
            let emptied = small::replace(world, &dir.join(name), |_| Vec::new()).await;
            emptied.map_err(|error| Error::io(format!("cannot write {}", dir.join(name).display()), &error))?;
        }
    }
    original::mark(world, &data::wal(dir)).await?;
    data.copied = None;
    Ok(())
}

/// Whether a process has ended while it set its data aside. It has not voted in the recovered cluster yet.
pub(super) async fn is_joining(world: &World, dir: &Path) -> bool {
    let exists = async |name| matches!(small::read(world, &dir.join(name)).await, Ok(Some(_)));
    exists(JOINING).await && exists(PEERS).await
}

/// Notes that the recovery is done.
async fn finish(world: &World, dir: &Path, data: &mut DataDirectory) -> Result<()> {
    begin_as_fork(world, dir, data).await?;
    let path = dir.join(PEERS);
    let failed = |error| Error::io(format!("cannot rename {}", path.display()), &error);
    world.disk.rename(&path, &dir.join(APPLIED)).await.map_err(failed)?;
    world.disk.sync_dir(&dir.join("raft")).await.map_err(failed)?;
    remove_note(world, dir, JOINING).await
}

/// Removes the file `JOINING` or `COPIED`, if it exists. `JOINING` must be gone before this server votes again, because
/// beside a later `peers.json` it would excuse a lost log.
async fn remove_note(world: &World, dir: &Path, name: &str) -> Result<()> {
    let path = dir.join(name);
    let failed = |error| Error::io(format!("cannot remove {}", path.display()), &error);
    if small::read(world, &path).await.map_err(failed)?.is_some() {
        world.disk.remove(&path).await.map_err(failed)?;
        world.disk.sync_dir(&dir.join("raft")).await.map_err(failed)?;
    }
    Ok(())
}

/// Makes a server that has set its data aside join the recovered cluster. It must not bootstrap another one.
pub(super) async fn rejoin(world: &World, config: &mut Config, dir: &Path, data: &DataDirectory) -> Result<()> {
    if data.wal.last().is_none()
        && let Some(peers) = read_peers(world, &dir.join(APPLIED), data.id).await?
    {
        (config.bootstrap, config.bootstrap_expect) = (false, 0);
        config.join.retry_join.extend(peers.iter().filter(|peer| peer.id != data.id).map(|peer| peer.address.clone()));
    }
    Ok(())
}

async fn read_peers(world: &World, path: &Path, local_id: Uuid) -> Result<Option<PeersFile>> {
    let text = small::read(world, path).await;
    let text = text.map_err(|error| Error::io(format!("cannot read {}", path.display()), &error))?;
    let peers = text.map(|text| PeersFile::parse(&text, local_id)).transpose();
    peers.map_err(|reason| Error::Operator(format!("cannot use {}: {reason}", path.display())))
}

/// Moves the log and the checkpoint into a directory of their own, and returns it.
async fn set_aside(world: &World, dir: &Path, cluster: Uuid) -> Result<PathBuf> {
    let old = dir.join(format!("raft/replaced-{cluster}"));
    let failed = |error| Error::io(format!("cannot move the old data to {}", old.display()), &error);
    world.disk.create_dir_all(&old).await.map_err(failed)?;
    // The log moves last: after a crash, a server without a log must have no old checkpoint.
    for (from, name) in [(data::checkpoint(dir), "checkpoint"), (data::wal(dir), "wal")] {
        probe!(name == "wal", "a survivor has moved its checkpoint, but not its log");
        if let Err(error) = world.disk.rename(&from, &old.join(name)).await {
            // The failure is harmless if an earlier attempt has moved the directory. It is then missing, or empty
            // because a look at the data has created it again.
            let is_empty = world.disk.list(&from).await.is_ok_and(|names| names.is_empty());
            if error.kind() != std::io::ErrorKind::NotFound && !is_empty {
                return Err(failed(error));
            }
        }
        world.disk.sync_dir(&old).await.map_err(failed)?;
        world.disk.sync_dir(&dir.join("raft")).await.map_err(failed)?;
    }
    Ok(old)
}
