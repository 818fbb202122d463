//! Decides which server may enroll a host, and when the host follows another cluster.
//!
//! The host sends its secrets only to a server for which something vouches ([`voucher`]). A stolen disk can be recovered, and a
//! stolen backup rebuilt. So a host with a roll names its cluster in each request, and a client agent turns to a successor
//! only if the original does not answer ([`next_step`]). Its gossip then follows the enrollment.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_cluster::internal::enrollment::{is_rebuilt_from, server_in};
use quorate_state::internal::enrollment::Roll;
use quorate_world::internal::enrollment::Proof;

use crate::limits;

/// What vouches for a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Voucher {
    Roll,
    RebuildKey,
    Ca,
}

/// Why a host with this roll trusts a server that has shown this proof.
pub(super) fn voucher(
    roll: Option<&Roll>,
    proof: &Proof,
    is_server: bool,
    has_new_join_token: bool,
) -> Result<Voucher, String> {
    if let Some(roll) = roll {
        if server_in(roll, proof).is_some() {
            return Ok(Voucher::Roll);
        }
        if !is_server && is_rebuilt_from(roll, proof) {
            return Ok(Voucher::RebuildKey);
        }
        // A revoked server has the CA's key too. So the CA counts only if an operator has given this host a new join token.
        if !has_new_join_token {
            return Err(
                "it is no server that this host knows, so it was sent no secret. If it has replaced the cluster, \
                        restart this host with a new join token"
                    .into(),
            );
        }
    }
    match &proof.objection {
        Some(why) => Err(why.clone()),
        None => Ok(Voucher::Ca),
    }
}

/// Whose decision a host accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    Original,
    Successor,
}

/// What the servers have shown in a round in which none has decided.
#[derive(Default)]
pub(super) struct Round {
    /// A server of the roll runs, and has not named another cluster. It may only lack a leader.
    pub has_original: bool,
    /// Servers of the roll that have another cluster id.
    pub recovered: Vec<SocketAddr>,
    pub rebuilt: Vec<SocketAddr>,
    pub failures: Vec<String>,
}

impl Round {
    /// A recovered cluster has newer data than one from a backup.
    pub fn successors(&self) -> &[SocketAddr] {
        if self.recovered.is_empty() { &self.rebuilt } else { &self.recovered }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Ask(Wanted),
    /// The host stays in its cluster, and tries again later.
    Stay,
}

/// What a host does after a round. `silence` is the time since it has last known of a live server of its cluster.
pub(super) fn next_step(round: &Round, finished_rounds: u32, is_server: bool, silence: Duration) -> Step {
    // A server never changes its cluster here, and no host does while its cluster answers.
    if is_server || round.has_original || round.successors().is_empty() {
        return Step::Stay;
    }
    if !round.recovered.is_empty() && silence < limits::ORIGINAL_SILENCE {
        return Step::Stay;
    }
    match finished_rounds {
        // The original gets a second round, because a cut of this host may have ended in the middle of the first one.
        1 => Step::Ask(Wanted::Original),
        2 => Step::Ask(Wanted::Successor),
        _ => Step::Stay,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_client_agent_whose_cluster_is_silent_follows_a_successor() {
        let (server, long) = (vec![SocketAddr::from(([127, 0, 0, 1], 8300))], limits::ORIGINAL_SILENCE);
        let recovered = || Round { recovered: server.clone(), ..Round::default() };
        let rebuilt = || Round { rebuilt: server.clone(), ..Round::default() };
        let cases = [
            ("nobody answers", Round::default(), 1, false, long, Step::Stay),
            ("the first round", recovered(), 1, false, long, Step::Ask(Wanted::Original)),
            ("the second round", recovered(), 2, false, long, Step::Ask(Wanted::Successor)),
            ("the successor does not decide", recovered(), 3, false, long, Step::Stay),
            ("a short silence", recovered(), 2, false, long / 2, Step::Stay),
            ("a rebuilt cluster", rebuilt(), 2, false, Duration::ZERO, Step::Ask(Wanted::Successor)),
            ("the original answers", Round { has_original: true, ..rebuilt() }, 2, false, long, Step::Stay),
            ("a server", recovered(), 2, true, long, Step::Stay),
        ];
        for (name, round, finished_rounds, is_server, silence, expected) in cases {
            assert_eq!(next_step(&round, finished_rounds, is_server, silence), expected, "{name}");
        }
    }
}
