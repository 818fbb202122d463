//! The fields of each kind of config entry, and the one function that reads them all.
//!
//! Users write `ConnectTimeout` or `connect_timeout`, and a block once, several times or in a list. [`normalize`] gives
//! the one form that is stored and shown: Consul's names, without empty fields.

use serde_json::{Map, Value};

use self::Type::{Always, Bool, Derived, Duration, Foreign, Free, List, Named, Number, Object, Tenant, Text, Texts};
use super::Invalid;
use crate::api::decode::{self, Unknown, same_name, says_nothing};
use crate::api::duration::GoDuration;
use crate::api::weak;
use crate::error::nearest_of;

pub type Fields = &'static [(&'static str, Type)];

#[derive(Clone, Copy)]
pub enum Type {
    Text,
    Texts,
    Bool,
    Number,
    Duration,
    /// An object whose keys and values the user chooses.
    Free,
    /// An object whose keys the user chooses, with values of this type.
    Named(&'static Type),
    Object(Fields),
    /// An object that is shown also when it is empty.
    Always(Fields),
    List(Fields),
    /// Clients send it back as they have read it.
    Derived,
    /// A namespace or a partition, of which only the default one exists.
    Tenant,
    /// It belongs to this feature, which quorate lacks.
    Foreign(&'static str),
}

const LABELS: Type = Named(&Text);
const PEERING: Type = Foreign("cluster peering");
const JWT: Type = Foreign("JWT authorization in the service mesh");
const EXTENSIONS: Type = Foreign("Envoy's extensions");
const GATEWAY: Fields = &[("Mode", Text)];
const TRANSPARENT: Fields = &[("OutboundListenerPort", Number), ("DialedDirectly", Bool)];
const HEADERS: Type = Object(&[("Add", LABELS), ("Set", LABELS), ("Remove", Texts)]);
const POLICY: Type = Object(&[("Mode", Text), ("Regions", Texts)]);

/// The fields of every entry.
pub const COMMON: Fields = &[
    ("Kind", Text),
    ("Name", Text),
    ("Meta", LABELS),
    ("Namespace", Tenant),
    ("Partition", Tenant),
    ("CreateIndex", Derived),
    ("ModifyIndex", Derived),
    ("Hash", Derived),
];

pub const EXPOSE: Fields = &[
    ("Checks", Bool),
    (
        "Paths",
        List(&[
            ("ListenerPort", Number),
            ("Path", Text),
            ("LocalPathPort", Number),
            ("Protocol", Text),
            ("ParsedFromCheck", Bool),
        ]),
    ),
];

const UPSTREAM_CONFIG: Fields = &[
    ("Name", Text),
    ("Namespace", Tenant),
    ("Partition", Tenant),
    ("Peer", PEERING),
    ("EnvoyListenerJSON", Text),
    ("EnvoyClusterJSON", Text),
    ("Protocol", Text),
    ("ConnectTimeoutMs", Number),
    (
        "Limits",
        Object(&[("MaxConnections", Number), ("MaxPendingRequests", Number), ("MaxConcurrentRequests", Number)]),
    ),
    (
        "PassiveHealthCheck",
        Object(&[
            ("Interval", Duration),
            ("MaxFailures", Number),
            ("EnforcingConsecutive5xx", Number),
            ("MaxEjectionPercent", Number),
            ("BaseEjectionTime", Duration),
        ]),
    ),
    ("MeshGateway", Always(GATEWAY)),
    ("BalanceOutboundConnections", Text),
];

pub const SERVICE_DEFAULTS: Fields = &[
    ("Protocol", Text),
    ("Mode", Text),
    ("TransparentProxy", Always(TRANSPARENT)),
    ("MutualTLSMode", Text),
    ("MeshGateway", Always(GATEWAY)),
    ("Expose", Always(EXPOSE)),
    ("ExternalSNI", Text),
    ("UpstreamConfig", Object(&[("Overrides", List(UPSTREAM_CONFIG)), ("Defaults", Object(UPSTREAM_CONFIG))])),
    ("Destination", Foreign("gateways")),
    ("MaxInboundConnections", Number),
    ("LocalConnectTimeoutMs", Number),
    ("LocalRequestTimeoutMs", Number),
    ("BalanceInboundConnections", Text),
    ("RateLimits", Foreign("rate limits in the service mesh")),
    ("EnvoyExtensions", EXTENSIONS),
];

pub const PROXY_DEFAULTS: Fields = &[
    ("Config", Free),
    ("Protocol", Derived),
    ("Mode", Text),
    ("TransparentProxy", Always(TRANSPARENT)),
    ("MutualTLSMode", Text),
    ("MeshGateway", Always(GATEWAY)),
    ("Expose", Always(EXPOSE)),
    (
        "AccessLogs",
        Always(&[
            ("Enabled", Bool),
            ("DisableListenerLogs", Bool),
            ("Type", Text),
            ("Path", Text),
            ("JSONFormat", Text),
            ("TextFormat", Text),
        ]),
    ),
    ("EnvoyExtensions", EXTENSIONS),
    ("FailoverPolicy", POLICY),
    ("PrioritizeByLocality", POLICY),
];

const TARGET: Fields = &[
    ("Service", Text),
    ("ServiceSubset", Text),
    ("Datacenter", Text),
    ("Namespace", Tenant),
    ("Partition", Tenant),
    ("Peer", PEERING),
    ("SamenessGroup", PEERING),
];

pub const SERVICE_RESOLVER: Fields = &[
    ("DefaultSubset", Text),
    ("Subsets", Named(&Always(&[("Filter", Text), ("OnlyPassing", Bool)]))),
    ("Redirect", Object(TARGET)),
    (
        "Failover",
        Named(&Always(&[
            ("Service", Text),
            ("ServiceSubset", Text),
            ("Namespace", Tenant),
            ("Datacenters", Texts),
            ("Targets", List(TARGET)),
            ("Policy", POLICY),
            ("SamenessGroup", PEERING),
        ])),
    ),
    ("PrioritizeByLocality", POLICY),
    ("ConnectTimeout", Duration),
    ("RequestTimeout", Duration),
    (
        "LoadBalancer",
        Object(&[
            ("Policy", Text),
            ("RingHashConfig", Object(&[("MinimumRingSize", Number), ("MaximumRingSize", Number)])),
            ("LeastRequestConfig", Object(&[("ChoiceCount", Number)])),
            (
                "HashPolicies",
                List(&[
                    ("Field", Text),
                    ("FieldValue", Text),
                    ("CookieConfig", Object(&[("Session", Bool), ("TTL", Duration), ("Path", Text)])),
                    ("SourceIP", Bool),
                    ("Terminal", Bool),
                ]),
            ),
        ]),
    ),
];

pub const SERVICE_SPLITTER: Fields = &[(
    "Splits",
    List(&[
        ("Weight", Number),
        ("Service", Text),
        ("ServiceSubset", Text),
        ("Namespace", Tenant),
        ("Partition", Tenant),
        ("RequestHeaders", HEADERS),
        ("ResponseHeaders", HEADERS),
    ]),
)];

const MATCHERS: Type = List(&[
    ("Name", Text),
    ("Present", Bool),
    ("Exact", Text),
    ("Prefix", Text),
    ("Suffix", Text),
    ("Contains", Text),
    ("Regex", Text),
    ("Invert", Bool),
    ("IgnoreCase", Bool),
]);

const HTTP_MATCH: Type = Object(&[
    ("PathExact", Text),
    ("PathPrefix", Text),
    ("PathRegex", Text),
    ("CaseInsensitive", Bool),
    ("Header", MATCHERS),
    ("QueryParam", MATCHERS),
    ("Methods", Texts),
]);

pub const SERVICE_ROUTER: Fields = &[(
    "Routes",
    List(&[
        ("Match", Object(&[("HTTP", HTTP_MATCH)])),
        (
            "Destination",
            Object(&[
                ("Service", Text),
                ("ServiceSubset", Text),
                ("Namespace", Tenant),
                ("Partition", Tenant),
                ("PrefixRewrite", Text),
                ("RequestTimeout", Duration),
                ("IdleTimeout", Duration),
                ("NumRetries", Number),
                ("RetryOnConnectFailure", Bool),
                ("RetryOn", Texts),
                ("RetryOnStatusCodes", Texts),
                ("RequestHeaders", HEADERS),
                ("ResponseHeaders", HEADERS),
            ]),
        ),
    ]),
)];

pub const SERVICE_INTENTIONS: Fields = &[
    (
        "Sources",
        List(&[
            ("Name", Text),
            ("Namespace", Tenant),
            ("Partition", Tenant),
            ("Peer", PEERING),
            ("SamenessGroup", PEERING),
            ("Action", Text),
            ("Permissions", List(&[("Action", Text), ("HTTP", HTTP_MATCH), ("JWT", JWT)])),
            ("Precedence", Derived),
            ("Type", Text),
            ("Description", Text),
            ("LegacyID", Text),
            ("LegacyMeta", LABELS),
            ("LegacyCreateTime", Text),
            ("LegacyUpdateTime", Text),
        ]),
    ),
    ("JWT", JWT),
];

const TLS: Type = Object(&[("TLSMinVersion", Text), ("TLSMaxVersion", Text), ("CipherSuites", Texts)]);

pub const MESH: Fields = &[
    ("TransparentProxy", Always(&[("MeshDestinationsOnly", Bool)])),
    ("AllowEnablingPermissiveMutualTLS", Bool),
    ("TLS", Object(&[("Incoming", TLS), ("Outgoing", TLS)])),
    ("HTTP", Object(&[("SanitizeXForwardedClientCert", Bool)])),
    ("Peering", PEERING),
];

/// An upstream in the registration of a proxy.
pub const UPSTREAM: Fields = &[
    ("DestinationType", Text),
    ("DestinationNamespace", Tenant),
    ("DestinationPartition", Tenant),
    ("DestinationPeer", PEERING),
    ("DestinationName", Text),
    ("Datacenter", Text),
    ("LocalBindAddress", Text),
    ("LocalBindPort", Number),
    ("LocalBindSocketPath", Text),
    ("LocalBindSocketMode", Text),
    ("Config", Free),
    ("MeshGateway", Always(GATEWAY)),
    ("CentrallyConfigured", Derived),
];

/// The normal form of an object with these fields. `path` is its place, for errors, and ends with a dot if it has one.
pub fn normalize(value: Value, known: &[Fields], path: &str) -> Result<Map<String, Value>, Invalid> {
    let known = || known.iter().copied().flatten();
    let mut given: Vec<(&str, Value)> = Vec::new();
    for (name, value) in entries(value, path.trim_end_matches('.'))? {
        let Some((field, _)) = known().find(|(field, _)| same_name(field, &name)) else {
            let suggestion = nearest_of(&name, known().map(|(field, _)| *field));
            let hint = suggestion.map(|suggestion| format!(", did you mean {suggestion:?}?")).unwrap_or_default();
            return Err(Invalid::Malformed(format!("invalid config key \"{path}{name}\"{hint}")));
        };
        if given.iter().any(|(earlier, _)| earlier == field) {
            return Err(Invalid::Malformed(format!("{path}{field} is there twice: write it once")));
        }
        given.push((field, value));
    }
    let mut normal = Map::new();
    for (field, kind) in known() {
        let value =
            given.iter_mut().find(|(written, _)| written == field).map(|(_, value)| value.take()).unwrap_or_default();
        let value = kind.normalize(value, &format!("{path}{field}"))?;
        let is_empty = value.as_object().map_or_else(|| says_nothing(&value), Map::is_empty);
        if !is_empty || matches!(kind, Always(_)) {
            normal.insert((*field).into(), value);
        }
    }
    Ok(normal)
}

/// Whether these fields have one at a path such as `Expose.Paths.Path`.
pub fn has_path(fields: Fields, path: &str) -> bool {
    let (name, rest) = path.split_once('.').unwrap_or((path, ""));
    fields.iter().find(|(field, _)| *field == name).is_some_and(|(_, kind)| match kind {
        _ if rest.is_empty() => true,
        Object(inner) | Always(inner) | List(inner) => has_path(inner, rest),
        Free | Named(_) | Foreign(_) => true,
        _ => false,
    })
}

/// The entries of a block, or of all blocks in a list.
fn entries(value: Value, path: &str) -> Result<Vec<(String, Value)>, Invalid> {
    let blocks = elements(value).into_iter().map(|block| match block {
        Value::Object(fields) => Ok(fields),
        _ => Err(Invalid::Malformed(format!("{} must be an object", if path.is_empty() { "it" } else { path }))),
    });
    Ok(blocks.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect())
}

/// The elements of a list. Any other value is its own only element.
pub fn elements(value: Value) -> Vec<Value> {
    match value {
        Value::Null => Vec::new(),
        Value::Array(list) => list,
        one => vec![one],
    }
}

impl Type {
    fn normalize(self, value: Value, path: &str) -> Result<Value, Invalid> {
        let wrong = |wanted: &str| Err(Invalid::Malformed(format!("{path} must be {wanted}")));
        let value = match self {
            Text => weak::text(value),
            Bool => weak::boolean(value),
            Number => weak::number(value),
            _ => value,
        };
        match (self, value) {
            (Always(fields), value) => normalize(value, &[fields], &format!("{path}.")).map(Value::Object),
            (Derived, _) | (_, Value::Null) => Ok(Value::Null),
            (Object(fields), value) => Always(fields).normalize(value, path),
            (List(fields), value) => (elements(value).into_iter().enumerate())
                .map(|(number, one)| Always(fields).normalize(one, &format!("{path}[{number}]")))
                .collect(),
            (Named(kind), value) => (entries(value, path)?.into_iter())
                .map(|(name, one)| kind.normalize(one, &format!("{path}.{name}")).map(|one| (name, one)))
                .collect(),
            (Free, value) => Ok(entries(value, path)?.into_iter().collect()),
            (Texts, value) => match elements(value) {
                list if list.iter().all(|one| one.is_string() || one.is_number()) => Ok(list.into()),
                _ => wrong("a list of strings"),
            },
            (Duration, value) => match decode::from_value::<GoDuration>(value, Unknown::Refused) {
                Ok(GoDuration(0)) => Ok(Value::Null),
                Ok(time) if time.0 > 0 => Ok(time.to_string().into()),
                _ => wrong("a duration such as \"10s\""),
            },
            (Text, value @ Value::String(_)) | (Bool, value @ Value::Bool(_)) => Ok(value),
            (Number, value) if value.as_f64().is_some_and(|number| number >= 0.0) => Ok(value),
            (Text, _) => wrong("a string"),
            (Bool, _) => wrong("true or false"),
            (Number, _) => wrong("a number that is not negative"),
            (Tenant, value) if says_nothing(&value) || value == "default" => Ok(Value::Null),
            (Tenant, _) => Err(Invalid::Malformed(format!("{path} belongs to Consul Enterprise: remove it"))),
            (Foreign(_), value) if says_nothing(&value) => Ok(Value::Null),
            (Foreign(feature), _) => Err(Invalid::Unsupported(format!("quorate lacks {feature}: remove {path}"))),
        }
    }
}
