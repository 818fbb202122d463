//! `quorate exec`: the agents run commands and send back the output. The commands end with the client.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use crate::support::{Agent, program, quorate, stderr, stdout, wait_until};

fn start(args: &[&str]) -> (Agent, String) {
    let agent = Agent::start(&[&["-dev", "-node=n1"], args].concat());
    let http = format!("-http-addr={}", agent.http);
    (agent, http)
}

#[test]
fn a_command_is_killed_with_its_children_when_nobody_waits_for_it_any_more() {
    let (agent, http) = start(&["-hcl=disable_remote_exec=false"]);
    let line = "sleep 600 & echo $$ $!; setsid sleep 600; true";
    let mut command = Command::new(program())
        .args(["exec", &http, "-wait=5s", line])
        .stdout(Stdio::piped())
        .stdin(Stdio::null())
        .spawn()
        .unwrap();
    let mut printed = String::new();
    BufReader::new(command.stdout.take().unwrap()).read_line(&mut printed).unwrap();
    let ids: Vec<&str> = printed.strip_prefix("    n1: ").unwrap().split_whitespace().collect();
    let runs = |id: &str| {
        let state = std::fs::read_to_string(format!("/proc/{id}/stat")).unwrap_or_default();
        !state.is_empty() && !state.contains(") Z ")
    };
    assert!(ids.len() == 2 && ids.iter().all(|id| runs(id)), "{printed}");
    let ended = Command::new("kill").args(["-INT", &command.id().to_string()]).status().unwrap();
    assert!(ended.success() && !command.wait().unwrap().success());
    wait_until("the command and its child to be killed", || !ids.iter().any(|id| runs(id)));
    assert_eq!(agent.get("/v1/kv/_rexec?keys").status, 404, "no keys are left");
}

#[test]
fn a_script_is_run_by_what_its_first_line_names() {
    let (_agent, http) = start(&["-hcl=disable_remote_exec=false"]);
    let run = |script: &str| {
        let line = format!("printf '%s' '{script}' | {} exec {http} -wait=1s -", program().display());
        let done = Command::new("/bin/sh").args(["-c", &line]).output().unwrap();
        (stdout(&done), done.status.code())
    };
    let (printed, code) = run("#!/bin/sed 2q\none\ntwo");
    assert!(printed.contains("    n1: one\n") && code == Some(0), "{printed}");
    let (printed, code) = run("#!/no/such/program\n");
    assert!(printed.contains("cannot run \"/no/such/program\"") && code == Some(2), "{printed}");
    let words = quorate(&["exec", &http, "-wait=1s", "-shell=false", "echo", "a  b", "$HOME"]);
    assert!(stdout(&words).contains("    n1: a  b $HOME\n"), "{}{}", stdout(&words), stderr(&words));
    let much = quorate(&["exec", &http, "-wait=1s", "yes"]);
    assert!(stdout(&much).contains("printed more than") && much.status.code() == Some(2));
}

#[test]
fn an_agent_does_nothing_unless_its_operator_allows_it() {
    let (_agent, http) = start(&[]);
    let done = quorate(&["exec", &http, "-wait=500ms", "echo yes"]);
    assert_eq!(stdout(&done), "0 / 0 node(s) completed / acknowledged\n", "{}", stderr(&done));
    assert!(stderr(&done).contains("no host has answered"), "{}", stderr(&done));
}

#[test]
fn a_command_without_output_is_waited_for_and_a_long_script_is_refused() {
    let (agent, http) = start(&["-hcl=disable_remote_exec=false"]);
    let done = quorate(&["exec", &http, "-wait=5s", "exec >/dev/null 2>&1; sleep 7"]);
    assert!(stdout(&done).contains("finished with exit code 0"), "{}{}", stdout(&done), stderr(&done));
    let script = vec![b'\n'; quorate_agent::limits::MAX_VALUE + 1];
    assert!(stderr(&agent.run_with(&["exec", "-"], &script)).contains("the script has more than"));
}
