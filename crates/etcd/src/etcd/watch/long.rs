//! Sends a revision that is too long for a batch, such as a large deletion, from the history in chunks.
//!
//! It is one message, unless the client has requested fragments (E2).

use std::iter::Peekable;

use futures_util::{StreamExt, TryStreamExt, stream};

use super::EtcdWatchOptions;
use crate::error::Error;
use crate::etcd::EtcdCall;
use crate::etcd::chunked::{self, RepeatedElement, RepeatedField};
use crate::etcd::messages::WatchResponse;
use crate::etcd::transport::{ChunkStream, WireFormat, in_chunks};
use crate::limits;
use crate::serve::yield_now;
use crate::state::cursor::TableCursor;
use crate::store::etcd::watch::LongRevision;

const TOO_LONG: &str = "the events of one revision are larger than 2 GiB: watch with fragment, or without prev_kv";

/// The watch that gets the revision.
pub(super) struct LongRevisionSender {
    pub call: EtcdCall,
    pub format: WireFormat,
    pub id: i64,
    pub options: EtcdWatchOptions,
}

/// The next message, as a part of the remaining changes.
struct FragmentSize {
    /// The changes up to its last event, with those that are left out.
    changes: usize,
    events: usize,
}

impl LongRevisionSender {
    /// The chunks of the messages for one revision. There are none if the watch has no event in it.
    pub fn chunks(self, changes: LongRevision) -> ChunkStream {
        let (call, options, revision) = (self.call.clone(), self.options, changes.revision);
        let events = changes.events().map(move |event| options.message(&*event?).map(RepeatedElement::Event));
        let messages = stream::try_unfold((self, events.peekable()), move |(this, mut rest)| async move {
            let Some((list, count)) = next_message(&mut rest, options.fragment).await else { return Ok(None) };
            this.call.service.counters.sent(count);
            // If another fragment follows, this revision is not complete, so the header names the one before.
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
async fn next_message(
    rest: &mut Peekable<impl TableCursor<Option<RepeatedElement>>>,
    is_fragmented: bool,
) -> Option<(RepeatedField, usize)> {
    // `start` becomes the position of the first event, and a copy of the cursor there. The message is read from that
    // copy later. A change that is `None` is not for this watch.
    let (mut start, mut extent, mut size) = (None, FragmentSize { changes: 0, events: 0 }, 0);
    for seen in 1_usize.. {
        let Some(change) = rest.peek() else { break };
        if let Some(length) = change.as_ref().map(RepeatedElement::length) {
            size += length;
            if is_fragmented && size > limits::MAX_ETCD_REQUEST && extent.events > 0 {
                break;
            }
            let (first, _) = start.get_or_insert_with(|| (seen, rest.clone()));
            extent = FragmentSize { changes: seen - *first + 1, events: extent.events + 1 };
        }
        rest.next();
        if seen.is_multiple_of(limits::ETCD_MEASURED_ROWS) {
            yield_now().await;
        }
    }
    Some((RepeatedField::new(start?.1.take(extent.changes)), extent.events))
}
