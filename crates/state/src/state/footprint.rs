//! The *footprint* of rows: the memory that they and their indexes take.
//!
//! It decides the results of entries, so it comes from fixed numbers and never from `size_of`. They describe a 64-bit
//! server, and only a new cluster version can change them. `tests/footprint.rs` compares them with the allocator.

use std::collections::BTreeMap;

use super::acl::AclGrants;
use super::campaign::CampaignTerms;
use super::catalog::{Check, Node, Service};
use super::config::StoredConfigEntry;
use super::declared::DeclaredTable;
use super::table::id;
use super::tables::TABLES;
use super::{Session, State, users, zookeeper};

/// What each row of a table takes beside the bytes of its key and its fields.
pub(super) const fn row_overhead(table: u8) -> u64 {
    match table {
        id::COORDINATES | id::ETCD_LEASES | id::PREFIX_QUOTAS | id::CHARGES => 100,
        id::ELECTED_SERVICES | id::USER_ROLES | id::DRAFT_BASES | id::PROTECTIONS | id::IDENTITIES => 130,
        id::ETCD_KEYS | id::DRAFT_KEYS | id::JOB_RUNS => 170,
        id::KV => 180,
        id::VERSIONS | id::CANDIDACIES => 240,
        id::REVOKED_HOLDS | id::RULES | id::QUERIES | id::AUTH_METHODS | id::USERS => 280,
        id::POLICIES | id::ROLES | id::BINDING_RULES | id::DRAFTS | id::RULE_CHANGES => 350,
        id::SESSIONS | id::TOKENS => 440,
        id::NODES | id::CONFIG_ENTRIES => 520,
        id::CHECKS => 760,
        id::SERVICES => 900,
        _ => 200,
    }
}

/// What an allocator adds to a block of this size. mimalloc and jemalloc have four size classes for each doubling. The
/// overhead of a row covers its small blocks.
pub(super) fn rounding(size: usize) -> u64 {
    const SMALL: usize = 512;
    const LARGEST_STEP: usize = 64 * 1024;
    if size <= SMALL {
        return 0;
    }
    // The doubling that ends at the next power of two is half as wide as that power, so its four classes are an eighth
    // apart.
    let step = (size.next_power_of_two() / 8).min(LARGEST_STEP);
    (size.next_multiple_of(step) - size) as u64
}

/// A text in a list.
const TEXT: u64 = 32;
/// An entry in an index.
const LINK: u64 = 96;
/// A B-tree allocates whole nodes, and each split leaves two that are half full.
const MAP_NODE: u64 = 640;
const MAP_NODE_PAIRS: u64 = 11;

pub(super) fn texts(list: &[String]) -> u64 {
    list.len() as u64 * TEXT
}

/// An entry in the catalog's index of names and tags. Each has a copy of its service's name.
pub(super) fn offer_footprint(length: usize) -> u64 {
    LINK + length as u64
}

/// The memory of a `BTreeMap`'s nodes: one if all pairs fit, and otherwise half-full nodes below a root.
fn map<V>(map: &BTreeMap<String, V>) -> u64 {
    match map.len() as u64 {
        0 => 0,
        1..=MAP_NODE_PAIRS => MAP_NODE,
        pairs => MAP_NODE * (1 + pairs.div_ceil(MAP_NODE_PAIRS.div_ceil(2))),
    }
}

/// A part of a row with lists or maps.
pub(super) trait CollectionFootprint {
    /// What they take beside the bytes of their elements.
    fn overhead(&self) -> u64;
}

impl CollectionFootprint for Node {
    fn overhead(&self) -> u64 {
        map(&self.tagged_addresses) + map(&self.meta) + self.meta.len() as u64 * LINK
    }
}

impl CollectionFootprint for Service {
    fn overhead(&self) -> u64 {
        texts(&self.tags) + map(&self.tagged_addresses) + map(&self.meta)
    }
}

impl CollectionFootprint for Check {
    fn overhead(&self) -> u64 {
        texts(&self.service_tags)
    }
}

impl CollectionFootprint for Session {
    fn overhead(&self) -> u64 {
        (self.node_checks.len() + self.service_checks.len()) as u64 * (TEXT + LINK)
    }
}

/// A value and an instance each have an entry in an index. That of the instance has a copy of its service's name.
impl CollectionFootprint for CampaignTerms {
    fn overhead(&self) -> u64 {
        let of_value = if self.value.is_some() { TEXT + LINK } else { 0 };
        of_value + self.instance.as_ref().map_or(0, |instance| TEXT + LINK + instance.service.len() as u64)
    }
}

impl CollectionFootprint for AclGrants {
    fn overhead(&self) -> u64 {
        let datacenters: u64 = self.services.iter().map(|service| texts(&service.datacenters)).sum();
        let links = (self.policies.len() + self.roles.len()) as u64 * LINK;
        links + datacenters + (self.services.len() + self.nodes.len()) as u64 * 2 * TEXT
    }
}

/// The table also has the parsed JSON, and the intentions in it.
impl CollectionFootprint for StoredConfigEntry {
    fn overhead(&self) -> u64 {
        const OBJECT: u64 = 800;
        const LIST: u64 = 300;
        const ELEMENT: u64 = 150;
        // Every edit of an intention counts its whole entry, so these loops are such that the compiler vectorizes them.
        let bytes = self.fields.as_bytes();
        let pairs = bytes.iter().zip(bytes.get(1..).unwrap_or_default());
        let objects: u32 = pairs.map(|(first, second)| u32::from((*first == b'{') & (*second == b'"'))).sum();
        let lists: u32 = bytes.iter().map(|byte| u32::from(*byte == b'[')).sum();
        let elements: u32 = bytes.iter().map(|byte| u32::from(*byte == b',')).sum();
        2 * bytes.len() as u64 + u64::from(objects) * OBJECT + u64::from(lists) * LIST + u64::from(elements) * ELEMENT
    }
}

impl CollectionFootprint for users::EtcdUser {
    fn overhead(&self) -> u64 {
        self.roles.len() as u64 * (TEXT + LINK)
    }
}

impl CollectionFootprint for users::EtcdRole {
    fn overhead(&self) -> u64 {
        self.permissions.len() as u64 * 2 * TEXT
    }
}

impl CollectionFootprint for zookeeper::ZnodeAcl {
    fn overhead(&self) -> u64 {
        const LIST: u64 = 80;
        const GRANT: u64 = 72;
        if *self == Self::default() { 0 } else { LIST + self.grants().len() as u64 * GRANT }
    }
}

impl State {
    /// What the indexes of a table take beyond the overheads of its rows, because rows share their entries.
    pub(super) fn index_footprint(&self, table: u8) -> u64 {
        if table == id::SERVICES && self.semantics().counts_service_index() { self.catalog.offered_bytes } else { 0 }
    }

    /// The footprint of all tables, also of those that the quota does not count.
    pub(crate) fn footprint(&self) -> u64 {
        TABLES.iter().map(|table| table.footprint(self)).sum()
    }

    /// The [`rounding`] of all rows, whether or not it counts.
    pub(super) fn rounding(&self) -> u64 {
        TABLES.iter().map(|table| table.rounding(self)).sum()
    }

    /// How much of a [`rounding`] is a part of the footprint.
    pub(super) fn counted_rounding(&self, rounding: u64) -> u64 {
        if self.semantics().counts_size_classes() { rounding } else { 0 }
    }

    /// What a copy of all rows adds. It shares the values of keys with them.
    pub(super) fn footprint_of_copy(&self) -> u64 {
        let (keys, etcd) = (&self.kv.rows, &self.etcd.rows);
        self.footprint() - keys.bytes() - etcd.bytes() - self.counted_rounding(keys.rounding() + etcd.rounding())
    }

    /// The size of a table as the quota counts it.
    pub(super) fn counted_bytes(&self, table: &dyn DeclaredTable) -> u64 {
        if self.semantics().quota_counts_memory() { table.footprint(self) } else { table.bytes(self) }
    }
}
