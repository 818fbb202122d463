//! The address of an agent: `127.0.0.1:8500`, `https://consul.local:8501`, `[::1]:8500`.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;
use std::sync::Arc;

use crate::error::{Error, Result};
use crate::tls;

const HTTP_PORT: u16 = 8500;
/// The port of HTTPS without an explicit one, as of a proxy in front of the agent.
const HTTPS_PORT: u16 = 443;

/// A host and a port.
#[derive(Debug, Clone)]
pub struct Address {
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The TCP port.
    pub port: u16,
    /// The TLS settings. `None` means plain HTTP.
    pub tls: Option<Arc<tls::Client>>,
}

impl Address {
    /// An address for plain HTTP.
    pub fn open(host: impl Into<String>, port: u16) -> Address {
        Address { host: host.into(), port, tls: None }
    }

    /// The path, if this is a Unix socket. Then the host is `unix://PATH`.
    pub fn socket(&self) -> Option<&std::path::Path> {
        self.host.strip_prefix("unix://").map(std::path::Path::new)
    }

    /// The address as the value of an environment variable. Some programs do not understand `http://`, so it is left
    /// out.
    pub fn variable(&self) -> String {
        if self.tls.is_some() && self.socket().is_none() { format!("https://{self}") } else { self.to_string() }
    }

    /// The address at which programs on this machine reach a listener.
    pub fn of(listener: &SocketAddr) -> Address {
        let host = match listener.ip() {
            IpAddr::V4(any) if any.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(any) if any.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
            other => other,
        };
        Address::open(host.to_string(), listener.port())
    }
}

impl FromStr for Address {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let wrong = |reason: &str| Error::Request(format!("the address \"{text}\" {reason}"));
        let (secure, rest) = match text.split_once("://") {
            None => (false, text),
            Some(("http" | "tcp", rest)) => (false, rest),
            Some(("https", rest)) => (true, rest),
            Some(("unix", "")) => return Err(wrong("has no path")),
            Some(("unix", _)) => return Ok(Address::open(text, 0)),
            Some((other, _)) => return Err(wrong(&format!("has the unknown scheme {other}: use http://HOST:PORT"))),
        };
        let rest = rest.strip_suffix('/').unwrap_or(rest);
        if rest.contains('/') {
            return Err(wrong("has a path, which is not supported: use http://HOST:PORT"));
        }
        let (host, port) = match rest.strip_prefix('[').and_then(|inside| inside.split_once(']')) {
            Some((host, after)) => (host, after.strip_prefix(':')),
            // More than one colon without brackets is an IPv6 address without a port.
            None if rest.matches(':').count() == 1 => rest.split_once(':').map_or((rest, None), |(h, p)| (h, Some(p))),
            None => (rest, None),
        };
        if host.is_empty() || host.contains([' ', '@', '?', '#']) {
            return Err(wrong("is not of the form HOST:PORT"));
        }
        let port = match port {
            None if secure => HTTPS_PORT,
            None => HTTP_PORT,
            Some(port) => port.parse().map_err(|_| wrong("has no port number after its colon"))?,
        };
        Ok(Address { tls: secure.then(Arc::default), ..Address::open(host, port) })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Address { host, port, .. } = self;
        if self.socket().is_some() {
            return f.write_str(host);
        }
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_is_read() {
        for (text, expected) in [
            ("127.0.0.1:8500", "127.0.0.1:8500"),
            ("http://10.0.0.1:9000", "10.0.0.1:9000"),
            ("http://consul.local:80/", "consul.local:80"),
            ("tcp://a:1", "a:1"),
            ("unix:///run/consul.sock", "unix:///run/consul.sock"),
            ("localhost", "localhost:8500"),
            ("[::1]:8501", "[::1]:8501"),
            ("::1", "[::1]:8500"),
            ("https://a:8501", "a:8501"),
            ("https://a", "a:443"),
        ] {
            let address = text.parse::<Address>().unwrap();
            assert_eq!((address.to_string(), address.tls.is_some()), (expected.into(), text.starts_with("https")));
        }
    }

    #[test]
    fn what_is_not_supported_is_said() {
        for (text, reason) in [
            ("unix://", "has no path"),
            ("ftp://a", "unknown scheme ftp"),
            ("http://a:8500/prefix", "has a path"),
            ("a:port", "no port number"),
            ("a:99999", "no port number"),
            ("", "not of the form HOST:PORT"),
            (":8500", "not of the form HOST:PORT"),
        ] {
            let error = text.parse::<Address>().expect_err(text).to_string();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }
}
