//! Released functions whose signatures the product no longer uses. Those that return neither a [`WriteError`] nor a
//! [`TypedResponse`] give the sentence of a refusal, at every cluster version.

use std::borrow::Borrow;
use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;

use crate::api::session::NewSession;
use crate::budget::{Account, Memory, Permit, Resource};
use crate::error::{Error, Result};
use crate::internal::{AuthorizedStoreExt, Changes, EtcdStoreExt, LeaseLeft, StoreExt};
use crate::raft::Raft;
use crate::state::etcd::{Change, Executed, OpResult, Txn};
use crate::state::folder::{Commit, FolderChange};
use crate::state::refusal::{Refusal, TypedResponse};
use crate::state::{
    Command, GuardedOrigin, IdempotencyKey, Key, Origin, Quota, Reply, RequestId, Response, State, users,
};
use crate::store::etcd::{Batch, Candidate, EtcdError, EtcdStore, LeaseStatus, Transacted, Turn, Watch};
use crate::store::{AccessError, Alive, AuthorizedStore, Caller, Consistency, Store, WriteError, WriteOptions};

impl Resource {
    /// The capacity on a node with 4 GiB. [`Memory::capacity`] has that of any node.
    pub fn capacity(self) -> usize {
        Memory::default().capacity(self)
    }
}

/// The refusals that any write can meet are errors, and the others are replies.
fn as_reply(error: WriteError) -> Result<Reply, AccessError> {
    match &error {
        WriteError::Refused(Refusal::QuotaExceeded { .. } | Refusal::ReviewRequired { .. })
        | WriteError::RightsChanged(_)
        | WriteError::Failed(_) => Err(as_error(error)),
        WriteError::Refused(refusal) => Ok(refusal.into()),
    }
}

fn as_error<E: From<Error>>(error: WriteError<E>) -> E {
    match error {
        WriteError::Refused(full @ Refusal::QuotaExceeded { .. }) => Error::Operator(full.to_string()).into(),
        error => error.untyped(),
    }
}

impl Raft {
    /// Writes a command to the log, from any server, and returns the result of applying it.
    ///
    /// # Errors
    /// [`Error::Unknown`] if the command may have been applied (R3). After any other error it was not.
    pub async fn propose(&self, origin: impl Into<Origin>, command: impl Borrow<Command>) -> Result<Response> {
        self.submit(origin.into(), command).await.map(Response::from)
    }
}

impl Store {
    /// See [`StoreExt::submit`].
    pub async fn write(&self, origin: impl Into<Origin>, command: impl Borrow<Command>) -> Result<Response> {
        self.submit(origin.into(), command).await.map(Response::from)
    }

    /// Waits in the queue of a lock, and returns the fence, or `None` when the wait is over. If `stopping` is ready
    /// first, the session stays in the queue.
    pub async fn lock(
        &self,
        origin: impl Into<Origin>,
        lock: Key,
        session: Uuid,
        wait: Option<Duration>,
        stopping: impl Future<Output = ()>,
    ) -> Result<Option<u64>> {
        self.acquire_lock(origin.into(), lock, session, wait, stopping).await.map_err(WriteError::untyped)
    }

    /// Creates a session, and returns it with its first lease. Returns `None` if the quota is used up.
    pub async fn create_session(&self, origin: Origin, new: NewSession, quota: Option<Quota>) -> Result<Option<Alive>> {
        self.open_session(origin.into(), new, quota).await.map_err(WriteError::untyped)
    }
}

impl AuthorizedStore {
    /// See [`Writer::write`](crate::internal::Writer::write).
    pub async fn write(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        command: Command,
    ) -> Result<Reply, AccessError> {
        self.write_typed(caller, request.map(Into::into), command).await.or_else(as_reply)
    }

    /// See [`Writer::with_options`](crate::internal::Writer::with_options).
    pub async fn write_with(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        command: Command,
        options: &WriteOptions,
    ) -> Result<Reply, AccessError> {
        self.write_with_typed(caller, request.map(Into::into), command, options).await.or_else(as_reply)
    }

    /// See [`Writer::write_catalog`](crate::internal::Writer::write_catalog).
    pub async fn write_catalog(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        command: Command,
    ) -> Result<Reply, AccessError> {
        self.write_catalog_typed(caller, request.map(Into::into), command).await.or_else(as_reply)
    }

    /// See [`Writer::sync`](crate::internal::Writer::sync).
    pub async fn sync(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        command: Command,
    ) -> Result<Reply, AccessError> {
        self.sync_typed(caller, request.map(Into::into), command).await.or_else(as_reply)
    }

    /// See [`Writer::commit`](crate::internal::Writer::commit).
    pub async fn commit(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        commit: Commit,
        options: &WriteOptions,
    ) -> Result<Reply, AccessError> {
        self.commit_typed(caller, request.map(Into::into), commit, options).await.or_else(as_reply)
    }

    /// See [`Writer::dry_run`](crate::internal::Writer::dry_run).
    pub async fn dry_run(&self, caller: &Caller, commit: Commit) -> Result<Reply, AccessError> {
        self.dry_run_typed(caller, commit).await.or_else(as_reply)
    }

    /// See [`Writer::create_session`](crate::internal::Writer::create_session).
    pub async fn create_session(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        new: NewSession,
        quota: Option<Quota>,
    ) -> Result<Option<Alive>, AccessError> {
        self.create_session_typed(caller, request.map(Into::into), new, quota).await.map_err(WriteError::untyped)
    }

    /// See [`Writer::lock`](crate::internal::Writer::lock).
    pub async fn lock(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        lock: Key,
        session: Uuid,
        wait: Option<Duration>,
    ) -> Result<Option<u64>, AccessError> {
        self.lock_typed(caller, request.map(Into::into), lock, session, wait).await.map_err(WriteError::untyped)
    }
}

impl EtcdStore {
    /// The next changes of a watch in a state of this server. No state may be older than the one before.
    pub fn advance(&self, caller: &Caller, watch: &mut Watch, state: &State) -> Result<Batch, AccessError> {
        Ok(match self.changes(caller, watch, state)? {
            Changes::Batch(batch) => batch,
            Changes::Long(long) => {
                let is_complete = long.revision == state.etcd().revision();
                Batch::Events { events: long.events().flatten().collect(), is_complete }
            }
        })
    }

    /// `None` if the lease does not exist.
    pub async fn lease(&self, caller: &Caller, id: i64, with_keys: bool) -> Result<Option<LeaseStatus>, EtcdError> {
        let Some((LeaseLeft { lease, left }, keys)) = self.lease_with_keys(caller, id, with_keys).await? else {
            return Ok(None);
        };
        Ok(Some(LeaseStatus { lease, left, keys: keys.collect() }))
    }

    /// The ids of all leases. The caller must be allowed to read their keys.
    pub async fn leases(&self, caller: &Caller) -> Result<Vec<i64>, EtcdError> {
        Ok(self.lease_ids(caller).await?.collect())
    }

    /// Executes a transaction. One that only reads needs no entry in the log, and has this consistency.
    pub async fn transact(&self, caller: &Caller, txn: Txn, consistency: Consistency) -> Result<Transacted, EtcdError> {
        self.writer(caller).transact(txn, consistency).await.map_err(as_error)
    }

    /// See [`EtcdWriter::transact_charged`](crate::internal::EtcdWriter::transact_charged).
    pub async fn transact_charged(
        &self,
        client: (&Caller, &Account),
        txn: Txn,
        consistency: Consistency,
        size: &(dyn Fn(&[OpResult]) -> usize + Sync),
    ) -> Result<(Transacted, Permit), EtcdError> {
        self.transact_charged_typed(client, txn, consistency, size).await.map_err(as_error)
    }

    /// See [`EtcdWriter::write`](crate::internal::EtcdWriter::write).
    pub async fn write(&self, caller: &Caller, change: Change) -> Result<Executed, EtcdError> {
        self.write_typed(caller, change).await.map_err(as_error)
    }

    /// See [`EtcdWriter::grant`](crate::internal::EtcdWriter::grant).
    pub async fn grant(&self, caller: &Caller, id: i64, ttl: u64) -> Result<(i64, u64, u64), EtcdError> {
        self.grant_typed(caller, id, ttl).await.map_err(as_error)
    }

    /// See [`EtcdWriter::enqueue`](crate::internal::EtcdWriter::enqueue).
    pub async fn enqueue(
        &self,
        caller: &Caller,
        name: &[u8],
        lease: i64,
        value: Option<Bytes>,
    ) -> Result<Candidate, EtcdError> {
        self.enqueue_typed(caller, name, lease, value).await.map_err(as_error)
    }

    /// See [`EtcdWriter::wait_for_turn`](crate::internal::EtcdWriter::wait_for_turn).
    pub async fn wait_for_turn(&self, caller: &Caller, candidate: &Candidate) -> Result<Turn, EtcdError> {
        self.wait_for_turn_typed(caller, candidate).await.map_err(as_error)
    }

    /// See [`EtcdWriter::update`](crate::internal::EtcdWriter::update).
    pub async fn update(
        &self,
        caller: &Caller,
        key: &Key,
        created: u64,
        value: Option<Bytes>,
    ) -> Result<Option<u64>, EtcdError> {
        self.update_typed(caller, key, created, value).await.map_err(as_error)
    }

    /// See [`EtcdWriter::resign`](crate::internal::EtcdWriter::resign).
    pub async fn resign(&self, caller: &Caller, key: &Key, created: i64) -> Result<u64, EtcdError> {
        self.resign_typed(caller, key, created).await.map_err(as_error)
    }
}

impl Store {
    #[doc(hidden)]
    pub async fn write_typed(
        &self,
        origin: impl Into<GuardedOrigin>,
        command: impl Borrow<Command>,
    ) -> Result<TypedResponse> {
        self.submit(origin, command).await
    }
}

impl AuthorizedStore {
    #[doc(hidden)]
    pub async fn write_typed(
        &self,
        caller: &Caller,
        request: Option<IdempotencyKey>,
        command: Command,
    ) -> Result<Reply, WriteError> {
        self.writer(caller).with_request(request).write(command).await
    }

    #[doc(hidden)]
    pub async fn write_with_typed(
        &self,
        caller: &Caller,
        request: Option<IdempotencyKey>,
        command: Command,
        options: &WriteOptions,
    ) -> Result<Reply, WriteError> {
        self.writer(caller).with_request(request).with_options(options).write(command).await
    }

    #[doc(hidden)]
    pub async fn write_catalog_typed(
        &self,
        caller: &Caller,
        request: Option<IdempotencyKey>,
        command: Command,
    ) -> Result<Reply, WriteError> {
        self.writer(caller).with_request(request).write_catalog(command).await
    }

    #[doc(hidden)]
    pub async fn sync_typed(
        &self,
        caller: &Caller,
        request: Option<IdempotencyKey>,
        command: Command,
    ) -> Result<Reply, WriteError> {
        self.writer(caller).with_request(request).sync(command).await
    }

    #[doc(hidden)]
    pub async fn commit_typed(
        &self,
        caller: &Caller,
        request: Option<IdempotencyKey>,
        commit: Commit,
        options: &WriteOptions,
    ) -> Result<Reply, WriteError> {
        self.writer(caller).with_request(request).with_options(options).commit(commit).await
    }

    #[doc(hidden)]
    pub async fn write_staged(
        &self,
        caller: &Caller,
        request: Option<IdempotencyKey>,
        commit: Commit,
        change: &(dyn Fn(Commit) -> FolderChange + Sync),
        options: &WriteOptions,
    ) -> Result<Reply, WriteError> {
        self.writer(caller).with_request(request).with_options(options).write_staged(commit, change).await
    }

    #[doc(hidden)]
    pub async fn dry_run_typed(&self, caller: &Caller, commit: Commit) -> Result<Reply, WriteError> {
        self.writer(caller).dry_run(commit).await
    }

    #[doc(hidden)]
    pub async fn create_session_typed(
        &self,
        caller: &Caller,
        request: Option<IdempotencyKey>,
        new: NewSession,
        quota: Option<Quota>,
    ) -> Result<Option<Alive>, WriteError> {
        self.writer(caller).with_request(request).create_session(new, quota).await
    }

    #[doc(hidden)]
    pub async fn lock_typed(
        &self,
        caller: &Caller,
        request: Option<IdempotencyKey>,
        lock: Key,
        session: Uuid,
        wait: Option<Duration>,
    ) -> Result<Option<u64>, WriteError> {
        self.writer(caller).with_request(request).lock(lock, session, wait).await
    }
}

impl EtcdStore {
    #[doc(hidden)]
    pub async fn transact_charged_typed(
        &self,
        (caller, account): (&Caller, &Account),
        txn: Txn,
        consistency: Consistency,
        size: &(dyn Fn(&[OpResult]) -> usize + Sync),
    ) -> Result<(Transacted, Permit), WriteError<EtcdError>> {
        self.writer(caller).transact_charged(account, txn, consistency, size).await
    }

    #[doc(hidden)]
    pub async fn write_typed(&self, caller: &Caller, change: Change) -> Result<Executed, WriteError<EtcdError>> {
        self.writer(caller).write(change).await
    }

    #[doc(hidden)]
    pub async fn change_users(&self, caller: &Caller, change: users::Change) -> Result<(), WriteError<EtcdError>> {
        self.writer(caller).change_users(change).await
    }

    #[doc(hidden)]
    pub async fn grant_typed(
        &self,
        caller: &Caller,
        id: i64,
        ttl: u64,
    ) -> Result<(i64, u64, u64), WriteError<EtcdError>> {
        self.writer(caller).grant(id, ttl).await
    }

    #[doc(hidden)]
    pub async fn enqueue_typed(
        &self,
        caller: &Caller,
        name: &[u8],
        lease: i64,
        value: Option<Bytes>,
    ) -> Result<Candidate, WriteError<EtcdError>> {
        self.writer(caller).enqueue(name, lease, value).await
    }

    #[doc(hidden)]
    pub async fn wait_for_turn_typed(
        &self,
        caller: &Caller,
        candidate: &Candidate,
    ) -> Result<Turn, WriteError<EtcdError>> {
        self.writer(caller).wait_for_turn(candidate).await
    }

    #[doc(hidden)]
    pub async fn update_typed(
        &self,
        caller: &Caller,
        key: &Key,
        created: u64,
        value: Option<Bytes>,
    ) -> Result<Option<u64>, WriteError<EtcdError>> {
        self.writer(caller).update(key, created, value).await
    }

    #[doc(hidden)]
    pub async fn resign_typed(&self, caller: &Caller, key: &Key, created: i64) -> Result<u64, WriteError<EtcdError>> {
        self.writer(caller).resign(key, created).await
    }
}
