//! `GET /v1/openapi.json`: the OpenAPI document, made from the table of routes and from `openapi/bodies.json`.

use std::sync::OnceLock;

use bytes::Bytes;
use http::{HeaderMap, Method};
use serde_json::{Map, Value, json};

use crate::api::json::{self, Style};
use crate::http::parameters::{COMMON, ParameterType, QueryParameterSpec};
use crate::http::routes::{self, Handler, HttpRoute, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply::EncodedBody;
use crate::http::{HandlerResult, HttpCall};

pub static ROUTES: &[HttpRoute] = &[HttpRoute {
    method: Method::GET,
    path: "/v1/openapi.json",
    docs: "Describes this API, as an OpenAPI document.",
    parameters: &[],
    body: RequestBodyKind::Nothing,
    needs: &[],
    by: ServedBy::Node,
    handler: Handler::Node(|call, _| boxed(get(call))),
}];

/// The request bodies, the responses and their components. `tests/run openapi` generates them from the types of the API.
const BODIES: &str = include_str!("openapi/bodies.json");

/// What the user of a generated client must know, and OpenAPI 3.0 cannot express.
const DESCRIPTION: &str = "The HTTP API of an agent.\n\n\
    To turn a boolean query parameter of a read off, omit it. As in Consul, many are on whenever they are present. \
    A write honours `false`, and refuses a parameter that it does not know.\n\n\
    A key or a prefix in a path can contain slashes, plain or percent-encoded.\n\n\
    `DELETE /v1/operator/keyring` needs a request body, which some generators leave out.";

/// `GET /v1/openapi.json`
pub async fn get(call: HttpCall) -> HandlerResult {
    static COMPACT: OnceLock<Bytes> = OnceLock::new();
    static PRETTY: OnceLock<Bytes> = OnceLock::new();
    let (cache, style) = match call.style() {
        Style::Compact => (&COMPACT, Style::Compact),
        Style::Indented | Style::Pretty => (&PRETTY, Style::Pretty),
    };
    let body = cache.get_or_init(|| json::to_vec(&document(), style).into());
    Ok(EncodedBody::new(&call.head.headers, body.clone()).json(HeaderMap::new()))
}

fn document() -> Value {
    let mut bodies: Value = serde_json::from_str(BODIES).expect("the generator writes JSON");
    let mut paths: Map<String, Value> = Map::new();
    for route in routes::all() {
        let path = route.path.replace("{*", "{");
        let generated = bodies["operations"][format!("{} {path}", route.method)].take();
        let methods = paths.entry(path).or_insert_with(|| json!({}));
        methods[route.method.as_str().to_lowercase()] = operation(route, generated);
    }
    let mut document = json!({
        "openapi": "3.0.3",
        "info": {
            "title": "quorate",
            "description": DESCRIPTION,
            "version": env!("CARGO_PKG_VERSION"),
            "license": {"name": "Apache-2.0"},
        },
        // The empty requirement allows requests without a token.
        "security": [{"bearer": []}, {"header": []}, {}],
    });
    document["paths"] = paths.into();
    document["components"] = bodies["components"].take();
    document["components"]["parameters"] = COMMON.iter().map(|one| (one.name, parameter(one))).collect();
    document["components"]["securitySchemes"] = json!({
        "bearer": {"type": "http", "scheme": "bearer", "description": "The secret of an ACL token."},
        "header": {"type": "apiKey", "in": "header", "name": "X-Consul-Token", "description": "The secret of an ACL token."},
    });
    document
}

fn operation(route: &HttpRoute, mut generated: Value) -> Value {
    let words = route.path.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let words: Vec<&str> = words.skip_while(|word| *word == "v1").collect();
    let mut parameters: Vec<Value> = name(route)
        .into_iter()
        .map(|name| {
            json!({
                "name": name, "in": "path", "required": true, "schema": {"type": "string"},
                "description": "This part of the path.",
            })
        })
        .collect();
    parameters.extend(route.parameters.iter().copied().flatten().map(parameter));
    parameters.extend(COMMON.iter().map(|one| json!({"$ref": format!("#/components/parameters/{}", one.name)})));
    let mut operation = json!({
        "operationId": format!("{}_{}", route.method.as_str().to_lowercase(), words.join("_")),
        "tags": [words.first().copied().unwrap_or("agent")],
        "summary": route.docs,
        "parameters": parameters,
        "responses": generated["responses"].take(),
        "x-needs": route.needs.iter().map(|permission| format!("{permission:?}")).collect::<Vec<_>>(),
        "x-answered-by": format!("{:?}", route.by),
    });
    if let RequestBodyKind::Json(docs) | RequestBodyKind::Bytes(docs) = route.body {
        operation["requestBody"] = generated["requestBody"].take();
        operation["requestBody"]["description"] = docs.into();
    }
    operation
}

/// The name of the variable part of the path. A star means that it can contain slashes.
fn name(route: &HttpRoute) -> Option<&'static str> {
    route.path.split(['{', '}']).nth(1).map(|name| name.trim_start_matches('*'))
}

fn parameter(parameter: &QueryParameterSpec) -> Value {
    let schema = match parameter.kind {
        ParameterType::Flag => json!({"type": "boolean"}),
        ParameterType::Number => json!({"type": "integer", "format": "int64", "minimum": 0}),
        ParameterType::Text => json!({"type": "string"}),
        ParameterType::Texts => json!({"type": "array", "items": {"type": "string"}}),
        ParameterType::Duration => json!({"type": "string", "example": "10s"}),
    };
    let mut body = json!({"name": parameter.name, "in": "query", "description": parameter.docs, "schema": schema});
    if parameter.kind == ParameterType::Flag {
        body["allowEmptyValue"] = true.into();
    }
    body
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_route_is_an_operation_with_a_name_of_its_own() {
        let document = document();
        let paths = document["paths"].as_object().unwrap();
        let mut ids = BTreeSet::new();
        for (path, methods) in paths {
            for (method, operation) in methods.as_object().unwrap() {
                let id = operation["operationId"].as_str().unwrap();
                assert!(ids.insert(id), "{method} {path}: another operation is called {id}");
                let parameters = operation["parameters"].as_array().unwrap();
                let in_path: Vec<_> =
                    parameters.iter().filter(|one| one["in"] == "path").map(|one| &one["name"]).collect();
                let braces: Vec<_> = path.split(['{', '}']).skip(1).step_by(2).collect();
                assert_eq!(in_path, braces, "{method} {path}");
            }
        }
        assert_eq!(ids.len(), routes::all().count());
    }

    #[test]
    fn an_operation_says_what_its_row_says() {
        let document = document();
        let put = &document["paths"]["/v1/kv/{key}"]["put"];
        assert_eq!(put["operationId"], "put_kv_key");
        assert_eq!(put["x-needs"], json!(["Key(Write)"]));
        assert_eq!(put["requestBody"]["content"]["application/octet-stream"]["schema"]["format"], "binary");
        let names: Vec<_> =
            put["parameters"].as_array().unwrap().iter().filter_map(|one| one["name"].as_str()).collect();
        assert_eq!(names, ["key", "lock", "fence", "flags", "cas", "acquire", "release", "expire"]);
    }
}
