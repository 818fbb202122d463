//! The generator must use each field of each request type, at every place where it can occur.

use std::collections::BTreeMap;

use quorate_model::{Field, ModelSetup, Request, RequestGenerator};
use quorate_node::api::{acl, folder, intention, login, query, register, session, txn};
use quorate_testkit::rng::{Rng, SeededEntropy};
use serde_json::json;

/// Parts of the names of the fields that are not generated, each with the reason.
const EXCEPTIONS: &[(&str, &str)] = &[
    (".Namespace", "it must be empty"),
    (".Peer", "it must be empty"),
    (".SamenessGroup", "it must be empty"),
    ("/v1/acl/token AuthMethod", "only a login sets it"),
    ("/v1/acl/role AuthMethod", "only a token has it"),
    ("/v1/connect/intentions/exact Permissions", "not modelled: they depend on the protocol of the destination"),
    ("/v3/kv/put ignore_value", "the value identifies a put in the log, so only transactions have it"),
];

/// The routes whose bodies this test does not enumerate, each with the reason.
const UNTYPED: &[(&str, &str)] = &[
    ("/v1/config", "a config entry is stored as one document, and one function reads all its fields"),
    (
        "/v1/agent/service/register",
        "the catalog's registrations have its other fields, and `sim/scripts/definitions` their conversion",
    ),
    (
        "/v1/agent/check/register",
        "its other fields make the agent call a program, which `sim/scripts/agent_checks` has",
    ),
    ("/v1/agent/check/update/{*id}", "it has only `Status` and `Output`"),
    ("/v3/watch", "its other fields matter only on a stream of gRPC, which the workload `etcd` has"),
];

/// For each route. The rarest field is in about one request of a thousand.
const MAX_DRAWS: usize = 20_000;

type Path = Vec<&'static str>;

/// The paths of all fields, by the beginning of their routes.
fn declared() -> BTreeMap<&'static str, Vec<Path>> {
    let extended = |fields: Vec<Field>| [fields, Field::all::<login::Extension>()].concat();
    let consul = [
        ("/v1/acl/auth-method", Field::all::<login::AuthMethod>()),
        ("/v1/acl/binding-rule", Field::all::<login::BindingRule>()),
        ("/v1/acl/login", Field::all::<login::Login>()),
        ("/v1/acl/policy", Field::all::<acl::Policy>()),
        ("/v1/acl/role", extended(Field::all::<acl::Role>())),
        ("/v1/acl/token", extended(Field::all::<acl::Token>())),
        ("/v1/catalog/deregister", Field::all::<register::Deregistration>()),
        ("/v1/catalog/register", Field::all::<register::Registration>()),
        ("/v1/connect/intentions/exact", Field::all::<intention::Intention>()),
        ("/v1/folder/content", Field::all::<folder::Push>()),
        ("/v1/folder/report", Field::all::<folder::Report>()),
        ("/v1/folder/rule", Field::all::<folder::Rule>()),
        ("/v1/query", Field::all::<query::Query>()),
        ("/v1/session/create", Field::all::<session::NewSession>()),
        ("/v1/txn", Field::all::<Vec<txn::Operation>>()),
    ];
    let etcd = [
        ("/v3/kv/compaction", "CompactionRequest"),
        ("/v3/kv/deleterange", "DeleteRangeRequest"),
        ("/v3/kv/put", "PutRequest"),
        ("/v3/kv/range", "RangeRequest"),
        ("/v3/kv/txn", "TxnRequest"),
        ("/v3/lease/grant", "LeaseGrantRequest"),
        ("/v3/lease/keepalive", "LeaseId"),
        ("/v3/lease/revoke", "LeaseId"),
        ("/v3/lease/timetolive", "LeaseTimeToLiveRequest"),
    ];
    let consul = consul.map(|(route, fields)| (route, Vec::from_iter(fields.into_iter().map(|field| field.path))));
    consul.into_iter().chain(etcd.map(|(route, message)| (route, of_message(message, &[])))).collect()
}

/// etcd's messages have no `Deserialize`, so this reads their declarations. A transaction is nested once.
fn of_message(message: &str, parent: &[&'static str]) -> Vec<Path> {
    let source = include_str!("../../../../crates/etcd/src/etcd/messages.rs");
    let (_, rest) = source.split_once(&format!("    {message} {{\n")).unwrap();
    let mut paths = Vec::new();
    for line in rest.lines().take_while(|line| line.trim() != "}").filter(|line| !line.contains("//")) {
        let (names, declaration) = line.split_once(": ").unwrap();
        let name = names.rsplit(' ').next().unwrap().trim_matches('"');
        let mut path = [parent, &[name]].concat();
        path.extend(declaration.contains("repeated").then_some("[]"));
        match declaration.split_once('>').filter(|_| declaration.contains("(message")) {
            Some(_) if name == "request_txn" && parent.contains(&name) => {}
            Some((inner, _)) => paths.extend(of_message(inner.rsplit('<').next().unwrap(), &path)),
            None => paths.push(path),
        }
    }
    paths
}

fn name(route: &str, path: &[&str]) -> String {
    format!("{route} {}", path.join("."))
}

/// The fields that no request has set so far.
struct Unused(BTreeMap<&'static str, Vec<Path>>);

impl Unused {
    fn new() -> Unused {
        let mut unused = Unused(declared());
        for (part, _) in EXCEPTIONS {
            assert!(unused.names().iter().any(|name| name.contains(part)), "{part} is listed, and does not exist");
            unused.0.iter_mut().for_each(|(route, paths)| paths.retain(|path| !name(route, path).contains(part)));
        }
        unused
    }

    fn remove(&mut self, Request { route, body, .. }: &Request) {
        match self.0.iter_mut().find(|(start, _)| route.starts_with(**start)) {
            Some((_, paths)) => paths.retain(|path| !Field::is_set(path, body)),
            None if body.is_null() || body.is_string() => {}
            None => assert!(UNTYPED.iter().any(|(untyped, _)| untyped == route), "declare the body of {route}"),
        }
    }

    fn names(&self) -> Vec<String> {
        self.0.iter().flat_map(|(route, paths)| paths.iter().map(move |path| name(route, path))).collect()
    }
}

/// The fields that none of these requests has. Transactions only nest the other types, at too many places for a few runs.
pub fn missing(requests: &[Request]) -> Vec<String> {
    let mut unused = Unused::new();
    unused.0.iter_mut().filter(|(route, _)| route.ends_with("/txn")).for_each(|(_, paths)| paths.clear());
    requests.iter().for_each(|request| unused.remove(request));
    unused.names()
}

#[test]
fn each_field_is_generated_wherever_it_can_occur() {
    let setup =
        ModelSetup { management: Some(super::MANAGEMENT.into()), etcd: true, alone: true, ..ModelSetup::default() };
    let mut unused = Unused::new();
    let generator = RequestGenerator::new(&setup, || 1);
    let entropy = SeededEntropy::new(Rng::new(1));
    for route in declared().into_keys() {
        for _ in 0..MAX_DRAWS {
            if unused.0[route].is_empty() {
                break;
            }
            unused.remove(&generator.draw_for(&entropy, &["PUT", "POST"], route).unwrap());
        }
    }
    assert_eq!(unused.names(), Vec::<String>::new(), "generate these, or add them to EXCEPTIONS");
}

#[test]
fn a_change_gives_one_field_another_value_that_its_type_accepts() {
    let fields = Field::all::<register::Registration>();
    assert!(fields.iter().any(|field| field.path == ["Service", "TaggedAddresses", "{}", "Port"]));
    for field in &fields {
        let mut body = json!({});
        field.change(&mut body);
        assert_eq!(fields.iter().filter(|other| Field::is_set(&other.path, &body)).count(), 1, "{body}");
        let before = body.clone();
        field.change(&mut body);
        assert_ne!(body, before);
        serde_json::from_value::<register::Registration>(body).unwrap();
    }
}
