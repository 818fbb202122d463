//! Decides the next change of the servers. This is a pure function of the settings and of the condition of each server.
//!
//! Votes decide whether a cluster works. So the rules are:
//! - A dead server is removed only if the others work without it, and if it has been dead for the stabilization time.
//! - A new server can raise the number of votes that are needed. So it must first have been healthy for the same time.
//! - It gets its vote at once if that can do no harm: when it replaces a dead server, or makes the number of voters
//!   odd.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use uuid::Uuid;

use crate::state::AutopilotConfig;

/// The condition of a server, as the leader sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerStatus {
    pub id: Uuid,
    pub leader: bool,
    pub voter: bool,
    /// Whether it is a read replica, which never votes. `None` if it has not responded yet.
    pub replica: Option<bool>,
    /// How long it has been healthy. `None` if it is not.
    pub healthy: Option<Duration>,
    /// How long it has been dead. `None` if it may be alive.
    pub dead: Option<Duration>,
}

/// The next step of autopilot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AutopilotStep {
    /// Another server becomes the leader.
    HandOver,
    /// A change of the membership.
    Change {
        /// Servers that get a vote.
        promote: BTreeSet<Uuid>,
        /// Servers that are removed.
        remove: BTreeSet<Uuid>,
    },
}

/// The next step. `None` if nothing has to change.
pub fn next(config: &AutopilotConfig, servers: &[ServerStatus]) -> Option<AutopilotStep> {
    let some = |which: &dyn Fn(&ServerStatus) -> bool| -> BTreeSet<Uuid> {
        servers.iter().filter(|server| which(server)).map(|server| server.id).collect()
    };
    let healthy = some(&|server| server.healthy.is_some());
    let works = |voters: &BTreeSet<Uuid>| voters.intersection(&healthy).count() > voters.len() / 2;
    let without = |voters: &BTreeSet<Uuid>, id: Uuid| voters - &BTreeSet::from([id]);

    let voters = some(&|server| server.voter);
    if !works(&voters) {
        return None;
    }
    // A voter that was restarted as a read replica.
    let replica = servers.iter().find(|server| server.replica == Some(true) && (server.voter || server.leader));
    if let Some(replica) = replica.filter(|replica| works(&without(&voters, replica.id))) {
        let remove = BTreeSet::from([replica.id]);
        return Some(if replica.leader {
            AutopilotStep::HandOver
        } else {
            AutopilotStep::Change { promote: BTreeSet::new(), remove }
        });
    }

    let stable = |time: Option<Duration>| time.is_some_and(|time| time >= config.server_stabilization_time);
    let dead = |server: &ServerStatus| config.cleanup_dead_servers && !server.leader && stable(server.dead);
    // A stored membership can have a leader without a vote.
    let mut next =
        some(&|server| server.voter || server.leader || (server.replica == Some(false) && stable(server.healthy)));
    let mut newcomers: Vec<&ServerStatus> = servers.iter().filter(|server| !next.contains(&server.id)).collect();
    newcomers.retain(|server| server.replica == Some(false) && server.healthy.is_some());
    newcomers.sort_by_key(|server| server.healthy);

    let mut graves: Vec<&ServerStatus> = servers.iter().filter(|server| server.voter && dead(server)).collect();
    graves.sort_by_key(|server| Reverse(server.dead));
    for server in graves {
        let rest = without(&next, server.id);
        if works(&rest) && rest.len() as u64 >= config.min_quorum {
            next = rest;
        } else if let Some(successor) = newcomers.pop() {
            next = rest;
            next.insert(successor.id);
        }
    }
    if next.len() % 2 == 0 {
        next.extend(newcomers.pop().map(|server| server.id));
    }

    let promote: BTreeSet<Uuid> = next.difference(&voters).copied().collect();
    let lost = some(&|server| !server.voter && dead(server));
    let remove: BTreeSet<Uuid> = voters.difference(&next).copied().chain(lost).collect();
    debug_assert!(works(&next), "the next voters have no healthy majority");
    debug_assert!(next.len() as u64 >= config.min_quorum.min(voters.len() as u64), "fewer voters than min_quorum");
    debug_assert!(
        servers.iter().all(|server| !remove.contains(&server.id) || dead(server)),
        "a live server is removed"
    );
    debug_assert!(
        servers
            .iter()
            .filter(|server| promote.contains(&server.id) && !server.leader)
            .all(|server| server.healthy.is_some() && server.replica == Some(false)),
        "an unhealthy server or a read replica gets a vote"
    );
    debug_assert!(
        servers.iter().all(|server| !server.leader || next.contains(&server.id)),
        "the leader loses its vote"
    );
    debug_assert!(next.len() % 2 == 1 || newcomers.is_empty(), "the number of voters stays even without need");
    (!promote.is_empty() || !remove.is_empty()).then_some(AutopilotStep::Change { promote, remove })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A line of servers. The first one leads. The letter is the kind: `V`oter, `L`earner, read `R`eplica without a
    /// vote, or with a vote that it no longer wants (`W`), `U`nknown. The sign is the condition: `+` healthy for a
    /// minute, `~` for a second, `?` late, `!` dead for a second, `x` for a minute.
    fn servers(line: &str) -> Vec<ServerStatus> {
        let server = |(number, word): (u128, &str)| {
            let (what, how) = word.split_at(1);
            let [minute, second] = [60, 1].map(Duration::from_secs);
            let (healthy, dead) = match how {
                "+" => (Some(minute), None),
                "~" => (Some(second), None),
                "?" => (None, None),
                "!" => (None, Some(second)),
                "x" => (None, Some(minute)),
                _ => panic!("{how}"),
            };
            ServerStatus {
                id: Uuid::from_u128(number),
                leader: number == 1,
                voter: "VW".contains(what),
                replica: (what != "U").then_some("RW".contains(what)),
                healthy,
                dead,
            }
        };
        (1..).zip(line.split_whitespace()).map(server).collect()
    }

    fn said(step: Option<AutopilotStep>) -> String {
        let list = |ids: &BTreeSet<Uuid>| ids.iter().map(|id| id.as_u128().to_string()).collect::<Vec<_>>().join(" ");
        match step {
            None => "nothing".into(),
            Some(AutopilotStep::HandOver) => "hand over".into(),
            Some(AutopilotStep::Change { promote, remove }) => {
                format!("promote [{}] remove [{}]", list(&promote), list(&remove))
            }
        }
    }

    fn config(min_quorum: u64) -> AutopilotConfig {
        AutopilotConfig {
            cleanup_dead_servers: true,
            last_contact_threshold: Duration::from_millis(200),
            max_trailing_logs: 250,
            min_quorum,
            server_stabilization_time: Duration::from_secs(10),
        }
    }

    #[test]
    fn the_next_step_for_the_servers() {
        let table = [
            // The servers, `min_quorum`, and the expected step.
            ("V+", 0, "nothing"),
            ("V+ V+ V+", 0, "nothing"),
            // New servers.
            ("V+ L~", 0, "nothing"),
            ("V+ L+", 0, "promote [2] remove []"),
            ("V+ L+ L~", 0, "promote [2 3] remove []"),
            ("V+ V+ L~", 0, "promote [3] remove []"),
            ("V+ V+ L? L!", 0, "nothing"),
            ("V+ V+ V+ L~", 0, "nothing"),
            ("V+ V+ V+ L+", 0, "promote [4] remove []"),
            ("V+ V+ V+ L+ L~ L~", 0, "promote [4 6] remove []"),
            ("V+ V+ U+", 0, "nothing"),
            ("L+ V+ V+", 0, "promote [1] remove []"),
            // Dead servers.
            ("V+ V+ V!", 0, "nothing"),
            ("V+ V+ V?", 0, "nothing"),
            ("V+ V+ Vx", 0, "promote [] remove [3]"),
            ("V+ V+ Vx", 3, "nothing"),
            ("V+ V+ Vx Lx", 3, "promote [] remove [4]"),
            ("V+ V+ V+ V+ Vx", 3, "promote [] remove [5]"),
            ("V+ V+ V+ Vx Vx", 3, "promote [] remove [4 5]"),
            ("V+ V+ V+ Vx Vx", 4, "promote [] remove [4]"),
            // No step if it needs a majority that does not exist, before or after it.
            ("V+ Vx", 0, "nothing"),
            ("V+ Vx Vx", 0, "nothing"),
            ("V+ V? Vx", 0, "nothing"),
            ("V+ V+ Vx Vx", 0, "nothing"),
            ("V+ V+ Vx Vx Vx", 0, "nothing"),
            ("V+ V+ V? Vx Vx", 0, "nothing"),
            ("V+ V? V? Vx L+ L+ L+", 0, "nothing"),
            // A new server replaces a dead one in a single change.
            ("V+ V+ Vx L~", 3, "promote [4] remove [3]"),
            ("V+ V+ Vx L+", 3, "promote [4] remove [3]"),
            ("V+ V+ Vx L~", 0, "promote [4] remove [3]"),
            ("V+ V+ V! L~", 3, "nothing"),
            ("V+ V+ V! L+", 3, "promote [4] remove []"),
            // Read replicas.
            ("V+ R+ R+", 0, "nothing"),
            ("V+ V+ V+ Rx", 0, "promote [] remove [4]"),
            ("V+ V+ W+", 3, "promote [] remove [3]"),
            ("W+ V+ V+", 0, "hand over"),
            ("W+", 0, "nothing"),
            ("V+ W+ V?", 0, "nothing"),
        ];
        for (line, min_quorum, expected) in table {
            assert_eq!(said(next(&config(min_quorum), &servers(line))), expected, "{line}, min_quorum {min_quorum}");
        }
        let kept = AutopilotConfig { cleanup_dead_servers: false, ..config(0) };
        assert_eq!(said(next(&kept, &servers("V+ V+ Vx Lx L+"))), "promote [5] remove []");
    }

    /// In every condition, a step leaves a working cluster that tolerates at least as many failures as before.
    #[test]
    fn no_step_costs_the_cluster_its_majority() {
        let words = ["V+", "V?", "Vx", "L+", "L~", "Lx", "W+"];
        for number in 0..words.len().pow(5) {
            let word = |digit: u32| words[number / words.len().pow(digit) % words.len()];
            let line = ["V+", word(0), word(1), word(2), word(3), word(4)].join(" ");
            let before = servers(&line);
            let Some(AutopilotStep::Change { promote, remove }) = next(&config(0), &before) else { continue };
            let spare = |after: bool| {
                let votes = |server: &&ServerStatus| match after {
                    true => (server.voter || promote.contains(&server.id)) && !remove.contains(&server.id),
                    false => server.voter,
                };
                let voters: Vec<&ServerStatus> = before.iter().filter(votes).collect();
                let healthy = voters.iter().filter(|server| server.healthy.is_some()).count();
                healthy as i64 - voters.len() as i64 / 2 - 1
            };
            assert!(spare(false) >= 0 && spare(true) >= 0, "{line}: {promote:?} {remove:?}");
            let retires = before.iter().any(|server| server.voter && server.replica == Some(true));
            assert!(retires || spare(true) >= spare(false), "{line}: {promote:?} {remove:?}");
            assert!(before.iter().all(|server| !remove.contains(&server.id) || server.healthy.is_none() || retires));
        }
    }
}
