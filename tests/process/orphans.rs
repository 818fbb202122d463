//! The agent as process 1, as in a container.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::support::{Agent, program, wait_until};

/// The children of all threads of a process.
fn children(pid: &str) -> Vec<String> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).unwrap().flatten();
    let lists = threads.map(|thread| fs::read_to_string(thread.path().join("children")).unwrap_or_default());
    lists.collect::<String>().split_whitespace().map(String::from).collect()
}

#[test]
#[ignore = "needs root for a namespace of processes: .ci/platforms runs it"]
fn as_process_1_it_reaps_orphans_and_keeps_the_exit_codes_of_its_checks() {
    let mut container = Command::new("unshare");
    container.args(["--pid", "--fork", "--mount-proc", "--kill-child"]).arg(program());
    let agent = Agent::spawn_by(container, &["-dev", "-enable-script-checks"]);
    agent.wait_for_leader();
    let first = children(&agent.pid().to_string()).remove(0);

    // The short sleep keeps the output open. So the shell is a zombie for a while, before the agent waits for it.
    let script = "sleep 600 > /dev/null 2>&1 & sleep 0.5 & echo $PPID; exit 1";
    let check = json!({"Name": "c", "Args": ["sh", "-c", script], "Interval": "1s"});
    assert_eq!(agent.put("/v1/agent/check/register", check.to_string()).status, 200);
    let seen = || agent.get("/v1/agent/checks").json()["c"].clone();
    wait_until("the check to run", || seen()["Output"] != "");
    let seen = seen();
    assert_eq!((&seen["Status"], &seen["Output"]), (&json!("warning"), &json!("1\n")));
    assert_eq!(agent.put("/v1/agent/check/deregister/c", "").status, 200);

    let is_long = |pid: &String| fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line == b"sleep\x00600\0");
    let orphan = children(&first).into_iter().find(is_long).expect("the agent has inherited it");
    assert!(Command::new("kill").arg(&orphan).status().unwrap().success());
    wait_until("the zombie to be gone", || !Path::new(&format!("/proc/{orphan}")).exists());
}
