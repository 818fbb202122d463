//! The file of `init_file`: the secrets of a cluster that does not exist yet, made in advance with its join tokens.
//!
//! Only the first server gets it. The join tokens have the CA's fingerprint and not its key, so their holders can verify
//! a server, and cannot pose as one.

use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::join_token::{decode, encode};
use super::{JoinToken, Managed};
use crate::api::duration::GoDuration;
use crate::codec::stored;
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::MAX_JOIN_TOKEN;
use crate::secret::Secret;
use crate::state::enrollment::{JoinTokenRow, SecretHash};
use crate::tls::cluster_ca;
use crate::tls::issue::Issued;
use crate::world::World;

/// Longest text of `init_file`, which has two join tokens and a CA.
const MAX_INIT_FILE: usize = 3 * MAX_JOIN_TOKEN;
/// The longest life of the join tokens of an init file, as that of any other.
const MAX_PREPARED_TTL: Duration = Duration::from_secs(366 * 24 * 60 * 60);

const PREFIX: &str = "quorate-init-";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InitFile {
    /// In PEM, like its key.
    pub ca: String,
    pub ca_key: Secret,
    /// The secret of the first ACL token.
    pub admin: Secret,
    pub for_servers: JoinToken,
    pub for_clients: JoinToken,
    /// In milliseconds since 1970, like the end of the join tokens.
    pub prepared: u64,
    pub expires: u64,
}

stored!(InitFile, "init file", version 1);

impl InitFile {
    /// # Errors
    /// [`Error::Operator`] if an argument is invalid.
    pub fn new(world: &World, datacenter: &str, addresses: &[String], ttl: GoDuration) -> Result<InitFile> {
        let longest = MAX_PREPARED_TTL;
        let ttl = ttl.to_std().filter(|ttl| !ttl.is_zero() && *ttl <= longest).ok_or_else(|| {
            Error::Operator(format!("the TTL must be above 0s, and at most {}", GoDuration::from(longest)))
        })?;
        if let Some(invalid) = addresses.iter().find(|text| text.parse::<http::uri::Authority>().is_err()) {
            return Err(Error::Operator(format!("the address {invalid:?} is not like HOST or HOST:8300")));
        }
        let datacenter = crate::config::rules::datacenter_name(datacenter).map_err(Error::Operator)?;
        let Issued { certificate, key } = cluster_ca::create(world)?;
        let fingerprint = cluster_ca::fingerprint(&certificate)?;
        let token = |server| JoinToken {
            server,
            datacenter: datacenter.clone(),
            fingerprint,
            secret: Secret(world.entropy.uuid().simple().to_string()),
            addresses: addresses.into(),
        };
        let prepared = world.clock.wall().0;
        Ok(InitFile {
            ca: certificate,
            ca_key: Secret(key),
            admin: Secret(world.entropy.uuid().to_string()),
            for_servers: token(true),
            for_clients: token(false),
            prepared,
            expires: prepared + ttl.as_millis() as u64,
        })
    }

    /// The init file of a host that has not joined yet.
    pub fn of(settings: &Managed) -> Option<&InitFile> {
        settings.init_file.as_ref()
    }

    /// One word. `None` if it would be too long.
    pub fn encode(&self) -> Option<String> {
        encode(PREFIX, self, MAX_INIT_FILE)
    }

    /// When the file can create its cluster. It stays in the first server's configuration, so it must not do that for
    /// every later replacement of that server.
    pub fn window(&self) -> Range<u64> {
        let millis = |time: Duration| time.as_millis() as u64;
        let end = self.prepared.saturating_add(millis(limits::INIT_FILE_WINDOW)).min(self.expires);
        // The window opens before the file was made, because the server's clock can be behind.
        self.prepared.saturating_sub(millis(limits::INIT_FILE_WINDOW))..end
    }

    /// The join tokens as the state records them.
    pub fn rows(&self) -> [JoinTokenRow; 2] {
        [&self.for_servers, &self.for_clients].map(|token| JoinTokenRow {
            hash: SecretHash::of(&token.secret),
            server: token.server,
            expires: self.expires,
            uses_left: None,
        })
    }
}

impl FromStr for InitFile {
    /// It never repeats the text, which is a secret.
    type Err = &'static str;

    fn from_str(text: &str) -> Result<InitFile, &'static str> {
        let file = decode(PREFIX, text, MAX_INIT_FILE);
        let file = file.ok_or("is not an init file: quorate join-token prepare writes one")?;
        file.ok_or("the init file is incomplete or damaged: copy it again")
    }
}
