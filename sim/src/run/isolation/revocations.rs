//! Tenants that revoke their own permissions without a pause, each in one way.

use quorate_model::{JWT, PUBLIC_KEY, text};
use serde_json::{Value, json};

use super::tenant::{Tenant, delete, post};

/// Each sends about so many requests, which is more than any script of the other tenants has.
const REQUESTS: usize = 12;

pub async fn change_policy(Tenant { mut client, name, policy, .. }: Tenant) -> Result<(), String> {
    let path = format!("/v1/acl/policy/{}", text(&policy["ID"]));
    for round in 0..REQUESTS {
        let rules = format!(r#"{}key "{name}/{round}" {{ policy = "deny" }}"#, text(&policy["Rules"]));
        client.put(&path, json!({"Name": name, "Rules": rules})).await?;
    }
    Ok(())
}

pub async fn change_role(Tenant { mut client, name, role, .. }: Tenant) -> Result<(), String> {
    let path = format!("/v1/acl/role/{}", text(&role["ID"]));
    for round in 0..REQUESTS {
        let identities = json!([{"ServiceName": format!("{name}-{round}")}]);
        client.put(&path, json!({"Name": name, "Policies": role["Policies"], "ServiceIdentities": identities})).await?;
    }
    Ok(())
}

pub async fn delete_tokens(Tenant { mut client, role, .. }: Tenant) -> Result<(), String> {
    for _ in 0..REQUESTS / 2 {
        let token = client.put("/v1/acl/token", json!({"Roles": [{"ID": role["ID"]}]})).await?;
        delete(&mut client, &format!("/v1/acl/token/{}", text(&token["AccessorID"]))).await?;
    }
    Ok(())
}

pub async fn change_folder_rules(Tenant { mut client, name, .. }: Tenant) -> Result<(), String> {
    let path = format!("/v1/folder/rule/{name}/");
    for round in 0..REQUESTS / 4 {
        client.put(&path, json!({"Versions": 2})).await?;
        client.put(&path, json!({"Format": "json"})).await?;
        client.put(&format!("/v1/kv/{name}/key"), json!(round)).await?;
        delete(&mut client, &path).await?;
    }
    Ok(())
}

/// It logs in only once, because checking a signature costs as much as many requests.
pub async fn log_out(Tenant { mut client, name, .. }: Tenant) -> Result<(), String> {
    let config = json!({"JWTValidationPubKeys": [PUBLIC_KEY]});
    client.put("/v1/acl/auth-method", json!({"Name": name, "Type": "jwt", "Config": config})).await?;
    client.put("/v1/acl/binding-rule", json!({"AuthMethod": name, "BindType": "role", "BindName": name})).await?;
    let admin_token = std::mem::take(&mut client.http.token);
    let token = post(&mut client, "/v1/acl/login", json!({"AuthMethod": name, "BearerToken": JWT})).await?;
    client.http.token = text(&token["SecretID"]).into();
    client.put(&format!("/v1/kv/{name}/key"), Value::Null).await?;
    post(&mut client, "/v1/acl/logout", Value::Null).await?;
    client.http.token = admin_token;
    delete(&mut client, &format!("/v1/acl/auth-method/{name}")).await
}
