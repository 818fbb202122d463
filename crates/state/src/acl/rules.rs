//! Combines the rules of policies, and finds the rule for a name.
//!
//! A rule gives access to one name (`key "a"`), to all names with a prefix (`key_prefix "a/"`), or to a resource
//! without names (`operator = "read"`). The rule for the exact name wins, then the one with the longest prefix.
//!
//! Start with [`Rules::parse`].

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use serde::{Deserialize, Serialize};

use super::policy::Policy;
use super::{Access, Resource};
use crate::hcl;

/// The rules of one or more policies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules(BTreeMap<Resource, Section>);

/// The rules about one resource.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Section {
    /// For a resource without names.
    whole: Option<Access>,
    names: BTreeMap<Vec<u8>, Access>,
    beginnings: BTreeMap<Vec<u8>, Access>,
}

impl Rules {
    /// Parses a policy in HCL or JSON. For a policy of the state, use [`Rules::of_stored`].
    ///
    /// # Errors
    /// A part of the text is no valid rule.
    pub fn parse(text: &str) -> Result<Rules, String> {
        let Policy { rules, error } = Policy::read(&hcl::document(text)?);
        error.map_or(Ok(rules), Err)
    }

    /// A rule for one name. For a resource without names it is empty.
    pub fn one(resource: Resource, name: &str, access: Access) -> Rules {
        let mut rules = Rules::default();
        rules.add(resource, |section| match resource.has_names() {
            true => {
                section.names.insert(name.into(), access);
            }
            false => section.whole = Some(access),
        });
        rules
    }

    /// A rule for all names with a prefix.
    pub fn beginning(resource: Resource, beginning: &str, access: Access) -> Rules {
        let mut rules = Rules::default();
        rules.add(resource, |section| {
            section.beginnings.insert(beginning.into(), access);
        });
        rules
    }

    /// Adds the rules of another policy. `Access::merge` combines rules for the same name.
    pub fn join(&mut self, other: &Rules) {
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
    pub fn about(&self, resource: Resource, name: &[u8]) -> Option<Access> {
        let section = self.0.get(&resource)?;
        section.whole.or_else(|| section.names.get(name).copied()).or_else(|| section.longest(name))
    }

    /// The lowest access to any possible name with a prefix. `otherwise` counts where no rule matches.
    pub fn least_below(&self, resource: Resource, beginning: &[u8], otherwise: Access) -> Access {
        let Some(section) = self.0.get(&resource) else { return otherwise };
        let below = |rules: &BTreeMap<Vec<u8>, Access>| {
            let from = rules.range::<[u8], _>((Included(beginning), Unbounded));
            from.take_while(|(name, _)| name.starts_with(beginning)).map(|(_, access)| *access).min()
        };
        let own = section.longest(beginning).unwrap_or(otherwise);
        [below(&section.names), below(&section.beginnings)].into_iter().flatten().fold(own, Access::min)
    }

    /// Only the deny rules.
    pub(super) fn denials(mut self) -> Rules {
        self.0.retain(|_, section| {
            section.whole.take_if(|access| *access != Access::Deny);
            section.names.retain(|_, access| *access == Access::Deny);
            section.beginnings.retain(|_, access| *access == Access::Deny);
            *section != Section::default()
        });
        self
    }

    /// Names the first rule that `other` lacks, or has with another level.
    pub(super) fn first_not_in(&self, other: &Rules) -> Option<String> {
        let empty = Section::default();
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

    fn add(&mut self, resource: Resource, change: impl FnOnce(&mut Section)) {
        change(self.0.entry(resource).or_default());
    }
}

impl Section {
    /// The rule with the longest prefix of a name. The last rule that sorts before the name shows how long its prefix
    /// can be at most. So only few rules are compared, even for a long name.
    fn longest(&self, name: &[u8]) -> Option<Access> {
        let mut end = name.len();
        loop {
            let (found, access) = self.beginnings.range::<[u8], _>((Unbounded, Included(&name[..end]))).next_back()?;
            let common = found.iter().zip(name).take_while(|(one, other)| one == other).count();
            if common == found.len() {
                return Some(*access);
            }
            end = common;
        }
    }
}

fn merge(there: &mut Option<Access>, access: Access) {
    there.get_or_insert(access).merge(access);
}
