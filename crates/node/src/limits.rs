//! The limits of this crate, with their reasons. The limits of the crates below it are re-exported.

use std::time::Duration;

pub use quorate_consul::limits::*;
pub use quorate_etcd::limits::*;
pub use quorate_zookeeper::limits::*;

// --- The process -----------------------------------------------------------------------------------------------------

/// Eighths of the unreserved file descriptors that HTTP connections may use.
pub const HTTP_FILES: usize = 5;
/// Most worker threads that a server and a client agent start by default.
pub(crate) const SERVER_WORKERS: usize = 32;
pub(crate) const CLIENT_WORKERS: usize = 4;

// --- Imports from Consul ---------------------------------------------------------------------------------------------

/// When an agent replaces a Consul agent: the largest file that it reads from Consul's data directory, and the most
/// former members that it joins.
pub(crate) const CONSUL_FILE: usize = 64 * MIB;
pub(crate) const CONSUL_MEMBERS: usize = 64;

// --- TLS certificates ------------------------------------------------------------------------------------------------

/// How long the certificate of a client agent is valid (`auto_encrypt`), as in Consul.
pub(crate) const AGENT_CERTIFICATE_LIFE: Duration = Duration::from_secs(72 * 60 * 60);
/// Shortest and longest pause between an agent's requests for a certificate.
pub(crate) const ENROLLMENT_RETRY: Duration = Duration::from_millis(250);
pub(crate) const ENROLLMENT_PAUSE: Duration = Duration::from_secs(15);
/// A host's certificate is renewed this long before it expires, which is a month before any expiry warning.
pub(crate) const HOST_RENEWAL: Duration = Duration::from_secs(60 * 24 * 60 * 60);
/// The longest time between two checks of a host's credentials.
pub(crate) const RENEWAL_POLL: Duration = Duration::from_secs(5);
/// The longest time after which a host enrolls again, in case it has missed a notice of the leader.
pub(crate) const HOST_REFRESH: Duration = Duration::from_secs(10 * 60);
/// The hosts that the leader tells of a new roll at once.
pub(crate) const NOTICES_AT_ONCE: usize = 64;
/// The members without a row that the leader excludes with one entry.
pub(crate) const STRANGERS_AT_ONCE: usize = 32;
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
/// How many of its client agents a successor names to its original.
pub(crate) const CLAIMED_HOSTS: usize = 32;
/// How often a client agent looks whether it has followed another cluster.
pub(crate) const FORMER_CLUSTER_POLL: Duration = Duration::from_secs(10);
/// User-facing: For how long a client agent or a datacenter reports that it has followed another cluster.
pub(crate) const CLUSTER_CHANGE_NOTICE: Duration = Duration::from_secs(24 * 3600);
/// How long an agent that joins others waits at its start for the machine to get an address.
pub(crate) const NETWORK_WAIT: Duration = Duration::from_secs(120);
/// How often it lists the machine's addresses meanwhile.
pub(crate) const NETWORK_POLL: Duration = Duration::from_millis(500);
/// The local addresses in the certificate of a server, besides the advertised one.
pub(crate) const CERTIFIED_INTERFACES: usize = 32;
/// How often the leader looks at a rotation of secrets, and records its progress.
pub(crate) const ROTATION_POLL: Duration = Duration::from_secs(1);
/// User-facing: Most servers that are enrolled, with those that are gone and not revoked. Each host gets their keys in
/// one message.
pub(crate) const ENROLLED_SERVERS: usize = 256;
/// The pause after each step of a rotation. Hosts reread their certificate files in it, and requests with old tokens end.
pub(crate) const ROTATION_STEP_PAUSE: Duration = Duration::from_secs(5);
/// How long a step of a rotation waits for hosts if the old secrets were stolen.
pub(crate) const COMPROMISED_STEP_WAIT: Duration = Duration::from_secs(10);
/// The later CAs of its cluster that a host remembers, to recognize a join token as one of that cluster.
pub(crate) const KNOWN_CAS: usize = 16;
/// How often certificate files are reread. A change takes effect once two reads agree.
pub(crate) const CERTIFICATE_POLL: Duration = Duration::from_secs(2);

// --- Joining and leaving ---------------------------------------------------------------------------------------------

/// The time between two searches for the hosts that `absent_host_ttl` revokes.
pub(crate) const HOST_EXPIRY_POLL: Duration = Duration::from_secs(30);
/// How long a host that has just joined keeps its name without appearing in gossip.
pub(crate) const NAME_RESERVATION: Duration = Duration::from_secs(60);
/// How long `quorate agent -init` retries each of its writes.
pub(crate) const INIT_TIMEOUT: Duration = Duration::from_secs(120);

// --- The service mesh ------------------------------------------------------------------------------------------------

/// How often a server checks whether it has become the leader, and must store the mesh settings from its configuration.
pub(crate) const MESH_BOOTSTRAP: Duration = Duration::from_millis(250);

// --- Cluster settings and clocks -------------------------------------------------------------------------------------

/// How often a server compares its configuration with the cluster's stored settings, and with the other servers.
pub(crate) const SETTINGS_POLL: Duration = Duration::from_millis(500);
/// How often a misconfigured leader tries to transfer leadership.
pub(crate) const SETTINGS_HANDOVER: Duration = Duration::from_secs(5);

// --- Problem reports -------------------------------------------------------------------------------------------------

/// How often a node compares its resource usage with its limits, and its clock with the cluster's.
pub(crate) const MONITOR_INTERVAL: Duration = Duration::from_secs(5);
/// How often a node checks its memory usage. This check also counts the open files, so it costs more.
pub(crate) const MEMORY_INTERVAL: Duration = Duration::from_secs(20);
/// An import whose importer has written nothing for this long is reported as a problem. An idle one writes every 5 s.
pub(crate) const IMPORTER_SILENCE: Duration = Duration::from_secs(45);
/// Usage of this percentage of a limit is reported as a problem.
pub(crate) const NEAR_LIMIT_PERCENT: u64 = 80;
