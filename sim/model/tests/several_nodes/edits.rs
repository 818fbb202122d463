//! Of several people who edit the same object, only one writes, and the others are told.

use futures_util::future::join_all;
use quorate_model::{ok, status};
use serde_json::{Value, json};

use crate::testbed::{AGENT_TOKEN, DEFAULT_DENY, THREE, Testbed};
use crate::{Checked, ensure};

pub async fn conditional_writes_at_all_servers(t: &Testbed) -> Checked {
    t.bootstrap(&THREE, &[DEFAULT_DENY, AGENT_TOKEN, "connect { enabled = true }"]).await?;
    let admin = t.at("s1");
    let policy = admin.create("/v1/acl/policy", json!({"Name": "p"})).await?;
    let role = admin.create("/v1/acl/role", json!({"Name": "r"})).await?;
    let token = admin.put("/v1/acl/token", json!({})).await?;
    let intention = "/v1/connect/intentions/exact?source=a&destination=b";
    admin.put(intention, json!({"Action": "deny"})).await?;
    let described = |base: Value| {
        move |number: usize| {
            let mut body = base.clone();
            body["Description"] = number.to_string().into();
            body
        }
    };
    let objects: [(String, &dyn Fn(usize) -> Value); 5] = [
        (format!("/v1/acl/policy/{policy}?"), &described(json!({"Name": "p"}))),
        (format!("/v1/acl/role/{role}?"), &described(json!({"Name": "r"}))),
        (format!("/v1/acl/token/{}?", quorate_model::text(&token["AccessorID"])), &described(json!({}))),
        (format!("{intention}&"), &described(json!({"Action": "deny"}))),
        ("/v1/folder/rule/app/?".into(), &|number| json!({"Versions": number + 1})),
    ];
    for (path, body) in objects {
        let read = if path.contains("/rule/") { "/v1/folder/rules?prefix=app/" } else { &path };
        let etag = async || {
            let response = admin.send(&format!("GET {read}"), Value::Null).await;
            response.etag.ok_or(format!("{read} has no ETag"))
        };
        let seen = etag().await?;
        let line = format!("PUT {path}etag={seen}");
        let clients = THREE.map(|server| t.at(server));
        let responses =
            join_all(clients.iter().enumerate().map(|(number, client)| client.send(&line, body(number)))).await;
        let mut statuses = Vec::from_iter(responses.iter().map(|response| response.status));
        statuses.sort_unstable();
        ensure!(statuses == [200, 409, 409], "{line} gets {responses:?}")?;
        admin.expect(&format!("DELETE {path}etag={seen}"), Value::Null, status(409)).await?;
        admin.expect(&format!("DELETE {path}etag={}", etag().await?), Value::Null, ok(json!(true))).await?;
    }
    // A draft is not discarded with a change that came after the look at it.
    let store = async |value: &str| {
        let draft = json!({"Draft": "d", "Set": [{"Key": "app/k", "Value": value}]});
        admin.put("/v1/folder/content/app/", draft).await.map(|stored| stored["Revision"].clone())
    };
    let discard = |revision| format!("DELETE /v1/folder/draft/app/?name=d&etag={revision}");
    let (seen, newer) = (store("MQ==").await?, store("Mg==").await?);
    admin.expect(&discard(seen), Value::Null, status(409)).await?;
    admin.expect(&discard(newer), Value::Null, ok(json!(true))).await?;
    Ok(())
}
