//! Authorizes the rows of a catalog list, with one decision for each run of rows that have the same name.
//!
//! Instances and checks are ordered by node, and most lists have one service. A search of the rules for each row would cost
//! more than the list's filter.

use crate::acl::Authorizer;
use crate::state::catalog::{CheckRow, ServiceRow};

/// For one pass over a list. The authorizer still notes that it hides rows, at the first row of a run.
pub(super) struct RowAuthorizer<'a> {
    authorizer: &'a Authorizer,
    node: LastAclDecision<'a>,
    service: LastAclDecision<'a>,
}

#[derive(Default)]
struct LastAclDecision<'a>(Option<(&'a str, bool)>);

impl<'a> LastAclDecision<'a> {
    fn allows(&mut self, name: &'a str, decide: impl FnOnce(&str) -> bool) -> bool {
        match self.0 {
            Some((last, is_allowed)) if last == name => is_allowed,
            _ => self.0.insert((name, decide(name))).1,
        }
    }
}

impl<'a> RowAuthorizer<'a> {
    pub fn new(authorizer: &'a Authorizer) -> Self {
        RowAuthorizer { authorizer, node: LastAclDecision::default(), service: LastAclDecision::default() }
    }

    /// The same as [`Authorizer::instance`].
    pub fn instance(&mut self, row: &'a ServiceRow) -> bool {
        self.authorizer.is_open() || (self.node(&row.node_name) && self.service(&row.service.name))
    }

    /// The same as [`Authorizer::check`].
    pub fn check(&mut self, row: &'a CheckRow) -> bool {
        let service = &row.check.service_name;
        self.authorizer.is_open() || (self.node(&row.node_name) && (service.is_empty() || self.service(service)))
    }

    fn node(&mut self, name: &'a str) -> bool {
        self.node.allows(name, |name| self.authorizer.node(name))
    }

    fn service(&mut self, name: &'a str) -> bool {
        self.service.allows(name, |name| self.authorizer.service(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::{AccessLevel, AclRules, FilteredByAclFlag, Permissions, TokenBearer};
    use crate::state::catalog::{Check, Service};

    #[test]
    fn a_run_of_one_name_takes_one_decision() {
        let (mut last, mut decided) = (LastAclDecision::default(), String::new());
        for name in ["a", "a", "a", "A", "A", "a"] {
            let is_allowed = last.allows(name, |name| {
                decided.push_str(name);
                name == "a"
            });
            assert_eq!(is_allowed, name == "a");
        }
        assert_eq!(decided, "aAa");
    }

    #[test]
    fn any_two_rows_are_authorized_as_each_is_alone() {
        let rules = AclRules::parse("node \"a\" { policy = \"read\" }\nservice \"b\" { policy = \"read\" }").unwrap();
        let permissions = Permissions::new(TokenBearer::Anonymous, rules, AccessLevel::Deny);
        let mut rows = Vec::new();
        for node in ["a", "A", "b"] {
            for name in ["", "a", "b", "B"] {
                let service = Service { name: name.into(), ..Service::default() };
                let check = Check { service_name: name.into(), ..Check::default() };
                rows.push((
                    ServiceRow { service, node_name: node.into(), create_index: 1, modify_index: 1 },
                    CheckRow { check, node_name: node.into(), create_index: 1, modify_index: 1 },
                ));
            }
        }
        for first in &rows {
            for second in &rows {
                let (filtered, expected) = (FilteredByAclFlag::default(), FilteredByAclFlag::default());
                let authorizer = Authorizer::new(permissions.clone(), filtered.clone());
                let alone = Authorizer::new(permissions.clone(), expected.clone());
                let mut visible = RowAuthorizer::new(&authorizer);
                for (instance, check) in [first, second] {
                    assert_eq!((visible.check(check), filtered.get()), (alone.check(check), expected.get()));
                    assert_eq!(visible.instance(instance), alone.instance(instance));
                    assert_eq!(filtered.get(), expected.get());
                }
            }
        }
    }
}
