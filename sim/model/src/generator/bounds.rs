//! Takes a request to a limit of the manual or of a type, or just beyond it.

use quorate_node::http::parameters::{COMMON, ParameterType};
use serde_json::Value;

use super::draw::RandomDraw;
use crate::choose::Choose;
use crate::model::{MAX_KEY, MAX_OPERATIONS, MAX_PAGE};
use crate::obligations::route_of;
use crate::request::list;

/// Gives a parameter an extreme value of the type that its route declares, or a value that this type does not have.
pub fn vary_parameter(d: &mut RandomDraw<'_>) {
    let Some(route) = route_of(d.request.method, &d.request.path()) else { return };
    let declared = route.parameters.iter().copied().flatten().filter(|parameter| d.request.has(parameter.name));
    let typed = Vec::from_iter(
        declared.filter(|parameter| [ParameterType::Number, ParameterType::Duration].contains(&parameter.kind)),
    );
    if typed.is_empty() || d.chance(20) {
        let (name, token) = (COMMON[d.below(COMMON.len() as u64) as usize].name, d.request.token.clone());
        match name {
            "dc" | "datacenter" => d.maybe(100, name, &["", "dc1"]),
            "token" => d.with(name, token),
            _ => d.with(name, ""),
        };
        return;
    }
    let parameter = d.pick(&typed);
    let (valid, invalid): (&[&str], &[&str]) = match parameter.kind {
        ParameterType::Number => {
            (&["1", "9007199254740993", "18446744073709551615"], &["-1", "18446744073709551616", "x"])
        }
        _ => (&["1ms"], &["1", "x", "9999999h"]),
    };
    d.request.is_invalid = d.chance(40);
    let value = d.pick(if d.request.is_invalid { invalid } else { valid });
    d.request.query.iter_mut().filter(|(name, _)| *name == parameter.name).for_each(|(_, old)| *old = value.into());
}

pub fn stretch(d: &mut RandomDraw<'_>) {
    let beyond = d.below(2) as usize;
    let repeated = |items: &Value| list(items).iter().cycle().take(MAX_OPERATIONS + beyond).cloned().collect();
    let is_list = d.request.has("recurse") || d.request.has("keys");
    match (d.request.method, d.request.route) {
        ("GET", "/v1/kv/{*key}") if is_list && !d.request.has("limit") => {
            d.with("limit", d.pick(&[0, MAX_PAGE, MAX_PAGE + 1]));
        }
        ("GET", "/v1/kv/{*key}" | "/v1/lock/{*key}") if !is_list => {
            d.request.name = format!("{:x<1$}", d.request.name, MAX_KEY + beyond);
        }
        ("GET", _) if d.request.blocks && d.request.has("stale") => {
            d.as_manager().request.query.push(("consistent", "".into()))
        }
        ("PUT" | "DELETE", "/v1/kv/{*key}") if !d.request.has("cas") => d.request.query.push(("cas", "0".into())),
        (_, "/v1/txn") => d.request.body = repeated(&d.request.body),
        // A nested transaction has only the room that its parent leaves.
        (_, "/v3/kv/txn") if !d.request.body.to_string().contains("request_txn") => {
            d.request.body["compare"] = repeated(&d.request.body["compare"]);
        }
        _ => {}
    }
}
