//! The table of all configuration keys. `tests/run reference` generates docs/reference/configuration.md from it.
//!
//! Each `Used` key has a comment for users: its meaning, and then its default unless the key is unset by default. The
//! comment of a section describes those of its keys that have none. Links start at the root of the repository.

use super::Fate::{Also, Idle, Moot, Old, Used};
use super::Kind::{Any, Bool, Checks, Duration, Durations, Labels, Number, Section, Services, Text, Texts, Watches};
use super::{Fate, Key, Kind};

const fn key(path: &'static str, kind: Kind, fate: Fate) -> Key {
    Key { path, kind, fate }
}

const SUITES: &str = "all offered suites are safe";
const NO_GATEWAYS: &str = "the service mesh has no gateways, exposed paths or localities";
const NO_PINGS: &str = "the port for gRPC relies on TCP keepalive";
const NO_CLOUD: &str = "quorate has no hosted service";
const NO_MIGRATION: &str = "servers of a new version get a vote when they are stable";
const NO_PARTITIONS: &str = "segments and partitions belong to Consul Enterprise";
const NO_CHARTS: &str = "the web page shows only quorate's own data";
const OLD: &str = "a key of old versions of Consul; nothing replaces it";
const NO_RATES: &str = "the number of open requests is limited, not their rate";
const NO_CACHE: &str = "the agent keeps answers in 1/64 of its memory, and follows their changes";

/// All keys, in alphabetical order within their sections.
#[rustfmt::skip]
pub(super) static TABLE: &[Key] = &[
    // The servers [revoke a client agent's credentials](docs/operate/cluster.md#remove-a-host) once its node
    // has been missing from the catalog for this long. Only in a cluster created with `init`. Default: never
    key("absent_host_ttl", Duration, Used),
    key("acl", Section, Used),
    // `allow` or `deny`: the decision if no rule matches a request. Default: `allow`
    key("acl.default_policy", Text, Used),
    key("acl.disabled_ttl", Duration, Moot),
    // How tokens are checked [while no server responds](docs/reference/policies.md#during-an-outage): `extend-cache`,
    // `async-cache`, `deny` or `allow`. Default: `extend-cache`
    key("acl.down_policy", Text, Used),
    // Listing keys needs the permission `list`. Default: false
    key("acl.enable_key_list_policy", Bool, Used),
    // Stores the tokens from `quorate acl set-agent-token` in the data directory. A stored empty token still overrides
    // the configured token. Default: false
    key("acl.enable_token_persistence", Bool, Used),
    // A secondary datacenter [copies the primary's tokens](docs/reference/federation.md#access-control). Default: false
    key("acl.enable_token_replication", Bool, Used),
    // Turns on [access control](docs/operate/access.md). Default: false
    key("acl.enabled", Bool, Used),
    key("acl.msp_disable_bootstrap", Bool, Idle(NO_PARTITIONS)),
    key("acl.policy_ttl", Duration, Moot),
    key("acl.role_ttl", Duration, Moot),
    // How long a client agent, or a secondary datacenter without replicated tokens, caches a token's permissions. `0s`
    // turns the cache off. Default: `30s`
    key("acl.token_ttl", Duration, Used),
    key("acl.tokens", Section, Used),
    // The token with which the agent [syncs its node](docs/operate/without-join-tokens.md#give-tokens-to-the-agents).
    key("acl.tokens.agent", Text, Used),
    key("acl.tokens.agent_master", Text, Old("acl.tokens.agent_recovery")),
    // A secret for this agent's own endpoints, which works without servers.
    key("acl.tokens.agent_recovery", Text, Used),
    // The token for services and checks from files.
    key("acl.tokens.config_file_service_registration", Text, Used),
    // The token for requests that carry no token.
    key("acl.tokens.default", Text, Used),
    // The token for DNS queries.
    key("acl.tokens.dns", Text, Used),
    // The secret of an initial token with all permissions.
    key("acl.tokens.initial_management", Text, Used),
    key("acl.tokens.managed_service_provider", Any, Idle(NO_PARTITIONS)),
    key("acl.tokens.master", Text, Old("acl.tokens.initial_management")),
    // The token that servers use to replicate data from another datacenter.
    key("acl.tokens.replication", Text, Used),
    key("acl_agent_master_token", Text, Old("acl.tokens.agent_recovery")),
    key("acl_agent_token", Text, Old("acl.tokens.agent")),
    // Old form of `primary_datacenter`, which also turns on `acl.enabled`.
    key("acl_datacenter", Text, Used),
    key("acl_default_policy", Text, Old("acl.default_policy")),
    key("acl_down_policy", Text, Old("acl.down_policy")),
    key("acl_enable_key_list_policy", Bool, Old("acl.enable_key_list_policy")),
    key("acl_enforce_version_8", Bool, Moot),
    key("acl_master_token", Text, Old("acl.tokens.initial_management")),
    key("acl_replication_token", Text, Old("acl.tokens.replication")),
    key("acl_token", Text, Old("acl.tokens.default")),
    key("acl_ttl", Duration, Old("acl.token_ttl")),
    key("addresses", Section, Used),
    // The addresses for DNS. Default: `client_addr`
    key("addresses.dns", Text, Used),
    // The addresses for etcd's API. Default: `client_addr`
    key("addresses.etcd", Text, Used),
    // The addresses for `ports.grpc`; also `unix://PATH`. `client_addr` does not apply. Default: 127.0.0.1
    key("addresses.grpc", Text, Used),
    // The addresses for `ports.grpc_tls`; also `unix://PATH`. `client_addr` does not apply. Default: 127.0.0.1
    key("addresses.grpc_tls", Text, Used),
    // The addresses for HTTP; also `unix://PATH`. Default: `client_addr`
    key("addresses.http", Text, Used),
    // The addresses for HTTPS; also `unix://PATH`. Default: `client_addr`
    key("addresses.https", Text, Used),
    // The addresses for ZooKeeper's protocol. Default: `client_addr`
    key("addresses.zookeeper", Text, Used),
    // The address at which other nodes reach this one. Default: `bind_addr`, the last one, or the only private address
    key("advertise_addr", Text, Used),
    key("advertise_addr_ipv4", Text, Idle("use advertise_addr")),
    key("advertise_addr_ipv6", Text, Idle("use advertise_addr")),
    // The address at which other datacenters reach this node. Default: `serf_wan`, or `advertise_addr`
    key("advertise_addr_wan", Text, Used),
    // The address that the catalog lists for this node under the tag `wan_ipv4`. Default: `advertise_addr_wan`, if IPv4
    key("advertise_addr_wan_ipv4", Text, Used),
    // The address that the catalog lists for this node under the tag `wan_ipv6`. Default: `advertise_addr_wan`, if IPv6
    key("advertise_addr_wan_ipv6", Text, Used),
    key("advertise_reconnect_timeout", Duration, Idle("the reconnect_timeout of each agent says how long it remembers others")),
    // A second domain for DNS.
    key("alt_domain", Text, Used),
    key("atlas_acl_token", Text, Idle(OLD)),
    key("atlas_endpoint", Text, Idle(OLD)),
    key("atlas_infrastructure", Text, Idle(OLD)),
    key("atlas_join", Bool, Idle(OLD)),
    key("atlas_token", Text, Idle(OLD)),
    // The [audit log](docs/operate/access.md#audit-log): `enabled`, and one `sink`. Default: off
    key("audit", Any, Used),
    key("auto_config", Any, Idle("agents do not fetch their configuration from servers")),
    key("auto_encrypt", Section, Used),
    // Servers [give certificates](docs/operate/without-join-tokens.md#your-own-certificates-between-agents) to client
    // agents. Default: false
    key("auto_encrypt.allow_tls", Bool, Used),
    // More names for this agent's certificate.
    key("auto_encrypt.dns_san", Texts, Used),
    // More IP addresses for this agent's certificate.
    key("auto_encrypt.ip_san", Texts, Used),
    // A client agent gets its certificate from the servers. Default: false
    key("auto_encrypt.tls", Bool, Used),
    key("auto_reload_config", Bool, Idle("send SIGHUP after a change")),
    key("autopilot", Section, Used),
    // Removes dead servers. [Autopilot's keys](docs/reference/servers.md#autopilot) apply only to a new cluster.
    // Default: true
    key("autopilot.cleanup_dead_servers", Bool, Used),
    key("autopilot.disable_upgrade_migration", Bool, Idle(NO_MIGRATION)),
    // A healthy server responds to a heartbeat within this time. Default: `200ms`
    key("autopilot.last_contact_threshold", Duration, Used),
    // A healthy server is at most this many entries behind. Default: 250
    key("autopilot.max_trailing_logs", Number, Used),
    // Autopilot removes no dead server if fewer voters than this would remain.
    // Default: 3; 0 if `bootstrap_expect` is below 3
    key("autopilot.min_quorum", Number, Used),
    key("autopilot.redundancy_zone_tag", Text, Idle("redundancy zones belong to Consul Enterprise")),
    // How long a server must be healthy before it gets a vote, or dead before autopilot removes it. Default: `10s`
    key("autopilot.server_stabilization_time", Duration, Used),
    key("autopilot.upgrade_version_tag", Text, Idle(NO_MIGRATION)),
    // If this server helps to bootstrap a new cluster, the cluster [refuses clients until you restore a
    // backup](docs/reference/backups.md#a-cluster-that-waits-for-its-data). Default: false; true with `init_from`
    key("await_restore", Bool, Used),
    key("backup", Section, Used),
    // Where a server writes [scheduled backups](docs/operate/backups.md#scheduled-backups), outside `data_dir`.
    // Default: off; with a join token or `init`, `backups` in `data_dir`
    key("backup.dir", Text, Used),
    // The longest time between two backups. Default: `1h`
    key("backup.interval", Duration, Used),
    // The public keys for which scheduled backups are [encrypted](docs/operate/backups.md#encrypt-backups).
    // Default: no encryption
    key("backup.recipients", Texts, Used),
    // How many backups to keep. Default: 30
    key("backup.retain", Number, Used),
    // The address to listen on for other nodes. Default: all addresses
    key("bind_addr", Text, Used),
    // A server without data bootstraps a cluster alone. Never set this on more than one server. Default: false
    key("bootstrap", Bool, Used),
    // Bootstraps a cluster once exactly this many servers with this setting have joined each other. Default: 0
    key("bootstrap_expect", Number, Used),
    key("ca_file", Text, Old("tls.defaults.ca_file")),
    key("ca_path", Text, Old("tls.defaults.ca_path")),
    key("cache", Any, Idle(NO_CACHE)),
    key("cert_file", Text, Old("tls.defaults.cert_file")),
    key("check", Checks, Also("checks")),
    // How many bytes of a health check's output the agent keeps, up to 65536. Default: 4096
    key("check_output_max_size", Number, Used),
    // If a health check's output changes but its status does not, how long the agent waits before it updates the
    // catalog. Default: `5m`
    key("check_update_interval", Duration, Used),
    // Definitions of [checks](docs/guides/services.md#check).
    key("checks", Checks, Used),
    // The addresses to listen on for clients. Default: `127.0.0.1`
    key("client_addr", Text, Used),
    key("cloud", Any, Idle(NO_CLOUD)),
    // `bootstrap`: [config entries](docs/reference/proxy.md#config-entries) that each new leader creates if they are
    // missing.
    key("config_entries", Any, Used),
    // The [service mesh](docs/guides/mesh.md): `enabled`, `ca_provider` (only `consul`), `ca_config`. Default: on
    key("connect", Any, Used),
    // The [data directory](docs/reference/servers.md#the-data-directory). Needed, except with `-dev`.
    key("data_dir", Text, Used),
    // The name of this datacenter. Default: `dc1`
    key("datacenter", Text, Used),
    // `allow` or `deny`: the decision for a mesh connection that no [intention](docs/guides/mesh.md#intentions)
    // matches. Default: `acl.default_policy`
    key("default_intention_policy", Text, Used),
    // How long a [blocking query](docs/guides/keys.md#blocking-queries) waits without `wait`. Default: `5m`
    key("default_query_time", Duration, Used),
    key("disable_anonymous_signature", Bool, Moot),
    // The node neither measures round-trip times nor publishes its network coordinate, from which distances between
    // nodes are estimated. Default: false
    key("disable_coordinates", Bool, Used),
    key("disable_host_node_id", Bool, Moot),
    key("disable_http_unprintable_char_filter", Bool, Moot),
    // The agent stores no encryption keys, and always starts with the key in `encrypt`. Default: false
    key("disable_keyring_file", Bool, Used),
    key("disable_kv_key_validation", Bool, Moot),
    // The agent runs no commands of `quorate exec`. Default: true
    key("disable_remote_exec", Bool, Used),
    key("disable_update_check", Bool, Moot),
    // Discards the output of health checks. Default: false
    key("discard_check_output", Bool, Used),
    // Catalog and health reads that specify no consistency mode accept data up to this age. Default: off
    key("discovery_max_stale", Duration, Used),
    key("dns_config", Section, Used),
    // The maximum number of addresses in a response. Default: no limit
    key("dns_config.a_record_limit", Number, Used),
    // A server responds from its own state, and does not ask the leader. Default: true
    key("dns_config.allow_stale", Bool, Used),
    // With `use_cache`: how long the response to a prepared query is reused.
    key("dns_config.cache_max_age", Duration, Used),
    // Writes names without compression. Default: false
    key("dns_config.disable_compression", Bool, Used),
    // A response with a node's address also has the node's metadata, as TXT records. Default: true
    key("dns_config.enable_additional_node_meta_txt", Bool, Used),
    // Sets the truncation flag (TC) on a response that omits records. Default: false
    key("dns_config.enable_truncate", Bool, Used),
    // The maximum age of the data in a stale response. Default: no limit
    key("dns_config.max_stale", Duration, Used),
    // The TTL of responses about nodes. Default: `0s`
    key("dns_config.node_ttl", Duration, Used),
    // Omits instances whose status is `warning`, as well as critical ones. Default: false
    key("dns_config.only_passing", Bool, Used),
    key("dns_config.prefer_namespace", Bool, Idle(NO_PARTITIONS)),
    // `sequential` or `random`: the order in which `recursors` are queried. Default: `sequential`
    key("dns_config.recursor_strategy", Text, Used),
    // The timeout for each recursor. Default: `2s`
    key("dns_config.recursor_timeout", Duration, Used),
    // The TTL of responses about services, by service name. A name can end with the wildcard `*`. Default: `0s`
    key("dns_config.service_ttl", Durations, Used),
    key("dns_config.soa", Section, Used),
    // A field of the SOA record, in seconds. Default: 86400
    key("dns_config.soa.expire", Number, Used),
    // How many seconds a resolver may cache that a name does not exist. Default: 0
    key("dns_config.soa.min_ttl", Number, Used),
    // A field of the SOA record, in seconds. Default: 3600
    key("dns_config.soa.refresh", Number, Used),
    // A field of the SOA record, in seconds. Default: 600
    key("dns_config.soa.retry", Number, Used),
    // The maximum number of records in a UDP response without EDNS. Default: 3
    key("dns_config.udp_answer_limit", Number, Used),
    // A client agent responds from its cache [while no server is
    // reachable](docs/reference/dns.md#when-no-server-is-reachable). Default: false
    key("dns_config.use_cache", Bool, Used),
    // Old form of `telemetry.dogstatsd_addr`.
    key("dogstatsd_addr", Text, Used),
    // Old form of `telemetry.dogstatsd_tags`.
    key("dogstatsd_tags", Texts, Used),
    // The domain for [DNS](docs/reference/dns.md). Default: `consul`
    key("domain", Text, Used),
    // Old form of `acl.enable_token_replication`. Default: false
    key("enable_acl_replication", Bool, Used),
    // Checks use the certificate and the CAs of `tls.internal_rpc`. Default: false
    key("enable_agent_tls_for_checks", Bool, Used),
    key("enable_central_service_config", Bool, Moot),
    // Has no effect except to appear in `/v1/agent/self`, because quorate has no profiling endpoints. Default: false
    key("enable_debug", Bool, Used),
    // Health checks that are defined in configuration files may run commands. Default: false
    key("enable_local_script_checks", Bool, Used),
    // All checks may run commands, even those registered by HTTP. Default: false
    key("enable_script_checks", Bool, Used),
    // The log also goes to the local syslog. Default: false
    key("enable_syslog", Bool, Used),
    // The [key for all traffic between agents](docs/operate/without-join-tokens.md#one-key-for-all-agents), from
    // `quorate keygen`.
    key("encrypt", Text, Used),
    // An agent with an encryption key refuses unencrypted traffic. Default: true
    key("encrypt_verify_incoming", Bool, Used),
    // An agent with an encryption key encrypts its outgoing traffic. Default: true
    key("encrypt_verify_outgoing", Bool, Used),
    key("etcd", Section, Used),
    // This server's URL in [etcd's list of members](docs/reference/etcd-compatibility.md#settings). Default: where it
    // listens
    key("etcd.advertise_url", Text, Used),
    // Maps the common name of a client certificate to the ACL token that the client gets.
    key("etcd.certificate_tokens", Labels, Used),
    // A fixed size for the [history of etcd's keys](docs/guides/etcd.md#history), from 16 MiB to 4 GiB.
    // Default: the free quota
    key("etcd.history_bytes", Number, Used),
    // The maximum number of operations in each branch of an etcd transaction, up to 4,096. Default: 128
    key("etcd.max_txn_ops", Number, Used),
    // etcd's port has TLS. Default: true if there is a certificate
    key("etcd.tls", Bool, Used),
    key("experiments", Texts, Idle("quorate has none of Consul's experiments")),
    key("gossip_lan", Section, Used),
    // How often an agent sends membership updates. Default: `200ms`
    key("gossip_lan.gossip_interval", Duration, Used),
    // How many other agents an agent sends each batch of membership updates to. Default: 3
    key("gossip_lan.gossip_nodes", Number, Used),
    // How often an agent probes another one. Default: `1s`
    key("gossip_lan.probe_interval", Duration, Used),
    // How long an agent waits for a probe before it asks other agents to probe too. The default is at most half of
    // `probe_interval`. Default: `400ms`
    key("gossip_lan.probe_timeout", Duration, Used),
    // How many times each update is sent, per decimal digit of the member count. With 3, that is 6 times for 10 to 99
    // members. Default: 15 times in all
    key("gossip_lan.retransmit_mult", Number, Used),
    // An unresponsive agent has [this many probe intervals](docs/reference/servers.md#failure-detection) to show that
    // it is alive, and longer in a cluster of more than ten members. Default: 4
    key("gossip_lan.suspicion_mult", Number, Used),
    key("gossip_wan", Section, Used),
    // As in `gossip_lan`, between datacenters. Default: `500ms`
    key("gossip_wan.gossip_interval", Duration, Used),
    // As in `gossip_lan`, between datacenters. Default: 4
    key("gossip_wan.gossip_nodes", Number, Used),
    // As in `gossip_lan`, between datacenters. Default: `5s`
    key("gossip_wan.probe_interval", Duration, Used),
    // As in `gossip_lan`, between datacenters. If `probe_interval` is below `5s`, the default is half of it.
    // Default: `3s`
    key("gossip_wan.probe_timeout", Duration, Used),
    // As in `gossip_lan`, between datacenters. Default: 15 times in all
    key("gossip_wan.retransmit_mult", Number, Used),
    // As in `gossip_lan`, between datacenters. Default: 6
    key("gossip_wan.suspicion_mult", Number, Used),
    key("history", Section, Used),
    // The size of the [history of keys](docs/guides/keys.md#old-values), up to 4 GiB. 0 turns it off. Default: 64 MiB
    key("history.bytes", Number, Used),
    // How many revisions the history keeps, up to ten million. 0 turns the history off. Default: 100000
    key("history.revisions", Number, Used),
    key("http_api_response_headers", Labels, Old("http_config.response_headers")),
    key("http_config", Section, Used),
    // The networks whose clients may write. Default: all
    key("http_config.allow_write_http_from", Texts, Used),
    // More names to accept in the headers `Host` and `Origin`, as for a [reverse
    // proxy](docs/operate/security.md#behind-a-reverse-proxy).
    key("http_config.allowed_hosts", Texts, Used),
    // The agent refuses requests whose path begins with one of these prefixes.
    key("http_config.block_endpoints", Texts, Used),
    key("http_config.max_header_bytes", Number, Idle("the headers of a request are limited to 32 KiB")),
    // Headers for every response.
    key("http_config.response_headers", Labels, Used),
    // A client agent serves `?cached` [from its cache](docs/operate/agents.md#cached-responses). Default: true
    key("http_config.use_cache", Bool, Used),
    // [Creates a secure cluster](docs/operate/cluster.md) with this server, unless `data_dir` already holds a cluster.
    // It changes [several defaults](docs/reference/enrollment.md#defaults). Default: false
    key("init", Bool, Used),
    // A file from `quorate join-token prepare`. Works like `init`, with [secrets that were made in
    // advance](docs/operate/cluster.md#terraform-and-ansible).
    key("init_file", Text, Used),
    // The path of a backup. Works like `init`, but reuses the backup's CA, to [rebuild a lost
    // cluster](docs/operate/recovery.md#all-servers-are-lost).
    key("init_from", Text, Used),
    // The path of the identity that decrypts the backup of `init_from`.
    key("init_identity", Text, Used),
    // Joins the cluster of this [join token](docs/operate/cluster.md#join-tokens), with the same defaults as `init`. A
    // host that already has its cluster's data [keeps its
    // settings](docs/operate/without-join-tokens.md#move-a-running-cluster-to-join-tokens). Default:
    // `QUORATE_JOIN_TOKEN`
    key("join_token", Text, Used),
    // A file with the join token. It may be missing, empty or overwritten once the host has joined.
    key("join_token_file", Text, Used),
    key("key_file", Text, Old("tls.defaults.key_file")),
    // The agent leaves the cluster at SIGTERM. Default: true; false on servers
    key("leave_on_terminate", Bool, Used),
    key("license_path", Text, Idle("no licence is needed")),
    key("limits", Section, Used),
    // The maximum number of connections from one address. With 0 or -1, only the total limit of 16384 applies.
    // Default: 200
    key("limits.http_max_conns_per_client", Number, Used),
    // The timeout for a TLS handshake. Default: `5s`
    key("limits.https_handshake_timeout", Duration, Used),
    // The largest value of a key, up to 4 MiB. Default: 512 KiB
    key("limits.kv_max_value_size", Number, Used),
    // The [memory](docs/reference/servers.md#the-memory-plan) that this agent may use: bytes, or a size such as
    // `"8GiB"`. At least 256 MiB, and a server needs 1 GiB. Default: that of the cgroup or the machine
    key("limits.memory", Any, Used),
    key("limits.request_limits", Section, Used),
    // [Rate limiting](docs/operate/access.md#limit-the-requests-of-a-client): `disabled`, `enforcing`, or `permissive`,
    // which only logs. Default: `disabled`
    key("limits.request_limits.mode", Text, Used),
    // The reads per second from one address. Default: no limit
    key("limits.request_limits.read_rate", Any, Used),
    // The writes per second from one address. Default: no limit
    key("limits.request_limits.write_rate", Any, Used),
    key("limits.rpc_client_timeout", Duration, Idle("the time-outs between nodes cannot be changed")),
    key("limits.rpc_handshake_timeout", Duration, Idle("the time-outs between nodes cannot be changed")),
    key("limits.rpc_max_burst", Number, Idle(NO_RATES)),
    key("limits.rpc_max_conns_per_client", Number, Idle("a node opens only a few connections to a server")),
    key("limits.rpc_rate", Any, Idle(NO_RATES)),
    // The maximum number of sessions of one client. Only for servers. Default: no limit
    key("limits.sessions_per_client", Number, Used),
    // The largest JSON request body, up to 4 MiB. Default: 512 KiB
    key("limits.txn_max_req_len", Number, Used),
    key("locality", Any, Idle(NO_GATEWAYS)),
    // The agent also writes its [log](docs/operate/monitoring.md#logs) to this file. A path that ends with `/` names a
    // directory.
    key("log_file", Text, Used),
    // Writes the log as lines of JSON. Default: false
    key("log_json", Bool, Used),
    // `trace`, `debug`, `info`, `warn` or `error`. Default: `info`
    key("log_level", Text, Used),
    // The size at which a new log file begins. Default: no limit
    key("log_rotate_bytes", Number, Used),
    // The age at which a new log file begins. Default: `24h`
    key("log_rotate_duration", Duration, Used),
    // How many old log files to keep. 0 keeps all, and -1 keeps none. Default: 0
    key("log_rotate_max_files", Number, Used),
    // The longest wait of a blocking query for the cluster's data. Queries for an agent's own services, its events and
    // leaf certificates wait for at most 10 minutes instead. Default: `10m`
    key("max_query_time", Duration, Used),
    // The UUID of this node. Default: generated once, and stored
    key("node_id", Text, Used),
    // Metadata of this node in the catalog.
    key("node_meta", Labels, Used),
    // The name of this node, with up to 128 bytes. Default: the host name
    key("node_name", Text, Used),
    key("non_voting_server", Bool, Old("read_replica")),
    key("partition", Text, Idle(NO_PARTITIONS)),
    key("peering", Any, Idle("cluster peering does not exist")),
    key("performance", Section, Used),
    // The leader serves default reads [without contacting a quorum](docs/reference/servers.md#lease-reads).
    // Default: false
    key("performance.lease_reads", Bool, Used),
    key("performance.leave_drain_time", Duration, Moot),
    key("performance.grpc_keepalive_interval", Duration, Idle(NO_PINGS)),
    key("performance.grpc_keepalive_timeout", Duration, Idle(NO_PINGS)),
    // A factor from 1 to 10 for heartbeats and election timeouts. Default: 1
    key("performance.raft_multiplier", Number, Used),
    // The [threads](docs/reference/servers.md#threads) that serve clients. Default: processors minus one
    key("performance.worker_threads", Number, Used),
    key("performance.rpc_hold_timeout", Duration, Idle("requests wait 7s for a leader")),
    // The file for the process id.
    key("pid_file", Text, Used),
    key("ports", Section, Used),
    // DNS. For [all ports](docs/operate/cluster.md#ports), -1 is off. Default: 8600
    key("ports.dns", Number, Used),
    // [etcd's API](docs/guides/etcd.md). Only for servers. Default: off
    key("ports.etcd", Number, Used),
    key("ports.expose_max_port", Number, Idle(NO_GATEWAYS)),
    key("ports.expose_min_port", Number, Idle(NO_GATEWAYS)),
    // The discovery service (xDS) for gRPC clients and Envoy, without TLS. Default: off
    key("ports.grpc", Number, Used),
    // The same with TLS. It needs a certificate. Default: off
    key("ports.grpc_tls", Number, Used),
    // HTTP. Default: 8500
    key("ports.http", Number, Used),
    // [HTTPS](docs/operate/without-join-tokens.md#https). It needs a certificate. Default: off
    key("ports.https", Number, Used),
    key("ports.proxy_max_port", Number, Idle(NO_GATEWAYS)),
    key("ports.proxy_min_port", Number, Idle(NO_GATEWAYS)),
    key("ports.rpc", Number, Idle("old key, replaced by ports.http: the command line speaks HTTP")),
    // Gossip. Default: 8301
    key("ports.serf_lan", Number, Used),
    // [Other datacenters](docs/operate/datacenters.md), on servers. Default: 8302
    key("ports.serf_wan", Number, Used),
    // Raft, and requests from other agents. Only for servers. Default: 8300
    key("ports.server", Number, Used),
    // The highest port that is assigned to a sidecar proxy without a configured port. Default: 21255
    key("ports.sidecar_max_port", Number, Used),
    // The lowest port that is assigned to a sidecar proxy without a configured port. Default: 21000
    key("ports.sidecar_min_port", Number, Used),
    // [ZooKeeper's protocol](docs/guides/zookeeper.md). Only for servers. Default: off
    key("ports.zookeeper", Number, Used),
    // ZooKeeper's protocol [with TLS](docs/reference/zookeeper-compatibility.md#tls), beside plain connections at
    // `ports.zookeeper`. Default: off
    key("ports.zookeeper_tls", Number, Used),
    // The datacenter that owns tokens, policies and config entries. Default: this one
    key("primary_datacenter", Text, Used),
    key("primary_gateways", Texts, Idle(NO_GATEWAYS)),
    key("primary_gateways_interval", Duration, Idle(NO_GATEWAYS)),
    key("protocol", Number, Moot),
    key("raft_boltdb", Any, Moot),
    key("raft_logstore", Section, Used),
    key("raft_logstore.backend", Text, Moot),
    key("raft_logstore.boltdb", Any, Moot),
    key("raft_logstore.disable_log_cache", Bool, Moot),
    key("raft_logstore.verification", Any, Moot),
    key("raft_logstore.wal", Section, Used),
    // The size of each file of the Raft log in MiB, from 8 to 256. Default: 32
    key("raft_logstore.wal.segment_size_mb", Number, Used),
    key("raft_protocol", Number, Moot),
    // The longest time between two checkpoints, if there were writes. Default: `30s`
    key("raft_snapshot_interval", Duration, Used),
    key("raft_snapshot_threshold", Number, Moot),
    // How many log entries stay on disk after a checkpoint, so that [slow
    // followers](docs/reference/servers.md#followers-that-catch-up) can catch up. Default: only a limit in bytes
    key("raft_trailing_logs", Number, Used),
    // This server has all data, but [no vote](docs/reference/servers.md#read-replicas). Default: false
    key("read_replica", Bool, Used),
    // How long a failed agent is remembered. Default: `72h`
    key("reconnect_timeout", Duration, Used),
    // How long a failed server of another datacenter is remembered. Default: `72h`
    key("reconnect_timeout_wan", Duration, Used),
    key("recursor", Text, Old("recursors")),
    // The name servers for names outside `domain`.
    key("recursors", Texts, Used),
    // An agent that has left joins again after a restart. Default: false
    key("rejoin_after_leave", Bool, Used),
    key("reporting", Any, Moot),
    key("replication", Section, Used),
    // Replication may replace [data of this
    // datacenter](docs/operate/datacenters.md#when-replication-would-overwrite-data). Default: false
    key("replication.overwrite", Bool, Used),
    // Maps each [replicated key prefix](docs/operate/datacenters.md#replicate-keys) to its source datacenter. At most
    // 22 prefixes.
    key("replication.prefixes", Labels, Used),
    // The agent refuses to start if other hosts could use its agent ports without a key or a certificate.
    // Unless it is false, a new server whose ACLs deny by default needs one of them for its port for servers. Default: false
    key("require_auth", Bool, Used),
    // The longest pause between attempts to join. Default: `30s`
    key("retry_interval", Duration, Used),
    // The longest pause between attempts to join other datacenters. Default: `30s`
    key("retry_interval_wan", Duration, Used),
    // The agents to [join](docs/operate/without-join-tokens.md#joining), or `exec=COMMAND`.
    key("retry_join", Texts, Used),
    // The servers of other datacenters to join.
    key("retry_join_wan", Texts, Used),
    // How many times the agent retries a failed join before it exits with an error. Default: no limit
    key("retry_max", Number, Used),
    // How many times a server retries a failed join of other datacenters. Default: no limit
    key("retry_max_wan", Number, Used),
    key("rpc", Any, Moot),
    key("segment", Text, Idle(NO_PARTITIONS)),
    key("segments", Any, Idle(NO_PARTITIONS)),
    key("serf_lan", Text, Idle("gossip listens at bind_addr")),
    // The networks from which agents may join. Default: all
    key("serf_lan_allowed_cidrs", Texts, Used),
    key("serf_lan_bind", Text, Old("serf_lan")),
    // The address to listen on for other datacenters. Default: `bind_addr`
    key("serf_wan", Text, Used),
    // The networks that may connect to `ports.serf_wan`. Default: all
    key("serf_wan_allowed_cidrs", Texts, Used),
    key("serf_wan_bind", Text, Old("serf_wan")),
    // This node is a server, and not a [client agent](docs/operate/agents.md). Default: false
    key("server", Bool, Used),
    key("server_name", Text, Idle("the name in a certificate is server.DATACENTER.DOMAIN")),
    key("server_rejoin_age_max", Duration, Moot),
    key("service", Services, Also("services")),
    // Definitions of [services](docs/guides/services.md#register).
    key("services", Services, Used),
    // The shortest TTL of a session. Default: `1s`
    key("session_ttl_min", Duration, Used),
    // The agent does not leave the cluster at SIGINT. Default: false; true on servers
    key("skip_leave_on_interrupt", Bool, Used),
    key("snapshot_agent", Any, Idle("the servers write backups themselves: set backup.dir")),
    // The same as `retry_join`.
    key("start_join", Texts, Used),
    // The same as `retry_join_wan`.
    key("start_join_wan", Texts, Used),
    // Old form of `telemetry.statsd_address`.
    key("statsd_addr", Text, Used),
    key("statsite_addr", Text, Idle("metrics go to Prometheus, statsd and DogStatsD")),
    // Old form of `telemetry.metrics_prefix`.
    key("statsite_prefix", Text, Used),
    // The facility for `enable_syslog`. Default: `LOCAL0`
    key("syslog_facility", Text, Used),
    key("tagged_addresses", Labels, Idle("use advertise_addr")),
    // [statsd](docs/operate/monitoring.md#statsd): `statsd_address`, `dogstatsd_addr`, `dogstatsd_tags`,
    // `metrics_prefix` (`consul`), `prefix_filter`, `filter_default` (true), `disable_hostname` (false).
    key("telemetry", Any, Used),
    key("tls", Section, Used),
    key("tls.defaults", Section, Used),
    // The trusted CA certificates.
    // [`tls.defaults`](docs/operate/without-join-tokens.md#your-own-certificates-between-agents) supplies the values
    // that the other `tls` blocks leave unset.
    key("tls.defaults.ca_file", Text, Used),
    // A directory with more CAs.
    key("tls.defaults.ca_path", Text, Used),
    // The certificate of this node.
    key("tls.defaults.cert_file", Text, Used),
    // The private key for `cert_file`.
    key("tls.defaults.key_file", Text, Used),
    key("tls.defaults.tls_cipher_suites", Text, Idle(SUITES)),
    // The oldest accepted version: `TLSv1_2` or `TLSv1_3`. Default: `TLSv1_2`
    key("tls.defaults.tls_min_version", Text, Used),
    // Clients must show a certificate. Default: false
    key("tls.defaults.verify_incoming", Bool, Used),
    // Servers must present a certificate from a trusted CA. Default: false
    key("tls.defaults.verify_outgoing", Bool, Used),
    // A server's certificate must identify it as a server of this datacenter. Default: false
    key("tls.defaults.verify_server_hostname", Bool, Used),
    // Overrides the default for etcd's API. Default: `tls.defaults`
    key("tls.etcd", Section, Used),
    key("tls.etcd.ca_file", Text, Used),
    key("tls.etcd.ca_path", Text, Used),
    key("tls.etcd.cert_file", Text, Used),
    key("tls.etcd.key_file", Text, Used),
    key("tls.etcd.tls_min_version", Text, Used),
    key("tls.etcd.verify_incoming", Bool, Used),
    // Overrides the default for `ports.grpc_tls`. Default: `tls.defaults`
    key("tls.grpc", Section, Used),
    key("tls.grpc.ca_file", Text, Used),
    key("tls.grpc.ca_path", Text, Used),
    key("tls.grpc.cert_file", Text, Used),
    key("tls.grpc.key_file", Text, Used),
    key("tls.grpc.tls_cipher_suites", Text, Idle(SUITES)),
    key("tls.grpc.tls_min_version", Text, Used),
    key("tls.grpc.use_auto_cert", Bool, Idle("the port takes its certificate from cert_file and key_file")),
    key("tls.grpc.verify_incoming", Bool, Used),
    // Overrides the default for HTTPS. Default: `tls.defaults`
    key("tls.https", Section, Used),
    key("tls.https.ca_file", Text, Used),
    key("tls.https.ca_path", Text, Used),
    key("tls.https.cert_file", Text, Used),
    key("tls.https.key_file", Text, Used),
    key("tls.https.tls_cipher_suites", Text, Idle(SUITES)),
    key("tls.https.tls_min_version", Text, Used),
    key("tls.https.verify_incoming", Bool, Used),
    key("tls.https.verify_outgoing", Bool, Idle("this agent opens no such connections")),
    // Overrides the default between agents. Default: `tls.defaults`
    key("tls.internal_rpc", Section, Used),
    key("tls.internal_rpc.ca_file", Text, Used),
    key("tls.internal_rpc.ca_path", Text, Used),
    key("tls.internal_rpc.cert_file", Text, Used),
    key("tls.internal_rpc.key_file", Text, Used),
    key("tls.internal_rpc.tls_cipher_suites", Text, Idle(SUITES)),
    key("tls.internal_rpc.tls_min_version", Text, Moot),
    key("tls.internal_rpc.verify_incoming", Bool, Used),
    key("tls.internal_rpc.verify_outgoing", Bool, Used),
    key("tls.internal_rpc.verify_server_hostname", Bool, Used),
    // Overrides the default for ZooKeeper's protocol. Default: `tls.defaults`
    key("tls.zookeeper", Section, Used),
    key("tls.zookeeper.ca_file", Text, Used),
    key("tls.zookeeper.ca_path", Text, Used),
    key("tls.zookeeper.cert_file", Text, Used),
    key("tls.zookeeper.key_file", Text, Used),
    key("tls.zookeeper.tls_min_version", Text, Used),
    key("tls.zookeeper.verify_incoming", Bool, Used),
    key("tls_cipher_suites", Text, Old("tls.defaults.tls_cipher_suites")),
    key("tls_min_version", Text, Old("tls.defaults.tls_min_version")),
    key("tls_prefer_server_cipher_suites", Bool, Moot),
    // Shows nodes and services of other datacenters with their `wan` addresses. Default: false
    key("translate_wan_addrs", Bool, Used),
    key("ui", Bool, Old("ui_config.enabled")),
    key("ui_config", Section, Used),
    // The path of the [web UI](docs/guides/page.md). Default: `/ui/`
    key("ui_config.content_path", Text, Used),
    key("ui_config.dashboard_url_templates", Labels, Idle(NO_CHARTS)),
    // Turns on the web UI, and serves its files from this directory.
    key("ui_config.dir", Text, Used),
    // Turns on the web UI. Default: false
    key("ui_config.enabled", Bool, Used),
    key("ui_config.metrics_provider", Text, Idle(NO_CHARTS)),
    key("ui_config.metrics_provider_files", Texts, Idle(NO_CHARTS)),
    key("ui_config.metrics_provider_options_json", Text, Idle(NO_CHARTS)),
    key("ui_config.metrics_proxy", Any, Idle(NO_CHARTS)),
    key("ui_content_path", Text, Old("ui_config.content_path")),
    key("ui_dir", Text, Old("ui_config.dir")),
    // `user`, `group` and `mode` of the sockets in `addresses`.
    key("unix_sockets", Any, Used),
    key("use_streaming_backend", Bool, Moot),
    key("verify_incoming", Bool, Old("tls.defaults.verify_incoming")),
    key("verify_incoming_https", Bool, Old("tls.https.verify_incoming")),
    key("verify_incoming_rpc", Bool, Old("tls.internal_rpc.verify_incoming")),
    key("verify_outgoing", Bool, Old("tls.defaults.verify_outgoing")),
    key("verify_server_hostname", Bool, Old("tls.internal_rpc.verify_server_hostname")),
    key("version", Text, Idle("the program has its own version")),
    // Definitions of [watches](docs/guides/services.md#watch).
    key("watches", Watches, Used),
    key("xds", Any, Idle("updates are not rationed: a slow client gets only the newest one")),
    key("zookeeper", Section, Used),
    // Maps the common name of a client certificate to the ACL token that the client gets.
    key("zookeeper.certificate_tokens", Labels, Used),
    // The largest request, from 1 KiB to 10 MiB. Default: 1,048,575
    key("zookeeper.max_request_bytes", Number, Used),
    // The longest timeout of a session. Default: 40s
    key("zookeeper.max_session_timeout", Duration, Used),
    // The shortest timeout of a session. Default: 4s
    key("zookeeper.min_session_timeout", Duration, Used),
    // `local` gives [ZooKeeper's weaker reads](docs/reference/zookeeper-compatibility.md#settings). Default:
    // `linearizable`
    key("zookeeper.reads", Text, Used),
    // How often empty containers and expired TTL nodes are deleted. Default: 60s
    key("zookeeper.reap_interval", Duration, Used),
    // ZooKeeper's port has TLS. Default: true if there is a certificate
    key("zookeeper.tls", Bool, Used),
    // A list of [users](docs/guides/zookeeper.md#users), with `name`, `password`, `token` and `super`.
    key("zookeeper.users", Any, Used),
];
