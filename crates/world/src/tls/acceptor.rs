//! The server's side of TLS for clients. Its certificates can be replaced while it runs.

use std::io;
use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::sign::SingleCertAndKey;
use rustls::version::TLS13;
use rustls::{DEFAULT_VERSIONS, RootCertStore, ServerConfig};
use tokio_rustls::TlsAcceptor;

use super::{Credential, Time, provider, verifier};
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

/// Does the server's side of TLS handshakes. Clones share the settings.
#[derive(Debug, Clone)]
pub struct Acceptor(Arc<ArcSwap<ServerConfig>>);

impl Acceptor {
    /// Creates an acceptor.
    ///
    /// # Errors
    /// [`Error::Operator`] if the certificates cannot be used.
    pub fn new(world: &World, served: Served) -> Result<Acceptor> {
        Ok(Acceptor(Arc::new(ArcSwap::new(config(world, served)?))))
    }

    /// Uses other settings for new connections. Open connections do not change.
    ///
    /// # Errors
    /// Those of [`Acceptor::new`]. Then nothing has changed.
    pub fn replace(&self, world: &World, served: Served) -> Result<()> {
        self.0.store(config(world, served)?);
        Ok(())
    }

    /// Does the handshake. The caller limits the time.
    ///
    /// # Errors
    /// The client does not speak TLS, or lacks a certificate.
    pub async fn accept(&self, stream: BoxStream) -> io::Result<BoxStream> {
        let mut config = ServerConfig::clone(&self.0.load());
        config.alpn_protocols.retain(|name| name != HTTP2);
        Ok(Box::new(TlsAcceptor::from(Arc::new(config)).accept(stream).await?))
    }

    /// [`Acceptor::accept`] for a server that speaks HTTP/2, too. Says whether the client has chosen it.
    ///
    /// # Errors
    /// The same.
    pub async fn negotiate(&self, stream: BoxStream) -> io::Result<(BoxStream, bool)> {
        let stream = TlsAcceptor::from(self.0.load_full()).accept(stream).await?;
        let is_http2 = stream.get_ref().1.alpn_protocol() == Some(HTTP2);
        Ok((Box::new(stream), is_http2))
    }
}

fn config(world: &World, served: Served) -> Result<Arc<ServerConfig>> {
    let failed = |error: &dyn std::fmt::Display| Error::Operator(format!("cannot serve HTTPS: {error}"));
    let versions = if served.newest { &[&TLS13][..] } else { DEFAULT_VERSIONS };
    let builder = ServerConfig::builder_with_details(provider(), Time::of(world)).with_protocol_versions(versions);
    let anybody = served.clients.is_none();
    let clients = verifier::of_clients(served.clients.unwrap_or_else(|| RootCertStore::empty().into()), anybody);
    let clients = clients.map_err(|error| failed(&error))?;
    let shown = SingleCertAndKey::from(served.credential.certified);
    let builder = builder.map_err(|error| failed(&error))?.with_client_cert_verifier(clients);
    let mut config = builder.with_cert_resolver(Arc::new(shown));
    config.alpn_protocols = vec![HTTP2.to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}
