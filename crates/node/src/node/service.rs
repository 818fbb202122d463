//! Serves other nodes on the port for servers: raft messages, and requests of client agents.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use axum::body::Body;
use bytes::Bytes;
use futures_util::future::{Either, ready};
use http::{HeaderMap, Request, Response};

use crate::agent::SyncService;
use crate::context::{ProtocolContext, remote_permissions};
use crate::error::{Error, Result};
use crate::forward::{self, AgentStreams};
use crate::http::ForwardedRequestHandler;
use crate::rpc::table::{CallType, StreamType};
use crate::rpc::{self, RpcPeer, StreamReceiver, StreamSender};
use crate::store::AuthorizedStore;
use crate::wan::{Wan, WeakWan};
use crate::world::World;
use crate::{dns, gossip, raft};

/// Handles the port for servers. The port opens before the server is ready, so that an occupied port is noticed early.
/// So several fields are set later.
#[derive(Clone)]
pub(super) struct ServerRpcService {
    /// Where the requests of client agents run.
    pub(super) workers: World,
    dns_settings: Arc<dns::DnsSettingsCache>,
    supported_version: u8,
    pub(super) raft: raft::RaftRpcService,
    handlers: Arc<OnceLock<AgentRequestHandlers>>,
    pub(super) streams: AgentStreams,
    pub(super) gossip_port: Arc<OnceLock<u16>>,
    pub(super) wan: Arc<OnceLock<WeakWan>>,
    /// Set if this server issues certificates.
    pub(super) authenticator: Arc<OnceLock<rpc::PeerAuthenticator>>,
}

/// What serves client agents.
pub(super) struct AgentRequestHandlers {
    pub context: Arc<ProtocolContext>,
    pub store: AuthorizedStore,
    pub http: ForwardedRequestHandler,
    pub sync: Arc<SyncService>,
}

impl ServerRpcService {
    pub(super) fn new(workers: &World, supported_version: u8) -> ServerRpcService {
        let (raft, streams) = (raft::RaftRpcService::default(), AgentStreams::default());
        let (handlers, gossip_port, wan, authenticator, dns_settings) = Default::default();
        ServerRpcService {
            workers: workers.clone(),
            dns_settings,
            supported_version,
            raft,
            handlers,
            streams,
            gossip_port,
            wan,
            authenticator,
        }
    }

    /// Begins to serve client agents.
    pub(super) fn open(&self, handlers: AgentRequestHandlers) {
        let _ = self.handlers.set(handlers);
    }

    pub(super) fn handlers(&self) -> Result<&AgentRequestHandlers> {
        self.handlers.get().ok_or_else(starting)
    }

    fn wan(&self) -> Option<Wan> {
        self.wan.get()?.upgrade()
    }
}

fn starting() -> Error {
    Error::Retry("this server is starting; ask again".into())
}

#[async_trait]
impl rpc::RpcService for ServerRpcService {
    fn is_member(&self, peer: &RpcPeer) -> bool {
        self.raft.is_member(peer)
    }

    fn disconnected(&self, peer: &RpcPeer) {
        self.raft.disconnected(peer);
    }

    fn call_world(&self, kind: u8) -> Option<World> {
        CallType::from_number(kind).is_some_and(CallType::is_for_agents).then(|| self.workers.clone())
    }

    fn stream_world(&self, kind: u8) -> Option<World> {
        (kind == StreamType::Http.number()).then(|| self.workers.clone())
    }

    async fn enroll(&self, request: &[u8]) -> Vec<u8> {
        match self.handlers.get().zip(self.authenticator.get()) {
            Some((handlers, authenticator)) => {
                super::auto_encrypt::handle(
                    handlers.store.unchecked(),
                    &handlers.context.access,
                    authenticator,
                    request,
                )
                .await
            }
            None => br#"{"Err":"it is starting"}"#.into(),
        }
    }

    async fn call(&self, peer: RpcPeer, kind: u8, body: Bytes) -> Result<Bytes> {
        match CallType::admit(&peer, kind)?.known_in(self.supported_version)? {
            CallType::Append
            | CallType::Vote
            | CallType::PreVote
            | CallType::Transfer
            | CallType::Write
            | CallType::Read
            | CallType::Hello
            | CallType::Join
            | CallType::Remove
            | CallType::HandOver
            | CallType::Servers
            | CallType::LeaderRequest
            | CallType::DataLossCheck
            | CallType::Version
            | CallType::Role
            | CallType::ClusterVersion
            | CallType::StateVersion
            | CallType::MemoryLimit
            | CallType::Recovery => self.raft.call(peer, kind, body).await,
            CallType::Dns => {
                dns::DnsResolver::new(&self.handlers()?.store, self.wan().as_ref())
                    .handle_call(&body, &self.dns_settings)
                    .await
            }
            CallType::Rights => remote_permissions::handle(self.handlers()?.context.serving_store()?, &body).await,
            CallType::ResolveToken => {
                remote_permissions::resolve_locally(self.handlers()?.context.serving_store()?, &body).await
            }
            CallType::SyncCatalog => self.handlers()?.sync.handle_sync_catalog(&body).await,
            CallType::ReadNode => self.handlers()?.sync.handle_read_node(&body).await,
            CallType::ReadNodeDelta => self.handlers()?.sync.handle_read_node_delta(&body).await,
            CallType::UpdateCoordinate => self.handlers()?.sync.handle_update_coordinate(&body).await,
            CallType::Locate => gossip::locate_response(self.gossip_port.get().copied()),
            CallType::LocateWan => {
                gossip::locate_wan_response(Some(self.wan().ok_or_else(starting)?.open().await?.address()))
            }
            CallType::ExecuteQuery | CallType::ListKeys | CallType::SourcePosition => {
                Err(Error::Request("only the port for other datacenters answers this (ports.serf_wan)".into()))
            }
        }
    }

    async fn stream(&self, peer: RpcPeer, kind: u8, incoming: StreamReceiver, outgoing: StreamSender) {
        match StreamType::admit(&peer, kind) {
            Some(StreamType::Append | StreamType::Snapshot) => self.raft.stream(peer, kind, incoming, outgoing).await,
            Some(StreamType::Http) => self.serve_http(incoming, outgoing, |_| {}).await,
            Some(StreamType::Replica) | None => tracing::debug!(peer = %peer.node, kind, "refused a stream"),
        }
    }
}

impl ServerRpcService {
    /// Serves the HTTP requests that a peer forwards on a stream. `mark` changes the headers of each request.
    pub(super) async fn serve_http(&self, incoming: StreamReceiver, outgoing: StreamSender, mark: fn(&mut HeaderMap)) {
        // A server that is starting refuses each request. If it only ended the stream, the agent would not know whether a
        // write was applied.
        let handlers = self.handlers.clone();
        let handler = move |mut request: Request<Body>| {
            mark(request.headers_mut());
            handle_forwarded(handlers.clone(), request)
        };
        self.streams.serve(&self.workers, incoming, outgoing, handler).await;
    }
}

/// Responds to one forwarded request. It is refused while this server starts, or if its sender has seen a part of the
/// history that this cluster lacks.
async fn handle_forwarded(handlers: Arc<OnceLock<AgentRequestHandlers>>, request: Request<Body>) -> Response<Body> {
    let Some(AgentRequestHandlers { store, http, .. }) = handlers.get() else {
        return Box::pin(ForwardedRequestHandler::default().handle(request)).await;
    };
    let handler = |request| match forward::probe_response(store.unchecked(), &request) {
        Some(response) => Either::Left(ready(response)),
        None => Either::Right(http.clone().handle(request)),
    };
    forward::check_point_and_serve(store.unchecked(), request, handler).await
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use uuid::Uuid;

    use super::*;
    use crate::state::STATE_FORMAT;
    use crate::world::real;

    #[test]
    fn a_server_that_is_starting_sends_a_write_elsewhere() {
        let test = |world: World| async move {
            let [local, agent] = [1, 2].map(|id| rpc::RpcIdentity::new(Uuid::from_u128(id)));
            let service = Arc::new(ServerRpcService::new(&world, STATE_FORMAT));
            let server = rpc::serve(&world, "127.0.0.1:0".parse().unwrap(), &local, service).await.unwrap();
            let client = rpc::RpcClient::new(&world, &agent, server.addr, None);
            let (outgoing, mut incoming) = client.stream(forward::STREAM).await.unwrap();
            let (near, far) = tokio::io::duplex(1 << 16);
            let (mut reader, mut writer) = tokio::io::split(far);
            let send = async {
                let mut bytes = BytesMut::new();
                while reader.read_buf(&mut bytes).await.unwrap() > 0 {
                    outgoing.send(bytes.split().freeze()).await.unwrap();
                }
            };
            let receive = async {
                while let Ok(Some(bytes)) = incoming.receive().await {
                    writer.write_all(&bytes).await.unwrap();
                }
            };
            let (mut requests, connection) = h2::client::handshake(near).await.unwrap();
            let write = Request::put("http://server/v1/kv/k").body(()).unwrap();
            let (response, _body) = requests.send_request(write, true).unwrap();
            let response = tokio::select! {
                response = response => response.unwrap(),
                _ = connection => panic!("the connection has ended"),
                () = send => panic!("the connection has ended"),
                () = receive => panic!("the stream has ended without an answer"),
            };
            assert_eq!(response.status(), 500);
            assert!(response.headers().contains_key(forward::ELSEWHERE), "{response:?}");
        };
        real::block_on(test).unwrap();
    }
}
