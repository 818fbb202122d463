//! The bodies of `/v1/job`: the last successful run of each job that runs once in a period (G8). Consul does not have
//! them.

use serde::{Deserialize, Serialize};

/// The last runs of the requested jobs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct JobRuns {
    /// The server's clock, in milliseconds since 1970.
    pub now: u64,
    /// In the order of their keys. Empty if no run is recorded.
    pub runs: Vec<JobRun>,
}

/// The last successful run of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct JobRun {
    /// The key of the job's lock.
    pub key: String,
    /// When its host began to wait for the lock, in milliseconds since 1970 on that host's clock.
    pub began: u64,
    /// When a server recorded it, in milliseconds since 1970 on that server's clock.
    pub ended: u64,
    /// The time from one run to the next, in milliseconds.
    pub period_ms: u64,
    /// The node of the agent that its host has called.
    pub node: String,
    /// The fencing token with which it has held the lock.
    pub fence: u64,
}

/// A successful run to record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NewJobRun {
    /// When its host began to wait for the lock, in milliseconds since 1970 on that host's clock.
    pub began: u64,
    /// The time from one run to the next, in milliseconds.
    pub period_ms: u64,
}
