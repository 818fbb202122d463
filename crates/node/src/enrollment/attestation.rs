//! A server signs the revocations in each roll that it issues. So any host can bring them to a recovered cluster that has
//! missed them, and no client agent can invent one.

use serde::{Deserialize, Serialize};

use super::authenticators::PresentedIdentity;
use crate::rpc::enrollment::endorsements::server_in;
use crate::state::State;
use crate::state::enrollment::recovery::HostRevocations;
use crate::state::enrollment::roll::{HostRoll, PublicKey};
use crate::state::enrollment::view::EnrollmentView;
use crate::tls::enrollment::host::{Proof, is_signed_by};

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RevocationAttestation {
    key: PublicKey,
    /// The signer can be newer than the survivor's roll.
    endorsements: Vec<u8>,
    signature: Vec<u8>,
}

fn message(HostRevocations { version, ids }: &HostRevocations) -> Vec<u8> {
    let mut message = [&b"quorate revocations\0"[..], &version.to_be_bytes()].concat();
    ids.iter().for_each(|id| message.extend(id.as_bytes()));
    message
}

impl RevocationAttestation {
    pub fn new(signer: &PresentedIdentity, roll: &HostRoll) -> RevocationAttestation {
        let signature = signer.key.sign(&message(&HostRevocations::of(roll)));
        RevocationAttestation { key: signer.key.public(), endorsements: signer.endorsements.encode(), signature }
    }

    /// Whether a server has signed these revocations, and this state has missed them in a recovery.
    pub fn is_new(&self, revocations: &HostRevocations, state: &State) -> bool {
        let Some(lost) = EnrollmentView::of(state).lost_roll_before(revocations.version) else { return false };
        // The signer must be a server of the lost cluster that is not known to be revoked.
        let proof = Proof { key: self.key.clone(), attachment: Some(self.endorsements.clone()), objection: None };
        let Some(signer) = server_in(lost, &proof) else { return false };
        lost.revocation(signer).is_none() && is_signed_by(&self.key, &message(revocations), &self.signature)
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::enrollment::messages::Base64Encoded;
    use crate::limits;
    use crate::rpc::enrollment::endorsements::EndorsementChain;
    use crate::state::enrollment::roll::RevokedRollEntry;
    use crate::tls::enrollment::host::HostKey;

    /// A message of an enrollment has at most 64 KiB.
    #[test]
    fn the_largest_roll_leaves_room_for_the_certificates() {
        let (key, ids) = (HostKey::derive(b""), || (0..limits::ENROLLED_SERVERS as u128).map(Uuid::from_u128));
        let roll = HostRoll {
            servers: ids().map(|id| (id, key.public())).collect(),
            revoked: ids().map(|id| RevokedRollEntry { id, by_operator: true }).collect(),
            ..HostRoll::default()
        };
        let extend = |chain: EndorsementChain, id| chain.extended(&key, id, key.public(), u64::MAX);
        let chain = ids().take(40).fold(EndorsementChain::default(), extend);
        let attestation =
            RevocationAttestation { key: key.public(), endorsements: chain.encode(), signature: key.sign(b"") };
        let size =
            serde_json::to_vec(&(Base64Encoded(roll), Base64Encoded(chain), Base64Encoded(attestation))).unwrap().len();
        assert!(size < 52 * 1024, "{size}");
    }
}
