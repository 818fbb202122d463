//! Clusters and clients that scenarios share.

use std::time::Duration;

use super::Scene;
use crate::rng::Rng;
use crate::workload::crowd::CrowdWorkload;
use crate::workload::registers::RegistersWorkload;

/// So many nodes gossip, on a few hosts: an engine looks at each pair of hosts in every step.
pub fn crowd(scene: &mut Scene, nodes: u32) {
    let crowd = scene.the::<CrowdWorkload>();
    (crowd.nodes, crowd.mortal) = (nodes, false);
    let registers = scene.the::<RegistersWorkload>();
    (registers.clients, registers.padding) = (1, 0);
    (scene.spare, scene.sites, scene.headquarters) = (0, 8, false);
    scene.tick = Duration::from_millis(10);
}

/// One or two servers can join, and have the time to get their votes.
pub fn new_servers(scene: &mut Scene) {
    scene.spare = if Rng::named(scene.seed, "two spares").chance(300) { 2 } else { 1 };
    scene.span = scene.span.max(Duration::from_secs(22));
}
