//! The scenario with only the clients of xDS. Seeds draw these clients beside others, and never the scenario itself.

use super::scenario::Scenario;
use crate::nemesis::FaultKind;
use crate::workload::xds::{CLIENTS, XdsWorkload};

pub const SCENARIO: Scenario = Scenario {
    name: "xds",
    about: "gRPC clients follow a service at servers and client agents that are cut off, paused and restarted",
    nodes: Some(3),
    features: &["agents"],
    faults: &[
        FaultKind::Partition,
        FaultKind::Hold,
        FaultKind::Reset,
        FaultKind::Pause,
        FaultKind::Kill,
        FaultKind::Transfer,
    ],
    only: &["registers", "xds"],
    shape: |scene| scene.the::<XdsWorkload>().clients = CLIENTS,
    aim: |_| {},
    weight: 0,
};
