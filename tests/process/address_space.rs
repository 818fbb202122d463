//! `ulimit -d` and `ulimit -v` count memory that is only reserved. A server must not use them up with that.

use tempfile::TempDir;

use crate::support::{Agent, noise, program_after, wait_until};

const MIB: u64 = 1024;

fn limited_server(flag: &str, mebibytes: u64) -> (Agent, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let data = format!("-data-dir={}", dir.path().display());
    let flags = ["-server", "-bootstrap", "-bind=127.0.0.1", "-hcl=history { bytes = 0 }", &data];
    let agent = Agent::spawn_by(program_after(&format!("ulimit {flag} {}", mebibytes * MIB)), &flags);
    agent.wait_for_leader();
    (agent, dir)
}

/// The KiB of the mappings that `ulimit -d` counts, without the stacks of threads, which come and go.
fn heap(agent: &Agent) -> u64 {
    let maps = std::fs::read_to_string(format!("/proc/{}/maps", agent.pid())).unwrap();
    let size = |line: &str| {
        let (start, end) = line.split_once(' ').unwrap().0.split_once('-').unwrap();
        (u64::from_str_radix(end, 16).unwrap() - u64::from_str_radix(start, 16).unwrap()) / 1024
    };
    // A stack follows its guard, which is smaller than any gap of the heap.
    let is_guard = |line: &str| line.contains(" ---p ") && size(line) < 64;
    let pairs = maps.lines().zip(maps.lines().skip(1));
    pairs.filter(|(before, line)| line.contains(" rw-p ") && !is_guard(before)).map(|(_, line)| size(line)).sum()
}

/// The allocator's own choice, an arena of 1 GiB, would fit into the first limit and leave no room. Under the second one, the
/// C library would take 64 MiB for each thread. The third is the largest that gets a heap.
fn limits() -> [(&'static str, u64); 3] {
    let stacks = 24 * std::thread::available_parallelism().unwrap().get() as u64;
    [("-d", 1250 + stacks), ("-v", 2048 + stacks), ("-d", 8192)]
}

#[test]
fn an_idle_server_leaves_most_of_its_limit_free() {
    for (flag, mebibytes) in limits() {
        let (agent, _dir) = limited_server(flag, mebibytes);
        assert_eq!(agent.put("/v1/kv/a", [7; 100_000]).text().trim(), "true");
        let heap = heap(&agent);
        assert!(heap < 256 * MIB, "ulimit {flag} of {mebibytes} MiB: {heap} KiB are writable");
    }
}

#[test]
fn deleted_values_no_longer_count() {
    let value = noise(1, 400_000);
    for (flag, mebibytes) in limits() {
        let (agent, _dir) = limited_server(flag, mebibytes);
        for number in 0..100 {
            assert_eq!(agent.put(&format!("/v1/kv/large/{number}"), &value).text().trim(), "true");
        }
        let full = heap(&agent);
        assert_eq!(agent.request("DELETE", "/v1/kv/large/?recurse", &[]).text().trim(), "true");
        // The allocator returns memory only while it is used.
        wait_until("the heap to shrink", || {
            agent.put("/v1/kv/small", &value);
            heap(&agent) + 16 * MIB < full
        });
    }
}
