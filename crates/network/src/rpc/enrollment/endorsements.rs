//! How a node with an old roll recognizes a newer server: by a chain of signatures that begins at a key which it trusts.
//!
//! The server that enrolls another one signs its key. Start with [`server_in`].

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::limits;
use crate::state::enrollment::roll::{HostRoll, PublicKey};
use crate::tls::enrollment::host::{HostKey, Proof, is_signed_by};

/// How a server has come into the roll: each endorsement is signed by the key before it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndorsementChain {
    /// The key that has signed the first link.
    pub(super) root: PublicKey,
    links: Vec<KeyEndorsement>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct KeyEndorsement {
    id: Uuid,
    key: PublicKey,
    /// The first version of the roll with this server.
    since: u64,
    signature: Vec<u8>,
}

impl KeyEndorsement {
    fn message(&self) -> Vec<u8> {
        [b"quorate server\0", &self.id.as_bytes()[..], &self.since.to_be_bytes(), &self.key].concat()
    }
}

impl EndorsementChain {
    /// The chain for another server: this chain plus a link in which `signer` endorses that server's `id` and `key`. If
    /// this chain does not end with the key of `signer`, a new one begins at that key.
    pub fn extended(&self, signer: &HostKey, id: Uuid, key: PublicKey, since: u64) -> EndorsementChain {
        let root = signer.public();
        let mut chain = if self.are_for(&root) { self.clone() } else { EndorsementChain { root, links: Vec::new() } };
        let link = KeyEndorsement { id, key, since, signature: Vec::new() };
        chain.links.push(KeyEndorsement { signature: signer.sign(&link.message()), ..link });
        // Drop the oldest link. The key that it endorsed has signed the next link, and so becomes the root.
        if chain.links.len() > limits::ENDORSEMENTS {
            chain.root = chain.links.remove(0).key;
        }
        chain
    }

    /// Whether the last link endorses this key.
    pub fn are_for(&self, key: &[u8]) -> bool {
        self.links.last().is_some_and(|link| link.key == key)
    }

    /// The node id that the last link endorses.
    pub fn subject(&self) -> Option<Uuid> {
        self.links.last().map(|link| link.id)
    }

    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("numbers and bytes can be written")
    }

    /// Bytes that are invalid endorse nobody.
    pub fn decode(bytes: &[u8]) -> EndorsementChain {
        let chain = postcard::take_from_bytes::<EndorsementChain>(bytes).ok().map(|(chain, _)| chain);
        chain.filter(|chain| chain.links.len() <= limits::ENDORSEMENTS).unwrap_or_default()
    }

    /// The node id of the server with this key, if valid signatures lead to it from a trusted link. `is_trusted` gets
    /// the key that has signed a link, and the link.
    fn verify(&self, key: &[u8], is_trusted: impl Fn(&PublicKey, &KeyEndorsement) -> bool) -> Option<Uuid> {
        // Anybody can copy a chain, so it counts only for the key that the peer has proven.
        if !self.are_for(key) {
            return None;
        }
        // Find the newest endorsement by a trusted key. Without one, a stranger costs no verification of a signature.
        let signers = [&self.root].into_iter().chain(self.links.iter().map(|link| &link.key));
        let signed = Vec::from_iter(signers.zip(&self.links));
        let first = signed.iter().rposition(|(signer, link)| is_trusted(signer, link))?;
        // Every signature from there to the peer's key must be valid.
        for (signer, link) in &signed[first..] {
            if !is_signed_by(signer, &link.message(), &link.signature) {
                return None;
            }
        }
        self.subject()
    }
}

/// The node id of the server of this roll that has proven its key.
pub fn server_in(roll: &HostRoll, proof: &Proof) -> Option<Uuid> {
    if let Some((id, _)) = roll.servers.iter().find(|(_, key)| **key == proof.key) {
        return Some(*id);
    }
    // Or it has joined since, and a server of this roll has endorsed it. A roll that is as new as the endorsement would list
    // the server itself, so an endorsement readmits no revoked server.
    let chain = EndorsementChain::decode(proof.attachment.as_ref()?);
    chain.verify(&proof.key, |signer, link| link.since > roll.version && roll.servers.values().any(|key| key == signer))
}

/// Whether a server belongs to a cluster that was rebuilt from a backup with the rebuild key of this roll.
pub fn is_rebuilt_from(roll: &HostRoll, proof: &Proof) -> bool {
    let (Some(rebuild_key), Some(attachment)) = (&roll.rebuild_key, &proof.attachment) else { return false };
    EndorsementChain::decode(attachment).verify(&proof.key, |signer, _| signer == rebuild_key).is_some()
}
