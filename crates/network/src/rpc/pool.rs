//! The clients of a node, one for each peer.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use uuid::Uuid;

use super::{RpcClient, RpcIdentity, hold};
use crate::limits;
use crate::lru::LruCache;
use crate::world::World;

/// The clients of a node. Each pair of an address and a node id has its own client.
pub struct RpcClientPool {
    world: World,
    identity: RpcIdentity,
    clients: Mutex<RpcClientCache>,
}

type RpcClientCache = LruCache<(SocketAddr, Option<Uuid>), Arc<RpcClient>>;

impl RpcClientPool {
    /// Creates an empty pool.
    pub fn new(world: &World, identity: &RpcIdentity) -> Self {
        RpcClientPool {
            world: world.clone(),
            identity: identity.clone(),
            clients: Mutex::new(LruCache::counting(limits::RPC_POOL)),
        }
    }

    /// The client for the node at an address. Without an id, it talks to any node there. If there are more than
    /// [`limits::RPC_POOL`] clients, the one that was unused longest is dropped. Its connection closes after its
    /// running calls.
    pub fn get(&self, address: SocketAddr, node: Option<Uuid>) -> Arc<RpcClient> {
        let mut clients = hold(&self.clients);
        if let Some(client) = clients.get(&(address, node)) {
            return client.clone();
        }
        let client = Arc::new(RpcClient::of_server(&self.world, &self.identity, address, node));
        clients.insert((address, node), client.clone(), 0);
        client
    }

    /// Drops all clients. Each connection closes after its running calls.
    pub fn clear(&self) {
        *hold(&self.clients) = LruCache::counting(limits::RPC_POOL);
    }
}

/// Drops one client. Its connection closes after its running calls.
pub fn forget_peer(pool: &RpcClientPool, address: SocketAddr, node: Option<Uuid>) {
    hold(&pool.clients).remove(&(address, node));
}
