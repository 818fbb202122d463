//! Tests of the table of endpoints.

use std::path::Path;

use http::Method;
use regex::Regex;

use super::super::parameters::COMMON;
use super::*;

#[test]
fn every_route_says_what_it_does_in_one_sentence() {
    for HttpRoute { method, path, docs, .. } in all() {
        assert!(docs.ends_with('.') && !docs.trim_end_matches('.').contains(". "), "{method} {path}: {docs}");
    }
}

#[test]
fn no_method_is_listed_twice_and_the_methods_of_a_path_stand_together() {
    let rows: Vec<(&Method, &str)> = all().map(|route| (&route.method, route.path)).collect();
    for (at, (method, path)) in rows.iter().enumerate() {
        assert!(!rows[..at].contains(&(*method, *path)), "{method} {path}");
        let apart = at > 0 && rows[at - 1].1 != *path && rows[..at].iter().any(|row| row.1 == *path);
        assert!(!apart, "{path}");
    }
}

#[test]
fn a_handler_has_the_store_if_and_only_if_servers_answer() {
    for HttpRoute { method, path, by, handler, .. } in all() {
        assert_eq!(matches!(handler, Handler::Node(_)), *by == ServedBy::Node, "{method} {path}");
    }
}

#[test]
fn no_parameter_is_listed_twice_and_each_is_read_somewhere() {
    let declaration = Regex::new(r#"[^.]\b(flag|number|texts?|duration)\(\s*"[^"]*","#).unwrap();
    let sources = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/http"));
    let code = declaration.replace_all(&sources, "");
    for HttpRoute { method, path, parameters, .. } in all() {
        let names: Vec<&str> = [COMMON].iter().chain(*parameters).copied().flatten().map(|one| one.name).collect();
        for (at, name) in names.iter().enumerate() {
            assert!(!names[..at].contains(name), "{method} {path}: {name} is there twice");
            assert!(code.contains(&format!("\"{name}\"")), "{method} {path}: nobody reads {name}");
        }
    }
}

/// The Rust code below a directory, without its tests.
fn sources(path: &Path) -> String {
    if path.is_dir() {
        return std::fs::read_dir(path).unwrap().map(|entry| sources(&entry.unwrap().path())).collect();
    }
    if path.extension().is_none_or(|extension| extension != "rs") || path.ends_with("tests.rs") {
        return String::new();
    }
    std::fs::read_to_string(path).unwrap().split("mod tests {").next().unwrap().to_string()
}
