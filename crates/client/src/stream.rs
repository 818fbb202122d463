//! The event stream: every change of the keys under a prefix, once and in order (R5).
//!
//! [`Http::watch`] opens a stream on one connection. [`follow::Follower`] opens a new one when the connection is lost,
//! and continues at the same place. A stream never leaves out a change without saying so: it ends with [`Event::Gone`]
//! or [`Event::Epoch`].
//!
//! Start with [`EventStream::next`].

pub mod follow;
mod lines;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::{Method, StatusCode};
use serde::Deserialize;

use super::address::Address;
use super::http::{Http, Opened, Reply, Request};
use super::kv::Pair;
use super::path::Path;
use crate::error::{Error, Result};
use crate::limits;
use crate::world::World;
use lines::Lines;

/// The options of a stream.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WatchOptions {
    /// The prefix of the keys. Empty for all keys.
    pub prefix: Vec<u8>,
    /// Starts after this index. `None` starts now.
    pub since: Option<u64>,
    /// Whether to send the old entries, too.
    pub prev: bool,
    /// The datacenter. `None` is the agent's own.
    pub datacenter: Option<String>,
}

/// One line of the stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The JSON text, without a line break.
    pub line: Bytes,
    /// The meaning of the text.
    pub event: Event,
}

/// The meaning of a record.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(tag = "Type", rename_all = "lowercase")]
pub enum Event {
    /// All changes of one revision.
    #[serde(rename_all = "PascalCase")]
    Changes {
        /// The revision.
        index: u64,
        /// At least one, in the order of the keys.
        changes: Vec<Change>,
    },
    /// There was no other change up to this index.
    #[serde(rename_all = "PascalCase")]
    Bookmark {
        /// A new stream can continue from here.
        index: u64,
    },
    /// The last record. The server no longer has the changes after `index`.
    #[serde(rename_all = "PascalCase")]
    Gone {
        /// The stream is complete up to this index.
        index: u64,
        /// The oldest index that a new stream can start from.
        oldest: u64,
    },
    /// The last record. A backup was restored, and no changes lead from the old content to the new one.
    #[serde(rename_all = "PascalCase")]
    Epoch {
        /// The stream is complete up to this index.
        index: u64,
        /// The oldest index that a new stream can start from: that of the restore.
        oldest: u64,
        /// The index of the restore.
        epoch: u64,
    },
}

/// The change of one key.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Change {
    /// The key.
    pub key: String,
    /// What happened to it.
    pub action: Action,
    /// The new entry. `None` after a deletion.
    #[serde(default)]
    pub entry: Option<Pair>,
    /// The old entry, if there was one and the options request it.
    #[serde(default)]
    pub prev: Option<Pair>,
}

/// What happened to a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    /// It was written, locked or released.
    Set,
    /// It was deleted.
    Delete,
}

/// A stream on one connection.
#[derive(Debug)]
pub struct EventStream {
    source: EventSource,
    /// The index that the stream started from, and later that of the last record.
    index: u64,
}

#[derive(Debug)]
enum EventSource {
    Body(Box<StreamConnection>),
    /// The server has no changes that old. This is the only record.
    Refused(Record),
    Ended,
}

struct StreamConnection {
    world: World,
    address: Address,
    body: Incoming,
    lines: Lines,
}

impl std::fmt::Debug for StreamConnection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Connection({})", self.address)
    }
}

impl Http {
    /// Opens a stream of the changes under a prefix, on its own connection.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the server. `Request` if the agent has no event stream. If `since` is too old,
    /// there is no error, but the stream has only one record, [`Event::Gone`].
    pub async fn watch(&self, options: &WatchOptions) -> Result<EventStream> {
        let mut path = Path::new("/v1/watch".into()).with_bytes("prefix", Some(&options.prefix));
        if let Some(since) = options.since {
            path = path.with("since", Some(&since.to_string()));
        }
        if options.prev {
            path = path.with("prev", None);
        }
        if let Some(datacenter) = &options.datacenter {
            path = path.with("dc", Some(datacenter));
        }
        match self.open(&Request::new(Method::GET, path.into())).await? {
            Opened::Stream(headers, body) => {
                let begins = headers.get(INDEX).and_then(|index| index.to_str().ok()?.parse().ok());
                let Some(index) = begins else { return Err(no_stream(self.address(), "no index")) };
                let (world, address) = (self.world().clone(), self.address().clone());
                let lines = Lines::new(limits::STREAM_LINE);
                Ok(EventStream {
                    source: EventSource::Body(Box::new(StreamConnection { world, address, body, lines })),
                    index,
                })
            }
            Opened::Reply(reply) => self.refused(options, &reply),
        }
    }

    fn refused(&self, options: &WatchOptions, reply: &Reply) -> Result<EventStream> {
        match (reply.status, reply.number(OLDEST), options.since) {
            (StatusCode::GONE, Some(oldest), Some(index)) => {
                let line = format!(r#"{{"Type":"gone","Index":{index},"Oldest":{oldest}}}"#);
                let record = Record { line: line.into(), event: Event::Gone { index, oldest } };
                Ok(EventStream { source: EventSource::Refused(record), index })
            }
            (StatusCode::NOT_FOUND, ..) => Err(no_stream(self.address(), "404")),
            _ => Err(reply.error(self.address())),
        }
    }
}

const INDEX: &str = "x-consul-index";
const OLDEST: &str = "x-quorate-oldest";

fn no_stream(address: &Address, response: &str) -> Error {
    Error::Request(format!(
        "{address} has no event stream: it answered GET /v1/watch with {response}, so it is another program; \
         follow a prefix there with blocking queries"
    ))
}

/// The message for a reader that came too late.
pub fn gone(index: u64, oldest: u64) -> String {
    format!(
        "changes were missed: what came after index {index} is no longer kept. Read the prefix again and follow it \
         from the index of that answer; the oldest index to start from is {oldest}"
    )
}

impl EventStream {
    /// The stream is complete up to this index. A new stream can continue from here.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// The next record. `None` when the server has ended the stream. It is safe to drop the future and to call again.
    ///
    /// # Errors
    /// `Retry` if the connection was lost, or was silent for too long. `TooLarge` if a record exceeds
    /// [`limits::STREAM_LINE`]. `Request` if a record is invalid. No records follow an error.
    pub async fn next(&mut self) -> Result<Option<Record>> {
        let line = match &mut self.source {
            EventSource::Body(connection) => connection.line().await,
            EventSource::Ended => return Ok(None),
            EventSource::Refused(_) => {
                let EventSource::Refused(record) = std::mem::replace(&mut self.source, EventSource::Ended) else {
                    return Ok(None);
                };
                return Ok(Some(record));
            }
        };
        let record = line.and_then(|line| line.map(|line| self.record(line)).transpose());
        if !matches!(&record, Ok(Some(Record { event: Event::Changes { .. } | Event::Bookmark { .. }, .. }))) {
            self.source = EventSource::Ended;
        }
        record
    }

    fn record(&mut self, line: Bytes) -> Result<Record> {
        let event: Event = serde_json::from_slice(&line)
            .map_err(|e| Error::Request(format!("the event stream holds a record that is not understood: {e}")))?;
        let (index, sound) = match event {
            Event::Changes { index, .. } => (index, index > self.index),
            Event::Bookmark { index } => (index, index >= self.index),
            Event::Gone { .. } | Event::Epoch { .. } => (self.index, true),
        };
        if !sound {
            return Err(Error::Retry(format!("the event stream went from index {} to {index}", self.index)));
        }
        self.index = index;
        Ok(Record { line, event })
    }
}

impl StreamConnection {
    /// The next complete line.
    async fn line(&mut self) -> Result<Option<Bytes>> {
        let lost =
            |address: &Address, reason: &str| Error::Retry(format!("lost the event stream of {address}: {reason}"));
        loop {
            if let Some(line) = self.lines.next()? {
                return Ok(Some(line));
            }
            let frame = self.world.timeout(limits::STREAM_SILENCE, self.body.frame()).await;
            let Some(frame) = frame else {
                return Err(lost(&self.address, &format!("nothing came for {:?}", limits::STREAM_SILENCE)));
            };
            match frame {
                None if self.lines.is_empty() => return Ok(None),
                None => return Err(lost(&self.address, "it ended in the middle of a record")),
                Some(Err(e)) => return Err(lost(&self.address, &e.to_string())),
                // Trailers do not matter.
                Some(Ok(frame)) => self.lines.push(frame.data_ref().map(Bytes::as_ref).unwrap_or_default()),
            }
        }
    }
}
