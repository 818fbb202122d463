//! TLS where both sides have certificates and check each other.
//!
//! A side can have several certificates and trust several authorities. Each side sends the names of its authorities,
//! and the other one chooses a certificate that fits. So keys and authorities can be replaced while old and new ones
//! are in use.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, InvalidDnsNameError, ServerName, UnixTime};
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    ClientConfig, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig, SignatureScheme,
};

use super::{Credential, Time, provider};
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
    let builder = ServerConfig::builder_with_details(provider(), Time::of(world)).with_protocol_versions(&[&TLS13])?;
    let clients = WebPkiClientVerifier::builder_with_provider(side.believes.clone(), provider());
    let clients = match anybody {
        true if side.believes.is_empty() => Ok(WebPkiClientVerifier::no_client_auth()),
        true => clients.allow_unauthenticated().build(),
        false => clients.build(),
    };
    let clients = clients.map_err(|error| Error::General(error.to_string()))?;
    let mut config = builder.with_client_cert_verifier(clients).with_cert_resolver(Arc::new(Shown(side.shows)));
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
    let subjects = side.believes.subjects();
    let believed = Believed { roots: side.believes, subjects, name };
    let builder = ClientConfig::builder_with_details(provider(), Time::of(world)).with_protocol_versions(&[&TLS13])?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(believed));
    let mut config = builder.with_client_cert_resolver(Arc::new(Shown(side.shows)));
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    Ok(Arc::new(config))
}

/// Whether a certificate has this name.
pub fn is_named(certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> bool {
    ParsedCertificate::try_from(certificate).is_ok_and(|certificate| verify_server_name(&certificate, name).is_ok())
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
struct Shown(Vec<Credential>);

impl Shown {
    fn to(&self, believes: impl Fn(&[u8]) -> bool) -> Option<Arc<CertifiedKey>> {
        let is_known = |credential: &&Credential| credential.authorities.iter().any(|name| believes(name.as_ref()));
        let known = self.0.iter().find(is_known);
        known.or(self.0.first()).map(|credential| credential.certified.clone())
    }
}

impl ResolvesServerCert for Shown {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let believed = hello.certificate_authorities().unwrap_or_default();
        self.to(|name| believed.iter().any(|known| known.as_ref() == name))
    }
}

impl ResolvesClientCert for Shown {
    fn resolve(&self, believed: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.to(|name| believed.contains(&name))
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}

/// Verifies servers. The library's own verifier needs a name in every certificate, but agents are known only by their
/// addresses.
#[derive(Debug)]
struct Believed {
    roots: Arc<RootCertStore>,
    subjects: Vec<DistinguishedName>,
    name: Option<Name>,
}

impl ServerCertVerifier for Believed {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(server)?;
        let algorithms = provider().signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, between, now, algorithms)?;
        if let Some(name) = &self.name {
            name.verify(server)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, server, signature, &provider().signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, server, signature, &provider().signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }

    fn root_hint_subjects(&self) -> Option<&[DistinguishedName]> {
        Some(&self.subjects)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
