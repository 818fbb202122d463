//! Connects the agent of this node to the servers that it syncs with.

use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::watch;

use crate::agent::{Distant, NodeView, Servers, SyncError, SyncService};
use crate::config::Config;
use crate::coordinate::Coordinate;
use crate::error::Error;
use crate::forward::Data;
use crate::secret::Secret;
use crate::state::Command;

type Started = Option<Arc<SyncService>>;

/// The agent's way to the servers. The agent of a server uses the service that authorizes and audits all others.
/// That starts after the agent, so requests wait until it is sent to the returned channel.
pub(super) fn connect(config: &Config, data: &Data) -> (Arc<dyn Servers>, watch::Sender<Started>) {
    let (started, service) = watch::channel(None);
    let servers: Arc<dyn Servers> = match data {
        Data::Elsewhere(forwarder) => Arc::new(Distant::new(forwarder.clone(), &config.datacenter)),
        Data::Here(_) => Arc::new(OwnServer(service)),
    };
    (servers, started)
}

struct OwnServer(watch::Receiver<Started>);

impl OwnServer {
    async fn service(&self) -> Result<Arc<SyncService>, Error> {
        let service = self.0.clone().wait_for(Option::is_some).await.ok().and_then(|service| service.clone());
        service.ok_or_else(|| Error::Retry("this server has failed to start".into()))
    }
}

#[async_trait]
impl Servers for OwnServer {
    async fn sync(&self, command: Command, token: &Secret) -> Result<(), SyncError> {
        self.service().await?.sync(command, token).await
    }

    async fn watch_node(&self, node: &str, index: u64, token: &Secret) -> Result<NodeView, SyncError> {
        self.service().await?.watch_node(node, index, token).await
    }

    async fn read_node(&self, node: &str, token: &Secret) -> Result<NodeView, SyncError> {
        self.service().await?.read_node(node, token).await
    }

    async fn update_coordinate(&self, node: &str, at: Coordinate, token: &Secret) -> Result<(), SyncError> {
        self.service().await?.update_coordinate(node, at, token).await
    }
}
