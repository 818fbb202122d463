//! Verifies the certificates of servers and of clients, also those that `normalize.rs` must prepare.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use sha2::{Digest, Sha256};

use super::mutual::Name;
use super::normalize::{ChainPosition, normalized, with_chain};
use super::{constraints, provider};

/// The methods that both traits of the library have.
macro_rules! handshake_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            peer: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &provider().signature_verification_algorithms;
            rustls::crypto::verify_tls12_signature(
                message,
                &normalized(peer, ChainPosition::Leaf),
                signature,
                algorithms,
            )
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            peer: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &provider().signature_verification_algorithms;
            rustls::crypto::verify_tls13_signature(
                message,
                &normalized(peer, ChainPosition::Leaf),
                signature,
                algorithms,
            )
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            provider().signature_verification_algorithms.supported_schemes()
        }
    };
}
pub(super) use handshake_signatures;

#[derive(Debug)]
pub struct OfServers {
    pub roots: Arc<RootCertStore>,
    /// The authorities that a client names to its server, so that it can choose a certificate.
    pub hints: Option<Vec<DistinguishedName>>,
    /// `None` accepts every name, because agents are known only by their addresses.
    pub name: Option<Name>,
}

impl ServerCertVerifier for OfServers {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        with_chain(server, between, |server, between, algorithms| {
            let parsed = ParsedCertificate::try_from(server)?;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &constraints::roots_for(&self.roots, server),
                between,
                now,
                algorithms,
            )
        })?;
        self.name.as_ref().map_or(Ok(()), |name| name.verify(server))?;
        Ok(ServerCertVerified::assertion())
    }

    fn root_hint_subjects(&self) -> Option<&[DistinguishedName]> {
        self.hints.as_deref()
    }

    handshake_signatures!();
}

/// Trusts the CA with this fingerprint, which the server must send behind its own certificate, and what that CA
/// has signed of its successors.
#[derive(Debug)]
pub(super) struct PinnedCaVerifier(pub super::cluster_ca::Fingerprint);

impl ServerCertVerifier for PinnedCaVerifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let foreign =
            || Error::General("it belongs to another cluster or has a new CA, so it was sent no secret".into());
        let ca = between.iter().find(|ca| Sha256::digest(ca)[..] == self.0).ok_or_else(foreign)?;
        let mut roots = RootCertStore::empty();
        roots.add(ca.clone())?;
        let verifier = OfServers { roots: roots.into(), hints: None, name: Some(Name::Exact(name.to_owned())) };
        verifier.verify_server_cert(server, between, name, ocsp, now)
    }

    handshake_signatures!();
}

#[derive(Debug)]
struct ClientVerifier {
    roots: Arc<RootCertStore>,
    strict: Arc<dyn ClientCertVerifier>,
}

/// With `anybody`, a client needs no certificate. One that it shows must be valid all the same.
pub fn of_clients(roots: Arc<RootCertStore>, anybody: bool) -> Result<Arc<dyn ClientCertVerifier>, Error> {
    let builder = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider());
    let strict = match anybody {
        true if roots.is_empty() => return Ok(WebPkiClientVerifier::no_client_auth()),
        true => builder.allow_unauthenticated().build(),
        false => builder.build(),
    };
    Ok(Arc::new(ClientVerifier { roots, strict: strict.map_err(|error| Error::General(error.to_string()))? }))
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.strict.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.strict.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        client: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // The library's verifier takes no other algorithms, but only its errors become the right alerts.
        self.strict.verify_client_cert(client, between, now).or_else(|error| {
            let is_valid = with_chain(client, between, |client, between, algorithms| {
                let (roots, usage) = (constraints::roots_for(&self.roots, client), webpki::KeyUsage::client_auth());
                webpki::EndEntityCert::try_from(client).is_ok_and(|client| {
                    client.verify_for_usage(algorithms, &roots.roots, between, now, usage, None, None).is_ok()
                })
            });
            if is_valid { Ok(ClientCertVerified::assertion()) } else { Err(error) }
        })
    }

    handshake_signatures!();
}
