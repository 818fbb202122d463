//! DNS without a node around it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::acl::{AccessControl, DownPolicy};
use crate::config::Dns;
use crate::context::{self, Context, Stop};
use crate::dns::{self, Resolver, SettingsCache};
use crate::error::Result;
use crate::forward::Data;
use crate::identity::Identity;
use crate::limits;
use crate::meter::Meter;
use crate::serve::{Ports, Protocol};
use crate::store::Store;
use crate::tokens::Tokens;
use crate::world::World;

/// A running DNS server. Dropping it stops it without waiting.
pub struct Server {
    server: Box<dns::Server>,
    _stop: Stop,
}

/// Listens for datagrams and connections on all addresses. `answered` counts the answers.
///
/// # Errors
/// If one of the addresses cannot be used. Then the server uses none.
pub async fn serve(
    world: &World,
    identity: &Identity,
    data: Data,
    (access, tokens): (Arc<AccessControl>, Arc<Tokens>),
    listen: &[SocketAddr],
    dns: Dns,
    answered: Arc<Meter>,
) -> Result<Server> {
    let (context, _stop) = Context::start(context::Setup {
        world: world.clone(),
        machine: world.clone(),
        identity: identity.clone(),
        data,
        wan: None,
        access,
        tokens,
        audit: None,
        data_dir: None,
        token_ttl: Duration::MAX,
        down_policy: DownPolicy::Extend,
    })
    .await;
    let setup = dns::Setup { listen: listen.into(), dns, cache: None, translate: false, wan: None, answered };
    let server = dns::start(&mut Ports::new(context, limits::DNS_FILES, None), setup).await?;
    Ok(Server { server: server.into(), _stop })
}

impl Server {
    /// If a given port was 0, the address contains the port that was chosen.
    pub fn addrs(&self) -> &[SocketAddr] {
        self.server.addrs("dns")
    }

    /// Changes the settings.
    ///
    /// # Errors
    /// The settings are invalid. The old ones stay then.
    pub fn configure(&self, dns: Dns) -> Result<()> {
        self.server.prepare(dns, None)?()
    }

    /// Stops the server, and waits until all questions are answered.
    pub async fn shutdown(self) {
        self.server.shutdown().await;
    }
}

/// Answers the question of a client agent, on a server.
///
/// # Errors
/// If the question is invalid, or this server cannot answer it.
pub async fn look(store: &Store, access: &AccessControl, body: &[u8]) -> Result<Bytes> {
    Resolver { store, access, wan: None }.answer_call(body, &SettingsCache::default()).await
}
