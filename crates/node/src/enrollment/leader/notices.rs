//! The leader tells each live member when the roll has a new version, until that member has enrolled again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::{StreamExt, stream};
use quorate_base::probe;
use uuid::Uuid;

use super::LeaderDuty;
use crate::error::Result;
use crate::gossip::{Gossip, GossipMember, GossipMembers, MemberStatus};
use crate::limits;
use crate::state::enrollment::view::EnrollmentView;
use crate::store::Store;
use crate::sync::{Mutex, MutexExt};

/// The hosts that the leader tells of a new roll at once.
const NOTICES_AT_ONCE: usize = 64;

/// What the members have responded to this server's notices.
#[derive(Default)]
pub(super) struct RollAcknowledgements {
    /// The newest version that each member has acknowledged.
    acknowledged: Mutex<BTreeMap<Uuid, u64>>,
}

impl RollAcknowledgements {
    /// The live members that have yet to acknowledge this version of the roll.
    pub fn waiting_for(&self, members: &GossipMembers, version: u64) -> Vec<GossipMember> {
        let acknowledged = self.acknowledged.locked();
        let is_waiting = |member: &&GossipMember| {
            acknowledged.get(&member.id).is_none_or(|acknowledged_version| *acknowledged_version < version)
        };
        members.iter().filter(|member| member.life == MemberStatus::Alive).filter(is_waiting).cloned().collect()
    }
}

pub(super) struct RollAnnouncer<'a> {
    store: &'a Store,
    gossip: &'a Gossip,
    notices: &'a RollAcknowledgements,
    /// The last list of members and version of the roll for which no acknowledgement was missing.
    settled: (GossipMembers, u64),
}

#[async_trait]
impl LeaderDuty for RollAnnouncer<'_> {
    const NAME: &'static str = "announcement of the roll";
    const PERIOD: Duration = limits::ROLL_POLL;

    async fn step(&mut self, _: u64) -> Result<()> {
        let (Some(version), members) = (self.version(), self.gossip.members()) else { return Ok(()) };
        if Arc::ptr_eq(&members, &self.settled.0) && version == self.settled.1 {
            return Ok(());
        }
        let waiting = self.notices.waiting_for(&members, version);
        if waiting.is_empty() {
            let mut acknowledged = self.notices.acknowledged.locked();
            // Forget the acknowledgements of hosts that are no members any more.
            *acknowledged = members.iter().filter_map(|it| Some((it.id, *acknowledged.get(&it.id)?))).collect();
            self.settled = (members, version);
            return Ok(());
        }
        let notices = Vec::from_iter(waiting.iter().map(|member| self.notify(member, version)));
        // A member that does not respond must not hold up the news of the next revocation.
        let superseded = async {
            while self.version() == Some(version) {
                self.store.world().sleep(limits::ROLL_POLL).await;
            }
        };
        tokio::select! {
            biased;
            _ = stream::iter(notices).buffer_unordered(NOTICES_AT_ONCE).count() => {}
            () = superseded => probe!("the roll changes while the leader announces it"),
        }
        Ok(())
    }
}

impl<'a> RollAnnouncer<'a> {
    pub fn new(store: &'a Store, gossip: &'a Gossip, notices: &'a RollAcknowledgements) -> Self {
        RollAnnouncer { store, gossip, notices, settled: Default::default() }
    }

    fn version(&self) -> Option<u64> {
        self.store.read_local(|state| EnrollmentView::of(state).roll().map(|row| row.roll.version))
    }

    async fn notify(&self, member: &GossipMember, version: u64) {
        match self.gossip.notify(member, version).await {
            Ok(_) => drop(self.notices.acknowledged.locked().insert(member.id, version)),
            Err(error) => tracing::debug!(node = %member.name, %error, "a host has not heard of the new roll yet"),
        }
    }
}
