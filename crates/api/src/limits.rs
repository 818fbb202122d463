//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_base::limits::*;

// --- Requests --------------------------------------------------------------------------------------------------------

/// The memory that a decoded value of JSON takes at most, in a list that doubles as it grows.
pub(crate) const JSON_VALUE_BYTES: usize = 256;
/// The same for an object, which can become a large struct even if it is empty.
pub(crate) const JSON_OBJECT_BYTES: usize = 2 * KIB;
/// Longest filter expression, in bytes.
pub const FILTER_TEXT: usize = 4 * KIB;
/// Nested `not` and parentheses of a filter. Each one is a nested call.
pub const FILTER_DEPTH: usize = 64;
/// Patterns in one filter. A waiting query keeps them in memory.
pub const FILTER_PATTERNS: usize = 4;
/// Bytes of one compiled pattern. In a filter, it is enough for `\pL{1,10000}`.
pub const FILTER_PATTERN: usize = 512 * KIB;
/// The memory for parsing one pattern. It is enough for 30,000 characters, or 160 classes of Unicode.
pub const PATTERN_SYNTAX_BYTES: usize = 16 * MIB;
/// The bytes of a compiled pattern times its groups. A search stores the position of each group for each state.
pub(crate) const PATTERN_GROUP_BYTES: usize = 8 * MIB;

// --- Autopilot -------------------------------------------------------------------------------------------------------

/// How long a server may be silent beyond a heartbeat. `autopilot.last_contact_threshold` changes it. Consul's default.
pub const LAST_CONTACT_THRESHOLD: Duration = Duration::from_millis(200);
/// How many entries a server may lag behind. `autopilot.max_trailing_logs` changes it. Consul's default.
pub const MAX_TRAILING_LOGS: u64 = 250;
/// How long a server must be healthy before it gets a vote, and dead before it is removed.
/// `autopilot.server_stabilization_time` changes it. Consul's default.
pub const STABILIZATION_TIME: Duration = Duration::from_secs(10);

// --- The service mesh ------------------------------------------------------------------------------------------------

/// How long the certificate of a service is valid. `LeafCertTTL` changes it. Consul's default.
pub const LEAF_LIFE: Duration = Duration::from_secs(72 * 3600);
/// The values of `LeafCertTTL`, as in Consul.
pub const LEAF_LIVES: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(3600)..=Duration::from_secs(365 * 24 * 3600);
/// How long a root certificate is valid. `RootCertTTL` changes it. Consul's default.
pub const ROOT_LIFE: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// The largest `RootCertTTL`.
pub const MAX_ROOT_LIFE: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
/// Longest description of an intention, in bytes. Consul's limit.
pub const MAX_INTENTION_DESCRIPTION: usize = 512;
/// The ports that sidecars get. `ports.sidecar_min_port` and `sidecar_max_port` change them. Consul's default.
pub const SIDECAR_PORTS: std::ops::RangeInclusive<u16> = 21000..=21255;
/// The time between two checks of a sidecar's port. Consul's number.
pub const SIDECAR_CHECK_INTERVAL: Duration = Duration::from_secs(10);
