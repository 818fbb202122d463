//! The one exchange with which a host joins, renews its certificate, and learns the roll and the gossip keys. It is in JSON.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use super::attestation::RevocationAttestation;
use crate::config::HostIdentity;
use crate::error::Error;
use crate::rpc::enrollment::endorsements::EndorsementChain;
use crate::secret::Secret;
use crate::state::enrollment::recovery::HostRevocations;
use crate::state::enrollment::roll::HostRoll;
use crate::state::enrollment::rotation::OtherCas;
use crate::state::enrollment::{HostRow, NewHost, SecretHash};
use crate::world::World;

#[derive(Serialize, Deserialize)]
pub(super) struct EnrollRequest {
    pub identity: HostIdentity,
    pub id: Uuid,
    pub advertise: IpAddr,
    pub host_secret: Secret,
    /// It counts only if the servers do not know the host's secret.
    pub join_secret: Option<Secret>,
    pub public_key: Vec<u8>,
    /// Whether the host had its data before its join token.
    #[serde(default)]
    pub in_place: bool,
    /// The cluster of that data, until the host has enrolled.
    pub former_cluster: Option<Uuid>,
    /// Whether it denies by default only because of its join token.
    #[serde(default)]
    pub has_implied_deny: bool,
    /// Whether `join_secret` comes from a file, which a program may keep fresh on all hosts.
    #[serde(default)]
    pub has_token_file: bool,
    /// Those of the host's last roll.
    pub revocations: Option<Base64Encoded<(HostRevocations, RevocationAttestation)>>,
    /// The only cluster that may decide this request. `None` for any.
    pub cluster: Option<Uuid>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct EnrollResponse {
    pub ca: String,
    #[serde(default)]
    pub other_cas: OtherCas,
    pub grant: Grant,
    /// The primary datacenter, if it is another one.
    pub primary: Option<String>,
    /// As [`GossipKeyring::export`](crate::gossip::GossipKeyring::export) makes it.
    pub keyring: Vec<u8>,
    pub servers: Vec<SocketAddr>,
    pub cluster: Option<Uuid>,
    /// This and the following ones are only for a host whose key the cluster has.
    pub roll: Option<Base64Encoded<Arc<HostRoll>>>,
    pub attestation: Option<Base64Encoded<RevocationAttestation>>,
    pub agent_token: Option<Secret>,
    /// Only for a server.
    pub endorsements: Option<Base64Encoded<EndorsementChain>>,
    /// Whether the cluster is the declared successor of its original.
    #[serde(default)]
    pub is_declared: bool,
}

/// A value as one text in base64. As JSON, its keys would not fit into a message.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Base64Encoded<T>(pub T);

impl<T: Serialize> Serialize for Base64Encoded<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let bytes = postcard::to_vec(&self.0).map_err(serde::ser::Error::custom)?;
        serializer.serialize_str(&STANDARD.encode(bytes))
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Base64Encoded<T> {
    /// Ignores fields that later versions add at the end.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = STANDARD.decode(String::deserialize(deserializer)?).map_err(serde::de::Error::custom)?;
        postcard::take_from_bytes(&bytes).map(|(value, _)| Base64Encoded(value)).map_err(serde::de::Error::custom)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) enum Grant {
    Client { certificate: String },
    Server { ca_key: Secret },
}

#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
pub(super) enum EnrollError {
    /// Every server would say the same.
    #[error("{0}")]
    Rejected(String),
    /// The host's secret is unknown, and the request has no join token.
    #[error("this host is not enrolled: restart it with a new join token")]
    NotEnrolled,
    #[error("{0}")]
    Unavailable(String),
    /// An operator has revoked this node id.
    #[error("this host was revoked: stop it, or restart it with a new join token")]
    Revoked,
    /// Only for a request that names a cluster.
    #[error("it belongs to another cluster, such as a recovered copy of this one")]
    OtherCluster,
}

impl From<Error> for EnrollError {
    fn from(error: Error) -> EnrollError {
        EnrollError::Unavailable(error.to_string())
    }
}

/// Both sides derive the secret of the host's first ACL token. Whoever reads that token learns nothing of the host's secret.
pub(super) fn agent_token(host_secret: &Secret) -> Secret {
    let digest = Sha256::new_with_prefix("quorate agent token\0").chain_update(&host_secret.0).finalize();
    Secret(uuid::Builder::from_random_bytes(std::array::from_fn(|at| digest[at])).into_uuid().to_string())
}

/// A host as the state records it.
pub(super) fn new_host(world: &World, identity: &HostIdentity, id: Uuid, secret: &Secret) -> NewHost {
    let row = HostRow {
        name: identity.name.clone(),
        id,
        server: identity.server,
        hash: SecretHash::of(secret),
        accessor: world.entropy.uuid(),
        joined: world.clock.wall().0,
    };
    NewHost { row, datacenter: identity.datacenter.clone(), agent_token: agent_token(secret) }
}
