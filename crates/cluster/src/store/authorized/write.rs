//! Writes, locks and sessions of a caller. Each entry carries the index of the rights that allowed it.

use std::time::Duration;

use uuid::Uuid;

use super::validate::Validated;
use super::{AccessError, AuthorizedStore, Caller, WriteOptions, stopped};
use crate::acl::{self, Authorizer};
use crate::api::session::NewSession;
use crate::error::Error;
use crate::limits;
use crate::state::folder::{Commit, FolderChange};
use crate::state::txn::{self, Operation};
use crate::state::{Command, Key, Origin, Quota, Reply, RequestId, Session, State, Subject, etcd};
use crate::store::{Alive, Consistency, Found, ReadOptions, Scope, WriteError};

impl AuthorizedStore {
    /// Writes a command, if the caller has the right to.
    ///
    /// # Errors
    /// The state refuses it, a right is missing, or as [`Store::write`](crate::store::Store::write).
    pub async fn write_typed(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        command: Command,
    ) -> Result<Reply, WriteError> {
        self.write_with_typed(caller, request, command, &WriteOptions::default()).await
    }

    /// [`AuthorizedStore::write`] with a message or an expiry.
    ///
    /// # Errors
    /// The same. [`Error::Request`] if a value breaks the rule of its folder.
    pub async fn write_with_typed(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        command: Command,
        options: &WriteOptions,
    ) -> Result<Reply, WriteError> {
        // The rights and the values of a stored draft are checked here, so this server must have it.
        let mut newest = matches!(
            command.folder_change(),
            Some(
                FolderChange::Publish { .. }
                    | FolderChange::Discard { .. }
                    | FolderChange::Commit(Commit { draft: Some(_), .. })
            )
        );
        for _ in 0..=limits::RIGHTS_TRIES {
            let rights = self.permit(caller, &command, newest).await?;
            let Validated { annotated, index } = self.validate(caller, &command, options, newest).await?;
            let rights = rights.into_iter().chain(index).min();
            let origin = Origin { request, rights };
            let response = self.0.store.write_typed(origin, annotated.as_ref().unwrap_or(&command)).await?;
            match response.reply.map_err(WriteError::Refused)? {
                // The rights or the rules have changed since they were checked.
                Reply::RightsChanged => newest = !Box::pin(self.learn_of_revocation(rights.unwrap_or(1))).await,
                reply => return Ok(reply),
            }
        }
        Err(Error::Busy("Nothing was written: rights change too often; repeat the request".into()).into())
    }

    /// Waits for a revocation after this index, and returns whether it came. Between distant servers, a question to the
    /// leader would take as long as the write, and the next revocation could overtake it.
    async fn learn_of_revocation(&self, index: u64) -> bool {
        let wait = Some(limits::REVOCATION_WAIT);
        let options = ReadOptions { consistency: Consistency::Stale, index, wait, ..ReadOptions::default() };
        let newest = |state: &State| Found { value: Some(()), index: state.index_of(Subject::Revoked) };
        let answer = self.0.store.read(&options, Scope::Prefix(Subject::Revoked, "".into()), newest).await;
        answer.is_ok_and(|answer| answer.index > index)
    }

    /// The index of the rights that allow a command. `None` without access control.
    pub(super) async fn permit(
        &self,
        caller: &Caller,
        command: &Command,
        newest: bool,
    ) -> Result<Option<u64>, AccessError> {
        if !self.0.access.may_be_on() {
            return Ok(None);
        }
        // The log does not check again what these commands replace or delete, so this server must not be behind.
        let newest = newest || !self.0.access.is_on() || self.0.store.here(|state| needs_newest(state, command));
        let permitted = |state: &State, authorizer: &Authorizer| {
            acl::permit(state, authorizer.rights(), command)?;
            Ok(state.index_of(Subject::Revoked))
        };
        self.decide(caller, newest, &permitted).await.map(Some)
    }

    /// The operations of a transaction that the caller may not do. If it only reads, the rights are as fresh as
    /// `options` say.
    ///
    /// # Errors
    /// The token is unknown, or there is no leader.
    pub async fn refused_parts(
        &self,
        caller: &Caller,
        options: &ReadOptions,
        parts: &[Operation],
    ) -> Result<Vec<txn::Failure>, AccessError> {
        let refused = |state: &State, authorizer: &Authorizer| {
            Ok::<_, AccessError>(acl::refused_parts(state, authorizer.rights(), parts))
        };
        match self.0.access.may_be_on() {
            false => Ok(Vec::new()),
            true if parts.iter().all(Operation::only_reads) => {
                Ok(self.glance(caller, options, refused).await?.value.unwrap_or_default())
            }
            true if self.decide(caller, false, &refused).await?.is_empty() => Ok(Vec::new()),
            true => self.decide(caller, true, &refused).await,
        }
    }

    /// [`Store::lock`](crate::store::Store::lock), if the caller may write the key. If the server stops, the session
    /// stays in the queue.
    ///
    /// # Errors
    /// The right is missing, or as that function.
    pub async fn lock_typed(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        lock: Key,
        session: Uuid,
        wait: Option<Duration>,
    ) -> Result<Option<u64>, WriteError> {
        let command = Command::LockQueue { lock: lock.clone(), session, wait: Duration::ZERO };
        let queue = |rights| {
            self.0.store.lock_typed(
                Origin { request, rights },
                lock.clone(),
                session,
                wait,
                stopped(self.0.stopping.clone()),
            )
        };
        self.authorized(caller, &command, queue).await
    }

    /// Runs a call of the store that proposes this command, with the index of the rights and rules that allow it. Like
    /// a write, it is checked and run again if they have changed meanwhile.
    async fn authorized<T, F: Future<Output = Result<T, WriteError<Error>>>>(
        &self,
        caller: &Caller,
        command: &Command,
        call: impl Fn(Option<u64>) -> F,
    ) -> Result<T, WriteError> {
        let mut newest = false;
        for _ in 0..=limits::RIGHTS_TRIES {
            let rights = self.permit(caller, command, newest).await?;
            let Validated { index, .. } = self.validate(caller, command, &WriteOptions::default(), newest).await?;
            let rights = rights.into_iter().chain(index).min();
            match call(rights).await {
                Err(WriteError::RightsChanged) => {}
                done => return done.map_err(WriteError::widen),
            }
            newest = !Box::pin(self.learn_of_revocation(rights.unwrap_or(1))).await;
        }
        Err(WriteError::RightsChanged)
    }

    /// [`Store::create_session`](crate::store::Store::create_session), if the caller may. A session without a node
    /// belongs to the caller's agent.
    ///
    /// # Errors
    /// The right is missing, or as that function.
    pub async fn create_session(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        mut new: NewSession,
        quota: Option<Quota>,
    ) -> Result<Option<Alive>, AccessError> {
        if new.node.is_empty() {
            new.node = caller.agent().into();
        }
        let session = Session { node: new.node.clone(), ..Session::default() };
        let create = |rights| self.0.store.create_session_typed(Origin { request, rights }, new.clone(), quota.clone());
        self.authorized(caller, &Command::SessionCreate { id: Uuid::nil(), session }, create)
            .await
            .map_err(WriteError::untyped)
    }

    /// [`Store::renew_session`](crate::store::Store::renew_session), if the caller may destroy the session.
    ///
    /// # Errors
    /// The right is missing, or as that function.
    pub async fn renew_session(&self, caller: &Caller, id: Uuid) -> Result<Option<Alive>, AccessError> {
        self.permit(caller, &Command::SessionDestroy { id }, false).await?;
        Ok(self.0.store.renew_session(id).await?)
    }
}

/// Whether the right for a command depends on rows that can be different in a newer state. A session never changes, but
/// ending one that this server does not know yet would need no right.
fn needs_newest(state: &State, command: &Command) -> bool {
    let is_unknown = |session: &Uuid| state.sessions().get(*session).is_none();
    match command {
        Command::Register(_) | Command::Deregister { .. } | Command::QuerySet { .. } | Command::QueryDelete { .. } => {
            true
        }
        Command::SessionDestroy { id } => is_unknown(id),
        Command::Etcd(change) => matches!(**change, etcd::Change::Revoke(_)),
        Command::Txn(operations) => operations.iter().any(|operation| match operation {
            Operation::Kv { .. } => false,
            Operation::SessionDelete(id) => is_unknown(id),
            Operation::Node { .. } | Operation::Service { .. } | Operation::Check { .. } => true,
        }),
        _ => false,
    }
}
