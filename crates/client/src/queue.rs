//! Locks with queues, `/v1/lock`. Only quorate has them (G6).

use std::time::Duration;

use hyper::{Method, StatusCode};
use uuid::Uuid;

use super::http::{Http, Request};
use super::kv::key_after;
use crate::api::lock::Granted;
use crate::error::{Error, Result};

const ROUTE: &str = "/v1/lock/";

/// The result of a request for a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// The session holds the lock with this fence.
    Granted(u64),
    /// The wait is over, and another session holds the lock.
    Held,
    /// The agent has no queues, so it is not quorate.
    NoQueues,
}

impl Http {
    /// Waits in the queue of a lock. It is safe to repeat this, because a session has only one place. If the future is
    /// dropped, the session leaves the queue.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the server. `Unknown` if the session may hold the lock or wait for it.
    pub async fn lock_queue(&self, key: &str, session: Uuid, wait: Duration) -> Result<Turn> {
        let path = format!("{}?session={session}&wait={}ms", key_after(ROUTE, key), wait.as_millis());
        let mut request = Request::new(Method::PUT, path);
        request.patience += wait;
        let reply = self.send(request).await?;
        match reply.status {
            StatusCode::OK => serde_json::from_slice(&reply.body)
                .map(|granted: Granted| Turn::Granted(granted.fence))
                .map_err(|e| Error::Unknown(format!("{} sent an unexpected answer: {e}", self.address()))),
            StatusCode::LOCKED => Ok(Turn::Held),
            StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED => Ok(Turn::NoQueues),
            _ => Err(reply.error(self.address())),
        }
    }

    /// Releases a lock that is held with this fence. Returns `false` if it is not. It is safe to repeat this (G5).
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the server. `Unknown` if the lock may have been released.
    pub async fn lock_release(&self, key: &str, session: Uuid, fence: u64) -> Result<bool> {
        let path = format!("{}?session={session}&fence={fence}", key_after(ROUTE, key));
        let reply = self.send(Request::new(Method::DELETE, path)).await?;
        match reply.status {
            StatusCode::OK => Ok(reply.body.trim_ascii() == b"true"),
            _ => Err(reply.error(self.address())),
        }
    }
}
