//! The resources of a gRPC client. `xds:///NAME` is the listener `NAME`, which holds the routes of that service.

use super::ResourceType;
use super::balancing::LoadBalancer;
use super::chain;
use super::endpoints::{self, Reach};
use super::reader::{Checked, InputReader};
use super::routes::{self, RouteUser};
use super::target::Target;
use crate::xds::messages::{Any, ApiListener, Filter, HttpConnectionManager, Listener, RouteConfiguration};

pub(super) fn resource(reader: &mut InputReader<'_>, kind: ResourceType, name: &str) -> Checked<Option<Any>> {
    match (kind, Target::parse(name)) {
        (ResourceType::Listener, _) if !name.is_empty() => Ok(Some(listener(reader, name)?.to_any())),
        // A cluster exists whether or not a route names it, so it never goes before the route that uses it.
        (ResourceType::Cluster, Some(target)) => {
            Ok(Some(LoadBalancer::of(reader, &target.service)?.grpc_cluster(name).to_any()))
        }
        (ResourceType::Endpoints, Some(target)) => {
            let Some(tiers) = endpoints::tiers(reader, &target, Reach::Direct)? else { return Ok(None) };
            let is_hashed = LoadBalancer::of(reader, &target.service)?.is_hashed();
            Ok(Some(endpoints::assignment(name, tiers, !is_hashed).to_any()))
        }
        _ => Ok(None),
    }
}

fn listener(reader: &mut InputReader<'_>, service: &str) -> Checked<Listener> {
    let planned = chain::plan(reader, service)?;
    let manager = HttpConnectionManager {
        route_config: Some(RouteConfiguration::of(service, routes::write(reader, RouteUser::Grpc, &planned))),
        http_filters: vec![Filter::router()],
        ..HttpConnectionManager::default()
    };
    let api_listener = Some(ApiListener { api_listener: Some(manager.to_any()) });
    Ok(Listener { name: service.into(), api_listener, ..Listener::default() })
}
