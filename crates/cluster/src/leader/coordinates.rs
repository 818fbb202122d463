//! The leader collects the coordinates that agents send, and writes many of them in one entry. So thousands of agents
//! cost the log one entry every few seconds.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::coordinate::Coordinate;
use crate::raft::Raft;
use crate::state::{Command, State};
use crate::sync::{Mutex, MutexExt, MutexGuard, Notify};
use crate::world::World;

/// How long the leader collects coordinates before it writes them.
const COORDINATES_PERIOD: Duration = Duration::from_secs(3);
/// Coordinates in one log entry. So the leader can write more than `COORDINATES_PER_SECOND` in a second.
const COORDINATES_AT_ONCE: usize = 256;
/// Coordinates that wait to be written. Further ones are dropped, and their agents send them again later.
const COORDINATES_WAITING: usize = 20_000;

/// Coordinates that are not written yet.
#[derive(Default)]
pub(super) struct PendingCoordinates {
    pending: Mutex<BTreeMap<String, Coordinate>>,
    arrived: Notify,
}

impl PendingCoordinates {
    /// Takes the coordinate of a node. It is lost if this server stops leading before the next write. Agents send it
    /// again.
    pub(super) fn hear(&self, node: String, at: Coordinate) {
        let mut pending = self.pending();
        if pending.len() < COORDINATES_WAITING || pending.contains_key(&node) {
            pending.insert(node, at);
            self.arrived.notify_one();
        }
        debug_assert!(pending.len() <= COORDINATES_WAITING, "too many coordinates wait");
    }

    fn pending(&self) -> MutexGuard<'_, BTreeMap<String, Coordinate>> {
        self.pending.locked()
    }

    /// The next coordinates to write. Leaves out nodes that are not registered, and coordinates that the state already
    /// has.
    fn next(&self, state: &State) -> Vec<(String, Coordinate)> {
        let (mut pending, catalog, mut next) = (self.pending(), state.catalog(), Vec::new());
        while next.len() < COORDINATES_AT_ONCE
            && let Some((node, at)) = pending.pop_first()
        {
            if catalog.node(&node).is_some() && catalog.coordinate(&node).is_none_or(|old| **old != at) {
                next.push((node, at));
            }
        }
        debug_assert!(
            next.len() == COORDINATES_AT_ONCE || pending.is_empty(),
            "an entry has too many coordinates, or leaves some out"
        );
        next
    }

    /// Writes the coordinates regularly. Runs until the server stops.
    pub(super) async fn write(&self, world: &World, raft: &Raft) {
        loop {
            while self.pending().is_empty() {
                self.arrived.notified().await;
            }
            world.sleep(COORDINATES_PERIOD).await;
            let next = self.next(&raft.view().state);
            let Some(term) = raft.leads_in().filter(|_| !next.is_empty()) else { continue };
            if let Err(error) = raft.propose_in(term, Command::Coordinates(next)).await {
                tracing::debug!(%error, "cannot write coordinates; the agents will send them again");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::catalog::Node;
    use crate::state::{CatalogRegistration, CommandEntry, LogTime};

    #[test]
    fn only_what_is_new_is_written_and_not_too_much_at_once() {
        let (coordinates, mut state) = (PendingCoordinates::default(), State::default());
        let apply = |state: &mut State, command| {
            state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
        };
        let names: Vec<String> = (0..COORDINATES_AT_ONCE + 2).map(|n| format!("n{n:04}")).collect();
        for name in &names {
            let node = Node { name: name.clone(), address: "10.0.0.1".into(), ..Node::default() };
            apply(&mut state, Command::Register(CatalogRegistration { node, ..CatalogRegistration::default() }.into()));
        }
        let report = || names.iter().for_each(|name| coordinates.hear(name.clone(), Coordinate::default()));
        report();
        coordinates.hear("ghost".into(), Coordinate::default());
        let first = coordinates.next(&state);
        assert_eq!(first.len(), COORDINATES_AT_ONCE);
        apply(&mut state, Command::Coordinates(first));
        assert_eq!(coordinates.next(&state).len(), 2);
        report();
        assert_eq!(coordinates.next(&state).len(), 2, "the others have not moved");
        assert!(coordinates.pending().is_empty(), "a node that is not registered has no coordinate");
    }
}
