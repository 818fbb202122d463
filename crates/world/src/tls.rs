//! TLS for any stream.
//!
//! [`connect`] is for clients that check the server's certificate, and [`Acceptor`] is for servers. For agents, where
//! both sides check each other, there is [`mutual`]. A [`Credential`] is a certificate with its key.
//!
//! This module never opens connections. Certificates and the time come only from its [`World`].

mod acceptor;
pub mod ca;
#[doc(hidden)]
pub mod constraints;
mod credential;
mod curves;
mod der;
mod distinguished;
#[doc(hidden)]
pub mod enrollment;
pub mod expiry;
mod explain;
mod files;
pub mod issue;
pub mod mesh;
pub mod mutual;
#[doc(hidden)]
pub mod normalize;
pub mod pem;
mod subject;
#[cfg(test)]
mod testing;
mod verifier;

use std::sync::{Arc, LazyLock};
use std::time::Duration;
use std::{fmt, io};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WantsClientCert};
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::SingleCertAndKey;
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ConfigBuilder, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio_rustls::TlsConnector;

use crate::world::{BoxStream, Clock, World};

pub use acceptor::{Acceptor, Names, Negotiated, Served};
pub use credential::Credential;
#[doc(hidden)]
pub use enrollment::cluster_ca;
pub use explain::{advice, explain};
pub use files::{Certificates, Files, authorities_in, certificates, key};

/// The TLS settings of a client.
#[derive(Debug, Clone, Default)]
pub struct Client {
    /// The certificates that it accepts.
    pub trust: Trust,
    /// The name that the certificate must have, if it is not the host's name.
    pub name: Option<String>,
    /// The client's own certificate, for servers that request it.
    pub shows: Option<Credential>,
}

/// The accepted certificates of a server.
#[derive(Debug, Clone, Default)]
pub enum Trust {
    /// Certificates for the server's name, signed by an authority that this machine trusts.
    #[default]
    Authorities,
    /// Certificates for the server's name, signed by one of these authorities.
    These(Arc<RootCertStore>),
    /// All certificates. Then an attacker in the middle is not noticed.
    Anybody,
}

/// Does the client's side of a TLS handshake. `protocol` is the name for ALPN, if the server needs it.
///
/// # Errors
/// The name is invalid, the certificate is not accepted, or client and server have no version or protocol in common.
pub async fn connect(
    world: &World,
    stream: BoxStream,
    host: &str,
    client: &Client,
    protocol: Option<&str>,
) -> io::Result<BoxStream> {
    let name = client.name.as_deref().unwrap_or(host);
    let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
    let builder = verified(world, &client.trust, &name).await?;
    let mut config = match &client.shows {
        Some(presented) => {
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(presented.certified.clone())))
        }
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = protocol.iter().map(|name| name.as_bytes().to_vec()).collect();
    // Connections to the same server are rare, so sessions are not cached.
    config.resumption = Resumption::disabled();
    Ok(Box::new(TlsConnector::from(Arc::new(config)).connect(name, stream).await?))
}

async fn verified(
    world: &World,
    trust: &Trust,
    name: &ServerName<'static>,
) -> io::Result<ConfigBuilder<ClientConfig, WantsClientCert>> {
    let builder = ClientConfig::builder_with_details(provider(), WorldTimeProvider::of(world));
    let builder = builder.with_safe_default_protocol_versions().map_err(io::Error::other)?;
    let trusting =
        |roots| Arc::new(verifier::OfServers { roots, hints: None, name: Some(mutual::Name::Exact(name.clone())) });
    Ok(builder.dangerous().with_custom_certificate_verifier(match trust {
        Trust::Authorities => trusting(world.net.authorities().await?),
        Trust::These(authorities) => trusting(authorities.clone()),
        Trust::Anybody => Arc::new(AcceptAnyCertificate(provider())),
    }))
}

/// The implementation of the cryptography.
pub fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
        #[expect(
            deprecated,
            reason = "it has no key exchange that withstands quantum computers; the other provider builds for minutes"
        )]
        let mut provider = ring::default_provider();
        // A client sends a key of the first group.
        provider.kx_groups = vec![X25519, SECP256R1, SECP384R1];
        curves::extend(&mut provider);
        Arc::new(provider)
    });
    PROVIDER.clone()
}

/// [`provider`] with only the key exchanges that are cheap. A server of the library takes P-384 or P-521 whenever a
/// client offers it, whatever their order. That costs another round trip, and several times the CPU time.
fn fast_provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> =
        LazyLock::new(|| Arc::new(CryptoProvider { kx_groups: vec![X25519, SECP256R1], ..(*provider()).clone() }));
    PROVIDER.clone()
}

/// Checks the validity of certificates with the world's clock.
struct WorldTimeProvider(Arc<dyn Clock>);

impl WorldTimeProvider {
    fn of(world: &World) -> Arc<WorldTimeProvider> {
        Arc::new(WorldTimeProvider(world.clock.clone()))
    }
}

impl fmt::Debug for WorldTimeProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Time")
    }
}

impl TimeProvider for WorldTimeProvider {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_millis(self.0.wall().0)))
    }
}

/// Accepts every certificate. Signatures are not checked either, because an attacker in the middle would sign with his
/// own key.
#[derive(Debug)]
struct AcceptAnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _server: &CertificateDer<'_>,
        _between: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _server: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _server: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::testing::Issued;
    use super::*;
    use crate::world::real::block_on;

    /// What a client with these settings reads from a server with this certificate.
    async fn greeting(world: &World, issued: &Issued, name: &str, trust: Trust) -> Result<String, String> {
        let (here, there) = tokio::io::duplex(64 * 1024);
        let accept = issued.accept(Box::new(there), &["tea", "coffee"]);
        drop(world.spawn(async move {
            if let Ok(mut stream) = accept.await {
                // A client that refuses the certificate has already disconnected.
                let _ = stream.write_all(b"hello").await;
                let _ = stream.shutdown().await;
            }
        }));
        let client = Client { trust, ..Client::default() };
        let stream = connect(world, Box::new(here), name, &client, Some("tea")).await;
        let mut text = String::new();
        stream
            .map_err(|error| error.to_string())?
            .read_to_string(&mut text)
            .await
            .map_err(|error| error.to_string())?;
        Ok(text)
    }

    #[test]
    fn a_certificate_needs_a_trusted_signature_and_the_right_name() {
        block_on(async |world| {
            let (issued, other) = (Issued::new(&world, &["a.test"]), Issued::new(&world, &["a.test"]));
            let trusting = issued.trusted(&world);
            let hello = Ok("hello".to_owned());
            assert_eq!(greeting(&trusting, &issued, "a.test", Trust::Authorities).await, hello);
            let error = greeting(&trusting, &issued, "b.test", Trust::Authorities).await.unwrap_err();
            assert!(error.contains("not valid for name"), "{error}");
            for (world, issued) in [(&trusting, &other), (&world, &issued)] {
                let error = greeting(world, issued, "a.test", Trust::Authorities).await.unwrap_err();
                assert!(error.contains("invalid peer certificate"), "{error}");
            }
            assert_eq!(greeting(&world, &other, "b.test", Trust::Anybody).await, hello);
        })
        .unwrap();
    }
}
