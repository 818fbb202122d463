//! `tls`: the certificates of each kind of connection. `tls.defaults` has the values that a kind does not set.

use std::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::rules::SettingReader;
use super::{address, keys};
use crate::error::Result;

/// The certificates of one kind of connection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Certificates {
    /// The trusted authorities.
    pub ca_file: Option<PathBuf>,
    /// A directory with more authorities.
    pub ca_path: Option<PathBuf>,
    /// The certificate of this node.
    pub cert_file: Option<PathBuf>,
    /// The key of the certificate.
    pub key_file: Option<PathBuf>,
    /// Whether clients must have a certificate.
    pub verify_incoming: bool,
    /// Whether servers must have a certificate that an authority has signed.
    pub verify_outgoing: bool,
    /// Whether it must be the certificate of a server of this datacenter.
    pub verify_server_hostname: bool,
    /// Whether TLS below 1.3 is refused.
    pub newest: bool,
}

/// The certificates of all kinds of connections.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tls {
    /// For HTTPS clients.
    pub https: Certificates,
    /// For other agents.
    pub internal_rpc: Certificates,
    /// `auto_encrypt.allow_tls`: agents without a certificate can ask for one, or connect with the datacenter's key.
    pub keyed_clients: bool,
    /// `enable_agent_tls_for_checks`: health checks use the certificates of `internal_rpc`.
    pub for_checks: bool,
}

/// Reads `tls` and `auto_encrypt`.
pub fn read(read: &SettingReader, serves_https: bool) -> Result<Tls> {
    Ok(Tls {
        https: if serves_https { kind(read, "https")? } else { Certificates::default() },
        internal_rpc: kind(read, "internal_rpc")?,
        keyed_clients: read.flag("auto_encrypt.allow_tls", false),
        for_checks: read.flag("enable_agent_tls_for_checks", false),
    })
}

/// The further names in the certificate that a client agent gets from the servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutoEncrypt {
    pub names: Vec<String>,
    pub addresses: Vec<IpAddr>,
}

/// `None` if this node asks for no certificate.
pub(super) fn auto_encrypt(read: &SettingReader, server: bool) -> Result<Option<AutoEncrypt>> {
    if server || !read.flag("auto_encrypt.tls", false) {
        return Ok(None);
    }
    let Certificates { ca_file, ca_path, .. } = kind(read, "internal_rpc")?;
    if ca_file.or(ca_path).is_none() && read.text("encrypt").is_none_or(str::is_empty) {
        let reason = "this agent could not tell a server from a stranger: set tls.defaults.ca_file, or encrypt";
        return Err(read.wrong("auto_encrypt.tls", reason));
    }
    extra_names(read).map(Some)
}

pub(super) fn extra_names(read: &SettingReader) -> Result<AutoEncrypt> {
    let address = |text: &String| address::plain(text).map_err(|reason| read.wrong("auto_encrypt.ip_san", reason));
    let addresses = read.texts("auto_encrypt.ip_san").iter().map(address).collect::<Result<_>>()?;
    Ok(AutoEncrypt { names: read.texts("auto_encrypt.dns_san"), addresses })
}

pub(super) fn kind(read: &SettingReader, kind: &str) -> Result<Certificates> {
    // The key that has the value: that of this kind, or the default.
    let key_path = |name: &str| {
        let specific = format!("tls.{kind}.{name}");
        let said =
            keys::find(&specific).is_some() && read.value(&specific).is_some_and(|value| value.as_str() != Some(""));
        if said { specific } else { format!("tls.defaults.{name}") }
    };
    let file = |name: &str| read.text(&key_path(name)).filter(|path| !path.is_empty()).map(PathBuf::from);
    let flag = |name: &str| read.flag(&key_path(name), false);
    let certificates = Certificates {
        ca_file: file("ca_file"),
        ca_path: file("ca_path"),
        cert_file: file("cert_file"),
        key_file: file("key_file"),
        verify_incoming: flag("verify_incoming"),
        verify_outgoing: flag("verify_outgoing"),
        verify_server_hostname: flag("verify_server_hostname"),
        newest: read.parsed(&key_path("tls_min_version"), newest)?.unwrap_or(false),
    };
    let Certificates { ca_file, ca_path, cert_file, key_file, verify_incoming, verify_outgoing, .. } = &certificates;
    let believes = ca_file.is_some() || ca_path.is_some();
    match (cert_file, key_file) {
        (Some(_), None) => {
            return Err(read.wrong(&key_path("cert_file"), "a certificate needs its key: set key_file too"));
        }
        (None, Some(_)) => {
            return Err(read.wrong(&key_path("key_file"), "a key needs its certificate: set cert_file too"));
        }
        _ => {}
    }
    let checks =
        |name| Err(read.wrong(&key_path(name), "say whose certificates to believe: set ca_file or ca_path too"));
    match (believes, cert_file) {
        (false, _) if *verify_incoming => checks("verify_incoming"),
        (false, _) if *verify_outgoing => checks("verify_outgoing"),
        (_, None) if *verify_incoming && (read.flag("server", false) || !read.flag("auto_encrypt.tls", false)) => {
            Err(read.wrong(
                &key_path("verify_incoming"),
                "this node must show a certificate too: set cert_file and key_file",
            ))
        }
        _ => Ok(certificates),
    }
}

/// Whether the oldest allowed version is 1.3.
fn newest(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        // TLS 1.0 and 1.1 are never used, even if they are allowed.
        "tls_auto" | "tlsv1_0" | "tlsv1_1" | "tlsv1_2" | "tls10" | "tls11" | "tls12" => Ok(false),
        "tlsv1_3" | "tls13" => Ok(true),
        _ => Err(format!("\"{text}\" is no version of TLS: use TLSv1_2 or TLSv1_3")),
    }
}

impl Certificates {
    #[doc(hidden)]
    pub fn files(&self) -> crate::tls::Files {
        let Certificates { ca_file, ca_path, cert_file, key_file, .. } = self.clone();
        crate::tls::Files { ca_file, ca_path, cert_file, key_file }
    }
}
