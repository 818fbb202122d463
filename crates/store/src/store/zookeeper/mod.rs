//! ZooKeeper's nodes as a client may use them: sessions, writes, reads and watches, with the caller's permissions (Z1
//! to Z4).
//!
//! It knows no frames. Start with [`ZooKeeperStore::connect`], and then read `session.rs`. `lease.rs` says when a server
//! may send anything to a client, and `watches.rs` finds the events for it.

mod admission;
pub(crate) mod inspect;
mod lease;
mod permissions;
mod read;
pub(crate) mod session;
mod watches;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::{join, join_all};

use self::lease::LeaseRenewalBatcher;
use self::watches::ZnodeWatchTable;
use super::{AccessError, AuthorizedStore, Caller, Store, WatchScope};
use crate::budget::{BudgetAccount, ClientHost};
use crate::error::{Error, Result};
use crate::state::zookeeper::{SessionHandshake, ZooKeeperChange, ZooKeeperCredentials, ZooKeeperOutcome};
use crate::state::{Command, CommandReply, Key, SessionQuota, State, WatchSubject, WriteOrigin};
use crate::world::ProblemKind;
use crate::world::retry::Retry;
use crate::{busy, limits};

pub use lease::{ConnectionLease, LeaseLossReason};
pub use permissions::Permissions;
pub use read::{ResumedWatches, ZnodeRead, ZnodeReadKind, ZnodeReadResult};
pub use session::ZooKeeperSession;
pub use watches::ZnodeWatchKinds;

/// The key space through one server.
pub struct ZooKeeperStore {
    authorized: AuthorizedStore,
    renewals: LeaseRenewalBatcher,
    /// One for each worker. Connections are assigned to them in turn, so that workers seldom wait for the same lock.
    tables: Vec<Arc<ZnodeWatchTable>>,
    connections: AtomicUsize,
    unauthenticated: admission::UnauthenticatedHandshakes,
}

/// Who is at the other end of a connection.
pub struct ZooKeeperCaller {
    pub caller: Caller,
    pub credentials: ZooKeeperCredentials,
    /// Pays for its watches.
    pub account: BudgetAccount,
}

impl ZooKeeperStore {
    /// The future renews leases and fires watches. It must run as long as there are connections.
    pub fn new(authorized: AuthorizedStore, workers: usize) -> (Arc<ZooKeeperStore>, impl Future<Output = ()> + use<>) {
        let store = authorized.unchecked().clone();
        let (renewals, renewing) = LeaseRenewalBatcher::new(store.clone());
        let tables = Vec::from_iter((0..workers.max(1)).map(|_| ZnodeWatchTable::new(store.clone())));
        let following = join_all(tables.iter().cloned().map(ZnodeWatchTable::follow));
        let this = Arc::new(ZooKeeperStore {
            authorized,
            renewals,
            tables,
            connections: 0.into(),
            unauthenticated: Default::default(),
        });
        (this, async { drop(join(renewing, following).await) })
    }

    pub fn authorized(&self) -> &AuthorizedStore {
        &self.authorized
    }

    fn store(&self) -> &Store {
        self.authorized.unchecked()
    }

    /// The caller's permissions in a state. Fails before the first tokens exist: the client then connects again, and
    /// keeps its watches.
    fn permissions(&self, caller: &Caller, state: &State) -> Result<Permissions> {
        if !self.authorized.access().is_on_in(state) {
            return Ok(Permissions::without_tokens());
        }
        match self.authorized.authorizer(caller, state) {
            Err(AccessError::Failed(error)) => Err(error),
            result => Ok(Permissions::of(result.ok().as_ref())),
        }
    }

    /// The number of paths that connections to this server watch.
    pub fn watches(&self) -> usize {
        self.tables.iter().map(|table| table.len()).sum()
    }

    /// Opens a session within a quota, or resumes one without. `None` if the client must hear that it has expired.
    ///
    /// # Errors
    /// The client must try again, perhaps at another server.
    pub async fn connect(
        self: &Arc<Self>,
        client: ZooKeeperCaller,
        handshake: SessionHandshake,
        quota: Option<SessionQuota>,
    ) -> Result<Option<(ZooKeeperSession, ConnectionLease)>> {
        // The leader begins a lease when it applies the entry, so the entry is the first renewal.
        let requested_at = self.store().world().clock.now();
        let change = quota.map_or(ZooKeeperChange::Resume(handshake), |quota| ZooKeeperChange::Open(handshake, quota));
        let row = match self.propose_handshake(&client.caller, change).await? {
            Some(ZooKeeperOutcome::Connected(row)) => row,
            Some(ZooKeeperOutcome::Expired) => return Ok(None),
            Some(ZooKeeperOutcome::Delayed) => {
                return Err(Error::Retry("sessions are delayed after a restore or a recovery".into()));
            }
            Some(ZooKeeperOutcome::TooManySessions) => {
                let reason = "the client has too many sessions (limits.sessions_per_client)";
                return Err(busy::reported_as(ProblemKind::ConnectionClosed, reason));
            }
            other => return Err(Error::Bug(format!("{other:?} answers a handshake"))),
        };
        let key = Key::from(&row.timer().as_bytes()[..]);
        let end = self.store().inner.watch.wait(WatchScope::Key(WatchSubject::ZooKeeperSession, key))?;
        let table = &self.tables[self.connections.fetch_add(1, Relaxed) % self.tables.len()];
        let lease = ConnectionLease::new(self.clone(), &row, client.caller.clone(), requested_at, end);
        let watcher = table.watcher(row.id);
        Ok(Some((ZooKeeperSession::new(self.clone(), row, client, watcher), lease)))
    }

    /// Writes a command once, also across an election, and waits until this server has applied it. `None` if the
    /// permissions of its origin have changed.
    async fn propose(&self, origin: impl Into<WriteOrigin>, command: &Command) -> Result<Option<ZooKeeperOutcome>> {
        self.propose_for(None, origin.into(), command).await
    }

    /// Like `propose`, for a client. In the leader's queue, a write without a token counts as one of its `host`.
    async fn propose_for(
        &self,
        host: Option<ClientHost>,
        origin: WriteOrigin,
        command: &Command,
    ) -> Result<Option<ZooKeeperOutcome>> {
        let raft = &self.store().inner.raft;
        let response = raft.propose_repeatable(host, origin, command).await?;
        raft.reach(response.revision).await?;
        // The protocol has no status for a refused command, so every refusal ends the connection.
        match response.reply? {
            CommandReply::ZooKeeper(outcome) => Ok(Some(outcome)),
            CommandReply::PermissionsChanged => Ok(None),
            other => Err(Error::Unknown(format!("the change may or may not be done: {other:?}"))),
        }
    }
}

/// While this server leads, deletes empty containers and the nodes whose TTL is over. Never returns.
pub async fn reap(store: Store, interval: Duration) {
    let raft = &store.inner.raft;
    let mut retry = Retry::new(store.world(), "deletion of expired znodes", limits::EXPIRY_RETRY);
    loop {
        store.world().sleep(interval).await;
        // One entry may not delete all that is due, so repeat while it reports more.
        while let Some(term) = raft.leads_in()
            && !raft.is_read_only()
            && raft.log_time(term).is_some_and(|now| raft.view().state.zookeeper().is_reapable(now))
        {
            match raft
                .propose_in(term, Command::ZooKeeper(ZooKeeperChange::Reap.into()))
                .await
                .map(|response| response.reply)
            {
                Ok(Ok(CommandReply::ZooKeeper(ZooKeeperOutcome::Done { has_more: true, .. }))) => {}
                Ok(_) => break,
                Err(error) => retry.fail(error).await,
            }
        }
        retry.succeed();
    }
}
