//! What the operator of a cluster of `init` has revoked and replaced. None of it may ever come back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A kind of secret as a rotation names it, and the secret or its fingerprint.
pub type Secret = (&'static str, String);

/// What the cluster has acknowledged.
#[derive(Debug, Clone, Default)]
pub struct AcknowledgedSecrets {
    /// The indexes of the revoked hosts, and when each revocation was acknowledged.
    pub revoked: BTreeMap<usize, Duration>,
    /// What must be invalid once the last rotation has ended.
    pub retired: BTreeSet<Secret>,
    /// The present token of the administrator.
    pub admin: String,
    /// Whether the last rotation was of compromised secrets. `None` before the first.
    pub rotated: Option<bool>,
}
