//! Commands that run for long, while their token loses its permissions or is replaced.

use serde_json::json;

use super::holder::{Holder, Log};
use crate::support::cluster::{DENY, root_as};
use crate::support::{Cluster, Process, Token, program, wait_until};

const SESSIONS: &str = r#"session_prefix "" { policy = "write" }"#;
const KEYS: &str = r#"key_prefix "job" { policy = "write" }"#;

/// A server with the policy `job`.
fn start() -> Cluster {
    let cluster = Cluster::dev(&[DENY, &root_as("initial_management")]);
    cluster.client().put("/v1/acl/policy", json!({"Name": "job", "Rules": format!("{SESSIONS} {KEYS}")}));
    cluster
}

fn set_rules(cluster: &Cluster, rules: &str) {
    let id = cluster.client().get("/v1/acl/policy/name/job")["ID"].take();
    cluster.client().put(&format!("/v1/acl/policy/{}", id.as_str().unwrap()), json!({"Name": "job", "Rules": rules}));
}

fn create_token(cluster: &Cluster) -> Token {
    cluster.client().create_token_with(json!({"Policies": [{"Name": "job"}]}))
}

#[test]
fn a_holder_that_cannot_watch_its_key_stops_its_child() {
    let (cluster, log) = (start(), Log::new());
    let token = format!("-token={}", create_token(&cluster).secret);
    let mut holder = Holder::start(&log, cluster.http(0), &[&token], "echo 0; sleep 600");
    log.wait_for("0");
    set_rules(&cluster, SESSIONS);
    assert_eq!(holder.wait(), Some(1));
    assert!(holder.said().contains("403") && holder.said().contains("CHILD was stopped"), "{}", holder.said());
}

#[test]
fn a_holder_keeps_its_lock_with_the_next_token_of_its_file() {
    for holders in ["-n=1", "-n=2"] {
        let (cluster, log, file) = (start(), Log::new(), tempfile::NamedTempFile::new().unwrap());
        let (first, next) = (create_token(&cluster), create_token(&cluster));
        std::fs::write(&file, &first.secret).unwrap();
        let flag = format!("-token-file={}", file.path().display());
        let script = "echo 0; while [ ! -e $DIR/go ]; do sleep 0.02; done";
        let mut holder = Holder::start(&log, cluster.http(0), &[holders, &flag, "-ttl=1m"], script);
        log.wait_for("0");
        cluster.client().delete_token(&first);
        // The holder is refused for a moment.
        std::thread::sleep(std::time::Duration::from_millis(300));
        std::fs::write(&file, next.secret).unwrap();
        log.touch("go");
        assert_eq!(holder.wait(), Some(0), "{}", holder.said());
    }
}

#[test]
fn a_watch_sees_its_keys_again_when_its_rights_return() {
    let (cluster, out) = (start(), tempfile::NamedTempFile::new().unwrap());
    cluster.client().put("/v1/kv/job/a", "1");
    set_rules(&cluster, SESSIONS);
    let mut watch = std::process::Command::new(program());
    watch.args(["watch", "-type=keyprefix", "-prefix=job/", "cat"]).stdout(out.reopen().unwrap());
    watch.env("CONSUL_HTTP_ADDR", cluster.http(0).to_string()).env("CONSUL_HTTP_TOKEN", create_token(&cluster).secret);
    let _watch = Process::spawn(&mut watch);
    let shows = |text: &str| std::fs::read_to_string(&out).unwrap().contains(text);
    wait_until("the empty list", || shows("null"));
    // A change of permissions wakes only a query that waits already, and the same permissions in other words are no
    // change.
    let mut rules = [KEYS, SESSIONS].into_iter().cycle();
    wait_until("the key", || {
        set_rules(&cluster, rules.next().unwrap());
        shows("job/a")
    });
}
