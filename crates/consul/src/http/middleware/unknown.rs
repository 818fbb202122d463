//! Refuses a write with a parameter that its route does not understand.
//!
//! Such a parameter may be a guard, such as `dry-run` or a misspelled `cas`, and the write would run without it. A read
//! ignores what it does not know, as in Consul.

use super::target;
use crate::http::extract::QueryParams;
use crate::http::parameters::{COMMON, ParameterType};
use crate::http::routes::HttpRoute;
use crate::http::server::reply::HttpError;

/// The options of Consul's client libraries that say how to respond to a read. Some libraries add them to every
/// request.
const READ_OPTIONS: &[&str] = &[
    "stale",
    "max_stale",
    "consistent",
    "leader",
    "cached",
    "index",
    "hash",
    "wait",
    "near",
    "relay-factor",
    "local-only",
    "merge-central-config",
    "global",
];

/// The options of those libraries that narrow a list. Only the writes in `TAKE_LIST_OPTIONS` tolerate them, because on
/// any other write they would look like a condition.
const LIST_OPTIONS: &[&str] = &["filter", "node-meta", "tag"];
const TAKE_LIST_OPTIONS: &[&str] = &["/v1/txn", "/v1/catalog/register", "/v1/agent/service/", "/v1/agent/check/"];

/// Checks the names of all parameters of a write, and the values of its flags.
pub(in crate::http) fn check(route: &HttpRoute, query: &QueryParams) -> Result<(), HttpError> {
    for (name, _) in query.pairs() {
        let name = String::from_utf8_lossy(name);
        let mut declared = [COMMON].iter().chain(route.parameters).copied().flatten();
        match declared.find(|parameter| parameter.name == name) {
            Some(parameter) if parameter.kind == ParameterType::Flag => drop(query.switch(parameter.name)?),
            Some(_) => {}
            None if is_tolerated(route, &name) => {}
            None => return Err(refusal(route, &name)),
        }
    }
    Ok(())
}

fn is_tolerated(route: &HttpRoute, name: &str) -> bool {
    // `target` and `fence` refuse these with better messages.
    let is_checked_later = target::is_selector(name) || ["lock", "fence"].contains(&name);
    let is_list_option =
        LIST_OPTIONS.contains(&name) && TAKE_LIST_OPTIONS.iter().any(|path| route.path.starts_with(path));
    is_checked_later || is_list_option || READ_OPTIONS.contains(&name)
}

fn refusal(route: &HttpRoute, name: &str) -> HttpError {
    let declared = Vec::from_iter(route.parameters.iter().copied().flatten().map(|parameter| parameter.name));
    let known =
        if declared.is_empty() { "no parameters of its own".into() } else { format!("only {}", declared.join(", ")) };
    let (method, path) = (&route.method, route.documented_path());
    HttpError::bad_request(format!(
        "Invalid query parameter: {name:.100?} - {method} {path} takes {known}. Nothing was done: correct it, or leave it out"
    ))
}
