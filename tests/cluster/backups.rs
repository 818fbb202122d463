//! Scheduled backups of real servers: through an election, a lost majority, a missing directory, a restart and a recovery.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::support::cluster::{get, put};
use crate::support::{Agent, Cluster, quorate, stderr, wait_until};

const AGE: &str = "quorate_backup_age_seconds";
const FAILURES: &str = "quorate_backup_failures_total";

fn setting(dir: &Path, interval: &str) -> String {
    format!("-hcl=backup {{ dir = {dir:?}, interval = {interval:?}, retain = 2 }}")
}

fn metric(agent: &Agent, name: &str) -> Option<f64> {
    agent.client("").metric(name)
}

/// The backups of a server with their revisions, the oldest first.
fn backups(dir: &Path, server: usize) -> Vec<(u64, PathBuf)> {
    let backup = |path: PathBuf| {
        let name = path.file_name()?.to_str()?.strip_prefix(&format!("dc1-s{server}-"))?.strip_suffix(".snap")?;
        Some((name.rsplit('-').next()?.parse().ok()?, path))
    };
    let mut found: Vec<_> = fs::read_dir(dir).unwrap().filter_map(|entry| backup(entry.unwrap().path())).collect();
    found.sort();
    found
}

#[test]
fn backups_go_on_after_an_election_are_never_stale_and_can_be_restored() {
    let shared = tempfile::tempdir().unwrap();
    let dir = shared.path();
    fs::write(dir.join("mine.snap"), "of the operator").unwrap();
    let mut cluster = Cluster::bootstrap_with(&[&setting(dir, "1s")]);
    wait_until("a backup of each server", || (0..3).all(|server| !backups(dir, server).is_empty()));

    cluster.kill(cluster.leader());
    let (survivor, other) = (cluster.leader(), cluster.follower());
    wait_until("a write", || put(cluster.http(survivor), "k", "after the election"));
    let index = cluster[survivor].get("/v1/kv/k").index();
    for server in [survivor, other] {
        wait_until("two backups with the write, and no others", || {
            let all = backups(dir, server);
            all.len() == 2 && all[0].0 >= index
        });
    }

    cluster.kill(other);
    let alone = &cluster[survivor];
    let failures = metric(alone, FAILURES);
    wait_until("a failure", || metric(alone, FAILURES) > failures);
    let (kept, failures) = (backups(dir, survivor), metric(alone, FAILURES));
    wait_until("another failure", || metric(alone, FAILURES) > failures);
    assert_eq!((kept.len(), &kept), (2, &backups(dir, survivor)), "without a majority nothing is written or removed");
    assert_eq!(fs::read_to_string(dir.join("mine.snap")).unwrap(), "of the operator");

    let file = &kept[1].1;
    assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
    let new = Agent::start(&["-dev"]);
    let restored = new.run(&["snapshot", "restore", file.to_str().unwrap()]);
    assert!(restored.status.success(), "{}", stderr(&restored));
    assert_eq!(get(new.http, "k").as_deref(), Some("after the election"));
}

#[test]
fn a_missing_directory_is_reported_and_a_restart_knows_the_last_backup() {
    let root = tempfile::tempdir().unwrap();
    let (dir, data) = (root.path().join("backups"), format!("-data-dir={}", root.path().join("data").display()));
    let mut agent =
        Agent::start(&["-server", "-bootstrap", "-bind=127.0.0.1", "-node=s0", &data, &setting(&dir, "1h")]);
    wait_until("the cause and the cure", || agent.log().contains(&format!("create or mount {}", dir.display())));
    assert!(metric(&agent, FAILURES) >= Some(1.0) && metric(&agent, AGE).is_none() && !dir.exists());
    assert!(put(agent.http, "k", "the server works"));

    fs::create_dir(&dir).unwrap();
    wait_until("a backup", || metric(&agent, AGE).is_some());
    let written = backups(&dir, 0);
    assert_eq!(written.len(), 1);
    assert_eq!(metric(&agent, "quorate_backup_bytes"), Some(fs::metadata(&written[0].1).unwrap().len() as f64));

    agent.restart();
    wait_until("the age of that backup", || metric(&agent, AGE).is_some());
    assert_eq!((backups(&dir, 0), metric(&agent, "quorate_backup_bytes")), (written, None));
}

#[test]
fn a_recovered_cluster_saves_a_backup_at_once_and_keeps_those_of_the_old_one() {
    let (backups_dir, data_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (dir, data) = (backups_dir.path(), format!("-data-dir={}", data_dir.path().display()));
    let start = |interval| {
        Agent::start(&["-server", "-bootstrap", "-bind=127.0.0.1", "-node=s0", &data, &setting(dir, interval)])
    };
    let mut agent = start("1h");
    wait_until("a backup", || metric(&agent, AGE).is_some());
    agent.kill();
    let (_, before) = backups(dir, 0).remove(0);

    let recovered = quorate(&["operator", "raft", "recover", &data, "-keep=s0"]);
    assert!(recovered.status.success(), "{}", stderr(&recovered));
    let mut agent = start("1h");
    wait_until("a backup of the recovered cluster", || backups(dir, 0).len() == 2);
    agent.kill();
    let (_, after) = backups(dir, 0).remove(1);

    let _agent = start("1s");
    wait_until("the removal of that backup", || !after.exists());
    assert!(before.exists());
}

#[test]
fn the_first_bytes_of_a_backup_of_the_last_release_name_its_cluster() {
    let bytes = include_bytes!("../upgrade/58f2a5b.snap");
    let meta = quorate_state::archive::read(&mut &bytes[..]).unwrap().meta;
    assert!(!meta.quorate.cluster.is_nil());
    assert_eq!(quorate_state::archive::read_meta(&bytes[..1000]), Some(meta));
}
