//! A server stops if its data went back to an older state, because the cluster could lose acknowledged writes. It also
//! stops if its data differs from that of the others.

use std::fs;
use std::path::Path;
use std::process::Command;

use quorate::world::real;
use quorate_state::state::{Command as Write, CommandEntry, LogTime, State, StoredRow};
use quorate_storage::storage::CheckpointStore;
use quorate_storage::storage::checkpoint::{CheckpointRow, FjallCheckpoint};

use crate::support::cluster::{get, put, stat};
use crate::support::{Cluster, stderr, wait_until};

/// Copies like an operator, with owners, modes and times.
pub fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

/// Three servers, and a copy of a follower's data. The follower has acknowledged a write since the copy was made.
fn with_copy() -> (Cluster, usize, std::path::PathBuf) {
    let mut cluster = Cluster::bootstrap();
    let follower = cluster.follower();
    assert!(put(cluster.http(0), "k", "before"));
    cluster.wait_for_one_truth();
    cluster.kill(follower);
    let copied = cluster.data(follower).with_extension("copy");
    copy(&cluster.data(follower), &copied);
    cluster.start(follower);
    cluster.wait_for_leader();
    assert!(put(cluster.http(follower), "k", "after"));
    cluster.wait_for_one_truth();
    // A follower can apply an entry before it has acknowledged it.
    wait_until("the leader to have the acknowledgement", || {
        let response = cluster[cluster.leader()].get("/v1/operator/raft/configuration");
        let equal = |all: &Vec<serde_json::Value>| all.iter().all(|one| one["LastIndex"] == all[0]["LastIndex"]);
        response.status == 200 && response.json()["Servers"].as_array().is_some_and(equal)
    });
    (cluster, follower, copied)
}

/// Waits until a server stops by itself. Returns its log.
pub fn refusal(cluster: &mut Cluster, number: usize) -> String {
    let mut agent = cluster.agents.remove(&number).unwrap();
    assert_eq!(agent.wait(), Some(1), "{}", agent.log());
    agent.log()
}

#[test]
fn a_member_does_not_start_with_a_copy_of_its_data_and_joins_as_a_new_server() {
    let (mut cluster, follower, copied) = with_copy();
    cluster.kill(follower);
    fs::remove_dir_all(cluster.data(follower)).unwrap();
    copy(&copied, &cluster.data(follower));
    cluster.start(follower);
    let log = refusal(&mut cluster, follower);
    assert!(log.contains("is a copy of a server's log") && log.contains("remove-peer"), "{log}");

    // Follows the advice in the log.
    let (id, other) = (cluster.id(follower), *cluster.agents.keys().next().unwrap());
    let removed = cluster[other].run(&["operator", "raft", "remove-peer", &format!("-id={id}")]);
    assert!(removed.status.success(), "{}", stderr(&removed));
    fs::remove_dir_all(cluster.data(follower)).unwrap();
    cluster.start(follower);
    wait_until("three voters", || cluster.peers().len() == 3);
    assert_eq!(get(cluster.http(follower), "k").as_deref(), Some("after"));
    cluster.wait_for_one_truth();
}

#[test]
fn a_member_does_not_start_with_an_older_content_in_the_same_directory() {
    let (mut cluster, follower, copied) = with_copy();
    cluster.kill(follower);
    copy(&copied.join("."), &cluster.data(follower));
    cluster.start(follower);
    let log = refusal(&mut cluster, follower);
    assert!(log.contains("is a copy of a server's log"), "{log}");
}

#[test]
fn data_that_was_moved_while_its_server_was_stopped_goes_on() {
    let (mut cluster, follower, _) = with_copy();
    cluster.kill(follower);
    let (data, moved) = (cluster.data(follower), cluster.data(follower).with_extension("moved"));
    copy(&data, &moved);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&moved, &data).unwrap();
    fs::remove_file(data.join("raft/wal/original")).unwrap();
    cluster.start(follower);
    cluster.wait_for_leader();
    assert!(put(cluster.http(follower), "k", "moved"));
    cluster.wait_for_one_truth();
}

/// Resets a server's whole disk to the copy. The data directory alone does not show this.
fn turn_back(cluster: &mut Cluster, number: usize, copied: &Path) {
    cluster.kill(number);
    fs::remove_dir_all(cluster.data(number)).unwrap();
    copy(copied, &cluster.data(number));
    fs::remove_file(cluster.data(number).join("raft/wal/original")).unwrap();
    cluster.start(number);
}

#[test]
fn a_member_whose_disk_was_turned_back_is_told_by_the_others_and_stops() {
    let (mut cluster, follower, copied) = with_copy();
    turn_back(&mut cluster, follower, &copied);
    let log = refusal(&mut cluster, follower);
    assert!(log.contains("has forgotten what it had acknowledged") && log.contains("remove-peer"), "{log}");
    // It also refuses if no other server runs.
    cluster.kill_all();
    cluster.start(follower);
    let log = refusal(&mut cluster, follower);
    assert!(log.contains("has forgotten what it had acknowledged"), "{log}");
}

#[test]
fn a_member_whose_disk_was_turned_back_elects_nobody_while_the_leader_is_gone() {
    let (mut cluster, follower, copied) = with_copy();
    let leader = cluster.leader();
    let third = (0..3).find(|number| ![leader, follower].contains(number)).unwrap();
    // The third server has learned from the follower itself how far it is.
    let known = fs::read(cluster.data(third).join("members")).ok();
    wait_until("the third server to keep it", || {
        let kept = fs::read(cluster.data(third).join("members")).ok();
        kept.is_some() && kept != known
    });
    cluster.kill(leader);
    cluster.kill(third);
    turn_back(&mut cluster, follower, &copied);
    cluster.start(third);
    let log = refusal(&mut cluster, follower);
    assert!(log.contains("has forgotten what it had acknowledged"), "{log}");
    cluster.start(leader);
    cluster.wait_for_leader();
    assert_eq!(get(cluster.http(third), "k").as_deref(), Some("after"));
}

/// Changes the data of a stopped server, like bad memory would before the data is written. All checksums are right.
fn corrupt(data: &Path) {
    let dir = data.join("raft/checkpoint");
    real::block_on(|world| async move {
        let store = FjallCheckpoint::open(&world, &dir).await.unwrap();
        let (send, mut rows) = tokio::sync::mpsc::unbounded_channel();
        let meta = store.load(Box::new(move |row| send.send(row).unwrap())).await.unwrap().expect("a checkpoint");
        let mut loader = State::loader();
        while let Some(CheckpointRow { table, key, row }) = rows.recv().await {
            loader.row(StoredRow { table, key, row }).unwrap();
        }
        let mut state = loader.finish().unwrap();
        let command = Write::KvSet { key: "k".into(), value: "wrong".into(), flags: 0, cas: None };
        state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
        let mut changed = Vec::new();
        state.rows(&mut |StoredRow { table, key, row }| changed.push(CheckpointRow { table, key, row }));
        store.install(meta, Box::new(changed)).await.unwrap();
    })
    .unwrap();
}

#[test]
fn a_server_whose_data_differs_from_that_of_the_others_stops() {
    let mut cluster = Cluster::bootstrap();
    let follower = cluster.follower();
    assert!(put(cluster.http(0), "k", "right"));
    cluster.wait_for_one_truth();
    cluster.kill(follower);
    cluster.start_with(follower, &[&cluster.join(), "-bootstrap-expect=3", r#"-hcl=raft_snapshot_interval = "100ms""#]);
    cluster.wait_for_leader();
    let http = cluster.http(follower);
    wait_until("a checkpoint of everything", || {
        let [saved, applied] = ["last_snapshot_index", "applied_index"].map(|name| stat(http, "raft", name));
        saved == applied && !saved.is_empty()
    });
    cluster.kill(follower);
    corrupt(&cluster.data(follower));
    for _ in 0..2 {
        cluster.start(follower);
        let log = refusal(&mut cluster, follower);
        assert!(log.contains("data differs from that of the others") && log.contains("remove-peer"), "{log}");
    }
    for http in cluster.all() {
        assert_eq!(get(http, "k").as_deref(), Some("right"));
    }
}
