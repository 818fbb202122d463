//! Makes a write invalid in any state: one of its fields has no meaning.
//!
//! The model is not asked. Such a write must be refused, and change nothing.

use serde_json::{Value, json};

use super::draw::RandomDraw;
use crate::choose::Choose;
use crate::request::text;

/// The beginning of a route, the path of a field in its body, and a value. The path can also be a parameter with `?`, the
/// name in the route as `{}`, or the numbers of the request id as `#`.
type Fault = (&'static str, &'static str, fn() -> Value);

const FAULTS: &[Fault] = &[
    ("/v1/kv/", "#", || "0".into()),
    ("/v1/kv/", "#", || "4097/1".into()),
    ("/v1/kv/", "#", || "1/1/999999999999999".into()),
    ("/v1/kv/", "{}", || "".into()),
    ("/v1/kv/", "?expire", || "0s".into()),
    ("/v1/kv/", "?cass", || "0".into()),
    ("/v1/txn", "?dry-run", || "".into()),
    ("/v1/catalog/register", "Node", || "".into()),
    ("/v1/catalog/register", "Node", || "gen-\0".into()),
    ("/v1/catalog/register", "Checks/0/Node", || "gen-other".into()),
    ("/v1/txn", "0/Node/Node/Address", || "".into()),
    ("/v1/acl/policy", "Name", || "global-management".into()),
    ("/v1/acl/policy", "Rules", || r#"key "gen-" { policy = "all" }"#.into()),
    ("/v1/acl/policy", "Rules", || r#"keys "gen-" { policy = "read" }"#.into()),
    ("/v1/acl/policy", "Rules", || r#"node "gen-" { policy = "list" }"#.into()),
    ("/v1/acl/policy", "Rules", || r#"key "gen-" { policy = "read" "#.into()),
    ("/v1/acl/policy/", "{}", || "00000000-0000-0000-0000-000000000001".into()),
    ("/v1/acl/token", "SecretID", || "x".repeat(129).into()),
    ("/v1/acl/token", "ExpirationTTL", || "1ms".into()),
    ("/v1/acl/token", "TemplatedPolicies", || json!([{"TemplateName": "builtin/service"}])),
    ("/v1/acl/token/", "SecretID", || "0dd00000-0000-4000-8000-000000000000".into()),
    ("/v1/acl/role", "Name", || "gen role".into()),
    ("/v1/acl/role", "ServiceIdentities", || json!([{"ServiceName": "gen-\""}])),
    ("/v1/acl/role", "NodeIdentities", || json!([{"NodeName": "gen-a"}])),
    ("/v1/acl/auth-method", "Type", || "other".into()),
    ("/v1/acl/binding-rule", "BindType", || "other".into()),
    ("/v1/acl/binding-rule", "Selector", || "value.job ==".into()),
    ("/v1/query", "Service/Service", || "".into()),
    ("/v1/config", "Kind", || "other".into()),
    ("/v1/folder/rule/", "Format", || "xml".into()),
    ("/v1/folder/rule/", "Schema", || r#"{"type": 1}"#.into()),
    ("/v1/folder/content/", "Delete", || json!(["gen-elsewhere"])),
    ("/v1/folder/content/", "Draft", || "gen-\n".into()),
    ("/v1/folder/content/", "Canary", || "Host ==".into()),
    ("/v1/folder/report/", "Host", || "".into()),
    ("/v3/kv/put", "key", || "".into()),
    ("/v3/kv/put", "ignore_value", || true.into()),
];

pub fn corrupt(d: &mut RandomDraw<'_>) {
    let request = &d.request;
    // A condition that fails is served before the rest is checked, and a mark must stay in its field.
    let is_plain = request.query.iter().all(|(name, _)| *name == "partial")
        && !request.name.ends_with("/clone")
        && (request.request_id.is_some() || request.is_etcd());
    let faults = Vec::from_iter(FAULTS.iter().filter(|(route, ..)| request.route.starts_with(route)));
    if !is_plain || request.body.is_null() || faults.is_empty() {
        return;
    }
    let (_, path, value) = d.pick(&faults);
    let (parent, field) = path.rsplit_once('/').map_or((String::new(), *path), |(up, last)| (format!("/{up}"), last));
    let is_set = d.request.route != "/v1/txn" || d.request.body[0].to_string().contains(r#""Verb":"set""#);
    match (d.request.body.pointer_mut(&parent), field.strip_prefix('?')) {
        _ if field == "{}" => d.request.name = text(&value()).into(),
        _ if field == "#" => {
            d.request.request_id =
                d.request.request_id.take().map(|id| id.replace("/1", &format!("/{}", text(&value()))));
        }
        (_, Some(parameter)) => d.request.query.push((parameter, text(&value()).into())),
        (Some(Value::Object(fields)), _) if is_set => drop(fields.insert(field.into(), value())),
        _ => return,
    }
    d.as_manager().request.is_invalid = true;
}
