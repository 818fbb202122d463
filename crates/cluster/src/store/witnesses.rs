//! A server's side of the hosts' testimony: it judges the points that they remember, and accepts a history (N8).
//!
//! A host that this history contradicts is refused and named, and nothing else changes. So one host cannot stop a cluster.
//! `state/timeline.rs` has the rule, and `forward/witness.rs` of the crate `agent` the host's side.

use std::collections::BTreeMap;

use quorate_base::probe;

use super::Store;
use crate::error::Result;
use crate::limits;
use crate::state::timeline::{self, Point, Verdict};
use crate::state::{ClusterChange, Command, State};
use crate::sync::{Mutex, MutexExt};
use crate::world::Instant;

/// The hosts that this server has lately refused, by name, with their points.
#[derive(Default)]
pub(super) struct Dissent(Mutex<BTreeMap<String, (Point, Instant)>>);

impl Store {
    /// Whether this server's own state already shows that a host with this point may be served.
    pub fn confirms(&self, point: Point) -> bool {
        self.here(|state| state.judge_point(point)) == Verdict::Serve
    }

    /// Whether a host with this point may be served, by a state that the leader has confirmed.
    ///
    /// # Errors
    /// There is no leader.
    pub async fn admits_witness(&self, host: &str, point: Point) -> Result<bool> {
        let raft = &self.inner.raft;
        let (view, time) = (raft.linearizable().await?, raft.time().0);
        if view.state.judge_point(point) == Verdict::LiftFences
            && view.state.lifted_revision(point.revision, time).is_some()
        {
            probe!("fences rise above those that a host has seen in another history");
            self.submit(None, Command::Cluster(ClusterChange::LiftFences { seen: point.revision, time }))
                .await?
                .reply?;
            raft.linearizable().await?;
            tracing::warn!(host, "indexes and fencing tokens have jumped, because a host has seen higher ones");
        }
        if self.confirms(point) {
            return Ok(true);
        }
        probe!("a host remembers a point that its cluster lacks");
        let mut dissent = self.inner.dissent.0.locked();
        if dissent.len() < limits::MAX_DISSENTERS || dissent.contains_key(host) {
            dissent.insert(host.into(), (point, self.world().clock.now()));
        }
        Ok(false)
    }

    /// The hosts that this server refuses for their points.
    pub fn dissenters(&self) -> Vec<String> {
        let (state, now) = (self.here(State::clone), self.world().clock.now());
        let mut dissent = self.inner.dissent.0.locked();
        dissent.retain(|_, (point, refused)| {
            now.since(*refused) < limits::DISSENT_TTL && state.judge_point(*point) != Verdict::Serve
        });
        dissent.keys().cloned().collect()
    }

    /// Makes all hosts use this history, whatever they have seen. Their clients may hold any lock, so the cluster first starts
    /// again from its own data.
    ///
    /// # Errors
    /// As [`Store::submit`].
    pub async fn accept_history(&self) -> Result<()> {
        self.inner.raft.require_version(timeline::FIRST_VERSION).await?;
        self.start_again().await?;
        let (id, accepted) = (self.world().entropy.u64(), Some(self.inner.raft.time().0));
        self.submit(None, Command::Cluster(ClusterChange::BeginTimeline { id, accepted })).await?.reply?;
        tracing::warn!("an operator has accepted this history: all sessions have ended");
        Ok(())
    }
}
