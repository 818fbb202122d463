//! The last successful run of each job that runs once in a period (G8).
//!
//! The record belongs to the job's lock, but is no key, so it outlives that lock's key. The state only stores it. The
//! client decides whether to run, while it holds the lock.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::declared::TableDeclaration;
use super::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, RestoreContext, TableLifecycle,
};
use super::refusal::{Refusal, Result};
use super::table::{self, TableRow};
use super::{CommandExecution, CommandReply, Key, State, WatchSubject};
use crate::codec::stored;
use crate::limits::MAX_NAME;

/// A successful run. The key of the row is the job's lock.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct JobRun {
    /// When its host began to wait for the lock, in milliseconds since 1970 on that host's clock.
    pub began: u64,
    /// When a server recorded it, in milliseconds since 1970 on that server's clock.
    pub ended: u64,
    pub period: Duration,
    /// The node of the agent that the host has called.
    pub node: String,
    /// The fence with which it has held the lock.
    pub fence: u64,
}

stored!(JobRun, "run of a job", version 13);

impl TableRow for JobRun {
    const TABLE: u8 = table::id::JOB_RUNS;
}

pub(super) static JOB_RUNS: TableDeclaration<JobRun> = TableDeclaration {
    name: "last runs of jobs",
    kind: "JobRun",
    of: |state| &state.job_runs,
    load: |state, key, row| drop(Arc::make_mut(&mut state.job_runs).insert(key, row)),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Merge(State::merge_job_runs),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

impl State {
    pub fn job_run(&self, lock: &Key) -> Option<&Arc<JobRun>> {
        self.job_runs.get(lock.as_bytes())
    }

    /// The runs whose locks have this prefix, in the order of the locks.
    pub fn job_runs(&self, prefix: &[u8]) -> impl Iterator<Item = (&Key, &Arc<JobRun>)> + use<'_> {
        self.job_runs.prefix(prefix, None)
    }

    /// Records a run, if its fence still holds the lock.
    pub(super) fn record_run(
        &mut self,
        lock: &Key,
        run: &JobRun,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        if let Some(reply) = self.fenced_off(lock, run.fence) {
            return Ok(reply);
        }
        if run.node.len() > MAX_NAME {
            return Err(Refusal::ClientNameTooLong);
        }
        Arc::make_mut(&mut self.job_runs).insert(lock.clone(), run.clone());
        step.touch(WatchSubject::Lock, lock.clone());
        Ok(CommandReply::Done(true))
    }

    /// Forgets the run with this fence. Returns `false` if another one is recorded, so a late request forgets no later
    /// run.
    pub(super) fn forget_run(&mut self, lock: &Key, fence: u64, step: &mut CommandExecution<'_>) -> bool {
        let Some(run) = self.job_run(lock) else { return true };
        if run.fence != fence {
            return false;
        }
        Arc::make_mut(&mut self.job_runs).remove(lock.as_bytes());
        step.touch(WatchSubject::Lock, lock.clone());
        true
    }

    /// Keeps the later run of each job, because a restore undoes nothing that a job has done elsewhere.
    fn merge_job_runs(&mut self, at: &RestoreContext<'_>) {
        self.job_runs = at.current.job_runs.clone();
        for (lock, saved) in at.backup.job_runs(b"") {
            if self.job_run(lock).is_none_or(|current| current.began < saved.began) {
                Arc::make_mut(&mut self.job_runs).insert(lock.clone(), JobRun::clone(saved));
            }
        }
    }
}
