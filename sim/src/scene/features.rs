//! The features of a cluster. Each seed draws each of them by itself, so a sweep has every combination.
//!
//! A new feature is a row of [`FEATURES`].

use std::time::Duration;

use super::{Scene, SceneOptions, fault_points, lasting, model, short};
use crate::nemesis::{Fault, FaultKind, FaultTarget, PlannedFault};
use crate::node::{Autopilot, Timeouts};
use crate::rng::Rng;
use crate::workload::datacenters::DatacentersWorkload;
use crate::workload::majority::MajorityWorkload;
use crate::workload::registers::RegistersWorkload;
use crate::workload::{misconfigured, quota};
use crate::world::entropy::Limits;

/// The feature whose runs end with `run/catch_up.rs` and `run/truncation.rs`.
pub const SLOW_FOLLOWER: &str = "slow-follower";

/// Something that a cluster has or has not.
#[derive(Debug)]
pub struct Feature {
    /// As `--enable` and `--disable` name it.
    pub name: &'static str,
    /// The share of the seeds that draw it.
    pub percent: u64,
    /// What it is.
    pub about: &'static str,
    /// Turns it on, and draws its settings.
    pub enable: fn(&mut Scene, &mut Rng),
}

const fn row(name: &'static str, percent: u64, about: &'static str, enable: fn(&mut Scene, &mut Rng)) -> Feature {
    Feature { name, percent, about, enable }
}

/// All of them.
pub const FEATURES: &[Feature] = &[
    row("agents", 50, "one to four client agents, which need gossip", agents),
    row("gossip", 35, "nodes find each other by gossip", |scene, _| scene.setup.gossip = true),
    row("acl", 50, "access control with default deny, and rights that change", |scene, _| scene.setup.access = true),
    row("encryption", 20, "nodes encrypt their traffic", |scene, _| scene.setup.encrypted = true),
    row("autopilot", 25, "autopilot has another cleanup_dead_servers and min_quorum, and acts in seconds", autopilot),
    row("mixed-versions", 12, "servers begin as the previous release, and most are upgraded under faults", versions),
    row("short-timeouts", 40, "tokens, queries and failed nodes time out within a run; down_policy varies", timeouts),
    row("lease-reads", 40, "the leader answers default reads alone", |scene, _| scene.setup.lease_reads = true),
    row("dns-cache", 30, "client agents cache DNS answers", |scene, _| scene.setup.dns_cache = true),
    row("max-stale", 25, "discovery accepts old data up to a bound", |scene, rng| {
        scene.setup.max_stale = Some(time(rng, 0, 2))
    }),
    row("session-limit", 20, "a client has at most 40 sessions", |scene, _| scene.setup.sessions_per_client = Some(40)),
    row("read-replica", 10, "a server joins later, and gets no vote", read_replica),
    row("datacenters", 15, "one or two other datacenters, whose links fail; promotions and rebuilds", datacenters),
    row(quota::NAME, 8, "the storage quota is full for a while", |scene, _| scene.setup.fills_quota = true),
    row(misconfigured::NAME, 10, "with acl, a server joins or restarts without it in its file", misconfigure),
    row(fault_points::FEATURE, 50, "a few retries, hand-overs or steps of a sync often fail or stall", |_, _| {}),
    row(SLOW_FOLLOWER, 12, "the log is small, and at last a follower must catch up over a slow link", slow_follower),
    row(lasting::FEATURE, 12, "faults outside a majority never end, and this majority must serve", lasting::enable),
    row(lasting::IDLE, 30, "with lasting-faults, most clients stay away", |scene, _| {
        scene.the::<MajorityWorkload>().set_idle()
    }),
    row(short::LONG, 2, "up to five servers, most kinds of clients at once, and faults for 15 to 35 s", |_, _| {}),
    row(model::FEATURE, 35, "the scenario is model or model-under-faults, without scripted clients", model::enable),
];

impl Feature {
    /// Whether a run has it, and the random stream for its settings.
    pub fn draw(&self, seed: u64, options: &SceneOptions) -> (bool, Rng) {
        let mut rng = Rng::named(seed, &format!("feature/{}", self.name));
        let drawn = rng.chance(self.percent * 10);
        let usual = options.scenario.map_or(drawn, |scenario| scenario.features.contains(&self.name));
        let needs_gossip = self.name == "agents" && options.features.get("gossip") == Some(&false);
        (options.features.get(self.name).copied().unwrap_or(usual && !needs_gossip), rng)
    }

    /// The name of a feature.
    ///
    /// # Errors
    /// With the names that there are.
    pub fn find(name: &str) -> Result<&'static str, String> {
        let names = || FEATURES.iter().map(|feature| feature.name);
        names()
            .find(|known| *known == name)
            .ok_or_else(|| format!("there are: {}", names().collect::<Vec<_>>().join(", ")))
    }
}

/// A time between so many seconds, and above zero.
fn time(rng: &mut Rng, min: u64, max: u64) -> Duration {
    Duration::from_millis(rng.between(min * 1_000 + 1, max * 1_000))
}

fn agents(scene: &mut Scene, rng: &mut Rng) {
    scene.setup.gossip = true;
    // A scenario may have its own number.
    if scene.agents == 0 {
        scene.agents = *rng.pick(if scene.is_short { &[1, 1, 1, 2, 2, 3] } else { &[1, 2, 2, 3, 3, 4] });
    }
}

/// The majority must do without the follower, and large values would fill the small log.
fn slow_follower(scene: &mut Scene, _: &mut Rng) {
    if scene.initial_servers >= 3 && scene.the::<RegistersWorkload>().padding == 0 {
        scene.limits = Limits::Scaled;
        // More entries would spare the follower its snapshot.
        scene.setup.trailing = scene.setup.trailing.min(5);
    }
}

/// A scenario with a pattern of faults decides itself whether a server joins.
fn read_replica(scene: &mut Scene, rng: &mut Rng) {
    scene.setup.read_replica = true;
    if scene.scenario.is_none_or(|scenario| scenario.name == model::UNDER_FAULTS) {
        scene.spare = 1;
        let at = time(rng, 4, 12);
        scene.draw.plan.push(PlannedFault { at, until: at, fault: Fault::of(FaultKind::Grow, scene.initial_servers) });
    }
}

fn autopilot(scene: &mut Scene, rng: &mut Rng) {
    let (cleanup, min_quorum) = (rng.chance(800), *rng.pick(&[0, 0, 3, 4]));
    scene.setup.autopilot = Some(Autopilot { cleanup, min_quorum, stabilization: time(rng, 2, 5) });
}

/// An old server that is removed could not return after the others have raised the version. So all are upgraded, or none.
fn versions(scene: &mut Scene, rng: &mut Rng) {
    if rng.chance(300) {
        scene.setup.old_servers = scene.initial_servers;
        return;
    }
    for node_index in 0..rng.between(1, scene.initial_servers as u64) as usize {
        let at = rng.within(scene.span);
        scene.draw.plan.push(PlannedFault { at, until: at, fault: Fault::of(FaultKind::Upgrade, node_index) });
    }
}

fn timeouts(scene: &mut Scene, rng: &mut Rng) {
    scene.setup.timeouts = Some(Timeouts {
        token_ttl: time(rng, 0, 3),
        down_policy: rng.pick::<&str>(&["extend-cache", "async-cache", "deny", "allow"]),
        max_query_time: time(rng, 5, 12),
        reconnect: time(rng, 20, 30),
    });
}

/// The file changes once the cluster has access control, and counts from the next start of its server.
fn misconfigure(scene: &mut Scene, rng: &mut Rng) {
    let joins = scene.spare > 0 && rng.chance(600);
    let node_index = if joins { scene.initial_servers } else { rng.below(scene.initial_servers as u64) as usize };
    scene.setup.misconfigured = Some(node_index);
    let at = time(rng, 4, 12);
    let (kind, until) = if joins { (FaultKind::Grow, at) } else { (FaultKind::Kill, at + time(rng, 0, 2)) };
    scene.draw.plan.push(PlannedFault { at, until, fault: Fault::of(kind, node_index) });
}

/// Each has a site of its own. Its link is cut again and again: in both directions or in one, from all servers or some.
fn datacenters(scene: &mut Scene, rng: &mut Rng) {
    scene.setup.federated = true;
    scene.datacenters = scene.the::<DatacentersWorkload>().others as usize;
    scene.sites += scene.datacenters;
    for site in (scene.sites - scene.datacenters..scene.sites).map(FaultTarget::Site) {
        let mut at = time(rng, 2, 10);
        while at < scene.span.min(Duration::from_secs(60)) {
            let (until, some) = (at + time(rng, 0, 14), rng.chance(250));
            let (there, back) = *rng.pick(&[(true, true), (true, true), (true, false), (false, true)]);
            let servers: Vec<FaultTarget> = (0..scene.servers())
                .filter(|node_index| *node_index == 0 || !some || rng.chance(500))
                .map(FaultTarget::Node)
                .collect();
            let out = servers.iter().filter(|_| there).map(|server| (site, *server));
            let cuts = out.chain(servers.iter().filter(|_| back).map(|server| (*server, site))).collect();
            scene.draw.plan.push(PlannedFault { at, until, fault: Fault { cuts, ..Fault::leader_alone() } });
            at = until + time(rng, 2, 8);
        }
    }
}
