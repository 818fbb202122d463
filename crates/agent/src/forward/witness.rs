//! A client agent remembers how far its cluster had come, and uses no cluster that lacks that point (N8).
//!
//! Each request and each probe carries the agent's testimony, and the response has the server's own. So the agent has
//! witnessed a fence when it passes it on, or with its next probe if a lagging server has relayed the request.
//! `history_point.rs` has the server's side. After a refusal, the agent sends only
//! probes, until a server confirms the point or an operator has accepted the history.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use http::HeaderMap;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, watch};
use uuid::Uuid;

use super::history_point::{ClusterHistoryPoint, POINT, REFUSED};
use crate::api::successor::HISTORY_LOST;
use crate::codec::{self, stored};
use crate::error::{Error, Result};
use crate::state::timeline::TimelinePoint;
use crate::storage::small;
use crate::world::{ProblemKind, World};

/// Between two writes of the point that a client agent remembers. An agent that crashes forgets this much.
const WITNESS_PAUSE: Duration = Duration::from_secs(10);

/// What a client agent has witnessed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WitnessedHistory {
    testimony: ClusterHistoryPoint,
    /// Whether the last verdict was that the cluster lacks the point.
    pub is_refused: bool,
}

stored!(WitnessedHistory, "point of a witness", version 1);

impl WitnessedHistory {
    /// Its name in a data directory.
    pub const FILE: &str = "last-point";

    /// # Errors
    /// [`Error::Operator`] if the file exists, and cannot be read.
    pub async fn load(world: &World, dir: &Path) -> Result<WitnessedHistory> {
        let path = dir.join(Self::FILE);
        let unreadable = |reason: String| {
            let cure = "Remove the file, and the agent trusts the first cluster that it meets";
            Error::Operator(format!("cannot read {}: {reason}. {cure}", path.display()))
        };
        let bytes = small::read(world, &path).await.map_err(|error| unreadable(error.to_string()))?;
        bytes.map_or(Ok(WitnessedHistory::default()), |bytes| {
            codec::decode(&bytes).map_err(|error| unreadable(error.to_string()))
        })
    }

    /// # Errors
    /// Those of the disk.
    pub async fn store(&self, world: &World, dir: &Path) -> io::Result<()> {
        let bytes = codec::encode(self).map_err(io::Error::other)?;
        small::replace(world, &dir.join(Self::FILE), |_| bytes).await
    }

    pub fn cluster(&self) -> Uuid {
        self.testimony.cluster
    }

    /// What an agent remembers after an operator has taken it back to `cluster`. Only the highest fence stays, above
    /// which that cluster must raise its own.
    pub fn taken_back_to(self, cluster: Uuid) -> WitnessedHistory {
        let TimelinePoint { entry, revision, .. } = self.testimony.point;
        // Entry 0 means that the point is only a fence. If even that was refused, the cluster's clock forbids so high a
        // fence, and the operator has insisted, so the fence goes too.
        let point = TimelinePoint {
            revision: if self.is_refused && entry == 0 { 0 } else { revision },
            ..TimelinePoint::default()
        };
        WitnessedHistory { testimony: ClusterHistoryPoint { cluster, point }, is_refused: false }
    }

    /// Takes the point of a server that has confirmed this agent's point. Within one cluster only a later point counts,
    /// because responses can overtake each other.
    fn advance(&mut self, new: ClusterHistoryPoint) {
        // A history that an operator has accepted later wins, even with fewer entries.
        let order = |point: TimelinePoint| (point.accepted, point.entry);
        if new.cluster != self.testimony.cluster || order(new.point) > order(self.testimony.point) {
            self.testimony = new;
        }
        self.is_refused = false;
    }
}

/// Remembers how far a cluster has come, and whether its servers have refused that point. The default stores nothing on
/// disk: a server has one such witness for each other datacenter.
#[derive(Default)]
pub struct RollbackWitness {
    memory: watch::Sender<WitnessedHistory>,
    /// `None` if the agent has no data directory.
    dir: Option<PathBuf>,
    /// What the file has. Whoever holds this writes it.
    stored: Mutex<WitnessedHistory>,
}

impl RollbackWitness {
    /// # Errors
    /// As [`WitnessedHistory::load`].
    pub async fn open(world: &World, dir: Option<PathBuf>) -> Result<RollbackWitness> {
        let memory = match &dir {
            Some(dir) => WitnessedHistory::load(world, dir).await?,
            None => WitnessedHistory::default(),
        };
        Ok(RollbackWitness { memory: watch::Sender::new(memory), dir, stored: Mutex::new(memory) })
    }

    /// Adds the point to a request.
    pub(super) fn testify(&self, headers: &mut HeaderMap) {
        headers.insert(POINT, self.memory.borrow().testimony.header());
    }

    /// Takes the verdict out of a response. A server that has not evaluated the point sends none.
    pub(super) fn hear(&self, headers: &mut HeaderMap) {
        let Some(verdict) = headers.remove(POINT) else { return };
        self.memory.send_if_modified(|memory| {
            let before = *memory;
            match ClusterHistoryPoint::of(&verdict) {
                Some(new) => memory.advance(new),
                None => memory.is_refused |= verdict == REFUSED,
            }
            *memory != before
        });
    }

    /// Why this agent sends no request, if its cluster lacks its point.
    pub(super) fn objection(&self) -> Option<Error> {
        self.memory.borrow().is_refused.then(refusal)
    }

    /// Stores the memory, unless the file has it.
    pub(super) async fn store(&self, world: &World) -> io::Result<()> {
        let mut stored = self.stored.lock().await;
        let memory = *self.memory.borrow();
        if let Some(dir) = self.dir.as_ref().filter(|_| memory != *stored) {
            memory.store(world, dir).await?;
            *stored = memory;
        }
        Ok(())
    }

    /// Stores the memory whenever it changes. Runs until it is dropped.
    pub(super) async fn persist(&self, world: &World) {
        let (mut changes, mut has_warned) = (self.memory.subscribe(), false);
        while changes.changed().await.is_ok() {
            let was_refused = changes.borrow_and_update().is_refused;
            if let Err(error) = self.store(world).await {
                // So the loop tries again after its pause.
                changes.mark_changed();
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(%error, "cannot store how far the cluster has come");
                }
            }
            // Pause between two writes. A changed verdict ends the pause, because `quorate operator unfollow` reads a
            // refusal from the file.
            let mut verdicts = self.memory.subscribe();
            world.timeout(WITNESS_PAUSE, verdicts.wait_for(|now| now.is_refused != was_refused)).await;
        }
    }
}

/// The error for the clients of a host whose point the cluster lacks.
pub(super) fn refusal() -> Error {
    Error::Retry(format!(
        "{HISTORY_LOST}: they were rolled back, or the agent has used a clone of them. Cure: {}",
        ProblemKind::HistoryLost.cure()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn testimony(cluster: u128, accepted: u64, entry: u64) -> ClusterHistoryPoint {
        ClusterHistoryPoint {
            cluster: Uuid::from_u128(cluster),
            point: TimelinePoint { timeline: 1, entry, revision: entry, accepted },
        }
    }

    #[test]
    fn the_point_goes_back_only_for_an_acceptance_or_another_cluster() {
        let mut memory = WitnessedHistory::default();
        for (heard, kept) in [
            (testimony(1, 0, 9), testimony(1, 0, 9)),
            (testimony(1, 0, 8), testimony(1, 0, 9)),
            (testimony(1, 5, 3), testimony(1, 5, 3)),
            (testimony(1, 0, 9), testimony(1, 5, 3)),
            (testimony(2, 0, 1), testimony(2, 0, 1)),
        ] {
            memory.advance(heard);
            assert_eq!(memory.testimony, kept);
        }
    }

    #[test]
    fn an_agent_that_is_taken_back_keeps_its_highest_fence_until_the_operator_insists() {
        let back =
            WitnessedHistory { testimony: testimony(2, 5, 9), is_refused: true }.taken_back_to(Uuid::from_u128(1));
        assert_eq!(back.testimony.point, TimelinePoint { revision: 9, ..TimelinePoint::default() });
        assert_eq!(back.taken_back_to(back.cluster()), back);
        assert_eq!(
            WitnessedHistory { is_refused: true, ..back }.taken_back_to(back.cluster()).testimony.point,
            TimelinePoint::default()
        );
    }
}
