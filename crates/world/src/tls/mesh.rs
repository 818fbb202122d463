//! Mutual TLS between the services of a mesh. A certificate names its holder by one SPIFFE URI.
//!
//! Start with [`MeshTls`].

use std::fmt;
use std::io;
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::mutual::{self, Side};
use super::{Credential, issue, subject};
use crate::error::{Error, Result};
use crate::world::{BoxStream, World};

/// `spiffe://TRUST_DOMAIN/ns/default/dc/DATACENTER/svc/NAME`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceId {
    pub trust_domain: String,
    pub datacenter: String,
    pub name: String,
}

impl ServiceId {
    /// Whether a service can have an identity: SPIFFE allows only these characters in a path.
    pub fn is_name(name: &str) -> bool {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        !["", ".", ".."].contains(&name) && name.bytes().all(fits)
    }

    pub fn parse(uri: &str) -> Option<ServiceId> {
        match Vec::from_iter(uri.strip_prefix("spiffe://")?.split('/'))[..] {
            [domain, "ns", "default", "dc", datacenter, "svc", name]
                if [datacenter, name].into_iter().all(ServiceId::is_name) =>
            {
                Some(ServiceId {
                    trust_domain: domain.to_ascii_lowercase(),
                    datacenter: datacenter.into(),
                    name: name.into(),
                })
            }
            _ => None,
        }
    }
}

impl fmt::Display for ServiceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "spiffe://{}/ns/default/dc/{}/svc/{}", self.trust_domain, self.datacenter, self.name)
    }
}

/// Whom a certificate was issued to. One root signs for services and for agents, and neither may pass for the other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Holder {
    Service(ServiceId),
    /// A client agent, by `auto_encrypt`.
    Agent,
    /// The authority of a cluster issues no such certificate.
    Other,
}

impl Holder {
    pub fn of(certificate: &CertificateDer<'_>) -> Holder {
        let [uri] = subject::uris(certificate)[..] else { return Holder::Other };
        match str::from_utf8(uri) {
            Ok(uri) if let Some(service) = ServiceId::parse(uri) => Holder::Service(service),
            Ok(uri) if uri.starts_with("spiffe://") && uri.contains(".consul/agent/client/") => Holder::Agent,
            _ => Holder::Other,
        }
    }
}

/// Both sides of TLS for one service.
#[derive(Clone)]
pub struct MeshTls {
    trust_domain: String,
    acceptor: TlsAcceptor,
    connector: TlsConnector,
}

impl MeshTls {
    /// All certificates and the key are in PEM.
    ///
    /// # Errors
    /// [`Error::Request`] if one of them cannot be used.
    pub fn new(world: &World, trust_domain: &str, roots: &[&str], (chain, key): (&str, &str)) -> Result<MeshTls> {
        let failed = |error: rustls::Error| Error::Request(format!("cannot use the certificates: {error}"));
        let mut believes = RootCertStore::empty();
        for root in roots {
            believes.add(issue::parse(root)?).map_err(failed)?;
        }
        let credential = Credential::of_chain(chain, key);
        let credential =
            credential.ok_or_else(|| Error::Request("cannot read the certificate of the service".into()))?;
        let side = Side { shows: vec![credential], believes: Arc::new(believes) };
        Ok(MeshTls {
            trust_domain: trust_domain.to_ascii_lowercase(),
            acceptor: mutual::server(world, side.clone(), false).map_err(failed)?.into(),
            connector: mutual::client_of(world, side, None).map_err(failed)?.into(),
        })
    }

    /// The server's side of a handshake. Returns who the client is. The caller limits the time.
    ///
    /// # Errors
    /// The client is no service of this mesh.
    pub async fn accept(&self, stream: BoxStream) -> io::Result<(BoxStream, ServiceId)> {
        let stream = self.acceptor.accept(stream).await?;
        let client = self.identify(stream.get_ref().1.peer_certificates())?;
        Ok((Box::new(stream), client))
    }

    /// The client's side of a handshake. The caller limits the time.
    ///
    /// # Errors
    /// The server is not this service of this mesh.
    pub async fn connect(&self, stream: BoxStream, service: &str) -> io::Result<BoxStream> {
        // TLS needs a name, but it is neither sent nor checked.
        let stream = self.connector.connect(ServerName::try_from("mesh").map_err(io::Error::other)?, stream).await?;
        match self.identify(stream.get_ref().1.peer_certificates())?.name {
            name if name == service => Ok(Box::new(stream)),
            name => Err(io::Error::other(format!("its certificate is for the service {name}, not for {service}"))),
        }
    }

    /// The handshake has verified the chain.
    fn identify(&self, chain: Option<&[CertificateDer<'_>]>) -> io::Result<ServiceId> {
        let leaf = chain.and_then(<[_]>::first).filter(|leaf| !subject::is_authority(leaf) && !subject::may_sign(leaf));
        match leaf.map(Holder::of) {
            Some(Holder::Service(id)) if id.trust_domain == self.trust_domain => Ok(id),
            _ => Err(io::Error::other(format!("its certificate is for no service of {}", self.trust_domain))),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::tls::ca::{Description, RootKey, Signer};
    use crate::tls::issue::{KeyPair, Wanted};
    use crate::world::real::block_on;

    const DOMAIN: &str = "test.consul";
    const DAY: Duration = Duration::from_secs(86400);

    fn root(world: &World, bits: u16) -> (String, RootKey, Signer) {
        let key = RootKey::from_pem(&RootKey::generate(world, bits).pem().unwrap()).unwrap();
        let root = key.self_signed(world, DOMAIN, DAY).unwrap();
        assert_eq!(Description::of(&root).unwrap().key_bits, bits);
        (root.clone(), key.clone(), Signer::new(&root, key).unwrap())
    }

    fn side(world: &World, roots: &[&str], (signer, between): (&Signer, &str), path: &str) -> MeshTls {
        let KeyPair { public, private } = KeyPair::new(world).unwrap();
        let wanted = Wanted { uri: Some(format!("spiffe://{path}")), life: DAY, ..Wanted::default() };
        let chain = signer.leaf(world, &wanted, public).unwrap() + between;
        MeshTls::new(world, DOMAIN, roots, (&chain, &private)).unwrap()
    }

    /// Whether the client accepts the server as `db`, and the name under which the server accepts the client.
    async fn handshake(client: &MeshTls, server: &MeshTls) -> (bool, Option<String>) {
        let (here, there) = tokio::io::duplex(64 * 1024);
        let (client, server) = tokio::join!(client.connect(Box::new(here), "db"), server.accept(Box::new(there)));
        (client.is_ok(), server.ok().map(|(_, id)| id.name))
    }

    #[test]
    fn only_services_of_this_mesh_pass_also_while_the_root_changes() {
        block_on(async |world| {
            let [(old, _, old_signer), (new, new_key, new_signer)] = [256, 384].map(|bits| root(&world, bits));
            let cross = old_signer.cross_sign(&world, &new, &new_key).unwrap();
            let [web, db] = ["web", "db"].map(|name| format!("{DOMAIN}/ns/default/dc/dc1/svc/{name}"));
            let both = [&*old, &*new];
            let server = side(&world, &[&old], (&old_signer, ""), &db);
            let renewed = side(&world, &both, (&new_signer, &cross), &web);
            assert_eq!(handshake(&renewed, &server).await, (true, Some("web".into())));
            assert!(!handshake(&server, &renewed).await.0, "it is not db");
            for (signer, path) in [
                (&new_signer, web),
                (&old_signer, "other.consul/ns/default/dc/dc1/svc/web".into()),
                (&old_signer, format!("{DOMAIN}/agent/client/dc/dc1/id/web")),
            ] {
                assert_eq!(handshake(&side(&world, &both, (signer, ""), &path), &server).await.1, None, "{path}");
            }
            assert!(Signer::new(&old, new_key).is_err());
        })
        .unwrap();
    }
}
