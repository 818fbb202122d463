//! Tests of the table of endpoints.

use super::super::parameters::COMMON;
use http::Method;

use super::*;

#[test]
fn every_route_says_what_it_does_in_one_sentence() {
    for Route { method, path, docs, .. } in all() {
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
fn no_parameter_is_listed_twice_and_each_is_read_somewhere() {
    let handlers = [
        include_str!("../v1/acl.rs"),
        include_str!("../v1/activity.rs"),
        include_str!("../v1/agent.rs"),
        include_str!("../v1/catalog.rs"),
        include_str!("../v1/event.rs"),
        include_str!("../extract.rs"),
        include_str!("../middleware/gate.rs"),
        include_str!("../v1/health.rs"),
        include_str!("../v1/keyring.rs"),
        include_str!("../v1/kv.rs"),
        include_str!("../v1/local.rs"),
        include_str!("../v1/members.rs"),
        include_str!("../v1/metrics.rs"),
        include_str!("../v1/monitor.rs"),
        include_str!("../v1/lock.rs"),
        include_str!("../mod.rs"),
        include_str!("../v1/operator.rs"),
        include_str!("../v1/query.rs"),
        include_str!("../v1/session.rs"),
        include_str!("../v1/stream.rs"),
        include_str!("../v1/summary.rs"),
    ];
    for Route { method, path, parameters, .. } in all() {
        let names: Vec<&str> = [COMMON].iter().chain(*parameters).copied().flatten().map(|one| one.name).collect();
        for (at, name) in names.iter().enumerate() {
            assert!(!names[..at].contains(name), "{method} {path}: {name} is there twice");
            let read = handlers.iter().any(|text| text.contains(&format!("\"{name}\"")));
            assert!(read, "{method} {path}: nobody reads {name}");
        }
    }
}
