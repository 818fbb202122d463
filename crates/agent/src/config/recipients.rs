//! The public keys for which a backup is encrypted, in the format of `age`.

#![allow(deprecated, reason = "age prefers post-quantum keys, but `age-keygen` makes keys of X25519 by default")]

use age::{pq, x25519};
use bech32::Bech32;
use bech32::primitives::decode::UncheckedHrpstring;

use crate::limits;

/// At least one public key. `age` cannot mix the two kinds, because the weaker one would open the file too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Recipients {
    Classic(Vec<x25519::Recipient>),
    PostQuantum(Vec<pq::Recipient>),
}

/// Names a recipient by its position, because its text may be a secret that was pasted by mistake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RecipientError {
    #[error("names no recipient: give a public key from age-keygen, or leave it out for no encryption")]
    None,
    #[error("recipient {0} is empty: give a public key from age-keygen, which begins with age1")]
    Empty(usize),
    #[error("recipient {0} is a secret identity: give its public key, which `age-keygen -y FILE` prints")]
    Secret(usize),
    #[error(
        "recipient {0} is not a public key from age-keygen: copy all of it. SSH keys and plugins are not supported"
    )]
    Invalid(usize),
    #[error("mixes post-quantum recipients (age1pq1) with others: use only one kind")]
    Mixed,
    #[error("names more than {} recipients: let several people share an identity", limits::MAX_RECIPIENTS)]
    TooMany,
}

impl Recipients {
    pub fn parse(texts: &[String]) -> Result<Recipients, RecipientError> {
        if texts.len() > limits::MAX_RECIPIENTS {
            return Err(RecipientError::TooMany);
        }
        let (mut classic, mut post_quantum) = (Vec::new(), Vec::new());
        for (number, text) in (1..).zip(texts.iter().map(|text| text.trim())) {
            match (text.parse(), text.parse()) {
                (Ok(_), _) | (_, Ok(_)) if has_low_order(text) => return Err(RecipientError::Invalid(number)),
                (Ok(key), _) => classic.push(key),
                (_, Ok(key)) => post_quantum.push(key),
                _ if text.is_empty() => return Err(RecipientError::Empty(number)),
                _ if text.contains("AGE-SECRET-KEY-") => return Err(RecipientError::Secret(number)),
                _ => return Err(RecipientError::Invalid(number)),
            }
        }
        match (classic.is_empty(), post_quantum.is_empty()) {
            (true, true) => Err(RecipientError::None),
            (false, true) => Ok(Recipients::Classic(classic)),
            (true, false) => Ok(Recipients::PostQuantum(post_quantum)),
            (false, false) => Err(RecipientError::Mixed),
        }
    }

    pub(crate) fn keys(&self) -> Vec<&dyn age::Recipient> {
        match self {
            Recipients::Classic(keys) => keys.iter().map(|key| key as &dyn age::Recipient).collect(),
            Recipients::PostQuantum(keys) => keys.iter().map(|key| key as &dyn age::Recipient).collect(),
        }
    }
}

/// Whether the X25519 point at the end of a well-formed key yields no secret, like a placeholder of zeros. The library
/// `age` parses such a key, and panics when it encrypts.
fn has_low_order(key: &str) -> bool {
    let Ok(text) = UncheckedHrpstring::new(key) else { return false };
    let bytes = Vec::from_iter(text.remove_checksum::<Bech32>().byte_iter());
    // A point of low order gives zeros with every secret key, so any key serves for the test.
    bytes.last_chunk().is_some_and(|point| x25519_dalek::x25519([1; 32], *point) == [0; 32])
}
