//! The body of `/v1/operator/successor`.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// How the error begins with which a client agent refuses servers that were rolled back or cloned.
pub const HISTORY_LOST: &str = "The servers lack writes that this agent has seen";

/// Why there is nothing to declare.
pub const NO_ORIGINAL: &str = "This cluster has not started from a recovery, a copy or -init-from, so it has no original, and no \
    host has seen writes that it lacks. If its servers were rolled back all the same, add -rolled-back. To add an agent, run \
    quorate join AGENT-ADDRESS on a server";

/// Whether a cluster is a fork, and whom it calls as the successor of its original.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SuccessorStatus {
    /// Whether the cluster has started from a recovery, from the copy of an only server, or with `-init-from`.
    pub fork: bool,
    /// Whether an administrator has declared it the successor.
    pub declared: bool,
    /// The number of agents in the catalog that are no live members of this cluster.
    pub missing_hosts: usize,
    /// The other datacenters that have joined with a token.
    pub datacenters: Vec<String>,
    /// The client agents, and the servers of other datacenters, that have seen writes which this cluster lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub dissenters: Vec<String>,
    /// The id of the successor or the original beside which this cluster withholds its locks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub yields_to: Option<Uuid>,
    /// The address of a server of the original, if that has a leader and grants locks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serving_original: Option<String>,
}

impl SuccessorStatus {
    /// Why a declaration is refused, if the original serves.
    pub fn objection(&self) -> Option<String> {
        let server = self.serving_original.as_ref()?;
        Some(format!(
            "The original of this cluster still serves at {server}. To replace it, stop all its servers first"
        ))
    }
}
