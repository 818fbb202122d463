//! Reads the log of a running agent.

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::Method;
use hyper::body::Incoming;

use super::address::Address;
use super::http::{Http, Opened, Request};
use super::path::Path;
use crate::error::{Error, Result};

/// An open log, with its own connection.
pub struct Log {
    address: Address,
    body: Incoming,
}

impl Http {
    /// Opens the agent's log at a level, such as `debug`.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the agent.
    pub async fn log(&self, level: &str, json: bool) -> Result<Log> {
        let mut path = Path::new("/v1/agent/monitor".into()).with("loglevel", Some(level));
        if json {
            path = path.with("logjson", None);
        }
        match self.open(&Request::new(Method::GET, path.into())).await? {
            Opened::Stream(_, body) => Ok(Log { address: self.address().clone(), body }),
            Opened::Reply(reply) => Err(reply.error(self.address())),
        }
    }
}

impl Log {
    /// The next lines. `None` when the agent stops.
    ///
    /// # Errors
    /// `Retry` if the connection was lost.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            match self.body.frame().await {
                None => return Ok(None),
                Some(Ok(frame)) => {
                    // Headers after the body do not matter.
                    if let Ok(lines) = frame.into_data() {
                        return Ok(Some(lines));
                    }
                }
                Some(Err(error)) => {
                    return Err(Error::Retry(format!("the connection to {} was lost: {error}", self.address)));
                }
            }
        }
    }
}
