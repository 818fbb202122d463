//! Elections. The candidates wait for a lock, and its holder is the leader. The leader writes into the lock's key, and
//! anybody can watch the key.
//!
//! A former leader can write nothing, because its writes carry a fence (G3).
//!
//! Start with [`Election::campaign`], or with [`Election::observe`] to watch.

use std::time::Duration;

use bytes::Bytes;

use super::http::Http;
use super::kv::{Pair, PutOptions, When};
use super::lock::{Guard, LOCK_FLAGS, Lock, beyond, next_index};
use crate::error::{Error, Result};
use crate::limits;

/// An election. Its name is the key of the lock.
pub struct Election {
    http: Http,
    name: String,
    ttl: Duration,
}

/// The right to lead, held by this client. It works like a [`Guard`].
pub struct Leadership {
    http: Http,
    guard: Guard,
}

/// The leader that other clients see. A new leader can have the value of its predecessor for a moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leader {
    /// The value that the leader has written.
    pub value: Bytes,
    /// The id of the leader's session.
    pub session: String,
}

/// Returns one leader after the other.
pub struct Observer {
    http: Http,
    name: String,
    index: u64,
    /// The last result. `None` before the first.
    last: Option<Option<Leader>>,
}

impl Election {
    /// An election at an agent.
    pub fn new(http: &Http, name: &str) -> Election {
        Election { http: http.another(), name: name.into(), ttl: limits::LOCK_TTL }
    }

    /// Sets the TTL: how long it takes to replace a dead leader.
    pub fn ttl(self, ttl: Duration) -> Election {
        Election { ttl, ..self }
    }

    /// Waits until this client is the leader, and writes the value. `retry` limits the wait.
    ///
    /// # Errors
    /// As [`Lock::acquire`].
    pub async fn campaign(&self, value: impl Into<Bytes>, patience: Option<Duration>) -> Result<Option<Leadership>> {
        let session = format!("election {}", self.name);
        let lock = Lock::new(&self.http, &self.name).value(value).session(&session, self.ttl);
        let won = lock.acquire(patience).await?;
        Ok(won.map(|guard| Leadership { http: self.http.another(), guard }))
    }

    /// Watches who leads.
    pub fn observe(&self) -> Observer {
        Observer { http: self.http.another(), name: self.name.clone(), index: 0, last: None }
    }
}

impl Leadership {
    /// Writes a new value.
    ///
    /// # Errors
    /// `Request` if this client is no longer the leader. Otherwise as [`Http::kv_put`].
    pub async fn proclaim(&self, value: impl Into<Bytes>) -> Result<()> {
        let under = self.guard.under();
        // Consul has no fences. There the write fails if another session holds the lock.
        let when = match under {
            Some(_) => When::Always,
            None => When::Acquire(self.guard.keeper().session().to_string()),
        };
        let options = PutOptions { flags: LOCK_FLAGS, when, under, ..PutOptions::default() };
        if self.http.kv_put(self.guard.key(), value.into(), &options).await? {
            return Ok(());
        }
        Err(Error::Request(format!("another client leads at {}", self.guard.key())))
    }

    /// The lock, with its fence and its deadline.
    pub fn guard(&self) -> &Guard {
        &self.guard
    }

    /// Gives the lead up. Returns `false` if this client had already lost it.
    ///
    /// # Errors
    /// As [`Guard::release`].
    pub async fn resign(self) -> Result<bool> {
        self.guard.release().await
    }
}

impl Observer {
    /// Returns the current leader at once, and then each new one. `None` if nobody leads. It is safe to drop the future
    /// and to call again.
    ///
    /// # Errors
    /// As [`Http::kv_get`]. It can be called again after an error.
    pub async fn next(&mut self) -> Result<Option<Leader>> {
        loop {
            let response = self.http.kv_get(&self.name, &beyond(self.index, limits::LOCK_TURN)).await?;
            self.index = next_index(self.index, &response);
            let leader = response.data.and_then(leads);
            if self.last.as_ref() != Some(&leader) {
                self.last = Some(leader.clone());
                return Ok(leader);
            }
        }
    }
}

/// A new holder writes its value a moment after it got the lock. Only then does the key have the flags of a lock.
fn leads(pair: Pair) -> Option<Leader> {
    let session = pair.session?;
    (pair.flags == LOCK_FLAGS).then_some(Leader { value: pair.value, session })
}
