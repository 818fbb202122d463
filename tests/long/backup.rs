//! A cluster at its default quota of 2 GiB, with data that does not compress. It needs 10 GB of disk and 8 GB of memory.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use super::support::{Agent, Connection, durable, noise, program, stderr, stdout};

const VALUE: usize = 500_000;

/// The default quota is a third of the memory.
fn start(dir: &Path) -> Agent {
    Agent::start(&[durable(dir), vec![r#"-hcl=limits { memory = "6GiB" }"#]].concat())
}

/// A size in the status of a process, in bytes. `None` once it has ended.
fn memory(pid: u32, field: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with(field))?;
    Some(line.split_whitespace().nth(1)?.parse::<u64>().ok()? * 1024)
}

#[test]
fn a_full_quota_is_saved_in_little_memory_and_restored_into_a_new_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let (agent, file) = (start(&dir.path().join("old")), dir.path().join("backup.snap"));
    let mut connection = Connection::open(agent.http).unwrap();
    let mut keys = 0;
    loop {
        let put = connection.request("PUT", &format!("/v1/kv/vault/{keys}"), &noise(keys, VALUE)).unwrap();
        match put.status {
            200 => keys += 1,
            _ if put.text().contains("Storage quota exceeded") => break,
            // The log waits for a checkpoint.
            503 => thread::sleep(Duration::from_millis(100)),
            _ => panic!("{}", put.text()),
        }
    }
    let data = keys * VALUE as u64;
    assert!(data > 2_000_000_000, "{data} bytes");

    // Begins the peak anew.
    fs::write(format!("/proc/{}/clear_refs", agent.pid()), "5").unwrap();
    let (before, began) = (memory(agent.pid(), "VmRSS:").unwrap(), Instant::now());
    let mut save = Command::new(program());
    save.args(["snapshot", "save", &format!("-http-addr={}", agent.http)]).arg(&file);
    let (mut save, mut command) = (save.stdout(Stdio::null()).spawn().unwrap(), 0);
    while let Some(peak) = memory(save.id(), "VmHWM:") {
        command = peak;
        thread::sleep(Duration::from_millis(20));
    }
    assert!(save.wait().unwrap().success());
    let server = memory(agent.pid(), "VmHWM:").unwrap().saturating_sub(before);
    println!(
        "saved {data} bytes in {:?}, with {server} more in the server and {command} in the command",
        began.elapsed()
    );
    assert!(server <= data / 4 && (1..=data / 4).contains(&command));
    drop(agent);
    fs::remove_dir_all(dir.path().join("old")).unwrap();

    let (agent, began) = (start(&dir.path().join("new")), Instant::now());
    let restore = agent.run(&["snapshot", "restore", file.to_str().unwrap()]);
    assert_eq!(stdout(&restore), "Restored snapshot\n", "{}", stderr(&restore));
    println!("restored in {:?}, with a peak of {:?} bytes", began.elapsed(), memory(agent.pid(), "VmHWM:"));
    for key in 0..keys {
        assert!(agent.get(&format!("/v1/kv/vault/{key}?raw")).body == noise(key, VALUE), "key {key}");
    }
}
