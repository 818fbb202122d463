//! The metrics of the jobs that run once in a period.
//!
//! Their labels are keys, so they are not in the node's registry: each request gets those that its token may read.

use std::time::Duration;

use super::job::is_overdue;
use super::summary::KeyListPermission;
use crate::api::metrics::Labels;
use crate::context::DataBackend;
use crate::http::HttpCall;
use crate::http::server::reply::HttpError;
use crate::limits;
use crate::state::{JobRun, Key, State};
use crate::telemetry::metrics::MetricValue::{Gauge, Seconds};
use crate::telemetry::metrics::{MetricFamily, MetricsRegistry};

/// A registry for this request alone. It is empty on a client agent, and while no run is recorded.
pub(super) async fn collect(call: &HttpCall) -> Result<MetricsRegistry, HttpError> {
    let registry = MetricsRegistry::default();
    let DataBackend::Server(store) = &call.context.backend else { return Ok(registry) };
    // The metrics must work without a leader, so they come from this server's own state.
    let state = store.unchecked().read_local(State::clone);
    let count = state.job_runs(b"").take(limits::INLINE_ROWS + 1).count();
    if count == 0 {
        return Ok(registry);
    }
    let (authorizer, listing) = (store.local_authorizer(&call.caller).ok(), KeyListPermission::new(call, "".into()));
    let now = call.context.world.clock.wall().0;
    let select = move || {
        let runs = state.job_runs(b"").map(|(lock, run)| (lock, &**run));
        JobMetrics::select(runs, now, |lock| {
            authorizer.as_ref().is_some_and(|authorizer| listing.shows(authorizer, lock))
        })
    };
    let metrics = call.offload().run_if(call.is_long(count), select).await?;
    registry.register(move || metrics.families());
    Ok(registry)
}

struct JobMetrics {
    /// The jobs that get series, each with the key of its lock.
    named: Vec<(String, JobRun)>,
    /// The number of overdue jobs, named or not. So an alert misses none, whatever the token may read.
    overdue: u64,
}

impl JobMetrics {
    /// If there are too many jobs to name, the overdue ones come first.
    fn select<'a>(
        runs: impl Iterator<Item = (&'a Key, &'a JobRun)>,
        now: u64,
        is_visible: impl Fn(&Key) -> bool,
    ) -> JobMetrics {
        let (mut late, mut punctual, mut overdue) = (Vec::new(), Vec::new(), 0);
        for (lock, run) in runs {
            let is_late = is_overdue(run, now);
            overdue += u64::from(is_late);
            let list = if is_late { &mut late } else { &mut punctual };
            // A label is text. A lossy conversion could give two jobs the same series.
            if list.len() < limits::MAX_JOBS_IN_METRICS
                && let Ok(name) = str::from_utf8(lock.as_bytes())
                && name.len() <= limits::MAX_KEY_IN_METRICS
                && is_visible(lock)
            {
                list.push((name.to_string(), run.clone()));
            }
        }
        JobMetrics { named: late.into_iter().chain(punctual).take(limits::MAX_JOBS_IN_METRICS).collect(), overdue }
    }

    fn families(&self) -> Vec<MetricFamily> {
        // Prometheus uses the label `job` itself.
        let samples = |value: fn(&JobRun) -> Duration| {
            self.named.iter().map(|(lock, run)| (Labels::from([("key", lock.clone())]), Seconds(value(run)))).collect()
        };
        vec![
            MetricFamily {
                name: "quorate_job_last_success_timestamp_seconds",
                help: "When the job's last successful run ended, in seconds since 1970. Needs key:read for its lock.",
                samples: samples(|run| Duration::from_millis(run.ended)),
            },
            MetricFamily {
                name: "quorate_job_period_seconds",
                help: "The period of the job. Needs key:read for its lock.",
                samples: samples(|run| run.period),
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
        (metrics.named.into_iter().map(|(lock, _)| lock).collect(), metrics.overdue)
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
