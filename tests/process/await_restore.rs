//! A cluster that waits for its data, and the comparison with a backup.

use std::net::SocketAddr;

use domain::base::iana::Rcode;
use serde_json::json;

use super::etcd::ACL;
use crate::support::{Agent, Cluster, free_port, request, resolve, stderr, stdout, wait_until};

const SKIP: [&str; 4] = ["operator", "cluster", "set", "-await-restore=false"];

fn filled() -> Agent {
    let agent = Agent::start(&["-dev"]);
    wait_until("its node", || agent.get("/v1/health/service/consul?passing").json()[0].is_object());
    let web = json!({"Node": "n", "Address": "127.0.0.9", "Service": {"Service": "web"}});
    assert_eq!(agent.put("/v1/catalog/register", web.to_string()).status, 200);
    for key in ["a", "b"] {
        assert_eq!(agent.put(&format!("/v1/kv/{key}"), "v").status, 200);
    }
    agent
}

#[test]
fn one_directory_of_consul_makes_all_nodes_wait_also_after_a_restart() {
    let mut cluster = Cluster::new(3, &["-hcl=performance { raft_multiplier = 1 }"]);
    // The server with the middle id does not bootstrap the cluster.
    std::fs::create_dir_all(cluster.data(1).join("raft.consul")).unwrap();
    for number in 0..3 {
        let id = format!("-node-id=20000000-0000-4000-8000-00000000000{number}");
        cluster.start_with(number, &[&cluster.join(), "-bootstrap-expect=3", &id]);
    }
    let mut host = cluster.host("host", &[]);
    let restart = |cluster: &mut Cluster, host: &mut Agent| {
        cluster.wait_for_leader();
        let mut nodes = Vec::from_iter(cluster.agents.values_mut().chain([host]));
        nodes.iter_mut().for_each(|node| node.kill());
        nodes.iter_mut().for_each(|node| node.restart());
        nodes.iter().for_each(|node| node.wait_for_leader());
    };
    let rcode = |node: &Agent| resolve(node.port("dns"), "web.service.consul").0;
    let reads = ["kv/a", "kv/a?stale", "catalog/services?cached", "health/service/web?index=1&wait=1s", "snapshot"];
    restart(&mut cluster, &mut host);
    for node in cluster.agents.values().chain([&host]) {
        for read in reads {
            let response = node.get(&format!("/v1/{read}"));
            assert!(
                response.status == 503 && response.text().contains("waits for its data"),
                "{read}: {}",
                response.text()
            );
        }
        assert_eq!((node.put("/v1/kv/lost", "v").status, rcode(node)), (503, Rcode::SERVFAIL));
        assert_eq!([node.get("/v1/agent/self").status, node.get("/v1/status/ready").status], [200, 503]);
    }
    assert_eq!(host.put("/v1/agent/service/register", r#"{"Name": "early"}"#).status, 200);
    assert_eq!(host.put("/v1/snapshot", filled().get("/v1/snapshot").body).status, 200);
    for node in cluster.agents.values().chain([&host]) {
        assert_eq!(reads.map(|read| node.get(&format!("/v1/{read}")).status), [200; 5]);
        assert_eq!(rcode(node), Rcode::NOERROR);
    }
    wait_until("the agent's service", || cluster[0].get("/v1/catalog/service/early").json()[0].is_object());
    restart(&mut cluster, &mut host);
    assert_eq!(cluster[1].get("/v1/kv/a?raw").text(), "v");
}

#[test]
fn only_an_operator_ends_the_wait_without_a_backup() {
    let etcd = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let agent = Agent::start(&["-dev", "-await-restore", ACL, &format!("-hcl=ports {{ etcd = {} }}", etcd.port())]);
    let statuses = || {
        let put = request(etcd, "POST", "/v3/kv/put", &[("Authorization", "root")], br#"{"key": "YQ=="}"#).unwrap();
        let [ready, live] = ["/readyz", "/livez"].map(|path| request(etcd, "GET", path, &[], b"").unwrap());
        [put, ready, live, agent.get("/v1/agent/self?token=of-the-backup")].map(|response| response.status)
    };
    let status = || stdout(&agent.run(&["operator", "cluster", "status", "-token=root"]));
    assert!(status().contains("AwaitRestore = true"));
    assert!(stderr(&agent.run(&SKIP)).contains("Permission denied"));
    assert_eq!(statuses(), [503, 503, 200, 503]);
    wait_until("the log", || agent.log().contains("waits for its data"));
    let epochs = [(); 2].map(|()| {
        assert_eq!(stderr(&agent.run(&[&SKIP[..], &["-token=root"]].concat())), "");
        agent.get("/v1/kv/a?token=root").header("X-Quorate-Epoch").unwrap().to_owned()
    });
    assert_eq!(epochs[0], epochs[1], "a repetition does nothing");
    wait_until("its readiness", || statuses()[1] == 200);
    assert_eq!(statuses(), [200, 200, 200, 403]);
    assert!(!status().contains("AwaitRestore"));
}

#[test]
fn a_restore_and_its_dry_run_name_the_delay_of_locks_and_what_it_assumes() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, filled().get("/v1/snapshot").body).unwrap();
    let restore = |agent: &Agent, flags: &[&str]| {
        agent.run(&[&["snapshot", "restore", "-overwrite"], flags, &[file.path().to_str().unwrap()]].concat())
    };
    let delay = |agent: &Agent, flags: &[&str]| {
        let output = restore(agent, &[flags, &["-format=json"]].concat());
        serde_json::from_str::<serde_json::Value>(&stdout(&output)).unwrap()["LockDelay"].take()
    };
    let assumed = json!({"Duration": "1m0s", "AssumedTTL": "30s"});

    let agent = Agent::start(&["-dev", "-await-restore"]);
    assert_eq!(delay(&agent, &["-dry-run"]), assumed);
    for text in [stdout(&restore(&agent, &["-dry-run"])), stderr(&restore(&agent, &[]))] {
        for words in ["granted for 1m0s", "TTL above 30s", "-lock-delay=DURATION", "-lock-delay=0s"] {
            assert!(text.contains(words), "{text}");
        }
    }
    wait_until("the log", || agent.log().contains("TTL above 30s"));
    assert_eq!([delay(&agent, &["-dry-run"]), delay(&agent, &[])], [assumed.clone(), assumed]);

    let agent = Agent::start(&["-dev", "-await-restore"]);
    assert!(agent.run(&["operator", "cluster", "set", "-lock-delay=0s"]).status.success());
    let none = json!({"Duration": "0s"});
    assert_eq!([delay(&agent, &["-dry-run"]), delay(&agent, &[])], [none.clone(), none]);
}

#[test]
fn a_server_waits_before_it_has_a_cluster_but_not_in_one_that_exists() {
    let dir = tempfile::tempdir().unwrap();
    let data = format!("-data-dir={}", dir.path().display());
    let server = |more: &[&str]| Agent::spawn(&[&["-server", "-bind=127.0.0.1", &data], more].concat());
    assert_eq!(server(&["-await-restore"]).get("/v1/catalog/services?stale").status, 503);
    assert_eq!(server(&["-bootstrap"]).put("/v1/kv/a", "v").status, 200);
    std::fs::create_dir(dir.path().join("raft.consul")).unwrap();
    assert_eq!(server(&["-bootstrap", "-await-restore"]).get("/v1/kv/a?raw").text(), "v");
}

#[test]
fn verify_names_each_difference_and_none_after_a_restore() {
    let agent = filled();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("backup");
    let snapshot = |verb| {
        let output = agent.run(&["snapshot", verb, file.to_str().unwrap()]);
        (output.status.code().unwrap(), stdout(&output).split("Rows").next().unwrap().to_owned())
    };
    assert_eq!(snapshot("verify"), (1, String::new()));
    assert_eq!(snapshot("save").0, 0);
    agent.request("DELETE", "/v1/kv/a", b"");
    agent.put("/v1/kv/b?flags=1", "v");
    agent.put("/v1/kv/c", "v");
    let moved = json!({"Node": "n", "Address": "127.0.0.8", "Service": {"Service": "web", "Port": 1}});
    agent.put("/v1/catalog/register", moved.to_string());
    let lines = "missing KVS a\nchanged KVS b\nadded   KVS c\nchanged Node n\nchanged Service n/web\n";
    assert_eq!(snapshot("verify"), (2, lines.into()));
    assert_eq!(snapshot("restore").0, 0);
    assert_eq!(snapshot("verify"), (0, String::new()));
    for (mode, code) in [("", 0), ("local", 2)] {
        let service = json!({"Service": "web", "Proxy": {"MeshGateway": {"Mode": mode}}});
        agent.put("/v1/catalog/register", json!({"Node": "n", "Address": "127.0.0.9", "Service": service}).to_string());
        assert_eq!(snapshot("verify").0, code, "only an empty field is no difference");
    }
}
