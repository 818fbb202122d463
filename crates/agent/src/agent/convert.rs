//! Converts definitions to rows of the catalog. Errors say what is wrong with a definition.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::check_method::CheckMethod;
use crate::api::definition::{CheckDefinition, ServiceDefinition};
use crate::api::duration::GoDuration;
use crate::convert::{to_api, to_state};
use crate::state::catalog::{Check, CheckStatus, Service, ServiceAddress};

/// The largest weight that a DNS record can have.
const MAX_WEIGHT: u32 = u16::MAX as u32;

/// The service of a definition.
pub fn service(definition: &ServiceDefinition) -> Result<Service, String> {
    if definition.name.is_empty() {
        return Err("a service needs a Name".into());
    }
    let mut service = to_state::service(definition.into())?;
    if service.weights.passing > MAX_WEIGHT || service.weights.warning > MAX_WEIGHT {
        return Err(format!("Weights are numbers from 0 to {MAX_WEIGHT}"));
    }
    if let Some(key) = service.meta.keys().find(|key| !fine(key)) {
        return Err(format!(
            "the Meta key {key:?} must have letters, digits, '-' and '_' only, and not begin with \"consul-\""
        ));
    }
    for (name, at) in &service.tagged_addresses {
        let fits = match name.rsplit_once('_') {
            Some((_, "ipv4")) => at.address.parse::<Ipv4Addr>().is_ok(),
            Some((_, "ipv6")) => at.address.parse::<Ipv6Addr>().is_ok(),
            _ => true,
        };
        if !fits {
            return Err(format!(
                "the tagged address {name:?} must be of the kind that its name says, not {:?}",
                at.address
            ));
        }
    }
    complete(&mut service.tagged_addresses, &service.address, service.port);
    service.fits().map_err(|error| error.to_string())?;
    Ok(service)
}

/// Whether a metadata key is valid. The servers reserve keys that begin with `consul-`.
fn fine(key: &str) -> bool {
    !key.starts_with("consul-") && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// Adds the address under the names of its family, because some clients look for it there.
fn complete(tagged: &mut BTreeMap<String, ServiceAddress>, address: &str, port: u16) {
    let family = match address.parse() {
        Ok(IpAddr::V4(_)) => "ipv4",
        Ok(IpAddr::V6(_)) => "ipv6",
        Err(_) => return,
    };
    for net in ["lan", "wan"] {
        let default_address = || ServiceAddress { address: address.into(), port };
        tagged.entry(format!("{net}_{family}")).or_insert_with(default_address);
    }
}

/// The check of a definition, for this service or for the node.
pub fn check(definition: &CheckDefinition, work: &CheckMethod, service: Option<&Service>) -> Result<Check, String> {
    let status = match definition.status.as_str() {
        "" => CheckStatus::Critical,
        other => to_api::status_named(other)
            .ok_or_else(|| format!("Status must be passing, warning or critical, not {other:?}"))?,
    };
    let to_text = |time: GoDuration| if time.0 == 0 { String::new() } else { time.to_string() };
    let check = Check {
        id: if definition.id.is_empty() { definition.name.clone() } else { definition.id.clone() },
        name: definition.name.clone(),
        status,
        notes: definition.notes.clone(),
        output: String::new(),
        service_id: service.map(|service| service.id.clone()).unwrap_or_default(),
        service_name: service.map(|service| service.name.clone()).unwrap_or_default(),
        service_tags: service.map(|service| service.tags.clone()).unwrap_or_default(),
        kind: work.kind().into(),
        definition: String::new(),
        interval: to_text(definition.interval),
        timeout: to_text(definition.timeout),
    };
    check.fits().map_err(|error| error.to_string())?;
    Ok(check)
}
