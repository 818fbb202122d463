//! The catalog: nodes, the instances of services on them, and their checks. This file has the data and the reads,
//! `write.rs` has the changes, `coordinates.rs` the distances between nodes.
//!
//! Names and ids are equal if they differ only in upper and lower case (ASCII). The key of a node is its name in lower
//! case. The key of an instance or a check is the key of its node, a zero byte, and its id in lower case.
//!
//! A read that waits for a service waits for the service's name in lower case and a zero byte. It also wakes up when a
//! check or a node of an instance changes.

mod coordinates;
mod node_delta;
mod parts;
mod write;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;
use uuid::Uuid;

use super::footprint::{CollectionFootprint, offer_footprint};
use super::table::{self, Table, TableRow};
use super::{GROWN, Key};
use crate::api::catalog::Mesh;
use crate::api::sidecar::PROXY;
use crate::codec::{Grown, Stored};
use crate::coordinate::Coordinate;
use crate::state::index::{OrdMap, OrdSet};

pub use node_delta::NodeDelta;

/// The status of a check. The best is the smallest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub enum CheckStatus {
    Passing,
    Warning,
    /// Also the status of a check that has not run yet.
    #[default]
    Critical,
}

impl CheckStatus {
    /// Reads that wait for the checks with this status wait for this key of `WatchSubject::FailingCheck`.
    pub fn watch_key(self) -> Key {
        Key::from(&[self as u8][..])
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Node {
    /// An id that never changes, even if the name does.
    pub id: Option<Uuid>,
    /// As its user wrote it. Case does not matter when names are compared.
    pub name: String,
    pub address: String,
    pub datacenter: String,
    /// More addresses, by their purpose.
    pub tagged_addresses: BTreeMap<String, String>,
    pub meta: BTreeMap<String, String>,
}

impl Node {
    /// A node that runs an agent, as the agent and the leader register it. Without a version, the version is unknown.
    pub fn with_agent(id: Uuid, name: &str, datacenter: &str, address: IpAddr, version: Option<&str>) -> Node {
        let family = if address.is_ipv4() { "ipv4" } else { "ipv6" };
        let tagged = ["lan", "wan"].into_iter().flat_map(|net| [net.to_string(), format!("{net}_{family}")]);
        let version = version.map(crate::api::agent::compatible_version);
        let version = version.as_deref().map(|version| ("consul-version", version));
        let meta = [("consul-network-segment", "")].into_iter().chain(version);
        Node {
            id: Some(id),
            name: name.into(),
            address: address.to_string(),
            datacenter: datacenter.into(),
            tagged_addresses: tagged.map(|tag| (tag, address.to_string())).collect(),
            meta: meta.map(|(key, value)| (key.into(), value.into())).collect(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ServiceAddress {
    pub address: String,
    pub port: u16,
}

/// The share of requests that an instance gets, compared with the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceWeights {
    /// While all its checks pass.
    pub passing: u32,
    /// While a check warns.
    pub warning: u32,
}

impl Default for ServiceWeights {
    fn default() -> Self {
        ServiceWeights { passing: 1, warning: 1 }
    }
}

/// An instance of a service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Service {
    /// Unique on its node.
    pub id: String,
    /// The name of the service, which several instances share.
    pub name: String,
    pub tags: Vec<String>,
    /// Empty if the instance has its node's address.
    pub address: String,
    /// More addresses, by their purpose.
    pub tagged_addresses: BTreeMap<String, ServiceAddress>,
    pub meta: BTreeMap<String, String>,
    pub port: u16,
    pub weights: ServiceWeights,
    /// Whether other clients may change the tags in the catalog.
    pub enable_tag_override: bool,
    /// The role in a service mesh, such as `connect-proxy`. Empty for an ordinary service.
    #[serde(default)]
    pub kind: String,
    /// A JSON object with Consul's names for a service mesh and its tools, for example `Proxy`. Empty if the
    /// instance has none of them.
    #[serde(default)]
    pub mesh: String,
}

impl Service {
    /// The service that clients in the mesh reach through this instance: it is its proxy, or needs none.
    pub fn mesh_destination(&self) -> Option<String> {
        let mesh: Mesh = serde_json::from_str(Some(&self.mesh).filter(|mesh| !mesh.is_empty())?).ok()?;
        match self.kind.as_str() {
            "" => mesh.connect.native.then(|| self.name.clone()),
            PROXY => Some(mesh.proxy.destination_service_name),
            _ => None,
        }
    }

    /// The names under which the catalog lists this instance.
    fn listings(&self) -> impl Iterator<Item = String> + use<> {
        [self.name.clone()].into_iter().chain(self.mesh_destination().as_deref().map(in_mesh))
    }
}

/// The name under which the catalog lists the proxies of a service, and its instances that need none. No service has
/// such a name.
pub fn in_mesh(service: &str) -> String {
    format!("\0{service}")
}

/// A check of a node or of an instance.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Check {
    /// Unique on its node.
    pub id: String,
    /// For people.
    pub name: String,
    pub status: CheckStatus,
    /// For people.
    pub notes: String,
    /// The output of the last run.
    pub output: String,
    /// The instance to check. Empty for a check of the node.
    pub service_id: String,
    /// The name of the instance's service when the check was registered.
    pub service_name: String,
    /// The tags of the instance when the check was registered.
    pub service_tags: Vec<String>,
    /// The kind of check, such as `http`.
    pub kind: String,
    /// What the check does, as JSON. Can be empty.
    pub definition: String,
    /// The time between two runs, such as `10s`. Empty if nobody runs the check.
    #[serde(default)]
    pub interval: String,
    /// The longest time for one run.
    #[serde(default)]
    pub timeout: String,
}

macro_rules! row {
    ($(#[$doc:meta])* $row:ident { $field:ident: $what:ty } $table:ident $name:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        pub struct $row {
            pub $field: $what,
            /// The name of the node, as the node has it.
            pub node_name: String,
            /// The revision that registered it.
            pub create_index: u64,
            /// The revision of its last change.
            pub modify_index: u64,
        }

        impl Stored for $row {
            const NAME: &'static str = $name;
            const VERSION: u8 = 3;
            const GROWN: &'static [Grown] = GROWN;
        }

        impl TableRow for $row {
            const TABLE: u8 = table::id::$table;

            fn overhead(&self) -> u64 {
                self.$field.overhead()
            }

            fn changed(&self) -> u64 {
                self.modify_index
            }
        }
    };
}

row!(/// The row of a node.
    NodeRow { node: Node } NODES "node row");
row!(/// The row of an instance.
    ServiceRow { service: Service } SERVICES "service row");
row!(/// The row of a check.
    CheckRow { check: Check } CHECKS "check row");

#[derive(Debug, Clone, Default)]
pub struct Catalog {
    pub(super) nodes: Table<NodeRow>,
    pub(super) services: Table<ServiceRow>,
    pub(super) checks: Table<CheckRow>,
    /// The coordinates of nodes, by their names in lower case.
    pub(super) coordinates: Table<Coordinate>,
    removals: node_delta::RecentRemovals,
    /// Derived from the rows, like all fields below. They are not stored.
    by_id: OrdMap<Uuid, Key>,
    /// The instances of each service, by its name in lower case and their keys. Each has its number in `numbered`.
    by_name: OrdMap<(Key, Key), (usize, Arc<ServiceRow>)>,
    /// The same, numbered from 0 without a gap, so that a sample need not look at all. Servers can differ in the order.
    numbered: OrdMap<(Key, usize), Arc<ServiceRow>>,
    /// The keys of the nodes and of the instances that have an IP address.
    nodes_at: OrdSet<(IpAddr, Key)>,
    services_at: OrdSet<(IpAddr, Key)>,
    /// The checks of each instance and of each node. A node can have thousands of checks, and an instance only a few.
    by_target: OrdSet<(Key, Key)>,
    /// The number of instances for each name and each tag: see [`offers`].
    offered: OrdMap<Key, usize>,
    /// The footprint of the entries for tags.
    pub(super) offered_bytes: u64,
    /// The keys of the checks that do not pass.
    failing: OrdSet<(CheckStatus, Key)>,
    /// The keys of the nodes, by the hash of each pair of their metadata.
    by_meta: OrdSet<(u64, Key)>,
}

/// The removals do not count. Nor do the numbers of the instances, only the rows that they lead to.
impl PartialEq for Catalog {
    fn eq(&self, other: &Self) -> bool {
        let [ours, other] = [self, other].map(|catalog| {
            let Catalog {
                nodes, services, checks, coordinates, by_id, nodes_at, services_at, by_target, offered, ..
            } = catalog;
            let listed = catalog
                .by_name
                .iter()
                .map(|(key @ (name, _), (number, row))| (key, row, catalog.numbered.get(&(name.clone(), *number))));
            let instances = (Vec::from_iter(listed), catalog.numbered.len());
            let indexes = (by_id, nodes_at, services_at, by_target, offered, &catalog.failing, &catalog.by_meta);
            (nodes, services, checks, coordinates, indexes, instances)
        });
        ours == other
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CatalogCounts {
    pub nodes: usize,
    pub instances: usize,
    pub checks: usize,
}

impl Check {
    /// Whether it stands for the planned maintenance of its node or its instance.
    pub fn is_maintenance(&self) -> bool {
        self.id == "_node_maintenance" || self.id.starts_with("_service_maintenance:")
    }
}

impl Catalog {
    /// A catalog with only this node, from rows that were read elsewhere.
    pub fn of_node(node: NodeRow, services: Vec<ServiceRow>, checks: Vec<CheckRow>) -> Catalog {
        let (mut catalog, name) = (Catalog::default(), node.node.name.clone());
        catalog.load_node(node_key(&name), node);
        services.into_iter().for_each(|row| catalog.load_service(inner_key(&name, &row.service.id), row));
        checks.into_iter().for_each(|row| catalog.load_check(inner_key(&name, &row.check.id), row));
        catalog
    }

    pub fn counts(&self) -> CatalogCounts {
        CatalogCounts { nodes: self.nodes.len(), instances: self.services.len(), checks: self.checks.len() }
    }

    pub fn node(&self, name: &str) -> Option<&Arc<NodeRow>> {
        self.nodes.get(node_key(name).as_bytes())
    }

    pub fn node_by_id(&self, id: Uuid) -> Option<&Arc<NodeRow>> {
        self.nodes.get(self.by_id.get(&id)?.as_bytes())
    }

    /// Finds a node by its name, by its id, or by the beginning of its id if only one node matches.
    pub fn node_called(&self, name: &str) -> Option<&Arc<NodeRow>> {
        self.node(name).or_else(|| {
            let (first, digits) = (first_id(name)?, name.replace('-', "").to_ascii_lowercase());
            let begins = |(id, _): &(&Uuid, &Key)| id.simple().to_string().starts_with(&digits);
            let mut alike = self.by_id.range(first..).take_while(begins);
            match (alike.next(), alike.next()) {
                (Some((_, key)), None) => self.nodes.get(key.as_bytes()),
                _ => None,
            }
        })
    }

    pub fn nodes(&self) -> impl Iterator<Item = &Arc<NodeRow>> {
        self.nodes.prefix(b"", None).map(|(_, row)| row)
    }

    /// The nodes whose names follow this one, in any case.
    pub fn nodes_after(&self, name: &str) -> impl Iterator<Item = &Arc<NodeRow>> + use<'_> {
        self.nodes.prefix(b"", Some(node_key(name).as_bytes())).map(|(_, row)| row)
    }

    /// The nodes whose metadata have all these pairs, by name. It visits those that have the first pair.
    pub fn nodes_with_meta<'a>(&'a self, pairs: &'a [(String, String)]) -> impl Iterator<Item = &'a Arc<NodeRow>> {
        let all = pairs.is_empty().then(|| self.nodes()).into_iter().flatten();
        let keys = pairs.first().into_iter().flat_map(|(name, value)| self.by_meta.group(meta_hash(name, value)));
        let candidates = all.chain(keys.filter_map(|key| self.nodes.get(key.as_bytes())));
        candidates.filter(|row| pairs.iter().all(|(name, value)| row.node.meta.get(name) == Some(value)))
    }

    pub fn services_on(&self, node: &str) -> impl Iterator<Item = &Arc<ServiceRow>> {
        self.services.under(inner_key(node, "")).map(|(_, row)| row)
    }

    pub fn service(&self, node: &str, id: &str) -> Option<&Arc<ServiceRow>> {
        self.services.get(inner_key(node, id).as_bytes())
    }

    pub fn instances(&self, name: &str) -> impl Iterator<Item = &Arc<ServiceRow>> + use<'_> {
        self.instances_after(name, Key::default()).map(|(_, row)| row)
    }

    pub(super) fn instances_after(
        &self,
        name: &str,
        last: Key,
    ) -> impl Iterator<Item = (&Key, &Arc<ServiceRow>)> + use<'_> {
        let name = node_key(name);
        let later = self.by_name.range((std::ops::Bound::Excluded((name.clone(), last)), std::ops::Bound::Unbounded));
        later.take_while(move |((service, _), _)| *service == name).map(|((_, key), (_, row))| (key, row))
    }

    pub fn instance_count(&self, name: &str) -> usize {
        self.count(&node_key(name))
    }

    /// The number of instances under a lower-case name. They are numbered from 0 without a gap, so the highest number
    /// tells.
    fn count(&self, name: &Key) -> usize {
        let last = self.numbered.get_prev(&(name.clone(), usize::MAX));
        last.filter(|((service, _), _)| service == name).map_or(0, |((_, number), _)| number + 1)
    }

    /// The instances in a random order. The cost depends on how many the caller takes. `below` draws a number below
    /// its argument.
    pub fn shuffled_instances<F: FnMut(usize) -> usize>(
        &self,
        name: &str,
        mut below: F,
    ) -> impl Iterator<Item = &Arc<ServiceRow>> + use<'_, F> {
        // A Fisher-Yates shuffle of the instances' numbers, without their array: `moved` has only the positions whose
        // number differs from the position.
        let (name, mut moved) = (node_key(name), BTreeMap::new());
        (0..self.count(&name)).rev().filter_map(move |last| {
            let (position, replacement) = (below(last + 1), moved.remove(&last).unwrap_or(last));
            let number =
                if position == last { replacement } else { moved.insert(position, replacement).unwrap_or(position) };
            self.numbered.get(&(name.clone(), number))
        })
    }

    /// The nodes with this address.
    pub fn nodes_at(&self, address: IpAddr) -> impl Iterator<Item = &Arc<NodeRow>> {
        self.nodes_at.group(address).filter_map(|key| self.nodes.get(key.as_bytes()))
    }

    /// The instances that have this address themselves.
    pub fn services_at(&self, address: IpAddr) -> impl Iterator<Item = &Arc<ServiceRow>> {
        self.services_at.group(address).filter_map(|key| self.services.get(key.as_bytes()))
    }

    /// All services by name, each with the tags of all its instances. The cost does not depend on the number of
    /// instances.
    pub fn services(&self) -> BTreeMap<String, Vec<String>> {
        let mut services: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for offer in self.offered.keys().map(Key::to_string) {
            match (offer.split_once('\0'), services.last_entry()) {
                (Some((_, tag)), Some(mut service)) => service.get_mut().push(tag.into()),
                _ => drop(services.insert(offer, Vec::new())),
            }
        }
        services
    }

    /// The number of service names plus tags that [`Catalog::services`] returns.
    pub fn names_and_tags(&self) -> usize {
        self.offered.len()
    }

    pub fn all_services(&self) -> impl Iterator<Item = &Arc<ServiceRow>> {
        self.services.prefix(b"", None).map(|(_, row)| row)
    }

    pub fn check(&self, node: &str, id: &str) -> Option<&Arc<CheckRow>> {
        self.checks.get(inner_key(node, id).as_bytes())
    }

    /// The checks on a node, with those of its instances.
    pub fn checks_on(&self, node: &str) -> impl Iterator<Item = &Arc<CheckRow>> {
        self.checks.under(inner_key(node, "")).map(|(_, row)| row)
    }

    /// The checks that decide whether an instance works: its own and those of its node.
    pub fn checks_of<'a>(&'a self, node: &'a str, service_id: &'a str) -> impl Iterator<Item = &'a Arc<CheckRow>> {
        let of_service = Some(service_id).filter(|id| !id.is_empty());
        [""].into_iter().chain(of_service).flat_map(move |target| self.own_checks(node, target))
    }

    /// The checks of one instance, or those of the node itself if the id is empty.
    pub fn own_checks(&self, node: &str, service_id: &str) -> impl Iterator<Item = &Arc<CheckRow>> + use<'_> {
        self.by_target.group(inner_key(node, service_id)).filter_map(|key| self.checks.get(key.as_bytes()))
    }

    /// By node and id. Nearly all checks pass, so those have no index.
    pub fn checks_with_status(&self, status: CheckStatus) -> impl Iterator<Item = &Arc<CheckRow>> {
        let all = (status == CheckStatus::Passing).then(|| self.checks()).into_iter().flatten();
        let failing = self.failing.group(status).filter_map(|key| self.checks.get(key.as_bytes()));
        all.filter(move |row| row.check.status == status).chain(failing)
    }

    /// The number of checks that do not pass.
    pub fn failing_count(&self) -> usize {
        self.failing.len()
    }

    /// Whether [`Catalog::services`] has the name and all tags of this instance.
    fn offers_all_of(&self, service: &Service) -> bool {
        offers(service).all(|offer| self.offered.contains_key(&offer))
    }

    pub fn checks(&self) -> impl Iterator<Item = &Arc<CheckRow>> {
        self.checks.prefix(b"", None).map(|(_, row)| row)
    }

    pub(super) fn load_node(&mut self, key: Key, row: NodeRow) {
        self.forget_node(&key);
        self.nodes_at.extend(at(&row.node.address, &key));
        self.by_meta.extend(row.node.meta.iter().map(|(name, value)| (meta_hash(name, value), key.clone())));
        if let Some(id) = row.node.id {
            self.by_id.insert(id, key.clone());
        }
        self.nodes.insert(key, row);
    }

    pub(super) fn load_service(&mut self, key: Key, row: ServiceRow) {
        self.forget_service(&key);
        let row = Arc::new(row);
        for name in row.service.listings().map(|name| node_key(&name)) {
            let number = self.count(&name);
            self.numbered.insert((name.clone(), number), row.clone());
            self.by_name.insert((name, key.clone()), (number, row.clone()));
        }
        self.services_at.extend(at(&row.service.address, &key));
        // `offered` counts the instances with each name and tag. Only the first one adds an entry, and its memory.
        for offer in offers(&row.service) {
            let bytes = tag_footprint(&offer);
            let instances = self.offered.entry(offer).or_default();
            *instances += 1;
            self.offered_bytes += if *instances == 1 { bytes } else { 0 };
        }
        self.services.insert(key, row);
    }

    pub(super) fn load_check(&mut self, key: Key, row: CheckRow) {
        self.forget_check(&key);
        self.by_target.insert((inner_key(&row.node_name, &row.check.service_id), key.clone()));
        if row.check.status != CheckStatus::Passing {
            self.failing.insert((row.check.status, key.clone()));
        }
        self.checks.insert(key, row);
    }

    fn forget_node(&mut self, key: &Key) {
        let Some(old) = self.nodes.remove(key.as_bytes()) else { return };
        old.node.id.and_then(|id| self.by_id.remove(&id));
        at(&old.node.address, key).and_then(|address_key| self.nodes_at.remove(&address_key));
        for (name, value) in &old.node.meta {
            self.by_meta.remove(&(meta_hash(name, value), key.clone()));
        }
    }

    fn forget_check(&mut self, key: &Key) -> Option<Arc<CheckRow>> {
        let old = self.checks.remove(key.as_bytes())?;
        self.by_target.remove(&(inner_key(&old.node_name, &old.check.service_id), key.clone()));
        if old.check.status != CheckStatus::Passing {
            self.failing.remove(&(old.check.status, key.clone()));
        }
        Some(old)
    }

    fn forget_service(&mut self, key: &Key) -> Option<Arc<ServiceRow>> {
        let old = self.services.remove(key.as_bytes())?;
        for name in old.service.listings().map(|name| node_key(&name)) {
            let (number, _) = self.by_name.remove(&(name.clone(), key.clone()))?;
            // The instance with the highest number takes the freed one, so that the numbers have no gap.
            let last = self.count(&name) - 1;
            if let Some(row) = self.numbered.remove(&(name.clone(), last)).filter(|_| last != number) {
                self.by_name.insert((name.clone(), inner_key(&row.node_name, &row.service.id)), (number, row.clone()));
                self.numbered.insert((name, number), row);
            }
        }
        at(&old.service.address, key).and_then(|address_key| self.services_at.remove(&address_key));
        for offer in offers(&old.service) {
            let before = self.offered.len();
            self.offered.decrement(&offer);
            self.offered_bytes -= if self.offered.len() < before { tag_footprint(&offer) } else { 0 };
        }
        Some(old)
    }
}

/// The entry of a row in an index of addresses.
fn at(address: &str, key: &Key) -> Option<(IpAddr, Key)> {
    Some((address.parse().ok()?, key.clone()))
}

fn meta_hash(name: &str, value: &str) -> u64 {
    XxHash3_128::oneshot(format!("{name}\0{value}").as_bytes()) as u64
}

/// The number of a node's rows in a table. The cost does not depend on it.
fn count_on<R: TableRow>(table: &Table<R>, node: &str) -> usize {
    table.count(inner_key(node, "").as_bytes())
}

/// The memory of an entry in `offered`. Only a tag's entry, which has a zero byte, counts: an instance's overhead
/// covers that of its name.
fn tag_footprint(offer: &Key) -> u64 {
    if offer.as_bytes().contains(&0) { offer_footprint(offer.as_bytes().len()) } else { 0 }
}

/// What an instance adds to `offered`: the name of its service, and for each tag the name, a zero byte and the tag.
/// Names contain no zero byte, so a service comes right before its tags.
fn offers(service: &Service) -> impl Iterator<Item = Key> {
    let name = &service.name;
    let tags = service.tags.iter().map(move |tag| Key::from(&*format!("{name}\0{tag}")));
    [Key::from(&**name)].into_iter().chain(tags)
}

/// The lowest id with this beginning, or `None` if no id begins like this. Tables of nodes show only the first eight
/// digits of an id.
pub fn first_id(text: &str) -> Option<Uuid> {
    let digits = text.replace('-', "");
    if digits.len() < 8 { None } else { Uuid::try_parse(&format!("{digits:0<32}")).ok() }
}

/// The key of a node. Names of services and queries are compared in the same way.
pub(super) fn node_key(name: &str) -> Key {
    Key::from(&*name.to_ascii_lowercase())
}

/// The key of a service or a check on a node. With an empty id it is the prefix of all of them.
pub(super) fn inner_key(node: &str, id: &str) -> Key {
    Key::from(&*format!("{node}\0{id}").to_ascii_lowercase())
}

/// Reads that wait for a service wait for this key of an instance. With an empty node it is the prefix of all
/// instances.
pub fn watch_key(name: &str, node: &str, id: &str) -> Key {
    match node {
        "" => inner_key(name, ""),
        _ => inner_key(name, &format!("{node}\0{id}")),
    }
}

/// Reads that wait for the services of a node wait for this key.
pub fn watch_node(node: &str) -> Key {
    inner_key(node, "")
}

impl Catalog {
    pub(in crate::state) fn assert_consistent(&self) {
        self.by_id
            .assert_entries(self.nodes.prefix(b"", None).filter_map(|(key, row)| Some((row.node.id?, key.clone()))));
        self.nodes_at.assert_entries(self.nodes.prefix(b"", None).filter_map(|(key, row)| at(&row.node.address, key)));
        self.by_meta.assert_entries(self.nodes.prefix(b"", None).flat_map(|(key, row)| {
            row.node.meta.iter().map(move |(name, value)| (meta_hash(name, value), key.clone()))
        }));
        self.services_at
            .assert_entries(self.services.prefix(b"", None).filter_map(|(key, row)| at(&row.service.address, key)));
        self.by_target.assert_entries(
            self.checks
                .prefix(b"", None)
                .map(|(key, row)| (inner_key(&row.node_name, &row.check.service_id), key.clone())),
        );
        let statuses = self.checks.prefix(b"", None).map(|(key, row)| (row.check.status, key.clone()));
        self.failing.assert_entries(statuses.filter(|(status, _)| *status != CheckStatus::Passing));
        self.offered.assert_counts(self.all_services().flat_map(|row| offers(&row.service)));
        debug_assert_eq!(
            self.offered_bytes,
            self.offered.keys().map(tag_footprint).sum::<u64>(),
            "the tags are miscounted"
        );
        self.numbered.assert_entries(
            self.by_name.iter().map(|((name, _), (number, row))| ((name.clone(), *number), row.clone())),
        );
        for (name, number) in self.numbered.keys().filter(|(_, number)| *number > 0) {
            debug_assert!(
                self.numbered.contains_key(&(name.clone(), number - 1)),
                "the numbers of {name:?} have a gap"
            );
        }
        for (key, row) in self.services.prefix(b"", None) {
            debug_assert!(self.node(&row.node_name).is_some(), "the instance {key:?} has no node");
            for name in row.service.listings() {
                let listed = self.by_name.get(&(node_key(&name), key.clone()));
                debug_assert!(
                    listed.is_some_and(|(_, listed_row)| listed_row == row),
                    "{name:?} does not list {key:?} as it is"
                );
            }
        }
        for (key, row) in self.checks.prefix(b"", None) {
            let (node, id) = (&row.node_name, &row.check.service_id);
            debug_assert!(self.node(node).is_some(), "the check {key:?} has no node");
            debug_assert!(id.is_empty() || self.service(node, id).is_some(), "the check {key:?} has no instance");
        }
        for (key, _) in self.coordinates.prefix(b"", None) {
            debug_assert!(self.nodes.get(key.as_bytes()).is_some(), "the coordinate of {key:?} has no node");
        }
    }
}
