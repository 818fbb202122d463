//! The configuration as a node uses it: typed, checked, and with all default values.
//!
//! `rules.rs` creates it. It does not change afterwards. A reload creates another one and compares both.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use http::HeaderMap;
use ipnet::IpNet;
use serde_json::Value;
use uuid::Uuid;

use super::acl::Acl;
use super::audit::AuditLog;
use super::certificates::Tls;
use super::dns::Dns;
use crate::api::definition::{CheckDefinition, ServiceDefinition, WatchDefinition};
use crate::gossip::{Encrypt, GossipLan};
use crate::limits;

/// Longest delay before a check's new output is written to the catalog, if the check's status has not changed.
const OUTPUT_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// The configuration of a node.
#[derive(Debug, Clone)]
pub struct Config {
    /// `-dev`: a single node that keeps its data in memory.
    pub dev: bool,
    /// Has printable ASCII characters. The default is the machine's host name.
    pub node_name: String,
    /// The id, if the operator has set one. Otherwise the node draws its own and stores it with its data.
    pub node_id: Option<Uuid>,
    /// Metadata of the node, for its clients.
    pub node_meta: BTreeMap<String, String>,
    /// Has lower case letters, digits, `-` and `_`. The default is `dc1`.
    pub datacenter: String,
    /// Whether a client agent uses expired permissions while it refreshes them.
    #[doc(hidden)]
    pub async_token_cache: bool,
    /// The primary datacenter, if it is not this one.
    #[doc(hidden)]
    pub other_primary: Option<String>,
    /// The directory for all data. `None` only with [`Config::dev`].
    pub data_dir: Option<PathBuf>,
    /// Whether this node is a server. Otherwise it is a client agent, which asks servers.
    pub server: bool,
    /// Whether a server without data bootstraps a cluster alone.
    pub bootstrap: bool,
    /// The number of servers that bootstrap a cluster together. 0 if this server does not bootstrap one.
    pub bootstrap_expect: u32,
    /// Whether this server has all data but no vote.
    pub read_replica: bool,
    /// The newest cluster version that this server supports. No key sets it. With a lower one, a test has a server that
    /// refuses newer calls and keeps its cluster at that version, as the previous release does.
    pub supported_version: u8,
    /// The settings of autopilot for a new cluster.
    pub autopilot: Autopilot,
    /// The address to listen on for other nodes. `None` means all addresses.
    pub bind_addr: Option<IpAddr>,
    /// The addresses to listen on for clients, unless [`Config::addresses`] overrides them.
    pub client_addr: Vec<IpAddr>,
    /// The addresses for each kind of client.
    pub addresses: Addresses,
    #[doc(hidden)]
    pub sockets: super::Sockets,
    /// `http_config.allowed_hosts`
    #[doc(hidden)]
    pub allowed_hosts: Vec<String>,
    #[doc(hidden)]
    pub auto_encrypt: Option<super::AutoEncrypt>,
    /// Set for a host of `init` or `join_token`.
    #[doc(hidden)]
    pub managed: Option<Box<super::Managed>>,
    #[doc(hidden)]
    pub telemetry: super::Telemetry,
    #[doc(hidden)]
    pub log_targets: super::LogTargets,
    pub ports: Ports,
    pub acl: Acl,
    /// The audit log, if it is on.
    pub audit: Option<AuditLog>,
    /// The scheduled backups of a server, if they are on.
    #[doc(hidden)]
    pub backup: Option<super::BackupSchedule>,
    /// etcd's API, if it is on.
    #[doc(hidden)]
    pub etcd: Option<super::Etcd>,
    /// ZooKeeper's protocol, if it is on.
    #[doc(hidden)]
    pub zookeeper: Option<super::ZooKeeper>,
    /// The ports of the discovery service (xDS).
    #[doc(hidden)]
    pub grpc: super::Grpc,
    pub tls: Tls,
    /// The settings of DNS.
    pub dns: Dns,
    /// The cache of DNS answers, if it is on.
    #[doc(hidden)]
    pub dns_cache: Option<super::DnsCache>,
    /// Limits for clients.
    pub limits: Limits,
    /// What HTTP clients may not do, and extra headers of answers.
    pub http: HttpRules,
    /// How long a blocking query waits without `wait`.
    pub default_query_time: Duration,
    /// The longest wait of a blocking query.
    pub max_query_time: Duration,
    /// If set, reads of the catalog and of health without a mode accept data of this age.
    pub discovery_max_stale: Option<Duration>,
    /// The shortest TTL of a session.
    pub session_ttl_min: Duration,
    /// The lowest level that is logged.
    pub log_level: LogLevel,
    /// Whether the log has lines of JSON.
    pub log_json: bool,
    /// Whether profiling is on.
    pub enable_debug: bool,
    /// The timing of raft.
    pub performance: Performance,
    /// When checkpoints are made.
    pub checkpoints: Checkpoints,
    /// The size of a log file, from [`crate::limits::MIN_SEGMENT_BYTES`] to [`crate::limits::MAX_SEGMENT_BYTES`].
    pub log_segment_bytes: usize,
    /// The bounds of the history.
    pub history: History,
    /// Whether JSON answers are always indented.
    pub pretty_json: bool,
    /// The web page, if it is on.
    pub ui: Option<Ui>,
    /// The file for the process id.
    pub pid_file: Option<PathBuf>,
    /// How this node finds others.
    pub join: Join,
    /// `limits.memory`, in bytes. `None` follows the machine.
    #[doc(hidden)]
    pub memory: Option<u64>,
    /// `performance.worker_threads`. `None` follows the machine.
    #[doc(hidden)]
    pub worker_threads: Option<usize>,
    /// Whether a cluster that this server helps to bootstrap serves no client until a backup is restored.
    pub await_restore: bool,
    /// `performance.lease_reads`
    #[doc(hidden)]
    pub lease_reads: bool,
    #[doc(hidden)]
    pub gossip_lan: GossipLan,
    #[doc(hidden)]
    pub mesh: super::Mesh,
    #[doc(hidden)]
    pub wan: super::wan::Wan,
    #[doc(hidden)]
    pub replication: super::Replication,
    /// How the traffic between agents is encrypted.
    pub encrypt: Encrypt,
    /// Whether the node refuses to start if strangers could use it.
    pub require_auth: bool,
    /// `require_auth` is set to false, so even a new server that denies by default may leave its port open.
    #[doc(hidden)]
    pub accepts_open_server_port: bool,
    /// Whether SIGTERM makes the node leave the cluster before it stops. The default is true for clients and false for
    /// servers.
    pub leave_on_terminate: bool,
    /// Whether SIGINT stops the node without leaving. The default is true for servers and false for clients.
    pub skip_leave_on_interrupt: bool,
    /// Whether the node measures round-trip times and sends its coordinate.
    pub coordinates: bool,
    /// Whether the node runs the commands of `quorate exec`.
    pub remote_exec: bool,
    /// Services of this node.
    pub services: Vec<ServiceDefinition>,
    /// Checks of this node and its services.
    pub checks: Vec<CheckDefinition>,
    pub watches: Vec<WatchDefinition>,
    /// The rules for checks.
    pub check_rules: CheckRules,
    /// Warnings about keys without effect and about doubtful values.
    pub warnings: Vec<String>,
    /// See [`Config::changed_keys`].
    pub(super) written: BTreeMap<String, Value>,
    /// `advertise_addr`. `advertise.rs` chooses an address without it.
    pub(super) advertise: Option<IpAddr>,
}

/// What checks may do, and their default values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckRules {
    /// Whether checks in configuration files can run commands.
    pub local_scripts: bool,
    /// Whether checks that are registered by HTTP can run commands.
    pub remote_scripts: bool,
    /// The most bytes of a check's output that are kept.
    pub output: usize,
    /// Whether no output is kept.
    pub discard_output: bool,
    /// How long a changed output can wait before it is sent to the cluster, if the status has not changed.
    pub output_interval: Duration,
}

impl Default for CheckRules {
    fn default() -> Self {
        CheckRules {
            local_scripts: false,
            remote_scripts: false,
            output: limits::CHECK_OUTPUT,
            discard_output: false,
            output_interval: OUTPUT_INTERVAL,
        }
    }
}

/// The addresses for each kind of client. If empty, [`Config::client_addr`] counts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Addresses {
    pub http: Vec<IpAddr>,
    pub https: Vec<IpAddr>,
    pub dns: Vec<IpAddr>,
}

/// The ports. `None` means off (-1), and 0 lets the operating system choose one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ports {
    /// The default is 8500.
    pub http: Option<u16>,
    /// The default is off. Needs a certificate.
    pub https: Option<u16>,
    /// The default is 8600.
    pub dns: Option<u16>,
    /// The default is off.
    pub grpc: Option<u16>,
    /// The default is off.
    pub grpc_tls: Option<u16>,
    /// The default is 8301.
    pub serf_lan: Option<u16>,
    /// The default is 8302.
    pub serf_wan: Option<u16>,
    /// The default is 8300.
    pub server: Option<u16>,
}

/// Limits for clients.
#[derive(Debug, Clone, PartialEq)]
pub struct Limits {
    /// The most connections from one address, at least 1.
    pub http_max_conns_per_client: usize,
    /// The most sessions of one client. `None` for no limit.
    pub sessions_per_client: Option<u32>,
    /// The largest value of a key in bytes, at most [`crate::limits::MAX_VALUE_CEILING`].
    pub kv_max_value_size: usize,
    /// The largest JSON body in bytes, at most [`crate::limits::MAX_VALUE_CEILING`].
    pub txn_max_req_len: usize,
    /// The longest time for a TLS handshake.
    pub https_handshake_timeout: Duration,
    /// How many requests one client may send.
    pub requests: Rates,
}

/// `http_config`: what clients may not do, and extra headers of answers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HttpRules {
    /// `block_endpoints`: paths that begin with one of these are blocked.
    pub closed: Vec<String>,
    /// `allow_write_http_from`: only clients in these networks may write. Empty for all.
    pub writers: Vec<IpNet>,
    /// `response_headers`: headers of every answer that does not set them itself.
    pub headers: HeaderMap,
    /// `use_cache`: whether `?cached` can be answered from the cache.
    pub cached: bool,
}

/// The timing of raft.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Performance {
    /// A factor for heartbeats and election time-outs, within [`crate::limits::RAFT_MULTIPLIER`]. The default is 1 for
    /// a fast failover. Consul's is 5.
    pub raft_multiplier: u32,
}

/// When a server makes a checkpoint, and how many older log entries it keeps. Both also have limits in bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoints {
    /// `raft_snapshot_interval`: the longest time between two checkpoints, if there were writes.
    pub interval: Duration,
    /// `raft_trailing_logs`: the entries to keep for slow followers. `i64::MAX` if it is not set.
    pub trailing: u64,
}

/// The bounds of the history, which serves the event stream and reads of the past. The history is replicated, so the
/// leader's bounds count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct History {
    /// `history.revisions`: at most [`crate::limits::MAX_HISTORY_REVISIONS`]. 0 turns the history off.
    pub revisions: u64,
    /// `history.bytes`: at most [`crate::limits::MAX_HISTORY_BYTES`]. 0 turns the history off.
    pub bytes: u64,
}

/// `autopilot`: when servers get a vote, and when they are removed. A new cluster gets these settings from its first
/// leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Autopilot {
    /// Whether to remove dead servers.
    pub cleanup_dead_servers: bool,
    /// A healthy server answers a heartbeat within this time.
    pub last_contact_threshold: Duration,
    /// A healthy server is at most this many log entries behind the leader.
    pub max_trailing_logs: u64,
    /// The number of voters that must remain when dead servers are removed.
    pub min_quorum: u64,
    /// How long a server must be healthy before it gets a vote, or dead before it is removed.
    pub server_stabilization_time: Duration,
}

/// The web page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ui {
    /// Its path: `/ui/`.
    pub content_path: String,
    /// A directory with other files for the page.
    pub dir: Option<PathBuf>,
}

/// How this node finds others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Join {
    /// The nodes to join. The node tries until one answers.
    pub retry_join: Vec<String>,
    /// The pause between attempts.
    pub retry_interval: Duration,
    /// The number of attempts before the node gives up. 0 means never.
    pub retry_max: u32,
    /// The same as `retry_join`.
    pub start_join: Vec<String>,
    /// Whether a node that has left joins again after a restart.
    pub rejoin_after_leave: bool,
    /// How long a failed node is remembered.
    pub reconnect: Duration,
    /// Accept gossip only from these networks. Empty for all.
    pub from: Vec<IpNet>,
}

/// A log level. Higher ones are logged too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// Every step.
    Trace,
    /// Details for debugging.
    Debug,
    /// Normal events.
    Info,
    /// Something may need attention.
    Warn,
    /// Something has failed.
    Error,
}

impl Config {
    /// The addresses for HTTP. Empty if its port is off.
    pub fn http_addrs(&self) -> Vec<SocketAddr> {
        self.client_addrs(&self.addresses.http, &self.sockets.http, self.ports.http)
    }

    /// The addresses for HTTPS. Empty if its port is off.
    pub fn https_addrs(&self) -> Vec<SocketAddr> {
        self.client_addrs(&self.addresses.https, &self.sockets.https, self.ports.https)
    }

    /// The addresses for DNS. Empty if its port is off.
    pub fn dns_addrs(&self) -> Vec<SocketAddr> {
        self.client_addrs(&self.addresses.dns, &[], self.ports.dns)
    }

    /// The addresses for etcd's API. Empty if its port is off.
    #[doc(hidden)]
    pub fn etcd_addrs(&self) -> Vec<SocketAddr> {
        self.etcd.as_ref().map(|etcd| self.client_addrs(&etcd.addresses, &[], Some(etcd.port))).unwrap_or_default()
    }

    /// The addresses for ZooKeeper's protocol. Empty if its port is off.
    #[doc(hidden)]
    pub fn zookeeper_addrs(&self) -> Vec<SocketAddr> {
        self.zookeeper.as_ref().map(|it| self.client_addrs(&it.addresses, &[], Some(it.port))).unwrap_or_default()
    }

    /// The addresses for `ports.zookeeper_tls`. Empty if it is off, or the same as `ports.zookeeper`.
    #[doc(hidden)]
    pub fn zookeeper_tls_addrs(&self) -> Vec<SocketAddr> {
        let Some(zookeeper) = &self.zookeeper else { return Vec::new() };
        let port = zookeeper.tls_port.filter(|port| *port == 0 || *port != zookeeper.port);
        self.client_addrs(&zookeeper.addresses, &[], port)
    }

    fn client_addrs(&self, specific: &[IpAddr], sockets: &[PathBuf], port: Option<u16>) -> Vec<SocketAddr> {
        let addrs = if specific.is_empty() && sockets.is_empty() { &self.client_addr } else { specific };
        port.map(|port| addrs.iter().map(|addr| SocketAddr::new(*addr, port)).collect()).unwrap_or_default()
    }

    /// Whether a reload can change this key.
    pub fn is_live(key: &str) -> bool {
        let live = [
            "log_level",
            "domain",
            "acl.tokens.default",
            "acl.tokens.agent",
            "acl.tokens.agent_recovery",
            "acl.tokens.config_file_service_registration",
            "acl.tokens.dns",
            "acl.tokens.replication",
            "alt_domain",
            "recursors",
            "services",
            "checks",
            "watches",
            "enable_agent_tls_for_checks",
            "enable_script_checks",
            "enable_local_script_checks",
            "check_output_max_size",
            "check_update_interval",
            "discard_check_output",
            "zookeeper.users",
        ];
        live.contains(&key)
            || key.starts_with("dns_config.")
            || key.starts_with("tls.")
            || key.starts_with("etcd.certificate_tokens")
            || key.starts_with("zookeeper.certificate_tokens")
    }

    /// Takes over the keys that a reload can change.
    pub fn take_over(&mut self, from: &Config) {
        (self.log_level, self.dns, self.tls) = (from.log_level, from.dns.clone(), from.tls.clone());
        self.dns_cache = from.dns_cache;
        for key in self.changed_keys(from).into_iter().filter(|key| Config::is_live(key)) {
            match from.written.get(&key) {
                Some(value) => drop(self.written.insert(key, value.clone())),
                None => drop(self.written.remove(&key)),
            }
        }
    }

    /// The keys whose values differ.
    pub fn changed_keys(&self, other: &Config) -> BTreeSet<String> {
        let all = self.written.keys().chain(other.written.keys());
        all.filter(|key| self.written.get(*key) != other.written.get(*key)).cloned().collect()
    }
}

/// The requests per second that one client can send. `None` means no limit.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Rates {
    /// Requests that change nothing.
    pub read: Option<f64>,
    /// All other requests.
    pub write: Option<f64>,
    /// Whether requests over the limit are only logged.
    pub permissive: bool,
}
