//! The leader of a declared successor calls the hosts and the datacenters of its original, so that they learn its address.
//!
//! A call only invites. Each of them decides for itself whether it follows.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use quorate_base::probe;

use crate::enrollment::{ForkInviter, LeaderDuty, while_leading};
use crate::error::Result;
use crate::gossip::successor::set_declared;
use crate::gossip::{Gossip, GossipMember, MemberStatus};
use crate::limits;
use crate::serve::missing::missing_agents;
use crate::state::State;
use crate::state::fork::{ForkRow, ForkView};
use crate::store::Store;
use crate::wan::Wan;

pub(crate) struct SuccessorAnnouncer {
    store: Store,
    gossip: Gossip,
    wan: Wan,
    /// `None` without join tokens.
    inviter: Option<ForkInviter>,
    /// The last address that was called. Each step continues behind it.
    cursor: Option<SocketAddr>,
}

/// Runs on every server until it is dropped.
pub(crate) async fn run(store: Store, gossip: Gossip, wan: Wan, inviter: Option<ForkInviter>) {
    while !store.read_local(|state| ForkView::of(state).is_declared()) {
        store.world().sleep(limits::SUCCESSOR_POLL).await;
    }
    set_declared(&gossip);
    while_leading(&store.clone(), SuccessorAnnouncer { store, gossip, wan, inviter, cursor: None }).await;
}

#[async_trait]
impl LeaderDuty for SuccessorAnnouncer {
    const NAME: &'static str = "calls to the hosts of the original cluster";
    const PERIOD: Duration = limits::SUCCESSOR_POLL;

    async fn step(&mut self, _: u64) -> Result<()> {
        let state = self.store.read_local(State::clone);
        let Some(row @ ForkRow { declared: Some(declared), .. }) = ForkView::of(&state).row() else { return Ok(()) };
        let now = self.store.raft().world_with_cluster_time().clock.wall().0;
        if Duration::from_millis(now.saturating_sub(*declared)) > limits::SUCCESSOR_SEARCH || state.rival().is_some() {
            return Ok(());
        }
        let hosts = self.next_hosts(&state, row);
        tokio::join!(self.call_hosts(&hosts), self.call_datacenters(row));
        Ok(())
    }
}

impl SuccessorAnnouncer {
    /// The gossip addresses of some hosts that have not followed. The catalog has no ports, so they are taken to be this server's.
    fn next_hosts(&mut self, state: &State, row: &ForkRow) -> Vec<SocketAddr> {
        let (members, port) = (self.gossip.members(), self.gossip.address().port());
        let alive =
            BTreeSet::from_iter(members.iter().filter(|it| it.life == MemberStatus::Alive).map(|it| it.address));
        let listed =
            missing_agents(state, &members).filter_map(|address| Some(SocketAddr::new(address.parse().ok()?, port)));
        let mut missing = BTreeSet::from_iter(listed.chain(row.remembered.lan.iter().filter_map(|it| it.parse().ok())));
        missing.retain(|address| !alive.contains(address));
        // Take the next batch behind the cursor. A short batch is the last one, and the next step begins at the start.
        let later = missing.iter().copied().filter(|address| self.cursor < Some(*address));
        let hosts = Vec::from_iter(later.take(limits::SUCCESSOR_CALLS));
        self.cursor = if hosts.len() == limits::SUCCESSOR_CALLS { hosts.last().copied() } else { None };
        hosts
    }

    async fn call_hosts(&self, hosts: &[SocketAddr]) {
        if hosts.is_empty() {
            return;
        }
        probe!("a declared successor calls the hosts of its original");
        if let Some(inviter) = &self.inviter {
            let servers = Vec::from_iter(self.gossip.members().iter().filter_map(GossipMember::server));
            join_all(Vec::from_iter(hosts.iter().map(|host| inviter.invite(*host, &servers)))).await;
        }
        // An agent without a roll refuses this attempt, and calls back.
        let _ = Box::pin(self.gossip.join(&Vec::from_iter(hosts.iter().map(ToString::to_string)))).await;
    }

    /// Datacenters with join tokens get reports as well (`enrollment/datacenters`).
    async fn call_datacenters(&self, row: &ForkRow) {
        let Some(pool) = self.wan.pool() else { return };
        set_declared(&pool);
        let members = pool.members();
        let is_missing = |address: &&String| !members.iter().any(|member| member.address.to_string() == **address);
        let missing = Vec::from_iter(row.remembered.wan.iter().filter(is_missing).cloned());
        if !missing.is_empty() {
            let _ = Box::pin(pool.join(&missing)).await;
        }
    }
}
