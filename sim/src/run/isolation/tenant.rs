//! A client with names of its own. With access control, it also has its own token, role and policy.

use std::time::Duration;

use hyper::Method;
use quorate_model::text;
use serde_json::{Value, json};

use crate::workload::WorkloadClient;

/// How long a response may take, as in [`WorkloadClient::call`].
pub const TIMEOUT: Duration = Duration::from_secs(4);

pub struct Tenant {
    pub client: WorkloadClient,
    /// The name of its service, node, znode, role and policy, and of the folder of its keys.
    pub name: String,
    /// These two as the API has returned them. Null without access control.
    pub policy: Value,
    pub role: Value,
}

impl Tenant {
    /// An admin may also change permissions and folder rules.
    pub async fn create(mut client: WorkloadClient, is_admin: bool) -> Result<Tenant, String> {
        let name = format!("tenant-{:016x}", client.rng.u64());
        if !client.shared.setup.access {
            return Ok(Tenant { client, name, policy: Value::Null, role: Value::Null });
        }
        let rule = |resource: &str, prefix: &str| format!("{resource}_prefix {prefix:?} {{ policy = \"write\" }}\n");
        let mut rules = ["key", "service", "node", "etcd_key"].map(|resource| rule(resource, &name)).concat();
        rules.extend([rule("znode", &format!("/{name}")), rule("session", "")]);
        if is_admin {
            rules += "acl = \"write\"\noperator = \"write\"\n";
        }
        let policy = client.put("/v1/acl/policy", json!({"Name": name, "Rules": rules})).await?;
        let role = client.put("/v1/acl/role", json!({"Name": name, "Policies": [{"ID": policy["ID"]}]})).await?;
        let token = client.put("/v1/acl/token", json!({"Roles": [{"ID": role["ID"]}]})).await?;
        client.http.token = text(&token["SecretID"]).into();
        Ok(Tenant { client, name, policy, role })
    }

    /// The same tenant, with another connection to its node.
    pub fn connect(&self) -> Tenant {
        let mut client = self.client.beside("tenant", &[self.client.http.server()]);
        client.http.token = self.client.http.token.clone();
        Tenant { client, name: self.name.clone(), policy: self.policy.clone(), role: self.role.clone() }
    }
}

/// [`WorkloadClient::call`] with `POST`.
pub async fn post(client: &mut WorkloadClient, path: &str, body: Value) -> Result<Value, String> {
    client.call(Method::POST, path, body).await
}

/// [`WorkloadClient::call`] with `DELETE`.
pub async fn delete(client: &mut WorkloadClient, path: &str) -> Result<(), String> {
    client.call(Method::DELETE, path, Value::Null).await.map(drop)
}
