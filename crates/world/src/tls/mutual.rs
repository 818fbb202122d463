//! TLS where both sides have certificates and check each other.
//!
//! A side can have several certificates and trust several authorities. Each side sends the names of its authorities,
//! and the other one chooses a certificate that fits. So keys and authorities can be replaced while old and new ones
//! are in use. Only TLS 1.3 is spoken, of which every implementation has one of the cheap key exchanges.

use std::sync::Arc;

use rustls::client::{ResolvesClientCert, Resumption, verify_server_name};
use rustls::pki_types::{CertificateDer, InvalidDnsNameError, ServerName};
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{ClientConfig, Error, RootCertStore, ServerConfig, SignatureScheme};

use super::normalize::{ChainPosition, normalized};
use super::verifier::{self, OfServers};
use super::{Credential, WorldTimeProvider, fast_provider};
use crate::world::World;

/// One side of a connection.
#[derive(Debug, Clone)]
pub struct Side {
    /// Its certificates. If none fits, it shows the first.
    pub shows: Vec<Credential>,
    /// The authorities that it trusts.
    pub believes: Arc<RootCertStore>,
}

/// The server's side. With `anybody`, clients need no certificate.
///
/// # Errors
/// Clients need a certificate, but there is no authority.
pub fn server(world: &World, side: Side, anybody: bool) -> Result<Arc<ServerConfig>, Error> {
    let builder = ServerConfig::builder_with_details(fast_provider(), WorldTimeProvider::of(world))
        .with_protocol_versions(&[&TLS13])?;
    let clients = verifier::of_clients(side.believes.clone(), anybody)?;
    let mut config =
        builder.with_client_cert_verifier(clients).with_cert_resolver(Arc::new(PresentedCredentials(side.shows)));
    // No tickets, so that every new connection checks the certificates.
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// The client's side. With a name, the server's certificate must have this name.
///
/// # Errors
/// The library refuses the settings.
pub fn client(world: &World, side: Side, name: Option<ServerName<'static>>) -> Result<Arc<ClientConfig>, Error> {
    client_of(world, side, name.map(Name::Exact))
}

/// [`client`] for any kind of name.
///
/// # Errors
/// The same.
pub fn client_of(world: &World, side: Side, name: Option<Name>) -> Result<Arc<ClientConfig>, Error> {
    let believed = OfServers { hints: Some(side.believes.subjects()), roots: side.believes, name };
    let builder = ClientConfig::builder_with_details(fast_provider(), WorldTimeProvider::of(world))
        .with_protocol_versions(&[&TLS13])?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(believed));
    let mut config = builder.with_client_cert_resolver(Arc::new(PresentedCredentials(side.shows)));
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    Ok(Arc::new(config))
}

/// Whether a certificate has this name.
pub fn is_named(certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> bool {
    Name::Exact(name.to_owned()).verify(certificate).is_ok()
}

/// Whether a certificate names this authority as its issuer. The handshake has checked the signature.
pub fn is_issued_by(certificate: &CertificateDer<'_>, authority: &CertificateDer<'_>) -> bool {
    let (certificate, authority) =
        (normalized(certificate, ChainPosition::Leaf), webpki::anchor_from_trusted_cert(authority));
    let parsed = webpki::EndEntityCert::try_from(&certificate);
    matches!((parsed, authority), (Ok(parsed), Ok(authority)) if parsed.issuer() == &*authority.subject)
}

/// Whether an authority is one of these.
pub fn is_among(authority: &CertificateDer<'_>, all: &RootCertStore) -> bool {
    webpki::anchor_from_trusted_cert(authority).is_ok_and(|anchor| all.roots.contains(&anchor))
}

/// The name that the certificate of a server must have.
#[derive(Debug, Clone)]
pub enum Name {
    Exact(ServerName<'static>),
    /// `server.DATACENTER.DOMAIN` with any datacenter. This is the domain.
    AnyDatacenter(String),
}

/// Labels that name a kind of DNS lookup, and no datacenter. Services have certificates for `*.service.consul`.
const KINDS: [&str; 7] = ["service", "node", "query", "addr", "connect", "virtual", "ingress"];

impl Name {
    /// Reads a DNS name, or `server.*.DOMAIN`.
    ///
    /// # Errors
    /// It is neither.
    pub fn parse(text: &str) -> Result<Name, InvalidDnsNameError> {
        match text.strip_prefix("server.*.") {
            Some(domain) => Ok(Name::AnyDatacenter(domain.to_ascii_lowercase())),
            None => ServerName::try_from(text.to_owned()).map(Name::Exact),
        }
    }

    /// # Errors
    /// The certificate lacks this name.
    pub fn verify(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        let certificate = &normalized(certificate, ChainPosition::Leaf);
        let domain = match self {
            Name::Exact(name) => return verify_server_name(&ParsedCertificate::try_from(certificate)?, name),
            Name::AnyDatacenter(domain) => domain,
        };
        let fits = |name: &str| {
            let labels: Vec<&str> = name.splitn(3, '.').collect();
            matches!(labels[..], ["server" | "*", datacenter, rest] if rest == domain && !KINDS.contains(&datacenter))
        };
        let parsed = webpki::EndEntityCert::try_from(certificate);
        match parsed.is_ok_and(|parsed| parsed.valid_dns_names().any(|name| fits(&name.to_ascii_lowercase()))) {
            true => Ok(()),
            false => Err(Error::General(format!("its certificate has no name like server.DATACENTER.{domain}"))),
        }
    }
}

/// Chooses the certificate to show.
#[derive(Debug)]
pub(super) struct PresentedCredentials(pub Vec<Credential>);

impl PresentedCredentials {
    fn to(&self, believes: impl Fn(&[u8]) -> bool) -> Option<Arc<CertifiedKey>> {
        let is_known = |credential: &&Credential| credential.authorities.iter().any(|name| believes(name.as_ref()));
        let known = self.0.iter().find(is_known);
        known.or(self.0.first()).map(|credential| credential.certified.clone())
    }
}

impl ResolvesServerCert for PresentedCredentials {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let believed = hello.certificate_authorities().unwrap_or_default();
        self.to(|name| believed.iter().any(|known| known.as_ref() == name))
    }
}

impl ResolvesClientCert for PresentedCredentials {
    fn resolve(&self, believed: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.to(|name| believed.contains(&name))
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A side that is `localhost`, and trusts its own authority.
    pub fn side(world: &World) -> Side {
        let issued = crate::tls::testing::Issued::new(world, &["localhost"]);
        let certified = CertifiedKey::from_der(vec![issued.certificate], issued.key, &fast_provider()).unwrap();
        let mut believes = RootCertStore::empty();
        believes.add(issued.authority).unwrap();
        Side {
            shows: vec![Credential { certified: certified.into(), authorities: Vec::new() }],
            believes: believes.into(),
        }
    }

    #[test]
    fn two_nodes_agree_on_the_first_key_that_the_client_sends() {
        crate::world::real::block_on(async |world| {
            let side = side(&world);
            let acceptor = tokio_rustls::TlsAcceptor::from(server(&world, side.clone(), true).unwrap());
            let connector = tokio_rustls::TlsConnector::from(client(&world, side, None).unwrap());
            let (here, there) = tokio::io::duplex(64 * 1024);
            let (client, _server) =
                tokio::join!(connector.connect("localhost".try_into().unwrap(), here), acceptor.accept(there));
            assert_eq!(client.unwrap().get_ref().1.handshake_kind(), Some(rustls::HandshakeKind::Full));
        })
        .unwrap();
    }

    #[test]
    fn only_a_server_of_some_datacenter_has_the_name_for_the_wan() {
        let any = Name::parse("server.*.consul").unwrap();
        for (name, fits) in [
            ("server.dc2.consul", true),
            ("*.DC2.consul", true),
            ("client.dc2.consul", false),
            ("*.service.consul", false),
            ("server.node.consul", false),
            ("server.consul", false),
            ("server.dc2.consul.example", false),
            ("server.a.dc2.consul", false),
        ] {
            let issued = crate::tls::testing::Issued::new(&crate::world::real::world(), &["localhost", name]);
            assert_eq!(any.verify(&issued.certificate).is_ok(), fits, "{name}");
        }
    }
}
