//! Compiles the rules of a token once for all tokens with the same sources, and a large policy once for all its tokens.
//!
//! The sources name each policy with the index of its last change. So a change needs no invalidation: it gives other
//! sources, and only to the tokens that it concerns.

use std::collections::BTreeMap;
use std::slice;
use std::sync::Arc;

use quorate_base::probe::expensive_check;
use uuid::Uuid;

use super::layers::RuleLayers;
use super::{AccessLevel, AclResource, AclRules};
use crate::limits::{KIB, MIB};
use crate::state::AclTables;
use crate::state::acl::{AclExtensionOwner, AclGrants, MANAGEMENT, READ_ONLY, TemplatedPolicy};
use crate::sync::{Mutex, MutexExt, MutexGuard};

/// A server's cache of compiled ACL rules, measured by the length of the policies' text.
const COMPILED_RULES_BYTES: usize = 128 * MIB;
/// Tokens share the rules of policies with this much text, and copy those of shorter ones.
const SHARED_RULES: usize = 2 * KIB;
/// A cache of compiled rules up to this size is not dropped under memory pressure.
const RETAINED_COMPILED_RULES: usize = MIB;

/// One thing that gives rules.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum RuleSource {
    Policy {
        id: Uuid,
        modify_index: u64,
    },
    Service(String),
    Node(String),
    Template {
        template: String,
        name: String,
    },
    /// What the stored text of the built-in policy for readers lacks, because not all releases can parse it. It sorts last.
    ReadOtherProtocols,
}

/// The memory of an entry besides its policies, roughly.
const OVERHEAD: usize = 2048;
/// The simulator compiles the rules afresh for one of so many lookups.
const CHECKED_EVERY: u64 = 17;

#[derive(Debug, Default)]
pub(super) struct CompiledRulesCache(Mutex<RulesCacheState>);

#[derive(Debug, Default)]
struct RulesCacheState {
    rules: BTreeMap<Vec<RuleSource>, CachedRules>,
    bytes: usize,
    /// Only the simulator counts them.
    lookups: u64,
}

#[derive(Debug, Clone)]
struct CachedRules {
    layers: RuleLayers,
    /// The size of the rules that no other entry counts.
    bytes: usize,
}

impl CompiledRulesCache {
    /// The rules of a token in a datacenter.
    pub fn rules(&self, acl: &AclTables, accessor: Uuid, grants: &AclGrants, datacenter: &str) -> RuleLayers {
        let mut sources = Vec::new();
        gather(acl, AclExtensionOwner::Token(accessor), grants, datacenter, &mut sources);
        sources.sort_unstable();
        sources.dedup();
        let rules = self.get_or_compile(acl, &sources).layers;
        expensive_check(|| {
            self.lock().lookups += 1;
            if self.lock().lookups.is_multiple_of(CHECKED_EVERY) {
                debug_assert!(
                    rules == CompiledRulesCache::default().get_or_compile(acl, &sources).layers,
                    "A1: the cached rules are outdated"
                );
            }
        });
        rules
    }

    /// Empties the cache under memory pressure, unless it is so small that refilling it would cost more. Policies that
    /// requests are using stay, because the next request would compile a second copy.
    pub fn shed(&self) {
        let mut cache = self.lock();
        if cache.bytes <= RETAINED_COMPILED_RULES {
            return;
        }
        let dropped = std::mem::take(&mut *cache);
        drop(cache);
        // Collecting drops the entries with several sources first. After that, only a request can still share a
        // policy's rules.
        let policies = Vec::from_iter(dropped.rules.into_iter().filter(|(sources, _)| sources.len() == 1));
        for (sources, entry) in policies {
            if entry.layers.0.iter().any(|rules| Arc::strong_count(rules) > 1) {
                self.lock().insert(&sources, entry);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, RulesCacheState> {
        self.0.locked()
    }

    /// The rules of these sorted sources. Compiles without the lock, because a large policy takes long.
    fn get_or_compile(&self, acl: &AclTables, sources: &[RuleSource]) -> CachedRules {
        if let Some(cached) = self.lock().rules.get(sources) {
            return cached.clone();
        }
        let mut layers: Vec<Arc<AclRules>> = Vec::new();
        let mut remaining = sources.to_vec();
        // Each large policy is a shared layer.
        if sources.len() > 1 {
            for large in remaining.extract_if(.., |source| is_worth_sharing(acl, slice::from_ref(source))) {
                layers.extend_from_slice(&self.get_or_compile(acl, &[large]).layers.0);
            }
        }
        // So are many small policies together, because the tokens of a role differ mostly in their identities.
        let policies = remaining.partition_point(|source| matches!(source, RuleSource::Policy { .. }));
        if policies < sources.len() && is_worth_sharing(acl, &remaining[..policies]) {
            layers.extend_from_slice(&self.get_or_compile(acl, remaining.drain(..policies).as_slice()).layers.0);
        }
        // The last layer has a copy of the rest.
        let (mut unshared, mut bytes) = (AclRules::default(), OVERHEAD);
        for source in &remaining {
            // A manager may write where no rule matches, and these rules would match everywhere.
            if *source == RuleSource::ReadOtherProtocols
                && is_manager(layers.iter().map(Arc::as_ref).chain([&unshared]))
            {
                continue;
            }
            bytes += self.copy_rules(acl, source, sources.len() == 1, &mut unshared);
        }
        layers.push(unshared.into());
        self.lock().insert(sources, CachedRules { layers: RuleLayers(layers.into()), bytes })
    }

    /// Adds the rules of a source to `target`, and returns their size. A policy comes from its own entry of the cache,
    /// unless it is the only source: then that entry is being made.
    fn copy_rules(&self, acl: &AclTables, source: &RuleSource, is_only_source: bool, target: &mut AclRules) -> usize {
        if matches!(source, RuleSource::Policy { .. }) && !is_only_source {
            let policy = self.get_or_compile(acl, slice::from_ref(source));
            policy.layers.0.iter().for_each(|rules| target.join(rules));
            return policy.bytes;
        }
        let (rules, bytes) = compile(acl, source);
        target.join(&rules);
        bytes
    }
}

/// Whether the policies among these sources are so large that tokens should share them, and not copy them.
fn is_worth_sharing(acl: &AclTables, sources: &[RuleSource]) -> bool {
    text_length(acl, sources) >= SHARED_RULES
}

fn text_length(acl: &AclTables, sources: &[RuleSource]) -> usize {
    let length = |source: &RuleSource| match source {
        RuleSource::Policy { id, .. } => acl.policy(*id).map_or(0, |row| row.policy.rules.len()),
        _ => 0,
    };
    sources.iter().map(length).sum()
}

/// Whether these rules together allow writing ACLs, and none denies it.
fn is_manager<'a>(layers: impl Iterator<Item = &'a AclRules>) -> bool {
    let levels = Vec::from_iter(layers.filter_map(|rules| rules.about(AclResource::Acl, b"")));
    levels.contains(&AccessLevel::Write) && !levels.contains(&AccessLevel::Deny)
}

impl RulesCacheState {
    /// Caches rules, and evicts others until they fit. If another thread has cached the same sources meanwhile, it
    /// returns that entry.
    fn insert(&mut self, sources: &[RuleSource], new: CachedRules) -> CachedRules {
        expensive_check(|| {
            debug_assert_eq!(
                self.bytes,
                self.rules.values().map(|entry| entry.bytes).sum::<usize>(),
                "the cached rules are miscounted"
            );
        });
        while self.bytes + new.bytes > COMPILED_RULES_BYTES {
            // Evicts the entry that follows the new one in the map. That is as good as a random choice, so a cache that
            // is a little too small still serves most lookups.
            let next = self.rules.range(sources.to_vec()..).next().or(self.rules.first_key_value());
            let Some(evicted) = next.map(|(key, _)| key.clone()) else { break };
            self.bytes -= self.rules.remove(&evicted).map_or(0, |entry| entry.bytes);
        }
        let add = || {
            self.bytes += new.bytes;
            new
        };
        self.rules.entry(sources.to_vec()).or_insert_with(add).clone()
    }
}

/// Adds the sources of a token or a role.
fn gather(
    acl: &AclTables,
    owner: AclExtensionOwner,
    grants: &AclGrants,
    datacenter: &str,
    sources: &mut Vec<RuleSource>,
) {
    let applies =
        |datacenters: &[String]| datacenters.is_empty() || datacenters.iter().any(|listed| listed == datacenter);
    for (id, row) in grants.policies.iter().filter_map(|id| Some((*id, acl.policy(*id)?))) {
        sources.extend(
            applies(&row.policy.datacenters).then_some(RuleSource::Policy { id, modify_index: row.modify_index }),
        );
        sources.extend((id == READ_ONLY && applies(&row.policy.datacenters)).then_some(RuleSource::ReadOtherProtocols));
    }
    let services = grants.services.iter().filter(|service| applies(&service.datacenters));
    sources.extend(services.map(|service| RuleSource::Service(service.name.clone())));
    let nodes = grants.nodes.iter().filter(|node| node.datacenter == datacenter);
    sources.extend(nodes.map(|node| RuleSource::Node(node.name.clone())));
    let templates = acl.extension(owner).into_iter().flat_map(|extension| &extension.templates);
    for TemplatedPolicy { template, name, .. } in templates.filter(|templated| applies(&templated.datacenters)) {
        sources.push(RuleSource::Template { template: template.clone(), name: name.clone() });
    }
    for (id, row) in grants.roles.iter().filter_map(|id| Some((*id, acl.role(*id)?))) {
        gather(acl, AclExtensionOwner::Role(id), &row.role.grants, datacenter, sources);
    }
}

/// The rules of a source, and the length of their text.
fn compile(acl: &AclTables, source: &RuleSource) -> (AclRules, usize) {
    let mut rules = AclRules::default();
    match source {
        RuleSource::Policy { id, .. } => {
            let text = acl.policy(*id).map_or("", |row| &row.policy.rules);
            rules = AclRules::of_stored(text);
            // Its text is from before there were intentions.
            if *id == MANAGEMENT {
                rules.join(&AclRules::beginning(AclResource::Intention, "", AccessLevel::Write));
            }
            return (rules, text.len());
        }
        RuleSource::ReadOtherProtocols => {
            rules.join(&AclRules::beginning(AclResource::EtcdKey, "", AccessLevel::Read));
            rules.join(&AclRules::beginning(AclResource::Znode, "", AccessLevel::Read));
        }
        RuleSource::Service(name) => {
            rules.join(&AclRules::one(AclResource::Service, name, AccessLevel::Write));
            rules.join(&AclRules::one(AclResource::Service, &format!("{name}-sidecar-proxy"), AccessLevel::Write));
            rules.join(&AclRules::beginning(AclResource::Service, "", AccessLevel::Read));
            rules.join(&AclRules::beginning(AclResource::Node, "", AccessLevel::Read));
        }
        RuleSource::Node(name) => {
            rules.join(&AclRules::one(AclResource::Node, name, AccessLevel::Write));
            rules.join(&AclRules::beginning(AclResource::Service, "", AccessLevel::Read));
        }
        RuleSource::Template { template, name } => {
            let policy = TemplatedPolicy { template: template.clone(), name: name.clone(), datacenters: Vec::new() };
            rules = policy.rules().unwrap_or_default();
        }
    }
    (rules, 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::acl::{AclChange, AclPolicy, ServiceIdentity};
    use crate::state::{Command, CommandEntry, LogTime, State};

    #[test]
    fn tokens_share_their_rules_until_one_of_their_policies_changes() {
        let (compiled, mut state) = (CompiledRulesCache::default(), State::default());
        let mut set = |number, new, rules: &str| {
            let policy = AclPolicy { name: format!("p{number}"), rules: rules.into(), ..AclPolicy::default() };
            let command = Command::Acl(AclChange::SetPolicy { id: Uuid::from_u128(number), new, policy }.into());
            state.apply(1, &CommandEntry::new(LogTime(1), command), &mut Vec::new());
            let grants = AclGrants { policies: vec![Uuid::from_u128(10)], ..AclGrants::default() };
            compiled.rules(state.acl(), Uuid::from_u128(number), &grants, "dc1")
        };
        let first = set(10, true, r#"operator = "read""#);
        assert!(Arc::ptr_eq(&first.0, &set(11, true, "").0));
        assert_eq!(first.about(AclResource::Operator, b""), Some(AccessLevel::Read));
        assert_eq!(set(10, false, r#"operator = "deny""#).about(AclResource::Operator, b""), Some(AccessLevel::Deny));
    }

    #[test]
    fn tokens_with_identities_of_their_own_share_large_policies_and_many_small_ones() {
        for (policies, rules) in [(2, 200), (100, 4)] {
            let (compiled, mut state) = (CompiledRulesCache::default(), State::default());
            let ids = Vec::from_iter((10..10 + policies).map(Uuid::from_u128));
            for id in &ids {
                let rules = (0..rules).map(|rule| format!("key \"{id}/{rule}\" {{ policy = \"read\" }}\n")).collect();
                let policy = AclPolicy { name: id.to_string(), rules, ..AclPolicy::default() };
                let command = Command::Acl(AclChange::SetPolicy { id: *id, new: true, policy }.into());
                state.apply(1, &CommandEntry::new(LogTime(1), command), &mut Vec::new());
            }
            let [web, db] = ["web", "db"].map(|name| {
                let services = vec![ServiceIdentity { name: name.into(), datacenters: Vec::new() }];
                let grants = AclGrants { policies: ids.clone(), services, ..AclGrants::default() };
                compiled.rules(state.acl(), Uuid::nil(), &grants, "dc1")
            });
            let own = web.0.iter().filter(|layer| !db.0.iter().any(|other| Arc::ptr_eq(layer, other)));
            assert!(own.map(|layer| layer.footprint()).sum::<usize>() < 500, "with {policies} policies");
            assert_eq!(web.about(AclResource::Key, format!("{}/3", ids[1]).as_bytes()), Some(AccessLevel::Read));
            let access = [&web, &db].map(|rules| rules.about(AclResource::Service, b"web"));
            assert_eq!(access, [Some(AccessLevel::Write), Some(AccessLevel::Read)]);
        }
    }

    #[test]
    fn the_cache_keeps_its_bound() {
        let mut cache = RulesCacheState::default();
        for name in ["b", "c", "a", "d", "d"] {
            cache.insert(
                &[RuleSource::Node(name.into())],
                CachedRules { layers: RuleLayers::default(), bytes: COMPILED_RULES_BYTES / 3 },
            );
        }
        assert!(cache.rules.len() <= 3 && cache.bytes == cache.rules.len() * (COMPILED_RULES_BYTES / 3));
    }
}
