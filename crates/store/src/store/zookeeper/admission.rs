//! Decides which requests of ZooKeeper's protocol may enter the log (A7).
//!
//! A client presents its token only after the handshake. The session must be in the log by then: otherwise a client
//! that moves on to another server could neither resume it, nor fence off the writes that it has sent (Z1). So a
//! handshake is proposed before its token is known, "on credit". It counts against a small limit of its address
//! until the connection presents a token with a permission.

use std::net::IpAddr;
use std::time::Duration;

use uuid::Uuid;

use super::ZooKeeperStore;
use crate::acl::{AccessLevel, AclResource};
use crate::budget::ClientHost;
use crate::error::{Error, Result};
use crate::lru::LruCache;
use crate::state::zookeeper::{
    ZnodeOp, ZnodeWriteBatch, ZnodeWriteRequest, ZooKeeperChange, ZooKeeperCredentials, ZooKeeperOutcome,
    ZooKeeperSessionRow,
};
use crate::state::{Command, CommandReply, State, WriteOrigin};
use crate::store::{Caller, unlogged};
use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, ProblemKind};
use crate::{busy, limits};

/// When its address is at the limit, a session can still reconnect while it has fewer anonymous handshakes than this.
const ZOOKEEPER_ANONYMOUS_RESUMES: usize = 2;
/// Shortest time for which an anonymous handshake counts against its address, and the most addresses tracked.
const ZOOKEEPER_ANONYMOUS_WINDOW: Duration = Duration::from_secs(10);
const ZOOKEEPER_ANONYMOUS_ADDRESSES: usize = 4096;

/// For each address, the handshakes whose connections have presented no token with a permission.
pub(super) struct UnauthenticatedHandshakes(Mutex<LruCache<Option<IpAddr>, Vec<UnauthenticatedHandshake>>>);

struct UnauthenticatedHandshake {
    session: i64,
    /// Names the session while this connection has it: see [`ZooKeeperSessionRow::timer`].
    session_generation: Uuid,
    /// Whether the handshake has opened the session.
    is_new: bool,
    /// After this, it counts only while the session belongs to its connection.
    until: Instant,
}

impl Default for UnauthenticatedHandshakes {
    fn default() -> Self {
        UnauthenticatedHandshakes(Mutex::new(LruCache::counting(ZOOKEEPER_ANONYMOUS_ADDRESSES)))
    }
}

impl UnauthenticatedHandshakes {
    /// Counts the handshake that would create this row against its address. Returns `false` if the address is at its
    /// limit.
    fn try_add(
        &self,
        address: Option<IpAddr>,
        row: &ZooKeeperSessionRow,
        is_new: bool,
        state: &State,
        now: Instant,
    ) -> bool {
        let mut by_address = self.0.locked();
        let mut handshakes = by_address.remove(&address).unwrap_or_default();
        // A handshake stops counting once its window is over and its connection no longer has the session.
        handshakes.retain(|handshake| {
            now < handshake.until || state.zookeeper().session(handshake.session_generation).is_some()
        });
        let has_room = handshakes.len() < limits::ZOOKEEPER_ANONYMOUS_HANDSHAKES;
        // A session may resume a few times above the limit. Otherwise a stranger at the same address could use up the
        // limit, and make the sessions of others expire.
        let of_this_session = handshakes.iter().filter(|handshake| handshake.session == row.id);
        let is_admitted = has_room || (!is_new && of_this_session.count() < ZOOKEEPER_ANONYMOUS_RESUMES);
        if is_admitted {
            let until = now + ZOOKEEPER_ANONYMOUS_WINDOW;
            handshakes.push(UnauthenticatedHandshake {
                session: row.id,
                session_generation: row.timer(),
                is_new,
                until,
            });
        }
        // This cache limits only the number of addresses.
        let weight = 0;
        by_address.insert(address, handshakes, weight);
        is_admitted
    }
}

impl ZooKeeperStore {
    /// Proposes a handshake. For a caller without a permission it is simulated first: it gets no log entry if it would
    /// fail, and otherwise counts against the caller's address.
    pub(super) async fn propose_handshake(
        &self,
        caller: &Caller,
        change: ZooKeeperChange,
    ) -> Result<Option<ZooKeeperOutcome>> {
        let is_new = matches!(change, ZooKeeperChange::Open(..));
        let command = Command::ZooKeeper(change.into());
        if !self.has_permission(caller) {
            let simulate =
                |state: &State| outcome(unlogged::simulate(state, WriteOrigin::default(), command.clone()).reply?);
            // This server may lag, so only a linearizable read may predict a failure.
            let predicted = match self.store().read_local(simulate)? {
                connected @ ZooKeeperOutcome::Connected(_) => connected,
                _ => simulate(&self.store().inner.raft.linearizable().await?.state)?,
            };
            let ZooKeeperOutcome::Connected(row) = predicted else { return Ok(Some(predicted)) };
            self.wait_for_credit(caller, &row, is_new).await?;
        }
        self.propose(None, &command).await
    }

    /// Counts a handshake against the caller's address, and waits up to a sixth of the session's timeout for room. When
    /// many clients of one host connect at once, the first ones soon present their tokens and make room.
    async fn wait_for_credit(&self, caller: &Caller, row: &ZooKeeperSessionRow, is_new: bool) -> Result<()> {
        let world = self.store().world();
        let deadline = world.clock.now() + row.timeout / 6;
        while !self
            .store()
            .read_local(|state| self.unauthenticated.try_add(caller.address(), row, is_new, state, world.clock.now()))
        {
            if world.clock.now() >= deadline {
                let reason = "this address has too many sessions without a token: present one that may read a znode";
                return Err(busy::reported_as(ProblemKind::ConnectionClosed, reason));
            }
            world.sleep(limits::FORWARD_RETRY).await;
        }
        Ok(())
    }

    /// Stops counting the handshakes of a session against their address, if its new caller has a permission.
    pub(super) fn repay(&self, caller: &Caller, session: i64) {
        if self.has_permission(caller)
            && let Some(handshakes) = self.unauthenticated.0.locked().get(&caller.address())
        {
            handshakes.retain(|handshake| handshake.session != session);
        }
    }

    /// Whether the connection with this timer has opened its session, and that handshake still counts against its
    /// address.
    pub(super) fn is_opened_on_credit(&self, caller: &Caller, timer: Uuid) -> bool {
        let mut all = self.unauthenticated.0.locked();
        all.get(&caller.address()).is_some_and(|handshakes| {
            handshakes.iter().any(|handshake| handshake.is_new && handshake.session_generation == timer)
        })
    }

    /// Whether the caller may read any znode. Nobody can read without a session, so that is the permission to have one.
    fn has_permission(&self, caller: &Caller) -> bool {
        self.authorized
            .local_authorizer(caller)
            .is_ok_and(|it| it.permissions().allows_some(AclResource::Znode, "", AccessLevel::Read))
    }

    /// Proposes a batch whose operations are authorized. If none of them writes, their results come from a linearizable
    /// read, and only a final `Close` gets a log entry. `None` if the permissions have changed.
    pub(super) async fn propose_batch(
        &self,
        host: ClientHost,
        origin: WriteOrigin,
        mut batch: ZnodeWriteBatch,
    ) -> Result<Option<ZooKeeperOutcome>> {
        let command = |batch| Command::ZooKeeper(ZooKeeperChange::Write(batch).into());
        if batch.requests.iter().any(writes) {
            return self.propose_for(Some(host), origin, &command(batch)).await;
        }
        let close = batch.requests.pop_if(|request| *request == ZnodeWriteRequest::Close);
        let close = close.map(|close| ZnodeWriteBatch {
            credentials: ZooKeeperCredentials::default(),
            requests: vec![close],
            ..batch
        });
        let mut written = Vec::new();
        if !batch.requests.is_empty() {
            let view = Box::pin(self.store().inner.raft.linearizable()).await?;
            match unlogged::respond(&view.state, origin, command(batch))?.reply? {
                CommandReply::ZooKeeper(ZooKeeperOutcome::Written(results)) => written = results,
                CommandReply::PermissionsChanged => return Ok(None),
                ended => return outcome(ended).map(Some),
            }
        }
        if let Some(close) = close {
            match self.propose(None, &command(close)).await? {
                Some(ZooKeeperOutcome::Written(closed)) => written.extend(closed),
                ended => return Ok(ended),
            }
        }
        Ok(Some(ZooKeeperOutcome::Written(written)))
    }
}

fn writes(request: &ZnodeWriteRequest) -> bool {
    matches!(request, ZnodeWriteRequest::Ops(ops) if ops.iter().any(|op| !matches!(op, ZnodeOp::Check { .. } | ZnodeOp::Refused(_))))
}

fn outcome(reply: CommandReply) -> Result<ZooKeeperOutcome> {
    match reply {
        CommandReply::ZooKeeper(outcome) => Ok(outcome),
        other => Err(Error::Bug(format!("{other:?} answers a request of ZooKeeper's protocol"))),
    }
}
