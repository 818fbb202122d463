//! The text of a join token: where the servers are, how to recognize them, and the secret that admits a host.

use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

use crate::codec::{self, Stored, stored};
use crate::limits;
use crate::secret::Secret;
use crate::tls::cluster_ca::Fingerprint;

/// Lets people and secret scanners recognize a join token.
const PREFIX: &str = "quorate-join-";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// Tells the host its role. The servers decide by their own record of the token.
    pub server: bool,
    pub datacenter: String,
    pub fingerprint: Fingerprint,
    pub secret: Secret,
    /// `HOST[:PORT]` of the ports for servers.
    pub addresses: Vec<String>,
}

stored!(JoinToken, "join token", version 1);

impl JoinToken {
    /// One word that needs no quotes in a shell. `None` if it would be too long.
    pub fn encode(&self) -> Option<String> {
        encode(PREFIX, self, limits::MAX_JOIN_TOKEN)
    }
}

/// Makes a token for the servers of another datacenter. Its addresses and its CA stay those of the one that has issued it,
/// whose name goes into the secret.
pub fn with_primary(token: JoinToken, datacenter: String) -> JoinToken {
    JoinToken { secret: Secret(format!("{}@{}", token.secret.0, token.datacenter)), datacenter, ..token }
}

/// The datacenter that has issued a token, if the token is for another one.
pub fn primary_of(token: &JoinToken) -> Option<&str> {
    token.secret.0.split_once('@').map(|(_, primary)| primary)
}

impl FromStr for JoinToken {
    /// It never repeats the text, which is a secret.
    type Err = &'static str;

    fn from_str(text: &str) -> Result<JoinToken, &'static str> {
        let token = decode(PREFIX, text, limits::MAX_JOIN_TOKEN);
        let token = token.ok_or("is not a join token: quorate join-token create prints one")?;
        token.ok_or("the join token is incomplete or damaged: copy the whole line again")
    }
}

pub(super) fn encode(prefix: &str, value: &impl Stored, longest: usize) -> Option<String> {
    let text = format!("{prefix}{}", URL_SAFE_NO_PAD.encode(codec::encode(value).ok()?));
    (text.len() <= longest).then_some(text)
}

/// `None` if the text is something else, and `Some(None)` if it is damaged.
pub(super) fn decode<T: Stored>(prefix: &str, text: &str, longest: usize) -> Option<Option<T>> {
    let encoded = text.trim().strip_prefix(prefix).filter(|_| text.trim().len() <= longest)?;
    Some(URL_SAFE_NO_PAD.decode(encoded).ok().and_then(|bytes| codec::decode(&bytes).ok()))
}
