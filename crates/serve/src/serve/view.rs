//! Counts the view of a streamed response against its client, because it keeps all rows that have been replaced since.

use std::sync::Arc;
use std::task::{Poll, Waker};

use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};

use crate::budget::BudgetAccount;
use crate::budget::eviction::RetainedView;
use crate::busy;
use crate::error::{Error, Result};
use crate::sync::{Mutex, MutexExt};
use crate::world::ProblemKind;

/// Passes the chunks on until the backstop, which frees memory under pressure, evicts their client. From then on the
/// stream yields an error.
///
/// Nobody polls the body of a client that has stopped reading, so the backstop itself drops the chunks.
pub fn evictable<T: Send + 'static>(
    account: &BudgetAccount,
    chunks: BoxStream<'static, Result<T>>,
) -> impl Stream<Item = Result<T>> + Send + use<T> {
    // The chunks, and the waker of the task that last polled them. An eviction takes both.
    let open = Arc::new(Mutex::new(Some((chunks, Waker::noop().clone()))));
    let watched = Arc::downgrade(&open);
    let retained = RetainedView::new(account, move || {
        if let Some((_chunks, reader)) = watched.upgrade().and_then(|open| open.locked().take()) {
            reader.wake();
        }
    });
    stream::poll_fn(move |cx| {
        let _retained = &retained;
        let mut open = open.locked();
        let Some((chunks, reader)) = &mut *open else { return Poll::Ready(Some(Err(out_of_memory()))) };
        reader.clone_from(cx.waker());
        chunks.poll_next_unpin(cx)
    })
}

pub fn out_of_memory() -> Error {
    busy::reported_as(
        ProblemKind::LimitReached,
        "This node is short of memory, and has taken back what this client held (limits.memory): read responses faster or \
         in pages, end some watches, or try another node",
    )
}
