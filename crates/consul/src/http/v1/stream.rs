//! `/v1/watch`: the event stream (guarantees.md R5), as lines of JSON or as server-sent events.
//!
//! A record is written in pieces as the client reads it, so a large one is never completely in memory as text.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;

use axum::body::Body;
use http::header::{ACCEPT, CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method};

use super::listing;
use crate::api::json::{Style, Writer};
use crate::budget::eviction::RetainedView;
use crate::budget::{BudgetAccount, BudgetPermit, BudgetResource};
use crate::http::extract::{self, QueryParams};
use crate::http::parameters::{FRESH, duration, flag, number, text};
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::offload::BackgroundRunner;
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, HttpContext, ServerCall};
use crate::limits;
use crate::opaque::Opaque;
use crate::state::{Key, KeyChange, KvRow};
use crate::store::stream::{HistoryScanResult, LongChanges, ScanBudget};
use crate::store::{AuthorizedStream, KeyStreamEvent};

/// Changes that an event stream examines before other tasks run. A background thread collects a revision with more.
const STREAM_SCAN: usize = 1_000;

pub const ROUTE: &str = "/v1/watch";

pub static ROUTES: &[HttpRoute] = &[HttpRoute {
    method: Method::GET,
    path: ROUTE,
    docs: "Streams every change to the keys with a `prefix`, from now or from an index still in the history.",
    parameters: &[
        FRESH,
        &[
            text("prefix", "Only keys with this prefix."),
            number("since", "Starts with the first change after this index."),
            number("index", "Like `since`, but 0 means now."),
            duration("wait", "Has no effect, because a stream does not end."),
            flag("prev", "Adds the old entry to each change."),
        ],
    ],
    body: RequestBodyKind::Nothing,
    needs: &[Permission::Key(AccessLevel::Read)],
    by: ServedBy::Server,
    handler: Handler::Server(|call, _| boxed(get(call))),
}];

/// The header with which a browser continues a stream.
const LAST_EVENT_ID: &str = "last-event-id";

/// `GET /v1/watch`
pub async fn get(call: ServerCall) -> HandlerResult {
    let query = &call.query;
    query.check_exclusive(&["since", "index"])?;
    let options = query.read_options()?;
    let prefix = extract::bounded(query.bytes("prefix").unwrap_or_default())?;
    let since = since(query, &call.head.headers)?;
    let shape = EventStreamFormat { events: wants_events(&call.head.headers), prev: query.has("prev") };
    let stream = call.store.stream(&call.caller, &options, prefix, since).await?.map_err(HttpError::gone)?;

    let mut headers = HeaderMap::new();
    headers.insert(reply::INDEX, stream.position().max(1).into());
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(shape.content_type()));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    let text = EventStreamWriter {
        stream,
        shape,
        budget: ScanBudget::new(call.context.world.entropy.portion(STREAM_SCAN)),
        offload: call.offload(),
        record: None,
        permit: BudgetPermit::default(),
        retained: None,
        writer: Writer::new(Style::Compact),
        stopped: Box::pin(call.context.stopped()),
        context: call.context.clone(),
        account: call.account.clone(),
    };
    let chunks = futures_util::stream::unfold(text, |mut text| async {
        text.chunk().await.map(|chunk| (Ok::<_, Infallible>(chunk), text))
    });
    Ok(reply::endless(headers, Body::from_stream(chunks)))
}

/// The index to start after. The header of a browser that connects again overrides the parameter in the URL.
fn since(query: &QueryParams, headers: &HeaderMap) -> Result<Option<u64>, HttpError> {
    match headers.get(LAST_EVENT_ID).filter(|id| !id.is_empty()) {
        None => Ok(query.index("since")?.or(query.index("index")?.filter(|index| *index > 0))),
        Some(id) => {
            let index = id.to_str().ok().and_then(|id| id.parse().ok());
            index.map(Some).ok_or_else(|| HttpError::bad_request("Invalid Last-Event-ID: expected an index"))
        }
    }
}

fn wants_events(headers: &HeaderMap) -> bool {
    extract::listed(headers, ACCEPT).any(|kind| kind.split(';').next().map(str::trim) == Some(EVENTS))
}

const EVENTS: &str = "text/event-stream";

/// The format of the records.
#[derive(Clone, Copy)]
struct EventStreamFormat {
    /// As server-sent events.
    events: bool,
    /// With the old entry of each change.
    prev: bool,
}

impl EventStreamFormat {
    fn content_type(self) -> &'static str {
        if self.events { EVENTS } else { "application/x-ndjson" }
    }
}

/// A stream and what is written of it.
struct EventStreamWriter {
    stream: AuthorizedStream,
    shape: EventStreamFormat,
    budget: ScanBudget,
    offload: BackgroundRunner,
    /// The remaining changes of the current record.
    record: Option<std::vec::IntoIter<Arc<KeyChange>>>,
    /// Pays for the memory of those changes, if they belong to a long revision.
    permit: BudgetPermit,
    /// A record that spans chunks keeps its values after the history has dropped them, so the backstop must know of it.
    retained: Option<RetainedView>,
    writer: Writer,
    stopped: Pin<Box<dyn Future<Output = ()> + Send>>,
    context: Opaque<HttpContext>,
    account: BudgetAccount,
}

impl EventStreamWriter {
    /// The next piece of text. `None` at the end: the client has been told that changes are missing, its token was
    /// deleted, or the server stops or lags.
    async fn chunk(&mut self) -> Option<Vec<u8>> {
        loop {
            // One change wakes all streams of a client at once, so each waits until the client's budget has capacity.
            self.account.wait_for_capacity(BudgetResource::Responses).await;
            let size = self.context.world.entropy.portion(limits::LIST_CHUNK);
            // Fill a chunk: finish the current record, and then scan the history for the next one.
            while self.writer.len() < size {
                if self.write_change() {
                    continue;
                }
                match self.stream.scan(&mut self.budget) {
                    Some(HistoryScanResult::Event(event)) => self.write_event(event),
                    Some(HistoryScanResult::Long(long)) => Box::pin(self.collect(*long)).await?,
                    Some(HistoryScanResult::Paused) => {
                        tokio::task::yield_now().await;
                        self.budget.refill();
                    }
                    None => break,
                }
            }
            if self.record.is_some() {
                // An eviction closes the connection, which drops the record.
                self.retained.get_or_insert_with(|| RetainedView::new(&self.account, || {}));
            }
            // Send what is written. If there is nothing, wait for the next change.
            if !self.writer.is_empty() {
                return Some(self.writer.take());
            }
            if self.stream.is_over() {
                return None;
            }
            tokio::select! {
                biased;
                () = &mut self.stopped => return None,
                () = self.stream.changed() => {}
            }
        }
    }

    /// Collects the changes of a revision that has many on a background thread, and begins its record. `None` if that
    /// fails, and then the stream must end.
    async fn collect(&mut self, long: LongChanges) -> Option<()> {
        let (revision, _retained) = (long.revision, RetainedView::new(&self.account, || {}));
        let permit = self.account.acquire_eventually(BudgetResource::Decoded, long.memory()).await;
        let changes = self.offload.run_eventually(move || long.collect()).await?;
        if !changes.is_empty() {
            self.permit = permit;
            self.write_event(KeyStreamEvent::Changes { revision, changes });
        }
        Some(())
    }

    /// Writes the next change of the current record, or its end. Returns false if there is no record.
    fn write_change(&mut self) -> bool {
        let Some(changes) = &mut self.record else { return false };
        match changes.next() {
            Some(change) => change_object(&change, self.shape.prev, &mut self.writer),
            None => {
                (self.record, self.retained, self.permit) = (None, None, BudgetPermit::default());
                self.writer.end(b']');
                self.end();
            }
        }
        true
    }

    /// Writes a record, or begins it if it has changes.
    fn write_event(&mut self, event: KeyStreamEvent) {
        match event {
            KeyStreamEvent::Changes { revision, changes } => {
                self.begin("changes", revision);
                self.writer.field("Changes");
                self.writer.begin(b'[');
                self.record = Some(changes.into_iter());
            }
            KeyStreamEvent::Bookmark(revision) => {
                self.begin("bookmark", revision);
                self.end();
            }
            KeyStreamEvent::Gone { after, forgotten } => {
                self.begin("gone", after);
                self.writer.field("Oldest");
                self.writer.number(forgotten.oldest);
                self.end();
            }
            KeyStreamEvent::Restored { after, forgotten, epoch } => {
                self.begin("epoch", after);
                self.writer.field("Oldest");
                self.writer.number(forgotten.oldest);
                self.writer.field("Epoch");
                self.writer.number(epoch);
                self.end();
            }
        }
    }

    fn begin(&mut self, kind: &str, index: u64) {
        if self.shape.events {
            self.writer.between(format!("event: {kind}\nid: {index}\ndata: ").as_bytes());
        }
        self.writer.begin(b'{');
        self.writer.field("Type");
        self.writer.string(kind.as_bytes());
        self.writer.field("Index");
        self.writer.number(index);
    }

    fn end(&mut self) {
        self.writer.end(b'}');
        self.writer.between(if self.shape.events { b"\n\n" } else { b"\n" });
    }
}

fn change_object(change: &KeyChange, prev: bool, writer: &mut Writer) {
    writer.element();
    writer.begin(b'{');
    writer.field("Key");
    writer.string(change.key.as_bytes());
    writer.field("Action");
    writer.string(if change.after.is_some() { b"set" } else { b"delete" });
    writer.field("Entry");
    row(&change.key, change.after.as_deref(), writer);
    if prev {
        writer.field("Prev");
        row(&change.key, change.before.as_deref(), writer);
    }
    writer.end(b'}');
}

fn row(key: &Key, row: Option<&KvRow>, writer: &mut Writer) {
    match row {
        Some(row) => listing::fenced_entry(key.as_bytes(), row).write(writer),
        None => writer.null(),
    }
}
