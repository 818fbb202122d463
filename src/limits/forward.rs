//! Limits of requests that a client agent forwards to a server.

use std::time::Duration;

use super::{MAX_VALUE_CEILING, MIB};

/// Requests of one client agent at a server, including waiting ones. Enough for some thousands of watches on one host.
pub const CARRIED_AT_ONCE: u32 = 16_384;
/// Bytes of an answer that a client agent receives before its client has read the previous ones.
pub const CARRIED_WINDOW: u32 = 1024 * 1024;
/// Largest answer about one node that its agent reads. Enough for ten thousand checks with their output.
pub const MAX_NODE_ANSWER: usize = 64 * MIB;
/// How long a node of the catalog may be unknown to a leader before it counts as failed. A new leader learns of all
/// members by gossip within this time.
pub const UNKNOWN_NODE_GRACE: Duration = Duration::from_secs(60);
/// How long a server may take for a DNS lookup of a client agent. Resolvers ask again after five seconds.
pub const DNS_LOOK: Duration = Duration::from_secs(2);
/// Largest request body that a client agent keeps until the answer arrives, so that it can ask another server.
pub const CARRIED_BODY: usize = MAX_VALUE_CEILING;
/// Answers that a client agent caches for `?cached`.
pub const KEPT_ANSWERS: usize = 1_000;
/// KiB of all cached answers together.
pub const KEPT_ANSWERS_KIB: usize = 64 * 1024;
/// Largest cached answer, in bytes.
pub const KEPT_ANSWER: usize = 4 * MIB;
/// A cached answer is removed when nobody has asked for it for this long, unless no server can be reached.
pub const KEPT_UNASKED: Duration = Duration::from_secs(10 * 60);
/// How long a blocking query waits that keeps a cached answer current.
pub const KEPT_LOOK: Duration = Duration::from_secs(60);
/// How often a cached answer is read again if its endpoint has no blocking queries.
pub const KEPT_AGAIN: Duration = Duration::from_secs(10);
/// How often a client agent probes a server that it uses. With [`SERVER_SLOW`], it leaves a silent one within 1.5 s.
pub(crate) const SERVER_PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// Other servers are preferred to one that takes longer for a probe. TCP repeats a lost segment twice in this time.
pub(crate) const SERVER_SLOW: Duration = Duration::from_secs(1);
/// A server that takes longer for a probe would fail a DNS lookup too, so names with another source do not wait for it.
pub(crate) const SERVER_DOWN: Duration = DNS_LOOK;
/// How old a count of applied entries may be to go into a request id. Longer than it takes to leave a server.
pub(crate) const ENTRIES_MAX_AGE: Duration = Duration::from_secs(3);
/// DNS answers that a client agent caches with `dns_config.use_cache`.
pub(crate) const DNS_CACHE_ANSWERS: usize = 16_384;
/// Bytes of these answers together.
pub(crate) const DNS_CACHE_BYTES: usize = 16 * MIB;
