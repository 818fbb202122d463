//! Finds the rule for a name in several sets of rules, as if they were [joined](AclRules::join).
//!
//! Joining copies the rules. Thousands of tokens can have one large policy, so each keeps that policy as a *layer* that all of
//! them share.

use std::collections::BTreeSet;
use std::ops::Bound::{Included, Unbounded};
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::rules::{ResourceRules, RuleMatch};
use super::visibility::ReadableNames;
use super::{AccessLevel, AclResource, AclRules};
use crate::state::etcd::{KeyRange, RangeEnd};

/// A list of references to [`AclRules`]. The default type is that of a token. Cloning it copies a pointer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct RuleLayers<L = Arc<[Arc<AclRules>]>>(pub L);

impl From<AclRules> for RuleLayers {
    fn from(rules: AclRules) -> RuleLayers {
        RuleLayers([rules.into()].into())
    }
}

impl RuleLayers {
    /// A copy of all rules.
    pub fn joined(&self) -> AclRules {
        let mut all = AclRules::default();
        self.0.iter().for_each(|layer| all.join(layer));
        all
    }
}

/// Other nodes get the joined rules, except those about metrics: only servers use them, and a node of an older release
/// could not decode them.
impl Serialize for RuleLayers {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &*self.0 {
            [only] if only.section(AclResource::Metric).is_none() => only.serialize(serializer),
            _ => self.joined().without(AclResource::Metric).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for RuleLayers {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RuleLayers, D::Error> {
        AclRules::deserialize(deserializer).map(RuleLayers::from)
    }
}

/// The ways to keep the list.
pub(super) trait RuleLayerList {
    type Layer: Deref<Target = AclRules>;

    fn layers(&self) -> &[Self::Layer];
}

impl RuleLayerList for Arc<[Arc<AclRules>]> {
    type Layer = Arc<AclRules>;

    fn layers(&self) -> &[Arc<AclRules>] {
        self
    }
}

impl<'a> RuleLayerList for [&'a AclRules; 1] {
    type Layer = &'a AclRules;

    fn layers(&self) -> &[&'a AclRules] {
        self
    }
}

impl<L: RuleLayerList> RuleLayers<L> {
    /// The access to a name. `None` if no rule matches.
    pub fn about(&self, resource: AclResource, name: &[u8]) -> Option<AccessLevel> {
        let best = |resource| self.best(resource, name);
        match resource {
            AclResource::Intention => intention(best(AclResource::Intention), best(AclResource::Service)),
            AclResource::Mesh => {
                best(AclResource::Mesh).or_else(|| best(AclResource::Operator)).map(|(_, access)| access)
            }
            _ => best(resource).map(|(_, access)| access),
        }
    }

    /// The access to the intentions of the destination `*`. They apply to every service, so the permission to one
    /// service is enough to read them, and writing them needs the permission to all.
    pub fn about_all_intentions(&self, otherwise: AccessLevel) -> AccessLevel {
        let below = |prefix: &[u8]| {
            intention(self.longest(AclResource::Intention, prefix), self.longest(AclResource::Service, prefix))
        };
        // The access under each rule that can decide for some service.
        let mut all = vec![below(b"").unwrap_or(otherwise)];
        for section in self.sections(AclResource::Intention).chain(self.sections(AclResource::Service)) {
            all.extend(section.names.keys().filter_map(|name| self.about(AclResource::Intention, name)));
            all.extend(section.beginnings.keys().filter_map(|prefix| below(prefix)));
        }
        match all.iter().all(|access| *access == AccessLevel::Write) {
            true => AccessLevel::Write,
            false => all.into_iter().max().unwrap_or(otherwise).min(AccessLevel::Read),
        }
    }

    /// The lowest access to any possible name with a prefix. `otherwise` counts where no rule matches.
    pub fn least_below(&self, resource: AclResource, beginning: &[u8], otherwise: AccessLevel) -> AccessLevel {
        self.below(resource, beginning, otherwise).min().unwrap_or(otherwise)
    }

    /// The access of each rule that applies to a possible name with a prefix.
    pub fn below(
        &self,
        resource: AclResource,
        beginning: &[u8],
        otherwise: AccessLevel,
    ) -> impl Iterator<Item = AccessLevel> {
        let inherited = self.longest(resource, beginning).map_or(otherwise, |(_, access)| access);
        let tables = self.sections(resource).flat_map(|section| [(&section.names, true), (&section.beginnings, false)]);
        let inner = tables.flat_map(move |(rules, is_exact)| {
            let from = rules.range::<[u8], _>((Included(beginning), Unbounded));
            // Another layer can have a rule for the same name.
            from.take_while(move |(name, _)| name.starts_with(beginning)).filter_map(move |(name, _)| match is_exact {
                true => self.best(resource, name),
                false => self.longest(resource, name),
            })
        });
        [inherited].into_iter().chain(inner.map(|(_, access)| access))
    }

    /// The names at which the access can change: where a rule begins to apply, and where it no longer does.
    pub fn boundaries(&self, resource: AclResource) -> impl Iterator<Item = Vec<u8>> {
        self.sections(resource).flat_map(|section| {
            let names = section.names.keys().flat_map(|name| [name.clone(), [name, &[0][..]].concat()]);
            let ends = section.beginnings.keys().filter_map(|prefix| match KeyRange::prefix(prefix).end {
                RangeEnd::Before(end) => Some(end.as_bytes().to_vec()),
                _ => None,
            });
            names.chain(section.beginnings.keys().cloned()).chain(ends)
        })
    }

    /// The names that may be read, as a default and the prefixes and names that reverse it. Only rules whose name or
    /// prefix `counts` accepts are listed.
    pub fn readable(
        &self,
        resource: AclResource,
        otherwise: AccessLevel,
        counts: &dyn Fn(&[u8]) -> bool,
    ) -> ReadableNames {
        let may_read = |rule: Option<RuleMatch>| rule.map_or(otherwise, |(_, access)| access) >= AccessLevel::Read;
        let by_prefix = |name: &[u8]| may_read(self.longest(resource, name));
        let (mut prefixes, mut names) = (BTreeSet::new(), BTreeSet::new());
        for section in self.sections(resource) {
            // The rule for a prefix overrides those that are shorter by at least one byte.
            let overrides = |it: &[u8]| by_prefix(it) != by_prefix(&it[..it.len().saturating_sub(1)]);
            prefixes.extend(section.beginnings.keys().filter(|it| counts(it) && overrides(it)));
            let overrides = |it: &[u8]| may_read(self.best(resource, it)) != by_prefix(it);
            names.extend(section.names.keys().filter(|it| counts(it) && overrides(it)));
        }
        ReadableNames {
            default: by_prefix(b""),
            prefixes: prefixes.into_iter().cloned().collect(),
            names: names.into_iter().cloned().collect(),
        }
    }

    fn sections(&self, resource: AclResource) -> impl Iterator<Item = &ResourceRules> {
        self.0.layers().iter().filter_map(move |layer| layer.section(resource))
    }

    /// The rule that decides for a name: an exact one, or else that of the longest prefix. An exact rule gets the
    /// length `usize::MAX`, so that it beats every prefix.
    fn best(&self, resource: AclResource, name: &[u8]) -> Option<RuleMatch> {
        let exact = self.sections(resource).filter_map(|section| Some((usize::MAX, section.exact(name)?)));
        exact.reduce(closer).or_else(|| self.longest(resource, name))
    }

    fn longest(&self, resource: AclResource, name: &[u8]) -> Option<RuleMatch> {
        self.sections(resource).filter_map(|section| section.longest(name)).reduce(closer)
    }
}

/// The rule that matches more exactly. Each is the length of its match, and its access. Two of equal length are for the
/// same name, and are merged.
fn closer(mut one: RuleMatch, other: RuleMatch) -> RuleMatch {
    if one.0 == other.0 {
        one.1.merge(other.1);
    }
    if one.0 >= other.0 { one } else { other }
}

/// The access to intentions, from the best rule with `intentions` and the best rule about the service. The former
/// decides unless the latter matches more exactly. A rule about the service alone gives at most read access.
fn intention(explicit: Option<RuleMatch>, service: Option<RuleMatch>) -> Option<AccessLevel> {
    let explicit = explicit.filter(|(length, _)| service.is_none_or(|(other, _)| *length >= other));
    explicit.map(|(_, access)| access).or(service.map(|(_, access)| access.min(AccessLevel::Read)))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    const RESOURCES: [AclResource; 4] =
        [AclResource::Service, AclResource::Intention, AclResource::Operator, AclResource::Mesh];

    fn any_rules() -> impl Strategy<Value = Arc<AclRules>> {
        let levels = select(&[AccessLevel::Deny, AccessLevel::Read, AccessLevel::List, AccessLevel::Write][..]);
        vec((select(&RESOURCES[..]), "[ab]{0,2}", any::<bool>(), levels), 0..8).prop_map(|rules| {
            let mut all = AclRules::default();
            for (resource, name, is_prefix, access) in rules {
                let rule = if is_prefix && resource.has_names() { AclRules::beginning } else { AclRules::one };
                all.join(&rule(resource, &name, access));
            }
            all.into()
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn layers_allow_what_their_joined_rules_allow(layers in vec(any_rules(), 0..4), name in "[ab]{0,3}", is_open: bool) {
            let layers: RuleLayers = RuleLayers(layers.into());
            let (name, otherwise) = (name.as_bytes(), if is_open { AccessLevel::Write } else { AccessLevel::Deny });
            let findings = |rules: &RuleLayers| RESOURCES.map(|resource| (
                rules.about(resource, name),
                rules.about_all_intentions(otherwise),
                BTreeSet::from_iter(rules.below(resource, name, otherwise)),
                BTreeSet::from_iter(rules.boundaries(resource)),
                rules.readable(resource, otherwise, &|_| true),
            ));
            prop_assert_eq!(findings(&layers), findings(&layers.joined().into()));
        }
    }
}
