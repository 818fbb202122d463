//! Encrypts datagrams with the keys of the datacenter (`encrypt`), and accepts each datagram only once.
//!
//! The cipher is XChaCha20-Poly1305. An attacker cannot repeat a recorded datagram: each has a number that the receiver
//! accepts once, and is encrypted for the current run of the receiver
//! ([`MemberInfo::run_id`](super::MemberInfo::run_id)).

use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{Key, XChaCha20Poly1305, XNonce};
use sha2::{Digest, Sha256};

use crate::limits;
use crate::lru::LruCache;
use crate::world::Entropy;

/// The length of a nonce: the sender, and the number of the datagram.
const NONCE: usize = 24;
/// How many bytes the encryption adds to a datagram: the nonce, and 16 for the authentication tag.
pub const ENCRYPTION_OVERHEAD: usize = NONCE + 16;

/// Identifies the sender. It is drawn at every start, so no nonce is ever used twice.
type DatagramSenderId = [u8; 16];

/// The keys of a datacenter, as ciphers.
#[derive(Default)]
pub struct GossipCiphers {
    /// The first one encrypts, all of them decrypt. If there is none, datagrams are not encrypted.
    ciphers: Vec<XChaCha20Poly1305>,
    accepts_plain: bool,
    connects_plain: bool,
}

impl GossipCiphers {
    /// Takes the keys, the one in use first. While a running cluster gets its first key, nodes accept and send
    /// unencrypted datagrams for a while.
    pub fn new(keys: &[&[u8]], accepts_plain: bool, connects_plain: bool) -> GossipCiphers {
        let cipher = |key: &&[u8]| {
            let key: [u8; 32] = Sha256::digest(key).into();
            XChaCha20Poly1305::new(&Key::from(key))
        };
        GossipCiphers { ciphers: keys.iter().map(cipher).collect(), accepts_plain, connects_plain }
    }
}

/// Encrypts the datagrams of this node, and decrypts those of others.
pub struct Encryption {
    sender: DatagramSenderId,
    sent: u64,
    /// Only a datagram that decrypts adds a sender, so forged ones cannot evict the replay window of a member.
    heard: LruCache<DatagramSenderId, ReplayWindow>,
}

/// Which datagrams of a sender have arrived.
struct ReplayWindow {
    highest: u64,
    /// Bit `n` is set if the datagram with the number `highest - n` has arrived.
    seen: u64,
}

impl ReplayWindow {
    /// Notes a number. Returns false if it is not new.
    fn take(&mut self, number: u64) -> bool {
        if number > self.highest {
            // Slide the window up to the new number, which gets bit 0. A jump of 64 or more empties the window.
            self.seen =
                self.seen.checked_shl(u32::try_from(number - self.highest).unwrap_or(u32::MAX)).unwrap_or(0) | 1;
            self.highest = number;
            return true;
        }
        // A number below the window has no bit (0), and is refused because it may be a repeat.
        let bit = 1_u64.checked_shl(u32::try_from(self.highest - number).unwrap_or(u32::MAX)).unwrap_or(0);
        let new = bit != 0 && self.seen & bit == 0;
        self.seen |= bit;
        new
    }
}

impl Encryption {
    /// Draws the id of this node as a sender.
    pub fn new(entropy: &dyn Entropy) -> Encryption {
        let mut sender = DatagramSenderId::default();
        entropy.fill(&mut sender);
        Encryption { sender, sent: 0, heard: LruCache::counting(limits::MAX_MEMBERS) }
    }

    /// Encrypts a datagram for the node with this `run_id`.
    pub fn encrypt(&mut self, keys: &GossipCiphers, run_id: u64, message: &[u8]) -> Vec<u8> {
        let Some(cipher) = keys.ciphers.first().filter(|_| !keys.connects_plain) else { return message.into() };
        self.sent += 1;
        let mut nonce = [0; NONCE];
        nonce[..16].copy_from_slice(&self.sender);
        nonce[16..].copy_from_slice(&self.sent.to_be_bytes());
        // The receiver's `run_id` is authenticated but not sent, so the datagram is of no use after its restart.
        let payload = Payload { msg: message, aad: &run_id.to_be_bytes() };
        let encrypted =
            cipher.encrypt(&XNonce::from(nonce), payload).expect("a datagram is far below the cipher's limit");
        [&nonce[..], &encrypted].concat()
    }

    /// Decrypts a datagram. `None` if it was not encrypted with one of the keys and for this `run_id`, or if it is a
    /// repeat.
    pub fn decrypt(&mut self, keys: &GossipCiphers, run_id: u64, datagram: &[u8]) -> Option<Vec<u8>> {
        let plain = self.decrypt_once(keys, run_id, datagram);
        match plain {
            None if keys.ciphers.is_empty() || keys.accepts_plain => Some(datagram.into()),
            plain => plain,
        }
    }

    /// Like `decrypt`, but never accepts an unencrypted datagram.
    fn decrypt_once(&mut self, keys: &GossipCiphers, run_id: u64, datagram: &[u8]) -> Option<Vec<u8>> {
        let (nonce, encrypted) = datagram.split_first_chunk::<NONCE>()?;
        let run_id = run_id.to_be_bytes();
        let decrypt_with = |cipher: &XChaCha20Poly1305| {
            cipher.decrypt(&XNonce::from(*nonce), Payload { msg: encrypted, aad: &run_id })
        };
        let plain = keys.ciphers.iter().find_map(|cipher| decrypt_with(cipher).ok())?;
        let (sender, number) = nonce.split_first_chunk::<16>()?;
        let number = u64::from_be_bytes(number.try_into().ok()?);
        if self.heard.peek(sender).is_none() {
            self.heard.insert(*sender, ReplayWindow { highest: 0, seen: 0 }, 0);
        }
        self.heard.get(sender)?.take(number).then_some(plain)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::real::RealEntropy;

    fn keys(all: &[&[u8]]) -> GossipCiphers {
        GossipCiphers::new(all, false, false)
    }

    #[test]
    fn only_who_has_the_key_reads_and_writes() {
        let (key, other, none) = (keys(&[b"a key"]), keys(&[b"another"]), keys(&[]));
        let (mut from, mut to) = (Encryption::new(&RealEntropy), Encryption::new(&RealEntropy));
        let encrypted = from.encrypt(&key, 7, b"hello");
        assert_eq!((encrypted.len(), to.decrypt(&other, 7, &encrypted)), (5 + ENCRYPTION_OVERHEAD, None));
        assert_eq!((to.decrypt(&key, 7, b"hello"), to.decrypt(&key, 7, b"")), (None, None));
        for at in 0..encrypted.len() {
            let mut changed = encrypted.clone();
            changed[at] ^= 1;
            assert_eq!(to.decrypt(&key, 7, &changed), None, "byte {at}");
        }
        assert_eq!(to.decrypt(&key, 7, &encrypted).as_deref(), Some(&b"hello"[..]));
        let plain = from.encrypt(&none, 7, b"hello");
        assert_eq!((&plain[..], to.decrypt(&none, 7, &plain).as_deref()), (&b"hello"[..], Some(&b"hello"[..])));
    }

    #[test]
    fn a_datagram_counts_once_and_only_where_it_was_sent() {
        let key = keys(&[b"a key"]);
        let (mut from, mut to) = (Encryption::new(&RealEntropy), Encryption::new(&RealEntropy));
        let sent: Vec<_> = (0..100).map(|_| from.encrypt(&key, 7, b"hello")).collect();
        assert_eq!(to.decrypt(&key, 8, &sent[0]), None, "it was for somebody else, or for this one before its restart");
        for at in [1, 0, 63, 2] {
            assert!(to.decrypt(&key, 7, &sent[at]).is_some(), "{at} overtook another");
            assert!(to.decrypt(&key, 7, &sent[at]).is_none(), "{at} again");
        }
        assert!(to.decrypt(&key, 7, &sent[99]).is_some());
        assert!(to.decrypt(&key, 7, &sent[3]).is_none(), "nobody knows any more whether it has come");
        // After a restart, the numbers of a sender begin again.
        assert!(to.decrypt(&key, 7, &Encryption::new(&RealEntropy).encrypt(&key, 7, b"")).is_some());
    }

    #[test]
    fn a_key_is_replaced_while_both_are_in_use() {
        let (old, both, new) = (keys(&[b"old"]), keys(&[b"new", b"old"]), keys(&[b"new"]));
        let (mut from, mut to) = (Encryption::new(&RealEntropy), Encryption::new(&RealEntropy));
        for (one, other, hears) in [(&old, &both, true), (&both, &new, true), (&both, &old, false), (&old, &new, false)]
        {
            assert_eq!(to.decrypt(other, 7, &from.encrypt(one, 7, b"hello")).is_some(), hears);
        }
    }

    #[test]
    fn a_running_cluster_gets_its_first_key() {
        let (none, key): (_, &[&[u8]]) = (keys(&[]), &[b"a key"]);
        let (hears, speaks) = (GossipCiphers::new(key, true, true), GossipCiphers::new(key, true, false));
        let (mut from, mut to) = (Encryption::new(&RealEntropy), Encryption::new(&RealEntropy));
        // Operators change one node after the other, so nodes before and after each step must understand each other.
        for (one, other) in [(&none, &hears), (&hears, &speaks), (&speaks, &keys(key))] {
            for (one, other) in [(one, other), (other, one)] {
                let sent = from.encrypt(one, 7, b"hello");
                assert_eq!(to.decrypt(other, 7, &sent).as_deref(), Some(&b"hello"[..]));
            }
        }
        assert_eq!(to.decrypt(&keys(key), 7, &from.encrypt(&none, 7, b"hello")), None);
    }

    #[test]
    fn only_a_sender_with_the_key_evicts_the_one_that_was_silent_longest() {
        let key = keys(&[b"a key"]);
        let mut receiver = Encryption { heard: LruCache::counting(2), ..Encryption::new(&RealEntropy) };
        let mut accepts = |datagram: &[u8]| receiver.decrypt(&key, 7, datagram).is_some();
        let from_new_sender = |keys: &GossipCiphers| Encryption::new(&RealEntropy).encrypt(keys, 7, b"");
        let mut active = Encryption::new(&RealEntropy);
        let from_active = active.encrypt(&key, 7, b"");
        let from_silent = from_new_sender(&key);
        assert!(accepts(&from_active) && accepts(&from_silent));
        assert!(!accepts(&from_new_sender(&keys(&[b"another"]))));
        assert!(accepts(&active.encrypt(&key, 7, b"")));
        assert!(accepts(&from_new_sender(&key)));
        assert!(!accepts(&from_active), "the active sender keeps its replay window");
        assert!(accepts(&from_silent), "the silent sender was evicted");
    }
}
