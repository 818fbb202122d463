//! Servers with certificates, for tests. The tests of health checks use them, too.

use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{RootCertStore, ServerConfig};
use tokio_rustls::TlsAcceptor;

use crate::tls::issue::{self, Wanted};
use crate::tls::{pem, provider};
use crate::world::{BoxListener, BoxStream, Interface, Network, World};

/// A certificate with its key and its authority.
pub struct Issued {
    pub(super) authority: CertificateDer<'static>,
    pub(super) certificate: CertificateDer<'static>,
    pub(super) key: PrivateKeyDer<'static>,
}

impl Issued {
    /// Creates a certificate for these names, with a new authority.
    pub fn new(world: &World, names: &[&str]) -> Issued {
        let (life, name) = (Duration::from_secs(3600), "a test".to_owned());
        let made = issue::authority(world, Wanted { name: name.clone(), life, ..Wanted::default() }).unwrap();
        let certificate = |text: &str| issue::parse(text).unwrap();
        let key = |text: &str| pem::private_key(text).unwrap();
        let authority = certificate(&made.certificate);
        let names = names.iter().map(|name| name.to_string()).collect();
        let wanted = Wanted { name, names, life, ..Wanted::default() };
        let issued = issue::certificate(world, (&authority, key(&made.key)), &wanted).unwrap();
        Issued { authority, certificate: certificate(&issued.certificate), key: key(&issued.key) }
    }

    /// The server's side of a connection that supports these protocols.
    pub fn accept(&self, stream: BoxStream, protocols: &[&str]) -> impl Future<Output = io::Result<BoxStream>> + use<> {
        let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
        let certificates = vec![self.certificate.clone()];
        let mut config = builder.with_no_client_auth().with_single_cert(certificates, self.key.clone_key()).unwrap();
        config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        let accept = TlsAcceptor::from(Arc::new(config)).accept(stream);
        async { Ok(Box::new(accept.await?) as BoxStream) }
    }

    /// A world that trusts only this authority.
    pub fn trusted(&self, world: &World) -> World {
        let mut store = RootCertStore::empty();
        store.add(self.authority.clone()).unwrap();
        World { net: Arc::new(CustomTrustNetwork(world.net.clone(), Arc::new(store))), ..world.clone() }
    }
}

/// A network with other trusted authorities.
struct CustomTrustNetwork(Arc<dyn Network>, Arc<RootCertStore>);

#[async_trait]
impl Network for CustomTrustNetwork {
    async fn listen(&self, addr: SocketAddr) -> io::Result<BoxListener> {
        self.0.listen(addr).await
    }
    async fn connect(&self, addr: SocketAddr) -> io::Result<BoxStream> {
        self.0.connect(addr).await
    }
    async fn authorities(&self) -> io::Result<Arc<RootCertStore>> {
        Ok(self.1.clone())
    }
    async fn resolve(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        self.0.resolve(host).await
    }
    fn interfaces(&self) -> io::Result<Vec<Interface>> {
        self.0.interfaces()
    }
    fn host_name(&self) -> String {
        self.0.host_name()
    }
}
