//! Answers other nodes on the port for servers: raft messages, and requests of client agents.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::{Either, ready};

use crate::acl::AccessControl;
use crate::dns;
use crate::error::{Error, Result};
use crate::forward::{self, Streams};
use crate::gossip;
use crate::http::{Carried, remote_rights};
use crate::raft;
use crate::rpc::{self, Peer, Receiver, Sender};
use crate::store::Store;
use crate::world::World;

/// The port opens before the server is ready, so that an occupied port is noticed early.
#[derive(Clone)]
pub(super) struct Service {
    world: World,
    pub(super) raft: raft::Service,
    edges: Arc<OnceLock<(Store, Arc<AccessControl>, Carried)>>,
    pub(super) streams: Streams,
    pub(super) gossip_port: Arc<OnceLock<u16>>,
}

impl Service {
    pub(super) fn new(world: &World) -> Service {
        let (raft, streams) = (raft::Service::default(), Streams::default());
        Service { world: world.clone(), raft, edges: Arc::default(), streams, gossip_port: Arc::default() }
    }

    /// Begins to answer client agents.
    pub(super) fn open(&self, store: Store, access: Arc<AccessControl>, http: Carried) {
        let _ = self.edges.set((store, access, http));
    }
}

#[async_trait]
impl rpc::Service for Service {
    fn is_member(&self, peer: &Peer) -> bool {
        self.raft.is_member(peer)
    }

    async fn call(&self, peer: Peer, kind: u8, body: Bytes) -> Result<Bytes> {
        if kind == gossip::LOCATE {
            return gossip::locate_response(self.gossip_port.get().copied());
        }
        if ![dns::CALL, remote_rights::CALL, remote_rights::RESOLVE_TOKEN].contains(&kind) {
            return match peer.server {
                true => self.raft.call(peer, kind, body).await,
                false => Err(Error::Request("only a peer with the certificate of a server can send this".into())),
            };
        }
        let edges = self.edges.get().ok_or_else(|| Error::Retry("this server is starting; ask again".into()))?;
        let (store, access, http) = edges;
        match kind {
            remote_rights::CALL => http.rights(&body).await,
            remote_rights::RESOLVE_TOKEN => http.resolve_token(&body).await,
            _ => dns::look(store, access, &body).await,
        }
    }

    async fn stream(&self, peer: Peer, kind: u8, incoming: Receiver, outgoing: Sender) {
        if kind != forward::STREAM {
            // Only servers take part in raft.
            if peer.server {
                self.raft.stream(peer, kind, incoming, outgoing).await;
            }
            return;
        }
        // A server that is starting refuses each request. If it only ended the stream, the agent would not know whether a
        // write was applied.
        let edges = self.edges.clone();
        let answer = move |request| {
            let probed = edges.get().and_then(|(store, ..)| forward::probe_response(store, &request));
            match probed {
                Some(response) => Either::Left(ready(response)),
                None => Either::Right(edges.get().map(|(_, _, http)| http.clone()).unwrap_or_default().answer(request)),
            }
        };
        self.streams.serve(&self.world, incoming, outgoing, answer).await;
    }
}
