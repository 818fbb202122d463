//! The one exchange with which a host joins, renews its certificate, and learns the gossip keys. It is in JSON.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use crate::config::HostIdentity;
use crate::error::Error;
use crate::secret::Secret;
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
}

#[derive(Serialize, Deserialize)]
pub(super) struct EnrollResponse {
    pub ca: String,
    pub grant: Grant,
    /// As [`Keyring::export`](crate::gossip::Keyring::export) makes it.
    pub keyring: Vec<u8>,
    pub servers: Vec<SocketAddr>,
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
}

impl From<Error> for EnrollError {
    fn from(error: Error) -> EnrollError {
        EnrollError::Unavailable(error.to_string())
    }
}

/// Both sides derive the secret of the host's ACL token. Whoever reads that token learns nothing of the host's secret.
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
