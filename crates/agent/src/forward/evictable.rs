//! Lets a server take back a response that the client behind an agent does not read.
//!
//! Each forwarded request is a [`BudgetConnection`] to the budgets. All clients of an agent share its real connection,
//! so an eviction ends only the task of one stream. HTTP/2 then resets the stream, and frees what it has queued.

use std::cell::OnceCell;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use axum::body::Body;
use bytes::{Buf, Bytes};
use futures_util::FutureExt;
use http::Response;
use hyper::body::{Frame, SizeHint};
use hyper::rt::Executor;

use crate::budget::BudgetConnection;
use crate::budget::backlog::{UnsentChunk, drained};
use crate::budget::eviction::evicted;
use crate::world::World;

tokio::task_local! {
    /// Set when the stream of this task has a response that can stall.
    static CONNECTION: OnceCell<BudgetConnection>;
}

/// Runs each stream in a task that ends at its eviction.
#[derive(Clone)]
pub(super) struct EvictableExecutor(pub World);

impl<F: Future + Send + 'static> Executor<F> for EvictableExecutor {
    fn execute(&self, stream: F) {
        let mut stream = Box::pin(stream);
        let until_evicted = poll_fn(move |cx| {
            if stream.poll_unpin(cx).is_ready() {
                return Poll::Ready(());
            }
            // The stream is not done. If its response is tracked, the task also ends when the budgets evict it.
            CONNECTION.with(|connection| connection.get().map_or(Poll::Pending, |it| evicted(it).poll_unpin(cx)))
        });
        drop(self.0.spawn(CONNECTION.scope(OnceCell::new(), until_evicted)));
    }
}

/// Counts the unsent pieces of a response, if its extensions have its [`BudgetConnection`].
pub(super) fn tracked(mut response: Response<Body>) -> Response<BacklogTrackedBody> {
    let connection = response.extensions_mut().remove::<BudgetConnection>();
    if let Some(connection) = &connection {
        CONNECTION.with(|slot| drop(slot.set(connection.clone())));
    }
    response.map(|body| BacklogTrackedBody { body, connection, has_ended: false })
}

pub(super) struct BacklogTrackedBody {
    body: Body,
    connection: Option<BudgetConnection>,
    has_ended: bool,
}

pub(super) enum BodyChunk {
    Plain(Bytes),
    Tracked(UnsentChunk),
}

impl hyper::body::Body for BacklogTrackedBody {
    type Data = BodyChunk;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<BodyChunk>, axum::Error>>> {
        let BacklogTrackedBody { body, connection, has_ended } = &mut *self;
        if !*has_ended && let Some(frame) = ready!(Pin::new(body).poll_frame(cx)) {
            let piece = |bytes| match connection {
                Some(connection) => BodyChunk::Tracked(UnsentChunk::new(connection, bytes)),
                None => BodyChunk::Plain(bytes),
            };
            return Poll::Ready(Some(frame.map(|frame| frame.map_data(piece))));
        }
        *has_ended = true;
        // Hold back the end of the body until its pieces are sent. The stream's task ends with the body, and without
        // that task an eviction could not reset the stream.
        if let Some(connection) = connection {
            ready!(pin!(drained(connection)).poll(cx));
        }
        Poll::Ready(None)
    }

    fn is_end_stream(&self) -> bool {
        self.connection.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Buf for BodyChunk {
    fn remaining(&self) -> usize {
        self.chunk().len()
    }

    fn chunk(&self) -> &[u8] {
        match self {
            BodyChunk::Plain(bytes) => bytes,
            BodyChunk::Tracked(unsent) => unsent.chunk(),
        }
    }

    fn advance(&mut self, sent: usize) {
        match self {
            BodyChunk::Plain(bytes) => bytes.advance(sent),
            BodyChunk::Tracked(unsent) => unsent.advance(sent),
        }
    }
}
