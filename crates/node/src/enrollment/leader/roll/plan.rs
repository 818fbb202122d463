//! Decides what the leader does about the roll. Start with [`next_steps`].

use uuid::Uuid;

use crate::state::enrollment::roll::RollRow;

/// What the leader sees besides the roll.
#[derive(Default)]
pub(super) struct RollObservation {
    pub leader: Uuid,
    pub servers: Vec<RaftMember>,
    /// Whether the leader may start the roll by itself.
    pub may_start: bool,
    /// The names of revoked hosts in the catalog.
    pub revoked_nodes: Vec<String>,
    /// Live members of gossip that were never enrolled.
    pub strangers: Vec<Uuid>,
}

#[derive(Clone, Copy)]
pub(super) struct RaftMember {
    pub id: Uuid,
    pub is_voter: bool,
    pub is_alive: bool,
    pub is_enrolled: bool,
    pub has_key: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum RollStep {
    Start,
    /// A revoked leader leaves its own removal to its successor.
    HandOver,
    RemoveFromRaft(Uuid),
    /// Takes a revoked server out of the roll, which ends its connections.
    Dismiss(Uuid),
    ReplaceRebuildKey,
    Deregister(String),
    Exclude(Vec<Uuid>),
}

pub(super) fn next_steps(row: Option<&RollRow>, seen: &RollObservation) -> Vec<RollStep> {
    let Some(row) = row else {
        return if seen.may_start && is_safe_to_start(&seen.servers) { vec![RollStep::Start] } else { Vec::new() };
    };
    // A revoked server leaves Raft first. Until then a quorum may need its vote, so it stays in the roll.
    for server in &seen.servers {
        if !row.roll.servers.contains_key(&server.id) || row.leaving.contains_key(&server.id) {
            return vec![if server.id == seen.leader {
                RollStep::HandOver
            } else {
                RollStep::RemoveFromRaft(server.id)
            }];
        }
    }
    let mut steps = Vec::from_iter(row.leaving.keys().copied().map(RollStep::Dismiss));
    // A revoked server knows the old rebuild key. The next one is made once that server can no longer read the log.
    if row.leaving.is_empty() && row.rebuild_secret.is_none() {
        steps.push(RollStep::ReplaceRebuildKey);
    }
    steps.extend(seen.revoked_nodes.iter().cloned().map(RollStep::Deregister));
    if !seen.strangers.is_empty() {
        steps.push(RollStep::Exclude(seen.strangers.clone()));
    }
    steps
}

/// The roll locks out each server without a key. Those must have been revoked before, and the others must be a quorum.
fn is_safe_to_start(servers: &[RaftMember]) -> bool {
    if servers.iter().any(|server| server.is_enrolled && !server.has_key) {
        return false;
    }
    let voters = servers.iter().filter(|server| server.is_voter);
    voters.clone().filter(|server| server.has_key && server.is_alive).count() * 2 > voters.count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::Secret;
    use crate::state::enrollment::roll::HostRoll;

    const IDS: [Uuid; 3] = [Uuid::from_u128(1), Uuid::from_u128(2), Uuid::from_u128(3)];

    fn healthy(ids: &[Uuid]) -> RollObservation {
        let member = |&id| RaftMember { id, is_voter: true, is_alive: true, is_enrolled: true, has_key: true };
        RollObservation {
            leader: IDS[0],
            servers: ids.iter().map(member).collect(),
            may_start: true,
            ..RollObservation::default()
        }
    }

    fn row(servers: &[Uuid], leaving: &[Uuid]) -> RollRow {
        let roll =
            HostRoll { servers: servers.iter().map(|id| (*id, Vec::new())).collect(), ..HostRoll::default() }.into();
        let leaving = leaving.iter().map(|id| (*id, true)).collect();
        RollRow { roll, leaving, rebuild_secret: Some(Secret::default()), ..RollRow::default() }
    }

    #[test]
    fn the_roll_starts_when_it_locks_out_no_enrolled_server_and_leaves_a_quorum() {
        type Case = (&'static str, fn(&mut RollObservation), bool);
        let cases: [Case; 7] = [
            ("all have keys", |_| {}, true),
            ("an operator must start it", |seen| seen.may_start = false, false),
            ("one has not brought its key", |seen| seen.servers[2].has_key = false, false),
            ("one was revoked", |seen| (seen.servers[2].has_key, seen.servers[2].is_enrolled) = (false, false), true),
            ("one is down", |seen| seen.servers[2].is_alive = false, true),
            ("two are down", |seen| (seen.servers[1].is_alive, seen.servers[2].is_alive) = (false, false), false),
            (
                "one of two voters is down",
                |seen| (seen.servers[1].is_voter, seen.servers[2].is_alive) = (false, false),
                false,
            ),
        ];
        for (name, change, starts) in cases {
            let mut seen = healthy(&IDS);
            change(&mut seen);
            assert_eq!(next_steps(None, &seen), Vec::from_iter(starts.then_some(RollStep::Start)), "{name}");
        }
    }

    #[test]
    fn a_revoked_server_leaves_raft_and_then_the_roll_before_there_is_a_new_rebuild_key() {
        let ([leader, _, last], two) = (IDS, &IDS[..2]);
        let keyless = |row| RollRow { rebuild_secret: None, ..row };
        let untidy =
            |seen| RollObservation { revoked_nodes: vec!["gone".into()], strangers: vec![Uuid::max()], ..seen };
        let tidying = vec![RollStep::Deregister("gone".into()), RollStep::Exclude(vec![Uuid::max()])];
        let cases = [
            ("nothing to do", row(&IDS, &[]), healthy(&IDS), vec![]),
            ("revoked", row(&IDS, &[last]), untidy(healthy(&IDS)), vec![RollStep::RemoveFromRaft(last)]),
            ("the leader is revoked", row(&IDS, &[leader]), healthy(&IDS), vec![RollStep::HandOver]),
            ("never in the roll", row(two, &[]), healthy(&IDS), vec![RollStep::RemoveFromRaft(last)]),
            ("out of Raft", keyless(row(&IDS, &[last])), healthy(two), vec![RollStep::Dismiss(last)]),
            ("out of the roll", keyless(row(two, &[])), healthy(two), vec![RollStep::ReplaceRebuildKey]),
            ("still in the catalog", row(two, &[]), untidy(healthy(two)), tidying),
        ];
        for (name, row, seen, expected) in cases {
            assert_eq!(next_steps(Some(&row), &seen), expected, "{name}");
        }
    }
}
