//! The bodies of `/v1/query`: prepared queries.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::catalog::ServiceEntry;

type Pairs = BTreeMap<String, String>;

/// A prepared query. It is the body that creates one, and an element of `GET /v1/query`. Missing fields are null, as in
/// Consul.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Query {
    /// Empty when a client sends it.
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    /// The query is deleted when this session ends. Can be empty.
    pub session: String,
    /// The query is answered with the permissions of this token. If it is empty, with those of the client.
    pub token: String,
    /// Lets the query match many names.
    pub template: Template,
    /// The instances to look for.
    pub service: Service,
    /// The settings for DNS responses.
    #[serde(rename = "DNS")]
    pub dns: Dns,
    /// The revision that created the query.
    pub create_index: u64,
    /// The revision of its last change.
    pub modify_index: u64,
}

/// The names that a query answers for.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Template {
    /// `name_prefix_match`, or empty if the query matches only its own name.
    #[serde(rename = "Type")]
    pub kind: String,
    /// The query can use the groups of this regular expression.
    pub regexp: String,
    /// Removes empty tags after the name is filled in.
    pub remove_empty_tags: bool,
}

/// The only kind of template: it answers for all names that begin with its own.
pub const NAME_PREFIX: &str = "name_prefix_match";

/// The instances that the query looks for.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Service {
    pub service: String,
    /// Must be empty, because there is no service mesh.
    pub sameness_group: String,
    /// Where to look if this datacenter has no instances.
    pub failover: Failover,
    /// Whether all checks must pass. Otherwise they can also warn.
    pub only_passing: bool,
    /// The ids of checks that do not count.
    #[serde(rename = "IgnoreCheckIDs")]
    pub ignore_check_ids: Option<Vec<String>>,
    /// The node whose instances come first. `_agent` is the node that gets the request.
    pub near: String,
    /// Required tags. With a `!` at the beginning, unwanted tags.
    pub tags: Option<Vec<String>>,
    /// Required metadata of the node.
    pub node_meta: Option<Pairs>,
    /// Required metadata of the instance.
    pub service_meta: Option<Pairs>,
    /// Whether to find the proxies of the service, and its instances that need none.
    pub connect: bool,
    /// Must be empty, because there are no peers.
    pub peer: String,
}

/// Where to look if there are no instances.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Failover {
    /// The number of nearest datacenters to ask.
    pub nearest_n: i64,
    /// The datacenters to ask after them.
    pub datacenters: Option<Vec<String>>,
    /// Replaces the other two fields.
    pub targets: Option<Vec<Target>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Target {
    /// Must be empty, because there are no peers.
    pub peer: String,
    pub datacenter: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Dns {
    /// The TTL of the answers. Empty means the one of the service.
    #[serde(rename = "TTL")]
    pub ttl: String,
}

/// The body of the answer to `POST /v1/query`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Created {
    #[serde(rename = "ID")]
    pub id: Uuid,
}

/// How the answer was made. Other endpoints have this in headers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Origin {
    /// Always 0, as in Consul by default.
    pub backend: u8,
    /// `leader`, `consistent` or `stale`.
    pub consistency_level: String,
    /// 1 for a prepared query, because clients cannot wait for a change.
    pub index: u64,
    /// Whether the responding server knows a leader.
    pub known_leader: bool,
    /// The nanoseconds since that server heard from the leader.
    pub last_contact: u64,
    /// Always false.
    pub not_modified: bool,
    /// Something was left out, because the client may not see it.
    #[serde(rename = "ResultsFilteredByACLs")]
    pub results_filtered_by_acls: bool,
}

/// The body of `GET /v1/query/:name/execute`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Execution {
    pub service: String,
    /// The instances, in the order in which clients should try them.
    pub nodes: Vec<ServiceEntry>,
    /// The settings for DNS responses.
    #[serde(rename = "DNS")]
    pub dns: Dns,
    /// Where the instances are.
    pub datacenter: String,
    /// Always empty, because there are no peers.
    pub peer_name: String,
    /// The number of other datacenters that were asked.
    pub failovers: u64,
    #[serde(flatten)]
    pub origin: Origin,
}

/// The body of `GET /v1/query/:name/explain`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Explanation {
    /// The query with the name filled in.
    pub query: Query,
    #[serde(flatten)]
    pub origin: Origin,
}
