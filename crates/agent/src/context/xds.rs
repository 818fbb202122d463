//! What the discovery service (xDS) tells the HTTP API: its ports, and the clients that are connected.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use crate::api::xds::{XdsClient, XdsPorts};
use crate::sync::{Mutex, MutexExt};

#[derive(Default)]
pub struct XdsRegistry {
    /// Empty unless the service listens.
    pub ports: OnceLock<XdsPorts>,
    /// By the number of their stream.
    clients: Mutex<BTreeMap<u64, XdsClient>>,
}

impl XdsRegistry {
    /// Adds a client, or replaces what is known of it.
    pub fn insert(&self, stream: u64, client: XdsClient) {
        self.clients.locked().insert(stream, client);
    }

    pub fn remove(&self, stream: u64) {
        self.clients.locked().remove(&stream);
    }

    /// The oldest stream comes first.
    pub fn clients(&self) -> Vec<XdsClient> {
        self.clients.locked().values().cloned().collect()
    }

    pub fn count(&self, is_counted: impl Fn(&XdsClient) -> bool) -> u64 {
        self.clients.locked().values().filter(|client| is_counted(client)).count() as u64
    }
}
