//! The bodies of `/v1/summary`, `/v1/versions` and `/v1/agent/activity`: lists for people, with totals. The web page
//! uses them, and Consul does not have them.

use serde::Serialize;
use uuid::Uuid;

use super::{job, session};

/// A part of a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct List<T> {
    /// The number of all rows.
    pub total: usize,
    /// The number of rows that are not passing. Missing if the rows have no health.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing: Option<usize>,
    /// The requested rows.
    pub rows: Vec<T>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Health {
    /// How many are passing.
    pub passing: usize,
    /// How many have a warning.
    pub warning: usize,
    /// How many are critical.
    pub critical: usize,
    /// How many of the critical ones are in maintenance. Missing if none is.
    #[serde(skip_serializing_if = "is_zero")]
    pub maintenance: usize,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl std::iter::Sum for Health {
    fn sum<I: Iterator<Item = Health>>(all: I) -> Health {
        all.fold(Health::default(), |sum, one| Health {
            passing: sum.passing + one.passing,
            warning: sum.warning + one.warning,
            critical: sum.critical + one.critical,
            maintenance: sum.maintenance + one.maintenance,
        })
    }
}

/// The number of all things, and the checks that are not passing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Overview {
    /// The number of services, by status.
    pub services: Health,
    /// The number of instances, by status.
    pub instances: Health,
    /// The number of nodes, by status.
    pub nodes: Health,
    /// The number of checks, by status.
    pub checks: Health,
    /// The number of keys.
    pub keys: usize,
    /// The number of sessions.
    pub sessions: usize,
    /// The number of held locks.
    pub locks: usize,
    /// The number of sessions that wait for a lock.
    pub waiting: usize,
    /// The checks that are not passing. The latest change comes first.
    pub failing: Vec<Failing>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Failing {
    pub node: String,
    /// The id of the check, which is unique on its node.
    #[serde(rename = "CheckID")]
    pub check_id: String,
    pub name: String,
    /// `warning` or `critical`.
    pub status: &'static str,
    /// The beginning of the output.
    pub output: String,
    /// The reason, if the check stands for a maintenance. Missing otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<String>,
    /// The id of the instance. Empty for a check of the node.
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    pub service_name: String,
    /// The revision of the last change.
    pub modify_index: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Service {
    pub name: String,
    /// `critical` if all instances are critical, `warning` if some instances do not pass.
    pub status: &'static str,
    /// The number of instances, by status.
    pub instances: Health,
    pub tags: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Node {
    pub node: String,
    pub address: String,
    /// The worst status of the node's own checks.
    pub status: &'static str,
    /// Missing unless the node is in maintenance.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub maintenance: bool,
    /// The instances on the node.
    pub instances: Health,
}

/// A key, or a folder of keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Key {
    /// The key, or the prefix of the folder.
    pub key: String,
    /// Whether this row stands for all keys with this prefix.
    pub folder: bool,
    /// The size of the value, in bytes.
    pub size: usize,
    /// The session that holds the key as a lock.
    pub session: Option<Uuid>,
    /// The revision of the newest change.
    pub modify_index: u64,
}

/// A version of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Version {
    /// Read this version with `?at=`.
    pub index: u64,
    /// The revision that created this version.
    pub modify_index: u64,
    /// `false` if the key was deleted.
    pub exists: bool,
    /// The size of the value, in bytes.
    pub size: usize,
    /// The session that held the key as a lock.
    pub session: Option<Uuid>,
}

/// A lock that a session holds or waits for, or that belongs to a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Lock {
    pub key: String,
    /// The revision that granted the lock. 0 if nobody holds it.
    pub fence: u64,
    /// Null if nobody holds it, or if the client may not see the session.
    pub holder: Option<Session>,
    /// The number of waiting sessions.
    pub waiting: usize,
    /// The first waiting sessions, in their order.
    pub queue: Vec<Session>,
    /// The ended session whose lease must run out before the lock passes on. Absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revoked_session: Option<Uuid>,
    /// Absent unless the key only shows that its session contends for a semaphore.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub semaphore: Option<Contention>,
    /// The last successful run of the job that has this lock. Absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run: Option<job::JobRun>,
    /// Absent unless that run ended more than one and a half periods ago.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub overdue: bool,
}

/// The place of a session in a semaphore.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Contention {
    /// The number of slots.
    pub limit: usize,
    /// The number of sessions that hold one.
    pub holders: usize,
    /// Whether this session is one of them. Otherwise it waits.
    pub holds: bool,
}

/// A session with its locks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Session {
    #[serde(flatten)]
    pub session: session::Session,
    /// How long the session lives without another renewal. Null if it needs none, or if no leader answers.
    pub lease_ms: Option<u64>,
    /// The number of locks that the session holds.
    pub holds: usize,
    /// The first of these locks.
    pub locks: Vec<String>,
}

/// The counters of a server at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Moment {
    /// In milliseconds since 1970.
    pub time: u64,
    /// The newest index at this moment. Larger indexes came later.
    pub index: u64,
    /// The number of entries in the log of the cluster.
    pub writes: u64,
    /// The number of requests that this server had answered, by HTTP and DNS.
    pub reads: u64,
}
