//! The service Watch: many watches on one stream, and reports of their progress (E2, E3).
//!
//! A report promises that all events up to its revision were sent. So it is made from the same state as those events,
//! and joins the same queue behind them. Some clients resume after the last header that they have seen, so every header
//! of an open watch promises the same.
//!
//! Start with [`WatchMultiplexer::next`].

mod long;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{self, AbortHandle, Abortable, BoxStream, SelectAll};
use http::Response;
use prost::Message;
use quorate_base::probe;

use self::long::LongRevisionSender;
use super::kv::key_value;
use super::messages::{self, KeyValue, WatchCreateRequest, WatchRequest, WatchResponse};
use super::metrics::OpenWatch;
use super::requests::RequestStream;
use super::status::{self, GrpcCode, GrpcStatus};
use super::transport::{OutgoingMessage, WireFormat};
use super::{EtcdCall, EtcdService};
use crate::budget::eviction::RetainedView;
use crate::budget::{BudgetPermit, BudgetResource};
use crate::limits;
use crate::limits::MIB;
use crate::serve::yield_now;
use crate::state::State;
use crate::state::etcd::{EtcdEvent, KeyRange};
use crate::store::AccessError;
use crate::store::etcd::watch::EtcdWatchChanges;
use crate::store::etcd::{EtcdWatch, EtcdWatchBatch};
use crate::world::Sleep;

/// Bytes of events that a watch stream buffers while it catches up for a progress notification.
const ETCD_PREPARED_BYTES: usize = 32 * MIB;
/// How often an idle watch with `progress_notify` gets a notification, and how soon a watch notices a revoked
/// permission.
const ETCD_PROGRESS: Duration = Duration::from_secs(5);

/// The id in a message that is about no single watch.
const NO_WATCH: i64 = -1;
/// The kinds of events. The filter that leaves one out has the same number.
const PUT: i32 = 0;
const DELETE: i32 = 1;

pub(super) async fn serve(call: &EtcdCall, requests: RequestStream) -> Result<Response<Body>, GrpcStatus> {
    requests.format.stream_responses(call, responses(call, requests)).await
}

fn responses(
    call: &EtcdCall,
    requests: RequestStream,
) -> BoxStream<'static, Result<OutgoingMessage<WatchResponse>, GrpcStatus>> {
    let format = requests.format;
    let (open, wakes, queue) = Default::default();
    let tick = call.service.world.sleep(ETCD_PROGRESS);
    let watches = WatchMultiplexer {
        call: call.clone(),
        format,
        requests: Some(requests),
        open,
        wakes,
        queue,
        next_id: 0,
        tick,
        owes_progress: false,
        queued: BudgetPermit::default(),
        retained: None,
        is_unchecked: format == WireFormat::Grpc && call.service.keys.authorized().may_enforce(&call.caller),
        end: None,
    };
    stream::unfold(Box::new(watches), |mut watches| async { Some((watches.next().await.transpose()?, watches)) })
        .boxed()
}

/// The watches of one stream.
struct WatchMultiplexer {
    call: EtcdCall,
    format: WireFormat,
    /// `None` when the client has closed its side. The watches go on.
    requests: Option<RequestStream>,
    open: BTreeMap<i64, ActiveWatch>,
    /// The ids of watches that may have new events.
    wakes: SelectAll<Abortable<BoxStream<'static, i64>>>,
    /// It is filled only when it is empty.
    queue: VecDeque<OutgoingMessage<WatchResponse>>,
    next_id: i64,
    tick: Sleep,
    /// Whether a request for progress is not served yet.
    owes_progress: bool,
    /// The memory charged for the events in the queue, and in the last message that was sent.
    queued: BudgetPermit,
    /// Counts the values of those events against the client. A stream that is not read keeps them after the history has
    /// dropped them.
    retained: Option<RetainedView>,
    /// Whether it must still be checked that the client has any permission. Only with gRPC can it go on sending
    /// requests.
    is_unchecked: bool,
    /// What ends the stream once the queue is empty.
    end: Option<GrpcStatus>,
}

struct ActiveWatch {
    watch: EtcdWatch,
    options: EtcdWatchOptions,
    /// Whether it has had no event since the last tick.
    is_quiet: bool,
    wakes: AbortHandle,
    _counted: OpenWatch,
    _permit: BudgetPermit,
}

#[derive(Clone, Copy)]
struct EtcdWatchOptions {
    progress_notify: bool,
    prev_kv: bool,
    fragment: bool,
    /// By the kind of an event.
    is_filtered: [bool; 2],
}

impl Drop for ActiveWatch {
    fn drop(&mut self) {
        self.wakes.abort();
    }
}

impl WatchMultiplexer {
    /// The next message of the stream. Queued messages go first. Then it waits for the tick, a request or new events.
    /// It returns `None` once no response can follow, because jetcd before 0.8.6 would otherwise leave the stream of
    /// each closed watcher open.
    async fn next(&mut self) -> Result<Option<OutgoingMessage<WatchResponse>>, GrpcStatus> {
        loop {
            self.drop_ended();
            if self.queue.is_empty() {
                // All is sent: release its memory, and fail now if the stream must end.
                (self.queued, self.retained) = (BudgetPermit::default(), None);
                self.end.take().map_or(Ok(()), Err)?;
            }
            if self.queue.is_empty() && self.owes_progress {
                self.prepare(WatchMultiplexer::report_progress).await?;
            }
            // While the client reads no response, its requests pile up unread. A client without any permission must not
            // cause that, so its stream takes no more requests, and ends after the queued responses.
            if !self.queue.is_empty() && std::mem::take(&mut self.is_unchecked) {
                self.end = Box::pin(self.call.demand_any_permission()).await.err();
                self.requests.take_if(|_| self.end.is_some());
            }
            if let Some(response) = self.queue.pop_front() {
                return Ok(Some(response));
            }
            if self.requests.is_none() && self.open.is_empty() && self.end.is_none() {
                return Ok(None);
            }
            let request = async {
                let Some(requests) = &mut self.requests else { return std::future::pending().await };
                requests.next::<WatchRequest>(&self.call).await
            };
            tokio::select! {
                biased;
                () = &mut self.tick => self.prepare(WatchMultiplexer::notify_quiet).await?,
                request = request => match request? {
                    Some(request) => Box::pin(self.handle(request)).await?,
                    None => self.requests = None,
                },
                Some(id) = self.wakes.next() => {
                    if !self.prepare(|this, state| this.advance(id, state)).await? {
                        yield_now().await;
                    }
                }
            }
        }
    }

    /// Removes ended watches from `wakes` once they outnumber the open ones. Each stays registered with the store until
    /// `wakes` is polled, which a client can prevent.
    fn drop_ended(&mut self) {
        if self.wakes.len() > 2 * self.open.len() {
            self.wakes = std::mem::take(&mut self.wakes).into_iter().filter(|wake| !wake.is_aborted()).collect();
        }
    }

    /// Fills the empty queue from the newest state, once the client has capacity for events.
    async fn prepare<T>(&mut self, fill: impl FnOnce(&mut WatchMultiplexer, &State) -> T) -> Result<T, GrpcStatus> {
        debug_assert!(self.queue.is_empty(), "events are prepared before the last ones are sent");
        self.call.account.wait_for_capacity(BudgetResource::Decoded).await;
        self.call.refresh_token().await?;
        let filled = self.call.service.clone().store().read_local(|state| fill(self, state));
        self.queued = self.call.account.charge(BudgetResource::Decoded, self.queued_bytes(0));
        let rows = self.queued_events(0).flat_map(|event| event.kv.iter().chain(&event.prev_kv));
        let has_values = rows.map(|row| row.value.len()).sum::<usize>() > limits::UNCOUNTED_BYTES;
        self.retained = has_values.then(|| RetainedView::new(&self.call.account, || {}));
        // If `fill` has ended the stream, fail at once, unless queued messages must be sent first.
        self.end.take_if(|_| self.queue.is_empty()).map_or(Ok(filled), Err)
    }

    /// The events of the whole messages in the queue, from a position on.
    fn queued_events(&self, from: usize) -> impl Iterator<Item = &messages::Event> {
        self.queue.range(from..).flat_map(|outgoing| match outgoing {
            OutgoingMessage::Whole(response) => &response.events[..],
            OutgoingMessage::Chunks(_) => &[],
        })
    }

    /// The memory of the queue from a position on. Events share their values with the history.
    fn queued_bytes(&self, from: usize) -> usize {
        let rows = self.queued_events(from).flat_map(|event| &event.kv);
        rows.map(|row| limits::ETCD_ROW_BYTES + 2 * row.key.len()).sum()
    }

    /// Whether no further watch may add to a queue with so many bytes.
    fn is_full(&self, prepared: usize) -> bool {
        prepared > 0 && prepared > self.call.account.available(BudgetResource::Decoded).min(ETCD_PREPARED_BYTES)
    }

    async fn handle(&mut self, request: WatchRequest) -> Result<(), GrpcStatus> {
        let WatchRequest { create_request, cancel_request, progress_request } = request;
        self.owes_progress |= progress_request.is_some();
        if let Some(id) = cancel_request.map(|cancel| cancel.watch_id).filter(|id| self.open.remove(id).is_some()) {
            let header = self.call.service.current_header();
            self.queue.push_back(OutgoingMessage::Whole(WatchResponse {
                header,
                watch_id: id,
                canceled: true,
                ..WatchResponse::default()
            }));
        }
        let Some(request) = create_request else { return Ok(()) };
        self.call.refresh_token().await?;
        let created = match self.create(request).await.inspect_err(|status| self.call.report_denial(status)) {
            Ok(created) => created,
            // The client can try another server.
            Err(status) if status.code == GrpcCode::Unavailable => return Err(status),
            Err(status) if status.lacks_login() && !self.open.is_empty() => return Err(status::LOGIN_ENDED),
            Err(status) => canceled(&self.call.service, NO_WATCH, &status),
        };
        self.queue.push_back(OutgoingMessage::Whole(WatchResponse { created: true, ..created }));
        Ok(())
    }

    async fn create(&mut self, request: WatchCreateRequest) -> Result<WatchResponse, GrpcStatus> {
        // As in etcd, an empty key stands for the smallest key, a zero byte.
        let range = KeyRange::new(if request.key.is_empty() { &[0] } else { &request.key }, &request.range_end);
        if !range.contains(range.from.as_bytes()) {
            return Err(GrpcStatus::new(GrpcCode::InvalidArgument, "mvcc: watcher range is empty"));
        }
        if request.key.len().max(request.range_end.len()) > limits::MAX_ETCD_KEY + 1 {
            return Err(status::TOO_LARGE);
        }
        if request.watch_id != 0 && (request.watch_id == NO_WATCH || self.open.contains_key(&request.watch_id)) {
            return Err(GrpcStatus::new(
                GrpcCode::InvalidArgument,
                "mvcc: duplicate watch ID provided on the WatchStream",
            ));
        }
        let EtcdCall { service, caller, account, .. } = &self.call;
        let retained_bytes = request.key.len() + request.range_end.len();
        account.admit_wait()?;
        // One wait, and more if the keys are long.
        let _permit = account.acquire_now(BudgetResource::Waits, 1 + retained_bytes / limits::WAIT_BYTES)?;
        let start = Some(request.start_revision).filter(|start| *start != 0);
        let start = start.map(u64::try_from).transpose().map_err(|_| status::COMPACTED)?;
        let (watch, revision) = service.keys.watch(caller, range, start).await?;
        let mut id = request.watch_id;
        // With the id 0, the client leaves the choice to the server.
        if id == 0 {
            id = (self.next_id..).find(|id| !self.open.contains_key(id)).unwrap_or_default();
            self.next_id = id + 1;
        }
        debug_assert!(id != NO_WATCH && !self.open.contains_key(&id), "a new watch takes an id that is in use");
        let (abortable, wakes) = stream::abortable(watch.wakes().map(move |()| id).boxed());
        self.wakes.push(abortable);
        let (WatchCreateRequest { progress_notify, prev_kv, fragment, .. }, filters) = (&request, &request.filters);
        let is_filtered = [PUT, DELETE].map(|kind| filters.contains(&kind));
        let options =
            EtcdWatchOptions { progress_notify: *progress_notify, prev_kv: *prev_kv, fragment: *fragment, is_filtered };
        self.open.insert(
            id,
            ActiveWatch { watch, options, is_quiet: true, wakes, _counted: service.counters.open_watch(), _permit },
        );
        // The header promises that all events up to its revision were sent, so it must be below `start`. It can always
        // be 1, because the first change has revision 2.
        let covered = start.map_or(revision, |start| revision.min((start - 1).max(1)));
        Ok(WatchResponse { header: service.header(covered), watch_id: id, ..WatchResponse::default() })
    }

    /// Queues the next events of a watch, or its end. Returns whether it has nothing more in this state.
    fn advance(&mut self, id: i64, state: &State) -> bool {
        let (EtcdCall { service, caller, .. }, revision) = (&self.call, state.etcd().revision());
        let Some(open) = self.open.get_mut(&id) else { return true };
        let end = match service.keys.changes(caller, &mut open.watch, state) {
            Ok(EtcdWatchChanges::Long(changes)) => {
                let long =
                    LongRevisionSender { call: self.call.clone(), format: self.format, id, options: open.options };
                self.queue.push_back(OutgoingMessage::Chunks(long.chunks(*changes)));
                return false;
            }
            Ok(EtcdWatchChanges::Batch(EtcdWatchBatch::Events { events, is_complete })) => {
                probe!(!is_complete, "an etcd watch catches up in several batches");
                debug_assert!(events.is_sorted_by_key(|event| event.revision), "E2: events are out of order");
                debug_assert!(
                    events.last().is_none_or(|event| event.revision <= revision),
                    "E2: an event is ahead of its header"
                );
                for (events, fragment) in open.to_messages(&events) {
                    open.is_quiet = false;
                    service.counters.sent(events.len());
                    // The header has the newest revision whose events are all sent with this message.
                    let last = events.last().and_then(|event| event.kv.as_ref());
                    let last = last.map_or(revision, |kv| kv.mod_revision.cast_unsigned());
                    let header = service.header(match (fragment, is_complete) {
                        // The next fragment can have more of the same revision.
                        (true, _) => last - 1,
                        (false, false) => last,
                        (false, true) => revision,
                    });
                    let response = WatchResponse { header, watch_id: id, events, fragment, ..WatchResponse::default() };
                    self.queue.push_back(OutgoingMessage::Whole(response));
                }
                return is_complete;
            }
            Ok(EtcdWatchChanges::Batch(EtcdWatchBatch::Compacted(oldest))) => {
                probe!("a compaction cancels an etcd watch");
                let (header, compact_revision) = (service.header(revision), oldest.cast_signed());
                WatchResponse { header, watch_id: id, canceled: true, compact_revision, ..WatchResponse::default() }
            }
            // Clients resume the watches of a stream that ends, but not one that is canceled.
            Err(AccessError::Failed(error)) => {
                self.end = Some(error.into());
                return false;
            }
            Err(error) => {
                let status = GrpcStatus::from(error);
                self.call.report_denial(&status);
                if status.lacks_login() {
                    self.end = Some(status::LOGIN_ENDED);
                    return false;
                }
                canceled(service, id, &status)
            }
        };
        self.open.remove(&id);
        self.queue.push_back(OutgoingMessage::Whole(end));
        true
    }

    /// Handles a request for progress, if all watches can catch up with this state now.
    fn report_progress(&mut self, state: &State) {
        let (revision, mut prepared) = (state.etcd().revision(), 0);
        for id in Vec::from_iter(self.open.keys().copied()) {
            let before = self.queue.len();
            if self.is_full(prepared) || !self.advance(id, state) {
                return;
            }
            prepared += self.queued_bytes(before);
        }
        self.owes_progress = false;
        // Send no report while a watch starts at a future revision. The client would resume that watch too early.
        if !self.open.values().any(|open| open.watch.is_ahead_of(revision)) {
            self.queue.push_back(OutgoingMessage::Whole(self.progress(NO_WATCH, revision)));
        }
    }

    /// Reports progress to the quiet watches that request it. This also ends those that have lost their permission.
    fn notify_quiet(&mut self, state: &State) {
        self.tick = self.call.service.world.sleep(ETCD_PROGRESS);
        let revision = state.etcd().revision();
        // Pick the watches without an event since the last tick, and mark all as quiet for the next one.
        let quiet =
            self.open.iter_mut().filter_map(|(id, open)| std::mem::replace(&mut open.is_quiet, true).then_some(*id));
        let mut prepared = 0;
        for id in Vec::from_iter(quiet) {
            // The others get their events when they are woken, and their report with a later tick.
            if self.is_full(prepared) {
                return;
            }
            let before = self.queue.len();
            let is_due =
                |open: &ActiveWatch| open.is_quiet && open.options.progress_notify && !open.watch.is_ahead_of(revision);
            if self.advance(id, state) && self.open.get(&id).is_some_and(is_due) {
                self.queue.push_back(OutgoingMessage::Whole(self.progress(id, revision)));
            }
            prepared += self.queued_bytes(before);
        }
    }

    fn progress(&self, watch_id: i64, revision: u64) -> WatchResponse {
        WatchResponse { header: self.call.service.header(revision), watch_id, ..WatchResponse::default() }
    }
}

impl EtcdWatchOptions {
    /// `None` if the event is filtered out.
    fn message(&self, event: &EtcdEvent) -> Option<messages::Event> {
        (!self.is_filtered[usize::from(event.after.is_none())]).then(|| message(event, self.prev_kv))
    }
}

impl ActiveWatch {
    /// The events of each message, and whether another fragment follows it.
    fn to_messages(&self, events: &[Arc<EtcdEvent>]) -> Vec<(Vec<messages::Event>, bool)> {
        let (mut fragments, mut size) = (Vec::<(Vec<_>, bool)>::new(), 0);
        for event in events.iter().filter_map(|event| self.options.message(event)) {
            let event_bytes = if self.options.fragment { event.encoded_len() } else { 0 };
            size += event_bytes;
            match fragments.last_mut() {
                Some((last, _)) if size <= limits::MAX_ETCD_REQUEST => last.push(event),
                last => {
                    last.into_iter().for_each(|(_, is_continued)| *is_continued = true);
                    fragments.push((vec![event], false));
                    size = event_bytes;
                }
            }
        }
        fragments
    }
}

/// A deletion has only its key and its revision.
fn message(event: &EtcdEvent, with_old: bool) -> messages::Event {
    let key = event.key.as_bytes();
    let deleted = || KeyValue {
        key: Bytes::copy_from_slice(key),
        mod_revision: event.revision.cast_signed(),
        ..KeyValue::default()
    };
    messages::Event {
        kind: if event.after.is_some() { PUT } else { DELETE },
        kv: Some(event.after.as_ref().map_or_else(deleted, |row| key_value(key, row))),
        prev_kv: event.before.as_ref().filter(|_| with_old).map(|row| key_value(key, row)),
    }
}

/// As in etcd, a missing login or permission is in the words of Go's gRPC.
fn canceled(service: &EtcdService, watch_id: i64, status: &GrpcStatus) -> WatchResponse {
    let cancel_reason = match status.lacks_login() || status.code == GrpcCode::PermissionDenied {
        true => format!("rpc error: code = {:?} desc = {}", status.code, status.message),
        false => status.message.to_string(),
    };
    WatchResponse {
        header: service.current_header(),
        watch_id,
        canceled: true,
        cancel_reason,
        ..WatchResponse::default()
    }
}
