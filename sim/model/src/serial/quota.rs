//! What is refused at the storage quota, and what goes on (docs/reference/servers.md).

use serde_json::{Value, json};

use self::AtQuota::{Accepted, Before, Refused, Reserved};
use super::{Checked, Serial, all};
use crate::choose::Choose;
use crate::generator::base64;
use crate::request::text;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AtQuota {
    /// It is sent without a quota, for the rows behind it.
    Before,
    Accepted,
    Refused,
    /// Refused only if the catalog alone fills the quota.
    Reserved,
}

/// `$S` is a session, `$F` the last fence, and `$4096` a value of so many bytes; `%` has it in base64.
const WRITES: &[(AtQuota, &str, &str)] = &[
    (Before, "PUT /v1/kv/quota/a", "aa"),
    (Refused, "PUT /v1/kv/quota/new", ""),
    (Accepted, "PUT /v1/kv/quota/a", "bb"),
    (Refused, "PUT /v1/kv/quota/a", "ccc"),
    (Refused, "PUT /v1/txn", r#"[{"KV": {"Verb": "set", "Key": "quota/new"}}]"#),
    (
        Accepted,
        "PUT /v1/txn",
        r#"[{"KV": {"Verb": "set", "Key": "quota/b"}}, {"KV": {"Verb": "delete", "Key": "quota/a"}}]"#,
    ),
    (Accepted, "DELETE /v1/kv/quota/b", ""),
    (Accepted, "PUT /v1/session/create", r#"{"Node": "quota", "NodeChecks": []}"#),
    (Refused, "PUT /v1/kv/quota/lock?acquire=$S", "$4097"),
    (Accepted, "PUT /v1/kv/quota/lock?acquire=$S", "$4096"),
    (Refused, "PUT /v1/kv/quota/lock?release=$S", "$5000"),
    (Refused, "PUT /v1/txn", r#"[{"KV": {"Verb": "lock", "Key": "quota/t", "Session": "$S", "Value": "%4097"}}]"#),
    (Accepted, "PUT /v1/txn", r#"[{"KV": {"Verb": "lock", "Key": "quota/t", "Session": "$S", "Value": "%4096"}}]"#),
    (Accepted, "PUT /v1/lock/quota/fence?session=$S", ""),
    (Refused, "PUT /v1/kv/quota/new?lock=quota/fence&fence=$F", ""),
    (Refused, "PUT /v1/kv/quota/pool/.lock?cas=0", "{}"),
    (Refused, "PUT /v1/kv/quota/pool.lock?cas=0", "$S"),
    (Refused, "PUT /v1/kv/quota/pool/.lock?cas=0", "$S$4125"),
    (Accepted, "PUT /v1/kv/quota/pool/.lock?cas=0", "$S$4124"),
    (Before, "PUT /v1/folder/rule/quota/v/", r#"{"Versions": 5}"#),
    (
        Before,
        "PUT /v1/folder/content/quota/v/",
        r#"{"Set": [{"Key": "quota/v/a"}, {"Key": "quota/v/b"}, {"Key": "quota/v/c"}, {"Key": "quota/v/d"}]}"#,
    ),
    (Accepted, "DELETE /v1/kv/quota/v/d?lock=quota/fence&fence=$F", ""),
    (Accepted, "DELETE /v1/kv/quota/v/a", ""),
    (Accepted, "PUT /v1/txn", r#"[{"KV": {"Verb": "delete", "Key": "quota/v/b"}}]"#),
    (Accepted, "PUT /v1/folder/content/quota/v/", r#"{"Delete": ["quota/v/c"]}"#),
    (Refused, "PUT /v1/folder/content/quota/v/", r#"{"Set": [{"Key": "quota/v/new"}]}"#),
    (Refused, "PUT /v1/folder/rule/quota/w/", r#"{"Versions": 5}"#),
    (Accepted, "PUT /v1/folder/report/quota/v/", r#"{"Host": "h", "Revision": 1}"#),
    (Accepted, "PUT /v1/catalog/register", r#"{"Node": "quota-new", "Address": "10.8.0.4"}"#),
    (
        Before,
        "PUT /v1/catalog/register",
        r#"{"Node": "quota", "SkipNodeUpdate": true, "Service": {"Service": "s"}, "Check": {"Name": "c"}}"#,
    ),
    (
        Reserved,
        "PUT /v1/catalog/register",
        r#"{"Node": "quota", "SkipNodeUpdate": true, "Service": {"Service": "new"}}"#,
    ),
    (Reserved, "PUT /v1/catalog/register", r#"{"Node": "quota", "SkipNodeUpdate": true, "Check": {"Name": "new"}}"#),
    (
        Accepted,
        "PUT /v1/catalog/register",
        r#"{"Node": "quota", "SkipNodeUpdate": true, "Service": {"Service": "s", "Tags": ["more"]}}"#,
    ),
    (
        Accepted,
        "PUT /v1/catalog/register",
        r#"{"Node": "quota", "SkipNodeUpdate": true, "Check": {"Name": "c", "Output": "more"}}"#,
    ),
    (
        Accepted,
        "PUT /v1/catalog/register",
        r#"{"Node": "quota", "SkipNodeUpdate": true, "Check": {"Name": "_node_maintenance"}}"#,
    ),
    (
        Accepted,
        "PUT /v1/catalog/register",
        r#"{"Node": "quota", "SkipNodeUpdate": true, "Service": {"Service": "s"}, "Checks": [{"Name": "c"}, {"Name": "_service_maintenance:s"}]}"#,
    ),
    (Refused, "POST /v1/query", r#"{"Name": "quota", "Service": {"Service": "s"}}"#),
    (Refused, "PUT /v1/config", r#"{"Kind": "service-defaults", "Name": "quota"}"#),
    (Accepted, "PUT /v1/connect/intentions/exact?source=quota&destination=quota", r#"{"Action": "deny"}"#),
    (Before, "POST /v3/kv/put", r#"{"key": "%5", "value": "%5"}"#),
    (Accepted, "POST /v3/kv/put", r#"{"key": "%5", "value": "%5"}"#),
    (Refused, "POST /v3/kv/put", r#"{"key": "%6"}"#),
    (Refused, "POST /v3/lease/grant", r#"{"TTL": 60}"#),
    (Accepted, "POST /v3/kv/deleterange", r#"{"key": "%5"}"#),
    (
        Refused,
        "PUT /v1/etcd/import",
        r#"{"Revision": 2, "Keys": [{"Key": "%7", "CreateRevision": 2, "ModRevision": 2, "Version": 1}]}"#,
    ),
    (Refused, "PUT /v1/zookeeper/import", r#"{"Nodes": [{"Path": "/quota"}]}"#),
];

fn fill(template: &str, session: &str, fence: &Value) -> String {
    let mut filled = template.to_owned();
    for size in [4_096, 4_097, 4_124, 4_125, 5_000, 5, 6, 7] {
        let value = "x".repeat(size);
        filled = filled.replace(&format!("%{size}"), &base64(&value)).replace(&format!("${size}"), &value);
    }
    filled.replace("$S", session).replace("$F", &fence.to_string())
}

pub async fn run(s: &mut Serial) -> Checked {
    const CLUSTER: &str = "/v1/operator/cluster";
    s.call("PUT /v1/catalog/register", json!({"Node": "quota", "Address": "10.8.0.4"})).await?;
    let session = s.call("PUT /v1/session/create", json!({"Node": "quota", "NodeChecks": []})).await?;
    let (has_reserve, mut fence, mut wrong) = (s.chance(50), Value::Null, Vec::new());
    for (rule, line, body) in WRITES {
        let stored = s.call(&format!("GET {CLUSTER}"), Value::Null).await?["StoredBytes"].clone();
        let quota = if *rule == Before {
            json!(0)
        } else if has_reserve {
            stored
        } else {
            json!(1)
        };
        s.call(&format!("PUT {CLUSTER}"), json!({"QuotaBytes": quota})).await?;
        let [filled, body] = [line, body].map(|template| fill(template, text(&session["ID"]), &fence));
        let response = s.send(&s.request(&filled, body.into())).await;
        fence = response.fence.map_or(fence, Value::from);
        let is_right = match rule {
            Reserved if has_reserve => response.status == 200,
            Refused | Reserved => response.body.to_string().contains("exceeded"),
            Before | Accepted => response.status == 200 && response.body != false,
        };
        wrong.extend(
            (!is_right).then(|| format!("quota: {line} is {rule:?} at {quota} bytes, and answered {response}")),
        );
    }
    s.call(&format!("PUT {CLUSTER}"), json!({"QuotaBytes": 0})).await?;
    all(wrong)
}
