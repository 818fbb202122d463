//! Faults that last. The seed draws a majority of the servers, and a moment from which nothing happens to it. From then
//! on the other servers have faults that do not end while the clients work, and the majority must serve (R9).
//!
//! The cluster has three or five servers. After the first 6 to 10 s, each server outside the majority has one or two of
//! these faults until the clients stop, at least 30 s later:
//!
//! - Its disk is full, stuck or slow, or its checkpoints fail.
//! - Its links to some nodes or to all are slow, throttled or partitioned, in both directions or in one.
//! - The server is slow, paused or off, or its connections are frozen. Partitions, pauses and stuck disks can be
//!   intermittent.
//!
//! In two of three runs, a server that will be faulty is first made the leader. In about a third of the runs, the links
//! between all servers have up to 300 ms of latency.
//!
//! Steady writes keep a leader in office even if its heartbeats are broken, and so can hide a bug. With `idle`, the
//! clients of the majority therefore pause for 5 to 12 s, and other workloads run only if a feature needs them. Each
//! server outside the majority then has a network fault. With any other feature, every workload can run.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Scene;
use crate::nemesis::{Fault, FaultKind, PlannedFault, ROUND_TRIP};
use crate::rng::Rng;
use crate::workload::majority::{BOUND, MajorityWorkload};
use crate::workload::quota::QuotaWorkload;
use crate::world::entropy::Limits;

/// The name of the feature.
pub const FEATURE: &str = "lasting-faults";
/// The feature that leaves out most clients. Entries do the work of heartbeats, so steady writes hide broken ones.
pub const IDLE: &str = "idle";
/// The time before the faults, the time that a disk or a log takes to fill, and the bound of the guarantee.
pub(super) const STORM: Duration = BOUND.saturating_add(Duration::from_secs(20));

/// Draws the majority.
pub(super) fn enable(scene: &mut Scene, rng: &mut Rng) {
    let mut initial_servers: Vec<usize> = (0..scene.initial_servers).collect();
    initial_servers.sort_by_cached_key(|_| rng.u64());
    let mut faulty: BTreeSet<usize> = initial_servers.into_iter().take((scene.initial_servers - 1) / 2).collect();
    // A read replica is part of no majority.
    faulty.extend((scene.initial_servers..scene.servers()).filter(|_| scene.setup.read_replica));
    let from = Duration::from_millis(rng.between(6_000, 10_000));
    let agent = (scene.servers()..scene.nodes()).next().filter(|_| scene.features.contains(&"agents"));
    let nodes = (0..scene.initial_servers).filter(|node_index| !faulty.contains(node_index)).chain(agent).collect();
    let is_small = scene.limits != Limits::Real;
    scene.the::<MajorityWorkload>().set(nodes, faulty, from, is_small);
    // Every write to the majority must succeed.
    scene.the::<QuotaWorkload>().fills_during_storm = false;
}

/// Ends the faults of the plan where they would strike the majority, and adds those that last.
pub(super) fn plan(scene: &mut Scene, allowed: &BTreeSet<FaultKind>) {
    let majority = scene.the::<MajorityWorkload>();
    let (faulty, from) = (majority.faulty.clone(), majority.from);
    spare_the_majority(scene, &faulty, from);
    let mut lasting = Lasting { rng: Rng::named(scene.seed, "lasting"), from, until: scene.span, plan: Vec::new() };
    lasting.add_distance(scene);
    if let Some(node_index) =
        faulty.first().filter(|node_index| **node_index < scene.initial_servers && lasting.rng.chance(650))
    {
        let at = from.saturating_sub(Duration::from_secs(2));
        lasting.plan.push(PlannedFault {
            at,
            until: at,
            fault: Fault { size: 1, ..Fault::of(FaultKind::Transfer, *node_index) },
        });
    }
    if faulty.iter().any(|node_index| *node_index >= scene.initial_servers) {
        let at = Duration::from_secs(2);
        lasting.plan.push(PlannedFault { at, until: at, fault: Fault::of(FaultKind::Grow, 0) });
    }
    faulty.iter().for_each(|node_index| lasting.strike(*node_index, scene));
    lasting.plan.retain(|planned| allowed.contains(&planned.fault.kind));
    // The end of a fault would also end a lasting one of its kind.
    let repeats = |short: &PlannedFault| {
        let twin = |long: &PlannedFault| {
            (long.fault.kind, long.fault.node_index) == (short.fault.kind, short.fault.node_index)
        };
        short.until >= from && short.fault.cuts.is_empty() && lasting.plan.iter().any(twin)
    };
    scene
        .draw
        .plan
        .retain(|planned| !(repeats(planned) || planned.until >= from && planned.fault.kind == FaultKind::Brownout));
    scene.draw.plan.extend(lasting.plan);
}

fn spare_the_majority(scene: &mut Scene, faulty: &BTreeSet<usize>, from: Duration) {
    let size = scene.size();
    // A process needs some time to stop and to start.
    let end = from.saturating_sub(Duration::from_secs(3));
    scene.draw.plan.retain_mut(|planned| {
        let PlannedFault { at, until, fault } = planned;
        let affected = fault.affected(&size);
        match fault.kind {
            // Nobody knows when these end, or whom they strike.
            kind if kind.is_errand() || kind == FaultKind::Trap => return false,
            FaultKind::Upgrade => (*at, *until) = ((*at).min(end), (*at).min(end)),
            // Of a partition, the plan says only roughly whom it affects.
            _ if fault.kind != FaultKind::Partition
                && !affected.is_empty()
                && affected.is_subset(faulty)
                && !fault.is_for_leader() => {}
            _ if *at < end => *until = (*until).min(end),
            _ => return false,
        }
        true
    });
}

struct Lasting {
    rng: Rng,
    from: Duration,
    until: Duration,
    plan: Vec<PlannedFault>,
}

impl Lasting {
    fn add(&mut self, fault: Fault) {
        self.plan.push(PlannedFault { at: self.from, until: self.until, fault });
    }

    /// In some runs all servers are far apart, also those of the majority.
    fn add_distance(&mut self, scene: &Scene) {
        // With small portions, too few entries would be under way.
        if scene.limits != Limits::Real || !self.rng.chance(500) {
            return;
        }
        let max = (ROUND_TRIP / 2).saturating_sub(scene.latency + scene.tick).as_millis() as u64;
        let delay = if self.rng.chance(500) { max } else { self.rng.between(max / 4, max) };
        let at = if self.rng.chance(500) { Duration::ZERO } else { self.rng.within(self.from) };
        let fault = Fault::of_links(FaultKind::Delay, delay.cast_signed(), scene.servers(), &|_, _| true);
        self.plan.push(PlannedFault { at, until: self.until, fault });
    }

    /// Gives a server one or two faults.
    fn strike(&mut self, node_index: usize, scene: &Scene) {
        // Without writes, a fault of the disk does little. So the first one strikes links.
        let first = if scene.features.contains(&IDLE) { self.rng.between(6, 13) } else { self.rng.below(16) };
        let second = self.rng.chance(400).then(|| self.rng.below(16));
        let mut kinds = BTreeSet::new();
        for choice in [first].into_iter().chain(second) {
            let sized = |kind, size: u64| Fault { size: size.cast_signed(), ..Fault::of(kind, node_index) };
            let fault = match choice {
                0..3 => sized(FaultKind::Full, choice),
                3 => Fault::of(FaultKind::Stuck, node_index),
                4 => sized(FaultKind::Sync, self.rng.between(300, 6_000)),
                5 => sized(FaultKind::Checkpoint, 1_000),
                6..8 => self.links(FaultKind::Delay, (160, 1_500), node_index, scene),
                8..11 => self.links(FaultKind::Bandwidth, (10, 200), node_index, scene),
                11..14 => self.links(FaultKind::Partition, (0, 0), node_index, scene),
                14 => Fault::of(*self.rng.pick(&[FaultKind::Pause, FaultKind::Power, FaultKind::Hold]), node_index),
                _ => sized(FaultKind::Slow, self.rng.between(20, 200)),
            };
            if !kinds.insert(fault.kind) {
                continue;
            }
            let flaps =
                [FaultKind::Partition, FaultKind::Hold, FaultKind::Pause, FaultKind::Stuck].contains(&fault.kind);
            if flaps && self.rng.chance(400) { self.flap(&fault) } else { self.add(fault) }
        }
    }

    /// A fault of the links between a server and all other nodes or some, in both directions or in one.
    fn links(&mut self, kind: FaultKind, (min, max): (u64, u64), node_index: usize, scene: &Scene) -> Fault {
        let (all, one) = (self.rng.chance(600), (node_index + 1) % scene.initial_servers);
        let others: Vec<bool> = (0..scene.nodes()).map(|other| all || other == one || self.rng.chance(300)).collect();
        let (out, back) = *self.rng.pick(&[(true, true), (true, true), (true, false), (false, true)]);
        let struck =
            |from, to: usize| (out && from == node_index && others[to]) || (back && to == node_index && others[from]);
        Fault::of_links(kind, self.rng.between(min, max).cast_signed(), scene.nodes(), &struck)
    }

    /// The fault comes and goes.
    fn flap(&mut self, fault: &Fault) {
        let [on, off] = [(); 2].map(|()| Duration::from_millis(self.rng.between(300, 5_000)));
        let mut at = self.from;
        while at < self.until {
            self.plan.push(PlannedFault { at, until: at + on, fault: fault.clone() });
            at += on + off;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::FaultTarget;
    use crate::scene::SceneOptions;
    use crate::scene::scenario::Scenario;
    use crate::workload::Workload;

    #[test]
    fn no_client_asks_an_agent_that_is_disabled() {
        let (scenario, features) = (Scenario::find("healthy-majority").ok(), [("agents", false)].into());
        let mut scene = Scene::draw(1, &SceneOptions { scenario, features, ..SceneOptions::of_everything() });
        assert!(!scene.the::<MajorityWorkload>().drawn().contains("n4"));
    }

    #[test]
    fn in_an_eighth_of_the_scripted_seeds_faults_last_and_spare_a_majority() {
        let mut scenes: Vec<Scene> = (1..=600).map(|seed| Scene::draw(seed, &SceneOptions::of_scripts())).collect();
        scenes.retain(|scene| scene.features.contains(&FEATURE));
        assert!((50..100).contains(&scenes.len()), "{}", scenes.len());
        for mut scene in scenes {
            let majority = scene.the::<MajorityWorkload>();
            let (faulty, from) = (majority.faulty.clone(), majority.from);
            assert!(
                faulty.iter().filter(|node_index| **node_index < scene.initial_servers).count() * 2
                    < scene.initial_servers
            );
            let is_faulty =
                |host: &FaultTarget| matches!(host, FaultTarget::Node(node_index) if faulty.contains(node_index));
            let late: Vec<&PlannedFault> = scene.draw.plan.iter().filter(|planned| planned.until > from).collect();
            assert!(!late.is_empty(), "seed {}", scene.seed);
            for PlannedFault { fault, .. } in late {
                let spares = match fault.kind {
                    FaultKind::Delay if 2 * fault.time() <= ROUND_TRIP => true,
                    _ if fault.cuts.is_empty() => faulty.contains(&fault.node_index),
                    _ => fault.cuts.iter().all(|(from, to)| is_faulty(from) || is_faulty(to)),
                };
                assert!(spares, "seed {}: {fault}", scene.seed);
            }
        }
    }
}
