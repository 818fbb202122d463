//! The bodies of registrations, without the fields that have their default.
//!
//! Consul refuses a field that its version does not know, even an empty one.

use serde::Serialize;
use serde_json::{Value, json};

use crate::api::catalog::{Check, Proxy, Service};
use crate::api::definition::{CheckDefinition, ServiceDefinition, written};

pub fn service_definition(service: &ServiceDefinition) -> Value {
    let mut body = written(service);
    if let Some(check) = &service.check {
        body["Check"] = without_defaults(check);
    }
    if !service.checks.is_empty() {
        body["Checks"] = service.checks.iter().map(without_defaults).collect();
    }
    body
}

pub fn check_definition(check: &CheckDefinition) -> Value {
    let mut body = without_defaults(&CheckDefinition { id: String::new(), ..check.clone() });
    // Only inside a service is this field called `CheckID`.
    body["ID"] = json!(check.id);
    body
}

pub fn catalog_service(service: &Service) -> Value {
    let mut body = without_defaults(service);
    if service.proxy != Proxy::default() {
        body["Proxy"] = without_defaults(&service.proxy);
    }
    body
}

pub fn catalog_checks(checks: &[Check]) -> Value {
    checks.iter().map(without_defaults).collect()
}

/// Only the outer fields: a missing field of `Weights` means 0, and not its default.
fn without_defaults<T: Serialize + Default>(body: &T) -> Value {
    let (mut body, default) = (json!(body), json!(T::default()));
    if let Some(fields) = body.as_object_mut() {
        fields.retain(|name, value| default.get(name) != Some(value));
    }
    body
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::api::catalog::Weights;

    #[test]
    fn a_body_has_only_what_was_set() {
        let ttl = Duration::from_secs(5).into();
        let check = CheckDefinition { id: "c".into(), ttl, h2_ping_use_tls: Some(false), ..Default::default() };
        assert_eq!(check_definition(&check), json!({"ID": "c", "TTL": "5s", "H2PingUseTLS": false}));
        let service = ServiceDefinition { check: Some(check.clone()), checks: vec![check], ..Default::default() };
        let (body, check) = (service_definition(&service), json!({"CheckID": "c", "TTL": "5s", "H2PingUseTLS": false}));
        assert_eq!((&body["Check"], &body["Checks"][0]), (&check, &check));

        let service = Service { port: 80, weights: Weights { passing: 5, warning: 1 }, ..Service::default() };
        assert_eq!(catalog_service(&service), json!({"Port": 80, "Weights": {"Passing": 5, "Warning": 1}}));
    }
}
