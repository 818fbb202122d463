//! `tls`: the certificates of each kind of connection. `tls.defaults` has the values that a kind does not set.

use std::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::rules::SettingReader;
use super::{address, keys};
use crate::error::{Error, Result};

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

/// Reads the certificates of one kind of connection, such as `https`, and checks that its keys fit together.
pub(super) fn kind(read: &SettingReader, kind: &str) -> Result<Certificates> {
    let section = TlsSection { read, kind };
    let certificates = Certificates {
        ca_file: section.file("ca_file"),
        ca_path: section.file("ca_path"),
        cert_file: section.file("cert_file"),
        key_file: section.file("key_file"),
        verify_incoming: section.flag("verify_incoming"),
        verify_outgoing: section.flag("verify_outgoing"),
        verify_server_hostname: section.flag("verify_server_hostname"),
        newest: read.parsed(&section.key_path("tls_min_version"), requires_tls_1_3)?.unwrap_or(false),
    };

    // A certificate and its key come together.
    let has_certificate = certificates.cert_file.is_some();
    let has_key = certificates.key_file.is_some();
    if has_certificate && !has_key {
        return Err(section.wrong("cert_file", "a certificate needs its key: set key_file too"));
    }
    if has_key && !has_certificate {
        return Err(section.wrong("key_file", "a key needs its certificate: set cert_file too"));
    }

    // Verifying a peer needs a CA.
    let has_ca = certificates.ca_file.is_some() || certificates.ca_path.is_some();
    if !has_ca && (certificates.verify_incoming || certificates.verify_outgoing) {
        let name = if certificates.verify_incoming { "verify_incoming" } else { "verify_outgoing" };
        return Err(section.wrong(name, "say whose certificates to believe: set ca_file or ca_path too"));
    }

    // A node that verifies its clients needs a certificate. Only a client agent can get that by `auto_encrypt`.
    if certificates.verify_incoming
        && !has_certificate
        && (read.flag("server", false) || !read.flag("auto_encrypt.tls", false))
    {
        let reason = "this node must show a certificate too: set cert_file and key_file";
        return Err(section.wrong("verify_incoming", reason));
    }
    Ok(certificates)
}

/// Reads the keys of `tls.KIND`, and falls back to those of `tls.defaults`.
struct TlsSection<'a> {
    read: &'a SettingReader<'a>,
    kind: &'a str,
}

impl TlsSection<'_> {
    /// The key that has the value: that of this kind if it is set and not empty, or else the default.
    fn key_path(&self, name: &str) -> String {
        let specific = format!("tls.{}.{name}", self.kind);
        let is_set = keys::find(&specific).is_some()
            && self.read.value(&specific).is_some_and(|value| value.as_str() != Some(""));
        if is_set { specific } else { format!("tls.defaults.{name}") }
    }

    fn file(&self, name: &str) -> Option<PathBuf> {
        self.read.text(&self.key_path(name)).filter(|path| !path.is_empty()).map(PathBuf::from)
    }

    fn flag(&self, name: &str) -> bool {
        self.read.flag(&self.key_path(name), false)
    }

    fn wrong(&self, name: &str, reason: &str) -> Error {
        self.read.wrong(&self.key_path(name), reason)
    }
}

/// Whether the oldest allowed version is 1.3.
fn requires_tls_1_3(text: &str) -> Result<bool, String> {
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
