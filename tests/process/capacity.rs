//! The threads of an agent, and the storage quota.

use serde_json::json;

use crate::support::{Agent, stderr, stdout, wait_until};

fn threads(agent: &Agent, name: &str) -> usize {
    let all = std::fs::read_dir(format!("/proc/{}/task", agent.pid())).unwrap().flatten();
    all.filter(|task| std::fs::read_to_string(task.path().join("comm")).is_ok_and(|comm| comm.trim() == name)).count()
}

#[test]
fn long_lists_are_the_same_with_any_number_of_threads() {
    for count in [0, 3] {
        let agent = Agent::start(&["-dev", &format!("-hcl=performance {{ worker_threads = {count} }}")]);
        assert_eq!(agent.put("/v1/catalog/register", r#"{"Node": "n", "Address": "10.0.0.1"}"#).status, 200);
        for first in [0, 64, 128] {
            let set = |port: u16| json!({"Service": {"Verb": "set", "Node": "n", "Service": {"ID": port.to_string(), "Service": "web", "Port": port}}});
            assert_eq!(
                agent.put("/v1/txn", json!(Vec::from_iter((first..first + 64).map(set))).to_string()).status,
                200
            );
        }
        assert_eq!(agent.get("/v1/health/service/web").json().as_array().unwrap().len(), 192);
        assert_eq!(agent.get("/v1/health/service/web?filter=Service.Port==77").json()[0]["Service"]["ID"], "77");
        assert_eq!(threads(&agent, "background"), count);
    }
}

#[test]
fn the_quota_warns_refuses_and_lets_data_be_deleted() {
    let agent = Agent::start(&["-dev"]);
    let set = |bytes: u64| agent.run(&["operator", "cluster", "set", &format!("-quota-bytes={bytes}")]);
    assert!(set(100_000).status.success());
    assert!(stdout(&agent.run(&["operator", "cluster", "status"])).contains("QuotaBytes = 100000"));
    assert_eq!(agent.put("/v1/kv/large", vec![b'x'; 80_000]).status, 200);
    wait_until("the warning", || agent.log().contains("a limit is nearly reached (storage quota)"));
    assert_eq!(agent.put("/v1/kv/last", vec![b'x'; 20_000]).status, 200);
    let refused = stderr(&agent.run(&["kv", "put", "more", "x"]));
    assert!(refused.contains("Storage quota exceeded") && refused.contains("-quota-bytes"), "{refused}");
    assert_eq!(agent.request("DELETE", "/v1/kv/large", b"").status, 200);
    assert_eq!(agent.put("/v1/kv/more", "x").status, 200);
}

#[test]
fn a_release_cannot_store_a_large_value_above_the_quota() {
    let agent = Agent::start(&["-dev"]);
    assert_eq!(agent.put("/v1/catalog/register", r#"{"Node": "n", "Address": "10.0.0.1"}"#).status, 200);
    let session = agent.put("/v1/session/create", r#"{"Node": "n", "Checks": []}"#).json();
    let lock = |verb: &str, key: &str, bytes: usize| {
        agent.put(&format!("/v1/kv/{key}?{verb}={}", session["ID"].as_str().unwrap()), vec![b'x'; bytes]).text()
    };
    assert_eq!(lock("acquire", "large", 10_000).trim(), "true");
    assert!(agent.run(&["operator", "cluster", "set", "-quota-bytes=1"]).status.success());
    assert_eq!(lock("acquire", "small", 1).trim(), "true");
    let refused = lock("release", "small", 10_000);
    assert!(refused.contains("Storage quota exceeded"), "{refused}");
    assert_eq!(lock("release", "small", 100).trim(), "true");
    assert_eq!(lock("release", "large", 10_000).trim(), "true", "it adds nothing");
}

#[test]
fn the_quota_and_the_budgets_follow_the_memory() {
    let agent = Agent::start(&["-dev", r#"-hcl=limits { memory = "3GiB" }"#]);
    wait_until("the quota", || agent.get("/v1/operator/cluster").json()["QuotaBytes"] == 1 << 30);
    let metrics = agent.get("/v1/agent/metrics?format=prometheus").text();
    assert!(metrics.contains("quorate_budget_capacity{resource=\"waits\"} 75000"), "{metrics}");
}
