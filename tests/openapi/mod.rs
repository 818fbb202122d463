//! Checks real requests and responses against the OpenAPI document. `tests/api.rs` calls it for every script.
//!
//! The check is stricter than the document. The document allows unknown fields, because a later release can add some.
//! Here an undocumented field, header, media type or successful status is an error.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

use std::collections::BTreeMap;
use std::error::Error;

use boon::{Compiler, SchemaIndex, Schemas};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value, json};

type Checked = Result<(), Box<dyn Error>>;

const JSON: &str = "application/json";

/// Any response can have these headers, so no operation lists them.
const COMMON_HEADERS: [&str; 3] =
    ["x-consul-default-acl-policy", "x-consul-results-filtered-by-acls", "x-quorate-anonymous"];

pub struct Document {
    /// By names such as `GET /v1/kv/{key}`.
    pub operations: BTreeMap<String, Value>,
    schemas: Schemas,
    /// The compiled schemas of all bodies, by their JSON text.
    compiled: BTreeMap<String, SchemaIndex>,
}

impl Document {
    pub fn new(document: &Value) -> Document {
        let mut operations = BTreeMap::new();
        let mut bodies = BTreeMap::new();
        for (path, methods) in members(&document["paths"]) {
            for (method, operation) in members(methods) {
                operations.insert(format!("{} {path}", method.to_uppercase()), operation.clone());
                let responses = members(&operation["responses"]).map(|(_, response)| response);
                for (_, media) in responses.chain([&operation["requestBody"]]).flat_map(|one| members(&one["content"]))
                {
                    bodies.insert(media["schema"].to_string(), &media["schema"]);
                }
            }
        }
        let mut definitions = document["components"]["schemas"].clone();
        for (number, schema) in bodies.values().enumerate() {
            definitions[format!("body{number}")] = Value::clone(schema);
        }
        let mut compiler = Compiler::new();
        compiler.set_default_draft(boon::Draft::V7);
        compiler.enable_format_assertions();
        compiler.add_resource("urn:quorate:api", json!({"definitions": strict(&definitions)})).unwrap();
        let mut schemas = Schemas::new();
        let mut compiled = BTreeMap::new();
        for (number, text) in bodies.into_keys().enumerate() {
            let location = format!("urn:quorate:api#/definitions/body{number}");
            compiled.insert(text, compiler.compile(&location, &mut schemas).unwrap());
        }
        Document { operations, schemas, compiled }
    }

    /// The name of the operation that serves a request: the one whose path matches with the most literal text.
    pub fn find(&self, method: &str, target: &str) -> Option<&str> {
        let path = percent_decode_str(target.split('?').next()?).decode_utf8_lossy();
        let request = format!("{} {path}", method.to_uppercase());
        let literal_length = |name: &str| match name.split(['{', '}']).collect::<Vec<_>>()[..] {
            [before, _, after] => request.strip_prefix(before)?.ends_with(after).then_some(before.len() + after.len()),
            _ => (name == request).then_some(name.len()),
        };
        let matching = self.operations.keys().filter_map(|name| Some((literal_length(name)?, name.as_str())));
        matching.max().map(|(_, name)| name)
    }

    /// Checks the body of a request that the server has accepted.
    pub fn check_request(&self, operation: &str, body: &[u8]) -> Checked {
        let described = &self.operations[operation]["requestBody"];
        if body.is_empty() {
            return if described["required"] == true { Err("the required body is missing".into()) } else { Ok(()) };
        }
        described["content"].get(JSON).map_or(Ok(()), |media| self.validate(media, body))
    }

    /// Checks a response. Of a stream, `body` is one record, or empty.
    pub fn check_response(&self, operation: &str, status: &str, headers: &[(String, String)], body: &[u8]) -> Checked {
        let content_type = headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("content-type"));
        let media_type = content_type.and_then(|(_, value)| value.split(';').next());
        let Some(described) = self.operations[operation]["responses"].get(status) else {
            let is_error_message = status.starts_with(['4', '5']) && media_type == Some("text/plain");
            return if is_error_message { Ok(()) } else { Err(format!("undocumented status {status}").into()) };
        };
        for name in headers.iter().map(|(name, _)| name.to_lowercase()) {
            let is_of_api = ["x-consul-", "x-quorate-", "x-cache"].iter().any(|prefix| name.starts_with(*prefix));
            let is_listed = members(&described["headers"]).any(|(listed, _)| listed.eq_ignore_ascii_case(&name));
            if is_of_api && !is_listed && !COMMON_HEADERS.contains(&name.as_str()) {
                return Err(format!("undocumented header {name}").into());
            }
        }
        if body.is_empty() && described["content"].is_null() {
            return Ok(());
        }
        let media_type = media_type.ok_or("the documented body is missing")?;
        let media = described["content"].get(media_type).ok_or_else(|| format!("undocumented type {media_type}"))?;
        let is_record = media_type == "application/x-ndjson" && !body.is_empty();
        if media_type == JSON || is_record { self.validate(media, body) } else { Ok(()) }
    }

    fn validate(&self, media: &Value, body: &[u8]) -> Checked {
        let value: Value = serde_json::from_slice(body)?;
        let schema = self.compiled[&media["schema"].to_string()];
        self.schemas.validate(&value, schema).map_err(|error| format!("{error:#}"))?;
        Ok(())
    }
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// Converts schemas of OpenAPI 3.0 to JSON Schema, and forbids the fields that they do not list.
fn strict(schema: &Value) -> Value {
    match schema {
        Value::Array(list) => list.iter().map(strict).collect(),
        Value::String(text) => text.replace("#/components/schemas/", "#/definitions/").into(),
        Value::Object(keywords) => {
            let mut converted: Map<String, Value> =
                keywords.iter().map(|(name, value)| (name.clone(), strict(value))).collect();
            if schema["nullable"] == true {
                converted.insert("type".into(), json!([schema["type"], "null"]));
            }
            if keywords.contains_key("properties") {
                converted.insert("additionalProperties".into(), false.into());
            }
            converted.into()
        }
        other => other.clone(),
    }
}

#[test]
fn every_route_describes_its_request_and_its_success() {
    let operations = &crate::api::DOCUMENT.operations;
    let generated = include_bytes!("../../crates/consul/src/http/v1/openapi/bodies.json");
    let generated: Value = serde_json::from_slice(generated).unwrap();
    let cure = "correct tests/system/openapi/operations.toml, and run tests/run openapi";
    for (name, operation) in operations {
        assert!(operation["responses"]["200"]["description"].is_string(), "{name} has no response: {cure}");
        let is_described = generated["operations"][name]["requestBody"].is_object();
        assert_eq!(operation["requestBody"].is_object(), is_described, "the request body of {name}: {cure}");
    }
    for (name, _) in members(&generated["operations"]) {
        assert!(operations.contains_key(name), "{name} is no route: {cure}");
    }
}

#[test]
fn a_response_that_differs_from_the_document_fails() {
    let passes = |status: &str, header: &str, body: &str| {
        let headers = [("Content-Type".to_owned(), JSON.to_owned()), (header.to_owned(), "1".to_owned())];
        crate::api::DOCUMENT.check_response("PUT /v1/lock/{key}", status, &headers, body.as_bytes()).is_ok()
    };
    let granted = r#"{"Fence": 1, "Index": 1}"#;
    assert!(passes("200", "X-Quorate-Fence", granted));
    assert!(!passes("201", "X-Quorate-Fence", granted));
    assert!(!passes("200", "X-Quorate-Next", granted));
    for body in [
        r#"{"Fence": 1, "Index": 1, "More": 1}"#,
        r#"{"Fence": "1", "Index": 1}"#,
        r#"{"Fence": null, "Index": 1}"#,
        r#"{"Fence": 1}"#,
        "",
    ] {
        assert!(!passes("200", "X-Quorate-Fence", body), "{body}");
    }
}
