//! Connects a server to other datacenters, and handles what they send to its WAN port.

use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use http::HeaderValue;

use super::server::{self, RunningServer};
use super::service::ServerRpcService;
use crate::config::Config;
use crate::error::{Error, Result};
use crate::fork::WAN_MEMBERS;
use crate::forward::ORIGIN;
use crate::gossip::{self, Gossip, GossipKeyring};
use crate::identity::LocalNodeInfo;
use crate::limits;
use crate::replication::ReplicationSource;
use crate::rpc::table::{CallType, StreamType};
use crate::rpc::{self, RpcPeer, StreamReceiver, StreamSender};
use crate::storage::small;
use crate::wan::{self, Wan, WanSetup};
use crate::world::World;

/// Prepares the WAN pool, and opens its port if that is configured or was open before the restart. `known_as` has the
/// authenticator for the WAN port.
pub(super) async fn start(
    config: &Config,
    local: &LocalNodeInfo,
    server: &RunningServer,
    (known_as, keyring, lan): (rpc::RpcIdentity, GossipKeyring, Option<Gossip>),
) -> Result<Wan> {
    let (wan, known) = (&config.wan, config.data_dir.as_ref().map(|dir| dir.join(WAN_MEMBERS)));
    let service = Arc::new(WanService { service: server.service.clone(), identity: known_as.clone(), lan });
    let setup = config.ports.serf_wan.map(|port| {
        let settings = gossip::GossipSettings {
            listen: SocketAddr::new(wan.bind.unwrap_or_else(|| server::listen(config)), port),
            advertise: wan.advertise.get("wan").copied().unwrap_or(local.advertise),
            join: wan.join.clone(),
            port: if port == 0 { limits::WAN_PORT } else { port },
            interval: wan.retry_interval,
            max_attempts: wan.retry_max,
            reconnect: wan.reconnect,
            known: known.clone(),
            rejoin: config.join.rejoin_after_leave,
            from: wan.allowed.clone(),
            coordinates: config.coordinates,
        };
        WanSetup { identity: known_as, keyring, settings, timing: wan.timing, service }
    });
    let was_joined = match &known {
        Some(file) => small::read(server.store.world(), file).await.is_ok_and(|addresses| addresses.is_some()),
        None => false,
    };
    let opens = setup.is_some() && (wan.open || was_joined);
    let wan = Wan::new(server.store.clone(), server.service.workers.clone(), setup);
    let _ = server.service.wan.set(wan.downgrade());
    // A failure does not stop the start, because this server's own datacenter needs it all the same.
    if opens && let Err(error) = wan.open().await {
        tracing::error!(%error, "other datacenters cannot reach this server: correct serf_wan");
    }
    Ok(wan)
}

/// Handles what other datacenters send besides gossip. Gossip has checked that the peer is a server from an allowed
/// network.
struct WanService {
    service: ServerRpcService,
    identity: rpc::RpcIdentity,
    lan: Option<Gossip>,
}

impl WanService {
    fn source(&self) -> Result<ReplicationSource> {
        let handlers = self.service.handlers()?;
        Ok(ReplicationSource {
            store: handlers.store.unchecked().clone(),
            access: handlers.context.access.clone(),
            identity: self.identity.clone(),
        })
    }
}

#[async_trait]
impl rpc::RpcService for WanService {
    fn call_world(&self, kind: u8) -> Option<World> {
        // Gossip's own calls have no `CallType`. They and `LocateWan` stay on the main thread.
        CallType::from_number(kind).filter(|kind| *kind != CallType::LocateWan).map(|_| self.service.workers.clone())
    }

    fn stream_world(&self, _kind: u8) -> Option<World> {
        Some(self.service.workers.clone())
    }

    async fn call(&self, peer: RpcPeer, kind: u8, body: Bytes) -> Result<Bytes> {
        match CallType::admit(&peer, kind)? {
            CallType::Dns | CallType::ResolveToken | CallType::Rights => self.service.call(peer, kind, body).await,
            CallType::ExecuteQuery => {
                wan::query::handle(self.service.handlers()?.context.serving_store()?, &body).await
            }
            CallType::SourcePosition => self.source()?.position(&body).await,
            // While the port takes connections without a key, the caller may be anybody.
            CallType::ListKeys => match self.lan.as_ref().filter(|_| self.identity.authenticator.is_closed()) {
                Some(lan) => wan::keyring::handle(lan).await,
                None => Err(Error::Operator("its agents do not gossip, or may do so without a key".into())),
            },
            _ => Err(Error::Request("this is a port for other datacenters (ports.serf_wan)".into())),
        }
    }

    async fn stream(&self, peer: RpcPeer, kind: u8, incoming: StreamReceiver, outgoing: StreamSender) {
        match (StreamType::admit(&peer, kind), self.source()) {
            (Some(StreamType::Http), _) => {
                // Mark each request as coming from another datacenter, even if its sender has named none.
                let mark: fn(&mut http::HeaderMap) = |headers| {
                    headers.entry(ORIGIN).or_insert(HeaderValue::from_static("?"));
                };
                self.service.serve_http(incoming, outgoing, mark).await;
            }
            (Some(StreamType::Replica), Ok(source)) => source.serve(incoming, outgoing).await,
            _ => tracing::debug!(peer = %peer.node, kind, "refused a stream of another datacenter"),
        }
    }
}
