//! Selects the healthy instances of a target and of its failovers, and writes them with their weights.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use quorate_api::api::catalog::ServiceEntry;
use quorate_api::api::config_entry::SERVICE_RESOLVER;
use quorate_api::api::sidecar::PROXY;
use quorate_api::filter::Filter;
use quorate_api::limits::CONFIG_ENTRY_STEPS;
use quorate_api::steps;
use serde_json::Value;

use super::reader::{Checked, InputReader, text};
use super::target::Target;
use super::{Input, Known};
use crate::xds::instances::InstanceList;
use crate::xds::messages::{Address, ClusterLoadAssignment, LbEndpoint, Locality, LocalityLbEndpoints};

/// The largest sum of the weights in one priority. Java adds them as signed numbers.
const WEIGHT_SUM: u64 = i32::MAX as u64 / 2;

/// The addresses of one priority, with their weights.
pub(super) struct Tier {
    pub name: String,
    pub weights: BTreeMap<SocketAddr, u32>,
}

/// Which instances a client connects to.
#[derive(Clone, Copy)]
pub(super) enum Reach<'a> {
    Direct,
    /// The proxies and native instances of the mesh in this datacenter.
    Mesh(&'a str),
}

/// The instances of a resolved target, and then those of its failovers. `None` if its subset does not exist.
pub(super) fn tiers(reader: &mut InputReader<'_>, target: &Target, reach: Reach<'_>) -> Checked<Option<Vec<Tier>>> {
    let subsets = reader.entry(SERVICE_RESOLVER, &target.service)?.get("Subsets");
    if !target.subset.is_empty() && subsets[&target.subset].is_null() {
        return Ok(None);
    }
    let (mut tiers, mut lacks_any) = (Vec::new(), false);
    for member in [target.clone()].into_iter().chain(target.failovers(reader)?) {
        match tier(reader, &member, reach) {
            Ok(Some(tier)) => tiers.push(tier),
            Ok(None) if member == *target => reader.set_pending(),
            Ok(None) => lacks_any = true,
            Err(reason) => reader.warn(format!("{} has no instances: {reason}", member.name())),
        }
    }
    // A datacenter that does not respond must not hold back the instances that are known. Neither may it pass for empty.
    if lacks_any && tiers.iter().all(|tier| tier.weights.is_empty()) {
        reader.set_pending();
    }
    Ok(Some(tiers))
}

/// `None` while the instances are not known.
fn tier(reader: &mut InputReader<'_>, target: &Target, reach: Reach<'_>) -> Checked<Option<Tier>> {
    let subset = &reader.entry(SERVICE_RESOLVER, &target.service)?.get("Subsets")[&target.subset];
    let service = target.service.clone();
    let input = match reach {
        Reach::Direct => Input::Instances { service, datacenter: target.datacenter.clone(), connect: false },
        Reach::Mesh(own) if target.datacenter.is_empty() || target.datacenter.eq_ignore_ascii_case(own) => {
            Input::Instances { service, datacenter: String::new(), connect: true }
        }
        Reach::Mesh(_) => return Err("it is in another datacenter, and a mesh spans only one".into()),
    };
    let mut instances = match reader.optional(input) {
        None => return Ok(None),
        Some(Known::Instances(all)) => select(all, subset)?,
        Some(Known::Denied) => return Err("the token may not read them: give it service:read and node:read".into()),
        Some(_) => Vec::new(),
    };
    if let Reach::Mesh(_) = reach {
        // The catalog ignores the case of names, and certificates do not.
        instances.retain(|instance| identity(instance) == target.service);
    }
    Ok(Some(healthy(reader, target.name(), &instances, subset["OnlyPassing"] == true)))
}

fn select<'a>(all: &'a InstanceList, subset: &Value) -> Checked<Vec<&'a ServiceEntry>> {
    let selected = steps::within(CONFIG_ENTRY_STEPS, || {
        let filter = Filter::<ServiceEntry>::parse(text(&subset["Filter"])).map_err(|error| error.to_string())?;
        Ok(all.iter().filter(|instance| filter.wants(instance)).collect())
    });
    selected.unwrap_or_else(|| Err("the Filter of the subset takes too much work: use a simpler one".into()))
}

/// The service that an instance of the mesh has in its certificate.
pub(super) fn identity(ServiceEntry { service, .. }: &ServiceEntry) -> &str {
    if service.kind == PROXY { &service.proxy.destination_service_name } else { &service.service }
}

pub(super) fn healthy(reader: &mut InputReader<'_>, name: String, all: &[&ServiceEntry], only_passing: bool) -> Tier {
    let (mut weights, mut unusable) = (BTreeMap::new(), Vec::new());
    for instance in all {
        let weight = weight(instance, only_passing);
        match address(instance) {
            _ if weight == 0 => {}
            Some(address) => {
                let shared: &mut u32 = weights.entry(address).or_default();
                *shared = weight.max(*shared);
            }
            None => unusable.push(&instance.service.id),
        }
    }
    if let Some(id) = unusable.iter().min() {
        reader.warn(format!(
            "{name}: instances such as {id:?} are left out: register them with an IP address and a port"
        ));
    }
    Tier { name, weights }
}

/// 0 if the instance gets no requests.
fn weight(instance: &ServiceEntry, only_passing: bool) -> u32 {
    let mut troubles = instance.checks.iter().filter(|check| check.status != "passing").peekable();
    if troubles.peek().is_none() {
        instance.service.weights.passing.max(1)
    } else if !only_passing && troubles.all(|check| check.status == "warning") {
        instance.service.weights.warning
    } else {
        0
    }
}

/// One host name makes a client reject all endpoints.
fn address(ServiceEntry { node, service, .. }: &ServiceEntry) -> Option<SocketAddr> {
    let host = if service.address.is_empty() { &node.address } else { &service.address };
    let ip: IpAddr = host.trim_matches(['[', ']']).parse().ok()?;
    (service.port > 0).then(|| SocketAddr::new(ip.to_canonical(), service.port))
}

/// With `weighs_localities`, the instances of each weight form a locality, because gRPC's round robin ignores the weights
/// of endpoints.
pub(super) fn assignment(cluster: &str, tiers: Vec<Tier>, weighs_localities: bool) -> ClusterLoadAssignment {
    let (mut endpoints, mut seen, mut priority) = (Vec::new(), BTreeSet::new(), 0);
    for Tier { name, mut weights } in tiers {
        // gRPC rejects an address that two priorities have, and a gap between priorities.
        weights.retain(|address, _| seen.insert(*address));
        if weights.is_empty() {
            continue;
        }
        let divisor = weights.values().map(|weight| u64::from(*weight)).sum::<u64>().div_ceil(WEIGHT_SUM);
        let mut localities: BTreeMap<Option<u32>, (u32, Vec<LbEndpoint>)> = BTreeMap::new();
        for (address, weight) in weights {
            let weight = u64::from(weight).div_ceil(divisor) as u32;
            let (sum, members) = localities.entry(weighs_localities.then_some(weight)).or_default();
            let address = Address::tcp(address.ip().to_string(), address.port());
            members.push(LbEndpoint::at(address, (!weighs_localities).then_some(weight)));
            *sum += weight;
        }
        for (weight, (sum, lb_endpoints)) in localities {
            let sub_zone = weight.map(|weight| format!("weight-{weight}")).unwrap_or_default();
            endpoints.push(LocalityLbEndpoints {
                locality: Some(Locality { zone: name.clone(), sub_zone }),
                lb_endpoints,
                // gRPC ignores a locality without a weight.
                load_balancing_weight: Some(if weighs_localities { sum } else { 1 }),
                priority,
            });
        }
        priority += 1;
    }
    ClusterLoadAssignment { cluster_name: cluster.into(), endpoints }
}
