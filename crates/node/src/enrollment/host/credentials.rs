//! The file with what an enrolled host needs to get all else again, however long it was off.

use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::config::{HostIdentity, Managed};
use crate::enrollment::attestation::RevocationAttestation;
use crate::enrollment::messages::Base64Encoded;
use crate::error::{Error, Result};
use crate::rpc::enrollment::endorsements::EndorsementChain;
use crate::secret::Secret;
use crate::state::enrollment::datacenters::Report;
use crate::state::enrollment::roll::HostRoll;
use crate::state::enrollment::rotation::OtherCas;
use crate::state::enrollment::{JoinTokenRow, SecretHash};
use crate::state::fork::BackupPosition;
use crate::storage::small;
use crate::tls::cluster_ca::Fingerprint;
use crate::tls::enrollment::host::HostKey;
use crate::world::World;

/// The file with the credentials of the cluster that this host has last left.
pub(crate) const FORMER_CREDENTIALS: &str = "former-credentials";

/// Stored as JSON. The configuration reads `identity`, `in_place` and `ca` too.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HostCredentials {
    pub identity: HostIdentity,
    /// Whether the host had its data before its join token.
    #[serde(default)]
    pub in_place: bool,
    /// Authenticates this host until the servers have its key. It never expires, and they store only its hash.
    pub secret: Secret,
    /// Replaces `secret` when a revoked host has joined again. Until then, a restore can make `secret` valid.
    pub next_secret: Option<Secret>,
    /// The CA's certificate. `None` until the host has joined.
    pub ca: Option<String>,
    #[serde(default)]
    pub other_cas: OtherCas,
    /// Those of the CAs that have followed the one of `identity`, the newest last.
    #[serde(default)]
    pub fingerprints: Vec<Fingerprint>,
    /// Only servers have it. They sign their own certificates, so they need no quorum to form one.
    pub ca_key: Option<Secret>,
    /// The accessor id and the secret of the first ACL token, until `-init` has finished.
    pub admin: Option<(Uuid, Secret)>,
    /// The primary datacenter, if it is another one.
    pub primary: Option<String>,
    /// What that has told the first server of this datacenter, until it is in the log.
    pub first_report: Option<Base64Encoded<Report>>,
    /// The other servers, as last seen.
    pub servers: Vec<SocketAddr>,
    /// The address for which a client agent has requested its certificate.
    pub address: Option<IpAddr>,
    /// The host key in PEM. It is also the key of the host's certificate. The file of a host from before host keys has none.
    pub key: Option<Secret>,
    /// Replaces `key` together with `next_secret`.
    pub next_key: Option<Secret>,
    /// From the last enrollment.
    pub roll: Option<Base64Encoded<Arc<HostRoll>>>,
    /// The cluster that has issued `roll`.
    pub cluster: Option<Uuid>,
    pub attestation: Option<Base64Encoded<RevocationAttestation>>,
    pub endorsements: Option<Base64Encoded<EndorsementChain>>,
    /// `None` while it is the one that follows from `secret`.
    pub agent_token: Option<Secret>,
    /// The join token that this host had at its last enrollment.
    pub used_join_token: Option<SecretHash>,
    /// The rebuild key in PEM, until `-init` has finished.
    pub rebuild_secret: Option<Secret>,
    /// The backup of `-init-from`, for as long.
    pub rebuilt_from: Option<BackupPosition>,
    /// Those of an init file, until `-init` has finished.
    #[serde(default)]
    pub first_join_tokens: Vec<JoinTokenRow>,
    /// The addresses in the last join token. A name among them can outlive all servers, and the token.
    #[serde(default)]
    pub token_addresses: Vec<String>,
}

impl HostCredentials {
    pub fn new(world: &World, identity: HostIdentity) -> HostCredentials {
        let secret = Secret(world.entropy.uuid().to_string());
        HostCredentials {
            identity,
            in_place: false,
            secret,
            next_secret: None,
            ca: None,
            other_cas: OtherCas::default(),
            fingerprints: Vec::new(),
            ca_key: None,
            admin: None,
            primary: None,
            first_report: None,
            servers: Vec::new(),
            address: None,
            key: Some(Secret(HostKey::generate(world).pem())),
            next_key: None,
            roll: None,
            cluster: None,
            attestation: None,
            endorsements: None,
            agent_token: None,
            used_join_token: None,
            rebuild_secret: None,
            rebuilt_from: None,
            first_join_tokens: Vec::new(),
            token_addresses: Vec::new(),
        }
    }

    pub async fn load(world: &World, dir: &Path) -> Result<Option<HostCredentials>> {
        let path = dir.join(Managed::CREDENTIALS);
        let unreadable = |reason: &dyn Display| {
            let cure = "Repair the file, or join again with an empty directory";
            Error::Operator(format!("cannot read {}: {reason}. {cure}", path.display()))
        };
        let bytes = small::read(world, &path).await.map_err(|error| unreadable(&error))?;
        // The parser's message could quote a secret.
        bytes.map(|bytes| serde_json::from_slice(&bytes).map_err(|_| unreadable(&"it is damaged"))).transpose()
    }

    pub async fn save(&self, world: &World, dir: &Path) -> Result<()> {
        self.save_to(world, &dir.join(Managed::CREDENTIALS)).await
    }

    /// Keeps them beside those of the cluster that this host is about to follow.
    pub async fn save_as_former(&self, world: &World, dir: &Path) -> Result<()> {
        self.save_to(world, &dir.join(FORMER_CREDENTIALS)).await
    }

    async fn save_to(&self, world: &World, path: &Path) -> Result<()> {
        let text = serde_json::to_string(self).map_err(|error| Error::Bug(error.to_string()))?;
        super::write(world, path, text).await
    }

    pub fn host_key(&self) -> Result<HostKey> {
        self.key.as_ref().and_then(|key| HostKey::from_pem(&key.0)).ok_or_else(|| {
            Error::Operator("the key in the file credentials is damaged: join again with an empty directory".into())
        })
    }

    /// The CA with its key. `None` on a client agent.
    pub fn signer(&self) -> Option<(&str, &str)> {
        Some((self.ca.as_ref()?, &self.ca_key.as_ref()?.0))
    }
}
