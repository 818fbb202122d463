//! etcd's key space as a client may use it: transactions, leases, watches and locks, with the caller's permissions (E1
//! to E5).
//!
//! It knows neither gRPC nor JSON. Start with `EtcdWriter::transact` in `writer.rs`.

mod cost;
mod election;
pub mod lease;
mod lock;
mod snapshots;
pub mod watch;
pub mod writer;

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use self::snapshots::RevisionSnapshotCache;
use super::{AccessError, AuthorizedStore, Caller, ReadConsistency, ReadOptions, Store};
use crate::acl::{self, AccessLevel, PermissionDenied};
use crate::budget::{BudgetAccount, BudgetPermit, BudgetResource};
use crate::error::Error;
use crate::fair_queue::FairQueue;
use crate::state::etcd::{
    EtcdKeySpace, EtcdOp, EtcdOpResult, EtcdRefusal, EtcdTxn, ExecutedEtcdChange, InvalidTxn, KeyRange,
    KeySpaceSnapshot, RangeEnd, RangeQuery, RangeScan,
};
use crate::{busy, limits};

pub use election::{ElectionLeader, ElectionObserver};
pub use lock::{LockCandidate, WaitOutcome};
pub use watch::{EtcdWatch, EtcdWatchBatch};

/// An unused snapshot of a past revision is evicted after this time, because it keeps old rows in memory.
const ETCD_SNAPSHOT_IDLE: Duration = Duration::from_secs(30);
/// A read of the past that must undo at most this many changes is served directly on the request's thread.
const ETCD_NEAR_PAST: usize = 256;
/// Expensive reads that run at once, one for each client. A read waits for at most `LEADER_WAIT` behind those of its own
/// client.
const ETCD_LONG_READS: usize = 2;
/// A transaction that only reads is expensive if its comparisons cover more keys.
const ETCD_INLINE_COMPARED: usize = 1_000;

/// Why a call has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EtcdError {
    Invalid(InvalidTxn),
    Refused(EtcdRefusal),
    Access(AccessError),
}

impl<E: Into<AccessError>> From<E> for EtcdError {
    fn from(error: E) -> Self {
        EtcdError::Access(error.into())
    }
}

/// The response to a transaction.
pub struct EtcdTxnResult {
    /// The revision after it.
    pub revision: u64,
    /// Its own result, followed by those of its operations.
    pub results: Vec<EtcdOpResult>,
}

/// A checksum of all keys at one revision.
#[non_exhaustive]
pub struct KeySpaceHash {
    pub hash: u32,
    pub revision: u64,
    /// As [`EtcdKeySpace::compacted`].
    pub compacted: u64,
}

/// The key space through one server.
pub struct EtcdStore {
    authorized: AuthorizedStore,
    snapshots: Arc<RevisionSnapshotCache>,
    long_reads: FairQueue,
    max_operations: usize,
}

impl EtcdStore {
    pub fn new(authorized: AuthorizedStore) -> EtcdStore {
        let snapshots = Arc::new(RevisionSnapshotCache::new(authorized.unchecked().world()));
        let long_reads = FairQueue::new(ETCD_LONG_READS, 1);
        EtcdStore { authorized, snapshots, long_reads, max_operations: limits::MAX_ETCD_OPERATIONS }
    }

    /// Replaces [`limits::MAX_ETCD_OPERATIONS`].
    pub fn with_max_operations(self, max_operations: usize) -> EtcdStore {
        EtcdStore { max_operations, ..self }
    }

    pub fn max_operations(&self) -> usize {
        self.max_operations
    }

    pub fn authorized(&self) -> &AuthorizedStore {
        &self.authorized
    }

    fn store(&self) -> &Store {
        self.authorized.unchecked()
    }

    /// Frees the earlier revisions that nobody has read lately. Call it now and then.
    pub fn evict(&self) {
        self.snapshots.evict(ETCD_SNAPSHOT_IDLE);
    }

    /// Refuses a transaction that is invalid, or whose comparisons would delay every server.
    fn check(&self, caller: &Caller, txn: &EtcdTxn) -> Result<(), EtcdError> {
        txn.check_within(self.max_operations).map_err(EtcdError::Invalid)?;
        self.store().read_local(|state| {
            if !state.etcd().compares_too_much(txn) {
                return Ok(());
            }
            // The refusal reveals how many keys a range has, so check the permissions first.
            self.permit(caller, state, |permissions| acl::etcd::permit_txn(state.etcd(), permissions, txn))?;
            Err(Error::Request(COMPARES_TOO_MUCH.into()).into())
        })
    }

    /// The results of a transaction. Without `executed` it only reads, and is served here. Otherwise the results come
    /// from the log's reply, or from the history if they were too large for that reply. The account is charged for the
    /// memory of long work without a wait, because the fair queue bounds that work.
    async fn results(
        &self,
        (caller, account): (&Caller, Option<&BudgetAccount>),
        txn: &EtcdTxn,
        consistency: ReadConsistency,
        executed: Option<&mut ExecutedEtcdChange>,
    ) -> Result<ChargedResult<EtcdTxnResult>, EtcdError> {
        let Some(executed) = executed else { return self.read(caller, account, txn, consistency).await };
        let (results, working) = match executed.results.take() {
            Some(results) => (results, None),
            None => Box::pin(self.evaluate(caller, account.cloned(), txn.clone(), executed.clone()))
                .await
                .ok_or_else(response_lost)?,
        };
        Ok((EtcdTxnResult { revision: executed.revision, results }, working))
    }

    /// Hashes the keys of this server at a revision, or else at its newest one. It asks no other server.
    ///
    /// # Errors
    /// The caller may not read all keys, or the revision is compacted or in the future.
    pub async fn hash(&self, caller: &Caller, revision: Option<u64>) -> Result<KeySpaceHash, EtcdError> {
        let view = self.store().inner.raft.view();
        self.permit(caller, &view.state, |permissions| {
            permissions.demand_range(&KeyRange::prefix(b""), AccessLevel::Read)
        })?;
        let keys = view.state.etcd();
        let (revision, compacted) = (revision.unwrap_or(keys.revision()), keys.compacted());
        let digest = match revision {
            _ if revision > keys.revision() => return Err(EtcdError::Refused(EtcdRefusal::FutureRevision)),
            _ if revision == keys.revision() => Some(keys.snapshot().digest()),
            _ if revision < compacted => None,
            _ => {
                self.in_background(caller, keys.clone(), move |_, past| past(revision, None).map(|rows| rows.digest()))
                    .await?
            }
        };
        Ok(KeySpaceHash {
            hash: digest.ok_or(EtcdError::Refused(EtcdRefusal::Compacted))?.0 as u32,
            revision,
            compacted,
        })
    }

    /// Begins a read that [`RangeScan::supports`], and returns the newest revision with it.
    ///
    /// # Errors
    /// It is invalid or refused, a permission is missing, or there is no leader for this consistency.
    pub async fn scan(
        &self,
        caller: &Caller,
        query: RangeQuery,
        consistency: ReadConsistency,
    ) -> Result<(RangeScan, u64), EtcdError> {
        let txn = EtcdTxn::of(EtcdOp::Range(query.clone()));
        txn.check_within(self.max_operations).map_err(EtcdError::Invalid)?;
        let view =
            self.authorized.fresh_view(caller, &ReadOptions { consistency, ..ReadOptions::default() }).await?.view;
        let keys = view.state.etcd();
        self.permit(caller, &view.state, |permissions| acl::etcd::permit_txn(keys, permissions, &txn))?;
        let newest = keys.revision();
        let snapshot = match query.revision.filter(|revision| *revision != newest) {
            Some(revision) => Box::pin(self.earlier(caller, keys, &query, revision)).await?,
            None => keys.snapshot(),
        };
        Ok((RangeScan::new(snapshot, query), newest))
    }

    /// A snapshot in which the range of a query has the rows that it had at `revision`. Keys outside the range can be newer.
    async fn earlier(
        &self,
        caller: &Caller,
        keys: &EtcdKeySpace,
        query: &RangeQuery,
        revision: u64,
    ) -> Result<KeySpaceSnapshot, EtcdError> {
        keys.check_readable(revision).map_err(EtcdError::Refused)?;
        // A key that has not changed since is the same in the newest snapshot.
        let range = &query.range;
        if range.end == RangeEnd::Single && keys.get(&range.from).is_some_and(|row| row.mod_revision <= revision) {
            return Ok(keys.snapshot());
        }
        // Undo a few changes on this thread, and many in the background.
        let snapshot = match self.snapshots.get(keys, revision, Some(query), ETCD_NEAR_PAST) {
            None => {
                let query = query.clone();
                self.in_background(caller, keys.clone(), move |_, past| past(revision, Some(&query))).await?
            }
            near => near,
        };
        snapshot.ok_or(EtcdError::Refused(EtcdRefusal::Compacted))
    }

    /// Serves a transaction that only reads: on this thread if it is cheap, and otherwise in the background.
    async fn read(
        &self,
        caller: &Caller,
        account: Option<&BudgetAccount>,
        txn: &EtcdTxn,
        consistency: ReadConsistency,
    ) -> Result<ChargedResult<EtcdTxnResult>, EtcdError> {
        let view =
            self.authorized.fresh_view(caller, &ReadOptions { consistency, ..ReadOptions::default() }).await?.view;
        let keys = view.state.etcd();
        self.permit(caller, &view.state, |permissions| acl::etcd::permit_txn(keys, permissions, txn))?;
        // The cheap attempt yields no results if they are too large, or need a revision that is not near.
        let near = |revision, query: Option<&RangeQuery>| self.snapshots.get(keys, revision, query, ETCD_NEAR_PAST);
        if cost::compared_rows(keys, txn) <= ETCD_INLINE_COMPARED
            && let ExecutedEtcdChange { revision, results: Some(results), .. } =
                keys.read(txn, limits::MAX_TXN_RESULTS, &near).map_err(EtcdError::Refused)?
        {
            return Ok((EtcdTxnResult { revision, results }, None));
        }
        let (txn, account, revision) = (txn.clone(), account.cloned(), keys.revision());
        // Missing results have two causes here: the history has lost a revision, which sets `is_compacted`, or the
        // transaction has exceeded its read budget.
        let read = move |keys: &EtcdKeySpace, past: &PastSnapshot<'_>| {
            let working = account.map(|account| account.charge(BudgetResource::Decoded, cost::read_bytes(keys, &txn)));
            let is_compacted = Cell::new(false);
            let past = |revision, query: Option<&RangeQuery>| {
                past(revision, query).or_else(|| (None, is_compacted.set(true)).0)
            };
            match keys.read(&txn, keys.read_budget(&txn), &past).map_err(EtcdError::Refused)?.results {
                Some(results) => Ok((EtcdTxnResult { revision, results }, working)),
                None if is_compacted.get() => Err(EtcdError::Refused(EtcdRefusal::Compacted)),
                None => Err(Error::Request(READS_TOO_MUCH.into()).into()),
            }
        };
        Box::pin(self.in_background(caller, keys.clone(), read)).await?
    }

    /// Rebuilds from the history the results of a transaction whose reply from the log has none. `None` if that fails.
    async fn evaluate(
        &self,
        caller: &Caller,
        account: Option<BudgetAccount>,
        txn: EtcdTxn,
        executed: ExecutedEtcdChange,
    ) -> Option<ChargedResult<Vec<EtcdOpResult>>> {
        let view = self.store().fresh_view(&ReadOptions::default()).await.ok()?.view;
        let evaluate = move |keys: &EtcdKeySpace, past: &PastSnapshot<'_>| {
            let working = account
                .map(|account| account.charge(BudgetResource::Decoded, cost::evaluation_bytes(keys, &txn, &executed)));
            let results = cost::deletion_results(keys, &txn, &executed);
            Some((results.or_else(|| EtcdKeySpace::evaluate(&txn, &executed, past))?, working))
        };
        self.in_background(caller, view.state.etcd().clone(), evaluate).await.ok()?
    }

    /// Runs a long read on another thread, when its client has a permit.
    async fn in_background<T: Send + 'static>(
        &self,
        caller: &Caller,
        keys: EtcdKeySpace,
        read: impl FnOnce(&EtcdKeySpace, &PastSnapshot<'_>) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let (world, snapshots) = (self.store().world(), self.snapshots.clone());
        let permit = self.long_reads.take(self.authorized.client(caller), world.sleep(limits::LEADER_WAIT)).await;
        let permit = permit.ok_or_else(|| busy::client_excess(TOO_MANY_LONG_READS))?;
        // The closure holds the permit until the read ends, also if the client has left.
        let work =
            move || (read(&keys, &|revision, query| snapshots.get(&keys, revision, query, usize::MAX)), permit).0;
        world.blocking(work).await.map_err(|lost| Error::Retry(lost.to_string()))
    }

    /// Checks the permissions that the caller has in a state.
    fn permit(
        &self,
        caller: &Caller,
        state: &crate::state::State,
        may: impl FnOnce(&acl::Permissions) -> Result<(), PermissionDenied>,
    ) -> Result<(), AccessError> {
        if self.authorized.enforces(caller, state) {
            may(self.authorized.authorizer(caller, state)?.permissions())?;
        }
        Ok(())
    }
}

const TOO_MANY_LONG_READS: &str = "this client has too many long reads at this server: send fewer at once";
const READS_TOO_MUCH: &str = "the transaction reads more than all keys together: split it, or read no key twice";
const COMPARES_TOO_MUCH: &str = "the transaction compares the same keys too often: split it, or compare smaller ranges";

fn response_lost() -> Error {
    Error::Unknown("the transaction is done, but its answer is too large for the history or for this client".into())
}

/// Results, with the charge for the long work that has made them. Keep it until the results have a charge of their own.
type ChargedResult<T> = (T, Option<BudgetPermit>);

/// The keys at an earlier revision, if the history reaches back to it. For a query, only its range must be right.
type PastSnapshot<'a> = dyn Fn(u64, Option<&RangeQuery>) -> Option<KeySpaceSnapshot> + 'a;

impl EtcdStore {
    /// Frees all cached earlier revisions, with the replaced rows that they keep. It can take as long as those are many.
    pub fn shed_caches(&self) {
        self.snapshots.evict(std::time::Duration::ZERO);
    }
}
