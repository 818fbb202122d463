//! Converts rows of the state into bodies of the API.

use std::sync::Arc;

use uuid::Uuid;

use crate::api::catalog as api;
use crate::api::duration::GoDuration;
use crate::api::session as api_session;
use crate::state::catalog::{Check, CheckRow, CheckStatus, Node, NodeRow, Service, ServiceAddress, ServiceRow};
use crate::state::session::SessionBehavior;
use crate::state::{Catalog, SessionRow};

pub fn session(id: Uuid, row: &SessionRow) -> api_session::Session {
    let session = &row.session;
    let check = |id: &String| api_session::ServiceCheck { id: id.clone(), namespace: String::new() };
    let services: Vec<_> = session.service_checks.iter().map(check).collect();
    api_session::Session {
        id,
        name: session.name.clone(),
        node: session.node.clone(),
        lock_delay: u64::try_from(session.lock_delay.as_nanos()).unwrap_or(u64::MAX),
        behavior: match session.behavior {
            SessionBehavior::Release => api_session::Behavior::Release,
            SessionBehavior::Delete => api_session::Behavior::Delete,
        },
        ttl: if session.ttl.is_zero() { String::new() } else { GoDuration::from(session.ttl).to_string() },
        exact: session.exact,
        node_checks: session.node_checks.clone(),
        service_checks: (!services.is_empty()).then_some(services),
        create_index: row.create_index,
        modify_index: row.create_index,
    }
}

pub fn node(row: &NodeRow) -> api::Node {
    let Node { id, name, address, datacenter, tagged_addresses, meta } = row.node.clone();
    api::Node {
        id: id.map_or(String::new(), |id| id.to_string()),
        node: name,
        address,
        datacenter,
        tagged_addresses,
        meta,
        create_index: row.create_index,
        modify_index: row.modify_index,
    }
}

pub fn service(row: &ServiceRow) -> api::Service {
    api::Service { create_index: row.create_index, modify_index: row.modify_index, ..instance(&row.service) }
}

/// The fields for a service mesh. Most instances have none.
fn mesh(service: &Service) -> api::Mesh {
    match service.mesh.as_str() {
        "" => api::Mesh::default(),
        // The stored text was written from this type.
        text => serde_json::from_str(text).unwrap_or_default(),
    }
}

/// Whether an instance supports a service mesh without a proxy.
pub fn is_native(service: &Service) -> bool {
    service.kind.is_empty() && mesh(service).connect.native
}

/// An instance, in the list of its own agent.
pub fn instance(service: &Service) -> api::Service {
    let api::Mesh { proxy, connect, locality, socket_path } = mesh(service);
    let service = service.clone();
    let address = |address: ServiceAddress| api::ServiceAddress { address: address.address, port: address.port };
    api::Service {
        kind: service.kind,
        id: service.id,
        service: service.name,
        tags: service.tags,
        address: service.address,
        tagged_addresses: service.tagged_addresses.into_iter().map(|(tag, at)| (tag, address(at))).collect(),
        meta: service.meta,
        port: service.port,
        weights: api::Weights { passing: service.weights.passing, warning: service.weights.warning },
        socket_path,
        enable_tag_override: service.enable_tag_override,
        proxy,
        connect,
        locality,
        peer_name: String::new(),
        create_index: 0,
        modify_index: 0,
    }
}

/// An instance with the fields of its node.
pub fn catalog_service(catalog: &Catalog, row: &ServiceRow) -> Option<api::CatalogService> {
    let node = node(catalog.node(&row.node_name)?);
    let service = service(row);
    Some(api::CatalogService {
        id: node.id,
        node: node.node,
        address: node.address,
        datacenter: node.datacenter,
        tagged_addresses: node.tagged_addresses,
        node_meta: node.meta,
        service_kind: service.kind,
        service_id: service.id,
        service_name: service.service,
        service_tags: service.tags,
        service_address: service.address,
        service_tagged_addresses: service.tagged_addresses,
        service_weights: service.weights,
        service_meta: service.meta,
        service_port: service.port,
        service_socket_path: service.socket_path,
        service_enable_tag_override: service.enable_tag_override,
        service_proxy: service.proxy,
        service_connect: service.connect,
        service_locality: service.locality,
        create_index: service.create_index,
        modify_index: service.modify_index,
    })
}

/// An instance with its node and its checks.
pub fn service_entry(catalog: &Catalog, row: &ServiceRow) -> Option<api::ServiceEntry> {
    let mut checks: Vec<_> = catalog.checks_of(&row.node_name, &row.service.id).map(|row| check(row)).collect();
    // The checks of the node come first.
    checks.sort_by_key(|check| !check.service_id.is_empty());
    Some(api::ServiceEntry { node: node(catalog.node(&row.node_name)?), service: service(row), checks })
}

pub fn check(row: &CheckRow) -> api::Check {
    let (create_index, modify_index) = (row.create_index, row.modify_index);
    api::Check { create_index, modify_index, ..check_on(&row.node_name, &row.check) }
}

/// A check, in the list of its own agent.
pub fn check_on(node: &str, check: &Check) -> api::Check {
    let check = check.clone();
    // The stored text was JSON when it arrived.
    let definition = serde_json::from_str(&check.definition).unwrap_or_else(|_| serde_json::json!({}));
    api::Check {
        node: node.into(),
        check_id: check.id,
        name: check.name,
        status: status(check.status).into(),
        notes: check.notes,
        output: check.output,
        service_id: check.service_id,
        service_name: check.service_name,
        service_tags: check.service_tags,
        kind: check.kind,
        interval: check.interval,
        timeout: check.timeout,
        exposed_port: 0,
        definition,
        create_index: 0,
        modify_index: 0,
    }
}

/// Consul's name for a status.
pub fn status(status: CheckStatus) -> &'static str {
    match status {
        CheckStatus::Passing => "passing",
        CheckStatus::Warning => "warning",
        CheckStatus::Critical => "critical",
    }
}

pub fn status_named(name: &str) -> Option<CheckStatus> {
    [CheckStatus::Passing, CheckStatus::Warning, CheckStatus::Critical].into_iter().find(|one| status(*one) == name)
}

/// Converts all rows.
pub fn all<'a, R: 'a, T>(rows: impl Iterator<Item = &'a Arc<R>>, show: impl Fn(&R) -> T) -> Vec<T> {
    rows.map(|row| show(row)).collect()
}
