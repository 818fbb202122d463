//! `/v1/acl/templated-policy`: the built-in templates, and the rules that they give.

use std::collections::BTreeMap;

use axum::body::Body;
use http::Method;
use serde_json::json;

use super::{is_on, read_bytes, respond};
use crate::acl::AccessLevel;
use crate::acl::templates::{PolicyTemplate, TEMPLATES};
use crate::api::decode::Unknown;
use crate::api::{acl, login as api};
use crate::http::routes::{Handler, HttpRoute, NodeHandler, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::body;
use crate::http::server::reply::HttpError;
use crate::http::{HandlerResult, HttpCall, extract};

const fn route(
    method: Method,
    path: &'static str,
    docs: &'static str,
    body: RequestBodyKind,
    handler: NodeHandler,
) -> HttpRoute {
    let (needs, handler) = (&[Permission::Acl(AccessLevel::Read)], Handler::Node(handler));
    HttpRoute { method, path, docs, parameters: &[], body, needs, by: ServedBy::Node, handler }
}

pub static ROUTES: &[HttpRoute] = &[
    route(
        Method::GET,
        "/v1/acl/templated-policies",
        "Lists the templated policies.",
        RequestBodyKind::Nothing,
        |call, _| boxed(all(call)),
    ),
    route(
        Method::GET,
        "/v1/acl/templated-policy/name/{*name}",
        "Shows a templated policy.",
        RequestBodyKind::Nothing,
        |call, _| boxed(one(call)),
    ),
    route(
        Method::POST,
        "/v1/acl/templated-policy/preview/{*name}",
        "Renders a templated policy with the given variables.",
        RequestBodyKind::Json("The template's variables. Can be empty."),
        |call, body| boxed(preview(call, body)),
    ),
];

async fn all(call: HttpCall) -> HandlerResult {
    is_on(&call)?;
    respond(&call, &BTreeMap::from_iter(TEMPLATES.iter().map(|template| (template.name, to_api(template)))))
}

async fn one(call: HttpCall) -> HandlerResult {
    respond(&call, &to_api(named(&call, "/v1/acl/templated-policy/name/")?))
}

async fn preview(call: HttpCall, body: Body) -> HandlerResult {
    let bytes = read_bytes(&call, body).await?;
    let request: Option<api::Variables> =
        if bytes.is_empty() { None } else { body::json(&call, &bytes, Unknown::Refused)? };
    let template = named(&call, "/v1/acl/templated-policy/preview/")?;
    let rules = template.render(&request.unwrap_or_default().name).map_err(HttpError::bad_request)?;
    let (name, description) = (template.name.into(), template.description.into());
    respond(&call, &acl::Policy { name, description, rules, ..acl::Policy::default() })
}

fn named(call: &HttpCall, route: &str) -> Result<&'static PolicyTemplate, HttpError> {
    is_on(call)?;
    PolicyTemplate::find(&extract::rest(&call.head.uri, route)?).map_err(HttpError::bad_request)
}

fn to_api(template: &PolicyTemplate) -> api::Template {
    let schema =
        json!({"type": "object", "properties": {"name": {"type": "string", "minLength": 1}}, "required": ["name"]});
    api::Template {
        template_name: template.name.into(),
        schema: if template.takes_name() { schema.to_string() } else { String::new() },
        template: template.text(),
        description: template.description.into(),
    }
}
