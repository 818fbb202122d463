//! Scenarios: few kinds of faults, often or in a pattern, and the clients that they matter most for.
//!
//! Many seeds draw one of the model's (`model.rs`). Of the other seeds without lasting faults, the share `WITH_SCENARIO`
//! draws one by its weight, and draws features and further clients as all seeds do.
//! A scenario that is requested by its name has only its own features and clients.
//!
//! The scenarios for benchmarks, for crowds and for real processes run only if `--scenario` names them.

use std::time::Duration;

use quorate::limits;

pub use super::real::JEPSEN;
use super::shapes::{crowd, new_servers};
use super::{Scene, drills, etcd, example, imports, managed, model, patterns, real, small, xds};
use crate::nemesis::FaultKind;
use crate::rng::Rng;
use crate::workload::consul_locks::{self, ConsulLocks};
use crate::workload::counters::CountersWorkload;
use crate::workload::crowd::CrowdWorkload;
use crate::workload::freshness::FreshnessWorkload;
use crate::workload::generated::GeneratedWorkload;
use crate::workload::locks::LocksWorkload;
use crate::workload::members::MembersWorkload;
use crate::workload::readers::ReadersWorkload;
use crate::workload::registers::RegistersWorkload;
use crate::workload::rights::Rights;
use crate::workload::services::ServicesWorkload;
use crate::workload::watchers::WatchersWorkload;
use crate::workload::zookeeper::{self, ZooKeeperWorkload};
use crate::world::entropy::Limits;

/// A kind of run.
#[derive(Debug)]
pub struct Scenario {
    /// As `--scenario` names it.
    pub name: &'static str,
    /// What it is for.
    pub about: &'static str,
    /// Servers, unless somebody says otherwise.
    pub nodes: Option<usize>,
    /// Its features when it is requested by its name.
    pub features: &'static [&'static str],
    /// Kinds of faults that may happen.
    pub faults: &'static [FaultKind],
    /// The workloads that play, by their names: [`ALL`], or a few.
    pub only: &'static [&'static str],
    /// What else is not left to the seed.
    pub shape: fn(&mut Scene),
    /// Which of the faults that were drawn happen, and how exactly.
    pub aim: fn(&mut Scene),
    /// How often seeds draw it, compared with the others. The model's two have a feature instead.
    pub weight: usize,
}

/// Every workload plays, also those to come.
const ALL: &[&str] = &[];

/// The faults happen as they were drawn.
pub(super) const AS_DRAWN: fn(&mut Scene) = |_| {};

/// Faults of networks and machines that are over soon.
const USUAL: &[FaultKind] = &[
    FaultKind::Power,
    FaultKind::Kill,
    FaultKind::Restart,
    FaultKind::Pause,
    FaultKind::Partition,
    FaultKind::Latency,
    FaultKind::Reset,
    FaultKind::Clock,
];

/// The scenario for measuring the simulator, at the pace of a run without a name.
const SPEED: &str = "speed";

/// Who plays where many nodes gossip: as few others as possible.
const CROWD: &[&str] = &["registers", "crowd"];

/// All of them.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "lock-under-partition",
        about: "many lockers on one lock, while servers are cut off, stand still and hand over the lead",
        nodes: Some(3),
        features: &[],
        faults: &[
            FaultKind::Partition,
            FaultKind::Hold,
            FaultKind::Pause,
            FaultKind::Freeze,
            FaultKind::Kill,
            FaultKind::Transfer,
            FaultKind::Clock,
            FaultKind::Restore,
        ],
        only: &["registers", "locks", "watchers", "readers", "counters", "etcd-locks"],
        shape: |scene| {
            let locks = scene.the::<LocksWorkload>();
            (locks.lockers, locks.locks) = (8, 1);
            scene.the::<RegistersWorkload>().clients = 2;
            scene.the::<WatchersWorkload>().clients = 1;
            scene.spare = 0;
        },
        aim: AS_DRAWN,
        weight: 3,
    },
    Scenario {
        name: "zookeeper",
        about: "ZooKeeper's clients move between servers that are cut off, lag and hand over the lead",
        nodes: Some(3),
        features: &[],
        faults: &[
            FaultKind::Partition,
            FaultKind::Hold,
            FaultKind::Latency,
            FaultKind::Reset,
            FaultKind::Kill,
            FaultKind::Transfer,
            FaultKind::Restore,
        ],
        only: &["generated", "registers", "zookeeper"],
        shape: |scene| {
            (scene.the::<ZooKeeperWorkload>().clients, scene.the::<RegistersWorkload>().clients) =
                (zookeeper::RIVALS, 1)
        },
        aim: AS_DRAWN,
        weight: 1,
    },
    Scenario {
        name: "elections",
        about: "whoever leads is cut off, and machines lose power while their votes and entries are not synced",
        nodes: Some(3),
        features: &[],
        faults: &[
            FaultKind::Partition,
            FaultKind::Brownout,
            FaultKind::Power,
            FaultKind::Sync,
            FaultKind::Transfer,
            FaultKind::Trap,
        ],
        only: &["registers", "locks", "watchers", "readers", "counters"],
        shape: |scene| {
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.padding) = (6, 0);
            scene.the::<LocksWorkload>().lockers = 2;
            scene.the::<WatchersWorkload>().clients = 1;
            scene.spare = 0;
        },
        aim: AS_DRAWN,
        weight: 3,
    },
    Scenario {
        name: "hand-overs",
        about: "counters under locks that pass on all the time, from clients that stand still between read and write",
        nodes: Some(3),
        features: &[],
        faults: &[
            FaultKind::Partition,
            FaultKind::Pause,
            FaultKind::Kill,
            FaultKind::Power,
            FaultKind::Transfer,
            FaultKind::Clock,
        ],
        only: &["registers", "counters"],
        shape: |scene| {
            let counters = scene.the::<CountersWorkload>();
            (counters.clients, counters.locks, counters.pauses) = (24, 8, 10);
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.padding) = (1, 0);
            (scene.spare, scene.latency) = (0, Duration::from_millis(2));
        },
        aim: AS_DRAWN,
        weight: 1,
    },
    Scenario {
        name: "hand-over-stalls",
        about: "stale readers ask servers that have handed over the lead, and whose disks keep them from stepping down",
        nodes: Some(3),
        features: &[],
        faults: &[
            FaultKind::Transfer,
            FaultKind::Stuck,
            FaultKind::Sync,
            FaultKind::Brownout,
            FaultKind::Slow,
            FaultKind::Restart,
        ],
        only: &["registers", "freshness"],
        shape: |scene| {
            scene.the::<FreshnessWorkload>().clients = 10;
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.padding) = (1, 0);
            (scene.spare, scene.latency) = (0, Duration::from_millis(5));
        },
        aim: AS_DRAWN,
        weight: 2,
    },
    Scenario {
        name: "held-leaders",
        about: "whoever leads is held up while somebody else is elected, and readers come to it before it learns of that",
        nodes: Some(3),
        features: &[],
        faults: &[FaultKind::Hold],
        only: &["registers"],
        shape: |scene| {
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.keys, registers.pairs, registers.machines) = (12, 1, 0, 0);
            // An entry must be on its way when the connections stop, but a write to the held leader would hide what it does not
            // know; a reader must be there in time to find out.
            (registers.reads, registers.waits, registers.turns) = (700, 0, 200);
            (registers.pause, registers.padding) = (Duration::from_millis(10), 0);
            scene.spare = 0;
            // Many responses are on their way when the connections stop; and once they go on, responses to what is sent
            // then, which bring the news, are not back before those that were held.
            (scene.latency, scene.late) = (Duration::from_millis(100), None);
        },
        aim: patterns::held_leaders,
        weight: 2,
    },
    Scenario {
        name: "forgotten-votes",
        about: "whoever leads is cut off while a voter's disk stands still; who was elected is cut off when the voter loses power",
        nodes: Some(3),
        features: &[],
        faults: &[FaultKind::Brownout],
        only: &["registers", "readers"],
        shape: |scene| {
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.padding) = (6, 0);
            scene.spare = 0;
        },
        aim: patterns::forgotten_votes,
        weight: 2,
    },
    Scenario {
        name: "lost-majority",
        about: "two of three servers are killed under writes, and stay away for longer than a request waits for a leader",
        nodes: Some(3),
        features: &[],
        faults: &[FaultKind::Kill],
        only: &["registers", "readers"],
        shape: |scene| {
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.reads, registers.waits, registers.abandons) = (9, 200, 0, 0);
            (registers.pause, registers.padding) = (Duration::from_millis(10), 0);
            scene.spare = 0;
        },
        aim: patterns::lost_majority,
        weight: 2,
    },
    Scenario {
        name: "old-disks",
        about: "two servers are cut off while the others acknowledge; when they are back, one of those has its old data, and the leader is cut off",
        nodes: Some(5),
        features: &[],
        faults: &[FaultKind::Copy, FaultKind::Rollback],
        only: &["registers", "readers"],
        shape: |scene| {
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.padding) = (6, 0);
            scene.spare = 0;
        },
        aim: patterns::old_disks,
        weight: 2,
    },
    Scenario {
        name: "slow-restores",
        about: "the last entry of a restore waits for a slow sync, under a lock that many want right afterwards",
        nodes: Some(1),
        features: &[],
        faults: &[FaultKind::Restore],
        only: &["registers", "locks"],
        shape: |scene| {
            let locks = scene.the::<LocksWorkload>();
            (locks.lockers, locks.locks) = (6, 1);
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.padding) = (1, 0);
            scene.spare = 0;
        },
        aim: patterns::slow_restores,
        weight: 2,
    },
    Scenario {
        name: "restores",
        about: "backups are taken and restored, under locks and readers, while servers fail and hand over the lead",
        nodes: None,
        features: &[],
        faults: &[
            FaultKind::Restore,
            FaultKind::Restart,
            FaultKind::Kill,
            FaultKind::Power,
            FaultKind::Pause,
            FaultKind::Partition,
            FaultKind::Transfer,
            FaultKind::Sync,
            FaultKind::Trap,
        ],
        only: ALL,
        shape: |scene| {
            scene.the::<RegistersWorkload>().padding = 0;
            scene.the::<LocksWorkload>().lockers = 4;
            let readers = scene.the::<ReadersWorkload>();
            readers.clients = readers.clients.max(1);
        },
        aim: AS_DRAWN,
        weight: 3,
    },
    Scenario {
        name: "catch-up",
        about: "servers fall behind again and again, and come back by snapshot while they take checkpoints of their own",
        nodes: Some(3),
        features: &[],
        faults: &[
            FaultKind::Partition,
            FaultKind::Pause,
            FaultKind::Slow,
            FaultKind::Hold,
            FaultKind::Kill,
            FaultKind::Power,
            FaultKind::Sync,
            FaultKind::Checkpoint,
            FaultKind::Trap,
        ],
        only: ALL,
        shape: |scene| {
            // Seldom enough that a server that was away for a moment has one to take when the leader's snapshot comes.
            (scene.setup.checkpoint_every, scene.setup.trailing) = (Duration::from_millis(1_000), 1);
            scene.late = Some(Duration::from_millis(400));
            let registers = scene.the::<RegistersWorkload>();
            (registers.pause, registers.padding) = (Duration::from_millis(5), 0);
        },
        aim: AS_DRAWN,
        weight: 3,
    },
    Scenario {
        name: "bad-disks",
        about: "large values, short logs, and everything that a disk does to them",
        nodes: None,
        features: &[],
        faults: &[
            FaultKind::Power,
            FaultKind::Kill,
            FaultKind::Sync,
            FaultKind::Stuck,
            FaultKind::Brownout,
            FaultKind::Fsync,
            FaultKind::Eio,
            FaultKind::Full,
            FaultKind::Checkpoint,
            FaultKind::Rot,
            FaultKind::Misdirect,
            FaultKind::Trap,
        ],
        only: ALL,
        shape: |scene| {
            scene.the::<RegistersWorkload>().padding = 60_000;
            scene.setup.checkpoint_every = Duration::from_millis(800);
            scene.setup.trailing = 20;
        },
        aim: AS_DRAWN,
        weight: 2,
    },
    Scenario {
        name: "new-servers",
        about: "servers are removed, lost, moved and added, while the usual things go wrong",
        nodes: None,
        features: &[],
        faults: &[
            FaultKind::Replace,
            FaultKind::Destroy,
            FaultKind::Move,
            FaultKind::Grow,
            FaultKind::Transfer,
            FaultKind::Kill,
            FaultKind::Power,
            FaultKind::Partition,
            FaultKind::Rot,
            FaultKind::Trap,
        ],
        only: ALL,
        shape: new_servers,
        aim: |scene| if scene.spare == 2 { patterns::joint_change(scene) } else { patterns::missed_joins(scene) },
        weight: 3,
    },
    Scenario {
        name: "services",
        about: "programs register, fail and are looked for, while their agents go away and the lead changes hands",
        nodes: None,
        features: &[],
        faults: &[
            FaultKind::Power,
            FaultKind::Brownout,
            FaultKind::Kill,
            FaultKind::Restart,
            FaultKind::Pause,
            FaultKind::Partition,
            FaultKind::Hold,
            FaultKind::Late,
            FaultKind::Loss,
            FaultKind::Transfer,
            FaultKind::Sync,
            FaultKind::Eio,
            FaultKind::Full,
            FaultKind::Memory,
            FaultKind::Restore,
            FaultKind::Replace,
            FaultKind::Trap,
        ],
        only: &["registers", "services", "freshness"],
        shape: |scene| {
            scene.the::<ServicesWorkload>().programs = 4;
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.padding) = (1, 0);
            scene.spare = 0;
        },
        aim: AS_DRAWN,
        weight: 3,
    },
    Scenario {
        name: "agents",
        about: "programs and readers at client agents, which fail, leave and return, while the gossip between nodes is cut",
        nodes: None,
        features: &["agents"],
        faults: &[
            FaultKind::Power,
            FaultKind::Kill,
            FaultKind::Restart,
            FaultKind::Pause,
            FaultKind::Partition,
            FaultKind::Hold,
            FaultKind::Loss,
            FaultKind::Latency,
            FaultKind::Clock,
            FaultKind::Move,
            FaultKind::Transfer,
            FaultKind::Replace,
            FaultKind::Leave,
            FaultKind::Outage,
            FaultKind::Restore,
            FaultKind::Trap,
        ],
        only: &["registers", "locks", "services", "members"],
        shape: |scene| {
            scene.the::<MembersWorkload>().clients = 1;
            scene.the::<ServicesWorkload>().programs = 4;
            scene.the::<LocksWorkload>().lockers = 2;
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.padding) = (3, 0);
            scene.spare = 0;
        },
        aim: AS_DRAWN,
        weight: 3,
    },
    Scenario {
        name: "isolated-host",
        about: "in calm, one of five client agents is cut off for 8 to 15 s, while the others have sessions without a TTL",
        nodes: Some(1),
        features: &["agents"],
        faults: &[],
        only: &["registers", "members"],
        shape: |scene| {
            (scene.agents, scene.the::<MembersWorkload>().clients) = (5, 1);
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.padding) = (1, 0);
            scene.spare = 0;
        },
        aim: AS_DRAWN,
        weight: 0,
    },
    Scenario {
        name: "lost-answers",
        about: "many clients write through client agents, whose connections to the servers break before the answers come",
        nodes: Some(3),
        features: &["agents"],
        faults: &[FaultKind::Reset, FaultKind::Kill],
        only: &["registers"],
        shape: |scene| {
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.keys, registers.pairs, registers.machines) = (12, 2, 0, 0);
            (registers.reads, registers.waits, registers.abandons) = (400, 0, 0);
            (registers.pause, registers.padding) = (Duration::from_millis(10), 0);
            (scene.spare, scene.latency) = (0, Duration::from_millis(25));
        },
        aim: patterns::at_servers,
        weight: 2,
    },
    Scenario {
        name: "broken-links",
        about: "single links between servers stay broken, so the leader does not hear a server that the others hear",
        nodes: Some(5),
        features: &["gossip"],
        faults: &[FaultKind::Partition],
        only: &["registers"],
        shape: |scene| {
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.padding) = (2, 0);
            scene.spare = 0;
        },
        aim: patterns::broken_links,
        weight: 1,
    },
    Scenario {
        name: "failed-nodes",
        about: "a node is away until the others have marked it as failed, while a server is down or the leader is cut off",
        nodes: None,
        features: &["agents"],
        faults: &[FaultKind::Power, FaultKind::Kill, FaultKind::Pause, FaultKind::Hold, FaultKind::Partition],
        only: &["registers", "locks", "freshness", "services", "members", "bystanders"],
        shape: |scene| {
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.padding) = (2, 0);
            scene.span += Duration::from_secs(10);
        },
        aim: patterns::failures,
        weight: 5,
    },
    Scenario {
        name: "long-outage",
        about: "a node or all servers are away for a minute or so, or for longer than every timeout of the product",
        nodes: None,
        features: &["agents", "short-timeouts"],
        faults: &[FaultKind::Power, FaultKind::Pause, FaultKind::Partition, FaultKind::Freeze],
        only: ALL,
        shape: |scene| {
            let mut rng = Rng::named(scene.seed, "outage/length");
            let (some, all) = (Duration::from_secs(rng.between(25, 90)), limits::TOMBSTONE_TTL.mul_f64(1.1));
            scene.span = if rng.chance(250) { all } else { some } + 2 * patterns::AROUND_OUTAGE;
            scene.tick = Duration::from_millis(10);
        },
        aim: patterns::long_outage,
        weight: 4,
    },
    Scenario {
        name: small::NAME,
        about: "a few clients of all three protocols, with locks, under partitions and crashes: the seeds below 10",
        nodes: Some(3),
        features: &[],
        faults: small::FAULTS,
        only: &["generated", "registers", "locks", "etcd-locks", "zookeeper"],
        shape: small::shape,
        aim: AS_DRAWN,
        weight: 0,
    },
    Scenario {
        name: model::ALONE,
        about: "only generated requests, on one server without faults: the model must explain every failure, too",
        nodes: Some(1),
        features: &["acl"],
        faults: &[],
        only: &["generated"],
        shape: model::alone,
        aim: AS_DRAWN,
        weight: 0,
    },
    Scenario {
        name: model::UNDER_FAULTS,
        about: "generated requests from many clients, and services at agents, in a cluster with a few kinds of faults",
        nodes: None,
        features: &["agents", "acl"],
        faults: &[
            FaultKind::Power,
            FaultKind::Brownout,
            FaultKind::Kill,
            FaultKind::Restart,
            FaultKind::Pause,
            FaultKind::Slow,
            FaultKind::Late,
            FaultKind::Call,
            FaultKind::Partition,
            FaultKind::Latency,
            FaultKind::Reset,
            FaultKind::Hold,
            FaultKind::Sync,
            FaultKind::Stuck,
            FaultKind::Full,
            FaultKind::Memory,
            FaultKind::Clock,
            FaultKind::Transfer,
            FaultKind::Replace,
            FaultKind::Grow,
            FaultKind::Restore,
            FaultKind::Trap,
        ],
        only: &["generated", "services"],
        shape: model::under_faults,
        aim: model::few_faults,
        weight: 0,
    },
    managed::SCENARIO,
    drills::SCENARIO,
    imports::SCENARIO,
    etcd::SCENARIO,
    xds::SCENARIO,
    Scenario {
        name: "crowd",
        about: "200 nodes that only gossip, to which nothing happens: how soon they know each other, and of a death",
        nodes: Some(3),
        features: &["gossip"],
        faults: &[],
        only: CROWD,
        shape: |scene| crowd(scene, 200),
        aim: AS_DRAWN,
        weight: 0,
    },
    Scenario {
        name: "large-crowd",
        about: "the same with 1,000",
        nodes: Some(3),
        features: &["gossip"],
        faults: &[],
        only: CROWD,
        shape: |scene| crowd(scene, 1_000),
        aim: AS_DRAWN,
        weight: 0,
    },
    Scenario {
        name: "restless-crowd",
        about: "50 nodes that only gossip die, leave and return, while sites stand still and the network fails",
        nodes: Some(3),
        features: &["gossip"],
        faults: &[
            FaultKind::Partition,
            FaultKind::Freeze,
            FaultKind::Loss,
            FaultKind::Latency,
            FaultKind::Pause,
            FaultKind::Kill,
            FaultKind::Clock,
        ],
        only: CROWD,
        shape: |scene| {
            crowd(scene, 50);
            scene.the::<CrowdWorkload>().mortal = true;
        },
        aim: AS_DRAWN,
        weight: 0,
    },
    real::DEFAULT,
    real::REPAIRS,
    real::UPGRADES,
    real::MANAGED_UPGRADES,
    real::TWO_DATACENTERS,
    real::HEALTHY_MAJORITY,
    Scenario {
        name: "encrypted",
        about: "servers share a key, and encrypt what they say to each other",
        nodes: Some(3),
        features: &["encryption"],
        faults: USUAL,
        only: ALL,
        shape: |_| {},
        aim: AS_DRAWN,
        weight: 0,
    },
    Scenario {
        name: "rights",
        about: "rights are given and taken while they are used, by way of servers that are behind, cut off or gone",
        nodes: Some(3),
        features: &["agents", "acl"],
        faults: &[
            FaultKind::Power,
            FaultKind::Kill,
            FaultKind::Restart,
            FaultKind::Pause,
            FaultKind::Slow,
            FaultKind::Late,
            FaultKind::Call,
            FaultKind::Partition,
            FaultKind::Hold,
            FaultKind::Latency,
            FaultKind::Reset,
            FaultKind::Trickle,
            FaultKind::Sync,
            FaultKind::Clock,
            FaultKind::Transfer,
        ],
        only: &["generated", "registers", "rights", "minority"],
        shape: |scene| {
            scene.the::<Rights>().clients = 3;
            scene.the::<GeneratedWorkload>().pause = 20;
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.padding) = (1, 0);
            scene.spare = 0;
        },
        aim: AS_DRAWN,
        weight: 2,
    },
    Scenario {
        name: consul_locks::NAME,
        about: "clients of Consul watch their locks at servers and client agents, which are cut off",
        nodes: Some(3),
        features: &["agents"],
        faults: &[FaultKind::Partition, FaultKind::Pause, FaultKind::Freeze, FaultKind::Kill, FaultKind::Transfer],
        only: &[consul_locks::NAME],
        shape: |scene| {
            let holders = scene.the::<ConsulLocks>();
            (holders.clients, holders.cuts_off) = (2, true);
            scene.spare = 0;
        },
        aim: AS_DRAWN,
        weight: 0,
    },
    Scenario {
        name: SPEED,
        about: "three servers and four clients, to measure the simulator itself",
        nodes: Some(3),
        features: &[],
        faults: USUAL,
        only: &["registers"],
        shape: |scene| {
            let registers = scene.the::<RegistersWorkload>();
            (registers.clients, registers.pause, registers.padding) = (4, Duration::from_millis(2), 0);
            (registers.abandons, registers.hurry) = (1000, Duration::from_secs(1));
            (registers.reads, registers.waits, registers.pairs, registers.machines) = (800, 0, 0, 0);
            (scene.sites, scene.headquarters, scene.spare) = (1, false, 0);
            scene.limits = Limits::Real;
            // A message to a host whose turn in a step is still to come arrives in the same step: as many operations with half
            // the steps. The receiver's clock may then be behind the sender's by a step, which no client of this scenario can
            // tell: all of them are on one host.
            (scene.tick, scene.latency, scene.jitter) = (Duration::from_millis(7), Duration::ZERO, 0);
        },
        aim: AS_DRAWN,
        weight: 0,
    },
];

impl PartialEq for Scenario {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Scenario {
    /// Draws one, by their weights.
    pub fn draw(rng: &mut Rng) -> &'static Self {
        let lots = SCENARIOS.iter().flat_map(|scenario| std::iter::repeat_n(scenario, scenario.weight));
        rng.pick::<&Self>(&lots.collect::<Vec<_>>())
    }

    /// Whether its faults come more often than in a run without a name.
    pub fn is_focused(&self) -> bool {
        !real::SCENARIOS.contains(self)
            && ![SPEED, example::NAME, model::UNDER_FAULTS, managed::NAME, drills::NAME].contains(&self.name)
    }

    /// The one of this name.
    ///
    /// # Errors
    /// With the names that there are.
    pub fn find(name: &str) -> Result<&'static Self, String> {
        let names = || SCENARIOS.iter().map(|scenario| scenario.name).collect::<Vec<_>>().join(", ");
        let found = SCENARIOS.iter().find(|scenario| scenario.name == name);
        found.ok_or_else(|| format!("there are: {}", names()))
    }
}

#[cfg(test)]
mod tests;
