//! The flags of `quorate agent`, as a table. Each flag sets one key of the configuration, and has the type of this key.

use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Command, FromArgMatches};
use serde_json::{Map, Value};

use crate::cli::argv::truth;
use quorate_agent::config::keys::{self, Kind};
use quorate_agent::config::raw::Format;
use quorate_agent::config::{FlagValue, Flags};

#[derive(Debug, Clone)]
pub struct AgentFlags(pub Flags);

struct AgentFlagSpec {
    /// With one dash.
    name: &'static str,
    /// The configuration key.
    key: &'static str,
    /// One line of help. A flag without help is accepted but not shown, because its key has no effect yet.
    help: Option<&'static str>,
}

const fn flag(name: &'static str, key: &'static str, help: &'static str) -> AgentFlagSpec {
    AgentFlagSpec { name, key, help: Some(help) }
}

const fn hidden(name: &'static str, key: &'static str) -> AgentFlagSpec {
    AgentFlagSpec { name, key, help: None }
}

#[rustfmt::skip]
static TABLE: &[AgentFlagSpec] = &[
    flag("-advertise", "advertise_addr", "The address at which other nodes reach this agent"),
    flag("-advertise-wan", "advertise_addr_wan", "The address that other datacenters use [default: -advertise]"),
    flag("-allow-write-http-from", "http_config.allow_write_http_from", "A network whose clients may write by HTTP; can be repeated [default: all]"),
    flag("-alt-domain", "alt_domain", "A second domain for DNS names"),
    flag("-await-restore", "await_restore", "In a new cluster, serve no client until a backup is restored"),
    flag("-bind", "bind_addr", "The address to listen on for other nodes"),
    flag("-bootstrap", "bootstrap", "Bootstrap a single-server cluster, unless this server has data"),
    flag("-bootstrap-expect", "bootstrap_expect", "Bootstrap a cluster once this many servers have joined, unless they have data"),
    flag("-client", "client_addr", "The addresses to listen on for clients [default: 127.0.0.1]"),
    flag("-data-dir", "data_dir", "The directory in which the agent stores its data"),
    flag("-datacenter", "datacenter", "The datacenter's name [default: dc1]"),
    flag("-default-query-time", "default_query_time", "How long a blocking query (long poll) waits without ?wait= [default: 5m]"),
    flag("-dns-port", "ports.dns", "The port for DNS; -1 turns it off [default: 8600]"),
    flag("-domain", "domain", "The domain of all DNS names [default: consul]"),
    flag("-encrypt", "encrypt", "The encryption key that all agents of the datacenter share, from quorate keygen"),
    flag("-grpc-port", "ports.grpc", "The port at which gRPC clients and Envoy discover services (xDS) [default: -1]"),
    flag("-grpc-tls-port", "ports.grpc_tls", "Like -grpc-port, with TLS [default: -1]"),
    flag("-http-port", "ports.http", "The port for HTTP; -1 turns it off [default: 8500]"),
    flag("-https-port", "ports.https", "The port for HTTPS; -1 turns it off [default: -1]"),
    flag("-init", "init", "Bootstrap a secure cluster, unless this server has data; writes admin.env into -data-dir"),
    flag("-init-file", "init_file", "Like -init, but take the secrets from this file, from quorate join-token prepare"),
    flag("-init-from", "init_from", "Like -init, but reuse the CA in this backup, to rebuild a cluster whose servers are lost"),
    flag("-init-identity", "init_identity", "The file with the secret key that decrypts the backup of -init-from"),
    flag("-join", "start_join", "The same as -retry-join; can be repeated"),
    flag("-join-token", "join_token", "Join a cluster with this token, from quorate join-token create [env: QUORATE_JOIN_TOKEN]"),
    flag("-join-token-file", "join_token_file", "Like -join-token, but read the token from this file"),
    flag("-log-json", "log_json", "Log in JSON"),
    flag("-log-level", "log_level", "trace, debug, info, warn or error [default: info]"),
    flag("-max-query-time", "max_query_time", "The longest wait of a blocking query [default: 10m]"),
    flag("-node", "node_name", "The node's name [default: the host's name]"),
    flag("-node-id", "node_id", "The node's id, a UUID [default: a random UUID]"),
    flag("-node-meta", "node_meta", "Metadata of the node, as key:value; can be repeated"),
    flag("-pid-file", "pid_file", "A file for the process id"),
    flag("-read-replica", "read_replica", "Store all data and serve requests, but never vote in Raft"),
    flag("-recursor", "recursors", "An upstream DNS server for other domains; can be repeated"),
    flag("-rejoin", "rejoin_after_leave", "Join again after the node has left the cluster"),
    flag("-require-auth", "require_auth", "Refuse to start unless agents must authenticate by key or certificate"),
    flag("-retry-interval", "retry_interval", "The time between two attempts to join [default: 30s]"),
    flag("-retry-join", "retry_join", "The address of a node to join, retried until it responds; can be repeated"),
    flag("-retry-join-wan", "retry_join_wan", "Like -retry-join, for a server of another datacenter"),
    flag("-retry-max", "retry_max", "Exit with 1 after this many attempts to join; 0 never gives up"),
    flag("-serf-lan-port", "ports.serf_lan", "The port for gossip (membership and failure detection) [default: 8301]"),
    flag("-serf-wan-port", "ports.serf_wan", "A server's port for traffic between datacenters [default: 8302]"),
    flag("-server", "server", "Run a server, which stores data and votes in Raft, instead of a client agent"),
    flag("-server-port", "ports.server", "The port for Raft and requests between agents [default: 8300]"),
    flag("-ui", "ui_config.enabled", "Serve the web UI"),
    flag("-ui-content-path", "ui_config.content_path", "The path of the web UI [default: /ui/]"),
    flag("-ui-dir", "ui_config.dir", "Read the web UI from this directory"),
    hidden("-auto-reload-config", "auto_reload_config"),
    hidden("-check_output_max_size", "check_output_max_size"),
    hidden("-disable-host-node-id", "disable_host_node_id"),
    hidden("-disable-keyring-file", "disable_keyring_file"),
    hidden("-enable-local-script-checks", "enable_local_script_checks"),
    hidden("-enable-script-checks", "enable_script_checks"),
    hidden("-join-wan", "start_join_wan"),
    flag("-log-file", "log_file", "Also write the log to this file"),
    flag("-log-rotate-bytes", "log_rotate_bytes", "Begin a new log file at this size [default: no limit]"),
    flag("-log-rotate-duration", "log_rotate_duration", "Begin a new log file after this time [default: 24h]"),
    flag("-log-rotate-max-files", "log_rotate_max_files", "Keep this many old log files, or none with -1 [default: all]"),
    hidden("-non-voting-server", "non_voting_server"),
    hidden("-primary-gateway", "primary_gateways"),
    hidden("-protocol", "protocol"),
    hidden("-raft-protocol", "raft_protocol"),
    hidden("-retry-interval-wan", "retry_interval_wan"),
    hidden("-retry-max-wan", "retry_max_wan"),
    hidden("-segment", "segment"),
    hidden("-serf-lan-allowed-cidrs", "serf_lan_allowed_cidrs"),
    hidden("-serf-lan-bind", "serf_lan"),
    hidden("-serf-wan-allowed-cidrs", "serf_wan_allowed_cidrs"),
    hidden("-serf-wan-bind", "serf_wan"),
    flag("-syslog", "enable_syslog", "Also send the log to syslog"),
];

impl AgentFlagSpec {
    fn kind(&self) -> Kind {
        keys::find(self.key).expect("a test looks up every flag's key").kind
    }

    /// Without the dash.
    fn long(&self) -> &'static str {
        &self.name[1..]
    }

    fn arg(&self) -> Arg {
        let arg = Arg::new(self.long()).long(self.long()).help(self.help).hide(self.help.is_none());
        match self.kind() {
            Kind::Bool => switch(arg),
            Kind::Number => {
                arg.value_name("NUMBER").value_parser(clap::value_parser!(i64)).allow_negative_numbers(true)
            }
            Kind::Duration => arg.value_name("DURATION"),
            Kind::Labels | Kind::Durations => arg.value_name("KEY:VALUE").action(ArgAction::Append).value_parser(label),
            Kind::Texts => arg.value_name("STRING").action(ArgAction::Append),
            Kind::Text | Kind::Section | Kind::Services | Kind::Checks | Kind::Watches | Kind::Any => {
                arg.value_name("STRING")
            }
        }
    }

    fn value(&self, typed: &ArgMatches) -> Option<Value> {
        let name = self.long();
        Some(match self.kind() {
            Kind::Bool => (*typed.get_one::<bool>(name)?).into(),
            Kind::Number => (*typed.get_one::<i64>(name)?).into(),
            Kind::Labels | Kind::Durations => {
                Value::Object(Map::from_iter(typed.get_many::<(String, Value)>(name)?.cloned()))
            }
            Kind::Texts => typed.get_many::<String>(name)?.cloned().collect::<Vec<_>>().into(),
            _ => typed.get_one::<String>(name)?.clone().into(),
        })
    }
}

/// `-server`, `-server=true`, `-server=false`: a flag can also turn off what a file turns on.
fn switch(arg: Arg) -> Arg {
    arg.value_name("true|false")
        .num_args(0..=1)
        .require_equals(true)
        .default_missing_value("true")
        .value_parser(truth)
        .hide_possible_values(true)
}

/// The value of `-config-format`.
pub fn format(text: &str) -> Result<Format, &'static str> {
    match text {
        "json" => Ok(Format::Json),
        "hcl" => Ok(Format::Hcl),
        _ => Err("use json or hcl"),
    }
}

fn label(text: &str) -> Result<(String, Value), String> {
    match text.split_once(':') {
        Some((name, value)) if !name.is_empty() => Ok((name.into(), value.into())),
        _ => Err("use KEY:VALUE".into()),
    }
}

impl clap::Args for AgentFlags {
    fn augment_args(command: Command) -> Command {
        let extra = [
            Arg::new("dev")
                .long("dev")
                .action(ArgAction::SetTrue)
                .help("Run one server in memory; all data is lost when the server stops"),
            Arg::new("config-file")
                .long("config-file")
                // One argument for files and directories, because their order decides which value wins.
                .visible_alias("config-dir")
                .value_name("PATH")
                .action(ArgAction::Append)
                .value_parser(clap::value_parser!(PathBuf))
                .help("A configuration file, or a directory of such files; can be repeated, and later values win"),
            Arg::new("config-format")
                .long("config-format")
                .value_name("json|hcl")
                .value_parser(format)
                .help("The format of the configuration files [default: by file extension]"),
            Arg::new("hcl")
                .long("hcl")
                .value_name("STRING")
                .action(ArgAction::Append)
                .help("Configuration in HCL that overrides everything else; can be repeated"),
        ];
        let mut all: Vec<Arg> = extra.into_iter().chain(TABLE.iter().map(AgentFlagSpec::arg)).collect();
        all.sort_by(|a, b| a.get_id().cmp(b.get_id()));
        command.args(all)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for AgentFlags {
    fn from_arg_matches(typed: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Flags {
            dev: typed.get_flag("dev"),
            paths: typed.get_many("config-file").into_iter().flatten().cloned().collect(),
            format: typed.get_one("config-format").copied(),
            hcl: typed.get_many("hcl").into_iter().flatten().cloned().collect(),
            ..Flags::default()
        };
        for flag in TABLE {
            if let Some(value) = flag.value(typed) {
                let layer = if flag.kind() == Kind::Texts { &mut flags.lists } else { &mut flags.scalars };
                layer.push(FlagValue { flag: flag.name, key: flag.key, value });
            }
        }
        Ok(AgentFlags(flags))
    }

    fn update_from_arg_matches(&mut self, _: &ArgMatches) -> Result<(), clap::Error> {
        Err(clap::Error::raw(ErrorKind::InvalidSubcommand, "flags are read once"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flag_sets_a_key_that_exists() {
        for flag in TABLE {
            assert!(keys::find(flag.key).is_some(), "{} sets {}", flag.name, flag.key);
            assert!(flag.name.starts_with('-'));
        }
    }

    #[test]
    fn a_flag_is_shown_only_if_its_key_has_an_effect() {
        for flag in TABLE {
            let used = keys::find(flag.key).unwrap().fate == keys::Fate::Used;
            assert!(used || flag.help.is_none(), "{} promises what does not exist", flag.name);
        }
    }
}
