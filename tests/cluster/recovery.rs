//! A cluster that has lost its majority is recovered with the commands of docs/operate/recovery.md.

use std::fs;
use std::process::Output;

use crate::forgotten::{copy, refusal};
use crate::support::cluster::{get, local, put};
use crate::support::{Agent, Cluster, quorate, stderr, stdout, wait_until};

fn recover(cluster: &Cluster, number: usize, more: &[&str]) -> Output {
    let dir = format!("-data-dir={}", cluster.data(number).display());
    quorate(&[&["operator", "raft", "recover", &dir], more].concat())
}

#[track_caller]
fn succeeds(output: Output) -> String {
    assert!(output.status.success(), "{}", stderr(&output));
    stdout(&output)
}

/// Tries to take a lock with a new session. Returns the fence.
fn lock(agent: &Agent, key: &str) -> Option<u64> {
    let mut session = String::new();
    wait_until("a session", || {
        let created = agent.put("/v1/session/create", r#"{"TTL": "5m", "LockDelay": "0s"}"#);
        if created.status == 200 {
            session = created.json()["ID"].as_str().unwrap().into();
        }
        !session.is_empty()
    });
    let acquired = agent.put(&format!("/v1/kv/{key}?acquire={session}"), "");
    assert_eq!(acquired.status, 200, "{}", acquired.text());
    acquired.header("X-Quorate-Fence").map(|fence| fence.parse().unwrap())
}

#[test]
fn a_survivor_that_missed_a_lock_continues_alone_and_the_lost_servers_stay_out() {
    let mut cluster = Cluster::bootstrap();
    let host = cluster.host("host", &[]);
    assert!(put(host.http, "k", "kept") && lock(&host, "known").is_some());
    cluster.wait_for_one_truth();
    let survivor = cluster.follower();
    assert!(stderr(&recover(&cluster, survivor, &[])).contains("in use by another quorate process"));
    cluster.kill(survivor);
    let old_fence = lock(&cluster[cluster.leader()], "missed").unwrap();
    let lost = cluster.kill_all();

    let report = succeeds(recover(&cluster, survivor, &[]));
    assert!(report.contains("Held locks         1\n") && report.contains("no lock is granted for 10m0s"), "{report}");
    assert!(stderr(&recover(&cluster, survivor, &["-keep=s9"])).contains("no server \"s9\""));
    let peers = cluster.data(survivor).join("raft/peers.json");
    assert!(!peers.exists());
    succeeds(recover(&cluster, survivor, &[&format!("-keep=s{survivor}")]));
    cluster.start(survivor);
    wait_until("the running client agent to follow", || get(host.http, "k").as_deref() == Some("kept"));
    assert!(!peers.exists() && host.get("/v1/kv/k").index() > old_fence);
    assert_eq!(host.get("/v1/session/list").text().trim(), "[]");

    cluster.kill(survivor);
    cluster.start(survivor);
    cluster.wait_for_leader();
    assert_eq!([lock(&host, "known"), lock(&host, "missed")], [None, None], "their holders may rely on them");
    succeeds(host.run(&["operator", "cluster", "set", "-lock-delay=0s"]));
    assert!(lock(&host, "missed").unwrap() > old_fence);

    // Together they are a majority of the old cluster.
    lost.iter().for_each(|number| cluster.start(*number));
    for number in lost {
        let log = refusal(&mut cluster, number);
        assert!(log.contains("recovered without this server"), "{log}");
        fs::remove_dir_all(cluster.data(number)).unwrap();
        cluster.start(number);
    }
    wait_until("three voters", || cluster.peers().len() == 3);
    cluster.wait_for_one_truth();
}

#[test]
fn three_copies_of_different_ages_continue_with_the_newest() {
    let mut cluster = Cluster::bootstrap_with(&["-encrypt=AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="]);
    for (number, value) in [(2, "oldest"), (0, "older"), (1, "newest")] {
        wait_until("a write", || put(cluster.http(number), "k", value));
        cluster.wait_for_one_truth();
        cluster.stop(number);
        copy(&cluster.data(number), &cluster.data(number).with_extension("copy"));
        cluster.start(number);
    }
    wait_until("a write", || put(cluster.http(0), "k", "in no copy"));
    let index = cluster[0].get("/v1/kv/k").index();
    for number in cluster.kill_all() {
        fs::remove_dir_all(cluster.data(number)).unwrap();
        fs::rename(cluster.data(number).with_extension("copy"), cluster.data(number)).unwrap();
    }
    cluster.start(0);
    assert!(refusal(&mut cluster, 0).contains("operator raft recover"));

    for number in 0..3 {
        assert!(succeeds(recover(&cluster, number, &["-keep=s0,s1,s2"])).contains("is a copy"));
    }
    // One has crashed after it moved its checkpoint, and `recover` has created the directory again.
    let (raft, old) = (cluster.data(0).join("raft"), fs::read_to_string(cluster.data(0).join("cluster-id")).unwrap());
    fs::create_dir_all(raft.join(format!("replaced-{}/checkpoint/1", old.trim()))).unwrap();
    fs::remove_dir_all(raft.join("checkpoint")).unwrap();
    fs::create_dir(raft.join("checkpoint")).unwrap();
    cluster.start(0);
    cluster.start_with(2, &["-bootstrap"]);
    let missing = format!("the server at {} does not take part", cluster.address(1));
    wait_until("the older two to wait", || cluster.agents.values().all(|agent| agent.log().contains(&missing)));
    cluster.start(1);
    cluster.wait_for_leader();
    wait_until("three voters", || cluster.peers().len() == 3);
    for agent in cluster.agents.values() {
        let read = agent.get("/v1/kv/k?raw");
        assert!(read.text() == "newest" && read.index() > index, "{read:?}");
    }
    cluster.wait_for_one_truth();
}

#[test]
fn a_peers_file_of_consul_recovers_only_when_the_other_servers_are_gone() {
    let mut cluster = Cluster::bootstrap();
    assert!(put(cluster.http(0), "k", "kept"));
    cluster.wait_for_one_truth();
    cluster.kill(0);
    let (path, address) = (cluster.data(0).join("raft/peers.json"), cluster.address(0));
    let right = serde_json::json!([{"id": cluster.id(0), "address": address, "non_voter": false}]);
    for (text, cause) in
        [(serde_json::json!([address]), "It must look like"), (right, "is not in peers.json, but runs")]
    {
        fs::write(&path, text.to_string()).unwrap();
        cluster.start(0);
        let log = refusal(&mut cluster, 0);
        assert!(log.contains(cause), "{log}");
    }
    cluster.kill_all();
    cluster.start(0);
    wait_until("the data", || get(cluster.http(0), "k").as_deref() == Some("kept"));
    assert_eq!(cluster.peers(), [address]);

    // Another survivor has set its data aside, and then crashed.
    let raft = cluster.data(1).join("raft");
    ["wal", "checkpoint"].iter().for_each(|name| fs::remove_dir_all(raft.join(name)).unwrap());
    let peer = |n: usize| serde_json::json!({"id": cluster.id(n), "address": cluster.address(n)});
    fs::write(raft.join("peers.json"), serde_json::json!([peer(0), peer(1)]).to_string()).unwrap();
    fs::copy(cluster.data(0).join("cluster-id"), raft.join("recovered-cluster-id")).unwrap();
    cluster.start(1);
    wait_until("two voters", || cluster.peers().len() == 2);
    assert!(!raft.join("peers.json").exists() && !raft.join("recovered-cluster-id").exists());

    // It crashed before it removed its note.
    cluster.kill(1);
    fs::copy(cluster.data(0).join("cluster-id"), raft.join("recovered-cluster-id")).unwrap();
    cluster.start(1);
    wait_until("the note to go", || !raft.join("recovered-cluster-id").exists());
}

#[test]
fn of_two_survivors_that_each_name_only_themselves_at_most_one_recovers() {
    let mut cluster = Cluster::bootstrap();
    cluster.wait_for_one_truth();
    cluster.kill_all();
    for number in [0, 1] {
        succeeds(recover(&cluster, number, &[&format!("-keep=s{number}")]));
    }
    cluster.start(0);
    cluster.start(1);
    let logged = |text: &str| cluster.agents.values().filter(|agent| agent.log().contains(text)).count();
    let (recovered, refused) = ("recovered the cluster with this server's data", "nothing was recovered");
    wait_until("both to decide", || logged(recovered) + logged(refused) == 2);
    assert!(logged(recovered) < 2);
}

#[test]
fn a_restarted_agent_does_not_return_to_the_lost_servers() {
    let mut cluster = Cluster::bootstrap();
    let mut host = cluster.host("host", &[]);
    cluster.wait_for_one_truth();
    cluster.kill_all();
    succeeds(recover(&cluster, 0, &["-keep=s0"]));
    cluster.start(0);
    cluster.wait_for_leader();
    let read = |dir: std::path::PathBuf, file| fs::read_to_string(dir.join(file)).unwrap_or_default();
    let recovered = read(cluster.data(0), "cluster-id");
    let dir = cluster.dir().join("host");
    wait_until("the agent to follow", || read(dir.clone(), "last-cluster-id").trim() == recovered.trim());
    host.kill();
    cluster.kill(0);

    cluster.start(1);
    cluster.start(2);
    cluster.wait_for_leader();
    let host = cluster.spawn("host", &[&format!("-retry-join={}", local(cluster.ports[1].lan))]);
    wait_until("a refusal", || host.log().contains("erase the lost servers"));
    assert_eq!(host.get("/v1/agent/members").json().as_array().unwrap().len(), 1);
}
