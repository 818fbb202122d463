//! Probes over TCP. They reach a member when datagrams do not, and they show which process has an address.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use foca::State;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use quorate_base::probe;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::GossipInner;
use super::conflict::{Claim, ClaimRank};
use super::detector::TcpProbe;
use super::exchange::{PROBE, read, write};
use super::member_info::{LeaveStatus, MemberInfo};
use super::swim::SwimMember;
use crate::error::Error;
use crate::limits;
use crate::opaque::Opaque;
use crate::rpc::{ConnectionRefusal, RpcClient, RpcError};
use crate::world::ProblemKind;

/// Shortest timeout of a probe over TCP, including its handshakes.
const TCP_PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The response is the [`Claim`] of the receiver.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ProbeRequest {
    pub(super) sender: Claim,
    /// Member info with the id of the receiver and another address.
    pub(super) challenger: Option<MemberInfo>,
}

pub(super) enum TcpProbeOutcome {
    /// A node with this id runs there. One that is busy sends no claim.
    Responded(Option<Claim>),
    /// The address belongs to another cluster.
    Foreign(Uuid),
    Silent,
}

/// Makes the probes that the detector requests.
pub(super) async fn run(inner: Opaque<GossipInner>) {
    let mut running = FuturesUnordered::new();
    loop {
        let (probes, wait) = inner.update(|core, now, output| core.due(now, output)).await;
        running.extend(probes.into_iter().map(|probe| Box::pin(inner.run_probe(probe))));
        tokio::select! {
            biased;
            Some(id) = running.next() => inner.core().probed(id),
            _ = inner.world.timeout(wait.unwrap_or(limits::EXCHANGE_PERIOD), inner.suspected.notified()) => {}
        }
    }
}

impl GossipInner {
    async fn run_probe(&self, probe: TcpProbe) -> Uuid {
        match &probe {
            TcpProbe::Fallback(member) => self.probe_suspect(member, false).await,
            TcpProbe::Final(member) => self.probe_suspect(member, true).await,
            TcpProbe::Incumbent { incumbent, challenger } => _ = self.probe_incumbent(incumbent, challenger.id()).await,
            TcpProbe::Twin(info) => self.probe_twin(info).await,
            TcpProbe::Caller(info) => self.reconnect(&[info.address]).await,
        }
        probe.id()
    }

    /// Probes a suspect over TCP. A response ends the suspicion. Silence fails the member only if the probe `is_final`.
    async fn probe_suspect(&self, member: &SwimMember, is_final: bool) {
        let (info, began) = (member.id(), self.world.clock.now());
        let (timeout, sender) = {
            let core = self.core();
            let timeout = if is_final { core.timing.probe_interval } else { core.suspicion_timeout() };
            (timeout.max(TCP_PROBE_TIMEOUT), core.claim())
        };
        // A sign of life returns early. Otherwise `foreign` is the other cluster that has the address now, if any.
        let foreign = match self.probe(info, &ProbeRequest { sender, challenger: None }, timeout).await {
            TcpProbeOutcome::Responded(Some(Claim { rank: ClaimRank::Withdrawn, .. })) | TcpProbeOutcome::Silent => {
                None
            }
            TcpProbeOutcome::Foreign(cluster) => Some(cluster),
            TcpProbeOutcome::Responded(claim) => {
                probe!("a suspected member answers over TCP");
                // Whether this node lists the member as live, with the very info that the member has sent.
                let current = {
                    let mut core = self.core();
                    core.acquit(member);
                    let held = core.held(info.id).filter(|held| held.state() != State::Down);
                    held.zip(claim).is_some_and(|(held, claim)| *held.id() == claim.info)
                };
                if current && !is_final && self.core().count_tcp_only() {
                    let port = format!("ports.serf_{}", self.area.name());
                    let cause = format!("pings get no response, most recently from {} at {}", info.name, info.address);
                    self.world.problems().report(ProblemKind::UdpBlocked, port, cause);
                }
                // It may have restarted, or it needs a new generation to count as alive again.
                if !current {
                    self.reconnect(&[info.address]).await;
                }
                return;
            }
        };
        // A probe that took half as long again as its timeout shows that this process has stood still, so the response
        // may be waiting unread. Then the suspect is not failed, and the probe is repeated.
        if is_final && self.world.clock.now().since(began) < timeout + timeout / 2 {
            self.update(|core, now, output| core.convict(member, began, now, output)).await;
        }
        if let Some(cluster) = foreign
            && self.follow_cluster(info.address, cluster, false).await
        {
            self.reconnect(&[info.address]).await;
        }
    }

    /// Whether a member is silent, or says itself that it leaves. Otherwise an exchange lets it refute the news.
    pub(super) async fn probe_leaver(&self, id: Uuid) -> bool {
        let Some(info) = self.probe_member(id).await else { return true };
        self.core().call_back(info);
        self.suspected.notify_one();
        false
    }

    /// The info of a member, if it responds and does not leave.
    pub(super) async fn probe_member(&self, id: Uuid) -> Option<MemberInfo> {
        let (info, sender) = {
            let core = self.core();
            (core.held(id)?.id().clone(), core.claim())
        };
        let stays = match self.probe(&info, &ProbeRequest { sender, challenger: None }, TCP_PROBE_TIMEOUT).await {
            TcpProbeOutcome::Responded(Some(claim)) => {
                claim.info.gone == LeaveStatus::No && claim.rank != ClaimRank::Withdrawn
            }
            // If it leaves, it will be silent soon.
            TcpProbeOutcome::Responded(None) => true,
            TcpProbeOutcome::Foreign(_) | TcpProbeOutcome::Silent => false,
        };
        stays.then_some(info)
    }

    /// Whether a host accepts no connection on the usual ports for gossip. Nothing is sent, because an agent of another
    /// cluster or of Consul may still run there.
    pub(super) async fn is_absent(&self, host: IpAddr) -> bool {
        let accepts = |port| async move {
            let connecting = self.world.net.connect(SocketAddr::new(host, port));
            matches!(self.world.timeout(TCP_PROBE_TIMEOUT, connecting).await, Some(Ok(_)))
        };
        let ports = BTreeSet::from([self.settings.port, limits::GOSSIP_PORT]);
        self.hears(host) && !join_all(ports.into_iter().map(accepts)).await.contains(&true)
    }

    pub(super) async fn probe(&self, info: &MemberInfo, request: &ProbeRequest, timeout: Duration) -> TcpProbeOutcome {
        let client = RpcClient::new(&self.world, &self.identity, info.address, Some(info.id));
        match client.call(self.area.number(PROBE), write(request), timeout).await {
            Ok(response) => TcpProbeOutcome::Responded(read(&response).ok()),
            Err(RpcError::Remote(_)) if Box::pin(self.has_no_gossip(info)).await => TcpProbeOutcome::Silent,
            // The handshake has checked the id. So even an error is a sign of life.
            Err(RpcError::Remote(_) | RpcError::Refused { reason: ConnectionRefusal::TooManyConnections, .. }) => {
                TcpProbeOutcome::Responded(None)
            }
            Err(RpcError::Refused { reason: ConnectionRefusal::WrongCluster { server, .. }, .. }) => {
                TcpProbeOutcome::Foreign(server)
            }
            Err(_) => TcpProbeOutcome::Silent,
        }
    }

    /// Whether the node at this address refuses an exchange for good. That is so if a host has swapped its ports: its
    /// id is still at the address of its old info, but its gossip is not.
    async fn has_no_gossip(&self, info: &MemberInfo) -> bool {
        let known = self.peek(info.address, self.identity.cluster()).await;
        matches!(known, Err(RpcError::Remote(error)) if !matches!(error, Error::Retry(_) | Error::Busy(_)))
    }
}
