//! A host's side of enrollment: it creates or joins a cluster, and keeps its credentials current.
//!
//! A host stores each secret before it uses it, and every later step can be repeated. So the same command line continues
//! after a crash or a lost response. The certificate goes into a file, which the node serves like any other.
//!
//! Start with [`HostEnrollment::open`]. `init.rs` creates a cluster, `bootstrap.rs` a further datacenter, and `join.rs`
//! enrolls. `renewal.rs` repeats that while the host runs. `following.rs` decides which servers, and which cluster, may
//! enroll it.

mod bootstrap;
mod cas;
mod certificate;
mod credentials;
mod following;
mod in_place;
mod init;
mod join;
mod new_token;
mod prepared;
mod renewal;
mod servers;

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_base::probe;
use uuid::Uuid;

use self::credentials::HostCredentials;
use super::authenticators::{ForkInviter, PortAuthenticators};
use super::datacenters::OtherDatacenters;
use super::issuer::CredentialIssuer;
use super::rivals::OriginalClusterClient;
use super::{leader, messages};
use crate::config::enrollment::in_place::is_in_place;
use crate::config::enrollment::init_file::InitFile;
use crate::config::secrets::has_met_others;
use crate::config::{Config, HostIdentity, Managed};
use crate::context::ProtocolContext;
use crate::error::{Error, Result};
use crate::gossip::{Gossip, GossipKeyring};
use crate::http::OriginalCheck;
use crate::raft::membership::cluster::NODE_ID_FILE;
use crate::raft::{self, StateViewObserver};
use crate::rpc::PeerAuthenticator;
use crate::rpc::enrollment::hosts::HostTrustStore;
use crate::secret::Secret;
use crate::storage::small;
use crate::store::Store;
use crate::tls::enrollment::host::HostKey;
use crate::wan::Wan;
use crate::world::World;

pub(crate) use self::credentials::FORMER_CREDENTIALS;
pub(crate) use self::init::ADMIN_ENV;

/// This node as an enrolled host, or as one that is about to enroll.
pub(crate) struct HostEnrollment {
    world: World,
    settings: Managed,
    credentials: HostCredentials,
    id: Uuid,
    advertise: IpAddr,
    /// That of DNS.
    domain: String,
    /// The addresses in the configuration, where servers may be.
    retry_join: Vec<String>,
    authenticators: Arc<PortAuthenticators>,
    /// That of this server, once it runs.
    issuer: Option<Arc<CredentialIssuer>>,
    datacenters: Option<Arc<OtherDatacenters>>,
}

impl HostEnrollment {
    /// Creates or obtains what is missing in a locked data directory.
    /// Only a host without a certificate waits for a server. A host that begins to join gets a new id.
    /// `None` if the host has no join token, and is no host of `-init`.
    ///
    /// # Errors
    /// [`Error::Operator`] if the directory is another cluster's, or the servers reject this host.
    pub fn open<'a>(
        world: &'a World,
        config: &'a mut Config,
        id: &'a mut Uuid,
        advertise: IpAddr,
    ) -> BoxFuture<'a, Result<Option<Box<HostEnrollment>>>> {
        Box::pin(async move {
            let Some(mut settings) = config.managed.as_deref().cloned() else { return Ok(None) };

            // Load or create what this host has without a server: its credentials, its key and its roll.
            let mut credentials = open_credentials(world, config, &settings, id).await?;
            if credentials.admin.is_some() {
                // The first server has no use for the join token of its init file.
                settings.join_token = None;
            }
            let chain = certificate::read(world, &settings.dir).await;
            if credentials.key.is_none() {
                add_host_key(world, &settings.dir, &mut credentials, &chain).await?;
            }
            let hosts = open_trust_store(world, &settings.dir, &credentials, config.server).await;
            let mut host = Box::new(HostEnrollment {
                world: world.clone(),
                authenticators: PortAuthenticators::new(world, hosts, certificate::presented(&credentials, &chain)?)
                    .into(),
                issuer: None,
                datacenters: None,
                credentials,
                settings,
                id: *id,
                advertise,
                domain: config.dns.domain.trim_end_matches('.').into(),
                retry_join: [&config.join.retry_join[..], &config.join.start_join].concat(),
            });

            // Create the cluster, or join it.
            Box::pin(host.check_join_token()).await?;
            if host.credentials.admin.is_some() {
                host.prepare_init(config).await?;
            } else if host.must_join_before_start(config.server).await {
                host.join(&config.join).await?;
            }
            host.configure_datacenter(config);

            // A server signs its certificate anew, because its addresses may have changed. A full disk does not stop one
            // that has a certificate.
            if let Err(error) = host.sign_own_certificate().await {
                if host.validity().await.is_none() {
                    return Err(error);
                }
                tracing::warn!(%error, "this server keeps its last certificate");
            }
            host.renew_presented().await?;

            // Create only the default directory for backups. Any other may be a missing mount, which the operator must see.
            if config.backup.as_ref().is_some_and(|backup| backup.dir == host.path(Managed::BACKUPS)) {
                host.create_dir(Managed::BACKUPS).await?;
            }
            Ok(Some(host))
        })
    }

    /// Whether this host has never enrolled, or is a client agent without a certificate. A host that moves to join
    /// tokens in place enrolls while it runs.
    async fn must_join_before_start(&self, is_server: bool) -> bool {
        if self.is_in_place() {
            return false;
        }
        self.credentials.ca.is_none() || (!is_server && self.validity().await.is_none())
    }

    /// The other servers as last seen, and the DNS names of the join token, which still lead to them after all have moved.
    pub fn known_servers(&self) -> impl Iterator<Item = String> {
        let servers = &self.credentials.servers;
        let is_name = |text: &&String| text.parse::<SocketAddr>().is_err() && text.parse::<IpAddr>().is_err();
        let names = self.token_addresses().iter().filter(is_name).filter(|_| !servers.is_empty());
        servers.iter().map(ToString::to_string).chain(names.cloned())
    }

    /// Forgets the stored addresses of servers, because a fork must not call the servers of its original.
    pub async fn forget_servers(&mut self) -> Result<()> {
        self.update(|credentials| credentials.servers.clear()).await
    }

    pub fn inviter(&self) -> ForkInviter {
        ForkInviter(self.authenticators.clone())
    }

    pub fn original_check(&self, store: &Store) -> Box<dyn OriginalCheck> {
        Box::new(OriginalClusterClient { store: store.clone(), authenticators: self.authenticators.clone() })
    }

    /// Makes the authenticators of the port for servers and of gossip admit only hosts. It comes before the ports open.
    pub fn protect_ports(&self, server: &PeerAuthenticator, keyring: &GossipKeyring) -> Result<()> {
        self.authenticators.set_ports(server.clone(), keyring.authenticator())
    }

    /// Like `protect_ports`, for the WAN port of a server.
    pub fn protect_wan_port(&self, authenticator: &PeerAuthenticator) -> Result<()> {
        self.authenticators.set_wan_port(authenticator.clone())
    }

    /// Lets the authenticators of a server follow its state.
    pub fn observer(&self) -> Arc<dyn StateViewObserver> {
        self.authenticators.clone()
    }

    /// Lets this server enroll hosts, and serve other datacenters. There is no issuer unless the server has the CA's
    /// key, or finds that in its state.
    pub fn start_server(
        &mut self,
        config: &Config,
        store: &Store,
        (gossip, wan, keyring): (&Gossip, &Wan, &GossipKeyring),
    ) {
        self.datacenters =
            Some(OtherDatacenters::start(store, wan, keyring, &self.authenticators, config.other_primary.clone()));
        if self.credentials.signer().is_some() || self.is_in_place() {
            let location = (self.domain.clone(), self.credentials.primary.clone());
            self.issuer = Some(CredentialIssuer::start(store, gossip, keyring, &self.authenticators, location));
        }
    }

    /// The background work of a running host. Runs until it is dropped.
    pub async fn run(self: Box<Self>, gossip: Gossip, keyring: GossipKeyring, context: Arc<ProtocolContext>) {
        let (authenticators, datacenters, ttl) =
            (self.authenticators.clone(), self.datacenters.clone(), self.settings.absent_host_ttl);
        let as_server = async {
            if let Some((store, datacenters)) = context.backend.store().zip(datacenters.as_deref()) {
                let rivals = OriginalClusterClient { store: store.clone(), authenticators: authenticators.clone() };
                tokio::join!(
                    Box::pin(rivals.run(&gossip)),
                    Box::pin(leader::run(store, &gossip, datacenters, ttl)),
                    Box::pin(datacenters.run(&gossip))
                );
            }
        };
        tokio::join!(
            Box::pin(self.renew(gossip.clone(), keyring, context.tokens.clone())),
            Box::pin(authenticators.follow(&gossip)),
            as_server,
        );
    }

    /// The ACL token of this host's agent. Empty until the host has enrolled.
    pub fn agent_token(&self) -> Secret {
        if self.credentials.ca.is_none() {
            return Secret::default();
        }
        self.credentials.agent_token.clone().unwrap_or_else(|| messages::agent_token(&self.credentials.secret))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.settings.dir.join(name)
    }

    async fn create_dir(&self, name: &str) -> Result<()> {
        let dir = self.path(name);
        let failed = |error| Error::io(format!("cannot create {}", dir.display()), &error);
        self.world.disk.create_dir_all(&dir).await.map_err(failed)?;
        self.world.disk.sync_dir(&self.settings.dir).await.map_err(failed)
    }

    /// Changes the credentials, first on disk.
    async fn update(&mut self, change: impl FnOnce(&mut HostCredentials)) -> Result<()> {
        let mut changed = self.credentials.clone();
        change(&mut changed);
        if changed != self.credentials {
            changed.save(&self.world, &self.settings.dir).await?;
            self.credentials = changed;
        }
        Ok(())
    }
}

/// Gives credentials without a key the key of the certificate `chain`, or else a new one, and stores them.
async fn add_host_key(world: &World, dir: &Path, credentials: &mut HostCredentials, chain: &str) -> Result<()> {
    // With the key of its certificate, a host whose file has no key keeps its connections when the roll begins.
    let key = HostKey::from_pem(chain).unwrap_or_else(|| HostKey::generate(world));
    credentials.key = Some(Secret(key.pem()));
    match credentials.save(world, dir).await {
        // On a full disk, the next start finds the same key in the certificate.
        Err(_) if HostKey::from_pem(chain).is_some() => Ok(()),
        saved => saved,
    }
}

/// Creates the trust store from the stored roll. That of a client agent also gets the id of its last cluster.
async fn open_trust_store(world: &World, dir: &Path, credentials: &HostCredentials, is_server: bool) -> HostTrustStore {
    let hosts = if is_server { HostTrustStore::of_server() } else { HostTrustStore::default() };
    let Some(roll) = &credentials.roll else { return hosts };
    hosts.set_issued(roll.0.clone());
    if !is_server {
        // Gossip reports a file that cannot be read.
        let last_cluster = raft::read_id(world, dir, "last-cluster-id").await.unwrap_or_default();
        // Without a cluster to name in its requests, the agent would enroll with a recovered copy at once.
        hosts.set_cluster(last_cluster.or(credentials.cluster));
    }
    hosts
}

/// Loads this host's credentials, or creates and stores new ones: to move in place, to join, or to create a cluster.
async fn open_credentials(
    world: &World,
    config: &Config,
    settings: &Managed,
    id: &mut Uuid,
) -> Result<HostCredentials> {
    let dir = &settings.dir;
    let identity = |fingerprint| HostIdentity {
        name: config.node_name.clone(),
        datacenter: config.datacenter.clone(),
        server: config.server,
        fingerprint,
    };
    let joining = settings.join_token.as_ref().map(|token| identity(token.fingerprint));
    let stored = HostCredentials::load(world, dir).await?;
    // An unfinished join keeps its secret, which the servers may have recorded. Another cluster never sees that secret.
    if let Some(stored) = stored.filter(|it| it.ca.is_some() || Some(&it.identity) == joining.as_ref()) {
        probe!(stored.ca.is_none(), "a restarted host resumes its join");
        return Ok(stored);
    }
    if is_in_place(settings)
        && let Some(identity) = joining.clone()
    {
        let credentials = HostCredentials { in_place: true, ..HostCredentials::new(world, identity) };
        return credentials.save(world, dir).await.map(|()| credentials);
    }
    if has_met_others(world, dir).await {
        return Err(Error::Operator(format!(
            "{} has the data of a cluster, which init and join_token never replace: start without them, or with an empty \
             directory",
            dir.display()
        )));
    }
    let creates_cluster = match InitFile::of(settings) {
        Some(file) if !config.read_replica => Box::pin(prepared::creates_cluster(world, config, file)).await?,
        _ => false,
    };
    let credentials = match joining {
        Some(identity) if !creates_cluster => {
            renew_id(world, dir, config, id).await?;
            HostCredentials::new(world, identity)
        }
        _ if settings.init && !config.read_replica => {
            init::check_no_cluster(world, config).await?;
            init::create_credentials(world, (settings, &config.datacenter), identity).await?
        }
        _ => return Err(Error::Operator("this host has not joined a cluster yet: give it -join-token".into())),
    };
    credentials.save(world, dir).await?;
    Ok(credentials)
}

/// Replaces an id that no other node has seen, unless it is configured. Machines from an image would share it.
async fn renew_id(world: &World, dir: &Path, config: &Config, id: &mut Uuid) -> Result<()> {
    if config.node_id.is_none() {
        *id = world.entropy.uuid();
        let written = raft::write_id(world, dir, NODE_ID_FILE, *id).await;
        written.map_err(|e| Error::io(format!("cannot write the node's id in {}", dir.display()), &e))?;
    }
    Ok(())
}

/// Replaces a file that only this user can read.
async fn write(world: &World, path: &Path, content: String) -> Result<()> {
    let written = small::replace(world, path, |_| content.into_bytes()).await;
    written.map_err(|error| Error::io(format!("cannot write {}", path.display()), &error))
}
