//! Sends a body that can grow with the data. Every list goes through [`Call::respond`].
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

use super::server::document::{Chunked, Chunks, Document};
use super::server::held::{self, Reservation};
use super::server::rendered::{RenderKey, Rendered};
use super::server::reply::{self, Encoded, Failure, Gzip};
use super::server::shared_body::SharedBody;
use super::{Call, Outcome};
use crate::budget::{BudgetPermit, BudgetResource};
use crate::limits;

/// Which other requests can have the same body.
pub(super) struct Sharing<'a> {
    pub render_key: RenderKey,
    /// The newest revision that can have changed the body.
    pub index: u64,
    /// See [`Unchanged`](super::server::rendered::Unchanged).
    pub unchanged: Box<dyn Fn(u64, u64) -> bool + Send + Sync + 'a>,
    /// Whether the selection charges nobody and reads no clock, so that the simulator can repeat it.
    pub is_pure: bool,
}

/// The simulator compares shared bodies up to this size with fresh ones.
const CHECKED_BYTES: usize = 16 * 1024;

type Select = dyn Fn() -> Result<Box<dyn Chunked>, Failure> + Send + Sync;

struct Responder<'a> {
    call: &'a Call,
    headers: HeaderMap,
    is_long: bool,
    sharing: Option<Sharing<'a>>,
    select: Arc<Select>,
    gzip: bool,
    chunk: usize,
}

/// A body whose first chunks are encoded.
enum Begun {
    Whole(Encoded),
    Long(Long),
}

struct Long {
    selection: Box<dyn Chunked>,
    chunks: Chunks,
    /// What it takes until its last chunk.
    memory: usize,
    permit: BudgetPermit,
}

/// Why a request has not rendered the shared body. The next one that waits for it tries on its own.
enum NotRendered {
    /// The others must not wait until this client's share has capacity.
    NoCapacity,
    Failed(Failure),
}

impl From<Failure> for NotRendered {
    fn from(failure: Failure) -> NotRendered {
        NotRendered::Failed(failure)
    }
}

impl Call {
    /// Responds with what `select` returns. It runs in the background if it `is_long`, and runs again if the response has
    /// had to wait for memory.
    pub(super) fn respond<'a, T: Chunked + 'static>(
        &'a self,
        headers: HeaderMap,
        is_long: bool,
        sharing: Option<Sharing<'a>>,
        select: impl Fn() -> Result<T, Failure> + Send + Sync + 'static,
    ) -> BoxFuture<'a, Outcome> {
        let select = Arc::new(move || select().map(|selection| Box::new(selection) as Box<dyn Chunked>));
        Responder::run(self, headers, is_long, sharing, select)
    }

    /// [`Call::respond`] for a selection that the handler has made already.
    pub(super) fn send(&self, headers: HeaderMap, document: Document) -> BoxFuture<'_, Outcome> {
        self.respond(headers, false, None, move || Ok(document.clone()))
    }

    /// Whether looking at so many rows would delay the other clients of a worker.
    pub(super) fn is_long(&self, rows: usize) -> bool {
        rows > self.context.world.entropy.portion(limits::INLINE_ROWS)
    }
}

impl<'a> Responder<'a> {
    /// Boxed, because the future of a waiting query would have room for it.
    fn run(
        call: &'a Call,
        headers: HeaderMap,
        is_long: bool,
        sharing: Option<Sharing<'a>>,
        select: Arc<Select>,
    ) -> BoxFuture<'a, Outcome> {
        let gzip = reply::accepts_gzip(&call.head.headers);
        let chunk = call.context.world.entropy.portion(limits::LIST_CHUNK);
        let responder = Responder { call, headers, is_long, sharing, select, gzip, chunk };
        async move { held::make_with(&call.account, || responder.response()).await }.boxed()
    }

    async fn response(&self) -> Outcome {
        let (context, headers) = (&self.call.context, self.headers.clone());
        let mut own = None;
        if let Some(Sharing { render_key, index, unchanged, .. }) = &self.sharing {
            let rendered = context.bodies.get(render_key, (*index, &**unchanged), self.render(&mut own));
            // The builder can be a client that waits behind its own work, which is no reason to fail this one.
            match context
                .world
                .timeout(limits::OFFLOAD_WAIT * 2, rendered)
                .await
                .unwrap_or(Err(NotRendered::NoCapacity))
            {
                Ok(Rendered { body: Some(body), hides }) => {
                    expensive_check(|| self.assert_fresh(&body, hides));
                    self.call.caller.filtered().set(hides);
                    return Ok(body.response(context, headers));
                }
                Ok(Rendered { body: None, .. }) | Err(NotRendered::NoCapacity) => {}
                Err(NotRendered::Failed(failure)) => return Err(failure),
            }
        }
        let begun = match own {
            Some(long) => Begun::Long(long),
            None => self.begin_with_permit().await?,
        };
        Ok(match begun {
            Begun::Whole(body) => body.json(headers),
            Begun::Long(Long { chunks, permit, .. }) => {
                let chunks = chunks.map(move |mut chunk| {
                    let _held = &permit;
                    // Only its length is charged.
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
    async fn begin(&self) -> Result<Begun, Failure> {
        let (select, style, size, gzip) = (self.select.clone(), self.call.style(), self.chunk, self.gzip);
        let begin = move || {
            let selection = select()?;
            let mut chunks = selection.chunks(style, size);
            let first = chunks.next().unwrap_or_default();
            let Some(second) = chunks.next() else { return Ok(Begun::Whole(Encoded::accepting(gzip, first.into()))) };
            let compressor = if gzip { limits::GZIP_MEMORY } else { 0 };
            let memory = selection.memory() + first.len() + second.len() + compressor;
            let chunks = Box::new([first, second].into_iter().chain(chunks));
            Ok(Begun::Long(Long { selection, chunks, memory, permit: BudgetPermit::default() }))
        };
        self.call.offload().run_if(self.is_long, begin).await?
    }

    /// If the client's share has no capacity for a selection, it is dropped, and made again when there is.
    async fn begin_with_permit(&self) -> Result<Begun, Failure> {
        let (account, mut awaited) = (&self.call.account, None);
        loop {
            let memory = match self.begin().await? {
                Begun::Long(long) => {
                    match awaited.or_else(|| account.try_acquire(BudgetResource::Decoded, long.memory)) {
                        Some(permit) => return Ok(Begun::Long(Long { permit, ..long })),
                        None => long.memory,
                    }
                }
                whole => return Ok(whole),
            };
            awaited = Some(account.acquire(BudgetResource::Decoded, memory).await?);
        }
    }

    /// Builds the body for all who wait for it. If that is not possible, it leaves its selection in `own`.
    async fn render(&self, own: &mut Option<Long>) -> Result<Rendered, NotRendered> {
        let Call { context, account, caller, .. } = self.call;
        let rendered =
            |body: Option<Encoded>| Rendered { body: body.map(SharedBody::new), hides: caller.filtered().get() };
        let Long { selection, chunks, memory, .. } = match self.begin().await? {
            Begun::Whole(body) => return Ok(rendered(Some(body))),
            Begun::Long(long) => long,
        };
        let permit = account.try_acquire(BudgetResource::Decoded, memory).ok_or(NotRendered::NoCapacity)?;
        let (reservation, gzip, most) =
            (Reservation::new(account, BudgetResource::Responses), self.gzip, context.max_whole_body);
        let body = self.call.offload().run(move || join(chunks, gzip, most, reservation)).await?;
        if !matches!(body, Ok(Some(_))) {
            *own = Some(Long { chunks: selection.chunks(self.call.style(), self.chunk), selection, memory, permit });
        }
        body.map(rendered)
    }
}

/// The whole body, or `None` if it has more than `most` bytes.
fn join(chunks: Chunks, gzip: bool, most: usize, mut reservation: Reservation) -> Result<Option<Encoded>, NotRendered> {
    let (mut compressor, mut body, mut plain) = (gzip.then(Gzip::new), Vec::new(), 0);
    for chunk in chunks.map(Some).chain([None]) {
        plain += chunk.as_ref().map_or(0, Vec::len);
        let piece = match &mut compressor {
            Some(compressor) => compressor.push(chunk.as_deref()),
            None => chunk.unwrap_or_default(),
        };
        if body.len() + piece.len() > most || plain / limits::WHOLE_BODY_COMPRESSION > most {
            return Ok(None);
        }
        if !reservation.append(&mut body, &piece) {
            return Err(NotRendered::NoCapacity);
        }
    }
    Ok(Some(Encoded { bytes: body.into_boxed_slice().into(), gzip }))
}
