//! The texts of users stay text on a terminal and in the log, and pipes get them unchanged.

use std::process::{Command, Stdio};

use serde_json::json;

use crate::support::{Agent, program, stdout, wait_until};

/// Goes up one line and erases it, in both forms of ECMA-48, and changes the colour.
const STEERING: &str = "\x1b[1A\u{9b}2K\x1b[8m";

/// What a terminal gets from a command.
fn on_terminal(agent: &Agent, command: &str, no_color: &str) -> String {
    let mut script = Command::new("script");
    script.args(["-qc", &format!("'{}' {command}", program().display()), "/dev/null"]).stdin(Stdio::null());
    script.env("CONSUL_HTTP_ADDR", agent.http.to_string()).env("TERM", "xterm").env("NO_COLOR", no_color);
    stdout(&script.output().unwrap())
}

fn register(agent: &Agent) {
    let service = json!({"Name": "web", "ID": format!("web{STEERING}"), "Tags": [STEERING]});
    assert_eq!(agent.put("/v1/agent/service/register", service.to_string()).status, 200);
    wait_until("the line in the log", || agent.log().contains("synced a service"));
}

#[test]
#[ignore = "needs the program script of util-linux: .ci/run runs it"]
fn no_command_passes_a_sequence_to_a_terminal() {
    let agent = Agent::start(&["-dev"]);
    register(&agent);
    assert!(agent.run(&["kv", "put", STEERING, STEERING]).status.success());
    assert!(agent.run(&["session", "create", "-no-checks", "-name", STEERING]).status.success());
    let missing = format!("kv get '{STEERING}missing'");
    for command in ["catalog services -tags", "session list", "kv get -recurse", "kv export", &missing] {
        let shown = on_terminal(&agent, command, "");
        assert!(shown.contains(r"\u001b[1A\u009b2K") && !shown.contains(['\x1b', '\u{9b}']), "{command}: {shown:?}");
    }
    assert_eq!(stdout(&agent.run(&["kv", "get", STEERING])), format!("{STEERING}\n"));
    for (no_color, has_colours) in [("", true), ("1", false)] {
        let shown = on_terminal(&agent, "services health web", no_color);
        assert!(shown.contains("\x1b[32m") == has_colours && !shown.contains("\x1b[8m"), "{shown:?}");
    }
}

#[test]
fn the_log_has_no_control_character() {
    for format in ["-log-json=false", "-log-json"] {
        let agent = Agent::start(&["-dev", format]);
        register(&agent);
        let log = agent.log();
        assert!(log.contains(r"web\u001b[1A\u009b2K") && !log.contains(['\x1b', '\u{9b}']), "{log:?}");
    }
}
