//! Resolves the addresses that people write into configurations and commands.

use std::net::SocketAddr;
use std::time::Duration;

use super::World;
use crate::error::{Error, Result};

/// How long resolving the name of a node to join may take.
const RESOLVE_WAIT: Duration = Duration::from_secs(2);

impl World {
    /// The IP addresses of `host[:port]`. An IPv6 address with a port needs brackets.
    ///
    /// # Errors
    /// `Request` if the text is not an address. `Retry` or `Operator` if nobody knows the name.
    pub async fn addresses(&self, text: &str, port: u16) -> Result<Vec<SocketAddr>> {
        if let Ok(address) = text.parse() {
            return Ok(vec![address]);
        }
        let bare = text.trim_start_matches('[').trim_end_matches(']');
        if let Ok(ip) = bare.parse() {
            return Ok(vec![SocketAddr::new(ip, port)]);
        }
        let (host, port) = match text.rsplit_once(':') {
            Some((host, digits)) => {
                let wrong = |_| Error::Request(format!("{text:?} is not an address: write host, or host:port"));
                (host, digits.parse().map_err(wrong)?)
            }
            None => (text, port),
        };
        let resolved = self.timeout(RESOLVE_WAIT, self.net.resolve(host)).await;
        let resolved = resolved.ok_or_else(|| Error::Retry(format!("no answer for the name {host}")))?;
        let resolved = resolved.map_err(|e| Error::io(format!("cannot resolve {host}"), &e))?;
        Ok(resolved.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
    }
}
