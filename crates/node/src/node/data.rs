//! The data directory of a node. Only one process uses it, and only its user can read it.
//!
//! Its parts belong together and to one node. So they are checked before they are used: the id must exist, the log must
//! exist, and a copied directory must be noticed.

use std::path::{Path, PathBuf};

use uuid::Uuid;

use super::consul;
use crate::config::{Config, Managed};
use crate::enrollment::FORMER_CREDENTIALS;
use crate::error::{Error, Result};
use crate::fork::{LAN_MEMBERS, WAN_MEMBERS};
use crate::gossip::keyring::KEYRING_FILE;
use crate::gossip::known::FormerCluster;
use crate::raft;
use crate::raft::membership::cluster::NODE_ID_FILE;
use crate::storage::wal::recover::open_server_log;
use crate::storage::{self, CURE, Wal, original};
use crate::tokens::{RESET, TOKENS};
use crate::world::{Lock, World};

/// A data directory that this process uses.
pub(super) struct DataDirectory {
    pub(super) id: Uuid,
    pub(super) wal: Wal,
    /// If the directory is a copy: the file that shows it.
    pub(super) copied: Option<PathBuf>,
    pub(super) lock: Box<dyn Lock>,
}

/// The file that says that a client agent has made the id.
const CLIENT_ID: &str = "client-id";
/// The files that only a client agent writes. A server removes them before it can vote.
const OF_CLIENTS: [&str; 2] = [CLIENT_ID, "last-cluster-id"];
/// The names of our files in a data directory.
const OURS: &[&str] = &[
    super::address::FILE,
    crate::enrollment::ADMIN_ENV,
    "agent",
    // The usual directory of an audit log.
    "audit",
    "backup-secrets",
    CLIENT_ID,
    "cluster-id",
    super::auto_encrypt::CERTIFICATE,
    consul::IMPORTED,
    Managed::CREDENTIALS,
    FormerCluster::FILE,
    FormerCluster::REJECTED_FILE,
    FORMER_CREDENTIALS,
    LAN_MEMBERS,
    WAN_MEMBERS,
    KEYRING_FILE,
    "last-cluster-id",
    "left-cluster-id",
    "lock",
    "members",
    NODE_ID_FILE,
    "raft",
    "refused",
    RESET,
    TOKENS,
];
/// The further names on an enrolled host. On any other host, they belong to the operator.
const OF_ENROLLED_HOSTS: &[&str] = &[Managed::BACKUPS, "tls"];

/// The directory of the log.
pub(super) fn wal(dir: &Path) -> PathBuf {
    dir.join("raft/wal")
}

/// The directory of the checkpoint.
pub(super) fn checkpoint(dir: &Path) -> PathBuf {
    dir.join("raft/checkpoint")
}

/// Opens the data directory of a server.
///
/// # Errors
/// [`Error::Operator`] with the cure, if another process uses the directory or its parts do not belong together.
pub(super) async fn open(world: &World, dir: &Path, config: &Config) -> Result<DataDirectory> {
    let is_consuls = consul::is_pending(world, dir, true).await?;
    let raft = dir.join("raft");
    let made = world.disk.create_dir_all(&raft).await;
    made.map_err(|e| Error::io(format!("cannot make {}", raft.display()), &e))?;
    let lock = storage::lock(world, dir).await?;
    make_private(world, dir).await;
    if is_consuls {
        consul::put_aside(world, dir).await?;
    }
    let log = wal(dir);
    let copied = original::is_copy(world, &log).await?;
    let (id, wal) = identity(world, dir, config, copied, is_consuls).await?;
    forget_client(world, dir).await?;
    if is_consuls {
        Box::pin(consul::import(world, dir, config)).await?;
    }
    // The copy of an unused log misleads nobody. Any directory but a copy with data is marked as an original now.
    let copied = copied && !is_empty(&wal);
    if !copied {
        original::mark(world, &log).await?;
    }
    Ok(DataDirectory { id, wal, copied: copied.then(|| original::file(&log)), lock })
}

/// Opens the data directory of a client agent, which has an id but no log.
///
/// # Errors
/// Those of [`open`].
pub(super) async fn open_client(world: &World, dir: &Path, config: &Config) -> Result<(Uuid, Box<dyn Lock>)> {
    let made = world.disk.create_dir_all(dir).await;
    made.map_err(|e| Error::io(format!("cannot make {}", dir.display()), &e))?;
    let lock = storage::lock(world, dir).await?;
    make_private(world, dir).await;
    if consul::is_pending(world, dir, false).await? {
        consul::put_aside(world, dir).await?;
        Box::pin(consul::import(world, dir, config)).await?;
    }
    let persisted = raft::read_id(world, dir, NODE_ID_FILE).await?;
    agrees(dir, persisted, config)?;
    let id = match persisted.or(config.node_id) {
        Some(id) => id,
        None => world.entropy.uuid(),
    };
    if persisted.is_none() {
        for name in [CLIENT_ID, NODE_ID_FILE] {
            let written = raft::write_id(world, dir, name, id).await;
            written.map_err(|e| Error::io(format!("cannot write the node's id in {}", dir.display()), &e))?;
        }
    }
    Ok((id, lock))
}

/// Whether a client agent has used the directory, and nothing shows that a server has ever been in a cluster with it.
async fn is_of_client(world: &World, dir: &Path) -> bool {
    let (Ok(names), Ok(raft)) = (world.disk.list(dir).await, world.disk.list(&dir.join("raft")).await) else {
        return false;
    };
    let has = |wanted: &[&str]| names.iter().any(|name| wanted.contains(&name.as_str()));
    // A first start as a server may have ended while it made the folder of the log.
    has(&OF_CLIENTS) && !has(&["cluster-id", "left-cluster-id", "members"]) && raft.iter().all(|name| name == "wal")
}

/// Removes the evidence for [`is_of_client`], once the directory has a log.
async fn forget_client(world: &World, dir: &Path) -> Result<()> {
    let failed = |error| Error::io(format!("cannot remove the files of a client agent from {}", dir.display()), &error);
    let names = world.disk.list(dir).await.unwrap_or_default();
    for name in names.iter().filter(|name| OF_CLIENTS.contains(&name.as_str())) {
        world.disk.remove(&dir.join(name)).await.map_err(failed)?;
        world.disk.sync_dir(dir).await.map_err(failed)?;
    }
    Ok(())
}

/// The checks of [`open`] that need no lock on the directory.
pub(super) async fn check(world: &World, config: &Config) -> Result<()> {
    let Some(dir) = &config.data_dir else { return Ok(()) };
    match world.disk.list(dir).await {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        listed => listed.map_err(|error| Error::io(format!("cannot use data_dir {}", dir.display()), &error))?,
    };
    consul::is_pending(world, dir, config.server).await?;
    agrees(dir, raft::read_id(world, dir, NODE_ID_FILE).await?, config)
}

/// Refuses a configured id that differs from the stored one.
fn agrees(dir: &Path, stored: Option<Uuid>, config: &Config) -> Result<()> {
    match (stored, config.node_id) {
        (Some(stored), Some(configured)) if stored != configured => Err(Error::Operator(format!(
            "node_id is configured as {configured}, but the data in {} belongs to node {stored}: remove the setting, or \
             start with an empty directory",
            dir.display()
        ))),
        _ => Ok(()),
    }
}

/// The id and the log of the directory, or new ones.
///
/// The id is random and stored with the data. A node whose data was lost gets a new id, because it has forgotten its
/// votes. The id is written after the log was created. So if there is an id but no log, the log was lost, with votes
/// and entries on which other servers rely. Only the id of Consul or of a client agent never had a log of ours, and
/// only a recovery sets one aside.
async fn identity(world: &World, dir: &Path, config: &Config, copied: bool, is_consuls: bool) -> Result<(Uuid, Wal)> {
    let (log, persisted) = (wal(dir), raft::read_id(world, dir, NODE_ID_FILE).await?);
    agrees(dir, persisted, config)?;
    if let Some(persisted) = persisted
        && !is_consuls
        && !Wal::exists(world, &log).await?
        && !is_of_client(world, dir).await
        && !super::recovery::is_joining(world, dir).await
    {
        return Err(Error::Operator(format!(
            "the log of node {persisted} is gone: {} holds none. {CURE}",
            log.display()
        )));
    }
    let wal = open_server_log(world, &log, config.log_segment_bytes).await?;
    let empty = is_empty(&wal) && !world.disk.list(&checkpoint(dir)).await.is_ok_and(|names| !names.is_empty());
    // `None` means that the node gets a new random id.
    let id = match persisted {
        // The copy was made before the node had any data. The original may have some now, under this id.
        Some(_) if copied && empty && config.node_id.is_none() => None,
        Some(persisted) => return Ok((persisted, wal)),
        None if !empty && config.node_id.is_none() => return Err(nameless(dir, &wal)),
        None => config.node_id,
    };
    let id = id.unwrap_or_else(|| world.entropy.uuid());
    let written = raft::write_id(world, dir, NODE_ID_FILE, id).await;
    written.map_err(|e| Error::io(format!("cannot write the node's id in {}", dir.display()), &e))?;
    Ok((id, wal))
}

/// Whether a log has never been used.
fn is_empty(wal: &Wal) -> bool {
    wal.vote().is_none() && wal.last().is_none()
}

/// The error for a log or a checkpoint without a node id.
fn nameless(dir: &Path, wal: &Wal) -> Error {
    let vote = wal.vote().map(|vote| Uuid::from_u128(vote.candidate));
    let voted = vote.map(|id| format!(" (an only server has voted for itself: for {id})")).unwrap_or_default();
    Error::Operator(format!(
        "{} holds the data of a server, but its id is missing, and under another id its cluster does not know it. Write the id \
         into {}: quorate operator raft list-peers shows it on the other servers{voted}. If it cannot be found: {CURE}",
        dir.display(),
        dir.join(NODE_ID_FILE).display()
    ))
}

/// Makes the directory unreadable for other users of the machine, because it has all data of the clients. A stored
/// directory can have readable files.
async fn make_private(world: &World, dir: &Path) {
    let all = world.disk.list(dir).await.unwrap_or_default();
    let managed = if all.iter().any(|name| name == Managed::CREDENTIALS) { OF_ENROLLED_HOSTS } else { &[] };
    let is_ours = |name: &&String| OURS.iter().chain(managed).any(|known| *known == name.trim_end_matches(".tmp"));
    // If there are other files in the directory, their users may need access.
    if all.iter().all(|name| is_ours(&name)) && world.disk.make_private(dir).await.unwrap_or(false) {
        tracing::warn!("other users of this machine could read {}; now they cannot", dir.display());
    }
    let mut left: Vec<PathBuf> = all.iter().filter(is_ours).map(|name| dir.join(name)).collect();
    while let Some(path) = left.pop() {
        // A link can lead to files of others, such as a directory for all logs. Raft shares its directories with nobody.
        if !path.starts_with(dir.join("raft")) && world.disk.read_link(&path).await.is_ok() {
            continue;
        }
        if let Err(error) = world.disk.make_private(&path).await {
            tracing::warn!(%error, path = %path.display(), "cannot make this unreadable for other users");
        }
        // `list` fails for a file, which has no entries.
        let names = world.disk.list(&path).await.unwrap_or_default();
        left.extend(names.into_iter().map(|name| path.join(name)));
    }
}
