//! Requests that are refused in any state: beyond a limit of the manual, or with parameters that exclude each other.

use serde_json::{Value, json};

use crate::expected::{ExpectedResponse, Refusable, require, status};
use crate::request::{Request, list, text};

pub const MAX_KEY: usize = 8_192;
pub const MAX_OPERATIONS: usize = 128;
pub const MAX_PAGE: u64 = 10_000;

const EXCLUSIVE: [[&str; 2]; 5] =
    [["stale", "consistent"], ["cas", "acquire"], ["cas", "release"], ["cas", "recurse"], ["lock", "acquire"]];

/// A server says so before it looks at the token.
pub fn check(request: &Request) -> Refusable<()> {
    let body = &request.body;
    require(request.name.len() <= MAX_KEY, 414)?;
    require(!EXCLUSIVE.iter().any(|pair| pair.iter().all(|name| request.has(name))), 400)?;
    match request.route {
        // No store gets so far. Only a linearizable read has looked at its token by then.
        _ if request.number("at").is_some_and(|at| at > 1 << 53) => Err(status(400).or(status(403))),
        "/v1/kv/{*key}" | "/v1/folder/log/{*prefix}" => {
            require(request.number("limit").is_none_or(|limit| (1..=MAX_PAGE).contains(&limit)), 400)
        }
        // A server reads a large body only for a token with some permission.
        "/v1/txn" if list(body).len() > MAX_OPERATIONS => Err(status(413).or(status(403))),
        "/v1/query" | "/v1/query/{id}" => require(body["Name"] != "" || body["Session"] != "", 500),
        "/v3/kv/txn" if is_too_long(body) || has_duplicates(&body["success"]) || has_duplicates(&body["failure"]) => {
            Err(ExpectedResponse { body: Some(json!({"code": 3})), ..status(400) })
        }
        _ => Ok(()),
    }
}

fn is_too_long(txn: &Value) -> bool {
    ["compare", "success", "failure"].iter().any(|part| list(&txn[part]).len() > MAX_OPERATIONS)
}

/// Whether a branch of an etcd transaction puts a key twice, or puts and deletes it.
fn has_duplicates(branch: &Value) -> bool {
    let of =
        |kind| list(branch).iter().map(move |operation| &operation[kind]).filter(|op| !text(&op["key"]).is_empty());
    let writes = || of("request_put").chain(of("request_delete_range")).map(super::etcd::bounds);
    of("request_put")
        .map(super::etcd::bounds)
        .any(|(key, _)| writes().filter(|(from, end)| (from..end).contains(&&key)).count() > 1)
}
