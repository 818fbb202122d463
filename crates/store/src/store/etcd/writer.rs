//! Transactions and other changes of a caller. The files of leases, locks and elections add theirs to [`EtcdWriter`].

use super::{EtcdError, EtcdStore, EtcdTxnResult, response_lost};
use crate::budget::{BudgetAccount, BudgetPermit, BudgetResource};
use crate::error::Error;
use crate::state::etcd::{EtcdChange, EtcdOpResult, EtcdTxn, ExecutedEtcdChange};
use crate::state::{Command, CommandReply, users};
use crate::store::{Caller, ReadConsistency, WriteError};

/// The calls of one caller that can write. etcd's protocol has neither request ids nor options.
#[must_use]
pub struct EtcdWriter<'a> {
    pub(super) keys: &'a EtcdStore,
    pub(super) caller: &'a Caller,
}

impl EtcdWriter<'_> {
    /// Executes a transaction. One that only reads needs no entry in the log, and has this consistency.
    ///
    /// # Errors
    /// It is invalid, or as [`EtcdWriter::write`].
    pub async fn transact(
        &self,
        txn: EtcdTxn,
        consistency: ReadConsistency,
    ) -> Result<EtcdTxnResult, WriteError<EtcdError>> {
        self.keys.check(self.caller, &txn)?;
        let mut executed = self.commit(&txn).await?;
        Ok(self.keys.results((self.caller, None), &txn, consistency, executed.as_mut()).await?.0)
    }

    /// [`EtcdWriter::transact`] that charges the response to an account. `size` is the memory that the response will
    /// take. Results without room are dropped, and made again when there is. So waiting responses use no memory.
    ///
    /// # Errors
    /// The same, or as [`BudgetAccount::acquire`].
    pub async fn transact_charged(
        &self,
        account: &BudgetAccount,
        txn: EtcdTxn,
        consistency: ReadConsistency,
        size: &(dyn Fn(&[EtcdOpResult]) -> usize + Sync),
    ) -> Result<(EtcdTxnResult, BudgetPermit), WriteError<EtcdError>> {
        self.keys.check(self.caller, &txn)?;
        let (mut executed, mut reserved) = (self.commit(&txn).await?, None);
        // At most two rounds: if the response has no room, the second one builds it again under the `reserved` permit.
        loop {
            let (done, working) =
                self.keys.results((self.caller, Some(account)), &txn, consistency, executed.as_mut()).await?;
            let size = size(&done.results);
            if let Some(permit) = reserved.or_else(|| account.try_acquire(BudgetResource::Responses, size)) {
                return Ok((done, permit));
            }
            drop((done, working));
            let acquired = account.acquire(BudgetResource::Responses, size).await;
            // A write is done already, so its client must hear of an unknown outcome, and not of a busy server.
            reserved = Some(acquired.map_err(|busy| if executed.is_some() { response_lost() } else { busy })?);
        }
    }

    /// Writes a transaction to the log, unless it only reads.
    async fn commit(&self, txn: &EtcdTxn) -> Result<Option<ExecutedEtcdChange>, WriteError<EtcdError>> {
        if txn.only_reads() { Ok(None) } else { self.write(EtcdChange::Txn(txn.clone())).await.map(Some) }
    }

    /// Writes a change to the log.
    ///
    /// # Errors
    /// As [`AuthorizedWriter::write`](crate::store::authorized::AuthorizedWriter::write).
    pub async fn write(&self, change: EtcdChange) -> Result<ExecutedEtcdChange, WriteError<EtcdError>> {
        let written = self.keys.authorized.writer(self.caller).write(Command::Etcd(change.into())).await;
        match written.map_err(WriteError::widen::<EtcdError>)? {
            CommandReply::Etcd(outcome) => Ok(outcome.map_err(EtcdError::Refused)?),
            other => Err(Error::Unknown(format!("the change may or may not be done: {other:?}")).into()),
        }
    }

    /// Changes the users or the roles.
    ///
    /// # Errors
    /// As [`EtcdWriter::write`].
    pub async fn change_users(&self, change: users::EtcdAuthChange) -> Result<(), WriteError<EtcdError>> {
        let written = self.keys.authorized.writer(self.caller).write(Command::Users(change.into())).await;
        match written.map_err(WriteError::widen::<EtcdError>)? {
            CommandReply::Done(true) => Ok(()),
            other => Err(Error::Unknown(format!("the change may or may not be done: {other:?}")).into()),
        }
    }
}

impl EtcdStore {
    /// Writes with the permissions of this caller.
    pub fn writer<'a>(&'a self, caller: &'a Caller) -> EtcdWriter<'a> {
        EtcdWriter { keys: self, caller }
    }
}
