//! Which connections have TLS: those of its own port, or on a shared port those that begin with its handshake.

use std::io::{self, Cursor};
use std::net::SocketAddr;

use tokio::io::AsyncReadExt;

use crate::config::{Config, ZooKeeper};
use crate::world::BoxStream;

/// The first byte of TLS. A frame begins with a zero, and a four-letter word with a letter.
const TLS_HANDSHAKE: u8 = 22;

/// What a listener accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TlsMode {
    Plain,
    Tls,
    Both,
}

impl TlsMode {
    /// All addresses to listen on.
    pub fn of_addrs(config: &Config, settings: &ZooKeeper) -> Vec<(SocketAddr, TlsMode)> {
        let separate = config.zookeeper_tls_addrs();
        let main = match settings.tls_port {
            None if settings.tls.is_some() => TlsMode::Tls,
            // The port for TLS has no addresses of its own, so it is shared with the plain one.
            Some(_) if separate.is_empty() => TlsMode::Both,
            _ => TlsMode::Plain,
        };
        let separate = separate.into_iter().map(|addr| (addr, TlsMode::Tls));
        config.zookeeper_addrs().into_iter().map(|addr| (addr, main)).chain(separate).collect()
    }

    /// The unread stream, and whether it has TLS.
    pub async fn detect(self, mut stream: BoxStream) -> io::Result<(BoxStream, bool)> {
        if self != TlsMode::Both {
            return Ok((stream, self == TlsMode::Tls));
        }
        let first = stream.read_u8().await?;
        let (input, output) = tokio::io::split(stream);
        Ok((Box::new(tokio::io::join(Cursor::new([first]).chain(input), output)), first == TLS_HANDSHAKE))
    }
}
