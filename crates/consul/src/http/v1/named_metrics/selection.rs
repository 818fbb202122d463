//! Chooses which jobs, services, locks or quotas get series, and counts the others.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::api::metrics::Labels;
use crate::limits::MAX_KEY_IN_METRICS;
use crate::telemetry::metrics::MetricValue::Gauge;
use crate::telemetry::metrics::{MetricFamily, MetricValue};

/// If not all subjects fit, the greater urgency stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Urgency {
    /// Whether the supplied alerts would name the subject.
    pub is_failing: bool,
    pub rank: u64,
}

/// The numbers of subjects without series.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct LeftOut {
    pub by_permission: u64,
    pub by_name: u64,
    pub by_limit: u64,
    /// The failing ones among all of them.
    pub failing: u64,
}

/// The most urgent subjects of one kind. It never holds more than its limit.
pub(super) struct SeriesSelection<T> {
    limit: usize,
    /// The most urgent first, and equal ones in the order in which they came.
    named: BTreeMap<(Reverse<Urgency>, usize), (String, T)>,
    offered: usize,
    left_out: LeftOut,
}

impl<T> SeriesSelection<T> {
    pub fn new(limit: usize) -> Self {
        SeriesSelection { limit, named: BTreeMap::new(), offered: 0, left_out: LeftOut::default() }
    }

    pub fn offer(&mut self, name: &[u8], is_visible: bool, urgency: Urgency, subject: T) {
        self.offered += 1;
        // A label is text. A lossy conversion could give two subjects the same series.
        let dropped = match str::from_utf8(name) {
            _ if !is_visible => {
                self.left_out.by_permission += 1;
                urgency
            }
            Ok(name) if name.len() <= MAX_KEY_IN_METRICS => {
                let Some(dropped) = self.insert(name, urgency, subject) else { return };
                self.left_out.by_limit += 1;
                dropped
            }
            _ => {
                self.left_out.by_name += 1;
                urgency
            }
        };
        self.left_out.failing += u64::from(dropped.is_failing);
    }

    /// Returns the urgency of the subject for which there is no room, if there is one.
    fn insert(&mut self, name: &str, urgency: Urgency, subject: T) -> Option<Urgency> {
        self.named.insert((Reverse(urgency), self.offered), (name.into(), subject));
        if self.named.len() <= self.limit {
            return None;
        }
        self.named.pop_last().map(|((Reverse(dropped), _), _)| dropped)
    }

    pub fn named(&self) -> impl Iterator<Item = (&str, &T)> {
        self.named.values().map(|(name, subject)| (name.as_str(), subject))
    }

    pub fn left_out(&self) -> LeftOut {
        self.left_out
    }

    /// One sample for each subject, with its name as this label.
    pub fn samples(&self, label: &'static str, value: fn(&T) -> MetricValue) -> Vec<(Labels, MetricValue)> {
        self.named().map(|(name, subject)| (Labels::from([(label, name.into())]), value(subject))).collect()
    }
}

/// They have samples for zero too, so that an alert can tell a complete scrape from one without these metrics.
pub(super) fn left_out_families(kinds: &[(&str, LeftOut)]) -> [MetricFamily; 2] {
    let (mut by_cause, mut failing) = (Vec::new(), Vec::new());
    for &(kind, left_out) in kinds {
        let LeftOut { by_permission, by_name, by_limit, .. } = left_out;
        for (cause, count) in [("limit", by_limit), ("name", by_name), ("permission", by_permission)] {
            by_cause.push((Labels::from([("kind", kind.into()), ("cause", cause.into())]), Gauge(count)));
        }
        failing.push((Labels::from([("kind", kind.into())]), Gauge(left_out.failing)));
    }
    [
        MetricFamily {
            name: "quorate_series_left_out",
            help: "Services, locks and quotas that have no series in this response. Only on the leader.",
            samples: by_cause,
        },
        MetricFamily {
            name: "quorate_series_left_out_failing",
            help: "Those among them that are down, have waiters but no holder, or are at least 80 % full.",
            samples: failing,
        },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(selection: &SeriesSelection<()>) -> Vec<&str> {
        selection.named().map(|(name, ())| name).collect()
    }

    #[test]
    fn the_limit_keeps_the_most_urgent_and_counts_the_rest() {
        let mut selection = SeriesSelection::new(3);
        for (name, is_failing, rank) in [("a", false, 0), ("b", false, 9), ("c", false, 0), ("d", true, 1)] {
            selection.offer(name.as_bytes(), true, Urgency { is_failing, rank }, ());
        }
        assert_eq!(names(&selection), ["d", "b", "a"]);
        assert_eq!(selection.left_out(), LeftOut { by_limit: 1, ..LeftOut::default() });

        for (name, rank) in [("e", 0), ("f", 2), ("g", 2)] {
            selection.offer(name.as_bytes(), true, Urgency { is_failing: true, rank }, ());
        }
        assert_eq!(names(&selection), ["f", "g", "d"]);
        assert_eq!(selection.left_out(), LeftOut { by_limit: 4, failing: 1, ..LeftOut::default() });
    }

    #[test]
    fn a_subject_that_cannot_be_named_takes_no_room() {
        let (mut selection, failing) = (SeriesSelection::new(1), Urgency { is_failing: true, rank: 0 });
        let longest = "k".repeat(MAX_KEY_IN_METRICS);
        selection.offer(b"secret", false, failing, ());
        selection.offer(b"\xff", true, failing, ());
        selection.offer(format!("{longest}k").as_bytes(), true, failing, ());
        selection.offer(longest.as_bytes(), true, Urgency { is_failing: false, rank: 0 }, ());
        assert_eq!(names(&selection), [longest]);
        assert_eq!(selection.left_out(), LeftOut { by_permission: 1, by_name: 2, by_limit: 0, failing: 3 });
    }
}
