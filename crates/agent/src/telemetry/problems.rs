//! The metric of a node's problems, and the check of its clock that servers and client agents share.

use std::time::Duration;

use super::metrics::{MetricFamily, MetricValue};
use crate::api::duration::GoDuration;
use crate::api::metrics::Labels;
use crate::limits;
use crate::world::{ProblemKind, Problems, WallTime, World};

/// It has a sample for every kind, so that an alert sees the first problem as a rise.
pub fn metric(problems: &Problems) -> MetricFamily {
    let current = problems.list();
    let sample = |kind: &ProblemKind| {
        let labels = Labels::from([("kind", kind.name().into()), ("severity", kind.severity().name().into())]);
        (labels, MetricValue::Gauge(current.iter().filter(|problem| problem.kind == *kind).count() as u64))
    };
    let help = "Persistent problems of this node. quorate doctor describes them.";
    MetricFamily { name: "quorate_problems", help, samples: ProblemKind::ALL.iter().map(sample).collect() }
}

/// Compares this node's clock with the time of the cluster, which was read at most `age` ago.
pub fn check_clock(world: &World, cluster: WallTime, age: Duration) {
    let local_time = world.clock.wall();
    // The difference in milliseconds, rounded to whole seconds.
    let offset = Duration::from_secs(local_time.0.abs_diff(cluster.0).saturating_add(500) / 1000);
    let direction = if local_time > cluster { "ahead of" } else { "behind" };
    let is_wrong = offset >= limits::CLOCK_WARNING + age;
    let skew =
        is_wrong.then(|| ("clock".into(), format!("it is {} {direction} the servers", GoDuration::from(offset))));
    world.problems().replace(ProblemKind::ClockSkew, skew);
}
