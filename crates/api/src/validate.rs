//! The rules for config entries beyond their form: those of Consul, and those without which Envoy or gRPC would reject
//! an update.
//!
//! They are no part of [`ConfigEntry::read`], because the stored data can have entries that break them. In the normal
//! form, a field that is empty or false is absent.

mod header_value;

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::api::catalog::{Proxy, ServiceEntry};
use crate::api::config_entry::{
    ConfigEntry, Invalid, MESH, PROXY_DEFAULTS, SERVICE_DEFAULTS, SERVICE_RESOLVER, SERVICE_ROUTER, SERVICE_SPLITTER,
};
use crate::api::proxy_config::{self, TlsSettings};
use crate::api::sidecar::whole;
use crate::api::unapplied;
use crate::filter::Filter;
use crate::{limits, pattern, steps};

const POLICIES: &[&str] = &["random", "round_robin", "least_request", "ring_hash", "maglev"];
const METHODS: &[&str] = &["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "CONNECT", "OPTIONS", "TRACE"];
const RETRY_CONDITIONS: &[&str] = &[
    "5xx",
    "gateway-error",
    "reset",
    "connect-failure",
    "envoy-ratelimited",
    "retriable-4xx",
    "refused-stream",
    "cancelled",
    "deadline-exceeded",
    "internal",
    "resource-exhausted",
    "unavailable",
];
/// The name of a subset is a label in DNS.
const SUBSET_NAME: usize = 63;

type ValidationResult = Result<(), String>;

impl ConfigEntry {
    /// Checks an entry that a user is about to write. A stored entry may fail this.
    ///
    /// # Errors
    /// [`Invalid::Rejected`] with the field and its rule.
    pub fn validate(&self) -> Result<(), Invalid> {
        let checked = steps::within(limits::CONFIG_ENTRY_STEPS, || match self.kind.as_str() {
            SERVICE_RESOLVER => self.validate_resolver(),
            SERVICE_SPLITTER => self.validate_splits(),
            SERVICE_ROUTER => each("Routes", self.list("Routes"), route),
            SERVICE_DEFAULTS | PROXY_DEFAULTS => defaults(&self.fields.clone().into()),
            MESH => mesh_tls(self.fields.get("TLS").unwrap_or_default()),
            _ => Ok(()),
        });
        let too_costly = || Err("its filters and patterns take too much work: use fewer or simpler ones".into());
        checked.unwrap_or_else(too_costly).map_err(Invalid::Rejected)
    }

    fn validate_resolver(&self) -> ValidationResult {
        let fields = Value::Object(self.fields.clone());
        for (name, definition) in named(&fields["Subsets"]) {
            subset(name, definition).map_err(|reason| format!("Subsets[{name:?}]: {reason}"))?;
        }
        let redirect = &fields["Redirect"];
        forbid(count(&fields, &["Redirect", "Failover"]) > 1, "Redirect and Failover cannot both be set")?;
        forbid(
            has(redirect, "ServiceSubset") && !has(redirect, "Service"),
            "Redirect.ServiceSubset needs Redirect.Service",
        )?;
        self.validate_target(redirect).map_err(|reason| format!("Redirect: {reason}"))?;
        for (name, definition) in named(&fields["Failover"]) {
            self.validate_failover(name, definition).map_err(|reason| format!("Failover[{name:?}]: {reason}"))?;
        }
        forbid(has(&fields, "PrioritizeByLocality"), "PrioritizeByLocality belongs to Consul Enterprise: remove it")?;
        load_balancer(&fields["LoadBalancer"]).map_err(|reason| format!("LoadBalancer: {reason}"))
    }

    /// A target within the resolver's own service must name one of its subsets.
    fn validate_target(&self, target: &Value) -> ValidationResult {
        let (service, subset) = (text(target, "Service"), text(target, "ServiceSubset"));
        let is_own = service.is_empty() || service == self.name;
        forbid(
            is_own && !subset.is_empty() && !self.has_subset(subset),
            &format!("ServiceSubset {subset:?} is none of Subsets"),
        )
    }

    fn validate_failover(&self, name: &str, failover: &Value) -> ValidationResult {
        forbid(name != "*" && !self.has_subset(name), "the key must be \"*\" or one of Subsets")?;
        match (count(failover, &["Service", "ServiceSubset", "Datacenters"]), has(failover, "Targets")) {
            (0, false) => return Err("one of Service, ServiceSubset, Datacenters and Targets is required".into()),
            (1.., true) => return Err("Targets cannot be set with Service, ServiceSubset or Datacenters".into()),
            _ => {}
        }
        forbid(
            items(failover, "Datacenters").any(|name| name.as_str().is_some_and(str::is_empty)),
            "Datacenters has an empty name",
        )?;
        forbid(has(&failover["Policy"], "Mode"), "Policy.Mode belongs to Consul Enterprise: remove it")?;
        self.validate_target(failover)?;
        each("Targets", items(failover, "Targets"), |target| self.validate_target(target))
    }

    fn validate_splits(&self) -> ValidationResult {
        each("Splits", self.list("Splits"), header_changes)?;
        let mut seen = BTreeSet::new();
        // Splits that change headers differ from all others.
        for split in self.list("Splits").filter(|split| count(split, &["RequestHeaders", "ResponseHeaders"]) == 0) {
            let (service, subset) = (split["Service"].as_str().unwrap_or(&self.name), text(split, "ServiceSubset"));
            let twice =
                format!("Splits has the service {service:?} with the subset {subset:?} twice: add their weights");
            forbid(!seen.insert((service, subset)), &twice)?;
        }
        Ok(())
    }
}

fn subset(name: &str, subset: &Value) -> ValidationResult {
    let is_label = (1..=SUBSET_NAME).contains(&name.len())
        && name.trim_matches('-') == name
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    forbid(
        !is_label,
        &format!("a name has 1 to {SUBSET_NAME} lower-case letters and digits, with '-' only between them"),
    )?;
    Filter::<ServiceEntry>::parse(text(subset, "Filter")).map(drop).map_err(|error| error.to_string())
}

fn defaults(fields: &Value) -> ValidationResult {
    one_of("BalanceInboundConnections", text(fields, "BalanceInboundConnections"), &["exact_balance"])?;
    expose(&fields["Expose"])?;
    let upstreams = &fields["UpstreamConfig"];
    upstream(&upstreams["Defaults"]).map_err(|reason| format!("UpstreamConfig.Defaults: {reason}"))?;
    each("UpstreamConfig.Overrides", items(upstreams, "Overrides"), upstream)
}

fn upstream(upstream: &Value) -> ValidationResult {
    one_of("Protocol", &text(upstream, "Protocol").to_ascii_lowercase(), &["tcp", "http", "http2", "grpc"])?;
    one_of("BalanceOutboundConnections", text(upstream, "BalanceOutboundConnections"), &["exact_balance"])?;
    within(&upstream["PassiveHealthCheck"], "EnforcingConsecutive5xx", 0, 100)?;
    within(&upstream["PassiveHealthCheck"], "MaxEjectionPercent", 0, 100)
}

/// Checks the registration of a proxy that a user is about to write in this datacenter.
///
/// # Errors
/// The first field that is not applied, or that is malformed.
pub fn registration(proxy: &Proxy, datacenter: &str) -> ValidationResult {
    if let Some(unapplied) = unapplied::of_registration(proxy).first() {
        return Err(unapplied.to_string());
    }
    for (number, (_, upstream)) in proxy.checked_upstreams()?.iter().enumerate() {
        forbid(
            !upstream.is_in(datacenter),
            &format!("quorate lacks a mesh across datacenters: remove Proxy.Upstreams[{number}].Datacenter"),
        )?;
    }
    expose(&proxy_config::expose(proxy)?).map_err(|reason| format!("Proxy.{reason}"))
}

fn expose(expose: &Value) -> ValidationResult {
    each("Expose.Paths", items(expose, "Paths"), exposed_path)
}

/// # Errors
/// The field of an element of `Expose.Paths` that breaks a rule.
pub fn exposed_path(path: &Value) -> ValidationResult {
    forbid(!text(path, "Path").starts_with('/'), "Path must begin with '/'")?;
    for port in ["ListenerPort", "LocalPathPort"] {
        forbid(!has(path, port), &format!("{port} is required"))?;
        within(path, port, 1, u16::MAX.into())?;
    }
    one_of("Protocol", &text(path, "Protocol").to_ascii_lowercase(), &["http", "http2"])
}

fn mesh_tls(tls: &Value) -> ValidationResult {
    for direction in ["Incoming", "Outgoing"] {
        TlsSettings::read(&tls[direction]).map_err(|reason| format!("TLS.{direction}: {reason}"))?;
    }
    Ok(())
}

/// # Errors
/// The field of a resolver's `LoadBalancer` that breaks a rule.
pub fn load_balancer(balancer: &Value) -> ValidationResult {
    let policy = text(balancer, "Policy");
    one_of("Policy", policy, POLICIES)?;
    let settings: [(&str, &[&str]); 3] = [
        ("RingHashConfig", &["ring_hash"]),
        ("LeastRequestConfig", &["least_request"]),
        ("HashPolicies", &["ring_hash", "maglev"]),
    ];
    for (field, policies) in settings {
        forbid(
            has(balancer, field) && !policies.contains(&policy),
            &format!("{field} needs the Policy {}", policies.join(" or ")),
        )?;
    }
    let ring = &balancer["RingHashConfig"];
    within(ring, "MaximumRingSize", 1, limits::RING_SIZE)?;
    within(ring, "MinimumRingSize", 1, whole(&ring["MaximumRingSize"]).unwrap_or(limits::RING_SIZE))?;
    within(&balancer["LeastRequestConfig"], "ChoiceCount", 2, u16::MAX.into())?;
    each("HashPolicies", items(balancer, "HashPolicies"), |hash| {
        one_of("Field", text(hash, "Field"), &["header", "cookie", "query_parameter"])?;
        let parts = count(hash, &["Field", "FieldValue"]);
        forbid(parts > 0 && has(hash, "SourceIP"), "SourceIP cannot be set with Field or FieldValue")?;
        forbid(parts == 1, "Field and FieldValue need each other")?;
        forbid(has_control(text(hash, "FieldValue")), "FieldValue has a control character")?;
        forbid(has(hash, "CookieConfig") && hash["Field"] != "cookie", "CookieConfig needs the Field cookie")?;
        forbid(count(&hash["CookieConfig"], &["Session", "TTL"]) > 1, "a session cookie cannot have a TTL")
    })
}

/// # Errors
/// The field of an element of a router's `Routes` that breaks a rule.
pub fn route(route: &Value) -> ValidationResult {
    let (http, destination) = (&route["Match"]["HTTP"], &route["Destination"]);
    forbid(
        count(http, &["PathExact", "PathPrefix", "PathRegex"]) > 1,
        "set at most one of PathExact, PathPrefix and PathRegex",
    )?;
    for field in ["PathExact", "PathPrefix"] {
        forbid(has(http, field) && !text(http, field).starts_with('/'), &format!("{field} must begin with '/'"))?;
    }
    regex(http, "PathRegex")?;
    let conditions: [(&str, &[&str]); 2] = [
        ("Header", &["Present", "Exact", "Prefix", "Suffix", "Contains", "Regex"]),
        ("QueryParam", &["Present", "Exact", "Regex"]),
    ];
    for (field, conditions) in conditions {
        each(field, items(http, field), |matcher| {
            forbid(!has(matcher, "Name"), "Name is required")?;
            forbid(has_control(text(matcher, "Name")), "Name has a control character")?;
            regex(matcher, "Regex")?;
            forbid(count(matcher, conditions) != 1, &format!("set exactly one of {}", conditions.join(", ")))
        })?;
    }
    each("QueryParam", items(http, "QueryParam"), |matcher| {
        let others = count(matcher, &["Prefix", "Suffix", "Contains", "Invert"]);
        forbid(others > 0, "only a Header can have Prefix, Suffix, Contains and Invert")
    })?;
    let mut seen = BTreeSet::new();
    for method in items(http, "Methods") {
        let name = method.as_str().unwrap_or_default().to_ascii_uppercase();
        forbid(
            !METHODS.contains(&name.as_str()),
            &format!("Methods has {method}, which is none of {}", METHODS.join(", ")),
        )?;
        forbid(!seen.insert(name), &format!("Methods has {method} twice"))?;
    }
    for condition in items(destination, "RetryOn") {
        let is_known = condition.as_str().is_some_and(|name| RETRY_CONDITIONS.contains(&name));
        forbid(!is_known, &format!("RetryOn has {condition}, which is none of {}", RETRY_CONDITIONS.join(", ")))?;
    }
    for code in items(destination, "RetryOnStatusCodes") {
        let is_status = whole(code).is_some_and(|code| (100..600).contains(&code));
        forbid(!is_status, &format!("RetryOnStatusCodes has {code}, which is no HTTP status"))?;
    }
    within(destination, "NumRetries", 0, u16::MAX.into())?;
    header_changes(destination)?;
    forbid(has_control(text(destination, "PrefixRewrite")), "PrefixRewrite has a control character")?;
    forbid(
        has(destination, "PrefixRewrite") && count(http, &["PathExact", "PathPrefix"]) == 0,
        "PrefixRewrite needs PathExact or PathPrefix",
    )
}

/// # Errors
/// What Envoy cannot apply of the `RequestHeaders` and `ResponseHeaders` of a split or a destination.
pub fn header_changes(owner: &Value) -> ValidationResult {
    for field in ["RequestHeaders", "ResponseHeaders"] {
        let changes = &owner[field];
        let written = named(&changes["Add"]).chain(named(&changes["Set"]));
        let written = written.map(|(name, value)| (name.as_str(), value.as_str().unwrap_or_default()));
        let removed = items(changes, "Remove").map(|name| (name.as_str().unwrap_or_default(), ""));
        for (name, value) in written.chain(removed) {
            let is_name = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b':');
            forbid(
                !is_name || name.eq_ignore_ascii_case("host"),
                &format!("{field} cannot change the header {name:?}"),
            )?;
            forbid(has_control(value), &format!("{field}: the value of {name} has a control character"))?;
            let checked = header_value::check_variables(value);
            checked.map_err(|reason| format!("{field}: in the value of {name}, {reason}"))?;
        }
    }
    Ok(())
}

fn has_control(text: &str) -> bool {
    text.contains(['\0', '\r', '\n'])
}

fn regex(object: &Value, field: &str) -> ValidationResult {
    let checked = object[field].as_str().map_or(Ok(()), pattern::check);
    checked.map_err(|cause| format!("{field} is no regular expression: {cause}"))
}

/// A missing field stands for the default.
fn within(object: &Value, field: &str, min: u64, max: u64) -> ValidationResult {
    let fits = whole(&object[field]).is_some_and(|number| (min..=max).contains(&number));
    forbid(has(object, field) && !fits, &format!("{field} is a whole number from {min} to {max}"))
}

fn forbid(is_wrong: bool, reason: &str) -> ValidationResult {
    if is_wrong { Err(reason.into()) } else { Ok(()) }
}

/// An empty value stands for the default.
fn one_of(field: &str, value: &str, allowed: &[&str]) -> ValidationResult {
    forbid(
        !value.is_empty() && !allowed.contains(&value),
        &format!("{field} is one of {}, not {value:?}", allowed.join(", ")),
    )
}

/// Checks the elements of a list, and names the one that fails.
fn each<'a>(
    field: &str,
    list: impl Iterator<Item = &'a Value>,
    check: impl Fn(&Value) -> ValidationResult,
) -> ValidationResult {
    list.enumerate().try_for_each(|(number, one)| check(one).map_err(|reason| format!("{field}[{number}]: {reason}")))
}

fn has(object: &Value, field: &str) -> bool {
    !object[field].is_null()
}

fn count(object: &Value, fields: &[&str]) -> usize {
    fields.iter().filter(|field| has(object, field)).count()
}

fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object[field].as_str().unwrap_or_default()
}

fn items<'a>(object: &'a Value, field: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    object[field].as_array().into_iter().flatten()
}

fn named(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flat_map(Map::iter)
}
