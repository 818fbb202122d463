//! A write has its effect by itself, and rules also check one that changes no value.

use futures_util::future::join;
use quorate_model::{ok, status};
use serde_json::{Value, json};

use crate::testbed::Testbed;
use crate::{Checked, ensure};

/// Every generated transaction that writes also sets or deletes a key. That hides a verb which is taken for a read.
pub async fn transactions_of_one_verb(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    let client = t.at("s1");
    client.put("/v1/catalog/register", json!({"Node": "n", "SkipNodeUpdate": true})).await?;
    let session = client.create("/v1/session/create", json!({"Node": "n", "NodeChecks": []})).await?;
    for (kind, fields) in [
        ("KV", json!({"Key": "a", "Session": session})),
        ("Node", json!({"Node": {"Node": "m", "Address": "a"}})),
        ("Service", json!({"Node": "n", "Service": {"ID": "s", "Service": "s"}})),
        ("Check", json!({"Check": {"Node": "n", "CheckID": "c", "Name": "c"}})),
    ] {
        let transaction = |verb: &str, index: &Value| {
            let mut fields = fields.clone();
            fields["Verb"] = verb.into();
            *if kind == "KV" { &mut fields["Index"] } else { &mut fields[kind]["ModifyIndex"] } = index.clone();
            json!([{kind: fields}])
        };
        let of_keys = ["lock", "unlock", "delete-tree"].into_iter().filter(|_| kind == "KV");
        let mut index = json!(0);
        for verb in ["set", "delete", "cas", "delete-cas"].into_iter().chain(of_keys) {
            client.put("/v1/txn", transaction(verb, &index)).await?;
            let written = t.stat("s1", "entries").await?;
            let expected = status(if verb.starts_with("delete") { 409 } else { 200 });
            let read = client.expect("PUT /v1/txn", transaction("get", &index), expected).await?;
            let next = read["Results"][0][kind].get("ModifyIndex").cloned().unwrap_or(json!(0));
            ensure!(next != index, "{kind} {verb} leaves the index at {index}")?;
            ensure!(t.stat("s1", "entries").await? == written, "{kind} get is written to the log")?;
            index = next;
        }
    }
    client.put("/v1/txn", json!([{"Session": {"Verb": "delete", "Session": {"ID": session}}}])).await?;
    client.shows("/v1/session/list", json!([])).await.map(drop)
}

pub async fn writes_without_a_change(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    let client = t.at("s1");
    client.put("/v1/kv/f/stays", "1".into()).await?;
    client.put("/v1/kv/f/expires?expire=5s", "1".into()).await?;

    // The same value needs no review, unless it ends an expiry.
    client.put("/v1/folder/rule/f/", json!({"Review": true})).await?;
    client.expect("PUT /v1/kv/f/stays", "1".into(), ok(true)).await?;
    client.refuses("PUT /v1/kv/f/expires", "1".into(), "Review required").await?;
    client.soon(6.0, "GET /v1/kv/f/?keys", ok(json!(["f/stays"]))).await?;

    // A draft writes no key yet, but it takes none that could not be published.
    client.refuses("PUT /v1/folder/content/", json!({"Draft": "d", "Set": [{"Key": ""}]}), "key").await
}

/// The check of the canaries is background work, which can wait for seconds.
pub async fn canary_fails_while_a_publish_waits(t: &Testbed) -> Checked {
    t.bootstrap(&["s1"], &[]).await?;
    let (client, machine) = (t.at("s1"), t.machine("s1"));
    let draft = json!({"Draft": "d", "Canary": "Host == h", "Set": [{"Key": "f/a", "Value": "MQ=="}]});
    let revision = client.put("/v1/folder/content/f/", draft).await?["Revision"].clone();
    let publish = format!("PUT /v1/folder/draft/f/?name=d&revision={revision}");
    let report = machine.with_busy_threads(async {
        t.sleep(1.0).await;
        client
            .put("/v1/folder/report/f/", json!({"Host": "h", "Revision": revision, "Draft": "d", "Error": "no"}))
            .await
    });
    let (reported, refused) = join(report, client.refuses(&publish, Value::Null, "has failed on")).await;
    reported.and(refused)
}
