//! The body of `PUT /v1/snapshot?report`.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::duration::GoDuration;

/// The header of a backup whose server encrypts the scheduled ones. The response itself is plain.
pub const ENCRYPTS_BACKUPS: &str = "x-quorate-encrypts-backups";

/// What a restore has done to the ACL tokens and the locks.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RestoreReport {
    /// Whether the restore has deleted the token of the request.
    pub caller_deleted: bool,
    /// The number of tokens that were deleted, and are valid again.
    pub revived_count: usize,
    /// The first 1,000 of these tokens.
    pub revived: Vec<RevivedToken>,
    /// The first 1,000 users of etcd that have an earlier password again, or were deleted.
    pub revived_users: Vec<String>,
    /// Whether the backup is of another cluster, whose tokens are now valid here.
    pub other_cluster: bool,
    /// Whether the restore has kept the current permissions, and has brought back no deleted token.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub access_kept: bool,
    /// Whether the server could not compare the tokens. The fields about them are empty then.
    pub unknown: bool,
    /// Absent if the backup is of this cluster, which knows the locks that it must delay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock_delay: Option<RestoreLockDelay>,
}

/// The delay of all locks after the restore of another cluster's backup.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RestoreLockDelay {
    /// For how long no lock is granted.
    pub duration: GoDuration,
    /// The longest TTL of a session that the delay covers. With exact leases, it covers twice as much. Absent if an
    /// operator has set the delay, or if the cluster version has none.
    #[serde(rename = "AssumedTTL", default, skip_serializing_if = "Option::is_none")]
    pub assumed_ttl: Option<GoDuration>,
}

impl RestoreLockDelay {
    pub fn new(duration: Duration, is_assumed: bool) -> RestoreLockDelay {
        // Log time has milliseconds, which nobody wants to read.
        let seconds = Duration::from_secs(duration.as_secs());
        RestoreLockDelay { duration: seconds.into(), assumed_ttl: is_assumed.then(|| (seconds / 2).into()) }
    }
}

/// Sentences for an operator, one in each line: the delay, its assumption, and how to change it.
impl fmt::Display for RestoreLockDelay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let duration = self.duration;
        if let Some(ttl) = self.assumed_ttl {
            writeln!(
                f,
                "No lock is granted for {duration}, because clients of the former cluster may still hold some."
            )?;
            writeln!(f, "That assumes that no session had a TTL above {ttl}, or {duration} with exact leases.")?;
        } else if duration.0 > 0 {
            writeln!(f, "No lock is granted for {duration}, which is the rest of the delay that an operator has set.")?;
        } else {
            writeln!(f, "Locks are granted at once, although clients of the former cluster may still hold some.")?;
        }
        write!(f, "To wait longer, give twice the longest TTL: quorate operator cluster set -lock-delay=DURATION")?;
        if duration.0 > 0 {
            write!(f, "\nIf all former holders have stopped, run: quorate operator cluster set -lock-delay=0s")?;
        }
        Ok(())
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RevivedToken {
    /// The public id of the token.
    #[serde(rename = "AccessorID")]
    pub accessor_id: Uuid,
    /// The first 200 characters of the token's description.
    pub description: String,
}
