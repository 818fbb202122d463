//! The instances of each service, by their status.

use std::collections::BTreeMap;

use super::ScrapeView;
use super::selection::{SeriesSelection, Urgency};
use crate::api::metrics::Labels;
use crate::api::summary::Health;
use crate::http::v1::summary::health;
use crate::http::v1::visible::RowAuthorizer;
use crate::limits::MAX_SERVICES_IN_METRICS;
use crate::telemetry::metrics::MetricFamily;
use crate::telemetry::metrics::MetricValue::Gauge;

pub(super) type ServiceSelection = SeriesSelection<Health>;

#[derive(Default)]
struct ServiceTally<'a> {
    /// The catalog ignores the case of names. This is the last spelling in the order of bytes, which prefers lower case.
    name: &'a str,
    instances: Health,
    /// Whether the token may not read one of them. Counting only the others could show a working service as down.
    is_hidden: bool,
}

pub(super) fn select(view: &ScrapeView) -> ServiceSelection {
    let catalog = view.state.catalog();
    let mut visible = view.authorizer.as_ref().map(RowAuthorizer::new);
    let mut tallies: BTreeMap<String, ServiceTally<'_>> = BTreeMap::new();
    for (row, condition) in health::conditions(catalog, catalog.all_services()) {
        let tally = tallies.entry(row.service.name.to_ascii_lowercase()).or_default();
        tally.name = tally.name.max(&row.service.name);
        health::count(&mut tally.instances, condition);
        tally.is_hidden |= !visible.as_mut().is_some_and(|visible| visible.instance(row));
    }

    let mut selection = SeriesSelection::new(MAX_SERVICES_IN_METRICS);
    for ServiceTally { name, instances, is_hidden } in tallies.into_values() {
        let is_visible = !is_hidden || view.has_rule_for(name.as_bytes());
        selection.offer(name.as_bytes(), is_visible, urgency(&instances), instances);
    }
    selection
}

/// A service is down if no instance works, unless all are in maintenance. The others rank by their worst instance.
fn urgency(instances: &Health) -> Urgency {
    let has_failed = instances.critical > instances.maintenance;
    let rank = if has_failed { 2 } else { u64::from(instances.warning + instances.maintenance > 0) };
    Urgency { is_failing: has_failed && instances.passing + instances.warning == 0, rank }
}

pub(super) fn family(selection: &ServiceSelection) -> MetricFamily {
    let mut samples = Vec::new();
    for (name, &Health { passing, warning, critical, maintenance }) in selection.named() {
        let failed = critical - maintenance;
        for (status, count) in
            [("passing", passing), ("warning", warning), ("critical", failed), ("maintenance", maintenance)]
        {
            // On Kubernetes, Prometheus uses the label `service` itself.
            let labels = Labels::from([("service_name", name.into()), ("status", status.into())]);
            samples.push((labels, Gauge(count as u64)));
        }
    }
    MetricFamily {
        name: "quorate_service_instances",
        help: "Instances of the service, by their status. Only on the leader. Needs metric:read, or service:read and node:read.",
        samples,
    }
}
