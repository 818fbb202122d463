//! The part of a token's permissions that decides which rows of a catalog list it sees.
//!
//! Tokens with an equal [`CatalogVisibility`] see the same rows in every state, so they can share a response. It
//! ignores the level of a rule, and the rules that change nothing. So all service identities have the visibility of a
//! manager.

use serde::Serialize;

use super::{AclResource, Permissions};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct CatalogVisibility {
    nodes: ReadableNames,
    services: ReadableNames,
}

/// The names of one resource that a token may read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct ReadableNames {
    pub default: bool,
    /// Each of these reverses what the shorter prefixes say.
    pub prefixes: Vec<Vec<u8>>,
    pub names: Vec<Vec<u8>>,
}

impl CatalogVisibility {
    /// For a list whose instances all belong to `service`, or else for any list.
    pub fn new(permissions: &Permissions, service: Option<&str>) -> CatalogVisibility {
        // The catalog ignores the case of a name, and rules do not.
        let can_match = |rule: &[u8]| {
            service.is_none_or(|name| name.as_bytes().get(..rule.len()).is_some_and(|it| it.eq_ignore_ascii_case(rule)))
        };
        CatalogVisibility {
            nodes: permissions.readable(AclResource::Node, &|_| true),
            services: permissions.readable(AclResource::Service, &can_match),
        }
    }

    /// The memory of its rules.
    pub fn bytes(&self) -> usize {
        let rules = [&self.nodes, &self.services].into_iter().flat_map(|it| it.prefixes.iter().chain(&it.names));
        rules.map(|rule| size_of::<Vec<u8>>() + rule.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::acl::{AccessLevel, AclRules, TokenBearer};

    #[test]
    fn rules_that_change_no_row_do_not_count() {
        let of = |rules: &str, service| {
            let rules = AclRules::parse(&format!("node_prefix \"\" {{ policy = \"read\" }}\n{rules}")).unwrap();
            CatalogVisibility::new(&Permissions::new(TokenBearer::Anonymous, rules, AccessLevel::Deny), service)
        };
        let identity = "service_prefix \"\" { policy = \"read\" }\nservice \"db\" { policy = \"write\" }";
        assert_eq!(of(identity, None), CatalogVisibility::new(&Permissions::everything(), None));
        let one = "service \"web\" { policy = \"read\" }";
        let two = "service \"web\" { policy = \"write\" }\nservice \"db\" { policy = \"write\" }";
        assert_eq!(of(one, Some("web")), of(two, Some("web")));
        assert_ne!(of(one, None), of(two, None));
    }

    #[test]
    fn tokens_with_one_visibility_read_the_same_names() {
        let all = ["", "a", "A", "ab", "Ab", "aB", "abc", "b"];
        for (service, names) in [(None, &all[..]), (Some("ab"), &all[3..6])] {
            let mut seen = BTreeMap::new();
            // Each digit to the base 3 chooses the level of one rule, or leaves the rule out.
            for choice in 0..3_usize.pow(8) {
                let level =
                    |digit| [None, Some(AccessLevel::Deny), Some(AccessLevel::Read)][choice / 3_usize.pow(digit) % 3];
                let mut rules = AclRules::default();
                for (digit, name) in (0..).zip(["", "a", "A", "ab", "a", "ab", "Ab"]) {
                    let rule = if digit < 4 { AclRules::beginning } else { AclRules::one };
                    rules
                        .join(&level(digit).map(|access| rule(AclResource::Service, name, access)).unwrap_or_default());
                }
                let permissions =
                    Permissions::new(TokenBearer::Anonymous, rules, level(7).unwrap_or(AccessLevel::Write));
                let read = Vec::from_iter(
                    names.iter().map(|it| permissions.allows(AclResource::Service, it, AccessLevel::Read)),
                );
                assert_eq!(
                    *seen.entry(CatalogVisibility::new(&permissions, service)).or_insert(read.clone()),
                    read,
                    "{permissions:?}"
                );
            }
        }
    }
}
