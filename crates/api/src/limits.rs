//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_base::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// Longest filter expression, in bytes.
pub const FILTER_TEXT: usize = 4 * KIB;
/// Nested `not` and parentheses of a filter. Each one is a nested call.
pub const FILTER_DEPTH: usize = 64;
/// Patterns in one filter. A waiting query keeps them in memory.
pub const FILTER_PATTERNS: usize = 4;
/// Bytes of one compiled pattern, and the same again while it runs. It is enough for `.{1,255}`.
pub const FILTER_PATTERN: usize = 512 * KIB;

// --- Autopilot -------------------------------------------------------------------------------------------------------

/// How long a server may be silent beyond a heartbeat. `autopilot.last_contact_threshold` changes it. Consul's default.
pub const LAST_CONTACT_THRESHOLD: Duration = Duration::from_millis(200);
/// How many entries a server may lag behind. `autopilot.max_trailing_logs` changes it. Consul's default.
pub const MAX_TRAILING_LOGS: u64 = 250;
/// How long a server must be healthy before it gets a vote, and dead before it is removed.
/// `autopilot.server_stabilization_time` changes it. Consul's default.
pub const STABILIZATION_TIME: Duration = Duration::from_secs(10);
