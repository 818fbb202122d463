//! Converts what clients register into rows of the state. Errors say why something cannot be registered.

use uuid::Uuid;

use crate::api::catalog as api;
use crate::api::decode::says_nothing;
use crate::api::register::{self, NewCheck, NewNode, NewService};
use crate::state::CatalogRegistration;
use crate::state::catalog::{Check, CheckStatus, Node, Service, ServiceAddress, ServiceWeights};

pub fn registration(all: register::Registration, datacenter: &str) -> Result<CatalogRegistration, String> {
    check_node(&all.node, &all.address, all.skip_node_update)?;
    let skip_node = all.skip_node_update;
    let (new, instance, checks) = all.into_parts();
    if let Some(other) = checks.iter().find(|check| !check.node.is_empty() && check.node != new.node) {
        return Err(format!("check {:?} is of node {:?}, not of {:?}", other.own_id(), other.node, new.node));
    }
    let service = instance.map(service).transpose()?;
    Ok(CatalogRegistration {
        node: node(new, datacenter)?,
        skip_node,
        service,
        checks: checks.into_iter().map(check).collect(),
    })
}

/// Applies the rules of [`registration`] to one that has arrived as rows. The state checks the rest.
pub fn validated(mut all: CatalogRegistration, datacenter: &str) -> Result<CatalogRegistration, String> {
    check_node(&all.node.name, &all.node.address, all.skip_node)?;
    check_datacenter(&all.node.datacenter, datacenter)?;
    all.node.datacenter = datacenter.into();
    if let Some(service) = &mut all.service {
        check_address(&service.address)?;
        if !service.mesh.is_empty() && serde_json::from_str::<api::Mesh>(&service.mesh).is_err() {
            return Err(format!("the service mesh settings of service {:?} are invalid", service.id));
        }
        if (service.weights.passing, service.weights.warning) == (0, 0) {
            service.weights = ServiceWeights::default();
        }
    }
    let is_json = |text: &str| text.is_empty() || serde_json::from_str::<serde_json::Value>(text).is_ok();
    match all.checks.iter().find(|check| !is_json(&check.definition)) {
        Some(check) => Err(format!("the definition of check {:?} is not JSON", check.id)),
        None => Ok(all),
    }
}

fn check_node(name: &str, address: &str, skip_node: bool) -> Result<(), String> {
    if name.is_empty() {
        return Err("Must provide node".into());
    }
    if address.is_empty() && !skip_node {
        return Err("Must provide address if SkipNodeUpdate is not set".into());
    }
    Ok(())
}

fn check_datacenter(named: &str, local: &str) -> Result<(), String> {
    if named.is_empty() || named == local { Ok(()) } else { Err(crate::api::phrase::NO_PATH.into()) }
}

fn check_address(address: &str) -> Result<(), String> {
    if ["0.0.0.0", "::", "[::]"].contains(&address) {
        return Err(format!("Invalid service address {address:?}: nobody can reach a service at every address"));
    }
    Ok(())
}

/// A node, which must be in this datacenter.
pub fn node(new: NewNode, datacenter: &str) -> Result<Node, String> {
    check_datacenter(&new.datacenter, datacenter)?;
    let id = Some(&new.id).filter(|id| !id.is_empty()).map(|id| Uuid::try_parse(id)).transpose();
    Ok(Node {
        id: id.map_err(|_| format!("Invalid node ID {:?}: not a UUID", new.id))?,
        name: new.node,
        address: new.address,
        datacenter: datacenter.into(),
        tagged_addresses: new.tagged_addresses,
        meta: new.meta,
    })
}

pub fn service(mut new: NewService) -> Result<Service, String> {
    check_address(&new.address)?;
    let mesh = new.take_mesh();
    // Programs in Go send two zeros if there are no weights.
    let weights =
        if (new.weights.passing, new.weights.warning) == (0, 0) { api::Weights::default() } else { new.weights };
    let address = |address: api::ServiceAddress| ServiceAddress { address: address.address, port: address.port };
    Ok(Service {
        id: if new.id.is_empty() { new.service.clone() } else { new.id },
        name: new.service,
        tags: new.tags,
        address: new.address,
        tagged_addresses: new.tagged_addresses.into_iter().map(|(tag, at)| (tag, address(at))).collect(),
        meta: new.meta,
        port: new.port,
        weights: ServiceWeights { passing: weights.passing.max(1), warning: weights.warning },
        enable_tag_override: new.enable_tag_override,
        kind: new.kind,
        mesh: if mesh == api::Mesh::default() { String::new() } else { written(&mesh) },
    })
}

pub fn check(new: NewCheck) -> Check {
    Check {
        id: new.own_id().into(),
        kind: new.own_kind().into(),
        name: new.name,
        status: match new.status {
            register::Status::Passing => CheckStatus::Passing,
            register::Status::Warning => CheckStatus::Warning,
            register::Status::Critical => CheckStatus::Critical,
        },
        notes: new.notes,
        output: new.output,
        service_id: new.service_id,
        // The state adds these from the instance.
        service_name: String::new(),
        service_tags: Vec::new(),
        // An empty definition is returned as an empty object, and clients send it back in this form.
        definition: if says_nothing(&new.definition) { String::new() } else { new.definition.to_string() },
        interval: new.interval,
        timeout: new.timeout,
    }
}

/// The text that [`shown`](super::to_api) reads.
fn written(mesh: &api::Mesh) -> String {
    serde_json::to_string(mesh).expect("texts, numbers and JSON are JSON")
}
