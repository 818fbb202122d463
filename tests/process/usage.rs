//! `quorate usage`, and the prefixes and tokens that `quorate doctor` names, with real permissions.

use serde_json::json;

use super::etcd::{ACL, Etcd};
use crate::support::{Agent, Client, request, wait_until};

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

#[test]
fn a_token_at_its_share_gets_no_new_session_or_lease_and_doctor_names_it() {
    let etcd = Etcd::start(&[ACL]);
    let root = etcd.agent.client("root");
    root.must_run("quota set shop/ 100KiB");
    root.must_run("operator cluster set -quota-bytes=4194304");
    let rules = r#"key_prefix "shop/" { policy = "write" }
        etcd_key_prefix "/shop/" { policy = "write" }
        session_prefix "" { policy = "write" }"#;
    root.put("/v1/acl/policy", json!({"Name": "shop", "Rules": rules}));
    let token = root.create_token_with(json!({"Policies": [{"Name": "shop"}]}));
    let (shop, session) = (root.with(&token.secret), json!({"Name": "n".repeat(500)}).to_string());
    let first = shop.put("/v1/session/create", &session)["ID"].as_str().unwrap().to_owned();
    let flood = (0..2_000).map(|_| shop.send("PUT", "/v1/session/create", &session)).find(|it| it.status != 200);
    for refused in
        [flood.expect("nothing stops the flood"), shop.send("PUT", "/v1/lock/shop/lock?ttl=15s&candidate=", "")]
    {
        assert!(refused.status == 500 && refused.text().contains("one token's share"), "{}", refused.text());
    }
    let lease = request(etcd.port, "POST", "/v3/lease/grant", &[("Authorization", &token.secret)], br#"{"TTL": 60}"#);
    assert_eq!(lease.unwrap().json()["message"], "etcdserver: mvcc: database space exceeded");

    assert_eq!(shop.put(&format!("/v1/kv/shop/lock?acquire={first}"), ""), true);
    assert!(etcd.call("lease/grant", json!({"TTL": 60}))["ID"].is_string());
    assert!(etcd.call("maintenance/alarm", json!({}))["alarms"].is_null());
    wait_until("the warning", || doctor(&root).contains(&format!("token with accessor {}", token.accessor)));
}
