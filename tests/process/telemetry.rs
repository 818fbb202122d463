//! The metrics and the log of a running agent.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::{Agent, program, quorate, stderr, wait_until};

/// The metrics in the format of Prometheus, by name and labels.
pub fn metrics(agent: &Agent) -> BTreeMap<String, f64> {
    let text = agent.get("/v1/agent/metrics?format=prometheus").text();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines
        .map(|line| line.rsplit_once(' ').unwrap())
        .map(|(name, value)| (name.into(), value.parse().unwrap()))
        .collect()
}

#[test]
fn figures_follow_what_the_agent_does() {
    let agent = Agent::start(&["-dev", "-node=n1"]);
    wait_until("the node to be in the catalog", || metrics(&agent)["quorate_catalog_nodes"] == 1.0);
    let before = metrics(&agent);
    for key in 0..7 {
        assert_eq!(agent.put(&format!("/v1/kv/k{key}"), "v").status, 200);
    }
    assert_eq!(agent.put("/v1/kv/k?cas=x", "v").status, 500);
    assert_eq!(agent.put("/v1/session/create", "").status, 200);
    let service = r#"{"Name": "web", "Checks": [{"TTL": "10m", "Status": "passing"}, {"TTL": "10m"}]}"#;
    assert_eq!(agent.put("/v1/agent/service/register", service).status, 200);
    assert_eq!(agent.get("/v1/kv/k0?index=1&wait=1ms").status, 200);

    let after = metrics(&agent);
    let grown = |name: &str| after[name] - before.get(name).copied().unwrap_or_default();
    assert_eq!(grown("quorate_keys"), 7.0);
    assert_eq!(grown("quorate_sessions"), 1.0);
    assert_eq!(grown("quorate_agent_services"), 1.0);
    assert_eq!(grown("quorate_agent_checks{status=\"passing\"}"), 1.0);
    assert_eq!(grown("quorate_agent_checks{status=\"critical\"}"), 1.0);
    assert!(grown("quorate_log_sync_seconds_count") >= 9.0 && grown("quorate_log_sync_seconds_sum") > 0.0);
    assert!(grown("quorate_log_bytes") > 0.0 && grown("quorate_raft_applied_index") >= 9.0);
    assert_eq!(after["quorate_checkpoint_failures_total"], 0.0);
    let put = r#"method="PUT",path="/v1/kv/:key""#;
    assert_eq!(after[&format!("quorate_http_requests_total{{{put},status=\"2xx\"}}")], 7.0);
    assert_eq!(after[&format!("quorate_http_requests_total{{{put},status=\"5xx\"}}")], 1.0);
    assert_eq!(after[&format!("quorate_http_request_seconds_count{{{put}}}")], 8.0);
    let bucket = |bound: &str| after[&format!("quorate_http_request_seconds_bucket{{{put},le=\"{bound}\"}}")];
    assert!(bucket("0.0001") <= bucket("10") && bucket("10") <= bucket("+Inf"));
    assert_eq!(bucket("+Inf"), 8.0);
    let get = r#"method="GET",path="/v1/kv/:key""#;
    assert_eq!(after[&format!("quorate_http_requests_total{{{get},status=\"2xx\"}}")], 1.0);
    assert!(!after.contains_key(&format!("quorate_http_request_seconds_count{{{get}}}")), "it may have waited");

    let json: Value = serde_json::from_str(&agent.get("/v1/agent/metrics").text()).unwrap();
    let gauges = json["Gauges"].as_array().unwrap();
    let keys = gauges.iter().find(|gauge| gauge["Name"] == "quorate_keys").unwrap();
    assert_eq!(keys["Value"], 7.0);
    let labels = serde_json::json!({"method": "PUT", "path": "/v1/kv/:key"});
    let writes = json["Samples"].as_array().unwrap().iter().find(|sample| sample["Labels"] == labels).unwrap();
    assert_eq!((&writes["Name"], &writes["Count"]), (&"quorate_http_request_seconds".into(), &8.into()));
    assert!(json["Timestamp"].as_str().unwrap().ends_with(" +0000 UTC"), "{json}");
}

#[test]
fn the_log_can_be_read_at_a_level_of_the_readers() {
    let agent = Agent::start(&["-dev", "-node=n1", "-log-level=error"]);
    let http = format!("-http-addr={}", agent.http);
    let mut monitor =
        Command::new(program()).args(["monitor", "-log-json", &http]).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(monitor.stdout.take().unwrap()).lines();
    // The monitor misses earlier lines, so the agent logs something until the first line arrives.
    let (said, heard) = std::sync::mpsc::channel();
    std::thread::spawn(move || said.send(lines.next().unwrap().unwrap()));
    let mut line = None;
    wait_until("a line to be read", || {
        assert_eq!(quorate(&["reload", &http]).status.code(), Some(0));
        line = heard.try_recv().ok();
        line.is_some()
    });
    monitor.kill().unwrap();
    monitor.wait().unwrap();
    let line: Value = serde_json::from_str(&line.unwrap()).unwrap();
    assert_eq!(line["@level"], "info", "{line}");
    assert!(!agent.log().contains("[INFO]"), "the agent's own output keeps its level");

    let refused = quorate(&["monitor", "-log-level=loud", &http]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).contains("loud"), "{}", stderr(&refused));
}

#[test]
fn metrics_have_consuls_names_in_prometheus_and_statsd() {
    let statsd = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    statsd.set_read_timeout(Some(crate::support::HANG)).unwrap();
    let telemetry = serde_json::json!({"telemetry": {"dogstatsd_addr": statsd.local_addr().unwrap(),
        "dogstatsd_tags": ["env:test"], "disable_hostname": true, "prefix_filter": ["-consul.runtime"]}});
    let agent = Agent::start(&["-dev", &format!("-hcl={telemetry}")]);
    (0..3).for_each(|_| assert_eq!(agent.put("/v1/kv/a", "1").status, 200));
    let all = metrics(&agent);
    assert_eq!([all["consul_kvs_apply_count"], all["consul_server_isLeader"]], [3.0, 1.0]);
    assert!(all["process_resident_memory_bytes"] > 1e6 && !all.contains_key("consul_runtime_sys_bytes"));
    let mut datagram = [0; 2048];
    wait_until("the number of keys", || {
        let length = statsd.recv(&mut datagram).unwrap();
        String::from_utf8_lossy(&datagram[..length]).lines().any(|line| line == "consul.state.kv_entries:1|g|#env:test")
    });
}

#[test]
fn the_log_file_is_rotated_and_old_ones_are_removed() {
    let dir = tempfile::tempdir().unwrap();
    let file = format!("-log-file={}/", dir.path().display());
    let agent = Agent::start(&["-dev", &file, "-log-rotate-bytes=200", "-log-rotate-max-files=2"]);
    let mut seen = std::collections::BTreeSet::new();
    wait_until("five files, of which two and the current one stay", || {
        agent.run(&["reload"]);
        let names = Vec::from_iter(std::fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().file_name()));
        seen.extend(names.clone());
        seen.len() > 5 && names.len() == 3 && names.contains(&"consul.log".into())
    });
}

#[test]
fn the_archive_of_debug_has_no_secret() {
    let dir = tempfile::tempdir().unwrap();
    let key = "dGhlIGtleSBvZiBhIHRlc3QsIG5vdCBhIHNlY3JldCE=";
    let acl = r#"-hcl=acl { enabled = true, default_policy = "deny", tokens { initial_management = "t0ps3cret" } }"#;
    let agent = Agent::start(&["-dev", "-node=patient", acl, &format!("-encrypt={key}")]);
    let mut debug = Command::new(program());
    debug.args(["debug", "-token=t0ps3cret", "-duration=1s", "-interval=1s", "-output=report"]);
    let done = debug.env("CONSUL_HTTP_ADDR", agent.http.to_string()).current_dir(&dir).output().unwrap();
    assert!(done.status.success(), "{}", stderr(&done));
    let archive = flate2::read::GzDecoder::new(std::fs::File::open(dir.path().join("report.tar.gz")).unwrap());
    let text = String::from_utf8_lossy(&std::io::Read::bytes(BufReader::new(archive)).flatten().collect::<Vec<_>>())
        .into_owned();
    assert!(text.contains("patient") && text.contains("quorate_keys"));
    assert!(!text.contains("t0ps3cret") && !text.contains(key));
}

#[test]
fn a_log_file_that_was_removed_with_its_directory_is_written_again() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("logs/q.log");
    let agent = Agent::start(&["-dev", &format!("-log-file={}", file.display())]);
    std::fs::rename(dir.path().join("logs"), dir.path().join("moved")).unwrap();
    wait_until("a new file", || agent.run(&["reload"]).status.success() && file.exists());
}
