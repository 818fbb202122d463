//! `auto_encrypt`: a client agent gets its certificate from the servers, for HTTPS and for its connections to them.
//!
//! The private key never leaves the agent, and the agent token needs `node:write`. The agent starts without waiting, and
//! stores its certificate, so it also restarts while no server responds.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::protection::ActiveCertificates;
use crate::acl::{AccessControl, AccessLevel, AclResource, AgentTokenPurpose};
use crate::backoff::Backoff;
use crate::config::AutoEncrypt;
use crate::forward::{ForwardedBody, Forwarder};
use crate::gossip::Gossip;
use crate::leader::authority;
use crate::limits;
use crate::rpc::{self, PeerAuthenticator};
use crate::secret::Secret;
use crate::state::State;
use crate::storage::small;
use crate::store::{ReadOptions, Store};
use crate::tls::Credential;
use crate::tls::enrollment::succession;
use crate::tls::issue::{self, KeyPair, Wanted};
use crate::tokens::AgentTokenStore;
use crate::world::retry::Retry;
use crate::world::{ProblemKind, WallTime, World};

/// How long the certificate of a client agent is valid (`auto_encrypt`), as in Consul.
const AGENT_CERTIFICATE_LIFE: Duration = Duration::from_secs(72 * 60 * 60);

/// The file with the certificate and its key.
pub(super) const CERTIFICATE: &str = "certificate";

#[derive(Serialize, Deserialize)]
struct Request {
    node: String,
    token: Secret,
    public_key: Vec<u8>,
    names: Vec<String>,
    addresses: Vec<IpAddr>,
}

/// The certificate and then the root in PEM, or why there is none.
type Response = Result<String, String>;

/// Handles a request on a server.
pub(super) async fn handle(
    store: &Store,
    access: &AccessControl,
    authenticator: &PeerAuthenticator,
    request: &[u8],
) -> Vec<u8> {
    let issued = async {
        let Request { node, token, public_key, names, addresses } = serde_json::from_slice(request)?;
        let read = |state: &State| (access.permissions(state, &token.0), state.authority().clone());
        let found = store.read_once(&ReadOptions::default(), read).await?.value;
        let (permissions, current) = found.ok_or_else(|| anyhow::anyhow!("there is no state"))?;
        permissions?.demand(AclResource::Node, &node, AccessLevel::Write)?;
        if let Some(name) =
            names.iter().find(|name| name.to_ascii_lowercase().starts_with("server.") || name.contains('*'))
        {
            anyhow::bail!("{name:?} could stand for a server: remove it from auto_encrypt.dns_san");
        }
        let ((root, signer), world) = (authority::signer(&current)?, &store.raft().world_with_cluster_time());
        admit_roots(store, authenticator)?;
        // The node name in a SPIFFE id: all but letters, digits and hyphens is escaped.
        let id = percent_encoding::utf8_percent_encode(&node, percent_encoding::NON_ALPHANUMERIC)
            .to_string()
            .replace("%2D", "-");
        let uri =
            format!("spiffe://{}.consul/agent/client/dc/{}/id/{id}", root.trust_domain, store.identity().datacenter);
        let wanted = Wanted { name: node, names, addresses, uri: Some(uri), life: AGENT_CERTIFICATE_LIFE };
        Ok(signer.leaf(world, &wanted, public_key)? + &root.certificate)
    };
    let response: Response = issued.await.map_err(|error: anyhow::Error| error.to_string());
    serde_json::to_vec(&response).unwrap_or_default()
}

/// Lets a server accept the certificates that any server has issued.
pub(super) async fn admit_agents(store: Store, authenticator: PeerAuthenticator) {
    let mut retry = Retry::new(store.world(), "acceptance of the agents' certificates", limits::ENROLLMENT_RETRY);
    loop {
        retry.observe(admit_roots(&store, &authenticator)).await;
        store.world().sleep(limits::ENROLLMENT_RETRY).await;
    }
}

/// Makes the port for servers accept client agents with a certificate of the mesh's present or retired roots.
fn admit_roots(store: &Store, authenticator: &PeerAuthenticator) -> crate::error::Result<()> {
    let current = store.read_local(|state| state.authority().clone());
    let retired = current.row().retired.into_iter().map(|retired| retired.row.root);
    let roots = current.signer().map(|(root, _)| root.clone()).into_iter().chain(retired);
    authenticator
        .admit_agents(store.world(), roots.map(|root| issue::parse(&root.certificate)).collect::<Result<_, _>>()?)
}

/// A `renew_at` that has always passed.
const RENEW_AT_ONCE: u64 = 0;

/// What an agent stores.
#[derive(Serialize, Deserialize)]
struct StoredCertificate {
    chain: String,
    key: Secret,
    /// When to request the next one, in milliseconds since 1970.
    renew_at: u64,
    /// The settings that it was made for.
    settings: AutoEncrypt,
}

/// Keeps the certificate of a client agent valid.
pub(super) struct AutoEncryptClient {
    pub world: World,
    pub node: String,
    pub settings: AutoEncrypt,
    pub file: PathBuf,
    pub tokens: Arc<AgentTokenStore>,
    pub gossip: Gossip,
    pub forwarder: Forwarder,
    pub issued: Arc<ActiveCertificates>,
}

impl AutoEncryptClient {
    /// Installs the stored certificate, and requests a new one whenever that is needed. Runs until it is dropped.
    pub async fn run(self) {
        let (world, clock) = (&self.world, &self.world.clock);
        let (mut renew_at, mut chain) = match self.install_stored().await {
            Some(stored) => (stored.renew_at, stored.chain),
            None => (RENEW_AT_ONCE, String::new()),
        };
        let mut backoff = Backoff::new(limits::ENROLLMENT_RETRY, limits::ENROLLMENT_PAUSE);
        let mut root_checked_at = clock.now();
        loop {
            // A certificate is due at once if the servers sign with another root now.
            if clock.now().since(root_checked_at) >= limits::ENROLLMENT_PAUSE {
                let root = world.timeout(limits::ENROLLMENT_PAUSE, self.active_root()).await.flatten();
                if root.is_some_and(|root| !chain.ends_with(&root)) {
                    renew_at = RENEW_AT_ONCE;
                }
                root_checked_at = clock.now();
            }

            // An agent that is cut off renews early: a restore may have changed the root, so that servers refuse it.
            let is_due = clock.wall().0 >= renew_at;
            let servers = Vec::from_iter(self.gossip.members().iter().filter_map(|member| member.server()));
            let should_renew = !servers.is_empty() && (is_due || self.forwarder.is_cut_off());
            if should_renew {
                let server = servers[world.entropy.below(servers.len() as u64) as usize];
                if let Some(renewed) = self.renew(server, is_due).await {
                    (renew_at, chain) = (renewed.renew_at, renewed.chain);
                }
            } else {
                backoff.reset();
            }
            world.sleep(backoff.advance()).await;
        }
    }

    /// Installs the certificate of the last run. `None` if there is no usable one for the current settings.
    async fn install_stored(&self) -> Option<StoredCertificate> {
        let bytes = small::read(&self.world, &self.file).await.ok().flatten()?;
        let stored: StoredCertificate = serde_json::from_slice(&bytes).ok()?;
        if stored.settings != self.settings {
            return None;
        }
        self.install(&stored).ok()?;
        Some(stored)
    }

    /// Gets a new certificate from a server. A failure is reported as a problem only if the renewal is due.
    async fn renew(&self, server: std::net::SocketAddr, is_due: bool) -> Option<StoredCertificate> {
        match self.enroll(server).await {
            Ok(renewed) => {
                self.world.problems().resolve(ProblemKind::RenewalFailed, "auto_encrypt");
                Some(renewed)
            }
            Err(error) if is_due => {
                let cause = format!("this agent gets no certificate from {server}: {error}");
                self.world.problems().report(ProblemKind::RenewalFailed, "auto_encrypt", cause);
                None
            }
            Err(_) => None,
        }
    }

    /// The root with which the servers sign. A rotation or a restore can change it.
    async fn active_root(&self) -> Option<String> {
        let (head, ()) = http::Request::get("/v1/agent/connect/ca/roots").body(()).ok()?.into_parts();
        let body = self.forwarder.in_background().send(head, ForwardedBody::nothing()).await.ok()?.into_body();
        let roots: serde_json::Value =
            serde_json::from_slice(&axum::body::to_bytes(body, limits::MIB).await.ok()?).ok()?;
        Some(roots["Roots"].as_array()?.iter().find(|root| root["Active"] == true)?["RootCert"].as_str()?.into())
    }

    async fn enroll(&self, server: std::net::SocketAddr) -> anyhow::Result<StoredCertificate> {
        let (world, KeyPair { public, private }) = (&self.world, KeyPair::new(&self.world)?);
        let loopback = [std::net::Ipv4Addr::LOCALHOST.into(), std::net::Ipv6Addr::LOCALHOST.into()];
        let request = Request {
            node: self.node.clone(),
            token: self.tokens.or_default(AgentTokenPurpose::Agent),
            public_key: public,
            names: [vec!["localhost".into()], self.settings.names.clone()].concat(),
            addresses: [&loopback[..], &self.settings.addresses].concat(),
        };
        let response = rpc::enroll(world, &self.issued.authenticator, server, &serde_json::to_vec(&request)?).await;
        let chain =
            serde_json::from_slice::<Response>(&response.map_err(anyhow::Error::msg)?)?.map_err(anyhow::Error::msg)?;
        // Renew at a random time between a third and two thirds of its life, so that agents do not all ask at once.
        let third = u64::try_from(AGENT_CERTIFICATE_LIFE.as_millis() / 3)?;
        let renew_at = world.clock.wall().0 + third + world.entropy.below(third);
        let stored = StoredCertificate { chain, key: Secret(private), renew_at, settings: self.settings.clone() };
        self.install(&stored)?;
        tracing::info!(%server, "got a certificate (auto_encrypt)");
        let bytes = serde_json::to_vec(&stored)?;
        if let Err(error) = small::replace(world, &self.file, |_| bytes).await {
            tracing::warn!(%error, "cannot store the certificate, so the next start needs a server");
        }
        Ok(stored)
    }

    fn install(&self, stored: &StoredCertificate) -> anyhow::Result<()> {
        let credential = Credential::of_pem(&stored.chain, &stored.key.0);
        let credential = credential.ok_or_else(|| anyhow::anyhow!("the certificate cannot be read"))?;
        Ok(self.issued.install(credential, WallTime(succession::end(&stored.chain)))?)
    }
}
