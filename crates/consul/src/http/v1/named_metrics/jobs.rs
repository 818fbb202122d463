//! The last runs of the jobs that run once in a period. Every server exports them, so they outlast the loss of a quorum.

use std::time::Duration;

use super::ScrapeView;
use super::selection::{SeriesSelection, Urgency};
use crate::http::v1::job::is_overdue;
use crate::limits;
use crate::state::{JobRun, Key};
use crate::telemetry::metrics::MetricFamily;
use crate::telemetry::metrics::MetricValue::{Gauge, Seconds};

pub(super) struct JobMetrics {
    /// The jobs that get series, by the keys of their locks.
    selection: SeriesSelection<JobRun>,
    /// The number of overdue jobs, named or not. So an alert misses none, whatever the token may read.
    overdue: u64,
}

pub(super) fn select(view: &ScrapeView, now: u64) -> JobMetrics {
    let runs = view.state.job_runs(b"").map(|(lock, run)| (lock, &**run));
    JobMetrics::select(runs, now, |lock| view.has_rule_for(lock.as_bytes()) || view.shows_key(lock))
}

impl JobMetrics {
    /// If there are too many jobs to name, the overdue ones come first.
    fn select<'a>(
        runs: impl Iterator<Item = (&'a Key, &'a JobRun)>,
        now: u64,
        is_visible: impl Fn(&Key) -> bool,
    ) -> JobMetrics {
        let (mut selection, mut overdue) = (SeriesSelection::new(limits::MAX_JOBS_IN_METRICS), 0);
        for (lock, run) in runs {
            let is_failing = is_overdue(run, now);
            overdue += u64::from(is_failing);
            selection.offer(lock.as_bytes(), is_visible(lock), Urgency { is_failing, rank: 0 }, run.clone());
        }
        JobMetrics { selection, overdue }
    }

    pub fn families(&self) -> Vec<MetricFamily> {
        // Prometheus uses the label `job` itself.
        vec![
            MetricFamily {
                name: "quorate_job_last_success_timestamp_seconds",
                help: "When the job's last successful run ended, in seconds since 1970. Needs metric:read or key:read.",
                samples: self.selection.samples("key", |run| Seconds(Duration::from_millis(run.ended))),
            },
            MetricFamily {
                name: "quorate_job_period_seconds",
                help: "The period of the job. Needs metric:read or key:read.",
                samples: self.selection.samples("key", |run| Seconds(run.period)),
            },
            MetricFamily::one(
                "quorate_jobs_overdue",
                "Jobs whose last successful run ended more than one and a half periods ago.",
                Gauge(self.overdue),
            ),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_000_000;

    /// A job with a period of 10 s, whose last run ended so many milliseconds ago.
    fn job(lock: impl AsRef<[u8]>, age: u64) -> (Key, JobRun) {
        (Key::from(lock.as_ref()), JobRun { ended: NOW - age, period: Duration::from_secs(10), ..JobRun::default() })
    }

    fn select(jobs: &[(Key, JobRun)]) -> (Vec<String>, u64) {
        let runs = jobs.iter().map(|(lock, run)| (lock, run));
        let metrics = JobMetrics::select(runs, NOW, |lock| !lock.as_bytes().starts_with(b"secret/"));
        (metrics.selection.named().map(|(lock, _)| lock.into()).collect(), metrics.overdue)
    }

    #[test]
    fn a_job_that_cannot_be_named_still_counts_as_overdue() {
        let long = "k".repeat(limits::MAX_KEY_IN_METRICS + 1);
        let jobs =
            [job("a", 15_000), job("b", 15_001), job("secret/c", 20_000), job(b"\xff", 20_000), job(long, 20_000)];
        assert_eq!(select(&jobs), (vec!["b".to_string(), "a".to_string()], 4));
    }

    #[test]
    fn too_many_jobs_do_not_displace_an_overdue_one() {
        let mut jobs = Vec::from_iter((0..=limits::MAX_JOBS_IN_METRICS).map(|number| job(format!("a{number}"), 0)));
        jobs.push(job("z", 20_000));
        let (named, overdue) = select(&jobs);
        assert_eq!((named.len(), &*named[0], overdue), (limits::MAX_JOBS_IN_METRICS, "z", 1));
    }
}
