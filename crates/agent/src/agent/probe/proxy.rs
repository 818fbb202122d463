//! Reaches a URL through the proxy in `HTTP_PROXY` or `HTTPS_PROXY`, unless `NO_PROXY` names its host. As in Go, this
//! machine is never reached through a proxy.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use hyper::Uri;
use hyper::header::HeaderValue;
use ipnet::IpNet;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::dial;
use super::http::{self, basic};
use crate::limits;
use crate::tls;
use crate::world::{BoxStream, World};

pub struct HttpProxy {
    /// `host:port`
    address: String,
    is_secure: bool,
    pub authorization: Option<HeaderValue>,
}

impl HttpProxy {
    /// # Errors
    /// The variable names no HTTP proxy. The error does not repeat it, because it may have a password.
    pub fn for_url(world: &World, url: &Uri) -> io::Result<Option<HttpProxy>> {
        let variable = |name: &str| {
            let mut values =
                [name.to_owned(), name.to_lowercase()].into_iter().filter_map(|name| world.spawn.variable(&name));
            values.find(|value| !value.is_empty())
        };
        let (name, usual_port) =
            if url.scheme_str() == Some("https") { ("HTTPS_PROXY", 443) } else { ("HTTP_PROXY", 80) };
        let Some(text) = variable(name) else { return Ok(None) };
        let (host, port) = (url.host().unwrap_or_default(), url.port_u16().unwrap_or(usual_port));
        if is_direct(host, port, &variable("NO_PROXY").unwrap_or_default()) {
            return Ok(None);
        }
        let proxy: Option<Uri> = if text.contains("://") { text } else { format!("http://{text}") }.parse().ok();
        let parts = proxy.as_ref().and_then(|url| Some((url.scheme_str()?, url.authority()?, http::port(url).ok()?)));
        let Some((scheme @ ("http" | "https"), authority, port)) = parts else {
            return Err(io::Error::other(format!("{name} is not of the form http://HOST:PORT")));
        };
        let is_secure = scheme == "https";
        let authorization = authority.as_str().rsplit_once('@').map(|(user, _)| basic(user)).transpose()?;
        Ok(Some(HttpProxy { address: format!("{}:{port}", authority.host()), is_secure, authorization }))
    }

    pub async fn connect(&self, world: &World, timeout: Duration) -> io::Result<BoxStream> {
        let tls = self.is_secure.then(tls::Client::default);
        let connected = dial::connect(world, &self.address, tls.as_ref(), None, timeout).await;
        connected.map_err(|error| io::Error::other(format!("proxy {}: {}", self.address, super::reason(&error))))
    }

    /// A TLS connection to `host:port`.
    pub async fn tunnel(&self, world: &World, to: &str, tls: &tls::Client, timeout: Duration) -> io::Result<BoxStream> {
        let mut stream = self.connect(world, timeout).await?;
        let authorization = self.authorization.as_ref().and_then(|value| value.to_str().ok());
        let authorization = authorization.map(|value| format!("Proxy-Authorization: {value}\r\n")).unwrap_or_default();
        stream.write_all(format!("CONNECT {to} HTTP/1.1\r\nHost: {to}\r\n{authorization}\r\n").as_bytes()).await?;
        stream.flush().await?;
        // Byte by byte, because what follows the head belongs to TLS.
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") && head.len() < limits::MAX_HEAD {
            head.push(stream.read_u8().await?);
        }
        let head = String::from_utf8_lossy(&head);
        let status = head.lines().next().and_then(|line| line.split_once(' ')).unwrap_or_default().1;
        if !status.starts_with('2') {
            return Err(io::Error::other(format!("proxy {}: {status}", self.address)));
        }
        tls::connect(world, stream, dial::split(to)?.0, tls, None).await
    }
}

/// Whether a host is reached without a proxy: it is this machine, or `no_proxy` has its network, its name or a domain
/// above it.
fn is_direct(host: &str, port: u16, no_proxy: &str) -> bool {
    let host = host.trim_matches(['[', ']']).to_ascii_lowercase();
    let ip = host.parse::<IpAddr>().ok();
    let matches = |entry: &str| {
        if let Ok(network) = entry.parse::<IpNet>() {
            return ip.is_some_and(|ip| network.contains(&ip));
        }
        let (name, wanted) = match dial::split(entry) {
            Ok((name, port)) if entry.parse::<IpAddr>().is_err() => (name, Some(port)),
            _ => (entry, None),
        };
        let name = name.strip_prefix('*').unwrap_or(name);
        let is_below = ip.is_none() && host.ends_with(&format!(".{}", name.trim_start_matches('.')));
        entry == "*" || ((host == name || is_below) && wanted.is_none_or(|wanted| wanted == port))
    };
    let entries = no_proxy.to_ascii_lowercase();
    host == "localhost"
        || ip.is_some_and(|ip| ip.is_loopback())
        || entries.split(',').map(str::trim).filter(|entry| !entry.is_empty()).any(matches)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_names_hosts_domains_networks_and_ports() {
        let list = "a.test, .b.test,10.0.0.0/8,c.test:81,fd00::1";
        for host in ["localhost", "127.0.0.2", "[::1]", "A.test", "x.a.test", "x.b.test", "10.1.1.1", "[fd00::1]"] {
            assert!(is_direct(host, 80, list), "{host}");
        }
        for host in ["b.test", "xa.test", "c.test", "11.0.0.1"] {
            assert!(!is_direct(host, 80, list), "{host}");
        }
        assert!(is_direct("c.test", 81, list) && is_direct("any", 1, "*") && !is_direct("any", 1, ""));
    }
}
