//! Compiles the rules of a token once for all tokens with the same sources.
//!
//! The sources name each policy with the index of its last change. So a change needs no invalidation: it gives other
//! sources, and only to the tokens that it concerns.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_base::internal::expensive_check;
use uuid::Uuid;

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
    /// With their sizes.
    rules: BTreeMap<Vec<Source>, (Arc<Rules>, usize)>,
    bytes: usize,
    /// Only the simulator counts them.
    lookups: u64,
}

impl Compiled {
    /// The rules of a token in a datacenter.
    pub fn rules(&self, acl: &Acl, accessor: Uuid, grants: &Grants, datacenter: &str) -> Arc<Rules> {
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

    /// A small cache stays, because every request would have to fill it again.
    pub fn shed(&self) {
        let mut cache = self.lock();
        let dropped = (cache.bytes > limits::KEPT_COMPILED_RULES).then(|| std::mem::take(&mut *cache));
        drop(cache);
        drop(dropped);
    }

    fn lock(&self) -> MutexGuard<'_, Cache> {
        self.0.locked()
    }

    /// Compiles without the lock, because a large policy takes long.
    fn of(&self, acl: &Acl, sources: &[Source]) -> (Arc<Rules>, usize) {
        if let Some(cached) = self.lock().rules.get(sources) {
            return cached.clone();
        }
        let (mut rules, mut size) = (Rules::default(), OVERHEAD);
        for source in sources {
            let (part, bytes) = match source {
                Source::Policy { .. } if sources.len() > 1 => self.of(acl, std::slice::from_ref(source)),
                // A manager may write where no rule matches, and these rules would match everywhere.
                Source::ReadOtherProtocols if rules.about(Resource::Acl, b"") == Some(Access::Write) => continue,
                _ => compile(acl, source),
            };
            rules.join(&part);
            size += bytes;
        }
        self.lock().insert(sources, (rules.into(), size))
    }
}

impl Cache {
    fn insert(&mut self, sources: &[Source], new: (Arc<Rules>, usize)) -> (Arc<Rules>, usize) {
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
fn compile(acl: &Acl, source: &Source) -> (Arc<Rules>, usize) {
    let mut rules = Rules::default();
    match source {
        Source::Policy { id, .. } => {
            let text = acl.policy(*id).map_or("", |row| &row.policy.rules);
            rules = Rules::of_stored(text);
            // Its text is from before there were intentions.
            if *id == MANAGEMENT {
                rules.join(&Rules::beginning(Resource::Intention, "", Access::Write));
            }
            return (rules.into(), text.len());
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
    (rules.into(), 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::acl::{Change, Policy};
    use crate::state::{Command, Entry, LogTime, State};

    #[test]
    fn tokens_share_their_rules_until_one_of_their_policies_changes() {
        let (compiled, mut state) = (Compiled::default(), State::default());
        let mut set = |number, new, rules: &str| {
            let policy = Policy { name: format!("p{number}"), rules: rules.into(), ..Policy::default() };
            let command = Command::Acl(Change::SetPolicy { id: Uuid::from_u128(number), new, policy }.into());
            state.apply(1, &Entry { time: LogTime(1), request: None, command, rights: None }, &mut Vec::new());
            let grants = Grants { policies: vec![Uuid::from_u128(10)], ..Grants::default() };
            compiled.rules(state.acl(), Uuid::from_u128(number), &grants, "dc1")
        };
        let first = set(10, true, r#"operator = "read""#);
        assert!(Arc::ptr_eq(&first, &set(11, true, "")));
        assert_eq!(first.about(Resource::Operator, b""), Some(Access::Read));
        assert_eq!(set(10, false, r#"operator = "deny""#).about(Resource::Operator, b""), Some(Access::Deny));
    }

    #[test]
    fn the_cache_keeps_its_bound() {
        let mut cache = Cache::default();
        for name in ["b", "c", "a", "d", "d"] {
            cache.insert(&[Source::Node(name.into())], (Arc::default(), limits::COMPILED_RULES_BYTES / 3));
        }
        assert!(cache.rules.len() <= 3 && cache.bytes == cache.rules.len() * (limits::COMPILED_RULES_BYTES / 3));
    }
}
