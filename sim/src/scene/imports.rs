//! The scenario with nothing but imports. Seeds draw its clients beside others, and never the scenario itself.

use super::scenario::Scenario;
use crate::nemesis::Kind;
use crate::workload::etcd::imports::{CLIENTS, Imports, NAME};

pub const SCENARIO: Scenario = Scenario {
    name: NAME,
    about: "imports from etcd and ZooKeeper are cut over or cancelled, while servers fail and backups return",
    nodes: Some(3),
    features: &[],
    faults: &[Kind::Power, Kind::Kill, Kind::Pause, Kind::Partition, Kind::Reset, Kind::Transfer, Kind::Restore],
    only: &["registers", NAME],
    shape: |scene| scene.the::<Imports>().clients = CLIENTS,
    aim: |_| {},
    weight: 0,
};
