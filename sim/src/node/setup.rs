//! The configuration of the nodes: what the seed has drawn, and the keys that an operator would write for it.

use std::time::Duration;

use quorate::config::{FlagValue, Flags};
use quorate::limits;
use serde_json::{Value, json};

use super::{BACKUPS, DATA, DNS, ETCD, GOSSIP, GRPC, HTTP, RPC, SimNode, ZOOKEEPER};
use crate::world::hold;

/// A key, if they have one.
pub const KEY: &str = "YSBzaW11bGF0ZWQga2V5IQ==";

/// The secret of the first token, if there is access control.
pub const MANAGEMENT: &str = "10000000-0000-4000-8000-000000000001";

/// So fast that a server of the WAN pool fails within a run.
pub const WAN_TIMING: [(&str, &str); 2] = [("gossip_wan.probe_interval", "1500ms"), ("gossip_wan.probe_timeout", "1s")];

/// A key of a configuration, and its new value. Null removes the key, or the block of this name.
pub type ConfigEdit = (&'static str, Value);

/// Applies edits in their order.
pub fn apply_edits(scalars: &mut Vec<FlagValue>, edits: &[ConfigEdit]) {
    for (key, value) in edits {
        scalars.retain(|flag| flag.key != *key && !flag.key.starts_with(&format!("{key}.")));
        if !value.is_null() {
            scalars.push(FlagValue { flag: "-simulated", key, value: value.clone() });
        }
    }
}

/// How all nodes of a run are set up.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeSetup {
    /// How many of them bootstrap the cluster; other servers join it later.
    pub initial_servers: usize,
    /// How many are servers. Behind them come the client agents.
    pub servers: usize,
    /// Whether they find each other by gossip; otherwise each server is told where the others are.
    pub gossip: bool,
    /// `raft_snapshot_interval`
    pub checkpoint_every: Duration,
    /// `raft_trailing_logs`
    pub trailing: u64,
    /// `history.revisions`
    pub history: u64,
    /// Whether `limits.memory` has its lowest value, and with it all budgets.
    pub least_memory: bool,
    /// Whether they serve DNS, and if so, whether they ask the leader first.
    pub names: Option<bool>,
    /// `encrypt`: whether they have a key, and encrypt what they say to each other.
    pub encrypted: bool,
    /// `acl`: whether there is access control. A request without a token has all permissions then, so only those who
    /// send one notice.
    pub access: bool,
    /// So many of the first servers begin as servers of the previous release.
    pub old_servers: usize,
    /// `read_replica`: whether the server that joins later gets no vote.
    pub read_replica: bool,
    /// `performance.lease_reads`
    pub lease_reads: bool,
    /// `dns_config.use_cache`
    pub dns_cache: bool,
    /// `discovery_max_stale` and `dns_config.max_stale`
    pub max_stale: Option<Duration>,
    /// `limits.sessions_per_client`
    pub sessions_per_client: Option<u32>,
    /// `autopilot`, unless it has its defaults.
    pub autopilot: Option<Autopilot>,
    /// Timeouts that a run can outlast, unless they have their defaults.
    pub timeouts: Option<Timeouts>,
    /// `backup.interval` and `backup.retain`
    pub backups: Option<(Duration, usize)>,
    /// Whether there are other datacenters.
    pub federated: bool,
    /// Whether the servers speak etcd's protocol.
    pub etcd: bool,
    /// Whether they speak ZooKeeper's.
    pub zookeeper: bool,
    /// Whether all nodes serve xDS.
    pub xds: bool,
    /// Whether a client fills the storage quota.
    pub fills_quota: bool,
    /// The place of the server whose file loses its access control.
    pub misconfigured: Option<usize>,
    /// Whether the first server has `init`, and all other nodes wait for a join token.
    pub managed: bool,
    /// The place of the host that joins such a cluster only during the faults.
    pub latecomer: Option<usize>,
    /// Whether there are two servers outside the cluster, for the workload `drills`.
    pub drills: bool,
}

/// The settings of autopilot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Autopilot {
    /// `cleanup_dead_servers`
    pub cleanup: bool,
    /// `min_quorum`
    pub min_quorum: u64,
    /// `server_stabilization_time`
    pub stabilization: Duration,
}

/// Timeouts, and what happens after them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeouts {
    /// `acl.token_ttl`
    pub token_ttl: Duration,
    /// `acl.down_policy`
    pub down_policy: &'static str,
    /// `max_query_time`
    pub max_query_time: Duration,
    /// `reconnect_timeout`
    pub reconnect: Duration,
}

impl NodeSetup {
    /// The settings of autopilot that count.
    pub fn autopilot(&self) -> Autopilot {
        let min_quorum = if self.initial_servers >= 3 { 3 } else { 0 };
        self.autopilot.unwrap_or(Autopilot { cleanup: true, min_quorum, stabilization: limits::STABILIZATION_TIME })
    }

    /// Whether client agents have this `acl.down_policy`.
    pub fn has_down_policy(&self, name: &str) -> bool {
        self.access && self.timeouts.is_some_and(|timeouts| timeouts.down_policy == name)
    }
}

impl SimNode {
    /// Its configuration file, for a real process.
    pub fn configuration(&self) -> Value {
        let Flags { scalars, lists, .. } = self.flags();
        let mut file = json!({});
        for FlagValue { key, value, .. } in scalars.into_iter().chain(lists) {
            *key.split('.').fold(&mut file, |object, part| &mut object[part]) = value;
        }
        file
    }

    /// Its next processes have the configuration of another node, apart from the address and the ports.
    pub fn configure_like(&self, other: &SimNode) {
        let Flags { scalars, lists, .. } = other.flags();
        let flags = scalars.into_iter().chain(lists);
        let copied = flags.filter(|flag| flag.key != "bind_addr" && !flag.key.starts_with("ports."));
        *hold(&self.edits) = copied.map(|flag| (flag.key, flag.value)).collect();
    }

    pub(super) fn flags(&self) -> Flags {
        let locations = hold(&self.locations).clone();
        let set = |key, value: Value| FlagValue { flag: "-simulated", key, value };
        let time = |time: Duration| json!(format!("{}ms", time.as_millis()));
        let mut scalars = vec![
            set("server", json!(self.is_server())),
            set("node_name", json!(self.machine.name)),
            set("data_dir", json!(DATA)),
            set("bind_addr", json!(self.ip.to_string())),
            set("client_addr", json!("0.0.0.0")),
            set("ports.http", json!(HTTP)),
            set("ports.dns", json!(self.setup.names.map_or(-1, |_| i32::from(DNS)))),
            set("dns_config.allow_stale", json!(self.setup.names != Some(true))),
            set("ports.server", json!(locations[self.node_index].at(RPC).port())),
            set(
                "ports.serf_lan",
                if self.setup.gossip { json!(locations[self.node_index].at(GOSSIP).port()) } else { json!(-1) },
            ),
            set("retry_interval", json!("1s")),
            // As small as may be: files are full and reused more often.
            set("raft_logstore.wal.segment_size_mb", json!(limits::MIN_SEGMENT_BYTES / limits::MIB)),
            set("raft_snapshot_interval", time(self.setup.checkpoint_every)),
            set("raft_trailing_logs", json!(self.setup.trailing)),
            set("history.revisions", json!(self.setup.history)),
        ];
        if self.setup.least_memory {
            scalars.push(set("limits.memory", json!(limits::MIN_MEMORY)));
        }
        if self.is_read_replica() {
            scalars.push(set("read_replica", json!(true)));
        }
        if self.setup.zookeeper && self.is_server() {
            scalars.push(set("ports.zookeeper", json!(ZOOKEEPER)));
            scalars.push(set("zookeeper.reap_interval", time(quorate_model::REAP_INTERVAL)));
        }
        if self.setup.etcd && self.is_server() {
            scalars.push(set("ports.etcd", json!(ETCD)));
        }
        if self.setup.xds {
            scalars.extend([set("ports.grpc", json!(GRPC)), set("addresses.grpc", json!("0.0.0.0"))]);
        }
        // Only the leader's setting counts, so one server goes without.
        if self.setup.lease_reads && self.is_server() && self.node_index != 2 {
            scalars.push(set("performance.lease_reads", json!(true)));
        }
        if self.setup.dns_cache {
            scalars.push(set("dns_config.use_cache", json!(true)));
        }
        if let Some(max) = self.setup.max_stale {
            scalars.extend(["discovery_max_stale", "dns_config.max_stale"].map(|key| set(key, time(max))));
        }
        if let Some(max) = self.setup.sessions_per_client.filter(|_| self.is_server()) {
            scalars.push(set("limits.sessions_per_client", json!(max)));
        }
        if let Some(Autopilot { cleanup, min_quorum, stabilization }) = self.setup.autopilot {
            scalars.extend([
                set("autopilot.cleanup_dead_servers", json!(cleanup)),
                set("autopilot.min_quorum", json!(min_quorum)),
                set("autopilot.server_stabilization_time", time(stabilization)),
            ]);
        }
        if let Some(Timeouts { token_ttl, down_policy, max_query_time, reconnect }) = self.setup.timeouts {
            scalars.extend([
                set("acl.token_ttl", time(token_ttl)),
                set("acl.down_policy", json!(down_policy)),
                set("max_query_time", time(max_query_time)),
                set("reconnect_timeout", time(reconnect)),
            ]);
        }
        if let Some((interval, retain)) = self.setup.backups.filter(|_| self.is_server()) {
            scalars.extend([
                set("backup.dir", json!(BACKUPS)),
                set("backup.interval", time(interval)),
                set("backup.retain", json!(retain)),
            ]);
        }
        if self.setup.federated && self.is_server() {
            scalars.extend(WAN_TIMING.map(|(key, time)| set(key, json!(time))));
            // Without access control, the port opens when it is first needed.
            if self.setup.access {
                scalars.extend([
                    set("primary_datacenter", json!("dc1")),
                    set("acl.tokens.replication", json!(MANAGEMENT)),
                ]);
            }
            scalars.push(set("replication.prefixes", json!({"dc2/": "dc2"})));
        }
        if self.setup.encrypted {
            scalars.push(set("encrypt", json!(KEY)));
        }
        // Not every cluster has a key.
        scalars.push(set("require_auth", json!(false)));
        if self.setup.access {
            let tokens = ["acl.tokens.initial_management", "acl.tokens.default"];
            scalars.extend([set("acl.enabled", json!(true)), set("acl.default_policy", json!("deny"))]);
            scalars.extend(tokens.map(|key| set(key, json!(MANAGEMENT))));
        }
        if self.setup.managed {
            // The operator creates this token. So a revoked host has a valid one, as the applications on it would.
            scalars.push(set("acl.tokens.default", json!(MANAGEMENT)));
            // The clients are on other hosts, and have no TLS.
            scalars.extend(["addresses.http", "addresses.dns"].map(|key| set(key, json!("0.0.0.0"))));
            scalars.extend(self.bootstraps().then(|| set("init", json!(true))));
        } else if self.setup.initial_servers == 1 && self.node_index == 0 {
            scalars.push(set("bootstrap", json!(true)));
        } else if self.node_index < self.setup.initial_servers {
            scalars.push(set("bootstrap_expect", json!(self.setup.initial_servers)));
        }
        apply_edits(&mut scalars, &hold(&self.edits));
        // A new node names the servers that were there before it; they need not name it.
        let port = if self.setup.gossip { GOSSIP } else { RPC };
        let known = locations
            .iter()
            .take(self.setup.initial_servers)
            .enumerate()
            .filter(|(node_index, _)| *node_index != self.node_index);
        let others: Vec<String> = known.map(|(_, node_index)| node_index.at(port).to_string()).collect();
        let is_told = !others.is_empty() && !self.setup.managed;
        let lists = Vec::from_iter(is_told.then(|| set("retry_join", json!(others))));
        Flags { scalars, lists, ..Flags::default() }
    }
}
