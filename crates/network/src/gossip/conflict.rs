//! Two hosts with one node id, as after a disk was cloned. The host that joined first keeps the id.
//!
//! A known id at a new address is either a host that has moved or a second host. Only a probe of the old address can
//! tell. The other members keep the old info while it responds. The two hosts compare their [`Claim`]s, and the second
//! one withdraws: it forgets all members. Without a known server it cannot change the catalog.

use std::time::Duration;

use foca::Identity as _;
use quorate_base::probe;
use serde::{Deserialize, Serialize};

use super::member_info::MemberInfo;
use super::probe::{ProbeRequest, TcpProbeOutcome};
use super::swim::{SwimMember, SwimOutput};
use super::{GossipInner, SwimCore};
use crate::error::{Error, Result};
use crate::rpc::RpcError;
use crate::world::ProblemKind;

/// How long a member has to respond when its id appears at another address. Below `EXCHANGE_WAIT`, which includes it.
const ID_PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The claim of a process to its node id.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Claim {
    pub(super) info: MemberInfo,
    pub(super) rank: ClaimRank,
}

/// How good a claim is, the best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum ClaimRank {
    /// A member since this wall time. Clocks only matter if both hosts have managed to join.
    Joined(u64),
    /// A member that was too busy to say since when.
    Unstated,
    Joining,
    /// It has left its id to another host.
    Withdrawn,
}

impl Claim {
    /// Whether this claim keeps the id. The lower rank wins, then the older generation, and `run_id` breaks a tie.
    fn beats(&self, other: &Claim) -> bool {
        let order = |Claim { info, rank }: &Claim| (*rank, info.generation, info.run_id);
        order(self) < order(other)
    }
}

fn conflict(first: &MemberInfo, second: &MemberInfo) -> Error {
    // A copy of a server can be the first, for example while the original restarts.
    let caution = match second.server_port {
        Some(_) => {
            ". But if the first runs on a copy of this server's data, stop the first instead, restart the second, and erase nothing"
        }
        None => "",
    };
    Error::Operator(format!(
        "node id conflict: {} at {} and {} at {} both have the id {}. The first keeps it, and the second cannot join: \
         start it with an empty data directory, a node name of its own, and without node_id{caution}",
        first.name, first.address, second.name, second.address, first.id
    ))
}

impl SwimCore {
    pub(super) fn claim(&self) -> Claim {
        Claim { info: self.swim.identity().clone(), rank: self.rank }
    }

    /// Takes a generation above that of `other`, an info of an earlier run of this node, if that info would win. Peers
    /// can remember such a one if this node's clock was set back or its data was lost.
    pub(super) fn outbid(&mut self, other: &MemberInfo, output: &mut SwimOutput) {
        if other.win_addr_conflict(self.swim.identity()) {
            self.raise_generation(other.generation, output);
            probe!("a node outbids a card of its earlier run");
        }
    }

    fn raise_generation(&mut self, above: u64, output: &mut SwimOutput) {
        let local = self.swim.identity().clone();
        let info = MemberInfo { generation: local.generation.max(above) + 1, ..local };
        if let Err(error) = self.swim.change_identity(info, output) {
            tracing::debug!(%error, "cannot announce a new card");
        }
    }
}

impl GossipInner {
    /// Responds to a probe over TCP with this node's claim to its id.
    pub(super) async fn handle_probe(&self, ProbeRequest { sender, challenger }: ProbeRequest) -> Claim {
        let local = self.core().claim();
        // The sender is another process with this node's id.
        if sender.info.id == local.info.id && sender.info.run_id != local.info.run_id {
            self.settle(&local, &sender).await;
        }
        // The sender has seen this node's id at another address. Have that address probed.
        if let Some(twin) = challenger.filter(|twin| twin.id == local.info.id) {
            self.update(|core, _, _| core.check_twin(twin)).await;
        }
        local
    }

    /// Refuses a peer whose id belongs to another live host.
    pub(super) async fn admit(&self, peer: &MemberInfo) -> Result<()> {
        let contested = self.update(|core, _, _| {
            let incumbent = core.incumbent(peer)?.clone();
            Some((incumbent, core.challenge(SwimMember::alive(peer.clone()))))
        });
        // `open` is false if the incumbent, the member that has the id now, has already won against this peer.
        match contested.await {
            Some((incumbent, open)) if !open || self.probe_incumbent(&incumbent, peer).await => {
                Err(conflict(&incumbent, peer))
            }
            _ => Ok(()),
        }
    }

    /// Before this node joins some members: fails if one of them has its id.
    pub(super) async fn check_id(&self, members: &[SwimMember]) -> Result<()> {
        let twin = members.iter().find(|member| self.core().is_twin(member)).map(SwimMember::id);
        if let Some(twin) = twin {
            self.probe_twin(twin).await;
        }
        // The rest is for a node that has left its id to the host `first`. It takes the id back once that host is gone.
        let Some(first) = self.core().withdrawn_for.clone() else { return Ok(()) };
        // One missed probe does not free the id, nor does a peer that has just started and knows nobody. The clone of a server
        // never gets it, because it would take the hosts while the real one restarts.
        let request = ProbeRequest { sender: self.core().claim(), challenger: None };
        let is_server_clone = self.server && !self.area.is_wan();
        if twin.is_some() || is_server_clone || self.claim_of(&first, &request).await.is_some() {
            return Err(conflict(twin.unwrap_or(&first), &request.sender.info));
        }
        let mut core = self.core();
        if core.withdrawn_for.take().is_some() {
            debug_assert_eq!(core.rank, ClaimRank::Withdrawn, "only this step ends a withdrawal");
            core.rank = ClaimRank::Joining;
        }
        Ok(())
    }

    /// Probes the member that has an id (the incumbent), because the `challenger` shows that id at another address.
    /// Returns whether the incumbent responds, and so keeps the id.
    pub(super) async fn probe_incumbent(&self, incumbent: &MemberInfo, challenger: &MemberInfo) -> bool {
        let request = ProbeRequest { sender: self.core().claim(), challenger: Some(challenger.clone()) };
        let holds = self.claim_of(incumbent, &request).await.is_some();
        if holds {
            self.report(incumbent, challenger);
        }
        probe!(!holds, "a member moves to another address");
        self.update(|core, _, output| core.decide(challenger, holds, output)).await;
        holds
    }

    /// Finds out whether member info with the id of this node belongs to another host, or to an earlier run.
    pub(super) async fn probe_twin(&self, twin: &MemberInfo) {
        let request = ProbeRequest { sender: self.core().claim(), challenger: None };
        match self.claim_of(twin, &request).await {
            Some(other) => self.settle(&request.sender, &other).await,
            None => self.update(|core, _, output| core.outbid(twin, output)).await,
        }
    }

    /// The claim of the process that uses the id and the address of a member's info, if there is one.
    async fn claim_of(&self, info: &MemberInfo, request: &ProbeRequest) -> Option<Claim> {
        let claim = match self.probe(info, request, ID_PROBE_TIMEOUT).await {
            TcpProbeOutcome::Responded(Some(claim)) => claim,
            // A node with the id runs there, but has sent no claim. Read its info by an exchange instead.
            TcpProbeOutcome::Responded(None) => {
                let known = self.peek(info.address, self.identity.cluster()).await;
                // A host that has swapped its ports has its id there, but no gossip.
                if matches!(&known, Err(RpcError::Remote(error)) if !matches!(error, Error::Retry(_))) {
                    return None;
                }
                Claim { info: known.map_or_else(|_| info.clone(), |known| known.own), rank: ClaimRank::Unstated }
            }
            TcpProbeOutcome::Foreign(_) | TcpProbeOutcome::Silent => return None,
        };
        // This process has met itself: a member has shown it its own info, or an old address still leads here.
        if claim.info.run_id == self.run_id() && claim.info.id == self.identity.node {
            return None;
        }
        // A host that has moved can still respond at its old address.
        (claim.info.address == info.address && claim.rank != ClaimRank::Withdrawn).then_some(claim)
    }

    /// Decides between this node and another process with its id. The loser withdraws. Both hosts call this with the
    /// same two claims, so they agree.
    async fn settle(&self, local: &Claim, other: &Claim) {
        let first = local.beats(other);
        match first {
            true => self.report(&local.info, &other.info),
            false => self.report(&other.info, &local.info),
        }
        self.update(|core, _, output| {
            if first && matches!(other.rank, ClaimRank::Joined(_)) {
                // The loser has joined too, so some members have its info. A higher generation replaces that.
                core.raise_generation(other.info.generation, output);
            } else if !first && core.rank != ClaimRank::Withdrawn {
                probe!("a host leaves its node id to another host");
                self.forget_members(core, output);
                (core.rank, core.withdrawn_for) = (ClaimRank::Withdrawn, Some(other.info.clone()));
            }
        })
        .await;
    }

    fn report(&self, first: &MemberInfo, second: &MemberInfo) {
        probe!("two hosts have the same node id");
        self.world.problems().report(ProblemKind::IdConflict, first.id, conflict(first, second));
    }
}
