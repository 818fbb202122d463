//! Decides who may connect to a node, and encrypts the connections between nodes.
//!
//! If all nodes share a key, every connection is mutual TLS, on every port for nodes. Each side shows the certificate
//! that is derived from the key ([`Credential::of_secret`]). Without the key, the handshake fails. If there is no key,
//! connections are not encrypted.
//!
//! While a running cluster gets its first key, some nodes do not have it yet. So a node can be told to accept
//! unencrypted connections, or to open them ([`PeerSecurityRules`]). An operator's own certificates are introduced in
//! the same way ([`OperatorTls`]): first they are accepted besides the key, and when verification is on, they replace
//! it.
//!
//! The authenticator of an enrolled host ends the handshake with a [`Proof`], which `PeerAuthenticator::admit`
//! verifies.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Context, Poll};
use std::{fmt, io};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use uuid::Uuid;

use super::enrollment::hosts::HostTrustStore;
use super::enrollment::trust::{Exclusion, Role};
use super::error::DisconnectReason;
use super::hold;
use crate::error::{Error, Result};
use crate::limits;
use crate::tls::enrollment::host;
use crate::tls::enrollment::host::{HostCertificate, Proof, Verifier};
use crate::tls::mesh::Holder;
use crate::tls::mutual::{self, Name, Side};
use crate::tls::{Certificates, Credential};
use crate::world::{BoxStream, World};

/// The first byte of a TLS connection. An unencrypted handshake begins with another one.
pub(super) const HANDSHAKE: u8 = 22;

/// The protocol of a connection on which an agent requests a certificate (ALPN).
pub(super) const ENROLLMENT: &[u8] = b"quorate-enroll/1";

/// The rules for connections between nodes.
#[derive(Debug, Clone, Default)]
pub struct PeerSecurityRules {
    /// The shared keys. This node shows the certificate of the first, and accepts those of all.
    pub keys: Vec<Credential>,
    /// Whether to accept unencrypted connections although there is a key.
    pub accepts_plain: bool,
    /// Whether to open unencrypted connections although there is a key.
    pub connects_plain: bool,
    /// The operator's own certificates.
    pub operator_tls: Option<OperatorTls>,
}

/// The operator's own certificates, which are used besides the keys or instead of them.
#[derive(Debug, Clone)]
pub struct OperatorTls {
    /// The certificate of this node, and the authorities that it trusts.
    pub certificates: Certificates,
    /// Accept only connections with such a certificate.
    pub verify_incoming: bool,
    /// Connect only to nodes with such a certificate.
    pub verify_outgoing: bool,
    /// The name in the certificates of servers, if it is checked. `server.*.DOMAIN` accepts every datacenter.
    pub server_name: Option<String>,
    /// Whether agents without a certificate can request one, and can connect with a key.
    pub keyed_clients: bool,
}

/// What a host needs besides its `PeerSecurityRules` if it has moved *in place*: it had its data, keys and certificates
/// before it got a join token, and keeps them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InPlace {
    /// The cluster's CA, by which enrolled hosts know each other until they have a roll.
    pub ca: Option<CertificateDer<'static>>,
    /// The name that this CA gives only to servers.
    pub server_name: String,
    /// Whether the authenticator connects only to servers.
    pub expects_servers: bool,
}

/// Authenticates the peers, and encrypts the connections of a node. The rules can change while it runs. Clones share
/// them. Field 1 is the cluster that the node has followed, and field 2 says which peers its pool admits. Both are read
/// by `RpcIdentity`.
#[derive(Clone, Default)]
pub struct PeerAuthenticator(
    Arc<PeerAuthenticatorInner>,
    pub(super) Arc<Mutex<FollowedCluster>>,
    pub(super) super::PeerAdmission,
);

/// The cluster that has replaced the first one of a client agent, and the number of such changes.
#[derive(Default)]
pub(super) struct FollowedCluster {
    pub(super) cluster: Option<Uuid>,
    pub(super) changes: u64,
}

#[derive(Default)]
struct PeerAuthenticatorInner {
    rules: Mutex<PeerSecurityRules>,
    /// See [`PeerAuthenticator::admit_agents`].
    agents: Mutex<Vec<CertificateDer<'static>>>,
    /// See [`PeerAuthenticator::set_host`].
    host: Mutex<Option<(HostTrustStore, HostCertificate)>>,
    /// See [`PeerAuthenticator::set_in_place`].
    in_place: Mutex<Option<InPlace>>,
    /// Set only on a server, all of whose authenticators share it.
    original: OnceLock<MetOriginal>,
    /// The TLS configuration that was made from the fields above. `None` if there is neither a key nor a certificate.
    made: watch::Sender<Option<Arc<PeerTlsConfig>>>,
}

/// The cluster id and the address of the last peer that may be a server of this cluster's *original*: the cluster from
/// which this one was copied, or which it has replaced.
type MetOriginal = Arc<Mutex<Option<(Uuid, SocketAddr)>>>;

/// The TLS configuration that follows from the rules.
struct PeerTlsConfig {
    keys: Vec<Credential>,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    /// The client's side for an agent that requests a certificate.
    enrolling: Arc<ClientConfig>,
    /// The authorities that only the certificates of client agents are accepted from.
    agents: Vec<CertificateDer<'static>>,
    server_name: Option<Name>,
    /// The first certificate that this node shows.
    certificate: Option<CertificateDer<'static>>,
    /// `None` unless this node is an enrolled host.
    host: Option<HostTlsConfig>,
    in_place: Option<InPlace>,
    policy: HandshakePolicy,
    /// The number of changes of the certificate or the policy.
    credentials_version: u64,
}

struct HostTlsConfig {
    hosts: HostTrustStore,
    certificate: HostCertificate,
    /// Verifies the peers that connect to this host.
    of_clients: Arc<Verifier>,
    /// Verifies the peers to which this host connects.
    of_servers: Arc<Verifier>,
}

/// A peer that [`PeerAuthenticator::admit`] has yet to authorize. `None` if the handshake has decided.
pub(super) type PendingProof = Option<(HostTrustStore, Proof)>;

impl PeerAuthenticator {
    /// Makes new connections show this certificate to enrolled hosts, and lets `hosts` authorize their peers.
    ///
    /// # Errors
    /// As [`PeerAuthenticator::change`].
    pub fn set_host(&self, world: &World, hosts: &HostTrustStore, certificate: &HostCertificate) -> Result<()> {
        let old = hold(&self.0.host).replace((hosts.clone(), certificate.clone()));
        // An empty change rebuilds the TLS configuration, which then has the new certificate.
        if old.is_some_and(|(_, old)| old.is_same(certificate)) { Ok(()) } else { self.change(world, |_| {}) }
    }

    /// Sets what a host needs that has got its join token after its data. Call it before `set_host`.
    ///
    /// # Errors
    /// As [`PeerAuthenticator::change`].
    pub fn set_in_place(&self, world: &World, in_place: InPlace) -> Result<()> {
        let old = hold(&self.0.in_place).replace(in_place.clone());
        if old == Some(in_place) { Ok(()) } else { self.change(world, |_| {}) }
    }
}

/// What a handshake demands, apart from the keys and the authorities. The default is that of a node without either.
#[derive(Clone, Default, PartialEq, Eq)]
struct HandshakePolicy {
    refuses_plain: bool,
    encrypts: bool,
    verify_incoming: bool,
    verify_outgoing: bool,
    server_name: Option<String>,
    /// Whether a revocation can end the connection.
    authorizes_hosts: bool,
}

impl HandshakePolicy {
    fn of(made: Option<&PeerTlsConfig>) -> HandshakePolicy {
        made.map(|made| made.policy.clone()).unwrap_or_default()
    }

    fn from_rules(rules: &PeerSecurityRules, is_enrolled_host: bool) -> HandshakePolicy {
        let operator_tls = rules.operator_tls.as_ref();
        let verify_incoming = operator_tls.is_some_and(|tls| tls.verify_incoming);
        let verify_outgoing = operator_tls.is_some_and(|tls| tls.verify_outgoing);
        let has_key = !rules.keys.is_empty();
        HandshakePolicy {
            refuses_plain: verify_incoming || (has_key && !rules.accepts_plain),
            encrypts: verify_outgoing || (has_key && !rules.connects_plain),
            verify_incoming,
            verify_outgoing,
            server_name: operator_tls.and_then(|tls| tls.server_name.clone()),
            authorizes_hosts: is_enrolled_host,
        }
    }
}

/// What a connection relied on at its handshake.
struct ConnectionTrust {
    /// The peer's certificate, if it is derived from a shared key.
    key: Option<CertificateDer<'static>>,
    /// Whether the peer has presented any other certificate.
    has_certificate: bool,
    policy: HandshakePolicy,
}

impl ConnectionTrust {
    /// Whether a handshake under this configuration might refuse the peer.
    fn is_outdated(&self, config: Option<&PeerTlsConfig>) -> bool {
        let policy = HandshakePolicy::of(config);
        if policy.authorizes_hosts != self.policy.authorizes_hosts {
            return true;
        }
        // A peer with a certificate meets every policy, unless the name of servers changes.
        if self.has_certificate {
            return policy.server_name != self.policy.server_name;
        }
        let is_key_removed = self.key.as_ref().is_some_and(|key| !config.is_some_and(|config| config.knows(key)));
        policy != self.policy || is_key_removed
    }
}

/// An accepted connection.
pub(super) struct AcceptedConnection {
    pub(super) stream: BoxStream,
    /// Whether the peer may connect in this way. False if it does not encrypt although it must.
    pub(super) welcome: bool,
    /// See [`RpcPeer::server`](super::RpcPeer::server).
    pub(super) server: bool,
    /// Whether it only requests a certificate, and may have none.
    pub(super) enrolls: bool,
    pub(super) pending_proof: PendingProof,
}

impl PeerAuthenticator {
    /// Changes the rules. They apply to new connections. Those with a key that was removed, or from before a change
    /// of what is verified, end after [`limits::OLD_KEY_GRACE`].
    ///
    /// # Errors
    /// [`Error::Operator`] if a certificate cannot be used. Then nothing has changed.
    pub fn change(&self, world: &World, change: impl FnOnce(&mut PeerSecurityRules)) -> Result<()> {
        let mut current = hold(&self.0.rules);
        let mut rules = current.clone();
        change(&mut rules);
        let made = match rules.keys.is_empty() && rules.operator_tls.is_none() {
            true => None,
            false => {
                let (host, in_place) = (hold(&self.0.host).clone(), hold(&self.0.in_place).clone());
                let mut made = PeerTlsConfig::new(world, &rules, hold(&self.0.agents).clone(), host, in_place)?;
                // The version rises only if this node shows or demands something else, because then clients reconnect.
                made.credentials_version = match &*self.0.made.borrow() {
                    Some(old) => {
                        let is_same_host = match (&old.host, &made.host) {
                            (Some(old), Some(new)) => old.certificate.is_same(&new.certificate),
                            (old, new) => old.is_some() == new.is_some(),
                        };
                        let is_same = is_same_host && old.certificate == made.certificate && old.policy == made.policy;
                        old.credentials_version + u64::from(!is_same)
                    }
                    None => 1,
                };
                Some(Arc::new(made))
            }
        };
        *current = rules;
        self.0.made.send_replace(made);
        Ok(())
    }

    /// Also accepts connections with a certificate of these authorities, as those of client agents.
    ///
    /// # Errors
    /// As [`PeerAuthenticator::change`].
    pub fn admit_agents(&self, world: &World, authorities: Vec<CertificateDer<'static>>) -> Result<()> {
        let is_new = std::mem::replace(&mut *hold(&self.0.agents), authorities.clone()) != authorities;
        if is_new { self.change(world, |_| {}) } else { Ok(()) }
    }

    /// The client's side of the handshake for an enrollment. It always verifies the server.
    pub(super) async fn connect_to_enroll(&self, stream: BoxStream) -> io::Result<BoxStream> {
        let made = self.0.made.borrow().clone().ok_or_else(|| io::Error::other("this agent trusts no server"))?;
        // TLS needs a name, but the verifier ignores this one.
        let name = ServerName::try_from("quorate").map_err(io::Error::other)?;
        let stream = TlsConnector::from(made.enrolling.clone()).connect(name, stream).await?;
        if stream.get_ref().1.alpn_protocol() != Some(ENROLLMENT) {
            return Err(io::Error::other("it issues no certificates: upgrade it, and set auto_encrypt.allow_tls"));
        }
        Ok(Box::new(stream))
    }

    /// Makes this the authenticator of a server.
    pub fn serve_as_server(&self) {
        self.0.original.get_or_init(MetOriginal::default);
    }

    /// Makes this the authenticator of another port of the same node.
    pub(crate) fn share_node_with(&self, other: &PeerAuthenticator) {
        if let Some(original) = other.0.original.get() {
            let _ = self.0.original.set(original.clone());
        }
    }

    pub(super) fn is_of_server(&self) -> bool {
        self.0.original.get().is_some()
    }

    /// Notes a server of a cluster from which this node's cluster may have been copied, or which it may have replaced.
    /// `raft/integrity/meeting.rs` decides what follows.
    pub fn note_original(&self, cluster: Uuid, at: SocketAddr) {
        if let Some(original) = self.0.original.get() {
            *hold(original) = Some((cluster, at));
        }
    }

    pub fn take_original(&self) -> Option<(Uuid, SocketAddr)> {
        hold(self.0.original.get()?).take()
    }

    pub fn hosts(&self) -> Option<HostTrustStore> {
        hold(&self.0.host).as_ref().map(|(hosts, _)| hosts.clone())
    }

    /// Authorizes a peer by the node id of its hello, and by whether its certificate is a server's. Returns its stream,
    /// which ends when the peer is revoked, and whether it is a server.
    pub(super) fn admit(
        stream: BoxStream,
        pending_proof: PendingProof,
        node: Uuid,
        has_server_certificate: bool,
    ) -> Result<(BoxStream, bool), Exclusion> {
        let Some((hosts, proof)) = pending_proof else { return Ok((stream, has_server_certificate)) };
        let role = hosts.authorize_peer(node, &proof)?;
        let is_server = role == Role::Server || (role == Role::Certified && has_server_certificate);
        let ended = async move { hosts.demoted(node, &proof, is_server).await };
        Ok((Box::new(RevocableStream { first: None, ended: Some(ended.boxed()), stream }), is_server))
    }

    /// Whether this authenticator connects only to servers.
    pub(super) fn expects_servers(&self) -> bool {
        let expects =
            |made: &PeerTlsConfig| made.in_place.as_ref().map_or(made.server_name.is_some(), |it| it.expects_servers);
        self.0.made.borrow().as_deref().is_some_and(expects)
    }

    /// Whether all connections need a key or a certificate.
    pub fn is_closed(&self) -> bool {
        self.0.made.borrow().as_ref().is_some_and(|made| made.policy.refuses_plain)
    }

    /// A number that changes when this node shows another certificate, verifies its peers differently, or follows
    /// another cluster. Clients then replace their older connections, which will soon end.
    pub fn credentials_version(&self) -> u64 {
        self.0.made.borrow().as_ref().map_or(0, |made| made.credentials_version) + hold(&self.1).changes
    }

    /// Does the server's side of the TLS handshake, if there is one. The caller limits the time.
    pub(super) async fn accept(
        &self,
        world: &World,
        mut stream: BoxStream,
    ) -> Result<AcceptedConnection, DisconnectReason> {
        let made = self.0.made.borrow().clone();
        // Accepts an unencrypted connection. No certificate says what the peer is, so it may act as a server.
        let plain = |stream| {
            let (stream, welcome) = (
                self.make_revocable(world, made.as_deref(), stream, None),
                !HandshakePolicy::of(made.as_deref()).refuses_plain,
            );
            let pending_proof = made.as_ref().and_then(|made| made.pending_proof(None, |host| &host.of_clients));
            AcceptedConnection { stream, welcome, server: true, enrolls: false, pending_proof }
        };
        let Some(made) = &made else { return Ok(plain(stream)) };
        // The first byte tells TLS from an unencrypted hello. The wrapper returns that byte again to the next reader.
        let mut first = [0];
        stream.read_exact(&mut first).await.map_err(DisconnectReason::in_handshake)?;
        let stream: BoxStream = Box::new(RevocableStream { first: Some(first[0]), ended: None, stream });
        if first[0] != HANDSHAKE {
            return Ok(plain(stream));
        }
        let stream =
            TlsAcceptor::from(made.server.clone()).accept(stream).await.map_err(DisconnectReason::in_handshake)?;
        let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).cloned();
        let (enrolls, welcome) =
            (stream.get_ref().1.alpn_protocol() == Some(ENROLLMENT), presented.is_some() || !made.policy.refuses_plain);
        // Decide whether the certificate lets the peer act as a server.
        let mut chain = stream.get_ref().1.peer_certificates().into_iter().flatten();
        let is_of_agents = chain.any(|one| made.agents.iter().any(|root| mutual::is_issued_by(one, root)));
        let holder = presented.as_ref().map(Holder::of);
        let server = match (&made.server_name, &presented) {
            _ if matches!(holder, Some(Holder::Service(_))) => {
                return Err(DisconnectReason::Protocol(
                    "it shows the certificate of a service, and not that of an agent",
                ));
            }
            // A client agent chooses the names in its certificate, so a server's name there proves nothing.
            _ if holder == Some(Holder::Agent) || is_of_agents => false,
            // `verify_server_hostname` is off, so no name tells servers from other peers.
            (None, _) => true,
            (Some(name), Some(presented)) => name.verify(presented).is_ok(),
            (Some(_), None) => false,
        };
        let pending_proof = made.pending_proof(stream.get_ref().1.peer_certificates(), |host| &host.of_clients);
        let server = server && !made.is_enrolled_client(&pending_proof, presented.as_ref());
        let stream = self.make_revocable(world, Some(made), Box::new(stream), presented);
        Ok(AcceptedConnection { stream, welcome, server, enrolls, pending_proof })
    }

    /// Does the client's side of the TLS handshake, if there is one. The caller limits the time.
    pub(super) async fn connect(
        &self,
        world: &World,
        stream: BoxStream,
    ) -> Result<(BoxStream, PendingProof), DisconnectReason> {
        let made = self.0.made.borrow().clone();
        let Some(made) = made.as_deref().filter(|made| made.policy.encrypts) else {
            let pending_proof = made.as_ref().and_then(|made| made.pending_proof(None, |host| &host.of_servers));
            return Ok((self.make_revocable(world, made.as_deref(), stream, None), pending_proof));
        };
        // TLS needs a name, but it is neither sent nor checked.
        let name = ServerName::try_from("quorate").map_err(|error| DisconnectReason::Io(error.to_string()))?;
        let connected = TlsConnector::from(made.client.clone()).connect(name, stream).await;
        let stream = connected.map_err(handshake_error)?;
        let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).cloned();
        let pending_proof = made.pending_proof(stream.get_ref().1.peer_certificates(), |host| &host.of_servers);
        Ok((self.make_revocable(world, Some(made), Box::new(stream), presented), pending_proof))
    }

    /// Wraps the stream so that it ends when the peer's key is removed, or when a new policy may refuse it.
    fn make_revocable(
        &self,
        world: &World,
        made: Option<&PeerTlsConfig>,
        stream: BoxStream,
        presented: Option<CertificateDer<'static>>,
    ) -> BoxStream {
        let key = presented.clone().filter(|presented| made.is_some_and(|made| made.knows(presented)));
        let has_certificate = presented.is_some() && key.is_none();
        let trust = ConnectionTrust { key, has_certificate, policy: HandshakePolicy::of(made) };
        let world = world.clone();
        let mut configs = self.0.made.subscribe();
        let ended = async move {
            let has_node_stopped = configs.wait_for(|config| trust.is_outdated(config.as_deref())).await.is_err();
            if has_node_stopped {
                // Only a connection with a key ends with the node.
                if trust.key.is_none() {
                    std::future::pending::<()>().await;
                }
                return;
            }
            // In this time, peers with another key open new connections and get their last responses on the old ones.
            world.sleep(limits::OLD_KEY_GRACE).await;
        };
        Box::new(RevocableStream { first: None, ended: Some(ended.boxed()), stream })
    }
}

/// Why the client's side of the TLS handshake has failed.
fn handshake_error(error: io::Error) -> DisconnectReason {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    if matches!(cause, Some(rustls::Error::InvalidMessage(_))) {
        return DisconnectReason::Protocol("it does not encrypt: it may have neither a join token nor a gossip key");
    }
    match DisconnectReason::in_handshake(error) {
        DisconnectReason::Closed => DisconnectReason::Io(
            "the peer closed it in the handshake, as a node does while it stops; if that goes on, \
             compare the keys and the certificates of both"
                .into(),
        ),
        lost => lost,
    }
}

impl fmt::Debug for PeerAuthenticator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Guard(closed: {})", self.is_closed())
    }
}

fn cannot_encrypt(error: impl fmt::Display) -> Error {
    Error::Operator(format!("cannot encrypt connections between nodes: {error}"))
}

/// Collects the authorities that one side trusts: the operator's, these keys, and the CA of [`InPlace`].
fn collect_authorities(
    certificates: &Certificates,
    keys: &[Credential],
    in_place: Option<&InPlace>,
) -> Result<RootCertStore> {
    let mut authorities = certificates.authorities.as_deref().cloned().unwrap_or_else(RootCertStore::empty);
    let cluster_ca = in_place.and_then(|in_place| in_place.ca.as_ref());
    for authority in keys.iter().map(Credential::certificate).chain(cluster_ca) {
        authorities.add(authority.clone()).map_err(cannot_encrypt)?;
    }
    Ok(authorities)
}

/// Builds the server's and the client's side of TLS. An enrolled host also gets verifiers for its peers' proofs.
fn configure_sides(
    world: &World,
    as_host: Option<(HostTrustStore, HostCertificate)>,
    incoming: Side,
    outgoing: Side,
    is_certificate_optional: bool,
    server_name: Option<Name>,
) -> Result<(ServerConfig, Arc<ClientConfig>, Option<HostTlsConfig>), rustls::Error> {
    let Some((hosts, certificate)) = as_host else {
        let server = Arc::unwrap_or_clone(mutual::server(world, incoming, is_certificate_optional)?);
        return Ok((server, mutual::client_of(world, outgoing, server_name)?, None));
    };
    let (server, of_clients) = host::server(world, &certificate, incoming, is_certificate_optional)?;
    let (client, of_servers) = host::client(world, &certificate, outgoing, server_name)?;
    Ok((server, client.into(), Some(HostTlsConfig { hosts, certificate, of_clients, of_servers })))
}

impl PeerTlsConfig {
    fn new(
        world: &World,
        rules: &PeerSecurityRules,
        mut agents: Vec<CertificateDer<'static>>,
        as_host: Option<(HostTrustStore, HostCertificate)>,
        in_place: Option<InPlace>,
    ) -> Result<PeerTlsConfig> {
        // Read the rules. This node presents the operator's certificate first, and then those of its keys.
        let PeerSecurityRules { keys, operator_tls, .. } = rules;
        let policy = HandshakePolicy::from_rules(rules, as_host.is_some());
        let certificates = operator_tls.as_ref().map(|tls| tls.certificates.clone()).unwrap_or_default();
        let keyed_clients = operator_tls.as_ref().is_some_and(|tls| tls.keyed_clients);
        let credentials: Vec<Credential> = certificates.credential.iter().chain(keys).cloned().collect();
        let server_name = policy.server_name.as_deref().map(Name::parse).transpose().map_err(cannot_encrypt)?;

        // Incoming connections. Verification ends the trust in the keys, unless client agents may still use them.
        let client_keys: &[Credential] = if policy.verify_incoming && !keyed_clients { &[] } else { keys };
        let mut client_authorities = collect_authorities(&certificates, client_keys, in_place.as_ref())?;
        // An operator can give the mesh the same root that the servers have. That root is not only for client agents.
        agents.retain(|root| keyed_clients && !mutual::is_among(root, &client_authorities));
        client_authorities.add_parsable_certificates(agents.clone());
        let incoming = Side { shows: credentials.clone(), believes: Arc::new(client_authorities) };

        // Outgoing connections. Verification always ends the trust in the keys.
        let server_keys: &[Credential] = if policy.verify_outgoing { &[] } else { keys };
        let server_authorities = Arc::new(collect_authorities(&certificates, server_keys, in_place.as_ref())?);
        let outgoing = Side { shows: credentials.clone(), believes: server_authorities.clone() };

        // A certificate is optional if unencrypted connections are allowed, and for an enrollment.
        let is_certificate_optional = !policy.refuses_plain || keyed_clients;
        let (mut server, client, host) =
            configure_sides(world, as_host, incoming, outgoing, is_certificate_optional, server_name.clone())
                .map_err(cannot_encrypt)?;

        // An enrollment has its own protocol (ALPN). The agent that requests one presents only its keys.
        let accepts_enrollments = keyed_clients
            || host.as_ref().is_some_and(|host| host.hosts.is_for_wan() || host.hosts.is_of_client())
            || in_place.as_ref().is_some_and(|in_place| in_place.expects_servers);
        if accepts_enrollments {
            server.alpn_protocols.push(ENROLLMENT.to_vec());
        }
        let enrolling_side = Side { shows: keys.clone(), believes: server_authorities };
        let enrolling = mutual::client_of(world, enrolling_side, server_name.clone()).map_err(cannot_encrypt)?;
        let mut enrolling = Arc::unwrap_or_clone(enrolling);
        enrolling.alpn_protocols.push(ENROLLMENT.to_vec());

        Ok(PeerTlsConfig {
            keys: keys.clone(),
            policy,
            server: server.into(),
            enrolling: enrolling.into(),
            agents,
            client,
            host,
            in_place,
            server_name,
            certificate: credentials.first().map(|first| first.certificate().clone()),
            credentials_version: 0,
        })
    }

    fn pending_proof(
        &self,
        chain: Option<&[CertificateDer<'_>]>,
        verifier: fn(&HostTlsConfig) -> &Verifier,
    ) -> PendingProof {
        self.host.as_ref().map(|host| (host.hosts.clone(), verifier(host).proof(chain)))
    }

    /// Whether the peer is an enrolled host without a server's name in its certificate, while this host has moved in
    /// place. The rules from before the move may take every peer for a server. The start of the roll would then demote
    /// a client agent, and so end its connections.
    fn is_enrolled_client(&self, pending_proof: &PendingProof, presented: Option<&CertificateDer<'_>>) -> bool {
        let is_host = pending_proof.as_ref().is_some_and(|(_, proof)| proof.attachment.is_some());
        let Some((in_place, presented)) = self.in_place.as_ref().zip(presented).filter(|_| is_host) else {
            return false;
        };
        !Name::parse(&in_place.server_name).is_ok_and(|name| name.verify(presented).is_ok())
    }

    /// Whether this certificate is derived from one of the keys.
    fn knows(&self, certificate: &CertificateDer<'_>) -> bool {
        self.keys.iter().any(|key| key.certificate() == certificate)
    }
}

/// A stream whose first byte has already been read, or that ends when its peer is no longer trusted.
struct RevocableStream {
    first: Option<u8>,
    ended: Option<BoxFuture<'static, ()>>,
    stream: BoxStream,
}

impl AsyncRead for RevocableStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if let Some(ended) = &mut self.ended
            && ended.as_mut().poll(cx).is_ready()
        {
            // A finished future must not be polled again, and every later read must fail too.
            *ended = std::future::ready(()).boxed();
            return Poll::Ready(Err(io::Error::other(
                "the peer was revoked, the key of this connection was removed, or the tls settings have changed",
            )));
        }
        if buffer.remaining() > 0
            && let Some(first) = self.first.take()
        {
            buffer.put_slice(&[first]);
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for RevocableStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
