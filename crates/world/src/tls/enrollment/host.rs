//! TLS between hosts that know each other by their keys, and not by an authority.
//!
//! A side that authorizes peers by their keys says so among the authorities that it names. Its peer then shows its
//! certificate with an attachment, and the handshake proves only that the peer has the certificate's key. The caller must
//! verify that [`Proof`] before it uses the connection. Any other peer is verified in the handshake, as in `mutual`.

use std::sync::Arc;

use p256::ecdsa::signature::{Signer as _, Verifier as _};
use p256::ecdsa::{Signature, SigningKey, VerifyingKey};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::time_provider::TimeProvider;
use rustls::version::TLS13;
use rustls::{ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme};
use sha2::{Digest, Sha256};

use super::cluster_ca::Fingerprint;
use crate::error::Result;
use crate::tls::ca::RootKey;
use crate::tls::issue::{self, refused};
use crate::tls::mutual::{Name, PresentedCredentials, Side};
use crate::tls::normalize::{ChainPosition, normalized};
use crate::tls::verifier::{self, OfServers, PinnedCaVerifier};
use crate::tls::{Credential, WorldTimeProvider, der, fast_provider, pem, provider, subject};
use crate::world::World;

/// The beginning of the last entry of a chain, if that is an attachment. No certificate begins like this.
const ATTACHMENT: &[u8] = b"quorate host\0";

/// The private key by which the cluster knows a host. It is on the curve P-256, because its certificate also serves clients.
#[derive(Clone)]
pub struct HostKey(SigningKey);

impl HostKey {
    pub fn generate(world: &World) -> HostKey {
        let mut secret = [0; 32];
        world.entropy.fill(&mut secret);
        HostKey::derive(&secret)
    }

    /// The same secret always gives the same key.
    pub fn derive(secret: &[u8]) -> HostKey {
        let mut bytes = Sha256::new_with_prefix("quorate host key\0").chain_update(secret).finalize();
        loop {
            // Only one number in 2^32 is no valid key.
            match SigningKey::from_slice(&bytes) {
                Ok(key) => return HostKey(key),
                Err(_) => bytes = Sha256::digest(bytes),
            }
        }
    }

    /// The first private key in a text. `None` if it has none on this curve.
    pub fn from_pem(text: &str) -> Option<HostKey> {
        RootKey::from_pem(text).ok()?.into_p256().map(HostKey)
    }

    pub fn pem(&self) -> String {
        pem::encode_key(&issue::sec1(&self.0))
    }

    /// The point, uncompressed.
    pub fn public(&self) -> Vec<u8> {
        self.0.verifying_key().to_sec1_point(false).as_bytes().to_vec()
    }

    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        let signature: Signature = self.0.sign(message);
        signature.to_vec()
    }

    /// Whether the first certificate in a text is for this key.
    pub fn fits(&self, pem: &str) -> bool {
        issue::parse(pem).is_ok_and(|certificate| subject::public_key(&certificate) == Some(&self.public()[..]))
    }
}

/// Whether [`HostKey::sign`] has made this signature.
pub fn is_signed_by(public: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let parsed = VerifyingKey::from_sec1_bytes(public).ok().zip(Signature::from_slice(signature).ok());
    parsed.is_some_and(|(key, signature)| key.verify(message, &signature).is_ok())
}

/// What a host shows to the peers that authorize it by its key, and which of its peers it authorizes so.
#[derive(Debug, Clone)]
pub struct HostCertificate {
    certified: Arc<CertifiedKey>,
    /// A server knows the keys of all hosts, and a client agent only those of the servers.
    is_server: bool,
}

impl HostCertificate {
    /// `chain` is in PEM. If it is not for this key, the host shows a certificate that it has signed itself.
    ///
    /// # Errors
    /// The library refuses the key, which is a bug.
    pub fn new(key: &HostKey, chain: &str, attachment: &[u8], is_server: bool) -> Result<HostCertificate> {
        let mut chain = match key.fits(chain) {
            true => Vec::from_iter(pem::stored_certificates(chain).map_while(Result::ok)),
            false => {
                let mut params = rcgen::CertificateParams::default();
                params.serial_number = Some(1.into());
                let signed = params.self_signed(&RootKey::from_pem(&key.pem())?).map_err(|error| refused(&error))?;
                vec![signed.der().clone()]
            }
        };
        chain.push([ATTACHMENT, attachment].concat().into());
        let private: PrivateKeyDer<'_> = issue::sec1(&key.0);
        let private = provider().key_provider.load_private_key(private).map_err(|error| refused(&error))?;
        Ok(HostCertificate { certified: CertifiedKey::new(chain, private).into(), is_server })
    }

    /// Whether both show the same.
    pub fn is_same(&self, other: &HostCertificate) -> bool {
        self.certified.cert == other.certified.cert
    }

    fn is_wanted(&self, named: impl Fn(&[u8]) -> bool) -> bool {
        named(marker(true).as_ref()) || (self.is_server && named(marker(false).as_ref()))
    }
}

/// The name by which a side says that it knows the keys of all hosts, or of the servers.
fn marker(of_all: bool) -> DistinguishedName {
    const COMMON_NAME: &[u8] = &[0x55, 4, 3];
    const UTF8: u8 = 0x0c;
    let text = if of_all { "quorate hosts" } else { "quorate servers" };
    let attribute = [der::write(der::OBJECT, COMMON_NAME), der::write(UTF8, text.as_bytes())].concat();
    DistinguishedName::in_sequence(&der::write(der::SET, &der::write(der::SEQUENCE, &attribute)))
}

/// What a handshake has shown about a peer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Proof {
    /// The public key whose private key it has. Empty if it has shown no certificate.
    pub key: Vec<u8>,
    /// `None` if it has not shown a [`HostCertificate`].
    pub attachment: Option<Vec<u8>>,
    /// Why no trusted authority vouches for it. `None` if one does, or if this side demands none.
    pub objection: Option<String>,
}

/// Splits a chain into its certificates and its attachment.
fn detach<'a, 'b>(chain: &'a [CertificateDer<'b>]) -> (&'a [CertificateDer<'b>], Option<&'a [u8]>) {
    match chain.split_last().and_then(|(last, rest)| Some((rest, last.strip_prefix(ATTACHMENT)?))) {
        Some((rest, attachment)) => (rest, Some(attachment)),
        None => (chain, None),
    }
}

/// Puts off the verification of a [`HostCertificate`] until [`Verifier::proof`].
#[derive(Debug)]
pub struct Verifier {
    by_ca: CaVerifier,
    /// Whether it puts off the verification of other certificates too.
    defers_all: bool,
    hints: Vec<DistinguishedName>,
    time: Arc<WorldTimeProvider>,
}

#[derive(Debug)]
enum CaVerifier {
    OfClients(Arc<dyn ClientCertVerifier>),
    OfServers(Box<dyn ServerCertVerifier>, ServerName<'static>),
}

impl Verifier {
    fn new(world: &World, by_ca: CaVerifier, mut hints: Vec<DistinguishedName>, local: &HostCertificate) -> Verifier {
        hints.push(marker(local.is_server));
        Verifier { by_ca, defers_all: false, hints, time: WorldTimeProvider::of(world) }
    }

    fn verify(&self, leaf: &CertificateDer<'_>, between: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Error> {
        match &self.by_ca {
            CaVerifier::OfClients(by_ca) => by_ca.verify_client_cert(leaf, between, now).map(drop),
            CaVerifier::OfServers(by_ca, name) => by_ca.verify_server_cert(leaf, between, name, &[], now).map(drop),
        }
    }

    fn is_deferred(&self, between: &[CertificateDer<'_>]) -> bool {
        self.defers_all || detach(between).1.is_some()
    }

    /// `chain` is that of a finished handshake with this verifier.
    pub fn proof(&self, chain: Option<&[CertificateDer<'_>]>) -> Proof {
        let Some((leaf, between)) = chain.and_then(<[_]>::split_first) else { return Proof::default() };
        let (certificates, attachment) = detach(between);
        let now = self.time.current_time().filter(|_| self.is_deferred(between));
        Proof {
            key: subject::public_key(leaf).unwrap_or_default().into(),
            attachment: attachment.map(Vec::from),
            objection: now
                .and_then(|now| self.verify(leaf, certificates, now).err())
                .map(|error| crate::tls::explain(&std::io::Error::new(std::io::ErrorKind::InvalidData, error))),
        }
    }
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        matches!(&self.by_ca, CaVerifier::OfClients(by_ca) if by_ca.client_auth_mandatory())
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if !self.is_deferred(between) {
            self.verify(leaf, between, now)?;
        }
        Ok(ClientCertVerified::assertion())
    }

    verifier::handshake_signatures!();
}

impl ServerCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> Option<&[DistinguishedName]> {
        Some(&self.hints)
    }

    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.is_deferred(between) {
            self.verify(leaf, between, now)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    verifier::handshake_signatures!();
}

/// Shows the host's certificate to a peer that requests it, and else one of the others.
#[derive(Debug)]
struct HostCertificateResolver(HostCertificate, PresentedCredentials);

impl ResolvesServerCert for HostCertificateResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let named = hello.certificate_authorities().unwrap_or_default();
        match self.0.is_wanted(|marker| named.iter().any(|name| name.as_ref() == marker)) {
            true => Some(self.0.certified.clone()),
            false => ResolvesServerCert::resolve(&self.1, hello),
        }
    }
}

impl ResolvesClientCert for HostCertificateResolver {
    fn resolve(&self, named: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        match self.0.is_wanted(|marker| named.contains(&marker)) {
            true => Some(self.0.certified.clone()),
            false => ResolvesClientCert::resolve(&self.1, named, schemes),
        }
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// [`mutual::server`](crate::tls::mutual::server) for a host.
///
/// # Errors
/// The same.
pub fn server(
    world: &World,
    local: &HostCertificate,
    side: Side,
    anybody: bool,
) -> Result<(ServerConfig, Arc<Verifier>), Error> {
    let by_ca = verifier::of_clients(side.believes.clone(), anybody)?;
    let verifier = Arc::new(Verifier::new(world, CaVerifier::OfClients(by_ca), side.believes.subjects(), local));
    let builder = ServerConfig::builder_with_details(fast_provider(), WorldTimeProvider::of(world))
        .with_protocol_versions(&[&TLS13])?;
    let presented = Arc::new(HostCertificateResolver(local.clone(), PresentedCredentials(side.shows)));
    let mut config = builder.with_client_cert_verifier(verifier.clone()).with_cert_resolver(presented);
    config.send_tls13_tickets = 0;
    Ok((config, verifier))
}

/// [`mutual::client_of`](crate::tls::mutual::client_of) for a host.
///
/// # Errors
/// The same.
pub fn client(
    world: &World,
    local: &HostCertificate,
    side: Side,
    name: Option<Name>,
) -> Result<(ClientConfig, Arc<Verifier>), Error> {
    let hints = side.believes.subjects();
    let unchecked = ServerName::try_from("quorate").map_err(|error| Error::General(error.to_string()))?;
    let by_ca = CaVerifier::OfServers(Box::new(OfServers { hints: None, roots: side.believes, name }), unchecked);
    client_with(world, local, side.shows, Verifier::new(world, by_ca, hints, local))
}

/// The client's side of an enrollment. A proof has no objection if the CA with this fingerprint has certified the server
/// for this name.
///
/// # Errors
/// The name is invalid.
pub fn enrolling(
    world: &World,
    local: &HostCertificate,
    (ca, name): (Fingerprint, &str),
) -> Result<(ClientConfig, Arc<Verifier>), Error> {
    let name = ServerName::try_from(name.to_owned()).map_err(|error| Error::General(error.to_string()))?;
    let verifier = Verifier::new(world, CaVerifier::OfServers(Box::new(PinnedCaVerifier(ca)), name), Vec::new(), local);
    client_with(world, local, Vec::new(), Verifier { defers_all: true, ..verifier })
}

fn client_with(
    world: &World,
    local: &HostCertificate,
    others: Vec<Credential>,
    verifier: Verifier,
) -> Result<(ClientConfig, Arc<Verifier>), Error> {
    let verifier = Arc::new(verifier);
    let builder = ClientConfig::builder_with_details(fast_provider(), WorldTimeProvider::of(world))
        .with_protocol_versions(&[&TLS13])?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier.clone());
    let mut config = builder
        .with_client_cert_resolver(Arc::new(HostCertificateResolver(local.clone(), PresentedCredentials(others))));
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    Ok((config, verifier))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::mutual;
    use crate::world::real::block_on;

    /// What the server and the client learn of each other. `None` for a side that is no host.
    async fn meet(world: &World, hosts: [Option<&HostCertificate>; 2], sides: [Side; 2]) -> Option<[Option<Proof>; 2]> {
        let [at_server, at_client] = sides;
        let (server, of_client) = match hosts[0] {
            Some(local) => {
                server(world, local, at_server, false).map(|(config, it)| (config.into(), Some(it))).unwrap()
            }
            None => (mutual::server(world, at_server, false).unwrap(), None),
        };
        let (client, of_server) = match hosts[1] {
            Some(local) => client(world, local, at_client, None).map(|(config, it)| (config.into(), Some(it))).unwrap(),
            None => (mutual::client(world, at_client, None).unwrap(), None),
        };
        let (near, far) = tokio::io::duplex(1 << 16);
        let (server, client) = tokio::join!(
            tokio_rustls::TlsAcceptor::from(server).accept(far),
            tokio_rustls::TlsConnector::from(client).connect("quorate".try_into().unwrap(), near)
        );
        let (server, client) = (server.ok()?, client.ok()?);
        Some([
            of_client.map(|verifier| verifier.proof(server.get_ref().1.peer_certificates())),
            of_server.map(|verifier| verifier.proof(client.get_ref().1.peer_certificates())),
        ])
    }

    #[test]
    fn hosts_prove_their_keys_and_all_others_need_an_authority() {
        let test = async |world: World| {
            let keys = [(); 3].map(|()| HostKey::generate(&world));
            let [server, agent, other] = [(0, true), (1, false), (2, false)]
                .map(|(at, is_server)| HostCertificate::new(&keys[at], "", &[at as u8], is_server).unwrap());
            let (side, foreign) = (mutual::tests::side(&world), mutual::tests::side(&world));
            let (same, different) = (|| [side.clone(), side.clone()], || [side.clone(), foreign.clone()]);

            let proofs = meet(&world, [Some(&server), Some(&agent)], different()).await.unwrap();
            for (proof, at) in proofs.into_iter().zip([1, 0]) {
                let Proof { key, attachment, objection } = proof.unwrap();
                assert_eq!((key, attachment), (keys[at].public(), Some(vec![at as u8])));
                assert!(objection.is_some(), "no authority has signed it");
            }
            for hosts in [[Some(&server), None], [None, Some(&server)], [Some(&agent), Some(&other)]] {
                assert!(meet(&world, hosts, different()).await.is_none());
                let proofs = meet(&world, hosts, same()).await.unwrap();
                assert!(proofs.iter().flatten().all(|proof| proof.attachment.is_none() && proof.objection.is_none()));
            }
        };
        block_on(test).unwrap();
    }

    #[test]
    fn a_copied_certificate_is_useless_without_its_key() {
        let test = async |world: World| {
            let [local, victim, thief] =
                [(); 3].map(|()| HostCertificate::new(&HostKey::generate(&world), "", &[], true).unwrap());
            let certified = CertifiedKey::new(victim.certified.cert.clone(), thief.certified.key.clone()).into();
            let (thief, side) = (HostCertificate { certified, is_server: true }, mutual::tests::side(&world));
            for hosts in [[Some(&local), Some(&thief)], [Some(&thief), Some(&local)]] {
                assert!(meet(&world, hosts, [side.clone(), side.clone()]).await.is_none());
            }
        };
        block_on(test).unwrap();
    }
}
