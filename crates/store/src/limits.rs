//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_cluster::limits::*;

// --- Access control --------------------------------------------------------------------------------------------------

/// How often a server repeats the warning that an agent lacks a permission to sync with the catalog.
pub const SYNC_WARNING_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// How many times a request waits for tokens while ACLs are being enabled. A secondary datacenter can get its own first
/// tokens, and a moment later replace them with a copy that the primary datacenter must confirm.
pub(crate) const TOKEN_WAITS: u8 = 2;

// --- Blocking queries ------------------------------------------------------------------------------------------------

/// Recent changes that a server remembers, so that repeating a query of unchanged data costs one comparison.
pub const WATCH_RECENT: usize = 16_384;

// --- Sessions and locks ----------------------------------------------------------------------------------------------

/// User-facing: Shortest TTL of a session. `session_ttl_min` changes it. A session must survive an election, which
/// takes a second.
pub const SESSION_TTL_MIN: Duration = Duration::from_secs(1);

// --- Cluster settings and clocks -------------------------------------------------------------------------------------

/// A clock that differs from the cluster's time by more than this is reported as a problem.
pub const CLOCK_WARNING: Duration = Duration::from_secs(30);

// --- etcd's API ------------------------------------------------------------------------------------------------------

/// Changes that a watch scans per batch, and the bytes that it collects. A batch never splits a revision. A revision
/// that exceeds these bounds by itself is sent in chunks.
pub(crate) const ETCD_WATCH_SCAN: usize = 1_000;
pub(crate) const ETCD_WATCH_BYTES: usize = MIB;
/// How soon a call that waits for a lock or observes an election notices a revoked permission.
pub(crate) const ETCD_PERMISSIONS_CHECK: Duration = Duration::from_secs(5);
/// User-facing: A shorter lease TTL is raised to this many seconds, so that a lease survives an election. As in etcd.
pub(crate) const MIN_ETCD_TTL: u64 = 2;

// --- Memory pressure -------------------------------------------------------------------------------------------------

/// A client that holds less memory is never evicted.
pub(crate) const NEGLIGIBLE_HOLDING: usize = 256 * KIB;

// --- ZooKeeper's protocol --------------------------------------------------------------------------------------------

/// Bytes charged for the first watch of a path, in addition to the path, and for each further watch of that path.
pub(crate) const ZOOKEEPER_WATCH_OVERHEAD: usize = 400;
pub(crate) const ZOOKEEPER_SHARED_WATCH: usize = 128;
/// User-facing: Session handshakes from one address that have not presented an ACL token. Further handshakes are
/// refused. ZooKeeper allows an address 60 connections.
pub(crate) const ZOOKEEPER_ANONYMOUS_HANDSHAKES: usize = 64;

// --- Folders ---------------------------------------------------------------------------------------------------------

/// Values up to this size are validated on the request's thread, unless they have a schema or YAML aliases.
pub(crate) const INLINE_VALIDATION: usize = 4 * KIB;
/// Background validations that run at once, at most one per client. Further validations wait.
pub(crate) const VALIDATIONS: usize = 2;
/// User-facing: A validation gets status 503 after waiting this long behind validations of the same client.
pub(crate) const VALIDATION_WAIT: Duration = Duration::from_secs(10);
/// The compiled schemas that a server caches. No schema may be larger.
pub(crate) const SCHEMA_CACHE_BYTES: usize = 64 * MIB;
/// User-facing: Largest compiled regular expression in a schema. It is enough for `.{1,300000}`.
pub(crate) const MAX_SCHEMA_PATTERN: usize = 16 * MIB;
/// User-facing: The subschemas of one schema.
pub(crate) const MAX_SUBSCHEMAS: usize = 16_384;
/// User-facing: How deep a validated value may be nested. The parser of JSON has the same bound.
pub(crate) const MAX_DOCUMENT_DEPTH: usize = 128;
/// User-facing: Largest value after parsing, with YAML aliases expanded. Before parsing, the bound is
/// [`MAX_VALUE_CEILING`].
pub(crate) const MAX_DOCUMENT: usize = 128 * MIB;
/// User-facing: Work steps for expanding one value's YAML aliases and checking its schema. A value that needs more is
/// refused.
pub(crate) const VALIDATION_STEPS: usize = 2_000_000;
/// User-facing: Deepest nesting of a schema document. Compiling applies five subschemas of the meta-schema to each
/// level.
pub(crate) const MAX_SCHEMA_DEPTH: usize = 64;
/// Longest explanation in a validation error, in characters.
pub(crate) const MAX_CAUSE: usize = 500;
