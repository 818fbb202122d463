//! What must go on at the storage quota, because it decides who gets requests and who works.

use serde_json::json;

use crate::support::cluster::ROOT;
use crate::support::{Cluster, wait_for};

#[test]
fn maintenance_semaphores_and_the_services_of_a_restarted_agent_go_on_at_the_quota() {
    let dc = Cluster::primary(1, &[]);
    let mut agent = dc.host("host", &[]);
    let (server, host) = (dc.client(), agent.client(ROOT));
    let instances = |query: &str| server.get(&format!("/v1/health/service/web{query}")).as_array().unwrap().len();
    host.put("/v1/agent/service/register", json!({"Name": "web", "Port": 80}));
    wait_for("the service", 1, || instances("?passing"));
    server.must_run("operator cluster set -quota-bytes=100000");
    let is_full = |key: &u32| server.send("PUT", &format!("/v1/kv/filler/{key}"), [7; 60_000]).text().contains("quota");
    assert!((0..4).any(|key| is_full(&key)));

    assert_eq!(host.run("lock -n=2 -timeout=60s pool echo held").as_deref(), Ok("held\n"));

    for target in ["service/maintenance/web", "maintenance"] {
        for (enable, passing) in [(true, 0), (false, 1)] {
            host.put(&format!("/v1/agent/{target}?enable={enable}"), "");
            wait_for(&format!("{target} to be {enable}"), passing, || instances("?passing"));
        }
    }

    agent.stop();
    wait_for("the agent to leave the catalog", 0, || instances(""));
    agent.restart();
    wait_for("its service to be back", 1, || instances("?passing"));
    assert!(is_full(&4), "the quota has held all the time");
}
