//! The query parameters that routes declare. The gate reads them (`gate`), and the OpenAPI document
//! shows them.
//!
//! A handler may read only the parameters that its route declares. In debug builds `QueryParams`
//! panics otherwise, so the tests keep the table of routes correct.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueryParameterSpec {
    pub name: &'static str,
    pub kind: ParameterType,
    /// What it does.
    pub docs: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParameterType {
    /// No value.
    Flag,
    /// A number that is not negative.
    Number,
    Text,
    /// A text. The parameter can be repeated.
    Texts,
    /// A duration such as `10s`.
    Duration,
}

macro_rules! kinds {
    ($($name:ident $kind:ident,)*) => {$(
        /// A parameter of this kind.
        pub const fn $name(name: &'static str, docs: &'static str) -> QueryParameterSpec {
            QueryParameterSpec { name, kind: ParameterType::$kind, docs }
        }
    )*};
}

kinds! { flag Flag, number Number, text Text, texts Texts, duration Duration, }

/// The parameters of all routes.
pub const COMMON: &[QueryParameterSpec] = &[
    text("dc", "The datacenter that serves the request. The default is the agent's own."),
    text("datacenter", "The same as `dc`, and overrides it."),
    text("ns", "A namespace. Must be empty, because there are no namespaces."),
    text("partition", "A partition. Must be empty, because there are no partitions."),
    flag("pretty", "Indents the JSON response."),
    text("token", "The secret of an ACL token. Overrides the headers `X-Consul-Token` and `Authorization: Bearer`."),
];

/// How fresh a response must be. The default is the newest data.
pub const FRESH: &[QueryParameterSpec] = &[
    flag("stale", "Reads any server's copy, which can be out of date but needs no leader."),
    duration("max_stale", "Allows a stale read if the server has heard from the leader within this time."),
    flag("consistent", "A linearizable read, which sees every acknowledged write. This is the default."),
    flag("leader", "The same as `consistent`."),
];

/// Allows a response from a cache.
pub const CACHED: QueryParameterSpec =
    flag("cached", "A client agent may respond from its cache, as `Cache-Control` allows. A server has no cache.");

/// Makes the request a blocking query.
pub const WAIT: &[QueryParameterSpec] = &[
    number("index", "Waits for a change after this index: pass `X-Consul-Index` of the previous response."),
    duration("wait", "The timeout, after which the current data is returned. The default is five minutes."),
];

/// Makes a write depend on the object being unchanged.
pub const ETAG: &[QueryParameterSpec] = &[text(
    "etag",
    "Writes only if the object is unchanged since the read that had this `X-Quorate-ETag`, or with `0` if it does not exist. \
     Otherwise the status is 409.",
)];

/// Selects nodes.
pub const NODE_META: QueryParameterSpec = texts("node-meta", "Only nodes with this metadata, as `key:value`.");
/// Consul's clients add `connect` to the paths that list the mesh anyway.
pub const IN_MESH: QueryParameterSpec =
    flag("connect", "Has no effect: this route always lists the instances in the mesh.");
/// Selects instances.
pub const TAG: QueryParameterSpec = texts("tag", "Only instances with this tag.");
/// Sorts by distance.
pub const NEAR: QueryParameterSpec = text(
    "near",
    "Sorts by estimated round-trip time from this node. `_agent` means the agent's node, and `_ip` the node with the \
     client's address.",
);
/// Selects elements.
pub const FILTER: QueryParameterSpec =
    text("filter", "Only elements for which this expression is true: docs/reference/filters.md.");
/// Makes a write fenced. A route without these refuses them.
pub const UNDER: &[QueryParameterSpec] = &[
    text("lock", "Writes only while the lock on this key is held with the fencing token `fence`."),
    number("fence", "The fencing token that was granted with `lock`."),
];
/// Selects a part of a summary.
pub const PART: &[QueryParameterSpec] = &[
    text("contains", "Only rows with this string in a name, ignoring case."),
    number("offset", "Skips this number of rows."),
    number("limit", "The largest number of rows. The default is 100."),
];
/// Selects keys.
pub const BELOW: QueryParameterSpec = text("prefix", "Only keys with this prefix.");
/// Selects by health.
pub const FAILING: QueryParameterSpec = flag("failing", "Only rows with a warning or critical check.");
/// Selects a part of the network.
pub const SEGMENT: QueryParameterSpec =
    text("segment", "A network segment. Only the default segment, with an empty name, has nodes.");
/// The owner of a lock.
pub const SESSION: QueryParameterSpec = text("session", "The session that holds the lock or wants it.");
/// The output of a check.
pub const NOTE: QueryParameterSpec = text("note", "A message to show as the check's output.");
/// The format of `agent/health`.
pub const FORMAT: QueryParameterSpec = text("format", "`text` for the status in one word.");
/// Starts and ends maintenance.
pub const MAINTENANCE: &[QueryParameterSpec] = &[
    flag("enable", "`true` starts maintenance, and `false` ends it. Required."),
    text("reason", "An explanation for other operators."),
];
