//! The connections of this server that have a session, for the words `cons`, `dump` and `stat`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use super::wire::{ConnectHandshake, opcode};
use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, WallTime, World};

#[derive(Default)]
pub(super) struct ConnectionRegistry {
    next_id: AtomicU64,
    connections: Mutex<BTreeMap<u64, Arc<ConnectionStats>>>,
}

pub(super) struct ConnectionStats {
    peer: SocketAddr,
    session: i64,
    timeout: i32,
    established: (WallTime, Instant),
    received: AtomicU64,
    events: AtomicU64,
    /// The zxid of the last reply.
    zxid: AtomicU64,
    replies: Mutex<ReplyStats>,
}

/// The replies of a connection after its handshake.
#[derive(Clone, Copy, Default)]
struct ReplyStats {
    count: u64,
    /// The last xid that the client has counted. Pings and logins have fixed negative ones.
    xid: i32,
    /// The opcode of the last one.
    opcode: Option<i32>,
    /// When that was made, after the handshake.
    time: Duration,
    latency: Duration,
    shortest: Duration,
    longest: Duration,
    total: Duration,
}

/// The connection is listed until this is dropped.
pub(super) struct RegisteredConnection<'a> {
    registry: &'a ConnectionRegistry,
    id: u64,
    pub stats: Arc<ConnectionStats>,
}

impl Drop for RegisteredConnection<'_> {
    fn drop(&mut self) {
        self.registry.connections.locked().remove(&self.id);
    }
}

impl ConnectionRegistry {
    /// `hello` is the server's response to the handshake, which counts as the first request.
    pub fn register(&self, peer: SocketAddr, hello: &ConnectHandshake, world: &World) -> RegisteredConnection<'_> {
        let ConnectHandshake { session, timeout, .. } = *hello;
        let stats = Arc::new(ConnectionStats {
            peer,
            session,
            timeout,
            established: (world.clock.wall(), world.clock.now()),
            received: 1.into(),
            events: 0.into(),
            zxid: 0.into(),
            replies: Mutex::default(),
        });
        let id = self.next_id.fetch_add(1, Relaxed);
        self.connections.locked().insert(id, stats.clone());
        RegisteredConnection { registry: self, id, stats }
    }

    /// The oldest first.
    pub fn list(&self) -> Vec<Arc<ConnectionStats>> {
        self.connections.locked().values().cloned().collect()
    }
}

impl ConnectionStats {
    pub fn receive(&self, requests: usize) {
        self.received.fetch_add(requests as u64, Relaxed);
    }

    pub fn reply(&self, xid: i32, opcode: i32, now: Instant, latency: Duration) {
        let mut replies = self.replies.locked();
        let before = *replies;
        *replies = ReplyStats {
            count: before.count + 1,
            xid: if xid < 0 { before.xid } else { xid },
            opcode: Some(opcode),
            time: now.since(self.established.1),
            latency,
            shortest: if before.count == 0 { latency } else { before.shortest.min(latency) },
            longest: before.longest.max(latency),
            total: before.total + latency,
        };
    }

    pub fn set_zxid(&self, zxid: u64) {
        self.zxid.store(zxid, Relaxed);
    }

    pub fn send_events(&self, events: usize) {
        self.events.fetch_add(events as u64, Relaxed);
    }

    /// The line of `stat`, or with the session that of `cons`.
    pub fn line(&self, with_session: bool) -> String {
        let (peer, replies) = (self.peer, *self.replies.locked());
        // The response to the handshake counts as a reply.
        let replied = 1 + replies.count;
        let received = self.received.load(Relaxed);
        let queued = received.saturating_sub(replied);
        let sent = replied + self.events.load(Relaxed);
        let details = with_session.then(|| self.details(&replies));
        format!(" /{peer}[1](queued={queued},recved={received},sent={sent}{})\n", details.unwrap_or_default())
    }

    /// Parsers expect all these fields, in this order.
    fn details(&self, replies: &ReplyStats) -> String {
        let ConnectionStats { session, timeout, established: (WallTime(established), _), .. } = self;
        let [time, last, shortest, longest, total] =
            [replies.time, replies.latency, replies.shortest, replies.longest, replies.total]
                .map(|time| time.as_millis() as u64);
        format!(
            ",sid={session:#x},lop={},est={established},to={timeout},lcxid={:#x},lzxid={:#x},lresp={},\
             llat={last},minlat={shortest},avglat={},maxlat={longest}",
            replies.opcode.map_or("SESS", abbreviation),
            replies.xid,
            self.zxid.load(Relaxed),
            established + time,
            total / replies.count.max(1),
        )
    }

    pub fn dump_line(&self) -> String {
        format!("\tip: /{} sessionId: {:#x}\n", self.peer, self.session)
    }
}

/// ZooKeeper's short name of a request.
fn abbreviation(number: i32) -> &'static str {
    match number {
        opcode::CREATE | opcode::CREATE_WITH_STAT | opcode::CREATE_CONTAINER | opcode::CREATE_WITH_TTL => "CREA",
        opcode::DELETE => "DELE",
        opcode::EXISTS => "EXIS",
        opcode::GET_DATA => "GETD",
        opcode::SET_DATA => "SETD",
        opcode::GET_ACL => "GETA",
        opcode::SET_ACL => "SETA",
        opcode::GET_CHILDREN | opcode::GET_CHILDREN_WITH_STAT => "GETC",
        opcode::SYNC => "SYNC",
        opcode::PING => "PING",
        opcode::CHECK => "CHEC",
        opcode::MULTI => "MULT",
        opcode::MULTI_READ => "MLTR",
        opcode::RECONFIG => "RECO",
        opcode::CHECK_WATCHES => "CHKW",
        opcode::REMOVE_WATCHES => "REMW",
        opcode::SET_WATCHES | opcode::SET_ALL_WATCHES => "SETW",
        opcode::ADD_WATCH => "ADDW",
        opcode::GET_EPHEMERALS => "GETE",
        opcode::COUNT_DESCENDANTS => "GETACN",
        opcode::WHO_AM_I => "HOMI",
        opcode::CLOSE_SESSION => "CLOS",
        _ => "NA",
    }
}
