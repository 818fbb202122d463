//! Locks as etcd's clients build them, so that both kinds exclude each other (E5).
//!
//! The keys below `NAME/` are a queue, in the order of their create revisions. A candidate puts `NAME/LEASE`, and holds
//! the lock while that key is the first. Nothing else is stored, and no server remembers a holder.
//!
//! A client that repeats a call finds its key again, so several calls can share one, and they can arrive in any order.
//! Only the call that has created the key withdraws it, and only while nobody has put it again. Any other call puts it
//! before it is granted the lock. So a call that gives up never deletes a key that another has created or been granted.
//! A call that still waits for the withdrawn key enqueues again.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::select;
use quorate_base::probe;

use super::writer::EtcdWriter;
use super::{EtcdError, EtcdStore, EtcdTxnResult};
use crate::acl::{AccessLevel, AclResource, Permissions};
use crate::error::Error;
use crate::limits;
use crate::state::etcd::{
    CompareOperator, CompareTarget, EtcdChange, EtcdKeyRow, EtcdOp, EtcdOpResult, EtcdRefusal, EtcdTxn, KeyRange,
    PutOp, RangeQuery, SortTarget, TxnBlock, TxnCompare,
};
use crate::state::{Command, Key, State, WatchSubject};
use crate::store::{ReadConsistency, WatchScope, WriteError};
use crate::world::FaultPoint;

/// One call's position in the queue of a lock or an election.
pub struct LockCandidate {
    pub key: Key,
    /// The create revision of the key.
    pub created: u64,
    queue: KeyRange,
    lease: i64,
    /// Without one, an existing key keeps its own.
    value: Option<Bytes>,
    /// Whether the key existed before.
    is_shared: bool,
    /// Whether this call has created the key as the only one.
    was_first: bool,
    /// [`State::epoch`] before the key was put.
    epoch: u64,
}

/// How the wait of a [`LockCandidate`] ends.
pub enum WaitOutcome {
    /// Its key was the first at this revision.
    Granted(u64),
    /// Its key was deleted. It can enqueue again, unless its lease has ended.
    Deleted,
    /// It must give up: its lease has ended, or a restore has taken its key away, and maybe that of a holder.
    Lost,
}

pub(super) fn queue_of(name: &[u8]) -> KeyRange {
    KeyRange::prefix(&[name, b"/"].concat())
}

/// The query for the holder: the key of the queue with the lowest create revision.
pub(super) fn first_of(queue: &KeyRange) -> RangeQuery {
    RangeQuery { sort: SortTarget::Created, limit: Some(1), ..RangeQuery::all(queue.clone()) }
}

pub(super) fn single(key: &Key) -> KeyRange {
    KeyRange::new(key.as_bytes(), b"")
}

/// A transaction with one condition on a key.
pub(super) fn provided(key: &Key, target: CompareTarget, success: Vec<EtcdOp>, failure: Vec<EtcdOp>) -> EtcdTxn {
    let compare = vec![TxnCompare { range: single(key), relation: CompareOperator::Equal, target }];
    EtcdTxn(vec![TxnBlock { compare, success, failure }])
}

pub(super) fn deletion(key: &Key, condition: CompareTarget) -> EtcdTxn {
    provided(key, condition, vec![EtcdOp::Delete { range: single(key), returns_old: false }], Vec::new())
}

/// The first row of each read.
pub(super) fn first_rows(results: Vec<EtcdOpResult>) -> impl Iterator<Item = Option<(Key, Arc<EtcdKeyRow>)>> {
    results.into_iter().filter_map(|result| match result {
        EtcdOpResult::Range { page, .. } => Some(page.rows.into_iter().next()),
        _ => None,
    })
}

impl EtcdWriter<'_> {
    /// Puts the key of a lease into the queue of a name, unless it is there.
    ///
    /// # Errors
    /// As [`EtcdWriter::transact`]. The caller must be allowed to write that key, and to read the queue.
    pub async fn enqueue(
        &self,
        name: &[u8],
        lease: i64,
        value: Option<Bytes>,
    ) -> Result<LockCandidate, WriteError<EtcdError>> {
        // The lease in hexadecimal, with a sign if it is negative, as etcd's Go client writes it.
        let suffix = format!("/{}{:x}", if lease < 0 { "-" } else { "" }, lease.unsigned_abs());
        let (key, queue) = (Key::from(&[name, suffix.as_bytes()].concat()[..]), queue_of(name));
        let epoch = self.keys.store().read_local(State::epoch);
        let first_value = Some(value.clone().unwrap_or_default());
        let put = EtcdOp::Put(PutOp { key: key.clone(), value: first_value, lease: Some(lease), returns_old: false });
        // A new key is the last, so the length of the queue tells whether it is the first.
        let count = EtcdOp::Range(RangeQuery { count_only: true, ..RangeQuery::all(queue.clone()) });
        // If the key is missing (create revision 0), put it and count the queue. Otherwise read it.
        let txn = provided(
            &key,
            CompareTarget::Created(0),
            vec![put, count],
            vec![EtcdOp::Range(RangeQuery::all(single(&key)))],
        );
        let EtcdTxnResult { revision, results } = self.transact(txn, ReadConsistency::Default).await?;
        let Some(EtcdOpResult::Range { page, .. }) = results.last() else {
            return Err(Error::Bug("a transaction has a result for each operation".into()).into());
        };
        let existing = page.rows.first().map(|(_, row)| row.create_revision);
        let (created, is_shared) = (existing.unwrap_or(revision), existing.is_some());
        let was_first = !is_shared && page.count == 1;
        Ok(LockCandidate { key, created, queue, lease, value, is_shared, was_first, epoch })
    }

    /// Waits until a candidate is the first, or its key is gone.
    ///
    /// # Errors
    /// The caller has lost a permission, there is no leader, or too many reads are waiting.
    pub async fn wait_for_turn(&self, candidate: &LockCandidate) -> Result<WaitOutcome, WriteError<EtcdError>> {
        Ok(match self.wait_until_first(candidate).await {
            Ok(Some(revision)) => WaitOutcome::Granted(revision),
            Ok(None) if self.keys.store().read_local(State::epoch) == candidate.epoch => WaitOutcome::Deleted,
            Ok(None) | Err(WriteError::Failed(EtcdError::Refused(EtcdRefusal::LeaseNotFound))) => WaitOutcome::Lost,
            Err(error) => return Err(error),
        })
    }

    /// Returns a revision at which the candidate's key was the first. `None` if it is gone.
    async fn wait_until_first(&self, candidate: &LockCandidate) -> Result<Option<u64>, WriteError<EtcdError>> {
        let LockCandidate { key, created, queue, lease, value, is_shared, was_first, .. } = candidate;
        if *was_first {
            return Ok(Some(*created));
        }
        // The key directly ahead: the newest one that was created before the candidate's.
        let previous = RangeQuery { descending: true, created: (0, created - 1), ..first_of(queue) };
        // A client can have created the key together with others. Then the smallest of them is the first.
        let reads = [RangeQuery::all(single(key)), previous].into_iter().chain(is_shared.then(|| first_of(queue)));
        let txn = EtcdTxn(vec![TxnBlock { success: reads.map(EtcdOp::Range).collect(), ..TxnBlock::default() }]);
        loop {
            // One linearizable read has the own key and those before it. A server that lags must not grant the lock.
            let EtcdTxnResult { revision, results } = self.transact(txn.clone(), ReadConsistency::Default).await?;
            let mut rows = first_rows(results);
            if rows.next().flatten().is_none_or(|(_, row)| row.create_revision != *created) {
                probe!("the key of a waiting etcd lock is gone");
                return Ok(None);
            }
            match rows.flatten().find(|(other, _)| other != key).map(|(other, row)| (other, row.create_revision)) {
                Some(ahead) => self.wait_for_deletion(candidate, ahead).await?,
                // Nobody is ahead, but another call has created the key. Put it again, so that this other call can no
                // longer withdraw it.
                None if *is_shared => {
                    probe!("a repeated call for an etcd lock puts its key again");
                    let put = PutOp { key: key.clone(), value: value.clone(), lease: Some(*lease), returns_old: false };
                    return self.put_again(put, *created).await;
                }
                None => return Ok(Some(revision)),
            }
        }
    }

    /// Waits until the candidate's key or the one ahead of it is gone from this server.
    async fn wait_for_deletion(
        &self,
        LockCandidate { key, created, queue, .. }: &LockCandidate,
        ahead: (Key, u64),
    ) -> Result<(), EtcdError> {
        let store = self.keys.store();
        store.world().stall_point(FaultPoint::EtcdLockWait).await;
        let wait = |key: &Key| store.inner.watch.wait(WatchScope::Key(WatchSubject::Etcd, key.clone()));
        let (on_claim, other) = (wait(key)?, wait(&ahead.0)?);
        let may = |permissions: &Permissions| {
            permissions.demand_range(queue, AccessLevel::Read)?;
            permissions.demand(AclResource::EtcdKey, key.as_bytes(), AccessLevel::Write)
        };
        let both_exist = |state: &State| {
            let exists = |key, created| state.etcd().get(key).is_some_and(|row| row.create_revision == created);
            self.keys.permit(self.caller, state, may).map(|()| exists(key, *created) && exists(&ahead.0, ahead.1))
        };
        // The timeout repeats the check of the permissions while neither key changes.
        while store.read_local(both_exist)? {
            store
                .world()
                .timeout(limits::ETCD_PERMISSIONS_CHECK, select(pin!(on_claim.changed()), pin!(other.changed())))
                .await;
        }
        Ok(())
    }

    /// Puts a key of a queue again if it has this create revision, and returns the new revision. The key keeps its
    /// lease, and without a value its own.
    ///
    /// # Errors
    /// As [`EtcdWriter::transact`].
    pub async fn update(
        &self,
        key: &Key,
        created: u64,
        value: Option<Bytes>,
    ) -> Result<Option<u64>, WriteError<EtcdError>> {
        self.put_again(PutOp { key: key.clone(), value, lease: None, returns_old: false }, created).await
    }

    async fn put_again(&self, put: PutOp, created: u64) -> Result<Option<u64>, WriteError<EtcdError>> {
        // 0 would match a key that does not exist, so an invalid revision becomes -1, which matches nothing.
        let created = i64::try_from(created).ok().filter(|created| *created > 0).unwrap_or(-1);
        let txn = provided(&put.key.clone(), CompareTarget::Created(created), vec![EtcdOp::Put(put)], Vec::new());
        let EtcdTxnResult { revision, results } = self.transact(txn, ReadConsistency::Default).await?;
        Ok((results.first() == Some(&EtcdOpResult::Txn { succeeded: true })).then_some(revision))
    }
}

impl EtcdStore {
    /// Takes a candidate out of its queue whose client was not granted the lock. It needs no permission, because the
    /// client may just have lost its own. It can be repeated.
    ///
    /// # Errors
    /// As [`Store::submit`](crate::store::Store::submit).
    pub async fn withdraw(&self, candidate: &LockCandidate) -> Result<(), Error> {
        // Only the call that has created the key withdraws it.
        if candidate.is_shared {
            return Ok(());
        }
        probe!("a call for an etcd lock withdraws its key");
        // The mod revision still equals the create revision only if no other call has put the key again.
        let txn = deletion(&candidate.key, CompareTarget::Modified(candidate.created.cast_signed()));
        self.store().submit(None, Command::Etcd(EtcdChange::Txn(txn).into())).await.map(drop)
    }
}
