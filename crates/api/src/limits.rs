//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_base::limits::*;

// --- Filters ---------------------------------------------------------------------------------------------------------

/// User-facing: Longest filter expression, in bytes.
pub const FILTER_TEXT: usize = 4 * KIB;
/// User-facing: Deepest nesting of `not` and parentheses in a filter. Each level takes stack space.
pub const FILTER_DEPTH: usize = 64;
/// User-facing: Regular expressions in one filter. A blocking query keeps them in memory.
pub const FILTER_PATTERNS: usize = 4;
/// User-facing: Largest compiled regular expression. In a filter, it is enough for `\pL{1,10000}`.
pub const FILTER_PATTERN: usize = 512 * KIB;
/// Memory for parsing one regular expression. Enough for 30,000 characters, or 160 Unicode classes.
pub const PATTERN_SYNTAX_BYTES: usize = 16 * MIB;
/// User-facing: Steps that the patterns and the filter of one request may take, a few seconds of a background thread. A
/// step is one instruction of a pattern at one character. An ordinary pattern over 170,000 texts of 100 bytes takes
/// less than half.
pub const REQUEST_STEPS: u64 = 500_000_000;

// --- Config entries --------------------------------------------------------------------------------------------------

/// Steps for parsing the filters and patterns of one config entry, or for selecting the instances of one subset.
pub const CONFIG_ENTRY_STEPS: u64 = 20_000_000;
/// User-facing: Largest ring of the load balancing policy `ring_hash`. Envoy and gRPC reject a larger one.
pub const RING_SIZE: u64 = 8 * 1024 * 1024;

// --- Autopilot -------------------------------------------------------------------------------------------------------

/// A server is unhealthy if its last contact with the leader is older than a heartbeat interval plus this time.
/// `autopilot.last_contact_threshold` changes it. Consul's default.
pub const LAST_CONTACT_THRESHOLD: Duration = Duration::from_millis(200);
/// A server is unhealthy if it is more log entries than this behind the leader. `autopilot.max_trailing_logs` changes
/// it. Consul's default.
pub const MAX_TRAILING_LOGS: u64 = 250;
/// How long a server must be healthy before it gets a vote, and dead before it is removed.
/// `autopilot.server_stabilization_time` changes it. Consul's default.
pub const STABILIZATION_TIME: Duration = Duration::from_secs(10);

// --- The service mesh ------------------------------------------------------------------------------------------------

/// How long the certificate of a service is valid. `LeafCertTTL` changes it. Consul's default.
pub const LEAF_LIFE: Duration = Duration::from_secs(72 * 3600);
/// User-facing: The allowed range of `LeafCertTTL`, as in Consul.
pub const LEAF_LIVES: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(3600)..=Duration::from_secs(365 * 24 * 3600);
/// How long a root certificate is valid. `RootCertTTL` changes it. Consul's default.
pub const ROOT_LIFE: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// User-facing: The largest `RootCertTTL`.
pub const MAX_ROOT_LIFE: Duration = Duration::from_secs(100 * 365 * 24 * 3600);
/// User-facing: Longest description of an intention, in bytes. Consul's limit.
pub const MAX_INTENTION_DESCRIPTION: usize = 512;
/// User-facing: The ports that are assigned to sidecar proxies. `ports.sidecar_min_port` and `sidecar_max_port` change
/// them. Consul's default.
pub const SIDECAR_PORTS: std::ops::RangeInclusive<u16> = 21000..=21255;
/// The time between two checks of a sidecar's port. As in Consul.
pub const SIDECAR_CHECK_INTERVAL: Duration = Duration::from_secs(10);
