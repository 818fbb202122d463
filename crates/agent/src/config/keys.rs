//! The table of all configuration keys, with their types and effects.
//!
//! A key that is not in the table is an error. To give a key an effect, change its fate to [`Fate::Used`] and read it
//! in `rules.rs`. If the key has a secret, `secrets.rs` must say what an empty one means.

use serde_json::Value;

use crate::error::nearest_of;

/// A configuration key.
#[derive(Debug)]
pub struct Key {
    /// The path with dots: `ports.http`.
    pub path: &'static str,
    pub kind: Kind,
    pub fate: Fate,
}

/// The type of a key's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Bool,
    Number,
    Text,
    /// Text in the form of a Go duration.
    Duration,
    /// A list of texts. A single text counts as a list.
    Texts,
    /// A map from names to texts.
    Labels,
    /// A map from names to texts in the form of a Go duration.
    Durations,
    /// Definitions of services. A single one counts as a list.
    Services,
    /// Definitions of checks. A single one counts as a list.
    Checks,
    /// Definitions of watches. A single one counts as a list.
    Watches,
    /// An object whose keys are in this table.
    Section,
    /// Any value, which is not checked.
    Any,
}

/// The effect of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Used,
    /// It has no effect, because quorate always behaves as it asks.
    Moot,
    /// It has no effect. The sentence gives the reason, or what replaces it.
    Idle(&'static str),
    /// Another name of the key with this path.
    Also(&'static str),
    /// An old name of the key with this path, which causes a warning.
    Old(&'static str),
}

impl Kind {
    /// Whether a value has this type. Null fits everywhere, because it means that there is no value.
    pub fn fits(self, value: &Value) -> bool {
        let texts = |list: &Vec<Value>| list.iter().all(Value::is_string);
        value.is_null()
            || match self {
                Kind::Bool => value.is_boolean(),
                Kind::Number => value.as_i64().is_some(),
                Kind::Text | Kind::Duration => value.is_string(),
                Kind::Texts => value.is_string() || value.as_array().is_some_and(texts),
                Kind::Labels | Kind::Durations => {
                    value.as_object().is_some_and(|map| map.values().all(Value::is_string))
                }
                Kind::Section | Kind::Services | Kind::Checks | Kind::Watches => {
                    let maps = |list: &Vec<Value>| list.iter().all(Value::is_object);
                    value.is_object() || value.as_array().is_some_and(maps)
                }
                Kind::Any => true,
            }
    }

    /// The name of this type in error messages.
    pub fn wanted(self) -> &'static str {
        match self {
            Kind::Bool => "true or false",
            Kind::Number => "a whole number",
            Kind::Text => "a string",
            Kind::Duration => "a duration such as \"10s\"",
            Kind::Texts => "a list of strings",
            Kind::Labels => "a map from names to strings",
            Kind::Durations => "a map from names to durations such as \"10s\"",
            Kind::Section => "an object",
            Kind::Services => "a service, or a list of services",
            Kind::Checks => "a check, or a list of checks",
            Kind::Watches => "a watch, or a list of watches",
            Kind::Any => "a value",
        }
    }
}

/// Whether a value turns a feature off, such as `"peering": {"enabled": false}`. Then no warning is needed.
pub fn asks_for_nothing(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(map) => map.is_empty() || map.get("enabled") == Some(&Value::Bool(false)),
        _ => false,
    }
}

/// The key with this path. As in Consul, case does not matter: `Service` is the same as `service`.
pub fn find(path: &str) -> Option<&'static Key> {
    TABLE.iter().find(|key| key.path.eq_ignore_ascii_case(path))
}

/// The key itself, or the one of which it is another name.
pub(super) fn current(key: &'static Key) -> &'static Key {
    match key.fate {
        Fate::Old(path) | Fate::Also(path) => find(path).unwrap_or(key),
        _ => key,
    }
}

pub fn all() -> &'static [Key] {
    TABLE
}

/// The known key of a section that is most similar to an unknown name.
pub fn nearest(prefix: &str, name: &str) -> Option<String> {
    let siblings = TABLE.iter().filter_map(|key| key.path.strip_prefix(prefix));
    let found = nearest_of(name, siblings.filter(|rest| !rest.contains('.')))?;
    Some(format!("{prefix}{found}"))
}

use Fate::{Also, Idle, Moot, Old, Used};
use Kind::{Any, Bool, Checks, Duration, Durations, Labels, Number, Section, Services, Text, Texts, Watches};

const fn key(path: &'static str, kind: Kind, fate: Fate) -> Key {
    Key { path, kind, fate }
}

const SUITES: &str = "all offered suites are safe";
const NO_ENVOY: &str = "the service mesh has no Envoy, gateways or routing";
const NO_CLOUD: &str = "quorate has no hosted service";
const NO_MIGRATION: &str = "servers of a new version get a vote when they are stable";
const NO_PARTITIONS: &str = "segments and partitions belong to Consul Enterprise";
const NO_CHARTS: &str = "the web page shows only quorate's own data";
const OLD: &str = "a key of old versions of Consul; nothing replaces it";
const NO_RATES: &str = "the number of open requests is limited, not their rate";
const NO_CACHE: &str = "the agent keeps answers in 1/64 of its memory, and follows their changes";

/// All keys, in alphabetical order within their sections.
#[rustfmt::skip]
static TABLE: &[Key] = &[
    key("absent_host_ttl", Duration, Used),
    key("acl", Section, Used),
    key("acl.default_policy", Text, Used),
    key("acl.disabled_ttl", Duration, Moot),
    key("acl.down_policy", Text, Used),
    key("acl.enable_key_list_policy", Bool, Used),
    key("acl.enable_token_persistence", Bool, Used),
    key("acl.enable_token_replication", Bool, Used),
    key("acl.enabled", Bool, Used),
    key("acl.msp_disable_bootstrap", Bool, Idle(NO_PARTITIONS)),
    key("acl.policy_ttl", Duration, Moot),
    key("acl.role_ttl", Duration, Moot),
    key("acl.token_ttl", Duration, Used),
    key("acl.tokens", Section, Used),
    key("acl.tokens.agent", Text, Used),
    key("acl.tokens.agent_master", Text, Old("acl.tokens.agent_recovery")),
    key("acl.tokens.agent_recovery", Text, Used),
    key("acl.tokens.config_file_service_registration", Text, Used),
    key("acl.tokens.default", Text, Used),
    key("acl.tokens.dns", Text, Used),
    key("acl.tokens.initial_management", Text, Used),
    key("acl.tokens.managed_service_provider", Any, Idle(NO_PARTITIONS)),
    key("acl.tokens.master", Text, Old("acl.tokens.initial_management")),
    key("acl.tokens.replication", Text, Used),
    key("acl_agent_master_token", Text, Old("acl.tokens.agent_recovery")),
    key("acl_agent_token", Text, Old("acl.tokens.agent")),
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
    key("addresses.dns", Text, Used),
    key("addresses.etcd", Text, Used),
    key("addresses.grpc", Text, Idle("gRPC is not served")),
    key("addresses.grpc_tls", Text, Idle("gRPC is not served")),
    key("addresses.http", Text, Used),
    key("addresses.https", Text, Used),
    key("addresses.zookeeper", Text, Used),
    key("advertise_addr", Text, Used),
    key("advertise_addr_ipv4", Text, Idle("use advertise_addr")),
    key("advertise_addr_ipv6", Text, Idle("use advertise_addr")),
    key("advertise_addr_wan", Text, Used),
    key("advertise_addr_wan_ipv4", Text, Used),
    key("advertise_addr_wan_ipv6", Text, Used),
    key("advertise_reconnect_timeout", Duration, Idle("the reconnect_timeout of each agent says how long it remembers others")),
    key("alt_domain", Text, Used),
    key("atlas_acl_token", Text, Idle(OLD)),
    key("atlas_endpoint", Text, Idle(OLD)),
    key("atlas_infrastructure", Text, Idle(OLD)),
    key("atlas_join", Bool, Idle(OLD)),
    key("atlas_token", Text, Idle(OLD)),
    key("audit", Any, Used),
    key("auto_config", Any, Idle("agents do not fetch their configuration from servers yet")),
    key("auto_encrypt", Section, Used),
    key("auto_encrypt.allow_tls", Bool, Used),
    key("auto_encrypt.dns_san", Texts, Used),
    key("auto_encrypt.ip_san", Texts, Used),
    key("auto_encrypt.tls", Bool, Used),
    key("auto_reload_config", Bool, Idle("send SIGHUP after a change")),
    key("autopilot", Section, Used),
    key("autopilot.cleanup_dead_servers", Bool, Used),
    key("autopilot.disable_upgrade_migration", Bool, Idle(NO_MIGRATION)),
    key("autopilot.last_contact_threshold", Duration, Used),
    key("autopilot.max_trailing_logs", Number, Used),
    key("autopilot.min_quorum", Number, Used),
    key("autopilot.redundancy_zone_tag", Text, Idle("redundancy zones belong to Consul Enterprise")),
    key("autopilot.server_stabilization_time", Duration, Used),
    key("autopilot.upgrade_version_tag", Text, Idle(NO_MIGRATION)),
    key("await_restore", Bool, Used),
    key("backup", Section, Used),
    key("backup.dir", Text, Used),
    key("backup.interval", Duration, Used),
    key("backup.recipients", Texts, Used),
    key("backup.retain", Number, Used),
    key("bind_addr", Text, Used),
    key("bootstrap", Bool, Used),
    key("bootstrap_expect", Number, Used),
    key("ca_file", Text, Old("tls.defaults.ca_file")),
    key("ca_path", Text, Old("tls.defaults.ca_path")),
    key("cache", Any, Idle(NO_CACHE)),
    key("cert_file", Text, Old("tls.defaults.cert_file")),
    key("check", Checks, Also("checks")),
    key("check_output_max_size", Number, Used),
    key("check_update_interval", Duration, Used),
    key("checks", Checks, Used),
    key("client_addr", Text, Used),
    key("cloud", Any, Idle(NO_CLOUD)),
    key("config_entries", Any, Used),
    key("connect", Any, Used),
    key("data_dir", Text, Used),
    key("datacenter", Text, Used),
    key("default_intention_policy", Text, Used),
    key("default_query_time", Duration, Used),
    key("disable_anonymous_signature", Bool, Moot),
    key("disable_coordinates", Bool, Used),
    key("disable_host_node_id", Bool, Moot),
    key("disable_http_unprintable_char_filter", Bool, Moot),
    key("disable_keyring_file", Bool, Used),
    key("disable_kv_key_validation", Bool, Moot),
    key("disable_remote_exec", Bool, Used),
    key("disable_update_check", Bool, Moot),
    key("discard_check_output", Bool, Used),
    key("discovery_max_stale", Duration, Used),
    key("dns_config", Section, Used),
    key("dns_config.a_record_limit", Number, Used),
    key("dns_config.allow_stale", Bool, Used),
    key("dns_config.cache_max_age", Duration, Used),
    key("dns_config.disable_compression", Bool, Used),
    key("dns_config.enable_additional_node_meta_txt", Bool, Used),
    key("dns_config.enable_truncate", Bool, Used),
    key("dns_config.max_stale", Duration, Used),
    key("dns_config.node_ttl", Duration, Used),
    key("dns_config.only_passing", Bool, Used),
    key("dns_config.prefer_namespace", Bool, Idle(NO_PARTITIONS)),
    key("dns_config.recursor_strategy", Text, Used),
    key("dns_config.recursor_timeout", Duration, Used),
    key("dns_config.service_ttl", Durations, Used),
    key("dns_config.soa", Section, Used),
    key("dns_config.soa.expire", Number, Used),
    key("dns_config.soa.min_ttl", Number, Used),
    key("dns_config.soa.refresh", Number, Used),
    key("dns_config.soa.retry", Number, Used),
    key("dns_config.udp_answer_limit", Number, Used),
    key("dns_config.use_cache", Bool, Used),
    key("dogstatsd_addr", Text, Used),
    key("dogstatsd_tags", Texts, Used),
    key("domain", Text, Used),
    key("enable_acl_replication", Bool, Used),
    key("enable_agent_tls_for_checks", Bool, Used),
    key("enable_central_service_config", Bool, Moot),
    key("enable_debug", Bool, Used),
    key("enable_local_script_checks", Bool, Used),
    key("enable_script_checks", Bool, Used),
    key("enable_syslog", Bool, Used),
    key("encrypt", Text, Used),
    key("encrypt_verify_incoming", Bool, Used),
    key("encrypt_verify_outgoing", Bool, Used),
    key("etcd", Section, Used),
    key("etcd.advertise_url", Text, Used),
    key("etcd.certificate_tokens", Labels, Used),
    key("etcd.history_bytes", Number, Used),
    key("etcd.max_txn_ops", Number, Used),
    key("etcd.tls", Bool, Used),
    key("experiments", Texts, Idle("quorate has none of Consul's experiments")),
    key("gossip_lan", Section, Used),
    key("gossip_lan.gossip_interval", Duration, Used),
    key("gossip_lan.gossip_nodes", Number, Used),
    key("gossip_lan.probe_interval", Duration, Used),
    key("gossip_lan.probe_timeout", Duration, Used),
    key("gossip_lan.retransmit_mult", Number, Used),
    key("gossip_lan.suspicion_mult", Number, Used),
    key("gossip_wan", Section, Used),
    key("gossip_wan.gossip_interval", Duration, Used),
    key("gossip_wan.gossip_nodes", Number, Used),
    key("gossip_wan.probe_interval", Duration, Used),
    key("gossip_wan.probe_timeout", Duration, Used),
    key("gossip_wan.retransmit_mult", Number, Used),
    key("gossip_wan.suspicion_mult", Number, Used),
    key("history", Section, Used),
    key("history.bytes", Number, Used),
    key("history.revisions", Number, Used),
    key("http_api_response_headers", Labels, Old("http_config.response_headers")),
    key("http_config", Section, Used),
    key("http_config.allow_write_http_from", Texts, Used),
    key("http_config.allowed_hosts", Texts, Used),
    key("http_config.block_endpoints", Texts, Used),
    key("http_config.max_header_bytes", Number, Idle("the headers of a request are limited to 32 KiB")),
    key("http_config.response_headers", Labels, Used),
    key("http_config.use_cache", Bool, Used),
    key("init", Bool, Used),
    key("init_file", Text, Used),
    key("init_from", Text, Used),
    key("init_identity", Text, Used),
    key("join_token", Text, Used),
    key("join_token_file", Text, Used),
    key("key_file", Text, Old("tls.defaults.key_file")),
    key("leave_on_terminate", Bool, Used),
    key("license_path", Text, Idle("no licence is needed")),
    key("limits", Section, Used),
    key("limits.http_max_conns_per_client", Number, Used),
    key("limits.https_handshake_timeout", Duration, Used),
    key("limits.kv_max_value_size", Number, Used),
    key("limits.memory", Any, Used),
    key("limits.request_limits", Section, Used),
    key("limits.request_limits.mode", Text, Used),
    key("limits.request_limits.read_rate", Any, Used),
    key("limits.request_limits.write_rate", Any, Used),
    key("limits.rpc_client_timeout", Duration, Idle("the time-outs between nodes cannot be changed")),
    key("limits.rpc_handshake_timeout", Duration, Idle("the time-outs between nodes cannot be changed")),
    key("limits.rpc_max_burst", Number, Idle(NO_RATES)),
    key("limits.rpc_max_conns_per_client", Number, Idle("a node opens only a few connections to a server")),
    key("limits.rpc_rate", Any, Idle(NO_RATES)),
    key("limits.sessions_per_client", Number, Used),
    key("limits.txn_max_req_len", Number, Used),
    key("locality", Any, Idle(NO_ENVOY)),
    key("log_file", Text, Used),
    key("log_json", Bool, Used),
    key("log_level", Text, Used),
    key("log_rotate_bytes", Number, Used),
    key("log_rotate_duration", Duration, Used),
    key("log_rotate_max_files", Number, Used),
    key("max_query_time", Duration, Used),
    key("node_id", Text, Used),
    key("node_meta", Labels, Used),
    key("node_name", Text, Used),
    key("non_voting_server", Bool, Old("read_replica")),
    key("partition", Text, Idle(NO_PARTITIONS)),
    key("peering", Any, Idle("cluster peering does not exist")),
    key("performance", Section, Used),
    key("performance.lease_reads", Bool, Used),
    key("performance.leave_drain_time", Duration, Moot),
    key("performance.grpc_keepalive_interval", Duration, Idle("gRPC is not served")),
    key("performance.grpc_keepalive_timeout", Duration, Idle("gRPC is not served")),
    key("performance.raft_multiplier", Number, Used),
    key("performance.worker_threads", Number, Used),
    key("performance.rpc_hold_timeout", Duration, Idle("requests wait 7s for a leader")),
    key("pid_file", Text, Used),
    key("ports", Section, Used),
    key("ports.dns", Number, Used),
    key("ports.etcd", Number, Used),
    key("ports.expose_max_port", Number, Idle(NO_ENVOY)),
    key("ports.expose_min_port", Number, Idle(NO_ENVOY)),
    key("ports.grpc", Number, Used),
    key("ports.grpc_tls", Number, Used),
    key("ports.http", Number, Used),
    key("ports.https", Number, Used),
    key("ports.proxy_max_port", Number, Idle(NO_ENVOY)),
    key("ports.proxy_min_port", Number, Idle(NO_ENVOY)),
    key("ports.rpc", Number, Idle("old key, replaced by ports.http: the command line speaks HTTP")),
    key("ports.serf_lan", Number, Used),
    key("ports.serf_wan", Number, Used),
    key("ports.server", Number, Used),
    key("ports.sidecar_max_port", Number, Used),
    key("ports.sidecar_min_port", Number, Used),
    key("ports.zookeeper", Number, Used),
    key("ports.zookeeper_tls", Number, Used),
    key("primary_datacenter", Text, Used),
    key("primary_gateways", Texts, Idle(NO_ENVOY)),
    key("primary_gateways_interval", Duration, Idle(NO_ENVOY)),
    key("protocol", Number, Moot),
    key("raft_boltdb", Any, Moot),
    key("raft_logstore", Section, Used),
    key("raft_logstore.backend", Text, Moot),
    key("raft_logstore.boltdb", Any, Moot),
    key("raft_logstore.disable_log_cache", Bool, Moot),
    key("raft_logstore.verification", Any, Moot),
    key("raft_logstore.wal", Section, Used),
    key("raft_logstore.wal.segment_size_mb", Number, Used),
    key("raft_protocol", Number, Moot),
    key("raft_snapshot_interval", Duration, Used),
    key("raft_snapshot_threshold", Number, Moot),
    key("raft_trailing_logs", Number, Used),
    key("read_replica", Bool, Used),
    key("reconnect_timeout", Duration, Used),
    key("reconnect_timeout_wan", Duration, Used),
    key("recursor", Text, Old("recursors")),
    key("recursors", Texts, Used),
    key("rejoin_after_leave", Bool, Used),
    key("reporting", Any, Moot),
    key("replication", Section, Used),
    key("replication.overwrite", Bool, Used),
    key("replication.prefixes", Labels, Used),
    key("require_auth", Bool, Used),
    key("retry_interval", Duration, Used),
    key("retry_interval_wan", Duration, Used),
    key("retry_join", Texts, Used),
    key("retry_join_wan", Texts, Used),
    key("retry_max", Number, Used),
    key("retry_max_wan", Number, Used),
    key("rpc", Any, Moot),
    key("segment", Text, Idle(NO_PARTITIONS)),
    key("segments", Any, Idle(NO_PARTITIONS)),
    key("serf_lan", Text, Idle("gossip listens at bind_addr")),
    key("serf_lan_allowed_cidrs", Texts, Used),
    key("serf_lan_bind", Text, Old("serf_lan")),
    key("serf_wan", Text, Used),
    key("serf_wan_allowed_cidrs", Texts, Used),
    key("serf_wan_bind", Text, Old("serf_wan")),
    key("server", Bool, Used),
    key("server_name", Text, Idle("the name in a certificate is server.DATACENTER.DOMAIN")),
    key("server_rejoin_age_max", Duration, Moot),
    key("service", Services, Also("services")),
    key("services", Services, Used),
    key("session_ttl_min", Duration, Used),
    key("skip_leave_on_interrupt", Bool, Used),
    key("snapshot_agent", Any, Idle("the servers write backups themselves: set backup.dir")),
    key("start_join", Texts, Used),
    key("start_join_wan", Texts, Used),
    key("statsd_addr", Text, Used),
    key("statsite_addr", Text, Idle("metrics go to Prometheus, statsd and DogStatsD")),
    key("statsite_prefix", Text, Used),
    key("syslog_facility", Text, Used),
    key("tagged_addresses", Labels, Idle("use advertise_addr")),
    key("telemetry", Any, Used),
    key("tls", Section, Used),
    key("tls.defaults", Section, Used),
    key("tls.defaults.ca_file", Text, Used),
    key("tls.defaults.ca_path", Text, Used),
    key("tls.defaults.cert_file", Text, Used),
    key("tls.defaults.key_file", Text, Used),
    key("tls.defaults.tls_cipher_suites", Text, Idle(SUITES)),
    key("tls.defaults.tls_min_version", Text, Used),
    key("tls.defaults.verify_incoming", Bool, Used),
    key("tls.defaults.verify_outgoing", Bool, Used),
    key("tls.defaults.verify_server_hostname", Bool, Used),
    key("tls.etcd", Section, Used),
    key("tls.etcd.ca_file", Text, Used),
    key("tls.etcd.ca_path", Text, Used),
    key("tls.etcd.cert_file", Text, Used),
    key("tls.etcd.key_file", Text, Used),
    key("tls.etcd.tls_min_version", Text, Used),
    key("tls.etcd.verify_incoming", Bool, Used),
    key("tls.grpc", Section, Used),
    key("tls.grpc.ca_file", Text, Idle("gRPC is not served")),
    key("tls.grpc.ca_path", Text, Idle("gRPC is not served")),
    key("tls.grpc.cert_file", Text, Idle("gRPC is not served")),
    key("tls.grpc.key_file", Text, Idle("gRPC is not served")),
    key("tls.grpc.tls_cipher_suites", Text, Idle("gRPC is not served")),
    key("tls.grpc.tls_min_version", Text, Idle("gRPC is not served")),
    key("tls.grpc.use_auto_cert", Bool, Idle("gRPC is not served")),
    key("tls.grpc.verify_incoming", Bool, Idle("gRPC is not served")),
    key("tls.https", Section, Used),
    key("tls.https.ca_file", Text, Used),
    key("tls.https.ca_path", Text, Used),
    key("tls.https.cert_file", Text, Used),
    key("tls.https.key_file", Text, Used),
    key("tls.https.tls_cipher_suites", Text, Idle(SUITES)),
    key("tls.https.tls_min_version", Text, Used),
    key("tls.https.verify_incoming", Bool, Used),
    key("tls.https.verify_outgoing", Bool, Idle("this agent opens no such connections")),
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
    key("translate_wan_addrs", Bool, Used),
    key("ui", Bool, Old("ui_config.enabled")),
    key("ui_config", Section, Used),
    key("ui_config.content_path", Text, Used),
    key("ui_config.dashboard_url_templates", Labels, Idle(NO_CHARTS)),
    key("ui_config.dir", Text, Used),
    key("ui_config.enabled", Bool, Used),
    key("ui_config.metrics_provider", Text, Idle(NO_CHARTS)),
    key("ui_config.metrics_provider_files", Texts, Idle(NO_CHARTS)),
    key("ui_config.metrics_provider_options_json", Text, Idle(NO_CHARTS)),
    key("ui_config.metrics_proxy", Any, Idle(NO_CHARTS)),
    key("ui_content_path", Text, Old("ui_config.content_path")),
    key("ui_dir", Text, Old("ui_config.dir")),
    key("unix_sockets", Any, Used),
    key("use_streaming_backend", Bool, Moot),
    key("verify_incoming", Bool, Old("tls.defaults.verify_incoming")),
    key("verify_incoming_https", Bool, Old("tls.https.verify_incoming")),
    key("verify_incoming_rpc", Bool, Old("tls.internal_rpc.verify_incoming")),
    key("verify_outgoing", Bool, Old("tls.defaults.verify_outgoing")),
    key("verify_server_hostname", Bool, Old("tls.internal_rpc.verify_server_hostname")),
    key("version", Text, Idle("the program has its own version")),
    key("watches", Watches, Used),
    key("xds", Any, Idle(NO_ENVOY)),
    key("zookeeper", Section, Used),
    key("zookeeper.certificate_tokens", Labels, Used),
    key("zookeeper.max_request_bytes", Number, Used),
    key("zookeeper.max_session_timeout", Duration, Used),
    key("zookeeper.min_session_timeout", Duration, Used),
    key("zookeeper.reads", Text, Used),
    key("zookeeper.reap_interval", Duration, Used),
    key("zookeeper.tls", Bool, Used),
    key("zookeeper.users", Any, Used),
];
