//! Patterns of faults that chance would seldom arrange. Each rewrites the plan that the seed has drawn.

use std::time::Duration;

use quorate::limits;
use quorate_base::probe::CoverageProbe;

use super::Scene;
use crate::nemesis::{Fault, FaultKind, PlannedFault, Trap};
use crate::reached;
use crate::rng::Rng;

/// The time before and after a long outage.
pub const AROUND_OUTAGE: Duration = Duration::from_secs(8);

/// The leader is held for as long as an election takes.
pub fn held_leaders(scene: &mut Scene) {
    let plan = &mut scene.draw.plan;
    // Longer than an election takes, and not so long that the leader gives up waiting.
    let (min, max) = (Duration::from_millis(2_000), Duration::from_millis(4_500));
    plan.retain(|planned| planned.until - planned.at >= min);
    for planned in plan {
        // The responses must come before the news of who leads now.
        planned.fault.hold_leader(1 + u64::from(planned.at.subsec_millis()));
        planned.until = planned.until.min(planned.at + max);
    }
}

/// A voter loses power just when the server that it has elected is cut off.
pub fn forgotten_votes(scene: &mut Scene) {
    let (plan, servers) = (&mut scene.draw.plan, scene.initial_servers);
    // Longer than an election takes, and than the old leader and the voter take to acknowledge something.
    const TERM: Duration = Duration::from_secs(3);
    let mut free = Duration::ZERO;
    for mut voter in std::mem::take(plan) {
        voter.fault.node_index %= servers;
        let (at, turn) = (voter.at, voter.at + TERM);
        if at < free {
            continue;
        }
        let others = [1, 2].map(|step| (voter.fault.node_index + step) % servers);
        let elected = others[at.subsec_millis() as usize % 2];
        plan.extend([
            PlannedFault { at, until: turn, fault: Fault::leader_alone() },
            PlannedFault { until: turn, ..voter },
            PlannedFault { at: turn, until: turn + TERM, fault: Fault::alone(elected, servers) },
        ]);
        free = turn + 2 * TERM;
    }
}

/// Two servers are killed together.
pub fn lost_majority(scene: &mut Scene) {
    let (plan, servers) = (&mut scene.draw.plan, scene.initial_servers);
    let mut free = Duration::ZERO;
    for PlannedFault { at, mut fault, .. } in std::mem::take(plan) {
        fault.node_index %= servers;
        if at < free {
            continue;
        }
        let until = at + limits::LEADER_WAIT + Duration::from_secs(1);
        let second = Fault { node_index: (fault.node_index + 1) % servers, ..fault.clone() };
        plan.extend([fault, second].map(|fault| PlannedFault { at, until, fault }));
        free = until + Duration::from_secs(3);
    }
}

/// A server goes back to old data while two others have missed writes.
pub fn old_disks(scene: &mut Scene) {
    let (plan, servers) = (&mut scene.draw.plan, scene.initial_servers);
    // Longer than an election takes, and than a server takes that is replaced.
    const TERM: Duration = Duration::from_secs(4);
    const PAUSE: Duration = Duration::from_secs(12);
    let (drawn, mut free) = (std::mem::take(plan), Duration::ZERO);
    // Some disks go back to the bootstrap, when they had only an identity or a vote. Slow links draw these moments out.
    let mut rng = Rng::named(scene.seed, "founding");
    if let Some(old) = drawn.first().filter(|_| rng.chance(300)) {
        let at = Duration::from_millis(rng.between(3_000, 5_000));
        let delay = Fault::of_links(FaultKind::Delay, 150, servers, &|_, _| true);
        plan.push(PlannedFault { at: Duration::ZERO, until: at, fault: delay });
        plan.push(PlannedFault { at, until: at + TERM, fault: old.fault.clone() });
        free = at + TERM + PAUSE;
    }
    for old in drawn {
        let (at, turn) = (old.at, old.at + TERM);
        if at < free {
            continue;
        }
        let away = [1, 2].map(|step| (old.fault.node_index + step) % servers);
        plan.extend([
            PlannedFault { until: turn, ..old },
            // The operator looks first whether all is well.
            PlannedFault { at: at + TERM / 4, until: turn, fault: Fault::cut_off(&away, servers) },
            PlannedFault { at: turn, until: turn + TERM, fault: Fault::leader_alone() },
        ]);
        free = turn + PAUSE;
    }
}

/// In some runs a server is away while the last one joins, and learns of it only from a snapshot.
pub fn missed_joins(scene: &mut Scene) {
    // Until the new one has found the leader, and has been stable for long enough to vote.
    const AWAY: Duration = Duration::from_secs(18);
    let mut rng = Rng::named(scene.seed, "missed joins");
    if scene.initial_servers < 3 || scene.span < AWAY + Duration::from_secs(3) || !rng.chance(400) {
        return;
    }
    let at = scene.span - AWAY;
    (scene.setup.checkpoint_every, scene.setup.trailing) = (Duration::from_secs(1), 10);
    // An errand can outlast its time, and a later change of the servers would come in the log.
    let is_early = |planned: &PlannedFault| !planned.fault.kind.is_errand() && planned.until < at;
    scene.draw.plan.retain(is_early);
    let away = Fault::of(FaultKind::Power, rng.below(scene.initial_servers as u64) as usize);
    scene.draw.plan.push(PlannedFault { at, until: at + AWAY, fault: away });
    scene.draw.plan.push(PlannedFault { at, until: at, fault: Fault::of(FaultKind::Grow, 0) });
}

/// Two servers join and get their votes together, and the leader loses power between the two steps of that change. A
/// change of one voter has only one step.
pub fn joint_change(scene: &mut Scene) {
    let at = Duration::from_secs(1);
    let outlasts_an_election = trap_at(reached::JOINT, FaultKind::Power, Duration::from_secs(3));
    scene.draw.plan.retain(|planned| !planned.fault.kind.is_errand() && planned.fault.kind != FaultKind::Trap);
    let faults = [outlasts_an_election, Fault::of(FaultKind::Grow, 0)];
    scene.draw.plan.splice(..0, faults.map(|fault| PlannedFault { at, until: at, fault }));
}

/// The last entry of a restore waits for a sync that outlasts some leases, and all other entries are quick.
pub fn slow_restores(scene: &mut Scene) {
    // One for each pass of the probe that can spring a trap.
    const TRAPS: usize = 5;
    let (mut rng, at) = (Rng::named(scene.seed, "slow restores"), Duration::ZERO);
    let traps = (0..TRAPS).map(|_| {
        let fault = trap_at(reached::SEALED, FaultKind::Sync, Duration::from_millis(rng.between(300, 4_000)));
        PlannedFault { at, until: at, fault }
    });
    scene.draw.plan.splice(..0, traps);
}

/// A trap that waits for the probe of this name.
fn trap_at(name: &str, effect: FaultKind, duration: Duration) -> Fault {
    let probes = Vec::from_iter(CoverageProbe::all().into_iter().filter(|probe| probe.name == name));
    Fault { trap: Some(Trap { probes, effect, duration }), ..Fault::of(FaultKind::Trap, 0) }
}

/// Single links break for the whole run.
pub fn broken_links(scene: &mut Scene) {
    let (plan, servers) = (&mut scene.draw.plan, scene.initial_servers);
    *plan =
        vec![PlannedFault { at: Duration::from_secs(3), until: Duration::MAX, fault: Fault::broken_links(servers) }];
}

/// All faults strike servers. One at a client agent would end the connections of its clients, too.
pub fn at_servers(scene: &mut Scene) {
    scene.draw.plan.iter_mut().for_each(|planned| planned.fault.node_index %= scene.initial_servers);
}

/// The nodes are upgraded one by one: the servers first with an odd seed, and the client agents first with an even one.
pub fn upgrades(scene: &mut Scene) {
    let first = if scene.seed.is_multiple_of(2) { scene.servers() } else { 0 };
    for (turn, node_index) in (1..).zip((first..scene.nodes()).chain(0..first)) {
        let at = Duration::from_secs(8) * turn;
        scene.draw.plan.push(PlannedFault { at, until: at, fault: Fault::of(FaultKind::Upgrade, node_index) });
    }
}

/// Each fault outlasts the failure detector. Half of the time a server is down as well, so that nobody else is elected
/// while the leader is cut off.
pub fn failures(scene: &mut Scene) {
    let (mut rng, nodes) = (Rng::named(scene.seed, "failures"), scene.nodes());
    let (mut at, mut plan) = (Duration::from_secs(5), Vec::new());
    while at < scene.span {
        let (until, node) = (at + Duration::from_millis(rng.between(8_000, 25_000)), rng.below(nodes as u64) as usize);
        let fault = match rng.below(8) {
            0..3 => Fault::leader_alone(),
            3 => Fault::alone(node, nodes),
            4 => Fault::cut_off(&[0, nodes - 1], nodes),
            _ => Fault::of(*rng.pick(&[FaultKind::Power, FaultKind::Pause, FaultKind::Hold]), node),
        };
        plan.push(PlannedFault { at, until, fault });
        if rng.chance(500) {
            plan.push(PlannedFault {
                at,
                until,
                fault: Fault::of(FaultKind::Kill, rng.below(scene.initial_servers as u64) as usize),
            });
        }
        at = until + Duration::from_millis(rng.between(3_000, 8_000));
    }
    scene.draw.plan = plan;
}

/// One node, or all servers, are down or cut off for most of the run. The clients sleep through the middle of it.
pub fn long_outage(scene: &mut Scene) {
    let mut rng = Rng::named(scene.seed, "outage");
    let (at, until) = (AROUND_OUTAGE, scene.span.saturating_sub(AROUND_OUTAGE).max(AROUND_OUTAGE));
    let (node, nodes, servers) =
        (rng.below(scene.nodes() as u64) as usize, scene.nodes(), Vec::from_iter(0..scene.servers()));
    let faults = match rng.below(5) {
        0 => vec![Fault::of(FaultKind::Power, node)],
        1 => vec![Fault::of(FaultKind::Pause, node)],
        2 if nodes > 1 => vec![Fault::alone(node, nodes)],
        3 if scene.agents > 0 => vec![Fault::cut_off(&servers, nodes)],
        _ => servers.iter().map(|server| Fault::of(FaultKind::Power, *server)).collect(),
    };
    let sleep = (at + AROUND_OUTAGE, until.saturating_sub(AROUND_OUTAGE));
    let sleepers = (0..scene.sites).filter(|_| sleep.0 < sleep.1);
    let sleepers =
        sleepers.map(|site| PlannedFault { at: sleep.0, until: sleep.1, fault: Fault::of(FaultKind::Freeze, site) });
    scene.draw.plan = faults.into_iter().map(|fault| PlannedFault { at, until, fault }).chain(sleepers).collect();
}

/// A wall clock is most often wrong after a start. So some of its jumps come with the end of the process.
pub fn boots_with_wrong_clocks(scene: &mut Scene) {
    let (mut rng, plan) = (Rng::named(scene.seed, "boots"), &mut scene.draw.plan);
    let jumps = plan.iter().filter(|planned| planned.fault.kind == FaultKind::Clock && rng.chance(400));
    let kill = |PlannedFault { at, until, fault }: &PlannedFault| PlannedFault {
        at: *at,
        until: *at + (*until - *at) / 4,
        fault: Fault::of(FaultKind::Kill, fault.node_index),
    };
    let kills: Vec<PlannedFault> = jumps.map(kill).collect();
    plan.extend(kills);
}
