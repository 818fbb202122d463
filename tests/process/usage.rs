//! `quorate usage`, and the prefixes that `quorate doctor` names, with real permissions.

use serde_json::json;

use super::etcd::ACL;
use crate::support::{Agent, Client, wait_until};

fn client_with(root: &Client, name: &str, rules: &str) -> Client {
    root.put("/v1/acl/policy", json!({"Name": name, "Rules": rules}));
    root.with(&root.create_token_with(json!({"Policies": [{"Name": name}]})).secret)
}

fn doctor(client: &Client) -> String {
    client.run("doctor").unwrap_or_else(|report| report)
}

#[test]
fn doctor_names_prefixes_only_to_a_token_that_may_read_them() {
    let agent = Agent::start(&["-dev", ACL]);
    let root = agent.client("root");
    root.must_run("quota set shop/ 100KiB");
    root.put("/v1/kv/shop/large", "x".repeat(85_000));
    let operator = client_with(&root, "operator", r#"operator = "read""#);
    wait_until("the warning of the prefix", || doctor(&root).contains(r#"The fullest: "shop/" in consul"#));
    let status = root.run("status").unwrap_or_else(|screen| screen);
    assert!(status.contains("ok       Problems      only quotas of prefixes"), "{status}");

    root.must_run("operator cluster set -quota-bytes=100000");
    wait_until("the cluster's warning", || doctor(&root).contains(r#"The largest prefixes: "shop/" in consul"#));
    let (report, usage) = (doctor(&operator), operator.must_run("usage"));
    assert_eq!(report.matches("This token may not read all prefixes").count(), 2, "{report}");
    assert!(usage.contains("of the quota of 97.66 KiB"), "{usage}");
    for text in [report, usage, operator.get("/v1/operator/problems").to_string(), agent.log()] {
        assert!(!text.contains("shop"), "{text}");
    }

    root.must_run("quota delete shop/");
    wait_until("the end of the warning", || !doctor(&root).contains("prefix_quota_near"));
}

#[test]
fn the_policy_for_lists_of_keys_guards_their_usage() {
    let agent = Agent::start(&["-dev", ACL, "-hcl=acl { enable_key_list_policy = true }"]);
    let root = agent.client("root");
    root.must_run("kv put shop/a b");
    for (policy, count) in [("read", 0), ("list", 1)] {
        let client = client_with(&root, policy, &format!(r#"key_prefix "" {{ policy = "{policy}" }}"#));
        assert_eq!(client.get("/v1/usage?space=consul")["Prefixes"].as_array().unwrap().len(), count, "{policy}");
    }
}
