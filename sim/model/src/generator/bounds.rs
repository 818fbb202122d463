//! Takes a request to a limit of the manual, or just beyond it.

use serde_json::Value;

use super::draw::Draw;
use crate::choose::Choose;
use crate::model::{MAX_KEY, MAX_OPERATIONS, MAX_PAGE};
use crate::request::list;

pub fn stretch(d: &mut Draw<'_>) {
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
