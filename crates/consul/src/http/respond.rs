//! Sends a body that can grow with the data. Every list goes through [`HttpCall::respond`].
//!
//! The handler only selects the rows. A body of one chunk is then sent whole. A longer one is encoded as its client reads
//! it, unless it is shared with other clients: then it is built once, as far as the cache and the builder's share have
//! capacity.
//!
//! A shared body may have 1/64 of the memory, and the first client's account pays for it while it grows.

use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http::HeaderMap;
use quorate_base::probe::expensive_check;

use super::server::charging::{self, MemoryReservation};
use super::server::document::{ChunkIterator, ChunkedBody, LazyJson};
use super::server::rendered::{RenderKey, RenderedBody};
use super::server::reply::{self, EncodedBody, GzipCompressor, HttpError};
use super::server::shared_body::SharedBody;
use super::{HandlerResult, HttpCall};
use crate::budget::{BudgetPermit, BudgetResource};
use crate::limits;
use crate::limits::KIB;

/// Before its compression, a shared body may be this many times as large. That bounds the wait for its first byte.
const WHOLE_BODY_COMPRESSION: usize = 4;
/// Memory charged for the compressor of a response that is sent in chunks.
const GZIP_MEMORY: usize = 352 * KIB;

/// Which other requests can have the same body.
pub(super) struct BodySharing<'a> {
    pub render_key: RenderKey,
    /// The newest revision that can have changed the body.
    pub index: u64,
    /// See [`UnchangedPredicate`](super::server::rendered::UnchangedPredicate).
    pub unchanged: Box<dyn Fn(u64, u64) -> bool + Send + Sync + 'a>,
    /// Whether the selection charges nobody and reads no clock, so that the simulator can repeat it.
    pub is_pure: bool,
}

/// The simulator compares shared bodies up to this size with fresh ones.
const CHECKED_BYTES: usize = 16 * 1024;

type SelectBody = dyn Fn() -> Result<Box<dyn ChunkedBody>, HttpError> + Send + Sync;

struct ListResponder<'a> {
    call: &'a HttpCall,
    headers: HeaderMap,
    is_long: bool,
    sharing: Option<BodySharing<'a>>,
    select: Arc<SelectBody>,
    gzip: bool,
    chunk: usize,
}

/// A body whose first chunks are encoded.
enum StartedBody {
    Whole(EncodedBody),
    Long(StreamedBody),
}

struct StreamedBody {
    selection: Box<dyn ChunkedBody>,
    chunks: ChunkIterator,
    /// The memory that the body holds until its last chunk is sent.
    memory: usize,
    permit: BudgetPermit,
}

/// Why a request has not rendered the shared body. The next one that waits for it tries on its own.
enum NotRendered {
    /// The others must not wait until this client's share has capacity.
    NoCapacity,
    Failed(HttpError),
}

impl From<HttpError> for NotRendered {
    fn from(failure: HttpError) -> NotRendered {
        NotRendered::Failed(failure)
    }
}

impl HttpCall {
    /// Responds with what `select` returns. It runs in the background if it `is_long`, and runs again if the response has
    /// had to wait for memory.
    pub(super) fn respond<'a, T: ChunkedBody + 'static>(
        &'a self,
        headers: HeaderMap,
        is_long: bool,
        sharing: Option<BodySharing<'a>>,
        select: impl Fn() -> Result<T, HttpError> + Send + Sync + 'static,
    ) -> BoxFuture<'a, HandlerResult> {
        let select = Arc::new(move || select().map(|selection| Box::new(selection) as Box<dyn ChunkedBody>));
        ListResponder::run(self, headers, is_long, sharing, select)
    }

    /// [`HttpCall::respond`] for a selection that the handler has made already.
    pub(super) fn send(&self, headers: HeaderMap, document: LazyJson) -> BoxFuture<'_, HandlerResult> {
        self.respond(headers, false, None, move || Ok(document.clone()))
    }

    /// Whether looking at so many rows would delay the other clients of a worker.
    pub(super) fn is_long(&self, rows: usize) -> bool {
        rows > self.context.world.entropy.portion(limits::INLINE_ROWS)
    }
}

impl<'a> ListResponder<'a> {
    /// Boxed, because the future of a waiting query would have room for it.
    fn run(
        call: &'a HttpCall,
        headers: HeaderMap,
        is_long: bool,
        sharing: Option<BodySharing<'a>>,
        select: Arc<SelectBody>,
    ) -> BoxFuture<'a, HandlerResult> {
        let gzip = reply::accepts_gzip(&call.head.headers);
        let chunk = call.context.world.entropy.portion(limits::LIST_CHUNK);
        let responder = ListResponder { call, headers, is_long, sharing, select, gzip, chunk };
        async move { charging::make_with(&call.account, || responder.response()).await }.boxed()
    }

    /// Responds with the shared body if there is one, and otherwise with a body for this request alone.
    async fn response(&self) -> HandlerResult {
        let (context, headers) = (&self.call.context, self.headers.clone());
        let mut unshared = None;
        if let Some(BodySharing { render_key, index, unchanged, .. }) = &self.sharing {
            let rendered = context.bodies.get(render_key, (*index, &**unchanged), self.render(&mut unshared));
            // Another request may be building the body, and may be queued behind other work of its own client. After
            // the timeout, this request builds a body of its own instead of failing.
            match context
                .world
                .timeout(limits::OFFLOAD_WAIT * 2, rendered)
                .await
                .unwrap_or(Err(NotRendered::NoCapacity))
            {
                Ok(RenderedBody { body: Some(body), hides }) => {
                    expensive_check(|| self.assert_fresh(&body, hides));
                    self.call.caller.filtered().set(hides);
                    return Ok(body.response(context, headers));
                }
                Ok(RenderedBody { body: None, .. }) | Err(NotRendered::NoCapacity) => {}
                Err(NotRendered::Failed(failure)) => return Err(failure),
            }
        }
        // Nothing is shared. Reuse the selection of this request's attempt to render, if it has left one.
        let begun = match unshared {
            Some(long) => StartedBody::Long(long),
            None => self.begin_with_permit().await?,
        };
        Ok(match begun {
            StartedBody::Whole(body) => body.json(headers),
            StartedBody::Long(StreamedBody { chunks, permit, .. }) => {
                let chunks = chunks.map(move |mut chunk| {
                    // The closure owns the permit, so the selection stays charged until the last chunk.
                    let _held = &permit;
                    // A chunk is charged by its length, so free its spare capacity.
                    chunk.shrink_to_fit();
                    chunk
                });
                reply::json_chunks((&self.call.offload(), &self.call.account), self.gzip, headers, chunks)
            }
        })
    }

    /// Panics unless this request would have rendered the same body from its own state and permissions.
    fn assert_fresh(&self, body: &SharedBody, hides: bool) {
        if body.size() > CHECKED_BYTES || self.sharing.as_ref().is_none_or(|sharing| !sharing.is_pure) {
            return;
        }
        let Ok(selection) = (self.select)() else { return };
        body.assert_content(&Vec::from_iter(selection.chunks(self.call.style(), self.chunk)).concat());
        debug_assert_eq!(self.call.caller.filtered().get(), hides, "a shared body is filtered for another audience");
    }

    /// Selects the rows, and encodes the first chunks. The permit of a long body is still empty.
    async fn begin(&self) -> Result<StartedBody, HttpError> {
        let (select, style, size, gzip) = (self.select.clone(), self.call.style(), self.chunk, self.gzip);
        let begin = move || {
            let selection = select()?;
            let mut chunks = selection.chunks(style, size);
            let first = chunks.next().unwrap_or_default();
            // Without a second chunk, the body is complete.
            let Some(second) = chunks.next() else {
                return Ok(StartedBody::Whole(EncodedBody::accepting(gzip, first.into())));
            };
            let compressor = if gzip { GZIP_MEMORY } else { 0 };
            let memory = selection.memory() + first.len() + second.len() + compressor;
            let chunks = Box::new([first, second].into_iter().chain(chunks));
            Ok(StartedBody::Long(StreamedBody { selection, chunks, memory, permit: BudgetPermit::default() }))
        };
        self.call.offload().run_if(self.is_long, begin).await?
    }

    /// Begins the body, and charges a long one to the client. If the client's share has no capacity, the selection is
    /// dropped during the wait for a permit, and is then made again.
    async fn begin_with_permit(&self) -> Result<StartedBody, HttpError> {
        let (account, mut awaited) = (&self.call.account, None);
        loop {
            let memory = match self.begin().await? {
                StartedBody::Long(long) => {
                    match awaited.or_else(|| account.try_acquire(BudgetResource::Decoded, long.memory)) {
                        Some(permit) => return Ok(StartedBody::Long(StreamedBody { permit, ..long })),
                        None => long.memory,
                    }
                }
                whole => return Ok(whole),
            };
            awaited = Some(account.acquire(BudgetResource::Decoded, memory).await?);
        }
    }

    /// Builds the body for all who wait for it. If it is too large, or the client's share runs out meanwhile, this
    /// leaves the selection in `unshared`, so that this request can stream it.
    async fn render(&self, unshared: &mut Option<StreamedBody>) -> Result<RenderedBody, NotRendered> {
        let HttpCall { context, account, caller, .. } = self.call;
        let rendered = |body: Option<EncodedBody>| RenderedBody {
            body: body.map(SharedBody::new),
            hides: caller.filtered().get(),
        };
        let StreamedBody { selection, chunks, memory, .. } = match self.begin().await? {
            StartedBody::Whole(body) => return Ok(rendered(Some(body))),
            StartedBody::Long(long) => long,
        };
        let permit = account.try_acquire(BudgetResource::Decoded, memory).ok_or(NotRendered::NoCapacity)?;
        let (reservation, gzip, max_bytes) =
            (MemoryReservation::new(account, BudgetResource::Responses), self.gzip, context.max_whole_body);
        let body = self.call.offload().run(move || join(chunks, gzip, max_bytes, reservation)).await?;
        if !matches!(body, Ok(Some(_))) {
            *unshared = Some(StreamedBody {
                chunks: selection.chunks(self.call.style(), self.chunk),
                selection,
                memory,
                permit,
            });
        }
        body.map(rendered)
    }
}

/// Joins the chunks into one body. `None` if that has more than `max_bytes`, or `WHOLE_BODY_COMPRESSION` times as many
/// before its compression.
fn join(
    chunks: ChunkIterator,
    gzip: bool,
    max_bytes: usize,
    mut reservation: MemoryReservation,
) -> Result<Option<EncodedBody>, NotRendered> {
    let (mut compressor, mut body, mut plain) = (gzip.then(GzipCompressor::new), Vec::new(), 0);
    // The final `None` makes the compressor finish.
    for chunk in chunks.map(Some).chain([None]) {
        plain += chunk.as_ref().map_or(0, Vec::len);
        let piece = match &mut compressor {
            Some(compressor) => compressor.push(chunk.as_deref()),
            None => chunk.unwrap_or_default(),
        };
        if body.len() + piece.len() > max_bytes || plain / WHOLE_BODY_COMPRESSION > max_bytes {
            return Ok(None);
        }
        if !reservation.append(&mut body, &piece) {
            return Err(NotRendered::NoCapacity);
        }
    }
    Ok(Some(EncodedBody { bytes: body.into_boxed_slice().into(), gzip }))
}
