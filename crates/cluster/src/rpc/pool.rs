//! The clients of a node, one for each peer.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use uuid::Uuid;

use super::{Client, Identity, hold};
use crate::limits;
use crate::world::World;

/// The clients of a node. Each pair of an address and a node id has its own client.
pub struct Pool {
    world: World,
    identity: Identity,
    clients: Mutex<Clients>,
}

#[derive(Default)]
struct Clients {
    /// Each client has the number of the last call of [`Pool::get`] that returned it.
    known: BTreeMap<(SocketAddr, Option<Uuid>), (u64, Arc<Client>)>,
    asked: u64,
}

impl Pool {
    /// Creates an empty pool.
    pub fn new(world: &World, identity: &Identity) -> Self {
        Pool { world: world.clone(), identity: identity.clone(), clients: Mutex::default() }
    }

    /// The client for the node at an address. Without an id, it talks to any node there. If there are more than
    /// [`limits::RPC_POOL`] clients, the one that was unused longest is dropped. Its connection closes after its
    /// running calls.
    pub fn get(&self, address: SocketAddr, node: Option<Uuid>) -> Arc<Client> {
        let mut clients = hold(&self.clients);
        clients.asked += 1;
        let asked = clients.asked;
        if let Some((last, client)) = clients.known.get_mut(&(address, node)) {
            *last = asked;
            return client.clone();
        }
        if clients.known.len() >= limits::RPC_POOL {
            let oldest = clients.known.iter().min_by_key(|(_, (last, _))| *last).map(|(key, _)| *key);
            oldest.and_then(|key| clients.known.remove(&key));
        }
        let client = Arc::new(Client::new(&self.world, &self.identity, address, node));
        clients.known.insert((address, node), (asked, client.clone()));
        client
    }
}
