//! Writes, locks and sessions of a caller. Each entry carries the index of the rights that allowed it.

use std::time::Duration;

use uuid::Uuid;

use super::{AccessError, AuthorizedStore, Caller, stopped};
use crate::acl::{self, Authorizer};
use crate::api::session::NewSession;
use crate::error::Error;
use crate::limits;
use crate::state::txn::{self, Operation};
use crate::state::{Command, Key, Origin, Quota, Reply, RequestId, Session, State, Subject, etcd};
use crate::store::{Alive, Consistency, Found, ReadOptions, Scope};

impl AuthorizedStore {
    /// Writes a command, if the caller has the right to.
    ///
    /// # Errors
    /// A right is missing, or as [`Store::write`](crate::store::Store::write).
    pub async fn write(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        command: Command,
    ) -> Result<Reply, AccessError> {
        let mut newest = false;
        for _ in 0..=limits::RIGHTS_TRIES {
            let rights = self.permit(caller, &command, newest).await?;
            match self.0.store.write(Origin { request, rights }, &command).await?.reply {
                // The rights have changed since they were checked.
                Reply::RightsChanged => newest = !Box::pin(self.learn_of_revocation(rights.unwrap_or(1))).await,
                Reply::Refused(why) if why.starts_with(crate::state::QUOTA_EXCEEDED) => {
                    return Err(Error::Operator(why).into());
                }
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
    async fn permit(&self, caller: &Caller, command: &Command, newest: bool) -> Result<Option<u64>, AccessError> {
        if !self.0.access.may_be_on() {
            return Ok(None);
        }
        // The log does not check again what these commands replace or delete, so this server must not be behind.
        let revokes = matches!(command, Command::Etcd(change) if matches!(**change, etcd::Change::Revoke(_)));
        let newest = newest || revokes || writes_catalog(command) || !self.0.access.is_on();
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
    pub async fn lock(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        lock: Key,
        session: Uuid,
        wait: Option<Duration>,
    ) -> Result<Option<u64>, AccessError> {
        let rights = self
            .permit(caller, &Command::LockQueue { lock: lock.clone(), session, wait: Duration::ZERO }, false)
            .await?;
        let stopping = stopped(self.0.stopping.clone());
        Ok(self.0.store.lock(Origin { request, rights }, lock, session, wait, stopping).await?)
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
        let rights = self.permit(caller, &Command::SessionCreate { id: Uuid::nil(), session }, false).await?;
        Ok(self.0.store.create_session(Origin { request, rights }, new, quota).await?)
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

fn writes_catalog(command: &Command) -> bool {
    match command {
        Command::Register(_) | Command::Deregister { .. } => true,
        Command::Txn(operations) => operations.iter().any(|operation| {
            matches!(operation, Operation::Node { .. } | Operation::Service { .. } | Operation::Check { .. })
        }),
        _ => false,
    }
}
