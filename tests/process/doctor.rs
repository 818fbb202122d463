//! How the commands tell of problems. `tests/run doctor` makes the mistakes that take time, or a firewall.

use quorate::world::ProblemKind;
use serde_json::{Value, json};

use crate::support::{Agent, free_port, quorate, stderr, stdout, wait_until};

fn with_default_deny() -> Agent {
    let acl = json!({"acl": {"enabled": true, "default_policy": "deny", "tokens": {"initial_management": "root", "agent": "root"}}});
    let agent = Agent::start(&["-dev", &format!("-hcl={acl}")]);
    wait_until("the first token", || agent.put("/v1/kv/private/a?token=root", "").status == 200);
    agent
}

#[test]
fn one_problem_reaches_the_log_the_metric_and_doctor() {
    let agent = with_default_deny();
    let doctor = |flags: &[&str]| agent.run(&[&["doctor", "-token=root"], flags].concat());
    wait_until("a healthy agent", || stdout(&doctor(&[])) == "Examined 1 node, and found no problems.\n");
    let mistype = || assert_eq!(agent.get("/v1/kv/a?token=mistyped").status, 403);
    mistype();
    let noted = doctor(&[]);
    assert!(noted.status.success() && stdout(&noted).starts_with("NOTE: a client sends an unknown token"));
    wait_until("a lasting problem", || {
        mistype();
        agent.get("/v1/agent/problems?token=root").json()["Problems"][0]["Transient"] == false
    });
    let found = doctor(&["-format=json"]);
    let diagnosis: Value = serde_json::from_slice(&found.stdout).unwrap();
    assert_eq!((found.status.code(), &diagnosis["Problems"][0]["Kind"]), (Some(2), &json!("unknown_token")));
    assert!(stdout(&doctor(&["-local"])).contains(ProblemKind::UnknownToken.cure()));
    assert_eq!(doctor(&["-ignore=unknown_token"]).status.code(), Some(0));
    assert_eq!(agent.run(&["doctor"]).status.code(), Some(1), "it needs a token");

    let metrics = agent.get("/v1/agent/metrics?format=prometheus&token=root").text();
    assert!(metrics.contains("quorate_problems{kind=\"unknown_token\",severity=\"warning\"} 1"), "{metrics}");
    wait_until("one line", || agent.log().matches("unknown token (127.0.0.1").count() == 1);
    assert!(!(agent.log() + &stdout(&found)).contains("mistyped"));
}

#[test]
fn a_refused_request_is_a_note_that_names_the_token_and_the_permission() {
    let agent = with_default_deny();
    let create = || agent.put("/v1/acl/token?token=root", "{}").json();
    let (reader, writer) = (create(), create());
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    assert_eq!(agent.get("/v1/kv/private/a").status, 403);
    assert_eq!(agent.get(&format!("/v1/kv/private/b?token={}", text(&reader["SecretID"]))).status, 403);
    let txn = json!([{"KV": {"Verb": "delete", "Key": "private/c"}}]).to_string();
    assert_eq!(agent.put(&format!("/v1/txn?token={}", text(&writer["SecretID"])), txn).status, 409);

    let noted = agent.run(&["doctor", "-token=root"]);
    assert!(noted.status.success(), "{noted:?}");
    for (subject, right) in [
        ("127.0.0.1".into(), r#"key:read on "private/a""#),
        (text(&reader["AccessorID"]), r#"key:read on "private/b""#),
        (text(&writer["AccessorID"]), r#"key:write on "private/c""#),
    ] {
        let has_line = |text: String| text.lines().any(|line| line.contains(&subject) && line.contains(right));
        assert!(has_line(stdout(&noted)), "{right}: {noted:?}");
        wait_until(right, || has_line(agent.log()));
    }
    assert!([reader, writer].iter().all(|token| !agent.log().contains(&text(&token["SecretID"]))));
}

#[test]
fn an_operator_sees_the_refused_keys_only_with_the_permission_to_read_keys() {
    let agent = with_default_deny();
    let root = agent.client("root");
    let operator = r#"operator = "read" agent_prefix "" { policy = "read" }"#;
    root.put("/v1/acl/policy", json!({"Name": "operator", "Rules": operator}));
    root.put("/v1/acl/policy", json!({"Name": "keys", "Rules": r#"key_prefix "" { policy = "read" }"#}));
    let with = |policies: Value| root.with(&root.create_token_with(json!({"Policies": policies})).secret);
    let (operator, reader) =
        (with(json!([{"Name": "operator"}])), with(json!([{"Name": "operator"}, {"Name": "keys"}])));
    assert_eq!(agent.get("/v1/kv/private/a").status, 403);

    for command in ["doctor", "doctor -local", "doctor -format=json"] {
        let report = operator.must_run(command);
        assert!(report.contains("key:read on (hidden") && !report.contains("private"), "{report}");
        assert!(reader.must_run(command).contains("private/a"));
    }
}

#[test]
fn commands_warn_when_permissions_hide_results() {
    let agent = with_default_deny();
    let put = |path: &str, body: Value| agent.put(&format!("/v1/acl/{path}?token=root"), body.to_string()).json();
    put("policy", json!({"Name": "public", "Rules": r#"key_prefix "public/" { policy = "read" }"#}));
    let public = json!({"Policies": [{"Name": "public"}]});
    put("token/00000000-0000-0000-0000-000000000002", public.clone());
    let limited = format!("-token={}", put("token", public)["SecretID"].as_str().unwrap());
    wait_until("the catalog", || stdout(&agent.run(&["catalog", "services", "-token=root"])).contains("consul"));
    for command in [&["kv", "get", "-keys"][..], &["catalog", "services"], &["members"], &["watch", "-type=nodes"]] {
        let warning = |flags: &[&str]| stderr(&agent.run(&[command, flags].concat()));
        assert!(warning(&[]).contains("results may be hidden"), "{command:?}");
        assert!(warning(&[&limited]).contains("some results are hidden"), "{command:?}");
        assert_eq!(warning(&["-token=root"]), "", "{command:?}");
    }
    let anonymous = |prefix| stderr(&agent.run(&["kv", "export", prefix]));
    assert_eq!(anonymous("public/"), "");
    assert_eq!(anonymous("private/"), anonymous("missing/"), "a stranger does not learn what exists");
}

#[test]
fn validate_warns_of_what_stops_the_start_and_still_succeeds() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("agent.json");
    std::fs::write(dir.path().join("node-id"), "10000000-0000-4000-8000-000000000001").unwrap();
    let missing = json!({"cert_file": "missing.pem", "key_file": "missing.key"});
    for (mistake, words) in [
        (json!({}), ""),
        (json!({"tls": {"internal_rpc": missing}}), "missing.pem"),
        (json!({"server": true, "ports": {"etcd": 2379}, "tls": {"etcd": missing}}), "missing.pem"),
        (json!({"ports": {"serf_lan": -1}}), "finds its servers by gossip"),
        (json!({"node_id": "10000000-0000-4000-8000-000000000002"}), "belongs to node"),
        (json!({"data_dir": file}), "cannot use data_dir"),
    ] {
        let mut config = json!({"data_dir": dir.path(), "bind_addr": "127.0.0.1", "node_name": "n"});
        config.as_object_mut().unwrap().extend(mistake.as_object().unwrap().clone());
        std::fs::write(&file, config.to_string()).unwrap();
        let output = quorate(&["validate", file.to_str().unwrap()]);
        let warning = stderr(&output);
        assert!(output.status.success() && warning.contains(words), "{mistake}: {warning}");
        assert_eq!(warning.contains("would not start"), !words.is_empty(), "{mistake}: {warning}");
    }
}

#[test]
fn a_certificate_that_changes_on_disk_is_served_once_its_key_fits() {
    let dir = tempfile::tempdir().unwrap();
    let source = |name: &str| format!("tests/process/certificates/{name}");
    let install = |name: &str, to: &str| std::fs::copy(source(name), dir.path().join(to)).unwrap();
    install("self-signed.crt", "cert");
    install("self-signed.key", "key");
    let port = free_port();
    let https = json!({"cert_file": dir.path().join("cert"), "key_file": dir.path().join("key")});
    let agent =
        Agent::start(&["-dev", &format!("-hcl={}", json!({"ports": {"https": port}, "tls": {"https": https}}))]);
    let address = format!("-http-addr=https://127.0.0.1:{port}");
    let is_signed_by = |ca| quorate(&["members", &address, &format!("-ca-file={}", source(ca))]).status.success();
    let is_reported = || stdout(&agent.run(&["doctor"])).contains("certificate_unusable");

    install("sha512.crt", "cert");
    wait_until("the report of the old key", is_reported);
    assert!(is_signed_by("self-signed.crt"));
    install("sha512.key", "key");
    wait_until("the end of the report", || !is_reported());
    assert!(is_signed_by("ca.crt"));
}
