//! Writes, locks and sessions of a caller. Each entry names the token that allowed it, and the index of its
//! permissions.

use std::time::Duration;

use uuid::Uuid;

use super::anti_entropy::own_sync_as_removal;
use super::validate::ValidatedCommand;
use super::{AccessError, AuthorizedStore, Caller, ConfirmWithLeader, WriteOptions, stopped};
use crate::acl::{self, AccessLevel, AclResource, Authorizer, CommandAuthorization, Permissions};
use crate::api::session::NewSession;
use crate::busy;
use crate::error::Error;
use crate::leader::guarded::{self, AuthorizationStamp};
use crate::leader::requests;
use crate::state::folder::{FolderChange, FolderCommit};
use crate::state::txn::{self, TxnOperation};
use crate::state::{
    Command, CommandReply, IdempotencyKey, Key, LockFence, Session, SessionQuota, State, WatchSubject, WriteOrigin,
    etcd,
};
use crate::store::lock::LockRequest;
use crate::store::{LiveSession, ReadOptions, WriteError, unlogged};
use crate::world::{FaultPoint, World};

/// A write is authorized again at least this many times, if its caller's permissions change while it runs.
const AUTHORIZATION_TRIES: usize = 4;
/// How long a write is retried while its caller's permissions or its folder rules keep changing.
const REAUTHORIZE_TIMEOUT: Duration = Duration::from_secs(10);

/// A command that its caller may send. The default is that of a cluster without access control.
#[derive(Default)]
pub(super) struct PermittedCommand {
    /// The accessor id of the token that allows it.
    pub token: Option<Uuid>,
    /// The index of the permissions that allow it.
    pub permissions_index: Option<u64>,
    /// The state that responds to the command, if it may not enter the log.
    unlogged: Option<Box<State>>,
}

/// One attempt of a write, authorized and validated.
pub(super) struct WriteAttempt {
    pub origin: WriteOrigin,
    /// The annotated form that takes the place of the command.
    annotated: Option<Command>,
    /// See [`PermittedCommand::unlogged`]. Locks and new sessions always need a permission, so they ignore it.
    unlogged: Option<Box<State>>,
}

/// The writes of one caller. [`AuthorizedStore::writer`] returns one.
#[must_use]
pub struct AuthorizedWriter<'a> {
    pub(super) store: &'a AuthorizedStore,
    pub(super) caller: &'a Caller,
    pub(super) request: Option<IdempotencyKey>,
    pub(super) fence: Option<&'a LockFence>,
    options: &'a WriteOptions,
}

impl AuthorizedStore {
    /// Writes with the permissions and the fence of this caller, without a request id and without options.
    pub fn writer<'a>(&'a self, caller: &'a Caller) -> AuthorizedWriter<'a> {
        static NO_OPTIONS: WriteOptions = WriteOptions { message: String::new(), expire: None, etag: None };
        AuthorizedWriter { store: self, caller, request: None, fence: caller.fence(), options: &NO_OPTIONS }
    }
}

impl<'a> AuthorizedWriter<'a> {
    /// Sets the id with which the client can repeat its request (R3). The id stands for one write, so a second write of
    /// this writer would get the response of the first.
    pub fn with_request(self, request: Option<IdempotencyKey>) -> Self {
        AuthorizedWriter { request, ..self }
    }

    /// Drops the fence, for an entry that changes nothing by itself, such as a staged part.
    pub(super) fn without_fence(self) -> Self {
        AuthorizedWriter { fence: None, ..self }
    }

    /// Sets the message and the expiry.
    pub fn with_options(self, options: &'a WriteOptions) -> Self {
        AuthorizedWriter { options, ..self }
    }

    /// Writes a command, if the caller has the permission to.
    ///
    /// # Errors
    /// The state refuses it, a permission is missing, or as `Raft::submit`. [`Error::Request`] if a value breaks the
    /// rule of its folder.
    pub async fn write(&self, command: Command) -> Result<CommandReply, WriteError> {
        // The permissions and the values of a stored draft are checked here, so this server must have it.
        let newest = matches!(
            command.folder_change(),
            Some(
                FolderChange::Publish { .. }
                    | FolderChange::Merge { .. }
                    | FolderChange::Discard { .. }
                    | FolderChange::Commit(FolderCommit { draft: Some(_), .. })
            )
        );
        let command = &match self.fence {
            Some(fence) => fence.onto_key_write(command),
            None => command,
        };
        // One attempt. A command that may not enter the log gets its response from a copy of the state.
        let write = |WriteAttempt { origin, annotated, unlogged }| async move {
            let command = annotated.as_ref().unwrap_or(command);
            let response = match unlogged {
                Some(state) => unlogged::respond(&state, origin, command.clone())?,
                None => self.store.unchecked().raft().submit_for(Some(self.caller.host()), origin, command).await?,
            };
            match response.reply.map_err(WriteError::Refused)? {
                CommandReply::PermissionsChanged => Err(WriteError::PermissionsChanged(response.revision)),
                reply => Ok(reply),
            }
        };
        self.authorize_and_submit(command, newest, write).await
    }

    /// `Store::acquire_lock`, if the caller may write the key. If the server stops, the session stays in the queue.
    /// `service` is the id of an instance at the caller's agent, which leads its service while the session holds the lock.
    ///
    /// # Errors
    /// A permission is missing, or as that function.
    pub async fn lock(
        &self,
        lock: Key,
        session: Uuid,
        wait: Option<Duration>,
        service: Option<&str>,
    ) -> Result<Option<u64>, WriteError> {
        debug_assert!(self.fence.is_none(), "G3: a request for a lock would drop its fence");
        let request = LockRequest { instance: self.instance(&lock, service).await?, lock, session };
        // This command is only authorized and validated. `acquire_lock` writes the real one.
        let command = request.command(Duration::ZERO);
        let (store, stopping) = (self.store.unchecked(), &self.store.0.stopping);
        let queue =
            |WriteAttempt { origin, .. }| store.acquire_lock(origin, request.clone(), wait, stopped(stopping.clone()));
        self.authorize_and_submit(&command, false, queue).await
    }

    /// `Store::open_session`, if the caller may. A session without a node belongs to the caller's agent.
    ///
    /// # Errors
    /// The permission is missing, or as that function.
    pub async fn create_session(
        &self,
        mut new: NewSession,
        quota: Option<SessionQuota>,
    ) -> Result<Option<LiveSession>, WriteError> {
        debug_assert!(self.fence.is_none(), "G3: a new session would drop its fence");
        if new.node.is_empty() {
            new.node = self.caller.agent().into();
        }
        // This command is only authorized, for which the node suffices. `open_session` writes the real one.
        let session = Session { node: new.node.clone(), ..Session::default() };
        let command = Command::SessionCreate { id: Uuid::nil(), session };
        let create =
            |WriteAttempt { origin, .. }| self.store.unchecked().open_session(origin, new.clone(), quota.clone());
        self.authorize_and_submit(&command, false, create).await
    }

    /// Authorizes and validates a command, and has `submit` write it. All three steps are repeated
    /// if the caller's permissions, or the rules of its keys, have changed in between.
    pub(super) async fn authorize_and_submit<T, F: Future<Output = Result<T, WriteError<Error>>>>(
        &self,
        command: &Command,
        newest: bool,
        submit: impl Fn(WriteAttempt) -> F,
    ) -> Result<T, WriteError> {
        let AuthorizedWriter { store, caller, .. } = *self;
        // Such a command already contains its fence.
        let fence = if matches!(command, Command::KvFenced { .. }) { None } else { self.fence };
        for _ in store.attempts() {
            // Check the caller's permissions.
            let PermittedCommand { token, permissions_index, mut unlogged } =
                store.permit(caller, command, newest).await?;
            // The reply to a fenced command reveals the state of the lock. A command that stays out of the log has used
            // no permission to write, so its caller must be allowed to read the lock.
            if let (Some(LockFence { lock, .. }), Some(state)) = (fence, &unlogged) {
                let authorizer = store.authorizer(caller, state)?;
                authorizer.demand(AclResource::Key, lock.as_bytes(), AccessLevel::Read).map_err(AccessError::from)?;
            }

            // Check the rules of the keys, and the ETag.
            let ValidatedCommand { annotated, index } = match self.validate_command(command, fence, newest).await {
                Ok(validated) => validated,
                // A retry gets the first response, also if a newer rule would refuse its values (R3).
                Err(invalid) => {
                    unlogged = Some(self.state_with_first_response().ok_or(invalid)?);
                    ValidatedCommand { annotated: None, index: None }
                }
            };

            // Submit with the older index of the two checks. The state refuses the entry if either is out of date.
            let permissions_index = permissions_index.into_iter().chain(index).min();
            let origin = WriteOrigin::new(self.request, token, permissions_index);
            store.unchecked().world().stall_point(FaultPoint::AuthorizedWrite).await;
            let revision = match submit(WriteAttempt { origin, annotated, unlogged }).await {
                Err(WriteError::PermissionsChanged(revision)) => revision,
                done => return done.map_err(WriteError::widen),
            };
            // Catch up with the change, so that the next attempt sees it.
            Box::pin(store.unchecked().raft().reach(revision)).await?;
        }
        Err(attempts_exhausted(store.unchecked().world()).into())
    }

    /// Checks a command against the rules of its keys, and makes it depend on the ETag of the options, if there is one.
    async fn validate_command(
        &self,
        command: &Command,
        fence: Option<&LockFence>,
        newest: bool,
    ) -> Result<ValidatedCommand, WriteError> {
        let AuthorizedWriter { store, caller, options, .. } = *self;
        let mut validated = store.validate(caller, command, options, fence, newest).await?;
        if let Some(etag) = &options.etag {
            debug_assert!(fence.is_none(), "G3: a conditional write would drop its fence");
            validated.annotated = Some(Box::pin(store.require_etag(caller, command, (etag, &options.message))).await?);
        }
        Ok(validated)
    }

    /// This server's state, if it has already applied a write with this request id.
    fn state_with_first_response(&self) -> Option<Box<State>> {
        self.store.unchecked().read_local(|state| {
            let is_retry = self.request.is_some_and(|key| state.remembers(&key.id));
            if is_retry { Some(Box::new(state.clone())) } else { None }
        })
    }
}

impl AuthorizedStore {
    /// Numbers the attempts of a write whose permissions or rules change while it is on its way. After
    /// `AUTHORIZATION_TRIES` repeats, it goes on for `REAUTHORIZE_TIMEOUT`, and then ends.
    pub(in crate::store) fn attempts(&self) -> impl Iterator<Item = usize> {
        let world = self.0.store.world();
        let mut deadline = None;
        (0..).take_while(move |attempt| {
            *attempt <= AUTHORIZATION_TRIES
                || world.clock.now() < *deadline.get_or_insert_with(|| world.clock.now() + REAUTHORIZE_TIMEOUT)
        })
    }

    /// Authorizes a command. It uses this server's state where that is safe, and otherwise the newest one, as it always
    /// does if `newest` is set.
    pub(super) async fn permit(
        &self,
        caller: &Caller,
        command: &Command,
        newest: bool,
    ) -> Result<PermittedCommand, AccessError> {
        // Without access control and etcd's authentication, everything is allowed. With the index, the state refuses
        // a write that has missed `auth enable`.
        let (must_authenticate, permissions_index) = if caller.may_be_user {
            self.0
                .store
                .read_local(|state| (caller.must_authenticate(state), Some(state.index_of(WatchSubject::Revoked))))
        } else {
            (false, None)
        };
        if !(must_authenticate || self.0.access.may_be_on()) {
            return Ok(PermittedCommand { permissions_index, ..PermittedCommand::default() });
        }

        // Use the newest state if it is not known yet whether access control is on, or if the permission depends on
        // rows that the command replaces or deletes, which the log does not check again.
        let is_on = must_authenticate || self.0.access.is_on();
        let newest = newest
            || !is_on
            || self.0.store.read_local(|state| needs_newest(state, command))
            || self.depends_on_leased_keys(caller, command);
        // A change of the catalog needs the newest state too, unless the caller may write the whole catalog.
        let changes_catalog = changes_catalog(command);
        if changes_catalog
            && !newest
            && let Some(permitted) = self.0.store.read_local(|state| self.permit_catalog_writer(state, caller, command))
        {
            return Ok(permitted);
        }
        let newest = newest || changes_catalog;

        let evaluate = |state: &State, authorizer: &Authorizer| permit_in_state(state, authorizer, caller, command);
        let permitted = self.decide(caller, newest, &evaluate).await?;
        let is_linearizable = newest && caller.confirm == ConfirmWithLeader::Always;
        if is_linearizable || permitted.unlogged.is_none() {
            return Ok(permitted);
        }

        // The command stays out of the log, so decide again in a fresh state. The response depends on that state, or on
        // a permission that another server may have just added.
        let view = Box::pin(self.fresh_view(caller, &ReadOptions::default())).await?.view;
        permit_in_state(&view.state, &self.authorizer(caller, &view.state)?, caller, command)
    }

    /// Authorizes a command for the log if the caller may write the whole catalog. No row can deny such a caller, so it
    /// needs no read index.
    fn permit_catalog_writer(&self, state: &State, caller: &Caller, command: &Command) -> Option<PermittedCommand> {
        let authorizer = self.authorizer(caller, state).ok()?;
        if !may_write_catalog(authorizer.permissions()) {
            return None;
        }
        let permitted = permit_in_state(state, &authorizer, caller, command).ok()?;
        if permitted.unlogged.is_none() { Some(permitted) } else { None }
    }

    /// Whether a command attaches a key to a lease whose other keys can deny this caller. No key denies a caller that may
    /// write all of them, so this caller needs no read index.
    fn depends_on_leased_keys(&self, caller: &Caller, command: &Command) -> bool {
        let Command::Etcd(change) = command else { return false };
        let etcd::EtcdChange::Txn(txn) = &**change else { return false };
        let attaches =
            |operation: &etcd::EtcdOp| matches!(operation, etcd::EtcdOp::Put(put) if put.lease.unwrap_or(0) != 0);
        let may_write_all = |state: &State| {
            self.authorizer(caller, state)
                .is_ok_and(|it| it.permissions().allows_all(AclResource::EtcdKey, "", AccessLevel::Write))
        };
        txn.operations().any(attaches) && !self.0.store.read_local(may_write_all)
    }

    /// The operations of a transaction that the caller may not do. If it only reads, the permissions are as fresh as
    /// `options` say.
    ///
    /// # Errors
    /// The token is unknown, or there is no leader.
    pub async fn refused_parts(
        &self,
        caller: &Caller,
        options: &ReadOptions,
        parts: &[TxnOperation],
    ) -> Result<Vec<txn::TxnFailure>, AccessError> {
        let refused = |state: &State, authorizer: &Authorizer| {
            Ok::<_, AccessError>(acl::refused_parts(state, authorizer.permissions(), parts))
        };
        match self.0.access.may_be_on() {
            false => Ok(Vec::new()),
            true if parts.iter().all(TxnOperation::only_reads) => {
                Ok(self.read_once(caller, options, refused).await?.value.unwrap_or_default())
            }
            // Believe this server's state if it allows everything. Only the newest state refuses a part.
            true if self.decide(caller, false, &refused).await?.is_empty() => Ok(Vec::new()),
            true => self.decide(caller, true, &refused).await,
        }
    }

    /// [`Store::renew_session`](crate::store::Store::renew_session), if the caller may destroy the session.
    ///
    /// # Errors
    /// The permission is missing, or as that function.
    pub async fn renew_session(&self, caller: &Caller, id: Uuid) -> Result<Option<LiveSession>, AccessError> {
        let store = &self.0.store;
        for _ in self.attempts() {
            let PermittedCommand { token, permissions_index, .. } =
                self.permit(caller, &Command::SessionDestroy { id }, false).await?;
            let stamp = permissions_index.map(|permissions_index| AuthorizationStamp { token, permissions_index });
            // `None` means that the permissions have changed since the check, so try again.
            if let Some(renewed) = guarded::send(store.raft(), stamp, requests::RenewSession(id)).await? {
                return Ok(LiveSession::after(id, renewed));
            }
        }
        Err(attempts_exhausted(store.world()).into())
    }

    /// The token and the index of the permissions in this state. With them, the leader can refuse a request whose
    /// permissions have changed since.
    pub(in crate::store) fn authorization_stamp(
        &self,
        caller: &Caller,
        state: &State,
    ) -> Result<AuthorizationStamp, AccessError> {
        let token = if self.enforces(caller, state) { self.authorizer(caller, state)?.accessor() } else { None };
        Ok(AuthorizationStamp { token, permissions_index: state.index_of(WatchSubject::Revoked) })
    }
}

/// Authorizes a command in one state.
fn permit_in_state(
    state: &State,
    authorizer: &Authorizer,
    caller: &Caller,
    command: &Command,
) -> Result<PermittedCommand, AccessError> {
    let authorization = match CommandAuthorization::of(state, authorizer.permissions(), command) {
        Ok(authorization) => authorization,
        // Some syncs of an agent's own node are also allowed to whoever may remove that node.
        Err(denied) => match own_sync_as_removal(state, caller, command) {
            Some(removal) => CommandAuthorization::of(state, authorizer.permissions(), &removal).or(Err(denied))?,
            None => return Err(denied.into()),
        },
    };
    let unlogged = if authorization.may_propose { None } else { Some(Box::new(state.clone())) };
    Ok(PermittedCommand {
        token: authorizer.accessor(),
        permissions_index: Some(state.index_of(WatchSubject::Revoked)),
        unlogged,
    })
}

/// The error after the last of [`AuthorizedStore::attempts`].
pub(in crate::store) fn attempts_exhausted(world: &World) -> Error {
    busy::overload(world, "changes of permissions", "Nothing was written: rights change too often; repeat the request")
}

/// Whether the permission for a command depends on rows outside the catalog that can be different in a newer state. A
/// session never changes, but ending or using one that this server does not know yet would need no permission.
fn needs_newest(state: &State, command: &Command) -> bool {
    let is_unknown = |session: &Uuid| state.sessions().get(*session).is_none();
    match command {
        Command::QuerySet { .. } | Command::QueryDelete { .. } => true,
        Command::SessionDestroy { id: session }
        | Command::KvAcquire { session, .. }
        | Command::LockQueue { session, .. } => is_unknown(session),
        Command::Campaign(campaign) => campaign.wait.is_some() && is_unknown(&campaign.session),
        Command::Etcd(change) => matches!(**change, etcd::EtcdChange::Revoke(_)),
        Command::Txn(operations) => operations.iter().any(|operation| match operation {
            TxnOperation::SessionDelete(session) | TxnOperation::Kv { verb: txn::KvVerb::Lock { session, .. }, .. } => {
                is_unknown(session)
            }
            _ => false,
        }),
        _ => false,
    }
}

/// Whether the permission for a command depends on the nodes, services and checks that it replaces.
fn changes_catalog(command: &Command) -> bool {
    match command {
        Command::Register(_) | Command::Deregister { .. } => true,
        Command::Txn(operations) => operations.iter().any(|operation| match operation {
            TxnOperation::Kv { .. } | TxnOperation::GetRanges(_) | TxnOperation::SessionDelete(_) => false,
            TxnOperation::Node { .. } | TxnOperation::Service { .. } | TxnOperation::Check { .. } => true,
        }),
        _ => false,
    }
}

fn may_write_catalog(permissions: &Permissions) -> bool {
    [AclResource::Node, AclResource::Service]
        .into_iter()
        .all(|resource| permissions.allows_all(resource, "", AccessLevel::Write))
}
