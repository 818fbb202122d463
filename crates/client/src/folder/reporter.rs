//! Reports that name their instance, so that the servers can tell two hosts with one name apart.

use hyper::Method;

use super::{json, number, path};
use crate::api::folder::Report;
use crate::error::Result;
use crate::http::{Http, Request};
use crate::path::Path;

/// Reports on a folder for one process.
pub struct Reporter {
    instance: u64,
    /// The instance of the host's last accepted report.
    previous: Option<u64>,
}

impl Reporter {
    /// `instance` is random, and not 0. `previous` is that of the process that this one follows.
    pub fn new(instance: u64, previous: Option<u64>) -> Reporter {
        Reporter { instance, previous }
    }

    /// The next process of this host needs it as its `previous`.
    pub fn instance(&self) -> u64 {
        self.instance
    }

    /// Says which revision the host has.
    ///
    /// # Errors
    /// As [`Http::folder_report`].
    pub async fn report(&mut self, http: &Http, prefix: &str, report: &Report) -> Result<()> {
        http.accepted(Request { body: json(report)?, ..Request::new(Method::PUT, self.path(prefix).into()) }).await?;
        self.previous = Some(self.instance);
        Ok(())
    }

    /// Deletes the report of this instance.
    ///
    /// # Errors
    /// As [`Http::folder_forget`].
    pub async fn forget(&self, http: &Http, prefix: &str, host: &str) -> Result<()> {
        let path = self.path(prefix).with("host", Some(host));
        http.accepted(Request::new(Method::DELETE, path.into())).await.map(drop)
    }

    fn path(&self, prefix: &str) -> Path {
        number(number(path("report", prefix), "instance", Some(self.instance)), "previous", self.previous)
    }
}
