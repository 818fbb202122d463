//! What the ports for the protocols of other stores have in common: only servers have them, and their TLS.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::rules::SettingReader;
use super::{Certificates, certificates};
use crate::error::Result;
use crate::secret::Secret;

pub(super) struct ListenerConfig {
    pub port: u16,
    pub addresses: Vec<IpAddr>,
    pub tls: Option<Certificates>,
    pub certificate_tokens: BTreeMap<String, Secret>,
}

/// `name` is the protocol in keys, and `title` in sentences. `None` if the port is off.
pub(super) fn read(
    read: &SettingReader,
    (name, title): (&str, &str),
    server: bool,
    warnings: &mut Vec<String>,
) -> Result<Option<ListenerConfig>> {
    let [port_key, addresses, tokens_key] =
        [format!("ports.{name}"), format!("addresses.{name}"), format!("{name}.certificate_tokens")];
    let is_given = |key: &&str| read.merged.has(key);
    let Some(port) = read.port(&port_key, None)? else {
        let idle = [name, &format!("tls.{name}"), &addresses];
        warnings.extend(
            idle.into_iter().filter(is_given).map(|key| format!("{key}: has no effect until {port_key} is set")),
        );
        return Ok(None);
    };
    if !server {
        return Err(read.wrong(&port_key, format!("only servers speak {title}'s protocol: set it on the servers")));
    }
    let unapplied = ["http_config.allow_write_http_from", "http_config.block_endpoints", "limits.request_limits"];
    let unapplied = unapplied.into_iter().filter(is_given);
    warnings.extend(unapplied.map(|key| format!("{key}: does not apply to {port_key}: use ACL rules there")));
    let (tls, tokens) = (tls(read, name)?, read.labels(&tokens_key));
    if !tokens.is_empty() && !tls.as_ref().is_some_and(|tls| tls.verify_incoming) {
        return Err(
            read.wrong(&tokens_key, format!("no client shows a certificate: set tls.{name}.verify_incoming = true"))
        );
    }
    if !tokens.is_empty() && !read.flag("acl.enabled", false) {
        return Err(read.wrong(&tokens_key, "without access control every client may do everything: set acl.enabled"));
    }
    let certificate_tokens = tokens.into_iter().map(|(name, token)| (name, Secret(token))).collect();
    Ok(Some(ListenerConfig { port, addresses: read.addrs(&addresses)?, tls, certificate_tokens }))
}

/// TLS is on if the port has a certificate, its own or the default one.
fn tls(read: &SettingReader, name: &str) -> Result<Option<Certificates>> {
    let (certificates, flag, section) = (certificates::kind(read, name)?, format!("{name}.tls"), format!("tls.{name}"));
    let (has_certificate, has_section) = (certificates.cert_file.is_some(), read.merged.has(&section));
    match read.flag(&flag, has_certificate || has_section) {
        true if has_certificate => Ok(Some(certificates)),
        true => Err(read.wrong(
            &format!("ports.{name}"),
            format!("TLS needs a certificate: set {section}.cert_file and {section}.key_file"),
        )),
        false if has_section => {
            Err(read.wrong(&flag, format!("is false, so {section} would protect nothing: remove one of them")))
        }
        false => Ok(None),
    }
}
