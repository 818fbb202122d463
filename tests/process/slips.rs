//! People's slips on a command line or in a request: each is refused, and changes nothing.

use std::fs;

use serde_json::json;

use crate::support::cluster::{DENY, ROOT};
use crate::support::{Agent, Client, Cluster, quorate, raw_request, stderr, wait_until};

#[track_caller]
fn refuses(client: &Client, words: &str, cure: &str) {
    let output = client.run(words).expect_err(words);
    assert!(output.contains(cure), "{words}: {output}");
}

fn with_rules(root: &Client, rules: &str) -> Client {
    root.put("/v1/acl/policy", json!({"Name": "part", "Rules": rules}));
    root.with(&root.create_token_with(json!({"Policies": [{"Name": "part"}]})).secret)
}

#[test]
fn a_write_refuses_an_unknown_parameter_and_honours_false() {
    let agent = Agent::start(&["-dev"]);
    let client = agent.client("");
    let backup = client.backup();
    client.put("/v1/kv/app/a", 1);
    for (method, path, body) in [
        ("PUT", "/v1/snapshot?dry-run", &backup[..]),
        ("PUT", "/v1/kv/app/a?cass=0", b"2"),
        ("DELETE", "/v1/kv/app/?recurse&filter=x", b""),
        ("DELETE", "/v1/kv/app/?recurse=no", b""),
        ("PUT", "/v1/folder/erase/app/?recurse", b""),
    ] {
        assert_eq!(client.send(method, path, body).status, 400, "{path}");
    }
    client.must("DELETE", "/v1/kv/app/?recurse=false", "");
    assert_eq!(client.get("/v1/kv/app/a?raw&unknown"), 1);
    // Client libraries send these with every request.
    client.must("DELETE", "/v1/kv/app/?recurse=true&dc=dc1&wait=1s&stale=&index=0", "");
    assert_eq!(client.send("GET", "/v1/kv/app/a", "").status, 404);
}

#[test]
fn an_unset_variable_reaches_no_key() {
    let (agent, dir) = (Agent::start(&["-dev"]), tempfile::tempdir().unwrap());
    let (client, path) = (agent.client(""), dir.path().display());
    fs::write(dir.path().join("new"), "1").unwrap();
    client.put("/v1/kv/app/a", 1);
    for words in [
        format!("kv push -prune {path} /"),
        format!("kv sync -once / {path}/out"),
        "kv rollback -to=1 /".into(),
        "kv delete -recurse /".into(),
        "kv delete -recurse".into(),
        "kv erase -all -recurse /".into(),
    ] {
        refuses(&client, &words, "-all-keys");
    }
    assert_eq!(client.get("/v1/kv/?keys"), json!(["app/a"]));
    client.must_run(&format!("kv push -prune -all-keys {path} /"));
    assert_eq!(client.get("/v1/kv/?keys"), json!(["new"]));
}

#[test]
fn half_of_a_folder_is_a_failure_unless_it_is_meant() {
    let (cluster, dir) = (Cluster::primary(1, &[]), tempfile::tempdir().unwrap());
    let (root, path) = (cluster.client(), dir.path().display());
    let part = with_rules(&root, r#"key_prefix "app/" { policy = "write" } key "app/hidden" { policy = "deny" }"#);
    root.put("/v1/kv/app/seen", 1);
    let revision = root.get("/v1/folder/content/app/")["Revision"].clone();
    let commands = [
        "kv export@ app/".to_owned(),
        format!("kv sync@ -once app/ {path}/out"),
        format!("kv rollback@ -to={revision} app/"),
    ];
    // A rule that hides no key is no reason to fail.
    for words in &commands {
        part.run(&words.replace('@', "")).unwrap();
    }
    root.put("/v1/kv/app/hidden", 1);
    root.run(&format!("kv sync -once app/ {path}/out")).unwrap();
    root.put("/v1/kv/app/seen", 2);
    for words in &commands {
        refuses(&part, &words.replace('@', ""), "-partial");
    }
    assert_eq!((root.get("/v1/kv/app/seen?raw"), dir.path().join("out/hidden").exists()), (json!(2), true));
    for words in &commands {
        part.run(&words.replace('@', " -partial")).unwrap();
    }
    assert_eq!((root.get("/v1/kv/app/seen?raw"), dir.path().join("out/hidden").exists()), (json!(1), false));
}

#[test]
fn a_transaction_does_not_write_after_a_read_that_it_may_not_do() {
    let cluster = Cluster::primary(1, &[]);
    let part = with_rules(&cluster.client(), r#"key_prefix "app/" { policy = "write" }"#);
    let set = json!({"KV": {"Verb": "set", "Key": "app/a"}});
    for (verb, key) in [("get", "guard"), ("get-or-empty", "guard"), ("get-tree", "a")] {
        let read = json!({"KV": {"Verb": verb, "Key": key}});
        assert_eq!(part.send("PUT", "/v1/txn", json!([read]).to_string()).status, 200);
        assert_eq!(part.send("PUT", "/v1/txn", json!([read, set]).to_string()).status, 409, "{verb}");
    }
    assert_eq!(part.send("GET", "/v1/kv/app/a", "").status, 404);
}

#[test]
fn a_backup_is_plain_only_on_request_where_encryption_is_expected() {
    let (agent, dir) = (Agent::start(&["-dev"]), tempfile::tempdir().unwrap());
    let (client, file) = (agent.client(""), dir.path().join("backup.snap.age"));
    refuses(&client, &format!("snapshot save {}", file.display()), "-recipient");
    assert!(!file.exists());
    client.run(&format!("snapshot save -plain {}", file.display())).unwrap();
}

#[test]
fn a_server_does_not_start_with_a_default_policy_that_denies_nothing() {
    let output = quorate(&["agent", "-dev", &DENY.replace("enabled = true", "")]);
    assert!(stderr(&output).contains("set acl.enabled = true"), "{output:?}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_secret_flag_leaves_the_process_list() {
    let agent = Agent::start(&["-dev"]);
    let mut command = std::process::Command::new(crate::support::program());
    command.args(["monitor", "-token", "first-secret", &format!("-http-addr={}", agent.http), "-token=other-secret"]);
    let process = crate::support::Process::spawn(command.stdout(std::process::Stdio::null()));
    wait_until("a command line without secrets", || {
        let line = fs::read_to_string(format!("/proc/{}/cmdline", process.pid())).unwrap();
        line.contains("-token=") && line.contains("-http-addr=127.") && !line.contains("secret")
    });
}

#[test]
fn a_foreign_page_gets_nothing_from_the_anonymous_token() {
    let cluster = Cluster::primary(1, &["-client=0.0.0.0"]);
    let root = cluster.client();
    let anonymous = json!({"Policies": [{"Name": "global-management"}]});
    root.put("/v1/acl/token/00000000-0000-0000-0000-000000000002", anonymous);
    let status = |path: &str, more: &[(&str, &str)]| {
        let lines = String::from_iter(more.iter().map(|(name, value)| format!("{name}: {value}\r\n")));
        let head = format!("GET {path} HTTP/1.1\r\nHost: evil.example\r\nConnection: close\r\n{lines}\r\n");
        raw_request(cluster.http(0), head.as_bytes()).unwrap().status
    };
    let (browser, token) = (("Accept-Language", "en"), ("X-Consul-Token", ROOT));
    assert_eq!(status("/v1/catalog/nodes", &[]), 200);
    assert_eq!(status("/v1/catalog/nodes", &[browser]), 403);
    assert_eq!(status("/v1/catalog/nodes?token=anonymous", &[browser, token]), 403);
    assert_eq!([status("/v1/catalog/nodes", &[browser, token]), status("/v1/status/leader", &[browser])], [200; 2]);
}
