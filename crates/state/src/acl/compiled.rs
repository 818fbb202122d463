//! Compiles the rules of a token once for all tokens with the same sources, and a large policy once for all its tokens.
//!
//! The sources name each policy with the index of its last change. So a change needs no invalidation: it gives other
//! sources, and only to the tokens that it concerns.

use std::collections::BTreeMap;
use std::slice;
use std::sync::Arc;

use quorate_base::probe::expensive_check;
use uuid::Uuid;

use super::layers::Layers;
use super::{Access, Resource, Rules};
use crate::limits;
use crate::state::Acl;
use crate::state::acl::{Grants, MANAGEMENT, Owner, READ_ONLY, TemplatedPolicy};
use crate::sync::{Mutex, MutexExt, MutexGuard};

/// One thing that gives rules.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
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
pub(super) struct Compiled(Mutex<Cache>);

#[derive(Debug, Default)]
struct Cache {
    /// With the sizes of the rules that no other entry counts.
    rules: BTreeMap<Vec<Source>, (Layers, usize)>,
    bytes: usize,
    /// Only the simulator counts them.
    lookups: u64,
}

impl Compiled {
    /// The rules of a token in a datacenter.
    pub fn rules(&self, acl: &Acl, accessor: Uuid, grants: &Grants, datacenter: &str) -> Layers {
        let mut sources = Vec::new();
        gather(acl, Owner::Token(accessor), grants, datacenter, &mut sources);
        sources.sort_unstable();
        sources.dedup();
        let (rules, _) = self.of(acl, &sources);
        expensive_check(|| {
            self.lock().lookups += 1;
            if self.lock().lookups.is_multiple_of(CHECKED_EVERY) {
                debug_assert!(rules == Compiled::default().of(acl, &sources).0, "A1: the cached rules are outdated");
            }
        });
        rules
    }

    /// A small cache stays, because every request would have to fill it again. So do the policies that requests are using,
    /// because the next request would make a second copy.
    pub fn shed(&self) {
        let mut cache = self.lock();
        if cache.bytes <= limits::KEPT_COMPILED_RULES {
            return;
        }
        let dropped = std::mem::take(&mut *cache);
        drop(cache);
        // The entries that only refer to a policy are freed first.
        let policies = Vec::from_iter(dropped.rules.into_iter().filter(|(sources, _)| sources.len() == 1));
        for (sources, entry) in policies {
            if entry.0.0.iter().any(|rules| Arc::strong_count(rules) > 1) {
                self.lock().insert(&sources, entry);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Cache> {
        self.0.locked()
    }

    /// Compiles without the lock, because a large policy takes long.
    fn of(&self, acl: &Acl, sources: &[Source]) -> (Layers, usize) {
        if let Some(cached) = self.lock().rules.get(sources) {
            return cached.clone();
        }
        let is_shared = |sources: &[Source]| text_length(acl, sources) >= limits::SHARED_RULES;
        let (mut layers, mut copied) = (Vec::new(), sources.to_vec());
        // Each large policy is a layer.
        if sources.len() > 1 {
            for large in copied.extract_if(.., |source| is_shared(slice::from_ref(source))) {
                layers.extend_from_slice(&self.of(acl, &[large]).0.0);
            }
        }
        // So are many small policies together, because the tokens of a role differ mostly in their identities.
        let policies = copied.partition_point(|source| matches!(source, Source::Policy { .. }));
        if policies < sources.len() && is_shared(&copied[..policies]) {
            layers.extend_from_slice(&self.of(acl, copied.drain(..policies).as_slice()).0.0);
        }
        // The last layer has a copy of the rest.
        let (mut own, mut size) = (Rules::default(), OVERHEAD);
        for source in &copied {
            // A manager may write where no rule matches, and these rules would match everywhere.
            if *source == Source::ReadOtherProtocols && is_manager(layers.iter().map(Arc::as_ref).chain([&own])) {
                continue;
            }
            match source {
                Source::Policy { .. } if sources.len() > 1 => {
                    let (policy, bytes) = self.of(acl, slice::from_ref(source));
                    policy.0.iter().for_each(|rules| own.join(rules));
                    size += bytes;
                }
                _ => {
                    let (rules, bytes) = compile(acl, source);
                    own.join(&rules);
                    size += bytes;
                }
            }
        }
        layers.push(own.into());
        self.lock().insert(sources, (Layers(layers.into()), size))
    }
}

fn text_length(acl: &Acl, sources: &[Source]) -> usize {
    let length = |source: &Source| match source {
        Source::Policy { id, .. } => acl.policy(*id).map_or(0, |row| row.policy.rules.len()),
        _ => 0,
    };
    sources.iter().map(length).sum()
}

fn is_manager<'a>(layers: impl Iterator<Item = &'a Rules>) -> bool {
    let levels = Vec::from_iter(layers.filter_map(|rules| rules.about(Resource::Acl, b"")));
    levels.contains(&Access::Write) && !levels.contains(&Access::Deny)
}

impl Cache {
    fn insert(&mut self, sources: &[Source], new: (Layers, usize)) -> (Layers, usize) {
        expensive_check(|| {
            debug_assert_eq!(
                self.bytes,
                self.rules.values().map(|(_, size)| size).sum::<usize>(),
                "the cached rules are miscounted"
            );
        });
        while self.bytes + new.1 > limits::COMPILED_RULES_BYTES {
            // The neighbour is as good as a random choice, so a cache that is a little too small still serves most.
            let next = self.rules.range(sources.to_vec()..).next().or(self.rules.first_key_value());
            let Some(evicted) = next.map(|(key, _)| key.clone()) else { break };
            self.bytes -= self.rules.remove(&evicted).map_or(0, |(_, size)| size);
        }
        let add = || {
            self.bytes += new.1;
            new
        };
        self.rules.entry(sources.to_vec()).or_insert_with(add).clone()
    }
}

/// Adds the sources of a token or a role.
fn gather(acl: &Acl, owner: Owner, grants: &Grants, datacenter: &str, sources: &mut Vec<Source>) {
    let here = |datacenters: &[String]| datacenters.is_empty() || datacenters.iter().any(|own| own == datacenter);
    for (id, row) in grants.policies.iter().filter_map(|id| Some((*id, acl.policy(*id)?))) {
        sources.extend(here(&row.policy.datacenters).then_some(Source::Policy { id, modify_index: row.modify_index }));
        sources.extend((id == READ_ONLY && here(&row.policy.datacenters)).then_some(Source::ReadOtherProtocols));
    }
    let services = grants.services.iter().filter(|service| here(&service.datacenters));
    sources.extend(services.map(|service| Source::Service(service.name.clone())));
    let nodes = grants.nodes.iter().filter(|node| node.datacenter == datacenter);
    sources.extend(nodes.map(|node| Source::Node(node.name.clone())));
    let templates = acl.extension(owner).into_iter().flat_map(|extension| &extension.templates);
    for TemplatedPolicy { template, name, .. } in templates.filter(|templated| here(&templated.datacenters)) {
        sources.push(Source::Template { template: template.clone(), name: name.clone() });
    }
    for (id, row) in grants.roles.iter().filter_map(|id| Some((*id, acl.role(*id)?))) {
        gather(acl, Owner::Role(id), &row.role.grants, datacenter, sources);
    }
}

/// The rules of a source, and the length of their text.
fn compile(acl: &Acl, source: &Source) -> (Rules, usize) {
    let mut rules = Rules::default();
    match source {
        Source::Policy { id, .. } => {
            let text = acl.policy(*id).map_or("", |row| &row.policy.rules);
            rules = Rules::of_stored(text);
            // Its text is from before there were intentions.
            if *id == MANAGEMENT {
                rules.join(&Rules::beginning(Resource::Intention, "", Access::Write));
            }
            return (rules, text.len());
        }
        Source::ReadOtherProtocols => {
            rules.join(&Rules::beginning(Resource::EtcdKey, "", Access::Read));
            rules.join(&Rules::beginning(Resource::Znode, "", Access::Read));
        }
        Source::Service(name) => {
            rules.join(&Rules::one(Resource::Service, name, Access::Write));
            rules.join(&Rules::one(Resource::Service, &format!("{name}-sidecar-proxy"), Access::Write));
            rules.join(&Rules::beginning(Resource::Service, "", Access::Read));
            rules.join(&Rules::beginning(Resource::Node, "", Access::Read));
        }
        Source::Node(name) => {
            rules.join(&Rules::one(Resource::Node, name, Access::Write));
            rules.join(&Rules::beginning(Resource::Service, "", Access::Read));
        }
        Source::Template { template, name } => {
            let policy = TemplatedPolicy { template: template.clone(), name: name.clone(), datacenters: Vec::new() };
            rules = policy.rules().unwrap_or_default();
        }
    }
    (rules, 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::acl::{Change, Policy, ServiceIdentity};
    use crate::state::{Command, Entry, LogTime, State};

    #[test]
    fn tokens_share_their_rules_until_one_of_their_policies_changes() {
        let (compiled, mut state) = (Compiled::default(), State::default());
        let mut set = |number, new, rules: &str| {
            let policy = Policy { name: format!("p{number}"), rules: rules.into(), ..Policy::default() };
            let command = Command::Acl(Change::SetPolicy { id: Uuid::from_u128(number), new, policy }.into());
            state.apply(1, &Entry::new(LogTime(1), command), &mut Vec::new());
            let grants = Grants { policies: vec![Uuid::from_u128(10)], ..Grants::default() };
            compiled.rules(state.acl(), Uuid::from_u128(number), &grants, "dc1")
        };
        let first = set(10, true, r#"operator = "read""#);
        assert!(Arc::ptr_eq(&first.0, &set(11, true, "").0));
        assert_eq!(first.about(Resource::Operator, b""), Some(Access::Read));
        assert_eq!(set(10, false, r#"operator = "deny""#).about(Resource::Operator, b""), Some(Access::Deny));
    }

    #[test]
    fn tokens_with_identities_of_their_own_share_large_policies_and_many_small_ones() {
        for (policies, rules) in [(2, 200), (100, 4)] {
            let (compiled, mut state) = (Compiled::default(), State::default());
            let ids = Vec::from_iter((10..10 + policies).map(Uuid::from_u128));
            for id in &ids {
                let rules = (0..rules).map(|rule| format!("key \"{id}/{rule}\" {{ policy = \"read\" }}\n")).collect();
                let policy = Policy { name: id.to_string(), rules, ..Policy::default() };
                let command = Command::Acl(Change::SetPolicy { id: *id, new: true, policy }.into());
                state.apply(1, &Entry::new(LogTime(1), command), &mut Vec::new());
            }
            let [web, db] = ["web", "db"].map(|name| {
                let services = vec![ServiceIdentity { name: name.into(), datacenters: Vec::new() }];
                let grants = Grants { policies: ids.clone(), services, ..Grants::default() };
                compiled.rules(state.acl(), Uuid::nil(), &grants, "dc1")
            });
            let own = web.0.iter().filter(|layer| !db.0.iter().any(|other| Arc::ptr_eq(layer, other)));
            assert!(own.map(|layer| layer.footprint()).sum::<usize>() < 500, "with {policies} policies");
            assert_eq!(web.about(Resource::Key, format!("{}/3", ids[1]).as_bytes()), Some(Access::Read));
            let access = [&web, &db].map(|rules| rules.about(Resource::Service, b"web"));
            assert_eq!(access, [Some(Access::Write), Some(Access::Read)]);
        }
    }

    #[test]
    fn the_cache_keeps_its_bound() {
        let mut cache = Cache::default();
        for name in ["b", "c", "a", "d", "d"] {
            cache.insert(&[Source::Node(name.into())], (Layers::default(), limits::COMPILED_RULES_BYTES / 3));
        }
        assert!(cache.rules.len() <= 3 && cache.bytes == cache.rules.len() * (limits::COMPILED_RULES_BYTES / 3));
    }
}
