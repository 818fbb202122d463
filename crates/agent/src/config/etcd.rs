//! `ports.etcd` and `etcd { … }`: whether and how a server speaks etcd's protocol.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::rules::Read;
use super::{Certificates, certificates};
use crate::error::Result;
use crate::limits;
use crate::secret::Secret;

const PORT: &str = "ports.etcd";
const TLS: &str = "etcd.tls";
const TOKENS: &str = "etcd.certificate_tokens";
const URL: &str = "etcd.advertise_url";

#[derive(Debug, Clone)]
pub struct Etcd {
    pub port: u16,
    /// If empty, `client_addr` counts.
    pub addresses: Vec<IpAddr>,
    /// `None` without TLS.
    pub tls: Option<Certificates>,
    /// The token of a client that sends none, by the common name of its certificate.
    pub certificate_tokens: BTreeMap<String, Secret>,
    /// Where clients reach this server, if not at the address that it listens on.
    pub advertise_url: Option<String>,
    pub history_bytes: u64,
    /// The most comparisons of a transaction, and the most operations in each of its branches.
    pub max_txn_ops: usize,
}

/// `None` if the port is off.
pub(super) fn read(read: &Read, server: bool, warnings: &mut Vec<String>) -> Result<Option<Etcd>> {
    let given = |keys: &[&'static str]| Vec::from_iter(keys.iter().copied().filter(|key| read.value(key).is_some()));
    let Some(port) = read.port(PORT, None)? else {
        let idle = given(&["etcd", "tls.etcd", "addresses.etcd"]).into_iter();
        warnings.extend(idle.map(|key| format!("{key}: has no effect until {PORT} is set")));
        return Ok(None);
    };
    if !server {
        return Err(read.wrong(PORT, "only servers speak etcd's protocol: set it on the servers"));
    }
    let unapplied =
        given(&["http_config.allow_write_http_from", "http_config.block_endpoints", "limits.request_limits"]);
    warnings.extend(unapplied.into_iter().map(|key| format!("{key}: does not apply to {PORT}: use ACL rules there")));
    let tls = tls(read)?;
    let tokens = read.labels(TOKENS);
    if !tokens.is_empty() && !tls.as_ref().is_some_and(|tls| tls.verify_incoming) {
        return Err(read.wrong(TOKENS, "no client shows a certificate: set tls.etcd.verify_incoming = true"));
    }
    if !tokens.is_empty() && !read.flag("acl.enabled", false) {
        return Err(read.wrong(TOKENS, "without access control every client may do everything: set acl.enabled"));
    }
    let [default, most] = [limits::ETCD_HISTORY_BYTES, limits::MAX_HISTORY_BYTES].map(u64::cast_signed);
    // The default is also the least, because locks and other recipes of clients need several operations.
    let [fewest_ops, most_ops] = [limits::MAX_ETCD_OPERATIONS, limits::MAX_ETCD_NESTED_OPERATIONS].map(|it| it as i64);
    Ok(Some(Etcd {
        port,
        addresses: read.addrs("addresses.etcd")?,
        tls,
        certificate_tokens: tokens.into_iter().map(|(name, token)| (name, Secret(token))).collect(),
        advertise_url: read.parsed(URL, url)?,
        history_bytes: read.number("etcd.history_bytes", default, limits::MIN_ETCD_HISTORY_BYTES, most)?.unsigned_abs(),
        max_txn_ops: read.number("etcd.max_txn_ops", fewest_ops, fewest_ops, most_ops)? as usize,
    }))
}

/// TLS is on if the port has a certificate, its own or the default one.
fn tls(read: &Read) -> Result<Option<Certificates>> {
    let certificates = certificates::kind(read, "etcd")?;
    let (has_certificate, has_section) = (certificates.cert_file.is_some(), read.value("tls.etcd").is_some());
    match read.flag(TLS, has_certificate || has_section) {
        true if has_certificate => Ok(Some(certificates)),
        true => Err(read.wrong(PORT, "TLS needs a certificate: set tls.etcd.cert_file and tls.etcd.key_file")),
        false if has_section => Err(read.wrong(TLS, "is false, so tls.etcd would protect nothing: remove one of them")),
        false => Ok(None),
    }
}

fn url(text: &str) -> Result<String, String> {
    let is_plain = |uri: http::Uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.port().is_some()
            && uri.path_and_query().is_some_and(|rest| rest == "/")
    };
    match text.len() <= limits::MAX_ETCD_URL && text.parse().is_ok_and(is_plain) {
        true => Ok(text.trim_end_matches('/').into()),
        false => Err(format!("{text:?} is not like \"https://server1.example:2379\"")),
    }
}
