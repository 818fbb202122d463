//! Finds the healthy instances of the upstreams. What is known of a destination outlives changes of its ports.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use quorate_base::sync::{Mutex, MutexExt, MutexGuard};
use serde::Deserialize;

use super::limit::ProxyDestination;
use super::settings::UpstreamListener;
use super::watch::{self, WatchedValue, newest};
use crate::api::catalog::ServiceEntry;
use crate::api::sidecar::PROXY;
use crate::client::http::{Http, Reply};
use crate::client::path::Path;
use crate::error::Error;

#[derive(PartialEq)]
pub(super) struct UpstreamEndpoint {
    pub host: String,
    pub port: u16,
    /// The name that its certificate must have.
    pub service: String,
}

type UpstreamEndpoints = Arc<[UpstreamEndpoint]>;

pub(super) enum UpstreamDiscovery {
    Service {
        endpoints: WatchedValue<UpstreamEndpoints>,
        /// Counts the connections.
        next_index: AtomicUsize,
    },
    /// A prepared query is no blocking query, so each connection executes it.
    Query {
        client: Box<Http>,
        path: Path,
        /// The last response, for a time without one.
        last: Mutex<Option<UpstreamEndpoints>>,
    },
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PreparedQueryResult {
    nodes: Option<Vec<ServiceEntry>>,
}

fn endpoints(entries: impl IntoIterator<Item = ServiceEntry>) -> impl Iterator<Item = UpstreamEndpoint> {
    entries.into_iter().map(|ServiceEntry { node, service, .. }| UpstreamEndpoint {
        host: if service.address.is_empty() { node.address } else { service.address },
        port: service.port,
        service: if service.kind == PROXY { service.proxy.destination_service_name } else { service.service },
    })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.locked()
}

impl UpstreamDiscovery {
    fn start(client: &Http, port: &UpstreamListener) -> UpstreamDiscovery {
        let name = &port.upstream.destination_name;
        if matches!(port.destination(), ProxyDestination::Query(_)) {
            let path = format!("{}/execute", String::from(Path::named("/v1/query/", name)));
            let path = Path::new(path).with("connect", Some("true")).with("cached", None);
            return UpstreamDiscovery::Query { client: client.another().into(), path, last: Mutex::new(None) };
        }
        let wanted = name.clone();
        let read = move |client: &Http, reply: &Reply| {
            // The catalog ignores the case of names, and certificates do not.
            Ok(endpoints(watch::json::<Vec<_>>(client, reply)?).filter(|instance| instance.service == wanted).collect())
        };
        let endpoints = watch::follow(client, Path::named("/v1/health/connect/", name).with("passing", None), read);
        // Proxies begin at different instances.
        UpstreamDiscovery::Service {
            endpoints,
            next_index: AtomicUsize::new(client.world().entropy.below(1 << 16) as usize),
        }
    }

    /// The instances, and the position of the one to try first.
    pub async fn find(&self, proxy: &super::MeshProxy, timeout: Duration) -> io::Result<(UpstreamEndpoints, usize)> {
        match self {
            UpstreamDiscovery::Service { endpoints, next_index } => {
                let all = proxy.within(timeout, async { Ok(newest(&mut endpoints.clone()).await) }).await?;
                Ok((all, next_index.fetch_add(1, Ordering::Relaxed)))
            }
            UpstreamDiscovery::Query { client, path, last } => {
                let response =
                    proxy.world.timeout(timeout, watch::get::<PreparedQueryResult>(client, path.clone())).await;
                let response = response.unwrap_or_else(|| Err(Error::Retry("the query has timed out".into())));
                let response = response.map(|executed| endpoints(executed.nodes.into_iter().flatten()).collect());
                let mut last = lock(last);
                // A refusal clears the last instances. Only an agent that fails or is silent leaves them in use.
                if matches!(response, Ok(_) | Err(Error::Request(_))) {
                    *last = response.as_ref().ok().cloned();
                }
                // A query has sorted its instances, so the one at position 0 is tried first.
                Ok((response.or_else(|error| last.clone().ok_or_else(|| io::Error::other(error)))?, 0))
            }
        }
    }
}

/// One discovery for each destination.
#[derive(Default)]
pub(super) struct DiscoveryRegistry(Mutex<BTreeMap<ProxyDestination, Arc<UpstreamDiscovery>>>);

impl DiscoveryRegistry {
    pub fn of(&self, client: &Http, port: &UpstreamListener) -> Arc<UpstreamDiscovery> {
        lock(&self.0).entry(port.destination()).or_insert_with(|| UpstreamDiscovery::start(client, port).into()).clone()
    }

    /// Ends the discoveries that none of these ports needs.
    pub fn retain(&self, ports: &[UpstreamListener]) {
        lock(&self.0).retain(|destination, _| ports.iter().any(|port| port.destination() == *destination));
    }
}
