//! `quorate lock -every`: a job runs once in its period, and only a success counts (G8).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use serde_json::{Value, json};

use super::{assert_ends, relay, until_go, wait_for_waiters};
use crate::locks::holder::{Holder, Log, signal, wait_for_end_of};
use crate::support::cluster::{DENY, root_as};
use crate::support::{Agent, Cluster, stderr, stdout, wait_until};

const DAILY: &[&str] = &["-every=24h"];
const RECORD: &str = "/v1/job/job/.lock";
const HOUR: u64 = 3_600_000;

fn last_run(agent: &Agent) -> Value {
    agent.get(RECORD).json()["Runs"][0].clone()
}

fn now(agent: &Agent) -> u64 {
    agent.get(RECORD).json()["Now"].as_u64().unwrap()
}

/// Records a run, as a command that started at this time would.
fn record(agent: &Agent, began: u64) {
    let session = agent.client("").create_session("");
    let fence = agent.put(&format!("/v1/lock/job/.lock?session={session}"), "").json()["Fence"].clone();
    let run = json!({"Began": began, "PeriodMs": 24 * HOUR});
    assert_eq!(agent.put(&format!("{RECORD}?fence={fence}"), run.to_string()).status, 200);
    assert_eq!(agent.request("DELETE", &format!("/v1/lock/job/.lock?session={session}"), b"").status, 200);
}

#[test]
fn g8_three_commands_at_once_run_the_job_once() {
    let (agent, log) = (Agent::start(&["-dev"]), Log::new());
    let before = now(&agent);
    let mut hosts = [(); 3].map(|()| Holder::start(&log, agent.http, DAILY, &until_go("$QUORATE_LOCK_FENCE")));
    wait_until("the job", || !log.lines().is_empty());
    wait_for_waiters(&agent, 2);
    let all_started = now(&agent);
    log.touch("go");
    assert_eq!(hosts.each_mut().map(Holder::wait), [Some(0); 3]);
    assert_eq!(hosts.iter().filter(|host| host.said().contains("Skipped CHILD")).count(), 2);
    let run = last_run(&agent);
    assert_eq!((log.lines(), &run["PeriodMs"]), (vec![run["Fence"].to_string()], &json!(24 * HOUR)));
    assert!((before..=all_started).contains(&run["Began"].as_u64().unwrap()), "{run}");

    // The record outlives the lock's key.
    assert_eq!(agent.get("/v1/kv/?recurse").status, 404);
    let late = agent.run(&["lock", "-every=24h", "job", "echo ran"]);
    assert_eq!((late.status.code(), &*stdout(&late), stderr(&late).lines().count()), (Some(0), "", 1));
    assert_eq!(last_run(&agent), run, "a skip records nothing");
    assert_eq!(agent.get("/v1/session/list").text().trim(), "[]");
}

#[test]
fn a_job_is_due_again_after_half_its_period() {
    let agent = Agent::start(&["-dev"]);
    for (hours_ago, output) in [(11, ""), (13, "ran\n"), (24, "ran\n")] {
        record(&agent, now(&agent) - hours_ago * HOUR);
        let command = agent.run(&["lock", "-every=24h", "job", "echo ran"]);
        assert_eq!((command.status.code(), &*stdout(&command)), (Some(0), output), "{hours_ago}");
        assert_eq!(stderr(&command).is_empty(), !output.is_empty(), "a run adds nothing to the job's output");
    }
}

#[test]
fn a_failed_job_fails_its_command_and_the_next_host_runs_it() {
    for (failure, says) in [("exit 3", "CHILD has failed: exit code 3"), ("kill -KILL $$", "killed by signal 9")] {
        let (agent, log) = (Agent::start(&["-dev"]), Log::new());
        let mut first = Holder::start(&log, agent.http, DAILY, &format!("{}; {failure}", until_go("a")));
        log.wait_for("a");
        let mut others = [(); 2].map(|()| Holder::start(&log, agent.http, DAILY, "echo b"));
        wait_for_waiters(&agent, 2);
        log.touch("go");
        assert_ends(&mut first, 2, says);
        assert_eq!(others.each_mut().map(Holder::wait), [Some(0); 2]);
        assert_eq!(log.lines(), ["a", "b"]);
    }
}

#[test]
fn an_interrupted_job_that_exits_with_0_does_not_count() {
    let (agent, log) = (Agent::start(&["-dev"]), Log::new());
    let script = |name| format!("trap 'exit 0' TERM; {}", until_go(name));
    let mut host = Holder::start(&log, agent.http, DAILY, &script("a"));
    log.wait_for("a");
    signal("TERM", host.pid());
    assert_ends(&mut host, 1, "This run does not count");

    // As under systemd, both get the signal. The child has ended before the command looks at either.
    let mut host = Holder::start(&log, agent.http, &["-every=24h", "-ttl=1h"], &script("b"));
    log.wait_for("b");
    let (supervisor, child) = (host.supervisor(), host.child());
    signal("STOP", host.pid());
    signal("TERM", host.pid());
    signal("TERM", child);
    wait_for_end_of(supervisor);
    signal("CONT", host.pid());
    assert_ends(&mut host, 1, "This run does not count");
    assert_eq!(last_run(&agent), Value::Null);
}

#[test]
fn a_job_whose_lock_is_deleted_does_not_count() {
    let (agent, log) = (Agent::start(&["-dev"]), Log::new());
    let mut first = Holder::start(&log, agent.http, DAILY, &format!("trap 'exit 0' TERM; {}", until_go("a")));
    log.wait_for("a");
    let mut next = Holder::start(&log, agent.http, DAILY, "echo b");
    wait_for_waiters(&agent, 1);
    assert_eq!(agent.request("DELETE", "/v1/kv/job/.lock", b"").status, 200);
    assert_ends(&mut first, 1, "Lost the lock");
    assert_ends(&mut next, 0, "Recorded");
    assert_eq!(log.lines(), ["a", "b"]);
}

#[test]
fn a_refused_record_fails_loudly() {
    let (agent, log) = (Agent::start(&["-dev"]), Log::new());
    // The lock is taken away between the end of the child and the record.
    let direct = agent.client("");
    let racing = relay(&agent, move |request| {
        if request.starts_with("PUT /v1/job/") {
            direct.must("DELETE", "/v1/kv/job/.lock", "");
        }
        None
    });
    let mut host = Holder::start(&log, racing, DAILY, "echo ran");
    assert_ends(&mut host, 1, "so the job may run again");
    assert!(host.said().contains("409: Fenced off"));
    assert_eq!((log.lines(), last_run(&agent)), (vec!["ran".into()], Value::Null));
}

#[test]
fn the_record_is_retried_and_the_next_host_waits_for_it() {
    let (agent, log, failures) = (Agent::start(&["-dev"]), Log::new(), Arc::new(AtomicUsize::new(0)));
    let (counted, go) = (failures.clone(), log.dir.path().join("go"));
    let flaky = relay(&agent, move |request| {
        let fails = request.starts_with("PUT /v1/job/") && !go.exists();
        fails.then(|| ([500, 503, 429][counted.fetch_add(1, SeqCst) % 3], "No cluster leader".into()))
    });
    let mut first = Holder::start(&log, flaky, DAILY, "echo a");
    wait_until("failed attempts", || failures.load(SeqCst) > 3);
    let mut next = Holder::start(&log, agent.http, DAILY, "echo b");
    wait_for_waiters(&agent, 1);
    log.touch("go");
    assert_ends(&mut first, 0, "Recorded");
    assert_ends(&mut next, 0, "Skipped CHILD");
    assert_eq!(log.lines(), ["a"]);
}

#[test]
fn the_attempts_to_record_end_with_the_lease() {
    let (mut agent, log) = (Agent::start(&["-dev"]), Log::new());
    let failing =
        relay(&agent, |request| request.starts_with("PUT /v1/job/").then(|| (500, "No cluster leader".into())));
    let mut host = Holder::start(&log, failing, &["-every=24h", "-ttl=3s"], "true");
    host.wait_for("CHILD has ended");
    agent.kill();
    assert_ends(&mut host, 1, "so the job may run again: the lock is lost");
}

#[test]
fn a_command_that_waits_with_a_new_session_keeps_its_start() {
    let (agent, log) = (Agent::start(&["-dev"]), Log::new());
    let _holder = Holder::start(&log, agent.http, &[], &until_go("a"));
    log.wait_for("a");
    let mut waiter = Holder::start(&log, agent.http, DAILY, "echo b");
    wait_for_waiters(&agent, 1);
    let waiting = || agent.get("/v1/lock/job/.lock").json()["Queue"][0]["Session"].as_str().map(String::from);
    let (first_session, started) = (waiting().unwrap(), now(&agent));
    agent.put(&format!("/v1/session/destroy/{first_session}"), "");
    wait_until("a new session", || waiting().is_some_and(|session| session != first_session));
    log.touch("go");
    assert_ends(&mut waiter, 0, "Recorded");
    assert!(last_run(&agent)["Began"].as_u64().unwrap() <= started);
}

#[test]
fn a_command_that_cannot_tell_does_not_run() {
    let (agent, log) = (Agent::start(&["-dev"]), Log::new());
    for (server_now, says) in
        [(now(&agent) - 13 * HOUR, "ahead of the server's"), (now(&agent) + 13 * HOUR, "behind the server's")]
    {
        let runs = json!({"Now": server_now, "Runs": []}).to_string();
        let skewed = relay(&agent, move |request| request.starts_with("GET /v1/job/").then(|| (200, runs.clone())));
        assert_ends(&mut Holder::start(&log, skewed, DAILY, "echo ran"), 1, says);
    }

    // The record can be read before the wait, but not after the grant.
    let reads = AtomicUsize::new(0);
    let denying = relay(&agent, move |request| {
        (request.starts_with("GET /v1/job/") && reads.fetch_add(1, SeqCst) > 0)
            .then(|| (403, "Permission denied".into()))
    });
    assert_ends(&mut Holder::start(&log, denying, DAILY, "echo ran"), 1, "Cannot tell whether CHILD is due");
    assert_eq!(agent.get("/v1/lock/job/.lock").status, 404, "it has released the lock");

    record(&agent, now(&agent) + 13 * HOUR);
    let cure = format!("{RECORD}?fence={}", last_run(&agent)["Fence"]);
    assert_ends(&mut Holder::start(&log, agent.http, DAILY, "echo ran"), 1, &format!("DELETE {cure}"));
    assert!(log.lines().is_empty());
    assert_eq!(agent.request("DELETE", &cure, b"").status, 200);
    assert_ends(&mut Holder::start(&log, agent.http, DAILY, "echo ran"), 0, "Recorded");
}

#[test]
fn the_policy_of_the_guide_is_enough() {
    let (cluster, log) = (Cluster::dev(&[DENY, &root_as("initial_management")]), Log::new());
    let node = cluster.client().get("/v1/agent/self")["Config"]["NodeName"].take();
    let rules = format!("key \"job/.lock\" {{ policy = \"write\" }}\nsession {node} {{ policy = \"write\" }}");
    cluster.client().put("/v1/acl/policy", json!({"Name": "job", "Rules": rules}));
    let token = cluster.client().create_token_with(json!({"Policies": [{"Name": "job"}]}));
    let flags = ["-every=24h", &format!("-token={}", token.secret)];
    let mut hosts = [(); 3].map(|()| Holder::start(&log, cluster.http(0), &flags, "echo ran"));
    assert_eq!(hosts.each_mut().map(Holder::wait), [Some(0); 3]);
    assert_eq!(log.lines(), ["ran"]);
    assert!(hosts.iter().all(|host| !host.said().contains("Warning")));
}
