//! The job of `quorate lock -every`: reads its last successful run, and records a new one (G8).
//!
//! Only the holder of the lock may act on the record, or write it. [`super::due`] has the decision.

use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};

use super::due::{ClockFault, JobDecision, JobFacts, decide};
use crate::api::duration::GoDuration;
use crate::api::job::{JobRun, JobRuns, NewJobRun};
use crate::api::time::date;
use crate::client::lock::{Guard, Lock};
use crate::limits;
use crate::world::real::Signals;
use crate::world::{Instant, WallTime, World};

/// A shorter period could not be told from the time that a request takes.
const SHORTEST_PERIOD: Duration = Duration::from_secs(1);

/// One command's turn of a job that runs once in a period.
pub struct PeriodicJob {
    world: World,
    period: Duration,
    /// When this command started, on the wall clock and on the monotonic one.
    began: (WallTime, Instant),
}

impl PeriodicJob {
    /// Notes the start of the command. It stays the same however long the command waits, and with however many sessions.
    pub fn begin(world: &World, every: GoDuration) -> anyhow::Result<PeriodicJob> {
        let period = every.to_std().filter(|period| *period >= SHORTEST_PERIOD);
        let period = period.context("-every must be at least 1s: give the time between two runs, such as 24h")?;
        Ok(PeriodicJob { world: world.clone(), period, began: (world.clock.wall(), world.clock.now()) })
    }

    /// Fails if the command could not tell now whether the job is due, so that it does not wait in vain.
    pub async fn check(&self, lock: &Lock, max_wait: Option<Duration>) -> anyhow::Result<()> {
        self.read_and_decide(lock.job_runs(max_wait)).await.map(drop)
    }

    /// The successful run because of which this command skips the job. `None` if the job is due.
    pub async fn done_by(&self, guard: &Guard) -> anyhow::Result<Option<JobRun>> {
        self.read_and_decide(guard.job_runs(limits::CLIENT_PATIENCE)).await
    }

    async fn read_and_decide(
        &self,
        read: impl Future<Output = crate::error::Result<JobRuns>>,
    ) -> anyhow::Result<Option<JobRun>> {
        const CANNOT_TELL: &str = "Cannot tell whether CHILD is due, so it was not run";
        let before = self.now();
        let JobRuns { now, mut runs } = read.await.context(CANNOT_TELL)?;
        let last = runs.pop();
        let facts = JobFacts {
            period: self.period,
            began: self.began.0,
            last_began: last.as_ref().map(|run| WallTime(run.began)),
            host_now: before..=self.now(),
            server_now: WallTime(now),
        };
        match decide(&facts) {
            JobDecision::Run => Ok(None),
            JobDecision::Skip => Ok(last),
            JobDecision::CannotTell(fault) => bail!("{CANNOT_TELL}: {}", describe_fault(fault, last.as_ref())),
        }
    }

    /// The present on the clock that has given the start. If the wall clock has been corrected since, the start is still
    /// wrong, and this shows it.
    fn now(&self) -> WallTime {
        let (wall, monotonic) = self.began;
        WallTime(wall.0.saturating_add(millis(self.world.clock.now().since(monotonic))))
    }

    /// Records that the job has succeeded. After a signal it tries only a little longer.
    pub async fn record(&self, guard: &Guard, signals: &mut Signals) -> anyhow::Result<()> {
        let run = NewJobRun { began: self.began.0.0, period_ms: millis(self.period) };
        let stopped = async {
            signals.next().await;
            self.world.sleep(limits::LOCK_FAREWELL).await;
        };
        let recorded = tokio::select! {
            biased;
            recorded = guard.record_run(&run, limits::JOB_RECORD) => recorded.map_err(Into::into),
            () = stopped => Err(anyhow!("this command was stopped")),
        };
        recorded.context("CHILD has succeeded, but recording that has failed, so the job may run again")
    }
}

/// The line that a command prints instead of running the job.
pub fn describe_skip(last: &JobRun) -> String {
    format!("Skipped CHILD: it has succeeded in this period, on {:?} at {}", last.node, date(last.ended / 1000))
}

fn describe_fault(fault: ClockFault, last: Option<&JobRun>) -> String {
    let (distance, relation) = match fault {
        ClockFault::HostAhead(distance) => (distance, "ahead of the server's"),
        ClockFault::HostBehind(distance) => (distance, "behind the server's"),
        ClockFault::RunInFuture(distance) => (distance, "behind the start of the last run"),
    };
    let cure = match (fault, last) {
        (ClockFault::RunInFuture(_), Some(JobRun { key, node, fence, .. })) => {
            format!(
                "correct the clock of this host or of {node:?}. To forget that run, send DELETE /v1/job/{key}?fence={fence}"
            )
        }
        _ => "correct the clock that is wrong".into(),
    };
    format!("this host's clock is {} {relation}, which is at least half of -every: {cure}", GoDuration::from(distance))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
