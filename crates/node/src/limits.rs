//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_consul::limits::*;

// --- The process -----------------------------------------------------------------------------------------------------

/// Eighths of the unreserved file descriptors that HTTP connections may use.
pub const HTTP_FILES: usize = 5;

// --- TLS certificates ------------------------------------------------------------------------------------------------

/// Shortest and longest pause between an agent's requests for a certificate.
pub(crate) const ENROLLMENT_RETRY: Duration = Duration::from_millis(250);
pub(crate) const ENROLLMENT_PAUSE: Duration = Duration::from_secs(15);
/// How often a server looks for changes that concern the datacenters which have joined with a token.
pub(crate) const FEDERATION_POLL: Duration = Duration::from_millis(500);
/// How often a leader repeats its report to such a datacenter: after a failure, and while nothing changes.
pub(crate) const REPORT_RETRY: Duration = Duration::from_secs(1);
pub(crate) const REPORT_PERIOD: Duration = Duration::from_secs(15);
/// User-facing: How long the copy of an only server listens for the servers of its original, before it serves clients.
pub(crate) const COPY_LISTENS: Duration = Duration::from_secs(10);
/// How often a declared successor calls the hosts that are missing, and how many of them at a time.
pub(crate) const SUCCESSOR_POLL: Duration = Duration::from_secs(2);
pub(crate) const SUCCESSOR_CALLS: usize = 32;
/// User-facing: For how long after its declaration a successor calls the hosts and datacenters that have not followed it.
pub(crate) const SUCCESSOR_SEARCH: Duration = Duration::from_secs(3 * 24 * 3600);
/// User-facing: How often it calls the servers of its original after that time.
pub(crate) const LATE_SUCCESSOR_POLL: Duration = Duration::from_secs(20);
/// User-facing: For how long a client agent or a datacenter reports that it has followed another cluster.
pub(crate) const CLUSTER_CHANGE_NOTICE: Duration = Duration::from_secs(24 * 3600);
/// User-facing: Most servers that are enrolled, with those that are gone and not revoked. Each host gets their keys in
/// one message.
pub(crate) const ENROLLED_SERVERS: usize = 256;
/// How long a step of a rotation waits for hosts if the old secrets were stolen.
pub(crate) const COMPROMISED_STEP_WAIT: Duration = Duration::from_secs(10);
