//! Protects the ports of a node with the datacenter's key and with certificates, and warns if there is neither.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use super::server;
use crate::config::{Certificates, Config};
use crate::error::{Error, Result};
use crate::gossip::Keyring;
use crate::http::Secure;
use crate::rpc::{Guard, Own};
use crate::tls::expiry::{Expiries, ExpiryMonitor};
use crate::tls::{self, Acceptor, Files, Served};
use crate::world::World;

/// The file with the keys.
pub(super) const KEYRING: &str = "keyring";

/// The keys and certificates of a node.
pub(super) struct Protection {
    /// With the disk of the machine, even if the node's data is in memory.
    machine: World,
    /// The guard of the port for servers.
    guard: Guard,
    /// The guard of the port for other datacenters.
    pub(super) wan: Guard,
    https: Option<Acceptor>,
    expiry: Arc<ExpiryMonitor>,
}

impl Protection {
    /// Protects the ports for other nodes. This happens before they open. The given guard is for the port for servers.
    /// Gossip has its own guard, because client agents may have no certificate.
    ///
    /// # Errors
    /// [`Error::Operator`] if keys or certificates cannot be read, or if they are required and missing.
    pub(super) async fn begin(
        (world, machine): (&World, &World),
        config: &Config,
        dir: &Path,
        guard: &Guard,
    ) -> Result<(Protection, Keyring)> {
        let own = own(machine, config).await?;
        let wan = Guard::default();
        wan.change(machine, |rules| rules.own = own.clone().map(for_wan))?;
        guard.change(machine, |rules| rules.own = own)?;
        let guards = vec![guard.clone(), wan.clone(), Guard::default()];
        let keyring = Keyring::open(world, guards, &config.encrypt, Some(dir.join(KEYRING))).await?;
        expose(config, guard.is_closed(), keyring.guard().is_closed())?;
        let https = match config.https_addrs().is_empty() {
            true => None,
            false => Some(Acceptor::new(machine, served(machine, config).await?)?),
        };
        let expiry = Arc::<ExpiryMonitor>::default();
        expiry.watch(machine, expiries(machine, config, https.is_some()).await?);
        Ok((Protection { machine: machine.clone(), guard: guard.clone(), wan, https, expiry }, keyring))
    }

    pub(super) fn expiry(&self) -> Arc<ExpiryMonitor> {
        self.expiry.clone()
    }

    /// The settings of HTTPS, if it is on.
    pub(super) fn https(&self, listen: Vec<SocketAddr>) -> Option<Secure> {
        self.https.clone().map(|acceptor| Secure { listen, acceptor })
    }

    /// Reads the certificates that health checks use. By default they use none of the agent's.
    ///
    /// # Errors
    /// Those of [`Protection::begin`].
    pub(super) async fn for_checks(&self, config: &Config) -> Result<tls::Certificates> {
        let files = if config.tls.for_checks { files(&config.tls.internal_rpc) } else { Files::default() };
        files.read(&self.machine).await
    }

    /// Reads the certificates again, for [`Protection::renew`].
    ///
    /// # Errors
    /// Those of [`Protection::begin`].
    pub(super) async fn read(&self, config: &Config) -> Result<Renewed> {
        let own = own(&self.machine, config).await?;
        let served = match self.https.is_some() && !config.https_addrs().is_empty() {
            true => Some(served(&self.machine, config).await?),
            false => None,
        };
        let expiries = expiries(&self.machine, config, served.is_some()).await?;
        Ok(Renewed { own, served, expiries })
    }

    /// Uses the certificates for new connections. Open connections do not change.
    ///
    /// # Errors
    /// [`Error::Operator`] if a certificate cannot be used. Then it is not replaced.
    pub(super) fn renew(&self, Renewed { own, served, expiries }: Renewed) -> Result<()> {
        if let (Some(https), Some(served)) = (&self.https, served) {
            https.replace(&self.machine, served)?;
        }
        self.wan.change(&self.machine, |rules| rules.own = own.clone().map(for_wan))?;
        self.guard.change(&self.machine, |rules| rules.own = own)?;
        self.expiry.watch(&self.machine, expiries);
        Ok(())
    }
}

/// Certificates that were read again.
pub(super) struct Renewed {
    own: Option<Own>,
    served: Option<Served>,
    expiries: Expiries,
}

/// When the certificates that are in use expire.
async fn expiries(machine: &World, config: &Config, https: bool) -> Result<Expiries> {
    let mut expiries = Expiries::default();
    expiries.read(machine, &files(&config.tls.internal_rpc)).await?;
    if https {
        expiries.read(machine, &files(&config.tls.https)).await?;
    }
    Ok(expiries)
}

fn files(certificates: &Certificates) -> Files {
    let Certificates { ca_file, ca_path, cert_file, key_file, .. } = certificates.clone();
    Files { ca_file, ca_path, cert_file, key_file }
}

/// The operator's own certificates for other agents.
async fn own(machine: &World, config: &Config) -> Result<Option<Own>> {
    let tls = &config.tls;
    let wanted = &tls.internal_rpc;
    let certificates = files(wanted).read(machine).await?;
    let name = format!("server.{}.{}", config.datacenter, config.dns.domain.trim_end_matches('.'));
    Ok((certificates.authorities.is_some() || certificates.credential.is_some()).then(|| Own {
        certificates,
        verify_incoming: wanted.verify_incoming,
        verify_outgoing: wanted.verify_outgoing,
        server_name: wanted.verify_server_hostname.then_some(name),
        keyed_clients: tls.keyed_clients,
    }))
}

/// The same between datacenters, where each peer is a server of any of them.
fn for_wan(own: Own) -> Own {
    let any = |name: String| Some(format!("server.*.{}", name.splitn(3, '.').nth(2)?));
    Own { server_name: own.server_name.and_then(any), keyed_clients: false, ..own }
}

/// The certificate for HTTPS.
async fn served(machine: &World, config: &Config) -> Result<Served> {
    let wanted = &config.tls.https;
    let certificates = files(wanted).read(machine).await?;
    let credential =
        certificates.credential.ok_or_else(|| Error::Bug("HTTPS is served without a certificate".into()))?;
    let clients = certificates.authorities.filter(|_| wanted.verify_incoming);
    Ok(Served { credential, clients, newest: wanted.newest })
}

/// Warns about ports that strangers can use, or refuses to start.
fn expose(config: &Config, servers_closed: bool, gossip_closed: bool) -> Result<()> {
    let listen = server::listen(config);
    if listen.is_loopback() {
        return Ok(());
    }
    let serves = config.server && config.ports.server.is_some();
    let open = match (servers_closed || !serves, gossip_closed || config.ports.serf_lan.is_none()) {
        (true, true) => return Ok(()),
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
    tracing::warn!(%listen, "{open}. {CURE}");
    Ok(())
}
