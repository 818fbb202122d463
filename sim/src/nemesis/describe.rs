//! A fault in words, after the name that `--faults` has for it.

use std::collections::BTreeMap;
use std::fmt;

use quorate_testkit::disk::Overwrite;

use super::{Fault, FaultKind, FaultTarget, RevokedBehavior};

impl FaultKind {
    /// What a summary calls it, in the usual terms of the field.
    pub fn category(self) -> &'static str {
        match self {
            FaultKind::Power | FaultKind::Brownout | FaultKind::Outage => "power failure",
            FaultKind::Trap => "sprung trap",
            FaultKind::Kill => "crash",
            FaultKind::Restart | FaultKind::Move | FaultKind::Upgrade => "restart",
            FaultKind::Pause | FaultKind::Slow | FaultKind::Late => "process stall",
            FaultKind::Partition => "partition",
            FaultKind::Latency | FaultKind::Delay | FaultKind::Bandwidth | FaultKind::Hold => "slow link",
            FaultKind::Loss | FaultKind::Reset | FaultKind::Call => "lossy link",
            FaultKind::Trickle | FaultKind::Freeze => "client stall",
            FaultKind::Sync | FaultKind::Stuck => "disk stall",
            FaultKind::Fsync | FaultKind::Eio | FaultKind::Full | FaultKind::Checkpoint => "disk error",
            FaultKind::Rot | FaultKind::Misdirect | FaultKind::Copy | FaultKind::Rollback => "disk corruption",
            FaultKind::Memory => "memory pressure",
            FaultKind::Clock => "clock jump",
            FaultKind::Transfer => "leader transfer",
            FaultKind::Replace | FaultKind::Destroy | FaultKind::Grow | FaultKind::Leave => "membership change",
            FaultKind::Join | FaultKind::Revoke => "membership change",
            FaultKind::Rotate => "rotation",
            FaultKind::Restore => "restore",
            FaultKind::Point => "fault point",
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (node, site) = (FaultTarget::Node(self.node_index), FaultTarget::Site(self.node_index));
        // Depending on the kind, `size` is in milliseconds or in thousandths. The percentage is rounded.
        let (ms, percent) = (self.size, (self.size + 5) / 10);
        let words = match self.kind {
            FaultKind::Power => format!("{node} has no power"),
            FaultKind::Brownout => format!("{node} will lose power, and until then cannot sync its disk"),
            FaultKind::Kill => format!("{node} is killed, and stays down"),
            FaultKind::Restart => format!("{node} is stopped, and stays down"),
            FaultKind::Pause => format!("the process of {node} is paused"),
            FaultKind::Slow => format!("tasks of {node} stall by up to {ms} ms"),
            FaultKind::Late => format!("new tasks of {node} start up to {ms} ms late"),
            FaultKind::Call => format!("{percent} % of the calls of {node} fail or are late, and its timeouts shrink"),
            FaultKind::Partition => partition(&self.cuts),
            FaultKind::Latency => format!("messages take up to {ms} ms"),
            FaultKind::Delay => format!("messages take {ms} ms longer: {}", links(&self.cuts, ["with", "to", "from"])),
            FaultKind::Bandwidth => {
                format!("{} kB pass in a second: {}", self.size, links(&self.cuts, ["with", "to", "from"]))
            }
            FaultKind::Loss => format!("{percent} % of all datagrams are lost"),
            FaultKind::Reset => format!("the connections of {node} are reset"),
            FaultKind::Hold if self.is_among_servers() => {
                format!("traffic between {node} and the servers is held back")
            }
            FaultKind::Hold => format!("all traffic of {node} is held back"),
            FaultKind::Trickle => format!("the clients on {site} read slowly"),
            FaultKind::Freeze => format!("the clients on {site} are paused"),
            FaultKind::Sync => format!("fsync on {node} takes up to {ms} ms longer"),
            FaultKind::Stuck => format!("fsync on {node} hangs"),
            FaultKind::Fsync => format!("the next fsync on {node} fails and loses data"),
            FaultKind::Eio => format!("{percent} % of the disk operations of {node} fail"),
            FaultKind::Memory => format!("the memory of {node} is {} % full", self.size),
            FaultKind::Full => match self.overwrite() {
                Overwrite::InPlace => format!("the disk of {node} is full"),
                Overwrite::FailsAtWrite => format!("the disk of {node} is full, and overwriting fails too"),
                Overwrite::FailsAtSync => format!("the disk of {node} is full, and fsync fails and loses data"),
            },
            FaultKind::Checkpoint => format!("{percent} % of the checkpoints of {node} fail"),
            FaultKind::Rot => format!("a bit flips on the disk of {node}, which restarts"),
            FaultKind::Misdirect => format!("a sector of {node} is written to the wrong place, and it restarts"),
            FaultKind::Clock => format!("the wall clock of {node} is off by {:.1} hours", ms as f64 / 3_600_000.0),
            FaultKind::Transfer if self.size == 0 => "the leader hands over to another server".into(),
            FaultKind::Transfer => format!("the leader hands over to {node}"),
            FaultKind::Replace => format!("{node} is removed and wiped, and joins as a new server"),
            FaultKind::Destroy => format!("{node} loses its disk, and joins as a new server"),
            FaultKind::Move => format!("{node} moves to a new address, and is down"),
            FaultKind::Point => {
                let (point, per_mille) = self.point();
                let effect = if point.can_fail() { "fails or stalls" } else { "stalls" };
                format!("{point:?} {effect} {} % of the time", per_mille / 10)
            }
            FaultKind::Grow => "the spare servers join".into(),
            FaultKind::Join => format!("{node} starts with a join token"),
            FaultKind::Revoke => match self.revoked() {
                RevokedBehavior::KeepsRunning => format!("{node} is revoked, and keeps running"),
                RevokedBehavior::BootsAgain => format!("{node} is revoked, and boots again"),
                RevokedBehavior::HasLeft => format!("{node} has left, is revoked, and boots again"),
            },
            FaultKind::Rotate => {
                let (secrets, compromised) = self.rotated();
                format!("a rotation of {}{}", secrets.join(", "), if compromised { " (compromised)" } else { "" })
            }
            FaultKind::Restore => "a backup is restored".into(),
            FaultKind::Copy => format!("the data directory of {node} will be replaced by a copy of now"),
            FaultKind::Rollback => format!("the disk of {node} will be rolled back to now"),
            FaultKind::Leave => format!("{node} leaves the cluster, and stays away"),
            FaultKind::Outage => "all nodes have no power".into(),
            FaultKind::Trap => "a fault waits for the next node that passes one of its probes".into(),
            FaultKind::Upgrade => format!("{node} restarts with the current version"),
        };
        write!(f, "{:<13}{words}", self.kind.to_string())
    }
}

fn partition(cuts: &[(FaultTarget, FaultTarget)]) -> String {
    links(cuts, ["is cut off from", "cannot send to", "cannot receive from"])
}

/// Names each link once, at the host with the most of them.
fn links(cuts: &[(FaultTarget, FaultTarget)], [both, out, back]: [&str; 3]) -> String {
    let degree = |host: FaultTarget| cuts.iter().filter(|(from, to)| *from == host || *to == host).count();
    let mut groups: BTreeMap<(FaultTarget, &str), Vec<String>> = BTreeMap::new();
    for &(from, to) in cuts {
        // Whether to name the link at its sender. Of two hosts with as many links, the first in order is chosen.
        let first = (degree(from), to) > (degree(to), from);
        let (host, verb, other) = match (cuts.contains(&(to, from)), first) {
            (true, false) => continue,
            (true, true) => (from, both, to),
            (false, true) => (from, out, to),
            (false, false) => (to, back, from),
        };
        groups.entry((host, verb)).or_default().push(other.to_string());
    }
    let groups = groups.iter().map(|((host, verb), others)| format!("{host} {verb} {}", others.join(", ")));
    groups.collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_names_each_link_once() {
        assert_eq!(partition(&Fault::alone(1, 4).cuts), "n2 is cut off from n1, n3, n4");
        let [one, two, three] = [0, 1, 2].map(FaultTarget::Node);
        assert_eq!(partition(&[(one, three), (two, three)]), "n3 cannot receive from n1, n2");
        assert_eq!(partition(&Fault::broken_links(4).cuts), "n1 is cut off from n2; n3 is cut off from n4");
    }
}
