//! Parses and combines the rules of policies. `layers.rs` finds the rule for a name.
//!
//! A rule gives access to one name (`key "a"`), to all names with a prefix (`key_prefix "a/"`), or to a resource
//! without names (`operator = "read"`). The rule for the exact name wins, then the one with the longest prefix.
//!
//! Start with [`AclRules::parse`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::layers::RuleLayers;
use super::policy::ParsedPolicy;
use super::{AccessLevel, AclResource};
use crate::hcl::{self, HclNode};
use crate::limits::MAX_POLICY;

/// The memory of a rule besides its name, roughly.
const RULE_OVERHEAD: usize = 64;

/// The rules of one or more policies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclRules(BTreeMap<AclResource, ResourceRules>);

/// The rules about one resource.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ResourceRules {
    /// For a resource without names.
    whole: Option<AccessLevel>,
    pub names: BTreeMap<Vec<u8>, AccessLevel>,
    pub beginnings: BTreeMap<Vec<u8>, AccessLevel>,
}

impl AclRules {
    /// Parses a policy in HCL or JSON. For a policy of the state, use [`AclRules::of_stored`].
    ///
    /// # Errors
    /// A part of the text is no valid rule.
    pub fn parse(text: &str) -> Result<AclRules, String> {
        let ParsedPolicy { rules, error } = ParsedPolicy::read(&hcl::document(text)?);
        error.map_or(Ok(rules), Err)
    }

    /// A rule for one name. For a resource without names it is empty.
    pub fn one(resource: AclResource, name: &str, access: AccessLevel) -> AclRules {
        let mut rules = AclRules::default();
        rules.add(resource, |section| match resource.has_names() {
            true => {
                section.names.insert(name.into(), access);
            }
            false => section.whole = Some(access),
        });
        rules
    }

    /// A rule for all names with a prefix.
    pub fn beginning(resource: AclResource, beginning: &str, access: AccessLevel) -> AclRules {
        let mut rules = AclRules::default();
        rules.add(resource, |section| {
            section.beginnings.insert(beginning.into(), access);
        });
        rules
    }

    /// Adds the rules of another policy. `AccessLevel::merge` combines rules for the same name.
    pub fn join(&mut self, other: &AclRules) {
        for (resource, more) in &other.0 {
            self.add(*resource, |section| {
                if let Some(access) = more.whole {
                    merge(&mut section.whole, access);
                }
                for (name, access) in &more.names {
                    section.names.entry(name.clone()).or_insert(*access).merge(*access);
                }
                for (beginning, access) in &more.beginnings {
                    section.beginnings.entry(beginning.clone()).or_insert(*access).merge(*access);
                }
            });
        }
    }

    /// The access to a name. `None` if no rule matches.
    pub fn about(&self, resource: AclResource, name: &[u8]) -> Option<AccessLevel> {
        RuleLayers([self]).about(resource, name)
    }

    /// About how much memory they take.
    pub(super) fn footprint(&self) -> usize {
        let names = self.0.values().flat_map(|section| section.names.keys().chain(section.beginnings.keys()));
        names.map(|name| RULE_OVERHEAD + name.len()).sum()
    }

    pub(super) fn section(&self, resource: AclResource) -> Option<&ResourceRules> {
        self.0.get(&resource)
    }

    pub(super) fn without(mut self, resource: AclResource) -> AclRules {
        self.0.remove(&resource);
        self
    }

    /// The rules about [`AclResource::ALL`], and the others.
    pub(super) fn split_mesh(self) -> (AclRules, AclRules) {
        let (old, mesh) = self.0.into_iter().partition(|(resource, _)| AclResource::ALL.contains(resource));
        (AclRules(old), AclRules(mesh))
    }

    /// The lowest access to any possible name with a prefix. `otherwise` counts where no rule matches.
    pub fn least_below(&self, resource: AclResource, beginning: &[u8], otherwise: AccessLevel) -> AccessLevel {
        RuleLayers([self]).least_below(resource, beginning, otherwise)
    }

    /// Only the deny rules.
    pub(super) fn denials(mut self) -> AclRules {
        self.0.retain(|_, section| {
            section.whole.take_if(|access| *access != AccessLevel::Deny);
            section.names.retain(|_, access| *access == AccessLevel::Deny);
            section.beginnings.retain(|_, access| *access == AccessLevel::Deny);
            *section != ResourceRules::default()
        });
        self
    }

    /// Parses a policy as Consul does, where the last of a repeated level counts.
    pub(crate) fn of_consul(text: &str) -> Result<AclRules, String> {
        fn keep_last(node: &mut HclNode) {
            match node {
                HclNode::Scalar(_) => {}
                HclNode::List(list) => list.iter_mut().for_each(keep_last),
                HclNode::Object(entries) => {
                    let mut seen = BTreeSet::new();
                    entries.reverse();
                    entries.retain(|(key, node)| node.scalar().is_none() || seen.insert(key.to_ascii_lowercase()));
                    entries.iter_mut().for_each(|(_, node)| keep_last(node));
                }
            }
        }
        let mut document = hcl::document(text)?;
        keep_last(&mut document);
        let ParsedPolicy { rules, error } = ParsedPolicy::read(&document);
        error.map_or(Ok(rules), Err)
    }

    /// What these rules mean in a token from before Consul 1.4: each name is a prefix, and later kinds do not count.
    pub(crate) fn of_legacy_token(mut self) -> AclRules {
        self.0.retain(|resource, section| {
            section.beginnings = std::mem::take(&mut section.names);
            let is_later = matches!(
                resource,
                AclResource::Acl | AclResource::Mesh | AclResource::EtcdKey | AclResource::Znode | AclResource::Metric
            );
            !is_later && *section != ResourceRules::default()
        });
        self
    }

    /// A policy in JSON that has the rules of a parsed one, and that all releases read alike.
    pub(crate) fn to_text(&self) -> String {
        let mut policy = json!({});
        for (resource, section) in &self.0 {
            let (word, field) = match resource {
                AclResource::Intention => (AclResource::Service.name(), "intentions"),
                other => (other.name(), "policy"),
            };
            if let Some(access) = section.whole {
                policy[word] = access.name().into();
            }
            for (word, rules) in [(word.to_string(), &section.names), (format!("{word}_prefix"), &section.beginnings)] {
                for (name, access) in rules {
                    policy[&word][&*String::from_utf8_lossy(name)][field] = access.name().into();
                }
            }
        }
        // Indented, unless that would exceed the size of a policy.
        Some(format!("{policy:#}")).filter(|text| text.len() <= MAX_POLICY).unwrap_or_else(|| policy.to_string())
    }

    /// Names the first rule that `other` lacks, or has with another level.
    pub(super) fn first_not_in(&self, other: &AclRules) -> Option<String> {
        let empty = ResourceRules::default();
        self.0.iter().find_map(|(resource, ours)| {
            let (word, theirs) = (resource.name(), other.0.get(resource).unwrap_or(&empty));
            if ours.whole.is_some() && ours.whole != theirs.whole {
                return Some(word.into());
            }
            let tables = [("", &ours.names, &theirs.names), ("_prefix", &ours.beginnings, &theirs.beginnings)];
            tables.into_iter().find_map(|(suffix, ours, theirs)| {
                let (name, _) = ours.iter().find(|(name, access)| theirs.get(*name) != Some(*access))?;
                Some(format!("{word}{suffix} {:?}", String::from_utf8_lossy(name)))
            })
        })
    }

    fn add(&mut self, resource: AclResource, change: impl FnOnce(&mut ResourceRules)) {
        change(self.0.entry(resource).or_default());
    }
}

/// How exactly a rule matches a name, and its level.
pub(super) type RuleMatch = (usize, AccessLevel);

impl ResourceRules {
    /// The rule for exactly this name.
    pub fn exact(&self, name: &[u8]) -> Option<AccessLevel> {
        self.whole.or_else(|| self.names.get(name).copied())
    }

    /// The rule with the longest prefix of a name. The last rule that sorts before the name shows how long its prefix
    /// can be at most. So only few rules are compared, even for a long name.
    pub fn longest(&self, name: &[u8]) -> Option<RuleMatch> {
        let mut end = name.len();
        loop {
            let (beginning, access) =
                self.beginnings.range::<[u8], _>((Unbounded, Included(&name[..end]))).next_back()?;
            let common = beginning.iter().zip(name).take_while(|(one, other)| one == other).count();
            if common == beginning.len() {
                return Some((common, *access));
            }
            end = common;
        }
    }
}

fn merge(there: &mut Option<AccessLevel>, access: AccessLevel) {
    there.get_or_insert(access).merge(access);
}
