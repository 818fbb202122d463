//! The scenario with nothing but imports. Seeds draw its clients beside others, and never the scenario itself.

use super::scenario::Scenario;
use crate::nemesis::FaultKind;
use crate::workload::etcd::imports::{CLIENTS, EtcdImportsWorkload, NAME};

pub const SCENARIO: Scenario = Scenario {
    name: NAME,
    about: "imports from etcd and ZooKeeper are cut over or cancelled, while servers fail and backups return",
    nodes: Some(3),
    features: &[],
    faults: &[
        FaultKind::Power,
        FaultKind::Kill,
        FaultKind::Pause,
        FaultKind::Partition,
        FaultKind::Reset,
        FaultKind::Transfer,
        FaultKind::Restore,
    ],
    only: &["registers", NAME],
    shape: |scene| scene.the::<EtcdImportsWorkload>().clients = CLIENTS,
    aim: |_| {},
    weight: 0,
};
