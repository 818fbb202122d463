//! Protects the ports of a node with the datacenter's key and with certificates, and warns if there is neither.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use super::server;
use super::unsafe_settings::denies_by_default;
use crate::config::Config;
use crate::config::enrollment::in_place::is_in_place;
use crate::config::secrets::{has_been_member, has_met_others};
use crate::error::{Error, Result};
use crate::gossip::GossipKeyring;
use crate::gossip::keyring::KEYRING_FILE;
use crate::http::HttpsSettings;
use crate::rpc::{OperatorTls, PeerAuthenticator};
use crate::sync::{Mutex, MutexExt};
use crate::tls::expiry::{Expiries, ExpiryMonitor};
use crate::tls::{self, Acceptor, Credential, Files, Served};
use crate::world::{ProblemKind, WallTime, World};

/// The keys and certificates of a node.
#[derive(Clone)]
pub(super) struct NodeSecurity {
    /// With the disk of the machine, even if the node's data is in memory.
    machine: World,
    pub(super) issued: Arc<ActiveCertificates>,
    /// The authenticator of the port for other datacenters.
    pub(super) wan: PeerAuthenticator,
    /// The authenticator of gossip, which has only the keys.
    gossip: PeerAuthenticator,
    pub(super) keyring: GossipKeyring,
    expiry: Arc<ExpiryMonitor>,
}

/// Puts the certificates in use: those of the files, and the one from `auto_encrypt` where the files have none.
pub(super) struct ActiveCertificates {
    machine: World,
    /// The authenticator of the port for servers.
    pub authenticator: PeerAuthenticator,
    https: OnceLock<Acceptor>,
    /// The certificates from the files, and the one from `auto_encrypt`.
    current: Mutex<(ConfiguredCertificates, Option<Credential>)>,
    /// When the certificate from `auto_encrypt` expires.
    end: Mutex<Option<WallTime>>,
}

/// What the files have.
#[derive(Clone, Default)]
struct ConfiguredCertificates {
    operator_tls: Option<OperatorTls>,
    /// The certificates of HTTPS, and whether TLS 1.2 is refused. Clients need a certificate of their authorities, if
    /// any.
    https: Option<(tls::Certificates, bool)>,
}

impl ActiveCertificates {
    fn new(
        machine: &World,
        authenticator: PeerAuthenticator,
        configured: ConfiguredCertificates,
    ) -> Result<ActiveCertificates> {
        let issued = ActiveCertificates {
            machine: machine.clone(),
            authenticator,
            https: OnceLock::new(),
            current: Mutex::default(),
            end: Mutex::default(),
        };
        issued.change(|(current, _)| *current = configured)?;
        Ok(issued)
    }

    pub fn install(&self, credential: Credential, end: WallTime) -> Result<()> {
        self.change(|(_, issued)| *issued = Some(credential))?;
        *self.end.locked() = Some(end);
        Ok(())
    }

    pub fn end(&self) -> Option<WallTime> {
        *self.end.locked()
    }

    /// Whether `auto_encrypt` has delivered a certificate.
    pub fn exists(&self) -> bool {
        self.current.locked().1.is_some()
    }

    /// Changes `current`, and gives the result to HTTPS and to the port for servers.
    fn change(&self, change: impl FnOnce(&mut (ConfiguredCertificates, Option<Credential>))) -> Result<()> {
        let mut current = self.current.locked();
        let mut next = current.clone();
        change(&mut next);
        let (ConfiguredCertificates { mut operator_tls, https }, issued) = next.clone();
        if let Some((certificates, newest)) = https {
            // Until `auto_encrypt` has delivered a certificate, HTTPS shows a random one, which no client accepts.
            let provisional = || Credential::of_secret(self.machine.entropy.uuid().as_bytes());
            let credential = certificates.credential.or_else(|| issued.clone()).unwrap_or_else(provisional);
            let served = Served { credential, clients: certificates.authorities, newest };
            match self.https.get() {
                Some(https) => https.replace(&self.machine, served)?,
                None => drop(self.https.set(Acceptor::new(&self.machine, served)?)),
            }
        }
        if let Some(operator_tls) = &mut operator_tls {
            operator_tls.certificates.credential = operator_tls.certificates.credential.take().or(issued);
        }
        self.authenticator.change(&self.machine, |rules| rules.operator_tls = operator_tls)?;
        *current = next;
        Ok(())
    }
}

impl NodeSecurity {
    /// Protects the ports for other nodes. This happens before they open. The given authenticator is for the port for
    /// servers. Gossip has its own authenticator, because client agents may have no certificate.
    ///
    /// # Errors
    /// [`Error::Operator`] if keys or certificates cannot be read, or if they are required and missing.
    pub(super) async fn begin(
        (world, machine): (&World, &World),
        config: &Config,
        dir: &Path,
        authenticator: &PeerAuthenticator,
    ) -> Result<(NodeSecurity, GossipKeyring)> {
        let ReloadedCertificates { configured, expiries } =
            ReloadedCertificates::read(machine, config, serves_https(config)).await?;
        let wan = PeerAuthenticator::default();
        wan.change(machine, |rules| rules.operator_tls = configured.operator_tls.clone().map(for_wan))?;
        let issued = ActiveCertificates::new(machine, authenticator.clone(), configured)?;
        // The gossip keys protect three ports: for servers, for other datacenters, and last for gossip.
        let authenticators = vec![authenticator.clone(), wan.clone(), PeerAuthenticator::default()];
        let is_new = !has_been_member(world, dir).await;
        if !has_met_others(world, dir).await {
            GossipKeyring::forget_unproven(world, &config.encrypt, &dir.join(KEYRING_FILE)).await?;
        }
        let keyring = GossipKeyring::open(world, authenticators, &config.encrypt, Some(dir.join(KEYRING_FILE))).await?;
        if let Some(risk) = expose(config, is_new, authenticator.is_closed(), keyring.authenticator().is_closed())? {
            world.problems().report(ProblemKind::UnsafeSetting, "encrypt", risk);
        }
        let expiry = Arc::<ExpiryMonitor>::default();
        expiry.watch(machine, expiries);
        Ok((
            NodeSecurity {
                machine: machine.clone(),
                issued: issued.into(),
                wan,
                gossip: keyring.authenticator(),
                keyring: keyring.clone(),
                expiry,
            },
            keyring,
        ))
    }

    pub(super) fn expiry(&self) -> Arc<ExpiryMonitor> {
        self.expiry.clone()
    }

    /// The settings of HTTPS, if it is on.
    pub(super) fn https(&self, listen: Vec<SocketAddr>) -> Option<HttpsSettings> {
        self.issued.https.get().cloned().map(|acceptor| HttpsSettings { listen, acceptor })
    }

    /// Reads the certificates that health checks use. By default they use none of the agent's.
    ///
    /// # Errors
    /// Those of [`NodeSecurity::begin`].
    pub(super) async fn for_checks(&self, config: &Config) -> Result<tls::Certificates> {
        let files = if config.tls.for_checks { config.tls.internal_rpc.files() } else { Files::default() };
        files.read(&self.machine).await
    }

    /// Reads the certificates again, for [`NodeSecurity::renew`].
    ///
    /// # Errors
    /// Those of [`NodeSecurity::begin`].
    pub(super) async fn read(&self, config: &Config) -> Result<ReloadedCertificates> {
        let serves_https = self.issued.https.get().is_some() && config.ports.https.is_some();
        let renewed = ReloadedCertificates::read(&self.machine, config, serves_https).await?;
        // Try the certificates on a spare authenticator, to find now what would fail in the middle of the reload.
        let trial = ActiveCertificates::new(&self.machine, PeerAuthenticator::default(), renewed.configured.clone())?;
        if config.require_auth {
            let has_key = self.gossip.is_closed();
            expose(config, false, has_key || trial.authenticator.is_closed(), has_key)?;
        }
        Ok(renewed)
    }

    /// Uses the certificates for new connections. Open ones end only if a `verify_` setting has changed.
    ///
    /// # Errors
    /// [`Error::Operator`] if a certificate cannot be used. Then it is not replaced.
    pub(super) fn renew(&self, ReloadedCertificates { configured, expiries }: ReloadedCertificates) -> Result<()> {
        let for_wan = configured.operator_tls.clone().map(for_wan);
        self.issued.change(|(current, _)| *current = configured)?;
        self.wan.change(&self.machine, |rules| rules.operator_tls = for_wan)?;
        self.expiry.watch(&self.machine, expiries);
        Ok(())
    }
}

/// Certificates that were read again.
pub(super) struct ReloadedCertificates {
    configured: ConfiguredCertificates,
    /// When they expire.
    expiries: Expiries,
}

impl ReloadedCertificates {
    async fn read(machine: &World, config: &Config, serves_https: bool) -> Result<ReloadedCertificates> {
        let (mut configured, mut expiries) = (
            ConfiguredCertificates { operator_tls: load_operator_tls(machine, config).await?, https: None },
            Expiries::default(),
        );
        expiries.read(machine, &config.tls.internal_rpc.files()).await?;
        let etcd = config.etcd.as_ref().and_then(|etcd| etcd.tls.as_ref());
        for port in [etcd, config.zookeeper.as_ref().and_then(|it| it.tls.as_ref())].into_iter().flatten() {
            expiries.read(machine, &port.files()).await?;
        }
        if let Some(grpc) = config.grpc.certificates() {
            // A file that cannot be read only keeps that port closed, which is a problem of its own.
            drop(expiries.read(machine, &grpc.files()).await);
        }
        if serves_https {
            let wanted = &config.tls.https;
            let mut certificates = wanted.files().read(machine).await?;
            certificates.authorities.take_if(|_| !wanted.verify_incoming);
            configured.https = Some((certificates, wanted.newest));
            expiries.read(machine, &wanted.files()).await?;
        }
        Ok(ReloadedCertificates { configured, expiries })
    }
}

/// The operator's own certificates for other agents.
async fn load_operator_tls(machine: &World, config: &Config) -> Result<Option<OperatorTls>> {
    let tls = &config.tls;
    let wanted = &tls.internal_rpc;
    let certificates = wanted.files().read(machine).await?;
    let name = match config.managed.as_deref().filter(|managed| !is_in_place(managed)) {
        Some(_) => crate::enrollment::server_name(&config.datacenter),
        None => format!("server.{}.{}", config.datacenter, config.dns.domain.trim_end_matches('.')),
    };
    // As in Consul, these settings mean nothing without TLS, and so turn it on.
    let implied = wanted.verify_server_hostname || (config.auto_encrypt.is_some() && config.encrypt.key.is_none());
    let verify_outgoing = wanted.verify_outgoing || (implied && certificates.authorities.is_some());
    Ok((certificates.authorities.is_some() || certificates.credential.is_some()).then(|| OperatorTls {
        certificates,
        verify_incoming: wanted.verify_incoming,
        verify_outgoing,
        server_name: wanted.verify_server_hostname.then_some(name),
        keyed_clients: tls.keyed_clients,
    }))
}

/// Adapts the operator's certificates to the WAN port, where each peer is a server of any datacenter.
fn for_wan(operator_tls: OperatorTls) -> OperatorTls {
    // `server.DATACENTER.DOMAIN` becomes `server.*.DOMAIN`.
    let any = |name: String| Some(format!("server.*.{}", name.splitn(3, '.').nth(2)?));
    OperatorTls { server_name: operator_tls.server_name.and_then(any), keyed_clients: false, ..operator_tls }
}

fn serves_https(config: &Config) -> bool {
    !config.https_addrs().is_empty() || !config.sockets.https.is_empty()
}

/// The checks of [`NodeSecurity::begin`], without its effects.
pub(super) async fn check(machine: &World, config: &Config) -> Result<()> {
    check_exposure(machine, config).await?
}

/// Runs `expose` for a start with this configuration. The inner error is its refusal to start with an open port. The
/// outer one is about the certificates.
pub(super) async fn check_exposure(machine: &World, config: &Config) -> Result<Result<()>> {
    let renewed = ReloadedCertificates::read(machine, config, serves_https(config)).await?;
    let trial = ActiveCertificates::new(machine, PeerAuthenticator::default(), renewed.configured)?;
    let dir = config.data_dir.as_deref().unwrap_or(Path::new(""));
    let stored = machine.disk.list(dir).await.unwrap_or_default();
    let is_new = !has_been_member(machine, dir).await;
    let has_key = config.encrypt.key.is_some() || stored.iter().any(|name| name == KEYRING_FILE);
    let needs_key = has_key && !config.encrypt.accepts_plain;
    Ok(expose(config, is_new, needs_key || trial.authenticator.is_closed(), needs_key).map(drop))
}

/// Describes the risk if strangers can use a port, or refuses to start. `is_new` says that the node has never been a
/// member. A port is *closed* if it demands a key or a certificate.
fn expose(config: &Config, is_new: bool, servers_closed: bool, gossip_closed: bool) -> Result<Option<String>> {
    let listen = server::listen(config);
    if listen.is_loopback() {
        return Ok(None);
    }
    let serves = config.server && config.ports.server.is_some();
    let open = match (servers_closed || !serves, gossip_closed || config.ports.serf_lan.is_none()) {
        (true, true) => return Ok(None),
        (false, _) => {
            "the port for servers takes requests without a key or a certificate: whoever reaches it can read and change everything"
        }
        (true, false) => {
            "agents gossip without a key: whoever reaches that port can join them, and pretend to be one of them"
        }
    };
    const CURE: &str = "Make a key with quorate keygen, and give it to all agents (encrypt)";
    if config.require_auth {
        return Err(Error::Operator(format!("{open}. {CURE}. This agent may not start without (require_auth)")));
    }
    // A member must be able to restart, because its cluster needs several restarts to get a key.
    if is_new && serves && !servers_closed && denies_by_default(config) && !config.accepts_open_server_port {
        return Err(Error::Operator(format!(
            "{open}, whatever the ACLs deny. {CURE}. If this server joins a cluster that has no key yet, or only \
             agents can reach that port, set require_auth = false"
        )));
    }
    Ok(Some(format!("{open}. {CURE}")))
}
