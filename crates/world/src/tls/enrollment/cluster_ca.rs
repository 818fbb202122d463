//! The CA that `-init` creates for the nodes of a cluster. A join token names it by its fingerprint.
//!
//! It is separate from the mesh's root, which operators rotate, restores replace, and every service gets certificates of.

use std::time::Duration;

use rcgen::{IsCa, KeyIdMethod, KeyUsagePurpose, PublicKeyData};
use rustls::pki_types::ServerName;
use sha2::{Digest, Sha256};

use super::succession::CaKey;
use crate::error::Result;
use crate::tls::ca::RootKey;
use crate::tls::issue::{self, CertificateIssuer, Issued, PublicKey, Wanted, refused};
use crate::world::World;

/// How long the cluster CA that `quorate agent -init` creates is valid.
const CLUSTER_CA_LIFE: Duration = Duration::from_secs(100 * 365 * 24 * 60 * 60);
/// Certificates of the cluster CA are backdated by this time, so that a wrong time zone cannot split a cluster.
const CLUSTER_CA_BACKDATE: Duration = Duration::from_secs(24 * 60 * 60);

/// The SHA-256 of a CA's certificate.
pub type Fingerprint = [u8; 32];

/// # Errors
/// The text has no certificate in PEM.
pub fn fingerprint(certificate: &str) -> Result<Fingerprint> {
    Ok(Sha256::digest(issue::parse(certificate)?).into())
}

/// # Errors
/// The clock is beyond the calendar.
pub fn create(world: &World) -> Result<Issued> {
    let key = RootKey::generate(world, 256);
    let name = format!("quorate cluster CA {:016x}", world.entropy.u64());
    let wanted = Wanted { name, life: CLUSTER_CA_LIFE, ..Wanted::default() };
    let mut params = issue::authority_params(world, &wanted)?;
    params.not_before = time::OffsetDateTime::UNIX_EPOCH;
    params.key_identifier_method = key_id(key.der_bytes());
    let certificate = params.self_signed(&key).map_err(|error| refused(&error))?.pem();
    Ok(Issued { certificate, key: key.pem()? })
}

/// Signs a [`KeyPair::public`](issue::KeyPair::public). The CA, its key and the result are in PEM.
///
/// # Errors
/// A name or a key is invalid.
pub fn sign(world: &World, (ca, key): (&str, &str), wanted: &Wanted, public: Vec<u8>) -> Result<String> {
    p256::PublicKey::from_sec1_bytes(&public).map_err(|_| refused(&"the key is no point of the curve P-256"))?;
    let mut params = issue::leaf_params(world, wanted)?;
    params.not_before = (params.not_before - CLUSTER_CA_BACKDATE).max(time::OffsetDateTime::UNIX_EPOCH);
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.key_identifier_method = key_id(&public);
    CertificateIssuer::new(&issue::parse(ca)?, CaKey::from_pem(key)?)?.sign(params, &PublicKey(public), None)
}

pub(super) fn key_id(public: &[u8]) -> KeyIdMethod {
    KeyIdMethod::PreSpecified(Sha256::digest(public)[..20].to_vec())
}

/// Whether a certificate can have this name. A wildcard is none.
pub fn is_dns_name(name: &str) -> bool {
    matches!(ServerName::try_from(name), Ok(ServerName::DnsName(_)))
}

#[cfg(test)]
pub(super) mod tests {
    use std::io;
    use std::sync::Arc;

    use rustls::ClientConfig;
    use rustls::version::TLS13;
    use tokio_rustls::TlsConnector;

    use super::*;
    use crate::tls::issue::KeyPair;
    use crate::tls::verifier::PinnedCaVerifier;
    use crate::tls::{Acceptor, Credential, Served, WorldTimeProvider, fast_provider};
    use crate::world::BoxStream;

    /// Does the client's side of a handshake, with `protocol` for ALPN.
    pub async fn connect(
        world: &World,
        stream: BoxStream,
        (ca, name): (Fingerprint, &str),
        protocol: &[u8],
    ) -> io::Result<BoxStream> {
        let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
        let builder = ClientConfig::builder_with_details(fast_provider(), WorldTimeProvider::of(world));
        let builder = builder.with_protocol_versions(&[&TLS13]).map_err(io::Error::other)?;
        let mut config =
            builder.dangerous().with_custom_certificate_verifier(Arc::new(PinnedCaVerifier(ca))).with_no_client_auth();
        config.alpn_protocols.push(protocol.into());
        Ok(Box::new(TlsConnector::from(Arc::new(config)).connect(name, stream).await?))
    }

    #[test]
    fn a_fingerprint_admits_only_the_named_holder_of_a_certificate_of_that_ca() {
        let test = async |world: World| {
            let [ours, other] = [(); 2].map(|()| create(&world).unwrap());
            for (signer, presented, name, is_trusted) in [
                (&ours, &ours, "server.test", true),
                (&other, &other, "server.test", false),
                (&other, &ours, "server.test", false),
                (&ours, &ours, "client.test", false),
            ] {
                let KeyPair { public, private } = KeyPair::new(&world).unwrap();
                let wanted = Wanted { names: vec![name.into()], life: CLUSTER_CA_LIFE, ..Wanted::default() };
                let leaf = sign(&world, (&signer.certificate, &signer.key), &wanted, public).unwrap();
                let credential = Credential::of_chain(&(leaf + &presented.certificate), &private).unwrap();
                let acceptor = Acceptor::new(&world, Served { credential, clients: None, newest: true }).unwrap();
                let (near, far) = tokio::io::duplex(1 << 16);
                let pin = (fingerprint(&ours.certificate).unwrap(), "server.test");
                let (client, _server) =
                    tokio::join!(connect(&world, Box::new(near), pin, b"http/1.1"), acceptor.accept(Box::new(far)));
                assert_eq!(client.is_ok(), is_trusted, "{name}");
            }
        };
        crate::world::real::block_on(test).unwrap();
    }
}
