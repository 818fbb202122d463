//! What the product has, by its own tables: routes, calls of etcd, opcodes of ZooKeeper, commands and tables of the state.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::obligations::{self, ObligationKind};
use quorate_node::http::routes::HttpRoute;
use quorate_node::state::StoredRow;

use crate::client::opcode_of;
use crate::script::Step;

pub fn route_name(route: &HttpRoute) -> String {
    format!("{} {}", route.method, route.path)
}

pub fn route_of(step: &Step) -> Option<&'static HttpRoute> {
    obligations::route_of(&step.method, step.path())
}

/// The name of a step's operation in findings.
pub fn operation_of(step: &Step) -> String {
    match route_of(step) {
        Some(route) => route_name(route),
        None if step.method.ends_with("ZK") => format!("opcode {}", opcode_of(step)),
        None => format!("{} {}", step.method, step.path()),
    }
}

/// The simulator's obligations that are operations, without the commands within other commands.
pub fn operations() -> BTreeSet<String> {
    let names = obligations::all().into_iter().filter_map(|item| match item.kind {
        ObligationKind::Route => Some(item.name),
        ObligationKind::Call | ObligationKind::Opcode | ObligationKind::Command if !item.name.contains('.') => {
            Some(item.to_string())
        }
        _ => None,
    });
    names.collect()
}

/// The names of all tables by their numbers.
pub fn tables() -> BTreeMap<u8, String> {
    let kinds = (1..=u8::MAX).map(|table| (table, StoredRow { table, key: Vec::new(), row: None }.kind()));
    kinds.filter(|(_, kind)| *kind != "Other").map(|(table, kind)| (table, format!("table {table} ({kind})"))).collect()
}
