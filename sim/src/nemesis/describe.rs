//! A fault in words, after the name that `--faults` has for it.

use std::collections::BTreeMap;
use std::fmt;

use quorate_testkit::disk::Overwrite;

use super::{Fault, Host, Kind, Revoked};

impl Kind {
    /// What a summary calls it, in the usual terms of the field.
    pub fn category(self) -> &'static str {
        match self {
            Kind::Power | Kind::Brownout | Kind::Outage => "power failure",
            Kind::Trap => "sprung trap",
            Kind::Kill => "crash",
            Kind::Restart | Kind::Move | Kind::Upgrade => "restart",
            Kind::Pause | Kind::Slow | Kind::Late => "process stall",
            Kind::Partition => "partition",
            Kind::Latency | Kind::Delay | Kind::Bandwidth | Kind::Hold => "slow link",
            Kind::Loss | Kind::Reset | Kind::Call => "lossy link",
            Kind::Trickle | Kind::Freeze => "client stall",
            Kind::Sync | Kind::Stuck => "disk stall",
            Kind::Fsync | Kind::Eio | Kind::Full | Kind::Checkpoint => "disk error",
            Kind::Rot | Kind::Misdirect | Kind::Copy | Kind::Rollback => "disk corruption",
            Kind::Memory => "memory pressure",
            Kind::Clock => "clock jump",
            Kind::Transfer => "leader transfer",
            Kind::Replace | Kind::Destroy | Kind::Grow | Kind::Leave => "membership change",
            Kind::Join | Kind::Revoke => "membership change",
            Kind::Rotate => "rotation",
            Kind::Restore => "restore",
            Kind::Point => "fault point",
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (node, site) = (Host::Node(self.node_index), Host::Site(self.node_index));
        let (ms, percent) = (self.size, (self.size + 5) / 10);
        let words = match self.kind {
            Kind::Power => format!("{node} has no power"),
            Kind::Brownout => format!("{node} will lose power, and until then cannot sync its disk"),
            Kind::Kill => format!("{node} is killed, and stays down"),
            Kind::Restart => format!("{node} is stopped, and stays down"),
            Kind::Pause => format!("the process of {node} is paused"),
            Kind::Slow => format!("tasks of {node} stall by up to {ms} ms"),
            Kind::Late => format!("new tasks of {node} start up to {ms} ms late"),
            Kind::Call => format!("{percent} % of the calls of {node} fail or are late, and its timeouts shrink"),
            Kind::Partition => partition(&self.cuts),
            Kind::Latency => format!("messages take up to {ms} ms"),
            Kind::Delay => format!("messages take {ms} ms longer: {}", links(&self.cuts, ["with", "to", "from"])),
            Kind::Bandwidth => {
                format!("{} kB pass in a second: {}", self.size, links(&self.cuts, ["with", "to", "from"]))
            }
            Kind::Loss => format!("{percent} % of all datagrams are lost"),
            Kind::Reset => format!("the connections of {node} are reset"),
            Kind::Hold if self.is_among_servers() => format!("traffic between {node} and the servers is held back"),
            Kind::Hold => format!("all traffic of {node} is held back"),
            Kind::Trickle => format!("the clients on {site} read slowly"),
            Kind::Freeze => format!("the clients on {site} are paused"),
            Kind::Sync => format!("fsync on {node} takes up to {ms} ms longer"),
            Kind::Stuck => format!("fsync on {node} hangs"),
            Kind::Fsync => format!("the next fsync on {node} fails and loses data"),
            Kind::Eio => format!("{percent} % of the disk operations of {node} fail"),
            Kind::Memory => format!("the memory of {node} is {} % full", self.size),
            Kind::Full => match self.overwrite() {
                Overwrite::InPlace => format!("the disk of {node} is full"),
                Overwrite::FailsAtWrite => format!("the disk of {node} is full, and overwriting fails too"),
                Overwrite::FailsAtSync => format!("the disk of {node} is full, and fsync fails and loses data"),
            },
            Kind::Checkpoint => format!("{percent} % of the checkpoints of {node} fail"),
            Kind::Rot => format!("a bit flips on the disk of {node}, which restarts"),
            Kind::Misdirect => format!("a sector of {node} is written to the wrong place, and it restarts"),
            Kind::Clock => format!("the wall clock of {node} is off by {:.1} hours", ms as f64 / 3_600_000.0),
            Kind::Transfer if self.size == 0 => "the leader hands over to another server".into(),
            Kind::Transfer => format!("the leader hands over to {node}"),
            Kind::Replace => format!("{node} is removed and wiped, and joins as a new server"),
            Kind::Destroy => format!("{node} loses its disk, and joins as a new server"),
            Kind::Move => format!("{node} moves to a new address, and is down"),
            Kind::Point => {
                let (point, per_mille) = self.point();
                let effect = if point.can_fail() { "fails or stalls" } else { "stalls" };
                format!("{point:?} {effect} {} % of the time", per_mille / 10)
            }
            Kind::Grow => "the spare servers join".into(),
            Kind::Join => format!("{node} starts with a join token"),
            Kind::Revoke => match self.revoked() {
                Revoked::KeepsRunning => format!("{node} is revoked, and keeps running"),
                Revoked::BootsAgain => format!("{node} is revoked, and boots again"),
                Revoked::HasLeft => format!("{node} has left, is revoked, and boots again"),
            },
            Kind::Rotate => {
                let (secrets, compromised) = self.rotated();
                format!("a rotation of {}{}", secrets.join(", "), if compromised { " (compromised)" } else { "" })
            }
            Kind::Restore => "a backup is restored".into(),
            Kind::Copy => format!("the data directory of {node} will be replaced by a copy of now"),
            Kind::Rollback => format!("the disk of {node} will be rolled back to now"),
            Kind::Leave => format!("{node} leaves the cluster, and stays away"),
            Kind::Outage => "all nodes have no power".into(),
            Kind::Trap => "a fault waits for the next node that passes one of its probes".into(),
            Kind::Upgrade => format!("{node} restarts with the current version"),
        };
        write!(f, "{:<13}{words}", self.kind.to_string())
    }
}

fn partition(cuts: &[(Host, Host)]) -> String {
    links(cuts, ["is cut off from", "cannot send to", "cannot receive from"])
}

/// Names each link once, at the host with the most of them.
fn links(cuts: &[(Host, Host)], [both, out, back]: [&str; 3]) -> String {
    let degree = |host: Host| cuts.iter().filter(|(from, to)| *from == host || *to == host).count();
    let mut groups: BTreeMap<(Host, &str), Vec<String>> = BTreeMap::new();
    for &(from, to) in cuts {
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
        let [one, two, three] = [0, 1, 2].map(Host::Node);
        assert_eq!(partition(&[(one, three), (two, three)]), "n3 cannot receive from n1, n2");
        assert_eq!(partition(&Fault::broken_links(4).cuts), "n1 is cut off from n2; n3 is cut off from n4");
    }
}
