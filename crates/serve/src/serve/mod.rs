//! What every protocol needs to serve clients: a port, its share of the open files, and HTTP connections.
//!
//! It knows no protocol. Start with [`ProtocolServer`], and then `port.rs`, which accepts connections. `connection.rs`
//! speaks HTTP on them.

mod authority;
pub mod backups;
pub mod body;
pub mod browser;
pub mod certificates;
mod connection;
mod cork;
pub mod dial;
pub mod grpc;
mod http2;
mod idle_deadline;
mod implicit_token;
mod logins;
pub mod missing;
mod passwords;
mod port;
mod rejections;
mod request_line;
mod tracked;
pub mod view;

use std::future::poll_fn;
use std::net::SocketAddr;
use std::task::Poll;

use async_trait::async_trait;

pub use self::connection::{ClientInfo, HttpAcceptor, ListenerTls, RequestHandler, serve_connection};
pub use self::implicit_token::{CertificateTokens, ImplicitToken};
pub use self::logins::LoginThrottle;
pub use self::passwords::PasswordHasher;
pub use self::port::{IncomingConnection, PortCapacity, PortPlanner, ProtocolPort, listen};
pub use self::tracked::BacklogTrackedStream;
use crate::config::Config;
use crate::error::Result;

pub type Response = http::Response<axum::body::Body>;

/// A running protocol. Dropping it stops it without waiting.
#[async_trait]
pub trait ProtocolServer: Send + Sync {
    /// Where it listens for the port with this name in `ports`. A port that was configured as 0 has its real number.
    fn addrs(&self, port: &str) -> &[SocketAddr];

    /// Checks a new configuration and reads its files. Nothing changes until the result is called.
    async fn prepare_reload<'a>(&'a self, config: &'a Config) -> Result<PreparedReload<'a>>;

    /// Its name in `ports` and its acceptor, if it has certificates of its own.
    fn tls(&self) -> Option<(&'static str, crate::tls::Acceptor)> {
        None
    }

    /// Whether it serves on while the others finish their requests.
    fn stops_last(&self) -> bool {
        false
    }

    /// Stops accepting connections, lets open requests finish, and returns when all connections are closed.
    async fn shutdown(self: Box<Self>);
}

/// Applies a configuration that has been checked.
pub type PreparedReload<'a> = Box<dyn FnOnce() -> Result<()> + Send + 'a>;

/// Lets other tasks run, while a call goes through a long history or a long list.
pub async fn yield_now() {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Tells nginx to pass on each piece of a response at once. By default it waits until its buffer is full.
pub fn forbid_buffering(headers: &mut http::HeaderMap) {
    headers.insert("x-accel-buffering", http::HeaderValue::from_static("no"));
}
