//! The operations that may cost more in a larger cluster.

pub const SINCE_THE_START: &str = "a comparison of keys with the empty store";
pub const GENERATED_ROLLOUT: &str = "the rollout of a folder whose hosts report random revisions";

/// Each reason with its patterns. The test fails for a pattern whose operations do not grow.
pub const MAY_GROW: &[(&str, &[&str])] = &[
    (
        "it returns all rows of a kind, or tests each with a filter",
        &[
            "GET /v1/acl/auth-methods",
            "GET /v1/acl/binding-rules unless authmethod=",
            "GET /v1/acl/policies",
            "GET /v1/acl/roles unless policy=",
            "GET /v1/acl/tokens unless policy= role= servicename= authmethod=",
            "GET /v1/internal/ui/oidc-auth-methods",
            "GET /v1/agent/checks",
            "GET /v1/agent/services",
            "GET /v1/catalog/nodes unless node-meta=",
            "GET /v1/catalog/services unless node-meta=",
            "GET /v1/config/service-defaults",
            "GET /v1/config/service-router",
            "GET /v1/connect/intentions",
            "GET /v1/coordinate/nodes",
            "GET /v1/etcd/imports/records",
            "GET /v1/etcd/keys",
            "GET /v1/folder/rules",
            "GET /v1/health/state/any unless node-meta=",
            "GET /v1/health/state/passing unless node-meta=",
            "GET /v1/query",
            "GET /v1/quotas",
            "GET /v1/session/list",
            "GET /v1/zookeeper/imports/records",
            "GET /v1/zookeeper/nodes",
        ],
    ),
    (
        "it counts the rows that its token may read",
        &[
            "GET /v1/summary",
            "GET /v1/summary/keys",
            "GET /v1/summary/locks",
            "GET /v1/summary/nodes",
            "GET /v1/summary/services",
            "GET /v1/summary/sessions",
        ],
    ),
    (
        "it counts the agent's own checks by kind or status, and the metrics count jobs, instances, locks and quotas",
        &["GET /v1/agent/metrics", "GET /v1/agent/self"],
    ),
    (
        "it compares the children of a prefix, up to a bound that both clusters stay below",
        &["GET /v1/usage unless prefix="],
    ),
    ("it counts all instances by kind, for a rare report", &["GET /v1/operator/usage"]),
    ("it counts the agents that a successor would call, for a dry run", &["GET /v1/operator/successor"]),
    ("without a rule, the web page finds the versions of a key in the bounded history", &["GET /v1/versions/row-own"]),
    ("where versions do not reach back so far, only the bounded history has the answer", &[SINCE_THE_START]),
    ("only the bounded history says whether a host with an old revision is behind", &[GENERATED_ROLLOUT]),
    ("a leaked value can be anywhere in the bounded history", &["PUT /v1/folder/erase/row-own/key"]),
    ("a backup has all rows", &["GET /v1/snapshot", "PUT /v1/snapshot"]),
    (
        "the agent replaces the file with the status of all its checks, at most once a second",
        &["the second after a check's change"],
    ),
    (
        "the agent looks for foreign rows on its node, and its aliases read their nodes anew",
        &["an idle minute of an agent"],
    ),
];

/// The blocking queries for one name that also wake for other names, each with the reason. The test fails for one that
/// does not.
pub const WIDE_WAITS: &[(&str, &str)] = &[
    ("/v1/acl/", "a response has the names of the rows that it links to, so it waits for all of access control"),
    ("/v1/versions/", "any rule can change which versions are kept"),
];

/// A pattern is an operation without its parameters. After `unless` come the parameters with which it must not grow.
pub fn matches(pattern: &str, operation: &str) -> bool {
    let (name, excluded) = pattern.split_once(" unless ").unwrap_or((pattern, ""));
    let parameters = operation.strip_prefix(name).filter(|rest| rest.is_empty() || rest.starts_with(['?', ' ']));
    parameters.is_some_and(|parameters| !excluded.split_whitespace().any(|one| parameters.contains(one)))
}
