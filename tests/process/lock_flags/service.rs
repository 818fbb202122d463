//! `quorate lock -service`: the holder's instance has the tag `leader`, and only a healthy instance leads (G7).

use domain::base::iana::Rtype;
use serde_json::json;

use super::{assert_ends, relay, until_go, wait_for_waiters};
use crate::locks::holder::{Holder, Log, signal};
use crate::process::dns::{addresses, ask};
use crate::support::cluster::{DENY, root_as};
use crate::support::{Agent, Cluster, free_port, wait_for};

const WAITS: &str = "Waiting for the instance of -service";

fn start() -> Agent {
    Agent::start(&["-dev", &format!("-dns-port={}", free_port())])
}

/// Registers the instance `dbN` with the address 127.0.0.N, and a check that has this status until a test sets another.
fn register(agent: &Agent, number: u8, status: &str) {
    let check = json!({"TTL": "1h", "Status": status});
    let service =
        json!({"ID": format!("db{number}"), "Name": "db", "Address": format!("127.0.0.{number}"), "Check": check});
    assert_eq!(agent.put("/v1/agent/service/register", service.to_string()).status, 200);
}

/// The numbers of the instances that DNS gives for the leader.
fn leaders(agent: &Agent) -> Vec<u8> {
    let reply = ask(agent.port("dns"), "leader.db.service.consul", Rtype::A);
    Vec::from_iter(addresses(&reply).iter().map(|address| address.octets()[3]))
}

#[test]
fn g7_the_name_in_dns_follows_each_failover() {
    let (agent, log) = (start(), Log::new());
    let mut hosts = [1, 2, 3].map(|number| {
        register(&agent, number, "passing");
        let flags = [&format!("-service=db{number}"), "-ttl=6s"];
        let host = Holder::start(&log, agent.http, &flags, &until_go(&number.to_string()));
        log.wait_for("1");
        wait_for_waiters(&agent, usize::from(number) - 1);
        host
    });
    assert_eq!(leaders(&agent), [1]);

    // The leader crashes.
    signal("KILL", hosts[0].pid());
    log.wait_for("2");
    assert_eq!(leaders(&agent), [2]);

    // The next one becomes unhealthy.
    assert_eq!(agent.put("/v1/agent/check/fail/service:db2", "").status, 200);
    assert_ends(&mut hosts[1], 1, "the instance \"db2\" is unhealthy");
    log.wait_for("3");
    assert_eq!(leaders(&agent), [3]);

    // The last one ends.
    log.touch("go");
    assert_eq!(hosts[2].wait(), Some(0));
    assert!(leaders(&agent).is_empty());
}

#[test]
fn a_command_waits_until_its_instance_is_registered_and_healthy() {
    let (agent, log) = (start(), Log::new());
    let mut host = Holder::start(&log, agent.http, &["-service=db1"], &until_go("leads"));
    host.wait_for(WAITS);
    register(&agent, 1, "critical");
    wait_for("the catalog", 1, || agent.get("/v1/health/checks/db").json().as_array().unwrap().len());
    let mut impatient = Holder::start(&log, agent.http, &["-service=db1", "-timeout=2s"], "echo ran");
    assert_ends(&mut impatient, 1, "Did not get the lock at job within 2s");
    assert!(impatient.said().lines().last().unwrap().contains("the instance \"db1\" is unhealthy"));
    assert!(log.lines().is_empty());

    agent.put("/v1/agent/check/pass/service:db1", "");
    log.wait_for("leads");
    assert_eq!(leaders(&agent), [1]);
    log.touch("go");
    assert_eq!((host.wait(), host.said().matches(WAITS).count()), (Some(0), 1));
}

#[test]
fn a_waiter_that_is_unhealthy_at_its_turn_leads_after_it_has_recovered() {
    let (agent, log) = (start(), Log::new());
    register(&agent, 1, "passing");
    register(&agent, 2, "passing");
    let mut first = Holder::start(&log, agent.http, &["-service=db1"], &until_go("1"));
    log.wait_for("1");
    let waiter = Holder::start(&log, agent.http, &["-service=db2"], &until_go("2"));
    wait_for_waiters(&agent, 1);
    agent.put("/v1/agent/check/fail/service:db2", "");
    wait_for("the catalog", 1, || agent.get("/v1/health/state/critical").json().as_array().unwrap().len());
    signal("TERM", first.pid());
    assert_eq!(first.wait(), Some(0));
    waiter.wait_for(WAITS);
    assert_eq!((log.lines().len(), leaders(&agent)), (1, Vec::new()));
    agent.put("/v1/agent/check/pass/service:db2", "");
    log.wait_for("2");
    assert_eq!(leaders(&agent), [2]);
}

#[test]
fn a_command_never_runs_without_the_name() {
    let (agent, log) = (start(), Log::new());
    register(&agent, 1, "passing");
    let without_queues = relay(&agent, |request| request.contains(" /v1/lock/").then(|| (404, String::new())));
    assert_ends(&mut Holder::start(&log, without_queues, &["-service=db1"], "echo ran"), 1, "is Consul or an older");

    // A refusal that cannot pass is not waited out.
    let tagged = json!({"Node": "other", "Address": "127.0.0.9", "Service": {"Service": "db", "Tags": ["leader"]}});
    assert_eq!(agent.put("/v1/catalog/register", tagged.to_string()).status, 200);
    assert_ends(&mut Holder::start(&log, agent.http, &["-service=db1"], "echo ran"), 1, "their own tag \"leader\"");
    assert!(log.lines().is_empty());
}

#[test]
fn the_name_needs_permission_to_write_the_service() {
    let (cluster, log) = (Cluster::dev(&[DENY, &root_as("initial_management")]), Log::new());
    let admin = cluster.client();
    admin.must("PUT", "/v1/agent/service/register", r#"{"ID": "db 1&a", "Name": "db"}"#);
    for (access, code, says) in [("read", 1, "Permission denied"), ("write", 0, "Released")] {
        let rules = format!(
            r#"key "job/.lock" {{ policy = "write" }} session_prefix "" {{ policy = "write" }}
            service "db" {{ policy = "{access}" }}"#
        );
        admin.put("/v1/acl/policy", json!({"Name": access, "Rules": rules}));
        let token = format!("-token={}", admin.create_token_with(json!({"Policies": [{"Name": access}]})).secret);
        let mut host = Holder::start(&log, cluster.http(0), &["-service=db 1&a", &token], &format!("echo {access}"));
        assert_ends(&mut host, code, says);
    }
    assert_eq!(log.lines(), ["write"]);
}
