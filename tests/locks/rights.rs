//! Commands that run for long, while their token loses its rights or is replaced.

use serde_json::json;

use super::holder::{Holder, Log};
use crate::support::{Agent, program, wait_until};

const SESSIONS: &str = r#"session_prefix "" { policy = "write" }"#;
const KEYS: &str = r#"key_prefix "job" { policy = "write" }"#;

struct Running(std::process::Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

struct Cluster {
    agent: Agent,
    policy: String,
}

impl Cluster {
    fn new() -> Cluster {
        let acl = r#"-hcl=acl { enabled = true, default_policy = "deny", tokens { initial_management = "root" } }"#;
        let agent = Agent::start(&["-dev", acl]);
        let policy = json!({"Name": "job", "Rules": format!("{SESSIONS} {KEYS}")}).to_string();
        let policy = agent.put("/v1/acl/policy?token=root", policy).json()["ID"].as_str().unwrap().into();
        Cluster { agent, policy }
    }

    fn set_rules(&self, rules: &str) {
        let policy = json!({"Name": "job", "Rules": rules}).to_string();
        assert_eq!(self.agent.put(&format!("/v1/acl/policy/{}?token=root", self.policy), policy).status, 200);
    }

    /// Its secret and its accessor.
    fn token(&self) -> [String; 2] {
        let token = self.agent.put("/v1/acl/token?token=root", json!({"Policies": [{"Name": "job"}]}).to_string());
        ["SecretID", "AccessorID"].map(|field| token.json()[field].as_str().unwrap().into())
    }
}

#[test]
fn a_holder_that_cannot_watch_its_key_stops_its_child() {
    let (cluster, log) = (Cluster::new(), Log::new());
    let token = format!("-token={}", cluster.token()[0]);
    let mut holder = Holder::start(&log, cluster.agent.http, &[&token], "echo 0; sleep 600");
    log.wait_for("0");
    cluster.set_rules(SESSIONS);
    assert_eq!(holder.wait(), Some(1));
    assert!(holder.said().contains("403") && holder.said().contains("CHILD was stopped"), "{}", holder.said());
}

#[test]
fn a_holder_keeps_its_lock_with_the_next_token_of_its_file() {
    for holders in ["-n=1", "-n=2"] {
        let (cluster, log, file) = (Cluster::new(), Log::new(), tempfile::NamedTempFile::new().unwrap());
        let ([first, accessor], [next, _]) = (cluster.token(), cluster.token());
        std::fs::write(&file, first).unwrap();
        let flag = format!("-token-file={}", file.path().display());
        let script = "echo 0; while [ ! -e $DIR/go ]; do sleep 0.02; done";
        let mut holder = Holder::start(&log, cluster.agent.http, &[holders, &flag, "-ttl=1m"], script);
        log.wait_for("0");
        assert_eq!(cluster.agent.request("DELETE", &format!("/v1/acl/token/{accessor}?token=root"), b"").status, 200);
        // The holder is refused for a moment.
        std::thread::sleep(std::time::Duration::from_millis(300));
        std::fs::write(&file, next).unwrap();
        log.touch("go");
        assert_eq!(holder.wait(), Some(0), "{}", holder.said());
    }
}

#[test]
fn a_watch_sees_its_keys_again_when_its_rights_return() {
    let (cluster, out) = (Cluster::new(), tempfile::NamedTempFile::new().unwrap());
    cluster.agent.put("/v1/kv/job/a?token=root", "1");
    cluster.set_rules(SESSIONS);
    let mut watch = std::process::Command::new(program());
    watch.args(["watch", "-type=keyprefix", "-prefix=job/", "cat"]).stdout(out.reopen().unwrap());
    watch.env("CONSUL_HTTP_ADDR", cluster.agent.http.to_string()).env("CONSUL_HTTP_TOKEN", &cluster.token()[0]);
    let _watch = Running(watch.spawn().unwrap());
    let shows = |text: &str| std::fs::read_to_string(&out).unwrap().contains(text);
    wait_until("the empty list", || shows("null"));
    // A change of rights wakes only a query that waits already, and the same rights in other words are no change.
    let mut rules = [KEYS, SESSIONS].into_iter().cycle();
    wait_until("the key", || {
        cluster.set_rules(rules.next().unwrap());
        shows("job/a")
    });
}
