//! Inputs that no random request would have, each with the response that the manual gives it.

use serde_json::{Value, json};

use super::{Checked, Serial, all};
use crate::expected::ok;
use crate::request::{Request, list, text};
use crate::violation::Violation;

/// In place of the pattern of a response.
const REFUSED: &str = "refused";
const ANY: &str = "";

const REGISTER: &str = "PUT /v1/catalog/register";
const AUTHORITY: &str = "PUT /v1/connect/ca/configuration";
const ETCD: &str = "PUT /v1/etcd/import";
const ZNODES: &str = "PUT /v1/zookeeper/import";
const TXN: &str = "PUT /v1/txn";

/// A request, its body and its response. `$ID` is the last id that was created. `$KEY`, `$ROOT` and `$OLD` are in
/// `root.pem`.
const CASES: &[(&str, &str, &str)] = &[
    // The empty prefix has all keys, and no key is empty.
    ("PUT /v1/kv/e/all", "1", "true"),
    ("DELETE /v1/kv/?recurse", "", "true"),
    ("GET /v1/kv/?keys", "", "[]"),
    ("POST /v3/kv/txn", r#"{"compare": [{"key": ""}]}"#, REFUSED),
    // The name of a node that is alive is taken. Only a session without a TTL depends on that check.
    (
        REGISTER,
        r#"{"Node": "e", "Address": "a", "ID": "$1", "Check": {"Name": "serfHealth", "Status": "passing"}}"#,
        ANY,
    ),
    (REGISTER, r#"{"Node": "e", "Address": "a", "ID": "$2"}"#, REFUSED),
    ("PUT /v1/session/create", r#"{"Node": "e"}"#, ANY),
    ("PUT /v1/session/create", r#"{"Node": "e", "Name": "lives", "TTL": "600s", "LockDelay": "61s"}"#, ANY),
    (REGISTER, r#"{"Node": "e", "Address": "a", "Check": {"Name": "serfHealth", "Status": "critical"}}"#, ANY),
    ("GET /v1/session/node/e", "", r#"[{"Name": "lives", "LockDelay": 60000000000}]"#),
    ("PUT /v1/session/renew/$ID", "", ANY),
    (REGISTER, r#"{"Node": "e", "Address": "a", "ID": "$2"}"#, ANY),
    ("GET /v1/catalog/node/e", "", r#"{"Node": {"ID": "$2"}}"#),
    // Locks and expiries meet the rules of folders.
    ("PUT /v1/session/create", r#"{"Node": "e", "NodeChecks": []}"#, ANY),
    ("PUT /v1/folder/rule/e/json/", r#"{"Format": "json"}"#, ANY),
    (TXN, r#"[{"KV": {"Verb": "lock", "Key": "e/json/a", "Session": "$ID", "Value": "eA=="}}]"#, REFUSED),
    ("PUT /v1/lock/e/json/a?session=$ID", "", REFUSED),
    ("PUT /v1/kv/e/json/a?acquire=$ID", "1", "true"),
    (TXN, r#"[{"KV": {"Verb": "unlock", "Key": "e/json/a", "Session": "$ID", "Value": "eA=="}}]"#, REFUSED),
    ("PUT /v1/kv/e/json/a?release=$ID", "x", REFUSED),
    ("PUT /v1/folder/rule/e/json/", r#"{"Review": true, "Versions": 2}"#, ANY),
    ("PUT /v1/lock/e/json/new?session=$ID", "", REFUSED),
    ("PUT /v1/kv/e/json/a?release=$ID", "1", "true"),
    ("PUT /v1/kv/e/json/a?expire=1h", "1", REFUSED),
    ("PUT /v1/kv/e/stays?expire=1s", "1", "true"),
    ("PUT /v1/kv/e/stays", "1", "true"),
    ("PUT /v1/kv/e/goes?expire=1s", "1", "true"),
    ("GET /v1/kv/e/stays?index=999999999999999&wait=2s", "", ANY),
    ("GET /v1/kv/e/?keys&separator=/", "", r#"["e/json/", "e/stays"]"#),
    ("GET /v1/kv/e/stays?at=999999999999999", "", REFUSED),
    ("PUT /v1/folder/rule/e/nul%00/", r#"{"Versions": 2}"#, ANY),
    ("PUT /v1/kv/e/nul%00/a%00b", "1", "true"),
    ("GET /v1/folder/log/e/nul%00/", "", r#"[{"Keys": [{"Key": "e/nul\u0000/a\u0000b"}]}]"#),
    ("PUT /v1/kv/e/json/", "", REFUSED),
    ("PUT /v1/folder/rule/e/json/", r#"{"Format": "json", "Review": false}"#, ANY),
    ("PUT /v1/kv/e/json/", "", "true"),
    ("PUT /v1/kv/e/json/empty", "", REFUSED),
    // No name of a prepared query hides the id of another.
    ("POST /v1/query", r#"{"Name": "edge", "Service": {"Service": "s"}}"#, ANY),
    ("POST /v1/query", r#"{"Name": "$ID", "Service": {"Service": "s"}}"#, REFUSED),
    // An import keeps revisions and Stats, and later writes go on above them.
    (ETCD, r#"{"Revision": 9007199254740992}"#, REFUSED),
    (ETCD, r#"{"Revision": 5, "Keys": [{"Key": "", $REVISIONS}]}"#, REFUSED),
    (ETCD, r#"{"Revision": 5, "Leases": [{"ID": "0", "TTL": 60}]}"#, REFUSED),
    (
        ETCD,
        r#"{"Revision": 900000, "Leases": [{"ID": "4d", "TTL": 600}], "Keys": [{"Key": "ZQ==", "Lease": "4d", $REVISIONS}]}"#,
        ANY,
    ),
    (
        "POST /v3/kv/range",
        r#"{"key": "ZQ=="}"#,
        r#"{"header": {"revision": {">=": 900000}}, "kvs": [{"create_revision": 2, "mod_revision": 3, "version": 2, "lease": 77}]}"#,
    ),
    ("POST /v3/lease/revoke", r#"{"ID": 77}"#, ANY),
    ("POST /v3/kv/range", r#"{"key": "ZQ=="}"#, r#"{"count": 0}"#),
    (
        "POST /v3/kv/txn",
        r#"{"success": [{"request_put": {"key": "ZQ=="}}, {"request_txn": {"success": [{"request_delete_range": {"key": "ZQ=="}}]}}]}"#,
        REFUSED,
    ),
    (
        "POST /v3/kv/txn",
        r#"{"success": [{"request_delete_range": {"key": "ZQ=="}}, {"request_txn": {"failure": [{"request_put": {"key": "ZQ=="}}]}}]}"#,
        REFUSED,
    ),
    (
        "POST /v3/kv/txn",
        r#"{"success": [{"request_txn": {"success": [{"request_put": {"key": "ZQ=="}}], "failure": [{"request_put": {"key": "ZQ=="}}]}}]}"#,
        ANY,
    ),
    (ZNODES, r#"{"Nodes": [{"Path": "/e/orphan"}]}"#, REFUSED),
    (ZNODES, r#"{"Zxid": 9223372036854775807}"#, REFUSED),
    (
        ZNODES,
        r#"{"Zxid": 900000, "Nodes": [{"Path": "/e", "Czxid": 3, "Mzxid": 4, "Value": "eA==", "ACL": [{"Scheme": "world", "ID": "anyone", "Permissions": 31}]}, {"Path": "/e/a"}]}"#,
        ANY,
    ),
    (
        "GET /v1/zookeeper/nodes?path=/e",
        "",
        r#"{"Zxid": {">=": 900001}, "Node": {"Czxid": 3, "Mzxid": 4, "Value": "eA=="}, "Children": ["a"]}"#,
    ),
    // The operator's own root.
    (AUTHORITY, r#"{"Provider": "consul", "Config": {"RootCert": $ROOT}}"#, REFUSED),
    (AUTHORITY, r#"{"Provider": "consul", "Config": {"PrivateKey": $KEY, "RootCert": $OLD}}"#, REFUSED),
    ("POST /v1/connect/ca/rotate?revoke=true", "", ANY),
    (AUTHORITY, r#"{"Provider": "consul", "Config": {"PrivateKey": $KEY, "RootCert": $ROOT}}"#, ANY),
    (AUTHORITY, r#"{"Provider": "consul", "Config": {"PrivateKey": $KEY, "RootCert": $ROOT}}"#, ANY),
    (AUTHORITY, r#"{"Provider": "consul", "Config": {"RootCert": $ROOT}}"#, ANY),
    ("GET /v1/connect/ca/roots", "", r#"{"Roots": [{"Active": false}, {"Active": true, "RootCert": $ROOT}]}"#),
    ("POST /v1/connect/ca/rotate", "", REFUSED),
];

/// Texts of policies, and whether they are valid (docs/reference/policies.md).
const POLICIES: &[(&str, bool)] = &[
    (r#"KEY_PREFIX "a" { Policy = "List" }"#, false),
    (r#"key_prefix "a" { policy = "list" }"#, true),
    (r#"identity_prefix "" { policy = "read" intentions = "read" } peering = "read""#, true),
    (r#"service "a" { policy = "read" intentions = "" }"#, true),
    (r#"{"key": [{"a": [{"policy": "read"}]}]}"#, true),
    (r#"key "a" { policy = "read" intentions = "read" }"#, false),
    (r#"service "a" { intentions = "read" }"#, false),
    (r#"service "a" { policy = "read" intentions = "list" }"#, false),
    (r#"operator_prefix = "read""#, false),
    (r#"peering = "all""#, false),
    (r#"key = "read""#, false),
    ("acl = 1", false),
    (r#"namespace "a" { key "a" { policy = "read" } }"#, false),
];

pub async fn run(s: &mut Serial) -> Checked {
    let pems = include_str!("root.pem").split("\n\n").skip(1).map(|pem| json!(format!("{}\n", pem.trim())).to_string());
    let mut values = Vec::from_iter(["$KEY", "$ROOT", "$OLD"].into_iter().zip(pems));
    values.extend(["$1", "$2"].map(|name| (name, s.world.entropy.uuid().to_string())));
    values.push(("$REVISIONS", r#""CreateRevision": 2, "ModRevision": 3, "Version": 2"#.into()));
    let mut wrong = Vec::new();
    // One with review would refuse the deletion of all keys.
    for rule in list(&s.call("GET /v1/folder/rules", Value::Null).await?) {
        s.call(&format!("DELETE /v1/folder/rule/{}", text(&rule["Prefix"])), Value::Null).await?;
    }
    for (line, body, pattern) in CASES {
        let fill =
            |text: &&str| values.iter().rev().fold(text.to_string(), |text, (name, value)| text.replace(name, value));
        let [filled, body, pattern] = [line, body, pattern].map(fill);
        let request: Request = s.request(&filled, body.into());
        let response = s.send(&request).await;
        let is_right = match &*pattern {
            REFUSED => (400..=500).contains(&response.status),
            ANY => response.status == 200,
            _ => ok(pattern.parse::<Value>().expect("it is JSON")).explains(&response),
        };
        let expected = if pattern == REFUSED { "an error".into() } else { format!("200 {pattern}") };
        let violation = Violation::new("R1", "a request gets the wrong response");
        wrong.extend((!is_right).then(|| violation.exchange(&request, expected, &response).to_string()));
        values.extend(response.body.get("ID").map(|id| ("$ID", text(id).into())));
    }
    for (number, (rules, is_valid)) in
        POLICIES.iter().enumerate().filter(|_| s.setup.management.is_some()).collect::<Vec<_>>()
    {
        let request = s.request("PUT /v1/acl/policy", json!({"Name": format!("edge-{number}"), "Rules": rules}));
        let status = s.send(&request).await.status;
        wrong.extend(((status == 200) != *is_valid).then(|| format!("A1: the policy {rules} is answered {status}")));
    }
    all(wrong)
}
