//! The server for other nodes: accepts connections and runs calls, and lets no peer harm another one.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::FutureExt;
use tokio::io::AsyncRead;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use uuid::Uuid;

use super::authenticator::{AcceptedConnection, PendingProof};
use super::connection::{FrameReader, split, write_queue};
use super::enrollment::trust::Exclusion;
use super::error::{ConnectionRefusal, DisconnectReason, encode};
use super::frame::{FrameType, RpcFrame};
use super::handshake::{ConnectionPurpose, Hello, hear, respond_to_hello};
use super::queue::{FrameSender, QueuedFrame, queue};
use super::share::{PeerLimits, PeerPermit};
use super::stream::{StreamReceiver, StreamSender, pair};
use super::tasks::{ConnectionTasks, StopOnDrop};
use super::{PeerAuthenticator, RpcIdentity, RpcPeer, are_relatives, hold, is_fork_of, supersedes};
use crate::budget::{ClientBudgets, NodeMemory};
use crate::error::{Error, Result};
use crate::limits;
use crate::world::{BoxListener, BoxStream, ProblemKind, Task, World};

/// How long a server waits for the handshake of a new connection.
const RPC_HANDSHAKE: Duration = Duration::from_secs(3);
/// Pause after a failed accept. The usual reason is a lack of open files.
const RPC_ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The handlers of a node. Peers can send any bytes, so handlers must check the bodies.
#[async_trait]
pub trait RpcService: Send + Sync + 'static {
    /// Whether a peer is probably a server of the cluster. Members have their own share of connections and memory.
    fn is_member(&self, _peer: &RpcPeer) -> bool {
        false
    }

    /// Called in the handshake of a peer whose cluster is a fork of this node's, before that peer is accepted or
    /// refused.
    fn superseded(&self, _peer: &RpcPeer) {}

    /// Tells that a peer's connection for calls has ended.
    fn disconnected(&self, _peer: &RpcPeer) {}

    /// Responds to an agent that requests a certificate. Nothing is known about it.
    async fn enroll(&self, _request: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    /// The world (the threads) in which calls of this kind run, or `None` for that of the `RpcServer`. A connection
    /// moves to the world of its first call.
    fn call_world(&self, _kind: u8) -> Option<World> {
        None
    }

    /// Like `call_world`, for a stream of this kind.
    fn stream_world(&self, _kind: u8) -> Option<World> {
        None
    }

    /// Handles a call, in its own task. The future is dropped if the caller gives up or is lost. If it panics, the
    /// caller gets [`Error::Unknown`].
    async fn call(&self, peer: RpcPeer, kind: u8, body: Bytes) -> Result<Bytes>;

    /// Handles a stream, in its own task. The stream ends when this returns. It is complete if the handler has called
    /// [`StreamSender::end`], otherwise it is cut. If the peer is lost, `incoming` returns an error, and the future is
    /// dropped after [`limits::RPC_LINGER`].
    async fn stream(&self, peer: RpcPeer, kind: u8, incoming: StreamReceiver, outgoing: StreamSender);
}

/// A running server. Dropping it stops it.
pub struct RpcServer {
    /// The address of the listener. If the configured port was 0, it has the real port.
    pub addr: SocketAddr,
    /// `None` after [`RpcServer::close`].
    accepting: Option<Task<()>>,
    node: Arc<RpcServerContext>,
}

/// Takes the world to which a connection moves, or `None` if it stays.
type WorldChooser = oneshot::Sender<Option<World>>;

/// What all connections of a server share.
struct RpcServerContext {
    world: World,
    identity: RpcIdentity,
    service: Arc<dyn RpcService>,
    connections: Arc<ConnectionTasks>,
    /// The numbers of connections that have not finished the handshake.
    handshaking: Mutex<BTreeSet<u64>>,
    shares: Arc<PeerLimits>,
    port: u16,
}

/// Listens on an address and serves all accepted peers.
///
/// # Errors
/// [`Error::Operator`] if the address cannot be used.
pub async fn serve(
    world: &World,
    addr: SocketAddr,
    identity: &RpcIdentity,
    service: Arc<dyn RpcService>,
) -> Result<RpcServer> {
    let failed = |e| Error::io(format_args!("cannot listen on {addr} for other nodes"), &e);
    let listener = world.net.listen(addr).await.map_err(failed)?;
    let addr = listener.local_addr().map_err(failed)?;
    let node = Arc::new(RpcServerContext {
        world: world.clone(),
        identity: identity.clone(),
        service: service.clone(),
        connections: ConnectionTasks::new(),
        handshaking: Mutex::default(),
        shares: PeerLimits::new(service, world.disk.open_files(), NodeMemory::of(world)),
        port: addr.port(),
    });
    let accepting = world.spawn(node.clone().accept(listener));
    Ok(RpcServer { addr, accepting: Some(accepting), node })
}

/// From now on, the server takes only a few more peers that are no members while this node is nearly full.
pub fn admit_by_memory(server: &RpcServer, budgets: &Arc<ClientBudgets>) {
    server.node.shares.attach(budgets);
}

impl RpcServer {
    /// Stops listening. Open connections stay open.
    pub async fn close(&mut self) {
        if let Some(accepting) = self.accepting.take() {
            accepting.abort();
            let _ = accepting.await;
        }
    }

    /// Stops listening, ends all connections and aborts their calls. Returns when the port is free.
    pub async fn shutdown(mut self) {
        self.close().await;
        for connection in self.node.connections.stop() {
            let _ = connection.await;
        }
    }
}

impl Drop for RpcServer {
    fn drop(&mut self) {
        self.accepting.iter().for_each(Task::abort);
        self.node.connections.stop();
    }
}

impl RpcServerContext {
    async fn accept(self: Arc<Self>, listener: BoxListener) {
        for number in 0..=u64::MAX {
            match listener.accept().await {
                Ok((stream, addr)) => {
                    self.make_room_for(number);
                    self.connections.spawn(&self.world, number, self.clone().connection(stream, addr, number));
                }
                Err(error) => {
                    self.world.problems().report(ProblemKind::ConnectionRejected, format!("port {}", self.port), error);
                    self.world.sleep(RPC_ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// If too many connections have not finished the handshake, the oldest one is closed. So strangers that only
    /// connect cannot keep out peers that do the handshake.
    fn make_room_for(&self, number: u64) {
        let mut handshaking = hold(&self.handshaking);
        handshaking.insert(number);
        let oldest = if handshaking.len() > self.shares.handshakes() { handshaking.pop_first() } else { None };
        drop(handshaking);
        if let Some(oldest) = oldest {
            self.connections.abort(oldest);
        }
    }

    /// Runs one accepted connection from its handshake to its end.
    async fn connection(self: Arc<Self>, stream: BoxStream, address: SocketAddr, number: u64) {
        let mut is_enrollment = false;
        let result = self.world.timeout(RPC_HANDSHAKE, self.handshake(stream, address, &mut is_enrollment)).await;
        hold(&self.handshaking).remove(&number);
        let lost = match result {
            Some(Ok(Some((lane, permit, stream)))) => self.serve(lane, permit, stream).await,
            // The refusal is in the log.
            Some(Ok(None)) => return,
            Some(Err(lost)) => self.handshake_failed(address, lost),
            // The response may wait for a leader, which is no fault of the peer.
            None if is_enrollment => DisconnectReason::Left,
            None => self.handshake_failed(address, DisconnectReason::Protocol("it did not greet in time")),
        };
        tracing::debug!(%address, %lost, "a connection from a node ended");
    }

    /// Reports a peer that did not finish the handshake, because an operator may have forgotten its key.
    fn handshake_failed(&self, address: SocketAddr, lost: DisconnectReason) -> DisconnectReason {
        if lost != DisconnectReason::Closed && self.identity.authenticator.is_closed() {
            self.world.problems().report(ProblemKind::PeerRefused, self.subject(address), &lost);
        }
        lost
    }

    /// Names a peer in the register of problems. Its own port differs with each attempt.
    fn subject(&self, peer: SocketAddr) -> String {
        format!("{} to port {}", peer.ip().to_canonical(), self.port)
    }

    /// Does the handshake. Returns the lane, the permit of the peer and the stream, or `None` if the peer was refused
    /// or has only enrolled. `is_enrollment` tells the latter, also after a timeout.
    async fn handshake(
        &self,
        stream: BoxStream,
        address: SocketAddr,
        is_enrollment: &mut bool,
    ) -> Result<Option<(ConnectionPurpose, Arc<PeerPermit>, BoxStream)>, DisconnectReason> {
        // Do the TLS handshake. An agent that only requests a certificate gets its response, and no more.
        let accepted = self.identity.authenticator.accept(&self.world, stream).await?;
        let AcceptedConnection { mut stream, welcome, server, enrolls, pending_proof } = accepted;
        if enrolls {
            *is_enrollment = true;
            Box::pin(super::enrollment::exchange::serve(&*self.service, address, pending_proof, stream)).await?;
            return Ok(None);
        }

        // Read the hello, and refuse a peer that must encrypt and does not.
        let hello = hear(&mut stream).await?;
        if !welcome {
            // The peer learns what is missing, but not which node and cluster this is.
            respond_to_hello(&mut stream, &hello, &RpcIdentity::new(Uuid::nil()), &Err(ConnectionRefusal::Open))
                .await?;
            return Err(DisconnectReason::Protocol("it does not encrypt"));
        }

        // Authorize the peer. A server that a recovery has left behind fails that, but first it is told of the
        // recovery.
        self.notice_original(&pending_proof, &hello, server, address);
        if let Some(refusal) = self.refusal_of_lost_server(&pending_proof, &hello) {
            respond_to_hello(&mut stream, &hello, &self.identity, &Err(refusal)).await?;
        }
        let Some((mut stream, peer)) = self.authorize_peer(stream, pending_proof, &hello, server, address) else {
            return Ok(None);
        };
        if let (Some(theirs), Some(ours)) = (peer.cluster, self.identity.cluster())
            && is_fork_of(theirs, ours)
        {
            self.service.superseded(&peer);
        }

        // Check the hello and the limits, and tell the peer the verdict.
        let permit = self.take_permit(&hello, peer);
        let verdict = permit.as_ref().map(|_| ()).map_err(ConnectionRefusal::clone);
        // An unknown lane is an error of the peer, not a reason to refuse, because the peer knows the version.
        let lane = hello.lane();
        respond_to_hello(&mut stream, &hello, &self.identity, &verdict).await?;
        let Ok(permit) = permit else { return Ok(None) };
        Ok(Some((lane?, permit, stream)))
    }

    /// Authorizes the node that a hello names. If it is excluded, this reports why, and closes its stream.
    fn authorize_peer(
        &self,
        stream: BoxStream,
        pending_proof: PendingProof,
        hello: &Hello,
        has_server_certificate: bool,
        address: SocketAddr,
    ) -> Option<(BoxStream, RpcPeer)> {
        let revoked_name = pending_proof.as_ref().and_then(|(hosts, _)| hosts.revoked_name(hello.node));
        match PeerAuthenticator::admit(stream, pending_proof, hello.node, has_server_certificate) {
            Ok((stream, server)) => {
                Some((stream, RpcPeer { node: hello.node, cluster: hello.cluster, address, server }))
            }
            // This server may only be behind a host that has just joined.
            Err(exclusion @ Exclusion::Unknown) => {
                tracing::debug!(%address, node = %hello.node, %exclusion, "refused a connection");
                None
            }
            Err(exclusion) => {
                let cause = match revoked_name {
                    Some(name) => format!("it is {name}, and {exclusion}"),
                    None => exclusion.to_string(),
                };
                self.world.problems().report(ProblemKind::PeerRefused, self.subject(address), cause);
                None
            }
        }
    }

    /// Takes a permit for a peer whose hello fits this node, and notes the outcome in the register of problems.
    fn take_permit(&self, hello: &Hello, peer: RpcPeer) -> Result<Arc<PeerPermit>, ConnectionRefusal> {
        let address = peer.address;
        let permit = hello.check(&self.identity).and_then(|()| PeerPermit::take(&self.shares, peer));
        if let Err(refusal @ ConnectionRefusal::WrongNode { .. }) = &permit {
            // That is no problem, because members look for a replaced node at its old address for days.
            tracing::debug!(%address, %refusal, "refused a connection");
        } else {
            let outcome = permit.as_ref().map_err(|refusal| format!("this node has responded that {refusal}"));
            self.world.problems().observe(ProblemKind::PeerRefused, self.subject(address), &outcome);
        }
        permit
    }

    /// Notes a peer that may be a server of this cluster's original: the cluster from which this one was copied, or
    /// which it has replaced. It comes before the admission, because this server's roll lacks those servers.
    fn notice_original(
        &self,
        pending_proof: &PendingProof,
        hello: &Hello,
        has_server_certificate: bool,
        at: SocketAddr,
    ) {
        let (Some(ours), Some(theirs)) = (self.identity.cluster(), hello.cluster) else { return };
        // The ids show no relation. But a server that expects another node at this address may have been replaced.
        if !are_relatives(ours, theirs) {
            let expects_other = hello.target.is_some_and(|target| target != self.identity.node);
            if ours != theirs && expects_other && hello.claims_server() {
                self.identity.authenticator.note_original(theirs, at);
            }
            return;
        }
        // With a roll, only a key shows who is a server. Without one, the certificate and the hello must do.
        let is_server = match pending_proof {
            Some((hosts, proof)) if hosts.roll().is_some() => hosts.is_server_of_original(hello.node, proof),
            Some((_, proof)) if proof.objection.is_some() => false,
            _ => has_server_certificate && hello.claims_server(),
        };
        if is_server {
            self.identity.authenticator.note_original(theirs, at);
        }
    }

    /// The `WrongCluster` for a server that the recovery of this cluster has left behind. The recovery has revoked it,
    /// so it would get no response. But it must learn of the recovery, so that it stops, and recovers no second
    /// cluster.
    fn refusal_of_lost_server(&self, pending_proof: &PendingProof, hello: &Hello) -> Option<ConnectionRefusal> {
        let (hosts, proof) = pending_proof.as_ref()?;
        let server = self.identity.cluster().filter(|_| hosts.roll().is_some_and(|roll| roll.recovered_at > 0))?;
        let exclusion = hosts.authorize_peer(hello.node, proof).err()?;
        // A server that prepares a recovery names no cluster, so only its revocation shows that it is a lost one.
        let is_lost = hello.cluster.map_or(exclusion == Exclusion::Revoked, |theirs| supersedes(server, theirs));
        is_lost.then(|| ConnectionRefusal::WrongCluster { server, client: hello.cluster.unwrap_or_default() })
    }

    /// Whether a peer is still accepted. This node may have learned its cluster id since the handshake.
    fn welcome(&self, cluster: Option<Uuid>) -> bool {
        self.identity.admission().admits_cluster(self.identity.cluster(), cluster)
    }

    /// Serves a connection until it ends. It begins on this task, and moves to another world if the service has one for
    /// its stream or its first call.
    async fn serve(
        self: &Arc<Self>,
        lane: ConnectionPurpose,
        permit: Arc<PeerPermit>,
        stream: BoxStream,
    ) -> DisconnectReason {
        let (node, (choose, chosen)) = (self.clone(), oneshot::channel());
        let mut serving = match lane {
            ConnectionPurpose::Calls => async move { node.serve_calls(&permit, stream, choose).await }.boxed(),
            ConnectionPurpose::Stream(kind) => {
                let _ = choose.send(self.service.stream_world(kind));
                async move { node.serve_stream(&permit, kind, stream).await }.boxed()
            }
        };
        tokio::select! {
            biased;
            Ok(Some(world)) = chosen => world.run(serving).await.unwrap_or(DisconnectReason::Left),
            lost = &mut serving => lost,
        }
    }

    async fn serve_calls(
        self: &Arc<Self>,
        permit: &Arc<PeerPermit>,
        stream: BoxStream,
        choose: WorldChooser,
    ) -> DisconnectReason {
        let [incoming, outgoing] = permit.capacities();
        let (mut reader, mut writer) = split(&self.world, stream, incoming);
        let (push, mut pop) = queue(outgoing);
        let running = StopOnDrop(ConnectionTasks::new());
        let lost = tokio::select! {
            biased;
            lost = self.read_calls(permit, &mut reader, &push, (&running.0, choose)) => lost,
            written = write_queue(&self.world, &mut writer, &mut pop) => written.err().unwrap_or(DisconnectReason::Left),
        };
        self.service.disconnected(&permit.peer);
        lost
    }

    /// Reads a peer's frames and starts a task for each call, until the connection ends. `running` has those tasks by
    /// the ids of their calls, and `choose` gets the world of the first call.
    async fn read_calls<R: AsyncRead + Unpin>(
        self: &Arc<Self>,
        permit: &PeerPermit,
        reader: &mut FrameReader<R>,
        responses: &FrameSender,
        (running, choose): (&Arc<ConnectionTasks>, WorldChooser),
    ) -> DisconnectReason {
        let mut choose = Some(choose);
        loop {
            let QueuedFrame { frame, permit: frame_permit } = match reader.next().await {
                Ok(_) if !self.welcome(permit.peer.cluster) => return DisconnectReason::Stranger,
                Ok(queued) => queued,
                Err(lost) => return lost,
            };
            let number = u64::from(frame.id);
            match frame.what {
                FrameType::Cancel => running.abort(number),
                // Only a ping that asks for a reply (`ECHO`) gets here.
                FrameType::Ping if frame.body.is_empty() => {
                    responses.try_push(RpcFrame::empty(FrameType::Ping, frame.id))
                }
                FrameType::Request if running.contains(number) => {
                    return DisconnectReason::Protocol("a call's number is in use");
                }
                FrameType::Request => match permit.admit(&frame).filter(|_| running.len() < limits::RPC_IN_FLIGHT) {
                    Some(admitted) => {
                        let world = self.service.call_world(frame.kind);
                        let _ = choose.take().map(|choose| choose.send(world.clone()));
                        let call = self.clone().run(permit.peer.clone(), frame, responses.clone(), admitted);
                        running.spawn(world.as_ref().unwrap_or(&self.world), number, call);
                    }
                    None => {
                        let busy = Error::Retry("the node works on as many calls as it can".into());
                        // Waiting here stops the reading. So a peer that does not read its refusals cannot make more
                        // calls.
                        let _ = responses.push(RpcFrame::new(FrameType::Error, frame.id, encode(&busy).into())).await;
                    }
                },
                _ => return DisconnectReason::Protocol("a client sent what only servers send"),
            }
            // The running call has its own capacity now.
            drop(frame_permit);
        }
    }

    /// Handles one call, and queues its response. `_admitted` is the call's share of the limits, held until then.
    async fn run(
        self: Arc<Self>,
        peer: RpcPeer,
        request: RpcFrame,
        responses: FrameSender,
        _admitted: [OwnedSemaphorePermit; 2],
    ) {
        let call = async { self.service.call(peer, request.kind, request.body).await };
        let response = match AssertUnwindSafe(call).catch_unwind().await {
            Ok(Ok(body)) if body.len() > limits::RPC_BODY => {
                Err(Error::Unknown(format!("the answer of {} bytes is too large for one frame", body.len())))
            }
            Ok(response) => response,
            Err(_) => Err(Error::Unknown("the call failed on the way; the node's log says why".into())),
        };
        let frame = match response {
            Ok(body) => RpcFrame::new(FrameType::Response, request.id, body),
            Err(error) => RpcFrame::new(FrameType::Error, request.id, encode(&error).into()),
        };
        // The call counts until its response is in the queue, so responses for a slow reader cannot pile up.
        let _ = responses.push(frame).await;
    }

    async fn serve_stream(self: &Arc<Self>, permit: &Arc<PeerPermit>, kind: u8, stream: BoxStream) -> DisconnectReason {
        let (peer, cluster) = (permit.peer.clone(), permit.peer.cluster);
        let (sender, receiver, wire) = pair(&self.world, stream, peer.address, permit.capacities());
        let handlers = StopOnDrop(ConnectionTasks::new());
        let service = self.service.clone();
        let (done, finished) = oneshot::channel::<()>();
        handlers.0.spawn(self.service.stream_world(kind).as_ref().unwrap_or(&self.world), 0, async move {
            // Dropped when the handler ends, which completes `finished`.
            let _done = done;
            service.stream(peer, kind, receiver, sender).await;
        });
        wire.run_server(|| self.welcome(cluster)).await;
        // The handler has returned, or will read that its peer is lost. In both cases it gets only this time.
        let _ = self.world.timeout(limits::RPC_LINGER, finished).await;
        DisconnectReason::Left
    }
}
