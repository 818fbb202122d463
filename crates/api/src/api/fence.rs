//! What agents and clients agree on, so that nobody drops the fence of a write (G3).
//!
//! A server of 0.5.0 ignores `?lock=&fence=` on transactions and folders. But it refuses every request that names a
//! partition. So whoever sends such a write to a server adds a *marker*, a partition that only newer servers accept.

/// The header and the value of the marker.
pub const MARKER: (&str, &str) = ("x-consul-partition", "quorate-fenced-write");

/// The beginning of the response to a write whose lock is not held with its fence.
pub const FENCED_OFF: &str = "Fenced off";

/// The beginning of the refusal of a fence that the cluster cannot honour yet.
pub const NEEDS_UPGRADE: &str = "this needs cluster version 13";

/// Whether this body of a response with status 400 is an old server's refusal of the marker.
pub fn is_marker_refused(body: &[u8]) -> bool {
    body.starts_with(b"Invalid header: \"X-Consul-Partition\"")
}

/// What a client is told in the place of that refusal.
pub fn old_server() -> String {
    format!("{NEEDS_UPGRADE}, and a server that would ignore the fence has answered: upgrade all servers")
}
