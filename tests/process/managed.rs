//! The settings that `init` and `join_token` imply or refuse. `tests/run readme` runs a cluster with them.

use std::fs;
use std::process::Command;

use quorate::config::{Config, Flags};
use quorate::world::real;

use crate::support::{Agent, free_port, program, quorate, stderr, stdout, wait_until};

fn load(settings: &str) -> Result<Config, String> {
    let dir = tempfile::tempdir().unwrap();
    let data_dir = format!("data_dir = {}", serde_json::json!(dir.path()));
    let flags = Flags { hcl: vec![data_dir, settings.into()], ..Flags::default() };
    real::block_on(async |world| Config::load(&world, &flags).await).unwrap().map_err(|error| error.to_string())
}

#[test]
fn plain_http_and_dns_stay_on_loopback() {
    for (setting, expected) in [
        ("", "[127.0.0.1:8500] [127.0.0.1:8600] [0.0.0.0:8501]"),
        ("client_addr = \"0.0.0.0\"", "[127.0.0.1:8500] [127.0.0.1:8600] [0.0.0.0:8501]"),
        ("client_addr = \"127.0.0.2\"", "[127.0.0.2:8500] [127.0.0.2:8600] [127.0.0.2:8501]"),
        ("bind_addr = \"192.0.2.1\"", "[127.0.0.1:8500] [127.0.0.1:8600] [127.0.0.1:8501, 192.0.2.1:8501]"),
    ] {
        let config = load(&format!("init = true\n{setting}")).unwrap();
        assert_eq!(format!("{:?} {:?} {:?}", config.http_addrs(), config.dns_addrs(), config.https_addrs()), expected);
        assert!(config.etcd.unwrap().tls.is_some() && config.zookeeper.unwrap().tls.is_some());
        assert_eq!(config.warnings, [""; 0]);
    }
}

#[test]
fn defaults_can_be_turned_off() {
    let config = load("init = true\nports { etcd = -1, zookeeper = -1 }\nbackup { dir = \"\" }").unwrap();
    assert!(config.etcd.is_none() && config.zookeeper.is_none() && config.backup.is_none());
    assert_eq!(config.warnings, [""; 0]);
}

#[test]
fn a_conflict_names_its_key_and_no_secret() {
    for (settings, words) in [
        ("init = true\nbootstrap_expect = 3", "bootstrap_expect: init or the join token makes this 0"),
        (
            "init = true\nverify_server_hostname = false",
            "verify_server_hostname: init or the join token makes this true",
        ),
        ("init = true\nacl { enabled = false }", "acl.enabled: "),
        ("init = true\nca_path = \"/etc/ssl\"", "nodes trust only the cluster's CA"),
        ("init = true\nencrypt = \"SECRET\"", "the cluster provides the gossip key"),
        ("init = true\njoin_token = \"SECRET\"", "cannot be set together with init"),
        ("join_token = \"SECRET\"", "is not a join token"),
        ("join_token = \"quorate-join-SECRET\"", "incomplete or damaged"),
        ("absent_host_ttl = \"1h\"", "needs init or a join token"),
        ("join_token_file = \"/missing\"", "cannot read /missing"),
    ] {
        let message = load(settings).unwrap_err();
        assert!(message.contains(words) && !message.contains("SECRET"), "{message}");
    }
}

#[test]
fn an_empty_variable_starts_no_open_agent() {
    let dir = tempfile::tempdir().unwrap();
    let mut agent = Command::new(program());
    // Without this port, an agent that accepts the variable ends too.
    agent.args(["agent", "-bind=127.0.0.1", "-serf-lan-port=-1", "-data-dir"]).arg(dir.path());
    let output = agent.env("QUORATE_JOIN_TOKEN", "").output().unwrap();
    assert!(stderr(&output).contains("QUORATE_JOIN_TOKEN: join_token: is empty"), "{output:?}");
}

#[test]
fn prepared_secrets_survive_a_second_run_and_create_their_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let read = |name: &str| fs::read_to_string(path(name)).unwrap();
    let port = free_port();
    let address = format!("-address=127.0.0.1:{port}");
    let prepare = |ttl: &str| quorate(&["join-token", "prepare", &address, ttl, &path("secrets")]);
    assert_eq!(stdout(&prepare("-ttl=1h")).matches("Saved").count(), 5);
    let token = read("secrets/client-token");
    fs::remove_file(path("secrets/client-token")).unwrap();
    assert_eq!(stdout(&prepare("-ttl=1h")).matches("Saved").count(), 1);
    assert_eq!(read("secrets/client-token"), token);
    assert!(stderr(&prepare("-ttl=2h")).contains("name another directory"));
    assert!(stderr(&prepare("-ttl=0s")).contains("above 0s"));
    #[cfg(unix)]
    for file in fs::read_dir(path("secrets")).unwrap() {
        assert_eq!(std::os::unix::fs::MetadataExt::mode(&file.unwrap().metadata().unwrap()) & 0o077, 0);
    }

    let ports = format!("-hcl=ports {{ server = {port}, https = -1, etcd = -1, zookeeper = -1, serf_wan = -1 }}");
    let agent =
        Agent::spawn(&["-init-file", &path("secrets/init-file"), "-bind=127.0.0.1", "-data-dir", &path("d"), &ports]);
    wait_until("admin.env", || dir.path().join("d/admin.env").exists());
    assert_eq!(read("d/tls/ca.pem"), read("secrets/ca.pem"));
    let tokens = stdout(&agent.run(&["join-token", "list", "-token", &read("secrets/admin-token")]));
    assert_eq!(tokens.matches("unlimited").count(), 2, "{tokens}");

    // A host that has joined needs no token, whatever has taken its place.
    fs::write(path("spent"), b"\xff\0shredded").unwrap();
    for spent in [format!("join_token_file = {:?}", path("spent")), "join_token = \"used\"".into()] {
        let config = load(&format!("data_dir = {:?}\n{spent}", path("d"))).unwrap();
        assert!(config.warnings.concat().contains("starts without the token"), "{:?}", config.warnings);
    }

    fs::write(path("secrets/admin-token"), "rotated").unwrap();
    assert!(prepare("-ttl=1h").status.success());
    fs::remove_file(path("secrets/init-file")).unwrap();
    assert!(stderr(&prepare("-ttl=1h")).contains("of an earlier cluster"));
    assert_eq!(read("secrets/admin-token"), "rotated");
}
