//! Gives forwarded writes a request id, so that a copy can go to a second server and only one is applied (R3).
//!
//! A stopped server can pass on its copy hours later. The state refuses such a copy by the id's `born`, a number of
//! entries that were applied before the write began (`state/requests.rs`). Probes bring this number. Without a recent
//! one, a write gets no id and is not repeated.

use std::collections::BTreeSet;

use http::request::Parts;
use http::{HeaderName, HeaderValue};
use quorate_base::probe;
use uuid::Uuid;

use crate::limits;
use crate::state::RequestId;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{Instant, World};

const REQUEST_ID: HeaderName = HeaderName::from_static("x-quorate-request-id");

/// The writes that are one command, and whose success follows from its reply alone.
const PATHS: [&str; 9] = [
    "/v1/kv/",
    "/v1/txn",
    "/v1/folder/amend/",
    "/v1/folder/content/",
    "/v1/folder/draft/",
    "/v1/session/create",
    "/v1/session/destroy/",
    "/v1/catalog/register",
    "/v1/catalog/deregister",
];

#[derive(Default)]
pub(super) struct RequestIds(Mutex<RequestIdWriter>);

#[derive(Default)]
struct RequestIdWriter {
    /// The number of entries from the last probe, and when that was sent.
    observed: Option<(u64, Instant)>,
    incarnation: Option<WriterIncarnation>,
}

/// A series of request ids with one random `id`. The servers remember the results of its writes together.
struct WriterIncarnation {
    id: Uuid,
    /// A number of entries that were applied before any of the open writes began.
    born: u64,
    begun: Instant,
    /// The sequence number of the newest write. 0 before the first one.
    last: u64,
    /// The sequence numbers of the writes that can still be repeated.
    open: BTreeSet<u64>,
}

/// The servers remember the result of a write until this is dropped.
pub(super) struct OpenWrite<'a> {
    ids: &'a RequestIds,
    pub id: RequestId,
}

/// Whether an HTTP request can get an id. A client that sends its own id repeats its writes itself.
pub(super) fn applies_to(head: &Parts) -> bool {
    !head.headers.contains_key(REQUEST_ID)
        && head.extensions.get::<super::OtherDatacenter>().is_none()
        && PATHS.iter().any(|path| head.uri.path().starts_with(path))
}

impl OpenWrite<'_> {
    pub fn header(&self) -> (HeaderName, HeaderValue) {
        let RequestId { incarnation, born, sequence, acknowledged_below } = self.id;
        let id = HeaderValue::try_from(format!("{incarnation}/{sequence}/{acknowledged_below}/{born}"));
        (REQUEST_ID, id.expect("a UUID and numbers are header text"))
    }
}

impl RequestIds {
    fn writer(&self) -> MutexGuard<'_, RequestIdWriter> {
        self.0.locked()
    }

    /// Notes how many entries a server had applied.
    pub fn observe(&self, entries: u64, at: Instant) {
        let mut writer = self.writer();
        if writer.observed.is_some_and(|(_, last)| at < last) {
            return;
        }
        // After an outage, or with fewer entries than at the incarnation's birth, the servers may have another log.
        // Then the next write begins a new incarnation.
        let outage = writer.observed.is_some_and(|(_, last)| at.since(last) > limits::ENTRIES_MAX_AGE);
        probe!(outage && writer.incarnation.is_some(), "an outage ends the incarnation of an agent's request ids");
        writer.incarnation.take_if(|incarnation| outage || entries < incarnation.born);
        writer.observed = Some((entries, at));
    }

    /// The id for a new write. `None` without a recent probe, or if the oldest open write is too many writes back.
    pub fn open(&self, world: &World) -> Option<OpenWrite<'_>> {
        let (now, mut writer) = (world.clock.now(), self.writer());
        let (born, _) = writer.observed.filter(|(_, at)| now.since(*at) <= limits::ENTRIES_MAX_AGE)?;
        // End the incarnation well before the servers can forget it, even if none of its writes has reached the log.
        writer.incarnation.take_if(|incarnation| now.since(incarnation.begun) >= limits::REQUEST_MEMORY / 2);
        let new = || WriterIncarnation { id: world.entropy.uuid(), born, begun: now, last: 0, open: BTreeSet::new() };
        let current = writer.incarnation.get_or_insert_with(new);
        // Servers that remember too many incarnations forget some early, and then refuse an old `born`. Raising it is
        // safe while no write is open, because the next id also acknowledges all earlier writes.
        if current.open.is_empty() {
            current.born = born;
        }
        let sequence = current.last + 1;
        // The oldest write that may still be repeated. The servers can forget the results of those before it.
        let watermark = current.open.first().copied().unwrap_or(sequence);
        if sequence - watermark >= limits::OPEN_REQUESTS as u64 {
            return None;
        }
        let id = RequestId { incarnation: current.id, born: current.born, sequence, acknowledged_below: watermark };
        debug_assert!(current.open.last().is_none_or(|last| *last < sequence), "R3: two writes have one request id");
        debug_assert!(current.open.len() < limits::OPEN_REQUESTS, "more writes are open than the state remembers");
        current.last = sequence;
        current.open.insert(sequence);
        Some(OpenWrite { ids: self, id })
    }
}

impl Drop for OpenWrite<'_> {
    fn drop(&mut self) {
        if let Some(incarnation) =
            self.ids.writer().incarnation.as_mut().filter(|incarnation| incarnation.id == self.id.incarnation)
        {
            debug_assert!(incarnation.open.contains(&self.id.sequence), "R3: the watermark could pass an open write");
            debug_assert_eq!(incarnation.born, self.id.born, "R3: an incarnation was born again during a write");
            incarnation.open.remove(&self.id.sequence);
        }
    }
}
