//! While the servers are of the last release, neither a new agent nor a new command lets them drop a fence.

use std::process::Command;

use serde_json::Value;

use crate::release;
use crate::support::{Cluster, program, stderr, wait_until};

const SET: &str = r#"[{"KV": {"Verb": "set", "Key": "a/t", "Value": "eA=="}}]"#;

#[test]
fn a_fence_is_honoured_or_refused_at_the_old_cluster_version() {
    let mut cluster = Cluster::bootstrap_by(release(), &[]);
    let host = cluster.spawn_by(Command::new(program()), "h0", &[&cluster.join()]);
    host.wait_for_leader();
    let old = cluster[0].client("");
    let fence = old.put(&format!("/v1/lock/job?session={}", old.create_session("")), "")["Fence"].to_string();
    old.put("/v1/folder/rule/a/", r#"{"Versions": 9}"#);
    let upgraded = cluster.follower();
    for upgrades_a_server in [false, true] {
        let mut server = None;
        if upgrades_a_server {
            let agent = server.insert(cluster.stop(upgraded));
            agent.restart_as(program());
            wait_until("the new server", || agent.get("/v1/kv/job").status == 200);
        }
        let agent = server.as_ref().unwrap_or(&host);
        for (path, body) in [("/v1/txn", SET), ("/v1/folder/content/a/", r#"{"Set": [{"Key": "a/t"}]}"#)] {
            let response = agent.put(&format!("{path}?lock=job&fence=1"), body);
            assert!(response.status == 400 && response.text().contains("cluster version 13"), "{}", response.text());
        }
        assert_eq!(agent.put("/v1/catalog/deregister?lock=job&fence=1", r#"{"Node": "n"}"#).status, 400);
        assert_eq!(agent.put("/v1/kv/a/t?lock=job&fence=1", "").status, 409);

        for agent in [agent, &cluster[(upgraded + 1) % 3]] {
            let run = |command: &str, fence: &str, argument: &str| {
                agent
                    .run(&[&Vec::from_iter(command.split(' '))[..], &["-lock=job", "-fence", fence, argument]].concat())
            };
            let import = r#"[{"key": "a/t", "value": ""}]"#;
            assert!(stderr(&run("txn", "1", SET)).contains("Fenced off"));
            assert!(stderr(&run("kv import", "1", import)).contains("Fenced off"));
            assert!(stderr(&run("kv rule delete -drop-versions", &fence, "a/")).contains("cluster version 13"));
            assert_eq!(agent.get("/v1/kv/a/t").status, 404);

            let results: Value = serde_json::from_slice(&run("txn", &fence, SET).stdout).unwrap();
            assert_eq!((&results[0]["KV"]["Key"], &results[1]), (&"a/t".into(), &Value::Null));
            assert!(run("kv import", &fence, import).status.success());
            assert!(run("kv delete", &fence, "a/t").status.success());
        }
    }
}
