//! The scenarios of `cargo jepsen`, which runs real processes in real time. No seed draws them.

use std::time::Duration;

use super::scenario::{AS_DRAWN, Scenario};
use super::{Scene, lasting, managed, patterns};
use crate::nemesis::FaultKind;
use crate::workload::counters::CountersWorkload;
use crate::workload::datacenters::{DatacentersWorkload, Procedures};
use crate::workload::members::MembersWorkload;
use crate::workload::readers::ReadersWorkload;
use crate::workload::registers::RegistersWorkload;
use crate::workload::services::ServicesWorkload;
use crate::world::entropy::Limits;

/// The scenario that `cargo jepsen` runs unless `--scenario` names another.
pub const JEPSEN: &str = "jepsen";

/// Their faults come at the usual pace, because a real process needs some time between two faults.
pub const SCENARIOS: &[Scenario] = &[DEFAULT, REPAIRS, UPGRADES, MANAGED_UPGRADES, TWO_DATACENTERS, HEALTHY_MAJORITY];

/// The workloads that need nothing but HTTP and DNS of real processes.
const WORKLOADS: &[&str] =
    &["registers", "locks", "watchers", "readers", "counters", "services", "members", "freshness"];

pub const DEFAULT: Scenario = Scenario {
    name: JEPSEN,
    about: "the runs of `cargo jepsen`: three servers and a client agent, clients of Consul's API, and many faults",
    nodes: Some(3),
    features: &["agents"],
    faults: &[
        FaultKind::Power,
        FaultKind::Kill,
        FaultKind::Restart,
        FaultKind::Leave,
        FaultKind::Pause,
        FaultKind::Partition,
        FaultKind::Latency,
        FaultKind::Loss,
        FaultKind::Hold,
        FaultKind::Trickle,
        FaultKind::Freeze,
        FaultKind::Sync,
        FaultKind::Full,
        FaultKind::Transfer,
        FaultKind::Clock,
    ],
    only: WORKLOADS,
    shape,
    aim: AS_DRAWN,
    weight: 0,
};

pub const REPAIRS: Scenario = Scenario {
    name: "repairs",
    about: "for `cargo jepsen`: disks fail and return wrong bytes, servers are replaced, and backups are restored",
    nodes: Some(3),
    features: &["agents"],
    faults: &[
        FaultKind::Power,
        FaultKind::Brownout,
        FaultKind::Outage,
        FaultKind::Partition,
        FaultKind::Stuck,
        FaultKind::Fsync,
        FaultKind::Eio,
        FaultKind::Rot,
        FaultKind::Misdirect,
        FaultKind::Replace,
        FaultKind::Destroy,
        FaultKind::Move,
        FaultKind::Grow,
        FaultKind::Restore,
    ],
    only: WORKLOADS,
    shape: |scene| {
        shape(scene);
        scene.spare = 1;
    },
    aim: AS_DRAWN,
    weight: 0,
};

pub const UPGRADES: Scenario = Scenario {
    name: "upgrades",
    about: "for `cargo jepsen`: all nodes begin with the program in QUORATE_OLD, and are upgraded one by one",
    nodes: Some(3),
    features: &["agents"],
    faults: &[FaultKind::Power, FaultKind::Kill, FaultKind::Partition, FaultKind::Transfer, FaultKind::Clock],
    only: WORKLOADS,
    shape,
    aim: patterns::upgrades,
    weight: 0,
};

pub const MANAGED_UPGRADES: Scenario = Scenario {
    name: "managed-upgrades",
    about: "for `cargo jepsen`: the same upgrade in a cluster of init and join tokens, with the errands of `managed`",
    nodes: Some(3),
    features: &["agents"],
    faults: &[FaultKind::Power, FaultKind::Kill, FaultKind::Partition, FaultKind::Transfer, FaultKind::Clock],
    only: &["registers", "locks", "revocations"],
    shape: |scene| {
        shape(scene);
        managed::shape(scene);
        scene.agents = 2;
    },
    aim: patterns::upgrades,
    weight: 0,
};

pub const TWO_DATACENTERS: Scenario = Scenario {
    name: "two-datacenters",
    about: "for `cargo jepsen`: a second datacenter with replicated keys and tokens, whose link is cut",
    nodes: Some(3),
    features: &["agents", "acl", "datacenters"],
    faults: &[
        FaultKind::Power,
        FaultKind::Kill,
        FaultKind::Pause,
        FaultKind::Partition,
        FaultKind::Latency,
        FaultKind::Loss,
        FaultKind::Transfer,
    ],
    only: &["registers", "locks"],
    shape: |scene| {
        shape(scene);
        let datacenters = scene.the::<DatacentersWorkload>();
        (datacenters.others, datacenters.procedures) = (1, Procedures::default());
    },
    aim: AS_DRAWN,
    weight: 0,
};

pub const HEALTHY_MAJORITY: Scenario = Scenario {
    name: "healthy-majority",
    about: "also for `cargo jepsen`: one server has a fault that never ends, and the other two must serve",
    nodes: Some(3),
    features: &["agents", lasting::FEATURE],
    faults: &[FaultKind::Kill],
    only: &["registers", "locks"],
    shape,
    aim: AS_DRAWN,
    weight: 0,
};

/// A cluster and clients that one machine can run in real time.
fn shape(scene: &mut Scene) {
    (scene.agents, scene.the::<MembersWorkload>().clients) = (1, 1);
    scene.the::<RegistersWorkload>().padding = 0;
    scene.the::<CountersWorkload>().clients = 3;
    scene.the::<ReadersWorkload>().clients = 2;
    scene.limits = Limits::Real;
    scene.the::<ServicesWorkload>().programs = 2;
    // fjall needs more time for a checkpoint than the simulated store.
    scene.setup.checkpoint_every = scene.setup.checkpoint_every.max(Duration::from_secs(1));
    (scene.spare, scene.jitter, scene.latency) = (0, 0, Duration::from_millis(5));
}
