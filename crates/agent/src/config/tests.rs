//! Tests of combined sources, and of errors in them.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use serde_json::{Value, json};

use super::advertise::{AddressChoice, AddressFacts, choose_address};
use super::raw::Format;
use super::{Config, FlagValue, Flags, LogLevel};
use crate::error::{Error, Result};
use crate::world::{BoxListener, BoxStream, Interface, MemoryDisk, Network, OpenMode, World, real};

/// A machine with a name and network interfaces.
struct Machine(Vec<(&'static str, &'static str)>);

#[async_trait]
impl Network for Machine {
    async fn listen(&self, _: SocketAddr) -> io::Result<BoxListener> {
        Err(io::ErrorKind::Unsupported.into())
    }
    async fn connect(&self, _: SocketAddr) -> io::Result<BoxStream> {
        Err(io::ErrorKind::Unsupported.into())
    }
    async fn resolve(&self, _: &str) -> io::Result<Vec<IpAddr>> {
        Err(io::ErrorKind::Unsupported.into())
    }
    fn interfaces(&self) -> io::Result<Vec<Interface>> {
        Ok(interfaces_of(&self.0))
    }
    fn host_name(&self) -> String {
        "machine-1".into()
    }
}

fn interfaces_of(list: &[(&str, &str)]) -> Vec<Interface> {
    list.iter().map(|(name, addr)| Interface { name: (*name).into(), addr: addr.parse().unwrap() }).collect()
}

/// Loads a configuration from files and flags.
pub(super) fn load(files: &[(&str, &str)], flags: &Flags) -> Result<Config> {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let disk = MemoryDisk::default();
        let machine = Machine(vec![("lo", "127.0.0.1"), ("eth0", "10.0.0.5"), ("eth1", "203.0.113.9")]);
        let world = World { net: Arc::new(machine), disk: Arc::new(disk), ..real::world() };
        for (path, text) in files {
            let file = world.disk.open(Path::new(path), OpenMode::Create).await.unwrap();
            file.write_at(0, text.as_bytes().to_vec()).await.unwrap();
        }
        Config::load(&world, flags).await
    })
}

/// Loads files in this order. The data directory is `/d`, unless a file sets another one.
pub(super) fn load_files(files: &[(&str, &str)]) -> Result<Config> {
    let paths = files.iter().map(|(path, _)| path.into()).collect();
    load(files, &Flags { paths, lists: vec![scalar("-data-dir", "data_dir", json!("/d"))], ..Flags::default() })
}

pub(super) fn scalar(flag: &'static str, key: &'static str, value: Value) -> FlagValue {
    FlagValue { flag, key, value }
}

pub(super) fn message(outcome: Result<Config>) -> String {
    match outcome {
        Err(Error::Operator(message)) => message,
        other => panic!("expected an error for the operator, got {other:?}"),
    }
}

#[test]
fn later_sources_win_maps_overlay_and_lists_append() {
    let files = [
        (
            "/c/base.json",
            r#"{"data_dir": "/d", "node_name": "base", "ports": {"http": 1, "dns": 2}, "retry_join": ["b"],
            "node_meta": {"rack": "1", "disk": "ssd"}}"#,
        ),
        ("/dir/a.json", r#"{"node_name": "a", "ports": {"dns": 3}, "retry_join": ["c"], "node_meta": {"rack": "2"}}"#),
        ("/dir/b.hcl", "node_name = \"b\"\nretry_join = [\"d\"]\nports { server = 4 }\nserver = true"),
    ];
    let flags = Flags {
        paths: vec!["/c/base.json".into(), "/dir".into()],
        lists: vec![scalar("-retry-join", "retry_join", json!(["a"]))],
        scalars: vec![scalar("-http-port", "ports.http", json!(9)), scalar("-node", "node_name", json!("flag"))],
        hcl: vec!["node_name = \"fragment\"\nretry_join = [\"e\"]".into()],
        ..Flags::default()
    };
    let config = load(&files, &flags).unwrap();
    assert_eq!(config.node_name, "fragment");
    assert_eq!(config.join.retry_join, ["a", "b", "c", "d", "e"]);
    assert_eq!((config.ports.http, config.ports.dns, config.ports.server), (Some(9), Some(3), Some(4)));
    let meta: Vec<_> = config.node_meta.iter().map(|(k, v)| format!("{k}={v}")).collect();
    assert_eq!(meta, ["disk=ssd", "rack=2"]);
    assert!(config.server);
    assert_eq!(config.warnings, Vec::<String>::new());
}

#[test]
fn files_come_in_the_order_given_and_a_directory_in_that_of_its_names() {
    let one = ("/z.json", r#"{"node_name": "z"}"#);
    let two = ("/a.json", r#"{"node_name": "a"}"#);
    assert_eq!(load_files(&[one, two]).unwrap().node_name, "a");
    assert_eq!(load_files(&[two, one]).unwrap().node_name, "z");
    let files = [("/dir/2.json", r#"{"node_name": "two"}"#), ("/dir/10.json", r#"{"node_name": "ten"}"#)];
    let flags = Flags { dev: true, paths: vec!["/dir".into()], ..Flags::default() };
    assert_eq!(load(&files, &flags).unwrap().node_name, "two", "names are compared as texts");
}

#[test]
fn what_is_no_configuration_in_a_directory_is_skipped_with_a_warning() {
    let files = [("/dir/README", "hello"), ("/dir/a.json", "{}")];
    let flags = Flags { dev: true, paths: vec!["/dir".into()], ..Flags::default() };
    let config = load(&files, &flags).unwrap();
    assert_eq!(config.warnings, ["/dir/README: skipped, its name ends neither in .json nor in .hcl"]);
    let every = Flags { format: Some(Format::Json), ..flags };
    assert!(message(load(&files, &every)).starts_with("/dir/README: not JSON"));
}

#[test]
fn of_a_key_written_twice_in_json_the_last_counts_and_null_says_nothing() {
    let config = load_files(&[("/a.json", r#"{"node_name": "x", "node_name": "y", "server": null}"#)]).unwrap();
    assert_eq!((config.node_name.as_str(), config.server), ("y", false));
    assert_eq!(
        config.warnings,
        [r#"/a.json: "node_name" has several values, and the last one counts: remove the others"#]
    );
}

#[test]
fn repeated_keys_combine_as_if_they_were_in_several_files() {
    let json = r#"{"acl": {"enabled": true}, "acl": {"enable_key_list_policy": true}, "acl": null,
        "retry_join": ["a"], "retry_join": "b", "node_meta": {"a": "1"}, "node_meta": {"A": "2"},
        "audit": {"enabled": true}, "audit": {"sink": {"file": {"path": "audit"}}},
        "service": {"name": "a", "checks": [{"ttl": "1s"}], "Checks": [{"ttl": "2s"}]},
        "service": {"name": "b", "meta": {"a_b": "1", "ab": "2"}}}"#;
    let hcl = r#"acl { enabled = true } acl = [{ enable_key_list_policy = true }]
        retry_join = "a" retry_join = "b" node_meta { a = "1" } Node_Meta { A = "2" }
        audit { enabled = true } audit { sink "file" { path = "audit" } }
        services { name = "a" checks { ttl = "1s" } checks = [{ ttl = "2s" }] }
        services = [{ name = "b" meta { a_b = "1" ab = "2" } }]"#;
    for file in [("/a.json", json), ("/a.hcl", hcl)] {
        let config = load_files(&[file]).unwrap();
        assert!(config.acl.enabled && config.acl.key_lists && config.audit.is_some(), "{file:?}");
        assert_eq!(config.join.retry_join, ["a", "b"]);
        assert_eq!(json!(config.node_meta), json!({"a": "1", "A": "2"}));
        let services: Vec<_> =
            config.services.iter().map(|one| (&*one.name, one.checks.len(), one.meta.len())).collect();
        assert_eq!(services, [("a", 2, 0), ("b", 0, 2)]);
        assert!(config.warnings.iter().all(|text| text.contains("the servers' value counts")), "{:?}", config.warnings);
    }
}

#[test]
fn no_part_of_a_file_is_dropped_silently() {
    for (text, reason) in [
        ("/* off\nacl { enabled = true }", "*/, is missing"),
        ("acl = true acl { enabled = false }", "acl: is there several times"),
        (r#"{"acl": {"enabeld": true}, "acl": {}}"#, "unknown key \"acl.enabeld\""),
        (r#"{"check": {"args": ["a"], "Args": ["b"]}}"#, "check.args: is there several times"),
        (r#"{"service": {"check": {"ttl": "1s"}, "check": {"ttl": "2s"}}}"#, "Check must be an object"),
    ] {
        let refusal = message(load_files(&[("/a.hcl", text)]));
        assert!(refusal.contains(reason), "{text}: {refusal}");
    }
    for (text, reason) in [
        ("acl { enabled = true } ACL { Enabled = false }", "\"acl.enabled\" has several values"),
        (r#"service { name = "a" port = 1 Port = 2 }"#, "\"service.port\" has several values"),
        (r#"acl_default_policy = "deny" acl { default_policy = "allow" }"#, "\"acl_default_policy\" has no effect"),
    ] {
        let warnings = load_files(&[("/a.hcl", text)]).unwrap().warnings;
        assert!(warnings.concat().contains(reason), "{text}: {warnings:?}");
    }
}

#[test]
fn defaults_are_consuls_except_for_the_faster_failover() {
    let config = load_files(&[]).unwrap();
    assert_eq!(config.node_name, "machine-1");
    assert_eq!(config.datacenter, "dc1");
    assert_eq!(config.http_addrs(), ["127.0.0.1:8500".parse().unwrap()]);
    assert_eq!(config.dns_addrs(), ["127.0.0.1:8600".parse().unwrap()]);
    assert_eq!((config.ports.https, config.ports.grpc, config.ports.serf_wan), (None, None, Some(8302)));
    assert_eq!(config.limits.kv_max_value_size, 512 * 1024);
    assert_eq!((config.performance.raft_multiplier, config.log_segment_bytes), (1, 32 << 20));
    assert_eq!((config.default_query_time.as_secs(), config.max_query_time.as_secs()), (300, 600));
    assert!(!config.server && !config.bootstrap && !config.pretty_json && config.leave_on_terminate);
    assert_eq!(config.log_level, LogLevel::Info);
}

#[test]
fn dev_is_one_server_in_memory_whatever_files_say_of_data() {
    let files = [("/a.json", r#"{"data_dir": "/d", "log_level": "WARN"}"#)];
    let config = load(&files, &Flags { dev: true, paths: vec!["/a.json".into()], ..Flags::default() }).unwrap();
    assert!(config.dev && config.server && config.bootstrap && config.pretty_json);
    assert_eq!((config.data_dir.as_ref(), config.log_level), (None, LogLevel::Warn));
    assert_eq!(advertised(&config, &[]).unwrap().to_string(), "127.0.0.1");
    assert!(config.skip_leave_on_interrupt && !config.leave_on_terminate);
}

#[test]
fn templates_and_lists_of_addresses_are_read() {
    let text = r#"{"bind_addr": "{{ GetInterfaceIP \"eth1\" }}", "client_addr": "{{ GetPrivateIP }} 127.0.0.1  ::1",
        "addresses": {"dns": "192.0.2.1"}, "ports": {"http": -1}}"#;
    let config = load_files(&[("/a.json", text)]).unwrap();
    assert_eq!(config.bind_addr.unwrap().to_string(), "203.0.113.9");
    let clients: Vec<_> = config.client_addr.iter().map(IpAddr::to_string).collect();
    assert_eq!(clients, ["10.0.0.5", "127.0.0.1", "::1"]);
    assert_eq!(config.dns_addrs(), ["192.0.2.1:8600".parse().unwrap()]);
    assert_eq!(config.http_addrs(), [], "-1 switches a port off");
}

#[test]
fn a_host_keeps_its_address_and_chooses_again_only_if_the_choice_is_plain() {
    use super::advertise::{AddressChoice, AddressFacts, choose_address};
    let read =
        |text: &str| interfaces_of(&Vec::from_iter(text.split_whitespace().map(|one| one.split_once('=').unwrap())));
    let (any, six, named) = ("{}", r#"{"bind_addr": "::"}"#, r#"{"advertise_addr": "192.0.2.7"}"#);
    // The configuration, the last address, the addresses now, whether it has peers on other machines, and the choice.
    let table = [
        (any, "", "eth0=203.0.113.5 eth1=10.0.0.5", true, "10.0.0.5"),
        (any, "", "eth0=10.0.0.5 docker0=172.17.0.1", true, "refuse"),
        (named, "eth0=10.0.0.5", "eth0=10.0.0.5", true, "192.0.2.7"),
        (named, "", "lo=127.0.0.1", true, "192.0.2.7"),
        // Docker was installed, or the interface has another name.
        (any, "eth0=203.0.113.5", "eth0=203.0.113.5 docker0=172.17.0.1", false, "203.0.113.5"),
        (any, "eth0=10.0.0.5", "ens3=10.0.0.5 docker0=172.17.0.1", true, "10.0.0.5"),
        // The address is gone.
        (any, "eth0=10.0.0.5", "eth0=10.0.0.6 docker0=172.17.0.1", true, "10.0.0.6"),
        (any, "eth0=10.0.0.5", "eth0=10.0.0.6 eth0=10.0.0.7", true, "refuse"),
        (any, "eth0=10.0.0.5", "docker0=172.17.0.1", true, "wait"),
        (any, "eth0=10.0.0.5", "docker0=172.17.0.1", false, "refuse"),
        (any, "eth0=10.0.0.5", "eth0=203.0.113.5", true, "wait"),
        // There is no network.
        (any, "", "lo=127.0.0.1 eth0=169.254.3.4", true, "wait"),
        (any, "eth0=10.0.0.5", "lo=127.0.0.1", true, "wait"),
        (any, "", "lo=127.0.0.1", false, "127.0.0.1"),
        (any, "eth0=10.0.0.5", "lo=127.0.0.1", false, "127.0.0.1"),
        // IPv6 counts only if the host listens on it.
        (six, "eth0=2001:db8::5", "eth0=2001:db8::5 eth0=2001:db8::6", true, "2001:db8::5"),
        (any, "eth0=2001:db8::5", "eth0=2001:db8::5 eth0=10.0.0.5", true, "10.0.0.5"),
        (any, "", "eth0=2001:db8::5", true, "wait"),
    ];
    for (config, last, now, has_remote_peers, expected) in table {
        let (config, previous, interfaces) = (load_files(&[("/a.json", config)]).unwrap(), read(last), read(now));
        let facts = AddressFacts { interfaces: &interfaces, previous: previous.first(), has_remote_peers };
        let choice = match choose_address(&config, facts) {
            AddressChoice::Use(address) => address.to_string(),
            AddressChoice::Wait(reason) if reason.contains("-advertise") => "wait".into(),
            AddressChoice::Refuse(reason) if reason.contains("-advertise") => "refuse".into(),
            without_cure => panic!("{without_cure:?}"),
        };
        assert_eq!(choice, expected, "{facts:?}");
    }
}

#[test]
fn a_host_that_advertises_ipv6_listens_on_it() {
    let bind = |text| load_files(&[("/a.json", text)]).unwrap().bind_addr.map(|address| address.to_string());
    assert_eq!(bind(r#"{"advertise_addr": "fd00::1"}"#).unwrap(), "::");
    assert_eq!(bind(r#"{"advertise_addr": "fd00::1", "bind_addr": "10.0.0.5"}"#).unwrap(), "10.0.0.5");
    assert_eq!(bind(r#"{"advertise_addr": "10.0.0.5"}"#), None);
}

/// The address that a new node chooses, or why it cannot.
fn advertised(config: &Config, interfaces: &[Interface]) -> Result<std::net::IpAddr, String> {
    match choose_address(config, AddressFacts { interfaces, previous: None, has_remote_peers: false }) {
        AddressChoice::Use(address) => Ok(address),
        AddressChoice::Wait(reason) | AddressChoice::Refuse(reason) => Err(reason),
    }
}

#[test]
fn the_advertised_address_is_the_only_one_or_an_error_that_names_the_candidates() {
    let config = load_files(&[]).unwrap();
    let advertise = |list: &[(&str, &str)]| advertised(&config, &interfaces_of(list)).map(|addr| addr.to_string());
    assert_eq!(advertise(&[("lo", "127.0.0.1"), ("eth0", "10.0.0.5"), ("eth1", "203.0.113.9")]).unwrap(), "10.0.0.5");
    assert_eq!(advertise(&[("lo", "127.0.0.1"), ("eth1", "203.0.113.9"), ("eth1", "fe80::1")]).unwrap(), "203.0.113.9");
    assert_eq!(advertise(&[("lo", "127.0.0.1")]).unwrap(), "127.0.0.1");
    let two = advertise(&[("eth0", "10.0.0.5"), ("eth1", "192.168.1.2")]).unwrap_err();
    let expected = "this machine has several addresses: 10.0.0.5 (eth0), 192.168.1.2 (eth1); set bind_addr or advertise_addr (-bind, -advertise) to one";
    assert_eq!(two, expected);
    let six = load_files(&[("/a.json", r#"{"bind_addr": "::"}"#)]).unwrap();
    let both = interfaces_of(&[("lo", "::1"), ("eth0", "10.0.0.5"), ("eth0", "fe80::1"), ("eth0", "2001:db8::5")]);
    assert_eq!(advertised(&six, &both).unwrap().to_string(), "2001:db8::5");
    assert_eq!(advertised(&config, &both).unwrap().to_string(), "10.0.0.5");
    let bound = load_files(&[("/a.json", r#"{"bind_addr": "0.0.0.0", "advertise_addr": "192.168.1.2"}"#)]).unwrap();
    assert_eq!(
        advertised(&bound, &interfaces_of(&[("a", "10.0.0.1"), ("b", "10.0.0.2")])).unwrap().to_string(),
        "192.168.1.2"
    );
}

#[test]
fn keys_without_effect_are_told_once_with_a_sentence() {
    let text = r#"{"ui_dir": "/opt", "raft_protocol": 3, "enable_syslog": true, "ports": {"rpc": 8400, "https": -1, "grpc": 8502},
        "xds": {"update_max_per_second": 5}, "connect": {"enabled": true}, "peering": {"enabled": false}, "segments": null, "version": "1.2",
        "acl": {"enabled": true, "default_policy": "allow", "tokens": {}}, "disable_update_check": true,
        "services": [{"name": "web"}], "check": {"name": "disk", "ttl": "10s"}, "watches": [{"type": "nodes"}]}"#;
    let again = ("/b.json", r#"{"version": "1.2"}"#);
    let warnings = load_files(&[("/a.json", text), again]).unwrap().warnings.join("\n");
    for (key, part) in [
        ("ui_dir", "\"ui_dir\" is called ui_config.dir now"),
        ("ports.rpc", "\"ports.rpc\" has no effect: old key, replaced by ports.http"),
        ("xds", "\"xds\" has no effect: updates are not rationed"),
        ("version", "/b.json: \"version\" has no effect"),
    ] {
        assert_eq!(warnings.matches(part).count(), 1, "{key}: {warnings}");
    }
    for silent in [
        "ports.grpc",
        "raft_protocol",
        "connect",
        "enable_syslog",
        "services",
        "\"check\"",
        "watches",
        "peering",
        "segments",
        "disable_update_check",
        "ports.https",
        "default_policy",
        "tokens",
    ] {
        assert!(!warnings.contains(silent), "asks for what is so anyway: {warnings}");
    }
}

#[test]
fn a_mesh_setting_that_cannot_be_honoured_turns_the_mesh_off() {
    let entry =
        |name: &str| format!("config_entries {{ bootstrap {{ kind = \"service-defaults\" name = \"{name}\" }} }}");
    let config = load_files(&[("/a.hcl", &entry("a")), ("/b.hcl", &entry("b"))]).unwrap();
    assert_eq!((config.mesh.enabled, config.mesh.bootstrap.len(), config.warnings.len()), (true, 2, 0));
    for text in [
        r#"connect { ca_provider = "vault" }"#,
        r#"default_intention_policy = "denied""#,
        r#"config_entries { bootstrap { kind = "service-intentions" name = "*" sources { name = "*" action = "no" } } }"#,
    ] {
        let config = load_files(&[("/a.hcl", text)]).unwrap();
        assert!(!config.mesh.enabled && config.warnings[0].contains("the service mesh is off"), "{text}");
    }
}

#[test]
fn values_mean_what_they_mean_in_consul() {
    let text = r#"{"ports": {"http": 8501.0}, "node_name": "büro", "encrypt": "a2tra2tra2tra2tra2traw==\n",
        "limits": {"http_max_conns_per_client": -1}, "retry_max": -1, "acl": {"token_ttl": "0s"}, "session_ttl_min": "0s",
        "connect": {"ca_config": {"private_key_bits": "384"}}, "node_meta": {"a b": "c"},
        "services": [{"name": "a", "port": 80.0, "weights": {"passing": 5}}, {"name": "b", "weights": {"warning": 2}},
            {"name": "c", "weights": {"passing": 5, "warning": 0}}]}"#;
    let config = load_files(&[("/a.json", text)]).unwrap();
    assert_eq!((config.ports.http, config.node_name.as_str(), config.join.retry_max), (Some(8501), "büro", 0));
    assert_eq!(config.limits.http_max_conns_per_client, crate::limits::HTTP_CONNECTIONS);
    assert_eq!((config.acl.token_ttl, config.session_ttl_min), (Duration::ZERO, crate::limits::SESSION_TTL_MIN));
    assert_eq!(config.mesh.authority.unwrap().settings().unwrap().key_bits, Some(384));
    let weights =
        Vec::from_iter(config.services.iter().map(|service| (service.weights.passing, service.weights.warning)));
    assert_eq!(weights, [(5, 1), (1, 2), (5, 0)]);
    assert!(config.warnings.iter().any(|warning| warning.contains("the Meta key \"a b\"")), "{:?}", config.warnings);
}

#[test]
fn a_ca_config_stops_only_a_server_that_consul_would_not_run_either() {
    let load = |server: bool, enabled: &str, field: &str| {
        load_files(&[("/a.hcl", &format!("server = {server} connect {{ {enabled} ca_config {{ {field} }} }}"))])
    };
    let is_off = |config: Config| !config.mesh.enabled && config.warnings.concat().contains("the service mesh is off");
    for field in [r#"private_key_type = "rsa""#, "private_key_bits = 521", "disable_cross_signing = true"] {
        assert!(is_off(load(true, "enabled = true", field).unwrap()), "{field}");
    }
    for field in [r#"leaf_cert_ttl = "soon""#, r#"cluster_id = "one""#] {
        assert!(message(load(true, "enabled = true", field)).contains("connect: ca_config: "), "{field}");
        for (server, enabled) in
            [(false, "enabled = true"), (true, ""), (true, r#"enabled = true ca_provider = "vault""#)]
        {
            assert!(is_off(load(server, enabled, field).unwrap()), "{server} {enabled} {field}");
        }
    }
}

#[test]
fn a_service_file_that_consul_refuses_gets_a_warning() {
    let load = |rest: &str| load_files(&[("/a.json", &format!(r#"{{"service": {{"name": "a", {rest}}}}}"#))]);
    for (rest, said) in [
        (r#""weights": {"passing": 0}"#, r#"service "a": the passing weight 0 counts as 1"#),
        (r#""connect": {"sidecar_service": {"weights": {"passing": 0}}}"#, "the passing weight 0 counts as 1"),
        (r#""meta": {"": "x"}"#, r#"service "a": Meta has an empty key"#),
    ] {
        let config = load(rest).unwrap();
        assert!(config.warnings.concat().contains(said), "{:?}", config.warnings);
        let weights = &config.services.last().unwrap().weights;
        assert_eq!(weights.passing, 1, "{rest}");
    }
    assert!(message(load(r#""meta": {"": "x", "a.b": "x"}"#)).contains(r#"the Meta key "a.b""#));
}

#[test]
fn the_web_page_is_switched_on_and_placed_as_in_consul() {
    let ui = |text: &str| load_files(&[("/a.json", text)]).map(|config| config.ui.map(|ui| (ui.content_path, ui.dir)));
    let on = |path: &str, dir: Option<&str>| Some((path.to_string(), dir.map(Into::into)));
    assert_eq!(ui("{}").unwrap(), None);
    assert_eq!(ui(r#"{"ui": true}"#).unwrap(), on("/ui/", None));
    assert_eq!(ui(r#"{"ui_dir": "/srv/page"}"#).unwrap(), on("/ui/", Some("/srv/page")), "a directory switches it on");
    let placed = r#"{"ui_config": {"enabled": true, "content_path": "ops/store"}}"#;
    assert_eq!(ui(placed).unwrap(), on("/ops/store/", None));
    for bad in ["/", "/v1/", "/v1/ui", "/a b/", "/a//b/", "../"] {
        let text = format!(r#"{{"ui_config": {{"enabled": true, "content_path": "{bad}"}}}}"#);
        let said = ui(&text).unwrap_err().to_string();
        assert!(said.contains("ui_config.content_path"), "{bad}: {said}");
    }
}

#[test]
fn keys_of_protection_with_harmless_values_are_no_reason_to_refuse() {
    for text in [
        r#"{"encrypt": "pUqJrVyVRj5jsiYEkM/tFQ==", "encrypt_verify_incoming": true}"#,
        r#"{"encrypt": "", "verify_incoming": false, "serf_lan_allowed_cidrs": [], "auto_encrypt": {"tls": false}}"#,
        r#"{"tls": {"defaults": {"ca_file": "ca.pem", "verify_incoming": false}, "https": {"verify_incoming": true}}}"#,
        r#"{"encrypt": "pUqJrVyVRj5jsiYEkM/tFQ==", "auto_encrypt": {"tls": true}}"#,
        r#"{"ca_file": "ca.pem", "cert_file": "a.pem", "key_file": "a.key", "tls_min_version": "TLSv1_2"}"#,
        r#"{"auto_encrypt": {"allow_tls": true}, "default_intention_policy": "deny", "audit": {"enabled": false}}"#,
    ] {
        load_files(&[("/a.json", text)]).unwrap_or_else(|error| panic!("{text}: {error}"));
    }
}

#[test]
fn certificates_are_those_of_their_kind_or_of_all() {
    let text = r#"{"ports": {"https": 8501}, "verify_server_hostname": true, "tls": {
        "defaults": {"ca_file": "ca.pem", "cert_file": "a.pem", "key_file": "a.key", "verify_incoming": true, "verify_outgoing": true},
        "https": {"cert_file": "web.pem", "key_file": "web.key", "verify_incoming": false, "tls_min_version": "TLSv1_3"}}}"#;
    let config = load_files(&[("/a.json", text)]).unwrap();
    let shown = |one: &super::Certificates| (one.cert_file.clone().unwrap(), one.ca_file.clone().unwrap());
    assert_eq!(shown(&config.tls.https), ("web.pem".into(), "ca.pem".into()));
    assert_eq!(shown(&config.tls.internal_rpc), ("a.pem".into(), "ca.pem".into()));
    let wants =
        |one: &super::Certificates| [one.verify_incoming, one.verify_outgoing, one.verify_server_hostname, one.newest];
    assert!(!wants(&config.tls.https)[0]);
    assert_eq!(wants(&config.tls.internal_rpc), [true, true, true, false]);
    assert!(config.tls.https.newest && config.https_addrs().len() == 1);

    for (text, reason) in [
        (r#"{"cert_file": "a.pem"}"#, "cert_file: a certificate needs its key"),
        (r#"{"key_file": "a.key"}"#, "key_file: a key needs its certificate"),
        (r#"{"verify_outgoing": true}"#, "verify_outgoing: say whose certificates to believe"),
        (r#"{"verify_incoming": true, "ca_file": "ca.pem"}"#, "verify_incoming: this node must show a certificate too"),
        (r#"{"tls_min_version": "SSLv3"}"#, "is no version of TLS"),
        (r#"{"auto_encrypt": {"tls": true}}"#, "auto_encrypt.tls: this agent could not tell a server"),
    ] {
        let said = message(load_files(&[("/a.json", text)]));
        assert!(said.contains(reason), "{text}: {said}");
    }
    let useless = load_files(&[("/a.json", r#"{"ports": {"https": 8501}}"#)]).unwrap();
    assert!(useless.https_addrs().is_empty() && useless.warnings.join("\n").contains("HTTPS needs a certificate"));
}

#[test]
fn old_names_of_keys_count_as_the_new_ones() {
    let text = r#"{"serf_lan_bind": "10.0.0.1", "recursor": "10.0.0.2", "recursors": ["10.0.0.3"], "acl_ttl": "1m",
        "acl": {"token_ttl": "2m", "tokens": {"master": "a"}}}"#;
    let config = load_files(&[("/a.json", text)]).unwrap();
    let written = |key: &str| config.written.get(key).cloned();
    assert_eq!(written("serf_lan"), Some(json!("10.0.0.1")));
    assert_eq!(written("recursors"), Some(json!(["10.0.0.2", "10.0.0.3"])));
    assert_eq!(written("acl.token_ttl"), Some(json!("2m")), "beside the old name the new one counts");
    assert_eq!(written("acl.tokens.initial_management"), Some(json!("a")));
    let warnings = config.warnings.join("\n");
    assert!(warnings.contains("\"acl.tokens.master\" is called acl.tokens.initial_management now"), "{warnings}");
    for key in super::keys::all() {
        if let super::keys::Fate::Old(path) = key.fate {
            let new = super::keys::find(path).unwrap_or_else(|| panic!("{}: {path} is no key", key.path));
            assert!(!matches!(new.fate, super::keys::Fate::Old(_)), "{path} is old as well");
        }
    }
}

#[test]
fn an_empty_file_says_nothing() {
    for text in ["", " \n", "# a comment\n"] {
        assert!(load_files(&[("/a.hcl", text)]).is_ok(), "{text:?}");
    }
    assert!(load_files(&[("/a.json", "")]).is_ok());
    assert!(load_files(&[("/a.json", "\n")]).is_ok());
}

#[test]
fn doubtful_numbers_of_servers_are_told() {
    let warned = |expect: u32, part: &str| {
        let text = format!(r#"{{"server": true, "bootstrap_expect": {expect}}}"#);
        let config = load_files(&[("/a.json", &text)]).unwrap();
        assert_eq!(config.bootstrap, expect == 1);
        assert!(config.warnings.join("\n").contains(part), "{:?}", config.warnings);
    };
    warned(1, "starts a cluster alone, as with bootstrap");
    warned(2, "if one of two servers fails, there are no writes");
    warned(4, "an even number tolerates no more failures than 3 servers");
    warned(3, "");
}

#[test]
fn a_cluster_of_three_keeps_three_unless_told_otherwise() {
    let read = |text| load_files(&[("/a.hcl", text)]).unwrap().autopilot;
    let three = read("server = true\nbootstrap_expect = 3");
    assert_eq!((three.min_quorum, three.cleanup_dead_servers), (3, true));
    assert_eq!(three.server_stabilization_time, Duration::from_secs(10));
    assert_eq!(read("server = true\nbootstrap_expect = 5").min_quorum, 3, "three of five work on when two are gone");
    assert_eq!(read("server = true\nbootstrap_expect = 1").min_quorum, 0);
    let chosen = "autopilot {\n min_quorum = 1\n server_stabilization_time = \"0s\"\n cleanup_dead_servers = false\n}";
    let chosen = read(&format!("server = true\nbootstrap_expect = 3\n{chosen}"));
    assert_eq!((chosen.min_quorum, chosen.cleanup_dead_servers), (1, false));
    assert_eq!(chosen.server_stabilization_time, Duration::ZERO);
}

#[test]
fn a_read_replica_begins_no_cluster() {
    let text = r#"{"server": true, "bootstrap_expect": 3, "non_voting_server": true}"#;
    let config = load_files(&[("/a.json", text)]).unwrap();
    assert!(config.read_replica && !config.bootstrap && config.bootstrap_expect == 0);
    let [renamed, joins] = &config.warnings[..] else { panic!("{:?}", config.warnings) };
    assert_eq!(joins, "/a.json: bootstrap_expect has no effect: a read replica joins a cluster");
    assert_eq!(renamed, "/a.json: \"non_voting_server\" is called read_replica now");
}

#[test]
fn each_bad_input_is_told_with_its_source_key_and_cure() {
    for (text, expected) in [
        (r#"{"datacentre": "x"}"#, "/a.json: unknown key \"datacentre\" (did you mean \"datacenter\"?)"),
        (
            r#"{"zzzzzz": 1, "ports": {"htpp": 1}}"#,
            "/a.json: unknown key \"zzzzzz\"; unknown key \"ports.htpp\" (did you mean \"ports.http\"?)",
        ),
        (r#"{"server": "yes"}"#, "/a.json: server: must be true or false, not \"yes\""),
        (r#"{"ports": 8500}"#, "/a.json: ports: must be an object, not 8500"),
        (r#"{"ports": {"http": "8500"}}"#, "/a.json: ports.http: must be a whole number, not \"8500\""),
        (r#"{"ports": {"http": 1.5}}"#, "/a.json: ports.http: must be a whole number, not 1.5"),
        (
            r#"{"ports": {"http": 99999}}"#,
            "/a.json: ports.http: 99999 is not a port: use 1 to 65535, or -1 to turn it off",
        ),
        (r#"{"retry_join": [1]}"#, "/a.json: retry_join: must be a list of strings, not [1]"),
        (r#"{"node_meta": {"a": 1}}"#, "/a.json: node_meta: must be a map from names to strings, not {\"a\":1}"),
        (r#"{"max_query_time": 10}"#, "/a.json: max_query_time: must be a duration such as \"10s\", not 10"),
        (
            r#"{"max_query_time": "10"}"#,
            "/a.json: max_query_time: \"10\" has no unit: write 10s for seconds or 10ms for milliseconds",
        ),
        (
            r#"{"retry_interval": "1d"}"#,
            "/a.json: retry_interval: \"1d\" has the unknown unit \"d\": use h, m, s, ms, us or ns",
        ),
        (
            r#"{"dns_config": {"service_ttl": {"*": "long"}}}"#,
            "/a.json: dns_config.service_ttl: invalid duration \"long\": write it like 10s, 1h30m or 300ms",
        ),
        (r#"{"encrypt": "secret"}"#, "/a.json: encrypt: is not a key: a key has 16, 24 or 32 bytes, in base64"),
        (r#"{"acl": {"enabld": true}}"#, "/a.json: unknown key \"acl.enabld\" (did you mean \"acl.enabled\"?)"),
        (r#"{"retry_interval": "-1s"}"#, "/a.json: retry_interval: -1s must be above 0"),
        (r#"{"default_query_time": "20m"}"#, "/a.json: default_query_time: is longer than max_query_time"),
        (r#"{"bind_addr": "nowhere"}"#, "/a.json: bind_addr: \"nowhere\" is not an IP address"),
        (r#"{"bind_addr": "10.0.0.1 10.0.0.2"}"#, "/a.json: bind_addr: \"10.0.0.1 10.0.0.2\" is more than one address"),
        (
            r#"{"client_addr": "unix:///s"}"#,
            "/a.json: client_addr: unix:///s: only addresses.http and addresses.https take a Unix socket",
        ),
        (
            r#"{"bind_addr": "{{ GetPublicIP }}"}"#,
            "/a.json: bind_addr: GetPublicIP: no network card has such an address; there are lo, eth0, eth1",
        ),
        (
            r#"{"bind_addr": "{{ GetInterfaceIP \"eth9\" }}"}"#,
            "/a.json: bind_addr: GetInterfaceIP: no network card has such an address; there are lo, eth0, eth1",
        ),
        (r#"{"bind_addr": "{{ `10.0.0.1`"}"#, "/a.json: bind_addr: a template lacks the closing }}"),
        (
            r#"{"node_name": "it's"}"#,
            "/a.json: node_name: \"it's\": a node name has 1 to 128 bytes, without quotes or control characters",
        ),
        (
            r#"{"server": true, "connect": {"enabled": true, "ca_config": {"leaf_cert_ttl": "1s"}}}"#,
            "/a.json: connect: ca_config: LeafCertTTL must be between 1h and 8760h",
        ),
        (r#"{"node_id": "7"}"#, "/a.json: node_id: \"7\" is not a UUID"),
        (r#"{"datacenter": "a.b"}"#, "/a.json: datacenter: \"a.b\": a datacenter has letters, digits, '-' and '_'"),
        (
            r#"{"log_level": "loud"}"#,
            "/a.json: log_level: \"loud\" is not a log level: use trace, debug, info, warn or error",
        ),
        (
            r#"{"performance": {"raft_multiplier": 11}}"#,
            "/a.json: performance.raft_multiplier: 11 is not between 1 and 10",
        ),
        (
            r#"{"limits": {"kv_max_value_size": 5000000}}"#,
            "/a.json: limits.kv_max_value_size: 5000000 is not between 1 and 4194304",
        ),
        (
            r#"{"raft_logstore": {"wal": {"segment_size_mb": 4}}}"#,
            "/a.json: raft_logstore.wal.segment_size_mb: 4 is not between 8 and 256",
        ),
        (
            r#"{"bootstrap_expect": 3}"#,
            "/a.json: bootstrap_expect: only a server can start a cluster: set server as well (-server)",
        ),
        (
            r#"{"bootstrap": true}"#,
            "/a.json: bootstrap: only a server can start a cluster: set server as well (-server)",
        ),
        (
            r#"{"server": true, "bootstrap": true, "bootstrap_expect": 3}"#,
            "/a.json: bootstrap_expect: cannot be set together with bootstrap: the first waits for others, the second does not",
        ),
        (r#"{"read_replica": true}"#, "/a.json: read_replica: only a server can be one: set server too (-server)"),
        (
            r#"{"server": true, "bootstrap": true, "read_replica": true}"#,
            "/a.json: read_replica: a cluster cannot begin with a server that has no vote",
        ),
        ("[]", "/a.json: a configuration is an object: { \"key\": value }"),
        ("{\"a\"", "/a.json: not JSON: EOF while parsing an object at line 1 column 4"),
    ] {
        assert_eq!(message(load_files(&[("/a.json", text)])), expected, "{text}");
    }
}

#[test]
fn sources_that_cannot_be_read_are_named() {
    assert!(message(load_files(&[("/a.hcl", "a = ")])).starts_with("/a.hcl: not HCL"));
    let format = message(load_files(&[("/consul.conf", "{}")]));
    assert_eq!(format, "/consul.conf: cannot tell its format: name it .json or .hcl, or give -config-format");
    let missing = Flags { dev: true, paths: vec!["/none.json".into()], ..Flags::default() };
    assert!(message(load(&[], &missing)).starts_with("cannot read the configuration /none.json"));
    let nowhere = message(load(&[], &Flags::default()));
    assert!(nowhere.starts_with("data_dir is not set: name a directory with -data-dir DIR"), "{nowhere}");
    let flag = Flags { dev: true, scalars: vec![scalar("-http-port", "ports.http", json!(-2))], ..Flags::default() };
    assert!(message(load(&[], &flag)).starts_with("-http-port: ports.http: -2 is not a port"));
    let fragment = Flags { dev: true, hcl: vec!["nod_name = 1".into()], ..Flags::default() };
    assert_eq!(message(load(&[], &fragment)), "-hcl: unknown key \"nod_name\" (did you mean \"node_name\"?)");
}

#[test]
fn a_file_beyond_its_bound_is_refused() {
    let text = format!("{{\"node_name\": \"{}\"}}", "x".repeat(crate::limits::MAX_CONFIG_FILE as usize));
    let refused = message(load_files(&[("/a.json", &text)]));
    assert_eq!(refused, "cannot read the configuration /a.json: larger than 16 MiB");
}

#[test]
fn a_second_reading_tells_what_changed() {
    let read = |text| load_files(&[("/a.json", text)]).unwrap();
    let mut old = read(r#"{"log_level": "info", "ports": {"http": 1}, "node_name": "a"}"#);
    let new = read(r#"{"log_level": "debug", "ports": {"http": 2}, "node_name": "a", "enable_debug": true}"#);
    let changed: Vec<String> = old.changed_keys(&new).into_iter().collect();
    assert_eq!(changed, ["enable_debug", "log_level", "ports.http"]);
    old.take_over(&new);
    assert_eq!(old.log_level, LogLevel::Debug);
    assert!(!old.changed_keys(&new).contains("log_level"));
    let spelled_out = read(r#"{"node_name": "a", "ports": {"http": 8500}, "enable_debug": false}"#);
    assert!(read(r#"{"node_name": "a"}"#).changed_keys(&spelled_out).is_empty());
}

#[test]
fn hcl_blocks_and_durations_mean_what_json_means() {
    let hcl = "server = true\nports {\n  http = 1\n}\nports {\n  dns = -1\n}\nmax_query_time = \"1m30s\"\ndefault_query_time = \"1m\"";
    let config = load_files(&[("/a.hcl", hcl)]).unwrap();
    assert_eq!((config.server, config.ports.http, config.ports.dns), (true, Some(1), None));
    assert_eq!(config.max_query_time, Duration::from_secs(90));
}

proptest::proptest! {
    /// Every file gives a configuration or an error, and never a panic.
    #[test]
    fn no_file_panics(text in "\\{(\"(ports|server|acl|node_meta|bind_addr|retry_join)\": ?(null|true|-?[0-9]{1,20}|\"[{ }a-zGIP0-9.:\\[\\]]{0,20}\"|\\[\\]|\\{\\}),?){0,4}\\}") {
        let _ = load_files(&[("/a.json", &text)]);
        let _ = load_files(&[("/a.hcl", &text)]);
    }
}

#[test]
fn access_control_is_read_also_by_its_old_names() {
    let acl = |text: &str| load_files(&[("/a.json", text)]).map(|config| config.acl);
    assert!(!acl("{}").unwrap().enabled);
    let now = acl(r#"{"acl": {"enabled": true, "default_policy": "deny", "tokens": {"initial_management": "a"}}}"#);
    let then = acl(r#"{"acl_datacenter": "dc1", "acl_master_token": "a", "acl_default_policy": "deny"}"#);
    assert_eq!(now.unwrap(), then.unwrap());
    let said = acl(r#"{"acl": {"enabled": true, "default_policy": "dney"}}"#).unwrap_err().to_string();
    assert!(said.contains("acl.default_policy: \"dney\" is neither"), "{said}");
}

#[test]
fn a_schedule_of_backups_is_honoured_or_refused() {
    let read = |text: &str| load_files(&[("/c.hcl", text)]);
    assert_eq!(read("server = true").unwrap().backup, None);
    let schedule = read("server = true\nbackup { dir = \"/b\" }").unwrap().backup.unwrap();
    assert_eq!((schedule.dir, schedule.interval.as_secs(), schedule.retain), ("/b".into(), 3600, 30));
    for (server, keys, refusal) in [
        (false, r#"dir = "/b""#, "backup.dir: only servers write backups"),
        (true, r#"recipients = ["age1"]"#, "backup.recipients: needs backup.dir"),
        (true, r#"dir = "/b", recipients = []"#, "backup.recipients: names no recipient"),
        (true, r#"dir = "/b", recipients = """#, "backup.recipients: recipient 1 is empty"),
        (true, r#"dir = "/b", recipients = ["age1"]"#, "backup.recipients: recipient 1 is not a public key"),
        (true, "retain = 3", "backup.retain: needs backup.dir"),
        (true, r#"dir = "/d/backups""#, "backup.dir: is inside data_dir"),
        (true, r#"dir = "/b", retain = 0"#, "backup.retain: 0 is not between 1 and"),
        (true, r#"dir = "/b", interval = "10ms""#, "backup.interval: must be at least 1s"),
    ] {
        let value = message(read(&format!("server = {server}\nbackup {{ {keys} }}")));
        assert!(value.contains(refusal), "{value}");
    }
    let dev = Flags { dev: true, hcl: vec![r#"backup { dir = "/b" }"#.into()], ..Flags::default() };
    assert!(message(load(&[], &dev)).contains("-dev stores nothing"));
}

#[test]
fn an_audit_log_says_where_it_is_written() {
    let audit = |text: &str| load_files(&[("/a.hcl", text)]).map(|config| config.audit);
    let kept = "rotate_bytes = 1000 rotate_duration = \"1h\" rotate_max_files = 3";
    let file = format!(r#"audit {{ enabled = true sink "log" {{ type = "file" path = "/var/log/a.json" {kept} }} }}"#);
    let log = audit(&file).unwrap().unwrap();
    assert_eq!(
        (log.path.to_str().unwrap(), log.bytes, log.age.as_secs(), log.files),
        ("/var/log/a.json", 1000, 3600, 3)
    );
    assert_eq!(audit("audit { enabled = false }").unwrap(), None);
    for (text, reason) in [
        ("audit { enabled = true }", "needs one sink"),
        (r#"audit { enabled = true sink "a" { type = "syslog" path = "a" } }"#, "type = \"file\""),
        (r#"audit { enabled = true sink "a" { } }"#, "needs a path"),
    ] {
        let said = audit(text).unwrap_err().to_string();
        assert!(said.contains(reason), "{said}");
    }
}

#[test]
fn wan_addresses_that_cannot_be_used_are_warnings_and_wrong_prefixes_are_errors() {
    let server = |hcl: &str| load_files(&[("/a.hcl", &format!("server = true\nbind_addr = \"10.0.0.5\"\n{hcl}"))]);
    for hcl in [
        r#"advertise_addr_wan = "host.name""#,
        r#"advertise_addr_wan = "0.0.0.0""#,
        r#"advertise_addr_wan_ipv4 = "::1""#,
    ] {
        let config = server(hcl).unwrap();
        assert!(
            config.wan.advertise.is_empty() && config.warnings.iter().any(|text| text.contains("advertise_addr_wan")),
            "{hcl}"
        );
    }
    let primary = server(r#"primary_datacenter = "DC1""#).unwrap();
    assert!(primary.replication.is_primary && !primary.wan.open && !server("").unwrap().replication.is_primary);
    for (prefixes, more, cause) in [
        (r#""/a" = "dc2""#, "", "the beginning of keys"),
        (r#""a/" = "dc2", "a/b" = "dc3""#, "", "only one source"),
        (r#""a/" = "dc 2""#, "", "only letters"),
        (r#""a/" = "dc2""#, "ports { serf_wan = -1 }", "ports.serf_wan"),
    ] {
        let error = message(server(&format!("replication {{ prefixes = {{ {prefixes} }} }}\n{more}")));
        assert!(error.contains(cause), "{error}");
    }
}
