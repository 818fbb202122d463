//! A server signs the revocations in each roll that it issues. So any host can bring them to a recovered cluster that has
//! missed them, and no client agent can invent one.

use quorate_cluster::internal::hosts::server_in;
use quorate_state::internal::roll::{PublicKey, RecoveryExt, Revocations, Roll};
use quorate_world::internal::host::{Proof, is_signed_by};
use serde::{Deserialize, Serialize};

use super::guards::Passport;
use crate::state::State;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Attestation {
    key: PublicKey,
    /// The signer can be newer than the survivor's roll.
    endorsements: Vec<u8>,
    signature: Vec<u8>,
}

fn message(Revocations { version, ids }: &Revocations) -> Vec<u8> {
    let mut message = [&b"quorate revocations\0"[..], &version.to_be_bytes()].concat();
    ids.iter().for_each(|id| message.extend(id.as_bytes()));
    message
}

impl Attestation {
    pub fn new(signer: &Passport, roll: &Roll) -> Attestation {
        let signature = signer.key.sign(&message(&Revocations::of(roll)));
        Attestation { key: signer.key.public(), endorsements: signer.endorsements.encode(), signature }
    }

    /// Whether a server has signed these revocations, and this state has missed them in a recovery.
    pub fn is_news(&self, revocations: &Revocations, state: &State) -> bool {
        state.lost_roll_before(revocations.version).is_some_and(|lost| {
            let proof = Proof { key: self.key.clone(), attachment: Some(self.endorsements.clone()), objection: None };
            let is_server = server_in(lost, &proof).is_some_and(|id| lost.revocation(id).is_none());
            is_server && is_signed_by(&self.key, &message(revocations), &self.signature)
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster::internal::hosts::Endorsements;
    use quorate_state::internal::roll::Revoked;
    use quorate_world::internal::host::HostKey;
    use uuid::Uuid;

    use super::super::messages::Compact;
    use super::*;
    use crate::limits;

    /// A message of an enrollment has at most 64 KiB.
    #[test]
    fn the_largest_roll_leaves_room_for_the_certificates() {
        let (key, ids) = (HostKey::derive(b""), || (0..limits::ENROLLED_SERVERS as u128).map(Uuid::from_u128));
        let roll = Roll {
            servers: ids().map(|id| (id, key.public())).collect(),
            revoked: ids().map(|id| Revoked { id, by_operator: true }).collect(),
            ..Roll::default()
        };
        let extend = |chain: Endorsements, id| chain.extended(&key, id, key.public(), u64::MAX);
        let chain = ids().take(40).fold(Endorsements::default(), extend);
        let attestation = Attestation { key: key.public(), endorsements: chain.encode(), signature: key.sign(b"") };
        let size = serde_json::to_vec(&(Compact(roll), Compact(chain), Compact(attestation))).unwrap().len();
        assert!(size < 52 * 1024, "{size}");
    }
}
