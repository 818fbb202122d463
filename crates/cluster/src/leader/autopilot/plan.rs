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
    // Without a healthy majority, no change can be committed.
    let healthy = select_ids(servers, |server| server.healthy.is_some());
    let voters = select_ids(servers, |server| server.voter);
    if !has_healthy_majority(&voters, &healthy) {
        return None;
    }

    // A voter that was restarted as a read replica is removed first, if the others work without it.
    let replica = servers.iter().find(|server| server.replica == Some(true) && (server.voter || server.leader));
    if let Some(replica) = replica
        && has_healthy_majority(&without(&voters, replica.id), &healthy)
    {
        if replica.leader {
            return Some(AutopilotStep::HandOver);
        }
        return Some(AutopilotStep::Change { promote: BTreeSet::new(), remove: BTreeSet::from([replica.id]) });
    }

    // The step is the difference between the voters of now and the next ones. Dead servers without a vote go too.
    let next_voters = choose_voters(config, servers, &healthy);
    let promote: BTreeSet<Uuid> = next_voters.difference(&voters).copied().collect();
    let dead_learners = select_ids(servers, |server| !server.voter && is_removable(config, server));
    let remove: BTreeSet<Uuid> = voters.difference(&next_voters).copied().chain(dead_learners).collect();
    debug_assert!(
        next_voters.len() as u64 >= config.min_quorum.min(voters.len() as u64),
        "fewer voters than min_quorum"
    );
    debug_assert!(
        servers.iter().all(|server| !remove.contains(&server.id) || is_removable(config, server)),
        "a live server is removed"
    );
    debug_assert!(
        servers
            .iter()
            .filter(|server| promote.contains(&server.id) && !server.leader)
            .all(|server| server.healthy.is_some() && server.replica == Some(false)),
        "an unhealthy server or a read replica gets a vote"
    );
    if promote.is_empty() && remove.is_empty() {
        return None;
    }
    Some(AutopilotStep::Change { promote, remove })
}

/// Returns the servers that should vote after the next step.
fn choose_voters(config: &AutopilotConfig, servers: &[ServerStatus], healthy: &BTreeSet<Uuid>) -> BTreeSet<Uuid> {
    // Begin with the voters and the stable learners. A stored membership can have a leader without a vote.
    let mut voters = select_ids(servers, |server| {
        server.voter || server.leader || (server.replica == Some(false) && is_stable(config, server.healthy))
    });

    // The other healthy learners get a vote only where one is needed. `pop` takes the longest healthy.
    let mut newcomers: Vec<&ServerStatus> = servers.iter().filter(|server| !voters.contains(&server.id)).collect();
    newcomers.retain(|server| server.replica == Some(false) && server.healthy.is_some());
    newcomers.sort_by_key(|server| server.healthy);

    // Remove the dead voters, the longest dead first. One that the cluster still needs goes only for a successor.
    let mut dead_voters: Vec<&ServerStatus> =
        servers.iter().filter(|server| server.voter && is_removable(config, server)).collect();
    dead_voters.sort_by_key(|server| Reverse(server.dead));
    for server in dead_voters {
        let remaining = without(&voters, server.id);
        if has_healthy_majority(&remaining, healthy) && remaining.len() as u64 >= config.min_quorum {
            voters = remaining;
        } else if let Some(successor) = newcomers.pop() {
            voters = remaining;
            voters.insert(successor.id);
        }
    }

    // A voter that makes the number odd does not raise the quorum.
    if voters.len().is_multiple_of(2)
        && let Some(newcomer) = newcomers.pop()
    {
        voters.insert(newcomer.id);
    }
    debug_assert!(has_healthy_majority(&voters, healthy), "the next voters have no healthy majority");
    debug_assert!(
        servers.iter().all(|server| !server.leader || voters.contains(&server.id)),
        "the leader loses its vote"
    );
    debug_assert!(voters.len() % 2 == 1 || newcomers.is_empty(), "the number of voters stays even without need");
    voters
}

fn select_ids(servers: &[ServerStatus], condition: impl Fn(&ServerStatus) -> bool) -> BTreeSet<Uuid> {
    servers.iter().filter(|server| condition(server)).map(|server| server.id).collect()
}

fn has_healthy_majority(voters: &BTreeSet<Uuid>, healthy: &BTreeSet<Uuid>) -> bool {
    voters.intersection(healthy).count() > voters.len() / 2
}

fn without(voters: &BTreeSet<Uuid>, id: Uuid) -> BTreeSet<Uuid> {
    voters - &BTreeSet::from([id])
}

/// Whether a server has been in its condition for the stabilization time.
fn is_stable(config: &AutopilotConfig, lasted: Option<Duration>) -> bool {
    lasted.is_some_and(|lasted| lasted >= config.server_stabilization_time)
}

/// Whether a server has been dead for so long that the settings allow its removal.
fn is_removable(config: &AutopilotConfig, server: &ServerStatus) -> bool {
    config.cleanup_dead_servers && !server.leader && is_stable(config, server.dead)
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
