//! The resources of a gRPC client. `xds:///NAME` is the listener `NAME`, which holds the routes of that service.

use std::net::{Ipv4Addr, SocketAddr};

use super::balancing::LoadBalancer;
use super::chain;
use super::endpoints::{self, Reach, Tier};
use super::reader::{Checked, InputReader};
use super::routes::{self, RouteUser};
use super::target::Target;
use super::{Client, ResourceType};
use crate::xds::messages::{
    Any, ApiListener, ClusterLoadAssignment, Filter, HttpConnectionManager, Listener, RouteConfiguration,
};

/// The zone of [`unreachable`]. No target has this name.
const NO_INSTANCES: &str = "/no-instances";

pub(super) fn resource(
    reader: &mut InputReader<'_>,
    client: &Client,
    kind: ResourceType,
    name: &str,
) -> Checked<Option<Any>> {
    match (kind, Target::parse(name)) {
        (ResourceType::Listener, _) if !name.is_empty() => Ok(Some(listener(reader, name)?.to_any())),
        // A cluster exists whether or not a route names it, so it never goes before the route that uses it.
        (ResourceType::Cluster, Some(target)) => {
            Ok(Some(LoadBalancer::of(reader, &target.service)?.grpc_cluster(name).to_any()))
        }
        (ResourceType::Endpoints, Some(target)) => {
            let Some(mut tiers) = endpoints::tiers(reader, &target, Reach::Direct)? else { return Ok(None) };
            if *client == Client::GrpcJava && tiers.iter().all(|tier| tier.weights.is_empty()) {
                tiers.push(unreachable());
            }
            let is_hashed = LoadBalancer::of(reader, &target.service)?.is_hashed();
            Ok(Some(endpoints::assignment(name, tiers, !is_hashed).to_any()))
        }
        _ => Ok(None),
    }
}

/// Java's library ignores an update without endpoints, and goes on calling the last ones (`CdsLoadBalancer2`). So it gets
/// one at the port 0, where nothing can listen.
fn unreachable() -> Tier {
    Tier { name: NO_INSTANCES.into(), weights: [(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), 1)].into() }
}

/// Whether the endpoints of a gRPC client have no instance.
pub(in crate::xds) fn is_empty(assignment: &ClusterLoadAssignment) -> bool {
    assignment.endpoints.iter().all(|group| group.locality.as_ref().is_some_and(|it| it.zone == NO_INSTANCES))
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
