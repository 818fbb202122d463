//! Refuses requests that are meant for something other than what their handler would act on.
//!
//! A read ignores an unknown parameter, as in Consul, but never one that selects a target. A route that declares such a
//! parameter honours it. All other routes refuse it, unless its value selects the default.
//!
//! Start with [`check`].

use http::HeaderMap;
use serde_json::Value;

use crate::api::decode::same_name;
use crate::http::extract::QueryParams;
use crate::http::routes::{AccessLevel, HttpRoute, Permission, ServedBy};
use crate::http::server::reply::HttpError;

/// A parameter of Consul's API that selects a target.
struct TargetParameter {
    name: &'static str,
    /// The values that mean the same as no parameter.
    defaults: &'static [&'static str],
    /// Why a route that does not declare it cannot honour it.
    reason: &'static str,
}

const FALSE: &[&str] = &["false", "f", "0"];

const SELECTORS: &[TargetParameter] = &[
    TargetParameter { name: "peer", defaults: &[""], reason: "this cluster has no peers" },
    TargetParameter { name: "sameness-group", defaults: &[""], reason: "there are no sameness groups" },
    TargetParameter { name: "segment", defaults: &["", "_all"], reason: "there are no network segments" },
    TargetParameter { name: "wan", defaults: FALSE, reason: "this endpoint acts only within its datacenter" },
    TargetParameter {
        name: "connect",
        defaults: FALSE,
        reason: "only /v1/health/connect, /v1/catalog/connect and prepared queries list proxies",
    },
    TargetParameter { name: "servicename", defaults: &[""], reason: "it selects only among tokens" },
    TargetParameter { name: "authmethod", defaults: &[""], reason: "it selects only among tokens" },
    TargetParameter { name: "authmethod-ns", defaults: &["", "default"], reason: "there are no namespaces" },
];

pub(super) fn is_selector(name: &str) -> bool {
    SELECTORS.iter().any(|selector| selector.name == name)
}

/// Checks the parameters and headers of a request to a node of this datacenter.
pub fn check(route: &HttpRoute, query: &QueryParams, headers: &HeaderMap, datacenter: &str) -> Result<(), HttpError> {
    query.check_tenancy(headers)?;
    if !is_for_any_datacenter(route) {
        query.check_datacenter(datacenter)?;
    }
    for TargetParameter { name, defaults, reason } in SELECTORS {
        let is_default = |value: &[u8]| defaults.iter().any(|default| value.eq_ignore_ascii_case(default.as_bytes()));
        if !query.sent(name).all(is_default) && !route.declares(name) {
            return Err(HttpError::bad_request(format!("Invalid query parameter: {name:?} - {reason}; leave it out")));
        }
    }
    Ok(())
}

/// Checks the field `Datacenter` of a JSON body, whether or not the endpoint reads it.
pub(crate) fn check_body(body: &Value, datacenter: &str) -> Result<(), HttpError> {
    let fields = body.as_object().into_iter().flatten().filter(|(name, _)| same_name(name, "Datacenter"));
    fields.filter_map(|(_, value)| value.as_str()).try_for_each(|named| check_datacenter(named, datacenter))
}

/// Refuses all datacenters but ours, for a request that was not forwarded. Case does not matter, as in the configuration.
pub(crate) fn check_datacenter(named: &str, ours: &str) -> Result<(), HttpError> {
    if named.is_empty() || named.eq_ignore_ascii_case(ours) {
        return Ok(());
    }
    Err(HttpError::internal(crate::wan::NO_PATH))
}

/// Consul's client libraries add their configured datacenter to every request. When a program reads from its own agent,
/// or registers its services there, the address has selected the target, and `dc` selects nothing.
fn is_for_any_datacenter(route: &HttpRoute) -> bool {
    route.by == ServedBy::Node && (route.method.is_safe() || route.needs == [Permission::Service(AccessLevel::Write)])
}
