//! The two ids in a server's data directory: its own, and that of its cluster.
//!
//! The server that bootstraps a cluster creates the cluster's id. Every other server gets it from the response to its
//! request to join, or from the first member that sends it a message. It stores the id before it responds. From then on
//! it talks to no other cluster. So two clusters can never mix.
//!
//! A server that has left the cluster keeps the id, because its log can still name it as a member.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Mutex;
use uuid::{Builder, Uuid, Version};

use crate::error::{Error, Result};
use crate::rpc::RpcIdentity;
use crate::state::STATE_FORMAT;
use crate::storage::small;
use crate::world::World;

/// The ids of a server, and the directory that contains them.
#[derive(Clone)]
pub struct ClusterIdStore {
    world: World,
    dir: PathBuf,
    identity: RpcIdentity,
    /// Prevents two tasks from storing an id at the same time.
    persisting: Arc<Mutex<()>>,
    left: Arc<AtomicBool>,
    /// Whether this server has bootstrapped its cluster in the place of a server of another one.
    is_displacing: Arc<AtomicBool>,
    supported_version: u8,
    /// Whether a cluster that this server helps to bootstrap waits for a restore.
    expects_restore: bool,
}

/// The file with the id of a node, also of a client agent.
pub const NODE_ID_FILE: &str = "node-id";
pub(crate) const FILE: &str = "cluster-id";
/// This file exists while the server has left the cluster.
pub(crate) const LEFT: &str = "left-cluster-id";
/// The id of the cluster that has expected one of its servers here.
const DISPLACED: &str = "displaced-cluster-id";
/// The position of [`ClusterIdStore::first_version`] in the id.
const VERSION_BYTE: usize = 7;
/// The end of the id of a cluster that was bootstrapped to wait for a restore.
const FOR_RESTORE: &[u8] = b"await";

impl ClusterIdStore {
    /// Reads the cluster's id from a data directory.
    ///
    /// # Errors
    /// [`Error::Operator`] if the file cannot be read.
    pub async fn open(world: &World, dir: &Path, node: Uuid) -> Result<Self> {
        let identity = RpcIdentity::new(node);
        identity.authenticator.serve_as_server();
        if let Some(id) = read_id(world, dir, FILE).await? {
            let _ = identity.cluster.set(id);
        }
        let left = Arc::new(AtomicBool::new(read_id(world, dir, LEFT).await?.is_some()));
        let is_displacing = Arc::new(AtomicBool::new(read_id(world, dir, DISPLACED).await?.is_some()));
        let (world, persisting) = (world.clone(), Arc::default());
        Ok(ClusterIdStore {
            world,
            dir: dir.into(),
            identity,
            persisting,
            left,
            is_displacing,
            supported_version: STATE_FORMAT,
            expects_restore: false,
        })
    }

    /// Makes this server support no cluster version above this one. So tests can play an upgrade with one program.
    pub fn supporting(self, version: u8) -> Self {
        ClusterIdStore { supported_version: version.min(STATE_FORMAT), ..self }
    }

    /// Says whether a cluster that this server helps to bootstrap waits for a restore. It changes no cluster that
    /// exists.
    pub fn expecting_restore(self, expects_restore: bool) -> Self {
        ClusterIdStore { expects_restore, ..self }
    }

    /// Whether the cluster was bootstrapped to wait for a restore, or will be. This is part of the id, so a server
    /// knows it before it has any entry, and at every start.
    pub fn is_for_restore(&self) -> bool {
        self.id().map_or(self.expects_restore, |id| id.as_bytes().ends_with(FOR_RESTORE))
    }

    pub fn is_displacing(&self) -> bool {
        self.is_displacing.load(Ordering::Relaxed)
    }

    /// Notes that another cluster expects a server of its own here. If the disk fails, the next dial after a restart says so again.
    pub(crate) async fn displace(&self, other: Uuid) {
        if !self.is_displacing.swap(true, Ordering::Relaxed)
            && let Err(error) = write_id(&self.world, &self.dir, DISPLACED, other).await
        {
            tracing::warn!(%error, "cannot store that another cluster expects a server here");
        }
    }

    /// The newest cluster version that this server supports.
    pub fn supported_version(&self) -> u8 {
        self.supported_version
    }

    pub fn identity(&self) -> &RpcIdentity {
        &self.identity
    }

    /// `None` if the server has never belonged to a cluster.
    pub fn id(&self) -> Option<Uuid> {
        self.identity.cluster()
    }

    /// The path of a file in the data directory.
    pub fn file(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Stores the cluster's id, which never changes again. It is on disk when this returns.
    ///
    /// # Errors
    /// [`Error::Operator`] if the server belongs to another cluster, or if the disk fails.
    pub(crate) async fn adopt(&self, id: Uuid) -> Result<()> {
        let _guard = self.persisting.lock().await;
        match self.id() {
            Some(current) if current == id => return Ok(()),
            Some(current) => return Err(Error::Operator(format!("this server is of cluster {current}, not of {id}"))),
            None => {}
        }
        write_id(&self.world, &self.dir, FILE, id)
            .await
            .map_err(|e| Error::io(format!("cannot keep the cluster's id in {}", self.dir.display()), &e))?;
        let _ = self.identity.cluster.set(id);
        tracing::info!(cluster = %id, "belongs to a cluster");
        Ok(())
    }

    /// Whether this server has left the cluster on request.
    pub(crate) fn has_left(&self) -> bool {
        self.left.load(Ordering::Relaxed)
    }

    /// Stores that this server has left the cluster. It does not join again by itself.
    ///
    /// # Errors
    /// [`Error::Operator`] if the disk fails.
    pub async fn leave(&self) -> Result<()> {
        let Some(id) = self.id() else { return Ok(()) };
        let persisted = write_id(&self.world, &self.dir, LEFT, id).await;
        persisted
            .map_err(|e| Error::io(format!("cannot keep in {} that this server has left", self.dir.display()), &e))?;
        self.left.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// The cluster has accepted this server again.
    pub(crate) async fn come_back(&self) -> Result<()> {
        if self.has_left() {
            let removed = self.world.disk.remove(&self.dir.join(LEFT)).await;
            removed.map_err(|e| Error::io(format!("cannot remove {LEFT} from {}", self.dir.display()), &e))?;
            self.left.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Creates an id for a new cluster whose servers support this version, if there is none yet.
    pub(crate) async fn bootstrap(&self, version: u8, for_restore: bool) -> Result<()> {
        let new = || {
            let mut bytes = self.world.entropy.uuid().into_bytes();
            bytes[VERSION_BYTE] = version;
            if for_restore {
                bytes[size_of::<Uuid>() - FOR_RESTORE.len()..].copy_from_slice(FOR_RESTORE);
            }
            Builder::from_custom_bytes(bytes).into_uuid()
        };
        self.adopt(self.id().unwrap_or_else(new)).await
    }

    /// The version with which the cluster was created. It is part of the id, so every leader knows it before the first
    /// entry, and can tell a new cluster from an upgraded one. It is 0 for an id that is random in all parts.
    pub fn first_version(&self) -> u8 {
        let id = self.id().filter(|id| id.get_version() == Some(Version::Custom));
        id.map_or(0, |id| id.as_bytes()[VERSION_BYTE])
    }
}

/// Reads an id that [`write_id`] has written. `None` if there is none.
///
/// # Errors
/// [`Error::Operator`] if the file cannot be read, or contains something else.
pub async fn read_id(world: &World, dir: &Path, name: &str) -> Result<Option<Uuid>> {
    let path = dir.join(name);
    let read = small::read(world, &path).await;
    let Some(text) = read.map_err(|e| Error::io(format!("cannot read {}", path.display()), &e))? else {
        return Ok(None);
    };
    let id = Uuid::try_parse(quorate_base::text::decode_lossy(&text).trim()).map_err(|_| {
        let (path, what) = (path.display(), name.replace('-', " "));
        Error::Operator(format!("{path} does not hold a {what} (a UUID): put back the file that belongs to this data"))
    })?;
    Ok(Some(id))
}

/// Stores an id, as a whole or not at all.
///
/// # Errors
/// Those of the disk.
pub async fn write_id(world: &World, dir: &Path, name: &str, id: Uuid) -> io::Result<()> {
    small::replace(world, &dir.join(name), |_| format!("{id}\n").into_bytes()).await
}
