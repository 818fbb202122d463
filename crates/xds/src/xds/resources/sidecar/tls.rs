//! Mutual TLS of a sidecar. Listeners and clusters only name the secrets, so a new certificate changes neither of them,
//! and Envoy keeps their connections. A revocation changes the name of the roots, so Envoy drains them.

use quorate_api::api::config_entry::MESH;
use quorate_api::api::proxy_config::TlsSettings;
use quorate_world::tls::mesh::ServiceId;

use super::parts::Protocol;
use crate::xds::messages::{
    Any, CertificateValidationContext, CombinedValidationContext, CommonTlsContext, ConfigSource, DataSource,
    DownstreamTlsContext, SdsSecretConfig, Secret, StringMatcher, SubjectAltNameMatcher, TlsCertificate, TlsParameters,
    TransportSocket, UpstreamTlsContext,
};
use crate::xds::resources::reader::{Checked, InputReader};

/// The names of the secrets.
const LEAF: &str = "leaf";
const ROOTS: &str = "roots";
/// `SanType.URI`
const URI: i32 = 3;

pub(super) fn secret(reader: &mut InputReader<'_>, service: &str, name: &str) -> Checked<Option<Secret>> {
    let mut secret = Secret { name: name.into(), ..Secret::default() };
    match name {
        LEAF => {
            let leaf = reader.leaf(service)?;
            let [certificate_chain, private_key] =
                [&leaf.cert_pem, &leaf.private_key_pem.0].map(|pem| Some(DataSource { inline_string: pem.clone() }));
            secret.tls_certificate = Some(TlsCertificate { certificate_chain, private_key });
        }
        // What is being drained has an earlier name, and gets the same roots.
        _ if name.starts_with(ROOTS) => {
            let pems = reader.roots()?.roots.iter().flat_map(|root| [root.root_cert.trim_end(), "\n"]);
            let trusted_ca = Some(DataSource { inline_string: pems.collect() });
            secret.validation_context = Some(CertificateValidationContext { trusted_ca, ..Default::default() });
        }
        _ => return Ok(None),
    }
    Ok(Some(secret))
}

/// The name of the secret with the roots. Envoy waits for a new secret before it uses what names it, so no connection
/// with a revoked certificate can reach a new filter chain or cluster.
pub(super) fn roots_name(reader: &mut InputReader<'_>) -> Checked<String> {
    Ok(match reader.roots()?.revocations {
        0 => ROOTS.into(),
        revocations => format!("{ROOTS}-{revocations}"),
    })
}

/// The identity of the sidecar's own service. Without a certificate there is none, because Envoy would wait for the secret
/// before it opens any port.
pub(super) fn own_id(reader: &mut InputReader<'_>, service: &str) -> Checked<ServiceId> {
    let (roots, leaf) = (reader.roots(), reader.leaf(service));
    let (trust_domain, uri) = (roots?.trust_domain.to_ascii_lowercase(), &leaf?.service_uri);
    let id = ServiceId::parse(uri).ok_or_else(|| format!("{uri:?} is not the name of a service"))?;
    Ok(ServiceId { trust_domain, ..id })
}

/// Accepts only clients whose SPIFFE id matches.
pub(super) fn accepting(
    reader: &mut InputReader<'_>,
    protocol: Protocol,
    clients: StringMatcher,
) -> Checked<TransportSocket> {
    let alpn: &[&str] = if protocol == Protocol::Tcp { &[] } else { &["h2", "http/1.1"] };
    // A resumed session would skip the verification of the certificate.
    let context = DownstreamTlsContext {
        common_tls_context: Some(common(reader, "Incoming", alpn, vec![clients])?),
        require_client_certificate: Some(true),
        disable_stateless_session_resumption: true,
        disable_stateful_session_resumption: true,
    };
    Ok(socket(context.to_any()))
}

/// Accepts only a server with one of these ids. It sends no server name, which no proxy of the mesh reads.
pub(super) fn connecting(
    reader: &mut InputReader<'_>,
    protocol: Protocol,
    servers: &[ServiceId],
) -> Checked<TransportSocket> {
    assert!(!servers.is_empty(), "without a name to verify, Envoy accepts every server");
    let alpn: &[&str] = if protocol == Protocol::Http2 { &["h2"] } else { &[] };
    let servers = servers.iter().map(|id| StringMatcher::equal_to(id.to_string())).collect();
    let common_tls_context = Some(common(reader, "Outgoing", alpn, servers)?);
    Ok(socket(UpstreamTlsContext { common_tls_context, max_session_keys: Some(0) }.to_any()))
}

fn common(
    reader: &mut InputReader<'_>,
    direction: &str,
    alpn: &[&str],
    peers: Vec<StringMatcher>,
) -> Checked<CommonTlsContext> {
    let settings = TlsSettings::read(&reader.entry(MESH, MESH)?.get("TLS")[direction]);
    let settings = settings.map_err(|reason| format!("the config entry mesh: TLS.{direction}: {reason}"))?;
    let peers = peers.into_iter().map(|peer| SubjectAltNameMatcher { san_type: URI, matcher: Some(peer) });
    let names = CertificateValidationContext { trusted_ca: None, match_typed_subject_alt_names: peers.collect() };
    Ok(CommonTlsContext {
        // Always with a maximum: as a client, Envoy would stop at TLS 1.2, and the built-in proxy has only 1.3.
        tls_params: Some(TlsParameters {
            tls_minimum_protocol_version: settings.min_version,
            tls_maximum_protocol_version: settings.max_version,
            cipher_suites: settings.cipher_suites,
        }),
        alpn_protocols: alpn.iter().map(|name| (*name).into()).collect(),
        tls_certificate_sds_secret_configs: vec![named(LEAF)],
        combined_validation_context: Some(CombinedValidationContext {
            default_validation_context: Some(names),
            validation_context_sds_secret_config: Some(named(&roots_name(reader)?)),
        }),
    })
}

fn named(secret: &str) -> SdsSecretConfig {
    SdsSecretConfig { name: secret.into(), sds_config: Some(ConfigSource::aggregated()) }
}

fn socket(context: Any) -> TransportSocket {
    TransportSocket { name: "envoy.transport_sockets.tls".into(), typed_config: Some(context) }
}
