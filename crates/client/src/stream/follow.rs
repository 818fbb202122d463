//! An event stream that survives lost connections.
//!
//! It continues after the last record that it has returned. So no record is lost, and none comes twice.

use std::time::Duration;

use super::{EventStream, Record, WatchOptions};
use crate::error::{Error, Result};
use crate::http::Http;
use crate::limits;

/// A stream that opens a new connection when the old one is lost.
pub struct Follower<'a> {
    http: &'a Http,
    /// `since` is the index of the last returned record.
    options: WatchOptions,
    stream: Option<EventStream>,
    /// The pause before the next connection.
    pause: Option<Duration>,
    /// The number of connections in a row without a record.
    failures: u32,
}

/// The next thing that happens to a [`Follower`].
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// The next record. [`super::Event::Gone`] and [`super::Event::Epoch`] are the last ones.
    Record(Record),
    /// There is no connection. The next call pauses and then opens one.
    Lost {
        /// The reason.
        why: Error,
        /// The length of the pause.
        pause: Duration,
    },
}

impl<'a> Follower<'a> {
    /// Creates a follower. It connects at the first call of [`Follower::next`].
    pub fn new(http: &'a Http, options: WatchOptions) -> Follower<'a> {
        Follower { http, options, stream: None, pause: None, failures: 0 }
    }

    /// The index up to which all records were returned, once it is known.
    pub fn index(&self) -> Option<u64> {
        self.options.since
    }

    /// The next step. It is safe to drop the future and to call again.
    ///
    /// # Errors
    /// Errors that a new connection would not solve: refusals of the server, and records that are invalid or too large.
    pub async fn next(&mut self) -> Result<Step> {
        if let Some(pause) = self.pause {
            self.http.world().sleep(pause).await;
            self.pause = None;
        }
        match self.record().await {
            Ok(record) => {
                self.failures = 0;
                Ok(Step::Record(record))
            }
            Err(reason @ (Error::Retry(_) | Error::Busy(_) | Error::Unknown(_))) => {
                self.stream = None;
                let doubled = limits::STREAM_RETRY.saturating_mul(2_u32.saturating_pow(self.failures));
                let pause = doubled.min(limits::STREAM_RETRY_CAP);
                self.failures += 1;
                self.pause = Some(pause);
                Ok(Step::Lost { why: reason, pause })
            }
            Err(error) => Err(error),
        }
    }

    async fn record(&mut self) -> Result<Record> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            None => self.stream.insert(self.http.watch(&self.options).await?),
        };
        // The next connection must start where this one did. Otherwise a change in between would be lost.
        self.options.since = Some(stream.index());
        let Some(record) = stream.next().await? else {
            return Err(Error::Retry(format!("{} ended the event stream", self.http.address())));
        };
        self.options.since = Some(stream.index());
        Ok(record)
    }
}
