//! Limits for resolving tokens, and for authorizing agents.

use std::time::Duration;

/// How long a server tries to confirm rights with its leader, if its own state may answer as well.
pub(crate) const TOKEN_CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a client agent waits for one server to resolve a token, before it asks the next one.
pub(crate) const TOKEN_CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long requests wait for the refresh of a token under `extend-cache`, before they use its expired rights.
pub(crate) const TOKEN_REFRESH_WAIT: Duration = Duration::from_millis(500);
/// How long requests wait for a token before the down policy decides. Two silent servers fit into this time.
pub(crate) const DOWN_POLICY_WAIT: Duration = Duration::from_millis(2500);
/// The longest time for resolving a token, with all servers together.
pub(crate) const TOKEN_RESOLVE_TIMEOUT: Duration = Duration::from_secs(15);
/// How often a client agent without `acl.enabled` asks whether its cluster enforces tokens. A shorter `acl.token_ttl`
/// counts instead, down to [`ENFORCEMENT_RETRY`].
pub(crate) const ENFORCEMENT_POLL: Duration = Duration::from_secs(30);
/// Pause before it asks again, if no server has answered.
pub(crate) const ENFORCEMENT_RETRY: Duration = Duration::from_secs(1);
/// How often the log repeats that a sync lacks a right.
pub(crate) const SYNC_WARNING_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Different warnings of this kind that a server writes in that time.
pub(crate) const SYNC_WARNINGS: usize = 10_000;
