//! What the servers of different clusters send each other, in JSON.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::enrollment::messages::{Base64Encoded, EnrollError};
use crate::enrollment::rivals::{MeetResponse, SuccessorClaim};
use crate::secret::Secret;
use crate::state::enrollment::SecretHash;
use crate::state::enrollment::datacenters::Report;

#[derive(Serialize, Deserialize)]
pub(in crate::enrollment) enum DatacenterRequest {
    /// To the port for servers of the primary datacenter.
    Apply(Application),
    /// To a WAN port. The keys are as [`GossipKeyring::export`](crate::gossip::GossipKeyring::export) makes them.
    Report(Base64Encoded<(Report, Vec<u8>)>),
    /// To a WAN port. It has no secret, so it can go to a server that is not trusted yet.
    Identify,
    /// To the port for servers of a fork's original.
    Meet(Option<SuccessorClaim>),
}

#[derive(Serialize, Deserialize)]
pub(in crate::enrollment) struct Application {
    pub datacenter: String,
    pub id: Uuid,
    pub join_secret: Secret,
    /// The hash of the join token that this server will use in its datacenter, unless it is the first.
    pub ticket: SecretHash,
}

#[derive(Serialize, Deserialize)]
pub(in crate::enrollment) enum DatacenterResponse {
    /// The applicant is the first server. It gets its first report, with the gossip keys.
    #[serde(rename = "Found")]
    Bootstrap(Base64Encoded<(Report, Vec<u8>)>),
    Referred {
        servers: Vec<String>,
        ca: [u8; 32],
    },
    Stored,
    /// The receiver of a report has this newer version of the sender's roll.
    Outdated(u64),
    Identity(ClusterIdentity),
    Met(MeetResponse),
}

/// Tells a fork from its original, whose servers can have the same keys.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(in crate::enrollment) struct ClusterIdentity {
    /// As in the roll of the responding server.
    pub recovered_at: u64,
    pub is_declared: bool,
}

pub(in crate::enrollment) fn decode(response: Result<Vec<u8>, String>) -> Result<DatacenterResponse, EnrollError> {
    let decode = |bytes: Vec<u8>| serde_json::from_slice(&bytes).map_err(|_| "it is not ready".to_owned());
    response.and_then(decode).map_err(EnrollError::Unavailable)?
}
