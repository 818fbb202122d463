//! The tables of a backup, and how to read them. Most have their rows from the generated requests, and the model checks
//! what a restore under faults makes of those. The others get a row here, which is changed before the restore.

use serde_json::Value;

use super::SOON;
use crate::workload::{CalmCluster, WorkloadClient, rows};

pub struct Table {
    /// Reads its rows. It has a parameter.
    pub path: &'static str,
    /// The paths and bodies of the `PUT`s that create a row, and that change or delete it.
    pub writes: &'static [(&'static str, &'static str)],
}

const fn table(path: &'static str, writes: &'static [(&'static str, &'static str)]) -> Table {
    Table { path, writes }
}

const MACHINE: &str = r#"{"Node": "backups", "Address": "10.9.8.4", "NodeMeta": {"of": "backups"},
    "Service": {"Service": "backups", "Tags": ["a"]}, "Check": {"Name": "c", "Status": "warning"}}"#;
const COORDINATE: &str = r#"{"Node": "backups", "Coord": {"Vec": [1,0,0,0,0,0,0,0], "Error": 1, "Height": 0.1}}"#;
const AUTOPILOT: [&str; 2] = [
    r#"{"MaxTrailingLogs": 251, "LastContactThreshold": "200ms", "ServerStabilizationTime": "2s"}"#,
    r#"{"MaxTrailingLogs": 252, "LastContactThreshold": "200ms", "ServerStabilizationTime": "2s"}"#,
];
const IMPORTS: [&str; 2] = [
    r#"{"Revision": 3, "Keys": [{"Key": "YmFja3Vwcw==", "CreateRevision": 2, "ModRevision": 2, "Version": 1}]}"#,
    r#"{"Revision": 3, "Keys": [{"Key": "YmFja3Vwcw==", "CreateRevision": 2, "ModRevision": 3, "Version": 2}]}"#,
];
const ZNODES: [&str; 2] = [
    r#"{"Zxid": 3, "Nodes": [{"Path": "/backups", "ACL": [{"Scheme": "world", "ID": "anyone", "Permissions": 31}]}]}"#,
    r#"{"Zxid": 3, "Nodes": [{"Path": "/backups/later"}]}"#,
];
const TEMPLATED: &str = r#"{"Name": "templated", "TemplatedPolicies": [{"TemplateName": "builtin/dns"}]}"#;

pub static TABLES: &[Table] = &[
    table("/v1/kv/gen-/?recurse", &[]),
    table("/v1/kv/backups/?recurse", &[("/v1/kv/backups/a?flags=7", "1"), ("/v1/kv/backups/b", "2")]),
    table(
        "/v1/catalog/service/backups?consistent",
        &[("/v1/catalog/register", MACHINE), ("/v1/catalog/deregister", r#"{"Node": "backups"}"#)],
    ),
    table("/v1/health/node/backups?consistent", &[]),
    table("/v1/coordinate/node/backups?consistent", &[("/v1/coordinate/update", COORDINATE)]),
    table("/v1/query?consistent", &[]),
    table(
        "/v1/operator/autopilot/configuration?consistent",
        &[
            ("/v1/operator/autopilot/configuration", AUTOPILOT[0]),
            ("/v1/operator/autopilot/configuration", AUTOPILOT[1]),
        ],
    ),
    table("/v1/agent/connect/ca/roots?consistent", &[]),
    table("/v1/config/service-defaults?consistent", &[]),
    table("/v1/config/service-intentions?consistent", &[]),
    table("/v1/etcd/keys?consistent&key=backups", &[("/v1/etcd/import", IMPORTS[0]), ("/v1/etcd/import", IMPORTS[1])]),
    table(
        "/v1/zookeeper/nodes?consistent&path=/backups",
        &[("/v1/zookeeper/import", ZNODES[0]), ("/v1/zookeeper/import", ZNODES[1])],
    ),
    table("/v1/folder/rules?consistent", &[]),
    table("/v1/acl/policies?consistent", &[]),
    table("/v1/acl/roles?consistent", &[]),
    table("/v1/acl/role/name/templated?consistent", &[("/v1/acl/role", TEMPLATED)]),
    table("/v1/acl/tokens?consistent", &[]),
    table("/v1/acl/auth-methods?consistent", &[]),
    table("/v1/acl/binding-rules?consistent", &[]),
];

impl Table {
    /// Its rows, but for tokens that expire.
    pub async fn read(&self, client: &mut WorkloadClient) -> Result<Vec<Value>, String> {
        let all = rows::read(client, self.path).await?;
        Ok(all.into_iter().filter(|row| row["ExpirationTime"].is_null()).collect())
    }

    /// Sends the write with this position, if the table has one, and waits until it shows.
    pub async fn write(&self, calm: &CalmCluster, client: &mut WorkloadClient, position: usize) -> Result<(), String> {
        let Some((path, body)) = self.writes.get(position) else { return Ok(()) };
        let (before, retry) = (self.read(client).await?, calm.retry(SOON));
        client.put(path, serde_json::from_str(body).map_err(|error| error.to_string())?).await?;
        let is_new = |rows| (rows != before).then_some(()).ok_or(format!("{path} with {body} has changed nothing"));
        while retry.again(self.read(client).await.and_then(is_new)).await? {}
        Ok(())
    }
}
