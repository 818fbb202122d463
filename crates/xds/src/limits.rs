//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub(crate) use quorate_serve::limits::*;

// --- xDS -------------------------------------------------------------------------------------------------------------

/// User-facing: Connections to the ports for gRPC from one address. A gRPC client has one for each service that it calls.
pub(crate) const XDS_CONNECTIONS_PER_CLIENT: usize = 4096;
/// Eighths of the unreserved file descriptors that those connections may use. They are part of `HTTP_FILES`.
pub(crate) const XDS_FILES: usize = 1;
/// User-facing: Largest request of an xDS client. Envoy lists all its extensions in the first one.
pub(crate) const XDS_REQUEST: usize = 512 * KIB;
/// User-facing: Resources of one type that an xDS stream may name.
pub(crate) const XDS_NAMES: usize = 4096;
/// User-facing: Longest name of a resource, id of a node, or token in xDS.
pub(crate) const XDS_NAME_BYTES: usize = KIB;
/// User-facing: A gRPC client's stream ends if a resource stays unknown this long. After 15 s of silence, the client
/// would conclude that the resource does not exist.
pub(crate) const XDS_SILENCE: Duration = Duration::from_secs(10);
/// User-facing: An update waits at most this long until the client has acknowledged the updates before it.
pub(crate) const XDS_ORDER_WAIT: Duration = Duration::from_secs(3);

// --- Resources -------------------------------------------------------------------------------------------------------

/// User-facing: Redirects, or nested splitters, that xDS follows from one service.
pub(crate) const XDS_CHAIN_DEPTH: usize = 16;
/// User-facing: Destinations of all routes and splits of one service in xDS. Nested splitters multiply them.
pub(crate) const XDS_ROUTE_TARGETS: usize = 1024;
/// User-facing: Targets of one failover that xDS applies. The agent follows the instances of each.
pub(crate) const XDS_FAILOVER_TARGETS: usize = 16;
/// Bytes that splitters and resolvers add to the routes of one service. gRPC accepts a message of 4 MiB.
pub(crate) const XDS_ROUTE_BYTES: usize = MIB;
/// Longest name of a denied service for Envoy. Its expression nests once for each character, and RE2 allows 1,000 levels.
pub(crate) const XDS_CALLER_NAME: usize = 256;
/// Size of the expression for the callers of a service. RE2 compiles it within its 8 MiB.
pub(crate) const XDS_CALLERS_BYTES: usize = 128 * KIB;
