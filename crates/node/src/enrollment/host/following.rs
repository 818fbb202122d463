//! Decides which server may enroll a host, and when the host follows another cluster.
//!
//! The host sends its secrets only to a server for which something vouches ([`voucher`]). A stolen disk can be recovered, and a
//! stolen backup rebuilt. So a host with a roll names its cluster in each request, and a client agent turns to a fork
//! only by the rule of [`ForkSighting::may_follow`] ([`next_step`]). Its gossip then follows the enrollment.

use std::net::SocketAddr;

use crate::rpc::enrollment::endorsements::{is_rebuilt_from, server_in};
use crate::rpc::lineage::{ForkSighting, ReasonNotToFollow};
use crate::state::enrollment::roll::HostRoll;
use crate::tls::enrollment::host::Proof;

/// What vouches for a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TrustAnchor {
    Roll,
    RebuildKey,
    Ca,
}

/// Why a host with this roll trusts a server that has shown this proof.
pub(super) fn voucher(
    roll: Option<&HostRoll>,
    proof: &Proof,
    is_server: bool,
    trusts_ca: bool,
) -> Result<TrustAnchor, String> {
    if let Some(roll) = roll {
        if server_in(roll, proof).is_some() {
            return Ok(TrustAnchor::Roll);
        }
        if !is_server && is_rebuilt_from(roll, proof) {
            return Ok(TrustAnchor::RebuildKey);
        }
        // A revoked server has the CA's key too. So the CA counts only if an operator has given this host a new join token.
        if !trusts_ca {
            return Err(
                "it is no server that this host knows, so it was sent no secret. If it has replaced the cluster, \
                        restart this host with a new join token"
                    .into(),
            );
        }
    }
    match &proof.objection {
        Some(reason) => Err(reason.clone()),
        None => Ok(TrustAnchor::Ca),
    }
}

/// Whose decision a host accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AcceptedCluster {
    Original,
    Fork,
}

/// What the servers have shown in a round in which none has decided.
#[derive(Default)]
pub(super) struct EnrollmentRound {
    /// A server of the roll runs, and has not named another cluster. It may only lack a leader.
    pub has_original: bool,
    /// Servers of the roll that have another cluster id.
    pub recovered: Vec<SocketAddr>,
    pub rebuilt: Vec<SocketAddr>,
    pub failures: Vec<String>,
}

impl EnrollmentRound {
    /// A recovered cluster comes first, because it has newer data than one from a backup.
    pub fn forks(&self) -> Vec<SocketAddr> {
        [&self.recovered[..], &self.rebuilt].concat()
    }

    /// Whether the host takes the credentials that a fork offers after this round.
    pub fn may_follow(&self, is_declared: bool, is_rejected: bool) -> Result<(), ReasonNotToFollow> {
        ForkSighting { has_original: self.has_original, is_dialed: false, is_declared, is_rejected }.may_follow()
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum FollowStep {
    Request(AcceptedCluster),
    /// The host stays in its cluster, and tries again later.
    Stay,
}

/// What a host does after a *round*, in which it has asked each server once and none has decided. It asks its own
/// cluster twice, and then the forks once.
pub(super) fn next_step(round: &EnrollmentRound, finished_rounds: u32, is_server: bool) -> FollowStep {
    // A server never changes its cluster, and no host asks a fork while its own cluster responds.
    if is_server || round.has_original || round.forks().is_empty() {
        return FollowStep::Stay;
    }
    match finished_rounds {
        // The original gets a second round, because this host may have been cut off for a part of the first one.
        1 => FollowStep::Request(AcceptedCluster::Original),
        2 => FollowStep::Request(AcceptedCluster::Fork),
        _ => FollowStep::Stay,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_client_agent_whose_cluster_does_not_answer_asks_a_fork() {
        let server = vec![SocketAddr::from(([127, 0, 0, 1], 8300))];
        let recovered = || EnrollmentRound { recovered: server.clone(), ..EnrollmentRound::default() };
        let rebuilt = || EnrollmentRound { rebuilt: server.clone(), ..EnrollmentRound::default() };
        let cases = [
            ("nobody answers", EnrollmentRound::default(), 1, false, FollowStep::Stay),
            ("the first round", recovered(), 1, false, FollowStep::Request(AcceptedCluster::Original)),
            ("the second round", recovered(), 2, false, FollowStep::Request(AcceptedCluster::Fork)),
            ("the fork does not decide", recovered(), 3, false, FollowStep::Stay),
            ("a rebuilt cluster", rebuilt(), 2, false, FollowStep::Request(AcceptedCluster::Fork)),
            ("the original answers", EnrollmentRound { has_original: true, ..rebuilt() }, 2, false, FollowStep::Stay),
            ("a server", recovered(), 2, true, FollowStep::Stay),
        ];
        for (name, round, finished_rounds, is_server, expected) in cases {
            assert_eq!(next_step(&round, finished_rounds, is_server), expected, "{name}");
        }
    }
}
