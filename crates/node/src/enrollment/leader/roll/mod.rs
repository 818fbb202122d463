//! The leader's duty that starts the roll, and makes Raft's membership, gossip and the catalog follow it.
//!
//! This file gathers and acts. `plan.rs` decides.

mod plan;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use quorate_base::probe;
use uuid::Uuid;

use self::plan::{RaftMember, RollObservation, RollStep, next_steps};
use super::LeaderDuty;
use crate::error::Result;
use crate::gossip::{Gossip, GossipMember, GossipMembers, MemberStatus};
use crate::limits;
use crate::raft::RaftServerInfo;
use crate::secret::Secret;
use crate::state::enrollment::roll::{HostRoll, RebuildKey, RollChange};
use crate::state::enrollment::view::EnrollmentView;
use crate::state::{Command, State};
use crate::store::Store;
use crate::tls::enrollment::host::HostKey;

/// The members without a row that the leader excludes with one entry.
const STRANGERS_AT_ONCE: usize = 32;

pub(in crate::enrollment) fn rebuild_key(key: &HostKey) -> RebuildKey {
    RebuildKey { public: key.public(), private: Secret(key.pem()) }
}

/// The rebuild key of a cluster that is older than its roll. The backups from before the roll have it too.
pub(in crate::enrollment) fn rebuild_key_of_ca(ca_key: &Secret) -> HostKey {
    HostKey::derive(ca_key.0.as_bytes())
}

pub(super) struct RollUpdater<'a> {
    store: &'a Store,
    gossip: &'a Gossip,
    /// The members and the version of the roll among which no stranger was left. The search is repeated if either changes.
    searched: (GossipMembers, u64),
}

#[async_trait]
impl LeaderDuty for RollUpdater<'_> {
    const NAME: &'static str = "revocation and admission of hosts";
    const PERIOD: Duration = limits::ROLL_POLL;

    async fn step(&mut self, term: u64) -> Result<()> {
        // Read Raft's membership first, so that the state is at least as new as it.
        let servers = self.store.raft().servers(true).await?;
        let (state, members) = (self.store.read_local(State::clone), self.gossip.members());
        let row = EnrollmentView::of(&state).roll();
        let mut seen = self.observe_servers(&state, &servers);
        if let Some(row) = row {
            seen.revoked_nodes = revoked_nodes(&state, &row.roll);
            if !Arc::ptr_eq(&members, &self.searched.0) || self.searched.1 != row.roll.version {
                seen.strangers = strangers(&state, &row.roll, &members);
            }
            if seen.strangers.is_empty() {
                self.searched = (members, row.roll.version);
            }
        }
        for step in next_steps(row, &seen) {
            self.take(step, term, &state).await?;
        }
        Ok(())
    }
}

impl<'a> RollUpdater<'a> {
    pub fn new(store: &'a Store, gossip: &'a Gossip) -> Self {
        RollUpdater { store, gossip, searched: Default::default() }
    }

    fn observe_servers(&self, state: &State, servers: &[RaftServerInfo]) -> RollObservation {
        let (view, alive) = (EnrollmentView::of(state), self.store.raft().alive());
        let servers = servers.iter().map(|server| RaftMember {
            id: server.id,
            is_voter: server.voter,
            is_alive: alive.contains(&server.id),
            is_enrolled: view.host_row(&server.member.name).is_some_and(|row| row.id == server.id),
            has_key: view.host_key(server.id).is_some_and(|row| row.key.is_some()),
        });
        RollObservation {
            leader: self.store.identity().id,
            servers: servers.collect(),
            // In a cluster that moves in place, only an operator starts the roll.
            may_start: state.cluster_ca().is_some() && state.is_current() && !view.is_moving(),
            ..RollObservation::default()
        }
    }

    async fn take(&self, step: RollStep, term: u64, state: &State) -> Result<()> {
        let raft = self.store.raft();
        let command = match step {
            RollStep::Start => {
                let Some(ca) = state.cluster_ca() else { return Ok(()) };
                RollChange::Start(rebuild_key(&rebuild_key_of_ca(&ca.key))).into()
            }
            RollStep::HandOver => {
                probe!("a revoked leader hands over");
                return raft.hand_over(None).await;
            }
            RollStep::RemoveFromRaft(id) => {
                probe!("a revoked server is still a member of Raft");
                return raft.remove(id).await;
            }
            RollStep::Dismiss(id) => {
                probe!("a revoked server has left Raft, and is still in the roll");
                RollChange::Dismiss(id).into()
            }
            RollStep::ReplaceRebuildKey => {
                probe!("the leader replaces the rebuild key");
                RollChange::SetRebuildKey(rebuild_key(&HostKey::generate(self.store.world()))).into()
            }
            RollStep::Deregister(node) => Command::Deregister { node, service: None, check: None },
            RollStep::Exclude(ids) => {
                tracing::warn!(?ids, "excluding members that are no enrolled hosts");
                RollChange::Exclude(ids).into()
            }
        };
        raft.propose_in(term, command).await.map(drop)
    }
}

/// The names of the revoked hosts that the catalog still has.
fn revoked_nodes(state: &State, roll: &HostRoll) -> Vec<String> {
    let gone = roll.revoked.iter().filter(|revoked| EnrollmentView::of(state).host_key(revoked.id).is_none());
    gone.filter_map(|revoked| Some(state.catalog().node_by_id(revoked.id)?.node.name.clone())).collect()
}

/// The first live members of gossip that are neither enrolled nor revoked.
fn strangers(state: &State, roll: &HostRoll, members: &[GossipMember]) -> Vec<Uuid> {
    let alive = members.iter().filter(|member| member.life == MemberStatus::Alive).map(|member| member.id);
    let unknown =
        alive.filter(|id| EnrollmentView::of(state).host_key(*id).is_none() && roll.revocation(*id).is_none());
    unknown.take(STRANGERS_AT_ONCE).collect()
}
