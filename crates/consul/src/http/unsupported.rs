//! The routes of Consul's features that quorate lacks. They respond with 501, because clients take a 404 for an empty
//! result.
//!
//! Those of Consul Enterprise are not among them: its open edition responds with 404, and clients rely on that.

/// The name of each feature, and its paths after `/v1/`.
const FEATURES: &[(&str, &[&str])] = &[
    ("Envoy's xDS and HTTP routing in the service mesh", &["discovery-chain"]),
    ("transparent proxies", &["internal/service-virtual-ip"]),
    (
        "gateways",
        &["catalog/gateway-services", "health/ingress", "internal/federation-state", "internal/federation-states"],
    ),
    ("cluster peering", &["peering", "peerings", "exported-services"]),
    (
        "the ACL API from before Consul 1.4",
        &["acl/create", "acl/update", "acl/destroy", "acl/info", "acl/clone", "acl/list", "acl/rules"],
    ),
    ("a stream of metrics", &["agent/metrics/stream"]),
    ("Consul's internal API", &["internal"]),
];

/// What to respond with, if the path belongs to such a feature.
pub fn refusal(path: &str) -> Option<String> {
    let rest = path.strip_prefix("/v1/")?;
    let is_below =
        |prefix: &&str| rest.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    let (feature, _) = FEATURES.iter().find(|(_, paths)| paths.iter().any(is_below))?;
    Some(format!("Not implemented: quorate lacks {feature}. docs/reference/compatibility.md lists all differences"))
}
