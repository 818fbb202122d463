//! `watches` in an agent's configuration: programs and URLs that get each change.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::support::{Agent, free_port, quorate, stderr, value_of, wait_until};

/// An agent and its configuration file, which the tests change.
struct Configured {
    agent: Agent,
    dir: tempfile::TempDir,
}

impl Configured {
    fn start(watches: impl Fn(&Path, u16) -> Value) -> Configured {
        let (dir, port) = (tempfile::tempdir().unwrap(), free_port());
        let watches = watches(dir.path(), port);
        fs::write(dir.path().join("a.json"), json!({ "watches": watches }).to_string()).unwrap();
        let config = format!("-config-file={}", dir.path().join("a.json").display());
        let agent = Agent::start(&["-dev", &format!("-http-port={port}"), &config]);
        Configured { agent, dir }
    }

    fn reload(&self, watches: &Value) {
        fs::write(self.dir.path().join("a.json"), json!({ "watches": watches }).to_string()).unwrap();
        let done = quorate(&["reload", &format!("-http-addr={}", self.agent.http)]);
        assert!(done.status.success(), "{}", stderr(&done));
    }

    /// The values that a program has got, one for each line.
    fn delivered(&self, name: &str) -> Vec<Vec<u8>> {
        let text = fs::read_to_string(self.dir.path().join(name)).unwrap_or_default();
        text.lines().map(|line| value_of(&serde_json::from_str(line).unwrap())).collect()
    }
}

/// A watch of a key. Its program stores each value, and then runs `more`.
fn writes(dir: &Path, key: &str, more: &str) -> Value {
    let line = format!("cat >> {}; {more}", dir.join(key).display());
    json!({ "type": "key", "key": key, "args": ["sh", "-c", line] })
}

#[test]
fn each_change_is_told_and_nothing_is_told_again_after_a_reload() {
    let running = Configured::start(|dir, _| json!([writes(dir, "a", "test -n \"$CONSUL_INDEX\"")]));
    let agent = &running.agent;
    wait_until("what is there at the start", || running.delivered("a") == [b""]);
    agent.put("/v1/kv/a", "1");
    wait_until("a change", || running.delivered("a") == [&b""[..], b"1"]);
    let dir = running.dir.path();
    running.reload(&json!([writes(dir, "b", "true"), writes(dir, "a", "test -n \"$CONSUL_INDEX\"")]));
    wait_until("the new watch", || running.delivered("b") == [b""]);
    agent.put("/v1/kv/a", "2");
    wait_until("another change", || running.delivered("a").last().unwrap() == b"2");
    assert_eq!(running.delivered("a"), [&b""[..], b"1", b"2"]);
    running.reload(&json!([writes(dir, "b", "true")]));
    agent.put("/v1/kv/a", "3");
    agent.put("/v1/kv/b", "3");
    wait_until("a change of what is still watched", || running.delivered("b") == [&b""[..], b"3"]);
    assert_eq!(running.delivered("a").len(), 3, "it is not watched any more");
}

#[test]
fn a_program_that_fails_is_told_again_by_a_reload_and_one_that_hangs_is_ended() {
    let watches = |dir: &Path| {
        let mut hangs = writes(dir, "h", "sleep 600");
        hangs["timeout"] = "300ms".into();
        json!([writes(dir, "f", "echo no room; exit 3"), hangs])
    };
    let running = Configured::start(|dir, _| watches(dir));
    wait_until("both to be told", || running.delivered("f").len() == 1 && running.delivered("h").len() == 1);
    wait_until("the log to say why it failed", || running.agent.log().contains("no room"));
    running.reload(&watches(running.dir.path()));
    wait_until("the one that failed to be told again", || running.delivered("f").len() == 2);
    running.agent.put("/v1/kv/h", "1");
    wait_until("the one that hung to be told of the next change", || running.delivered("h").last().unwrap() == b"1");
}

#[test]
fn a_url_is_told() {
    let running = Configured::start(|_, port| {
        let path = format!("http://127.0.0.1:{port}/v1/kv/copy");
        json!({ "type": "keyprefix", "prefix": "b/", "handler_type": "http",
                "http_handler_config": { "path": path, "method": "PUT", "header": { "X-Note": ["one"] }, "timeout": "5s" } })
    });
    let copy = || running.agent.get("/v1/kv/copy?raw").text();
    wait_until("the first result", || copy() == "null\n");
    running.agent.put("/v1/kv/b/1", "news");
    wait_until("the next", || copy().contains("bmV3cw=="));
}

#[test]
fn a_changed_watch_begins_when_the_handler_of_the_old_one_has_ended() {
    let slow = |dir: &Path| {
        let wait = format!("while [ ! -e {0}/go ]; do sleep 0.02; done; echo old >> {0}/order", dir.display());
        json!([writes(dir, "a", &wait)])
    };
    let running = Configured::start(|dir, _| slow(dir));
    let dir = running.dir.path();
    wait_until("the first handler", || running.delivered("a").len() == 1);
    running.reload(&json!([writes(dir, "a", &format!("echo new >> {}/order", dir.display()))]));
    std::thread::sleep(std::time::Duration::from_millis(300));
    fs::write(dir.join("go"), "").unwrap();
    let order = || fs::read_to_string(dir.join("order")).unwrap_or_default();
    wait_until("both handlers", || order().lines().count() == 2);
    assert_eq!(order(), "old\nnew\n");
}

#[test]
fn the_log_has_no_path_of_a_webhook_and_a_wrong_port_is_not_port_80() {
    let handler = json!({"path": "http://127.0.0.1:80800/hook/SECRET?x=SECRET"});
    let watch = json!([{"type": "key", "key": "a", "handler_type": "http", "http_handler_config": handler}]);
    let running = Configured::start(|_, _| watch.clone());
    wait_until("the failure", || running.agent.log().contains("the handler of a watch has failed"));
    let log = running.agent.log();
    assert!(log.contains("invalid port") && !log.contains("SECRET"), "{log}");
}
