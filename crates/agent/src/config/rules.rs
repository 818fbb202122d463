//! Creates the [`Config`] from the combined layers: default values, types, and rules between keys.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use ipnet::IpNet;
use serde::de::DeserializeOwned;
use serde_json::Value;
use uuid::Uuid;

use super::keys::Kind;
use super::merge::{MergedLayers, MergedSetting};
use super::resolved::{
    Autopilot, CheckRules, Checkpoints, Config, History, HttpRules, Join, Limits, LogLevel, Performance, Ports, Rates,
    Ui,
};
use super::{acl, address, audit, certificates, dns, listeners, telemetry, wan};
use crate::api::decode::{self, Unknown};
use crate::api::definition::{ServiceDefinition, check_meta_keys};
use crate::api::duration::GoDuration;
use crate::api::sidecar::Registration;
use crate::error::{Error, Result};
use crate::gossip::{Encrypt, GossipLan, Secret};
use crate::limits;
use crate::sync::MutexExt;
use crate::world::Network;

/// The TLS handshake timeout if `limits.https_handshake_timeout` is `0s`, which means no limit in Consul. A silent
/// client must not keep a connection for ever.
const HTTPS_HANDSHAKE_UNLIMITED: Duration = Duration::from_secs(300);
/// Most worker threads that can be configured.
const MAX_WORKERS: i64 = 256;

/// Consul's port.
const HTTP_PORT: u16 = 8500;
/// Consul's pause between attempts to join.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The fewest voters that tolerate a failure.
const FEW: u32 = 3;
/// The longest node name, as in Consul.
const MAX_NODE_NAME: usize = 128;

/// Creates the configuration. Keys are read in a fixed order, which decides the first error and the order of warnings.
pub fn config(merged: &MergedLayers, dev: bool, net: &dyn Network, mut warnings: Vec<String>) -> Result<Config> {
    let read = SettingReader::new(merged, net);
    check_durations(&read)?;

    // Read the keys that others depend on.
    let server = read.flag("server", false);
    let read_replica = read.flag("read_replica", false);
    let BootstrapSettings { bootstrap, bootstrap_expect } =
        read_bootstrap(&read, dev, server, read_replica, &mut warnings)?;
    let max_query_time = read.duration("max_query_time", limits::MAX_QUERY_TIME)?;
    let default_query_time = read.duration("default_query_time", limits::DEFAULT_QUERY_TIME.min(max_query_time))?;
    if default_query_time > max_query_time {
        return Err(read.wrong("default_query_time", "is longer than max_query_time"));
    }
    warn_of_doubtful_keys(&read, server, &mut warnings);
    let client_addr = read.addrs("client_addr")?;
    let ports = ports(&read, &mut warnings)?;
    let data_dir = data_dir(&read, dev)?;
    let (addresses, sockets) = listeners::read(&read, &ports)?;

    Ok(Config {
        dev,
        node_name: node_name(&read, &mut warnings)?,
        node_id: read
            .parsed("node_id", |text| Uuid::parse_str(text).map_err(|_| format!("\"{text}\" is not a UUID")))?,
        node_meta: read.labels("node_meta"),
        datacenter: datacenter(&read)?,
        async_token_cache: read.text("acl.down_policy") == Some("async-cache"),
        other_primary: acl::other_primary(&read, &datacenter(&read)?),
        wan: wan::read(&read, server && ports.serf_wan.is_some(), &mut warnings)?,
        replication: wan::replication(&read, &datacenter(&read)?, server && ports.serf_wan.is_none())?,
        audit: audit::read(&read, data_dir.as_deref())?,
        backup: super::backup::read(&read, server, data_dir.as_deref())?,
        etcd: super::etcd::read(&read, server, &mut warnings)?,
        zookeeper: super::zookeeper::read(&read, server, &mut warnings)?,
        grpc: super::grpc::read(&read, &ports),
        data_dir,
        server,
        bootstrap,
        bootstrap_expect,
        read_replica,
        supported_version: crate::state::STATE_FORMAT,
        autopilot: autopilot(&read, bootstrap_expect)?,
        bind_addr: address::bind_addr(&read)?,
        client_addr: if client_addr.is_empty() { vec![Ipv4Addr::LOCALHOST.into()] } else { client_addr },
        addresses,
        sockets,
        allowed_hosts: read.texts("http_config.allowed_hosts"),
        auto_encrypt: certificates::auto_encrypt(&read, server)?,
        managed: None,
        telemetry: telemetry::metrics(&read, &mut warnings),
        log_targets: telemetry::log_targets(&read)?,
        tls: certificates::read(&read, ports.https.is_some())?,
        ports,
        acl: acl::read(&read, server)?,
        dns: dns::read(&read)?,
        dns_cache: dns::cache(&read)?,
        limits: client_limits(&read, server, &mut warnings)?,
        http: http_rules(&read)?,
        default_query_time,
        max_query_time,
        discovery_max_stale: read.optional_duration("discovery_max_stale")?,
        session_ttl_min: read.duration_or_default("session_ttl_min", limits::SESSION_TTL_MIN)?,
        log_level: read.parsed("log_level", log_level)?.unwrap_or(LogLevel::Info),
        log_json: read.flag("log_json", false),
        enable_debug: read.flag("enable_debug", false),
        memory: super::memory::read(&read)?,
        worker_threads: worker_threads(&read)?,
        await_restore: read.flag("await_restore", read.text("init_from").is_some_and(|file| !file.is_empty())),
        lease_reads: read.flag("performance.lease_reads", false),
        performance: Performance { raft_multiplier: raft_multiplier(&read)? },
        log_segment_bytes: log_segment_bytes(&read)?,
        history: history(&read)?,
        checkpoints: read_checkpoints(&read)?,
        pretty_json: dev,
        ui: ui(&read)?,
        pid_file: read.text("pid_file").filter(|path| !path.is_empty()).map(PathBuf::from),
        join: read_join(&read)?,
        gossip_lan: super::gossip::read(&read, "gossip_lan", GossipLan::default())?,
        encrypt: read_encrypt(&read)?,
        require_auth: read.flag("require_auth", false),
        accepts_open_server_port: !read.flag("require_auth", true),
        leave_on_terminate: read.flag("leave_on_terminate", !server),
        skip_leave_on_interrupt: read.flag("skip_leave_on_interrupt", server),
        coordinates: !read.flag("disable_coordinates", false),
        remote_exec: !read.flag("disable_remote_exec", true),
        services: services(merged, net, &mut warnings)?,
        mesh: super::mesh::read(&read, server, &mut warnings)?,
        checks: definitions(&read, "checks")?,
        watches: definitions(&read, "watches")?,
        check_rules: check_rules(&read)?,
        warnings,
        advertise: read.parsed("advertise_addr", |text| address::one(text, net))?,
        // Last, because it leaves out the keys that the reads above have found equal to their defaults.
        written: read.deviations(),
    })
}

/// Warns of keys that are accepted, but may not do what the operator expects.
fn warn_of_doubtful_keys(read: &SettingReader, server: bool, warnings: &mut Vec<String>) {
    if !server {
        warnings.extend(super::server_only::warnings(read));
    }
    if read.text("acl.default_policy") == Some("") {
        let source = read.source_of("acl.default_policy");
        warnings.push(format!("{source}: is empty, so everything is allowed: write \"deny\" or \"allow\""));
    }
    // Only a warning, because 0.5.0 starts with it.
    if let Err(reason) = check_meta_keys(&read.labels("node_meta")) {
        warnings.push(format!("{}: {reason}, or Consul refuses it", read.source_of("node_meta")));
    }
}

fn read_checkpoints(read: &SettingReader) -> Result<Checkpoints> {
    Ok(Checkpoints {
        interval: read.duration_or_default("raft_snapshot_interval", limits::CHECKPOINT_INTERVAL)?,
        trailing: read.number("raft_trailing_logs", i64::MAX, 1, i64::MAX)?.unsigned_abs(),
    })
}

fn read_join(read: &SettingReader) -> Result<Join> {
    Ok(Join {
        retry_join: read.nodes_to_join("retry_join")?,
        retry_interval: read.duration("retry_interval", RETRY_INTERVAL)?,
        retry_max: read.limit("retry_max", 0, i64::from(u32::MAX))?.unsigned_abs() as u32,
        start_join: read.nodes_to_join("start_join")?,
        rejoin_after_leave: read.flag("rejoin_after_leave", false),
        reconnect: read.duration_or_default("reconnect_timeout", limits::RECONNECT)?,
        from: networks(read, "serf_lan_allowed_cidrs")?,
    })
}

fn read_encrypt(read: &SettingReader) -> Result<Encrypt> {
    Ok(Encrypt {
        key: read.parsed("encrypt", cluster_key)?,
        accepts_plain: !read.flag("encrypt_verify_incoming", true),
        connects_plain: !read.flag("encrypt_verify_outgoing", true),
        keyring_file: !read.flag("disable_keyring_file", false),
    })
}

/// The web page. As in Consul, a directory for it also switches it on.
fn ui(read: &SettingReader) -> Result<Option<Ui>> {
    let dir = read.text("ui_config.dir").filter(|dir| !dir.is_empty()).map(PathBuf::from);
    let content_path = read.parsed("ui_config.content_path", content_path)?.unwrap_or_else(|| "/ui/".into());
    let on = read.flag("ui_config.enabled", false) || dir.is_some();
    Ok(on.then_some(Ui { dir, content_path }))
}

/// The path of the web page, with a slash at both ends.
fn content_path(text: &str) -> Result<String, String> {
    let path = text.trim_matches('/');
    let fine = |part: &str| !part.is_empty() && part.bytes().all(|c| c.is_ascii_alphanumeric() || b"-_".contains(&c));
    match path.split('/').next() {
        Some(first) if first != "v1" && path.split('/').all(fine) => Ok(format!("/{path}/")),
        _ => Err(format!("\"{text}\": a path such as /ui/ has letters, digits, '-' and '_'; /v1/ is taken by the API")),
    }
}

/// The services in all layers.
pub fn services(
    merged: &MergedLayers,
    net: &dyn Network,
    warnings: &mut Vec<String>,
) -> Result<Vec<ServiceDefinition>> {
    let read = SettingReader::new(merged, net);
    let mut tolerated = Vec::new();
    let all = definitions::<Value>(&read, "services")?.into_iter();
    let all = all.map(|service| Registration::read_from_file(service, &mut tolerated));
    let all = all.collect::<Result<Vec<_>, _>>().map_err(|reason| read.wrong("services", reason))?;
    warnings.extend(tolerated.iter().map(|reason| format!("{}: {reason}", read.source_of("services"))));
    Ok(all.into_iter().flat_map(Registration::definitions).collect())
}

/// The definitions of a key. Their types have already been checked for each layer.
fn definitions<T: DeserializeOwned>(read: &SettingReader, key: &str) -> Result<Vec<T>> {
    let list = read.value(key).cloned().unwrap_or_default();
    decode::from_value(list, Unknown::Refused).map_err(|reason| read.wrong(key, reason))
}

fn check_rules(read: &SettingReader) -> Result<CheckRules> {
    // `enable_script_checks` allows all commands, `enable_local_script_checks` only those in configuration files.
    let remote_scripts = read.flag("enable_script_checks", false);
    let default = CheckRules::default();
    let output = i64::try_from(default.output).unwrap_or(i64::MAX);
    Ok(CheckRules {
        local_scripts: remote_scripts || read.flag("enable_local_script_checks", false),
        remote_scripts,
        output: usize::try_from(read.number("check_output_max_size", output, 1, limits::MAX_CHECK_OUTPUT as i64)?)
            .unwrap_or(default.output),
        discard_output: read.flag("discard_check_output", false),
        // Zero syncs each output at once.
        output_interval: read
            .parsed("check_update_interval", time)?
            .map_or(default.output_interval, Option::unwrap_or_default),
    })
}

/// Checks all durations, also those of keys without effect.
fn check_durations(read: &SettingReader) -> Result<()> {
    for (key, MergedSetting { value, .. }) in read.merged.settings() {
        let texts: Vec<&Value> = match (key.kind, value) {
            (Kind::Duration, text) => vec![text],
            (Kind::Durations, Value::Object(map)) => map.values().collect(),
            _ => continue,
        };
        for text in texts.into_iter().filter_map(Value::as_str).filter(|text| !text.is_empty()) {
            time(text).map_err(|reason| read.wrong(key.path, reason))?;
        }
    }
    Ok(())
}

/// An invalid key is an error, as in Consul. The message does not repeat it, because it is a secret.
fn cluster_key(text: &str) -> Result<Secret, String> {
    match quorate_api::text::decode_base64(text) {
        Ok(key) if [16, 24, 32].contains(&key.len()) => Ok(Secret(key)),
        _ => Err("is not a key: a key has 16, 24 or 32 bytes, in base64".into()),
    }
}

fn node_name(read: &SettingReader, warnings: &mut Vec<String>) -> Result<String> {
    let configured = read.text("node_name").filter(|name| !name.is_empty());
    let name = configured.map_or_else(|| read.net.host_name(), str::to_owned);
    let fine = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    // The name goes into headers.
    let printable = |c: char| !c.is_control() && (c == ' ' || !c.is_whitespace()) && !"\"'".contains(c);
    if !name.is_empty() && name.len() <= MAX_NODE_NAME && name.chars().all(printable) && name.trim() == name {
        if !name.chars().all(fine) {
            warnings
                .push(format!("DNS cannot find the node {name:?}: use only ASCII letters, digits, '-', '_' and '.'"));
        }
        return Ok(name);
    }
    let rule = "a node name has 1 to 128 bytes, without quotes or control characters";
    Err(match configured {
        Some(_) => read.wrong("node_name", format!("\"{name}\": {rule}")),
        None => Error::Operator(format!("the host name \"{name}\" is not a node name; set node_name or -node: {rule}")),
    })
}

fn datacenter(read: &SettingReader) -> Result<String> {
    datacenter_name(read.text("datacenter").unwrap_or("dc1")).map_err(|reason| read.wrong("datacenter", reason))
}

pub fn datacenter_name(text: &str) -> Result<String, String> {
    let name = text.to_ascii_lowercase();
    let fine = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    if name.is_empty() || !name.chars().all(fine) {
        return Err(format!("\"{name}\": a datacenter has letters, digits, '-' and '_'"));
    }
    Ok(name)
}

fn data_dir(read: &SettingReader, dev: bool) -> Result<Option<PathBuf>> {
    match read.text("data_dir") {
        // As in Consul, `-dev` stores nothing, even if a configuration file has a `data_dir`.
        _ if dev => Ok(None),
        Some(dir) if !dir.is_empty() => Ok(Some(PathBuf::from(dir))),
        _ => Err(Error::Operator(
            "data_dir is not set: name a directory with -data-dir DIR, or run in memory with -dev".into(),
        )),
    }
}

struct BootstrapSettings {
    /// Whether this server starts a cluster alone.
    bootstrap: bool,
    bootstrap_expect: u32,
}

/// Reads `bootstrap` and `bootstrap_expect`, which both decide how a cluster is bootstrapped.
fn read_bootstrap(
    read: &SettingReader,
    dev: bool,
    server: bool,
    read_replica: bool,
    warnings: &mut Vec<String>,
) -> Result<BootstrapSettings> {
    let has_flag = read.flag("bootstrap", false);
    let expect = read.number("bootstrap_expect", 0, 0, i64::from(u32::MAX))?.unsigned_abs() as u32;

    // A read replica only joins.
    if read_replica {
        if !server {
            return Err(read.wrong("read_replica", "only a server can be one: set server too (-server)"));
        }
        if has_flag || dev {
            return Err(read.wrong("read_replica", "a cluster cannot begin with a server that has no vote"));
        }
        if expect > 0 {
            let source = read.source_of("bootstrap_expect");
            warnings.push(format!("{source} has no effect: a read replica joins a cluster"));
        }
        return Ok(BootstrapSettings { bootstrap: false, bootstrap_expect: 0 });
    }

    // A server can have one of the two keys, and a client agent none.
    if has_flag && expect > 0 {
        let reason = "cannot be set together with bootstrap: the first waits for others, the second does not";
        return Err(read.wrong("bootstrap_expect", reason));
    }
    if !server && (has_flag || expect > 0) {
        let key = if has_flag { "bootstrap" } else { "bootstrap_expect" };
        return Err(read.wrong(key, "only a server can start a cluster: set server as well (-server)"));
    }

    warnings.extend(cluster_size_warning(expect));
    if has_flag && !dev {
        warnings
            .push("bootstrap is set: only one server of a cluster may ever have it; bootstrap_expect is safer".into());
    }
    // With `-dev`, the server bootstraps a cluster alone. Other servers without data wait until they can join one.
    let bootstrap = has_flag || expect == 1 || (dev && server && expect == 0);
    Ok(BootstrapSettings { bootstrap, bootstrap_expect: expect })
}

/// The warning for a `bootstrap_expect` that is 1 or even.
fn cluster_size_warning(expect: u32) -> Option<String> {
    match expect {
        0 => None,
        1 => Some("bootstrap_expect is 1: this server starts a cluster alone, as with bootstrap".into()),
        2 => Some("bootstrap_expect is 2: if one of two servers fails, there are no writes; use 3".into()),
        even if even % 2 == 0 => Some(format!(
            "bootstrap_expect is {even}: an even number tolerates no more failures than {} servers",
            even - 1
        )),
        _ => None,
    }
}

fn ports(read: &SettingReader, warnings: &mut Vec<String>) -> Result<Ports> {
    // As in Consul, an agent without a certificate starts. It does not listen for HTTPS.
    let certified = ["tls.https.cert_file", "tls.defaults.cert_file"].iter().any(|key| read.text(key).is_some())
        || (read.flag("auto_encrypt.tls", false) && !read.flag("server", false));
    let https = read.port("ports.https", None)?;
    if https.is_some() && !certified {
        let source = read.source_of("ports.https");
        warnings.push(format!(
            "{source} has no effect: HTTPS needs a certificate (tls.https.cert_file, tls.https.key_file)"
        ));
    }
    Ok(Ports {
        https: https.filter(|_| certified),
        grpc: read.port("ports.grpc", None)?,
        grpc_tls: read.port("ports.grpc_tls", None)?,
        http: read.port("ports.http", Some(HTTP_PORT))?,
        dns: read.port("ports.dns", Some(8600))?,
        serf_lan: read.port("ports.serf_lan", Some(8301))?,
        serf_wan: read.port("ports.serf_wan", Some(8302))?,
        server: read.port("ports.server", Some(8300))?,
    })
}

fn client_limits(read: &SettingReader, server: bool, warnings: &mut Vec<String>) -> Result<Limits> {
    let http_max_conns_per_client = connections_per_client(read, warnings)?;
    Ok(Limits {
        sessions_per_client: sessions_per_client(read, server)?,
        http_max_conns_per_client,
        kv_max_value_size: size_limit(read, "limits.kv_max_value_size", limits::MAX_VALUE)?,
        txn_max_req_len: size_limit(read, "limits.txn_max_req_len", limits::MAX_BODY)?,
        https_handshake_timeout: https_handshake_timeout(read)?,
        requests: request_rates(read)?,
    })
}

fn connections_per_client(read: &SettingReader, warnings: &mut Vec<String>) -> Result<usize> {
    const KEY: &str = "limits.http_max_conns_per_client";
    let total = limits::HTTP_CONNECTIONS;
    let per_client = read.limit(KEY, to_i64(limits::HTTP_CONNECTIONS_PER_CLIENT), i64::MAX)?;
    if per_client > to_i64(total) {
        let source = read.source_of(KEY);
        warnings.push(format!("{source}: an agent takes at most {total} HTTP connections from all clients together"));
        return Ok(total);
    }
    // In Consul, 0 means no limit. Here the limit for all clients together still applies.
    Ok(if per_client == 0 { total } else { per_client as usize })
}

/// `None` if there is no limit.
fn sessions_per_client(read: &SettingReader, server: bool) -> Result<Option<u32>> {
    const KEY: &str = "limits.sessions_per_client";
    const UNLIMITED: i64 = 0;
    let (default, min, max) = (UNLIMITED, 0, i64::from(u32::MAX));
    let sessions = read.number(KEY, default, min, max)?;
    if sessions == UNLIMITED {
        return Ok(None);
    }
    if !server {
        return Err(read.wrong(KEY, "only servers count sessions: set it on the servers"));
    }
    Ok(u32::try_from(sessions).ok())
}

/// Reads a limit in bytes.
fn size_limit(read: &SettingReader, key: &str, default: usize) -> Result<usize> {
    let (min, max) = (1, to_i64(limits::MAX_VALUE_CEILING));
    let bytes = read.number(key, to_i64(default), min, max)?;
    Ok(bytes.unsigned_abs() as usize)
}

fn https_handshake_timeout(read: &SettingReader) -> Result<Duration> {
    let Some(configured) = read.parsed("limits.https_handshake_timeout", time)? else {
        return Ok(limits::HTTPS_HANDSHAKE);
    };
    // `time` gives `None` for a duration that is zero or negative.
    Ok(configured.unwrap_or(HTTPS_HANDSHAKE_UNLIMITED))
}

fn to_i64(limit: usize) -> i64 {
    i64::try_from(limit).expect("limits are far below 2^63")
}

/// `limits.request_limits`. Consul has one limit for all clients of a server. Here each client has its own.
fn request_rates(read: &SettingReader) -> Result<Rates> {
    let permissive = match read.text("limits.request_limits.mode") {
        None | Some("" | "disabled") => return Ok(Rates::default()),
        Some("permissive") => true,
        Some("enforcing") => false,
        Some(other) => {
            let reason = format!("{other:?} is none of \"disabled\", \"permissive\" and \"enforcing\"");
            return Err(read.wrong("limits.request_limits.mode", reason));
        }
    };
    let rate = |key| match read.value(key) {
        None | Some(Value::Null) => Ok(None),
        // In Consul, a negative rate means no limit.
        Some(value) => match value.as_f64() {
            Some(rate) => Ok(Some(rate).filter(|rate| *rate >= 0.0)),
            None => Err(read.wrong(key, format!("{value} is no number of requests in a second"))),
        },
    };
    let (reads, writes) = ("limits.request_limits.read_rate", "limits.request_limits.write_rate");
    Ok(Rates { read: rate(reads)?, write: rate(writes)?, permissive })
}

fn http_rules(read: &SettingReader) -> Result<HttpRules> {
    const CLOSED: &str = "http_config.block_endpoints";
    const WRITERS: &str = "http_config.allow_write_http_from";
    const HEADERS: &str = "http_config.response_headers";
    let closed = read.texts(CLOSED);
    if let Some(other) = closed.iter().find(|path| !path.starts_with('/')) {
        return Err(read.wrong(CLOSED, format!("\"{other}\" is not the beginning of a path, such as /v1/kv/")));
    }
    let mut headers = HeaderMap::new();
    for (name, value) in read.labels(HEADERS) {
        let wrong = |reason: &str| read.wrong(HEADERS, format!("{name:?} {reason}"));
        let key = HeaderName::try_from(&name).map_err(|_| wrong("is not the name of a header"))?;
        // A wrong value could cut off the answer or join it with the next one.
        if ["content-length", "transfer-encoding", "connection"].contains(&key.as_str()) {
            return Err(wrong("cannot be set, because it depends on the answer"));
        }
        headers.insert(
            key,
            HeaderValue::from_bytes(value.as_bytes())
                .map_err(|_| wrong("contains characters that a header cannot contain"))?,
        );
    }
    let cached = read.flag("http_config.use_cache", true);
    Ok(HttpRules { closed, writers: networks(read, WRITERS)?, headers, cached })
}

/// Networks and single addresses.
pub(super) fn networks(read: &SettingReader, key: &str) -> Result<Vec<IpNet>> {
    let network = |text: String| {
        let single = text.parse().map(|address: IpAddr| address.into());
        text.parse().or(single).map_err(|_| read.wrong(key, format!("\"{text}\" is not a network, such as 10.0.0.0/8")))
    };
    read.texts(key).into_iter().map(network).collect()
}

fn log_segment_bytes(read: &SettingReader) -> Result<usize> {
    let in_mib = |bytes: usize| (bytes / limits::MIB) as i64;
    let (min, max) = (in_mib(limits::MIN_SEGMENT_BYTES), in_mib(limits::MAX_SEGMENT_BYTES));
    let mib = read.number("raft_logstore.wal.segment_size_mb", in_mib(limits::SEGMENT_BYTES), min, max)?;
    Ok(mib.unsigned_abs() as usize * limits::MIB)
}

fn history(read: &SettingReader) -> Result<History> {
    let number = |key, default: u64, max: u64| -> Result<u64> {
        let signed = |bound: u64| i64::try_from(bound).expect("limits are far below 2^63");
        Ok(read.number(key, signed(default), 0, signed(max))?.unsigned_abs())
    };
    Ok(History {
        revisions: number("history.revisions", limits::HISTORY_REVISIONS, limits::MAX_HISTORY_REVISIONS)?,
        bytes: number("history.bytes", limits::HISTORY_BYTES, limits::MAX_HISTORY_BYTES)?,
    })
}

fn autopilot(read: &SettingReader, bootstrap_expect: u32) -> Result<Autopilot> {
    // The default of `min_quorum`. With three voters, a dead one stays: removing it would not help the others, and it
    // may come back.
    let initial_servers = if bootstrap_expect >= FEW { i64::from(FEW) } else { 0 };
    let trailing = i64::try_from(limits::MAX_TRAILING_LOGS).unwrap_or(i64::MAX);
    let max = i64::try_from(limits::MAX_SERVERS).unwrap_or(i64::MAX);
    let stable = read.parsed("autopilot.server_stabilization_time", |text| Ok(time(text)?.unwrap_or_default()))?;
    Ok(Autopilot {
        cleanup_dead_servers: read.flag("autopilot.cleanup_dead_servers", true),
        last_contact_threshold: read.duration("autopilot.last_contact_threshold", limits::LAST_CONTACT_THRESHOLD)?,
        max_trailing_logs: read.number("autopilot.max_trailing_logs", trailing, 0, i64::MAX)?.unsigned_abs(),
        min_quorum: read.number("autopilot.min_quorum", initial_servers, 0, max)?.unsigned_abs(),
        server_stabilization_time: stable.unwrap_or(limits::STABILIZATION_TIME),
    })
}

fn worker_threads(read: &SettingReader) -> Result<Option<usize>> {
    const KEY: &str = "performance.worker_threads";
    let threads = read.number(KEY, 0, 0, MAX_WORKERS)?;
    Ok(read.value(KEY).map(|_| threads.unsigned_abs() as usize))
}

fn raft_multiplier(read: &SettingReader) -> Result<u32> {
    let (min, max) = (*limits::RAFT_MULTIPLIER.start(), *limits::RAFT_MULTIPLIER.end());
    let value = read.number("performance.raft_multiplier", 1, i64::from(min), i64::from(max))?;
    Ok(value.unsigned_abs() as u32)
}

/// Parses the name of a log level.
///
/// # Errors
/// The name is unknown. The error lists the valid ones.
pub fn log_level(text: &str) -> Result<LogLevel, String> {
    match text.to_ascii_lowercase().as_str() {
        "trace" => Ok(LogLevel::Trace),
        "debug" => Ok(LogLevel::Debug),
        "info" => Ok(LogLevel::Info),
        "warn" | "warning" => Ok(LogLevel::Warn),
        "err" | "error" => Ok(LogLevel::Error),
        _ => Err(format!("\"{text}\" is not a log level: use trace, debug, info, warn or error")),
    }
}

/// Reads single keys. Errors name the source and the key.
pub(super) struct SettingReader<'a> {
    pub merged: &'a MergedLayers,
    pub net: &'a dyn Network,
    /// The keys that have been read, and only spell out their default.
    redundant: Mutex<BTreeSet<String>>,
}

impl<'a> SettingReader<'a> {
    pub fn new(merged: &'a MergedLayers, net: &'a dyn Network) -> Self {
        SettingReader { merged, net, redundant: Mutex::default() }
    }

    /// The written values that differ from their defaults, as far as those have been asked for.
    fn deviations(&self) -> BTreeMap<String, Value> {
        let (mut written, redundant) = (self.merged.values(), self.redundant.locked());
        written.retain(|key, _| !redundant.contains(key));
        written
    }

    /// The written value, or else the default. Notes a key that only spells out its default, so that a reload does not
    /// take it for a change.
    fn or_default<T: PartialEq>(&self, key: &str, written: Option<T>, default: T) -> T {
        if written.as_ref() == Some(&default) {
            self.redundant.locked().insert(key.into());
        }
        written.unwrap_or(default)
    }

    /// The source of a key: `base.json: ports.http`.
    pub fn source_of(&self, key: &str) -> String {
        let written = self.merged.get(key).map(|MergedSetting { source, written, .. }| format!("{source}: {written}"));
        written.unwrap_or_else(|| key.into())
    }

    pub fn wrong(&self, key: &str, reason: impl Display) -> Error {
        Error::Operator(format!("{}: {reason}", self.source_of(key)))
    }

    /// For a setting that can begin to work without a change, such as an address template before the network is up.
    pub fn not_yet(&self, key: &str, reason: impl Display) -> Error {
        Error::Retry(format!("{}: {reason}", self.source_of(key)))
    }

    pub fn value(&self, key: &str) -> Option<&Value> {
        self.merged.get(key).map(|setting| &setting.value)
    }

    pub fn flag(&self, key: &str, default: bool) -> bool {
        self.or_default(key, self.value(key).and_then(Value::as_bool), default)
    }

    pub fn text(&self, key: &str) -> Option<&str> {
        self.value(key).and_then(Value::as_str)
    }

    pub fn texts(&self, key: &str) -> Vec<String> {
        let list = self.value(key).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
        list.iter().filter_map(Value::as_str).map(str::to_owned).collect()
    }

    pub fn labels(&self, key: &str) -> BTreeMap<String, String> {
        let map = self.value(key).and_then(Value::as_object).into_iter().flatten();
        map.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned()))).collect()
    }

    pub fn parsed<T>(&self, key: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<Option<T>> {
        // Generated configurations often have an empty text for a missing value.
        let text = self.text(key).filter(|text| !text.is_empty());
        let Some(text) = text else { return Ok(None) };
        match parse(text) {
            Ok(value) => Ok(Some(value)),
            // An address template may work once the network is up.
            Err(reason) if text.contains("{{") => Err(self.not_yet(key, reason)),
            Err(reason) => Err(self.wrong(key, reason)),
        }
    }

    pub fn addrs(&self, key: &str) -> Result<Vec<IpAddr>> {
        let addrs = self.parsed(key, |text| address::several(text, self.net))?;
        Ok(addrs.unwrap_or_default())
    }

    /// Addresses, with their templates replaced, and commands that print addresses.
    pub fn nodes_to_join(&self, key: &str) -> Result<Vec<String>> {
        let mut all = Vec::new();
        for text in self.texts(key) {
            match text.trim() {
                command if command.starts_with("exec=") => all.push(command.into()),
                // The error does not repeat the text, because its other words can be credentials.
                cloud if cloud.contains("provider=") => {
                    let reason = "quorate asks no cloud provider: write \"exec=COMMAND\" with a command that prints the addresses";
                    return Err(self.wrong(key, reason));
                }
                template if template.contains("{{") => {
                    all.extend(address::words(template, self.net).map_err(|reason| self.not_yet(key, reason))?);
                }
                _ => all.push(text),
            }
        }
        Ok(all)
    }

    pub fn number(&self, key: &str, default: i64, min: i64, max: i64) -> Result<i64> {
        let value = self.or_default(key, self.value(key).and_then(Value::as_i64), default);
        if value < min || value > max {
            return Err(self.wrong(key, format!("{value} is not between {min} and {max}")));
        }
        Ok(value)
    }

    /// A limit, where 0 means that there is none. As in Consul, so does a negative number.
    pub fn limit(&self, key: &str, default: i64, max: i64) -> Result<i64> {
        let is_negative = self.value(key).and_then(Value::as_i64).is_some_and(i64::is_negative);
        if is_negative { Ok(0) } else { self.number(key, default, 0, max) }
    }

    pub fn port(&self, key: &str, default: Option<u16>) -> Result<Option<u16>> {
        let written = self.value(key).and_then(Value::as_i64);
        match self.or_default(key, written, default.map_or(-1, i64::from)) {
            -1 => Ok(None),
            port => match u16::try_from(port) {
                Ok(port) => Ok(Some(port)),
                Err(_) => Err(self.wrong(key, format!("{port} is not a port: use 1 to 65535, or -1 to turn it off"))),
            },
        }
    }

    /// A duration above zero.
    pub fn duration(&self, key: &str, default: Duration) -> Result<Duration> {
        let some = |duration: Option<Duration>, text: &str| duration.ok_or_else(|| format!("{text} must be above 0"));
        Ok(self.or_default(key, self.parsed(key, |text| some(time(text)?, text))?, default))
    }

    /// A duration, where zero means the default, as in Consul.
    pub fn duration_or_default(&self, key: &str, default: Duration) -> Result<Duration> {
        Ok(self.or_default(key, self.optional_duration(key)?, default))
    }

    /// A duration, where zero means that there is none.
    pub fn optional_duration(&self, key: &str) -> Result<Option<Duration>> {
        Ok(self.parsed(key, time)?.flatten())
    }
}

/// Parses a duration. `None` if it is zero or negative.
pub(super) fn time(text: &str) -> Result<Option<Duration>, String> {
    let duration: GoDuration = text.parse().map_err(|e: crate::api::duration::DurationError| e.to_string())?;
    Ok(duration.to_std().filter(|duration| !duration.is_zero()))
}
