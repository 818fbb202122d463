//! The data directory of a server: its parts must belong together, nobody else can read it, and a copy of it is a
//! backup.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use crate::support::{Agent, Cluster, wait_until};

/// A server that writes a checkpoint soon after each write.
fn args(dir: &Path) -> Vec<String> {
    let data = format!("-data-dir={}", dir.display());
    let checkpoints = "-hcl=raft_snapshot_interval = \"100ms\"";
    ["-server", "-bootstrap", checkpoints, &data].map(String::from).to_vec()
}

fn start(dir: &Path) -> Agent {
    Agent::start(&args(dir).iter().map(String::as_str).collect::<Vec<_>>())
}

/// The log of a server that refuses to start.
fn refusal(dir: &Path) -> String {
    let mut agent = Agent::spawn(&args(dir).iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(agent.wait(), Some(1), "{}", agent.log());
    agent.log()
}

fn write(agent: &Agent, prefix: &str) {
    for number in 0..20 {
        assert_eq!(agent.put(&format!("/v1/kv/{prefix}/{number}"), "v").text().trim(), "true");
    }
}

fn checkpoint(agent: &Agent) {
    let stat = |name: &str| agent.get("/v1/agent/self").json()["Stats"]["raft"][name].as_str().unwrap().to_string();
    wait_until("a checkpoint of everything", || stat("last_snapshot_index") == stat("applied_index"));
}

/// Copies like an operator, with owners, modes and times.
fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

#[test]
fn an_older_log_beside_a_newer_checkpoint_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let (data, copied) = (dir.path().join("data"), dir.path().join("wal"));
    let mut agent = start(&data);
    write(&agent, "before");
    agent.kill();
    copy(&data.join("raft/wal"), &copied);
    let mut agent = start(&data);
    write(&agent, "after");
    checkpoint(&agent);
    agent.kill();

    fs::remove_dir_all(data.join("raft/wal")).unwrap();
    copy(&copied, &data.join("raft/wal"));
    let log = refusal(&data);
    assert!(log.contains("the log is older than the checkpoint") && log.contains("restore the whole"), "{log}");
}

#[test]
fn data_without_its_id_is_refused_until_the_id_is_back() {
    let dir = tempfile::tempdir().unwrap();
    let mut agent = start(dir.path());
    write(&agent, "k");
    agent.kill();
    let file = dir.path().join("node-id");
    let id = fs::read_to_string(&file).unwrap();
    fs::remove_file(&file).unwrap();
    let log = refusal(dir.path());
    assert!(log.contains("its id is missing") && log.contains(id.trim()), "{log}");
    assert!(!file.exists(), "no other id was made");
    fs::write(&file, id).unwrap();
    assert_eq!(start(dir.path()).get("/v1/kv/k/7?raw").text(), "v");
}

#[test]
fn nobody_else_can_read_a_data_directory() {
    fn open_to_others(path: &Path, found: &mut Vec<String>) {
        // fjall follows the umask. Its folder is inside of `raft`, which nobody else can enter.
        if path.ends_with("raft/checkpoint") {
            return;
        }
        let mode = fs::metadata(path).unwrap().permissions().mode();
        if mode & 0o077 != 0 {
            found.push(format!("{mode:o} {}", path.display()));
        }
        for entry in fs::read_dir(path).into_iter().flatten() {
            open_to_others(&entry.unwrap().path(), found);
        }
    }
    let private = |dir: &Path| {
        let mut found = Vec::new();
        open_to_others(dir, &mut found);
        assert!(found.is_empty(), "{found:#?}");
    };
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut agent = start(&data);
    write(&agent, "k");
    checkpoint(&agent);
    private(&data);
    assert!(!agent.log().contains("other users"), "{}", agent.log());
    agent.kill();

    // Older versions left the files readable for all users.
    assert!(Command::new("chmod").args(["-R", "a+rX"]).arg(&data).status().unwrap().success());
    let agent = start(&data);
    private(&data);
    assert!(agent.log().contains("other users of this machine could read"), "{}", agent.log());
}

#[test]
fn the_only_server_goes_on_with_a_copy_far_above_what_it_may_have_given_since() {
    let dir = tempfile::tempdir().unwrap();
    let (data, copied) = (dir.path().join("data"), dir.path().join("copy"));
    let mut agent = start(&data);
    assert_eq!(agent.put("/v1/kv/k", "copied").text().trim(), "true");
    agent.kill();
    copy(&data, &copied);
    let mut agent = start(&data);
    assert_eq!(agent.put("/v1/kv/k", "lost").text().trim(), "true");
    let last = agent.get("/v1/kv/k").index();
    agent.kill();

    fs::remove_dir_all(&data).unwrap();
    copy(&copied, &data);
    let mut agent = start(&data);
    let read = agent.get("/v1/kv/k?raw");
    assert_eq!(read.text(), "copied");
    assert!(read.index() > last + (1 << 39), "{} after {last}", read.index());
    assert!(agent.log().contains("this data directory is a copy"), "{}", agent.log());
    let index = read.index();
    agent.kill();

    let agent = start(&data);
    assert_eq!(agent.get("/v1/kv/k").index(), index, "it is an original now");
    assert!(!agent.log().contains("is a copy"), "{}", agent.log());
}

#[test]
fn a_client_agent_becomes_a_server_and_then_needs_its_log() {
    // Earlier releases leave only the id of their cluster.
    for evidence in ["client-id", "last-cluster-id"] {
        let dir = tempfile::tempdir().unwrap();
        let mut client = Agent::spawn(&["-bind=127.0.0.1", &format!("-data-dir={}", dir.path().display())]);
        wait_until("the agent", || client.run(&["members"]).status.success());
        let id = client.get("/v1/agent/self").json()["Config"]["NodeID"].clone();
        client.kill();
        fs::rename(dir.path().join("client-id"), dir.path().join(evidence)).unwrap();
        let mut server = start(dir.path());
        assert_eq!(server.get("/v1/agent/self").json()["Config"]["NodeID"], id);
        server.kill();
        fs::remove_dir_all(dir.path().join("raft")).unwrap();
        fs::remove_file(dir.path().join("cluster-id")).unwrap();
        let log = refusal(dir.path());
        assert!(log.contains("is gone"), "{log}");
    }
}

#[test]
fn a_restart_makes_the_keys_and_backups_of_a_managed_host_private() {
    let mut cluster = Cluster::init(&[]);
    let (data, agent) = (cluster.data(0), cluster.agents.get_mut(&0).unwrap());
    let paths = [".", "admin.env", "tls/node.pem", "backups"].map(|name| data.join(name));
    wait_until("the files", || paths.iter().all(|path| path.exists()));
    agent.kill();
    assert!(Command::new("chmod").args(["-R", "a+rX"]).arg(&data).status().unwrap().success());
    agent.restart();
    let modes = || paths.each_ref().map(|path| fs::metadata(path).unwrap().permissions().mode() & 0o777);
    wait_until("private files", || modes() == [0o700, 0o600, 0o600, 0o700]);
}

#[test]
fn the_files_behind_a_link_keep_their_modes() {
    let (dir, shared) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let log = shared.path().join("other.log");
    fs::write(&log, "").unwrap();
    fs::set_permissions(&log, fs::Permissions::from_mode(0o644)).unwrap();
    std::os::unix::fs::symlink(shared.path(), dir.path().join("audit")).unwrap();
    let _agent = start(dir.path());
    assert_eq!(fs::metadata(&log).unwrap().permissions().mode() & 0o777, 0o644);
}

#[test]
fn the_status_of_a_check_is_stored_when_the_disk_works_again() {
    let dir = tempfile::tempdir().unwrap();
    let (args, check) = (args(dir.path()), r#"-hcl=check { name = "c" ttl = "1h" status = "passing" }"#);
    let agent = Agent::start(&Vec::from_iter(args.iter().map(String::as_str).chain([check])));
    let has = |status| fs::read_to_string(dir.path().join("agent/states.json")).is_ok_and(|text| text.contains(status));
    agent.put("/v1/agent/check/pass/c?note=good", "");
    wait_until("the first status", || has("good"));
    let obstacle = dir.path().join("agent/states.json.tmp");
    fs::create_dir(&obstacle).unwrap();
    agent.put("/v1/agent/check/fail/c?note=bad", "");
    wait_until("the error", || agent.log().contains("cannot write to the disk (status of checks)"));
    fs::remove_dir(&obstacle).unwrap();
    wait_until("the second status", || has("bad"));
}
