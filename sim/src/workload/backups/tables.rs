//! A row in each table that a backup has: how to create it, to change it and to read it.

use hyper::Method;
use serde_json::Value;

use super::{PATIENCE, SOON};
use crate::workload::http::Reply;
use crate::workload::{Calm, Client};

/// Kinds of rows that a restore does not bring back as they were.
pub const LEFT_OUT: [&str; 7] = ["Index", "Session", "LockDelay", "EtcdRevision", "EtcdLease", "Cluster", "Lineage"];

/// Kinds that need cluster version 8.
pub const OF_VERSION_8: [&str; 5] = ["ACLExtension", "ACLAuthMethod", "ACLBindingRule", "ConfigEntry", "EtcdKey"];

/// A method, a path and a body. `{id}` in the path stands for the id of the row.
type Write = (Method, &'static str, &'static str);

pub struct Table {
    /// As `StoredRow::kind` names it.
    pub kind: &'static str,
    /// Reads the row. It has a parameter.
    pub path: &'static str,
    /// Whether a blocking query can wait there.
    pub blocks: bool,
    /// Creates the row, and changes or deletes it. `None` if only the cluster writes it.
    writes: Option<[Write; 2]>,
}

const REGISTER: &str = "/v1/catalog/register";
const DEREGISTER: &str = "/v1/catalog/deregister";
const AUTOPILOT: &str = "/v1/operator/autopilot/configuration";

/// Each row may need those before it, and shows nothing of those after it.
pub static TABLES: [Table; 16] = [
    Table {
        kind: "KVS",
        path: "/v1/kv/backups/?recurse",
        blocks: true,
        writes: Some([(Method::PUT, "/v1/kv/backups/a?flags=7", "saved"), (Method::PUT, "/v1/kv/backups/b", "later")]),
    },
    Table {
        kind: "Node",
        path: "/v1/catalog/nodes?consistent&node-meta=of:backups",
        blocks: true,
        writes: Some([
            (Method::PUT, REGISTER, r#"{"Node": "backups", "Address": "10.9.8.4", "NodeMeta": {"of": "backups"}}"#),
            (Method::PUT, DEREGISTER, r#"{"Node": "backups"}"#),
        ]),
    },
    Table {
        kind: "Service",
        path: "/v1/catalog/service/backups?consistent",
        blocks: true,
        writes: Some([
            (
                Method::PUT,
                REGISTER,
                r#"{"Node": "backups", "SkipNodeUpdate": true, "Service": {"Service": "backups", "Tags": ["a"]}}"#,
            ),
            (Method::PUT, DEREGISTER, r#"{"Node": "backups", "ServiceID": "backups"}"#),
        ]),
    },
    Table {
        kind: "Check",
        path: "/v1/health/node/backups?consistent",
        blocks: true,
        writes: Some([
            (
                Method::PUT,
                REGISTER,
                r#"{"Node": "backups", "SkipNodeUpdate": true, "Check": {"Name": "c", "Status": "warning"}}"#,
            ),
            (Method::PUT, DEREGISTER, r#"{"Node": "backups", "CheckID": "c"}"#),
        ]),
    },
    Table {
        kind: "Coordinate",
        path: "/v1/coordinate/node/backups?consistent",
        blocks: true,
        writes: Some([
            (
                Method::PUT,
                "/v1/coordinate/update",
                r#"{"Node": "backups", "Coord": {"Vec": [1,0,0,0,0,0,0,0], "Error": 1, "Height": 0.1}}"#,
            ),
            (
                Method::PUT,
                "/v1/coordinate/update",
                r#"{"Node": "backups", "Coord": {"Vec": [2,0,0,0,0,0,0,0], "Error": 1, "Height": 0.1}}"#,
            ),
        ]),
    },
    Table {
        kind: "PreparedQuery",
        path: "/v1/query/backups/explain?consistent",
        blocks: false,
        writes: Some([
            (Method::POST, "/v1/query", r#"{"Name": "backups", "Service": {"Service": "backups"}}"#),
            (Method::DELETE, "/v1/query/{id}", ""),
        ]),
    },
    Table {
        kind: "Autopilot",
        path: "/v1/operator/autopilot/configuration?consistent",
        blocks: false,
        writes: Some([
            (
                Method::PUT,
                AUTOPILOT,
                r#"{"MaxTrailingLogs": 251, "LastContactThreshold": "200ms", "ServerStabilizationTime": "2s"}"#,
            ),
            (
                Method::PUT,
                AUTOPILOT,
                r#"{"MaxTrailingLogs": 252, "LastContactThreshold": "200ms", "ServerStabilizationTime": "2s"}"#,
            ),
        ]),
    },
    Table { kind: "ConnectCA", path: "/v1/agent/connect/ca/roots?consistent", blocks: true, writes: None },
    Table {
        kind: "ConfigEntry",
        path: "/v1/config/service-defaults/backups?consistent",
        blocks: true,
        writes: Some([
            (Method::PUT, "/v1/config", r#"{"Kind": "service-defaults", "Name": "backups", "Protocol": "http"}"#),
            (Method::DELETE, "/v1/config/service-defaults/backups", ""),
        ]),
    },
    Table {
        kind: "EtcdKey",
        path: "/v1/etcd/keys?consistent&key=backups",
        blocks: true,
        writes: Some([
            (
                Method::PUT,
                "/v1/etcd/import",
                r#"{"Revision": 3, "Keys": [{"Key": "YmFja3Vwcw==", "CreateRevision": 2, "ModRevision": 2, "Version": 1}]}"#,
            ),
            (
                Method::PUT,
                "/v1/etcd/import",
                r#"{"Revision": 3, "Keys": [{"Key": "YmFja3Vwcw==", "CreateRevision": 2, "ModRevision": 3, "Version": 2}]}"#,
            ),
        ]),
    },
    Table {
        kind: "ACLPolicy",
        path: "/v1/acl/policy/name/backups?consistent",
        blocks: true,
        writes: Some([
            (Method::PUT, "/v1/acl/policy", r#"{"Name": "backups", "Rules": "operator = \"read\""}"#),
            (Method::DELETE, "/v1/acl/policy/{id}", ""),
        ]),
    },
    Table {
        kind: "ACLRole",
        path: "/v1/acl/role/name/backups?consistent",
        blocks: true,
        writes: Some([
            (Method::PUT, "/v1/acl/role", r#"{"Name": "backups", "Policies": [{"Name": "backups"}]}"#),
            (Method::DELETE, "/v1/acl/role/{id}", ""),
        ]),
    },
    Table {
        kind: "ACLToken",
        path: "/v1/acl/token/20000000-0000-4000-8000-000000000002?consistent",
        blocks: true,
        writes: Some([
            (
                Method::PUT,
                "/v1/acl/token",
                r#"{"AccessorID": "20000000-0000-4000-8000-000000000002", "Roles": [{"Name": "backups"}]}"#,
            ),
            (Method::DELETE, "/v1/acl/token/20000000-0000-4000-8000-000000000002", ""),
        ]),
    },
    Table {
        kind: "ACLExtension",
        path: "/v1/acl/role/name/templated?consistent",
        blocks: true,
        writes: Some([
            (
                Method::PUT,
                "/v1/acl/role",
                r#"{"Name": "templated", "TemplatedPolicies": [{"TemplateName": "builtin/dns"}]}"#,
            ),
            (Method::DELETE, "/v1/acl/role/{id}", ""),
        ]),
    },
    Table {
        kind: "ACLAuthMethod",
        path: "/v1/acl/auth-method/backups?consistent",
        blocks: true,
        writes: Some([
            (
                Method::PUT,
                "/v1/acl/auth-method",
                r#"{"Name": "backups", "Type": "jwt", "Config": {"JWKSURL": "http://127.0.0.1:1/"}}"#,
            ),
            (Method::DELETE, "/v1/acl/auth-method/backups", ""),
        ]),
    },
    Table {
        kind: "ACLBindingRule",
        path: "/v1/acl/binding-rules?consistent&authmethod=backups",
        blocks: true,
        writes: Some([
            (
                Method::PUT,
                "/v1/acl/binding-rule",
                r#"{"AuthMethod": "backups", "BindType": "role", "BindName": "backups"}"#,
            ),
            (Method::DELETE, "/v1/acl/binding-rule/{id}", ""),
        ]),
    },
];

impl Table {
    /// The row without its indexes, which a restore changes, and the hash of them. Null if it is missing.
    pub async fn read(&self, client: &mut Client) -> Result<Value, String> {
        match client.send(Method::GET, self.path, "", PATIENCE).await {
            Reply::Answer { status: 200, body, .. } => {
                Ok(without_indexes(serde_json::from_slice(&body).unwrap_or_default()))
            }
            Reply::Answer { status: 403 | 404, .. } => Ok(Value::Null),
            reply => Err(format!("{} at {} is answered {reply:?}", self.path, client.http.server())),
        }
    }

    /// Creates the row, and returns it.
    pub async fn create(&self, calm: &Calm, client: &mut Client) -> Result<Value, String> {
        let before = self.read(client).await?;
        let Some([create, _]) = &self.writes else { return Ok(before) };
        self.write(calm, client, create, &before).await
    }

    /// Changes the row that it has created.
    pub async fn change(&self, calm: &Calm, client: &mut Client, row: &Value) -> Result<(), String> {
        let Some([_, change]) = &self.writes else { return Ok(()) };
        self.write(calm, client, change, row).await.map(drop)
    }

    /// Returns the row once it differs from `before`.
    async fn write(&self, calm: &Calm, client: &mut Client, write: &Write, before: &Value) -> Result<Value, String> {
        let (method, path, body) = write;
        let id = ["/ID", "/Query/ID", "/0/ID"].iter().find_map(|id| before.pointer(id)?.as_str()).unwrap_or_default();
        let reply = client.send(method.clone(), &path.replace("{id}", id), *body, PATIENCE).await;
        let Reply::Answer { status: 200, .. } = reply else { return Err(format!("{write:?} is answered {reply:?}")) };
        let retry = calm.retry(SOON);
        loop {
            let row = self.read(client).await?;
            if !retry.again((row != *before).then_some(()).ok_or(format!("{write:?} has changed nothing"))).await? {
                return Ok(row);
            }
        }
    }
}

fn without_indexes(value: Value) -> Value {
    match value {
        Value::Array(list) => list.into_iter().map(without_indexes).collect(),
        Value::Object(fields) => {
            let renewed = ["CreateIndex", "ModifyIndex", "Hash", "Revision", "Compacted"];
            let kept = fields.into_iter().filter(|(name, _)| !renewed.contains(&name.as_str()));
            kept.map(|(name, value)| (name, without_indexes(value))).collect()
        }
        other => other,
    }
}
