//! Files and settings as operators bring them.

use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use serde_json::json;

use crate::support::cluster::local;
use crate::support::{
    Agent, Cluster, free_port, program, program_after, quorate, stderr, stdout, wait_until, web_server,
};

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn files_from_windows_with_comments_or_from_a_pipe_are_read() {
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str, bytes: &[u8]| {
        std::fs::write(dir.path().join(name), bytes).unwrap();
        dir.path().join(name).display().to_string()
    };
    let acl = r#""acl": {"enabled": true, "default_policy": "deny", "tokens": {"initial_management": "root",},},"#;
    let lenient = r#""node_name": "", "check_update_interval": "0s", "limits": {"http_max_conns_per_client": 17000},"#;
    let tls = r#""tls": {"defaults": {"tls_min_version": "TLS_AUTO"}}"#;
    let config = file("c.json", &utf16(&format!("{{ // ours\r\n{acl}\r\n{lenient}{tls}}}")));
    let agent = Agent::start(&["-dev", "-config-file", &config]);
    let token = format!("-token-file={}", file("token", "\u{feff}root\r\n".as_bytes()));
    let keys = format!("@{}", file("keys", &utf16(r#"[{"key": "a", "value": "MQ=="},]"#)));
    let rules = format!("@{}", file("rules", "\u{feff}{\"key\": {\"a\": {\"policy\": \"read\"},}}".as_bytes()));
    let encoded = format!("@{}", file("encoded", &utf16("Mw==\r\n")));
    let service = file("s.json", br#"{"service": {"name": "shop", "meta": {"canary": "", "wait": "0s"}}}"#);
    for command in [
        &["kv", "import", &token, &keys][..],
        &["acl", "policy", "create", &token, "-name=p", "-rules", &rules],
        &["services", "register", &token, &service],
        &["kv", "put", &token, "-base64", "encoded", &encoded],
        &["kv", "put", &token, "piped", "@/dev/stdin"],
    ] {
        let output = agent.run_with(command, if command.contains(&"piped") { b"2" } else { b"" });
        assert!(output.status.success(), "{command:?}: {}", stderr(&output));
    }
    assert_eq!(
        ["a", "piped", "encoded"].map(|key| agent.get(&format!("/v1/kv/{key}?raw&token=root")).text()),
        ["1", "2", "3"]
    );
    assert_eq!(agent.get("/v1/agent/service/shop?token=root").json()["Meta"], json!({"canary": "", "wait": "0s"}));
    assert_eq!(agent.get("/v1/kv/a?token=other").text().trim(), "ACL not found");
}

#[test]
fn certificates_and_contexts_from_windows_are_read_whole_or_refused() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let read = |name: &str| std::fs::read_to_string(path(name)).unwrap().replace('\n', "\r\n");
    let write = |name: &str, bytes: &[u8]| std::fs::write(path(name), bytes).unwrap();
    let run = |args: &[&str]| {
        let mut command = Command::new(program());
        command.current_dir(&dir).env_clear().env("QUORATE_CONTEXTS", path("contexts")).args(args).output().unwrap()
    };
    for args in [&["ca", "create"][..], &["ca", "create", "-domain=other"], &["cert", "create", "-server"]] {
        assert!(run(&[&["tls"], args].concat()).status.success(), "{args:?}");
    }
    let (own, other) = (read("consul-agent-ca.pem"), read("other-agent-ca.pem"));
    write("cert", format!("\u{feff}{}", read("dc1-server-consul-0.pem")).as_bytes());
    write("key", &utf16(&read("dc1-server-consul-0-key.pem")));
    let port = free_port();
    let config =
        json!({"ports": {"https": port}, "tls": {"https": {"cert_file": path("cert"), "key_file": path("key")}}});
    let _agent = Agent::start(&["-dev", &format!("-hcl={config}")]);
    let address = format!("-http-addr=https://127.0.0.1:{port}");

    for bundle in [
        format!("\u{feff}{own}{other}").into_bytes(),
        format!("\u{feff}{}\u{feff}{own}", other.trim_end()).into_bytes(),
        [other.as_bytes(), b"friendlyName: M\xfcller\r\n", own.as_bytes()].concat(),
        [utf16(&other), utf16(&own)].concat(),
    ] {
        write("bundle", &bundle);
        let output = run(&["members", &address, "-ca-file=bundle"]);
        assert!(output.status.success(), "{}: {}", bundle.escape_ascii(), stderr(&output));
    }

    assert!(run(&["context", "add", &address, "-ca-file=bundle", "ours"]).status.success());
    write("contexts", &utf16(&format!("// Mine\r\n{}", read("contexts"))));
    let output = run(&["members", "-context=ours"]);
    assert!(output.status.success(), "{}", stderr(&output));

    for (bundle, cause) in [
        ([own.as_bytes(), &other.as_bytes()[..200]].concat(), "bundle: a PEM section is damaged"),
        ([own.as_bytes(), &other.as_bytes()[1..]].concat(), "bundle: the first line of a PEM section"),
        ([own.as_bytes(), &utf16(&other)].concat(), "bundle: it is not PEM in one encoding"),
        ([&utf16(&own), other.as_bytes()].concat(), "bundle: it is not PEM in one encoding"),
    ] {
        write("bundle", &bundle);
        for command in [
            &["members", &address, "-ca-file=bundle"][..],
            &["context", "add", &address, "-ca-file=bundle", "refused"],
            &["rotate", "ca", "-context=ours", "-cert-file=bundle", "-key-file=consul-agent-ca-key.pem"],
        ] {
            let output = run(command);
            assert!(!output.status.success() && stderr(&output).contains(cause), "{command:?}: {}", stderr(&output));
        }
    }
}

#[test]
fn a_check_needs_no_name_no_host_and_no_escapes() {
    let server = web_server(|head| {
        let status = if head.starts_with("GET /a%20b?q=%22c%22 HTTP/1.1") { 200 } else { 500 };
        format!("HTTP/1.1 {status} \r\nContent-Length: 0\r\n\r\n").into()
    });
    let port = server.port();
    let checks = json!({"checks": [
        {"id": "port", "tcp": format!(":{port}"), "interval": "1s"},
        {"id": "page", "http": format!("http://127.0.0.1:{port}/a b?q=\"c\""), "interval": "1s"},
    ]});
    let agent = Agent::start(&["-dev", &format!("-hcl={checks}")]);
    wait_until("both checks", || {
        let passing = agent.get("/v1/health/state/passing").json();
        ["port", "page"].iter().all(|id| passing.as_array().unwrap().iter().any(|check| check["CheckID"] == *id))
    });
}

/// The first output of a check.
fn output_of(agent: &Agent, id: &str) -> (String, String) {
    let field = |name: &str| agent.get("/v1/agent/checks").json()[id][name].as_str().unwrap().to_owned();
    wait_until(id, || !field("Output").is_empty());
    (field("Status"), field("Output"))
}

#[test]
fn checks_get_along_with_odd_servers_and_a_proxy() {
    let server = web_server(|head| {
        let mut zipped = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        zipped.write_all(head.as_bytes()).unwrap();
        let many: String = (0..300).map(|number| format!("X-{number}: a\r\n")).collect();
        let head = format!("HTTP/1.1 200 OK\r\nFolded: a\r\n b\r\nOdd : c\r\n{many}Content-Encoding: gzip\r\n\r\n");
        [head.into_bytes(), zipped.finish().unwrap()].concat()
    });
    let checks = json!({"enable_local_script_checks": true, "checks": [
        {"id": "post", "http": format!("http://{server}/"), "method": "POST", "header": {"X-myAPI": ["1"]}, "interval": "1s"},
        {"id": "far", "http": "http://far.invalid/up", "interval": "1s"},
        {"id": "slow", "args": ["sh", "-c", "echo half; sleep 60"], "timeout": "1s", "interval": "10s"},
    ]});
    let mut command = Command::new(program());
    command.env("HTTP_PROXY", format!("http://{server}")).env("NO_PROXY", "").env("no_proxy", "");
    let agent = Agent::spawn_by(command, &["-dev", &format!("-hcl={checks}")]);
    agent.wait_for_leader();
    for (id, wanted, parts) in [
        ("post", "passing", &["POST / ", "Content-Length: 0", "X-myAPI: 1"][..]),
        ("far", "passing", &["GET http://far.invalid/up "]),
        ("slow", "critical", &["half"]),
    ] {
        let (status, output) = output_of(&agent, id);
        assert!(status == wanted && parts.iter().all(|part| output.contains(part)), "{id} is {status}: {output}");
    }
}

#[test]
fn handlers_get_the_umask_and_the_shell_of_the_operator_and_the_data_stays_private() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    std::fs::write(path("shell"), "#!/bin/sh\nOURS=yes exec /bin/sh \"$@\"").unwrap();
    std::fs::set_permissions(path("shell"), PermissionsExt::from_mode(0o755)).unwrap();
    let handler = format!("echo $OURS > {}", path("seen").display());
    let settings = json!({"pid_file": path("pid"), "data_dir": path("data"), "server": true, "bootstrap": true,
        "bind_addr": "127.0.0.1", "watches": [{"type": "key", "key": "a", "handler": handler}]});
    let mut command = program_after("umask 022");
    command.env("SHELL", path("shell"));
    let _agent = Agent::spawn_by(command, &[format!("-hcl={settings}")]);
    wait_until("the handler", || std::fs::read_to_string(path("seen")).is_ok_and(|seen| seen == "yes\n"));
    // Watches start before the agent writes this file.
    wait_until("the pid file", || path("pid").exists());
    let mode = |name| path(name).metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!(["seen", "pid", "data"].map(mode), [0o644, 0o644, 0o700]);
}

#[test]
fn a_command_finds_the_agents_to_join() {
    let cluster = Cluster::dev(&[]);
    let bind = r#"-bind={{ GetAllInterfaces | include "network" "127.0.0.0/8" | limit 1 | attr `address` }}"#;
    let join = format!("-retry-join=exec=echo {}", local(cluster.ports[0].lan));
    let _client = cluster.spawn("my host", &[bind, &join]);
    wait_until("the client's node", || {
        cluster[0].get("/v1/catalog/node/my%20host").json()["Node"]["Address"] == "127.0.0.1"
    });
}

#[test]
fn validate_names_what_is_lost_or_collides_and_nothing_else() {
    let dir = tempfile::tempdir().unwrap();
    let validate = |text: &str| {
        let file = dir.path().join("agent.hcl");
        std::fs::write(&file, format!("data_dir = \"/data\"\nbind_addr = \"127.0.0.1\"\n{text}")).unwrap();
        let output = quorate(&["validate", file.to_str().unwrap()]);
        (output.status.success(), stdout(&output) + &stderr(&output))
    };
    let (is_valid, said) = validate("telemetry { prometheus_retention_time = \"1m\" }\ndisable_update_check = true");
    assert!(is_valid && !said.contains("no effect"), "{said}");
    for (text, valid, part) in [
        ("telemetry { statsite_address = \"127.0.0.1:1\" }", true, "statsite_address has no effect"),
        ("ports { dns = 8500 }", false, "8500"),
        ("retry_join = [\"provider=none secret=hidden\"]", false, "exec="),
    ] {
        let (is_valid, said) = validate(text);
        assert!(is_valid == valid && said.contains(part) && !said.contains("hidden"), "{text}: {said}");
    }
}
