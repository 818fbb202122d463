//! The last successful run of a job, `/v1/job`, for `quorate lock -every` (G8).
//!
//! The record belongs to the key of the job's lock. This file only reads and writes it, and never decides what is due.

use hyper::{Method, StatusCode};

use super::http::{Http, Request};
use super::kv::key_after;
use crate::api::job::{JobRuns, NewJobRun};
use crate::error::{Error, Result};

const ROUTE: &str = "/v1/job/";

impl Http {
    /// Reads the record of a lock, linearizably. Only a cluster of version 13 or later responds with one.
    pub(super) async fn job_runs(&self, lock: &str) -> Result<JobRuns> {
        let reply = self.send(Request::new(Method::GET, format!("{}?consistent", key_after(ROUTE, lock)))).await?;
        match reply.status {
            StatusCode::OK => serde_json::from_slice(&reply.body)
                .map_err(|e| Error::Request(format!("{} sent an unexpected answer: {e}", self.address()))),
            StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED => Err(self.lacks_campaigns()),
            _ => Err(reply.error(self.address())),
        }
    }

    /// Records a run, if the lock is held with this fence. It is safe to repeat this.
    pub(super) async fn job_record(&self, lock: &str, fence: u64, run: &NewJobRun) -> Result<()> {
        let mut request = Request::new(Method::PUT, format!("{}?fence={fence}", key_after(ROUTE, lock)));
        request.body = serde_json::to_vec(run).map_err(|e| Error::Bug(format!("a run is not JSON: {e}")))?.into();
        let reply = self.send(request).await?;
        match reply.status {
            StatusCode::OK if reply.body.trim_ascii() == b"true" => Ok(()),
            _ => Err(reply.error(self.address())),
        }
    }

    /// The error for an agent that neither records jobs nor names leaders.
    pub(super) fn lacks_campaigns(&self) -> Error {
        Error::Request(format!(
            "{} is Consul or an older release, which neither records the runs of jobs nor names the leader of a service: \
             use an agent and servers that support cluster version 13",
            self.address()
        ))
    }
}
