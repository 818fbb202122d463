//! Keeps an old answer of a follower from confirming a newer request (R1, G1).
//!
//! An answer names an entry, and openraft applies it to all requests up to this entry. It also takes the answer as a
//! proof that the follower was in contact when the last of these requests was made. Reads and renewals depend on this
//! proof. A request without entries only says what is committed, so it names no new entry. A delayed answer would prove
//! contact for such a request, and a deposed leader would believe that it still leads.
//!
//! So an answer is withheld if it also covers the next request, whose own answer says the same. A request counts from the
//! poll in which openraft hands it out, and an answer is judged in the poll in which openraft takes it. No queue or wait in
//! between can hide a request.

use std::collections::VecDeque;
use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::{Stream, StreamExt};
use openraft::raft::{AppendEntriesRequest, StreamAppendResult};

use super::{Fault, range};
use crate::raft::types::{LogId, TypeConfig};

/// The last entry of each request without an answer, oldest first. The window of the stream bounds their number.
#[derive(Clone, Default)]
pub(super) struct InFlight(Arc<Mutex<VecDeque<Option<LogId>>>>);

impl InFlight {
    /// Wraps the requests of openraft.
    pub(super) fn record<S>(self, requests: S) -> impl Stream<Item = S::Item> + Unpin
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin,
    {
        requests.inspect(move |request| self.lock().push_back(range(request).1))
    }

    /// Wraps the answers for openraft. There must be one for each request, in order.
    pub(super) fn filter<S>(self, answers: S) -> impl Stream<Item = S::Item>
    where
        S: Stream<Item = Result<StreamAppendResult<TypeConfig>, Fault>>,
    {
        answers.filter(move |answer| {
            let mut open = self.lock();
            open.pop_front();
            ready(!matches!((answer, open.front()), (Ok(Ok(matching)), Some(next)) if next <= matching))
        })
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Option<LogId>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
