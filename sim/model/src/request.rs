//! Requests and responses, as the generator makes them and the model reads them.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use crate::log::INCARNATION;

/// All generated names contain this, and no others do. So the model can ignore the data of other clients.
pub const MARK: &str = "gen-";

/// The default of `max_query_time`, which is the longest timeout of a generated request.
pub const MAX_QUERY_TIME: Duration = Duration::from_secs(600);

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'/');

/// What the model must know about a cluster.
#[derive(Debug, Clone, Default)]
pub struct ModelSetup {
    /// The secret of a token with all permissions, if there is access control. The default policy is `deny`.
    pub management: Option<String>,
    /// Whether the servers speak etcd's protocol.
    pub etcd: bool,
    /// `discovery_max_stale`
    pub discovery_max_stale: Option<Duration>,
    /// `history.revisions`
    pub history: u64,
    /// Whether there are no faults and no other clients. Then no request may fail, and the generator restores backups.
    pub alone: bool,
    /// Whether the file of a server lacks access control. While it is new, it refuses the routes for ACL with 401 (A6).
    pub misconfigured: bool,
    /// `max_query_time`, unless it has its default.
    pub max_query_time: Option<Duration>,
    /// For the name of each node, the time until which no fault has affected it.
    pub unaffected_until: BTreeMap<String, Duration>,
    /// The same for its address.
    pub unaffected_addresses: BTreeMap<IpAddr, Duration>,
}

impl ModelSetup {
    /// How long a server lets this request wait.
    pub(crate) fn wait_of(&self, request: &Request) -> Option<Duration> {
        Some(request.duration("wait")?.min(self.max_query_time.unwrap_or(MAX_QUERY_TIME)))
    }
}

/// A request to Consul's API, or to the JSON gateway of etcd's.
#[derive(Debug, Clone, Default)]
pub struct Request {
    pub method: &'static str,
    /// As in the table of routes, such as `/v1/kv/{*key}`. If it is empty, `name` is the whole target.
    pub route: &'static str,
    /// What stands for the braces of the route.
    pub name: String,
    pub query: Vec<(&'static str, String)>,
    /// A string is sent as its bytes.
    pub body: Value,
    /// The body, if the other one is null.
    pub archive: Bytes,
    pub token: String,
    pub cache_control: Option<String>,
    /// What identifies a write in the log: see [`crate::log`]. `None` for a read.
    pub(crate) tag: Option<String>,
    pub request_id: Option<String>,
    /// Whether its response has an index that a blocking query can wait for.
    pub(crate) blocks: bool,
    /// Whether the generator has made it invalid in any state.
    pub(crate) is_invalid: bool,
    /// The agent that gets it, if it is about that agent's own services.
    pub(crate) agent: Option<IpAddr>,
}

/// The tag and the request id of the write with this number.
pub(crate) fn identity(number: u64) -> (String, String) {
    (format!("#{number}#"), format!("{INCARNATION}{number:012}/1"))
}

impl Request {
    /// The same write as another one, and not as a retry.
    pub(crate) fn renumbered(mut self, number: u64) -> Request {
        let (tag, id) = identity(number);
        if let Some(old) = self.tag.clone().filter(|old| old.starts_with('#')) {
            replace_mark(&mut self.body, &old, &tag);
            self.tag = Some(tag);
        }
        Request { request_id: self.request_id.as_ref().map(|_| id), ..self }
    }

    pub(crate) fn is_for_agent(&self) -> bool {
        self.route.starts_with("/v1/agent/")
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(key, _)| *key == name).map(|(_, value)| &**value)
    }

    /// The values of a parameter that can be repeated.
    pub(crate) fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.query.iter().filter(move |(key, _)| *key == name).map(|(_, value)| &**value)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.get(name)?.parse().ok()
    }

    /// A parameter such as `wait`.
    pub(crate) fn duration(&self, name: &str) -> Option<Duration> {
        self.get(name).map(|text| Duration::from_millis(millis(text)))
    }

    pub(crate) fn is_etcd(&self) -> bool {
        self.route.starts_with("/v3/") || self.name.starts_with("/v3/")
    }

    /// Whether it reads the catalog.
    pub(crate) fn is_lookup(&self) -> bool {
        self.method == "GET" && ["/v1/catalog/", "/v1/health/"].iter().any(|family| self.route.starts_with(family))
    }

    /// Whether it is a stale read of etcd's keys. A transaction is one if all its operations are.
    pub(crate) fn is_serializable(&self) -> bool {
        let operations = list(&self.body["success"]).iter().chain(list(&self.body["failure"]));
        let all = operations.map(|operation| operation["request_range"]["serializable"] == true).min();
        all.unwrap_or(self.body["serializable"] == true)
    }

    pub(crate) fn is_raw(&self) -> bool {
        self.has("raw") || self.name.contains("?raw")
    }

    pub(crate) fn path(&self) -> String {
        let Some((before, rest)) = self.route.split_once('{') else {
            return if self.route.is_empty() { &self.name } else { self.route }.into();
        };
        let after = rest.split_once('}').map_or("", |(_, after)| after);
        format!("{before}{}{after}", utf8_percent_encode(&self.name, ESCAPED))
    }

    /// The path with the query.
    pub fn target(&self) -> String {
        let pair = |(name, value): &(&str, String)| format!("{name}={}", utf8_percent_encode(value, ESCAPED));
        let query = Vec::from_iter(self.query.iter().map(pair)).join("&");
        if query.is_empty() { self.path() } else { format!("{}?{query}", self.path()) }
    }
}

/// etcd's texts are in base64.
fn replace_mark(value: &mut Value, old: &str, new: &str) {
    match value {
        Value::String(text) => match BASE64_STANDARD.decode(&text).ok().and_then(|it| String::from_utf8(it).ok()) {
            Some(plain) if plain.contains(old) => *text = BASE64_STANDARD.encode(plain.replace(old, new)),
            _ => *text = text.replace(old, new),
        },
        Value::Array(items) => items.iter_mut().for_each(|item| replace_mark(item, old, new)),
        Value::Object(fields) => fields.values_mut().for_each(|field| replace_mark(field, old, new)),
        _ => {}
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:.300}", self.method, self.target())?;
        write_header(f, "token", Some(&self.token).filter(|token| !token.is_empty()))?;
        write_body(f, &self.body)
    }
}

#[derive(Debug, Clone, Default)]
pub struct HttpResponse {
    pub status: u16,
    /// A string if it is not JSON.
    pub body: Value,
    /// `X-Consul-Index`
    pub index: Option<u64>,
    /// `X-Quorate-Fence`
    pub fence: Option<u64>,
    /// `X-Quorate-Next`
    pub next: Option<String>,
    /// `X-Consul-LastContact`
    pub last_contact: Option<Duration>,
    /// `X-Quorate-Lease-Ms`
    pub lease: Option<Duration>,
    /// `X-Consul-Results-Filtered-By-ACLs`
    pub filtered: bool,
    /// `X-Cache`
    pub cache: Option<String>,
    /// `X-Quorate-ETag`
    pub etag: Option<String>,
    /// `Age`
    pub age: Option<u64>,
}

impl fmt::Display for HttpResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.status == 0 {
            return f.write_str("no response");
        }
        write!(f, "{}", self.status)?;
        write_header(f, "X-Consul-Index", self.index)?;
        write_header(f, "X-Quorate-Fence", self.fence)?;
        write_header(f, "X-Quorate-Next", self.next.as_ref())?;
        write_header(f, "X-Consul-LastContact", self.last_contact.map(|age| age.as_millis()).filter(|age| *age > 0))?;
        write_header(f, "X-Consul-Results-Filtered-By-ACLs", self.filtered.then_some(true))?;
        write_header(f, "X-Cache", self.cache.as_ref())?;
        write_body(f, &self.body)
    }
}

pub fn write_header(f: &mut fmt::Formatter<'_>, name: &str, value: Option<impl fmt::Display>) -> fmt::Result {
    value.map_or(Ok(()), |value| write!(f, " ({name}: {value})"))
}

pub fn write_body(f: &mut fmt::Formatter<'_>, body: &Value) -> fmt::Result {
    match body {
        Value::Null => Ok(()),
        Value::String(raw) => write!(f, " {}", raw.trim_end()),
        document => write!(f, " {document}"),
    }
}

impl HttpResponse {
    /// Whether a fault can be the reason for it, or a server that is not upgraded yet.
    pub fn is_failure(&self) -> bool {
        let message = self.body.get("message").unwrap_or(&self.body);
        self.status >= 500 || self.status == 429 || text(message).contains("cluster version")
    }

    /// Whether it says that a write may have been applied (R3). etcd's protocol has no status for that.
    pub fn is_unknown(&self, request: &Request) -> bool {
        self.status == 504 || text(&self.body).starts_with("Unknown outcome") || request.is_etcd() && self.is_failure()
    }
}

/// Whether a response says that permissions have changed during each attempt of a write. It has no status of its own.
pub fn blames_revocations(body: &str) -> bool {
    body.contains("rights change too often") || body.contains("the rights have changed")
}

/// Empty if it is no string.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// 0 if it is no number. etcd writes numbers as strings.
pub fn number(value: &Value) -> u64 {
    value.as_u64().or_else(|| value.as_str()?.parse().ok()).unwrap_or_default()
}

/// Empty if it is no array.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// A duration as the generator writes it, such as `2s` or `500ms`. 0 for an empty text.
pub fn millis(text: &str) -> u64 {
    let (digits, unit) = text.strip_suffix("ms").map_or((text.trim_end_matches('s'), 1_000), |digits| (digits, 1));
    digits.parse::<u64>().unwrap_or_default() * unit
}
