//! Sends a revision that is too long for a batch, such as a large deletion, from the history in chunks.
//!
//! It is one message, unless the client has asked for fragments (E2).

use std::iter::Peekable;

use futures_util::{StreamExt, TryStreamExt, stream};

use super::Options;
use crate::error::Error;
use crate::etcd::Call;
use crate::etcd::chunked::{self, Element, List};
use crate::etcd::messages::WatchResponse;
use crate::etcd::transport::{Chunks, Format, in_chunks};
use crate::limits;
use crate::serve::yield_now;
use crate::state::cursor::Cursor;
use crate::store::etcd::watch::LongRevision;

const TOO_LONG: &str = "the events of one revision are larger than 2 GiB: watch with fragment, or without prev_kv";

/// The watch that gets the revision.
pub(super) struct Long {
    pub call: Call,
    pub format: Format,
    pub id: i64,
    pub options: Options,
}

/// The next message, as a part of the remaining changes.
struct Extent {
    /// The changes up to its last event, with those that are left out.
    changes: usize,
    events: usize,
}

impl Long {
    /// There are none if the watch has no event in this revision.
    pub fn chunks(self, changes: LongRevision) -> Chunks {
        let (call, options, revision) = (self.call.clone(), self.options, changes.revision);
        let events = changes.events().map(move |event| options.message(&*event?).map(Element::Event));
        let messages = stream::try_unfold((self, events.peekable()), move |(this, mut rest)| async move {
            let Some((list, count)) = next_message(&mut rest, options.fragment).await else { return Ok(None) };
            this.call.service.counters.sent(count);
            // The next fragment has more of the same revision.
            let fragment = rest.peek().is_some();
            let header = this.call.service.header(revision - u64::from(fragment));
            let head = WatchResponse { header, watch_id: this.id, fragment, ..WatchResponse::default() };
            let chunks = chunked::watch_message(this.format, &this.call, head, list).await;
            let chunks = chunks.ok_or_else(|| Error::Request(TOO_LONG.into()))?;
            Ok::<_, Error>(Some((chunks.map(Ok::<_, Error>), (this, rest))))
        });
        in_chunks(&call, messages.try_flatten().boxed())
    }
}

/// Takes the events of one message, and counts them. What is left is empty, or begins with an event.
async fn next_message(rest: &mut Peekable<impl Cursor<Option<Element>>>, is_fragmented: bool) -> Option<(List, usize)> {
    let (mut start, mut extent, mut size) = (None, Extent { changes: 0, events: 0 }, 0);
    for seen in 1_usize.. {
        let Some(change) = rest.peek() else { break };
        if let Some(length) = change.as_ref().map(Element::length) {
            size += length;
            if is_fragmented && size > limits::MAX_ETCD_REQUEST && extent.events > 0 {
                break;
            }
            let (first, _) = start.get_or_insert_with(|| (seen, rest.clone()));
            extent = Extent { changes: seen - *first + 1, events: extent.events + 1 };
        }
        rest.next();
        if seen.is_multiple_of(limits::ETCD_MEASURED_ROWS) {
            yield_now().await;
        }
    }
    Some((List::new(start?.1.take(extent.changes)), extent.events))
}
