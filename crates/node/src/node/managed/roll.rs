//! The leader's duty that starts the roll, and makes Raft's membership, gossip and the catalog follow it.
//!
//! Each step is decided anew from the state, so a new leader continues where the last one has stopped.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_base::internal::probe;
use quorate_state::internal::SHARES_VERSION;
use quorate_state::internal::in_place::InPlaceExt;
use quorate_state::internal::roll::{RebuildKey, RollChange, RollExt, RollRow};
use quorate_world::internal::Retry;
use quorate_world::internal::host::HostKey;
use uuid::Uuid;

use crate::error::Result;
use crate::gossip::{Gossip, Life, Members};
use crate::limits;
use crate::raft::Server;
use crate::secret::Secret;
use crate::state::{Command, State};
use crate::store::Store;

pub(super) fn rebuild_key(key: &HostKey) -> RebuildKey {
    RebuildKey { public: key.public(), private: Secret(key.pem()) }
}

/// The rebuild key of a cluster that is older than its roll. The backups from before the roll have it too.
pub(super) fn rebuild_key_of_ca(ca_key: &Secret) -> HostKey {
    HostKey::derive(ca_key.0.as_bytes())
}

/// Runs until it is dropped.
pub(super) async fn run(store: &Store, gossip: &Gossip) {
    let (world, mut searched) = (store.world(), (Members::default(), None));
    let mut retry = Retry::new(world, "revocation and admission of hosts", limits::ROLL_POLL);
    loop {
        world.sleep(limits::ROLL_POLL).await;
        let Some(term) = store.raft().leads_in() else {
            retry.succeed();
            continue;
        };
        retry.observe(Duty { store, term }.step(gossip, &mut searched).await).await;
    }
}

struct Duty<'a> {
    store: &'a Store,
    term: u64,
}

impl Duty<'_> {
    /// `searched` has the members and the version of the roll of the last search for strangers.
    async fn step(&self, gossip: &Gossip, searched: &mut (Members, Option<u64>)) -> Result<()> {
        // In this order, the state is at least as new as the membership.
        let servers = self.store.raft().servers(true).await?;
        let Some(row) = self.store.here(|state| state.roll().cloned()) else {
            let start = self.store.here(|state| start(state, &servers, &self.store.raft().alive()));
            return self.propose_all(start).await;
        };
        if let Some(revoked) = servers.iter().find(|server| !is_admitted(&row, server.id)) {
            probe!("a revoked server is still a member of Raft");
            probe!(revoked.id == self.store.identity().id, "a revoked leader hands over");
            return self.remove(revoked).await;
        }
        probe!(!row.leaving.is_empty(), "a revoked server has left Raft, and is still in the roll");
        self.propose_all(row.leaving.keys().map(|id| RollChange::Dismiss(*id))).await?;
        if row.leaving.is_empty() && row.rebuild_secret.is_none() {
            probe!("the leader replaces the rebuild key");
            let key = rebuild_key(&HostKey::generate(self.store.world()));
            self.propose_all([RollChange::SetRebuildKey(key)]).await?;
        }
        let registered = |state: &State| {
            let nodes = row.roll.revoked.iter().filter_map(|revoked| state.catalog().node_by_id(revoked.id));
            let nodes = nodes.filter(|it| it.node.id.is_some_and(|id| state.host_key(id).is_none()));
            Vec::from_iter(nodes.map(|it| it.node.name.clone()))
        };
        let nodes = self.store.here(registered).into_iter();
        self.propose_all(nodes.map(|node| Command::Deregister { node, service: None, check: None })).await?;

        let members = gossip.members();
        if !Arc::ptr_eq(&members, &searched.0) || searched.1 != Some(row.roll.version) {
            let is_stranger = |state: &State, id| state.host_key(id).is_none() && row.roll.revocation(id).is_none();
            let alive = members.iter().filter(|member| member.life == Life::Alive).map(|member| member.id);
            let strangers = self.store.here(|state| {
                Vec::from_iter(alive.filter(|id| is_stranger(state, *id)).take(limits::STRANGERS_AT_ONCE))
            });
            if !strangers.is_empty() {
                tracing::warn!(ids = ?strangers, "excluding members that are no enrolled hosts");
                self.propose_all([RollChange::Exclude(strangers)]).await?;
            }
            *searched = (members, Some(row.roll.version));
        }
        Ok(())
    }

    /// A revoked leader leaves its own removal to its successor.
    async fn remove(&self, server: &Server) -> Result<()> {
        let raft = self.store.raft();
        if server.id == self.store.identity().id { raft.hand_over(None).await } else { raft.remove(server.id).await }
    }

    async fn propose_all(&self, commands: impl IntoIterator<Item = impl Into<Command>>) -> Result<()> {
        for command in Vec::from_iter(commands.into_iter().map(Into::into)) {
            self.store.raft().propose_in(self.term, command).await?;
        }
        Ok(())
    }
}

fn is_admitted(row: &RollRow, id: Uuid) -> bool {
    row.roll.servers.contains_key(&id) && !row.leaving.contains_key(&id)
}

/// The roll begins when it locks out only servers that were revoked before, and the others are a quorum without them.
/// In a cluster that moves in place, only an operator starts it.
fn start(state: &State, servers: &[Server], alive: &BTreeSet<Uuid>) -> Option<RollChange> {
    let ca = state.cluster_ca().filter(|_| state.cluster_version() >= SHARES_VERSION && !state.is_moving())?;
    let has_key = |server: &Server| state.host_key(server.id).is_some_and(|row| row.key.is_some());
    let is_enrolled = |server: &Server| state.host_row(&server.member.name).is_some_and(|row| row.id == server.id);
    let voters = Vec::from_iter(servers.iter().filter(|server| server.voter));
    let staying = voters.iter().filter(|server| has_key(server) && alive.contains(&server.id)).count();
    let is_safe = staying * 2 > voters.len() && servers.iter().all(|server| has_key(server) || !is_enrolled(server));
    is_safe.then(|| RollChange::Start(rebuild_key(&rebuild_key_of_ca(&ca.key))))
}
