//! The model of the service that subscribers follow: its instances, and what a client must make of them.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use serde_json::{Value, json};

use super::NAME;
use crate::rng::Rng;
use crate::workload::display;

const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 9, 8, 4));
const SLOTS: usize = 4;

/// The addresses that get requests, with their weights.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Assignment(pub BTreeMap<SocketAddr, u64>);

impl Assignment {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Assignment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let endpoints = self.0.iter().map(|(address, weight)| format!("{address} with weight {weight}"));
        write!(f, "the endpoints [{}]", display::listed(endpoints))
    }
}

#[derive(Debug, Clone, Copy)]
struct Instance {
    port: u16,
    status: &'static str,
    passing_weight: u64,
    warning_weight: u64,
}

/// One state of the service. The instance in the first slot passes its check until [`Instances::fail_all`].
#[derive(Debug, Clone)]
pub(super) struct Instances {
    slots: [Option<Instance>; SLOTS],
    /// Each new instance has a new port, so that a part of one state is seldom another state.
    last_port: u16,
}

impl Default for Instances {
    fn default() -> Self {
        let instance =
            |slot| Instance { port: 1 + slot as u16, status: "passing", passing_weight: 1, warning_weight: 1 };
        Instances { slots: std::array::from_fn(|slot| Some(instance(slot))), last_port: SLOTS as u16 }
    }
}

impl Instances {
    /// Adds, replaces or removes one instance, or changes only its check.
    pub fn change(&mut self, rng: &mut Rng) {
        let slot = rng.below(SLOTS as u64) as usize;
        match &mut self.slots[slot] {
            Some(instance) if slot > 0 && rng.chance(600) => {
                instance.status = *rng.pick(&["passing", "warning", "critical"]);
            }
            Some(_) if slot > 0 && rng.chance(600) => self.slots[slot] = None,
            other => {
                self.last_port += 1;
                let (passing_weight, warning_weight) = (rng.between(1, 3), rng.below(2));
                *other = Some(Instance { port: self.last_port, status: "passing", passing_weight, warning_weight });
            }
        }
    }

    pub fn fail_all(&mut self) {
        self.slots.iter_mut().flatten().for_each(|instance| instance.status = "critical");
    }

    pub fn assignment(&self) -> Assignment {
        let weights = self.slots.iter().flatten().filter_map(|instance| {
            let weight = match instance.status {
                "passing" => instance.passing_weight,
                "warning" => instance.warning_weight,
                _ => 0,
            };
            (weight > 0).then_some((SocketAddr::new(ADDRESS, instance.port), weight))
        });
        Assignment(weights.collect())
    }

    /// The body of `/v1/txn` that turns any state of the catalog into this one.
    pub fn transaction(&self) -> Value {
        let mut operations = vec![json!({"Node": {"Verb": "set", "Node": {"Node": NAME, "Address": ADDRESS}}})];
        for (slot, instance) in self.slots.iter().enumerate() {
            let id = format!("{NAME}-{slot}");
            let Some(Instance { port, status, passing_weight, warning_weight }) = instance else {
                let service = json!({"ID": id, "Service": NAME});
                operations.push(json!({"Service": {"Verb": "delete", "Node": NAME, "Service": service}}));
                continue;
            };
            let weights = json!({"Passing": passing_weight, "Warning": warning_weight});
            let service = json!({"ID": id, "Service": NAME, "Port": port, "Weights": weights});
            let check = json!({"Node": NAME, "CheckID": id, "Name": id, "ServiceID": id, "Status": status});
            operations.push(json!({"Service": {"Verb": "set", "Node": NAME, "Service": service}}));
            operations.push(json!({"Check": {"Verb": "set", "Check": check}}));
        }
        operations.into()
    }
}
