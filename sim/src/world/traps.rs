//! The traps that are set in this thread's run.
//!
//! A node that springs one is paused at once, so it gets no further than the next `await` that has to wait. The cluster
//! carries out the fault before the engine's next step.

use std::cell::RefCell;
use std::sync::Arc;

use quorate_base::probe::CoverageProbe;

use super::Machine;
use crate::nemesis::Trap;
use crate::reached;
use crate::trace;

/// A trap, with the probe and the place of the node that has sprung it.
pub struct SprungTrap {
    pub trap: Trap,
    pub probe: &'static CoverageProbe,
    pub node_index: usize,
}

#[derive(Default)]
struct Traps {
    nodes: Vec<Arc<Machine>>,
    set: Vec<Trap>,
    sprung: Vec<SprungTrap>,
}

thread_local! {
    static TRAPS: RefCell<Traps> = RefCell::default();
}

/// Sets a trap for these nodes.
pub fn set(trap: Trap, nodes: Vec<Arc<Machine>>) {
    TRAPS.with_borrow_mut(|traps| {
        traps.nodes = nodes;
        traps.set.push(trap);
    });
}

/// Removes the traps that have not sprung.
pub fn clear() {
    TRAPS.with_borrow_mut(|traps| traps.set.clear());
}

/// Counts that the running task has passed `probe`. If that springs a trap, pauses the task's node.
pub fn observe(probe: &'static CoverageProbe) {
    let nth = reached::passed(probe);
    TRAPS.with_borrow_mut(|Traps { nodes, set, sprung }| {
        if let Some(position) = set.iter().position(|trap| trap.springs(probe, nth))
            && let Some(node_index) =
                nodes.iter().position(|node| node.name == *trace::host() && !node.gate.is_paused())
        {
            nodes[node_index].gate.set_paused(true);
            sprung.push(SprungTrap { trap: set.remove(position), probe, node_index });
        }
    });
}

/// The traps that have sprung since the last call. Their nodes are no longer paused.
pub fn take_sprung() -> Vec<SprungTrap> {
    TRAPS.with_borrow_mut(|Traps { nodes, sprung, .. }| {
        sprung.iter().for_each(|sprung| nodes[sprung.node_index].gate.set_paused(false));
        std::mem::take(sprung)
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::nemesis::FaultKind;
    use crate::world::entropy::Limits;

    #[test]
    fn a_trap_stops_the_first_node_that_passes_its_probe_and_no_other() {
        let (wanted, other) = (CoverageProbe::all()[0], CoverageProbe::all()[1]);
        let nodes = Vec::from(["n1", "n2"].map(|name| Machine::new(1, name, Limits::Real)));
        set(Trap { probes: vec![wanted], effect: FaultKind::Kill, duration: Duration::ZERO }, nodes.clone());
        for (host, probe) in [("n1", other), ("c1", wanted), ("n2", wanted), ("n1", wanted), ("n1", wanted)] {
            let _host = trace::on(&host.into());
            observe(probe);
        }
        assert_eq!([nodes[0].gate.is_paused(), nodes[1].gate.is_paused()], [false, true]);
        assert_eq!(Vec::from_iter(take_sprung().iter().map(|sprung| (sprung.node_index, sprung.probe))), [(1, wanted)]);
        assert!(!nodes[1].gate.is_paused());
    }
}
