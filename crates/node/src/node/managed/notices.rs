//! The leader tells each live member when the roll has a new version, until that member has enrolled again.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use quorate_base::internal::probe;
use quorate_cluster::internal::hosts::GossipExt;
use quorate_state::internal::roll::RollExt;
use uuid::Uuid;

use crate::gossip::{Gossip, Life, Member, Members};
use crate::limits;
use crate::store::Store;
use crate::sync::{Mutex, MutexExt};

/// What the members have answered to this server's notices.
#[derive(Default)]
pub(super) struct Notices {
    /// The newest version that each member has acknowledged, or cannot hear of because its release is too old.
    acknowledged: Mutex<BTreeMap<Uuid, u64>>,
}

impl Notices {
    /// The live members that have yet to acknowledge this version of the roll.
    pub fn waiting_for(&self, members: &Members, version: u64) -> Vec<Member> {
        let acknowledged = self.acknowledged.locked();
        let is_waiting = |member: &&Member| acknowledged.get(&member.id).is_none_or(|own| *own < version);
        members.iter().filter(|member| member.life == Life::Alive).filter(is_waiting).cloned().collect()
    }

    /// Runs until it is dropped.
    pub async fn run(&self, store: &Store, gossip: &Gossip) {
        let mut settled = (Members::default(), 0);
        loop {
            store.world().sleep(limits::ROLL_POLL).await;
            let version = store.here(|state| state.roll().map(|row| row.roll.version));
            let (Some(version), members) = (version.filter(|_| store.raft().is_leader()), gossip.members()) else {
                continue;
            };
            if Arc::ptr_eq(&members, &settled.0) && version == settled.1 {
                continue;
            }
            let waiting = self.waiting_for(&members, version);
            if waiting.is_empty() {
                let mut acknowledged = self.acknowledged.locked();
                *acknowledged = members.iter().filter_map(|it| Some((it.id, *acknowledged.get(&it.id)?))).collect();
                settled = (members, version);
                continue;
            }
            let notices = Vec::from_iter(waiting.iter().map(|member| self.notify(gossip, member, version)));
            // A member that does not answer must not hold up the news of the next revocation.
            let superseded = async {
                while store.here(|state| state.roll().is_some_and(|row| row.roll.version == version)) {
                    store.world().sleep(limits::ROLL_POLL).await;
                }
            };
            tokio::select! {
                biased;
                _ = stream::iter(notices).buffer_unordered(limits::NOTICES_AT_ONCE).count() => {}
                () = superseded => probe!("the roll changes while the leader announces it"),
            }
        }
    }

    async fn notify(&self, gossip: &Gossip, member: &Member, version: u64) {
        match gossip.notify(member, version).await {
            Ok(_) => drop(self.acknowledged.locked().insert(member.id, version)),
            Err(error) => tracing::debug!(node = %member.name, %error, "a host has not heard of the new roll yet"),
        }
    }
}
