//! `ulimit -d` and `ulimit -v` count memory that is only reserved. A server must not use them up with that.

use std::process::Command;

use crate::support::{Agent, free_port, program};

#[test]
fn an_idle_server_reserves_less_than_the_first_level_of_the_backstop() {
    // The allocator's own choice, an arena of 1 GiB, would fit into the first limit and leave no room. Under the second
    // one, the C library would take 64 MiB for each thread.
    let processors = std::thread::available_parallelism().unwrap().get() as u64;
    for (flag, mebibytes, size) in [("-d", 1250, "VmData:"), ("-v", 2048, "VmSize:")] {
        let kibibytes = (mebibytes + 24 * processors) * 1024;
        let (dir, http) = (tempfile::tempdir().unwrap(), free_port());
        let own = [format!("-data-dir={}", dir.path().display()), format!("-http-port={http}")];
        let args = [&["agent", "-server", "-bootstrap", "-bind=127.0.0.1"].map(String::from)[..], &own].concat();
        let mut limited = Command::new("sh");
        limited.args(["-c", &format!("ulimit {flag} {kibibytes}; exec \"$0\" \"$@\"")]).arg(program());
        let agent = Agent::spawn_by(limited, &args, http);
        agent.wait_for_leader();
        assert_eq!(agent.request("PUT", "/v1/kv/a", &[7; 100_000]).text().trim(), "true");

        let status = std::fs::read_to_string(format!("/proc/{}/status", agent.pid())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix(size)).unwrap();
        let reserved: u64 = line.trim().trim_end_matches(" kB").parse().unwrap();
        assert!(reserved < kibibytes / 5 * 4, "ulimit {flag} {kibibytes}: {size} {reserved} kB");
    }
}
