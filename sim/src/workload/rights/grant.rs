//! A token that gets a permission in a drawn way, and loses it in any of the ways that this allows.

use hyper::Method;
use quorate_model::{JWT, PUBLIC_KEY, text};
use serde_json::{Value, json};

use super::ROOT;
use crate::workload::WorkloadClient;

const LOGOUT: &str = "/v1/acl/logout";

/// A token that may write under a prefix of its own, which has the key `first`.
pub(super) struct Grant {
    pub name: String,
    pub prefix: String,
    pub secret: String,
    /// Each of these requests takes the permission away.
    revocations: Vec<(Method, String, Value)>,
}

impl Grant {
    /// The token links its policy or a role with it. It is created directly or by a login.
    pub async fn create(admin: &mut WorkloadClient) -> Result<Grant, String> {
        let name = &format!("rights-{:x}", admin.rng.u64());
        let prefix = format!("{ROOT}{name}/");
        admin.put(&format!("/v1/kv/{prefix}first"), Value::Null).await?;
        let rules = format!(r#"key_prefix "{prefix}" {{ policy = "write" }}"#);
        let mut grant = Grant { name: name.clone(), prefix, secret: String::new(), revocations: Vec::new() };

        let policy = admin.put("/v1/acl/policy", json!({"Name": name, "Rules": rules})).await?;
        let updates = [
            json!({"Name": name, "Rules": ""}),
            json!({"Name": name, "Rules": rules.replace("write", "deny")}),
            json!({"Name": name, "Rules": rules, "Datacenters": ["dc9"]}),
        ];
        grant.depend_on("policy", &policy["ID"], &updates);
        let (kind, links) = *admin.rng.pick(&[("policy", "Policies"), ("role", "Roles")]);
        if kind == "role" {
            let role = admin.put("/v1/acl/role", json!({"Name": name, "Policies": [{"Name": name}]})).await?;
            grant.depend_on("role", &role["ID"], &[json!({"Name": name})]);
        }
        let token = if admin.rng.chance(400) {
            let config = json!({"JWTValidationPubKeys": [PUBLIC_KEY]});
            admin.put("/v1/acl/auth-method", json!({"Name": name, "Type": "jwt", "Config": config})).await?;
            admin.put("/v1/acl/binding-rule", json!({"AuthMethod": name, "BindType": kind, "BindName": name})).await?;
            grant.depend_on("auth-method", &json!(name), &[]);
            grant.revocations.push((Method::POST, LOGOUT.into(), Value::Null));
            admin.call(Method::POST, "/v1/acl/login", json!({"AuthMethod": name, "BearerToken": JWT})).await?
        } else {
            admin.put("/v1/acl/token", json!({links: [{"Name": name}]})).await?
        };
        grant.depend_on("token", &token["AccessorID"], &[json!({"Local": token["Local"]})]);
        Ok(Grant { secret: text(&token["SecretID"]).into(), ..grant })
    }

    /// The permission ends with this row, and with each of these updates of it.
    fn depend_on(&mut self, kind: &str, id: &Value, updates: &[Value]) {
        let path = format!("/v1/acl/{kind}/{}", text(id));
        self.revocations.extend(updates.iter().map(|body| (Method::PUT, path.clone(), body.clone())));
        self.revocations.push((Method::DELETE, path, Value::Null));
    }

    pub async fn revoke(&self, admin: &mut WorkloadClient) -> Result<Value, String> {
        let (method, path, body) = admin.rng.pick(&self.revocations).clone();
        let token = if path == LOGOUT { &self.secret } else { &admin.http.token }.clone();
        let previous = std::mem::replace(&mut admin.http.token, token);
        let response = admin.call(method, &path, body).await;
        admin.http.token = previous;
        response
    }

    /// Keeps the state small. What a fault leaves behind does no harm.
    pub async fn remove(&self, admin: &mut WorkloadClient) {
        for (method, path, _) in &self.revocations {
            if *method == Method::DELETE {
                let _ = admin.call(Method::DELETE, path, Value::Null).await;
            }
        }
        let _ = admin.call(Method::DELETE, &format!("/v1/kv/{}?recurse", self.prefix), Value::Null).await;
    }
}
