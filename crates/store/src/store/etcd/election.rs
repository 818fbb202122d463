//! Elections. One is a [lock](super::lock) whose keys have values, and whose holder others can follow.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;

use super::lock::{deletion, first_of, first_rows, queue_of, single};
use super::watch::EtcdWatchChanges;
use super::writer::EtcdWriter;
use super::{EtcdError, EtcdStore, EtcdTxnResult, EtcdWatchBatch};
use crate::limits;
use crate::state::Key;
use crate::state::etcd::{CompareTarget, EtcdEvent, EtcdKeyRow, EtcdOp, EtcdRefusal, EtcdTxn, KeyRange, RangeQuery};
use crate::store::{Caller, ReadConsistency, WriteError};

/// The first key of an election.
#[non_exhaustive]
pub struct ElectionLeader {
    pub key: Key,
    pub row: Arc<EtcdKeyRow>,
    /// A revision at which it led with this row.
    pub revision: u64,
}

/// A position in the history of an election. Nothing is queued for it.
pub struct ElectionObserver {
    queue: KeyRange,
    revision: u64,
    /// The leader at that revision, and its mod revision.
    leader: Option<(Key, u64)>,
}

impl ElectionObserver {
    /// Records the leader at a revision. Returns it if the leader or its row has changed.
    fn move_to(&mut self, revision: u64, leader: Option<(Key, Arc<EtcdKeyRow>)>) -> Option<ElectionLeader> {
        let before = self.leader.take();
        (self.revision, self.leader) = (revision, leader.as_ref().map(|(key, row)| (key.clone(), row.mod_revision)));
        leader.filter(|_| self.leader != before).map(|(key, row)| ElectionLeader { key, row, revision })
    }
}

impl EtcdWriter<'_> {
    /// Deletes a key if it has this create revision. Returns the revision afterwards.
    ///
    /// # Errors
    /// As [`EtcdWriter::transact`].
    pub async fn resign(&self, key: &Key, created: i64) -> Result<u64, WriteError<EtcdError>> {
        Ok(self.transact(deletion(key, CompareTarget::Created(created)), ReadConsistency::Default).await?.revision)
    }
}

impl EtcdStore {
    /// The leader of an election, and the position from which [`EtcdStore::next_leader`] follows it.
    ///
    /// # Errors
    /// As `EtcdWriter::transact`.
    pub async fn observe(
        &self,
        caller: &Caller,
        name: &[u8],
    ) -> Result<(Option<ElectionLeader>, ElectionObserver), EtcdError> {
        let mut observer = ElectionObserver { queue: queue_of(name), revision: 0, leader: None };
        Ok((self.read_leader(caller, &mut observer, None, ReadConsistency::Default).await?, observer))
    }

    /// Waits for the next leader, or the next value of the same one. An observer that has fallen behind the history
    /// goes on with the present.
    ///
    /// # Errors
    /// The caller has lost its permission, or too many reads are waiting.
    pub async fn next_leader(
        &self,
        caller: &Caller,
        observer: &mut ElectionObserver,
    ) -> Result<ElectionLeader, EtcdError> {
        loop {
            // While there is a leader, only its key matters. Otherwise any new key of the queue can lead.
            let range = observer.leader.as_ref().map_or_else(|| observer.queue.clone(), |(key, _)| single(key));
            let event = self.next_event(caller, range, observer.revision).await?;
            let new_leader = match event.as_deref() {
                // The leader has put its key again, and still leads.
                Some(EtcdEvent { key, revision, after: Some(row), .. }) if observer.leader.is_some() => {
                    observer.move_to(*revision, Some((key.clone(), row.clone())))
                }
                // The leader is gone, a first candidate has come, or the history has lost the event: read who leads.
                event => {
                    match self.read_leader(caller, observer, event.map(|it| it.revision), ReadConsistency::Stale).await
                    {
                        Err(EtcdError::Refused(EtcdRefusal::Compacted)) => {
                            self.read_leader(caller, observer, None, ReadConsistency::Stale).await?
                        }
                        read => read?,
                    }
                }
            };
            if let Some(leader) = new_leader {
                return Ok(leader);
            }
        }
    }

    /// Moves an observer to a revision, or else to the newest one.
    async fn read_leader(
        &self,
        caller: &Caller,
        observer: &mut ElectionObserver,
        at: Option<u64>,
        consistency: ReadConsistency,
    ) -> Result<Option<ElectionLeader>, EtcdError> {
        let txn = EtcdTxn::of(EtcdOp::Range(RangeQuery { revision: at, ..first_of(&observer.queue) }));
        let EtcdTxnResult { revision, results } =
            Box::pin(self.writer(caller).transact(txn, consistency)).await.map_err(WriteError::untyped)?;
        Ok(observer.move_to(at.unwrap_or(revision), first_rows(results).next().flatten()))
    }

    /// The first change of a range after a revision. `None` if the history has lost it.
    async fn next_event(
        &self,
        caller: &Caller,
        range: KeyRange,
        after: u64,
    ) -> Result<Option<Arc<EtcdEvent>>, EtcdError> {
        let (mut watch, _) = Box::pin(self.watch(caller, range, Some(after + 1))).await?;
        let (store, mut wakes) = (self.store(), pin!(watch.wakes()));
        loop {
            // Wake up now and then even without a change, so that a revoked permission ends the wait.
            store.world().timeout(limits::ETCD_PERMISSIONS_CHECK, wakes.next()).await;
            // Other tasks run while it goes through a long history.
            let pause = || store.world().sleep(Duration::from_millis(1));
            match store.read_local(|state| self.changes(caller, &mut watch, state))? {
                EtcdWatchChanges::Batch(EtcdWatchBatch::Compacted(_)) => return Ok(None),
                EtcdWatchChanges::Batch(EtcdWatchBatch::Events { events, .. }) if !events.is_empty() => {
                    return Ok(events.into_iter().next());
                }
                EtcdWatchChanges::Batch(EtcdWatchBatch::Events { is_complete: false, .. }) => pause().await,
                EtcdWatchChanges::Batch(EtcdWatchBatch::Events { .. }) => {}
                EtcdWatchChanges::Long(long) => {
                    for (seen, event) in (1_usize..).zip(long.events()) {
                        if event.is_some() {
                            return Ok(event);
                        }
                        if seen.is_multiple_of(limits::ETCD_WATCH_SCAN) {
                            pause().await;
                        }
                    }
                }
            }
        }
    }
}
