//! The use and the limit of each quota of a prefix.

use super::ScrapeView;
use super::selection::{SeriesSelection, Urgency};
use crate::api::metrics::Labels;
use crate::api::quota::{NEAR_QUOTA_PERCENT, percent_used};
use crate::limits::MAX_QUOTAS_IN_METRICS;
use crate::state::prefix_quota::PrefixQuotaUsage;
use crate::telemetry::metrics::MetricValue::Gauge;
use crate::telemetry::metrics::{MetricFamily, MetricValue};

pub(super) type QuotaSelection = SeriesSelection<PrefixQuotaUsage>;

/// The fullest come first. Without a `metric` rule, a token sees the same quotas as in `GET /v1/quotas`.
pub(super) fn select(view: &ScrapeView) -> QuotaSelection {
    let mut selection = SeriesSelection::new(MAX_QUOTAS_IN_METRICS);
    for quota in view.state.prefix_quotas() {
        let (prefix, rank) = (quota.prefix.clone(), percent_used(quota.usage.bytes, quota.limit));
        let is_visible = view.has_rule_for(prefix.as_bytes())
            || view.prefixes.as_ref().is_some_and(|viewer| viewer.shows_all(quota.space, prefix.as_bytes()));
        selection.offer(prefix.as_bytes(), is_visible, Urgency { is_failing: rank >= NEAR_QUOTA_PERCENT, rank }, quota);
    }
    selection
}

pub(super) fn families(selection: &QuotaSelection) -> [MetricFamily; 2] {
    [
        MetricFamily {
            name: "quorate_prefix_quota_used_bytes",
            help: "Bytes that count against the quota. Only on the leader. Needs metric:read, or read for all its keys.",
            samples: samples(selection, |quota| quota.usage.bytes),
        },
        MetricFamily {
            name: "quorate_prefix_quota_limit_bytes",
            help: "The quota of the prefix. Only on the leader. Needs metric:read, or read for all its keys.",
            samples: samples(selection, |quota| quota.limit),
        },
    ]
}

fn samples(selection: &QuotaSelection, bytes: fn(&PrefixQuotaUsage) -> u64) -> Vec<(Labels, MetricValue)> {
    let mut samples = Vec::new();
    for (prefix, quota) in selection.named() {
        let labels = Labels::from([("space", quota.space.to_string()), ("prefix", prefix.into())]);
        samples.push((labels, Gauge(bytes(quota))));
    }
    samples
}
