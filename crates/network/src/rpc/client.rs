//! The client of one peer: many calls on one connection, and a connection for each stream.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::probe;
use quorate_base::probe::expensive_check;
use tokio::sync::{Semaphore, oneshot, watch};
use uuid::Uuid;

use super::connection::{split, write_queue};
use super::dial::PeerDialer;
use super::error::{DisconnectReason, RpcError, decode};
use super::frame::{ECHO, FrameType, RpcFrame};
use super::handshake::ConnectionPurpose;
use super::queue::{FrameReceiver, FrameSender, SharedCapacity, queue};
use super::stream::{StreamReceiver, StreamSender, pair};
use super::{RpcIdentity, hold};
use crate::error::Error;
use crate::limits;
use crate::world::{BoxStream, CallFault, Instant, World};

/// The client of one peer. It connects when it is first used, and again after a lost connection. When it is dropped,
/// its connection closes after the running calls.
pub struct RpcClient {
    dialer: Arc<PeerDialer>,
    slots: Semaphore,
    calls: Mutex<Option<ConnectAttempt>>,
}

/// A connection that is being opened, is open, or has failed.
type ConnectAttempt = watch::Receiver<Option<Result<Arc<CallConnection>, RpcError>>>;

impl RpcClient {
    /// Creates a client for the node at an address. With a node id, it talks only to that node.
    pub fn new(world: &World, identity: &RpcIdentity, address: SocketAddr, node: Option<Uuid>) -> Self {
        RpcClient::with_slots(world, identity, address, node, limits::RPC_IN_FLIGHT)
    }

    /// Like `new`, for a server that this node needs: a failure to connect is reported as a problem.
    pub(super) fn of_server(world: &World, identity: &RpcIdentity, address: SocketAddr, node: Option<Uuid>) -> Self {
        let mut dialer = PeerDialer::new(world.clone(), identity.clone(), address, node);
        dialer.is_needed = true;
        RpcClient { dialer: dialer.into(), slots: Semaphore::new(limits::RPC_IN_FLIGHT), calls: Mutex::default() }
    }

    pub(super) fn with_slots(
        world: &World,
        identity: &RpcIdentity,
        address: SocketAddr,
        node: Option<Uuid>,
        slots: usize,
    ) -> Self {
        let dialer = Arc::new(PeerDialer::new(world.clone(), identity.clone(), address, node));
        RpcClient { dialer, slots: Semaphore::new(slots), calls: Mutex::default() }
    }

    /// When the last attempt to connect failed. `None` if it succeeded, or if there was none.
    pub fn last_failure(&self) -> Option<Instant> {
        self.dialer.last_failure()
    }

    /// Whether the last attempt to connect found a closed port, or timed out.
    pub(crate) fn is_peer_absent(&self) -> bool {
        self.dialer.is_peer_absent()
    }

    /// Sends a call, and waits for the response until the deadline. If the deadline passes or the future is dropped,
    /// the peer is told to stop.
    ///
    /// # Errors
    /// [`RpcError`]. [`RpcError::nothing_was_done`] says whether the call can be repeated.
    pub async fn call(&self, kind: u8, body: Bytes, deadline: Duration) -> Result<Bytes, RpcError> {
        if body.len() > limits::RPC_BODY {
            return Err(RpcError::TooLarge(body.len()));
        }
        let mut sent = false;
        let result = self.dialer.world.timeout(deadline, self.send_and_receive(kind, body, &mut sent)).await;
        probe!(result.is_none() && sent, "a call times out after it was sent");
        result.unwrap_or(Err(RpcError::TimedOut { peer: self.dialer.peer, after: deadline, sent }))
    }

    /// Makes one call without a deadline. Sets `sent` once the request is queued, for a caller that drops the future.
    async fn send_and_receive(&self, kind: u8, body: Bytes, sent: &mut bool) -> Result<Bytes, RpcError> {
        let not_sent = |lost: DisconnectReason| self.dialer.not_sent(lost.to_string());
        // The simulator can lose the request, or lose or delay the response.
        let fault = self.dialer.world.entropy.call_fault(kind);
        if fault == Some(CallFault::RequestLost) {
            return Err(not_sent(DisconnectReason::Closed));
        }
        let _slot = self.slots.acquire().await.map_err(|_| not_sent(DisconnectReason::Left))?;
        let calls = self.connection().await?;
        let (id, response) = calls.begin().map_err(not_sent)?;
        let mut waiting = PendingCallGuard { calls: &calls, id, sent: false };
        let request = RpcFrame { what: FrameType::Request, kind, id, body };
        calls.queue.push(request).await.map_err(|_| not_sent(calls.close_reason()))?;
        // From here on, the call may have been executed. If the connection is lost, it may still have been in the
        // queue, but nobody can know.
        waiting.sent = true;
        *sent = true;
        let response = response.await.ok().filter(|_| fault != Some(CallFault::ResponseLost));
        if let Some(CallFault::ResponseDelayed(delay)) = fault {
            self.dialer.world.sleep(delay).await;
        }
        match response {
            Some(response) => response.map_err(RpcError::Remote),
            None => Err(RpcError::Unknown { peer: self.dialer.peer, reason: calls.close_reason().to_string() }),
        }
    }

    /// Opens a stream on its own connection, within [`limits::RPC_CONNECT`].
    ///
    /// # Errors
    /// [`RpcError::NotSent`] or [`RpcError::Refused`]. In both cases nothing was done.
    pub async fn stream(&self, kind: u8) -> Result<(StreamSender, StreamReceiver), RpcError> {
        self.dialer.gate()?;
        let stream = self.dialer.dial(&self.dialer.hello(ConnectionPurpose::Stream(kind))).await?;
        let (sender, receiver, wire) =
            pair(&self.dialer.world, stream, self.dialer.peer, [SharedCapacity::new(), SharedCapacity::new()]);
        self.dialer.world.spawn(wire.run_client());
        Ok((sender, receiver))
    }

    /// The open connection for calls, or a new one.
    async fn connection(&self) -> Result<Arc<CallConnection>, RpcError> {
        let mut attempt = self.attempt()?;
        let made = attempt.wait_for(Option::is_some).await.ok().and_then(|made| made.clone());
        made.unwrap_or_else(|| Err(self.dialer.not_sent(DisconnectReason::Left.to_string())))
    }

    /// The current attempt to connect, which all callers share. Begins a new one if the last one is of no more use.
    fn attempt(&self) -> Result<ConnectAttempt, RpcError> {
        let mut current = hold(&self.calls);
        if let Some(attempt) = current.as_ref() {
            let usable = match &*attempt.borrow() {
                Some(Ok(calls)) => calls.usable(&self.dialer.identity),
                Some(Err(_)) => false,
                // No result yet. The attempt goes on unless its task has dropped the sender.
                None => attempt.has_changed().is_ok(),
            };
            if usable {
                return Ok(attempt.clone());
            }
        }
        self.dialer.gate()?;
        let (made, attempt) = watch::channel(None);
        let dialer = self.dialer.clone();
        // A separate task connects, so that callers with deadlines shorter than a handshake get a connection in the
        // end.
        self.dialer.world.spawn(async move {
            let connected = connect(dialer).await;
            let _ = made.send(Some(connected));
        });
        Ok(current.insert(attempt).clone())
    }
}

/// Exchanges the next pings now, if there is a connection for calls. Call it when the peer is woken anyway: that saves
/// the peer one wake-up to send its ping, and one to receive ours.
pub fn ping_now(client: &RpcClient) {
    if let Some(Ok(calls)) = hold(&client.calls).as_ref().and_then(|attempt| attempt.borrow().clone()) {
        calls.queue.try_push(RpcFrame { kind: ECHO, ..RpcFrame::empty(FrameType::Ping, 0) });
    }
}

/// Opens a connection for calls, and starts the task that writes its requests and reads its responses.
async fn connect(dialer: Arc<PeerDialer>) -> Result<Arc<CallConnection>, RpcError> {
    let (hello, credentials_version) =
        (dialer.hello(ConnectionPurpose::Calls), dialer.identity.authenticator.credentials_version());
    let stream = dialer.dial(&hello).await?;
    let (push, pop) = queue(SharedCapacity::new());
    let pending = Arc::new(PendingCalls { responses: Mutex::new(Some(BTreeMap::new())), lost: OnceLock::new() });
    let calls = CallConnection {
        queue: push,
        pending: pending.clone(),
        cluster: hello.cluster,
        credentials_version,
        last: Mutex::new(0),
    };
    let world = dialer.world.clone();
    world.spawn(async move {
        let begun = dialer.world.clock.now();
        let lost = pending.run(&dialer.world, stream, pop).await;
        tracing::debug!(peer = %dialer.peer, %lost, "a connection to a node ended");
        // A peer that accepts and then closes the connection counts as dead, like one that does not accept.
        if lost != DisconnectReason::Left && dialer.world.clock.now().since(begun) < limits::RPC_BACKOFF_CAP {
            probe!("a peer closes a connection soon after it has accepted it");
            dialer.failed(dialer.not_sent(lost.to_string()));
        }
        pending.end(lost);
    });
    Ok(Arc::new(calls))
}

/// A connection for calls. It ends when its last pointer is dropped.
struct CallConnection {
    queue: FrameSender,
    pending: Arc<PendingCalls>,
    /// The cluster id that this node sent in the handshake.
    cluster: Option<Uuid>,
    /// See [`PeerAuthenticator::credentials_version`](super::PeerAuthenticator::credentials_version).
    credentials_version: u64,
    /// The id of the last call that has begun.
    last: Mutex<u32>,
}

type CallResult = Result<Bytes, Error>;

/// The callers that wait for responses. The connection's task holds this, but not the queue, which would keep the
/// connection alive.
struct PendingCalls {
    /// By the id of the call. `None` after the connection has ended.
    responses: Mutex<Option<BTreeMap<u32, oneshot::Sender<CallResult>>>>,
    lost: OnceLock<DisconnectReason>,
}

impl CallConnection {
    /// Whether new calls can use this connection. If this node has learned its cluster id or uses another key, it needs
    /// a new one.
    fn usable(&self, identity: &RpcIdentity) -> bool {
        !self.queue.is_gone()
            && self.cluster == identity.cluster()
            && self.credentials_version == identity.authenticator.credentials_version()
    }

    /// Takes an id that no running call has.
    fn begin(&self) -> Result<(u32, oneshot::Receiver<CallResult>), DisconnectReason> {
        let mut responses = hold(&self.pending.responses);
        let responses = responses.as_mut().ok_or_else(|| self.close_reason())?;
        let mut last = hold(&self.last);
        *last = last.wrapping_add(1);
        while responses.contains_key(&*last) {
            *last = last.wrapping_add(1);
        }
        let (send, receive) = oneshot::channel();
        responses.insert(*last, send);
        expensive_check(|| {
            assert!(responses.values().all(|response| !response.is_closed()), "a call that was given up stays pending")
        });
        Ok((*last, receive))
    }

    fn close_reason(&self) -> DisconnectReason {
        self.pending.lost.get().cloned().unwrap_or(DisconnectReason::Closed)
    }
}

impl PendingCalls {
    /// Writes the queued frames and hands each response to its caller, until the connection ends.
    async fn run(&self, world: &World, stream: BoxStream, mut queue: FrameReceiver) -> DisconnectReason {
        let (mut reader, mut writer) = split(world, stream, SharedCapacity::new());
        let reading = async {
            loop {
                let frame = match reader.next().await {
                    Ok(queued) => queued.frame,
                    Err(lost) => return lost,
                };
                let response = match frame.what {
                    FrameType::Response => Ok(frame.body),
                    FrameType::Error => Err(decode(&frame.body)),
                    _ => return DisconnectReason::Protocol("a server sent what only clients send"),
                };
                // The call may have been cancelled in the meantime.
                if let Some(waiting) = hold(&self.responses).as_mut().and_then(|responses| responses.remove(&frame.id))
                {
                    let _ = waiting.send(response);
                }
            }
        };
        tokio::select! {
            biased;
            lost = reading => lost,
            written = write_queue(world, &mut writer, &mut queue) => written.err().unwrap_or(DisconnectReason::Left),
        }
    }

    /// Stores the reason, and then wakes all callers.
    fn end(&self, lost: DisconnectReason) {
        debug_assert!(self.lost.get().is_none(), "a connection ends twice");
        probe!(
            hold(&self.responses).as_ref().is_some_and(|open| !open.is_empty()),
            "a connection ends with unanswered calls"
        );
        let _ = self.lost.set(lost);
        // Dropping the senders wakes the callers.
        hold(&self.responses).take();
    }
}

/// A call that waits for its response. If it is dropped before, it tells the server to cancel the call.
struct PendingCallGuard<'a> {
    calls: &'a CallConnection,
    id: u32,
    sent: bool,
}

impl Drop for PendingCallGuard<'_> {
    fn drop(&mut self) {
        let was_pending =
            hold(&self.calls.pending.responses).as_mut().is_some_and(|all| all.remove(&self.id).is_some());
        if was_pending && self.sent {
            // If the queue is full, the server finishes the call for nobody.
            self.calls.queue.try_push(RpcFrame::empty(FrameType::Cancel, self.id));
        }
    }
}
