//! What people type from habit: `help`, days, and keys that they paste.

use crate::support::{Agent, quorate, stderr, stdout, subcommands, wait_until};

#[test]
fn help_lists_the_daily_commands_first_and_each_command_once() {
    let mut listed = subcommands(&stdout(&quorate(&["help"])));
    assert_eq!(listed[..2], ["status", "doctor"]);
    let dir = tempfile::tempdir().unwrap();
    assert!(quorate(&["man", dir.path().to_str().unwrap()]).status.success());
    let page = std::fs::read_to_string(dir.path().join("quorate.1")).unwrap().replace('\\', "");
    let mut all = Vec::from_iter(page.lines().filter_map(|line| line.strip_prefix("quorate-")?.strip_suffix("(1)")));
    all.sort_unstable();
    listed.sort_unstable();
    assert_eq!(listed, all);
}

#[test]
fn a_duration_can_have_days() {
    let agent = Agent::start(&["-dev", "-retry-interval=1d"]);
    let created = agent.run(&["session", "create", "-no-checks", "-name=1d", "-ttl", "0.5d30m"]);
    let session = agent.get(&format!("/v1/session/info/{}", stdout(&created).trim())).json();
    assert_eq!([&session[0]["TTL"], &session[0]["Name"]], ["12h30m0s", "1d"], "{created:?}");
    assert!(agent.run(&["kv", "put", "-expire=1d", "k", "v"]).status.success());
    assert!(stderr(&agent.run(&["kv", "put", "-expire=1day", "k", "v"])).contains("unknown unit \"day\""));
}

#[test]
fn a_part_of_a_key_is_not_reported_as_removed() {
    let [first, second] = [(); 2].map(|()| stdout(&quorate(&["keygen"])).trim().to_owned());
    let gossip = format!("-serf-lan-port={}", crate::support::free_port());
    let agent = Agent::start(&["-dev", &gossip, &format!("-encrypt={first}")]);
    let keyring = |flag: &str, key: &str| agent.run(&["keyring", flag, key]);
    wait_until("the second key", || keyring("-install", &second).status.success());
    for part in (1..second.len()).flat_map(|cut| [&second[..cut], &second[cut..]]) {
        assert!(!keyring("-remove", part).status.success(), "{part} of {second}");
    }
    assert!(keyring("-remove", &second).status.success() && keyring("-remove", &second).status.success());
}
