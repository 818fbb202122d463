//! What identities and templated policies grant, and the fields of a token that never change (docs/operate/access.md).

use std::time::Duration;

use quorate_node::world::Instant;
use serde_json::{Value, json};

use super::mesh::NO_ID;
use super::{Checked, Serial};
use crate::choose::Choose;
use crate::expected::{ok, status};
use crate::generator::{JWT, PUBLIC_KEY};
use crate::request::{Request, text};

const LIFE: Duration = Duration::from_secs(60);
/// A request for each permission. It is refused with 403, or it changes nothing.
const PROBES: [(&str, &str, &str); 8] = [
    ("service", "DELETE /v1/config/service-defaults/t", ""),
    ("sidecar", "DELETE /v1/config/service-defaults/t-sidecar-proxy", ""),
    ("services", "DELETE /v1/config/service-defaults/u", ""),
    ("discovery", "GET /v1/config/service-defaults/u", ""),
    ("node", "PUT /v1/catalog/deregister", r#"{"Node": "t"}"#),
    ("agent", "GET /v1/agent/self", ""),
    ("keys", "GET /v1/kv/t", ""),
    ("acl", "GET /v1/acl/roles", ""),
];
/// Each with whether it takes a name, and the probes that it allows.
const TEMPLATES: [(&str, bool, &str); 6] = [
    ("builtin/service", true, "service sidecar discovery"),
    ("builtin/node", true, "node discovery"),
    ("builtin/api-gateway", true, "service discovery"),
    ("builtin/dns", false, "discovery"),
    ("builtin/nomad-client", false, "service sidecar services discovery agent keys"),
    ("builtin/nomad-server", false, "service sidecar services discovery agent acl"),
];

/// The links of a token or a role, and what they allow.
fn draw(s: &Serial) -> (Value, String) {
    let (datacenters, (template, has_name, allows)) =
        (s.pick(&[&[][..], &["dc1", "dc9"], &["dc9"]]), s.pick(&TEMPLATES));
    let variables = has_name.then(|| json!({"name": "t"}));
    let (field, link, allows) = match s.below(6) {
        0 => return (json!({}), String::new()),
        1 => ("ServiceIdentities", json!({"ServiceName": "t", "Datacenters": datacenters}), TEMPLATES[0].2),
        2 => (
            "NodeIdentities",
            json!({"NodeName": "t", "Datacenter": datacenters.first().unwrap_or(&"dc1")}),
            TEMPLATES[1].2,
        ),
        _ => (
            "TemplatedPolicies",
            json!({"TemplateName": template, "TemplateVariables": variables, "Datacenters": datacenters}),
            allows,
        ),
    };
    (json!({field: [link]}), if datacenters == ["dc9"] { "" } else { allows }.into())
}

/// Returns a token from a login that ends after [`LIFE`].
async fn log_in(s: &mut Serial) -> Checked<Value> {
    let config = json!({"JWTValidationPubKeys": [PUBLIC_KEY]});
    let method = json!({"Name": "tokens", "Type": "jwt", "MaxTokenTTL": format!("{LIFE:?}"), "Config": config});
    s.call("PUT /v1/acl/auth-method", method).await?;
    s.call("PUT /v1/acl/binding-rule", json!({"AuthMethod": "tokens", "BindType": "service", "BindName": "t"})).await?;
    s.call("POST /v1/acl/login", json!({"AuthMethod": "tokens", "BearerToken": JWT})).await
}

/// All these tokens work until `ends`, and no longer, also for a blocking query that is under way (A2, A3).
async fn expire(s: &mut Serial, tokens: &[Value], ends: Instant) -> Checked {
    let read = |s: &Serial, token: &Value| Request {
        token: text(&token["SecretID"]).into(),
        ..s.request("GET /v1/acl/token/self", Value::Null)
    };
    // No write comes between these, so log time stands still.
    s.world.sleep(ends.since(s.world.clock.now()).saturating_sub(LIFE / 20)).await;
    for token in tokens {
        s.evaluate(&read(s, token), &ok(json!({"ExpirationTime": token["ExpirationTime"]}))).await?;
    }
    let waiter = &tokens[s.below(tokens.len() as u64) as usize];
    let nodes = Request { name: "/v1/catalog/nodes".into(), ..read(s, waiter) };
    let index = s.send(&nodes).await.index.unwrap_or_default();
    s.evaluate(&Request { name: format!("{}?index={index}", nodes.name), ..nodes }, &status(403)).await?;
    s.world.sleep(LIFE / 20).await;
    for token in tokens {
        s.evaluate(&read(s, token), &status(403)).await?;
    }
    Ok(())
}

pub async fn run(s: &mut Serial) -> Checked {
    let (secret, is_local) = (s.world.entropy.uuid().to_string(), s.chance(50));
    let new = json!({"SecretID": secret, "Local": is_local, "ExpirationTTL": format!("{LIFE:?}")});
    let (token, ends) = (s.call("PUT /v1/acl/token", new.clone()).await?, s.world.clock.now() + LIFE);
    let of_login = log_in(s).await?;
    let role = s.call("PUT /v1/acl/role", json!({"Name": "tokens"})).await?;
    let (own, of_role) =
        (format!("/v1/acl/token/{}", text(&token["AccessorID"])), format!("PUT /v1/acl/role/{}", text(&role["ID"])));
    let [first, second] = [1, 2].map(|number| format!("00000000-0000-0000-0000-00000000000{number}"));
    for (line, body) in [
        ("PUT /v1/acl/token".into(), new),
        ("PUT /v1/acl/token".into(), json!({"AccessorID": token["AccessorID"]})),
        (format!("PUT {own}"), json!({"Local": is_local, "SecretID": NO_ID})),
        (format!("PUT {own}"), json!({"Local": !is_local})),
        (format!("PUT {own}"), json!({"Local": is_local, "ExpirationTime": "2099-01-01T00:00:00Z"})),
        (format!("PUT /v1/acl/policy/{first}"), json!({"Name": "global-management", "Rules": ""})),
        (format!("PUT /v1/acl/policy/{second}"), json!({"Name": "builtin/global-read-only", "Rules": ""})),
        (format!("DELETE /v1/acl/policy/{first}"), Value::Null),
        (format!("DELETE /v1/acl/policy/{second}"), Value::Null),
        (format!("DELETE /v1/acl/token/{second}"), Value::Null),
    ] {
        s.expect(&line, body, status(500).or(status(400))).await?;
    }
    let mut allowed = [String::new(), String::new()];
    for _ in 0..25 {
        let ((mut links, allows), is_role) = (draw(s), s.chance(50));
        let fields = match is_role {
            true => json!({"Name": "tokens"}),
            false => json!({"Local": is_local, "Roles": [{"ID": role["ID"]}]}),
        };
        links
            .as_object_mut()
            .into_iter()
            .for_each(|links| links.extend(fields.as_object().cloned().unwrap_or_default()));
        s.expect(&if is_role { of_role.clone() } else { format!("PUT {own}") }, links.clone(), ok(links)).await?;
        allowed[usize::from(is_role)] = allows;
        let is_linked = s.call(&format!("GET {own}"), Value::Null).await?["Roles"][0].is_object();
        for (permission, line, body) in PROBES {
            let request = Request { token: secret.clone(), ..s.request(line, body.into()) };
            let has =
                allowed[..1 + usize::from(is_linked)].iter().any(|all| all.split(' ').any(|own| own == permission));
            s.evaluate(&request, &if has { status(200).or(status(404)) } else { status(403) }).await?;
        }
    }
    let clone = s.call(&format!("PUT {own}/clone"), json!({})).await?;
    expire(s, &[token, of_login, clone], ends).await?;
    s.expect(&format!("DELETE {own}"), Value::Null, status(404)).await.map(drop)
}
