//! A declared successor and its original meet, and one of them stops granting locks (N9).
//!
//! The leader of the successor calls the addresses of the original's servers for as long as it runs. The original decides
//! by [`State::yields_to_declaration`], and the successor yields unless the original does. Each knows the other by its roll.
//! [`handle`] is the original's side, and [`OriginalClusterClient`] the successor's.

use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::join_all;
use quorate_base::probe;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::authenticators::PortAuthenticators;
use super::datacenters::messages::{DatacenterRequest, DatacenterResponse, decode};
use super::leader::{LeaderDuty, while_leading};
use super::messages::EnrollError;
use crate::error::Result;
use crate::gossip::{Gossip, GossipMember, MemberStatus};
use crate::http::OriginalCheck;
use crate::limits;
use crate::rpc::enrollment::endorsements::{is_rebuilt_from, server_in};
use crate::rpc::enrollment::exchange::enroll_host;
use crate::state::enrollment::view::EnrollmentView;
use crate::state::fork::{ForkChange, ForkView};
use crate::state::rivalry::{self, OriginalCluster, RivalCluster};
use crate::state::{Command, State};
use crate::store::Store;
use crate::tls::cluster_ca::Fingerprint;
use crate::tls::enrollment::host::Proof;
use crate::world::{Instant, ProblemKind};

/// How many of its client agents a successor names to its original.
const CLAIMED_HOSTS: usize = 32;

/// What a declared successor tells its original.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct SuccessorClaim {
    cluster: Uuid,
    /// How many milliseconds ago it was declared. A time would depend on two clocks.
    age: u64,
    /// Some of its live client agents.
    hosts: Vec<Uuid>,
    /// Whether it already withholds its locks.
    yields: bool,
}

/// The response of a server that has a leader.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct MeetResponse {
    cluster: Uuid,
    /// Tells the original from a recovery of it, whose servers can have the same keys.
    recovered_at: u64,
    /// Whether it is a fork that nobody has declared.
    is_drill: bool,
    yields: bool,
}

/// Responds to a fork. Without a claim, the fork only asks whether this cluster serves.
pub(super) async fn handle(
    store: &Store,
    proof: &Proof,
    claim: Option<SuccessorClaim>,
) -> Result<DatacenterResponse, EnrollError> {
    let roll = store.read_local(|state| EnrollmentView::of(state).roll().map(|row| row.roll.clone()));
    let Some((roll, cluster)) = roll.zip(store.cluster_id()).filter(|_| store.knows_leader()) else {
        return Err(EnrollError::Unavailable("it has no leader".into()));
    };
    // A revoked server, or a backup from before its revocation, makes no cluster yield.
    let is_fork = server_in(&roll, proof).is_some() || is_rebuilt_from(&roll, proof);
    let yields = match claim.filter(|claim| is_fork && claim.cluster != cluster) {
        Some(claim) => consider(store, &claim).await?,
        None => store.read_local(|state| state.rival().is_some()),
    };
    let is_drill = store.read_local(|state| ForkView::of(state).is_drill());
    Ok(DatacenterResponse::Met(MeetResponse { cluster, recovered_at: roll.recovered_at, is_drill, yields }))
}

/// Decides whether this original yields to the successor that has made the claim, and stores a yes in the log. A
/// cluster that *yields* grants no more locks.
async fn consider(store: &Store, claim: &SuccessorClaim) -> Result<bool> {
    // This server may lag behind an operator's acceptance, or behind the end of the outage.
    let state = store.confirmed_state().await?;
    if state.rival().is_some() {
        return Ok(true);
    }
    // The time of the declaration, by this cluster's clock.
    let declared = store.raft().time().0.saturating_sub(claim.age);
    if claim.yields || state.cluster_version() < rivalry::FIRST_VERSION || !state.yields_to_declaration(declared) {
        report_other_cluster(store, claim.cluster, "was declared the successor of this one");
        return Ok(false);
    }
    probe!("an original yields to its successor");
    let is_own = |id: &Uuid| EnrollmentView::of(&state).host_key(*id).is_some();
    let taken_hosts = claim.hosts.iter().copied().take(CLAIMED_HOSTS).filter(is_own).collect();
    store.submit(None, Command::from(ForkChange::Yield(rival(&state, claim.cluster, taken_hosts)))).await?.reply?;
    Ok(true)
}

fn rival(state: &State, cluster: Uuid, taken_hosts: Vec<Uuid>) -> RivalCluster {
    RivalCluster { cluster, taken_hosts, epoch: state.epoch(), accepted: state.accepted_at() }
}

/// The problem of the cluster that goes on granting locks.
fn report_other_cluster(store: &Store, other: Uuid, relation: &str) {
    let cause = format!("the cluster {other} {relation}, and runs beside it. This one grants locks");
    store.world().problems().report(ProblemKind::TwoClusters, other, cause);
}

/// A server's calls to the original of its cluster.
pub(super) struct OriginalClusterClient {
    pub(super) store: Store,
    pub(super) authenticators: Arc<PortAuthenticators>,
}

#[async_trait]
impl OriginalCheck for OriginalClusterClient {
    async fn serving_original(&self) -> Option<SocketAddr> {
        Some(serving(&self.call(None).await)?.0)
    }
}

impl OriginalClusterClient {
    /// Runs until it is dropped.
    pub(super) async fn run(&self, gossip: &Gossip) {
        let caller = SuccessorClaimDuty { rivals: self, gossip, last_miss: None };
        tokio::join!(while_leading(&self.store, caller), while_leading(&self.store, YieldDuty(&self.store, gossip)));
    }

    /// The responses of the originals' servers.
    async fn call(&self, claim: Option<SuccessorClaim>) -> Vec<(SocketAddr, MeetResponse)> {
        let originals = self.store.read_local(|state| state.originals().to_vec());
        let members = self.store.raft().servers(true).await.unwrap_or_default();
        let is_own = |address: &SocketAddr| members.iter().any(|it| it.member.address == address.to_string());
        let Ok(request) = serde_json::to_vec(&DatacenterRequest::Meet(claim)) else { return Vec::new() };
        let mut calls = Vec::new();
        for original in &originals {
            let addresses =
                original.servers.iter().filter_map(|(host, port)| Some(SocketAddr::new(host.parse().ok()?, *port)));
            calls.extend(addresses.filter(|at| !is_own(at)).map(|at| self.call_server(original, at, &request)));
        }
        let responses = join_all(calls).await.into_iter().flatten();
        responses.filter(|(_, stance)| Some(stance.cluster) != self.store.cluster_id()).collect()
    }

    async fn call_server(
        &self,
        original: &OriginalCluster,
        at: SocketAddr,
        request: &[u8],
    ) -> Option<(SocketAddr, MeetResponse)> {
        // The roll decides, because the original may have another CA by now.
        let check = |proof: &Proof| server_in(&original.roll, proof).map(drop).ok_or_else(|| "it is a stranger".into());
        let (presented, any_ca) = (self.authenticators.presented(), (Fingerprint::default(), "quorate"));
        match decode(enroll_host(self.store.world(), (&presented.certificate, any_ca), (at, &check), request).await) {
            // A recovery of the original counts as the original once it is declared.
            Ok(DatacenterResponse::Met(stance))
                if stance.recovered_at == original.roll.recovered_at || !stance.is_drill =>
            {
                Some((at, stance))
            }
            _ => None,
        }
    }
}

/// The response of a cluster that grants locks. A cluster does not if any of its servers says that it yields, because
/// another one may have responded before that decision.
fn serving(responses: &[(SocketAddr, MeetResponse)]) -> Option<(SocketAddr, MeetResponse)> {
    let yields = |cluster: Uuid| responses.iter().any(|(_, stance)| stance.cluster == cluster && stance.yields);
    responses.iter().copied().find(|(_, stance)| !yields(stance.cluster))
}

/// The duty of a declared successor: sends its claim to the servers of the original, and yields if the original does
/// not.
struct SuccessorClaimDuty<'a> {
    rivals: &'a OriginalClusterClient,
    gossip: &'a Gossip,
    /// When the last call has found no original.
    last_miss: Option<Instant>,
}

#[async_trait]
impl LeaderDuty for SuccessorClaimDuty<'_> {
    const NAME: &'static str = "calls to the servers of the original cluster";
    const PERIOD: std::time::Duration = limits::SUCCESSOR_POLL;

    async fn step(&mut self, term: u64) -> Result<()> {
        let store = &self.rivals.store;
        let state = store.read_local(State::clone);
        let declared = ForkView::of(&state).row().and_then(|row| row.declared);
        let Some((declared, cluster)) = declared.zip(store.cluster_id()).filter(|_| !state.originals().is_empty())
        else {
            return Ok(());
        };
        // An original seldom returns after days, so the calls become rare then.
        let (age, now) = (store.raft().time().0.saturating_sub(declared), store.world().clock.now());
        let is_old = u128::from(age) > limits::SUCCESSOR_SEARCH.as_millis();
        if is_old && self.last_miss.is_some_and(|miss| now.since(miss) < limits::LATE_SUCCESSOR_POLL) {
            return Ok(());
        }

        let members = self.gossip.members();
        let hosts = live_agents(&members).take(CLAIMED_HOSTS).collect();
        let yields = state.rival().is_some();
        let responses = self.rivals.call(Some(SuccessorClaim { cluster, age, hosts, yields })).await;
        self.last_miss = responses.is_empty().then_some(now);

        if yields {
            return Ok(());
        }
        if let Some((_, original)) = serving(&responses) {
            probe!("a declared successor yields to an original that has served");
            let change = ForkChange::Yield(rival(&state, original.cluster, Vec::new()));
            store.raft().propose_in(term, change.into()).await?;
        } else if let Some((_, original)) = responses.first() {
            report_other_cluster(store, original.cluster, "is the original");
        }
        Ok(())
    }
}

fn live_agents(members: &[GossipMember]) -> impl Iterator<Item = Uuid> {
    members
        .iter()
        .filter(|member| member.life == MemberStatus::Alive && member.server_port.is_none())
        .map(|member| member.id)
}

/// The duty of a cluster that yields: ends its sessions, and keeps its locks withheld until operators choose a cluster.
struct YieldDuty<'a>(&'a Store, &'a Gossip);

#[async_trait]
impl LeaderDuty for YieldDuty<'_> {
    const NAME: &'static str = "withholding locks beside another cluster";
    const PERIOD: std::time::Duration = limits::SUCCESSOR_POLL;

    async fn step(&mut self, term: u64) -> Result<()> {
        let YieldDuty(store, gossip) = *self;
        let state = store.read_local(State::clone);
        let Some(rival) = state.rival() else {
            self.resign();
            return Ok(());
        };
        let cause = format!("this cluster has met the cluster {}, and withholds all locks", rival.cluster);
        store.world().problems().report(ProblemKind::TwoClusters, &store.identity().datacenter, cause);

        // The other cluster grants the locks that are held here, so their sessions end. That begins a new epoch, so it
        // happens only once.
        if state.epoch() == rival.epoch {
            return store.start_again().await;
        }
        // A host leaves a successor only at an operator's command, so operators have chosen this cluster.
        let members = gossip.members();
        let is_back = |host: &Uuid| live_agents(&members).any(|id| id == *host);
        if !rival.taken_hosts.is_empty() && rival.taken_hosts.iter().all(is_back) {
            probe!("the hosts of a cluster that yields have returned");
            return store.accept_history().await;
        }
        if store.log_now().is_some_and(|now| state.needs_longer_yield(now)) {
            store.raft().propose_in(term, ForkChange::Yield(rival.clone()).into()).await?;
        }
        Ok(())
    }

    fn resign(&mut self) {
        self.0.world().problems().resolve(ProblemKind::TwoClusters, &self.0.identity().datacenter);
    }
}
