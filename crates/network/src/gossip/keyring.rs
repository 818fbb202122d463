//! The keys of this node. They are stored in its data directory, and protect its connections and datagrams.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use tokio::sync::Mutex as AsyncMutex;

use super::encryption::GossipCiphers;
use super::ring::MergeableKeyring;
use crate::codec;
use crate::error::{Error, Result};
use crate::gossip::Encrypt;
use crate::rpc::PeerAuthenticator;
use crate::storage::small;
use crate::tls::Credential;
use crate::world::World;

/// The file with the keys in a data directory.
pub const KEYRING_FILE: &str = "keyring";

/// The keys of this node. Cloning it returns another handle.
#[derive(Clone)]
pub struct GossipKeyring(Arc<KeyringInner>);

struct KeyringInner {
    world: World,
    /// The authenticators of all connections that use these keys. The last one is for gossip.
    authenticators: Vec<PeerAuthenticator>,
    accepts_plain: bool,
    connects_plain: bool,
    /// The file of the keys.
    file: Option<PathBuf>,
    ring: ArcSwap<MergeableKeyring>,
    keys: ArcSwap<GossipCiphers>,
    /// Allows one change at a time.
    changing: AsyncMutex<()>,
}

impl GossipKeyring {
    /// Loads the stored keys, adds the one of the configuration, and sets them in all authenticators. The last
    /// authenticator is for gossip. As in Consul, a node keeps its stored keys when `encrypt` is no longer in the
    /// configuration.
    ///
    /// # Errors
    /// [`Error::Operator`] if the file cannot be read.
    pub async fn open(
        world: &World,
        authenticators: Vec<PeerAuthenticator>,
        settings: &Encrypt,
        file: Option<PathBuf>,
    ) -> Result<GossipKeyring> {
        let file = file.filter(|_| settings.keyring_file);
        let persisted = match &file {
            Some(file) => read(world, file).await?,
            None => MergeableKeyring::default(),
        };
        let mut ring = persisted.clone();
        if let Some(key) = &settings.key
            && !ring.configure(&key.0)
        {
            tracing::warn!(
                "the key in encrypt was removed from the keyring and is not used: set encrypt to the new key. If it \
                 is the new key and this agent cannot join, delete the file keyring of the data directory"
            );
        }
        let Encrypt { accepts_plain, connects_plain, .. } = *settings;
        let keyring = GossipKeyring(Arc::new(KeyringInner {
            world: world.clone(),
            authenticators,
            accepts_plain,
            connects_plain,
            file,
            ring: ArcSwap::default(),
            keys: ArcSwap::default(),
            changing: AsyncMutex::default(),
        }));
        if ring != persisted {
            keyring.0.persist(&ring).await?;
        }
        keyring.0.take(ring)?;
        Ok(keyring)
    }

    /// For a node that has never belonged to a cluster: forgets the key that `encrypt` had before. It was probably
    /// wrong, and as the oldest key it would become the one that the whole cluster uses.
    ///
    /// # Errors
    /// [`Error::Operator`] if the file cannot be read or written.
    pub async fn forget_unproven(world: &World, settings: &Encrypt, file: &Path) -> Result<()> {
        match &settings.key {
            Some(key) if settings.keyring_file && read(world, file).await?.has_only_another(&key.0) => {
                write(world, file, &MergeableKeyring::default()).await
            }
            _ => Ok(()),
        }
    }

    /// Writes the file with the keys of a Consul agent, the one in use first. A key in `encrypt` that is not among them
    /// counts as removed, until another node has it.
    ///
    /// # Errors
    /// A key has a wrong length, or the disk refuses.
    pub async fn import(world: &World, keys: &[Vec<u8>], settings: &Encrypt, file: &Path) -> Result<()> {
        let (Some(first), mut ring) = (keys.first(), MergeableKeyring::default()) else { return Ok(()) };
        keys.iter().try_for_each(|key| ring.install(key))?;
        ring.choose(first)?;
        if let Some(configured) = &settings.key {
            ring.presume_removed(&configured.0);
        }
        write(world, file, &ring).await
    }

    /// The keys and their history, for a host that cannot gossip without them.
    ///
    /// # Errors
    /// They cannot be encoded, which is a bug.
    pub fn export(&self) -> Result<Vec<u8>> {
        codec::encode(&*self.ring()).map_err(|error| Error::Bug(error.to_string()))
    }

    /// Merges what a server has exported, and stores the result.
    ///
    /// # Errors
    /// [`Error::Operator`] if the keys cannot be read or stored.
    pub async fn merge(&self, exported: &[u8]) -> Result<()> {
        self.merge_as(exported, false).await
    }

    /// Merges exported keys. With `is_client`, keys that share no history with this node's replace them.
    async fn merge_as(&self, exported: &[u8], is_client: bool) -> Result<()> {
        let other: MergeableKeyring = codec::decode(exported).map_err(|error| Error::Operator(error.to_string()))?;
        let join = |ring: &mut MergeableKeyring| {
            if is_client && ring.is_unrelated(&other) {
                *ring = MergeableKeyring::default();
            }
            ring.join(&other);
            Ok(())
        };
        self.change(join).await
    }

    /// The authenticator for gossip connections.
    pub fn authenticator(&self) -> PeerAuthenticator {
        self.0.authenticators.last().cloned().unwrap_or_default()
    }

    /// The current keys.
    pub(super) fn ring(&self) -> Arc<MergeableKeyring> {
        self.0.ring.load_full()
    }

    /// The keys to send to another node. `None` while some nodes may communicate without encryption.
    pub(super) fn shareable_ring(&self) -> Option<MergeableKeyring> {
        let closed = !self.0.accepts_plain && !self.0.connects_plain;
        Some(MergeableKeyring::clone(&self.ring())).filter(|ring| closed && !ring.keys().is_empty())
    }

    /// Merges the keys of another node, unless this node has no key or still allows unencrypted traffic.
    ///
    /// # Errors
    /// As for [`GossipKeyring::change`].
    pub(super) async fn hear(&self, other: &MergeableKeyring) -> Result<()> {
        match self.shareable_ring() {
            Some(_) => {
                let join = |ring: &mut MergeableKeyring| {
                    ring.join(other);
                    Ok(())
                };
                self.change(join).await
            }
            None => Ok(()),
        }
    }

    /// The current keys, for datagrams.
    pub(super) fn keys(&self) -> Arc<GossipCiphers> {
        self.0.keys.load_full()
    }

    /// Changes the keys and stores them.
    ///
    /// # Errors
    /// The error of the change, or [`Error::Operator`] if the keys cannot be stored. Then nothing has changed.
    pub(super) async fn change(&self, change: impl FnOnce(&mut MergeableKeyring) -> Result<()>) -> Result<()> {
        let _guard = self.0.changing.lock().await;
        let mut ring = MergeableKeyring::clone(&self.ring());
        change(&mut ring)?;
        if ring != *self.ring() {
            self.0.persist(&ring).await?;
            self.0.take(ring)?;
        }
        Ok(())
    }
}

/// [`GossipKeyring::merge`] for a client agent with a roll. The keys of a rebuilt cluster replace all of its own,
/// because no server learns those, and so none could remove them.
///
/// # Errors
/// Those of `GossipKeyring::merge`.
pub async fn adopt_keys(keyring: &GossipKeyring, exported: &[u8]) -> Result<()> {
    keyring.merge_as(exported, true).await
}

/// The stored keys.
async fn read(world: &World, file: &Path) -> Result<MergeableKeyring> {
    let failed = |reason: &dyn Display| {
        let file = file.display();
        Error::Operator(format!(
            "cannot read the keys in {file}: {reason}. Remove it to begin with the key that encrypt names"
        ))
    };
    match small::read(world, file).await.map_err(|error| failed(&error))? {
        Some(persisted) => codec::decode(&persisted).map_err(|error| failed(&error)),
        None => Ok(MergeableKeyring::default()),
    }
}

impl KeyringInner {
    /// Uses these keys from now on.
    fn take(&self, ring: MergeableKeyring) -> Result<()> {
        let keys = ring.keys();
        let credentials: Vec<Credential> = keys.iter().map(|key| Credential::of_secret(key)).collect();
        for authenticator in &self.authenticators {
            authenticator.change(&self.world, |rules| {
                rules.keys = credentials.clone();
                (rules.accepts_plain, rules.connects_plain) = (self.accepts_plain, self.connects_plain);
            })?;
        }
        self.keys.store(Arc::new(GossipCiphers::new(&keys, self.accepts_plain, self.connects_plain)));
        self.ring.store(Arc::new(ring));
        Ok(())
    }

    async fn persist(&self, ring: &MergeableKeyring) -> Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        write(&self.world, file, ring).await
    }
}

async fn write(world: &World, file: &Path, ring: &MergeableKeyring) -> Result<()> {
    let encoded = codec::encode(ring).map_err(|error| Error::Bug(error.to_string()))?;
    let persisted = small::replace(world, file, |_| encoded).await;
    persisted.map_err(|error| Error::io(format!("cannot keep the keys in {}", file.display()), &error))
}
