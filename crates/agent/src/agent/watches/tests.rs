//! Tests which definitions of watches are accepted.

use super::*;
use crate::api::decode::{self, Unknown};

fn said(definition: &str) -> Result<usize, String> {
    let definition = decode::read(definition.as_bytes(), Unknown::Refused).map_err(|error| error.to_string())?;
    read(&[definition]).map(|watches| watches.len()).map_err(|error| error.to_string())
}

#[test]
fn definitions_are_taken_as_consuls_files_have_them() {
    for definition in [
        r#"{"type": "key", "key": "a", "args": ["sh", "-c", "true"]}"#,
        r#"{"type": "keyprefix", "prefix": "a/", "handler_type": "script", "args": ["true"], "timeout": "1m"}"#,
        r#"{"type": "services", "handler": "true", "stale": true, "datacenter": "dc1", "token": "t"}"#,
        r#"{"type": "nodes", "handler": "true", "filter": "Node == a"}"#,
        r#"{"type": "event", "name": "deploy", "args": ["true"]}"#,
        r#"{"type": "service", "service": "web", "tag": "v1", "passingonly": true, "args": ["true"]}"#,
        r#"{"type": "service", "service": "web", "tag": ["v1", "v2"], "args": ["true"]}"#,
        r#"{"type": "checks", "state": "critical", "handler_type": "http",
            "http_handler_config": {"path": "https://a/b", "header": {"A": ["b"]}, "timeout": "5s", "tls_skip_verify": true}}"#,
    ] {
        assert_eq!(said(definition), Ok(1), "{definition}");
    }
}

#[test]
fn what_is_wrong_with_one_is_said() {
    for (definition, reason) in [
        ("{}", "watches[0]: type \"\": there are key, keyprefix, services, nodes, service, checks and event"),
        (r#"{"type": "key", "args": ["true"]}"#, "watches[0]: type=key needs key: the key to watch"),
        (
            r#"{"type": "nodes", "key": "a", "args": ["true"]}"#,
            "watches[0]: key has no effect with type=nodes, which takes filter",
        ),
        (
            r#"{"type": "nodes"}"#,
            "watches[0]: the watch has no handler: name a program in args, or a URL in http_handler_config",
        ),
        (r#"{"type": "nodes", "args": ["true"], "handler": "true"}"#, "watches[0]: use args or handler, not both"),
        (r#"{"type": "nodes", "handler_type": "mail"}"#, "watches[0]: handler_type=mail: use script or http"),
        (
            r#"{"type": "nodes", "handler_type": "http", "http_handler_config": {"path": "a"}}"#,
            "watches[0]: http_handler_config.path=\"a\" is not of the form http://HOST:PORT/PATH",
        ),
        (r#"{"type": "nodes", "arg": "true"}"#, r#"unknown field "arg", did you mean "Args"?"#),
    ] {
        assert_eq!(said(definition).unwrap_err(), reason, "{definition}");
    }
}
