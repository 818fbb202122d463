//! The command that a Docker check sends to the daemon.

use std::io::{BufRead, BufReader};
use std::os::unix::net::UnixListener;
use std::process::Command;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::support::{Agent, HANG, program, wait_until};

#[test]
fn args_reach_the_daemon_unchanged_and_only_a_script_gets_a_shell() {
    let args = json!(["sh", "-c", "exit 2"]);
    for (mut check, command) in [
        (json!({"Shell": "/bin/bash", "Args": args}), args.clone()),
        (json!({"Script": "true", "Args": args}), args.clone()),
        (json!({"Shell": "/bin/bash", "Script": "exit 2"}), json!(["/bin/bash", "-c", "exit 2"])),
        (json!({"Script": "exit 2"}), json!(["/bin/sh", "-c", "exit 2"])),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("daemon");
        let daemon = UnixListener::bind(&socket).unwrap();
        daemon.set_nonblocking(true).unwrap();
        let mut start = Command::new(program());
        start.env("DOCKER_HOST", format!("unix://{}", socket.display()));
        let agent = Agent::spawn_by(start, &["-dev", "-enable-script-checks"]);
        agent.wait_for_leader();
        for (name, value) in [("Name", "c"), ("DockerContainerID", "web"), ("Interval", "1s")] {
            check[name] = value.into();
        }
        assert_eq!(agent.put("/v1/agent/check/register", check.to_string()).status, 200, "{check}");

        let mut accepted = None;
        wait_until("the check to run", || {
            accepted = daemon.accept().ok();
            accepted.is_some()
        });
        let (stream, _) = accepted.unwrap();
        stream.set_read_timeout(Some(HANG)).unwrap();
        let mut request = BufReader::new(stream);
        assert!((&mut request).lines().any(|line| line.unwrap().is_empty()));
        let body = Value::deserialize(&mut serde_json::Deserializer::from_reader(request)).unwrap();
        assert_eq!(body["Cmd"], command, "{check}");
    }
}
