//! Checks that the cluster's history has the latest point that a host has seen, and lets an operator override that
//! (N8).
//!
//! A host that this history contradicts is refused and named, and nothing else changes. So one host cannot stop a cluster.
//! `state/timeline.rs` has the rule, and `forward/witness.rs` of the crate `agent` the host's side.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::probe;

use super::Store;
use crate::error::Result;
use crate::state::timeline::{self, TimelineCause, TimelinePoint, TimelineVerdict};
use crate::state::{ClusterChange, Command, State};
use crate::sync::{Mutex, MutexExt};
use crate::world::Instant;

/// How many hosts a server names that remember a later point of the history. Further ones are refused all the same.
const MAX_DISSENTERS: usize = 1000;
/// For how long a server names such a host after its last request. The host asks twice a second.
const DISSENT_TTL: Duration = Duration::from_secs(15);

/// The hosts that this server has lately refused, by name, with their points.
#[derive(Default)]
pub(super) struct RecentlyRefusedHosts(Mutex<BTreeMap<String, (TimelinePoint, Instant)>>);

impl Store {
    /// Whether this server's own state already shows that a host with this point may be served.
    pub fn confirms(&self, point: TimelinePoint) -> bool {
        self.read_local(|state| state.evaluate_point(point)) == TimelineVerdict::Serve
    }

    /// A state that the leader has confirmed, also in a cluster that serves no clients yet.
    ///
    /// # Errors
    /// There is no leader.
    pub async fn confirmed_state(&self) -> Result<State> {
        Ok(self.inner.raft.linearizable().await?.state.clone())
    }

    /// The verdict of a state that the leader has confirmed.
    ///
    /// # Errors
    /// There is no leader.
    pub async fn evaluate_point(&self, point: TimelinePoint) -> Result<TimelineVerdict> {
        Ok(self.inner.raft.linearizable().await?.state.evaluate_point(point))
    }

    /// Decides whether to serve a host that reports the latest point it has seen. If the host has seen higher revisions
    /// in another history, the cluster's revision, and so its fences, first jump above them. A refused host is recorded
    /// for `dissenters`.
    ///
    /// # Errors
    /// There is no leader.
    pub async fn hear_witness(&self, host: &str, point: TimelinePoint) -> Result<TimelineVerdict> {
        let (seen, time) = (point.revision, self.inner.raft.time().0);
        let mut verdict = self.evaluate_point(point).await?;
        if verdict == TimelineVerdict::LiftFences
            && self.read_local(|state| state.lifted_revision(seen, time).is_some())
        {
            probe!("fences rise above those that a host has seen in another history");
            self.submit(None, Command::Cluster(ClusterChange::LiftFences { seen, time })).await?.reply?;
            tracing::warn!(host, "indexes and fencing tokens have jumped, because a host has seen higher ones");
            verdict = self.evaluate_point(point).await?;
        }
        if verdict == TimelineVerdict::Serve {
            return Ok(verdict);
        }
        probe!("a host remembers a point that its cluster lacks");
        let mut dissent = self.inner.dissent.0.locked();
        if dissent.len() < MAX_DISSENTERS || dissent.contains_key(host) {
            dissent.insert(host.into(), (point, self.world().clock.now()));
        }
        Ok(TimelineVerdict::Refuse)
    }

    /// The hosts that this server has lately refused, and still would, because its history lacks a point that they have
    /// seen.
    pub fn dissenters(&self) -> Vec<String> {
        let (state, now) = (self.read_local(State::clone), self.world().clock.now());
        let mut dissent = self.inner.dissent.0.locked();
        dissent.retain(|_, (point, refused)| {
            now.since(*refused) < DISSENT_TTL && state.evaluate_point(*point) != TimelineVerdict::Serve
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
        let (id, time, cause) = (self.world().entropy.u64(), self.inner.raft.time().0, TimelineCause::Acceptance);
        self.submit(None, Command::Cluster(ClusterChange::BeginTimeline { id, time, cause })).await?.reply?;
        tracing::warn!("this history is accepted: all sessions have ended");
        Ok(())
    }
}
