//! Which nodes a fault is a cause for. All others are bystanders, and no harm may come to them.

use std::collections::BTreeSet;

use super::{Fault, FaultKind, FaultTarget, HostCounts};

impl Fault {
    /// The nodes that the cluster may mark as failed because of this fault.
    pub fn affected(&self, size: &HostCounts) -> BTreeSet<usize> {
        // Such a server may be a majority by itself, and then it rightly fails all that it does not hear.
        let decides_alone = |node_index: usize| node_index < size.servers && size.initial_servers < 3;
        match self.kind {
            // Probes fall back to TCP when datagrams are lost.
            FaultKind::Loss | FaultKind::Clock | FaultKind::Transfer | FaultKind::Restore | FaultKind::Grow => {
                BTreeSet::new()
            }
            FaultKind::Trickle | FaultKind::Freeze | FaultKind::Join | FaultKind::Rotate => BTreeSet::new(),
            // No point is in the way of a probe or a heartbeat.
            FaultKind::Point => BTreeSet::new(),
            FaultKind::Latency | FaultKind::Outage => (0..size.nodes).collect(),
            FaultKind::Hold | FaultKind::Call if decides_alone(self.node_index) => (0..size.nodes).collect(),
            FaultKind::Delay if 2 * self.time() <= super::ROUND_TRIP => BTreeSet::new(),
            FaultKind::Partition | FaultKind::Delay | FaultKind::Bandwidth => {
                let ends: BTreeSet<usize> = (0..size.nodes).filter(|node| !self.cut_from(*node).is_empty()).collect();
                // If all struck links end at one node, only that node is affected. A server must also have lost all
                // other servers for that. Otherwise both ends of every link are affected.
                let isolated = ends.iter().copied().find(|node| {
                    let others = self.cut_from(*node);
                    let only =
                        others.iter().all(|other| self.cut_from(*other).len() == 1) && others.len() + 1 == ends.len();
                    let from_all = (0..size.servers).all(|server| server == *node || others.contains(&server));
                    only && !decides_alone(*node) && (*node >= size.servers || from_all)
                });
                isolated.map_or(ends, |node| BTreeSet::from([node]))
            }
            _ => BTreeSet::from([self.node_index]),
        }
    }

    /// Whether an affected node must still count as alive: the fault is slight, or the node has lost one link and the
    /// others relay for it.
    pub fn is_bridged(&self, size: &HostCounts) -> bool {
        if matches!(self.kind, FaultKind::Reset | FaultKind::Slow | FaultKind::Late) {
            return true;
        }
        let single = (0..size.nodes).all(|node| self.cut_from(node).len() <= 1);
        self.kind == FaultKind::Partition && single && size.initial_servers > 3
    }

    /// The nodes whose link with this one is broken in at least one direction.
    fn cut_from(&self, node: usize) -> BTreeSet<usize> {
        let other = |cut: &(FaultTarget, FaultTarget)| match *cut {
            (FaultTarget::Node(from), FaultTarget::Node(to)) if from == node => Some(to),
            (FaultTarget::Node(from), FaultTarget::Node(to)) if to == node => Some(from),
            _ => None,
        };
        self.cuts.iter().filter_map(other).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_cut_off_is_no_cause_for_the_others_unless_it_is_the_majority() {
        let size = |initial_servers| HostCounts { initial_servers, servers: initial_servers, nodes: 5, sites: 1 };
        let affected = |fault: Fault, initial_servers| Vec::from_iter(fault.affected(&size(initial_servers)));
        assert_eq!(affected(Fault::alone(0, 5), 3), [0]);
        assert_eq!(affected(Fault::alone(4, 5), 1), [4]);
        assert_eq!(affected(Fault::alone(0, 5), 1), [0, 1, 2, 3, 4]);
        assert_eq!(affected(Fault::cut_off(&[0, 1], 3), 3), [2]);
        assert_eq!(affected(Fault::broken_links(5), 5), [0, 1, 2, 3]);
        assert_eq!(affected(Fault::of(FaultKind::Pause, 0), 1), [0]);
        assert!(Fault::broken_links(5).is_bridged(&size(5)) && !Fault::alone(0, 5).is_bridged(&size(5)));
    }
}
