//! Files and settings as operators bring them, and the service manager that starts the agent.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::net::UnixDatagram;
use std::process::Command;
use std::time::Duration;

use serde_json::json;

use crate::support::{Agent, free_port, program, stderr, wait_until};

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
    let service = file("s.json", br#"{"service": {"name": "shop", "meta": {"canary": "", "wait": "0s"}}}"#);
    for command in [
        &["kv", "import", &token, &keys][..],
        &["acl", "policy", "create", &token, "-name=p", "-rules", &rules],
        &["services", "register", &token, &service],
        &["kv", "put", &token, "piped", "@/dev/stdin"],
    ] {
        let output = agent.run_with(command, if command[1] == "put" { b"2" } else { b"" });
        assert!(output.status.success(), "{command:?}: {}", stderr(&output));
    }
    assert_eq!(["a", "piped"].map(|key| agent.get(&format!("/v1/kv/{key}?raw&token=root")).text()), ["1", "2"]);
    assert_eq!(agent.get("/v1/agent/service/shop?token=root").json()["Meta"], json!({"canary": "", "wait": "0s"}));
    assert_eq!(agent.get("/v1/kv/a?token=other").text().trim(), "ACL not found");
}

#[test]
fn a_check_needs_no_name_no_host_and_no_escapes() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = server.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for mut stream in server.incoming().flatten() {
            let head: Vec<String> =
                BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let status =
                if head.first().is_some_and(|line| line == "GET /a%20b?q=%22c%22 HTTP/1.1") { 200 } else { 500 };
            let _ = write!(stream, "HTTP/1.1 {status} \r\nContent-Length: 0\r\n\r\n");
        }
    });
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

#[test]
fn the_service_manager_hears_when_the_agent_answers() {
    let dir = tempfile::tempdir().unwrap();
    let manager = UnixDatagram::bind(dir.path().join("notify")).unwrap();
    manager.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let mut command = Command::new(program());
    command.env("NOTIFY_SOCKET", dir.path().join("notify"));
    let port = free_port();
    let agent = Agent::spawn_by(command, &["agent".into(), "-dev".into(), format!("-http-port={port}")], port);
    let mut message = [0; 64];
    let length = manager.recv(&mut message).unwrap();
    assert_eq!(message[..length].trim_ascii(), b"READY=1");
    assert_eq!(agent.get("/v1/agent/self").status, 200);
}
