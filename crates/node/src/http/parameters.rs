//! The query parameters that routes declare. The gate reads them (`gate`), and the OpenAPI document
//! shows them.
//!
//! A handler may read only the parameters that its route declares. In debug builds `Query`
//! panics otherwise, so the tests keep the table of routes correct.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parameter {
    pub name: &'static str,
    pub kind: Kind,
    /// What it does.
    pub docs: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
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
        pub const fn $name(name: &'static str, docs: &'static str) -> Parameter {
            Parameter { name, kind: Kind::$kind, docs }
        }
    )*};
}

kinds! { flag Flag, number Number, text Text, texts Texts, duration Duration, }

/// The parameters of all routes.
pub const COMMON: &[Parameter] = &[
    text("dc", "The datacenter that answers. The default is that of the node."),
    text("datacenter", "The same as `dc`, and overrides it."),
    text("ns", "A namespace. Must be empty, because there are no namespaces."),
    text("partition", "A partition. Must be empty, because there are no partitions."),
    flag("pretty", "Indents the JSON of the answer."),
    text("token", "The secret of a token; it wins over the headers `X-Consul-Token` and `Authorization: Bearer`."),
];

/// How fresh an answer must be. The default is the newest data.
pub const FRESH: &[Parameter] = &[
    flag("stale", "Any server may answer with its own data, even without a leader."),
    duration("max_stale", "The same, if the server has heard from its leader within this time."),
    flag("consistent", "The newest data. This is the default."),
    flag("leader", "The same."),
];

/// Allows an answer from a cache.
pub const CACHED: Parameter =
    flag("cached", "A client agent may answer from its cache, as `Cache-Control` allows. A server has no cache.");

/// Makes the request a blocking query.
pub const WAIT: &[Parameter] = &[
    number("index", "Waits until the index of the answer is above this one."),
    duration("wait", "The longest wait. The default is five minutes."),
];

/// Selects nodes.
pub const NODE_META: Parameter = texts("node-meta", "Only nodes with this metadata, as `key:value`.");
/// Consul's clients add it to the paths that mean it anyway.
pub const IN_MESH: Parameter = flag("connect", "Has no effect, because the path asks for the instances in the mesh.");
/// Selects instances.
pub const TAG: Parameter = texts("tag", "Only instances with this tag.");
/// Sorts by distance.
pub const NEAR: Parameter = text(
    "near",
    "Sorts by the distance from this node. `_agent` stands for the node of the agent, and `_ip` for that of the client.",
);
/// Selects elements.
pub const FILTER: Parameter =
    text("filter", "Only elements for which this expression is true: docs/reference/filters.md.");
/// Makes a write fenced.
pub const UNDER: &[Parameter] =
    &[text("lock", "Writes only while this lock is held with `fence`."), number("fence", "The fence of `lock`.")];
/// Selects a part of a summary.
pub const PART: &[Parameter] = &[
    text("contains", "Only rows with this text in a name, in upper or lower case."),
    number("offset", "Skips this number of rows."),
    number("limit", "The largest number of rows. The default is 100."),
];
/// Selects keys.
pub const BELOW: Parameter = text("prefix", "Only keys that begin with this.");
/// Selects by health.
pub const FAILING: Parameter = flag("failing", "Only what is not passing.");
/// Selects a part of the network.
pub const SEGMENT: Parameter = text("segment", "A part of the network; there is one, so others have no nodes.");
/// The owner of a lock.
pub const SESSION: Parameter = text("session", "The session that holds the lock or wants it.");
/// The output of a check.
pub const NOTE: Parameter = text("note", "The output of the check, for people.");
/// The format of `agent/health`.
pub const FORMAT: Parameter = text("format", "`text` for the status in one word.");
/// Starts and ends maintenance.
pub const MAINTENANCE: &[Parameter] = &[
    flag("enable", "`true` starts it, and `false` ends it. Required."),
    text("reason", "The reason, for other people."),
];
