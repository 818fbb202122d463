//! The server's side of TLS for clients. Its certificates can be replaced while it runs.

use std::io;
use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::crypto::CryptoProvider;
use rustls::sign::SingleCertAndKey;
use rustls::version::TLS13;
use rustls::{DEFAULT_VERSIONS, RootCertStore, ServerConfig};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

use super::{Credential, WorldTimeProvider, distinguished, fast_provider, provider, subject, verifier};
use crate::error::{Error, Result};
use crate::world::{BoxStream, World};

const HTTP2: &[u8] = b"h2";

/// The TLS settings of a server.
#[derive(Debug, Clone)]
pub struct Served {
    /// The server's certificate.
    pub credential: Credential,
    /// If set, clients need a certificate of these authorities.
    pub clients: Option<Arc<RootCertStore>>,
    /// Whether TLS 1.2 is refused.
    pub newest: bool,
}

/// A connection after its handshake.
pub struct Negotiated {
    pub stream: BoxStream,
    /// Whether the client has chosen HTTP/2.
    pub is_http2: bool,
    /// The common name in the client's certificate, which an authority has signed.
    pub common_name: Option<String>,
}

/// The subject of a client's certificate, which an authority has signed.
#[non_exhaustive]
pub struct Names {
    /// `None` unless it has exactly one.
    pub common: Option<String>,
    /// As in RFC 2253, such as `CN=web,O=Example`.
    pub distinguished: String,
}

/// Does the server's side of TLS handshakes. Clones share the settings.
#[derive(Debug, Clone)]
pub struct Acceptor(Arc<ArcSwap<ServerConfigPair>>);

/// The same settings twice: with the cheap key exchanges, and with all for a client that offers none of those.
type ServerConfigPair = [Arc<ServerConfig>; 2];

impl Acceptor {
    /// Creates an acceptor.
    ///
    /// # Errors
    /// [`Error::Operator`] if the certificates cannot be used.
    pub fn new(world: &World, served: Served) -> Result<Acceptor> {
        Ok(Acceptor(Arc::new(ArcSwap::new(configs(world, served)?))))
    }

    /// Uses other settings for new connections. Open connections do not change.
    ///
    /// # Errors
    /// Those of [`Acceptor::new`]. Then nothing has changed.
    pub fn replace(&self, world: &World, served: Served) -> Result<()> {
        self.0.store(configs(world, served)?);
        Ok(())
    }

    /// Does the handshake. The caller limits the time.
    ///
    /// # Errors
    /// The client does not speak TLS, or lacks a certificate.
    pub async fn accept(&self, stream: BoxStream) -> io::Result<BoxStream> {
        self.accept_named(stream).await.map(|(stream, _)| stream)
    }

    /// [`Acceptor::accept`], with the names of a client that has shown a certificate.
    ///
    /// # Errors
    /// The same.
    pub async fn accept_named(&self, stream: BoxStream) -> io::Result<(BoxStream, Option<Names>)> {
        let without_http2 = |config: Arc<ServerConfig>| {
            let mut config = Arc::unwrap_or_clone(config);
            config.alpn_protocols.retain(|name| name != HTTP2);
            Arc::new(config)
        };
        let stream = self.handshake(stream, without_http2).await?;
        let names = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).and_then(|leaf| {
            Some(Names { common: subject::common_name(leaf), distinguished: distinguished::name(leaf)? })
        });
        Ok((Box::new(stream), names))
    }

    /// [`Acceptor::accept`] for a server that speaks HTTP/2, too.
    ///
    /// # Errors
    /// The same.
    pub async fn negotiate(&self, stream: BoxStream) -> io::Result<Negotiated> {
        let stream = self.handshake(stream, |config| config).await?;
        let connection = stream.get_ref().1;
        let is_http2 = connection.alpn_protocol() == Some(HTTP2);
        let common_name = connection.peer_certificates().and_then(|chain| subject::common_name(chain.first()?));
        Ok(Negotiated { stream: Box::new(stream), is_http2, common_name })
    }

    async fn handshake(
        &self,
        stream: BoxStream,
        adjust: fn(Arc<ServerConfig>) -> Arc<ServerConfig>,
    ) -> io::Result<TlsStream<BoxStream>> {
        let start = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream).await?;
        let [fast, all] = ServerConfigPair::clone(&self.0.load());
        let offered = start.client_hello().named_groups().unwrap_or_default();
        let is_fast = fast.crypto_provider().kx_groups.iter().any(|group| offered.contains(&group.name()));
        start.into_stream(adjust(if is_fast { fast } else { all })).await
    }
}

fn configs(world: &World, served: Served) -> Result<Arc<ServerConfigPair>> {
    Ok(Arc::new([config(world, served.clone(), fast_provider())?, config(world, served, provider())?]))
}

fn config(world: &World, served: Served, provider: Arc<CryptoProvider>) -> Result<Arc<ServerConfig>> {
    let failed = |error: &dyn std::fmt::Display| Error::Operator(format!("cannot serve HTTPS: {error}"));
    let versions = if served.newest { &[&TLS13][..] } else { DEFAULT_VERSIONS };
    let builder =
        ServerConfig::builder_with_details(provider, WorldTimeProvider::of(world)).with_protocol_versions(versions);
    let anybody = served.clients.is_none();
    let clients = verifier::of_clients(served.clients.unwrap_or_else(|| RootCertStore::empty().into()), anybody);
    let clients = clients.map_err(|error| failed(&error))?;
    let presented = SingleCertAndKey::from(served.credential.certified);
    let builder = builder.map_err(|error| failed(&error))?.with_client_cert_verifier(clients);
    let mut config = builder.with_cert_resolver(Arc::new(presented));
    config.alpn_protocols = vec![HTTP2.to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

#[cfg(test)]
mod tests {
    use rustls::NamedGroup::{X25519, secp256r1, secp384r1, secp521r1};

    use super::*;

    #[test]
    fn a_costly_key_exchange_is_only_for_a_client_that_has_no_other() {
        crate::world::real::block_on(async |world| {
            let mut side = crate::tls::mutual::tests::side(&world);
            let served = Served { credential: side.shows.remove(0), clients: None, newest: false };
            let acceptor = Acceptor::new(&world, served).unwrap();
            for offered in [&[X25519, secp256r1, secp384r1, secp521r1][..], &[secp256r1, secp384r1], &[secp384r1]] {
                let mut provider = (*provider()).clone();
                provider.kx_groups.retain(|group| offered.contains(&group.name()));
                let config = rustls::ClientConfig::builder_with_provider(provider.into());
                let config = config.with_safe_default_protocol_versions().unwrap();
                let config = config.with_root_certificates(side.believes.clone()).with_no_client_auth();
                let (here, there) = tokio::io::duplex(64 * 1024);
                let connect = tokio_rustls::TlsConnector::from(Arc::new(config));
                let connect = connect.connect("localhost".try_into().unwrap(), here);
                let (client, _server) = tokio::join!(connect, acceptor.accept(Box::new(there)));
                let chosen = client.unwrap().get_ref().1.negotiated_key_exchange_group().unwrap().name();
                assert_eq!(chosen, offered[0]);
            }
        })
        .unwrap();
    }
}
