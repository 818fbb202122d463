//! What the product has, by its own tables: routes, calls of etcd, opcodes of ZooKeeper, commands and tables of the state.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_node::http::routes::{self, Route};
use quorate_node::state::{Command, StoredRow};
use serde::de::Deserialize;
use serde::de::value::{Error, StrDeserializer};

use crate::client::{Client, opcode_of};
use crate::script::Step;

const UNIMPLEMENTED: &str = "error -6";

pub fn route_name(route: &Route) -> String {
    format!("{} {}", route.method, route.path)
}

/// Of the routes that match a step, the one with the longest constant part.
pub fn route_of(step: &Step) -> Option<&'static Route> {
    let constant = |route: &Route| match route.path.split_once('{') {
        None => (route.path == step.path()).then_some(usize::MAX),
        Some((start, rest)) => {
            let end = rest.split_once('}')?.1;
            step.path().strip_prefix(start)?.strip_suffix(end).map(|_| start.len() + end.len())
        }
    };
    let of_method = routes::all().filter(|route| route.method.as_str() == step.method);
    of_method.filter(|route| constant(route).is_some()).max_by_key(|route| constant(route))
}

/// The name of a step's operation in findings.
pub fn operation_of(step: &Step) -> String {
    match route_of(step) {
        Some(route) => route_name(route),
        None if step.method.ends_with("ZK") => format!("opcode {}", opcode_of(step)),
        None => format!("{} {}", step.method, step.path()),
    }
}

/// All calls of etcd's API, each with the number of its successes.
pub async fn etcd_calls(client: &Client<'_>) -> BTreeMap<String, String> {
    let metrics = client.fetch("GET", "/v1/agent/metrics?format=prometheus", Bytes::new()).await;
    let series = str::from_utf8(&metrics).unwrap().lines().filter(|line| line.contains("result=\"ok\""));
    let calls = series.filter_map(|line| line.strip_prefix("quorate_etcd_calls_total{call=\"")?.split_once('"'));
    let calls = BTreeMap::from_iter(calls.map(|(call, count)| (format!("call {call}"), count.into())));
    assert!(!calls.is_empty(), "the metrics name no call of etcd");
    calls
}

/// The decoder is the only table of opcodes, so this tries each number.
async fn opcodes(client: &Client<'_>) -> Vec<String> {
    let mut known = Vec::new();
    for opcode in -20..=127 {
        let step = Step::parse(&format!("ZK {opcode} {{\"zeros*\": [<list:16:0>]}}"));
        let head = client.send(&client.encode(&step, 0), usize::MAX).await.head;
        if head != UNIMPLEMENTED {
            known.push(operation_of(&step));
        }
        // Some refusals end the connection.
        let _ = client.run(&Step::parse("ZK 11/ping"), 0).await;
    }
    known
}

/// The error for an unknown variant lists the known ones.
fn commands() -> Vec<String> {
    let error = Command::deserialize(StrDeserializer::<Error>::new("")).unwrap_err().to_string();
    let names = Vec::from_iter(error.split('`').skip(3).step_by(2).map(|name| format!("command {name}")));
    assert!(names.contains(&"command KvSet".into()), "{error}");
    names
}

pub async fn operations(client: &Client<'_>) -> BTreeSet<String> {
    let others = etcd_calls(client).await.into_keys().chain(opcodes(client).await).chain(commands());
    routes::all().map(route_name).chain(others).collect()
}

/// The names of all tables by their numbers.
pub fn tables() -> BTreeMap<u8, String> {
    let kinds = (1..=u8::MAX).map(|table| (table, StoredRow { table, key: Vec::new(), row: None }.kind()));
    kinds.filter(|(_, kind)| *kind != "Other").map(|(table, kind)| (table, format!("table {table} ({kind})"))).collect()
}
