//! Two members compare a hash of what they know, so that they need an [exchange](super::exchange) only if it differs.
//!
//! An exchange costs a TLS handshake and two lists of all members. A comparison costs two small datagrams. A member that
//! does not respond gets the exchange: it may run an earlier version, or receive no datagrams.

use std::net::SocketAddr;

use quorate_base::probe;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use super::conflict::ClaimRank;
use super::exchange::{read, write};
use super::member_info::LeaveStatus;
use super::{GossipInner, GossipMember, distance, swim};
use crate::limits;
use crate::sync::{Mutex, MutexExt};
use crate::world::Instant;

/// The first bytes of these datagrams. Earlier versions take them for an invalid measurement, and ignore them.
pub(super) const MARK: [u8; 2] = [distance::MARK, 2];

type GossipDigest = [u8; 32];

/// A request is as long as its response, so an attacker cannot use nodes to amplify traffic.
#[derive(Serialize, Deserialize)]
struct DigestMessage {
    is_response: bool,
    /// That of the sender.
    digest: GossipDigest,
}

/// The comparisons of a node.
#[derive(Default)]
pub(super) struct DigestComparisons {
    /// The last response that it has received, and the sender.
    received: watch::Sender<Option<(SocketAddr, GossipDigest)>>,
    responded_at: Mutex<Option<Instant>>,
}

impl DigestComparisons {
    /// Allows one response in each `DIGEST_PAUSE`. A digest costs time for each member, and a flood of requests must
    /// not delay the pings.
    fn may_respond(&self, now: Instant) -> bool {
        let mut last = self.responded_at.locked();
        last.take_if(|last| now.since(*last) >= limits::DIGEST_PAUSE);
        let may_respond = last.is_none();
        last.get_or_insert(now);
        may_respond
    }
}

impl GossipInner {
    /// Whether an exchange with this member would bring neither node anything.
    pub(super) async fn agrees_with(&self, member: &GossipMember) -> bool {
        // Only the handshake of an exchange proves to which cluster a server belongs.
        let is_unverified = member.server_port.is_some() && !self.core().servers.verified.contains(&member.id);
        let mut responses = self.comparisons.received.subscribe();
        let Some(local_digest) = (if is_unverified { None } else { self.send_digest(member.address, false).await })
        else {
            return false;
        };
        let has_responded = self.world.timeout(limits::ROUND_TRIP_WAIT, responses.changed()).await.is_some();
        let agrees = has_responded && *responses.borrow() == Some((member.address, local_digest));
        probe!(agrees, "equal digests save an exchange of members");
        agrees
    }

    /// Handles a datagram that began with [`MARK`].
    pub(super) async fn hear_digest(&self, datagram: &[u8], from: SocketAddr) {
        match read(datagram) {
            Ok(DigestMessage { is_response: true, digest }) => {
                _ = self.comparisons.received.send_replace(Some((from, digest)))
            }
            Ok(_) if self.comparisons.may_respond(self.world.clock.now()) => _ = self.send_digest(from, true).await,
            Ok(_) => {}
            Err(error) => tracing::trace!(%from, %error, "ignored an invalid datagram"),
        }
    }

    /// Sends this node's digest to the member at an address, and returns it. `None` if no member has that address, or
    /// if this node has not joined yet.
    async fn send_digest(&self, to: SocketAddr, is_response: bool) -> Option<GossipDigest> {
        let run_id = swim::run_id(&self.core().swim, to)?;
        let digest = self.digest()?;
        self.send_encrypted(&[&MARK[..], &write(&DigestMessage { is_response, digest })].concat(), to, run_id).await;
        Some(digest)
    }

    /// The hash of what an exchange spreads, without suspicions and ages, which each node has for itself. `None` while
    /// this node needs an exchange to join.
    fn digest(&self) -> Option<GossipDigest> {
        let core = self.core();
        let ClaimRank::Joined(_) = core.rank else { return None };
        let known = swim::state(&core.swim);
        drop(core);
        let mut members = Vec::from_iter(known.iter().map(|member| (member.id(), swim::lives(member))));
        // Each node makes the last generation of a revoked member by itself, so those differ.
        members.retain(|(info, _)| info.gone != LeaveStatus::Forgotten);
        members.sort_unstable_by_key(|(info, _)| info.id);
        // Nodes hear events in different orders.
        let mut events = self.heard.written();
        events.sort_unstable();
        Some(Sha256::digest(write(&(self.identity.cluster(), members, events, self.exchanged_keys()))).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_requests_gets_one_response_in_each_pause() {
        let comparisons = DigestComparisons::default();
        let times = (0..40).map(|nth| Instant::default() + limits::DIGEST_PAUSE * nth / 10);
        assert_eq!(times.filter(|now| comparisons.may_respond(*now)).count(), 4);
    }
}
