//! A session through one connection: its writes, its reads and its events.
//!
//! Each call needs the session for itself, so a connection has one entry under way, and its requests take effect in
//! order (Z1). Every result has a zxid. The caller sends the [events](ZooKeeperSession::events) up to it first (Z2).
//!
//! After an error the connection must be closed, because the protocol has no other way to say that an outcome is unknown.

use std::sync::Arc;

use super::permissions::RequiredAccess;
use super::read::ZnodeReader;
use super::watches::{LockedWatches, ZnodeWatcher};
use super::{
    Permissions, ResumedWatches, ZnodeRead, ZnodeReadResult, ZnodeWatchKinds, ZooKeeperCaller, ZooKeeperStore,
};
use crate::acl::AccessLevel;
use crate::budget::{BudgetPermit, BudgetResource};
use crate::error::{Error, Result};
use crate::limits::MIB;
use crate::state::cursor::{TableCursor, ephemerals};
use crate::state::zookeeper::{
    self, FailedZnodeOp, ZnodeEvent, ZnodeOp, ZnodeWriteBatch, ZnodeWriteRequest, ZnodeWriteResult,
    ZooKeeperCredentials, ZooKeeperErrorCode, ZooKeeperOutcome,
};
use crate::state::{State, WatchSubject, WriteOrigin};
use crate::store::{Caller, ReadOptions};
use crate::world::ProblemKind;
use crate::{busy, limits};

/// Bytes that expanding a client's identities may add to the znode ACLs of one log entry.
const ZOOKEEPER_ACL_GROWTH: usize = MIB;

pub struct ZooKeeperSession {
    store: Arc<ZooKeeperStore>,
    row: zookeeper::ZooKeeperSessionRow,
    pub client: ZooKeeperCaller,
    watcher: ZnodeWatcher,
    /// Watches of an earlier connection that wait for the client's credentials, with their memory.
    deferred: Vec<(ResumedWatches, BudgetPermit)>,
}

impl ZooKeeperSession {
    /// The paths of its ephemeral nodes in the newest state of this server, and the zxid of that state.
    pub fn ephemerals(&self) -> Result<(u64, impl TableCursor<String> + use<>)> {
        let view = self.store.store().inner.raft.view();
        let namespace = self.reader(&view.state)?.namespace;
        Ok((namespace.zxid(), ephemerals(namespace, self.row.id)))
    }

    /// Fires the watches of this connection's table for the events so far, and lets other tasks run in between.
    /// Otherwise the next call that changes watches would fire them all without a pause.
    pub fn catch_up(&self) -> impl Future<Output = ()> + Send {
        self.watcher.catch_up()
    }
}

impl ZooKeeperSession {
    pub(super) fn new(
        store: Arc<ZooKeeperStore>,
        row: zookeeper::ZooKeeperSessionRow,
        client: ZooKeeperCaller,
        watcher: ZnodeWatcher,
    ) -> ZooKeeperSession {
        ZooKeeperSession { store, row, client, watcher, deferred: Vec::new() }
    }

    /// Whether the caller's token exists, or none is needed. If it has a permission, the session's handshakes stop
    /// counting against the limit of their address.
    pub async fn knows_token(&self, caller: &Caller) -> Result<bool> {
        Box::pin(self.store.authorized.knows_token(caller)).await.inspect(|_| self.store.repay(caller, self.row.id))
    }

    /// Whether this connection has opened the session, has presented no token with a permission, and owns no node.
    pub fn is_provisional(&self) -> bool {
        self.store.is_opened_on_credit(&self.client.caller, self.row.timer())
            && self.store.store().read_local(|state| state.zookeeper().ephemerals(self.row.id).next().is_none())
    }

    /// Waits until this server has all writes that were acknowledged before the call. A write does the same.
    pub async fn refresh(&self) -> Result<()> {
        self.wait_for_token(&self.client.caller).await?;
        self.store.authorized.fresh_view(&self.client.caller, &ReadOptions::default()).await.map(drop)
    }

    /// Executes requests in one entry, and returns a result for each.
    pub async fn write(&mut self, mut requests: Vec<ZnodeWriteRequest>) -> Result<Vec<ZnodeWriteResult>> {
        resolve_access_lists(&mut requests, &self.client.credentials);
        // The log would refuse them too, but that ends the connection without a reason.
        if self.store.store().raft().is_read_only() {
            for op in ops(&mut requests).filter(|op| !matches!(op, ZnodeOp::Check { .. })) {
                *op = ZnodeOp::Refused(ZooKeeperErrorCode::NotReadOnly);
            }
        }
        let written = self.execute(&requests).await?;
        self.report_denial(requests.iter().zip(&written).find_map(|(request, written)| {
            match (request, &written.result) {
                (ZnodeWriteRequest::Ops(ops), Err(FailedZnodeOp { operation, code: ZooKeeperErrorCode::NoAuth })) => {
                    RequiredAccess::of(ops.get(*operation as usize)?)
                }
                _ => None,
            }
        }));
        Ok(written)
    }

    /// Authorizes requests and proposes them as one entry. Starts again if the permissions change in between.
    async fn execute(&mut self, requests: &[ZnodeWriteRequest]) -> Result<Vec<ZnodeWriteResult>> {
        let (store, ZooKeeperCaller { caller, credentials, .. }) = (self.store.store(), &self.client);
        let access = self.store.authorized.access();
        self.wait_for_token(caller).await?;
        // Whether this server has caught up since the call began. Only then is a denial final.
        let mut is_newest = false;
        for _ in self.store.authorized.attempts() {
            // Check the token's permissions. One that this server cannot resolve has none, until the server has caught up.
            let (permissions, index) = store
                .read_local(|state| (self.store.permissions(caller, state), state.index_of(WatchSubject::Revoked)));
            let permissions = match permissions {
                Err(_) if !is_newest => Permissions::of(None),
                permissions => permissions?,
            };
            let mut permitted = requests.to_vec();
            let is_refused = mark_refused_ops(&mut permitted, &permissions);
            // Another server may have just added the permission, or turned access control on.
            if !is_newest && (is_refused || access.may_be_on() != access.is_on()) {
                Box::pin(self.refresh()).await?;
                is_newest = true;
                continue;
            }
            // A client without any permission must not fill the log.
            if is_newest && let Some(failures) = permitted.iter().map(refusal).collect::<Option<Vec<FailedZnodeOp>>>() {
                return self.fail_without_entry(failures);
            }

            // Propose the batch. The state checks the access lists of the nodes.
            let is_superuser = credentials.is_superuser || permissions.is_superuser();
            let credentials = ZooKeeperCredentials { is_superuser, ..credentials.clone() };
            let batch = ZnodeWriteBatch {
                timer: self.row.timer(),
                time: store.world().clock.wall().0,
                credentials,
                requests: permitted,
            };
            let origin = WriteOrigin::new(None, permissions.accessor, access.may_be_on().then_some(index));
            match self.store.propose_batch(self.client.caller.host(), origin, batch).await? {
                Some(ZooKeeperOutcome::Written(written)) => return Ok(written),
                Some(_) => return Err(ended()),
                // The permissions have changed since they were checked.
                None => is_newest = true,
            }
        }
        Err(busy::overload(self.store.store().world(), "changes of permissions", "rights change too often"))
    }

    /// The results of requests that are all refused, with the zxid of this server's state.
    fn fail_without_entry(&self, failures: Vec<FailedZnodeOp>) -> Result<Vec<ZnodeWriteResult>> {
        let zxid = self.store.store().read_local(|state| self.reader(state).map(|reader| reader.namespace.zxid()))?;
        Ok(failures.into_iter().map(|failure| ZnodeWriteResult { zxid, result: Err(failure) }).collect())
    }

    /// Serves reads from the newest state of this server, and returns its zxid.
    pub fn read(&mut self, reads: &[ZnodeRead]) -> Result<(u64, Vec<Result<ZnodeReadResult, ZooKeeperErrorCode>>)> {
        let (zxid, results) = self.serve_reads(reads)?;
        let denied = reads.iter().zip(&results).find(|(_, result)| matches!(result, Err(ZooKeeperErrorCode::NoAuth)));
        self.report_denial(denied.map(|(read, _)| RequiredAccess::to_read(&read.path)));
        Ok((zxid, results))
    }

    fn serve_reads(&self, reads: &[ZnodeRead]) -> Result<(u64, Vec<Result<ZnodeReadResult, ZooKeeperErrorCode>>)> {
        if !reads.iter().any(|read| read.watch) {
            let view = self.store.store().inner.raft.view();
            let reader = self.reader(&view.state)?;
            return Ok((reader.namespace.zxid(), reads.iter().map(|read| reader.read(read)).collect()));
        }
        self.watching(|reader, table| {
            let response = |read: &ZnodeRead| {
                let result = reader.read(read);
                read.watches(&result).map_or(Ok(()), |watches| table.add(&read.path, watches)).and(result)
            };
            reads.iter().map(response).collect()
        })
    }

    /// Sets a watch that stays.
    pub fn add_watch(&mut self, path: &str, watches: ZnodeWatchKinds) -> Result<(u64, Result<(), ZooKeeperErrorCode>)> {
        let (zxid, status) = self.watching(|reader, table| {
            reader.permissions.demand(path.as_bytes(), AccessLevel::Read).and_then(|()| table.add(path, watches))
        })?;
        self.report_denial((status == Err(ZooKeeperErrorCode::NoAuth)).then(|| RequiredAccess::to_read(path)));
        Ok((zxid, status))
    }

    /// Tells the operator which permission a refused request lacked, because the reply has only a code. `need` is that
    /// of the call's first refused request, if there is one.
    fn report_denial(&self, need: Option<RequiredAccess<'_>>) {
        let Some(need) = need else { return };
        let (store, ZooKeeperCaller { caller, credentials, .. }) = (self.store.store(), &self.client);
        let view = store.inner.raft.view();
        if let Ok(permissions) = self.store.permissions(caller, &view.state) {
            permissions.report_denial(store.world(), (caller, credentials), view.state.zookeeper(), &need);
        }
    }

    /// Checks that the connection has one of these watches, and removes them if it is told to.
    pub fn find_watch(
        &mut self,
        path: &str,
        watches: ZnodeWatchKinds,
        remove: bool,
    ) -> Result<(u64, Result<(), ZooKeeperErrorCode>)> {
        self.watching(|reader, table| {
            // Whether a watch has fired tells of a change, so a client without the permission finds none.
            let is_found = table.find(path, watches, remove);
            reader
                .permissions
                .demand(path.as_bytes(), AccessLevel::Read)
                .ok()
                .filter(|()| is_found)
                .ok_or(ZooKeeperErrorCode::NoWatcher)
        })
    }

    /// Sets the watches of an earlier connection again. Those that have missed an event fire at once.
    ///
    /// Some clients repeat their credentials only after their watches. So those that the client may not read yet are
    /// deferred until [`ZooKeeperSession::retry_watches`] or [`ZooKeeperSession::settle_watches`].
    pub fn resume_watches(&mut self, resumed: &ResumedWatches) -> Result<u64> {
        let view = self.store.store().inner.raft.view();
        let mut readable = resumed.clone();
        let deferred = readable.take_unreadable(&self.reader(&view.state)?);
        if let bytes @ 1.. = deferred.bytes() {
            self.deferred.push((deferred, self.client.account.acquire_now(BudgetResource::Watches, bytes)?));
        }
        self.set_watches(&readable)
    }

    /// Sets the deferred watches that new credentials allow.
    pub fn retry_watches(&mut self) -> Result<()> {
        let mut deferred = std::mem::take(&mut self.deferred).into_iter().map(|(resumed, _)| resumed);
        deferred.try_for_each(|resumed| self.resume_watches(&resumed).map(drop))
    }

    /// Sets all deferred watches with the credentials that the client has. Call it before a reply has a newer zxid.
    pub fn settle_watches(&mut self) -> Result<()> {
        let mut deferred = std::mem::take(&mut self.deferred).into_iter().map(|(resumed, _)| resumed);
        deferred.try_for_each(|resumed| self.set_watches(&resumed).map(drop))
    }

    fn set_watches(&self, resumed: &ResumedWatches) -> Result<u64> {
        let (zxid, result) = self.watching(|reader, table| {
            reader.permissions.confirmed()?;
            let has_token = !self.client.caller.token().is_empty() && !reader.permissions.is_unknown();
            // A watch that has missed an event fires now. Any other is set again.
            let added = resumed.missed(reader.namespace).try_for_each(|(path, watches, missed)| match missed {
                // Keep a denied watch if the client has a token, whose permission can come back before the next event.
                // A client without one gets no memory.
                _ if reader.permissions.demand(path.as_bytes(), AccessLevel::Read).is_err() => {
                    if has_token {
                        table.add(path, watches)
                    } else {
                        Ok(())
                    }
                }
                Some(event) => table.push(event),
                None => table.add(path, watches),
            });
            added.map_err(|_| {
                let reason = "the client has used up its share of the memory for watches (limits.memory)";
                busy::reported_as(ProblemKind::ConnectionClosed, reason)
            })
        })?;
        result.map(|()| zxid)
    }

    /// Takes the next events up to a zxid, without those that the client may not read. `None` if there are no more.
    pub fn events(&mut self, zxid: u64) -> Result<Option<Vec<ZnodeEvent>>> {
        let Some(mut events) = self.watcher.take(zxid)? else { return Ok(None) };
        let view = self.store.store().inner.raft.view();
        let reader = self.reader_after_end(&view.state)?;
        reader.permissions.confirmed()?;
        events.retain(|event| reader.may_hear(event));
        Ok(Some(events))
    }

    /// Waits until there may be events.
    pub async fn has_events(&self) {
        self.watcher.ready().await;
    }

    /// Changes watches in the same state that it reads.
    fn watching<T>(&self, change: impl FnOnce(&ZnodeReader<'_>, &mut LockedWatches<'_>) -> T) -> Result<(u64, T)> {
        let (view, mut table) = self.watcher.lock(&self.client.account)?;
        let reader = self.reader(&view.state)?;
        Ok((reader.namespace.zxid(), change(&reader, &mut table)))
    }

    /// A reader of this state. Fails if the session has ended there, or has moved to another connection.
    fn reader<'a>(&'a self, state: &'a State) -> Result<ZnodeReader<'a>> {
        state.zookeeper().session(self.row.timer()).ok_or_else(ended)?;
        self.reader_after_end(state)
    }

    /// A reader that does not need the session to exist, so that its last events can still be delivered.
    fn reader_after_end<'a>(&'a self, state: &'a State) -> Result<ZnodeReader<'a>> {
        let ZooKeeperCaller { caller, credentials, .. } = &self.client;
        let permissions = self.store.permissions(caller, state)?;
        Ok(ZnodeReader { namespace: state.zookeeper(), session: self.row.id, permissions, credentials })
    }

    async fn wait_for_token(&self, caller: &Caller) -> Result<()> {
        let authorized = &self.store.authorized;
        if authorized.access().may_be_on() { Box::pin(authorized.wait_for_token(caller)).await } else { Ok(()) }
    }
}

fn ended() -> Error {
    Error::Retry("the session has ended, or has another connection".into())
}

/// Replaces each operation that the permissions deny with its refusal. Returns whether there was one.
fn mark_refused_ops(requests: &mut [ZnodeWriteRequest], permissions: &Permissions) -> bool {
    let mut is_refused = false;
    for op in ops(requests) {
        if let Err(code) = permissions.permit(op) {
            *op = ZnodeOp::Refused(code);
            is_refused = true;
        }
    }
    is_refused
}

/// The result of a request whose first operation is refused, whatever the nodes are.
fn refusal(request: &ZnodeWriteRequest) -> Option<FailedZnodeOp> {
    let ZnodeWriteRequest::Ops(ops) = request else { return None };
    if let ZnodeOp::Refused(code) = *ops.first()? { Some(FailedZnodeOp { operation: 0, code }) } else { None }
}

fn ops(requests: &mut [ZnodeWriteRequest]) -> impl Iterator<Item = &mut ZnodeOp> {
    requests.iter_mut().flat_map(|request| match request {
        ZnodeWriteRequest::Ops(ops) => &mut ops[..],
        ZnodeWriteRequest::Close => &mut [],
    })
}

/// Checks the access lists that the client has sent, and replaces the scheme `auth` in them with the client's
/// identities. An operation is refused if its list is invalid, or if all lists together grow by more than
/// `ZOOKEEPER_ACL_GROWTH`.
fn resolve_access_lists(requests: &mut [ZnodeWriteRequest], credentials: &ZooKeeperCredentials) {
    let mut remaining = ZOOKEEPER_ACL_GROWTH;
    for op in ops(requests) {
        let (ZnodeOp::Create { acl, .. } | ZnodeOp::SetAcl { acl, .. }) = op else { continue };
        match acl.resolve(credentials, (acl.bytes() + remaining).min(limits::MAX_ZNODE_ACL)) {
            Some(resolved) => (remaining, *acl) = (remaining - resolved.bytes().saturating_sub(acl.bytes()), resolved),
            None => *op = ZnodeOp::Refused(ZooKeeperErrorCode::InvalidAcl),
        }
    }
}
