//! Rows of every kind. Some are neighbours of those that the operations use: on the same node, lease or agent.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_model::{JWT, PUBLIC_KEY, status, text};
use serde_json::{Value, json};

use crate::Checked;
use crate::client::Client;
use crate::testbed::Testbed;
use crate::zookeeper::{EPHEMERAL, Session};

/// The node that has an instance, a check and a session for each name.
pub const FULL_NODE: &str = "full";
/// The lease of etcd that has a key for each name.
pub const FULL_LEASE: u64 = 1 << 40;

pub fn base64(text: &str) -> String {
    STANDARD.encode(text)
}

pub async fn post(client: &Client<'_>, target: &str, body: Value) -> Checked<Value> {
    client.expect(&format!("POST {target}"), body, status(200)).await
}

/// An instance with a check, which both have this name.
pub fn registration(node: &str, name: &str, status: &str) -> Value {
    json!({
        "Node": node, "Address": "10.9.0.1", "NodeMeta": {"of": node},
        "Service": {"Service": name, "Tags": [name], "Connect": {"Native": true}},
        "Check": {"Name": name, "ServiceID": name, "Status": status},
    })
}

/// Makes a new candidate the holder of a free lock. Returns its secret and its fence.
pub async fn elect(client: &Client<'_>, lock: &str, parameters: &str) -> Checked<(String, Value)> {
    let target = format!("/v1/lock/{lock}?ttl=1h{parameters}&candidate=");
    let candidate = text(&client.put(&target, "address".into()).await?["Candidate"]).to_owned();
    let fence = client.put(&format!("{target}{candidate}"), "address".into()).await?["Fence"].take();
    Ok((candidate, fence))
}

/// The record of a job's run.
pub fn run_of_job() -> Value {
    json!({"Began": 1, "PeriodMs": 60_000})
}

/// Creates a row of each kind with this name. The keys are `NAME`, `NAME/key` and `NAME/job`.
pub async fn create(t: &Testbed, zookeeper: &mut Session<'_>, name: &str) -> Checked {
    let server = t.at("s1");
    let mut sessions = Vec::new();
    for node in [name, FULL_NODE] {
        server.put("/v1/catalog/register", registration(node, name, "passing")).await?;
        let ttl = if node == name { "1h" } else { "" };
        sessions
            .push(server.create("/v1/session/create", json!({"Node": node, "NodeChecks": [name], "TTL": ttl})).await?);
    }
    let revoked =
        server.create("/v1/session/create?exact", json!({"Node": name, "NodeChecks": [], "TTL": "1h"})).await?;
    let policy = server.create("/v1/acl/policy", json!({"Name": name})).await?;
    let method = json!({"JWTValidationPubKeys": [PUBLIC_KEY]});
    let edit = json!({"Key": format!("{name}/key"), "Value": base64("draft")});
    let routes = json!([{"Match": {"HTTP": {"PathPrefix": "/"}}}]);
    for (target, body) in [
        ("/v1/coordinate/update", json!({"Node": name, "Coord": {"Vec": vec![0; 8], "Error": 1, "Height": 0.001}})),
        ("/v1/folder/rule/NAME/", json!({"Versions": 2})),
        ("/v1/kv/NAME/key?expire=1h", "value".into()),
        (&*format!("/v1/kv/NAME/deleted?acquire={revoked}"), "value".into()),
        (&*format!("/v1/kv/NAME?acquire={}", sessions[0]), "value".into()),
        ("/v1/folder/content/NAME/", json!({"Set": [edit], "Draft": name, "Canary": format!("Host == {name:?}")})),
        ("/v1/folder/report/NAME/", json!({"Host": name, "Revision": 1})),
        ("/v1/folder/report/row-failed/", json!({"Host": name, "Revision": 1, "Error": "invalid"})),
        ("/v1/acl/role", json!({"Name": name, "Policies": [{"ID": policy}]})),
        ("/v1/acl/auth-method", json!({"Name": name, "Type": "jwt", "MaxTokenTTL": "1h", "Config": method})),
        ("/v1/acl/binding-rule", json!({"AuthMethod": name, "BindType": "role", "BindName": name})),
        ("/v1/config", json!({"Kind": "service-defaults", "Name": name, "Protocol": "http"})),
        ("/v1/config", json!({"Kind": "service-router", "Name": name, "Routes": routes})),
    ] {
        server.put(&target.replace("NAME", name), body).await?;
    }
    server.delete(&format!("/v1/kv/{name}/deleted")).await?;
    let (_, fence) = elect(&server, &format!("{name}/job"), "").await?;
    server.put(&format!("/v1/job/{name}/job?fence={fence}"), run_of_job()).await?;
    // The failure and the dropout of this host stay as incidents of an earlier rollout.
    server.delete(&format!("/v1/folder/report/row-failed/?host={name}")).await?;
    server.put("/v1/kv/row-failed/key", json!(name)).await?;
    for (target, body) in [
        ("/v1/acl/login", json!({"AuthMethod": name, "BearerToken": JWT})),
        ("/v1/connect/intentions", json!({"SourceName": name, "DestinationName": name, "Action": "allow"})),
        ("/v1/query", json!({"Name": name, "Session": sessions[1], "Service": {"Service": name}})),
        ("/v3/auth/user/add", json!({"name": name})),
        ("/v3/auth/role/add", json!({"name": name})),
        ("/v3/auth/user/grant", json!({"user": name, "role": name})),
        ("/v3/lease/grant", json!({"TTL": 3600})),
        ("/v3/kv/put", json!({"key": base64(&format!("{name}/key")), "lease": FULL_LEASE})),
    ] {
        post(&server, target, body).await?;
    }
    zookeeper.create(0, &format!("/{name}"), 0).await?;
    zookeeper.create(0, &format!("/{name}/key"), EPHEMERAL).await
}

/// The configuration of an agent: for each name a service with a TTL, and one with an alias of it.
pub fn services(names: &[String]) -> String {
    let with_ttl =
        |name: &String| json!({"name": format!("local-{name}"), "check": {"ttl": "1h", "status": "passing"}});
    let with_alias =
        |name: &String| json!({"name": format!("alias-{name}"), "check": {"alias_service": format!("local-{name}")}});
    json!({"services": Value::from_iter(names.iter().map(with_ttl).chain(names.iter().map(with_alias)))}).to_string()
}
