//! etcd's key space as a client may use it: transactions, leases and watches, with the caller's rights (E1 to E4).
//!
//! It knows neither gRPC nor JSON. Start with [`EtcdStore::transact`].

mod lease;
mod snapshots;
mod watch;

use std::sync::Arc;

use tokio::sync::Semaphore;

use self::snapshots::Snapshots;
use super::{AccessError, AuthorizedStore, Caller, Consistency, ReadOptions, Store};
use crate::acl::{self, Denied};
use crate::error::Error;
use crate::limits;
use crate::state::etcd::{Change, Executed, Invalid, KeySpace, OpResult, Refusal, Snapshot, Txn};
use crate::state::{Command, Reply};

pub use lease::LeaseStatus;
pub use watch::{Batch, Watch};

/// Why a call has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EtcdError {
    Invalid(Invalid),
    Refused(Refusal),
    Access(AccessError),
}

impl<E: Into<AccessError>> From<E> for EtcdError {
    fn from(error: E) -> Self {
        EtcdError::Access(error.into())
    }
}

/// The answer to a transaction.
pub struct Transacted {
    /// The revision after it.
    pub revision: u64,
    /// Its own result, followed by those of its operations.
    pub results: Vec<OpResult>,
}

/// The key space through one server.
pub struct EtcdStore {
    authorized: AuthorizedStore,
    snapshots: Arc<Snapshots>,
    long_reads: Arc<Semaphore>,
}

impl EtcdStore {
    pub fn new(authorized: AuthorizedStore) -> EtcdStore {
        let snapshots = Arc::new(Snapshots::new(authorized.unchecked().world()));
        EtcdStore { authorized, snapshots, long_reads: Arc::new(Semaphore::new(limits::ETCD_LONG_READS)) }
    }

    pub fn authorized(&self) -> &AuthorizedStore {
        &self.authorized
    }

    fn store(&self) -> &Store {
        self.authorized.unchecked()
    }

    /// Frees the earlier revisions that nobody has read lately. Call it now and then.
    pub fn evict(&self) {
        self.snapshots.evict();
    }

    /// Executes a transaction. One that only reads needs no entry in the log, and has this consistency.
    ///
    /// # Errors
    /// It is invalid or refused, a right is missing, or as [`Store::write`].
    pub async fn transact(&self, caller: &Caller, txn: Txn, consistency: Consistency) -> Result<Transacted, EtcdError> {
        txn.check().map_err(EtcdError::Invalid)?;
        if txn.only_reads() {
            return self.read(caller, txn, consistency).await;
        }
        let executed = self.write(caller, Change::Txn(txn.clone())).await?;
        let revision = executed.revision;
        let results = match executed.results {
            Some(results) => results,
            None => Box::pin(self.evaluate(txn, executed)).await.ok_or_else(|| {
                Error::Unknown("the transaction is done, but its answer is too large for the history".into())
            })?,
        };
        Ok(Transacted { revision, results })
    }

    /// Writes a change to the log.
    ///
    /// # Errors
    /// It is refused, a right is missing, or as [`Store::write`].
    pub async fn write(&self, caller: &Caller, change: Change) -> Result<Executed, EtcdError> {
        match self.authorized.write(caller, None, Command::Etcd(change.into())).await? {
            Reply::Etcd(outcome) => outcome.map_err(EtcdError::Refused),
            Reply::Refused(why) => Err(Error::Request(why).into()),
            other => Err(Error::Unknown(format!("the change may or may not be done: {other:?}")).into()),
        }
    }

    async fn read(&self, caller: &Caller, txn: Txn, consistency: Consistency) -> Result<Transacted, EtcdError> {
        let view = self.store().look(&ReadOptions { consistency, ..ReadOptions::default() }).await?.view;
        let keys = view.state.etcd();
        self.permit(caller, &view.state, |rights| acl::etcd::permit_txn(keys, rights, &txn))?;
        let near = |revision| self.snapshots.get(keys, revision, limits::ETCD_NEAR_PAST);
        let Executed { revision, results, .. } =
            keys.read(&txn, limits::MAX_TXN_RESULTS, &near).map_err(EtcdError::Refused)?;
        let results = match results {
            Some(results) => Some(results),
            None => {
                let read = move |keys: &KeySpace, past: &Past<'_>| keys.read(&txn, usize::MAX, past).ok()?.results;
                Box::pin(self.in_background(keys.clone(), read)).await?
            }
        };
        Ok(Transacted { revision, results: results.ok_or(EtcdError::Refused(Refusal::Compacted))? })
    }

    /// The results of a transaction that the log has executed without them.
    async fn evaluate(&self, txn: Txn, executed: Executed) -> Option<Vec<OpResult>> {
        let view = self.store().look(&ReadOptions::default()).await.ok()?.view;
        let evaluate = move |_: &KeySpace, past: &Past<'_>| KeySpace::evaluate(&txn, &executed, past);
        self.in_background(view.state.etcd().clone(), evaluate).await.ok()?
    }

    /// Runs a long read on another thread, where it delays no other client.
    async fn in_background<T: Send + 'static>(
        &self,
        keys: KeySpace,
        read: impl FnOnce(&KeySpace, &Past<'_>) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let (world, snapshots) = (self.store().world(), self.snapshots.clone());
        let turn = world.timeout(limits::LEADER_WAIT, self.long_reads.clone().acquire_owned()).await;
        let turn = turn.ok_or_else(|| Error::Busy("too many long reads wait on this server".into()))?;
        let work = move || (read(&keys, &|revision| snapshots.get(&keys, revision, usize::MAX)), turn).0;
        world.blocking(work).await.map_err(|lost| Error::Retry(lost.to_string()))
    }

    /// Checks the rights that the caller has in a state.
    fn permit(
        &self,
        caller: &Caller,
        state: &crate::state::State,
        may: impl FnOnce(&acl::Rights) -> Result<(), Denied>,
    ) -> Result<(), AccessError> {
        if self.authorized.access().is_on() {
            may(self.authorized.authorizer(caller, state)?.rights())?;
        }
        Ok(())
    }
}

/// The keys at an earlier revision, if the history reaches back to it.
type Past<'a> = dyn Fn(u64) -> Option<Snapshot> + 'a;
