//! The bodies of `/v1/operator/rotation`.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::duration::GoDuration;

// The state stores the two enums, so new variants go last.

/// A secret that a rotation can replace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum RotatedSecret {
    Gossip,
    Ca,
    Hosts,
    Mesh,
}

/// How far a rotation is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum RotationStep {
    Trust,
    Use,
    Retire,
    #[default]
    Done,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct RotationRequest {
    /// What to replace: the gossip key, the cluster's CA, the hosts' ACL tokens, or the CA of the service mesh.
    pub secrets: Vec<RotatedSecret>,
    /// Whether the old secrets were stolen. Then the rotation waits only briefly for hosts, and deletes all join tokens.
    pub compromised: bool,
    /// The certificate of your own CA in PEM, followed by those of its issuers. If empty, the cluster creates a CA.
    pub certificate: String,
    /// The private key of your CA, in PEM.
    pub key: String,
    /// Confirms that a CA of the cluster's own making replaces your intermediate CA.
    pub self_signed: bool,
    /// For how long clients that trust only the old CA keep working. The default is 30 days.
    pub overlap: Option<GoDuration>,
    /// Only checks the request, and changes nothing.
    pub dry_run: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct RotationStatus {
    /// All zeros if no rotation has begun yet.
    #[serde(rename = "ID")]
    pub id: Uuid,
    /// What the rotation replaces.
    pub secrets: Vec<RotatedSecret>,
    /// Whether the old secrets were stolen.
    pub compromised: bool,
    /// Hosts first accept the new secrets, then use them, and then drop the old ones.
    pub step: RotationStep,
    /// The number of enrolled hosts, with those that are off.
    pub hosts: u64,
    /// How many of them have completed the step.
    pub hosts_done: u64,
    /// The first names of the running hosts that have not completed the step.
    pub waiting_for: Vec<String>,
    /// The first names of the hosts that the rotation has revoked, because their release cannot follow it.
    pub locked_out: Vec<String>,
    /// Whether a host or a datacenter was revoked during the rotation, and so may have the new secrets.
    pub leaked: bool,
    /// The primary datacenter, if it is another one. Only it replaces the gossip key.
    pub primary: String,
    /// The certificates that clients must trust, in PEM.
    #[serde(rename = "CA")]
    pub ca: String,
    /// When clients that trust only the previous CA stop working, in RFC 3339. Empty if that is over.
    pub overlap_end: String,
    /// After a theft: the secrets in the data, other than ACL tokens, that their owners must replace.
    pub remaining: Vec<String>,
    /// The CAs whose overlap has not ended, the newest first. A stolen CA is not among them.
    #[serde(rename = "FormerCAs", skip_serializing_if = "Vec::is_empty")]
    pub former_cas: Vec<FormerCaStatus>,
    /// The TLS libraries that reject the hosts, if a client trusts only the root above the cluster's intermediate CA.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub root_rejected_by: Vec<String>,
    /// The accessor ids of the administrator's tokens that are valid in this datacenter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admin_tokens: Option<Vec<Uuid>>,
    /// The other datacenters that have joined with a token.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
}

/// A CA that signs no more, and the clients that still trust it.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct FormerCaStatus {
    /// The subject of its certificate.
    pub name: String,
    /// The SHA-256 of its certificate, in hexadecimal.
    pub fingerprint: String,
    /// When its clients and its join tokens stop working, in RFC 3339.
    pub overlap_end: String,
    /// The TLS libraries that already reject the hosts, if a client has the `tls/ca.pem` from the time of this CA.
    pub rejected_by: Vec<String>,
    /// The same, if a client trusts only the root above this intermediate CA.
    pub root_rejected_by: Vec<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct AdminToken {
    /// The public name of the token.
    #[serde(rename = "AccessorID")]
    pub accessor_id: Uuid,
    /// The secret that clients send.
    #[serde(rename = "SecretID")]
    pub secret_id: String,
    /// Whether the token of this request is one of the administrator's, and so is deleted with the former ones.
    #[serde(rename = "ReplacesCaller")]
    pub replaces_caller: bool,
}
