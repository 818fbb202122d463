//! HTTPS with certificates from `quorate tls`: the checks on both sides, and new certificates while clients are
//! connected.

use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc;
use std::time::Duration;
use std::{fs, thread};

use quorate_world::tls::issue::{Wanted, authority};
use serde_json::json;

use crate::support::{Agent, Cluster, HANG, free_port, program, stderr, stdout, value_of, wait_until};

/// A directory with an authority, and with certificates for a server and for people.
fn certificates() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    for args in [&["ca", "create"][..], &["cert", "create", "-server"], &["cert", "create", "-cli"]] {
        let made = Command::new(program()).current_dir(&dir).arg("tls").args(args).output().unwrap();
        assert!(made.status.success(), "{args:?}: {}", stderr(&made));
    }
    dir
}

/// Runs a command with these environment variables.
fn run(variables: &[(&str, &str)], args: &[&str]) -> Output {
    let mut command = Command::new(program());
    command.args(args).stdin(Stdio::null());
    for (name, value) in variables {
        command.env(name, value);
    }
    command.output().unwrap()
}

const CA: &str = "consul-agent-ca.pem";

fn path(dir: &Path, name: &str) -> String {
    dir.join(name).display().to_string()
}

#[test]
fn certificates_are_private_numbered_and_never_overwritten() {
    let dir = certificates();
    let mut names: Vec<String> =
        fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    assert_eq!(
        names,
        [
            "consul-agent-ca-key.pem",
            CA,
            "dc1-cli-consul-0-key.pem",
            "dc1-cli-consul-0.pem",
            "dc1-server-consul-0-key.pem",
            "dc1-server-consul-0.pem"
        ]
    );
    for name in &names {
        let mode = fs::metadata(dir.path().join(name)).unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "{name} is for nobody else to read");
    }
    let before = fs::read(dir.path().join(CA)).unwrap();
    let again = Command::new(program()).current_dir(&dir).args(["tls", "ca", "create"]).output().unwrap();
    assert_eq!(again.status.code(), Some(1));
    assert!(stderr(&again).contains("is there already"), "{}", stderr(&again));
    assert_eq!(fs::read(dir.path().join(CA)).unwrap(), before);
    // OpenSSL must accept the certificates, too.
    let checked = Command::new("openssl")
        .current_dir(&dir)
        .args(["verify", "-x509_strict", "-CAfile", CA, "dc1-server-consul-0.pem", "dc1-cli-consul-0.pem"])
        .output();
    if let Ok(checked) = checked {
        assert!(checked.status.success(), "{}{}", stdout(&checked), stderr(&checked));
    }
}

#[test]
fn only_who_shows_a_certificate_is_served_and_certificates_are_renewed_without_dropping_a_connection() {
    let (dir, other) = (certificates(), certificates());
    let used = tempfile::tempdir().unwrap();
    let copy = |from: &Path| {
        for (from_name, name) in
            [(CA, "ca.pem"), ("dc1-server-consul-0.pem", "a.pem"), ("dc1-server-consul-0-key.pem", "a.key")]
        {
            fs::copy(from.join(from_name), used.path().join(name)).unwrap();
        }
    };
    copy(dir.path());
    let port = free_port();
    let [ca, cert, key] = ["ca.pem", "a.pem", "a.key"].map(|name| path(used.path(), name));
    let hcl = format!(
        r#"ports {{ https = {port} }}
        tls {{ https {{ ca_file = "{ca}" cert_file = "{cert}" key_file = "{key}" verify_incoming = true }} }}"#
    );
    let file = used.path().join("agent.hcl");
    fs::write(&file, hcl).unwrap();
    let agent = Agent::start(&["-dev", "-ui", &format!("-config-file={}", file.display())]);

    let shows = |dir: &Path| -> Vec<(&'static str, String)> {
        vec![
            ("CONSUL_HTTP_ADDR", format!("https://127.0.0.1:{port}")),
            ("CONSUL_CACERT", path(dir, CA)),
            ("CONSUL_CLIENT_CERT", path(dir, "dc1-cli-consul-0.pem")),
            ("CONSUL_CLIENT_KEY", path(dir, "dc1-cli-consul-0-key.pem")),
        ]
    };
    let put = |variables: &[(&'static str, String)], change: &[(&str, &str)], value: &str| {
        let mut all: Vec<(&str, &str)> = variables.iter().map(|(name, value)| (*name, value.as_str())).collect();
        for (name, value) in change {
            all.retain(|(known, _)| known != name);
            // An empty variable counts as missing.
            all.push((name, value));
        }
        let done = run(&all, &["kv", "put", "k", value]);
        if done.status.success() { Ok(()) } else { Err(stderr(&done)) }
    };
    let ours = shows(dir.path());
    assert_eq!(put(&ours, &[], "1"), Ok(()));
    let plain = format!("127.0.0.1:{port}");
    assert_eq!(put(&ours, &[("CONSUL_HTTP_ADDR", &plain), ("CONSUL_HTTP_SSL", "true")], "2"), Ok(()));
    assert_eq!(put(&ours, &[("CONSUL_CACERT", ""), ("CONSUL_HTTP_SSL_VERIFY", "false")], "3"), Ok(()));
    assert_eq!(put(&ours, &[("CONSUL_TLS_SERVER_NAME", "server.dc1.consul")], "4"), Ok(()));
    let foreign = path(other.path(), CA);
    for (change, reason) in [
        (&[("CONSUL_TLS_SERVER_NAME", "server.dc2.consul")][..], "not valid for name"),
        (&[("CONSUL_CACERT", "")], "not signed by a trusted authority; a command needs CONSUL_CACERT"),
        (&[("CONSUL_CACERT", &foreign)], "certificate"),
        (&[("CONSUL_CLIENT_CERT", ""), ("CONSUL_CLIENT_KEY", "")], "it wants a certificate that it trusts"),
        (&[("CONSUL_CLIENT_KEY", "")], "belong together"),
        (&[("CONSUL_HTTP_ADDR", &plain)], ""),
    ] {
        let refused = put(&ours, change, "never").unwrap_err();
        assert!(refused.contains(reason), "{change:?}: {refused}");
    }
    assert_eq!(agent.get("/v1/kv/k?raw").text(), "4");

    // The flags have the same meaning as the variables.
    let flags = [
        format!("-http-addr=https://127.0.0.1:{port}"),
        format!("-ca-path={}", used.path().join("authorities").display()),
        format!("-client-cert={}", path(dir.path(), "dc1-cli-consul-0.pem")),
        format!("-client-key={}", path(dir.path(), "dc1-cli-consul-0-key.pem")),
        "-tls-server-name=localhost".into(),
    ];
    fs::create_dir(used.path().join("authorities")).unwrap();
    fs::copy(dir.path().join(CA), used.path().join("authorities/one.pem")).unwrap();
    let args: Vec<&str> = ["kv", "get"].into_iter().chain(flags.iter().map(String::as_str)).chain(["k"]).collect();
    let got = run(&[], &args);
    assert_eq!(stdout(&got).trim(), "4", "{}", stderr(&got));

    // Other programs must work, too.
    for (path_asked, expected) in [("/v1/kv/k?raw", "4"), ("/ui/", "<!doctype html>")] {
        let url = format!("https://localhost:{port}{path_asked}");
        let files: Vec<PathBuf> =
            [CA, "dc1-cli-consul-0.pem", "dc1-cli-consul-0-key.pem"].map(|name| dir.path().join(name)).into();
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--cacert"]).arg(&files[0]).arg("--cert").arg(&files[1]).arg("--key").arg(&files[2]).arg(url);
        if let Ok(response) = curl.output() {
            assert!(
                stdout(&response).to_lowercase().starts_with(expected),
                "{}{}",
                stdout(&response),
                stderr(&response)
            );
        }
    }

    // This connection stays open while all certificates change.
    let mut follower = Command::new(program());
    follower.args(["watch", "-type=events", "-prefix=k"]).stdout(Stdio::piped()).stderr(Stdio::inherit());
    let mut follower = follower.envs(ours.iter().map(|(name, value)| (*name, value))).spawn().unwrap();
    let (send, seen) = mpsc::channel();
    let lines = BufReader::new(follower.stdout.take().unwrap()).lines();
    thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| send.send(line)));
    // The stream begins with the changes after the connection, so write until one arrives.
    while seen.recv_timeout(Duration::from_millis(100)).is_err() {
        assert_eq!(put(&ours, &[], "5"), Ok(()));
    }
    copy(other.path());
    let reloaded = agent.run(&["reload"]);
    assert!(reloaded.status.success(), "{}", stderr(&reloaded));
    assert!(put(&ours, &[], "never").is_err(), "the old certificates open nothing any more");
    assert_eq!(put(&shows(other.path()), &[], "renewed"), Ok(()));
    let renewed = base64("renewed");
    while !seen.recv_timeout(HANG).expect("the stream goes on").contains(&renewed) {}
    follower.kill().unwrap();
    follower.wait().unwrap();

    // With an invalid file, the reload fails and the old certificates stay.
    fs::write(used.path().join("a.key"), "no key").unwrap();
    let refused = agent.run(&["reload"]);
    assert!(!refused.status.success() && stderr(&refused).contains("a.key"), "{}", stderr(&refused));
    assert_eq!(put(&shows(other.path()), &[], "again"), Ok(()));
}

#[test]
fn a_check_uses_the_certificates_of_its_agent_only_on_request() {
    let (dir, port) = (certificates(), free_port());
    let [ca, cert, key] =
        [CA, "dc1-server-consul-0.pem", "dc1-server-consul-0-key.pem"].map(|name| path(dir.path(), name));
    let file = path(dir.path(), "agent.hcl");
    let configure = |enabled: bool| {
        let hcl = format!(
            r#"ports {{ https = {port} }}
            tls {{ defaults {{ ca_file = "{ca}" cert_file = "{cert}" key_file = "{key}" verify_incoming = true }} }}
            check {{ name = "own" http = "https://localhost:{port}/v1/status/leader" interval = "1s" }}
            enable_agent_tls_for_checks = {enabled}"#
        );
        fs::write(&file, hcl).unwrap();
    };
    configure(false);
    let agent = Agent::start(&["-dev", "-config-file", &file]);
    let check = |field: &str| agent.get("/v1/agent/checks").json()["own"][field].to_string();
    wait_until("the check to refuse the certificate", || check("Output").contains("certificate"));
    configure(true);
    assert!(agent.run(&["reload"]).status.success());
    wait_until("the check to pass", || check("Status").contains("passing"));
}

fn base64(text: &str) -> String {
    use base64::Engine;
    base64::engine::general_purpose::STANDARD.encode(text)
}

#[test]
fn certificates_that_expire_are_in_the_log_and_in_the_metrics() {
    const DAY: u64 = 24 * 60 * 60;
    let dir = tempfile::tempdir().unwrap();
    let [ca, cert, key] = ["ca.pem", "own.pem", "own.key"].map(|name| path(dir.path(), name));
    let issue = |name: &str, seconds| {
        let life = Duration::from_secs(seconds);
        let wanted = Wanted { name: name.into(), names: Vec::new(), addresses: Vec::new(), uri: None, life };
        let issued = authority(&quorate::world::real::world(), wanted).unwrap();
        fs::write(dir.path().join(format!("{name}.pem")), issued.certificate).unwrap();
        fs::write(dir.path().join(format!("{name}.key")), issued.key).unwrap();
    };
    // Years from 2050 on have another encoding.
    issue("ca", 20_000 * DAY);
    issue("own", 10 * DAY);
    let tls = format!(r#"-hcl=tls {{ defaults {{ ca_file = "{ca}" cert_file = "{cert}" key_file = "{key}" }} }}"#);
    let agent = Agent::start(&["-dev", &tls]);
    let days = |kind: &str| {
        let metrics = agent.get("/v1/agent/metrics?format=prometheus").text();
        let line = metrics.lines().find(|line| line.starts_with(&format!("quorate_agent_tls_{kind}_expiry_seconds")));
        (line.unwrap().rsplit(' ').next().unwrap().parse::<f64>().unwrap() / DAY as f64).round()
    };
    let logged = |parts: &[&str]| agent.log().lines().any(|line| parts.iter().all(|part| line.contains(part)));
    assert_eq!((days("ca"), days("cert")), (20_000.0, 10.0));
    wait_until("the warning", || logged(&["WARN", "a certificate expires in", &cert]));
    assert!(!logged(&[&ca]), "{}", agent.log());

    issue("own", 90 * DAY);
    issue("ca", 2);
    assert_eq!(agent.put("/v1/agent/reload", "").status, 200);
    wait_until("the error", || logged(&["ERROR", "a CA certificate has expired", &ca]));
    assert_eq!((days("ca"), days("cert")), (0.0, 90.0));
}

#[test]
fn watches_and_remote_commands_need_no_http_port_and_get_no_more_rights() {
    const ROOT: &str = "10000000-0000-4000-8000-000000000001";
    let (dir, gossip) = (certificates(), free_port());
    let file = |name: &str| path(dir.path(), name);
    let start = |name: &str, server: bool| {
        let port = free_port();
        let watch = |key: &str, token: Option<&str>| {
            let line = format!("cat >> {}", file(&format!("{name}-{key}")));
            json!({"type": "key", "key": key, "token": token, "handler": line})
        };
        let mut config = json!({
            "node_name": name, "data_dir": file(name), "bind_addr": "127.0.0.1",
            "ports": {"http": -1, "https": port},
            "tls": {"https": {"ca_file": file(CA), "cert_file": file("dc1-server-consul-0.pem"),
                "key_file": file("dc1-server-consul-0-key.pem"), "verify_incoming": true}},
            "acl": {"enabled": true, "default_policy": "deny", "tokens": {"agent": ROOT}},
            "http_config": {"block_endpoints": ["/v1/kv/blocked"]},
            "disable_remote_exec": false,
            "watches": [watch("open", Some(ROOT)), watch("blocked", Some(ROOT)), watch("secret", None)],
        });
        if server {
            (config["server"], config["bootstrap"]) = (true.into(), true.into());
            config["acl"]["tokens"]["initial_management"] = ROOT.into();
        } else {
            config["retry_join"] = json!([format!("127.0.0.1:{gossip}")]);
        }
        let config_file = file(&format!("{name}.json"));
        fs::write(&config_file, config.to_string()).unwrap();
        let serf = format!("-serf-lan-port={}", if server { gossip } else { 0 });
        Agent::spawn_on(Command::new(program()), &[format!("-config-file={config_file}"), serf], port)
    };
    let command = |agent: &Agent, args: &[&str]| {
        let variables = [
            ("CONSUL_HTTP_ADDR", &*format!("https://{}", agent.http)),
            ("CONSUL_HTTP_TOKEN", ROOT),
            ("CONSUL_CACERT", &file(CA)),
            ("CONSUL_CLIENT_CERT", &file("dc1-cli-consul-0.pem")),
            ("CONSUL_CLIENT_KEY", &file("dc1-cli-consul-0-key.pem")),
        ];
        run(&variables, args)
    };
    let server = start("s1", true);
    wait_until("the server", || command(&server, &["kv", "put", "secret", "1"]).status.success());
    let mut client = start("c1", false);
    wait_until("the client agent", || command(&client, &["kv", "put", "open", "1"]).status.success());

    for (name, agent) in [("s1", &server), ("c1", &client)] {
        // A query that has failed during the start is repeated at once.
        assert!(command(agent, &["reload"]).status.success());
        let last = || {
            let results = fs::read_to_string(file(&format!("{name}-open"))).unwrap_or_default();
            results.lines().last().and_then(|line| serde_json::from_str(line).ok()).map(|pair| value_of(&pair))
        };
        wait_until("the first result", || last().is_some());
        assert!(command(agent, &["kv", "put", "open", name]).status.success());
        wait_until("the change", || last() == Some(name.into()));
        for (key, reason) in [("blocked", "block_endpoints"), ("secret", "Permission denied")] {
            let refused = |line: &str| line.contains("a watch gets no answer") && line.contains(reason);
            wait_until(reason, || agent.log().lines().any(refused));
            assert!(!Path::new(&file(&format!("{name}-{key}"))).exists(), "{name} has read {key}");
        }
    }
    wait_until("both agents to run a command", || {
        let printed = stdout(&command(&server, &["exec", "-wait=2s", "echo here"]));
        printed.contains("s1: here") && printed.contains("c1: here")
    });
    // The open queries of the watches do not hold up the end.
    assert_eq!(client.stop(), Some(0));
}

#[test]
fn a_reload_without_an_authority_is_refused_and_opens_nothing() {
    let (dir, port) = (certificates(), free_port());
    let authorities = tempfile::tempdir().unwrap();
    fs::copy(dir.path().join(CA), authorities.path().join(CA)).unwrap();
    let [ca, cert, key] = [CA, "dc1-server-consul-0.pem", "dc1-server-consul-0-key.pem"].map(|it| path(dir.path(), it));
    let hcl = format!(
        r#"-hcl=ports {{ https = {port} }}
        tls {{ https {{ ca_path = {:?} cert_file = "{cert}" key_file = "{key}" verify_incoming = true }} }}"#,
        authorities.path()
    );
    let agent = Agent::start(&["-dev", &hcl]);
    fs::remove_file(authorities.path().join(CA)).unwrap();
    let refusal = stderr(&agent.run(&["reload"]));
    assert!(refusal.contains("no CAs found"), "{refusal}");
    let address = format!("https://127.0.0.1:{port}");
    assert!(!run(&[("CONSUL_HTTP_ADDR", &address), ("CONSUL_CACERT", &ca)], &["kv", "put", "k"]).status.success());
}

#[test]
fn an_agent_that_verifies_the_names_of_servers_speaks_to_none_without_tls() {
    let (dir, cluster) = (certificates(), Cluster::dev(&[]));
    let hcl = format!("-hcl=ca_file = {:?} verify_server_hostname = true", dir.path().join(CA));
    let client = cluster.spawn_host("c1", &["-log-level=debug", &hcl]);
    wait_until("the refusal", || client.log().contains("it does not encrypt"));
}
