//! The health of instances, services and nodes, as people count it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::acl::Authorizer;
use crate::api::summary::{self as api, Health};
use crate::convert::to_api;
use crate::http::v1::visible::RowAuthorizer;
use crate::state::Catalog;
use crate::state::catalog::{Check, CheckRow, CheckStatus, ServiceRow};

/// Characters of a check's output in a summary.
const SUMMARY_OUTPUT: usize = 1024;

/// A status that tells a planned maintenance from a failure. It is the worst one, because it explains any other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HealthCondition {
    Checked(CheckStatus),
    Maintenance,
}

impl HealthCondition {
    const PASSING: HealthCondition = HealthCondition::Checked(CheckStatus::Passing);

    pub fn of(check: &Check) -> HealthCondition {
        let is_planned = check.is_maintenance() && check.status == CheckStatus::Critical;
        if is_planned { HealthCondition::Maintenance } else { HealthCondition::Checked(check.status) }
    }

    pub fn status(self) -> CheckStatus {
        match self {
            HealthCondition::Checked(status) => status,
            HealthCondition::Maintenance => CheckStatus::Critical,
        }
    }
}

/// The instances of a service taken together.
#[derive(Default)]
pub(super) struct ServiceRollup<'a> {
    pub instances: Health,
    pub tags: BTreeSet<&'a str>,
}

impl ServiceRollup<'_> {
    /// A service is critical only if all its instances are.
    pub fn condition(&self) -> HealthCondition {
        match self.instances {
            Health { warning: 0, critical: 0, .. } => HealthCondition::PASSING,
            Health { passing: 0, warning: 0, critical, maintenance } if maintenance == critical => {
                HealthCondition::Maintenance
            }
            Health { passing: 0, warning: 0, .. } => HealthCondition::Checked(CheckStatus::Critical),
            _ => HealthCondition::Checked(CheckStatus::Warning),
        }
    }
}

/// The services with wanted instances that the client may see, by name.
pub(super) fn offers<'a>(
    catalog: &'a Catalog,
    authorizer: &Authorizer,
    wanted: impl FnMut(&&Arc<ServiceRow>) -> bool,
) -> BTreeMap<&'a str, ServiceRollup<'a>> {
    let mut visible = RowAuthorizer::new(authorizer);
    let mut offered: BTreeMap<&str, ServiceRollup<'_>> = BTreeMap::new();
    for (row, condition) in
        conditions(catalog, catalog.all_services().filter(|row| visible.instance(row)).filter(wanted))
    {
        let offer = offered.entry(&row.service.name).or_default();
        count(&mut offer.instances, condition);
        offer.tags.extend(row.service.tags.iter().map(String::as_str));
    }
    offered
}

/// Each instance with the worst status of its own checks and those of its node.
pub(crate) fn conditions<'a>(
    catalog: &'a Catalog,
    instances: impl Iterator<Item = &'a Arc<ServiceRow>>,
) -> impl Iterator<Item = (&'a Arc<ServiceRow>, HealthCondition)> {
    // The instances of a node follow each other, so its checks are visited once.
    let (mut node, mut of_node) = ("", HealthCondition::PASSING);
    instances.map(move |row| {
        if node != row.node_name {
            (node, of_node) = (&row.node_name, condition_of(catalog, &row.node_name, ""));
        }
        (row, of_node.max(condition_of(catalog, node, &row.service.id)))
    })
}

/// The worst status of an instance's own checks, or of a node's if the id is empty.
pub(super) fn condition_of(catalog: &Catalog, node: &str, service_id: &str) -> HealthCondition {
    catalog
        .own_checks(node, service_id)
        .map(|row| HealthCondition::of(&row.check))
        .max()
        .unwrap_or(HealthCondition::PASSING)
}

pub(super) fn health(all: impl Iterator<Item = HealthCondition>) -> Health {
    let mut health = Health::default();
    all.for_each(|condition| count(&mut health, condition));
    health
}

pub(crate) fn count(health: &mut Health, condition: HealthCondition) {
    health.maintenance += usize::from(condition == HealthCondition::Maintenance);
    *match condition.status() {
        CheckStatus::Passing => &mut health.passing,
        CheckStatus::Warning => &mut health.warning,
        CheckStatus::Critical => &mut health.critical,
    } += 1;
}

pub(super) fn failing_check(row: &CheckRow) -> api::Failing {
    let check = &row.check;
    api::Failing {
        node: row.node_name.clone(),
        check_id: check.id.clone(),
        name: check.name.clone(),
        status: to_api::status(check.status),
        output: check.output.chars().take(SUMMARY_OUTPUT).collect(),
        maintenance: check.is_maintenance().then(|| check.notes.chars().take(SUMMARY_OUTPUT).collect()),
        service_id: check.service_id.clone(),
        service_name: check.service_name.clone(),
        modify_index: row.modify_index,
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::visits;

    use super::*;
    use crate::state::catalog::{Node, Service};
    use crate::state::{CatalogRegistration, Command, CommandEntry, State};

    #[test]
    #[cfg_attr(not(debug_assertions), ignore = "only a build with debug assertions counts visits")]
    fn the_checks_of_a_node_are_visited_once_for_all_its_instances() {
        let mut state = State::default();
        for number in 0..100 {
            let (id, name) = (number.to_string(), "web".to_owned());
            let status = if number == 50 { CheckStatus::Warning } else { CheckStatus::Passing };
            let registration = CatalogRegistration {
                node: Node { name: "rack".into(), address: "10.0.0.1".into(), ..Node::default() },
                service: Some(Service { id: id.clone(), name: name.clone(), ..Service::default() }),
                checks: vec![Check { id, name, status, ..Check::default() }],
                skip_node: false,
            };
            let command = Command::Register(registration.into());
            state.apply(1, &CommandEntry::new(state.log_time(), command), &mut Vec::new());
        }
        let before = visits::total();
        let offered = offers(state.catalog(), &Authorizer::open(), |_| true);
        assert_eq!(offered["web"].instances, Health { passing: 0, warning: 100, critical: 0, maintenance: 0 });
        assert!(visits::total() - before < 1_000, "{} visits", visits::total() - before);
    }
}
