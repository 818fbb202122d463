//! The scenario with only etcd's clients. Seeds draw these clients beside others, and never the scenario itself.

use super::scenario::Scenario;
use crate::nemesis::FaultKind;
use crate::workload::etcd::locks::EtcdLocks;
use crate::workload::etcd::{CLIENTS, EtcdWorkload};

pub const SCENARIO: Scenario = Scenario {
    name: "etcd",
    about: "etcd's watches, leases and locks move between servers that are cut off, lag and hand over the lead",
    nodes: Some(3),
    features: &[],
    faults: &[
        FaultKind::Partition,
        FaultKind::Hold,
        FaultKind::Latency,
        FaultKind::Reset,
        FaultKind::Pause,
        FaultKind::Transfer,
    ],
    only: &["registers", "etcd", "etcd-locks"],
    shape: |scene| (scene.the::<EtcdWorkload>().clients, scene.the::<EtcdLocks>().clients) = (CLIENTS, 4),
    aim: |_| {},
    weight: 0,
};
